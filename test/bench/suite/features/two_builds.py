"""Compares this build with the one of --before, precisely enough to see a few percent."""
import collections
import itertools
import random
from statistics import geometric_mean
from typing import Callable, Iterator

from harness.cluster import Cluster, Node, cpu_seconds, expect
from harness.operations import compact_all

from ..clients import CLIENTS
from ..results import BEFORE, CAIRN, Cell
from ..run import Run
from ..servers import target_of
from ..turns import PATIENCE

TURN_SECONDS = 0.2  # A machine's speed changes within seconds, so the builds take short turns.
CPU_TURNS, REQUESTS_OF_CPU_TURN = 8, 40_000
VALUES, VALUE_BYTES = 8000, 4000

Costs = Iterator[tuple[str, str, float]]  # The row, the side, and the cost of one turn.


def compare_builds(run: Run, nodes: int, figure: str, measure: Callable[[dict[str, Cluster]], Costs]) -> None:
    """Two starts of one binary differ by up to a tenth, and the one that started first is usually slower. So each round runs
    twice on new nodes, once in each order."""
    expect(BEFORE in run.programs.paths, "name the other cairnd with --before BINARY")
    cells: dict[str, Cell] = collections.defaultdict(lambda: {CAIRN: [], BEFORE: []})
    for _ in range(run.options.rounds):
        totals: dict[tuple[str, str], list[float]] = collections.defaultdict(lambda: [0.0, 0.0])
        for half, order in enumerate(((CAIRN, BEFORE), (BEFORE, CAIRN))):
            with run.servers:
                for row, side, cost in measure({side: run.servers.cluster(nodes, binary=run.programs.paths[side]) for side in order}):
                    run.seconds_left()
                    totals[row, side][half] += cost
        for (row, side), halves in totals.items():
            cells[row][side].append({figure: geometric_mean(halves)})
    for row, cell in cells.items():
        run.cell(row, cell.copy)


def elapsed_time(run: Run) -> None:
    """elapsed time per SET, GET and HSET, compared with another build"""
    turns = max(1, round(run.options.seconds / TURN_SECONDS))
    requests: dict[str, int] = {}

    def measure(clusters: dict[str, Cluster]) -> Costs:
        for test, (clients, pipeline) in itertools.product(("set", "get", "hset"), ((CLIENTS, 1), (CLIENTS, 16), (1, 1))):
            row = f"{test.upper()}, pipeline {pipeline}" if clients > 1 else f"{test.upper()}, one client"
            if row not in requests:
                rate = target_of(clusters[CAIRN]).run(test, clients * pipeline * 400, clients, pipeline, PATIENCE)["rps"]
                requests[row] = max(200, int(rate * TURN_SECONDS))
            for side in list(clusters) * turns:
                yield row, side, 1e6 / turns / target_of(clusters[side]).run(test, requests[row], clients, pipeline, PATIENCE)["rps"]
    compare_builds(run, run.options.nodes, "elapsed_us", measure)


def fill_memtables(node: Node) -> None:
    """Half of each value compresses. A flush here would start a compaction before its time is measured."""
    chance = random.Random(1)
    with node.client_connection(120) as client:
        for first in range(0, VALUES, 500):
            client.pipeline([("SET", "big:%d" % n, chance.randbytes(VALUE_BYTES // 2) * 2) for n in range(first, first + 500)])


def cpu_time(run: Run) -> None:
    """CPU time of SET, GET and a compaction, compared with another build"""
    def measure(clusters: dict[str, Cluster]) -> Costs:
        def take_turns(row: str, work: Callable[[Cluster], object]) -> Costs:
            for side, cluster in clusters.items():
                before = cpu_seconds(cluster.nodes[0].pid)
                work(cluster)
                yield row, side, cpu_seconds(cluster.nodes[0].pid) - before
        for test in ("set", "get") * CPU_TURNS:
            yield from take_turns(test.upper(), lambda cluster: target_of(cluster).run(test, REQUESTS_OF_CPU_TURN, CLIENTS, 16, PATIENCE))
        for _ in range(5):
            for cluster in clusters.values():
                fill_memtables(cluster.nodes[0])
            yield from take_turns("Compaction", lambda cluster: compact_all(cluster.nodes[0]))
    compare_builds(run, 1, "cpu_s", measure)
