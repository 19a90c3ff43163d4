"""Clients that cache a key with CLIENT TRACKING while its leader fails."""
import itertools
import select
import signal
import threading

from harness.cluster import wait_for
from harness.resp import Client, Error


class Cache(threading.Thread):
    """Caches one counter, and notes how long it still serves a value after a later one was acknowledged."""

    def __init__(self, port, acknowledged, watch):
        super().__init__(daemon=True)
        self.watch = watch
        self.port, self.acknowledged, self.running, self.oldest, self.reads = port, acknowledged, True, 0.0, 0

    def run(self):
        while self.running:
            try:
                with Client(self.port, 30) as client:
                    client.file = client.socket.makefile("rb", 0)  # select() sees all that is not read
                    client.socket.sendall(b"HELLO 3\r\nCLIENT TRACKING ON\r\n")
                    while client.file.readline() not in (b"+OK\r\n", b""):
                        pass
                    while self.running:
                        self.serve(client)
            except OSError:
                continue

    def serve(self, client):
        value = client("GET", "n")
        while isinstance(value, list):  # an invalidation from before the read
            value = client.read()
        if isinstance(value, Error):
            return
        self.reads += 1
        while self.running and not select.select([client.socket], [], [], 0.01)[0]:
            self.look(int(value))
        self.look(int(value))

    def look(self, value):
        now = self.watch.seconds()
        self.oldest = max([self.oldest] + [now - at for later, at in self.acknowledged[-2000:] if later > value])


def oldest_cached_value(cluster, rounds, watch):
    """Leaders die by turns of kill -9 and of SIGSTOP, which closes no connection. The caches are on the other nodes.

    Returns for how many seconds a cache has served an outdated value."""
    Client(cluster.ports()[0])("SET", "n", 0)
    oldest = 0
    for _, how in zip(range(rounds), itertools.cycle([signal.SIGKILL, signal.SIGSTOP])):
        leader, acknowledged = cluster.leader_of("n"), []
        others = [Cache(node.client, acknowledged, watch) for node in cluster.nodes if node is not leader]
        writer = Client(others[0].port, 30)
        for cache in others:
            cache.start()
        wait_for(lambda: all(cache.reads for cache in others), "the caches are filled")
        for i in range(100):
            if i == 50:
                writer.send("INCR", "n")
                leader.process.send_signal(how)
            value = writer.read() if i == 50 else writer("INCR", "n")
            if not isinstance(value, Error):
                acknowledged.append((value, watch.seconds()))
        before = [cache.reads for cache in others]
        wait_for(lambda: writer("INCR", "n") and all(c.reads > n for c, n in zip(others, before)), "the caches follow")
        for cache in others:
            cache.running = False
            cache.join()
            oldest = max(oldest, cache.oldest)
        leader.kill()
        leader.start().wait_ready()
        cluster.wait_caught_up()
    return oldest
