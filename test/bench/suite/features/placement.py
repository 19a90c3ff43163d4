"""What clients notice while ranges split, merge and move, and what many or few ranges cost."""
import os
import subprocess
import time
from statistics import median
from typing import Callable

from harness.cluster import Cluster, Node, cpu_seconds, expect, metrics, wait_for
from harness.load import key_in
from harness.operations import get, id_of, join, order, wait_whole

from ..clients import R, checked, highest_during, milliseconds, pipe
from ..load_tool import LoadTool
from ..loads import SET
from ..processes import status_mib, wait_quiet
from ..results import Figures
from ..run import Run
from ..servers import DEFAULT_RANGES, FOLLOWING, Servers, pids_of

WRITES_OF_TURN = 60_000


def start_writes(run: Run, nodes: list[Node], seconds: float, rate: float = 0) -> list[LoadTool]:
    """Each node gets 16 clients. Without a rate, they write as fast as they can."""
    tools = [LoadTool(node.client, SET.command.split(), 16, seconds, rate=rate / len(nodes)) for node in nodes]
    for tool in tools:
        run.servers.ending.callback(tool.process.kill)
    return tools


def outcome(tools: list[LoadTool]) -> Figures:
    each = [tool.result(None) for tool in tools]
    for error in {one["error"] for one in each if one["errors"]}:
        print("  a client got:", error)
    return {"rps": sum(one["rps"] for one in each), "errors": sum(one["errors"] for one in each), "p99_ms": max(one["p99_ms"] for one in each)}


def reshape(run: Run) -> None:
    """the longest wait of a key's writes during a transfer, a split, a merge and a move, at half of the highest load"""
    settings = {"cluster.balance": False}
    cluster = run.servers.cluster(3, settings)
    highest = outcome(start_writes(run, cluster.nodes, 3))["rps"]
    tools = start_writes(run, cluster.nodes, 5 + 1.3 * run.options.rounds, highest / 2)
    all_nodes = {1, 2, 3, id_of(join(cluster, settings))}
    key = key_in(1000, 1023, "probe")  # It lies in the right half of the first range.
    waits: dict[str, list[Figures]] = {}

    def watch(name: str, action: Callable[[], object]) -> None:
        def with_election() -> None:
            action()
            time.sleep(0.05)
        with cluster.nodes[0].client_connection() as client:
            waits.setdefault(name, []).append(highest_during(with_election, {"longest wait, ms": lambda: milliseconds(checked, client, "SET", key, "x")}))

    def change(request: str, led_by: int = 0) -> None:
        order(cluster, f"/v1/ranges/{cluster.range_of(key_in(0, 10, 'first'))['id']}/{request}")
        wait_for(lambda: not led_by or cluster.range_of(key)["leader"]["node"] == led_by, "the transfer")
    for _ in range(run.options.rounds):
        now = cluster.range_of(key)
        holders = {replica["node"] for replica in now["replicas"]}
        follower = min(holders - {now["leader"]["node"]})
        watch("nothing", lambda: None)
        watch("transfer", lambda: change(f"transfer?to={follower}", follower))
        watch("split", lambda: change("split"))
        watch("merge", lambda: change("merge"))
        watch("move", lambda: change(f"move?from={follower}&to={min(all_nodes - holders)}"))
    expect(all(tool.process.poll() is None for tool in tools), "the load has ended too early")
    for name, rounds in waits.items():
        run.record(name, *rounds)
    run.record("load", {"highest rps": highest, **outcome(tools)})


def steady(run: Run) -> None:
    """elections and decisions of the planner under the highest load"""
    cluster = run.servers.cluster(3, FOLLOWING)
    wait_whole(cluster)
    before = {one["id"]: one["term"] for one in get(cluster, "/v1/ranges")}
    load = outcome(start_writes(run, cluster.nodes, run.options.seconds))
    elections = sum(one["term"] - before.get(one["id"], one["term"]) for one in get(cluster, "/v1/ranges"))
    run.record("highest load", {**load, "elections": elections, "decisions": len(get(cluster, "/v1/balancer/decisions"))})


