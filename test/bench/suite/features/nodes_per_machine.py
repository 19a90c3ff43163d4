"""What it costs to use more cores by running several nodes on a machine.

Every range has one replica, so that the difference comes from forwarding and from smaller batches, and not from replication."""
from functools import partial

from .. import loads
from ..clients import CLIENTS
from ..results import Cell
from ..run import Run
from ..servers import DEFAULT_RANGES, RedisTarget
from ..turns import PATIENCE, Side

# Polling would count idle time as CPU time.
SETTINGS = {"cluster.replication_factor": 1, "runtime.spin": 0}
TESTS = ("set", "get")  # SET comes first, because cluster clients add hash tags to their keys.


def side(name: str, target: RedisTarget, test: str, pipeline: int) -> Side:
    return Side(name, target.pids, lambda requests, _: target.run(test, requests, CLIENTS, pipeline, PATIENCE))


def cpu_time(run: Run, sides: list[Side], pipeline: int) -> Cell:
    cell = run.turns.take(sides, CLIENTS * pipeline, alike=False)
    return {name: [{"cpu_us": figures["cpu_us"]} for figures in rounds] for name, rounds in cell.items()}


def nodes_per_machine(run: Run) -> None:
    """the CPU time per command of three nodes on one machine, for plain clients and for cluster clients, vs. one node"""
    plain, clustered = run.servers.cairn(3, SETTINGS)
    alone = run.servers.cairn(1, {**SETTINGS, **DEFAULT_RANGES})[0]
    for target in (plain, alone):
        loads.strings(target.port)
    for test, pipeline in ((test, pipeline) for test in TESTS for pipeline in (1, 16)):
        for clients, target in (("plain clients", plain), ("cluster clients", clustered)):
            sides = [side("3 nodes", target, test, pipeline), side("1 node", alone, test, pipeline)]
            run.cell(f"{test.upper()}, pipeline {pipeline}, {clients}", partial(cpu_time, run, sides, pipeline))
