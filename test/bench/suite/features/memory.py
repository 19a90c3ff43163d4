"""The memory of nodes with more data than it holds, and after hours of load."""
import itertools
import os
import random
import subprocess
import time
from statistics import median

from harness.cluster import Cluster, expect, metrics
from harness.resp import Client, Error

from ..clients import ask
from ..processes import status_mib, wait_quiet
from ..run import Run

MIB = 1 << 20
CONNECTIONS, PIPELINE = 15, 7
STRINGS, HASHES, FIELDS = 100_000, 2_000, 50
GROWTH_MAX = 1.15  # of the last quarter over the second one: memtables fill and empty all the time
KEPT_MIB_MAX = 60  # after FLUSHALL, above the memory of the new node

Command = tuple[str | bytes | int, ...]


def collections_memory(run: Run) -> None:
    """the memory of a node while lists, sets, sorted sets and streams fill its disk"""
    def some(count: int, size: int) -> list[bytes]:
        return [os.urandom(size) for _ in range(count)]
    node = run.servers.cluster(1).nodes[0]
    client = node.client_connection(600)
    for turn in range(run.options.mib):  # Each turn writes 1 MiB that does not compress.
        key = turn % 64
        replies = client.pipeline([["RPUSH", f"l{key}", *some(448, 1024)], ["SADD", f"s{key}", *some(64, 64)],
                                   ["ZADD", f"z{key}", *(word for member in some(32, 64) for word in (turn, member))],
                                   *(["XADD", f"x{key}", "*", "f", entry] for entry in some(71, 8192))])
        expect(not any(isinstance(reply, Error) for reply in replies), replies)
    for key in range(64):
        client.pipeline([["LINDEX", f"l{key}", random.randrange(run.options.mib * 448 // 64)] for _ in range(1000)])
    wait_quiet([node.pid])
    disk = int(subprocess.check_output(["du", "-sm", node.directory]).split()[0])
    run.record("collections", {"MiB on disk": disk, "MiB resident": status_mib(node.pid, "VmRSS"), "MiB at the peak": status_mib(node.pid, "VmHWM")})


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


def samples_under_load(run: Run, cluster: Cluster) -> list[list[float]]:
    """Returns the memory of each node, once a minute and at least eight times."""
    chance, samples = random.Random(1), []
    clients = itertools.cycle([Client(cluster.ports()[i % 3], 60) for i in range(CONNECTIONS)])
    count = max(8, round(run.options.seconds / 60))
    for _ in range(count):
        due = time.monotonic()
        end = due + run.options.seconds / count
        while time.monotonic() < end:
            replies = next(clients).pipeline([command(chance) for _ in range(PIPELINE)])
            expect(not any(isinstance(reply, Error) for reply in replies), [reply for reply in replies if isinstance(reply, Error)])
            due = max(due + PIPELINE / run.options.rate, time.monotonic() - 1)  # After a stall of the machine, at most a second is caught up.
            time.sleep(max(0.0, due - time.monotonic()))
        samples.append(memory(cluster))
        print(f"  sample {len(samples)} of {count}, MiB:", *(f"{mib:.0f}" for mib in samples[-1]), flush=True)
    return samples


def memory_over_time(run: Run) -> None:
    """the memory of three nodes under a mixed load; fails unless it stays flat, and is given back after FLUSHALL"""
    cluster = run.servers.cluster()
    idle, samples = memory(cluster), samples_under_load(run, cluster)
    print_subsystems(cluster, "under load")
    ask(cluster.ports()[0], "FLUSHALL")
    time.sleep(30)
    print_subsystems(cluster, "after FLUSHALL")
    quarter = len(samples) // 4
    nodes = [{"new": new, "second quarter": median(own[quarter:2 * quarter]), "last quarter": median(own[-quarter:]), "peak": max(own),
              "30 s after FLUSHALL": flushed} for new, own, flushed in zip(idle, zip(*samples), memory(cluster))]
    run.record("MiB of a node", *nodes)
    expect(all(node["last quarter"] <= GROWTH_MAX * node["second quarter"] for node in nodes), "the memory grows")
    expect(all(node["30 s after FLUSHALL"] < node["new"] + KEPT_MIB_MAX for node in nodes), "the memory is not given back")
