"""Deliveries of pub/sub to many subscribers, and invalidations of client-side caches."""
import select
import socket
import subprocess
import time

from harness.client_caches import oldest_cached_value
from harness.cluster import client_fields, expect, wait_for
from harness.resp import Client, encode
from harness.stopwatch import Stopwatch

from ..clients import ask
from ..results import CAIRN, Figures
from ..run import Run

SUBSCRIBERS, MESSAGES, MESSAGE = 1000, 3000, "x" * 64


def subscribers(run: Run, ports: list[int]) -> list[socket.socket]:
    clients = [run.servers.ending.enter_context(Client(ports[i % len(ports)])) for i in range(SUBSCRIBERS)]
    for client in clients:
        client("SUBSCRIBE", "c")
    return [client.socket for client in clients]


def deliveries(port: int, listeners: list[socket.socket]) -> Figures:
    expected = len(listeners) * MESSAGES * len(encode("message", "c", MESSAGE))
    by_number, space = {listener.fileno(): listener for listener in listeners}, bytearray(1 << 20)
    with select.epoll() as ready:
        for listener in listeners:
            ready.register(listener, select.EPOLLIN)
        began = time.perf_counter()
        with subprocess.Popen(["redis-benchmark", "-p", str(port), "-c", "50", "-n", str(MESSAGES), "PUBLISH", "c", MESSAGE], stdout=subprocess.DEVNULL):
            while expected > 0:
                events = ready.poll(10)
                expect(events, "messages are missing")
                for number, _ in events:
                    got = by_number[number].recv_into(space)
                    expect(got, "a subscriber was closed")
                    expected -= got
            return {"deliveries a second": len(listeners) * MESSAGES / (time.perf_counter() - began)}


def fanout(run: Run) -> None:
    """deliveries to 1,000 subscribers on three nodes, vs. one Redis, and with a subscriber that reads nothing"""
    ports, redis = run.servers.cluster().ports(), run.servers.redis().port
    ours, theirs = subscribers(run, ports), subscribers(run, [redis])

    def beside_deaf() -> Figures:
        with Client(ports[1]) as deaf:
            deaf("SUBSCRIBE", "c", "deaf")
            ask(ports[0], "PUBLISH", "deaf", "x" * (20 << 20))  # This fills its socket.
            wait_for(lambda: int(client_fields(ports[1], deaf.socket)["omem"]) > 8 << 20, "the deaf subscriber is behind")
            return deliveries(ports[0], ours)
    run.compare("all read", {CAIRN: lambda: deliveries(ports[0], ours), "Redis": lambda: deliveries(redis, theirs)})
    run.compare("one reads nothing", {"with it": beside_deaf, "without": lambda: deliveries(ports[0], ours)})


def invalidation(run: Run) -> None:
    """how long a client-side cache serves an outdated value when the leader is killed or paused; the promise is one second"""
    cluster = run.servers.cluster()
    with Stopwatch() as watch:
        run.repeat("a kill and a pause", lambda: {"oldest value, ms": 1000 * oldest_cached_value(cluster, 2, watch)})
