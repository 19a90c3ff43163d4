#!/usr/bin/env python3
"""The data directories and backups of every release open whole, and their migration keeps old builds out.

No old build runs: harness/old_data.py has the recordings, and a mock speaks the old hello."""
import contextlib
import hashlib
import hmac
import json
import socket
import socketserver
import threading
from pathlib import Path

from harness.backup_place import Place
from harness.cluster import expect, http_get, wait_for
from harness.old_data import HIDDEN_STREAM, RELEASES, STREAM, OldCluster, database, replies, unpack
from harness.operations import answering, get, join, post, rest, wait_whole
from harness.resp import NOT_YET
from harness.runner import Runner

LEVEL = 34
FIRST, PREVIOUS = RELEASES[0], RELEASES[-1]
LINK_CHANNEL, CALL_CHANNEL = 0, 3


@contextlib.contextmanager
def recorded(workspace, release, **settings):
    """Yields the stopped cluster, and what was recorded with it."""
    facts = unpack(release, workspace.path)
    with OldCluster(workspace.path, release, {"cluster.balance": False, "backup.stores": "main=" + workspace.sub("store"), **settings}) as cluster:
        yield cluster, facts


def compare(node, expected, numbers):
    for keyspace, lines in expected.items():
        def answered():
            found = replies(node, numbers[keyspace], list(lines))
            return not any(reply.replace("'", "").replace('"', "").encode().startswith(NOT_YET) for reply in found.values()) and found
        found = wait_for(answered, "replies from the keyspace %s at node %d" % (keyspace, node.number), 60)
        wrong = {line: (found[line], reply) for line, reply in lines.items() if found[line] != reply}
        expect(not wrong, "node %d differs in the keyspace %s: %s" % (node.number, keyspace, wrong))


def identity_of(node):
    return dict(line.split(" ", 1) for line in Path(node.directory, "data/IDENTITY").read_text().splitlines())


def await_level(nodes):
    """The line `migrating` goes when the node has learned that the cluster has recorded the level."""
    wait_for(lambda: all(identity_of(node).get("level") == str(LEVEL) and "migrating" not in identity_of(node) for node in nodes), "the new level", 60)


def check_transactions(node, acknowledged):
    with database(node, 0) as client:
        for number, count in enumerate(acknowledged):
            left, right = int(client("INCR", "left:%d" % number)), int(client("INCR", "right:%d" % number))
            expect(left == right > count, "account %d has %d and %d after %d transactions" % (number, left - 1, right - 1, count))


def check_feed(node, keys):
    with database(node, 0) as client:
        expect(client("RENAME", HIDDEN_STREAM, STREAM) == b"OK", "the stream is not back")

        def published():
            return sorted(fields[3].decode() for _, fields in client("XRANGE", STREAM, "-", "+") if fields[1] == b"set")
        wait_for(lambda: len(published()) >= len(keys), "the changes that waited", 60)
        expect(published() == sorted(keys), "the feed has published %s" % published())


def check_ended_jobs(cluster, facts):
    node = cluster.nodes[0]
    rest(cluster, 120)
    if "move" in facts.get("jobs", ()):
        holders = [replica["node"] for replica in get(cluster, "/v1/ranges?keyspace=moved")[0]["replicas"]]
        expect(holders == [2], "the moved range is on %s" % holders)
        with database(node, facts["numbers"]["merged"]) as client:  # A merge may be given up, but no range stays frozen.
            expect(client.pipeline([("INCR", "new%d" % i) for i in range(20)]) == [1] * 20, "writes to the merged ranges")
    if "backup" in facts.get("jobs", ()):
        job = get(cluster, "/v1/backup-jobs")[0]
        expect(job["state"] == "done", "the restore: %s" % job)
        compare(node, {"bulk": facts["backup"]["bulk"]}, {"bulk": get(cluster, "/v1/keyspaces/again")["number"]})


