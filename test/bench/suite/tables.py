"""The table of each section. A standard section has its own, and all the others share one form."""
from statistics import median
from typing import Callable, Iterator

from .markdown import Row, number, significant, table
from .results import (BEFORE, CAIRN, ETCD, NO_URING, PACKAGE, REDIS_7, REDIS_8, VALKEY_9, Cell, Result, cell_name, fastest, knowing_leaders,
                      middle, parts_of, ratios)
from .standard import engine
from .standard.counts import WAYS
from .standard.three_nodes import ALONE, DEEP, FORWARDED, MANY, SHALLOW, at_depth

ON_ONE_NODE, KNOWING_LEADERS = "all clients on one node", "clients that know the leaders"


def thousands(cell: Cell, side: str) -> str | None:
    rate = middle(cell, side)
    return None if rate is None else number(rate / 1000, 0 if rate >= 100_000 else 1)


def rate_and_time(cell: Cell, side: str) -> list[str | None]:
    return [thousands(cell, side), number(middle(cell, side, "cpu_us"))]


def with_spread(cell: Cell, ours: str, theirs: str | None, figure: str = "rps") -> str | None:
    """The median of the rounds' ratios, and behind it the lowest and the highest of them."""
    values = ratios(cell, ours, theirs, figure) if ours in cell and theirs is not None and theirs in cell else []
    if len(values) < 2:
        return number(values[0]) if values else None
    return f"{number(median(values))} ({number(min(values))} to {number(max(values))})"


def by_command(result: Result) -> Iterator[tuple[str, Cell]]:
    """Yields the cells under the titles of their rows. A title names its load program only if the table has several."""
    several = len({parts_of(name)[2] for name in result.cells}) > 1
    for name, cell in result.cells.items():
        command, pipeline, generator = parts_of(name)
        yield command + (", no pipeline" if pipeline == 1 else "") + (f", {generator}" if several else ""), cell


def beside_redis(result: Result) -> str:
    sides = (CAIRN, REDIS_8, VALKEY_9, REDIS_7)
    return table(["command", "ratio of the package", "ratio", *sides],
                 [[title, *(with_spread(cell, ours, fastest(cell)) for ours in (PACKAGE, CAIRN)), *(thousands(cell, side) for side in sides)]
                  for title, cell in by_command(result)])


def pairs(result: Result, ours: str, theirs: str, their_title: str) -> str:
    return table(["command", "ratio", ours, "us", their_title, "us"],
                 [[title, with_spread(cell, ours, theirs), *rate_and_time(cell, ours), *rate_and_time(cell, theirs)] for title, cell in by_command(result)])


def beside_etcd(result: Result) -> str:
    many, alone = (result.cell(cell_name(name, 1)) for name in (MANY, ALONE))
    titles = {ETCD: ETCD}
    for side in (PACKAGE, CAIRN, BEFORE):
        titles |= {side: f"{side}, {ON_ONE_NODE}", knowing_leaders(side): f"{side}, {KNOWING_LEADERS}"}
    rows = [[title, None if side == ETCD else with_spread(many, side, ETCD), *rate_and_time(many, side), number(middle(alone, side, "p50_ms"))]
            for side, title in titles.items() if side in many or side in alone]
    return table(["three nodes", "ratio", "64 clients", "us", "median ms of one client"], rows)


def forwarded(result: Result) -> str:
    cell = result.cell(FORWARDED)
    rows = [[side, with_spread(cell, at_depth(side, DEEP), at_depth(side, SHALLOW), "first_cpu_us"),
             *(number(middle(cell, at_depth(side, depth), figure)) for figure in ("first_cpu_us", "cpu_us") for depth in (SHALLOW, DEEP))]
            for side in (CAIRN, BEFORE) if at_depth(side, DEEP) in cell]
    return table(["us for a forwarded GET", "ratio", f"the client's node, pipeline {SHALLOW}", f"{DEEP:,}",
                  f"all nodes, pipeline {SHALLOW}", f"{DEEP:,}"], rows)


def engines(result: Result) -> str:
    sides = tuple(engine.ENGINES.values())
    others = tuple(side for side in sides if side != CAIRN)
    return table(["load", "name", "ratio", *sides],
                 [[text, f"`{name}`", with_spread(result.cell(name), CAIRN, fastest(result.cell(name), others)),
                   *(thousands(result.cell(name), side) for side in sides)]
                  for name, text in engine.WORKLOADS.items() if name in result.cells])


def counted(result: Result) -> str:
    columns = [("instructions", way, 0) for way in WAYS] + [("allocations", way, 2) for way in WAYS] + [("log_bytes", WAYS[0], 0)]
    return table(["command", "instructions", "forwarded", "allocations", "forwarded", "log bytes"],
                 [[command, *(number(cell[way][0].get(figure), digits) for figure, way, digits in columns)] for command, cell in result.cells.items()])


def spread(values: list[float]) -> Row:
    ends = [significant(pick(values)) if len(values) > 1 else None for pick in (min, max)]
    return [significant(median(values)) if values else None, *ends]


def feature_rows(name: str, cell: Cell) -> Iterator[Row]:
    """Yields a row for each figure: its values if the cell has one side, and else the ratios of the first side to each other one."""
    ours, *others = cell
    for figure in cell[ours][0]:
        if not others:
            yield [name, figure, *spread([one[figure] for one in cell[ours]]), None]
        for theirs in others:
            sides = " / ".join(significant(median(one[figure] for one in cell[side])) for side in (ours, theirs))
            yield [f"{name}: {ours} / {theirs}", f"ratio of {figure}", *spread(ratios(cell, ours, theirs, figure)), sides]


def feature(result: Result) -> str:
    return table(["what", "figure", "median", "lowest", "highest", "medians of the sides"],
                 [row for name, cell in result.cells.items() for row in feature_rows(name, cell)])


def setting(results: list[Result]) -> str:
    values: dict[str, dict[str, None]] = {}
    for result in results:
        for name, value in result.setting.items():
            values.setdefault(name, {})[value] = None
    return table(["measured with", "which is"], [[name, "; ".join(found)] for name, found in values.items()])


STANDARD: dict[str, Callable[[Result], str]] = {
    "one-node": beside_redis,
    "cluster": lambda result: pairs(result, CAIRN, BEFORE, BEFORE),
    "etcd": beside_etcd,
    "forwarding": forwarded,
    "uring": lambda result: pairs(result, NO_URING, CAIRN, "with it"),
    "counts": counted,
    "more": beside_redis,
    "engine": engines,
}


def table_of(result: Result) -> str:
    return STANDARD.get(result.section, feature)(result)
