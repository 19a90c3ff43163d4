#!/usr/bin/env python3
"""Two of three nodes acknowledge writes while the third is down. Then one of the two loses a file, and starts beside the node
that lags, before the one with the intact disk. No acknowledged write may be lost, and the log must name the file."""
import glob
import os
import shutil

from harness.admin_api import ask
from harness.cluster import Cluster, expect, wait_for
from harness.health import said, well
from harness.log_files import log_batches
from harness.operations import create_keyspace
from harness.recovery import recover
from harness.resp import Error
from harness.runner import Runner

SETTINGS = {"cluster.ranges": 2, "cluster.wait_for_leader": "1500ms", "storage.reserve_bytes": "1MiB"}
KEYS = ["order:%d" % number for number in range(100)]

# Every kind of file in a data directory.
KINDS = ("IDENTITY", "SEGMENTS", "NO_USERS", "PEERS", "LOCK", "RESERVE", "SCRUB", "log/0/*.log", "shard-0/CURRENT", "shard-0/MANIFEST-*",
         "shard-0/ROWS", "sst/*.sst", "admin-token", "peer-secret")


def data_path(node, name):
    return os.path.join(node.directory, "data", name)


def number_in_identity(node):
    with open(data_path(node, "IDENTITY")) as identity:
        return next(int(line.split()[1]) for line in identity if line.startswith("node "))


def text_of_log(node):
    return node.tail(lines=10_000)


def connect(node, database):
    client = node.client_connection()
    wait_for(lambda: client("SELECT", database) == b"OK", "database %d" % database)
    return client


def acknowledge_without_third(workspace, keyspace=None):
    cluster = Cluster(workspace.path, settings=SETTINGS).start()
    intact, _, lagging = cluster.nodes
    if keyspace:
        create_keyspace(cluster, number=1, **keyspace)
        cluster.wait_ready()
    client = connect(intact, 1 if keyspace else 0)
    for key in KEYS:
        expect(client("SET", key, "new") == b"OK", "a first write")
    expect(ask(intact.admin, "POST", "/v1/storage/flush?on=all").status == 200, "a flush")
    wait_for(lambda: all(glob.glob(data_path(cluster.nodes[1], kind)) for kind in KINDS), "a file of each kind")
    lagging.kill()
    for key in KEYS:
        wait_for(lambda key=key: client("SET", key, "paid") == b"OK", "a write on two nodes")
    cluster.kill()
    return cluster


def expect_all_writes(node):
    values = wait_for(lambda: (reply := node.client_connection()("MGET", *KEYS)) and isinstance(reply, list) and reply, "a read")
    expect(values == [b"paid"] * len(KEYS), "%d acknowledged writes are lost" % (len(KEYS) - values.count(b"paid")))


def has_started_or_refused(node):
    return not node.running() or node.client_connection()("PING") == b"PONG"


def start_beside_lagging_node(cluster, name, must_wait=False):
    """`name` is what the log must contain, or None."""
    intact, damaged, lagging = cluster.nodes
    damaged.start()
    lagging.start()
    for node in damaged, lagging:
        wait_for(lambda node=node: has_started_or_refused(node), "node %d to start" % node.number)
    # The two nodes have the time of cluster.wait_for_leader to elect a leader that lacks the writes.
    reply = lagging.client_connection()("MSET", "a", "1", "b", "1")
    if must_wait:
        expect(reply != b"OK", "the node that lags and the damaged one have accepted a write")
        wait_for(lambda: "replica_damaged" in [message["name"] for message in said(damaged)["messages"]], "the status to say so")
    if name:
        wait_for(lambda: name in text_of_log(damaged), "the log to name " + name)
    intact.start().wait_ready()
    expect_all_writes(intact)
    if damaged.running():
        wait_for(lambda: well(intact), "all replicas to be healthy", 30, 0.05)
        intact.kill()
        expect_all_writes(damaged)
    else:
        expect(name == "IDENTITY", "the node has refused to start: " + damaged.tail())
        damaged.process = None


def lose_file(workspace, pattern, how):
    """A node that has lost or truncated one of its files does not form a majority that lacks acknowledged writes."""
    cluster = acknowledge_without_third(workspace)
    damaged = cluster.nodes[1]
    files = {path for path in glob.glob(data_path(damaged, "**"), recursive=True) if os.path.isfile(path)}
    known = {path for kind in KINDS for path in glob.glob(data_path(damaged, kind))}
    expect(all(path.endswith(".tmp") for path in files - known), "KINDS lacks %s" % (files - known))
    is_log = pattern.endswith(".log")
    path = log_batches(damaged)[-1].path if is_log else max(glob.glob(data_path(damaged, pattern)))
    changes = how is os.remove or os.path.getsize(path) > 0
    how(path)
    start_beside_lagging_node(cluster, os.path.basename(path) if changes else None, must_wait=is_log)


