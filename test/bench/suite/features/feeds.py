"""What a feed of changes costs, and how soon its entries come, on three nodes."""
import functools
import time
from typing import Any

from harness.cluster import BINARY, Cluster, expect, metrics, wait_for
from harness.load import key_in
from harness.operations import call, create_keyspace, get, merge, order

from ..clients import checked, highest_during, milliseconds, p99
from ..processes import wait_quiet
from ..results import Figures
from ..run import Run
from ..servers import pids_of
from .placement import outcome, start_writes

STREAM = "feed:main"
WITH, WITHOUT, BEFORE = "with a feed", "without", "the earlier build"
PROBES = 200


def feed_of(cluster: Cluster) -> Any:
    return get(cluster, "/v1/keyspaces/default")["feed"]


def rate_of_set(run: Run, cluster: Cluster, has_feed: bool) -> Figures:
    """The time in which the feed catches up after the load counts against its rate."""
    def queued() -> float:
        return float(sum(metrics(node.admin)["cairn_feed_events_total"] for node in cluster.nodes))

    def entries() -> int:
        info = checked(client, "XINFO", "STREAM", STREAM)
        return int(info[info.index(b"entries-added") + 1])
    wait_quiet(pids_of(cluster))
    with cluster.nodes[0].client_connection() as client:
        offset = entries() - queued() if has_feed else 0
        figures = outcome(start_writes(run, cluster.nodes, run.options.seconds))
        ended = time.monotonic()
        if has_feed:
            wanted = queued() + offset
            wait_for(lambda: entries() >= wanted, "the last entries", 120, 0.005)
        behind = time.monotonic() - ended
    return {"rps": figures["rps"] * run.options.seconds / (run.options.seconds + behind), "errors": figures["errors"]}


def delay(run: Run, cluster: Cluster, rate: float) -> Figures:
    tools = start_writes(run, cluster.nodes, 3 + PROBES * 0.03, rate)
    waits: list[float] = []
    with cluster.nodes[0].client_connection() as writer, cluster.nodes[1].client_connection() as reader:
        while len(waits) < PROBES and tools[0].process.poll() is None:
            last, key, found = checked(reader, "XREVRANGE", STREAM, "+", "-", "COUNT", 1)[0][0], f"probe{len(waits)}".encode(), False
            checked(writer, "SET", key, 1)
            began = time.perf_counter()
            while not found:
                entries = checked(reader, "XREAD", "BLOCK", 0, "STREAMS", STREAM, last)[0][1]
                last, found = entries[-1][0], any(fields[3] == key for _, fields in entries)
            waits.append(1000 * (time.perf_counter() - began))
    expect(outcome(tools)["errors"] == 0, "the load has got errors")
    return {"p50_ms": sorted(waits)[len(waits) // 2], "p99_ms": p99(waits)}


def split_wait(run: Run, cluster: Cluster, rate: float) -> Figures:
    tools, first = start_writes(run, cluster.nodes, 2, rate), cluster.range_of(key_in(0, 10, "first"))["id"]
    key = key_in(1000, 1023, "probe")  # It lies in the right half of the first range.
    with cluster.nodes[0].client_connection() as client:
        figures = highest_during(lambda: order(cluster, f"/v1/ranges/{first}/split"),
                                 {"longest wait, ms": lambda: milliseconds(checked, client, "SET", key, "x")})
    outcome(tools)
    merge(cluster, first)
    return figures


def feed(run: Run) -> None:
    """SET with and without a feed, the time from a reply to XREAD at a tenth of that load, and the wait during a split"""
    builds = {WITH: BINARY, WITHOUT: BINARY, **({BEFORE: run.options.before} if run.options.before else {})}
    clusters = {side: run.servers.cluster(3, {"cluster.balance": False}, binary) for side, binary in builds.items()}
    create_keyspace(clusters[WITH], name="feeds", prefixes=["feed:"], ranges=1)
    expect(call(clusters[WITH].nodes[0], "PATCH", "/v1/keyspaces/default", {"feed": {"stream": STREAM}})[0] == 200, "the feed")
    with clusters[WITH].nodes[0].client_connection() as client:
        wait_for(lambda: client("XLEN", STREAM), "the stream")
    rates = {side: functools.partial(rate_of_set, run, cluster, side == WITH) for side, cluster in clusters.items()}
    run.compare("SET", {side: rates[side] for side in (WITH, WITHOUT)})
    if BEFORE in rates:
        run.compare("SET without a feed", {side: rates[side] for side in (WITHOUT, BEFORE)})
    highest = rates[WITH]()["rps"]
    run.repeat("from a reply to XREAD", lambda: delay(run, clusters[WITH], highest / 10))
    run.compare("split", {side: functools.partial(split_wait, run, clusters[side], highest / 2) for side in (WITH, WITHOUT)})
    expect(feed_of(clusters[WITH])["lag_ms"] < 5000, "the feed lags")
