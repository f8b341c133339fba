%% The distribution protocol as a VM and its worker speak it: erl_dist_protocol, "Protocol between Connected Nodes".

%% The first byte of a frame
-define(PASS_THROUGH, 112).
-define(CREDIT, $C). % Hermod's own, sent only by the VM: c_src/dist/connection/channel_worker.c

%% Control messages
-define(LINK, 1).
-define(SEND, 2).
-define(REG_SEND, 6).
-define(MONITOR_P, 19).
-define(DEMONITOR_P, 20).
-define(SEND_SENDER, 22).
-define(PAYLOAD_EXIT, 24).
-define(PAYLOAD_EXIT2, 26).
-define(PAYLOAD_MONITOR_P_EXIT, 28).
-define(SPAWN_REQUEST, 29).
-define(SPAWN_REPLY, 31).
-define(ALIAS_SEND, 33).
-define(UNLINK_ID, 35).
-define(UNLINK_ID_ACK, 36).
-define(NIF_RESULT, 100).        % this and the next are Hermod's own: c_src/nif/README.md
-define(NIF_QUESTION, 101).
-define(SPAWN_REPLY_MONITOR, 2). % a flag of SPAWN_REPLY

%% Tags of the external term format: erl_ext_dist
-define(RECORD_EXT, 67).
-define(NEW_FLOAT_EXT, 70).
-define(BIT_BINARY_EXT, 77).
-define(NEW_PID_EXT, 88).
-define(NEW_PORT_EXT, 89).
-define(NEWER_REFERENCE_EXT, 90).
-define(SMALL_INTEGER_EXT, 97).
-define(INTEGER_EXT, 98).
-define(FLOAT_EXT, 99).
-define(ATOM_EXT, 100).
-define(REFERENCE_EXT, 101).
-define(PORT_EXT, 102).
-define(PID_EXT, 103).
-define(SMALL_TUPLE_EXT, 104).
-define(LARGE_TUPLE_EXT, 105).
-define(NIL_EXT, 106).
-define(STRING_EXT, 107).
-define(LIST_EXT, 108).
-define(BINARY_EXT, 109).
-define(SMALL_BIG_EXT, 110).
-define(LARGE_BIG_EXT, 111).
-define(NEW_FUN_EXT, 112).
-define(EXPORT_EXT, 113).
-define(NEW_REFERENCE_EXT, 114).
-define(SMALL_ATOM_EXT, 115).
-define(MAP_EXT, 116).
-define(ATOM_UTF8_EXT, 118).
-define(SMALL_ATOM_UTF8_EXT, 119).
-define(V4_PORT_EXT, 120).
-define(VERSION, 131).

%% The binary segments of a call's reference on the wire. The reference is synthetic, so the worker can read the call's
%% number from it (c_src/node/worker.c). It also stays the same when the VM gets a node name.
-define(CALL_REF(Id), ?NEWER_REFERENCE_EXT, 3:16, ?SMALL_ATOM_UTF8_EXT, 11, "call@hermod", 1:32, 0:32, Id:64).

%% The binary segments of a handle's reference (hermod_handles). Exports is 1 if the worker has counted this occurrence, and 0 otherwise.
-define(HANDLE_NODE, 'handle@hermod').
-define(HANDLE_REF(Exports, Number), ?NEWER_REFERENCE_EXT, 3:16, ?SMALL_ATOM_UTF8_EXT, 13, "handle@hermod", 1:32, Exports:32, Number:64).

%% The id of the call that sets a worker up
-define(SETUP_ID, 0).
