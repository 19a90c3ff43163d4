#!/usr/bin/env python3
"""SET and GET of this build beside another one, such as the last release.

Two clusters run at once, and redis-benchmark loads them in turns, through their first nodes. A figure is the median of the
rounds' ratios; above 1 this build is faster."""
import argparse
import os
import statistics
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "process"))
from cluster import Cluster, Workspace  # noqa: E402


def rate(port: int, command: str, pipeline: int, requests: int) -> float:
    arguments = ["-p", str(port), "-t", command, "-P", str(pipeline), "-n", str(requests), "-c", "50", "-r", "100000", "-d", "64"]
    output = subprocess.run(["redis-benchmark", "--csv", *arguments], capture_output=True, text=True, check=True).stdout
    return float(output.splitlines()[-1].split(",")[1].strip('"'))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("other", help="the cairnd to compare with")
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=15)
    options = parser.parse_args()
    space = Workspace("beside-release")
    own = Cluster(space.sub("own"), options.nodes)
    other = Cluster(space.sub("other"), options.nodes, binary=os.path.abspath(options.other))
    own.start()
    other.start()
    ports = own.ports()[0], other.ports()[0]
    for command, pipeline, requests in (("set", 1, 20000), ("set", 16, 150000), ("get", 1, 40000), ("get", 16, 300000)):
        ratios = []
        for turn in range(options.rounds):
            rates = {port: rate(port, command, pipeline, requests) for port in (ports if turn % 2 else ports[::-1])}
            ratios.append(rates[ports[0]] / rates[ports[1]])
        print(f"{command.upper()}, pipeline {pipeline}: {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})", flush=True)
    own.kill()
    other.kill()


if __name__ == "__main__":
    main()
