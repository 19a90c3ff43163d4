"""Sides take turns under one load, round by round."""
import contextlib
import dataclasses
import functools
import random
import resource
from typing import Callable

from cluster import Failure, expect
from connection_sections import LoadTool
from data_types import processor_seconds, wait_quiet
from servers import CustomTest, RedisTarget

from .loads import Load
from .results import REDIS_BENCHMARK, Cell, Figures

CLIENTS = 50
PATIENCE = 60  # seconds for one call of a load program
WARM_UPS_MAX = 4


@dataclasses.dataclass
class Side:
    name: str
    pids: list[int]  # The first is the one that the clients talk to.
    run: Callable[[int, int], Figures]  # requests, number of the round
    prepare: Callable[[int], None] = lambda requests: None
    check: Callable[[], None] = lambda: None
    length: float = 1  # of its turns, beside the usual


def loaded(name: str, server: RedisTarget, load: Load, pipeline: int, generator: str) -> Side:
    def run(requests: int, number: int) -> Figures:
        index = str(random.Random(number).randrange(load.keys))
        words = [index if word == "INDEX" else word for word in load.command.split()]
        if generator == REDIS_BENCHMARK:
            return server.run(CustomTest(load.name, words, load.keys), requests, CLIENTS, pipeline, PATIENCE)
        got = LoadTool(server.port, words, CLIENTS, 0, pipeline, keys=load.keys, requests=requests).result(PATIENCE)
        expect(got["errors"] == 0, f"{name}: {got['error']}")
        expect(got["nulls"] <= requests // 10, f"{name}: {got['nulls']} of {requests} replies were empty")
        return {figure: got[figure] for figure in ("rps", "p50_ms", "p99_ms")}
    if load.stock is None:
        return Side(name, server.pids, run)
    return Side(name, server.pids, run, functools.partial(load.stock.provide, server.port), functools.partial(load.stock.check, server.port))


def rest(side: Side) -> None:
    """Flushes and compactions must not run in the turn of another side."""
    with contextlib.suppress(Failure):  # A server that never rests is measured as it is.
        wait_quiet(side.pids, 0.02, 0.15, 5)


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def turn(side: Side, requests: int, number: int) -> Figures:
    """Adds microseconds of processor time for a command: of all servers until they rest, of the first, and of the load."""
    side.prepare(requests)
    rest(side)
    before, load_before = [processor_seconds(pid) for pid in side.pids], children_seconds()
    figures = side.run(requests, number)
    rest(side)
    spent = [processor_seconds(pid) - earlier for pid, earlier in zip(side.pids, before)]
    seconds = {"cpu_us": sum(spent), "first_cpu_us": spent[0], "load_us": children_seconds() - load_before}
    side.check()
    return {**figures, "requests": requests, **{name: 1e6 * value / requests for name, value in seconds.items()}}


@dataclasses.dataclass
class Turns:
    rounds: int
    seconds: float  # of a turn
    look_at_clock: Callable[[], object]  # raises when the time is over

    def take(self, sides: list[Side], unit: int, most: int = Load.most, alike: bool = True) -> Cell:
        """Requests are multiples of `unit`. With `alike` all sides get the same number, so that they hold the same data."""
        cell: Cell = {side.name: [] for side in sides}
        rates: dict[str, float] = {}

        def sizes(share: float) -> dict[str, int]:
            common = len(rates) / sum(1 / rate for rate in rates.values())
            wanted = {side.name: share * self.seconds * side.length * (common if alike else rates[side.name]) for side in sides}
            return {name: max(1, round(min(count, most) / unit)) * unit for name, count in wanted.items()}

        def play(order: list[Side], requests: dict[str, int], number: int) -> dict[str, Figures]:
            found = {}
            for side in order:
                self.look_at_clock()
                found[side.name] = turn(side, requests[side.name], number)
                rates[side.name] = found[side.name]["rps"]
            return found
        requests = dict.fromkeys(cell, unit * max(1, min(20, 20_000 // unit)))
        for _ in range(WARM_UPS_MAX):  # until the rates are those of turns that are not too short
            play(sides, requests, -1)
            if all(4 * requests[name] >= count for name, count in sizes(1).items()):
                break
            requests = sizes(0.35)
        for number in range(self.rounds):
            for name, figures in play(sides[::-1] if number % 2 else sides, sizes(1), number).items():
                cell[name].append(figures)
        return cell
