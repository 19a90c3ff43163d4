"""The ratios that Cairn has to reach, and those that it aims at."""
import dataclasses
from typing import Iterator

from . import loads
from .markdown import number, table
from .results import (BEFORE, CAIRN, CLIENT_LOAD, ETCD, NO_URING, PACKAGE, REDIS_BENCHMARK, Result, beside_fastest, cell_name, knowing_leaders,
                      parts_of, ratio)
from .tables import OLDER, deep_beside_shallow
from .three_nodes import FORWARDED, MANY

ONE_NODE = (((loads.SET,), 1, 1.1, 1.5), ((loads.SET,), 16, 1.6, 2.2), ((loads.GET,), 1, 1.0, 1.3), ((loads.GET,), 16, 1.1, 1.6),
            (loads.COMMON, 16, 0.9, 1.2), (loads.SORTED, 16, 0.75, 1.0))
ABOVE_BEFORE = 1.2  # beside etcd


@dataclasses.dataclass
class Bar:
    what: str
    value: float | None
    reach: float | None
    aim: float
    at_most: bool = False
    cheaply: float | None = None  # under cairn-client-load
    package: float | None = None

    def verdict(self, bar: float | None) -> str:
        if self.value is None or bar is None:
            return "not measured"
        return "met" if (self.value <= bar if self.at_most else self.value >= bar) else "MISSED"


def lowest(values: dict[str, float | None]) -> tuple[float | None, str]:
    """And a remark that says which it is. None unless all are there."""
    known = {name: value for name, value in values.items() if value is not None}
    if not known or len(known) < len(values):
        return None, ""
    name = min(known, key=known.__getitem__)
    return known[name], f": the lowest is {name}" if len(known) > 1 else ""


def one_node(result: Result) -> Iterator[Bar]:
    for chosen, pipeline, reach, aim in ONE_NODE:
        (value, remark), (cheaply, _), (package, _) = (
            lowest({load.name: beside_fastest(result.cell(cell_name(load.name, pipeline, generator)), side) for load in chosen})
            for generator, side in ((REDIS_BENCHMARK, CAIRN), (CLIENT_LOAD, CAIRN), (REDIS_BENCHMARK, PACKAGE)))
        yield Bar(f"{', '.join(load.name for load in chosen)}, pipeline {pipeline}{remark}", value, reach, aim, cheaply=cheaply, package=package)


def cluster(result: Result) -> Iterator[Bar]:
    value, cheaply = (ratio(result.cell(cell_name("SET", 16, generator)), CAIRN, BEFORE) for generator in (REDIS_BENCHMARK, CLIENT_LOAD))
    yield Bar(f"SET on three nodes, pipeline 16, all clients on one node / {OLDER}", value, 1.3, 1.7, cheaply=cheaply)


def etcd(result: Result) -> Iterator[Bar]:
    cell = result.cell(cell_name(MANY, 1))
    for clients, ours, older, aim in (("cluster", knowing_leaders(CAIRN), knowing_leaders(BEFORE), 6), ("plain", CAIRN, BEFORE, 5)):
        before = ratio(cell, older, ETCD)
        remark = "" if before is None else f"; {OLDER} has {before:.2f}"
        yield Bar(f"three nodes, 64 {clients} clients / etcd{remark}", ratio(cell, ours, ETCD), before and ABOVE_BEFORE * before, aim)


def forwarding(result: Result) -> Iterator[Bar]:
    yield Bar("processor time of a forwarded GET, pipeline 2,000 / 16; at most", deep_beside_shallow(result.cell(FORWARDED), CAIRN), 1.0, 0.7, True)


def uring(result: Result) -> Iterator[Bar]:
    (value, remark), (cheaply, _) = (
        lowest({name.rpartition(", ")[0]: ratio(result.cell(name), NO_URING, CAIRN) for name in (*result.cells, *result.missing)
                if name != result.section and parts_of(name)[2] == generator}) for generator in (REDIS_BENCHMARK, CLIENT_LOAD))
    yield Bar("without io_uring / with it" + remark, value, 0.85, 0.95, cheaply=cheaply)


BARS = {"one-node": one_node, "cluster": cluster, "etcd": etcd, "forwarding": forwarding, "uring": uring}


def summary(results: list[Result]) -> str:
    bars = [bar for result in results if result.section in BARS for bar in BARS[result.section](result)]
    return table(["under redis-benchmark", "ratio", "reach", "", "aim", "", "package", "under " + CLIENT_LOAD],
                 [[bar.what, number(bar.value) or "", number(bar.reach) or "", bar.verdict(bar.reach), number(bar.aim), bar.verdict(bar.aim),
                   number(bar.package), number(bar.cheaply)] for bar in bars])
