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
RATIO, PACKAGE_RATIO = "ratio", "package ratio"
MANY_CLIENTS_RATE, ONE_CLIENT_LATENCY = "64 clients (k ops/s)", "one client, median (ms)"


def rate_heading(side: str) -> str:
    return f"{side} (k ops/s)"


def ratio_headings(name: str = RATIO) -> list[str]:
    return [name, f"lowest {name}", f"highest {name}"]


def thousands(cell: Cell, side: str) -> str | None:
    rate = middle(cell, side)
    return None if rate is None else number(rate / 1000, 0 if rate >= 100_000 else 1)


def rate_and_time(cell: Cell, side: str) -> list[str | None]:
    return [thousands(cell, side), number(middle(cell, side, "cpu_us"))]


def ratio_cells(cell: Cell, ours: str, theirs: str | None, figure: str = "rps") -> Row:
    """The median, the lowest and the highest of the rounds' ratios. A single round has only the median."""
    values = ratios(cell, ours, theirs, figure) if ours in cell and theirs is not None and theirs in cell else []
    if len(values) < 2:
        return [number(values[0]) if values else None, None, None]
    return [number(median(values)), number(min(values)), number(max(values))]


def by_command(result: Result) -> Iterator[tuple[str, Cell]]:
    """Yields the cells under the titles of their rows. A title names its load program only if the table has several."""
    several = len({parts_of(name)[2] for name in result.cells}) > 1
    for name, cell in result.cells.items():
        command, pipeline, generator = parts_of(name)
        yield command + (", no pipeline" if pipeline == 1 else "") + (f", {generator}" if several else ""), cell


def beside_redis(result: Result) -> str:
    sides = (CAIRN, REDIS_8, VALKEY_9, REDIS_7)
    return table(["command", *map(rate_heading, sides), *ratio_headings(), *ratio_headings(PACKAGE_RATIO)],
                 [[title, *(thousands(cell, side) for side in sides), *ratio_cells(cell, CAIRN, fastest(cell)), *ratio_cells(cell, PACKAGE, fastest(cell))]
                  for title, cell in by_command(result)])


def pairs(result: Result, ours: str, theirs: str, their_title: str) -> str:
    return table(["command", rate_heading(ours), f"{ours}, CPU (µs)", rate_heading(their_title), f"{their_title}, CPU (µs)", *ratio_headings()],
                 [[title, *rate_and_time(cell, ours), *rate_and_time(cell, theirs), *ratio_cells(cell, ours, theirs)] for title, cell in by_command(result)])


def beside_etcd(result: Result) -> str:
    many, alone = (result.cell(cell_name(name, 1)) for name in (MANY, ALONE))
    titles = {ETCD: ETCD}
    for side in (PACKAGE, CAIRN, BEFORE):
        titles |= {side: f"{side}, {ON_ONE_NODE}", knowing_leaders(side): f"{side}, {KNOWING_LEADERS}"}
    rows = [[title, *rate_and_time(many, side), number(middle(alone, side, "p50_ms")), *ratio_cells(many, side, None if side == ETCD else ETCD)]
            for side, title in titles.items() if side in many or side in alone]
    return table(["three nodes", MANY_CLIENTS_RATE, "CPU (µs)", ONE_CLIENT_LATENCY, *ratio_headings()], rows)


def forwarded(result: Result) -> str:
    cell = result.cell(FORWARDED)
    columns = [(f"{where}, pipeline {depth:,} (µs)", figure, depth)
               for where, figure in (("client's node", "first_cpu_us"), ("all nodes", "cpu_us")) for depth in (SHALLOW, DEEP)]
    rows = [[side, *(number(middle(cell, at_depth(side, depth), figure)) for _, figure, depth in columns),
             *ratio_cells(cell, at_depth(side, DEEP), at_depth(side, SHALLOW), "first_cpu_us")]
            for side in (CAIRN, BEFORE) if at_depth(side, DEEP) in cell]
    return table(["CPU time per forwarded GET", *(heading for heading, _, _ in columns), *ratio_headings()], rows)


def engines(result: Result) -> str:
    sides = tuple(engine.ENGINES.values())
    others = tuple(side for side in sides if side != CAIRN)
    return table(["workload", "name", *map(rate_heading, sides), *ratio_headings()],
                 [[text, f"`{name}`", *(thousands(result.cell(name), side) for side in sides),
                   *ratio_cells(result.cell(name), CAIRN, fastest(result.cell(name), others))]
                  for name, text in engine.WORKLOADS.items() if name in result.cells])


def counted(result: Result) -> str:
    columns = [("instructions", way, 0) for way in WAYS] + [("allocations", way, 2) for way in WAYS] + [("log_bytes", WAYS[0], 0)]
    return table(["command", "instructions", "instructions, forwarded", "allocations", "allocations, forwarded", "log bytes"],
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
    return table(["component", "model or version"], [[name, "; ".join(found)] for name, found in values.items()])


STANDARD: dict[str, Callable[[Result], str]] = {
    "one-node": beside_redis,
    "cluster": lambda result: pairs(result, CAIRN, BEFORE, BEFORE),
    "etcd": beside_etcd,
    "forwarding": forwarded,
    "uring": lambda result: pairs(result, NO_URING, CAIRN, "with io_uring"),
    "counts": counted,
    "more": beside_redis,
    "engine": engines,
}


def table_of(result: Result) -> str:
    return STANDARD.get(result.section, feature)(result)
