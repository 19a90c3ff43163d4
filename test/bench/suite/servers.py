"""The servers that benchmarks start, and the programs of Redis and etcd that load them."""
import contextlib
import functools
import os
import pathlib
import re
import subprocess
from typing import Any, Sequence

from harness.cluster import BINARY, Cluster, Node, Workspace, expect, free_base, wait_for
from harness.redis_server import RedisServer

from .load_tool import KEYS
from .results import Figures

DEFAULT_RANGES = {"cluster.ranges": None}  # Without this setting, a cluster of the tests has 16 ranges that never merge.
# Without this setting, the leaders of a benchmark stay spread. Most sections choose their nodes by their roles, or measure forwarding.
FOLLOWING = {"cluster.follow_clients": True}
# A rewrite of the file would slow down Redis in some turns, and its child the other sides in the next ones.
DURABLE = ("--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0")


class CustomTest:
    """A command instead of one of redis-benchmark's own tests. Its random numbers are below `keys`."""

    def __init__(self, name: str, command: list[str], keys: int = KEYS) -> None:
        self.name, self.command, self.keys = name, command, keys


class RedisTarget:
    """Anything that redis-benchmark can load. That program stops at the first error reply."""

    def __init__(self, name: str, port: int, pids: list[int], clustered: bool = False, options: Sequence[str] = ()) -> None:
        self.name, self.port, self.pids, self.clustered, self.options = name, port, pids, clustered, options

    def with_tls(self, port: int, authority: str) -> "RedisTarget":
        return RedisTarget(self.name + "-tls", port, self.pids, self.clustered, ("--tls", "--cacert", authority))

    def with_user(self, user: str, password: str) -> "RedisTarget":
        return RedisTarget(self.name + "-" + user, self.port, self.pids, self.clustered, ("--user", user, "-a", password))

    def run(self, test: CustomTest | str, requests: int, clients: int, pipeline: int, limit: float) -> Figures:
        first, keys, words = (test.upper(), KEYS, ["-t", test]) if isinstance(test, str) else (test.command[0], test.keys, test.command)
        command = ["redis-benchmark", "-p", str(self.port), "-n", str(requests), "-c", str(clients), "-P", str(pipeline), "-d", "64",
                   "-r", str(keys), "--csv", *self.options, *(["--cluster"] if self.clustered else []), *words]
        done = subprocess.run(command, capture_output=True, text=True, timeout=limit)
        # The first column is the command, whose own quotes redis-benchmark does not escape.
        lines = (line.strip('"').rsplit('","', 7) for line in done.stdout.splitlines())
        rows = [r for r in lines if len(r) == 8 and r[0].upper().startswith(first)]
        expect(rows and done.returncode == 0, "%s: %s" % (self.name, (done.stdout + done.stderr)[-300:].strip()))
        return {"rps": float(rows[-1][1]), "p50_ms": float(rows[-1][4]), "p99_ms": float(rows[-1][6])}


@functools.cache
def can_follow_clients(binary: str) -> bool:
    """An older build refuses a key that it does not know."""
    return "cluster.follow_clients" in subprocess.run([binary, "dump", "keys"], capture_output=True, text=True, timeout=60).stdout


def pids_of(cluster: Cluster) -> list[int]:
    return [node.pid for node in cluster.nodes]


def target_of(cluster: Cluster, entry: Node | None = None) -> RedisTarget:
    """All clients connect to the node `entry`, or to the first one."""
    first = entry or cluster.nodes[0]
    return RedisTarget("cairn", first.client, sorted(pids_of(cluster), key=lambda pid: pid != first.pid))


def follower_of(cluster: Cluster, key: str) -> Node:
    leader = cluster.leader_of(key)
    return next(node for node in cluster.nodes if node is not leader)


class Etcd:
    """Three members, which can be killed and started again one by one."""

    def __init__(self, folder: pathlib.Path) -> None:
        base = free_base(3)
        self.folder, self.ports = folder, [base, base + 1, base + 2]
        self.members: dict[int, "subprocess.Popen[bytes]"] = {}  # by the port of their clients

    def start(self, port: int) -> None:
        peers = {one: f"http://127.0.0.1:{one + 1000}" for one in self.ports}
        client, members = f"http://127.0.0.1:{port}", ",".join(f"n{one}={peer}" for one, peer in peers.items())
        with (self.folder / f"{port}.log").open("ab") as log:
            self.members[port] = subprocess.Popen(
                ["etcd", "--name", f"n{port}", "--data-dir", str(self.folder / str(port)), "--listen-client-urls", client, "--advertise-client-urls", client,
                 "--listen-peer-urls", peers[port], "--initial-advertise-peer-urls", peers[port], "--initial-cluster", members, "--logger", "zap",
                 "--quota-backend-bytes", "8000000000"], stdout=log, stderr=log)

    def kill(self, port: int) -> None:
        self.members[port].kill()
        self.members[port].wait()


