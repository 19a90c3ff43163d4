"""What BullMQ and RQ pay for the default cluster of three nodes. Their load programs are in test/process/applications/libraries."""
import itertools
import json
import os
import signal
import subprocess
import time
from typing import Callable

from cluster import Cluster, expect, wait_for
from run_libraries import MODULES, PROGRAMS, install_modules

from ..clients import checked
from ..results import Cell, Figures
from ..run import Run
from ..servers import DEFAULT_RANGES, DURABLE

QUEUES = {"BullMQ": ["node", "bullmq_load.js", "10"], "BullMQ with single adds": ["node", "bullmq_load.js", "1"],
          "RQ": ["/usr/bin/python3", "-B", "rq_load.py"]}
WARM_SECONDS = 15


def start_queue(run: Run, name: str, port: int, seconds: float) -> "subprocess.Popen[str]":
    environment = {**os.environ, "NODE_PATH": os.path.join(MODULES, "node_modules"), "PORT": str(port)}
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
    outcome(start_queue(run, name, default.ports()[0], WARM_SECONDS))
    print(f"  {name} has {len(default.ranges())} ranges after {WARM_SECONDS} s", flush=True)
    return run.turns.alternate({"default": side(leader_first(default)), "whole": side(leader_first(whole)), "Redis": side([run.servers.redis(*DURABLE).port])})


def rates(run: Run) -> None:
    """the jobs a second of BullMQ and RQ after their first 15 s, beside the sharding `whole` and a Redis that syncs every write"""
    install_modules()
    for name in QUEUES:
        run.cell(name, lambda: rates_of(run, name))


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
