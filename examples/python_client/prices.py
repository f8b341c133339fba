"""Calls an Elixir application, and follows its prices: python3 prices.py NODE

It loads Hermod's shared library with ctypes. Arguments are built with hm_put_*, and answers are read as JSON.
"""
import ctypes
import json
import sys
import time
from ctypes import POINTER, byref, c_char, c_char_p, c_double, c_int, c_int64, c_size_t, c_uint32, c_void_p
from typing import Any

HM_ENOCONNECTION, HM_ETIMEOUT = -9, -11
HM_SYNTAX_JSON = 2
TIMEOUT_MS = 5000


class Term(ctypes.Structure):
    _fields_ = [("bytes", POINTER(c_char)), ("size", c_size_t)]


class Pid(ctypes.Structure):
    _fields_ = [("node", c_void_p), ("id", c_uint32), ("serial", c_uint32), ("creation", c_uint32)]


class Atom(str):
    """Becomes an atom. Any other str becomes an Elixir string."""


class HermodError(Exception):
    def __init__(self, code: int) -> None:
        super().__init__(hermod.hm_client_why().decode())
        self.code = code


# The result, and then the arguments. Without these types, ctypes cuts pointers and 64-bit integers.
SIGNATURES: dict[str, list[Any]] = {
    "hm_client_open_lazy": [c_int, c_char_p, c_void_p, POINTER(c_void_p)],
    "hm_client_close": [c_int, c_void_p],
    "hm_client_why": [c_char_p],
    "hm_client_self": [Pid, c_void_p],
    "hm_client_rpc_term": [c_int, c_void_p, c_int64, POINTER(Term), c_char_p, c_char_p, Term, c_void_p],
    "hm_client_call_term": [c_int, c_void_p, c_int64, POINTER(Term), Term, Term],
    "hm_client_monitor_term": [c_int, c_void_p, Term, POINTER(Term)],
    "hm_client_receive": [c_int, c_void_p, c_int64, POINTER(Term)],
    "hm_term_print": [c_int, Term, c_int, c_size_t, POINTER(c_char_p)],
    "hm_term_free": [None, Term],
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
        put(build, value.encode())
    elif isinstance(value, bytes):
        hermod.hm_put_binary(build, value, len(value))
    elif isinstance(value, float):
        hermod.hm_put_double(build, value)
    elif isinstance(value, int) and value.bit_length() < 64:
        hermod.hm_put_int64(build, value)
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


def take(code: int, answer: Term) -> Any:
    """Reads an answer, and frees it. Atoms become strings, and tuples become lists."""
    text = c_char_p()
    try:
        check(code)
        if hermod.hm_term_print(answer, HM_SYNTAX_JSON, 0, byref(text)) != 0 or text.value is None:
            raise MemoryError
        return json.loads(text.value)
    finally:
        libc.free(text)
        hermod.hm_term_free(answer)


class Client:
    def __init__(self, node: str) -> None:
        self.handle = c_void_p()
        check(hermod.hm_client_open_lazy(node.encode(), None, byref(self.handle)))
        self.pid = hermod.hm_client_self(self.handle)

    def close(self) -> None:
        check(hermod.hm_client_close(self.handle))

    def rpc(self, module: str, function: str, *arguments: object) -> Any:
        answer = Term()
        code = hermod.hm_client_rpc_term(self.handle, TIMEOUT_MS, byref(answer), module.encode(), function.encode(), encode(list(arguments)), None)
        return take(code, answer)

    def call(self, server: Atom, request: object) -> Any:
        answer = Term()
        return take(hermod.hm_client_call_term(self.handle, TIMEOUT_MS, byref(answer), encode(server), encode(request)), answer)

    def monitor(self, server: Atom) -> None:
        check(hermod.hm_client_monitor_term(self.handle, encode(server), None))

    def receive(self) -> Any:
        """Skips the news of a lost connection, which a monitor reports too. Python handles Ctrl-C only between two calls."""
        while True:
            message = Term()
            code = hermod.hm_client_receive(self.handle, 200, byref(message))
            if code not in (HM_ETIMEOUT, HM_ENOCONNECTION):
                return take(code, message)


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
