"""What BullMQ and RQ pay for the default cluster of three nodes. Their load programs are in test/process/applications/libraries."""
import itertools
import json
import os
import signal
import subprocess
import time
from typing import Callable

from harness.cluster import Cluster, cpu_seconds, expect, metrics, wait_for
from harness.job_queues import MODULES, PROGRAMS, install_modules

from ..clients import checked
from ..results import BEFORE, CAIRN, Cell, Figures
from ..run import Run
from ..servers import DEFAULT_RANGES, DURABLE, FOLLOWING, follower_of, pids_of

QUEUES = {"BullMQ": ["node", "bullmq_load.js", "10"], "BullMQ with single adds": ["node", "bullmq_load.js", "1"],
          "RQ": ["/usr/bin/python3", "-B", "rq_load.py"]}
WARM_SECONDS = 15


def start_queue(run: Run, name: str, port: int, seconds: float, *more_ports: int) -> "subprocess.Popen[str]":
    """Only BullMQ takes more ports."""
    environment = {**os.environ, "NODE_PATH": os.path.join(MODULES, "node_modules"), "PORT": ",".join(map(str, (port, *more_ports)))}
    queue = run.servers.process([*QUEUES[name], f"q{time.monotonic_ns()}", seconds], cwd=PROGRAMS, env=environment, stdout=subprocess.PIPE,
                                start_new_session=True)

    @run.servers.ending.callback
    def end_with_its_workers() -> None:
        if queue.poll() is None:
            os.killpg(queue.pid, signal.SIGKILL)
    return queue


def outcome(queue: "subprocess.Popen[str]") -> Figures:
    text = queue.communicate()[0]
    expect(queue.returncode == 0, f"the queue ends with {queue.returncode}")
    return json.loads(text.splitlines()[-1])


def leader_first(cluster: Cluster) -> list[int]:
    leader = cluster.leader_of("b")  # Any key will do once the ranges have merged.
    return [node.client for node in sorted(cluster.nodes, key=lambda node: node is not leader)]


def rates_of(run: Run, name: str) -> Cell:
    def side(ports: list[int]) -> Callable[[], Figures]:
        """Each round connects to another node, so that the clients are not always at the leader."""
        entries, seconds = itertools.cycle(ports), run.options.seconds
        return lambda: {"jobs a second": outcome(start_queue(run, name, next(entries), seconds))["jobs"] / seconds}
    run.servers.end_servers()
    default, whole = run.servers.cluster(3, DEFAULT_RANGES), run.servers.cluster(3, {**DEFAULT_RANGES, "cluster.sharding": "whole"})
    following = run.servers.cluster(3, {**DEFAULT_RANGES, **FOLLOWING})
    for queue in [start_queue(run, name, cluster.ports()[0], WARM_SECONDS) for cluster in (default, following)]:
        outcome(queue)
    print(f"  {name} has {len(default.ranges())} ranges after {WARM_SECONDS} s", flush=True)
    redis = side([run.servers.redis(*DURABLE).port])
    run.compare(f"{name}, clients stay on one node", {"default": side(following.ports()[:1]), "Redis": redis})
    return run.turns.alternate({"default": side(leader_first(default)), "whole": side(leader_first(whole)), "Redis": redis})


def rates(run: Run) -> None:
    """the jobs a second of BullMQ and RQ after their first 15 s, vs. the sharding `whole` and a Redis that syncs every write"""
    install_modules()
    for name in QUEUES:
        run.cell(name, lambda: rates_of(run, name))


def costs(run: Run) -> None:
    """what a job of BullMQ costs three nodes if its node forwards every command, vs. a Redis that syncs every write"""
    install_modules()
    counted: Cell = {}

    def cost_of_job(port: int, pids: list[int]) -> tuple[float, Figures]:
        before = cpu_seconds(*pids)
        jobs = outcome(start_queue(run, "BullMQ", port, run.options.seconds))["jobs"]
        return jobs, {"us": 1e6 * (cpu_seconds(*pids) - before) / jobs}

    def forwarded(side: str, program: str) -> Callable[[], Figures]:
        cluster = run.servers.cluster(3, {**DEFAULT_RANGES, "cluster.sharding": "whole"}, program)
        door, leader = follower_of(cluster, "b"), cluster.leader_of("b")
        counters = {"bytes that the client's node sends": (door, "cairn_peer_sent_bytes_total"), "evaluations": (leader, "cairn_evaluations_total"),
                    "flushes": (leader, "cairn_lsm_flushes_total")}

        def totals() -> Figures:
            return {name: sum(value for series, value in metrics(node.admin).items() if series.partition("{")[0] == metric)
                    for name, (node, metric) in counters.items()}

        def turn() -> Figures:
            before = totals()
            jobs, figures = cost_of_job(door.client, pids_of(cluster))
            counted.setdefault(side, []).append({name: (total - before[name]) / jobs for name, total in totals().items()})
            return figures
        return turn
    redis = run.servers.redis(*DURABLE)
    sides = {side: forwarded(side, program) for side, program in run.programs.of(CAIRN, BEFORE).items()}
    run.compare("CPU time of a job", {**sides, "Redis": lambda: cost_of_job(redis.port, redis.pids)[1]})
    for side, rounds in counted.items():
        run.cell(f"{side}, for a job", {side: rounds}.copy)


def faults(run: Run) -> None:
    """both queues work while their keyspace merges, splits by size, and nodes die; fails if a job suffers"""
    install_modules()
    cluster, seconds = run.servers.cluster(3, {**DEFAULT_RANGES, "cluster.split_bytes": "2MiB"}), run.options.seconds
    queues = {name: start_queue(run, name, cluster.ports()[0], seconds) for name in QUEUES}

    def kill(number: int) -> None:
        cluster.nodes[number].kill()
        wait_for(lambda: all(one["leader"] for one in cluster.ranges()), "new leaders", 30)
        cluster.nodes[number].start()
        cluster.wait_ready().wait_caught_up()
    wait_for(lambda: len(cluster.ranges()) < 16, "the first merge", seconds)
    kill(1)
    wait_for(lambda: len(cluster.ranges()) == 1, "one range", seconds)
    kill(2)
    with cluster.nodes[0].client_connection(60) as client:
        for number in range(400):
            checked(client, "SET", f"filling:{number}", os.urandom(50_000))
    wait_for(lambda: len(cluster.ranges()) > 1, "a split by size", seconds)
    kill(1)
    expect(all(queue.poll() is None for queue in queues.values()), "the queues have ended before the faults: give more --seconds")
    counts = {name: outcome(queue) for name, queue in queues.items()}
    for name, figures in counts.items():
        run.record(name, figures)
    expect(not any(figures[harm] for figures in counts.values() for harm in ("errors", "lost", "twice")), "a queue has suffered")
