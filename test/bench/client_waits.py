#!/usr/bin/env python3
"""How long cluster clients with their default settings wait when a node dies.

    client_waits.py [--rounds 3]

Starts three nodes, lets each library write one SET after another, and kills a node that leads a third of the keys. The figure is
the longest that one SET took until it was done, retries by the application included. Prints the median of the rounds.
"""
import argparse
import json
import os
import statistics
import subprocess
import sys
import time
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "process"))
from cluster import Cluster, Workspace, expect, wait_for  # noqa: E402
from run_client_libraries import CLIENTS, line_of, node_modules  # noqa: E402

AFTER_S = 20  # of writes after the kill: more than any library needs


def longest_write(command: list[str], environment: dict[str, str]) -> dict[str, Any]:
    workspace = Workspace("waits")
    cluster = Cluster(workspace.path, 3).start()
    process = subprocess.Popen([*command, "cluster", *[str(p) for p in cluster.ports()]], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                               stderr=subprocess.DEVNULL, text=True, env={**os.environ, **environment, "CAIRN_CLIENT_DEFAULTS": "1"})
    try:
        line_of(process, "ready")
        victim = cluster.nodes[2]
        expect(cluster.ranges_led_by(victim), "the victim leads nothing")
        victim.kill()
        end = time.monotonic() + AFTER_S
        wait_for(lambda: time.monotonic() > end, "the writes after the kill", AFTER_S + 1, 0.1)
        assert process.stdin
        process.stdin.close()
        return json.loads(line_of(process, "done", 60))
    finally:
        process.kill()
        process.wait()
        cluster.kill()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    rounds = parser.parse_args().rounds
    node = {"CAIRN_NODE_MODULES": node_modules()}
    libraries: dict[str, tuple[list[str], dict[str, str]]] = {
        "redis-py": (["/usr/bin/python3", os.path.join(CLIENTS, "redis_py_client.py")], {}),
        "ioredis": (["node", os.path.join(CLIENTS, "node_client.js"), "ioredis"], node),
        "node-redis": (["node", os.path.join(CLIENTS, "node_client.js"), "redis"], node),
    }
    for name, (command, environment) in libraries.items():
        found = [longest_write(command, environment) for _ in range(rounds)]
        longest = [f["longest_ms"] for f in found]
        print("%-10s %5d ms (%s); errors seen: %s; last: %s" % (name, statistics.median(longest), ", ".join(map(str, longest)),
                                                                [f["errors"] for f in found], found[-1]["last_error"]), flush=True)


if __name__ == "__main__":
    main()
