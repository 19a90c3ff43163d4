#!/usr/bin/env python3
"""A node keeps to its memory.budget and to its limit of open files, and reads past a page cache that is of no use."""
import os
import pathlib
import random
import socket

from harness.cluster import Cluster, Skipped, expect, info, metrics, wait_for
from harness.command_line import cairnd
from harness.operations import compact_all
from harness.resp import Error, encode
from harness.runner import Runner
from peak_memory import MIB, peak_mib


def flush(node):
    """The command answers after some seconds, also if a slow disk has not taken all tables yet."""
    wait_for(lambda: "are being flushed" not in cairnd("storage", "flush", "--address=127.0.0.1:%d" % node.admin), "the flush", 180)


def fill(client, count, size):
    noise = random.Random(1).randbytes(MIB + size)
    values = [memoryview(noise)[i * 7919 % MIB:][:size] for i in range(count)]
    for first in range(0, count, 200):
        replies = client.pipeline([("SET", "k%d" % i, bytes(values[i])) for i in range(first, min(first + 200, count))])
        expect(set(replies) == {b"OK"}, "SET answers %s" % set(replies))
    return values


def read_back(client, values, numbers):
    for first in range(0, len(numbers), 200):
        some = numbers[first:first + 200]
        expect(client.pipeline([("GET", "k%d" % i) for i in some]) == [values[i] for i in some], "a value has changed")


def three_times_the_budget(workspace):
    """A node with three times its memory budget in data stays below 1.5 times that budget."""
    node = Cluster(workspace.path, 1, {"memory.budget": "96MiB", "cluster.ranges": 64}).start().nodes[0]
    with node.client_connection(120) as client:
        values = fill(client, 10_000, 30_000)
        compact_all(node)
        read_back(client, values, list(range(len(values))))
    expect(int(info(node.client, "memory")["mem_budget"]) == 96 * MIB, "INFO does not tell the budget")
    expect(metrics(node.admin)['cairn_memory_bytes{subsystem="block_cache"}'] > 8 * MIB, "the block cache has not taken what is left")
    print("  peak: %.0f MiB" % peak_mib(node))
    expect(peak_mib(node) < 1.5 * 96, "the node has taken %.0f MiB" % peak_mib(node))


def clients_that_do_not_read(workspace):
    """Clients whose unread replies exhaust the memory budget are disconnected, and a client that reads is served."""
    node = Cluster(workspace.path, 1, {"memory.budget": "64MiB"}).start().nodes[0]
    with node.client_connection(60) as client:
        client("SET", "large", b"x" * (12 * MIB))
        deaf = [socket.create_connection(("127.0.0.1", node.client)) for _ in range(10)]
        for one in deaf:
            one.sendall(encode("GET", "large"))
        wait_for(lambda: metrics(node.admin)['cairn_memory_refusals_total{subsystem="connections"}'] >= 1, "deaf clients are disconnected", 30, 0.1)
        for one in deaf:
            one.close()
        expect(client("GET", "large") == b"x" * (12 * MIB), "a client that reads is served")
    wait_for(lambda: "memory.budget is used up" in node.tail(20), "the log names the cause")


def paused_subscribers(workspace):
    """A message that many subscribers wait for takes its memory once."""
    node = Cluster(workspace.path, 1, {"memory.budget": "64MiB"}).start().nodes[0]
    subscribers = [node.client_connection() for _ in range(30)]
    for subscriber in subscribers:
        subscriber("SUBSCRIBE", "news")
    with node.client_connection(60) as client:
        expect(client.pipeline([("PUBLISH", "news", b"x" * MIB)] * 12) == [30] * 12, "a subscriber is missing")
    counted = metrics(node.admin)['cairn_memory_bytes{subsystem="connections"}']
    expect(counted < 20 * MIB, "12 MiB of messages count as %d bytes" % counted)


