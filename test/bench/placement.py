#!/usr/bin/env python3
"""Measures what clients notice when leaders fail and ranges move. All nodes and clients run on this machine.

  kill      gap of writes after kill -9 of a leading node under load; etcd beside it, if it is installed
  pause     the same after SIGSTOP
  cut       the same after all packets from and to the node get lost (needs root)
  reshape   longest wait of a key's writes during a transfer, split, merge and move, at half of the highest load
  steady    changes of leaders in --seconds at the highest load
  join      a fourth node joins --gib of data under 30 % of the highest load
  crossing  time until the default ranges have merged to one under MSETs of two slots, and the longest wait of a client
  writes    processor time of a SET after a minute of them from 64 clients, with default settings and with 16 named ranges
  idle      processor time, memory and restart of three nodes with 10,000 ranges"""
import argparse
import base64
import contextlib
import http.client
import json
import multiprocessing
import os
import signal
import subprocess
import sys
import time
from statistics import median
from typing import Any, Callable, Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "process"))
from cluster import BINARY, Cluster, Node, Workspace, expect, free_base, metrics, wait_for  # noqa: E402
from data_types import processor_seconds, settle, status_mib  # noqa: E402
from load import Load, first_writes, key_in  # noqa: E402
from network import Network, NetworkLoad  # noqa: E402
from operations import get, id_of, join, order, wait_whole  # noqa: E402
from resp import Client, encode  # noqa: E402
from run_failover import check_history  # noqa: E402

LOAD_TOOL = os.path.join(os.path.dirname(BINARY), "cairn-client-load")


@contextlib.contextmanager
def cairn(settings: dict[str, Any] | None = None, limit: float = 30) -> Iterator[Cluster]:
    workspace = Workspace("bench")
    cluster = Cluster(workspace.path, settings=settings)
    try:
        yield cluster.start(limit)
    finally:
        cluster.kill()
        workspace.remove()


def write_load(nodes: list[Node], seconds: float, rate: float = 0) -> list["subprocess.Popen[str]"]:
    return [subprocess.Popen([LOAD_TOOL, "--port=%d" % node.client, "--clients=16", "--seconds=%g" % seconds,
                              "--rate=%g" % (rate / len(nodes)), "SET", "key:__rand_int__", "x" * 64], stdout=subprocess.PIPE, text=True)
            for node in nodes]


def results(loads: list["subprocess.Popen[str]"]) -> dict[str, float]:
    each = [json.loads(load.communicate()[0].splitlines()[-1]) for load in loads]
    for error in {r["error"] for r in each if r["errors"]}:
        print("a client got:", error)
    return {"rps": sum(r["rps"] for r in each), "errors": sum(r["errors"] for r in each), "p99_ms": max(r["p99_ms"] for r in each)}


def gaps_text(name: str, gaps: list[float]) -> str:
    return "%s: median %.1f ms, worst %.1f ms, %d rounds" % (name, 1000 * median(gaps), 1000 * max(gaps), len(gaps))


def lose_leaders(rounds: int, how: signal.Signals) -> None:
    with cairn() as cluster:
        load, gaps = Load(cluster.ports()), []
        load.start()
        for number in range(rounds):
            victim = cluster.nodes[number % 3]
            time.sleep(1)  # a node votes for nobody in the first 400 ms of its life
            cluster.wait_caught_up()
            led = wait_for(lambda: cluster.ranges_led_by(victim), "leaderships on the node")
            keys = [key_in(r["slots"][0], r["slots"][1], "gap") for r in led]
            began = time.monotonic()
            os.kill(victim.pid, how)
            load.down.add(victim.client)
            times, missing = first_writes([node.client for node in cluster.nodes if node is not victim], keys, 20, began, 0.05)
            expect(not missing, "no write to %s" % missing)
            gaps.append(max(times.values()))
            if how == signal.SIGKILL:
                victim.kill()
                victim.start()
            else:
                time.sleep(1)  # a shorter pause would teach the others to wait longer
                os.kill(victim.pid, signal.SIGCONT)
            cluster.wait_ready()
            load.down.discard(victim.client)
        check_history(load, cluster)
        load.stop()
        print(gaps_text("cairn, " + how.name, gaps), flush=True)


