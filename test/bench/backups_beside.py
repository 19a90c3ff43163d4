#!/usr/bin/env python3
"""Times a backup and a restore of three nodes, by this build and by another one, in turns. It prints the medians and their ratios."""
import argparse
import contextlib
import random
import subprocess
import time
from pathlib import Path
from statistics import median
from typing import Any, Iterator

from data_types import ask, processor_seconds, wait_quiet  # It finds the modules below.
from importing import send
from cluster import BINARY, Cluster, Workspace, expect
from resp import encode


@contextlib.contextmanager
def cluster_of(program: str, store: str) -> Iterator[Any]:
    workspace = Workspace("bench-backups")
    cluster = Cluster(workspace.path, 3, {"backup.stores": "main=" + store}, program).start()
    try:
        yield cluster
    finally:
        cluster.kill()
        workspace.remove()


def run_job(cluster: Any, program: str, verb: str) -> tuple[float, float]:
    """Returns the seconds by the clock, and those of the processors of all nodes."""
    pids = [node.pid for node in cluster.nodes]
    wait_quiet(pids, 0.3, 0.2)
    began, used = time.monotonic(), sum(map(processor_seconds, pids))
    subprocess.run([program, "backup", verb, "--address", "127.0.0.1:%d" % cluster.nodes[0].admin], check=True, capture_output=True)
    return time.monotonic() - began, sum(map(processor_seconds, pids)) - used


def one_round(program: str, commands: Path, keys: int) -> list[float]:
    store = Workspace("bench-store")
    with cluster_of(program, store.path) as cluster:
        send(cluster.nodes[0].client, commands)
        backup = run_job(cluster, program, "create")
    with cluster_of(program, store.path) as cluster:
        restore = run_job(cluster, program, "restore")
        expect(ask(cluster.nodes[0].client, "DBSIZE") == keys, "keys are missing")
    store.remove()
    return [*backup, *restore]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("other", help="the other cairnd")
    parser.add_argument("--keys", type=int, default=500_000)
    parser.add_argument("--bytes", type=int, default=1024, help="of each value, which is random")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    rng, commands = random.Random(1), Path(Workspace("bench-commands").path, "commands")
    with commands.open("wb") as file:
        file.writelines(encode("SET", "key:%d" % i, rng.randbytes(options.bytes)) for i in range(options.keys))
    rounds = [[one_round(program, commands, options.keys) for program in (BINARY, options.other)] for _ in range(options.rounds)]
    for at, name in enumerate(("backup, by the clock", "backup, of the processors", "restore, by the clock", "restore, of the processors")):
        own, other = (median(both[side][at] for both in rounds) for side in (0, 1))
        print("%s: %.2f s, the other build %.2f s: %.2f" % (name, own, other, own / other))


if __name__ == "__main__":
    main()