def more_tables_than_files(workspace, tables):
    """A node with more SSTables than it may open files restarts, compacts and serves its allowed clients."""
    files = 1024 if tables > 1024 else 512
    cluster = Cluster(workspace.path, 1, {"cluster.ranges": tables, "cluster.balance": False, "cluster.wait_for_leader": "60s"})
    node, limited = cluster.nodes[0], ["prlimit", "--nofile=%d" % files]
    node.start(limited)
    cluster.wait_ready(180)
    with node.client_connection(120) as client:
        values = fill(client, 12 * tables, 20)
    flush(node)
    on_disk = len(os.listdir(os.path.join(node.directory, "data", "sst")))
    expect(on_disk > 0.99 * tables, "only %d SSTables" % on_disk)
    node.kill()
    node.start(limited)
    cluster.wait_ready(180)
    with node.client_connection(120) as client:
        allowed = int(info(node.client, "clients")["maxclients"])
        others = [node.client_connection() for _ in range(allowed - 5)]
        expect(not any(isinstance(other("PING"), Error) for other in others), "a client is refused")
        read_back(client, values, list(range(len(values))))
        values = fill(client, len(values), 30)
        compact_all(node)
        read_back(client, values, list(range(len(values))))
    print("  %d SSTables and %d clients with %d files" % (on_disk, len(others), files))
    expect(metrics(node.admin)["cairn_lsm_sstables_closed_total"] > 0, "no file was closed")


def direct_reads(workspace, prefix):
    """Reads bypass the page cache only while it misses most of them."""
    cluster = Cluster(workspace.path, 1, {"cluster.ranges": 2, "storage.block_cache_bytes": "1MiB", "storage.hot_row_bytes": 0})
    node = cluster.nodes[0].start(prefix)
    cluster.wait_ready()
    chance = random.Random(2)
    with node.client_connection(60) as client:
        values = fill(client, 12_000, 2500)
        flush(node)

        def direct_share(cold):
            before = metrics(node.admin)["cairn_lsm_direct_reads_total"]
            for _ in range(10):
                for path in pathlib.Path(node.directory, "data", "sst").iterdir():
                    with path.open("rb", 0) as file:
                        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED) if cold else file.read()
                read_back(client, values, chance.sample(range(len(values)), 100 if cold else 1000))
            return (metrics(node.admin)["cairn_lsm_direct_reads_total"] - before) / (1000 if cold else 10_000)
        expect(direct_share(False) == 0, "reads bypass a page cache that has everything")
        direct_share(True)
        if metrics(node.admin)['cairn_lsm_cache_misses_total{kind="page"}'] < 100:
            raise Skipped("this file system keeps its files in memory")
        wait_for(lambda: direct_share(True) > 0.8, "direct reads", 60)
        wait_for(lambda: direct_share(False) == 0, "the end of direct reads", 60)


MOVE_DUE_JOBS = """local due = redis.call('ZRANGE', KEYS[1], '-inf', 2, 'BYSCORE')
    redis.call('ZREMRANGEBYRANK', KEYS[1], 0, #due - 1)
    for first = 1, #due, 100 do redis.call('RPUSH', KEYS[2], unpack(due, first, math.min(first + 99, #due))) end
    return #due"""


def backlog_without_a_tag(workspace):
    """With Laravel's default names the script is too large for two ranges. They merge, although its worker tries only now and then."""
    node, noise = Cluster(workspace.path, 3, {"memory.budget": "1GiB", "cluster.ranges": None}).start().nodes[1], random.Random(1)
    with node.client_connection(240) as client:
        for _ in range(60):
            client("ZADD", "queues:default:delayed", *(word for _ in range(200) for word in (1, noise.randbytes(2000).hex())))
        # If most jobs were due, the script would write the few others anew instead of deleting those, and would fit.
        client("ZADD", "queues:default:delayed", *(word for later in range(13_000) for word in (3, later)))

        def move():
            return client("EVAL", MOVE_DUE_JOBS, 2, "queues:default:delayed", "queues:default")
        expect("across ranges" in str(move()), "the script fits into a transaction")
        wait_for(lambda: move() == 12_000, "a successful attempt", 120, 3)
        expect(client("LLEN", "queues:default") == 12_000, "jobs are missing")