def ask_etcd(port: int, path: str, body: dict[str, str], timeout: float) -> Any:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=timeout)
    with contextlib.closing(connection):
        connection.request("POST", "/v3/" + path, json.dumps(body))
        answer = json.loads(connection.getresponse().read())
    if "header" not in answer:
        raise ValueError(answer)
    return answer


def lose_etcd_leaders(rounds: int) -> None:
    workspace, base, gaps = Workspace("etcd"), free_base(3), []
    row = {"key": base64.b64encode(b"key").decode(), "value": ""}

    def start(i: int) -> "subprocess.Popen[bytes]":
        client, peer = ("http://127.0.0.1:%d" % (base + offset + i) for offset in (0, 1000))
        return subprocess.Popen(["etcd", "--name", "n%d" % i, "--data-dir", workspace.sub("n%d" % i), "--listen-client-urls", client,
                                 "--advertise-client-urls", client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                                 "--initial-cluster", ",".join("n%d=http://127.0.0.1:%d" % (k, base + 1000 + k) for k in range(3))],
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def leads(i: int) -> bool:
        wait_for(lambda: ask_etcd(base + i, "kv/put", row, 2), "etcd", 30)
        status = ask_etcd(base + i, "maintenance/status", {}, 2)
        return bool(status["leader"] == status["header"]["member_id"])
    members = [start(i) for i in range(3)]
    try:
        for _ in range(rounds):
            victim = wait_for(lambda: [i for i in range(3) if leads(i)], "a leader")[0]
            began = time.monotonic()
            members[victim].kill()
            wait_for(lambda: ask_etcd(base + (victim + 1) % 3, "kv/put", row, 0.05), "a write")
            gaps.append(time.monotonic() - began)
            members[victim].wait()
            members[victim] = start(victim)
    finally:
        for member in members:
            member.kill()
    print(gaps_text("etcd with its defaults, without load, SIGKILL", gaps))


def kill(options: argparse.Namespace) -> None:
    lose_leaders(options.rounds or 50, signal.SIGKILL)
    with contextlib.suppress(FileNotFoundError):
        lose_etcd_leaders(10)


def pause(options: argparse.Namespace) -> None:
    lose_leaders(options.rounds or 30, signal.SIGSTOP)


def cut(options: argparse.Namespace) -> None:
    workspace, gaps = Workspace("cut"), []
    network = Network(workspace.path)
    try:
        load = NetworkLoad(network.start())
        load.start()
        for number in range(options.rounds or 30):
            victim = network.nodes[number % 3]
            others = [node for node in network.nodes if node is not victim]
            with victim.inside():
                query = "/v1/ranges?keyspace=default&leader=%d" % id_of(victim)
            wait_whole(network)
            time.sleep(1)  # leaderships go back to their owners
            keys = [key_in(r["slots"][0], r["slots"][1], "gap") for r in wait_for(lambda: get(network, query), "leaderships")]
            began = time.monotonic()
            for other in others:
                network.cut(victim, other)
                network.cut(other, victim)
            with others[0].inside():
                times, missing = first_writes([others[0].client], keys, 20, began, 0.05)
            expect(not missing, "no write to %s" % missing)
            gaps.append(max(times.values()))
            time.sleep(1)  # a shorter cut would teach the others to wait longer
            network.heal()
            victim.wait_ready()
        check_history(load, network)
        load.stop()
        print(gaps_text("cairn, cut", gaps))
    finally:
        for node in network.nodes:
            node.kill()
        workspace.remove()


def longest_wait(port: int, key: str, action: Callable[[], None]) -> float:
    """The writer is a process: as a thread it would also wait for the interpreter, which the action keeps busy."""
    writing, over = multiprocessing.Event(), multiprocessing.Event()
    ours, theirs = multiprocessing.Pipe()

    def write() -> None:
        longest = 0.0
        with Client(port) as client:
            client("SET", key, "x")
            writing.set()
            while not over.is_set():
                began = time.monotonic()
                good = client("SET", key, "x") == b"OK"
                longest = max(longest, time.monotonic() - began if good else float("inf"))
        theirs.send(longest)
    writer = multiprocessing.Process(target=write)
    writer.start()
    try:
        expect(writing.wait(10), "a first write")
        action()
        time.sleep(0.05)  # for the election that may follow
    finally:
        over.set()
        writer.join()
    expect(writer.exitcode == 0, "the writer has failed")
    return float(ours.recv())


def reshape(options: argparse.Namespace) -> None:
    rounds, settings = options.rounds or 50, {"cluster.balance": False}
    with cairn(settings) as cluster:
        highest = results(write_load(cluster.nodes, 3))["rps"]
        loads = write_load(cluster.nodes, 5 + 1.3 * rounds, highest / 2)
        spare = {id_of(join(cluster, settings)), 1, 2, 3}
        key = key_in(1000, 1023, "probe")  # in the right half of the first range
        gaps: dict[str, list[float]] = {"nothing": [], "transfer": [], "split": [], "merge": [], "move": []}

        def measure(kind: str, query: str = "", led_by: int = 0) -> None:
            def act() -> None:
                order(cluster, "/v1/ranges/%d/%s%s" % (cluster.range_of(key_in(0, 10, "first"))["id"], kind, query))
                wait_for(lambda: not led_by or cluster.range_of(key)["leader"]["node"] == led_by, "the transfer")
            gaps[kind].append(longest_wait(cluster.nodes[0].client, key, act))
        for _ in range(rounds):
            now = cluster.range_of(key)
            holders, leader = {replica["node"] for replica in now["replicas"]}, now["leader"]["node"]
            follower = min(holders - {leader})
            gaps["nothing"].append(longest_wait(cluster.nodes[0].client, key, lambda: None))
            measure("transfer", "?to=%d" % follower, follower)
            measure("split")
            measure("merge")
            measure("move", "?from=%d&to=%d" % (follower, min(spare - holders)))
        expect(all(load.poll() is None for load in loads), "the load has ended too early")
        for kind, waits in gaps.items():
            print(gaps_text(kind, waits))
        print("highest load %.0f writes/s; beside it: %s" % (highest, results(loads)))


def steady(options: argparse.Namespace) -> None:
    with cairn() as cluster:
        wait_whole(cluster)
        before = {r["id"]: r["term"] for r in get(cluster, "/v1/ranges")}
        done = results(write_load(cluster.nodes, options.seconds))
        changes = sum(r["term"] - before.get(r["id"], r["term"]) for r in get(cluster, "/v1/ranges"))
        print("%g s: %s, %d elections, %d decisions" % (options.seconds, done, changes, len(get(cluster, "/v1/balancer/decisions"))))


def join_fourth(options: argparse.Namespace) -> None:
    with cairn() as cluster:
        with subprocess.Popen(["redis-cli", "-p", str(cluster.nodes[0].client), "--pipe"], stdin=subprocess.PIPE,
                              stdout=subprocess.DEVNULL) as filler:
            for i in range(int(options.gib * 2 ** 30) // 16384):
                assert filler.stdin is not None
                filler.stdin.write(encode("SET", "data:%d" % i, os.urandom(16384)))
        for node in cluster.nodes:
            settle(node)
        rate = 0.3 * results(write_load(cluster.nodes, 3))["rps"]
        quiet = results(write_load(cluster.nodes, 10, rate))
        first, began = list(cluster.nodes), time.monotonic()
        during: list[dict[str, float]] = []
        fourth = join(cluster)
        while len(during) < 2 or get(cluster, "/v1/jobs"):
            during.append(results(write_load(first, 3, rate)))
        held = [node["bytes_held"] for node in get(cluster, "/v1/nodes")]
        moved = metrics(fourth.admin)['cairn_consensus_snapshot_bytes_total{direction="in"}'] / sum(held)
        p99 = median(part["p99_ms"] for part in during)
        print("%.0f s at %.0f writes/s: %.2f of all copies moved, most over mean %.2f, least %.2f, p99 %.2f ms (worst 3 s: %.2f), quiet %.2f, "
              "%d errors" % (time.monotonic() - began, rate, moved, 4 * max(held) / sum(held), 4 * min(held) / sum(held), p99,
                             max(part["p99_ms"] for part in during), quiet["p99_ms"], sum(part["errors"] for part in during)))


def idle_percent(nodes: list[Node]) -> float:
    """Of the busiest one."""
    before = [processor_seconds(node.pid) for node in nodes]
    time.sleep(20)
    return float(max(5 * (processor_seconds(node.pid) - used) for node, used in zip(nodes, before)))


def idle(_options: argparse.Namespace) -> None:
    with cairn() as small:
        time.sleep(5)  # until heartbeats slow down
        base = status_mib(small.nodes[1].pid, "VmRSS")
        print("idle with 16 ranges: %.2f %% of a core" % idle_percent(small.nodes))
    with cairn({"cluster.ranges": 10_000}, 180) as cluster:
        wait_whole(cluster, 120)
        node = cluster.nodes[1]
        time.sleep(60)  # leaderships go to their owners, every range is reported once, and memory goes back to the system
        print("idle with 10,000: %.2f %% of a core, %.1f KiB a replica" %
              (idle_percent(cluster.nodes), (max(status_mib(n.pid, "VmRSS") for n in cluster.nodes) - base) * 1024 / 10_000), flush=True)
        node.kill()
        began = time.monotonic()
        node.start().wait_ready(60)
        print("restart to ready: %.1f s" % (time.monotonic() - began))


@contextlib.contextmanager
def redis_benchmarks(cluster: Cluster, clients: int, requests: int, *command: str) -> Iterator[list["subprocess.Popen[bytes]"]]:
    """Each node gets a third of the clients and of the requests."""
    loads = [subprocess.Popen(["redis-benchmark", "-p", str(node.client), "-c", str((clients + i) // 3), "-n", str(requests // 3),
                               "-r", "100000", "-q", *command], stdout=subprocess.DEVNULL) for i, node in enumerate(cluster.nodes)]
    try:
        yield loads
    finally:
        for load in loads:
            load.kill()
            load.wait()


def crossing(options: argparse.Namespace) -> None:
    for _ in range(options.rounds or 3):
        with cairn({"cluster.ranges": None}) as cluster, cluster.nodes[0].client_connection() as client:
            began, longest, first_merge = time.monotonic(), 0.0, 0.0
            with redis_benchmarks(cluster, 9, 3_000_000, "MSET", "a:__rand_int__", "1", "b:__rand_int__", "2"):
                while (count := get(cluster, "/v1/keyspaces/default")["ranges"]) > 1:
                    sent = time.monotonic()
                    expect(client("MSET", "a:probe", 1, "b:probe", 2) == b"OK" and sent < began + 60, "an error, or no merge")
                    longest = max(longest, time.monotonic() - sent)
                    first_merge = first_merge or (sent - began if count < 16 else 0.0)
            print("first merge after %.1f s, one range after %.1f s, longest wait %.0f ms" %
                  (first_merge, time.monotonic() - began, 1000 * longest), flush=True)


def writes(options: argparse.Namespace) -> None:
    command, requests = ("SET", "key:__rand_int__", "x" * 64), 60_000
    with cairn({"cluster.ranges": None}) as default, cairn({"cluster.ranges": 16}) as named:
        with redis_benchmarks(default, 64, 300_000_000, *command):
            time.sleep(60)
        costs: dict[Cluster, list[float]] = {default: [], named: []}
        for cluster in [default, named] * (options.rounds or 3):
            before = sum(processor_seconds(node.pid) for node in cluster.nodes)
            with redis_benchmarks(cluster, 64, requests, *command) as loads:
                expect(all(load.wait() == 0 for load in loads), "redis-benchmark has failed")
            costs[cluster].append((sum(processor_seconds(node.pid) for node in cluster.nodes) - before) / requests)
        for cluster, each in costs.items():
            print("%d ranges: %.0f us a SET" % (len(cluster.ranges()), 1e6 * median(each)))
        print("ratio: %.2f" % (median(costs[default]) / median(costs[named])))


def main() -> None:
    sections = {"kill": kill, "pause": pause, "cut": cut, "reshape": reshape, "steady": steady, "join": join_fourth,
                "crossing": crossing, "writes": writes, "idle": idle}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("section", choices=sections)
    parser.add_argument("--rounds", type=int, default=0)
    parser.add_argument("--seconds", type=float, default=600)
    parser.add_argument("--gib", type=float, default=4)
    options = parser.parse_args()
    sections[options.section](options)


if __name__ == "__main__":
    main()
