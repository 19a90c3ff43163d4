"""Three nodes alone, beside etcd, and what forwarding costs."""
import dataclasses
import functools
import time

from .. import loads
from ..clients import CLIENTS, R
from ..results import BEFORE, CAIRN, CLIENT_LOAD, ETCD, PACKAGE, REDIS_BENCHMARK, Cell, cell_name, knowing_leaders
from ..run import Run
from ..servers import DEFAULT_RANGES, FOLLOWING, EtcdTarget, RedisTarget, Servers, follower_of, target_of
from ..turns import PATIENCE, Side, loaded
from .one_node import Targets, compare

MANY, ALONE = "SET of 64 clients", "SET of one client"
FORWARDED = "forwarded GET"
SHALLOW, DEEP = 16, 2000
ADAPTING_SECONDS = 60
CLUSTER_CLIENTS_LENGTH = 8  # redis-benchmark --cluster notices its end only every quarter of a second


def at_depth(side: str, pipeline: int) -> str:
    return f"{side} at pipeline {pipeline}"


def cluster(run: Run) -> None:
    """three nodes with all clients on one of them, also vs. --before"""
    targets = {side: run.servers.cairn(3, binary=program)[0] for side, program in run.programs.of(CAIRN, BEFORE).items()}
    for target in targets.values():
        loads.strings(target.port)
    run.turns.seconds *= 2
    for load in (loads.SET, loads.GET):
        compare(run, lambda: targets, dataclasses.replace(load, pipelines=(16,)))


def quorum_reads(run: Run) -> None:
    """GET on three nodes with the default quorum reads, compared with cluster.lease_reads: true"""
    targets = {side: run.servers.cairn(3, {"cluster.lease_reads": leases})[0] for side, leases in (("quorum reads", "false"), ("lease reads", "true"))}
    for target in targets.values():
        loads.strings(target.port)
    for clients, pipeline in ((1, 1), (CLIENTS, 1), (CLIENTS, 16)):
        sides = [loaded(side, target, loads.GET, pipeline, CLIENT_LOAD, clients) for side, target in targets.items()]
        run.cell(f"GET, {clients} clients, pipeline {pipeline}", functools.partial(run.turns.take, sides, clients * pipeline))


def putting(name: str, target: RedisTarget | EtcdTarget, clients: int, length: float) -> Side:
    return Side(name, target.pids, lambda requests, _: target.run("set", requests, clients, 1, PATIENCE), length=length)


def adapted(run: Run, program: str) -> RedisTarget:
    """A cluster with all defaults, whose ranges and leaders have had a minute to adapt to the writes of 64 clients on one node."""
    target = run.servers.cairn(3, {**DEFAULT_RANGES, **FOLLOWING}, program)[0]
    end = time.monotonic() + ADAPTING_SECONDS
    while time.monotonic() < end:
        run.seconds_left()
        target.run("set", 50_000, 64, 1, PATIENCE)
    return target


def etcd(run: Run) -> None:
    """three nodes vs. three of etcd, after a minute of the same load"""
    if ETCD not in run.programs.paths:
        return
    programs = run.programs.of(PACKAGE, CAIRN, BEFORE)
    ours = {side: (adapted(run, program), run.servers.cairn(3, FOLLOWING, program)[1]) for side, program in programs.items()}
    plain: dict[str, RedisTarget | EtcdTarget] = {ETCD: EtcdTarget(run.programs.paths[ETCD], run.servers.etcd())}
    plain.update({side: targets[0] for side, targets in ours.items()})
    many = [putting(side, target, 64, 3) for side, target in plain.items()]
    many += [putting(knowing_leaders(side), targets[1], 64, CLUSTER_CLIENTS_LENGTH) for side, targets in ours.items()]
    run.cell(cell_name(MANY, 1), lambda: run.turns.take(many, 64, alike=False))
    alone = [putting(side, target, 1, 1) for side, target in plain.items()]
    run.cell(cell_name(ALONE, 1), lambda: run.turns.take(alone, 100, alike=False))


def follower(servers: Servers, program: str) -> RedisTarget:
    """A node that forwards all keys with the tag {one}."""
    nodes = servers.cluster(3, {"cluster.balance": False}, program)
    loads.strings(nodes.leader_of("{one}").client, "{one}")
    return target_of(nodes, follower_of(nodes, "{one}"))


def forwarded_gets(run: Run) -> Cell:
    targets: Targets = {side: follower(run.servers, program) for side, program in run.programs.of(CAIRN, BEFORE).items()}
    load = loads.Load("GET", f"GET {{one}}key:{R}")
    sides = [dataclasses.replace(loaded(at_depth(side, pipeline), target, load, pipeline, REDIS_BENCHMARK), length=2)
             for side, target in targets.items() for pipeline in (SHALLOW, DEEP)]
    return run.turns.take(sides, CLIENTS * DEEP, alike=False)


def forwarding(run: Run) -> None:
    """the CPU time of a forwarded GET, at pipeline 2,000 vs. 16"""
    run.cell(FORWARDED, lambda: forwarded_gets(run))
