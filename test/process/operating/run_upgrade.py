#!/usr/bin/env python3
"""The level of a cluster rises only when every node runs this build, and then keeps the released build out.
CAIRND_RELEASED names the cairnd of the previous release; `scripts/endure 1 upgrade` builds it and sets that."""
import os
import threading

from harness.cluster import BINARY, Cluster, Failure, Node, expect, free_base, wait_for
from harness.history import check_history
from harness.load import Load
from harness.operations import call, get, join, order, wait_whole
from harness.runner import Runner

LEVEL = 34
RELEASED = os.environ.get("CAIRND_RELEASED")


def ask(node, *argv):
    with node.client_connection() as client:
        return client(*argv)


def level_of(node):
    with open(os.path.join(node.directory, "data", "IDENTITY")) as identity:
        return next((int(line.split()[1]) for line in identity if line.startswith("level ")), 0)


def has_level(node):
    return level_of(node) == LEVEL


class ConvergentRows:
    """Rows of keyspaces without one leader, and a client that goes on writing through the nodes that are up."""

    OLD = (("SET", "text", "v"), ("SET", "timed", "v", "EX", 3600), ("INCRBY", "count", 5), ("SET", "timed count", 5, "EX", 3600),
           ("INCR", "timed count"), ("SADD", "set", "a", "b"), ("SREM", "set", "a"), ("HSET", "hash", "f", "v"),
           ("EXPIRE", "hash", 3600), ("HINCRBY", "hash", "n", 2), ("SET", "kept", "v", "EX", 3600), ("PERSIST", "kept"),
           ("SET", "deleted", "v"), ("DEL", "deleted"), ("SADD", "expired", "a"), ("PEXPIRE", "expired", 1))
    READS = (("MGET", "text", "timed", "count", "timed count", "kept", "deleted"), ("SMEMBERS", "set"), ("HMGET", "hash", "f", "n"),
             ("EXISTS", "expired"), *(("PEXPIRETIME", key) for key in ("text", "timed", "timed count", "hash", "kept")))

    def __init__(self, cluster, down):
        self.nodes, self.down, self.over = list(cluster.nodes), down, threading.Event()
        self.numbers = [call(self.nodes[0], "POST", "/v1/keyspaces", {"name": name, "ranges": 2, **fields})[1]["number"]
                        for name, fields in (("q", {"consensus": "quorum"}), ("s", {"consensus": "sites", "siblings": True}))]
        cluster.wait_ready()
        for number in self.numbers:
            self.run(self.nodes[0], number, self.OLD)
        self.before = [self.run(self.nodes[1], number, self.READS) for number in self.numbers]
        expect(all(replies[0] == [b"v", b"v", b"5", b"6", b"v", None] for replies in self.before), "old rows: %r" % self.before)
        self.tried, self.answered = 0, []
        self.writer = threading.Thread(target=self.write, daemon=True)
        self.writer.start()

    @staticmethod
    def run(node, number, commands):
        with node.client_connection() as client:
            reply = client("SELECT", number)
            expect(reply == b"OK", "SELECT %d: %r" % (number, reply))
            return [client(*command) for command in commands]

    def write(self):
        while not self.over.wait(0.02) and self.tried < 20000:
            self.tried = turn = self.tried + 1
            node = self.nodes[turn % 3]
            commands = (("SET", "new%d" % turn, turn, "EX", 3600), ("SADD", "members", turn), ("EXPIRE", "members", 3600), ("INCR", "turns"))
            try:
                replies = None if node.client in self.down else self.run(node, self.numbers[turn % 2], commands)
            except (OSError, Failure):
                continue
            if replies and replies[:3] == [b"OK", 1, 1] and isinstance(replies[3], int):
                self.answered.append(turn)

    def check_old(self, node):
        now = [self.run(node, number, self.READS) for number in self.numbers]
        expect(now == self.before, "convergent rows of the released build: %r, not %r" % (now, self.before))

    def check_new(self):
        self.over.set()
        self.writer.join()
        for parity, number in enumerate(self.numbers):
            turns = [turn for turn in self.answered if turn % 2 == parity]
            members, count, *rest = self.run(self.nodes[0], number, [("SMEMBERS", "members"), ("GET", "turns")] + [
                (command, "new%d" % turn) for turn in turns for command in ("GET", "TTL")])
            expect(turns and set(turns) <= set(map(int, members)), "members that were answered")
            expect(len(turns) <= int(count) <= (self.tried + 1) // 2, "%s increments of %d" % (count, len(turns)))
            expect(rest[::2] == [b"%d" % turn for turn in turns] and min(rest[1::2]) > 3000, "strings with their expiry")
        print("  %d turns of convergent writes were answered, and are all there" % len(self.answered))


def upgrade(workspace):
    """A rolling upgrade under load, with one rollback, loses nothing, and the other nodes answer without an error."""
    cluster = Cluster(workspace.path, binary=RELEASED).start()
    first, second, third = cluster.nodes
    ask(first, "SET", "old", "value")
    ask(first, "HSET", "old hash", *(word for i in range(200) for word in (i, "x" * 50_000)))
    load = Load(cluster.ports(), rate=3000)
    load.start()
    convergent = ConvergentRows(cluster, load.down)

    def errors_since(what):
        """Error replies since the last call. Commands whose connection ended without a reply are printed only."""
        writes = load.writes
        wait_for(lambda: load.writes > writes + 1000, "load")
        expect(load.quiesce(), "commands without an answer")
        errors = load.indeterminate + load.refused
        print("  %s: %d INDETERMINATE, %d refused, %d without a reply" % (what, load.indeterminate, load.refused, load.given_up))
        load.indeterminate = load.refused = load.given_up = 0
        load.resume()
        wait_for(lambda: load.writes > writes + 1500, "load")
        return errors

    def replace(node, binary):
        expect(errors_since("a node has started") == 0, "errors while no node stopped")
        load.down.add(node.client)
        node.terminate()
        expect(errors_since("%s has stopped" % ("the released build" if node.binary == RELEASED else "this build")) == 0, "errors at other nodes")
        node.binary = binary
        node.start(["env", "CAIRN_CLUSTER__UPGRADE_DELAY=0s"] if binary == BINARY else [])
        cluster.wait_ready()
        load.down.discard(node.client)
        convergent.check_old(node)

    for node, binary in ((first, BINARY), (second, BINARY), (second, RELEASED), (third, BINARY)):
        replace(node, binary)
        expect(all(level_of(each) == LEVEL - 1 for each in cluster.nodes), "another level in a mixed cluster")
    replace(second, BINARY)
    wait_for(lambda: all(map(has_level, cluster.nodes)), "the new level on all nodes")
    expect(ask(third, "GET", "old") == b"value", "the released build's key")
    expect(ask(third, "HGET", "old hash", 199) == b"x" * 50_000, "the released build's hash")
    join(cluster)
    wait_for(lambda: all(abs(node["ranges_held"] - 15) <= 3 for node in get(cluster, "/v1/nodes")), "a share for a fourth node", 60)
    order(cluster, "/v1/ranges/1/split")
    order(cluster, "/v1/ranges/2/merge")
    wait_whole(cluster)
    expect(errors_since("the new level, a join, a split and a merge") == 0, "errors after the last stop")
    convergent.check_old(third)
    convergent.check_new()
    check_history(load, cluster)
    load.stop()

    third.terminate()
    expect(third.start(binary=RELEASED).process.wait(20) != 0, "the released build starts on a directory of the new level")
    third.start(binary=BINARY).wait_ready()
    late = Node(workspace.sub("late"), free_base(), 5, flags=["--join", "127.0.0.1:%d" % first.peer], binary=RELEASED).start()
    wait_for(lambda: "needs Cairn 0.%d or later" % LEVEL in late.tail(), "the refusal of a new node of the released build")


def joins(workspace):
    """Until the level rises, a new node of either build joins through a leader of the other one."""
    for name, leader, newcomer in (("released", RELEASED, BINARY), ("upgraded", BINARY, RELEASED)):
        first = Cluster(workspace.sub(name), 1, {"cluster.ranges": 2}, RELEASED).start().nodes[0]
        ask(first, "SET", "key", "value")
        first.terminate()
        first.start(binary=leader).wait_ready()
        late = Node(workspace.sub(name + "/node2"), free_base(), 2, flags=["--join", "127.0.0.1:%d" % first.peer], binary=newcomer)
        expect(ask(late.start().wait_ready(), "GET", "key") == b"value" and level_of(late) == LEVEL - 1, "a node that has joined the %s one" % name)


def new_cluster(workspace):
    """A new cluster has the latest cluster level from its start."""
    cluster = Cluster(workspace.path).start()
    expect([ask(node, "LPUSH", "list", "a") for node in cluster.nodes] == [1, 2, 3], "LPUSH in a new cluster")
    wait_for(lambda: all(map(has_level, cluster.nodes)), "the new level on all nodes")


def main():
    runner = Runner(__doc__)
    runner.check("level_of_new_cluster", new_cluster)
    runner.check_with("CAIRND_RELEASED", "upgrade", lambda workspace, _: upgrade(workspace))
    runner.check_with("CAIRND_RELEASED", "joins_beside_the_release", lambda workspace, _: joins(workspace))
    runner.finish()


if __name__ == "__main__":
    main()
