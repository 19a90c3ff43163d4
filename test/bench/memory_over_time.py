#!/usr/bin/env python3
"""The memory of three nodes under a steady, mixed load: flat after the first quarter of the time, and given back after
FLUSHALL. Prints a line a minute and the verdict; exit code 1 if one of the two does not hold."""
import argparse
import itertools
import os
import random
import statistics
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "process"))
from cluster import Cluster, metrics  # noqa: E402
from resp import Client, Error  # noqa: E402

MIB = 1 << 20
CONNECTIONS, PIPELINE = 15, 7
STRINGS, HASHES, FIELDS = 100_000, 2_000, 50
GROWTH = 1.15  # of the last quarter over the second one: memtables fill and empty all the time

Command = tuple[str | bytes | int, ...]


def value(chance: random.Random) -> bytes:
    size = 100_000 if chance.random() < 0.001 else chance.randrange(20, 2000)
    return chance.randbytes(size // 2) + b"x" * (size - size // 2)


def command(chance: random.Random) -> Command:
    key, field = "s%d" % chance.randrange(STRINGS), "f%d" % chance.randrange(FIELDS)
    hash_key = "h%d" % chance.randrange(HASHES)
    dice = chance.randrange(100)
    if dice < 30:
        return ("GET", key)
    if dice < 50:
        return ("SET", key, value(chance))
    if dice < 55:
        return ("SET", key, value(chance), "EX", chance.randrange(1, 600))
    if dice < 65:
        return ("HSET", hash_key, field, value(chance))
    if dice < 75:
        return ("HGET", hash_key, field)
    if dice < 78:
        return ("HGETALL", hash_key)
    if dice < 85:
        return ("INCR", "c%d" % chance.randrange(1000))
    if dice < 90:
        return ("DEL", key)
    if dice < 95:
        return ("MGET", *("s%d" % chance.randrange(STRINGS) for _ in range(10)))
    if dice < 98:
        return ("EXISTS", key)
    return ("SCAN", 0, "COUNT", 20)


def memory(cluster: Cluster) -> list[float]:
    return [metrics(node.admin)["cairn_process_resident_memory_bytes"] / MIB for node in cluster.nodes]


def print_subsystems(cluster: Cluster, when: str) -> None:
    for number, node in enumerate(cluster.nodes, 1):
        parts = ["%s %.0f" % (name.split('"')[1], size / MIB)
                 for name, size in metrics(node.admin).items() if name.startswith("cairn_memory_bytes{")]
        print("node %d %s, MiB: %s" % (number, when, ", ".join(parts)), flush=True)


def quarters_agree(samples: list[list[float]]) -> bool:
    quarter = max(1, len(samples) // 4)
    good = True
    for number, (second, last) in enumerate(zip(zip(*samples[quarter:2 * quarter]), zip(*samples[-quarter:]))):
        before, after = statistics.median(second), statistics.median(last)
        print("node %d: %.0f MiB in the second quarter, %.0f MiB in the last one" % (number + 1, before, after))
        good = good and after <= before * GROWTH
    return good


def run(cluster: Cluster, minutes: float, rate: int) -> bool:
    chance = random.Random(1)
    clients = [Client(cluster.ports()[i % 3], 60) for i in range(CONNECTIONS)]
    idle, samples = memory(cluster), []
    began = sampled = time.monotonic()
    errors = sent = 0
    for client in itertools.cycle(clients):
        now = time.monotonic()
        if now - sampled >= 60:
            sampled = now
            samples.append(memory(cluster))
            print("%4.0f min  %9d commands, %d errors  MiB: %s" % (
                (now - began) / 60, sent, errors, " ".join("%.0f" % m for m in samples[-1])), flush=True)
        if now - began >= 60 * minutes:
            break
        errors += sum(isinstance(reply, Error) for reply in client.pipeline([command(chance) for _ in range(PIPELINE)]))
        sent += PIPELINE
        # Behind by more than a second (the machine stood still): it is not caught up.
        late = began + sent / rate - time.monotonic()
        if late > 0:
            time.sleep(late)
        elif late < -1:
            began -= late
    good = quarters_agree(samples) and errors == 0
    print_subsystems(cluster, "under load")
    good = clients[0]("FLUSHALL") == b"OK" and good
    time.sleep(30)
    after = memory(cluster)
    print_subsystems(cluster, "after FLUSHALL")
    print("MiB before the load: %s; 30 s after FLUSHALL: %s" % tuple(" ".join("%.0f" % m for m in part) for part in (idle, after)))
    return good and all(a < i + 60 for a, i in zip(after, idle))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=120)
    parser.add_argument("--rate", type=int, default=1500, help="commands a second")
    parser.add_argument("--binary", help="another cairnd than that of build/release")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="cairn-memory-") as directory:
        cluster = Cluster(directory, binary=options.binary).start()
        try:
            good = run(cluster, options.minutes, options.rate)
        finally:
            cluster.kill()
    sys.exit(0 if good else 1)


if __name__ == "__main__":
    main()