def join_fourth(run: Run) -> None:
    """a fourth node joins under 30 % of the highest load"""
    cluster = run.servers.cluster()
    first = list(cluster.nodes)
    pipe(first[0].client, (("SET", f"data:{i}", os.urandom(16384)) for i in range(run.options.mib * 64)))
    for node in first:
        wait_quiet([node.pid])
    rate = 0.3 * outcome(start_writes(run, first, 3))["rps"]
    quiet = outcome(start_writes(run, first, 10, rate))
    began, fourth = time.monotonic(), join(cluster)
    during: list[Figures] = []
    while len(during) < 2 or get(cluster, "/v1/jobs"):
        during.append(outcome(start_writes(run, first, 3, rate)))
    held = [node["bytes_held"] for node in get(cluster, "/v1/nodes")]
    moved = metrics(fourth.admin)['cairn_consensus_snapshot_bytes_total{direction="in"}']
    run.record("a fourth node", {"seconds": time.monotonic() - began, "share of all replicas that moves": moved / sum(held),
                                 "fullest node / mean": 4 * max(held) / sum(held), "emptiest node / mean": 4 * min(held) / sum(held),
                                 "p99 meanwhile / before": median(window["p99_ms"] for window in during) / quiet["p99_ms"]})
    run.record("load in windows of 3 s", *during)


def busiest_percent(cluster: Cluster, seconds: float) -> float:
    before = {pid: cpu_seconds(pid) for pid in pids_of(cluster)}
    time.sleep(seconds)
    return 100 * max(cpu_seconds(pid) - used for pid, used in before.items()) / seconds


def idle_ranges(run: Run) -> None:
    """CPU time, memory and restart of three idle nodes with many ranges"""
    small = run.servers.cluster()
    time.sleep(5)  # Heartbeats slow down.
    base = status_mib(small.nodes[1].pid, "VmRSS")
    run.record("16 ranges", {"% of a core": busiest_percent(small, run.options.seconds)})
    run.servers.end_servers()
    cluster = run.servers.cluster(3, {"cluster.ranges": run.options.ranges})
    wait_whole(cluster, 120)
    time.sleep(3 * run.options.seconds)  # Leaderships go to their owners, every range is reported once, and memory goes back to the system.
    figures = {"% of a core": busiest_percent(cluster, run.options.seconds),
               "KiB a replica": (max(status_mib(pid, "VmRSS") for pid in pids_of(cluster)) - base) * 1024 / run.options.ranges}
    cluster.nodes[1].kill()
    run.record(f"{run.options.ranges:,} ranges", {**figures, "restart, ms": milliseconds(lambda: cluster.nodes[1].start().wait_ready(60))})


def start_benchmarks(servers: Servers, cluster: Cluster, clients: int, requests: int, command: str) -> list["subprocess.Popen[str]"]:
    """Each node gets a redis-benchmark with a third of the clients and of the requests."""
    return [servers.process(["redis-benchmark", "-p", port, "-c", (clients + i) // 3, "-n", requests // 3, "-r", SET.keys, "-q", *command.split()],
                            stdout=subprocess.DEVNULL) for i, port in enumerate(cluster.ports())]


def merge_under_msets() -> Figures:
    with Servers() as servers:
        cluster = servers.cluster(3, DEFAULT_RANGES)
        client = servers.ending.enter_context(cluster.nodes[0].client_connection())
        began, longest, first_merge = time.monotonic(), 0.0, 0.0
        start_benchmarks(servers, cluster, 9, 3_000_000, f"MSET a:{R} 1 b:{R} 2")
        while (count := get(cluster, "/v1/keyspaces/default")["ranges"]) > 1:
            passed = time.monotonic() - began
            expect(passed < 60, f"{count} ranges are left after a minute")
            longest = max(longest, milliseconds(checked, client, "MSET", "a:probe", 1, "b:probe", 2))
            first_merge = first_merge or (passed if count < 16 else 0.0)
        return {"seconds to the first merge": first_merge, "seconds to one range": time.monotonic() - began, "longest wait, ms": longest}


def crossing(run: Run) -> None:
    """the time until the default ranges have merged to one under MSETs of two slots, and the longest wait of a client"""
    run.repeat("MSETs", merge_under_msets)


def writes(run: Run) -> None:
    """the CPU time of a SET of 64 clients, after the default ranges have adapted to them for --seconds, vs. 16 fixed ranges"""
    default, fixed = run.servers.cluster(3, DEFAULT_RANGES), run.servers.cluster(3, {"cluster.ranges": 16})
    with Servers() as warming:
        start_benchmarks(warming, default, 64, 300_000_000, SET.command)
        time.sleep(run.options.seconds)

    def cost(cluster: Cluster) -> Figures:
        before = cpu_seconds(*pids_of(cluster))
        expect(all(load.wait() == 0 for load in start_benchmarks(run.servers, cluster, 64, WRITES_OF_TURN, SET.command)), "redis-benchmark has failed")
        return {"cpu_us": 1e6 * (cpu_seconds(*pids_of(cluster)) - before) / WRITES_OF_TURN, "ranges": len(cluster.ranges())}
    run.compare("SET", {"default": lambda: cost(default), "16 fixed ranges": lambda: cost(fixed)})