def opens(workspace, release, present):
    """The first `present` nodes give all replies of the release. Then the others follow, and all that was under way ends."""
    with recorded(workspace, release, **{"cluster.upgrade_delay": "0s"}) as (cluster, facts):
        for node in cluster.nodes[:present]:
            node.start()
        for node in cluster.nodes[:present]:
            compare(node, facts["replies"], facts["numbers"])
        if release != PREVIOUS:  # That one waits for all nodes, because it may still be rolled back.
            await_level(cluster.nodes[:present])
        check_transactions(cluster.nodes[1], facts.get("transactions", ()))
        if "feed_backlog" in facts:
            check_feed(cluster.nodes[1], facts["feed_backlog"])
        for node in cluster.nodes[present:]:
            node.start()
        await_level(cluster.nodes)
        check_ended_jobs(cluster, facts)
        compare(cluster.nodes[2], facts["replies"], facts["numbers"])
        print("  %d replies; under way: %s" % (sum(map(len, facts["replies"].values())), ", ".join(facts.get("jobs", ["nothing"]))))


def restores(workspace, release):
    """A new cluster restores the backup of the release, and gives the replies of that moment."""
    facts = unpack(release, workspace.path, "store")
    site = Place(workspace, "new", "main=" + workspace.sub("store"))
    site.run("backup verify --deep")
    site.run("backup restore --users")
    compare(site.asked, facts["backup"], facts["numbers"])


# ---- the old hello (docs/internals/formats/peer.md) ----

def counted(data):
    return bytes([len(data)]) + data


def signed(role, nonce, body, secret):
    body += hmac.digest(secret, role + counted(nonce) + body, "sha256")
    return len(body).to_bytes(4, "little") + body


def read_with_length(file):
    return file.read(int.from_bytes(file.read(4), "little"))


