#!/usr/bin/env python3
"""Measures lists, sets, sorted sets, streams and blocked clients. Ratios are medians of runs that take turns.

  rank        processor time of ZRANK and ZRANGE in 1 million members, above that of GET
  trim        DEL, LTRIM and XTRIM of 1 million elements, above the time of SET
  long        commands on 1 million members: memory, and the longest wait of another client
  drain       the last hundredth of a queue beside the first
  wake        from a push to the reply of a blocked client, beside SET, three nodes
  memory      a node with --gib of collections"""
import argparse
import contextlib
import os
import random
import subprocess
import sys
import time
from statistics import median, quantiles
from typing import Any, Callable, Iterable, Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "process"))
from cluster import Cluster, Node, Workspace, expect, wait_for  # noqa: E402
from resp import Client, Error, encode  # noqa: E402

MILLION = 1_000_000
R = "__rand_int__"  # redis-benchmark puts 12 random digits there


@contextlib.contextmanager
def cairn(nodes: int = 1) -> Iterator[Any]:
    workspace = Workspace("bench-types")
    cluster = Cluster(workspace.path, nodes).start()
    try:
        yield cluster
    finally:
        cluster.kill()
        workspace.remove()


def ask(port: int, *argv: object) -> Any:
    with Client(port, 600) as client:
        reply = client(*argv)
    expect(not isinstance(reply, Error), "%s: %s" % (argv[0], reply))
    return reply


def pipe(port: int, commands: Iterable[Iterable[object]]) -> None:
    subprocess.run(["redis-cli", "-p", str(port), "--pipe"], input=b"".join(encode(*c) for c in commands), check=True,
                   stdout=subprocess.DEVNULL)


def fill(port: int, command: str, key: str, count: int, first: int = 0) -> None:
    rng = random.Random(1)

    def before() -> list[float]:
        if command == "GEOADD":
            return [rng.uniform(5, 15), rng.uniform(45, 55)]
        return [rng.randrange(1000 * MILLION)] if command == "ZADD" else []
    pipe(port, ([command, key, *(word for i in range(at, at + 500) for word in (*before(), "%012d" % i))]
                for at in range(first, first + count, 500)))


def rate(port: int, command: str, count: int, pipeline: int = 16, bound: int = 1) -> float:
    done = subprocess.run(["redis-benchmark", "-p", str(port), "--csv", "-c", "50", "-P", str(pipeline), "-n", str(count),
                           "-r", str(bound), *command.split()], capture_output=True, text=True, check=True)
    return float(done.stdout.splitlines()[-1].split('","')[1])


def processor_seconds(pid: int) -> float:
    return time.clock_gettime((~pid << 3) | 2)  # the clock of that process


def wait_quiet(pids: list[int], window: float, share: float, limit: float = 600) -> None:
    """Until these processes together use less than that share of a processor, for `window` seconds."""
    def quiet() -> bool:
        before = sum(map(processor_seconds, pids))
        time.sleep(window)
        return sum(map(processor_seconds, pids)) - before < share * window
    wait_for(quiet, "a quiet node", limit, 0)


def settle(node: Node) -> None:
    """Until flushes and compactions are over."""
    wait_quiet([node.pid], 0.3, 0.05)


def status_mib(pid: int, field: str) -> float:
    with open("/proc/%d/status" % pid) as lines:
        return next(int(line.split()[1]) for line in lines if line.startswith(field)) / 1024


def rank(options: argparse.Namespace) -> None:
    with cairn() as cluster:
        node = cluster.nodes[0]
        fill(node.client, "ZADD", "zset", MILLION)
        client = node.client_connection()
        client("SET", "key", "xxx")
        settle(node)

        def microseconds(make: Callable[[int], object]) -> float:
            before = processor_seconds(node.pid)
            for _ in range(20):
                client.pipeline([make(random.randrange(MILLION)) for _ in range(1000)])
            return (processor_seconds(node.pid) - before) * 50
        for make in (lambda i: ("ZRANK", "zset", "%012d" % i), lambda i: ("ZRANGE", "zset", i, i)):
            runs = [microseconds(make) - microseconds(lambda _: ("GET", "key")) for _ in range(2 * options.rounds + 1)]
            print("%s: %.1f us above GET" % (make(0)[0], median(runs)), flush=True)


def milliseconds(action: Callable[..., object], *argv: object) -> float:
    began = time.perf_counter()
    action(*argv)
    return (time.perf_counter() - began) * 1000


def trim(options: argparse.Namespace) -> None:
    with cairn() as cluster:
        node = cluster.nodes[0]
        client = node.client_connection(600)
        fill(node.client, "RPUSH", "{k}list", MILLION)
        rate(node.client, "XADD {k}stream * f xxx", MILLION, 100)
        for source, command in (("list", "DEL {k}"), ("list", "LTRIM {k} 0 0"), ("stream", "XTRIM {k} MAXLEN 1000")):
            runs = []
            for _ in range(options.rounds):
                ask(node.client, "COPY", "{k}" + source, "{k}", "REPLACE")
                settle(node)
                plain = median(milliseconds(client, "SET", "{k}key", "xxx") for _ in range(21))
                runs.append(milliseconds(client, *command.split()) - plain)
            print("%s: %.2f ms above SET" % (command, median(runs)), flush=True)


