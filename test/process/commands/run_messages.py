#!/usr/bin/env python3
"""Messages, caches of clients and MONITOR on three nodes: beside redis-server, with a deaf subscriber, and through kills."""
import socket

from harness.beside_redis import compare
from harness.client_caches import oldest_cached_value
from harness.cluster import SHORTEST_BOUND_S, Cluster, client_fields, expect
from harness.redis_server import redis_port
from harness.resp import Client
from harness.runner import Runner
from harness.stopwatch import Stopwatch

SCENES = [
    ["a 2 SUBSCRIBE x y", "b 1 PSUBSCRIBE x*", "b 2 SUBSCRIBE x x", "c 1 PUBLISH x 1", "a 1", "b 2", "c 1 PUBLISH z ''",
     "c 1 PUBSUB NUMSUB x y z", "c 1 PUBSUB NUMPAT", "c 1 PUBSUB CHANNELS y*", "a 1 PING", "a 1 PING x", "a 1 GET k",
     "a 1 MULTI", "a 1 RESET", "b 2 UNSUBSCRIBE x none", "b 1 PUNSUBSCRIBE", "b 1 UNSUBSCRIBE", "b 1 GET k"],
    ["a 1 SSUBSCRIBE x", "b 1 SUBSCRIBE x", "c 1 SPUBLISH x 1", "a 1", "c 1 PUBSUB SHARDNUMSUB x", "c 1 PUBSUB SHARDCHANNELS",
     "a 1 SUBSCRIBE y", "a 1 SUNSUBSCRIBE", "a 1 SUNSUBSCRIBE", "c 1 PUBSUB nosuch", "c 1 PUBSUB NUMPAT x"],
    ["a 1 SUBSCRIBE x", "b 1 MULTI", "b 1 SET k 1", "b 1 PUBLISH x 1", """b 1 EVAL "return redis.call('publish', 'x', 2)" 0""",
     "c 1 PUBLISH x 0", "a 1", "b 1 EXEC", "a 2", "b 1 MULTI", "b 1 PUBLISH x 3", "b 1 DISCARD", "b 1 PUBLISH x 4", "a 1"],
    ["a 1 CLIENT TRACKING ON " + options for options in ("PREFIX a", "OPTIN OPTOUT", "BCAST OPTIN", "BCAST PREFIX a PREFIX ab",
                                                         "REDIRECT 999999", "x", "OPTIN", "OPTOUT", "BCAST")]
    + ["a 1 CLIENT CACHING NO", "a 1 CLIENT CACHING YES", "a 1 CLIENT TRACKINGINFO", "a 1 CLIENT GETREDIR",
       "a 1 CLIENT TRACKING OFF", "a 1 CLIENT CACHING YES", "a 1 CLIENT TRACKINGINFO", "a 1 CLIENT GETREDIR"],
    ["a 1 SUBSCRIBE __redis__:invalidate", "b 1 CLIENT TRACKING ON REDIRECT @a", "b 1 GET k", "c 1 SET k 1", "a 1",
     "c 1 FLUSHALL", "a 1"],
]
# In RESP3 the invalidations come on the connection itself. Each scene ends with one, to show that no other came before.
TRACKING = [
    ["a 1 CLIENT TRACKING ON", "a 1 MGET k l m", "b 1 SET k 1", "a 1", "b 1 SET k 2", "b 1 DEL l", "c 1 RPUSH m 1", "a 1"],
    ["a 1 CLIENT TRACKING ON NOLOOP", "a 1 MGET k l", "a 1 SET k 1", "b 1 SET l 1", "a 1"],
    ["a 1 CLIENT TRACKING ON OPTIN", "a 1 GET k", "a 1 CLIENT CACHING YES", "a 1 GET l", "b 1 MSET k 1 l 1", "a 1"],
    ["a 1 CLIENT TRACKING ON OPTOUT", "a 1 CLIENT CACHING NO", "a 1 GET k", "a 1 GET l", "b 1 MSET k 1 l 1", "a 1"],
    ["a 1 CLIENT TRACKING ON BCAST PREFIX p PREFIX q", "b 1 SET k 1", "b 1 SET p1 1", "a 1", "c 1 HSET q f 1", "a 1"],
    ["a 1 CLIENT TRACKING ON OPTIN", "a 1 CLIENT CACHING YES", "a 1 MULTI", "a 1 GET k", "a 1 GET l", "a 1 EXEC",
     """b 1 EVAL "redis.call('set', 'l', 1)" 0""", "a 1"],
    ["a 1 CLIENT TRACKING ON BCAST PREFIX p PREFIX q", "b 1 MSET p2 1 k 1 p1 1 p2 2", "a 1",
     """c 1 EVAL "for i = 1, 9 do redis.call('incr', 'q' .. i % 2) end" 0""", "a 1"],
    ["b 1 SET k 1", "a 1 CLIENT TRACKING ON", "a 1 GET k", "b 1 PEXPIRE k 300", "a 1", "a 1 GET k", "a 1"],
]


