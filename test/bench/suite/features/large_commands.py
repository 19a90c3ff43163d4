"""How long other clients of a node wait while one client sends commands on very many members."""
import pathlib
import subprocess
from functools import partial
from typing import Iterator

from harness.cluster import Node, expect
from harness.resp import Error, encode

from ..clients import ask, highest_during, milliseconds
from ..loads import fill
from ..processes import status_mib, wait_quiet
from ..results import Figures
from ..run import Run

Command = tuple[str, ...]
# The first one costs nothing, so it shows the waits that the machine causes.
LONG = ("BLPOP {k}none 0.3", "SINTER {k}a {k}b", "SINTER {k}a {k}c", "SINTERCARD 2 {k}a {k}c", "COPY {k}a {k}d REPLACE", "SUNIONSTORE {k}d {k}a {k}b")


def long_command(node: Node, command: str) -> Figures:
    wait_quiet([node.pid])
    pathlib.Path(f"/proc/{node.pid}/clear_refs").write_text("5")  # This resets the peak of its memory.
    before, waits = status_mib(node.pid, "VmRSS"), []
    with (node.client_connection() as other,
          subprocess.Popen(["nice", "-19", "redis-cli", "-e", "-p", str(node.client), *command.split()], stdout=subprocess.DEVNULL) as running):
        while running.poll() is None:
            waits.append(milliseconds(other, "GET", "{k}key"))
    expect(running.returncode == 0, f"{command} has failed")
    return {"ms": sum(waits), "more MiB": status_mib(node.pid, "VmHWM") - before, "longest GET, ms": max(waits)}


def long_commands(run: Run) -> None:
    """SINTER, COPY and SUNIONSTORE on sets of many members: time, memory, and the longest wait of another client"""
    node, members = run.servers.cluster(1).nodes[0], run.options.keys
    for key, first in (("{k}a", 0), ("{k}b", 9 * members // 10), ("{k}c", members // 2)):
        fill(node.client, "SADD", key, members, first)
    for command in LONG:
        run.repeat(command, partial(long_command, node, command))


def fields(count: int, values: bool = True, tag: str = "f") -> list[str]:
    return [word for i in range(count) for word in (("%s%d" % (tag, i), "v%d" % i) if values else ("%s%d" % (tag, i),))]


def cases(count: int) -> Iterator[tuple[str, list[Command]]]:
    """Yields names, each with the commands that are sent in one go. A case builds on those before it."""
    text = "ab" * 1400
    yield "SET of 1,000 small values", [("SET", "{x}s%d" % i, "v") for i in range(1000)]
    yield "HSET, new hash", [("HSET", "{x}h", *fields(count))]
    yield "HSET, same fields", [("HSET", "{x}h", *fields(count))]
    yield "100 HRANDFIELD", [("HRANDFIELD", "{x}h")] * 100
    yield "MEMORY USAGE", [("MEMORY", "USAGE", "{x}h")]
    yield "HMGET", [("HMGET", "{x}h", *fields(count, False))]
    yield "HDEL", [("HDEL", "{x}h", *fields(count, False))]
    yield "MSET", [("MSET", *fields(count, tag="{x}m"))]
    yield "DEL", [("DEL", *fields(count, False, "{x}m"))]
    yield "LCS", [("SET", "{x}a", text), ("SET", "{x}b", text[1:]), ("LCS", "{x}a", "{x}b", "LEN")]
    yield from collection_cases(count)


def collection_cases(count: int) -> Iterator[tuple[str, list[Command]]]:
    def in_pieces(head: Command, words: list[str]) -> list[Command]:
        return [(*head, *words[at:at + 200]) for at in range(0, len(words), 200)]

    members = fields(count, False)
    yield "SADD in pieces", in_pieces(("SADD", "{x}next"), members)
    yield "EXEC of RENAME", [("MULTI",), ("RENAME", "{x}next", "{x}set"), ("EXPIRE", "{x}set", "3600"), ("EXEC",)]
    yield "SPOP of half", [("COPY", "{x}set", "{x}half"), ("SPOP", "{x}half", str(count // 2))]
    yield "SREM of all but ten", in_pieces(("SREM", "{x}set"), members[10:])
    yield "10 SMEMBERS behind them", [("SMEMBERS", "{x}set")] * 10
    yield "EXEC of 70,000 ZADDs", [("MULTI",), *(("ZADD", "{x}z", str(i * 7919 % 70000), "u%d" % i) for i in range(70000)), ("EXEC",)]
    yield "EXEC of 2,000 APPENDs", [("MULTI",), *[("APPEND", "{x}log", "x" * 30)] * 2000, ("EXEC",)]
    yield "ZADD in pieces", in_pieces(("ZADD", "{x}z"), [word for i, member in enumerate(members) for word in (str(i), member)])
    yield "ZREMRANGEBYRANK to the top", [("ZREMRANGEBYRANK", "{x}z", "0", "-11")]
    keys = fields(5000, False, "{x}u")
    yield "SUNION of 5,000 sets", [*(("SADD", key, *fields(10, False, key)) for key in keys), ("SUNION", *keys)]
    yield "BITFIELD of 20 MB", [("SETRANGE", "{x}bits", "20000000", "x"), ("BITFIELD", "{x}bits", "INCRBY", "u8", "8000", "1")]
    yield "BITOP of 20 MB", [("BITOP", "ONE", "{x}one", "{x}bits", "{x}bits")]


def waits_beside(busy: Node, idle: Node, commands: list[Command]) -> Figures:
    """Another client sends a GET to each of the two nodes every millisecond. The waits at the idle node are the machine's."""
    data, figures = b"".join(encode(*command) for command in commands), {}
    with busy.client_connection(300) as client, busy.client_connection(120) as other, idle.client_connection(120) as third:
        def send() -> None:
            client.socket.sendall(data)
            replies = [client.read() for _ in commands]
            figures["errors"] = float(sum(isinstance(reply, Error) for reply in replies))
        longest = highest_during(lambda: figures.update(ms=milliseconds(send)),
                                 {"longest GET, ms": lambda: milliseconds(other, "GET", "{x}other"),
                                  "the same on an idle node": lambda: milliseconds(third, "GET", "{x}other")}, 0.001)
    return figures | longest


def others_wait(run: Run) -> None:
    """the longest GET of another client during each of 22 commands and transactions with many members"""
    busy, idle = (run.servers.cluster(1).nodes[0] for _ in range(2))
    found: dict[str, list[Figures]] = {}
    for _ in range(run.options.rounds):
        for name, commands in cases(run.options.keys):
            found.setdefault(name, []).append(waits_beside(busy, idle, commands))
        ask(busy.client, "FLUSHALL")
    for name, rounds in found.items():
        run.record(name, *rounds)
