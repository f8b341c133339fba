"""The Python side of test/hermod_test.exs, which tests hermod.py."""
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

import hermod  # noqa: E402
from hermod import Atom  # noqa: E402
from words import end_with_parent  # noqa: E402
import threading  # noqa: E402

servers = []


def same(value):
    return value


def shown(value):
    return repr(value)


def made(text):
    return eval(text)


def misused():
    servers[-1].send("Terms", 1)


class Terms(hermod.Server):
    binaries = bytes

    def __init__(self, state):
        self.state = state
        servers.append(self)

    def handle_call(self, request, sender):
        match request:
            case (Atom("eval"), text):
                return eval(text)
            case (Atom("send"), to, message):
                self.send(to, message)
                return self.pid
        return repr(request)


def start(argument):
    threading.Thread(target=end_with_parent, daemon=True).start()
    hermod.serve("terms", Terms, {"a set"})
    hermod.export("Terms", same, shown, made, misused)
    hermod.export("bytes", shown, binaries=bytes)


sys.exit(hermod.main(start))
