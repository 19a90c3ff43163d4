"""The section of server_bench.py that compares the CPU time of two builds, such as the portable and a dynamically linked one."""
import collections
import os
import random
import statistics
import subprocess
from collections.abc import Callable

from harness.cluster import BINARY, Node, Workspace, cpu_seconds, free_base
from harness.operations import compact_all

TURNS, REQUESTS_OF_TURN = 8, 40_000
VALUES, VALUE_BYTES = 8000, 4000


def run_load(node: Node, test: str) -> None:
    words = ["redis-benchmark", "-p", node.client, "-t", test, "-n", REQUESTS_OF_TURN, "-r", 100_000, "-d", 64, "-P", 16, "-q"]
    subprocess.run(list(map(str, words)), stdout=subprocess.DEVNULL, check=True, timeout=120)


def fill_memtables(node: Node) -> None:
    """Half of each value compresses. A flush here would start a compaction before its time is measured."""
    chance = random.Random(1)
    with node.client_connection(120) as client:
        for first in range(0, VALUES, 500):
            client.pipeline([("SET", "big:%d" % n, chance.randbytes(VALUE_BYTES // 2) * 2) for n in range(first, first + 500)])


def measure_pair(binaries: list[str]) -> dict[str, list[float]]:
    """Returns the CPU seconds of each binary by kind of work. The nodes take short turns, because a machine's speed drifts."""
    workspace = Workspace("bench-cpu")
    nodes = [Node(workspace.sub(str(i)), free_base(), flags=["--bootstrap"], binary=binary).start().wait_ready() for i, binary in enumerate(binaries)]
    spent: dict[str, list[float]] = collections.defaultdict(lambda: [0.0] * len(nodes))

    def take_turns(name: str, work: Callable[[Node], None]) -> None:
        for i, node in enumerate(nodes):
            before = cpu_seconds(node.pid)
            work(node)
            spent[name][i] += cpu_seconds(node.pid) - before
    try:
        for _ in range(TURNS):
            take_turns("SET", lambda node: run_load(node, "set"))
            take_turns("GET", lambda node: run_load(node, "get"))
        for _ in range(5):
            for node in nodes:
                fill_memtables(node)
            take_turns("compaction", compact_all)
    finally:
        for node in nodes:
            node.kill()
        workspace.remove()
    return spent


def cpu_ratios(other: str, rounds: int) -> dict[str, list[float]]:
    """This build's CPU time divided by the other's, for each round. A round runs once in each order, on new nodes."""
    ratios = collections.defaultdict(list)
    for _ in range(rounds):
        first, second = measure_pair([BINARY, os.path.abspath(other)]), measure_pair([os.path.abspath(other), BINARY])
        print("  CPU seconds: " + ", ".join("%s %.2f" % (name, seconds[0]) for name, seconds in first.items()), flush=True)
        for name in first:
            ratios[name].append(statistics.geometric_mean([first[name][0] / first[name][1], second[name][1] / second[name][0]]))
    return ratios
