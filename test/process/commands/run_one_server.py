#!/usr/bin/env python3
"""A plain client sees the cluster as one server: in INFO keyspace, CLIENT LIST and CLIENT KILL USER. A cluster client gets each node's share."""
import re
import signal

from harness.cluster import Cluster, expect, wait_for
from harness.resp import Client, Error
from harness.runner import Runner


def key_counts(client):
    found = re.findall(rb"db(\d+):keys=(\d+),expires=(\d+)", client("INFO"))
    return {int(number): (int(keys), int(expiring)) for number, keys, expiring in found}


def counts(workspace):
    """INFO counts the whole cluster's keys for a plain client and a node's share for a cluster client, also if a node is paused."""
    cluster = Cluster(workspace.path, 3, {"cluster.replication_factor": 1}).start()
    with cluster.nodes[0].client_connection() as writer:
        writer.pipeline([("SET", "key:%d" % i, i) for i in range(300)] + [("SELECT", 3), ("SET", "session", 1, "EX", 1000)])
        expect(writer.pipeline([("SELECT", 0), ("DBSIZE",)])[1] == 300, "the number of keys")  # Unlike INFO, it waits for all ranges.
    for node in cluster.nodes:
        with node.client_connection() as client:
            expect(key_counts(client) == {0: (300, 0), 3: (1, 1)}, "node %d counts %s" % (node.number, key_counts(client)))
            expect(client("CONFIG", "GET", "databases") == [b"databases", b"16"], "the number of databases")
    with cluster.nodes[0].client_connection() as client:
        shares = []
        for port in {owner[1] for _, _, owner, *_ in client("CLUSTER", "SLOTS")}:
            with Client(port) as of_cluster:
                shares.append(key_counts(of_cluster).get(0, (0, 0))[0])
        expect(sum(shares) == 300 and max(shares) < 300, "the shares are %s" % shares)
        cluster.nodes[2].process.send_signal(signal.SIGSTOP)
        expect(0 < key_counts(client)[0][0] < 300, "INFO waits for a node that stands still")


def clients(workspace):
    """CLIENT LIST and CLIENT KILL USER reach the connections of all nodes."""
    cluster = Cluster(workspace.path, 3).start()
    with cluster.nodes[0].client_connection() as admin:
        admin("ACL", "SETUSER", "ada", "on", "nopass", "~a*", "+@all")

        def connect_everywhere():
            connections = [node.client_connection() for node in cluster.nodes]
            for number, connection in enumerate(connections):
                connection.pipeline([("AUTH", "ada", "any"), ("CLIENT", "SETNAME", "worker%d" % number)])
            return connections

        def workers(*words):
            return sorted(re.findall(rb"name=(worker\d)", admin("CLIENT", "LIST", *words)))

        connections = connect_everywhere()
        far = connections[2]("CLIENT", "ID")
        expect(workers() == workers("TYPE", "normal") == [b"worker0", b"worker1", b"worker2"] and workers("ID", far) == [b"worker2"], workers())
        expect(admin("CLIENT", "KILL", "LADDR", "127.0.0.1:%d" % cluster.nodes[2].client) == 0, "another filter has left its node")
        expect(admin("CLIENT", "KILL", "USER", "ada") == 3 and workers() == [], "CLIENT KILL USER")
        connections = connect_everywhere()
        expect(admin.pipeline([("MULTI",), ("CLIENT", "KILL", "USER", "ada"), ("EXEC",)])[2] == [1], "in a transaction")
        wait_for(lambda: workers() == [], "the other nodes")


def tokens(workspace):
    """CAIRN.SETTLE does not show a restricted user the stored reply of another user."""
    node = Cluster(workspace.path, 1).start().nodes[0]
    with node.client_connection() as admin, node.client_connection() as ada:
        admin.pipeline([("ACL", "SETUSER", "ada", "on", "nopass", "~a*", "+@all"), ("SET", "secret", "s")])
        ada("AUTH", "ada", "any")
        admin.pipeline([("MULTI",), ("INCR", "a"), ("GET", "secret"), ("CAIRN.ONCE", "theirs", "EXEC")])
        ada("CAIRN.ONCE", "own", "INCR", "a")
        expect([admin("CAIRN.SETTLE", "a", "theirs"), admin("CAIRN.SETTLE", "a", "own"), ada("CAIRN.SETTLE", "a", "own")] == [[1, b"s"], 2, 2],
               "the stored replies")
        for commands in [("CAIRN.SETTLE", "a", "theirs")], [("CAIRN.ONCE", "t", "CAIRN.SETTLE", "a", "theirs")]:
            expect(isinstance(ada.pipeline(commands)[-1], Error), "%s tells the reply of another user" % commands)
        expect(isinstance(ada.pipeline([("MULTI",), ("CAIRN.SETTLE", "a", "theirs"), ("EXEC",)])[2][0], Error), "behind MULTI")


def main():
    runner = Runner(__doc__)
    runner.check("one_server_counts", counts)
    runner.check("one_server_clients", clients)
    runner.check("one_server_tokens", tokens)
    runner.finish()


if __name__ == "__main__":
    main()
