#!/usr/bin/env python3
"""Collections that no log entry holds are copied, changed and restored whole or not at all, also across kill -9."""
import os

from harness.cluster import FIXED_LEADERS, Cluster, expect, metrics, wait_for
from harness.runner import Runner


def start(workspace):
    cluster = Cluster(workspace.path, 3, {"cluster.sharding": "whole", **FIXED_LEADERS}).start()  # Every command is forwarded.
    leader = cluster.leader_of("k")
    return cluster, next(node for node in cluster.nodes if node is not leader).client_connection(400)


def check(client, wanted, *argv):
    reply = client(*argv)
    expect(reply == wanted, "%.100r answers %.200r" % (argv[:3], reply))


def copies(workspace):
    """RENAME of a very large hash keeps all fields, and is atomic when all nodes are killed during it."""
    cluster, client = start(workspace)
    values = [os.urandom(3 << 20 if i < 3 else 40_000) for i in range(1000)]
    for i, value in enumerate(values):
        check(client, 1, "HSET", "hash", i, value)
    check(client, b"OK", "RENAME", "hash", "moved")
    check(client, [values[0], values[999]], "HMGET", "moved", 0, 999)
    leader = cluster.leader_of("k")

    def syncs():
        return metrics(leader.admin)["cairn_log_syncs_total"]
    before = syncs()
    client.send("RENAME", "moved", "hash")
    wait_for(lambda: syncs() > before + 50, "the first pieces")
    cluster.kill()
    client = cluster.start().nodes[0].client_connection(400)
    keys = client("KEYS", "*")
    expect(len(keys) == 1 and sorted(client("HVALS", keys[0])) == sorted(values), "after kill -9 in a RENAME: %r" % keys)


def huge_changes(workspace):
    """One command removes tens of MiB from a sorted set, and the rest survives DUMP and RESTORE."""
    _, client = start(workspace)
    members = [b"%02000d" % i for i in range(24_000)]
    for part in (members[:12_000], members[12_000:]):
        check(client, len(part), "ZADD", "z", *(word for member in part for word in (0, member)))
    check(client, 23_000, "ZREMRANGEBYRANK", "z", 500, -501)
    check(client, b"OK", "RESTORE", "back", 0, client("DUMP", "z"))
    check(client, members[:500] + members[-500:], "ZRANGE", "back", 0, -1)


def huge_elements(workspace):
    """BLPOP, BZPOPMIN and SPOP return an element of 5 MiB."""
    _, client = start(workspace)
    element = os.urandom(5 << 20)
    for add, pop, rest in ((["RPUSH", "k"], "BLPOP", []), (["ZADD", "k", 1], "BZPOPMIN", [b"1"])):
        check(client, 1, *add, element)
        check(client, [b"k", element, *rest], pop, "k", 0)
    check(client, 1, "SADD", "k", element)
    check(client, element, "SPOP", "k")


if __name__ == "__main__":
    runner = Runner(__doc__)
    for test in (copies, huge_changes, huge_elements):
        runner.check("large_collections_" + test.__name__, test)
    runner.finish()
