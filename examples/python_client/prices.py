"""Calls an Elixir application, and follows its prices: python3 prices.py NODE

It loads Hermod's shared library with ctypes. Client blocks its thread, and AsyncClient is for asyncio.
"""
import asyncio
import ctypes
import json
import re
import select
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from ctypes import POINTER, byref, c_bool, c_char, c_char_p, c_double, c_int, c_int64, c_long, c_size_t, c_uint32, c_void_p
from typing import Any

HM_ELIMIT, HM_ENOCONNECTION, HM_ETIMEOUT, HM_EEXIT, HM_ESTATE = -6, -9, -11, -16, -17
HM_SYNTAX_JSON = 2
TIMEOUT_MS = 5000
MAX_MESSAGES = 1_000_000
# JSON shows a binary that is not text as a list of bytes, or as <<...>> in a key.
MAYBE_BYTES = re.compile(rb"\[(?![\d,]*\d{4})[\d,]+\]|<<")


class Term(ctypes.Structure):
    _fields_ = [("bytes", POINTER(c_char)), ("size", c_size_t)]

    def __hash__(self) -> int:
        return id(self)


class Cursor(ctypes.Structure):
    """A struct hm_list, or a struct hm_map."""
    _fields_ = [("rest", Term), ("left", c_uint32), ("string", c_bool)]


class Pid(ctypes.Structure):
    _fields_ = [("node", c_void_p), ("id", c_uint32), ("serial", c_uint32), ("creation", c_uint32)]


class Atom(str):
    """Becomes an atom. Any other str becomes an Elixir string."""


class HermodError(Exception):
    def __init__(self, code: int, text: str = "") -> None:
        super().__init__(text or hermod.hm_client_why().decode(errors="replace"))
        self.code = code

    def __reduce__(self) -> tuple[Any, ...]:
        return HermodError, (self.code, str(self))


# The result, and then the arguments. Without these types, ctypes cuts pointers and 64-bit integers.
SIGNATURES: dict[str, list[Any]] = {
    "hm_client_open_lazy": [c_int, c_char_p, c_void_p, POINTER(c_void_p)],
    "hm_client_close": [c_int, c_void_p],
    "hm_client_why": [c_char_p],
    "hm_client_self": [Pid, c_void_p],
    "hm_client_fd": [c_int, c_void_p],
    "hm_client_rpc_start": [c_int, c_void_p, c_int64, POINTER(Term), c_char_p, c_char_p, Term],
    "hm_client_call_start": [c_int, c_void_p, c_int64, POINTER(Term), Term, Term],
    "hm_client_cancel": [c_int, c_void_p, Term],
    "hm_client_monitor_term": [c_int, c_void_p, Term, POINTER(Term)],
    "hm_client_receive": [c_int, c_void_p, c_int64, POINTER(Term)],
    "hm_term_print": [c_int, Term, c_int, c_size_t, POINTER(c_char_p)],
    "hm_term_free": [None, Term],
    "hm_get_binary": [c_bool, Term, POINTER(c_void_p), POINTER(c_size_t)],
    "hm_tuple_arity": [c_long, Term],
    "hm_tuple_elements": [c_bool, Term, c_uint32, POINTER(Term)],
    "hm_list_begin": [c_bool, Term, POINTER(Cursor)],
    "hm_list_next": [c_bool, POINTER(Cursor), POINTER(Term)],
    "hm_list_end": [c_bool, POINTER(Cursor), POINTER(Term)],
    "hm_map_begin": [c_bool, Term, POINTER(Cursor)],
    "hm_map_next": [c_bool, POINTER(Cursor), POINTER(Term), POINTER(Term)],
    "hm_build_new": [c_void_p],
    "hm_build_free": [None, c_void_p],
    "hm_build_term": [Term, c_void_p],
    "hm_put_atom": [None, c_void_p, c_char_p],
    "hm_put_binary": [None, c_void_p, c_char_p, c_size_t],
    "hm_put_int64": [None, c_void_p, c_int64],
    "hm_put_double": [None, c_void_p, c_double],
    "hm_put_map": [None, c_void_p, c_uint32],
    "hm_put_pid": [None, c_void_p, Pid],
    "hm_put_tuple": [None, c_void_p, c_uint32],
    "hm_put_list": [None, c_void_p, c_uint32],
    "hm_put_term": [None, c_void_p, Term],
    "hm_put_nil": [None, c_void_p],
}

