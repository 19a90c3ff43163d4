#!/usr/bin/env python3
"""Blocked clients on three nodes: they get what redis-server gives them, keep their order through changes of leader, and
neither lose an element nor get one twice while leaders are killed."""
import collections
import contextlib
import itertools
import random
import socket
import threading
import time

from harness.cluster import Cluster, expect, info, wait_for
from harness.redis_server import is_after_7_0, redis_port
from harness.resp import Client, Error
from harness.runner import Runner

GROUP = "XGROUP CREATE s g $ MKSTREAM"
READ = "XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS s >"
# Later versions run a woken command anew, so it takes from the first of its keys that has an element, not from the one that woke it.
WOKEN_BY_SECOND_KEY = ("", ["BLPOP a b 0", "BLPOP a 0"], "MULTI; RPUSH b 1; RPUSH a 2; EXEC")
# What is there before, the clients that wait in this order, and what happens then.
SCENES = [
    ("", ["BLPOP a 0", "BRPOP b a 0", "BLMPOP 0 2 b a LEFT COUNT 2", "BLPOP a a 0"], "RPUSH a 1 2 3 4; LPOP a"),
    WOKEN_BY_SECOND_KEY,
    ("", ["BLPOP a 0"], "MULTI; RPUSH a 1; DEL a; EXEC; SET a x; DEL a; SADD a x; FLUSHALL; RPUSH a 2"),
    ("", ["BLPOP c 0", "BLMOVE b c LEFT LEFT 0", "BRPOPLPUSH a b 0"], "RPUSH a 1"),
    ("", ["BRPOPLPUSH a b 0", "BRPOPLPUSH b a 0", "BRPOPLPUSH a a 0"], "RPUSH a 1"),
    ("SET b x", ["BRPOPLPUSH a b 0", "BLPOP a 0"], "RPUSH a 1"),
    ("", ["BLPOP a 0", "BZPOPMAX a 0", "BZMPOP 0 1 a MIN COUNT 5", "BZPOPMIN a 0"], "ZADD a 1 x 2 y 3 z"),
    *[("RPUSH b 2 1", ["BLPOP a 0"], make) for make in ("RENAME b a", "COPY b a", "SORT b STORE a", "LMOVE b a LEFT LEFT")],
    *[("ZADD b 1 x", ["BZPOPMIN a 0"], make) for make in ("ZUNIONSTORE a 1 b", "ZRANGESTORE a b 0 0", "GEOADD a 1 1 x")],
    ("", ["BLPOP a 0"], "RPUSH a" + " 7" * 20000),
    ("XADD s 1 f v", ["XREAD BLOCK 0 STREAMS s 9", "XREAD BLOCK 0 STREAMS s $", "XREAD BLOCK 0 STREAMS t s $ $"], "XADD s 2 f v"),
    (GROUP + "; XGROUP CREATE s h $", [READ, READ, READ.replace(" g ", " h ")], "XADD s 1 f v; XPENDING s g"),
    *[(GROUP + "; SET b x", [READ, READ, "XREAD BLOCK 0 STREAMS s $"], end)
      for end in ("DEL s", "FLUSHALL", "SET s x", "RENAME b s", "XGROUP DESTROY s g", "PEXPIREAT s 1")],
]


def start(workspace):
    return Cluster(workspace.path, 3, {"cluster.sharding": "whole"}).start()


def block(port, command, proto=2):
    """A client whose command has reached the leader."""
    client = Client(port, 30)
    client("HELLO", proto)
    client.id = client("CLIENT", "ID")
    client.send(*command.split())
    with Client(port) as other:
        wait_for(lambda: b"flags=b" in other("CLIENT", "LIST", "ID", client.id), command + " blocks", pause=0.001)
        other("EXISTS", "a", "s")  # travels behind it
        other("EXISTS", "a", "s")  # and behind the second attempt of an XREAD with $
    return client


def unblock(client, *reason):
    with Client(client.port) as other:
        other("CLIENT", "UNBLOCK", client.id, *reason)
    with client:
        return client.read()


def play(ports, scene, proto):
    before, waiting, then = scene
    with Client(ports[0]) as actor:
        def run(text):
            return actor.pipeline([command.split() for command in text.split(";") if command.strip()])
        run("FLUSHALL;" + before)
        clients = [block(port, command, proto) for port, command in zip(itertools.cycle(ports), waiting)]
        return run(then), run("DBSIZE; LLEN a; LLEN b"), [unblock(client) for client in clients]


