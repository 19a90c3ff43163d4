"""Commands on lists, sorted sets and streams whose cost must not grow with the collection, and blocked clients."""
import random
from functools import partial
from statistics import median
from typing import Callable

from harness.cluster import cpu_seconds, expect

from ..clients import R, ask, checked, milliseconds, p99, rate
from ..loads import BILLION, fill
from ..processes import wait_quiet
from ..results import Cell, Figures, ratios
from ..run import Run


def rank(run: Run) -> None:
    """the CPU time of ZRANK and ZRANGE among many members, above that of GET"""
    node = run.servers.cluster(1).nodes[0]
    fill(node.client, "ZADD", "zset", run.options.keys)
    client = node.client_connection()
    client("SET", "key", "xxx")
    wait_quiet([node.pid])

    def microseconds(command: Callable[[int], object]) -> float:
        before = cpu_seconds(node.pid)
        for _ in range(20):
            client.pipeline([command(random.randrange(run.options.keys)) for _ in range(1000)])
        return 1e6 * (cpu_seconds(node.pid) - before) / 20_000

    def above_get(command: Callable[[int], object]) -> Figures:
        return {"us above GET": microseconds(command) - microseconds(lambda _: ("GET", "key"))}
    run.repeat("ZRANK", lambda: above_get(lambda i: ("ZRANK", "zset", f"{i:012}")))
    run.repeat("ZRANGE", lambda: above_get(lambda i: ("ZRANGE", "zset", i, i)))


def trim(run: Run) -> None:
    """DEL, LTRIM and XTRIM of many members, above the time of SET"""
    node = run.servers.cluster(1).nodes[0]
    client = node.client_connection(600)
    fill(node.client, "RPUSH", "{k}list", run.options.keys)
    rate(node.client, "XADD {k}stream * f xxx", run.options.keys, 100)

    def above_set(source: str, command: str) -> Figures:
        checked(client, "COPY", source, "{k}", "REPLACE")
        wait_quiet([node.pid])
        plain = median(milliseconds(client, "SET", "{k}key", "xxx") for _ in range(21))
        return {"ms above SET": milliseconds(checked, client, *command.split()) - plain}
    for source, command in (("{k}list", "DEL {k}"), ("{k}list", "LTRIM {k} 0 0"), ("{k}stream", "XTRIM {k} MAXLEN 1000")):
        run.repeat(command.split()[0], partial(above_set, source, command))


def drained(run: Run, push: str, pop: str, count: int) -> Cell:
    run.servers.end_servers()
    node, of_turn = run.servers.cluster(1).nodes[0], -(-count // (100 * run.options.rounds))
    rate(node.client, push, count, 100, BILLION)
    wait_quiet([node.pid])

    def hundredth() -> list[Figures]:
        """The pops take turns with SET, because the speed of a machine changes within a minute."""
        cell = run.turns.alternate({"pop": lambda: {"rps": rate(node.client, pop, of_turn, 20)},
                                    "SET": lambda: {"rps": rate(node.client, "SET key xxx", of_turn, 20)}})
        return [{"rate vs. SET": value} for value in ratios(cell, "pop", "SET", "rps")]
    first = hundredth()
    rate(node.client, pop, count * 98 // 100, 20)
    last = hundredth()
    expect(ask(node.client, "EXISTS", "q") == 0, "the queue is not empty")
    return {"the last hundredth": last, "the first": first}


def drain(run: Run) -> None:
    """the last hundredth of a queue vs. the first: ZPOPMIN of many members, and LPOP of ten times as many"""
    run.cell("LPOP", lambda: drained(run, "RPUSH q xxx", "LPOP q", 10 * run.options.keys))
    run.cell("ZPOPMIN", lambda: drained(run, f"ZADD q {R} {R}{R}", "ZPOPMIN q", run.options.keys))


def wake(run: Run) -> None:
    """the time from a push to the reply of a blocked client, vs. SET, on three nodes"""
    cluster = run.servers.cluster()
    pushers, waiters, probes = ([node.client_connection() for node in cluster.nodes] for _ in range(3))

    def both() -> Cell:
        cell: Cell = {"push to reply": [], "SET": []}
        for _ in range(run.options.rounds):
            sets, pops = [], []
            for i in range(1800):  # All nine pairs of nodes get their share.
                pusher, waiter, probe = pushers[i % 3], waiters[i // 3 % 3], probes[i // 3 % 3]
                waiter.send("BLPOP", "{k}q", 0)
                probe("GET", "{k}")
                sets.append(milliseconds(pusher, "SET", "{k}", "xxx"))
                probe("GET", "{k}")
                pops.append(milliseconds(lambda: (pusher.send("RPUSH", "{k}q", "xxx"), waiter.read())))
                pusher.read()
            for side, times in zip(cell, (pops, sets)):
                cell[side].append({"p99_ms": p99(times)})
        return cell
    run.cell("BLPOP", both)