def log_folder_deleted(workspace):
    """A node whose WAL folder is gone waits for the intact node instead of electing a lagging one."""
    cluster = acknowledge_without_third(workspace)
    name = os.path.basename(log_batches(cluster.nodes[1])[-1].path)
    shutil.rmtree(data_path(cluster.nodes[1], "log"))
    start_beside_lagging_node(cluster, name, must_wait=True)


def overwrite(path, offset, content):
    with open(path, "r+b") as file:
        file.seek(offset)
        file.write(content)


def log_tail_zeroed(workspace):
    """A node whose WAL ends in zeros waits for the intact node instead of electing a lagging one."""
    cluster = acknowledge_without_third(workspace)
    first = log_batches(cluster.nodes[1])[-20]
    overwrite(first.path, first.offset, bytes(os.path.getsize(first.path) - first.offset))
    start_beside_lagging_node(cluster, os.path.basename(first.path), must_wait=True)


def last_batch_damaged(workspace):
    """A node whose last WAL batch is corrupt waits for the intact node instead of electing a lagging one."""
    cluster = acknowledge_without_third(workspace)
    last = log_batches(cluster.nodes[1])[-1]
    overwrite(last.path, last.offset + last.length - 4, b"\xa5" * 4)
    start_beside_lagging_node(cluster, os.path.basename(last.path), must_wait=True)


def garble_next_batch(node):
    last = log_batches(node)[-1]
    overwrite(last.path, last.offset + (last.length + 4095) // 4096 * 4096, b"\xa5" * 700)


def power_failure_garbles_all_logs(workspace):
    """If a power failure garbles the end of every WAL, the cluster recovers all acknowledged writes by itself."""
    cluster = acknowledge_without_third(workspace)
    for node in cluster.nodes:
        garble_next_batch(node)
    cluster.start()
    expect_all_writes(cluster.nodes[2])
    wait_for(lambda: well(cluster.nodes[0]), "all replicas to be healthy", 30, 0.05)
    for node in cluster.nodes:
        wait_for(lambda node=node: "every replica has caught up" in text_of_log(node), "node %d to catch up" % node.number)
        wait_for(lambda node=node: not os.path.exists(data_path(node, "log/0/damaged-tail")), "the marker to go")


def operator_recovers_from_garbled_log(workspace):
    """The power failure destroys one node. The only other one with the writes cannot know that it still has them."""
    cluster = acknowledge_without_third(workspace)
    lost = cluster.nodes.pop(0)
    garble_next_batch(cluster.nodes[0])
    for node in cluster.nodes:
        node.start()
    recover(cluster, "/v1/recovery?lost=%d" % number_in_identity(lost))
    expect_all_writes(cluster.nodes[1])


def quorum_keyspace_with_zeroed_tail(workspace):
    """A replica whose WAL ends in zeros joins no read quorum until the intact replica is back."""
    cluster = acknowledge_without_third(workspace, {"name": "carts", "consensus": "quorum"})
    intact, damaged, lagging = cluster.nodes
    first = log_batches(damaged)[-20]
    overwrite(first.path, first.offset, bytes(os.path.getsize(first.path) - first.offset))
    for node in damaged, lagging:
        node.start()
    for node in damaged, lagging:
        wait_for(lambda node=node: has_started_or_refused(node), "node %d to start" % node.number)
        reply = connect(node, 1)("GET", KEYS[-1])
        expect(isinstance(reply, Error), "a quorum read without the intact replica returns %r" % reply)
    intact.start().wait_ready()
    wait_for(lambda: connect(damaged, 1)("GET", KEYS[-1]) == b"paid", "the last write")


def main():
    runner = Runner(__doc__)
    for check in (log_folder_deleted, log_tail_zeroed, last_batch_damaged, power_failure_garbles_all_logs,
                  operator_recovers_from_garbled_log, quorum_keyspace_with_zeroed_tail):
        runner.check(check.__name__, check)
    for pattern in KINDS:
        kind = os.path.basename(pattern).strip("*.-").lower()
        for word, how in ("deleted", os.remove), ("emptied", lambda path: os.truncate(path, 0)):
            runner.check("%s_file_%s" % (kind, word), lambda workspace, pattern=pattern, how=how: lose_file(workspace, pattern, how))
    runner.finish()


if __name__ == "__main__":
    main()