def as_in_7_4(scene, reply):
    """Redis 7.0 has errors of its own for a consumer whose group or stream is gone. Later it gets those of a new read."""
    if not isinstance(reply, Error) or not reply.startswith(("UNBLOCKED the stream key", "NOGROUP the consumer group")):
        return reply
    return Error("WRONGTYPE Operation against a key holding the wrong kind of value" if scene[2] in ("SET s x", "RENAME b s")
                 else "NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option")


def scenes(workspace):
    """Sequences of blocking commands get the replies of Redis through each node."""
    ports = start(workspace).ports()
    with redis_port() as port:
        for scene, first in itertools.product(SCENES, range(3)):
            if is_after_7_0() and scene is WOKEN_BY_SECOND_KEY:
                continue
            proto = 2 + first % 2
            ours, theirs = play(ports[first:] + ports[:first], scene, proto), play([port], scene, proto)
            theirs[2][:] = [as_in_7_4(scene, reply) for reply in theirs[2]]
            expect(ours == theirs, "%.300r\n  cairn %r\n  redis %r" % (scene, ours, theirs))


def endings(workspace):
    """A blocked client that times out, is unblocked, killed or disconnected takes no element afterwards."""
    for port in start(workspace).ports():
        client = Client(port)
        replies = client.pipeline([("RPUSH", "a", 1), ("BLPOP", "a", 0), ("BLPOP", "a", 0.05), ("EXISTS", "a")])
        expect(replies == [1, [b"a", b"1"], None, 0], "a pipeline: %r" % replies)
        expect(b"BLPOP" not in repr(client("SLOWLOG", "GET")).encode(), "waiting is not slow")
        expect(unblock(block(port, "BLPOP a 0"), "ERROR").startswith("UNBLOCKED"), "CLIENT UNBLOCK ERROR")
        closed, killed, halved = (block(port, "BLPOP a 0") for _ in range(3))
        closed.close()
        client("CLIENT", "KILL", "ID", killed.id)
        halved.send("SET", "behind", 1)
        halved.socket.shutdown(socket.SHUT_WR)
        wait_for(lambda: info(port, "clients")["blocked_clients"] == "0", "nobody waits")
        replies = client.pipeline([("RPUSH", "a", 2), ("LPOP", "a"), ("EXISTS", "behind")])
        expect(replies == [1, b"2", 0], "clients that are gone take nothing: %r" % replies)


def copies(workspace):
    """WAIT and WAITAOF count the replicas that have a write, and WAIT blocks until a dead one has caught up."""
    cluster = Cluster(workspace.path).start()
    leader = cluster.leader_of("k")
    near, far = (node for node in cluster.nodes if node is not leader)
    client = near.client_connection(30)
    replies = client.pipeline([("SET", "k", 1), ("WAIT", 2, 0), ("WAITAOF", 1, 2, 0), ("MULTI",), ("WAIT", 2, 0), ("EXEC",)])
    expect((replies[1], replies[2], replies[5]) == (2, [1, 2], [1]), "all nodes run: %r" % replies)
    far.kill()
    wait_for(lambda: client("SET", "k", 2) == b"OK", "a write with two nodes")
    expect([client("WAIT", 1, 0), client("WAIT", 2, 100)] == [1, 1], "one node is down")
    expect(unblock(block(near.client, "WAIT 2 0")) == 1, "CLIENT UNBLOCK ends a WAIT")
    client.send("WAIT", 2, 0)
    far.start()
    expect(client.read() == 2, "the node has caught up")


