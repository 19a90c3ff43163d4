#!/usr/bin/env python3
"""Commands through nodes that do not lead their range: every one is answered in time when the range has lost its majority,
also by nodes that hold none of it; replies longer than a frame between nodes come whole, and leave nothing behind when their
client has gone; cluster clients that ask every node see every key once."""
import json
import signal
import socket
import threading

from harness.cluster import FIXED_LEADERS, Cluster, expect, expect_in_time, http_get, metrics, slot_of, wait_for
from harness.logins import call
from harness.resp import Client, Error
from harness.runner import Runner
from harness.stopwatch import Stopwatch

WAIT = 5.0  # cluster.wait_for_leader


def majority_lost(workspace):
    """Commands for a range without a majority fail in time on every node, also on one without a replica."""
    cluster = Cluster(workspace.sub("majority"), 5, {"cluster.redirect": "never", "cluster.wait_for_outcome": "5s"}).start()
    lost = cluster.ranges()[0]
    ports = {n["id"]: int(n["client_addr"].rsplit(":", 1)[1]) for n in json.loads(http_get(cluster.nodes[0].admin, "/v1/nodes"))}
    held = [ports[r["node"]] for r in lost["replicas"]]
    key = next("k%d" % i for i in range(10 ** 6) if lost["slots"][0] <= slot_of("k%d" % i) <= lost["slots"][1])
    commands = [("GET", key), ("SET", key, "v"), ("WATCH", key), ("DBSIZE",), ("KEYS", "*"), ("FLUSHALL",), ("SCAN", "0", "COUNT", "1000000")]
    for node in cluster.nodes:
        if node.client in held[:2]:
            node.kill()
    live = [node for node in cluster.nodes if node.running()]
    expect(len(live) == 3 and any(node.client not in held for node in live), "a live node without a replica is wanted")
    answers = {}

    def ask(node, command):
        with Stopwatch() as watch, Client(node.client, 4 * WAIT) as client:
            answers[node.number, command[0]] = (client(*command), watch.seconds())

    threads = [threading.Thread(target=ask, args=(node, command)) for node in live for command in commands]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for node in live:
        for command in commands:
            reply, took = answers.get((node.number, command[0]), (None, 0))
            expect(isinstance(reply, Error) and reply.startswith(("CLUSTERDOWN", "INDETERMINATE")),
                   "%s at node %d is answered with %r after %.1f s" % (command[0], node.number, reply, took))
    expect_in_time(max(took for _, took in answers.values()), WAIT + 2, "the last error has come")
    cluster.kill()


def long_replies(workspace):
    """A reply of 96 MiB is forwarded through each node, and forwarding ends when its clients have gone."""
    cluster = Cluster(workspace.sub("long"), 3, {"cluster.redirect": "never", **FIXED_LEADERS}).start()
    value, copies = b"x" * (24 << 20), 4
    with Client(cluster.nodes[0].client, 60) as client:
        expect(client("SET", "big", value) == b"OK", "SET of 24 MiB")
    command = ["MGET"] + ["big"] * copies
    for node in cluster.nodes:
        with Client(node.client, 60) as client:
            expect(client(*command) == [value] * copies, "96 MiB through node %d" % node.number)
    leader = cluster.leader_of("big")
    other = next(node for node in cluster.nodes if node is not leader)
    for _ in range(5):  # clients that are gone before the reply has come
        with socket.create_connection(("127.0.0.1", other.client)) as client:
            client.sendall(b"*%d\r\n$4\r\nMGET\r\n" % (copies + 1) + b"$3\r\nbig\r\n" * copies)

    seen = [-1]

    def quiet():
        seen.append(sum(metrics(node.admin)["cairn_resp_forwarded_total"] for node in cluster.nodes))
        return seen[-1] == seen[-2]

    wait_for(quiet, "nothing is forwarded any more", pause=0.5)
    cluster.kill()


def every_key_once(workspace):
    """DBSIZE, KEYS and SCAN of a cluster client cover each key once over all nodes, and a plain client sees all keys."""
    cluster = Cluster(workspace.sub("keys"), 3).start()
    keys = 1000
    with Client(cluster.nodes[0].client) as client:
        client.pipeline([["SET", "key:%d" % i, "v"] for i in range(keys)])
    counted, listed, scanned = 0, [], []
    for node in cluster.nodes:
        with Client(node.client) as client:
            expect(client("DBSIZE") == keys, "a plain client sees all keys")
            client("CLUSTER", "SLOTS")
            counted += client("DBSIZE")
            listed += client("KEYS", "*")
            cursor = None
            while cursor != b"0":
                cursor, found = client("SCAN", cursor or "0", "COUNT", "100")
                scanned += found
    expect(counted == keys, "DBSIZE of all nodes together is %d" % counted)
    expect(len(listed) == len(set(listed)) == keys, "KEYS of all nodes: %d" % len(listed))
    expect(len(scanned) == len(set(scanned)) == keys, "SCAN of all nodes: %d" % len(scanned))
    cluster.kill()


def unknown_outcome(workspace):
    """A forwarded write runs once after a failover, and an unknown outcome gives INDETERMINATE or closes the connection, as configured."""
    cluster = Cluster(workspace.path, 3).start()
    leader = cluster.leader_of("k")
    told, closed = (node.client_connection() for node in cluster.nodes if node is not leader)
    closing = next(node for node in cluster.nodes if node.client == closed.port)
    expect(call(closing, {}, "PATCH", "/v1/config?scope=node", {"client.close_if_indeterminate": True}).status == 200, "the setting of one node")
    expect([told("INCR", "k"), closed("INCR", "k")] == [1, 2], "both nodes forward")
    leader.process.send_signal(signal.SIGSTOP)
    for client in (told, closed):
        client.send("INCR", "k")
    expect(sorted([told.read(), closed.read()]) == [3, 4], "the next leader runs both, once")
    for client in (told, closed):
        client.send("CAIRN.WITH", "all", "INCR", "k")
    expect(told.read().startswith("INDETERMINATE"), "the error by default")
    expect(closed.file.read() == b"", "a closed connection with client.close_if_indeterminate")


def main():
    runner = Runner(__doc__)
    runner.check("majority-lost", majority_lost)
    runner.check("long-replies", long_replies)
    runner.check("every-key-once", every_key_once)
    runner.check("unknown-outcome", unknown_outcome)
    runner.finish()


if __name__ == "__main__":
    main()
