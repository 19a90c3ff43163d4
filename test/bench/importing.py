#!/usr/bin/env python3
"""Measures `cairnd import` into three nodes, with files that redis-server writes.

  strings  keys a second beside `redis-cli --pipe` of the same SETs, through the same node; the median of runs that take turns
  list     the importer's peak of memory beside the size of one list"""
import argparse
import contextlib
import os
import random
import subprocess
import time
from pathlib import Path
from statistics import median
from typing import Iterator

from data_types import MILLION, ask, cairn, status_mib  # It finds the modules below.
from beside_redis import redis_port
from cluster import BINARY, expect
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


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("section", nargs="?", choices=("strings", "list"), help="default: both")
    parser.add_argument("--keys", type=int, default=2 * MILLION)
    parser.add_argument("--mib", type=int, default=500)
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    if arguments.section != "list":
        strings(arguments.keys, arguments.rounds)
    if arguments.section != "strings":
        long_list(arguments.mib)


if __name__ == "__main__":
    main()
