#!/usr/bin/env python3
"""Measures `cairnd export` from three nodes with 16 ranges.

  time  beside SAVE in a redis-server with the same keys; the median of runs that take turns
  wait  the longest wait of a write during a cut beside that during a split; the medians of as many of each"""
import argparse
import random
import subprocess
import threading
import time
from pathlib import Path
from statistics import median
from typing import Any, Callable

from data_types import MILLION, ask, cairn, pipe  # It finds the modules below.
from beside_redis import redis_port
from cluster import BINARY, expect
from resp import Client


def fill(port: int, keys: int, size: int) -> None:
    rng = random.Random(1)
    for first in range(0, keys, 100_000):
        pipe(port, (("SET", "key:%d" % i, rng.randbytes(size // 2).hex()) for i in range(first, min(keys, first + 100_000))))


def cairnd(*words: object) -> None:
    subprocess.run([BINARY, *map(str, words)], stdout=subprocess.DEVNULL, check=True)


def export(node: Any) -> None:
    cairnd("export", "--from", "127.0.0.1:%d" % node.client, "--for", "redis-7.0", Path(node.directory).with_name("dump.rdb"))


def seconds(work: Callable[[], object]) -> float:
    began = time.monotonic()
    work()
    return time.monotonic() - began


def times(keys: int, size: int, rounds: int) -> None:
    ratios = []
    with redis_port() as port, cairn(3) as cluster:
        for one in port, cluster.nodes[0].client:
            fill(one, keys, size)
        for _ in range(rounds):
            saved, exported = seconds(lambda: ask(port, "SAVE")), seconds(lambda: export(cluster.nodes[0]))
            print("  SAVE %.2f s, export %.2f s" % (saved, exported), flush=True)
            ratios.append(exported / saved)
    print("export of %d strings of %d bytes / SAVE: %.2f (bar 8)" % (keys, size, median(ratios)))


def longest_wait(port: int, work: Callable[[], object]) -> float:
    stop, waits = threading.Event(), [0.0]

    def write() -> None:
        with Client(port) as client:
            while not stop.is_set():
                waits.append(seconds(lambda: expect(client("SET", "key:%d" % (len(waits) % 1000), 1) == b"OK", "a write has failed")))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        work()
    finally:
        stop.set()
        writer.join()
    return max(waits)


def waits(rounds: int) -> None:
    cuts, splits = [], []
    with cairn(3) as cluster:
        node = cluster.nodes[0]
        fill(node.client, 1000, 100)
        for turn in range(rounds):
            cuts.append(longest_wait(node.client, lambda: export(node)))
            row = cluster.ranges()[-1 - 3 * turn % 12]  # The planner may have merged others.
            splits.append(longest_wait(node.client, lambda: cairnd("range", "split", row["id"], "--address", "127.0.0.1:%d" % node.admin)))
    print("longest wait of a write during a cut / a split: %.2f (bar 2); %.1f and %.1f ms"
          % (median(cuts) / median(splits), median(cuts) * 1000, median(splits) * 1000))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("section", nargs="?", choices=("time", "wait"), help="default: both")
    parser.add_argument("--keys", type=int, default=2 * MILLION)
    parser.add_argument("--size", type=int, default=500)
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    if arguments.section != "wait":
        times(arguments.keys, arguments.size, arguments.rounds)
    if arguments.section != "time":
        waits(arguments.rounds)


if __name__ == "__main__":
    main()