def backlog_of_jobs(workspace, jobs):
    """One script moves all due jobs of 4 KB into a queue, as Laravel does before each pop."""
    node, noise = Cluster(workspace.path, 1, {"memory.budget": "2GiB"}).start().nodes[0], random.Random(1)
    with node.client_connection(240) as client:
        for first in range(0, jobs, 200):
            client("ZADD", "{mail}:delayed", *(word for _ in range(200) for word in (1, noise.randbytes(2000).hex())))
        client("RPUSH", "{mail}", "an earlier job")
        reply = client("EVAL", MOVE_DUE_JOBS, 2, "{mail}:delayed", "{mail}")
        expect(reply == jobs and client("LLEN", "{mail}") == jobs + 1, "the script answers %r" % reply)
    print("  peak: %.0f MiB" % peak_mib(node))
    expect(peak_mib(node) < 1.25 * 2048, "the node has taken %.0f MiB" % peak_mib(node))


def delete_in_one_transaction(client, keys):
    """Sends what django-redis sends to delete by a pattern."""
    replies = client.pipeline([("MULTI",)])
    for first in range(0, len(keys), 5000):
        replies += client.pipeline([("DEL", key) for key in keys[first:first + 5000]])
    expect(set(replies) == {b"OK", b"QUEUED"}, "the commands are not queued: %s" % set(replies))
    return client("EXEC")


def set_pages(client, count):
    keys = [":1:page:%d" % n for n in range(count)]
    for first in range(0, count, 5000):
        expect(set(client.pipeline([("SET", key, "stale", "EX", 3600) for key in keys[first:first + 5000]])) == {b"OK"}, "a SET fails")
    return keys


def many_keys_in_a_transaction(workspace, count):
    """The keys of a transaction across ranges are limited by the budget, and not by a number."""
    node = Cluster(workspace.path, 1, {"memory.budget": "2GiB", "cluster.ranges": 16, "cluster.balance": False}).start().nodes[0]
    with node.client_connection(240) as client:
        reply = delete_in_one_transaction(client, set_pages(client, count))
        expect(reply == [1] * count, "EXEC answers %.200r" % reply)
        # The other ranges apply their parts after the reply. On a slow machine that takes longer than a read waits.
        wait_for(lambda: not isinstance(client("DBSIZE"), Error), "the end of the transaction in all ranges", 120, 0.1)
        expect(client("DBSIZE") == 0, "keys are left")
    print("  peak: %.0f MiB" % peak_mib(node))
    expect(peak_mib(node) < 2048, "the node has taken %.0f MiB" % peak_mib(node))


def small_node_in_a_transaction(workspace):
    """A leader with a small budget refuses locks that a coordinator with a large one could afford, and nothing changes."""
    cluster = Cluster(workspace.path, 2, {"cluster.ranges": 4, "cluster.replication_factor": 1, "cluster.balance": False})
    large, small = cluster.nodes
    large.flags.append("--memory.budget=2GiB")
    small.flags.append("--memory.budget=64MiB")
    cluster.start()
    with large.client_connection(240) as client:
        keys = set_pages(client, 100) + ["%d%s" % (n, "x" * 1000) for n in range(36_000)]
        reply = delete_in_one_transaction(client, keys)
        expect(isinstance(reply, Error) and "memory.budget of %d bytes" % (64 * MIB) in reply, "EXEC answers %.200r" % reply)
        expect(delete_in_one_transaction(client, keys[:100]) == [1] * 100, "the keys are changed or still locked")


def main():
    runner = Runner(__doc__)
    without_uring = ["python3", os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../bench/suite/standard/forbid_uring.py")]
    runner.check("memory_three_times_the_budget", three_times_the_budget)
    runner.check("memory_clients_that_do_not_read", clients_that_do_not_read)
    runner.check("memory_paused_subscribers", paused_subscribers)
    runner.check("memory_more_tables_than_files", lambda workspace: more_tables_than_files(workspace, runner.rounds(600, 5000)))
    runner.check("memory_direct_reads", lambda workspace: direct_reads(workspace, []))
    runner.check("memory_direct_reads_by_aio", lambda workspace: direct_reads(workspace, without_uring))
    runner.check("memory_backlog_of_jobs", lambda workspace: backlog_of_jobs(workspace, runner.rounds(18_000, 62_000)))
    runner.check("memory_backlog_without_a_tag", backlog_without_a_tag)
    runner.check("memory_many_keys_in_a_transaction", lambda workspace: many_keys_in_a_transaction(workspace, runner.rounds(520_000, 1_000_000)))
    runner.check("memory_small_node_in_a_transaction", small_node_in_a_transaction)
    runner.finish()


if __name__ == "__main__":
    main()
