#!/usr/bin/env python3
"""How long other clients wait while one client sends commands with very many items.

One node; a second client sends GETs of another key in the same range, one each millisecond, and the longest one counts. In turns it
asks an idle node: what that one takes is the machine's."""
import argparse
import multiprocessing
import os
import statistics
import sys
import time
from collections.abc import Iterator, MutableSequence
from multiprocessing.synchronize import Event

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "process"))
from cluster import Cluster, Workspace  # noqa: E402
from resp import Client, Error, encode  # noqa: E402

Command = tuple[str, ...]
Ports = tuple[int, int]  # of the busy node and the idle one


def fields(count: int, values: bool = True, tag: str = "f") -> list[str]:
    return [word for i in range(count) for word in (("%s%d" % (tag, i), "v%d" % i) if values else ("%s%d" % (tag, i),))]


def cases(count: int) -> Iterator[tuple[str, list[Command]]]:
    """(name, commands to send in one go, as many times as the replies need)"""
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


def watch(ports: Ports, ended: Event, longest: MutableSequence[float]) -> None:
    """In a process of its own: times GETs until it is told to stop."""
    with Client(ports[0], 120) as busy, Client(ports[1], 120) as idle:
        while not ended.is_set():
            for i, client in enumerate((busy, idle)):
                began = time.monotonic()
                client("GET", "{x}other")
                longest[i] = max(longest[i], time.monotonic() - began)
            time.sleep(0.001)


def measure(ports: Ports, client: Client, commands: list[Command]) -> tuple[float, tuple[float, float], Error | None]:
    """(seconds that the commands took, longest GETs meanwhile, first error)"""
    data = b"".join(encode(*command) for command in commands)
    ended, longest = multiprocessing.Event(), multiprocessing.Array("d", 2)
    watcher = multiprocessing.Process(target=watch, args=(ports, ended, longest), daemon=True)
    watcher.start()
    while longest[1] == 0:
        time.sleep(0.001)
    began = time.monotonic()
    client.socket.sendall(data)
    replies = [client.read() for _ in commands]
    took = time.monotonic() - began
    ended.set()
    watcher.join()
    return took, (longest[0], longest[1]), next((reply for reply in replies if isinstance(reply, Error)), None)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--items", type=int, default=500000, help="of each command")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--binary", help="another cairnd")
    arguments = parser.parse_args()
    workspace = Workspace("others-wait")
    cluster = Cluster(workspace.path, 1, binary=arguments.binary).start()
    idle = Cluster(workspace.sub("idle"), 1, binary=arguments.binary).start()
    port = cluster.nodes[0].client
    client = Client(port, 300)
    longest: dict[str, list[tuple[float, float]]] = {}
    took: dict[str, list[float]] = {}
    for _ in range(arguments.rounds):
        for name, commands in cases(arguments.items):
            seconds, wait, error = measure((port, idle.nodes[0].client), client, commands)
            took.setdefault(name, []).append(seconds)
            longest.setdefault(name, []).append(wait)
            if error:
                print("%s: %s" % (name, error))
        client("FLUSHALL")
    print("%-28s %12s %22s %22s" % ("%d items" % arguments.items, "took, ms", "longest GET, ms (worst)", "idle node"))
    for name in longest:
        figures = [1000 * wait for waits in zip(*longest[name]) for wait in (statistics.median(waits), max(waits))]
        print("%-28s %12.0f %14.1f (%.1f) %14.1f (%.1f)" % (name, 1000 * statistics.median(took[name]), *figures))
    cluster.kill()
    idle.kill()


if __name__ == "__main__":
    main()
