"""The sides of a comparison take turns, round by round."""
import contextlib
import dataclasses
import functools
import random
import resource
import shlex
from typing import Callable, Iterator, Mapping, Sequence, TypeVar

from harness.cluster import Failure, cpu_seconds, expect

from .clients import CLIENTS
from .load_tool import LoadTool
from .loads import Load
from .processes import wait_quiet
from .results import REDIS_BENCHMARK, Cell, Figures
from .servers import CustomTest, RedisTarget

PATIENCE = 60  # seconds for one call of a load program
WARM_UPS_MAX = 4

Entrants = Sequence[tuple[RedisTarget, Load]]  # The name of a load is that of its side.
T = TypeVar("T")


@dataclasses.dataclass
class Side:
    name: str
    pids: list[int]  # The first is the one that the clients talk to.
    run: Callable[[int, int], Figures]  # requests, number of the round
    prepare: Callable[[int], None] = lambda requests: None
    check: Callable[[], None] = lambda: None
    length: float = 1  # of its turns, beside the usual


def loaded(name: str, server: RedisTarget, load: Load, pipeline: int, generator: str, clients: int = CLIENTS) -> Side:
    def run(requests: int, number: int) -> Figures:
        index = str(random.Random(number).randrange(load.keys))
        words = [index if word == "INDEX" else word for word in shlex.split(load.command)]
        if generator == REDIS_BENCHMARK:
            return server.run(CustomTest(load.name, words, load.keys), requests, clients, pipeline, PATIENCE)
        got = LoadTool(server.port, words, clients, 0, pipeline, keys=load.keys, requests=requests).result(PATIENCE)
        expect(got["errors"] == 0, f"{name}: {got['error']}")
        expect(load.may_miss or got["nulls"] <= requests // 10, f"{name}: {got['nulls']} of {requests} replies were empty")
        return {figure: got[figure] for figure in ("rps", "p50_ms", "p99_ms")}
    if load.stock is None:
        return Side(name, server.pids, run)
    return Side(name, server.pids, run, functools.partial(load.stock.provide, server.port), functools.partial(load.stock.check, server.port))


def wait_for_rest(pids: list[int]) -> None:
    """Flushes and compactions must not run in the turn of another side."""
    with contextlib.suppress(Failure):  # A server that never rests is measured as it is.
        wait_quiet(pids, 0.02, 0.15, 5)


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def turn(side: Side, requests: int, number: int) -> Figures:
    """Adds microseconds of processor time for a command: of all servers until they rest, of the first, and of the load."""
    side.prepare(requests)
    wait_for_rest(side.pids)
    before, load_before = [cpu_seconds(pid) for pid in side.pids], children_seconds()
    figures = side.run(requests, number)
    wait_for_rest(side.pids)
    spent = [cpu_seconds(pid) - earlier for pid, earlier in zip(side.pids, before)]
    seconds = {"cpu_us": sum(spent), "first_cpu_us": spent[0], "load_us": children_seconds() - load_before}
    side.check()
    return {**figures, "requests": requests, **{name: 1e6 * value / requests for name, value in seconds.items()}}


@dataclasses.dataclass
class Turns:
    rounds: int
    seconds: float  # of a turn
    look_at_clock: Callable[[], object]  # raises when the time is over

    def in_order(self, sides: Sequence[T], number: int) -> Iterator[T]:
        """Every second round has the reverse order, so that a drift of the machine's speed favours no side."""
        for side in reversed(sides) if number % 2 else sides:
            self.look_at_clock()
            yield side

    def alternate(self, sides: Mapping[str, Callable[[], Figures]]) -> Cell:
        cell: Cell = {name: [] for name in sides}
        for number in range(self.rounds):
            for name in self.in_order(list(sides), number):
                cell[name].append(sides[name]())
        return cell

    def race(self, entrants: Entrants, clients: int, pipeline: int, figure: str, generator: str) -> Cell:
        """Gives each server its own load for turns of equal length, and keeps one figure."""
        cell = self.take([loaded(load.name, server, load, pipeline, generator, clients) for server, load in entrants], clients * pipeline, alike=False)
        return {side: [{figure: one[figure]} for one in rounds] for side, rounds in cell.items()}

    def take(self, sides: list[Side], unit: int, most: int = Load.most, alike: bool = True) -> Cell:
        """Sizes the turns by warming up. Requests are multiples of `unit`. With `alike` all sides get the same number, so that they hold the same data."""
        cell: Cell = {side.name: [] for side in sides}
        rates: dict[str, float] = {}

        def sizes(share: float) -> dict[str, int]:
            common = len(rates) / sum(1 / rate for rate in rates.values())
            wanted = {side.name: share * self.seconds * side.length * (common if alike else rates[side.name]) for side in sides}
            return {name: max(1, round(min(count, most) / unit)) * unit for name, count in wanted.items()}

        def play(requests: dict[str, int], number: int) -> dict[str, Figures]:
            found = {}
            for side in self.in_order(sides, number):
                found[side.name] = turn(side, requests[side.name], number)
                rates[side.name] = found[side.name]["rps"]
            return found
        requests = dict.fromkeys(cell, unit * max(1, min(20, 20_000 // unit)))
        for _ in range(WARM_UPS_MAX):  # until the rates are those of turns that are not too short
            play(requests, -1)
            if all(4 * requests[name] >= count for name, count in sizes(1).items()):
                break
            requests = sizes(0.35)
        for number in range(self.rounds):
            for name, figures in play(sizes(1), number).items():
                cell[name].append(figures)
        return cell
