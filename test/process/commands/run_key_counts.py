#!/usr/bin/env python3
"""The number of keys, by DBSIZE and by INFO, while keys are written, expire, and nodes die; and keys that expire by themselves."""
import re
import time

from harness.cluster import FIXED_LEADERS, Cluster, expect, http_request, metrics, wait_for
from harness.runner import Runner

SETTLED_S = 2.0  # after the last write


def by_info(cluster):
    """(keys, expires), if all nodes say the same."""
    counts = set()
    for node in cluster.nodes:
        if not node.running():
            continue
        with node.client_connection() as client:
            found = re.search(rb"db0:keys=(\d+),expires=(\d+)", client("INFO", "keyspace"))
        counts.add(tuple(map(int, found.groups())) if found else (0, 0))
    return counts.pop() if len(counts) == 1 else counts


def expect_keys(cluster, keys, expires, what):
    node = next(n for n in cluster.nodes if n.running())
    with node.client_connection() as client:
        expect(client("DBSIZE") == keys, "%s: DBSIZE %s, not %d" % (what, client("DBSIZE"), keys))
    wait_for(lambda: by_info(cluster) == (keys, expires), "%s: INFO %s, not %s" % (what, by_info(cluster), (keys, expires)), SETTLED_S)


def load(client, names, *options):
    for at in range(0, len(names), 1000):
        replies = client.pipeline([("SET", name, "x" * 100, *options) for name in names[at:at + 1000]])
        expect(set(replies) == {b"OK"}, "SET answers %s" % set(replies))


def counts(workspace):
    """The counts of keys and expiries stay exact through overwrites, deletions, a failover and a restart."""
    cluster = Cluster(workspace.path, 3, FIXED_LEADERS).start()  # Otherwise the pipelines gather all leaders on one node.
    names = ["k%d" % i for i in range(20000)]
    with cluster.nodes[0].client_connection(30) as client:
        load(client, names)
        expect_keys(cluster, 20000, 0, "new keys")
        for node in cluster.nodes:  # what is overwritten from here on lies on disk
            expect(http_request(node.admin, "POST", "/v1/storage/flush", 30)[0] == 200, "a flush")
        load(client, names[:10000], "EX", "1000")
        expect_keys(cluster, 20000, 10000, "half of them with an expiry")
        client("HSET", "hash", *[v for i in range(1000) for v in ("f%d" % i, "v")])
        expect(client("DEL", *names[:5000]) == 5000, "DEL")
        expect_keys(cluster, 15001, 5000, "after deletions, and with a hash")
    victim = cluster.nodes[1]
    victim.kill()
    wait_for(lambda: all(r["leader"] for r in cluster.ranges(cluster.nodes[0])), "leaders for all ranges", 10)
    expect_keys(cluster, 15001, 5000, "with other leaders")
    victim.start().wait_ready()
    wait_for(lambda: cluster.ranges_led_by(victim), "the restarted node leads again", 20)
    expect_keys(cluster, 15001, 5000, "after a restart")


def expiry(workspace):
    """Keys that expire together are deleted and leave the counts, although no client asks for them."""
    cluster = Cluster(workspace.path, 3).start()
    with cluster.nodes[0].client_connection(30) as client:
        load(client, ["stays%d" % i for i in range(100)])
        keys, began = ["e%d" % i for i in range(20000)], time.monotonic()
        load(client, keys)
        work = 3 * (time.monotonic() - began)  # A slow machine gets more time to write them again, and to delete them.
        lifetime = 4 + work
        due = int((time.time() + lifetime) * 1000)
        load(client, keys, "PXAT", str(due))
        expect(client("DBSIZE") == 20100, "DBSIZE before they expire")
    wait_for(lambda: time.time() * 1000 >= due, "the expiry", lifetime + 2)
    # Nobody asks for a key, nor for their number.
    wait_for(lambda: sum(metrics(n.admin)["cairn_keys_expired_total"] for n in cluster.nodes) == 20000, "all of them are deleted", 2 + work)
    expect_keys(cluster, 100, 0, "after they have expired")


def main():
    runner = Runner(__doc__)
    runner.check("key_counts", counts)
    runner.check("keys_expire", expiry)
    runner.finish()


if __name__ == "__main__":
    main()
