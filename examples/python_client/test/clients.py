"""Tests both clients against the node $SHOP. prices_test.exs runs this file."""
import asyncio
import os
import pickle
import signal
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import prices
from prices import AsyncClient, Atom, Client, HermodError

SHOP = os.environ["SHOP"]
INTERRUPT = f'System.cmd("kill", ["-INT", "{os.getpid()}"]); Process.sleep(:infinity)'
BARRIER = """
Process.register(spawn(fn ->
  calls = for _ <- 1..60, do: (receive do {_, from, number} -> {from, number} end)
  for {from, number} <- Enum.reverse(calls), do: GenServer.reply(from, number)
end), :barrier)
"""


class ClientsTest(unittest.TestCase):
    def setUp(self) -> None:
        prices.TIMEOUT_MS = 50_000
        signal.signal(signal.SIGINT, signal.default_int_handler)
        self.app = Client(SHOP)
        self.addCleanup(self.app.close)

    def evaluate(self, code: str) -> object:
        return self.app.rpc("Elixir.Code", "eval_string", code)[0]

    def test_values(self) -> None:
        self.assertEqual(self.evaluate('{"é", %{a: [<<255, 2>>]}, [255, 2]}'), ["é", {"a": ["\udcff\x02"]}, [255, 2]])
        self.assertEqual(self.evaluate("<<255>>"), "\udcff")
        self.assertEqual(self.evaluate("%{<<255>> => :a}"), {"\udcff": "a"})
        self.assertEqual(self.app.rpc("erlang", "binary_to_list", "\udcff\x02"), [255, 2])
        self.assertEqual(self.evaluate('[~D[2020-01-02], %{1 => nil}, [], {}, "", [1 | 2]]'), ["2020-01-02", {"1": None}, [], [], "", {"list": [1], "tail": 2}])

    def test_a_pickled_error_keeps_its_text(self) -> None:
        with self.assertRaises(HermodError) as caught:
            self.app.rpc("erlang", "exit", Atom("bye"))
        copy = pickle.loads(pickle.dumps(caught.exception))
        self.assertEqual((copy.code, str(copy)), (prices.HM_EEXIT, f"erlang:exit/1 on {self.app.rpc('erlang', 'node')} exited: bye"))

    def test_an_error_has_its_kind_and_a_hint(self) -> None:
        with self.assertRaisesRegex(HermodError, 'raised an error: undef; .* "Elixir."'):
            self.app.rpc("Enum", "sum", [])

    def test_threads_call_at_once(self) -> None:
        self.evaluate(BARRIER)
        with ThreadPoolExecutor(60) as pool:
            self.assertEqual(list(pool.map(lambda number: self.app.call(Atom("barrier"), number), range(60))), list(range(60)))

    def test_tasks_call_at_once(self) -> None:
        async def run() -> None:
            with closing(AsyncClient(SHOP)) as app:
                await app.monitor(Atom("barrier"))
                self.assertEqual(await asyncio.gather(*(app.call(Atom("barrier"), number) for number in range(60))), list(range(60)))
                self.assertEqual(threading.active_count(), 1)
                self.assertEqual((await app.receive())[0], "DOWN")
                waiting = asyncio.create_task(app.receive())
                await asyncio.sleep(0)
            with self.assertRaisesRegex(HermodError, "closed"):
                await waiting

        self.evaluate(BARRIER)
        asyncio.run(run())

    def test_ctrl_c_ends_a_call(self) -> None:
        async def run() -> None:
            with closing(AsyncClient(SHOP)) as app:
                await app.rpc("Elixir.Code", "eval_string", INTERRUPT)

        prices.TIMEOUT_MS = -1
        self.assertRaises(KeyboardInterrupt, asyncio.run, run())
        self.assertRaises(KeyboardInterrupt, self.evaluate, INTERRUPT)
        self.assertEqual(self.evaluate("1 + 1"), 2)


if __name__ == "__main__":
    unittest.main()
