"""A node returns after the others have shortened their logs, so each of its replicas needs a snapshot."""
import random
import time
from functools import partial

from harness.cluster import cpu_seconds, expect, http_request, info, metrics, wait_for
from harness.operations import wait_whole

from ..clients import Commands, ask, pipe
from ..processes import wait_quiet
from ..results import CAIRN, REDIS_7, REDIS_8, Figures
from ..run import Run
from ..servers import DURABLE, Servers, pids_of

VALUE_BYTES = 2000


def writes(mib: int) -> Commands:
    values = random.Random(1)
    return (("SET", f"item:{number}", values.randbytes(VALUE_BYTES // 2).hex()) for number in range((mib << 20) // VALUE_BYTES))


def return_of_node(ranges: int, mib: int) -> Figures:
    with Servers() as servers:
        cluster = servers.cluster(3, {"cluster.ranges": ranges, "storage.log_budget_bytes": "32MiB", "runtime.spin": 0})
        wait_whole(cluster, 120)
        *staying, away = cluster.nodes
        away.terminate(60)
        pipe(staying[0].client, [("CAIRN.CONSISTENCY", "ORDER", "KEY"), *writes(mib)])
        pids = [node.pid for node in staying]
        for pid in pids:
            wait_quiet([pid])
        before, began = cpu_seconds(*pids), time.monotonic()
        away.start().wait_ready(120)
        wait_for(lambda: http_request(away.admin, "GET", "/readyz?caught_up")[0] == 200, "all replicas to catch up", 600, 0.1)
        seconds = time.monotonic() - began
        snapshots = metrics(away.admin)['cairn_consensus_snapshots_total{direction="in",result="ok"}']
        expect(2 * snapshots >= ranges, f"only {snapshots} ranges have needed a snapshot: give more --mib")
        return {"seconds": seconds, "cpu_s": cpu_seconds(*pids_of(cluster)) - before}


def full_sync(program: str, mib: int) -> Figures:
    with Servers() as servers:
        master, replica = (servers.redis(*DURABLE, "--repl-diskless-sync-delay", 0, program=program) for _ in range(2))
        pipe(master.port, writes(mib))

        def cpu_with_forks() -> float:
            return sum(float(value) for server in (master, replica) for name, value in info(server.port, "cpu").items() if "thread" not in name)
        before, began = cpu_with_forks(), time.monotonic()
        ask(replica.port, "REPLICAOF", "127.0.0.1", master.port)
        wait_for(lambda: info(replica.port, "replication")["master_link_status"] == "up", "the full sync", 600, 0.05)
        wait_for(lambda: info(replica.port, "persistence")["aof_rewrite_in_progress"] == "0", "the replica's file", 600, 0.05)
        return {"seconds": time.monotonic() - began, "cpu_s": cpu_with_forks() - before}


def catch_up(run: Run) -> None:
    """the time until a node has caught up by snapshots with 100 and 1,000 ranges, vs. the full sync of a Redis replica"""
    rival = {side: partial(full_sync, program, run.options.mib) for side, program in list(run.programs.of(REDIS_8, REDIS_7).items())[:1]}
    for ranges in (100, 1000):
        run.compare(f"{ranges:,} ranges", {CAIRN: partial(return_of_node, ranges, run.options.mib), **rival})
