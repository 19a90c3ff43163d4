"""The tables of each section, by the names of their places in the page on performance."""
from typing import Callable

from . import engine
from .counts import WAYS
from .markdown import Row, number, table
from .programs import BEFORE_COMMIT
from .results import (BEFORE, CAIRN, CLIENT_LOAD, ETCD, GENERATORS, NO_URING, PACKAGE, REDIS_7, REDIS_8, VALKEY_9, Cell, Result, beside_fastest,
                      cell_name, knowing_leaders, middle, parts_of, ratio)
from .three_nodes import ALONE, DEEP, FORWARDED, MANY, SHALLOW, at_depth

Blocks = dict[str, str]
OLDER = f"commit {BEFORE_COMMIT}"
ON_ONE_NODE, KNOWING_LEADERS = "all clients on one node", "clients that know the leaders"


def heads(*sides: str) -> list[str]:
    return [word for side in sides for word in (side, "us")]


def rates(cell: Cell, *sides: str) -> list[str | None]:
    """Of each side: thousands a second, and the processor time of one."""
    texts = []
    for side in sides:
        rate = middle(cell, side)
        texts += [None if rate is None else number(rate / 1000, 0 if rate >= 100_000 else 1), number(middle(cell, side, "cpu_us"))]
    return texts


def beside_redis(result: Result, generator: str) -> str:
    sides = (CAIRN, PACKAGE, REDIS_8, VALKEY_9, REDIS_7)
    rows: list[Row] = []
    for name, cell in result.cells.items():
        command, pipeline, by = parts_of(name)
        if by == generator:
            rows.append([command, str(pipeline), number(beside_fastest(cell)), number(beside_fastest(cell, PACKAGE)), *rates(cell, *sides)])
    return table(["command", "pipeline", "ratio", "ratio of the package", *heads(*sides)], rows)


def pairs(result: Result, ours: str, theirs: str, titles: tuple[str, str]) -> str:
    rows = [[*map(str, parts_of(name)), number(ratio(cell, ours, theirs)), *rates(cell, ours, theirs)] for name, cell in result.cells.items()]
    return table(["command", "pipeline", "load", "ratio", *heads(*titles)], rows)


def beside_etcd(result: Result) -> str:
    many, alone = (result.cell(cell_name(name, 1)) for name in (MANY, ALONE))
    titles = {ETCD: ETCD}
    for side, title in ((CAIRN, CAIRN), (BEFORE, OLDER)):
        titles |= {side: f"{title}, {ON_ONE_NODE}", knowing_leaders(side): f"{title}, {KNOWING_LEADERS}"}
    rows = [[title, None if side == ETCD else number(ratio(many, side, ETCD)), *rates(many, side), number(middle(alone, side, "p50_ms"))]
            for side, title in titles.items() if side in many or side in alone]
    return table(["three nodes", "ratio", *heads("64 clients"), "median ms of one client"], rows)


def deep_beside_shallow(cell: Cell, side: str) -> float | None:
    return ratio(cell, at_depth(side, DEEP), at_depth(side, SHALLOW), "first_cpu_us")


def forwarded(result: Result) -> str:
    cell = result.cell(FORWARDED)
    rows = [[title, number(deep_beside_shallow(cell, side)),
             *(number(middle(cell, at_depth(side, depth), figure)) for figure in ("first_cpu_us", "cpu_us") for depth in (SHALLOW, DEEP))]
            for side, title in ((CAIRN, CAIRN), (BEFORE, OLDER)) if at_depth(side, DEEP) in cell]
    return table(["us for a forwarded GET", "ratio", f"the client's node, pipeline {SHALLOW}", f"{DEEP:,}",
                  f"all nodes, pipeline {SHALLOW}", f"{DEEP:,}"], rows)


def engines(result: Result) -> str:
    sides = tuple(engine.ENGINES.values())
    return table(["load", "name", "ratio", *heads(*sides)],
                 [[text, f"`{name}`", number(engine.beside_better(result.cell(name))), *rates(result.cell(name), *sides)]
                  for name, text in engine.WORKLOADS.items() if name in result.cells])


def counted(result: Result) -> str:
    columns = [("instructions", way, 0) for way in WAYS] + [("allocations", way, 2) for way in WAYS] + [("log_bytes", WAYS[0], 0)]
    return table(["command", "instructions", "forwarded", "allocations", "forwarded", "log bytes"],
                 [[command, *(number(cell[way][0].get(figure), digits) for figure, way, digits in columns)] for command, cell in result.cells.items()])


def setting(results: list[Result]) -> str:
    values: dict[str, dict[str, None]] = {}
    for result in results:
        for name, value in result.setting.items():
            values.setdefault(name, {})[value] = None
    return table(["measured with", "which is"], [[name, "; ".join(found)] for name, found in values.items()])


BLOCKS: dict[str, Callable[[Result], Blocks]] = {
    "one-node": lambda result: {generator: beside_redis(result, generator) for generator in GENERATORS},
    "cluster": lambda result: {"cluster": pairs(result, CAIRN, BEFORE, (CAIRN, OLDER))},
    "etcd": lambda result: {"etcd": beside_etcd(result)},
    "forwarding": lambda result: {"forwarding": forwarded(result)},
    "uring": lambda result: {"uring": pairs(result, NO_URING, CAIRN, (NO_URING, "with it"))},
    "counts": lambda result: {"counts": counted(result)},
    "more": lambda result: {"more": beside_redis(result, CLIENT_LOAD)},
    "engine": lambda result: {"engine": engines(result)},
}
