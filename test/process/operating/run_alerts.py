#!/usr/bin/env python3
"""Status and the alert rules are quiet while real nodes are well, and tell of full keyspaces, failing backups and refusals for memory."""
import json
import os
import random
import socket

from harness.alerts import expect_alerts, scrape
from harness.cluster import Cluster, expect, http_get, metrics, wait_for
from harness.command_line import cairnd
from harness.resp import Error, encode
from harness.runner import Runner

MIB = 1 << 20


def order(node, words):
    return cairnd(*words.split(), "--address=127.0.0.1:%d" % node.admin)


def messages(node):
    return {message["name"]: message for message in json.loads(http_get(node.admin, "/v1/cluster"))["messages"]}


def wait_for_messages(nodes, names):
    wait_for(lambda: all(set(messages(node)) == names for node in nodes), "the messages %s on every node" % sorted(names), 30, 0.05)


def write(client, prefix, count=1500):
    """Returns the errors."""
    replies = [reply for first in range(0, count, 50)
               for reply in client.pipeline([("SET", "%s%d" % (prefix, first + i), "x" * 1000) for i in range(50)])]
    return [reply for reply in replies if isinstance(reply, Error)]


def full_keyspace(workspace):
    """The keyspace has one range, so two of the nodes know its size only by hearsay."""
    nodes = Cluster(workspace.path).start().nodes
    order(nodes[0], "keyspace create pages --number 20 --ranges 1 --max-bytes 1MiB --eviction allkeys-lru")
    wait_for_messages(nodes, set())
    with nodes[0].client_connection(30) as client:
        client("SELECT", 20)
        evicting = []
        for number in range(4):
            expect(not write(client, "page%d:" % number), "a cache refuses writes")
            expect(not any("keyspace_full" in messages(node) for node in nodes), "a cache that evicts is called full")
            evicting.append(scrape(nodes))
        expect_alerts(workspace.path, evicting, set())

        for policy in "noeviction", "volatile-lru":
            order(nodes[0], "keyspace set pages --yes --eviction " + policy)
            wait_for(lambda: any(error.startswith("OOM") for error in write(client, policy, 200)), "OOM")
            wait_for_messages(nodes, {"keyspace_full"})
        expect("keyspace pages is full" in messages(nodes[2])["keyspace_full"]["text"], "the message names no keyspace")
        expect_alerts(workspace.path, [scrape(nodes)], {"CairnKeyspaceFull"})
        order(nodes[0], "keyspace set pages --yes --max-bytes 100MiB")
        wait_for_messages(nodes, set())


def failing_backups(workspace):
    """A failing backup schedule gives a status message and an alert, until a backup succeeds."""
    store = os.path.join(workspace.path, "store")
    nodes = Cluster(workspace.path, settings={"backup.stores": "main=" + store}).start().nodes
    wait_for_messages(nodes, set())
    order(nodes[0], "backup schedule --every 6h")
    wait_for_messages(nodes, {"backup_failing"})
    expect("there is no directory" in messages(nodes[1])["backup_failing"]["text"], "the message gives no reason")
    expect_alerts(workspace.path, [scrape(nodes)], {"CairnBackupsFail"})
    os.mkdir(store)
    order(nodes[0], "backup create")
    wait_for_messages(nodes, set())
    expect_alerts(workspace.path, [scrape(nodes)], set())


def long_backup(workspace):
    """The alert for stuck jobs fires only if a backup's progress stops."""
    settings = {"backup.stores": "main=" + workspace.sub("store"), "backup.bytes_per_second": 2 * MIB}
    node = Cluster(workspace.path, 1, settings).start().nodes[0]
    chance = random.Random(1)
    with node.client_connection(60) as client:
        for i in range(400):
            client("SET", "blob%d" % i, chance.randbytes(100_000))
    order(node, "backup create --no-wait")
    by_progress = {}

    def has_moved_often():
        for job in json.loads(http_get(node.admin, "/v1/jobs")):
            by_progress.setdefault(job["progress"]["done"], scrape([node]))
        return len(by_progress) >= 4
    wait_for(has_moved_often, "progress of the backup", 60, 0.1)
    scrapes = list(by_progress.values())
    expect_alerts(workspace.path, scrapes, set())
    expect_alerts(workspace.path, scrapes[1:2], {"CairnJobStuck"})


def memory_budget(workspace):
    """A node that disconnects clients for its memory budget fires an alert."""
    node = Cluster(workspace.path, 1, {"memory.budget": "64MiB"}).start().nodes[0]
    with node.client_connection(60) as client:
        client("SET", "large", b"x" * (12 * MIB))
    before = scrape([node])
    deaf = [socket.create_connection(("127.0.0.1", node.client)) for _ in range(10)]
    for one in deaf:
        one.sendall(encode("GET", "large"))
    wait_for(lambda: metrics(node.admin)['cairn_memory_refusals_total{subsystem="connections"}'] > 0, "a refusal", 30, 0.1)
    expect_alerts(workspace.path, [before, scrape([node])], {"CairnMemoryRefused"})


def time_windows(workspace):
    """Each window keeps a sorted run of its own, by design."""
    node = Cluster(workspace.path, 1).start().nodes[0]
    order(node, "keyspace create sessions --number 20 --compaction twcs --window 1s --ranges 1")
    with node.client_connection(60) as client:
        client("SELECT", 20)
        chance = random.Random(1)

        def is_deep():
            client.pipeline([("SET", "session%d" % chance.getrandbits(40), "x", "EX", 3600) for _ in range(20)])
            return metrics(node.admin)["cairn_lsm_overlap_depth_max"] > 42
        wait_for(is_deep, "42 windows", 180, 0.25)
    wait_for(lambda: metrics(node.admin)["cairn_lsm_pending_compaction_bytes"] == 0, "the end of the compactions")
    expect_alerts(workspace.path, [scrape([node])], set())


def main():
    runner = Runner(__doc__)
    for check in (full_keyspace, failing_backups, long_backup, memory_budget, time_windows):
        runner.check("alerts_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
