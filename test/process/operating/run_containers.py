#!/usr/bin/env python3
"""deploy/compose.yaml in real containers: Docker Compose drives Podman, in namespaces and with storage of the test's own.

It needs root, and the variable COMPOSE names the program docker-compose. No image comes from a registry: the base is a bare
Debian, and the image of Prometheus holds Debian's. PACKAGE names a package; without it `scripts/package quick` makes one.
"""
import contextlib
import json
import os
import shutil
import signal
import subprocess
import time
import urllib.parse
from collections.abc import Iterator
from typing import Any

import yaml

from harness.admin_api import ask
from harness.cluster import ROOT, Workspace, expect, wait_for
from harness.machine import System, must, run
from harness.network import Namespace
from harness.resp import Client
from harness.runner import Runner

NODES = ("node1", "node2", "node3")
KEYS = 500
ENGINE = """
[containers]
log_driver = "k8s-file"
default_ulimits = ["nproc=4096:4096", "nofile=4096:4096"]
[network]
network_backend = "netavark"
network_config_dir = "{folder}/networks"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
lock_type = "file"
tmp_dir = "{folder}/tmp"
"""
STORAGE = '[storage]\ndriver = "overlay"\ngraphroot = "{folder}/graph"\nrunroot = "{folder}/run"\n'
PROMETHEUS = """FROM debian:12-slim
RUN apt-get update -q && apt-get install -q -y --no-install-recommends prometheus && install -d -o nobody /prometheus
USER nobody
ENTRYPOINT ["prometheus"]
"""


class Engine:
    """Podman with its images, and a copy of deploy/ as the project."""

    def __init__(self, workspace: Workspace):
        self.folder, self.context = workspace.sub("engine"), workspace.sub("context")
        self.socket = os.path.join(self.folder, "socket")
        self.environment = {"PATH": os.environ["PATH"], "HOME": self.folder, "DOCKER_HOST": "unix://" + self.socket}
        for variable, text in (("CONTAINERS_CONF", ENGINE), ("CONTAINERS_STORAGE_CONF", STORAGE)):
            self.environment[variable] = os.path.join(self.folder, variable.lower())
            with open(self.environment[variable], "w") as out:
                out.write(text.format(folder=self.folder))
        self.prefix: list[str] = []

    def must(self, *command: str) -> str:
        return str(must([*self.prefix, *command], env=self.environment, cwd=os.path.join(self.context, "deploy")))

    def compose(self, *words: str) -> str:
        return self.must(os.environ["COMPOSE"], *words)

    def make_images(self, package: str) -> None:
        for folder in ("deploy", "scripts"):
            shutil.copytree(os.path.join(ROOT, folder), os.path.join(self.context, folder), ignore=shutil.ignore_patterns("cairn.env"))
        shutil.copy(os.path.join(ROOT, ".dockerignore"), self.context)
        os.makedirs(os.path.join(self.context, "build", "package"))
        inside = os.path.relpath(shutil.copy(package, os.path.join(self.context, "build", "package")), self.context)
        base = System(os.path.join(self.folder, "base")).root
        must(["tar", "-C", base, "-cf", base + ".tar", "."])
        self.must("podman", "import", "--change", "ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", base + ".tar", "debian:12-slim")
        shutil.rmtree(base)
        with open(os.path.join(self.folder, "Dockerfile"), "w") as out:
            out.write(PROMETHEUS)
        with open(os.path.join(ROOT, "deploy", "compose.yaml")) as file:
            services = yaml.safe_load(file)["services"]
        build = ("buildah", "bud", "--format", "docker", "--isolation", "chroot", "--pull-never")
        began = time.monotonic()
        self.must(*build, "--build-arg", "PACKAGE=" + inside, "-f", "Dockerfile", "-t", services["node1"]["image"], self.context)
        print("  the image from the package: %.0f s" % (time.monotonic() - began), flush=True)
        self.must(*build, "-f", os.path.join(self.folder, "Dockerfile"), "-t", services["prometheus"]["image"], self.context)

    @contextlib.contextmanager
    def serving(self) -> Iterator[None]:
        """Meanwhile this thread's sockets are in the engine's network, which leads nowhere else."""
        network = Namespace("-m")
        self.prefix = [*network.prefix, "-m", "env", "--chdir=" + os.path.join(self.context, "deploy")]
        service = subprocess.Popen([*self.prefix, "podman", "system", "service", "--time=0", "unix://" + self.socket],
                                   env=self.environment, stderr=subprocess.DEVNULL)
        try:
            wait_for(lambda: os.path.exists(self.socket), "the engine listens")
            with network.inside():
                yield
        finally:
            run([*self.prefix, "podman", "rm", "--all", "--force", "--time", "0"], env=self.environment)
            service.terminate()
            service.wait()
            network.end()