libc = ctypes.CDLL(None)
hermod = ctypes.CDLL("libhermod.so.0")
for symbol, types in SIGNATURES.items():
    getattr(hermod, symbol).restype = types[0]
    getattr(hermod, symbol).argtypes = types[1:]


def check(code: int) -> None:
    if code != 0:
        raise HermodError(code)


def put(build: int, value: object) -> None:
    if value is None or isinstance(value, bool):  # a bool is an int too
        put(build, Atom({None: "nil", True: "true", False: "false"}[value]))
    elif isinstance(value, Atom):
        hermod.hm_put_atom(build, value.encode())
    elif isinstance(value, str):
        put(build, value.encode(errors="surrogateescape"))
    elif isinstance(value, bytes):
        hermod.hm_put_binary(build, value, len(value))
    elif isinstance(value, float):
        hermod.hm_put_double(build, value)
    elif isinstance(value, int) and value.bit_length() < 64:
        hermod.hm_put_int64(build, value)
    elif isinstance(value, Term):
        hermod.hm_put_term(build, value)
    elif isinstance(value, Pid):
        hermod.hm_put_pid(build, value)
    elif isinstance(value, (tuple, list)):
        (hermod.hm_put_tuple if isinstance(value, tuple) else hermod.hm_put_list)(build, len(value))
        for element in value:
            put(build, element)
        if isinstance(value, list):
            hermod.hm_put_nil(build)
    elif isinstance(value, dict):
        hermod.hm_put_map(build, len(value))
        for key, element in value.items():
            put(build, key)
            put(build, element)
    else:
        raise TypeError(f"cannot send {value!r}")


def encode(value: object) -> Term:
    """Returns a term in memory that Python owns."""
    build = hermod.hm_build_new()
    if not build:
        raise MemoryError
    try:
        put(build, value)
        built = hermod.hm_build_term(build)
        return Term(ctypes.create_string_buffer(ctypes.string_at(built.bytes, built.size)), built.size)
    finally:
        hermod.hm_build_free(build)


def json_text(term: Term) -> bytes:
    text = c_char_p()
    try:
        if hermod.hm_term_print(term, HM_SYNTAX_JSON, 0, byref(text)) != 0 or text.value is None:
            raise MemoryError
        return text.value
    finally:
        libc.free(text)


def as_json(term: Term) -> Any:
    return json.loads(json_text(term))


def decode_key(key: Term) -> Any:
    """A key is always a string, as in JSON."""
    name = decode(key)
    return name if isinstance(name, str) else next(iter(as_json(encode({key: 0}))))


def decode(term: Term) -> Any:
    """Reads a term like its JSON, except that every binary becomes a string."""
    start, size, cursor, key, element = c_void_p(), c_size_t(), Cursor(), Term(), Term()
    if hermod.hm_get_binary(term, start, size):
        return ctypes.string_at(start, size.value).decode(errors="surrogateescape")
    if (arity := hermod.hm_tuple_arity(term)) >= 0:
        elements = (Term * arity)()
        hermod.hm_tuple_elements(term, arity, elements)
        return list(map(decode, elements))
    if hermod.hm_list_begin(term, cursor):
        values = []
        while hermod.hm_list_next(cursor, element):
            values.append(decode(element))
        return values if hermod.hm_list_end(cursor, element) else {"list": values, "tail": decode(element)}
    if hermod.hm_map_begin(term, cursor):
        fields = {}
        while hermod.hm_map_next(cursor, key, element):
            fields[decode_key(key)] = decode(element)
        if "__struct__" not in fields or isinstance(as_json(term), dict):  # dates and decimals are strings
            return fields
    return as_json(term)


