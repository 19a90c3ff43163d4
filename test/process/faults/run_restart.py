#!/usr/bin/env python3
"""Each node in turn is stopped with SIGTERM and started again, under load: no client of the others sees an error."""
import functools

from harness.busy_client import BusyClient, advance_all, stop_all
from harness.cluster import Cluster, expect, wait_for
from harness.runner import Runner


def write_and_read(prefix, client, number):
    key, value = "%s:%d" % (prefix, number % 5000), str(number)
    replies = client.pipeline([("SET", key, value), ("GET", key)])
    expect(replies == [b"OK", value.encode()], "%s: %s" % (key, replies))


def restarts(workspace, rounds):
    """Clients of the other nodes get no error while each node is stopped in order and started again."""
    cluster = Cluster(workspace.path).start()
    for number in range(rounds):
        node = cluster.nodes[number % len(cluster.nodes)]
        cluster.wait_caught_up()
        wait_for(lambda: cluster.ranges_led_by(node), "node %d leads something" % node.number)
        others = 4 * [other for other in cluster.nodes if other is not node]
        writers = [BusyClient(other.client, functools.partial(write_and_read, "w%d" % i)) for i, other in enumerate(others)]
        advance_all(writers, 200, "load", 20)
        code, took = node.terminate(20)
        advance_all(writers, 200, "load without the node", 20)
        node.start()
        cluster.wait_ready()
        errors = stop_all(writers)
        print("  node %d ended within %.2f s, %d commands, longest %.0f ms" %
              (node.number, took, 2 * sum(w.done for w in writers), 1000 * max(w.longest for w in writers)), flush=True)
        expect(code == 0, "node %d ended with %d" % (node.number, code))
        expect(not errors, "%d errors: %s" % (len(errors), errors[:3]))


def main():
    runner = Runner(__doc__)
    count = runner.rounds(3, 30)
    runner.check("restarts", lambda w: restarts(w, count))
    runner.finish()


if __name__ == "__main__":
    main()
