#!/usr/bin/env python3
"""Packets between real nodes get lost under load: the cluster goes on where it can, and everywhere soon after they arrive again.
No acknowledged write is lost, and no read is stale."""
import time

from harness.cluster import expect_in_time, wait_for
from harness.history import check_history
from harness.load import key_in
from harness.network import Network, NetworkLoad
from harness.resp import Error
from harness.runner import Runner
from harness.stopwatch import Stopwatch

HEALED_S = 2.0  # from the first packet that arrives to a write in every range through every node
RANGES = [(first, first + 1023) for first in range(0, 16384, 1024)]


def refused_writes(node, what, timeout=30.0):
    """Writes to every part of the key space through one node: [(slots, error)]."""
    with node.client_connection(timeout) as client:
        replies = client.pipeline([("SET", key_in(first, last, "cut"), what) for first, last in RANGES])
    return [(slots, reply) for slots, reply in zip(RANGES, replies) if isinstance(reply, Error)]


def heal_and_measure(network, what):
    network.heal()
    healed = time.monotonic()

    def all_written(node):
        refused = refused_writes(node, what)
        if refused:
            print("  %.2f s after the cut, node %d refuses %d ranges: %s" % (time.monotonic() - healed, node.number, len(refused), refused[0]), flush=True)
        return not refused

    with Stopwatch() as watch:
        for node in network.nodes:
            wait_for(lambda: all_written(node), "writes through node %d after the cut" % node.number, 60)
    took = watch.seconds()
    print("  %s: writes in all ranges through all nodes %.2f s after packets arrived again" % (what, took), flush=True)
    return took


def cut_for(network, pairs, seconds, what):
    for sender, receiver in pairs:
        network.cut(sender, receiver)
    end = time.monotonic() + seconds
    wait_for(lambda: time.monotonic() > end, "the end of the cut", seconds + 1, 0.1)
    took = heal_and_measure(network, what)
    expect_in_time(took, HEALED_S, "%s: writes have resumed" % what)


def cuts(workspace, seconds, rounds):
    """The history stays valid while all links are cut, and while one node cannot send or cannot receive."""
    network = Network(workspace.path).start()
    load = NetworkLoad(network, rate=1500)
    load.start()
    nodes = network.nodes
    every = [(a, b) for a in nodes for b in nodes if a is not b]
    for number in range(rounds):
        lonely = nodes[number % len(nodes)]
        cut_for(network, every, seconds, "all cut for %g s" % seconds)
        cut_for(network, [pair for pair in every if pair[0] is lonely], seconds, "node %d not heard for %g s" % (lonely.number, seconds))
        cut_for(network, [pair for pair in every if pair[1] is lonely], seconds, "node %d deaf for %g s" % (lonely.number, seconds))
    check_history(load, network)
    load.stop()


def main():
    runner = Runner(__doc__)
    seconds, rounds = (60, runner.rounds(10, 10)) if runner.arguments.full else (12, runner.rounds(1, 10))
    runner.check("cuts", lambda w: cuts(w, seconds, rounds))
    runner.finish()


if __name__ == "__main__":
    main()