def block_in_own_millisecond(port, command):
    """A leader that dies within 250 ms has told nobody its place. The next one goes by the nodes' clocks: here, by one."""
    client, now = block(port, command), time.time_ns() // 10 ** 6
    wait_for(lambda: time.time_ns() // 10 ** 6 > now, "the next millisecond", pause=0.001)
    return client


def leader_changes(workspace):
    """Blocked clients keep waiting, in their order, when the leader is killed or stopped."""
    cluster = start(workspace)
    for number, end in enumerate(("kill", "terminate"), 1):
        leader = cluster.leader_of("a")
        others = [node.client for node in cluster.nodes if node is not leader]
        clients = [block_in_own_millisecond(others[i % 2], "BLPOP a 0") for i in range(6)]
        reader, own = block(others[0], "XREAD BLOCK 0 STREAMS s $"), block(leader.client, "BLPOP a 100")
        endless = [block(leader.client, command) for command in ("BLPOP a 0", "BLPOP a b c 0", "XREAD BLOCK 0 STREAMS s $")]
        for client in endless:
            client.send("SET", "behind", 1)
        getattr(leader, end)()
        expect(end == "kill" or own.read() is None, "a node that stops answers its blocked clients")
        for client in endless:
            with contextlib.suppress(ConnectionError):
                expect(False, "a wait without a timeout has ended with %r" % client.read())
        for port in others:
            wait_for(lambda: Client(port)("INCR", "probe") in range(99), "a new leader")
        wait_for(lambda: info(cluster.leader_of("a").client, "clients")["waiters_at_leaders"] == "7", "all clients wait again")
        Client(others[1]).pipeline([("RPUSH", "a", *range(6)), ("XADD", "s", number, "f", "v")])
        replies = [client.read() for client in clients]
        expect(replies == [[b"a", b"%d" % i] for i in range(6)], "after %s: %r" % (end, replies))
        expect(reader.read() == [[b"s", [[b"%d-0" % number, [b"f", b"v"]]]]], "XREAD after " + end)
        expect(Client(others[0])("EXISTS", "behind") == 0, "a command has run behind a wait that got no reply")
        leader.start()
        cluster.wait_ready().wait_caught_up(lag=0)


class Queue:
    """Producers and consumers of one list. With `steady`, no client disconnects or uses the node that is killed next."""

    def __init__(self, ports, steady):
        self.ports, self.steady, self.running = ports, steady, True
        self.numbers, self.pushed, self.received, self.excuses = itertools.count(), [], [], []
        self.threads = [threading.Thread(target=self.work, args=(step,), daemon=True) for step in [self.push] * 2 + [self.pop] * 6]
        self.at = {}
        for thread in self.threads:
            thread.start()

    def work(self, step):
        while self.running:
            port = self.at[threading.get_ident()] = random.choice(self.ports)
            try:
                with Client(port, 30) as client:
                    while self.running and port in self.ports and step(client):
                        pass
            except OSError:
                pass

    def push(self, client):
        elements = [b"%d" % next(self.numbers) for _ in range(random.randrange(1, 4))]
        if isinstance(client("RPUSH", "q", *elements), int):
            self.pushed += elements
        return True

    def pop(self, client):
        try:
            client.send("BLPOP", "q", random.choice([0.001, 0.3, 2]))
            if not self.steady and random.random() < 0.002:
                return self.excuses.append("disconnected")
            reply = client.read()
        except OSError:
            return self.excuses.append("broken")
        if isinstance(reply, list):
            self.received.append(reply[1])
        elif isinstance(reply, Error) and reply.startswith("INDETERMINATE"):
            self.excuses.append("indeterminate")
        return True


def kills(workspace, rounds, steady):
    """Consumers of a queue get no element twice while leaders are killed, and lose one only with an unknown outcome."""
    cluster = start(workspace)
    queue = Queue(cluster.ports(), steady)
    for _ in range(rounds):
        wanted = len(queue.received) + 1000
        wait_for(lambda: len(queue.received) >= wanted, "1000 more pops", 60)
        leader = cluster.leader_of("q")
        queue.ports = [port for port in cluster.ports() if port != leader.client or not steady]
        wait_for(lambda: set(queue.at.values()) <= set(queue.ports), "clients leave the leader")
        leader.kill()
        leader.start().wait_ready()
    queue.running = False
    for thread in queue.threads:
        thread.join()
    known = queue.received + Client(cluster.wait_ready().ports()[0])("LRANGE", "q", 0, -1)
    twice, missing = len(known) - len(set(known)), len(set(queue.pushed) - set(known))
    print("  kills=%d pops=%d twice=%d missing=%d, pops under way: %s"
          % (rounds, len(queue.received), twice, missing, dict(collections.Counter(queue.excuses))), flush=True)
    expect(twice == 0 and missing <= len(queue.excuses), "elements are lost or doubled")


def main():
    runner = Runner(__doc__)
    for check in (scenes, endings, copies, leader_changes):
        runner.check("blocking_" + check.__name__, check)
    runner.check("blocking_kills_steady", lambda w: kills(w, runner.rounds(2, 30), True))
    runner.check("blocking_kills_disconnects", lambda w: kills(w, runner.rounds(2, 100), False))
    runner.finish()


if __name__ == "__main__":
    main()
