"""Sections of server_bench.py about what secondary indexes cost. Three nodes; the sides take turns."""
import os
import statistics
import sys
import time
from typing import Any

from connection_sections import KEYS, LoadTool

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "process"))
from cluster import expect, wait_for  # noqa: E402
from resp import Client  # noqa: E402

SCHEMA = ["SCHEMA", "mail", "TAG", "team", "TAG", "age", "NUMERIC"]
GET = ["GET", "plain:__rand_int__"]
HITS = 10


class Load:
    """One side of a ratio. `keys` bounds its random numbers."""

    def __init__(self, port: int, command: list[str], keys: int = KEYS) -> None:
        self.port, self.command, self.keys = port, command, keys

    def run(self, clients: int, seconds: float, rate: float = 0) -> dict[str, Any]:
        got: dict[str, Any] = LoadTool(self.port, ["--keys=%d" % self.keys, *self.command], clients, seconds, rate=rate).result(60)
        expect(got["errors"] == 0, "%s: %s" % (self.command, got["error"]))
        return got


def ratio(bench: Any, first: Load, second: Load, clients: int, figure: str = "rps") -> float:
    pairs = [[side.run(clients, bench.a.seconds)[figure] for side in (first, second)] for _ in range(bench.a.rounds)]
    medians = [statistics.median(side) for side in zip(*pairs)]
    print("  %s: %.4g / %.4g %s" % (" ".join(first.command[:3]), *medians, figure), flush=True)
    return float(medians[0] / medians[1])


def fill(client: Client, prefix: str, count: int) -> None:
    for first in range(0, count, 1000):
        client.pipeline([["HSET", "%s:%012d" % (prefix, n), "mail", "%012d" % n, "team", "%012d" % (n // HITS), "age", n % 90,
                          "name", "Ada", "note", "x" * 40] for n in range(first, first + 1000)])


def create(client: Client, name: str, *scope: str) -> None:
    expect(client("FT.CREATE", name, "PREFIX", 1, name + ":", *scope, *SCHEMA) == b"OK", "FT.CREATE")


def is_built(client: Client, name: str) -> bool:
    info = client("FT.INFO", name)
    return all(int(info[info.index(figure) + 1]) == 0 for figure in (b"indexing", b"lag_ms"))


def await_index(client: Client, name: str) -> None:
    wait_for(lambda: is_built(client, name), "the index " + name, 300, 0.2)


def hset(prefix: str) -> list[str]:
    return ["HSET", prefix + ":__rand_int__", "mail", "__rand_int__", "team", "__rand_int__", "age", "__rand_int__", "name", "Ada",
            "note", "x" * 40]


def local(bench: Any) -> None:
    port = bench.cairn(3, {"cluster.balance": False})[0].port
    with Client(port, 120) as client:
        fill(client, "small", 20_000)
        fill(client, "large", 200_000)
        create(client, "small")
        await_index(client, "small")
        before = Load(port, GET).run(10, 3, rate=5000)["p99_ms"]
        began = time.monotonic()
        create(client, "large")
        meanwhile = Load(port, GET).run(10, 3, rate=5000)["p99_ms"]
        expect(not is_built(client, "large"), "the backfill has ended before the measurement")
        await_index(client, "large")
        print("  p99 of GET: %.3g / %.3g ms; the backfill takes %.1f s" % (meanwhile, before, time.monotonic() - began))
        bench.at_most("p99 of GET during a backfill / before", meanwhile / before, 3)
        small, large = (Load(port, ["FT.SEARCH", name, "@team:{__rand_int__}"], count // HITS)
                        for name, count in (("small", 20_000), ("large", 200_000)))
        bench.at_most("a query with 10 hits / GET, p50", ratio(bench, large, Load(port, GET), 1, "p50_ms"), 8)
        bench.at_most("the same at 200,000 documents / at 20,000", ratio(bench, large, small, 1, "p50_ms"), 1.5)
        create(client, "new")
        await_index(client, "new")
        indexed, plain = (Load(port, hset(prefix), 10**9) for prefix in ("new", "none"))
        bench.at_least("HSET with three indexed fields / without an index", ratio(bench, indexed, plain, 50), 0.35)


def scopes(bench: Any) -> None:
    port = bench.cairn(3, {"cluster.balance": False, "cluster.ranges": 64})[0].port
    names: dict[str, list[str]] = {"local": [], "global": ["SCOPE", "GLOBAL"], "async": ["SCOPE", "GLOBAL", "ASYNC"]}
    with Client(port, 120) as client:
        for name, scope in names.items():
            fill(client, name, 20_000)
            create(client, name, *scope)
            await_index(client, name)
        queries = {name: Load(port, ["FT.SEARCH", name, "@mail:{__rand_int__}"], 20_000) for name in names}
        bench.at_least("queries with one hit, GLOBAL / LOCAL, 64 ranges", ratio(bench, queries["global"], queries["local"], 50), 3)
        writes = {name: Load(port, ["HSET", name + ":__rand_int__", "mail", "m__rand_int__"], 20_000) for name in names}
        bench.at_least("writes that change a term, GLOBAL / LOCAL", ratio(bench, writes["global"], writes["local"], 50), 0.2)
        bench.at_least("the same, ASYNC / LOCAL", ratio(bench, writes["async"], writes["local"], 50), 0.6)


def indexes(bench: Any) -> None:
    local(bench)
    bench.end_servers()
    scopes(bench)


SECTIONS = {"indexes": indexes}
