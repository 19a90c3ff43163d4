"""What the Python programs share. run_libraries.py describes their environment and the lines that they print."""
import itertools
import os
import threading
import time

PORTS = [int(port) for port in os.environ["PORTS"].split(",")]
CLUSTER = os.environ["CLIENT"] == "cluster"
TAG = os.environ["TAG"]
STOCK = "STOCK" in os.environ


def say(*words):
    os.write(1, (" ".join(map(str, words)).replace("\n", " ") + "\n").encode())


def make_pool_locks_reentrant():
    """Applies the workaround of docs/using/clients.md#known-problems for a deadlock in redis-py."""
    import redis
    reset = redis.ConnectionPool.reset

    def reset_with_reentrant_lock(pool):
        reset(pool)
        pool._lock = threading.RLock()
    redis.ConnectionPool.reset = reset_with_reentrant_lock


def repeat(seconds, request):
    """An application's requests: one that fails is reported, and the next one comes."""
    for n in itertools.count():
        try:
            request(n)
        except Exception as error:
            say("error", type(error).__name__, error)
        time.sleep(seconds)
