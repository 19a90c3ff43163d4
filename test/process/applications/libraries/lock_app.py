"""Two threads compete for a lock() of redis-py."""
import threading
import time

from redis import Redis
from redis.cluster import ClusterNode, RedisCluster

from common import CLUSTER, PORTS, TAG, repeat, say

SECONDS = 3
held_until = [0, 0]


def compete(i):
    client = (RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", port) for port in PORTS]) if CLUSTER
              else Redis("127.0.0.1", PORTS[i % len(PORTS)]))

    def hold(_):
        lock, asked = client.lock(TAG + "lock", timeout=SECONDS), time.monotonic()
        if not lock.acquire(blocking=False):
            return
        held_until[i] = asked + SECONDS
        try:
            if min(held_until) > time.monotonic():
                say("wrong", "two hold the lock")
            time.sleep(0.03)
            lock.extend(SECONDS, replace_ttl=True)
        finally:
            held_until[i] = 0
            lock.release()
        say("ok", "holder%d" % i)
        time.sleep(0.05)
    repeat(0.02, hold)


for number in (0, 1):
    threading.Thread(target=compete, args=(number,)).start()