def start(workspace, **settings):
    return Cluster(workspace.path, 3, settings).start()


def scenes(workspace):
    """Sequences of Pub/Sub and client tracking commands get the replies of Redis."""
    ports = start(workspace, **{"cluster.sharding": "whole"}).ports()
    compare(ports, SCENES)
    compare(ports, TRACKING, [3])


def monitor(workspace):
    """MONITOR on each node prints the lines of Redis, also for scripts and passwords."""
    def lines(port):
        with Client(port) as watcher, Client(port) as client:
            watcher("MONITOR")
            client.pipeline([("SET", "k", b"a b\r\n\"\xff"), ("AUTH", "secret"), ("CONFIG", "GET", "x"), ("nosuch",)])
            client("EVAL", "return redis.call('get', KEYS[1])", 1, "k")
            client("ECHO", "end")
            seen = []
            for _ in range(5):
                seen.append(watcher.read().split(b" ", 1)[1].replace(b"%d" % client.socket.getsockname()[1], b""))
            # The commands of a script come from its leader, perhaps behind later ones of the client.
            return seen[:3] + sorted(seen[3:])
    with redis_port() as reference:
        wanted = lines(reference)
        for port in start(workspace).ports():
            seen = lines(port)
            expect(seen == wanted, "%r\n%r" % (seen, wanted))


def subscriber(port, channel):
    client = Client(port, 30)
    client("SUBSCRIBE", channel)
    return client


def one_order(workspace):
    """Subscribers on all nodes get the messages of a channel in one order, which keeps each publisher's own."""
    ports = start(workspace).ports()
    listeners, publishers = [subscriber(port, "c") for port in ports], [Client(port) for port in ports]
    for i in range(1000):
        for client in publishers:
            client.send("PUBLISH", "c", "%d %d" % (client.port, i))
    expect(all(client.read() == 3 for client in publishers for _ in range(1000)), "PUBLISH counts three subscribers")
    heard = [[client.read()[2].split() for _ in range(3000)] for client in listeners]
    expect(heard[0] == heard[1] == heard[2], "all subscribers have one order")
    for port in ports:
        expect([int(i) for sender, i in heard[0] if int(sender) == port] == list(range(1000)), "a publisher's order is kept")


def deaf_subscriber(workspace):
    """A subscriber that does not read is disconnected at its output limit, and another one gets every message."""
    ports = start(workspace).ports()
    deaf, hearing, publisher = subscriber(ports[1], "c"), subscriber(ports[1], "c"), Client(ports[0])
    deaf.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    most = 0
    for i in range(800):
        message = b"%065536d" % i
        publisher("PUBLISH", "c", message)
        expect(hearing.read()[2] == message, "the other subscriber gets everything")
        most = max(most, int((client_fields(ports[1], deaf.socket) or {"omem": 0})["omem"]))
    print("  the deaf subscriber held %.1f MiB at most" % (most / 2**20))
    expect(client_fields(ports[1], deaf.socket) is None and 16 << 20 < most <= 32 << 20, "it is closed at its limit")


def caches(workspace, rounds, watch):
    """The manual promises one second, which `scripts/bench invalidation` measures on a quiet machine."""
    oldest = oldest_cached_value(start(workspace), rounds, watch)
    expect(oldest < SHORTEST_BOUND_S, "a cache served a value for %.2f s after the next write" % oldest)


def main():
    runner = Runner(__doc__)
    for check in (scenes, monitor, one_order, deaf_subscriber):
        runner.check("messages_" + check.__name__, check)
    with Stopwatch() as watch:
        runner.check("messages_caches", lambda workspace: caches(workspace, runner.rounds(2, 30), watch))
    runner.finish()


if __name__ == "__main__":
    main()
