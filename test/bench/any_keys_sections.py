"""Sections of server_bench.py about what keys of several ranges cost, and about what single keys pay for that."""
import os
import statistics
import sys
from typing import Any

from connection_sections import KEYS, VALUE, LoadTarget

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "process"))
from cluster import expect  # noqa: E402

# Two keys drawn by chance lie in two ranges, but for one pair in as many as there are ranges.
APART = ["a:__rand_int__", "b:__rand_int__"]
TAGGED = ["{__same_int__}a", "{__same_int__}b"]
MONEY = """redis.call('SET', KEYS[1], (redis.call('GET', KEYS[1]) or 0) - ARGV[1])
redis.call('SET', KEYS[2], (redis.call('GET', KEYS[2]) or 0) + ARGV[1])"""
# What Sidekiq sends for each job.
HOT = ["MULTI", ";", "SADD", "queues", "default", ";", "LPUSH", "queue:default", VALUE, ";", "EXEC"]
SINGLES = {"SET": ["SET", "{one}key:__rand_int__", VALUE], "GET": ["GET", "{one}key:__rand_int__"],
           "INCR": ["INCR", "{one}counter:__rand_int__"]}


class Side:
    """One side of a ratio: a server with the command that it gets."""

    def __init__(self, bench: Any, name: str, server: Any, command: list[str]) -> None:
        self.name, self.pids = name, server.pids
        self.load, self.test = LoadTarget(server), bench.custom_test(name, command)

    def run(self, _test: str, requests: int, clients: int, pipeline: int, limit: float) -> Any:
        return self.load.run(self.test, requests, clients, pipeline, limit)


def ratio(bench: Any, what: str, sides: list[Side], clients: int, figure: str = "rps", pipeline: int = 1) -> float:
    medians = bench.cell("any-keys", sides, what, clients, pipeline)
    return float(medians[sides[0].name][figure] / medians[sides[1].name][figure])


def writes(bench: Any) -> None:
    server, _ = bench.cairn(3)
    cluster = bench.clusters[-1][0]
    msets = [Side(bench, name, server, ["MSET", keys[0], VALUE, keys[1], VALUE]) for name, keys in (("apart", APART), ("tagged", TAGGED))]
    bench.at_most("MSET over two ranges / with a tag, p50 of one client", ratio(bench, "MSET", msets, 1, "p50_ms"), 2.8)
    bench.at_least("MSET over two ranges / with a tag, 50 clients", ratio(bench, "MSET", msets, 50), 0.3)
    scripts = [Side(bench, name, server, ["EVAL", MONEY, "2", *("money:" + key for key in keys), "5"])
               for name, keys in (("apart", APART), ("tagged", TAGGED))]
    bench.at_least("script that moves money / with a tag, 50 clients", ratio(bench, "money", scripts, 50), 0.15)
    whole, _ = bench.cairn(3, {"cluster.sharding": "whole"})
    # On both sides the clients are at the leader of the list.
    server.port, whole.port = (one.leader_of("queue:default").client for one in (cluster, bench.clusters[-1][0]))
    hot = [Side(bench, "apart", server, HOT), Side(bench, "whole", whole, HOT)]
    bench.at_least("EXEC on two hot keys / in whole, 50 clients", ratio(bench, "hot EXEC", hot, 50), 0.2)
    expect(cluster.range_of("queues")["id"] != cluster.range_of("queue:default")["id"], "the hot keys lie in one range")


def reads(bench: Any, nodes: int, bar: float) -> None:
    sides = []
    for name, settings in (("atomic", {}), ("parts", {"cluster.cross_range": "parts"})):
        server, _ = bench.cairn(nodes, settings)
        server.run("set", 3 * KEYS, 50, 16, min(120, bench.time_left()))
        sides.append(Side(bench, name, server, ["MGET"] + ["key:__rand_int__"] * 10))
    bench.at_least("atomic MGET of 10 / in parts, %d nodes" % nodes, ratio(bench, "MGET", sides, 50), bar)


def any_keys(bench: Any) -> None:
    writes(bench)
    for nodes, bar in ((1, 0.95), (3, 0.5)):
        bench.end_servers()
        reads(bench, nodes, bar)


def forwarded(bench: Any) -> None:
    """Two starts of one binary differ, so it measures twice, with new nodes and the other build first."""
    expect(bench.a.before, "give the older cairnd with --before BINARY")
    builds = [("now", None), ("before", os.path.abspath(bench.a.before))]
    found: dict[tuple[str, str, int], list[float]] = {}
    for order in (builds, builds[::-1]):
        servers = {name: (bench.cairn(3, {"cluster.balance": False}, binary)[0], bench.clusters[-1][0]) for name, binary in order}
        for door in ("at the leader", "forwarded"):
            for server, cluster in servers.values():
                leader = cluster.leader_of("{one}")
                server.port = next(node.client for node in cluster.nodes if (node is leader) == (door == "at the leader"))
            for test, command in SINGLES.items():
                for pipeline in (1, 16):
                    sides = [Side(bench, name, servers[name][0], command) for name, _ in builds]
                    found.setdefault((test, door, pipeline), []).append(ratio(bench, "%s %s" % (test, door), sides, 50, pipeline=pipeline))
        bench.end_servers()
    for (test, door, pipeline), ratios in found.items():
        bench.at_least("%s %s, pipeline %d / before" % (test, door, pipeline), statistics.geometric_mean(ratios),
                       0.93 if door == "forwarded" else 0.97)


SECTIONS = {"any-keys": any_keys, "forwarded": forwarded}
