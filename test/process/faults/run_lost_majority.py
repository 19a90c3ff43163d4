#!/usr/bin/env python3
"""Two of three nodes are killed under 64 clients of the third, and return. No client gets INDETERMINATE, and each count is exact."""
import time

from harness.busy_client import BusyClient, advance_all, stop_all
from harness.cluster import Cluster, expect, wait_for
from harness.resp import Error
from harness.runner import Runner

CLIENTS = 64


def counting(key, counts):
    def step(client, _):
        reply = client("INCR", key)
        if isinstance(reply, Error) and reply.startswith("CLUSTERDOWN"):
            return
        expect(reply == counts[key] + 1, "%s after %d: %r" % (key, counts[key], reply))
        counts[key] = reply
    return step


def outages(workspace, rounds, seconds):
    """The outage lasts longer than cluster.wait_for_leader."""
    cluster = Cluster(workspace.path, 3).start()
    counts = {"count%d" % i: 0 for i in range(CLIENTS)}
    for number in range(rounds):
        survivor = cluster.nodes[number % 3]
        victims = [node for node in cluster.nodes if node is not survivor]
        clients = [BusyClient(survivor.client, counting(key, counts)) for key in counts]
        advance_all(clients, 20, "all clients count")
        for node in victims:
            node.process.kill()
        for node in victims:
            node.kill()
        end = time.monotonic() + seconds
        wait_for(lambda: time.monotonic() >= end, "the end of the outage", 2 * seconds, 0.1)
        for node in victims:
            node.start()
        cluster.wait_ready()
        advance_all(clients, 2, "all clients go on")
        wrong = stop_all(clients)
        expect(not wrong, "%d wrong replies in round %d: %s" % (len(wrong), number, wrong[:2]))
    with cluster.nodes[0].client_connection() as client:
        stored = [int(value) for value in client("MGET", *counts)]
    expect(stored == list(counts.values()), "the stored values are not the acknowledged ones")
    print("  %d outages of %d s, %d INCRs: no INDETERMINATE, none lost, none doubled" % (rounds, seconds, sum(stored)))


def main():
    runner = Runner(__doc__)
    runner.check("lost_majority", lambda workspace: outages(workspace, runner.rounds(1, 20), 20 if runner.arguments.full else 12))
    runner.finish()


if __name__ == "__main__":
    main()
