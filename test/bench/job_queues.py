#!/usr/bin/env python3
"""What a small application pays for the default cluster of three nodes.

    job_queues.py rates [--seconds 4] [--rounds 3]    jobs a second of BullMQ and RQ after their first 15 s, beside `whole` and Redis
    job_queues.py writes [--seconds 4] [--rounds 3]   processor time of a SET of 64 clients after 60 s, beside 16 fixed ranges
    job_queues.py faults [--seconds 45]               both queues work while their keyspace merges, splits by size, and nodes die

The sides take turns, and the ratios are medians. Each round connects to another node, so the leader is not always the door."""
import argparse
import json
import os
import statistics
import subprocess
import time
from typing import Any

from servers import RedisTarget, Servers
from cluster import expect, wait_for
from operations import get
from run_libraries import MODULES, PROGRAMS, install_modules

QUEUES = {"BullMQ": ["node", "bullmq_load.js"], "RQ": ["/usr/bin/python3", "-B", "rq_load.py"]}
WARM_QUEUE_S, WARM_WRITES_S = 15, 60


def start_queue(name: str, port: int, seconds: float) -> "subprocess.Popen[str]":
    environment = {**os.environ, "NODE_PATH": os.path.join(MODULES, "node_modules"), "PORT": str(port)}
    return subprocess.Popen([*QUEUES[name], "q%d" % time.monotonic_ns(), str(seconds)], cwd=PROGRAMS, env=environment, text=True,
                            stdout=subprocess.PIPE)


def outcome(queue: "subprocess.Popen[str]") -> dict[str, int]:
    text = queue.communicate()[0]
    expect(queue.returncode == 0, "the queue ends with %d" % queue.returncode)
    counts: dict[str, int] = json.loads(text.splitlines()[-1])
    return counts


def range_count(cluster: Any) -> int:
    return len(get(cluster, "/v1/ranges?keyspace=default"))


def median_ratio(one: list[float], other: list[float]) -> float:
    return statistics.median(a / b for a, b in zip(one, other))


def door(cluster: Any, turn: int) -> int:
    """Turn 0 is the leader of the first range."""
    port: int = cluster.nodes[(cluster.nodes.index(cluster.leader_of("b")) + turn) % 3].client
    return port


def rates(seconds: float, rounds: int) -> None:
    for name in QUEUES:
        with Servers() as servers:
            servers.cairn(3, {"cluster.ranges": None})
            servers.cairn(3, {"cluster.ranges": None, "cluster.sharding": "whole"})
            redis = servers.redis_server("redis", "--appendonly", "yes", "--appendfsync", "always")
            default, whole = (cluster for cluster, _ in servers.clusters)
            outcome(start_queue(name, default.nodes[0].client, WARM_QUEUE_S))
            ranges = range_count(default)
            turns = [[outcome(start_queue(name, port, seconds))["jobs"] / seconds for port in (door(default, turn), door(whole, turn), redis.port)]
                     for turn in range(rounds)]
            ours, of_whole, of_redis = (list(side) for side in zip(*turns))
            print("%s: %d ranges after %d s; %.0f jobs a second, whole %.0f, Redis %.0f; beside whole %.2f, beside Redis %.2f"
                  % (name, ranges, WARM_QUEUE_S, *map(statistics.median, (ours, of_whole, of_redis)), median_ratio(ours, of_whole),
                     median_ratio(ours, of_redis)), flush=True)


def processor_seconds(pids: list[int]) -> float:
    ticks = 0
    for pid in pids:
        with open("/proc/%d/stat" % pid) as stat:
            ticks += sum(map(int, stat.read().rsplit(")", 1)[1].split()[11:13]))
    return ticks / os.sysconf("SC_CLK_TCK")


def set_cost_us(target: RedisTarget, seconds: float) -> float:
    requests, sent, began, end = 20_000, 0, processor_seconds(target.pids), time.monotonic() + seconds
    while time.monotonic() < end:
        target.run("set", requests, 64, 1, 120)
        sent += requests
    return 1e6 * (processor_seconds(target.pids) - began) / sent


def writes(seconds: float, rounds: int) -> None:
    with Servers() as servers:
        default, fixed = servers.cairn(3, {"cluster.ranges": None})[0], servers.cairn(3, {"cluster.ranges": 16})[0]
        set_cost_us(default, WARM_WRITES_S)
        ours, of_fixed = (list(side) for side in zip(*([set_cost_us(side, seconds) for side in (default, fixed)] for _ in range(rounds))))
        print("SET: %d ranges after %d s; %.0f us, with 16 ranges %.0f us: %.2f"
              % (range_count(servers.clusters[0][0]), WARM_WRITES_S, statistics.median(ours), statistics.median(of_fixed),
                 median_ratio(ours, of_fixed)))


def faults(seconds: float, _rounds: int) -> None:
    with Servers() as servers:
        target = servers.cairn(3, {"cluster.ranges": None, "cluster.split_bytes": "2MiB"})[0]
        cluster = servers.clusters[0][0]
        queues = {name: start_queue(name, target.port, seconds) for name in QUEUES}

        def kill(number: int) -> None:
            cluster.nodes[number].kill()
            wait_for(lambda: all(one["leader"] for one in cluster.ranges(cluster.nodes[0])), "new leaders", 30)
            cluster.nodes[number].start()
            cluster.wait_ready().wait_caught_up()

        wait_for(lambda: range_count(cluster) < 16, "the first merge", seconds)
        kill(1)
        wait_for(lambda: range_count(cluster) == 1, "one range", seconds)
        kill(2)
        with cluster.nodes[0].client_connection(60) as client:
            for number in range(400):
                client("SET", "filling:%d" % number, os.urandom(50_000))
        wait_for(lambda: range_count(cluster) > 1, "a split by size", seconds)
        kill(1)
        expect(all(queue.poll() is None for queue in queues.values()), "the queues have ended before the faults: give more --seconds")
        for name, queue in queues.items():
            counts = outcome(queue)
            print("%s: %s" % (name, counts))
            expect(counts["errors"] + counts["lost"] + counts["twice"] == 0, "%s has suffered" % name)


def main() -> None:
    parts = {"rates": rates, "writes": writes, "faults": faults}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("part", choices=parts)
    parser.add_argument("--seconds", type=float)
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    install_modules()
    parts[arguments.part](arguments.seconds or (45 if arguments.part == "faults" else 4), arguments.rounds)


if __name__ == "__main__":
    main()
