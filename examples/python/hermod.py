"""Write GenServers and functions in Python. They run in a node that Elixir and Erlang can call. Copy this file next to your own.

    class Counter(hermod.Server):
        state = 0                            # what :sys.get_state shows

        def handle_call(self, request, sender):
            self.state += 1
            return self.state                # the reply; or return hermod.LATER and call self.reply(sender, value) later

    def start(argument):
        hermod.serve("Counter", Counter)     # GenServer.call({Counter, node}, :next)
        hermod.export("Math", math.gcd)      # :erpc.call(node, Math, :gcd, [4, 6])

    sys.exit(hermod.main(start))             # runs the node until Ctrl-C or SIGTERM; see python3 counter.py --help

An exception in a handler crashes the server, which then restarts. The caller exits with a RuntimeError whose message holds the traceback, as it
does when an Elixir server raises. SystemExit(reason) acts like exit(reason). An exception in a function is raised in its caller.

Functions run on threads. Handlers run on the main thread, one at a time, so a slow handler blocks the whole node. A handler returns
hermod.UNKNOWN for a message that it does not handle.

    nil, true, false    None, True, False       atom         Atom("ok"); a module is Atom("Elixir.Counter")
    integer, float      int of any size, float  tuple, list  tuple, list; a charlist is a list of int
    binary              str or bytes            map          dict, in which 1, 1.0 and True are one key
    pid, reference      Pid, Ref                other terms  Term, which can be sent back unchanged

str and bytes are sent as binaries. A received binary becomes a str if it is valid UTF-8, and bytes otherwise. To always get bytes, set
`binaries = bytes` in a server, or use export(..., binaries=bytes). This module needs Python 3.9 and libhermod.so.0.
"""
import ctypes
import inspect
import io
import os
import signal
import struct
import sys
import threading
import traceback
from ctypes import POINTER, byref, c_bool, c_char_p, c_int, c_size_t, c_uint, c_uint32, c_void_p
from dataclasses import make_dataclass
from functools import partialmethod

LATER, UNKNOWN = object(), object()  # a handler may return these instead of a reply
Atom = make_dataclass("Atom", [("text", str)], frozen=True)
Pid = make_dataclass("Pid", [("node", Atom), ("numbers", tuple)], frozen=True)
Ref = make_dataclass("Ref", [("node", Atom), ("numbers", tuple)], frozen=True)
Term = make_dataclass("Term", [("data", bytes)], frozen=True)
Atom.__module__ = Pid.__module__ = Ref.__module__ = Term.__module__ = __name__  # pickle looks up a class in its module

def _pack(form, *values, then=()):
    return struct.pack(">" + form, *values) + b"".join([_encode(value) for value in then])

def _encode(value):
    for kind, encode in _ENCODE.items():
        if isinstance(value, kind):
            return encode(value)
    raise TypeError(f"a {type(value).__name__} is not an Erlang term: {value!r:.100}")

