"""The servers that benchmarks start, and the programs of Redis and etcd that load them."""
import csv
import io
import os
import re
import subprocess
import sys
from typing import Any, Sequence

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "process"))
from cluster import Cluster, Workspace, expect, free_base, wait_for  # noqa: E402
from resp import Client  # noqa: E402

KEYS = 100000
Figures = dict[str, float]


class CustomTest:
    """A command instead of one of redis-benchmark's own tests. Its random numbers are below `keys`."""

    def __init__(self, name: str, command: list[str], keys: int = KEYS) -> None:
        self.name, self.command, self.keys = name, command, keys

    def __str__(self) -> str:
        return self.name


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
        rows = [r for r in csv.reader(io.StringIO(done.stdout)) if len(r) >= 8 and r[0].upper().startswith(first)]
        expect(rows and done.returncode == 0, "%s: %s" % (self.name, (done.stdout + done.stderr)[-300:].strip()))
        return {"rps": float(rows[-1][1]), "p50_ms": float(rows[-1][4]), "p99_ms": float(rows[-1][6])}


class EtcdTarget:
    """Puts of 64 bytes, by the program that etcd_tool.sh builds. They go to the leader, as in etcd's own published figures."""

    def __init__(self, tool: str, clients: list[str], pids: list[int]) -> None:
        self.name, self.tool, self.pids = "etcd", tool, pids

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
    """Starts servers on loopback, each in a directory of its own, and ends them all."""

    def __init__(self, settings: dict[str, Any] | None = None) -> None:
        self.settings = settings or {}  # of all of Cairn's nodes
        self.clusters: list[tuple[Any, Any]] = []
        self.processes: list["subprocess.Popen[bytes]"] = []
        self.workspaces: list[Any] = []

    def __enter__(self) -> "Servers":
        return self

    def __exit__(self, *_: object) -> None:
        self.end_servers()

    def workspace(self, name: str) -> Any:
        self.workspaces.append(Workspace(name))
        return self.workspaces[-1]

    def cairn(self, nodes: int, settings: dict[str, Any] | None = None, binary: str | None = None,
              prefix: Sequence[str] = ()) -> tuple[RedisTarget, RedisTarget]:
        """(target through one node, target with --cluster). `binary`: another cairnd. `prefix`: a program that becomes it."""
        workspace = self.workspace("bench")
        cluster = Cluster(workspace.path, nodes, {**(settings or {}), **self.settings}, binary)
        self.clusters.append((cluster, workspace))
        pids = [node.start(prefix).pid for node in cluster.nodes]
        cluster.wait_ready()
        name = "cairn%d%s" % (nodes, "-before" if binary else "")
        return RedisTarget(name, cluster.nodes[0].client, pids), RedisTarget(name + "-cluster", cluster.nodes[0].client, pids, True)

    def redis_server(self, name: str, *options: str, program: str = "redis-server") -> RedisTarget:
        port = free_base(1)
        self.processes.append(subprocess.Popen([program, "--port", str(port), "--bind", "127.0.0.1", "--dir", self.workspace("bench-redis").path,
                                                "--save", "", "--logfile", "log", *options], stdout=subprocess.DEVNULL))

        def answers() -> bool:
            with Client(port) as client:
                return client("PING") == b"PONG"
        wait_for(answers, program, 10)
        return RedisTarget(name, port, [self.processes[-1].pid])

    def etcd(self, tool: str, nodes: int = 3) -> EtcdTarget:
        workspace, base = self.workspace("bench-etcd"), free_base(2 * nodes)
        clients = ["127.0.0.1:%d" % (base + 2 * i) for i in range(nodes)]
        peers = ["http://127.0.0.1:%d" % (base + 2 * i + 1) for i in range(nodes)]
        members = ",".join("n%d=%s" % member for member in enumerate(peers))
        for i, (client, peer) in enumerate(zip(clients, peers)):
            with open(os.path.join(workspace.path, "etcd%d.log" % i), "wb") as out:
                self.processes.append(subprocess.Popen(
                    ["etcd", "--name", "n%d" % i, "--data-dir", workspace.sub("etcd%d" % i), "--listen-client-urls", "http://" + client,
                     "--advertise-client-urls", "http://" + client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                     "--initial-cluster", members, "--logger", "zap", "--quota-backend-bytes", "8000000000"], stdout=out, stderr=out))
        return EtcdTarget(tool, clients, [process.pid for process in self.processes[-nodes:]])

    def end_servers(self) -> None:
        for cluster, _ in self.clusters:
            cluster.kill()
        for process in self.processes:
            process.kill()
            process.wait()
        for workspace in self.workspaces:
            workspace.remove()
        self.clusters, self.processes, self.workspaces = [], [], []
