#!/usr/bin/env python3
"""A node that was away gets its snapshots at the first attempt, also of a large range under writes, and has caught up after them."""
import os
import threading
import time

from harness.cluster import Cluster, expect, http_request, metrics, wait_for
from harness.runner import Runner
from harness.sample_data import libraries, run_all

VALUE = 100_000


def large_range(workspace, mebibytes):
    """A node that was away catches up on a large range under writes, with at most two snapshots and none that fails."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 1, "storage.memtable_bytes": 8 << 20, "storage.compression": "none"}).start()
    first, away = cluster.nodes[0], cluster.nodes[2]
    away.kill()
    keys = mebibytes * (1 << 20) // VALUE
    blob = os.urandom(VALUE)
    with first.client_connection(60) as client:
        for i in range(0, keys, 50):
            replies = client.pipeline([("SET", "k%d" % j, b"%d" % j + blob) for j in range(i, min(i + 50, keys))])
            expect(all(r == b"OK" for r in replies), "SET: %s" % replies[:2])
    stop, written = threading.Event(), [0]

    def write():
        with first.client_connection(60) as client:
            while not stop.is_set():
                expect(client("SET", "hot%d" % (written[0] % 100), blob) == b"OK", "SET while the snapshot is on its way")
                written[0] += 1
                stop.wait(0.02)

    writer = threading.Thread(target=write)
    writer.start()
    began = time.monotonic()
    try:
        away.start()
        away.wait_ready(60)
        wait_for(lambda: metrics(away.admin)['cairn_consensus_snapshots_total{direction="in",result="ok"}'] >= 1, "a snapshot", 120, 0.1)
        cluster.wait_caught_up(60, lag=50)
    finally:
        stop.set()
        writer.join()
    taken = [metrics(n.admin) for n in cluster.nodes]
    sent, failed = (int(sum(m['cairn_consensus_snapshots_total{direction="out",result="%s"}' % r] for m in taken)) for r in ("ok", "failed"))
    print("  %d MiB in %.1f s, %d snapshots, %d failed, %d MB written meanwhile" % (
        mebibytes, time.monotonic() - began, sent, failed, written[0] * VALUE // 10**6))
    expect(failed == 0 and sent <= 2, "%d snapshots were sent, %d have failed" % (sent, failed))


def after_restarts(workspace, rounds):
    """The snapshots begin at the moment when the node is heard again, which is often before their connection has been dialled anew."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 1, "storage.memtable_bytes": 1 << 20, "storage.log_budget_bytes": 32 << 20}).start()
    blob = os.urandom(VALUE)
    for turn in range(rounds):
        away, staying = cluster.nodes[turn % 3], cluster.nodes[(turn + 1) % 3]
        away.kill()
        with staying.client_connection(60) as client:
            wait_for(lambda: client("FUNCTION", "FLUSH") == b"OK" and client("SET", "k", "v") == b"OK", "new leaders", 60, 0.1)
            library = "#!lua name=lib%d\nredis.register_function('one', function() return 1 end)" % turn
            run_all(client, [("FUNCTION", "LOAD", library), *(("SET", "k%d" % (i % 50), blob) for i in range(800))])  # The log is shortened.
        away.start().wait_ready(60)
        wait_for(lambda: metrics(away.admin)['cairn_consensus_snapshots_total{direction="in",result="ok"}'] >= 1, "a snapshot", 60, 0.1)
        wait_for(lambda: http_request(away.admin, "GET", "/readyz?caught_up")[0] == 200, "all replicas to catch up", 60, 0.1)
        failed = sum(metrics(node.admin)['cairn_consensus_snapshots_total{direction="out",result="failed"}'] for node in cluster.nodes)
        expect(failed == 0, "%d snapshots have failed after restart %d" % (failed, turn + 1))
        with away.client_connection(60) as client:
            expect(libraries(client) == [library.encode()], "node %d has other functions" % away.number)


def main():
    runner = Runner(__doc__)
    runner.check("snapshot_after_restarts", lambda workspace: after_restarts(workspace, runner.rounds(3, 15)))
    runner.check("large_range", lambda workspace: large_range(workspace, runner.rounds(300, 2000)))
    runner.finish()


if __name__ == "__main__":
    main()
