"""The cost of an idle node, of many connections, and of a client that does not read its replies."""
import functools
import socket
import time

from harness.cluster import Demo, Node, client_fields, cpu_seconds, expect, info, wait_for
from harness.resp import encode

from .. import loads
from ..load_tool import KEYS, VALUE, LoadTool
from ..processes import status_mib
from ..results import Figures
from ..run import Run
from ..servers import follower_of

SET = f"SET key:__rand_int__ {VALUE}"
IDLE_CONNECTIONS = 10_000


def idle(run: Run) -> None:
    """time until the demo cluster is ready, and the memory and CPU of its busiest idle node"""
    def measure() -> Figures:
        demo = Demo(str(run.servers.folder() / "demo"))
        try:
            ready, pids = demo.wait_ready(), demo.pids()
            time.sleep(2)  # The work that follows a start does not count.
            before, began = {pid: cpu_seconds(pid) for pid in pids}, time.monotonic()
            time.sleep(5)
            share = max(cpu_seconds(pid) - before[pid] for pid in pids) / (time.monotonic() - began)
            return {"ready_s": ready, "memory_mib": max(status_mib(pid, "VmRSS") for pid in pids), "cpu_percent": 100 * share}
        finally:
            demo.stop()
    run.repeat("Demo cluster", measure)


def start_writes(run: Run, node: Node, clients: int = 100, idle_connections: int = 0) -> LoadTool:
    return LoadTool(node.client, SET.split(), clients, run.options.seconds, idle=idle_connections, rate=run.options.rate)


def latency_of(run: Run, writes: LoadTool) -> Figures:
    got = writes.result(run.options.seconds + 60)
    expect(got["errors"] == 0, got["error"])
    return {"p99_ms": got["p99_ms"]}


def warm_up(run: Run, node: Node, clients: int = 100) -> None:
    """Lets the node take the memory that the writes themselves need."""
    loads.repeat(node.client, SET, 2 * KEYS, KEYS)
    latency_of(run, start_writes(run, node, clients))


def many_connections(run: Run) -> None:
    """10,000 idle and 1,000 active connections compared with 100 active ones, at the same total rate"""
    node = run.servers.cluster(1, {"client.max": 12_000}).nodes[0]
    warm_up(run, node, 1000)
    growth_mib = []

    def crowded() -> Figures:
        before = status_mib(node.pid, "VmRSS")
        writes = start_writes(run, node, 1000, IDLE_CONNECTIONS)
        writes.wait_idle()
        growth_mib.append(status_mib(node.pid, "VmRSS") - before)
        figures = latency_of(run, writes)
        wait_for(lambda: int(info(node.client, "clients")["connected_clients"]) < 10, "closed connections", 20)
        return figures
    run.compare("SET", {"11,000 connections": crowded, "100 connections": lambda: latency_of(run, start_writes(run, node))})
    if growth_mib:  # Later rounds reuse the memory of the first.
        run.record("Memory per idle connection", {"kib": 1024 * max(growth_mib) / IDLE_CONNECTIONS})


def send_without_reading(node: Node, request: bytes) -> socket.socket:
    connection = socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 * 1024)
    connection.connect(("127.0.0.1", node.client))
    connection.sendall(request)
    return connection


def writes_beside(run: Run, node: Node, unread_mib: int) -> Figures:
    before = peak = status_mib(node.pid, "VmRSS")
    with send_without_reading(node, encode("GET", "large") * unread_mib):
        writes, end = start_writes(run, node), time.monotonic() + run.options.seconds
        while time.monotonic() < end:
            peak = max(peak, status_mib(node.pid, "VmRSS"))
            time.sleep(0.01)
        return {**latency_of(run, writes), "memory_growth_mib": peak - before}


def time_to_disconnect(node: Node) -> Figures:
    with node.client_connection() as client:
        expect(client("CONFIG", "SET", "client.output_hard_bytes", 16 << 20) == b"OK", "CONFIG SET")
    began = time.monotonic()
    with send_without_reading(node, encode("MGET", *["large"] * 32)) as connection:
        wait_for(lambda: client_fields(node.client, connection) is None, "a disconnection at the hard limit", 10)
    return {"seconds": time.monotonic() - began}


def slow_reader(run: Run) -> None:
    """latency of other clients, and memory, while one client requests 1 GiB and reads nothing"""
    leader, follower = run.servers.cluster(1).nodes[0], follower_of(run.servers.cluster(3), "large")
    for name, node in (("On the leader", leader), ("Through a follower", follower)):
        with node.client_connection() as client:
            expect(client("SET", "large", "v" * (1 << 20)) == b"OK", "SET")
        warm_up(run, node)
        run.compare(name, {side: functools.partial(writes_beside, run, node, mib) for side, mib in (("slow reader", 1024), ("none", 0))})
    run.repeat("Disconnection above client.output_hard_bytes", lambda: time_to_disconnect(leader))