_ENCODE = {  # the first matching type wins; see https://www.erlang.org/doc/apps/erts/erl_ext_dist.html
    Atom: lambda v: _pack("BH", 118, len(v.text.encode())) + v.text.encode(),
    type(None): lambda v: _encode(Atom("nil")),
    bool: lambda v: _encode(Atom(str(v).lower())),
    int: lambda v: _pack("Bi", 98, v) if -2**31 <= v < 2**31 else
    _pack("BIB", 111, (v.bit_length() + 7) // 8, v < 0) + abs(v).to_bytes((v.bit_length() + 7) // 8, "little"),
    float: lambda v: _pack("Bd", 70, v),
    str: lambda v: _encode(v.encode()),
    (bytes, bytearray): lambda v: _pack("BI", 109, len(v)) + v,
    tuple: lambda v: _pack("BI", 105, len(v), then=v),
    list: lambda v: (_pack("BI", 108, len(v), then=v) if v else b"") + b"j",
    dict: lambda v: _pack("BI", 116, len(v), then=[part for pair in v.items() for part in pair]),
    Pid: lambda v: _pack("B", 88, then=[v.node]) + _pack("3I", *v.numbers),
    Ref: lambda v: _pack("BH", 90, len(v.numbers) - 1, then=[v.node]) + _pack(f"{len(v.numbers)}I", *v.numbers),
    Term: lambda v: v.data,
}

class _Reader(io.BytesIO):
    def number(self, size, order="big"):
        return int.from_bytes(self.read(size), order)

    def atom(self, size):
        text = self.read(size).decode()
        return {"nil": None, "true": True, "false": False}.get(text, Atom(text))

    def binary(self, size):
        data = self.read(size)
        try:
            return data if self.binaries is bytes else data.decode()
        except UnicodeDecodeError:
            return data

    def elements(self, count):
        items = []
        while True:  # ei writes a list in pieces, each in the tail of the previous one
            items += [self.term() for _ in range(count)]
            if self.number(1) != 108:
                self.seek(-1, io.SEEK_CUR)
                return items + self.term()
            count = self.number(4)

    def term(self):
        begin = self.tell()
        try:
            size, make = _DECODE[self.number(1)]
            return make(self, self.number(size))
        except (KeyError, TypeError, RecursionError):  # a fun or port, [a | b], a list as a key, or nesting too deep for Python
            term = _Term()
            _check(_lib.hm_term_check(self.address + begin, len(self.getbuffer()) - begin, False, None, byref(term)))
            self.seek(begin)
            return Term(self.read(term.size))

_DECODE = {  # tag: (size of the number after the tag, function that decodes the term)
    70: (8, lambda r, n: struct.unpack(">d", n.to_bytes(8, "big"))[0]),
    88: (0, lambda r, n: Pid(r.term(), (r.number(4), r.number(4), r.number(4)))),
    90: (2, lambda r, n: Ref(r.term(), tuple([r.number(4) for _ in range(n + 1)]))),
    97: (1, lambda r, n: n),
    98: (4, lambda r, n: n - (n >> 31 << 32)),
    104: (1, lambda r, n: tuple([r.term() for _ in range(n)])),
    105: (4, lambda r, n: tuple([r.term() for _ in range(n)])),
    106: (0, lambda r, n: []),
    107: (2, lambda r, n: list(r.read(n))),
    108: (4, _Reader.elements),
    109: (4, lambda r, n: r.binary(n)),
    110: (1, lambda r, n: (-1) ** r.number(1) * r.number(n, "little")),
    111: (4, lambda r, n: (-1) ** r.number(1) * r.number(n, "little")),
    116: (4, lambda r, n: {r.term(): r.term() for _ in range(n)}),
    118: (2, lambda r, n: r.atom(n)),
    119: (1, lambda r, n: r.atom(n)),
}

def _struct(**fields):
    return type("Struct", (ctypes.Structure,), {"_fields_": list(fields.items())})

class _Term(_struct(bytes=c_void_p, size=c_size_t)):
    @classmethod
    def of(cls, value):
        term, data = cls(), _encode(value)
        if _lib.hm_term_check(data, len(data), True, None, byref(term)):
            raise ValueError(f"not an Erlang term: {value!r:.100}")
        term.data = data  # keeps alive the bytes that the struct points to
        return term

    def read(self, binaries=str):
        reader = _Reader(ctypes.string_at(self.bytes, self.size))
        reader.address, reader.binaries = self.bytes, binaries
        return reader.term()

_Pid = _struct(node=c_void_p, id=c_uint32, serial=c_uint32, creation=c_uint32)
_Ref = _struct(node=c_void_p, creation=c_uint32, words=c_uint32, id=c_uint32 * 5)

class _Address(_struct(pid=_Pid, name=c_char_p, node=c_void_p)):
    @classmethod
    def of(cls, to):  # a Pid, a name, or (name, node)
        name, node = to if isinstance(to, tuple) else (to, None)
        found = node and _lib.hm_node_find(_node, getattr(node, "text", node).encode())
        if node and not found:
            raise ValueError(f"no node: {node}")
        address = cls(name=None if isinstance(to, Pid) else _atom(name), node=found)
        if isinstance(to, Pid):
            _call(_lib.hm_get_pid, _node, to, byref(address))
        return address

class _Sender(c_void_p):
    def __del__(self):
        _lib.hm_from_free(self)

_Start = _struct(name=c_char_p, link=_Pid, leader=_Pid, trap_exit=c_bool, restart=c_bool)
_Class = _struct(module=c_char_p, **{slot: c_void_p for slot in "init call cast info next timeout terminate state".split()})
_Function = _struct(module=c_char_p, function=c_char_p, arity=c_uint, handler=c_void_p, argument=c_void_p, on_pool=c_bool)
_Called = _struct(process=c_void_p, caller=_Pid, arity=c_uint, arguments=POINTER(_Term), result=c_void_p, argument=c_void_p)
_node, _lib = c_void_p(), ctypes.CDLL("libhermod.so.0")  # this also loads libevent_core
_TYPES = dict(p=c_void_p, s=c_char_p, i=c_int, l=c_size_t, b=c_bool, v=None, A=_Address, C=POINTER(_Called), F=_Sender, P=_Pid, T=_Term)
# The result type and the argument types of each function, as letters of _TYPES.
for _line in """hm_main=iipp hm_strerror=si hm_export=ippl hm_server_start=ippppp hm_self=Pp hm_stop=ipsT hm_reply_term=ippT hm_from_keep=Fp
        hm_from_free=vp hm_send=ipAT hm_cast=ipAT hm_monitor=ipAp hm_put_term=vpT hm_term_check=iplbpp hm_get_pid=bpTp hm_node_find=pps
        hm_node_name_text=sp""".split():
    _symbol, _types = _line.split("=")
    getattr(_lib, _symbol).restype, *getattr(_lib, _symbol).argtypes = [_TYPES[letter] for letter in _types]
_servers, _kept = {}, [None]  # the running servers by hm_process; the objects that C refers to

def _call(function, *arguments):
    """Calls a C function. Converts values to terms and addresses, and keeps those alive until it returns."""
    made = [kind.of(value) if kind in (_Term, _Address) else value for kind, value in zip(function.argtypes, arguments)]
    return function(*made)

def _check(error):
    if error:
        raise RuntimeError(_lib.hm_strerror(error).decode())

def _atom(name):  # a name that starts with a capital letter is an Elixir module
    return (name.text if isinstance(name, Atom) else "Elixir." * name[:1].isupper() + name).encode()

def _exception(error):
    """Converts a Python exception to an Elixir one. The message is the last line of the traceback, followed by the rest."""
    last = traceback.format_exception_only(type(error), error)
    lines = last + traceback.format_exception(type(error), error, error.__traceback__.tb_next)[:-len(last)]
    message = "".join(lines).rstrip().encode("utf-8", "backslashreplace").decode()
    return {Atom("__struct__"): Atom("Elixir.RuntimeError"), Atom("__exception__"): True, Atom("message"): message}

def _callback(types, function):
    """Returns a C function pointer for a Python function."""
    _kept.append(ctypes.CFUNCTYPE(*[_TYPES[letter] for letter in types])(function))
    return ctypes.cast(_kept[-1], c_void_p).value

def _run(process, name, message, *sender):
    """Runs a server's handler. If the handler raises, the server exits with that exception."""
    server = _servers[process]
    try:
        try:
            result = getattr(server, name)(message.read(server.binaries), *sender)
            if sender and result is not LATER and result is not UNKNOWN:
                server.reply(*sender, result)
            return 2 if result is UNKNOWN else 0  # HM_UNKNOWN, HM_CONTINUE
        except SystemExit as error:
            return _call(_lib.hm_stop, process, b"~t", error.code or Atom("normal"))
    except BaseException as error:
        traceback.print_exc()
        where = (Atom(_atom(type(server).__name__).decode()), Atom(name), 1 + len(sender), [])
        return _call(_lib.hm_stop, process, b"~t", (_exception(error), [where]))

def _init(process, number):
    server, arguments, _ = _kept[number]
    made, pid = server.__new__(server), _lib.hm_self(process)
    made._process, made.pid = process, Pid(Atom(_lib.hm_node_name_text(pid.node).decode()), (pid.id, pid.serial, pid.creation))
    _servers[process] = made
    try:
        made.__init__(*arguments)
        return 0
    except BaseException:
        traceback.print_exc()
        del _servers[process]
        return -2  # HM_EINVAL

def _state(process, build):
    try:
        _call(_lib.hm_put_term, build, _servers[process].state)
    except (TypeError, ValueError):
        _call(_lib.hm_put_term, build, repr(_servers[process].state))

def _function(call):
    call = call.contents
    function, binaries = _kept[call.argument]
    try:
        try:
            _call(_lib.hm_put_term, call.result, function(*[call.arguments[i].read(binaries) for i in range(call.arity)]))
            return 0  # HM_VALUE
        except SystemExit as error:
            _call(_lib.hm_put_term, call.result, error.code or Atom("normal"))
            return 2  # HM_EXIT
    except BaseException as error:
        _call(_lib.hm_put_term, call.result, _exception(error))
        return 1  # HM_ERROR

_SLOTS = dict(
    init=_callback("ipp", _init), state=_callback("vpp", _state), terminate=_callback("vpT", lambda process, reason: _servers.pop(process)),
    call=_callback("ipTp", lambda process, request, sender: _run(process, "handle_call", request, _lib.hm_from_keep(sender))),
    cast=_callback("ipT", lambda process, message: _run(process, "handle_cast", message)),
    info=_callback("ipT", lambda process, message: _run(process, "handle_info", message)))
_FUNCTION = _callback("iC", _function)

class Server:
    """The base class of servers. In its methods, `to` is a Pid, a name, or (name, node). self.pid is the server's own Pid."""
    binaries, state = str, None
    handle_call = handle_cast = handle_info = lambda self, *message: UNKNOWN

    def _do(self, function, *arguments):
        if _servers.get(self._process) is not self or threading.current_thread() is not threading.main_thread():
            raise RuntimeError("only the handlers of a server can do this")
        return _check(_call(function, self._process, *arguments))

    reply = partialmethod(_do, _lib.hm_reply_term)  # (sender, value)
    send = partialmethod(_do, _lib.hm_send)  # (to, message)
    cast = partialmethod(_do, _lib.hm_cast)  # (to, message)

    def monitor(self, to):
        """Monitors a process and returns a Ref. When the process exits, handle_info gets (Atom("DOWN"), ref, Atom("process"), process, reason)."""
        ref = _Ref()
        self._do(_lib.hm_monitor, to, byref(ref))
        return Ref(Atom(_lib.hm_node_name_text(ref.node).decode()), (ref.creation, *ref.id[:ref.words]))

def serve(name, server, *arguments):
    """Starts server(*arguments) under this name, and restarts it whenever it exits."""
    start = _Start(name=_atom(name), restart=True)
    slots = _Class(module=_atom(server.__name__), **_SLOTS)
    _kept.append((server, arguments, slots))
    _check(_lib.hm_server_start(_node, byref(slots), byref(start), len(_kept) - 1, None))

def export(module, *functions, binaries=str):
    """Lets other nodes call each function as module.function, with every arity up to 16 that it accepts."""
    for function, arity in [(function, arity) for function in functions for arity in range(17)]:
        try:
            inspect.signature(function).bind(*[None] * arity)
        except TypeError:  # the function does not accept this arity
            continue
        _kept.append((function, binaries))
        entry = _Function(_atom(module), function.__name__.encode(), arity, _FUNCTION, len(_kept) - 1, True)
        _check(_lib.hm_export(_node, byref(entry), 1))

def main(start):
    """Runs a node, like hm_main in hermod.h, and returns the exit status. start(argument) starts the servers and exports the functions."""
    def load(node, argument):
        _node.value = node
        try:
            start(argument.decode())
            return 0
        except BaseException:
            traceback.print_exc()
            return 1
    sys.setrecursionlimit(max(sys.getrecursionlimit(), 6000))  # messages are nested up to 1024 deep, with up to five calls for each level
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # a second Ctrl-C exits at once
    words = [os.path.splitext(sys.argv[0])[0].encode(), *map(os.fsencode, sys.argv[1:])]
    copies = [ctypes.create_string_buffer(word) for word in words]  # hm_main overwrites the value of --cookie
    return _lib.hm_main(len(words), (c_void_p * (len(words) + 1))(*map(ctypes.addressof, copies)), _callback("ips", load))
