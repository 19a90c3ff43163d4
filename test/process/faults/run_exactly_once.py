#!/usr/bin/env python3
"""Leaders are killed under 50 clients of the other nodes. No client gets an error, and every INCR counts once.

  tokens    The node of the clients is killed. They repeat with CAIRN.ONCE through another one, and everything counts once.
  rows      Tokens move with their keys and databases, and nobody takes them for keys or changes."""
import itertools
import threading

from harness.busy_client import BusyClient, advance_all, stop_all
from harness.cluster import Cluster, expect, metrics, wait_for
from harness.operations import create_keyspace, get, merge, order
from harness.resp import Client, Error
from harness.runner import Runner

CLIENTS = 50
COUNT_BOTH = "redis.call('INCR', ARGV[1]) return redis.call('INCR', KEYS[1])"  # it does not name its second key


def counting(key, start, depth):
    """Returns the step of a client that counts one key up with pipelines of that depth, and knows every reply in advance."""
    def step(client, number):
        value = start + number * depth
        replies = client.pipeline([("INCR", key)] * depth)
        expect(replies == list(range(value + 1, value + depth + 1)), "%s after %d: %r" % (key, value, replies))
    return step


def kills(workspace, count):
    """Forwarded increments get the right replies and are applied exactly once while their leader is killed."""
    cluster = Cluster(workspace.path, 3, {"cluster.redirect": "never"}).start()
    values, depths, asked = [0] * CLIENTS, [1 + i % 3 * 7 for i in range(CLIENTS)], 0
    for _ in range(count):
        cluster.wait_caught_up()
        victim = cluster.leader_of("{once}")
        others = [node for node in cluster.nodes if node is not victim]
        asked -= sum(metrics(node.admin)["cairn_resp_inquiries_total"] for node in others)
        counters = [BusyClient(others[i % 2].client, counting("{once}%d" % i, values[i], depths[i])) for i in range(CLIENTS)]
        advance_all(counters, 1, "all clients count")
        victim.kill()
        advance_all(counters, 1, "all clients go on")
        wrong = stop_all(counters)
        expect(not wrong, "%d wrong replies: %s" % (len(wrong), wrong[:2]))
        asked += sum(metrics(node.admin)["cairn_resp_inquiries_total"] for node in others)
        values = [value + counter.done * depth for value, counter, depth in zip(values, counters, depths)]
        victim.start()
        cluster.wait_ready()
    with cluster.nodes[0].client_connection() as client:
        stored = client("MGET", *("{once}%d" % i for i in range(CLIENTS)))
    expect([int(value) for value in stored] == values, "the stored values are not the acknowledged ones")
    expect(asked > 0, "no write was under way at any kill")
    print("  %d kills, %d INCRs, %d of them in doubt: no error, none lost, none doubled" % (count, sum(values), asked))


def once(client, token, *commands):
    """One command as it is, or several as a transaction."""
    if len(commands) == 1:
        return client("CAIRN.ONCE", token, *commands[0])
    return client.pipeline([("MULTI",), *commands, ("CAIRN.ONCE", token, "EXEC")])[-1]


class Repeater(threading.Thread):
    """Counts through the first port until that fails. Then it repeats its last two tokens through the second one."""

    def __init__(self, ports, keys, form):
        super().__init__(daemon=True)
        self.ports, self.keys, self.form = ports, keys[:2 if form else 1], form
        self.value = 0
        self.wrong = None

    def count(self, client, value):
        first, last = self.keys[0], self.keys[-1]
        commands = ([("INCR", first)], [("INCR", first), ("INCR", last)], [("EVAL", COUNT_BOTH, 1, first, last)])[self.form]
        reply = once(client, "count-%d" % value, *commands)
        if reply != ([value, value] if self.form == 1 else value):
            self.wrong = "%s to %d: %r" % (commands, value, reply)
        self.value = value

    def wrong_results(self):
        return [self.wrong] if self.wrong else []

    def run(self):
        try:
            with Client(self.ports[0], 30) as client:
                while not self.wrong:
                    self.count(client, self.value + 1)
        except OSError:
            self.repeat()

    def repeat(self):
        try:
            with Client(self.ports[1], 30) as client:
                for value in range(self.value, self.value + 3):  # answered, in doubt, new
                    self.count(client, value)
                stored = client("MGET", *self.keys)
            if stored != [b"%d" % self.value] * len(self.keys):
                self.wrong = "%s after %d: %r" % (self.keys, self.value, stored)
        except OSError as error:
            self.wrong = "%s: %r" % (self.keys, error)


