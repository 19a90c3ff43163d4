#!/usr/bin/env python3
"""kill -9 of all nodes at one instant under load, then a start of all of them.

Nothing acknowledged may be lost, and every range must take writes again, through every node, within 3 s of the start."""
import time

from harness.cluster import Cluster, expect, expect_in_time, wait_for
from harness.history import check_history
from harness.load import Load, first_writes, key_in
from harness.runner import Runner
from harness.stopwatch import Stopwatch

LIMIT = 3.0


def rounds(workspace, count):
    """After all nodes are killed under load, the cluster serves again in time and has lost no acknowledged write."""
    cluster = Cluster(workspace.path).start()
    load = Load(cluster.ports())
    load.start()
    wait_for(lambda: load.writes > 5000, "5,000 acknowledged writes", 30)
    slots = [r["slots"] for r in cluster.ranges()]
    took, rates = [], []
    for number in range(count):
        mark = load.writes
        wait_for(lambda: load.writes > mark + 5000, "load", 30)
        killed = time.monotonic()
        for node in cluster.nodes:
            node.process.kill()
        for node in cluster.nodes:
            node.process.wait()
        rates.append(load.rate_between(killed - 1, killed))
        began = time.monotonic()
        with Stopwatch() as watch:
            for node in cluster.nodes:
                node.start()
            keys = [key_in(*s, "again%d" % number) for s in slots]
            times, missing = first_writes(cluster.ports(), keys, 20, began)
        expect(not missing, "%d of %d ranges take no writes 20 s after the start" % (len(missing), len(keys)))
        cluster.wait_ready()
        took.append(max(times.values()) - watch.stalled())
        print("  round %d: every range wrote again %.2f s after the start, all nodes ready after %.2f s, %.0f acknowledged "
              "writes/s before" % (number + 1, took[-1], time.monotonic() - began, rates[-1]), flush=True)
        for node in cluster.nodes:
            expect(node.running(), "node %d ended: %s" % (node.number, node.tail()))
        # Looked at after every round, so that a loss cannot be overwritten by the next.
        check_history(load, cluster)
        load.resume()
    load.stop()
    print("serving_again_s worst=%.2f rounds=%d writes_per_s_min=%.0f" % (max(took), len(took), min(rates)), flush=True)
    expect_in_time(max(took), LIMIT, "the cluster has served again")


def main():
    runner = Runner(__doc__)
    count = runner.rounds(2, 10)
    runner.check("kill_all", lambda w: rounds(w, count))
    runner.finish()


if __name__ == "__main__":
    main()
