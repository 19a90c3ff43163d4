#!/usr/bin/env python3
"""What a pipeline that reads and writes one key costs through a node that does not lead that key.

    pipeline_pairs.py [--pairs 2000] [--rounds 9]

Starts the lab with its three nodes 1 ms apart. It sends pairs of GET and INCR in one pipeline, in turns through the key's leader and through
another node, each time on a new connection. Prints the median times and their ratio.
"""
import argparse
import os
import statistics
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "process"))
from cluster import Workspace, expect  # noqa: E402
from resp import Client, Error  # noqa: E402
from run_lab import Lab  # noqa: E402


def seconds_of_pipeline(port: int, pairs: int) -> float:
    with Client(port, 100) as client:
        began = time.monotonic()
        replies = client.pipeline([("GET", "k"), ("INCR", "k")] * pairs)
        took = time.monotonic() - began
    errors = [reply for reply in replies if isinstance(reply, Error)]
    expect(not errors, "%d errors: %s" % (len(errors), errors[:1]))
    return took


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pairs", type=int, default=2000)
    parser.add_argument("--rounds", type=int, default=9)
    arguments = parser.parse_args()
    workspace = Workspace("pairs")
    lab = Lab(workspace.path)
    try:
        lab.wait_well()
        lab("delay", 1)
        leader = lab.leader(1)
        ports = [lab.port + leader - 1, lab.port + leader % 3]
        rounds = [[seconds_of_pipeline(port, arguments.pairs) for port in ports] for _ in range(arguments.rounds)]
        expect(lab.leader(1) == leader, "the leader has changed")
    finally:
        lab.stop()
        workspace.remove()
    direct, forwarded = (statistics.median(times) for times in zip(*rounds))
    print("through the leader %.0f ms, through another node %.0f ms: %.2f" % (1000 * direct, 1000 * forwarded, forwarded / direct))


if __name__ == "__main__":
    main()
