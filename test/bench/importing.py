#!/usr/bin/env python3
"""Measures `cairnd import` into three nodes, with files that redis-server writes.

  strings  keys a second beside `redis-cli --pipe` of the same SETs, through the same node; the median of runs that take turns
  list     the importer's peak of memory beside the size of one list
  follow   SETs a second that a following import applies from its spool, beside `redis-cli --pipe` of the same"""
import argparse
import contextlib
import os
import random
import signal
import subprocess
import tempfile
import time
from pathlib import Path
from statistics import median
from typing import Iterator

from data_types import MILLION, ask, cairn, status_mib  # It finds the modules below.
from beside_redis import redis_port
from cluster import BINARY, expect, wait_for
from resp import encode


def send(port: int, commands: Path) -> None:
    with commands.open("rb") as file:
        subprocess.run(["redis-cli", "-p", str(port), "--pipe"], stdin=file, stdout=subprocess.DEVNULL, check=True)


@contextlib.contextmanager
def files_of(commands: Iterator[bytes]) -> Iterator[tuple[Path, Path]]:
    """The commands, and the RDB file of what they leave."""
    with redis_port() as port:
        folder = Path(ask(port, "CONFIG", "GET", "dir")[1].decode())
        with (folder / "commands").open("wb") as file:
            file.writelines(commands)
        send(port, folder / "commands")
        ask(port, "SAVE")
        ask(port, "FLUSHALL")
        yield folder / "commands", folder / "dump.rdb"


def import_words(port: int, file: Path) -> list[str]:
    return [BINARY, "import", "--to", "127.0.0.1:%d" % port, str(file)]


def strings(keys: int, rounds: int) -> None:
    rng = random.Random(1)
    ratios = []
    with files_of(encode("SET", "key:%d" % i, rng.randbytes(50).hex()) for i in range(keys)) as (commands, dump):
        for _ in range(rounds):
            rates = []
            for piped in True, False:
                with cairn(3) as cluster:
                    port, began = cluster.nodes[0].client, time.monotonic()
                    if piped:
                        send(port, commands)
                    else:
                        subprocess.run(import_words(port, dump), stdout=subprocess.DEVNULL, check=True)
                    rates.append(keys / (time.monotonic() - began))
                    expect(ask(port, "DBSIZE") == keys, "keys are missing")
            print("  --pipe %.0f, import %.0f keys a second" % tuple(rates), flush=True)
            ratios.append(rates[1] / rates[0])
    print("import of %d strings of 100 bytes / --pipe: %.2f (bar 0.7)" % (keys, median(ratios)))


def long_list(mib: int) -> None:
    rng = random.Random(1)
    with files_of(encode("RPUSH", "list", *(rng.randbytes(1024) for _ in range(1024))) for _ in range(mib)) as (_, dump), cairn(3) as cluster:
        port, began, peak = cluster.nodes[0].client, time.monotonic(), 0.0
        with subprocess.Popen(import_words(port, dump), stdout=subprocess.DEVNULL) as importer:
            while importer.poll() is None:
                with contextlib.suppress(StopIteration):  # it has just ended
                    peak = status_mib(importer.pid, "VmHWM")
                time.sleep(0.02)
        expect(importer.returncode == 0 and ask(port, "LLEN", "list") == mib * 1024, "the list is incomplete")
        print("importer's memory / a list of %d MiB: %.2f (bar 0.5); %.0f MiB, %.1f s"
              % (mib, peak * 2 ** 20 / os.path.getsize(dump), peak, time.monotonic() - began))


def follow(keys: int, rounds: int) -> None:
    """The importer stands still while the source takes the SETs. Below its rate of catching up, the lag does not grow."""
    rng = random.Random(1)
    ratios = []
    with files_of(encode("SET", "key:%d" % i, rng.randbytes(50).hex()) for i in range(keys)) as (commands, _):
        for _round in range(rounds):
            with cairn(3) as cluster:
                began = time.monotonic()
                send(cluster.nodes[0].client, commands)
                piped = keys / (time.monotonic() - began)
            with cairn(3) as cluster, redis_port() as source, tempfile.TemporaryDirectory() as spool:
                port = cluster.nodes[0].client
                ask(source, "CONFIG", "SET", "repl-diskless-sync-delay", 0, "client-output-buffer-limit", "replica 0 0 0")
                words = [BINARY, "import", "--to", "127.0.0.1:%d" % port, "--from", "redis://127.0.0.1:%d" % source, "--spool", spool]
                with subprocess.Popen(words, stderr=subprocess.DEVNULL) as importer:
                    try:
                        for key in "copied", "followed":
                            ask(source, "SET", key, 1)
                            wait_for(lambda: ask(port, "EXISTS", key), "the importer", 60)
                        importer.send_signal(signal.SIGSTOP)
                        send(source, commands)
                        ask(source, "SET", "last", 1)
                        began = time.monotonic()
                        importer.send_signal(signal.SIGCONT)
                        wait_for(lambda: ask(port, "EXISTS", "last") and ask(port, "DBSIZE") == keys + 3, "the last key", 3600, 0.05)
                        followed = keys / (time.monotonic() - began)
                    finally:
                        importer.kill()
            print("  --pipe %.0f, followed %.0f SETs a second" % (piped, followed), flush=True)
            ratios.append(followed / piped)
    print("following %d SETs of 100 bytes / --pipe: %.2f (bar 0.25)" % (keys, median(ratios)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("section", nargs="?", choices=("strings", "list", "follow"), help="default: all")
    parser.add_argument("--keys", type=int, default=2 * MILLION)
    parser.add_argument("--mib", type=int, default=500)
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    if arguments.section in (None, "strings"):
        strings(arguments.keys, arguments.rounds)
    if arguments.section in (None, "list"):
        long_list(arguments.mib)
    if arguments.section in (None, "follow"):
        follow(arguments.keys, arguments.rounds)


if __name__ == "__main__":
    main()
