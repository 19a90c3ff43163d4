"""What a feed of changes costs, and how soon its entries come, on three nodes."""
import functools
import time
from typing import Any, Callable

from harness.cluster import BINARY, Cluster, cpu_seconds, expect, metrics, wait_for
from harness.load import key_in
from harness.operations import call, create_keyspace, get, merge, order

from ..clients import R, checked, highest_during, milliseconds, p99, pipe
from ..load_tool import LoadTool
from ..loads import SET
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


def start_with_feed(run: Run, binary: str = BINARY) -> Cluster:
    cluster = run.servers.cluster(3, {"cluster.balance": False}, binary)
    create_keyspace(cluster, name="feeds", prefixes=["feed:"], ranges=1)
    expect(call(cluster.nodes[0], "PATCH", "/v1/keyspaces/default", {"feed": {"stream": STREAM}})[0] == 200, "the feed")
    with cluster.nodes[0].client_connection() as client:
        wait_for(lambda: client("XLEN", STREAM), "the stream")
    return cluster


def total_of(cluster: Cluster, metric: str) -> float:
    return float(sum(metrics(node.admin)[metric] for node in cluster.nodes))


def until_drained(cluster: Cluster, load: Callable[[], Figures]) -> Figures:
    """Runs the load, and waits for its last entry. Adds how long that has taken, the gaps, and the events that the stream lacks."""
    def entries() -> int:
        info = checked(client, "XINFO", "STREAM", STREAM)
        return int(info[info.index(b"entries-added") + 1])

    def missing() -> float:
        return total_of(cluster, "cairn_feed_events_total") - entries() - missing_before
    wait_quiet(pids_of(cluster))
    with cluster.nodes[0].client_connection() as client:
        missing_before, gaps_before = total_of(cluster, "cairn_feed_events_total") - entries(), total_of(cluster, "cairn_feed_gaps_total")
        figures = load()
        ended = time.monotonic()
        gaps = total_of(cluster, "cairn_feed_gaps_total") - gaps_before
        wait_for(lambda: feed_of(cluster)["lag_ms"] == 0 if gaps else missing() <= 0, "the last entries", 300, 0.02)
        return {**figures, "drained after, s": time.monotonic() - ended, "gaps": gaps, "missing events": missing()}


def rate_of_set(run: Run, cluster: Cluster, has_feed: bool) -> Figures:
    """The time in which the feed catches up after the load counts against its rate."""
    def load() -> Figures:
        return outcome(start_writes(run, cluster.nodes, run.options.seconds))
    wait_quiet(pids_of(cluster))
    figures = until_drained(cluster, load) if has_feed else load()
    behind = figures.get("drained after, s", 0)
    return {"rps": figures["rps"] * run.options.seconds / (run.options.seconds + behind), "errors": figures["errors"]}


def processor_time(run: Run, cluster: Cluster) -> Figures:
    """It is that of all nodes until the last entry is in the stream. A build that drops events saves work, so the gaps stand beside it."""
    wait_quiet(pids_of(cluster))
    before, events_before = cpu_seconds(*pids_of(cluster)), total_of(cluster, "cairn_feed_events_total")
    figures = until_drained(cluster, lambda: outcome(start_writes(run, cluster.nodes, run.options.seconds)))
    writes = total_of(cluster, "cairn_feed_events_total") - events_before
    return {"cpu_us": 1e6 * (cpu_seconds(*pids_of(cluster)) - before) / writes, "gaps": figures["gaps"]}


def full_speed(run: Run, cluster: Cluster, command: list[str], pipeline: int) -> Figures:
    def load() -> Figures:
        tools = [LoadTool(node.client, command, 16, run.options.seconds, pipeline) for node in cluster.nodes]
        for tool in tools:
            run.servers.ending.callback(tool.process.kill)
        return outcome(tools)
    return until_drained(cluster, load)


def mass_expiry(run: Run, cluster: Cluster) -> Figures:
    """All keys expire in the same millisecond. The first pass shows how much time the second needs to give them that moment."""
    def load() -> Figures:
        began, keys, port = time.time(), [f"expiring:{i}" for i in range(run.options.keys)], cluster.nodes[0].client
        pipe(port, (("SET", key, 1) for key in keys))
        due = time.time() + 2 * (time.time() - began) + 2
        pipe(port, (("PEXPIREAT", key, int(1000 * due)) for key in keys))
        expect(time.time() < due, "the keys have expired while they were written")
        wanted = total_of(cluster, "cairn_feed_events_total") + len(keys)
        wait_for(lambda: total_of(cluster, "cairn_feed_events_total") >= wanted, "the expiry of all keys", due - time.time() + 300, 0.1)
        return {"all expired after, s": time.time() - due}
    return until_drained(cluster, load)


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
    """SET with and without a feed, its backlog at full speed and in a mass expiry, the time from a reply to XREAD, and the wait during a split"""
    clusters = {WITH: start_with_feed(run), WITHOUT: run.servers.cluster(3, {"cluster.balance": False})}
    rates = {side: functools.partial(rate_of_set, run, cluster, side == WITH) for side, cluster in clusters.items()}
    run.compare("SET", rates)
    if run.options.before:
        earlier = functools.cache(lambda: run.servers.cluster(3, {"cluster.balance": False}, run.options.before))
        run.compare("SET without a feed", {WITHOUT: rates[WITHOUT], BEFORE: lambda: rate_of_set(run, earlier(), False)})
        # Both sides get new clusters, so that their streams have the same length.
        fresh = functools.cache(functools.partial(start_with_feed, run))
        run.compare("CPU time of SET with a feed", {"this build": lambda: processor_time(run, fresh(BINARY)),
                                                    BEFORE: lambda: processor_time(run, fresh(run.options.before))})
    highest = functools.cache(lambda: rates[WITH]()["rps"])
    run.repeat("from a reply to XREAD", lambda: delay(run, clusters[WITH], highest() / 10))
    run.compare("split", {side: functools.partial(lambda one: split_wait(run, one, highest() / 2), cluster) for side, cluster in clusters.items()})
    mset = ["MSET", *(word for name in "abcdefghij" for word in (f"{name}:{R}", "xxx"))]
    run.repeat("full speed, SET at pipeline 256", lambda: full_speed(run, clusters[WITH], SET.command.split(), 256))
    run.repeat("full speed, MSET of 10 keys at pipeline 16", lambda: full_speed(run, clusters[WITH], mset, 16))
    run.repeat("keys that expire together", lambda: mass_expiry(run, clusters[WITH]))