def tokens(workspace, count):
    """A write that a client repeats with its token through another node is applied once, also across ranges."""
    cluster = Cluster(workspace.path, 3, {"cluster.redirect": "never"}).start()
    apart = 0
    for turn in range(count):
        cluster.wait_caught_up()
        ports = [cluster.nodes[(turn + i) % 3].client for i in range(2)]
        clients = [Repeater(ports, ["%d:%d:%s" % (turn, i, end) for end in "ab"], i % 3) for i in range(18)]
        apart += sum(len({cluster.range_of(key)["id"] for key in client.keys}) > 1 for client in clients)
        for client in clients:
            client.start()
        wait_for(lambda: all(client.wrong or client.value > 1 for client in clients), "all clients count", 30)
        cluster.nodes[turn % 3].kill()
        for client in clients:
            client.join()
        wrong = [client.wrong for client in clients if client.wrong]
        expect(not wrong, "%d clients got a wrong reply: %s" % (len(wrong), wrong[:2]))
        cluster.nodes[turn % 3].start()
        cluster.wait_ready()
    expect(apart > 0, "no client had keys of two ranges")


def same(reply, expected):
    expect(reply == expected, "%r in place of %r" % (reply, expected))


def select(client, number):
    wait_for(lambda: client("SELECT", number) == b"OK", "the keyspace %d" % number)


def tokens_move(cluster, client, other):
    number = create_keyspace(cluster, name="ordered", sharding="range")["number"]
    select(client, number)
    select(other, number)

    def ranges(count):
        return wait_for(lambda: (found := get(cluster, "/v1/ranges?keyspace=ordered")) and len(found) == count and found, "the ranges")

    def repeat(through):
        for key in "az":
            same(once(through, "t", ("INCR", key)), 1)
        same(once(through, "u", ("RENAME", "z", "b")), b"OK")
        same(once(through, "v", ("INCR", "a"), ("GETDEL", "b")), [2, b"1"])
        same(through("KEYS", "*"), [b"a"])
        same(through("DBSIZE"), 1)

    repeat(client)
    left = ranges(1)[0]["id"]
    order(cluster, "/v1/ranges/%d/split?key=m" % left)
    ranges(2)
    repeat(other)
    merge(cluster, left)
    ranges(1)
    repeat(client)


def tokens_are_no_changes(client, other):
    other("HELLO", 3)
    other("CLIENT", "TRACKING", "ON", "BCAST", "NOLOOP")
    for number, keys in enumerate((["a"], ["a", "b", "c"])):
        other("WATCH", *keys)
        same(once(client, number, ("DEL", *keys)), 0)
        same(other.pipeline([("MULTI",), ("EXISTS", *keys), ("EXEC",)])[-1], [0])
    client("SET", "last", 1)
    same(other.read(), [b"invalidate", [b"last"]])
    other("RESET")
    same(other("FLUSHALL"), b"OK")
    client("SET", "a", 1)
    same(once(other, 0, ("DEL", "a")), 1)


def rows(workspace):
    """Tokens are invisible as keys, move with their keys, belong to one database, and need a keyspace with one leader."""
    cluster = Cluster(workspace.sub("slots"), 3, {"cluster.redirect": "never"}).start()
    with Client(cluster.ports()[0]) as client, Client(cluster.ports()[1]) as other:
        tokens_are_no_changes(client, other)
        tokens_move(cluster, client, other)
        select(client, create_keyspace(cluster, name="leaderless", consensus="quorum")["number"])
        same(once(client, "t", ("INCR", "k")), Error("ERR CAIRN.ONCE needs a keyspace with one leader"))
    cluster.kill()
    with Client(Cluster(workspace.sub("whole"), 1, {"cluster.sharding": "whole"}).start().ports()[0]) as client:
        for database, _ in itertools.product((3, 0), range(2)):
            select(client, database)
            same(once(client, "t", ("INCR", "k")), 1)
        for _ in range(2):  # the token outlives the flush of its own transaction
            same(once(client, "u", ("INCR", "k"), ("FLUSHDB",)), [2, b"OK"])
        same(once(client, "t", ("INCRBY", "k", 5)), 5)


def main():
    runner = Runner(__doc__)
    runner.check("exactly_once", lambda workspace: kills(workspace, runner.rounds(3, 50)))
    runner.check("tokens", lambda workspace: tokens(workspace, runner.rounds(2, 30)))
    runner.check("rows", rows)
    runner.finish()


if __name__ == "__main__":
    main()
