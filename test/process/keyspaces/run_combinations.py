#!/usr/bin/env python3
"""Every combination of protocol, sharding and rebalancing is refused with its reason, or does what its settings say."""
import concurrent.futures
import contextlib
import re
import shlex
import subprocess
import threading
from pathlib import Path

from harness.cluster import BINARY, ROOT, Cluster, expect, metrics, slot_of, wait_for
from harness.operations import call, create_keyspace, get, id_of, in_zones, join, merge, order
from harness.resp import Error
from harness.runner import Runner

PAGE = Path(ROOT, "docs/using/systems.md")
POLICIES = ("fixed", "dynamic", "proportional")
FIRST_RANGES = 6
LARGE_KEYS = [key for key in map("large:{}".format, range(3000)) if slot_of(key) < 16384 // FIRST_RANGES][:300]  # These begin in one range.


def replicas_of(cluster, keyspace):
    """Maps each range of the keyspace to the set of its nodes."""
    return {row["id"]: {replica["node"] for replica in row["replicas"]} for row in get(cluster, "/v1/ranges?keyspace=" + keyspace["name"])}


def follows_ring(cluster, keyspace, nodes):
    ring = get(cluster, "/v1/ring?keyspace=" + keyspace["name"])
    return len(ring["nodes"]) == nodes and all(sorted(row["owners"]) == row["replicas"] for row in ring["ranges"])


def send(node, keyspace, commands):
    with node.client_connection(30) as client:
        # An ordered pipeline counts as a command on several slots, for which the planner postpones splits.
        replies = client.pipeline([("CAIRN.CONSISTENCY", "ORDER", "KEY"), ("SELECT", keyspace["number"]), *commands])
    expect(not any(isinstance(reply, Error) for reply in replies), "%s: %s" % (keyspace["name"], [r for r in replies if isinstance(r, Error)][:1]))
    return replies[2:]


@contextlib.contextmanager
def writing(cluster, keyspaces):
    """Writes new keys to all keyspaces meanwhile. No write may fail, and the newest node must have them all afterwards."""
    stop, nodes = threading.Event(), list(cluster.nodes)

    def write():
        count = 0
        while count < 100_000 and not (count and stop.is_set()):
            for keyspace in keyspaces:
                send(nodes[count // 5 % len(nodes)], keyspace, [("SET", "key:%d" % i, i) for i in range(count, count + 5)])
            count += 5
        return count
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            stop.set()
    for keyspace in keyspaces:
        for first in range(0, writer.result(), 1000):
            numbers = range(first, min(first + 1000, writer.result()))
            values = send(cluster.nodes[-1], keyspace, [("GET", "key:%d" % i) for i in numbers])
            expect(values == [b"%d" % i for i in numbers], "%s has lost a write" % keyspace["name"])
    print("  %d writes to %d keyspaces, none lost" % (writer.result() * len(keyspaces), len(keyspaces)), flush=True)


def create_all(cluster):
    """Tries each cell of the manual's table, and returns the keyspaces that were accepted."""
    text, made = PAGE.read_text(), []
    reasons = dict(re.findall(r'^(\d+)\. "(.*)"$', text, re.M))
    for protocol, sharding, cells in re.findall(r"^\| `(\w+)` \| `(\w+)` \| (.*) \|$", text, re.M):
        for policy, cell in zip(POLICIES, cells.split(" | "), strict=True):
            body = {"name": "-".join((protocol, sharding, policy)), "consensus": protocol, "sharding": sharding, "compression": "none"}
            body |= {} if "default" in cell else {"rebalancing": policy}
            body |= {"ranges": FIRST_RANGES} if sharding in ("hash", "compound") else {}
            status, answer, _ = call(cluster.nodes[0], "POST", "/v1/keyspaces", body)
            if cell.startswith("no"):
                expect((status, answer["detail"]) == (400, reasons[cell[4:-1]]), "%s gets %s" % (body, answer))
            else:
                expect(status == 201 and answer["rebalancing"] == policy, "%s gets %s" % (body, answer))
                made.append(answer)
    return made


def has_followed_policy(cluster, keyspace, joined):
    ranges = replicas_of(cluster, keyspace)
    taken = sum(joined in nodes for nodes in ranges.values())
    if keyspace["rebalancing"] == "dynamic":
        return taken > 0 and len({get(cluster, "/v1/ranges?keyspace=%s&key=%s" % (keyspace["name"], key))["id"] for key in LARGE_KEYS[::20]}) > 1
    if keyspace["rebalancing"] == "proportional" and keyspace["consensus"] not in ("quorum", "sites"):
        return len(ranges) == FIRST_RANGES // 3 * 4 and taken == 3 * len(ranges) // 4
    expect(len(ranges) == keyspace["ranges"], "%s has %d ranges" % (keyspace["name"], len(ranges)))
    return follows_ring(cluster, keyspace, 4) if keyspace["rebalancing"] == "proportional" else taken >= 3 * len(ranges) // 4


def all_under_a_join(workspace):
    """All accepted combinations take writes and outgrow cluster.split_bytes while a fourth node joins."""
    settings = {"cluster.split_bytes": "1MiB", "cluster.follow_clients": False}
    cluster = Cluster(workspace.path, 3, settings).start()
    keyspaces = create_all(cluster)
    expect(len(keyspaces) == 33, "%d combinations are accepted" % len(keyspaces))
    with writing(cluster, keyspaces):
        for keyspace in keyspaces:
            send(cluster.nodes[0], keyspace, [("SET", key, "x" * 5000) for key in LARGE_KEYS])
        for node in cluster.nodes:
            call(node, "POST", "/v1/storage/flush")
        joined = id_of(join(cluster, settings))
        for keyspace in keyspaces:
            wait_for(lambda keyspace=keyspace: has_followed_policy(cluster, keyspace, joined), "the policy of " + keyspace["name"], 120, 0.2)


def ring_join(workspace):
    """A fourth node takes about a quarter of a leaderless ring, and nothing moves between the others."""
    cluster = Cluster(workspace.path).start()
    keyspaces = [create_keyspace(cluster, name="n%d" % copies, consensus="quorum", rebalancing="proportional", replication_factor=copies)
                 for copies in (2, 3)]
    expect(all(follows_ring(cluster, keyspace, 3) for keyspace in keyspaces), "a new keyspace does not begin on the ring")
    before = [replicas_of(cluster, keyspace) for keyspace in keyspaces]
    with writing(cluster, keyspaces):
        joined = id_of(join(cluster))
        wait_for(lambda: all(follows_ring(cluster, keyspace, 4) for keyspace in keyspaces), "the moves to the new node", 120, 0.2)
    for keyspace, old in zip(keyspaces, before):
        new = replicas_of(cluster, keyspace)
        expect(all(new[row] - old[row] <= {joined} for row in old), "a replica has moved between the old nodes")
        share = sum(joined in nodes for nodes in new.values()) / sum(map(len, new.values()))
        print("  with %d replicas, the new node has %.1f %%" % (keyspace["replication_factor"], 100 * share), flush=True)
        expect(0.2 <= share <= 0.3, "the share of the new node")


def ring_hints(workspace):
    """A sloppy quorum stores the writes for a dead replica on the next node of the ring."""
    cluster = Cluster(workspace.path, 5).start()
    keyspace = create_keyspace(cluster, name="carts", consensus="quorum", rebalancing="proportional", replication_factor=2, sloppy_quorum=True, ranges=16)
    keys = ["cart:%d" % i for i in range(40)]
    send(cluster.nodes[0], keyspace, [("CAIRN.WITH", "ALL", "SET", key, "old") for key in keys])
    nodes = {id_of(node): node for node in cluster.nodes}
    dead = id_of(cluster.nodes[-1])
    nodes.pop(dead).kill()
    for node in nodes.values():
        wait_for(lambda node=node: call(node, "GET", "/v1/nodes/%d" % dead)[1]["state"] == "unreachable", "the loss of the node")

    def stored():
        return {number: metrics(node.admin)['cairn_convergent_hints_total{event="stored"}'] for number, node in nodes.items()}
    used = set()
    for key in keys:
        ring = get(cluster, "/v1/ring?keyspace=carts&key=" + key)
        row = next(row for row in ring["ranges"] if row["id"] == ring["key"]["range"])
        if dead in row["replicas"]:
            before = stored()
            send(cluster.nodes[0], keyspace, [("SET", key, "new")])
            holders = [number for number, count in stored().items() if count > before[number]]
            expect(holders == row["stand_ins"][:1], "the hint for %s went to %s" % (row, holders))
            used.update(holders)
    expect(used, "no key had a replica on the dead node")


def ring_without_a_replaced_node(workspace):
    """After a dead node is replaced, a proportional keyspace follows the ring of the remaining nodes."""
    cluster = Cluster(workspace.path, 4, {"cluster.replace_after": "2s"}).start()
    keyspace = create_keyspace(cluster, name="carts", consensus="quorum", rebalancing="proportional", ranges=8)
    cluster.nodes.pop().kill()
    wait_for(lambda: follows_ring(cluster, keyspace, 3), "a ring of the three other nodes", pause=0.1)


def flexible_quorum(workspace):
    """After a split and after a merge, two of five Multi-Paxos replicas still commit, and three still elect nobody."""
    cluster = Cluster(workspace.path, 5, {"cluster.balance": False, "cluster.wait_for_leader": "2s"}).start()
    keyspace = create_keyspace(cluster, name="paxos", consensus="multipaxos", replication_factor=5, write_quorum=2, ranges=1, rebalancing="fixed")
    key = "user:42"  # Its slot is in the right half, which is the new range.

    def range_of_key():
        return get(cluster, "/v1/ranges?keyspace=paxos&key=" + key)

    def check_quorums(value):
        wait_for(lambda: all(replica["match"] > 0 for replica in range_of_key()["replicas"]) and range_of_key()["leader"], "all replicas")
        leader, *others = sorted(cluster.nodes, key=lambda node: id_of(node) != range_of_key()["leader"]["node"])
        for node in others[:3]:
            node.kill()
        send(leader, keyspace, [("SET", key, value)])
        for node in leader, others[3]:
            node.kill()
        for node in others[:3]:
            node.start()

        def read():
            with others[0].client_connection(30) as client:
                return client("SELECT", keyspace["number"]) == b"OK" and [client("GET", key)]
        reply = wait_for(read, "a reply of the majority")[0]
        expect(str(reply).startswith("CLUSTERDOWN"), "three replicas that lack the write answer %r" % reply)
        for node in leader, others[3]:
            node.start()
        cluster.wait_ready()
        expect(wait_for(lambda: not isinstance(read()[0], Error) and read(), "a leader") == [value], "the write is lost")
    left = range_of_key()["id"]
    order(cluster, "/v1/ranges/%d/split" % left)
    check_quorums(b"split")
    merge(cluster, left)
    check_quorums(b"merged")


def commands_of_the_page(workspace):
    """After each command of the manual's page, the keyspace that it makes or changes stores a key."""
    cluster = Cluster(workspace.path)
    in_zones(cluster, ["east", "east", "west"])
    lines = re.findall(r"^cairnd ((?:keyspace create|config set) .*)$", PAGE.read_text().replace("\\\n", ""), re.M)
    expect(len(lines) >= 5, "the page has only the commands %s" % lines)
    for words in map(shlex.split, lines):
        done = subprocess.run([BINARY, *words, "--address", "127.0.0.1:%d" % cluster.nodes[0].admin], capture_output=True, text=True, timeout=60)
        expect(done.returncode == 0, str(done))
        keyspace = get(cluster, "/v1/keyspaces/" + (words[2] if words[0] == "keyspace" else "default"))
        expect(send(cluster.nodes[1], keyspace, [("SET", "key", "value", "EX", 600), ("GET", "key")]) == [b"OK", b"value"], words[2])


def main():
    runner = Runner(__doc__)
    for check in (all_under_a_join, ring_join, ring_hints, ring_without_a_replaced_node, flexible_quorum, commands_of_the_page):
        runner.check("combinations_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
