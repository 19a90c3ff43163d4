#!/usr/bin/env python3
"""Transactions across ranges that the node of their leaders coordinates, while that node fails and backups are taken."""
from harness.bank import ACCOUNTS, TRANSFER, Bank
from harness.cluster import Cluster, expect, metrics, wait_for
from harness.command_line import cairnd_at as cairnd
from harness.operations import get, id_of, wait_whole
from harness.runner import Runner

SETTINGS = {"cluster.ranges": 6, "cluster.rebalancing": "fixed"}
LONG_SCRIPT = """local function now() local t = redis.call('TIME') return t[1] + t[2] / 1e6 end
redis.call('INCR', KEYS[1])
local start = now()
while now() - start < 3 do for i = 1, 200000 do end end
return redis.call('INCR', KEYS[2])"""


def await_coordinator(cluster):
    """Returns the node that leads all ranges."""
    def sole_leader():
        ids = {(one["leader"] or {}).get("node") for one in get(cluster, "/v1/ranges?keyspace=default")}
        return len(ids) == 1 and next((node for node in cluster.nodes if id_of(node) in ids), None)
    return wait_for(sole_leader, "all leaders on one node", 40, 0.1)


def coordinator_fails(workspace):
    """The clients of the other nodes get no error, and each of their transfers counts once."""
    cluster = Cluster(workspace.path, 3, SETTINGS).start()
    wait_whole(cluster)
    bank = Bank(cluster.ports())
    for stop in ("kill", "terminate"):
        coordinator = await_coordinator(cluster)
        bank.await_transfers()
        bank.down.add(coordinator.client)
        getattr(coordinator, stop)()
        bank.await_transfers()
        coordinator.start()
        cluster.wait_ready()
        bank.down.clear()
    coordinator = await_coordinator(cluster)
    bank.close()

    origin = next(node for node in cluster.nodes if node is not coordinator)
    commits = metrics(origin.admin)["cairn_transaction_commits_total"]
    with origin.client_connection() as client:
        client("CONFIG", "RESETSTAT")
        expect(client("EVAL", TRANSFER, 3, *ACCOUNTS[:2], "another count") == 1, "a last transfer")
        expect(b"cmdstat_incr:calls=2," in client("INFO", "commandstats"), "the client's node counts the calls of its script")
    expect(metrics(origin.admin)["cairn_transaction_commits_total"] == commits, "the client's node has coordinated")


def long_script_under_backups(workspace):
    """A long cross-range script finishes although scheduled backups complete meanwhile."""
    cluster = Cluster(workspace.path, 1, {**SETTINGS, "backup.stores": "main=" + workspace.sub("store")}).start()
    node = cluster.nodes[0]
    cairnd(node, "backup", "schedule", "--every", "1s", "--keep-last", "100")

    def backups():
        return len(get(cluster, "/v1/backups"))
    before = wait_for(backups, "the first backup")
    with node.client_connection(20) as client:
        expect(client("EVAL", LONG_SCRIPT, 2, "a", "b") == 1, "the script's reply")
        expect(backups() > before, "no backup was completed while the script ran")


if __name__ == "__main__":
    runner = Runner(__doc__)
    for check in (coordinator_fails, long_script_under_backups):
        runner.check("gathered_" + check.__name__, check)
    runner.finish()
