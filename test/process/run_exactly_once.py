#!/usr/bin/env python3
"""Leaders are killed under 50 clients of the other nodes. No client gets an error, and every INCR counts once."""
import threading

from cluster import Cluster, Runner, expect, metrics, wait_for
from resp import Client

CLIENTS = 50


class Counter(threading.Thread):
    """Counts one key up, and knows every reply in advance."""

    def __init__(self, port, key, value, depth):
        super().__init__(daemon=True)
        self.port, self.key, self.value, self.depth = port, key, value, depth
        self.ending = False
        self.wrong = None

    def run(self):
        try:
            with Client(self.port, 30) as client:
                while not self.ending:
                    replies = client.pipeline([("INCR", self.key)] * self.depth)
                    if replies != list(range(self.value + 1, self.value + self.depth + 1)):
                        self.wrong = "%s after %d: %r" % (self.key, self.value, replies)
                        return
                    self.value += self.depth
        except OSError as error:
            self.wrong = "%s: %r" % (self.key, error)


def all_advance(counters):
    marks = [counter.value + counter.depth for counter in counters]
    wait_for(lambda: all(c.wrong or c.value > mark for c, mark in zip(counters, marks)), "all clients go on", 30)


def kills(workspace, count):
    cluster = Cluster(workspace.path, 3, {"cluster.redirect": "never"}).start()
    values, asked = [0] * CLIENTS, 0
    for _ in range(count):
        cluster.wait_caught_up()
        victim = cluster.leader_of("{once}")
        others = [node for node in cluster.nodes if node is not victim]
        asked -= sum(metrics(node.admin)["cairn_resp_inquiries_total"] for node in others)
        counters = [Counter(others[i % 2].client, "{once}%d" % i, values[i], 1 + i % 3 * 7) for i in range(CLIENTS)]
        for counter in counters:
            counter.start()
        all_advance(counters)
        victim.kill()
        all_advance(counters)
        for counter in counters:
            counter.ending = True
        for counter in counters:
            counter.join()
        wrong = [counter.wrong for counter in counters if counter.wrong]
        expect(not wrong, "%d clients got a wrong reply: %s" % (len(wrong), wrong[:2]))
        asked += sum(metrics(node.admin)["cairn_resp_inquiries_total"] for node in others)
        values = [counter.value for counter in counters]
        victim.start()
        cluster.wait_ready()
    with cluster.nodes[0].client_connection() as client:
        stored = client("MGET", *("{once}%d" % i for i in range(CLIENTS)))
    expect([int(value) for value in stored] == values, "the stored values are not the acknowledged ones")
    expect(asked > 0, "no write was under way at any kill")
    print("  %d kills, %d INCRs, %d of them in doubt: no error, none lost, none doubled" % (count, sum(values), asked))


def main():
    runner = Runner(__doc__)
    runner.check("exactly_once", lambda workspace: kills(workspace, runner.rounds(3, 50)))
    runner.finish()


if __name__ == "__main__":
    main()
