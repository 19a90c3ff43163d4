"""Long scripts beside other clients, and merges of ranges that have just been written."""
import os
import threading
import time
from functools import partial

from harness.cluster import Cluster, cpu_seconds, expect, metrics
from harness.operations import order

from ..clients import ask, checked, highest_during, milliseconds, pipe
from ..processes import wait_quiet
from ..results import Figures
from ..run import Run
from ..servers import pids_of

TAKE_JOBS = "for _, job in ipairs(redis.call('SPOP', KEYS[1], 3000)) do redis.call('HSET', 'job:' .. job, 'state', 'taken') end return 1"
DELETE_BY_PATTERN = "local n = 0 for _, key in ipairs(redis.call('KEYS', ARGV[1])) do n = n + redis.call('DEL', key) end return n"
DELETE_PAGE = "for _, key in ipairs(redis.call('SCAN', 0, 'MATCH', 'cache:*', 'COUNT', 100)[2]) do redis.call('DEL', key) end return 1"


def one_node(run: Run, ranges: int = 1) -> Cluster:
    return run.servers.cluster(1, {"cluster.ranges": ranges, "cluster.rebalancing": "fixed"})


def take_jobs(cluster: Cluster, beside_writes: bool) -> Figures:
    node, over = cluster.nodes[0], threading.Event()
    ask(node.client, "SADD", "pending", *range(3000))

    def runs() -> float:
        return sum(value for name, value in metrics(node.admin).items() if name.startswith("cairn_transaction_script_runs_total"))

    def write() -> None:
        with node.client_connection() as client:
            for first in range(0, 1_000_000, 100):
                client.pipeline([("SET", f"visit:{first + i}", 1) for i in range(100)])
                if over.wait(0.01):
                    return
    writer, before = threading.Thread(target=write if beside_writes else None), runs()
    writer.start()
    try:
        return {"ms": milliseconds(ask, node.client, "EVAL", TAKE_JOBS, 1, "pending"), "runs": runs() - before}
    finally:
        over.set()
        writer.join()


def delete_by_pattern(cluster: Cluster, keys: int) -> Figures:
    port, pids = cluster.ports()[0], pids_of(cluster)
    pipe(port, (("SET", f"cache:{i}", 1) for i in range(keys)))
    wait_quiet(pids)
    before = cpu_seconds(*pids)
    expect(ask(port, "EVAL", DELETE_BY_PATTERN, 0, "cache:*") == keys, "the script has missed keys")
    return {"CPU seconds": cpu_seconds(*pids) - before}


def read_beside_scripts(cluster: Cluster) -> Figures:
    node = cluster.nodes[0]
    pipe(node.client, (("SET", f"cache:{i}", 1) for i in range(5000)))

    def both_scripts() -> None:
        with node.client_connection(60) as looping, node.client_connection(60) as listing:
            looping.send("EVAL", "for i = 1, 2e8 do end return redis.call('INCR', KEYS[1])", 1, "long")
            time.sleep(0.1)
            checked(listing, "EVAL", DELETE_PAGE, 0)
            expect(isinstance(looping.read(), int), "the long script has failed")
    with node.client_connection(60) as client:
        return highest_during(both_scripts, {"longest wait, ms": lambda: milliseconds(checked, client, "GET", "other")}, 0.002)


def long_scripts(run: Run) -> None:
    """a script of 3,000 SPOPs during other writes, a GET during long scripts, and the cost of deleting by a pattern"""
    cluster = one_node(run)
    run.compare("3,000 SPOPs", {"during writes": partial(take_jobs, cluster, True), "alone": partial(take_jobs, cluster, False)})
    run.repeat("GET during a long script and a SCAN script", partial(read_beside_scripts, one_node(run)))
    for ranges in (1, 4):
        cluster = one_node(run, ranges)
        run.compare(f"KEYS and DEL, {ranges} ranges", {f"{keys:,} keys": partial(delete_by_pattern, cluster, keys) for keys in (60_000, 6000)})
    run.record("KEYS and DEL of 110,000 keys in one range", delete_by_pattern(one_node(run), 110_000))


def fresh_merges(run: Run) -> None:
    """the longest wait of a GET during a merge and during a split, each right after 40 MB of writes"""
    cluster = one_node(run)
    waits: dict[str, list[Figures]] = {"split": [], "merge": []}

    def change(kind: str) -> None:
        before = cluster.ranges()
        order(cluster, f"/v1/ranges/{cluster.range_of('b')['id']}/{kind}")  # The key b lies in the left half.
        expect(len(cluster.ranges()) != len(before), f"the {kind} was taken back")
        time.sleep(0.15)
    with cluster.nodes[0].client_connection(60) as client:
        for _ in range(run.options.rounds):
            for kind, rounds in waits.items():
                pipe(cluster.ports()[0], (("SET", f"k:{i}", os.urandom(2000)) for i in range(20_000)))
                rounds.append(highest_during(partial(change, kind), {"longest wait, ms": lambda: milliseconds(checked, client, "GET", "b")}, 0.002))
    run.cell("after fresh writes", lambda: {"merge": waits["merge"], "split": waits["split"]})