class Deployment:
    def __init__(self, engine: Engine):
        self.engine = engine
        self.password = self.token = ""
        self.round = 0

    def up(self) -> None:
        self.engine.compose("up", "-d", "--no-build")
        self.password, self.token = (self.engine.compose("exec", "-T", "node1", "cat", "/etc/cairn/" + name).strip() for name in ("password", "token"))
        self.wait_whole()

    def wait_whole(self) -> None:
        def whole(port: int) -> bool:
            cluster = ask(port, "GET", "/v1/cluster", headers={"Authorization": "Bearer " + self.token}).json()
            return bool(cluster.get("status") == "ok" and cluster["nodes"] == {"total": 3, "reachable": 3})
        wait_for(lambda: all(whole(8379 + i) for i in range(3)), "three nodes say ok", 90, 0.2)
        for node in NODES:  # without systemd Podman runs no health check by itself
            self.engine.must("podman", "healthcheck", "run", "cairn-%s-1" % node)

    @contextlib.contextmanager
    def client(self, node: int) -> Iterator[Any]:
        with Client(6379 + node) as client:
            expect(client("AUTH", self.password) == b"OK", "AUTH")
            yield client

    def write(self, node: int) -> None:
        self.round += 1
        with self.client(node) as client:
            expect(all(client("SET", "k%d" % i, self.round) == b"OK" for i in range(KEYS)), "SET through node %d" % (node + 1))

    def check(self) -> None:
        for node in range(3):
            with self.client(node) as client:
                expect(all(client("GET", "k%d" % i) == b"%d" % self.round for i in range(KEYS)), "the data through node %d" % (node + 1))


def one_command(deployment: Deployment) -> None:
    deployment.up()
    with Client(6379) as client:
        expect(str(client("GET", "a")).startswith("NOAUTH"), "a client without the password")
    expect(ask(8379, "GET", "/v1/cluster").status == 401, "the admin API without the token")
    expect("3 of 3" in deployment.engine.compose("exec", "-T", "node2", "cairnd", "status"), "cairnd status in a container")
    deployment.write(0)
    deployment.check()


def kill(deployment: Deployment) -> None:
    def pid() -> int:
        return int(deployment.engine.must("podman", "inspect", "--format", "{{.State.Pid}}", "cairn-node1-1"))
    first = pid()
    expect(first > 1, "node1 runs")
    os.kill(first, signal.SIGKILL)
    wait_for(lambda: pid() not in (0, first), "the engine starts node1 again", 30, 0.2)
    deployment.wait_whole()
    deployment.engine.compose("kill", "node2")
    wait_for(lambda: ask(8379, "POST", "/v1/probe", headers={"Authorization": "Bearer " + deployment.token}).status == 200, "writes without node2")
    deployment.write(2)
    deployment.up()
    deployment.check()


def down_and_up(deployment: Deployment) -> None:
    password = deployment.password
    deployment.engine.compose("down")
    deployment.up()
    expect(deployment.password == password, "the password stays")
    deployment.check()


def lost_volume(deployment: Deployment) -> None:
    for volume in (*NODES, "secrets"):
        password = deployment.password
        deployment.write(1)
        deployment.engine.compose("down")
        deployment.engine.must("podman", "volume", "rm", "cairn_" + volume)
        deployment.up()
        expect((deployment.password == password) == (volume != "secrets"), "the password after the loss of %s" % volume)
        deployment.check()


def own_password(deployment: Deployment) -> None:
    with open(os.path.join(deployment.engine.context, "deploy", "cairn.env"), "w") as out:
        out.write("CAIRN_REQUIREPASS=a-password-of-my-own\n")
    deployment.up()
    expect(deployment.password == "a-password-of-my-own", "the password of cairn.env")
    deployment.check()


def monitoring(deployment: Deployment) -> None:
    """Prometheus reads all nodes, has the alerts, and can run every query of the dashboard."""
    deployment.engine.compose("--profile", "monitoring", "up", "-d", "--no-build", "prometheus")

    def query(text: str) -> Any:
        answer = ask(9090, "GET", "/api/v1/query?" + urllib.parse.urlencode({"query": text}))
        expect(answer.status in (200, 503), "%s: %s" % (text, answer.body))
        return answer.json()["data"]["result"]
    wait_for(lambda: len(query("cairn_node_ready == 1")) == 3, "Prometheus has all nodes", 60, 0.5)
    expect(len(ask(9090, "GET", "/api/v1/rules").json()["data"]["groups"][0]["rules"]) > 20, "the alerts")
    with open(os.path.join(ROOT, "deploy", "grafana-dashboard.json")) as file:
        queries = [target["expr"] for panel in json.load(file)["panels"] for target in panel.get("targets", [])]
    filled = [text.replace("$instance", ".*").replace("$__rate_interval", "1m") for text in queries]
    wait_for(lambda: all(query(text) for text in filled if "cairn_keyspace_" in text), "the panels of the keyspaces have data", 60, 1)
    print("  %d of %d queries of the dashboard have data" % (sum(bool(query(text)) for text in filled), len(filled)))


def main() -> None:
    runner = Runner(__doc__)
    workspace = Workspace("containers")
    engine = Engine(workspace)
    engine.make_images(os.environ.get("PACKAGE") or must([os.path.join(ROOT, "scripts", "package"), "quick"]).splitlines()[-1])
    with engine.serving():
        deployment = Deployment(engine)
        for check in (one_command, kill, down_and_up, lost_volume, own_password, monitoring):
            runner.check("containers_" + check.__name__, lambda _, check=check: check(deployment))
            if runner.failed:  # each builds on the one before
                print(engine.compose("logs", "--tail", "15"))
                break
    runner.finish()


if __name__ == "__main__":
    main()
