#!/usr/bin/env python3
"""Measures backups of three nodes to a directory, and a restore into five. Values are 1 KiB of random bytes."""
import argparse
import contextlib
import json
import random
import subprocess
import time
from pathlib import Path
from statistics import median
from typing import Any, Iterator

from data_types import ask, pipe  # It finds the modules below.
from importing import send
from cluster import BINARY, Cluster, Workspace, expect, http_get
from resp import Client, encode


@contextlib.contextmanager
def cluster_with(store: str, nodes: int) -> Iterator[Any]:
    workspace = Workspace("bench-backups")
    cluster = Cluster(workspace.path, nodes, {"backup.stores": "main=" + store}).start()
    try:
        yield cluster.nodes[0]
    finally:
        cluster.kill()
        workspace.remove()


def backup_words(node: Any, verb: str) -> list[str]:
    return [BINARY, "backup", verb, "--json", "--address", "127.0.0.1:%d" % node.admin]


def seconds_of(words: list[str]) -> float:
    began = time.monotonic()
    subprocess.run(words, check=True, capture_output=True)
    return time.monotonic() - began


def sent_bytes(node: Any) -> int:
    return int(json.loads(http_get(node.admin, "/v1/backup-jobs"))[0]["progress"]["done"])


def waits(node: Any, keys: int, pause: float, meanwhile: list[str]) -> list[float]:
    """Of GETs and SETs in turn, each from the time at which it was due, while that program runs. The SETs change few keys."""
    rng, taken = random.Random(2), []
    with Client(node.client, 60) as client, subprocess.Popen(meanwhile, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as program:
        due = time.monotonic()
        while program.poll() is None:
            due = due + pause if pause else time.monotonic()
            time.sleep(max(0.0, due - time.monotonic()))
            client("GET", "key:%d" % rng.randrange(keys))
            client("SET", "load:%d" % rng.randrange(100), "x" * 100)
            taken.append(time.monotonic() - due)
    expect(program.returncode == 0, "%s has failed" % meanwhile)
    return sorted(taken)


def measure(keys: int, folder: Path) -> None:
    rng, store, commands = random.Random(1), folder / "store", folder / "commands"
    store.mkdir()
    with commands.open("wb") as file:
        file.writelines(encode("SET", "key:%d" % i, rng.randbytes(1024)) for i in range(keys))
    with cluster_with(str(store), 3) as node:
        send(node.client, commands)
        subprocess.run([BINARY, "storage", "compact", "--node", "all", "--address", "127.0.0.1:%d" % node.admin], check=True, capture_output=True)
        pause = 3 * median(waits(node, keys, 0, ["sleep", "2"]))
        quiet, busy = (waits(node, keys, pause, words) for words in (["sleep", "5"], backup_words(node, "create")))
        without, during = (1000 * taken[len(taken) * 99 // 100] for taken in (quiet, busy))
        print("p99 at a third of one client's rate: %.2f ms during a backup, %.2f ms without: %.2f" % (during, without, during / without))
        first = sent_bytes(node)
        pipe(node.client, (("SET", "key:%d" % i, rng.randbytes(1024)) for i in rng.sample(range(keys), keys // 100)))
        seconds_of(backup_words(node, "create"))
        print("bytes after 1 %% has changed: %d, of the first backup %d: %.3f" % (sent_bytes(node), first, sent_bytes(node) / first))
    with cluster_with(str(store), 5) as node:
        restored = seconds_of(backup_words(node, "restore"))
        expect(ask(node.client, "DBSIZE") >= keys, "keys are missing")
    with cluster_with(str(store), 5) as node:
        began = time.monotonic()
        send(node.client, commands)
        piped = time.monotonic() - began
    print("into five nodes: restore %.1f s, --pipe %.1f s: %.2f" % (restored, piped, restored / piped))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mib", type=int, default=1024, help="of values")
    measure(parser.parse_args().mib * 1024, Path(Workspace("bench-store").path))


if __name__ == "__main__":
    main()