def take(code: int, answer: Term) -> Any:
    """Reads an answer, and frees it. Atoms and binaries become strings, and tuples become lists."""
    try:
        check(code)
        text = json_text(answer)
        return decode(answer) if MAYBE_BYTES.search(text) else json.loads(text)  # JSON is much faster
    finally:
        hermod.hm_term_free(answer)


class Inbox(deque[Any]):
    """Holds values and errors until a thread or a task takes them."""

    def __init__(self) -> None:
        super().__init__()
        self.on_put: Callable[[], None] = lambda: None

    def put(self, value: object) -> None:
        if len(self) < MAX_MESSAGES:
            self.append(value)
        elif not isinstance(self[-1], HermodError):
            self.append(HermodError(HM_ELIMIT, "messages were dropped: the mailbox was full"))
        self.on_put()

    def put_outcome(self, outcome: list[Any]) -> None:
        """Call it right after hm_client_receive, while hm_client_why explains the outcome."""
        self.put(outcome[1] if outcome[0] == "ok" else HermodError(outcome[1]))

    def get(self) -> Any:
        value = self.popleft()
        if isinstance(value, HermodError):
            raise value
        return value


class Connection:
    """Starts calls, and sorts the client's mailbox into their outcomes and other messages. Its subclasses do the waiting."""

    def __init__(self, node: str) -> None:
        self.handle = c_void_p()
        check(hermod.hm_client_open_lazy(node.encode(), None, byref(self.handle)))
        self.pid = hermod.hm_client_self(self.handle)
        self.fd = hermod.hm_client_fd(self.handle)
        self.lock = threading.RLock()
        self.calls: dict[str, Inbox] = {}
        self.messages = Inbox()
        if self.fd < 0:
            hermod.hm_client_close(self.handle)
            raise HermodError(self.fd)

    def close(self) -> None:
        with self.lock:
            handle, self.handle = self.handle, c_void_p()
        check(hermod.hm_client_close(handle))

    @contextmanager
    def started(self, start: Callable[..., int], *arguments: object) -> Iterator[Inbox]:
        """Leaving the block cancels the call, for example after Ctrl-C."""
        ref, inbox = Term(), Inbox()
        try:
            with self.lock:
                check(start(self.handle, TIMEOUT_MS, ref, *arguments))
                self.calls[decode(ref)] = inbox
            yield inbox
        finally:
            with self.lock:
                if ref.size:
                    hermod.hm_client_cancel(self.handle, ref)
                    self.calls.pop(take(0, ref), None)

    def read(self) -> bool:
        """Sorts one message without waiting, or returns False. Skips the news of a lost connection, which a monitor reports too."""
        if not self.handle:
            raise HermodError(HM_ESTATE, "the client was closed")
        term = Term()
        code = hermod.hm_client_receive(self.handle, 0, term)
        if code == HM_ELIMIT:
            self.messages.put(HermodError(code))
        elif code not in (HM_ETIMEOUT, HM_ENOCONNECTION):
            message = take(code, term)
            if isinstance(message, list) and len(message) == 2 and str(message[0]) in self.calls:
                self.calls[message[0]].put_outcome(message[1])
            else:
                self.messages.put(message)
        return bool(code != HM_ETIMEOUT)