class EtcdTarget:
    """Puts of 64 bytes, by the program that etcd_tool.sh builds. They go to the leader, as in etcd's own published figures."""

    def __init__(self, tool: str, etcd: Etcd) -> None:
        self.tool, self.pids = tool, [member.pid for member in etcd.members.values()]
        clients = [f"127.0.0.1:{port}" for port in etcd.ports]

        def ctl(*arguments: str) -> "subprocess.CompletedProcess[str]":
            return subprocess.run(["etcdctl", "--endpoints", ",".join(clients), *arguments], env=dict(os.environ, ETCDCTL_API="3"),
                                  capture_output=True, text=True, timeout=10)

        def leader() -> str | None:
            rows = [line.split(", ") for line in ctl("endpoint", "status").stdout.splitlines()]
            return next((row[0] for row in rows if len(row) > 4 and row[4] == "true"), None)
        wait_for(lambda: ctl("put", "warm", "up").returncode == 0, "etcd", 30, 0.1)
        self.leader: str = wait_for(leader, "etcd's leader", 30, 0.1)

    def run(self, _test: CustomTest | str, requests: int, clients: int, _pipeline: int, limit: float) -> Figures:
        done = subprocess.run([self.tool, "--endpoints", self.leader, "--clients", str(clients), "--conns", str(min(clients, 16)), "put",
                               "--sequential-keys=false", "--key-size=16", "--key-space-size=%d" % KEYS, "--val-size=64",
                               "--total=%d" % requests, "--target-leader"], capture_output=True, text=True, timeout=limit)
        found = [re.findall(pattern + r"\s+([\d.]+)", done.stdout) for pattern in ("Requests/sec:", "50% in", "99% in")]
        expect(all(found) and "Error distribution" not in done.stdout, "etcd: %s" % (done.stderr + done.stdout)[-300:].strip())
        rate, middle, high = (float(figures[0]) for figures in found)
        return {"rps": rate, "p50_ms": 1000 * middle, "p99_ms": 1000 * high}


class Servers:
    """Starts servers on loopback, each in a directory of its own, and ends them all. `ending` takes whatever else has to end with them."""

    def __init__(self) -> None:
        self.clusters: list[tuple[Cluster, pathlib.Path]] = []
        self.ending = contextlib.ExitStack()

    def __enter__(self) -> "Servers":
        return self

    def __exit__(self, *_: object) -> None:
        self.end_servers()

    def folder(self) -> pathlib.Path:
        workspace = Workspace("bench")
        self.ending.callback(workspace.remove)
        return pathlib.Path(workspace.path)

    def cluster(self, nodes: int = 3, settings: dict[str, Any] | None = None, binary: str | None = None, prefix: Sequence[str] = ()) -> Cluster:
        """`binary` is another cairnd, and `prefix` a program that becomes it."""
        folder = self.folder()
        values = {"cluster.follow_clients": False, **(settings or {})}
        if not can_follow_clients(binary or BINARY):
            del values["cluster.follow_clients"]
        cluster = Cluster(str(folder), nodes, values, binary)
        self.clusters.append((cluster, folder))
        self.ending.callback(cluster.kill)
        for node in cluster.nodes:
            node.start(prefix)
        return cluster.wait_ready(180)  # Thousands of ranges take that long.

    def cairn(self, nodes: int, settings: dict[str, Any] | None = None, binary: str | None = None,
              prefix: Sequence[str] = ()) -> tuple[RedisTarget, RedisTarget]:
        """Returns a new cluster as two targets: for clients of its first node, and for cluster clients."""
        plain = target_of(self.cluster(nodes, settings, binary, prefix))
        return plain, RedisTarget("cairn-cluster", plain.port, plain.pids, True)

    def redis(self, *options: object, program: str = "redis-server") -> RedisTarget:
        server = self.ending.enter_context(RedisServer(self.folder(), *options, program=program))
        return RedisTarget(program, server.port, [server.process.pid])

    def etcd(self) -> Etcd:
        etcd = Etcd(self.folder())
        for port in etcd.ports:
            etcd.start(port)
            self.ending.callback(etcd.kill, port)
        return etcd

    def process(self, words: Sequence[object], **more: Any) -> "subprocess.Popen[str]":
        """Starts any other program. `more` goes to subprocess.Popen."""
        process = self.ending.enter_context(subprocess.Popen(list(map(str, words)), text=True, **more))
        self.ending.callback(process.kill)
        return process

    def end_servers(self) -> None:
        self.clusters = []
        self.ending.close()
