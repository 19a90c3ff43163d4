#!/usr/bin/env python3
"""Three ratios of commands that cross ranges, on three nodes with 16 fixed ranges. Each is the median of several rounds.

- The time of a script that reads and decodes 3,000 keys which it does not declare, beside one with 1,000.
- The longest wait beside the mean, with 200 clients whose scripts each use one hot key and one key of their own.
- The processor time for which an MSET of 10,000 keys holds the loop of its node, without a hash tag beside with one."""
import argparse
import gc
import json
import multiprocessing
import os
import selectors
import statistics
import sys
import time
from collections.abc import Callable
from multiprocessing.connection import Connection
from multiprocessing.synchronize import Event

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "process"))
from cluster import Cluster, Workspace, expect  # noqa: E402
from resp import Client, encode  # noqa: E402

Pair = tuple[float, float]  # the two sides of a ratio, in seconds

SETTINGS = {"cluster.ranges": 16}
FEW_KEYS, MANY_KEYS = 1000, 3000
# A missing key ends this script with an error, so no run can guess the next key.
SUM = "local s = 0 for i = 1, ARGV[1] do s = s + cjson.decode(redis.call('GET', 'order:' .. i)).total end return s"
HOT_CLIENTS, HOT_WARM_SECONDS, HOT_SECONDS = 200, 0.3, 1.0
COUNT = "redis.call('INCR', KEYS[2]) return redis.call('INCR', KEYS[1])"
MSET_KEYS = 10000


def undeclared_keys(cluster: Cluster) -> Pair:
    with Client(cluster.nodes[0].client, 120) as client:
        client.pipeline([("SET", "order:%d" % i, json.dumps({"total": 5})) for i in range(1, MANY_KEYS + 1)])

        def seconds(keys: int) -> float:
            began = time.monotonic()
            reply = client("EVAL", SUM, 0, keys)
            expect(reply == 5 * keys, "the script answers %r" % reply)
            return time.monotonic() - began
        return seconds(MANY_KEYS), seconds(FEW_KEYS)


def hot_key(cluster: Cluster) -> Pair:
    """The clients are spread over the nodes. Each sends its next script when it has the reply to the last one."""
    clients = [Client(cluster.ports()[i % len(cluster.nodes)], 120) for i in range(HOT_CLIENTS)]
    requests = [encode("EVAL", COUNT, 2, "hot", "own:%d" % i) for i in range(HOT_CLIENTS)]
    sent: dict[int, float] = {}
    waits: list[float] = []
    with selectors.DefaultSelector() as selector:
        counts_from = time.monotonic() + HOT_WARM_SECONDS
        for i, client in enumerate(clients):
            selector.register(client.socket, selectors.EVENT_READ, i)
            sent[i] = time.monotonic()
            client.socket.sendall(requests[i])
        while sent:
            ready = selector.select(60)
            expect(ready, "no client gets a reply")
            for key, _ in ready:
                reply, now, began = clients[key.data].read(), time.monotonic(), sent.pop(key.data)
                expect(isinstance(reply, int), "the script answers %r" % reply)
                if began >= counts_from:
                    waits.append(now - began)
                if now < counts_from + HOT_SECONDS:
                    sent[key.data] = now
                    clients[key.data].socket.sendall(requests[key.data])
    for client in clients:
        client.close()
    return max(waits), statistics.mean(waits)


def watch_loop(port: int, pid: int, ended: Event, results: Connection) -> None:
    """Runs in a process of its own, and sends the most processor time that the node's loop has used during one PING."""
    def used() -> float:
        with open("/proc/%d/task/%d/schedstat" % (pid, pid)) as file:
            return int(file.read().split()[0]) / 1e9
    longest = 0.0
    with Client(port, 120) as client:
        results.send(None)
        while not ended.is_set():
            before = used()
            client("PING")
            longest = max(longest, used() - before)
            time.sleep(0.0002)
    results.send(longest)


def large_mset(cluster: Cluster) -> Pair:
    def held(prefix: str) -> float:
        # With a tag the work is that of the key's leader, so that node is the origin on both sides.
        node = cluster.leader_of("{user}")
        request = encode("MSET", *(word for i in range(MSET_KEYS) for word in ("%s%d" % (prefix, i), "v" * 50)))
        ended, (results, sender) = multiprocessing.Event(), multiprocessing.Pipe(False)
        watcher = multiprocessing.Process(target=watch_loop, args=(node.client, node.pid, ended, sender), daemon=True)
        watcher.start()
        results.recv()
        with Client(node.client, 120) as client:
            client.socket.sendall(request)
            expect(client.read() == b"OK", "MSET fails")
            client("DBSIZE")  # It waits until every range has the effects.
        ended.set()
        watcher.join()
        return float(results.recv())
    return held("user:"), held("{user}:")


MEASURES: dict[str, tuple[str, Callable[[Cluster], Pair]]] = {
    "script": ("a script with 3,000 undeclared keys / with 1,000", undeclared_keys),
    "hot": ("200 clients on one hot key: longest wait / mean", hot_key),
    "mset": ("the loop is held by MSET of 10,000 keys / with a tag", large_mset),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--only", choices=MEASURES)
    parser.add_argument("--binary", help="another cairnd")
    arguments = parser.parse_args()
    gc.disable()  # A pause of the client would count as a wait.
    cluster = Cluster(Workspace("across-ranges").path, 3, SETTINGS, arguments.binary).start()
    try:
        for name, (text, measure) in MEASURES.items():
            if arguments.only not in (None, name):
                continue
            pairs = [measure(cluster) for _ in range(arguments.rounds)]
            expect(len(cluster.ranges()) == SETTINGS["cluster.ranges"], "the ranges have changed")
            ratios = sorted(above / below for above, below in pairs)
            sides = [1000 * statistics.median(side) for side in zip(*pairs)]
            print("%-54s %6.2f  (%.2f to %.2f; %.1f ms / %.1f ms)" % (text, statistics.median(ratios), ratios[0], ratios[-1], *sides))
    finally:
        cluster.kill()


if __name__ == "__main__":
    main()