@contextlib.contextmanager
def old_listener(node, secret=b"", is_silent=False):
    """Listens in the place of `node` as the first release does, which fails every call. Yields the magics of the hellos."""
    magics = []

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError):
                if is_silent:
                    magics.append(None)
                    return self.rfile.read()
                self.wfile.write(nonce := bytes(16))
                hello = read_with_length(self.rfile)
                magics.append(hello[:4])
                if hello.startswith(b"CRN2") and signed(b"connector", nonce, hello[:-32], secret)[4:] == hello:
                    self.wfile.write(signed(b"acceptor", hello[-48:-32], b"CRN2" + bytes([1, node.number, 1, 0]), secret))
                    self.rfile.read(13)

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = daemon_threads = True

    with Server(("127.0.0.1", node.peer), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield magics
        finally:
            server.shutdown()


def old_hello(node, channel):
    """Greets `node` as an old node 3 does. Returns whether that is accepted, and the reason."""
    with socket.create_connection(("127.0.0.1", node.peer), 10) as connection, connection.makefile("rb") as file:
        hello = b"CRN2" + counted(bytes.fromhex(identity_of(node)["cluster"])) + bytes([3, 1, node.number, channel]) + counted(bytes(16))
        connection.sendall(signed(b"connector", file.read(16), hello, b""))
        welcome = read_with_length(file)
    expect(welcome.startswith(b"CRN2"), "an old node cannot read this welcome: %r" % welcome)
    return welcome[4] == 1, welcome[8:-32].decode()


def files_of(node):
    return {path: (path.stat().st_mtime_ns, path.is_file() and hashlib.sha256(path.read_bytes()).digest()) for path in Path(node.directory, "data").rglob("*")}


def dead_node_is_removed(workspace):
    """A cluster of level 2 with a dead node serves LPUSH, takes a new node, and removes the dead one."""
    with recorded(workspace, FIRST) as (cluster, facts):
        first, second = (node.start() for node in cluster.nodes[:2])
        with database(second.wait_ready(), 0) as client:
            expect(client("LPUSH", "new list", "a") == 1, "LPUSH")
        late = join(cluster)
        expect(identity_of(late)["level"] == str(LEVEL), "the new node would talk to old builds")
        wait_for(lambda: post(cluster, "/v1/nodes/3/decommission")[0] == 202, "the decommission")
        wait_for(lambda: [node["id"] for node in get(cluster, "/v1/nodes")] == [1, 2, 4], "the removal of the dead node", 90)
        wait_whole(cluster)
        compare(late, facts["replies"], facts["numbers"])


def mistaken_rolling_upgrade(workspace):
    """While an old node runs, even a paused one, or a node with another secret, the process names the remedy and changes no byte."""
    with recorded(workspace, FIRST) as (cluster, _):
        node = cluster.nodes[0]
        before = files_of(node)
        for peer, remedies in (({}, ("node by node to 0.33", "or stop all nodes")), ({"secret": b"another"}, ("the same peer.secret",)),
                               ({"is_silent": True}, ("stop that process",))):
            with old_listener(cluster.nodes[2], **peer):
                code = node.start().process.wait(20)
            node.process = None
            expect(code != 0 and all(words in node.tail(1) for words in remedies), "the node has ended with %d: %s" % (code, node.tail()))
            expect(files_of(node) == before, "the refused start has changed the directory")


def returning_old_node(workspace):
    """An old node that was down gets the remedy on every channel, and is never greeted in a way that it understands."""
    with recorded(workspace, FIRST) as (cluster, facts):
        await_level([node.start() for node in cluster.nodes[:2]])
        with old_listener(cluster.nodes[2]) as magics:
            for node in answering(cluster):
                for channel in LINK_CHANNEL, CALL_CHANNEL:
                    is_accepted, reason = old_hello(node.wait_ready(), channel)
                    expect(not is_accepted and "needs Cairn 0.%d or later" % LEVEL in reason, "the welcome says %r" % reason)
                expect("it is node 3, and the cluster needs Cairn" in Path(node.directory, "log").read_text(), "the log lacks the refusal")
            wait_for(lambda: len(magics) >= 10, "attempts to reach node 3")
            expect(set(magics) <= {b"CRN3", b""}, "the hellos are %s" % set(magics))
        compare(cluster.nodes[2].start(), facts["replies"], facts["numbers"])


def previous_release_stays_welcome(workspace):
    """Until its level rises, a cluster of the previous release accepts the old hello and leaves IDENTITY readable for it."""
    with recorded(workspace, PREVIOUS) as (cluster, _):
        first, second = (node.start() for node in cluster.nodes[:2])
        wait_for(lambda: json.loads(http_get(first.admin, "/v1/cluster"))["nodes"]["reachable"] == 2, "two nodes")
        expect(old_hello(first, LINK_CHANNEL)[0] and identity_of(first)["level"] == str(LEVEL - 1), "the previous release is shut out")


def crashes(workspace):
    """The nodes are killed while one asks its peers, after IDENTITY is written, and as soon as the level is proposed."""
    with recorded(workspace, FIRST) as (cluster, facts):
        first, second, third = cluster.nodes
        before = files_of(first)
        with old_listener(second, is_silent=True) as calls:
            first.start()
            wait_for(lambda: calls, "the question")
            first.kill()
        expect(files_of(first) == before, "the question has changed the directory")
        first.start()
        wait_for(lambda: "migrating" in identity_of(first), "the new IDENTITY", pause=0.001)
        first.kill()
        for node in first, second:
            node.start()
        wait_for(lambda: any("is upgraded to level" in node.tail(50) for node in (first, second)), "the proposal", pause=0.001)
        cluster.kill()
        for node in third, first:
            node.start()
        await_level([third, first])
        compare(second.start(), facts["replies"], facts["numbers"])


def main():
    runner = Runner(__doc__)
    for release in RELEASES:
        runner.check("old_data_%s_without_a_node" % release, lambda workspace: opens(workspace, release, 2))
        runner.check("old_data_%s_with_all_nodes" % release, lambda workspace: opens(workspace, release, 3))
    for release in RELEASES[2:]:
        runner.check("old_data_%s_backup" % release, lambda workspace: restores(workspace, release))
    for check in dead_node_is_removed, mistaken_rolling_upgrade, returning_old_node, previous_release_stays_welcome, crashes:
        runner.check("migration_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
