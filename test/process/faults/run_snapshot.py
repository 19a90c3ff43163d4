#!/usr/bin/env python3
"""A node that was away gets a snapshot of one large range while that is written to, and has caught up after it."""
import os
import threading
import time

from harness.cluster import Cluster, expect, metrics, wait_for
from harness.runner import Runner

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


def main():
    runner = Runner(__doc__)
    runner.check("large_range", lambda workspace: large_range(workspace, runner.rounds(300, 2000)))
    runner.finish()


if __name__ == "__main__":
    main()
