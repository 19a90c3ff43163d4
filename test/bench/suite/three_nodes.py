"""Three nodes beside an older build, beside etcd, and what forwarding costs."""
import dataclasses
import functools

from data_types import R
from servers import EtcdTarget, RedisTarget, Servers

from . import loads
from .one_node import Targets, compare
from .results import BEFORE, CAIRN, ETCD, REDIS_BENCHMARK, Cell, cell_name, knowing_leaders
from .run import Run
from .turns import CLIENTS, PATIENCE, Side, loaded

MANY, ALONE = "SET of 64 clients", "SET of one client"
FORWARDED = "forwarded GET"
SHALLOW, DEEP = 16, 2000
CLUSTER_CLIENTS_LENGTH = 8  # redis-benchmark --cluster notices its end only every quarter of a second


def at_depth(side: str, pipeline: int) -> str:
    return f"{side} at pipeline {pipeline}"


def cluster(run: Run) -> None:
    """three nodes with all clients on one of them, beside the older build"""
    with Servers() as servers:
        targets = {side: servers.cairn(3, binary=program)[0] for side, program in run.programs.of(CAIRN, BEFORE).items()}
        for target in targets.values():
            loads.strings(target.port)
        run.turns.seconds *= 2
        for load in (loads.SET, loads.GET):
            compare(run, lambda: targets, dataclasses.replace(load, pipelines=(16,)))


def putting(name: str, target: RedisTarget | EtcdTarget, clients: int, length: float) -> Side:
    return Side(name, target.pids, lambda requests, _: target.run("set", requests, clients, 1, PATIENCE), length=length)


def etcd(run: Run) -> None:
    """three nodes and the older build beside three of etcd"""
    if ETCD not in run.programs.paths:
        return
    with Servers() as servers:
        ours = {side: servers.cairn(3, binary=program) for side, program in run.programs.of(CAIRN, BEFORE).items()}
        plain: dict[str, RedisTarget | EtcdTarget] = {ETCD: servers.etcd(run.programs.paths[ETCD])}
        plain.update({side: targets[0] for side, targets in ours.items()})
        many = [putting(side, target, 64, 3) for side, target in plain.items()]
        many += [putting(knowing_leaders(side), targets[1], 64, CLUSTER_CLIENTS_LENGTH) for side, targets in ours.items()]
        run.cell(cell_name(MANY, 1), lambda: run.turns.take(many, 64, alike=False))
        alone = [putting(side, target, 1, 1) for side, target in plain.items()]
        run.cell(cell_name(ALONE, 1), lambda: run.turns.take(alone, 100, alike=False))


def follower(servers: Servers, program: str) -> RedisTarget:
    """A node that forwards all keys with the tag {one}."""
    servers.cairn(3, {"cluster.balance": False}, program)
    nodes = servers.clusters[-1][0]
    leader = nodes.leader_of("{one}")
    loads.strings(leader.client, "{one}")
    door_first = sorted(nodes.nodes, key=lambda node: node is leader)
    return RedisTarget("follower", door_first[0].client, [node.pid for node in door_first])


def forwarded_gets(run: Run, servers: Servers) -> Cell:
    targets: Targets = {side: follower(servers, program) for side, program in run.programs.of(CAIRN, BEFORE).items()}
    load = loads.Load("GET", f"GET {{one}}key:{R}")
    sides = [dataclasses.replace(loaded(at_depth(side, pipeline), target, load, pipeline, REDIS_BENCHMARK), length=2)
             for side, target in targets.items() for pipeline in (SHALLOW, DEEP)]
    return run.turns.take(sides, CLIENTS * DEEP, alike=False)


def forwarding(run: Run) -> None:
    """the processor time of a forwarded GET, at pipeline 2,000 beside 16"""
    with Servers() as servers:
        run.cell(FORWARDED, functools.partial(forwarded_gets, run, servers))