def long(options: argparse.Namespace) -> None:
    with cairn() as cluster:
        node = cluster.nodes[0]
        fill(node.client, "SADD", "{k}a", MILLION)
        fill(node.client, "SADD", "{k}b", MILLION, 9 * MILLION // 10)
        fill(node.client, "SADD", "{k}c", MILLION, MILLION // 2)
        other = node.client_connection()
        for command in ("BLPOP {k}none 0.3", "SINTER {k}a {k}b", "SINTER {k}a {k}c", "SINTERCARD 2 {k}a {k}c", "COPY {k}a {k}d REPLACE",
                        "SUNIONSTORE {k}d {k}a {k}b"):
            runs = []
            for _ in range(options.rounds):
                settle(node)
                with open("/proc/%d/clear_refs" % node.pid, "w") as peak:
                    peak.write("5")
                before, waits = status_mib(node.pid, "VmRSS"), []
                running = subprocess.Popen(["nice", "-19", "redis-cli", "-e", "-p", str(node.client), *command.split()], stdout=subprocess.DEVNULL)
                while running.poll() is None:
                    waits.append(milliseconds(other, "GET", "{k}key"))
                expect(running.returncode == 0, command)
                runs.append((sum(waits), status_mib(node.pid, "VmHWM") - before, max(waits)))
            took, memory, wait = zip(*runs)
            print("%s: %.0f ms, at most %.1f MiB more; longest wait of GET %.1f ms (worst run %.1f)"
                  % (command, median(took), max(memory), median(wait), max(wait)), flush=True)


def drain(options: argparse.Namespace) -> None:
    for push, pop, count in (("RPUSH q xxx", "LPOP q", 10 * MILLION), (f"ZADD q {R} {R}{R}", "ZPOPMIN q", MILLION)):
        with cairn() as cluster:
            port = cluster.ports()[0]
            rate(port, push, count, 100, 1000 * MILLION)
            settle(cluster.nodes[0])

            def hundredth() -> float:
                """In turns with SET, because the speed of a machine changes within a minute."""
                return median(rate(port, pop, count // 500, 20) / rate(port, "SET key xxx", count // 500, 20) for _ in range(5))
            first = hundredth()
            rate(port, pop, count // 100 * 98, 20)
            last = hundredth()
            expect(ask(port, "EXISTS", "q") == 0, "the queue is empty")
            print("%s of %d: last hundredth %.2f of the first" % (pop, count, last / first), flush=True)


def wake(options: argparse.Namespace) -> None:
    with cairn(3) as cluster:
        pushers, waiters, probes = ([node.client_connection() for node in cluster.nodes] for _ in range(3))
        runs = []
        for _ in range(options.rounds):
            sets, pops = [], []
            for i in range(1800):  # all nine pairs of nodes
                pusher, waiter = pushers[i % 3], waiters[i // 3 % 3]
                waiter.send("BLPOP", "{k}q", 0)
                probes[i // 3 % 3]("GET", "{k}")
                sets.append(milliseconds(pusher, "SET", "{k}", "xxx"))
                probes[i // 3 % 3]("GET", "{k}")
                pops.append(milliseconds(lambda: (pusher.send("RPUSH", "{k}q", "xxx"), waiter.read())))
                pusher.read()
            runs.append([quantiles(times, n=100)[98] for times in (pops, sets)])
        print("p99: push to reply %.2f ms, SET %.2f ms, ratio %.2f" % tuple(map(median, zip(*((a, b, a / b) for a, b in runs)))))


def memory(options: argparse.Namespace) -> None:
    with cairn() as cluster:
        node = cluster.nodes[0]
        client = node.client_connection(600)
        for turn in range(options.gib << 10):  # 1 MiB that does not compress
            def some(count: int, size: int) -> list[bytes]:
                return [os.urandom(size) for _ in range(count)]
            key = turn % 64
            replies = client.pipeline([["RPUSH", "l%d" % key, *some(448, 1024)], ["SADD", "s%d" % key, *some(64, 64)],
                                       ["ZADD", "z%d" % key, *(word for member in some(32, 64) for word in (turn, member))],
                                       *(["XADD", "x%d" % key, "*", "f", value] for value in some(71, 8192))])
            expect(not any(isinstance(reply, Error) for reply in replies), replies)
        for key in range(64):
            client.pipeline([["LINDEX", "l%d" % key, random.randrange(options.gib * 7000)] for _ in range(1000)])
        settle(node)
        disk = int(subprocess.check_output(["du", "-sm", node.directory]).split()[0])
        print("%d MiB on disk; resident %d MiB, at most %d MiB; configured %s" % (disk, status_mib(node.pid, "VmRSS"),
              status_mib(node.pid, "VmHWM"), client("CONFIG", "GET", "storage.*_bytes")))


def main() -> None:
    sections = {section.__name__: section for section in (rank, trim, long, drain, wake, memory)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sections", nargs="+", choices=sections)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--gib", type=int, default=10)
    options = parser.parse_args()
    for name in options.sections:
        sections[name](options)


if __name__ == "__main__":
    main()
