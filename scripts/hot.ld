/*
 * Places the functions on the path of a call next to each other, in the order in which they run. A single call then touches 29 pages of code instead of 52, and
 * shares fewer cache lines with code that it does not need. This script extends the default script of GNU ld.
 *
 * Link-time optimisation would save at most another 4 % of the cache lines, and the link would take half a minute.
 *
 * The list affects only speed. A function that is missing here stays with the rest of the code, and an unknown name is ignored.
 */
SECTIONS
{
  .text.path : {
    *base/turn.o(.text.run_turn .text.turn_*)
    *dist/connection/channel_input.o(.text.input_on_readable)
    *dist/transport/transport_tcp.o(.text.tcp_read .text.tcp_write)
    *dist/wire/frame.o(.text.frame_read .text.frame_whole_head)
    *dist/connection/channel_message.o(.text.message_* .text.on_frame .text.on_message .text.tell .text.tell_with_payload)
    *dist/wire/control_hot.o(.text.*)
    *etf/names.o(.text.names_intern .text.node_name_encoded)
    *etf/check.o(.text.check_term .text.check_atom .text.check_pid .text.check_reference)
    *dist/flow/coalesce.o(.text.coalesce_*)
    *dist/wire/control.o(.text.control_has_payload)
    *node/peers.o(.text.on_control .text.peers_find .text.peers_get .text.peers_send .text.peer_relations .text.peer_name)
    *dist/connection/channel.o(.text.channel_user .text.channel_write_later .text.on_flush .text.flush .text.tell_busy*)
    *node/signals.o(.text.signals_handle)
    *node/registry.o(.text.registry_lookup .text.registry_note_run)
    *node/monitors.o(.text.monitors_on_monitor .text.monitors_on_demonitor .text.find* .text.add .text.drop .text.forget_target)
    *node/message.o(.text.message_new .text.message_free .text.mailbox_put .text.mailbox_take)
    *node/process.o(.text.process_deliver .text.process_deliver_from .text.run_process .text.handle_term .text.process_lookup)
    *node/process_api.o(.text.hm_data)
    *otp/servers/gen_server.o(.text.receive .text.run_wanted_next .text.serve_* .text.finish .text.send_to_caller .text.hm_reply)
    *otp/servers/gen_message.o(.text.gen_message_read .text.read_from .text.read_request)
    *etf/view.o(.text.view_skip .text.view_id .text.view_type .text.view_tuple)
    *etf/ids.o(.text.*)
    *etf/read.o(.text.hm_is_atom)
    *node/node.o(.text.node_build_*)
    *etf/format.o(.text.put .text.hm_put_vformat)
    *etf/pattern.o(.text.pattern_bare_atom)
    *etf/utf8.o(.text.utf8_valid)
    *etf/build.o(.text.hm_put_tuple .text.hm_put_term .text.hm_put_atom .text.hm_put_atom_n .text.hm_build_term .text.hm_build_error .text.hm_build_reset)
    *base/bytes.o(.text.writer_reserve .text.writer_reset .text.block_release)
    *node/route.o(.text.route_send .text.route_send_alias)
    *dist/connection/channel_send.o(.text.*)
    *dist/connection/output.o(.text.output_reserve .text.output_commit .text.output_write .text.free_chunk)
  }
}
INSERT BEFORE .text;
