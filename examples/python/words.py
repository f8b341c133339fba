"""Suggests corrections for misspelled words, and exports statistics functions: python3 words.py NAME"""
import difflib
import os
import signal
import statistics
import sys
import threading

import hermod
from hermod import Atom


class Words(hermod.Server):
    def __init__(self):
        self.state = []  # the words, sorted
        self.waiting = []  # (word, caller)
        self.readers = {}  # maps a monitor's Ref to the monitored process

    def handle_call(self, request, sender):
        match request:
            case (Atom("suggest"), str(word), int(count)):
                return difflib.get_close_matches(word, self.state, count)
            case (Atom("wait_for"), str(word)) if word not in self.state:
                self.waiting.append((word, sender))
                return hermod.LATER
            case (Atom("wait_for"), str(_)):
                return Atom("ok")
        return hermod.UNKNOWN

    def handle_cast(self, message):
        match message:
            case (Atom("learn"), list(words)):
                self.state = sorted({*self.state, *words})
                for reader in self.readers.values():
                    self.send(reader, (Atom("learned"), words))
                for word, sender in self.waiting:
                    if word in words:
                        self.reply(sender, Atom("ok"))
                self.waiting = [(word, sender) for word, sender in self.waiting if word not in words]
            case _:
                return hermod.UNKNOWN

    def handle_info(self, message):
        match message:
            case (Atom("read"), hermod.Pid() as reader):
                self.readers[self.monitor(reader)] = reader
            case (Atom("DOWN"), ref, _, _, _) if ref in self.readers:
                del self.readers[ref]
            case _:
                return hermod.UNKNOWN
        for reader in self.readers.values():
            self.send(reader, (Atom("readers"), len(self.readers)))


def end_with_parent():
    """Stops the node when its standard input closes. That happens when the port that started it closes, or its VM exits."""
    while os.read(0, 4096):
        pass
    os.kill(os.getpid(), signal.SIGTERM)


def start(argument):
    if argument == "child":
        threading.Thread(target=end_with_parent, daemon=True).start()
    hermod.serve("Words", Words)
    hermod.export("Stats", statistics.mean, statistics.median, statistics.stdev)


if __name__ == "__main__":
    sys.exit(hermod.main(start))