class Client(Connection):
    """Any number of threads may use it. Ctrl-C ends a call."""

    def __init__(self, node: str) -> None:
        super().__init__(node)
        self.changed = threading.Condition(self.lock)
        self.is_polled = False

    def rpc(self, module: str, function: str, *arguments: object) -> Any:
        with self.started(hermod.hm_client_rpc_start, module.encode(), function.encode(), encode(list(arguments))) as inbox:
            return self.wait(inbox)

    def call(self, server: Atom, request: object) -> Any:
        with self.started(hermod.hm_client_call_start, encode(server), encode(request)) as inbox:
            return self.wait(inbox)

    def monitor(self, server: Atom) -> None:
        check(hermod.hm_client_monitor_term(self.handle, encode(server), None))

    def receive(self) -> Any:
        return self.wait(self.messages)

    def wait(self, inbox: Inbox) -> Any:
        """One of the waiting threads polls for all."""
        with self.lock:
            while not inbox:
                if self.is_polled:
                    self.changed.wait()
                elif not self.read():
                    self.poll()
            return inbox.get()

    def poll(self) -> None:
        """The timeout lets it notice that another thread has closed the client."""
        poller = select.poll()
        poller.register(self.fd, select.POLLIN)
        try:
            self.is_polled = True
            self.lock.release()
            poller.poll(200)
        finally:
            self.lock.acquire()
            self.is_polled = False
            self.changed.notify_all()


class AsyncClient(Connection):
    """Create it in a running loop. Its calls need no threads, and cancelling a task cancels its call."""

    def __init__(self, node: str) -> None:
        self.loop = asyncio.get_running_loop()
        super().__init__(node)
        self.has_messages = asyncio.Event()
        self.is_watching = True
        self.loop.add_reader(self.fd, self.on_readable)

    def close(self) -> None:
        self.stop_watching()
        super().close()

    async def rpc(self, module: str, function: str, *arguments: object) -> Any:
        with self.started(hermod.hm_client_rpc_start, module.encode(), function.encode(), encode(list(arguments))) as inbox:
            return await self.wait(inbox, asyncio.Event())

    async def call(self, server: Atom, request: object) -> Any:
        with self.started(hermod.hm_client_call_start, encode(server), encode(request)) as inbox:
            return await self.wait(inbox, asyncio.Event())

    async def monitor(self, server: Atom) -> None:
        """The rpc connects, so the monitor does not block the loop for that."""
        await self.rpc("erlang", "node")
        check(hermod.hm_client_monitor_term(self.handle, encode(server), None))

    async def receive(self) -> Any:
        return await self.wait(self.messages, self.has_messages)

    async def wait(self, inbox: Inbox, changed: asyncio.Event) -> Any:
        inbox.on_put = changed.set
        while not inbox:
            if self.is_watching or not self.read():
                changed.clear()
                await changed.wait()
        return inbox.get()

    def on_readable(self) -> None:
        try:
            self.read()
        except HermodError:
            self.stop_watching()

    def stop_watching(self) -> None:
        """Wakes all waiting tasks, whose next read raises HM_ESTATE."""
        if self.is_watching:
            self.is_watching = False
            self.loop.remove_reader(self.fd)
        for inbox in (self.messages, *self.calls.values()):
            inbox.on_put()


PRICES = Atom("Elixir.Shop.Prices")


def subscribe(shop: Client) -> None:
    """Returns with one monitor. If the server is not there, that monitor's DOWN message leads to the next attempt."""
    while True:
        try:
            shop.monitor(PRICES)
            break
        except HermodError as error:  # the client pauses between two attempts to connect
            if error.code not in (HM_ETIMEOUT, HM_ENOCONNECTION):
                raise
    try:
        shop.call(PRICES, (Atom("subscribe"), shop.pid))
        print("subscribed")
    except HermodError as error:
        if error.code == HM_ETIMEOUT:
            raise
        time.sleep(0.1)


def main(node: str) -> None:
    shop = Client(node)
    try:
        print(shop.rpc("Elixir.String", "upcase", "straße"))
        print(shop.call(PRICES, (Atom("get"), "tea")))
        subscribe(shop)
        while True:
            message = shop.receive()
            if message[0] == "price":
                print(f"{message[1]} costs {message[2]}")
            elif message[0] == "DOWN":
                print(f"down: {message[4]}")
                subscribe(shop)
    finally:
        shop.close()


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: python3 prices.py NODE")
    try:
        main(sys.argv[1])
    except HermodError as failure:
        sys.exit(str(failure))
    except KeyboardInterrupt:
        pass
