"""Sends the same bytes to each server, and compares the CPU time of all their threads."""
import contextlib
import math
import os
import pathlib
from statistics import geometric_mean
from typing import Iterator

from harness.cluster import Cluster, cpu_seconds, expect, http_request, wait_for
from harness.resp import Client, encode

from ..clients import ask, checked
from ..processes import wait_quiet
from ..results import BEFORE, CAIRN, REDIS_7, REDIS_8, Cell
from ..run import Run
from ..servers import DURABLE, pids_of
from .catalog import WORKLOADS, Kind, Step, Workload
from .templates import Operations
from .uses import USES

CONNECTIONS = 8
# Polling would count as CPU time although no command needs it.
SETTINGS = {"memory.budget": "2GiB", "runtime.spin": 0, "runtime.polled_reads": False}
NO_CACHES = ["--storage.block_cache_bytes=256KiB", "--storage.hot_row_bytes=0"]
END_REQUEST, END_REPLY = encode("ECHO", "end of pipeline"), b"end of pipeline\r\n"


def pieces(items: list[bytes], size: int) -> Iterator[list[bytes]]:
    return (items[at:at + size] for at in range(0, len(items), size))


def await_replies(client: Client) -> None:
    """Replies are not parsed, because a slow client would change how many commands a server gets at once."""
    replies = bytearray(b"\r\n")
    while not replies.endswith(END_REPLY):
        received = client.socket.recv(1 << 18)
        expect(received, "the server has closed the connection")
        replies += received
    error = replies.find(b"\r\n-")
    expect(error < 0, f"the server answers {replies[error + 2:error + 200]!r}")


class Server:
    """Redis, and the part of Cairn's side that is the same."""

    def __init__(self, port: int, pids: list[int]) -> None:
        self.port, self.pids = port, pids

    def flush(self) -> None:
        """Redis has no memtables."""

    def restart_without_caches(self) -> None:
        """Redis has all its data in memory."""

    def drop_page_cache(self) -> None:
        """Redis reads no files."""

    def settled_cpu_seconds(self) -> float:
        return cpu_seconds(*self.pids)

    def send(self, step: Step, pipelines: list[bytes]) -> None:
        for session in pieces(pipelines, CONNECTIONS if step.kind is Kind.RECONNECT else len(pipelines)):
            with contextlib.ExitStack() as stack:
                clients = [stack.enter_context(Client(self.port, 120)) for _ in session[:CONNECTIONS]]
                for concurrent in pieces(session, CONNECTIONS):
                    if step.kind is Kind.COLD:
                        self.drop_page_cache()
                    for client, pipeline in zip(clients, concurrent):
                        client.socket.sendall(pipeline)
                    for client in clients[:len(concurrent)]:
                        await_replies(client)

    def scan(self) -> None:
        with Client(self.port, 120) as client:
            cursor = b"0"
            while (cursor := checked(client, "SCAN", cursor, "COUNT", 100)[0]) != b"0":
                pass

    def perform(self, step: Step, pipelines: list[bytes]) -> None:
        if step.kind is Kind.SCAN:
            return self.scan()
        for part in pieces(pipelines, math.ceil(len(pipelines) / max(step.flushes, 1))):
            self.send(step, part)
            if step.kind is Kind.EXPIRE:
                wait_for(lambda: ask(self.port, "DBSIZE") == 0, "the expiry of all keys", 120, 0.3)
            if step.flushes:
                self.flush()

    def microseconds(self, step: Step, pipelines: list[bytes]) -> float:
        if step.kind is Kind.COLD:
            self.restart_without_caches()
        before = self.settled_cpu_seconds()
        self.perform(step, pipelines)
        return (self.settled_cpu_seconds() - before) / step.count * 1e6


class CairnServer(Server):
    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster.ports()[0], pids_of(cluster))
        self.cluster = cluster

    def flush(self) -> None:
        for node in self.cluster.nodes:
            status, text = http_request(node.admin, "POST", "/v1/storage/flush", 120)
            expect(status < 300, text)

    def restart_without_caches(self) -> None:
        self.flush()
        self.settled_cpu_seconds()
        for node in self.cluster.nodes:
            node.terminate(60)
            node.flags += NO_CACHES
        self.pids = pids_of(self.cluster.start())
        ask(self.port, "DBSIZE")  # The node counts its keys once after a start.

    def drop_page_cache(self) -> None:
        for path in pathlib.Path(self.cluster.nodes[0].directory).rglob("*.sst"):
            with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def settled_cpu_seconds(self) -> float:
        """The flushes and compactions that a step has caused count too."""
        wait_quiet(self.pids, 0.1, 0.05 * len(self.pids))
        return cpu_seconds(*self.pids)


def measure(run: Run, name: str, workload: Workload, cells: dict[str, Cell]) -> None:
    """Adds one round to the cells of the workload. Each round has new servers, because the steps change the data."""
    servers: dict[str, Server] = {side: CairnServer(run.servers.cluster(workload.nodes, SETTINGS | workload.settings, binary))
                                  for side, binary in run.programs.of(CAIRN, BEFORE).items()}
    for side, program in list(run.programs.of(REDIS_8, REDIS_7).items())[:1]:
        redis = run.servers.redis(*DURABLE, program=program)
        servers[side] = Server(redis.port, redis.pids)
    operations = Operations(name, workload.keys, workload.skew)
    for step in workload.steps:
        run.seconds_left()
        pipelines = [b"".join(piece) + END_REQUEST for piece in pieces(list(operations.make(step.template, step.count)), step.pipeline)]
        for side, server in servers.items():
            if step.name:
                cells.setdefault(f"{name}, {step.name}", {}).setdefault(side, []).append({"cpu_us": server.microseconds(step, pipelines)})
            else:
                server.perform(step, pipelines)
    run.servers.end_servers()


def measure_all(run: Run, chosen: dict[str, Workload]) -> None:
    for name in filter(run.wants, chosen):
        cells: dict[str, Cell] = {}
        for _ in range(run.options.rounds):
            measure(run, name, chosen[name], cells)
        for row, cell in cells.items():
            run.keep(row, cell)
            run.show(row)
    if rows := list(run.result.cells.values()):
        means = {side: [{"cpu_us": geometric_mean(row[side][number]["cpu_us"] for row in rows)} for number in range(run.options.rounds)] for side in rows[0]}
        run.keep(f"geometric mean of {len(rows)} rows", means)


def workloads(run: Run) -> None:
    """the CPU time of ordinary application workloads, compared with Redis with `appendfsync always`; --only takes names of workloads"""
    measure_all(run, WORKLOADS)


def uses(run: Run) -> None:
    """the same for locks, completion, paging and other patterns, each at its usual size and at ten times that"""
    measure_all(run, USES)
