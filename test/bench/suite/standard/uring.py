"""Nodes to which io_uring is forbidden, beside nodes that have it."""
import dataclasses
import os
import pathlib
import sys

from harness.cluster import Skipped, expect

from .. import loads
from ..results import CAIRN, NO_URING
from ..run import Run
from .one_node import compare

FORBID = (sys.executable, str(pathlib.Path(__file__).with_name("forbid_uring.py")))


def has_ring(pid: int) -> bool:
    return any("io_uring" in os.path.realpath(link) for link in pathlib.Path(f"/proc/{pid}/fd").iterdir())


def uring(run: Run) -> None:
    """nodes without io_uring, as in a container, vs. nodes with it"""
    for nodes, chosen in ((1, (loads.SET, dataclasses.replace(loads.GET, pipelines=(16,)))), (3, (dataclasses.replace(loads.SET, pipelines=(16,)),))):
        run.servers.end_servers()
        targets = {CAIRN: run.servers.cairn(nodes)[0], NO_URING: run.servers.cairn(nodes, prefix=FORBID)[0]}
        if not has_ring(targets[CAIRN].pids[0]):
            raise Skipped("this machine has no io_uring")
        expect(not has_ring(targets[NO_URING].pids[0]), "a node has io_uring although it was forbidden")
        for target in targets.values():
            loads.strings(target.port)
        for load in chosen:
            compare(run, lambda: targets, load, name=load.name + (" on three nodes" if nodes > 1 else ""))
