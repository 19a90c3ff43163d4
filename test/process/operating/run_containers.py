#!/usr/bin/env python3
"""deploy/compose.yaml in real containers: Docker Compose drives Podman, in namespaces and with storage of the test's own.

It needs root, and the variable COMPOSE names the program docker-compose. No image comes from a registry: the base is a bare
Debian, and the image of Prometheus holds Debian's. The image of Cairn takes its cairnd from the package PACKAGE, or else from
CAIRND; without both `scripts/package quick` makes a package. CAIRND_RELEASED names a build of the commit RELEASED, from whose
compose file one check upgrades.
"""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import threading
import time
import urllib.parse
from collections.abc import Iterator
from typing import Any

import yaml

from harness.admin_api import ask
from harness.browser import Browser
from harness.cluster import ROOT, Skipped, Workspace, expect, expect_in_time, wait_for
from harness.machine import System, must, run
from harness.network import Namespace
from harness.resp import Client
from harness.runner import Runner
from harness.tls import TlsClient, context_for

NODES = ("node1", "node2", "node3")
KEYS = 500
RELEASED = "4442ccb8"
MANUAL = "docs/operating/docker.md"
PAUSE_MAX_S = 3
# The manual's commands say `docker`.
DOCKER = '''#!/bin/sh
[ "$1" = compose ] || exec podman "$@"
shift
exec "$COMPOSE" "$@"
'''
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


def documented(page: str, heading: str) -> list[str]:
    """The code blocks below a heading."""
    section = re.split(r"^#+ %s\n" % heading, pathlib.Path(ROOT, page).read_text(), flags=re.M)[1].split("\n## ")[0]
    return re.findall(r"^```\w*\n(.*?)^```$", section, re.M | re.S)


def package_of(binary: str, folder: str) -> str:
    """A package with just what the Dockerfile takes from it."""
    root = pathlib.Path(folder, "root")
    for part in ("DEBIAN", "usr/bin", "usr/share/doc/cairn/licenses"):
        (root / part).mkdir(parents=True, exist_ok=True)
    (root / "DEBIAN/control").write_text("Package: cairn\nVersion: 0\nArchitecture: all\nMaintainer: test\nDescription: test\n")
    must(["strip", "-o", str(root / "usr/bin/cairnd"), binary])
    must(["dpkg-deb", "-Znone", "--build", str(root), os.path.join(folder, "cairn.deb")])
    return os.path.join(folder, "cairn.deb")


class Engine:
    """Podman with its images, and a copy of deploy/ as the project."""

    def __init__(self, workspace: Workspace):
        self.folder, self.context = workspace.sub("engine"), workspace.sub("context")
        self.socket = os.path.join(self.folder, "socket")
        self.project = pathlib.Path(self.context, "deploy")
        self.environment = {"PATH": workspace.sub("bin") + ":" + os.environ["PATH"], "HOME": self.folder, "DOCKER_HOST": "unix://" + self.socket,
                            "COMPOSE": os.environ["COMPOSE"]}
        docker = pathlib.Path(workspace.sub("bin"), "docker")
        docker.write_text(DOCKER)
        docker.chmod(0o755)
        for variable, text in (("CONTAINERS_CONF", ENGINE), ("CONTAINERS_STORAGE_CONF", STORAGE)):
            self.environment[variable] = os.path.join(self.folder, variable.lower())
            with open(self.environment[variable], "w") as out:
                out.write(text.format(folder=self.folder))
        self.prefix: list[str] = []

    def must(self, *command: str) -> str:
        return str(must([*self.prefix, *command], env=self.environment, cwd=self.context))

    def compose(self, *words: str) -> str:
        return self.must(os.environ["COMPOSE"], *words)

    def inspect(self, service: str, field: str) -> str:
        return self.must("podman", "inspect", "--format", "{{.%s}}" % field, "cairn-%s-1" % service).strip()

    def shell(self, script: str) -> str:
        """Runs commands of the manual in deploy/. Without systemd Podman runs no health checks, so a thread does that for `up --wait`."""
        done = threading.Event()

        def check_health() -> None:
            while not done.wait(1):
                for name in run([*self.prefix, "podman", "ps", "--format", "{{.Names}}", "--filter", "name=node"], env=self.environment).stdout.split():
                    run([*self.prefix, "podman", "healthcheck", "run", name], env=self.environment)
        checker = threading.Thread(target=check_health)
        checker.start()
        try:
            return self.must("bash", "-ec", script)
        finally:
            done.set()
            checker.join()

    def check_out(self, commit: str = "") -> None:
        """Gives the project the files of a commit, or else those of the working tree."""
        if commit:
            must(["sh", "-ec", 'git -C "$1" archive "$2" deploy scripts .dockerignore | tar -x -C "$3"', "sh", ROOT, commit, self.context])
            return
        for folder in ("deploy", "scripts"):
            shutil.copytree(os.path.join(ROOT, folder), os.path.join(self.context, folder), dirs_exist_ok=True,
                            ignore=shutil.ignore_patterns("cairn.env", "compose.override.yaml"))
        shutil.copy(os.path.join(ROOT, ".dockerignore"), self.context)

    def image_of(self, service: str) -> str:
        return str(yaml.safe_load((self.project / "compose.yaml").read_text())["services"][service]["image"])

    def build(self, tag: str, file: str, context: str, *options: str) -> None:
        self.must("buildah", "bud", "--format", "docker", "--isolation", "chroot", "--pull-never", "--layers", *options, "-f", file, "-t", tag, context)

    def build_cairn(self, package: str) -> None:
        os.makedirs(os.path.join(self.context, "build", "package"), exist_ok=True)
        inside = os.path.relpath(shutil.copy(package, os.path.join(self.context, "build", "package")), self.context)
        self.build(self.image_of("node1"), str(self.project / "Dockerfile"), self.context, "--build-arg", "PACKAGE=" + inside)

    def make_base(self) -> None:
        base = System(os.path.join(self.folder, "base")).root
        must(["tar", "-C", base, "-cf", base + ".tar", "."])
        self.must("podman", "import", "--change", "ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", base + ".tar", "debian:12-slim")
        shutil.rmtree(base)

    def make_images(self, package: str) -> None:
        if released := os.environ.get("CAIRND_RELEASED"):
            self.check_out(RELEASED)
            self.build_cairn(package_of(released, os.path.join(self.folder, "released")))
        self.check_out()
        began = time.monotonic()
        self.build_cairn(package)
        print("  the image from the package: %.0f s" % (time.monotonic() - began), flush=True)
        self.build("cairn-example", str(self.project / "example/Dockerfile"), str(self.project / "example"))
        pathlib.Path(self.folder, "Dockerfile").write_text(PROMETHEUS)
        self.build(self.image_of("prometheus"), os.path.join(self.folder, "Dockerfile"), self.context)

    @contextlib.contextmanager
    def serving(self) -> Iterator[None]:
        """Meanwhile this thread's sockets are in the engine's network, which leads nowhere else."""
        network = Namespace("-m")
        self.prefix = [*network.prefix, "-m", "env", "--chdir=%s" % self.project]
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
        self.tls: Any = None  # The context for clients, while TLS is on.

    def up(self) -> None:
        self.engine.compose("up", "-d", "--no-build")
        self.log_in()

    def log_in(self) -> None:
        self.password, self.token = (self.engine.compose("exec", "-T", "node1", "cat", "/etc/cairn/" + name).strip() for name in ("password", "token"))
        self.wait_whole()

    def get(self, path: str, port: int = 8379) -> Any:
        return ask(port, "GET", path, headers={"Authorization": "Bearer " + self.token}).json()

    def wait_names(self, names: tuple[str, ...] = NODES) -> None:
        wait_for(lambda: sorted(node["name"] or "" for node in self.get("/v1/nodes")) == list(names), "the nodes are %s" % (names,), 90, 0.2)

    def wait_whole(self) -> None:
        def whole(port: int) -> bool:
            cluster = self.get("/v1/cluster", port)
            return bool(cluster.get("status") == "ok" and cluster["nodes"] == {"total": 3, "reachable": 3})
        wait_for(lambda: all(whole(8379 + i) for i in range(3)), "three nodes say ok", 90, 0.2)
        for node in NODES:  # without systemd Podman runs no health check by itself
            self.engine.must("podman", "healthcheck", "run", "cairn-%s-1" % node)

    @contextlib.contextmanager
    def client(self, node: int) -> Iterator[Any]:
        with TlsClient(6379 + node, self.tls) if self.tls else Client(6379 + node) as client:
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


class Writer:
    """The example application, in a container or on the host."""

    def __init__(self, engine: Engine, kind: str, place: str, log: str):
        self.name, self.log = "%s-%s" % (kind, place), pathlib.Path(log, "%s-%s" % (kind, place))
        self.prefix = "%s:%s:" % (os.path.basename(log), self.name)
        options = ["--client", kind, "--every", "0.05", "--prefix", self.prefix]
        if place == "host":
            secrets = engine.must("podman", "volume", "inspect", "--format", "{{.Mountpoint}}", "cairn_client").strip()
            command = ["/usr/bin/python3", "-u", "example/writer.py", *options, "--secrets", secrets, *("127.0.0.1:%d" % (6379 + i) for i in range(3))]
        else:
            command = ["podman", "run", "--rm", "--network", "cairn_clients", "-v", "cairn_client:/run/cairn:ro", "cairn-example", *options,
                       *yaml.safe_load((engine.project / "compose.yaml").read_text())["services"]["example"]["command"][2:]]
        with open(self.log, "w") as out:
            self.process = subprocess.Popen([*engine.prefix, *command], env=engine.environment, stdin=subprocess.DEVNULL, stdout=out, stderr=out)

    def stored(self) -> list[tuple[str, float]]:
        """The key of each acknowledged write, and the seconds that it has taken with all its attempts."""
        expect(self.process.poll() is None, "%s has ended: %s" % (self.name, self.log.read_text()[-600:]))
        return [(key, float(seconds)) for key, seconds in re.findall(r"^stored (\S+) in (\S+) s$", self.log.read_text(), re.M)]

    def end(self) -> None:
        self.process.terminate()
        self.process.wait(30)


def readme(deployment: Deployment) -> None:
    """The commands of the README, and then the console with what they have printed."""
    printed = deployment.engine.shell("cd ..\n" + documented("README.md", "Deploy it")[0])
    expect(printed.endswith("OK\n"), "redis-cli: %s" % printed)
    address, token = (re.findall(r"^%s: +(\S+)" % label, printed, re.M)[0] for label in ("Console", "Admin token"))
    browser = Browser(deployment.engine.folder)
    try:
        browser.open(address)
        browser.submit("#token", token)
        shows_nodes = "document.querySelector('#gate').hidden && %s.every((name) => document.body.innerText.includes(name))" % json.dumps(NODES)
        browser.until(shows_nodes, "the console shows the nodes")
        browser.value("window.isOld = true")
        browser.call("Page.reload")
        browser.until("!window.isOld && document.readyState === 'complete' && " + shows_nodes, "the login outlives a reload")
    finally:
        browser.close()


def one_command(deployment: Deployment) -> None:
    deployment.engine.shell("cd ..\n" + documented(MANUAL, "Docker and Compose")[0].replace("cairnd status", "cairnd status --wait 60"))
    deployment.log_in()
    deployment.wait_names()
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


def example(deployment: Deployment) -> None:
    """The manual's example, and the admin API from a container of the same kind."""
    engine = deployment.engine
    engine.shell(documented(MANUAL, "An application in a container")[1])
    wait_for(lambda: "stored example:10 " in engine.compose("logs", "example"), "the example writes", 60, 1)
    deployment.wait_whole()
    script = ("import http.client, sys; c = http.client.HTTPConnection('node2', 8379); "
              "c.request('GET', '/v1/cluster', headers={'Host': sys.argv[1], 'Authorization': 'Bearer ' + sys.argv[2]}); print(c.getresponse().status)")
    for host, status in (("node2:8379", "200"), ("other.test:8379", "421")):
        expect(engine.compose("exec", "-T", "example", "python3", "-c", script, host, deployment.token).strip() == status, "the admin API as " + host)
    engine.compose("rm", "--stop", "--force", "example")


def failover(deployment: Deployment, label: str = "plain") -> None:
    """Each node is killed in turn, and stays down until all four clients have made 80 writes without it."""
    folder = os.path.join(deployment.engine.folder, label)
    os.makedirs(folder, exist_ok=True)
    with contextlib.ExitStack() as stack:
        writers = [Writer(deployment.engine, kind, place, folder) for kind in ("cluster", "sentinel") for place in ("container", "host")]
        for writer in writers:
            stack.callback(writer.end)

        def go_on(writes: int) -> None:
            goals = [len(writer.stored()) + writes for writer in writers]
            wait_for(lambda: all(len(writer.stored()) >= goal for writer, goal in zip(writers, goals)), "all clients write", 60, 0.2)
        go_on(10)
        longest = 0.0
        for node in NODES:
            before = [len(writer.stored()) for writer in writers]
            deployment.engine.compose("kill", node)
            go_on(80)
            deployment.engine.compose("start", node)
            deployment.wait_whole()
            go_on(20)
            pauses = {writer.name: max(seconds for _, seconds in writer.stored()[count:]) for writer, count in zip(writers, before)}
            print("  %s killed; the longest write: %s" % (node, ", ".join("%s %.2f s" % pause for pause in pauses.items())), flush=True)
            longest = max(longest, *pauses.values())
        keys = [key for writer in writers for key, _ in writer.stored()]
    with deployment.client(0) as client:
        lost = [key for key in keys if client("GET", key) != key.rsplit(":", 1)[1].encode()]
    print("  %d acknowledged writes, %d lost" % (len(keys), len(lost)), flush=True)
    expect(not lost, "lost: %s" % lost[:5])
    expect_in_time(longest, PAUSE_MAX_S, "writes have resumed")


def failover_with_tls(deployment: Deployment) -> None:
    settings = deployment.engine.project / "cairn.env"
    settings.write_text("CAIRN_TLS=on\n")
    deployment.up()
    secrets = deployment.engine.must("podman", "volume", "inspect", "--format", "{{.Mountpoint}}", "cairn_client").strip()
    deployment.tls = context_for(os.path.join(secrets, "ca.crt"))
    failover(deployment, "tls")
    settings.unlink()
    deployment.tls = None
    deployment.up()


def restore(deployment: Deployment) -> None:
    engine = deployment.engine
    back_up, from_nothing, move = documented(MANUAL, "Back up and restore")
    deployment.write(0)
    engine.shell(back_up + from_nothing)
    deployment.log_in()
    deployment.check()
    # The restored cluster has backups of its own, which outlive the volumes of its nodes.
    deployment.write(1)
    engine.shell(back_up)
    engine.compose("down")
    engine.must("podman", "volume", "rm", *("cairn_" + node for node in NODES))
    _, up, _, restore_latest = from_nothing.splitlines(keepends=True)
    engine.shell(up + move + restore_latest + back_up)
    deployment.log_in()
    deployment.check()


def decommission(deployment: Deployment) -> None:
    engine = deployment.engine
    service, commands = documented(MANUAL, "Add and remove a node")
    (engine.project / "compose.override.yaml").write_text(service)
    engine.shell(commands)
    for when in ("after its decommission", "after another start"):
        wait_for(lambda: engine.inspect("node4", "State.Status") == "exited", "node4 stops " + when, 60, 0.5)
        ended = [engine.inspect("node4", field) for field in ("State.ExitCode", "RestartCount")]
        expect(ended == ["0", "0"], "exit code and restarts of node4 %s: %s" % (when, ended))
        engine.compose("start", "node4")
    engine.compose("rm", "--stop", "--force", "node4")
    (engine.project / "compose.override.yaml").unlink()
    deployment.wait_names()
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
        deployment.wait_names()
        deployment.check()


def own_password(deployment: Deployment) -> None:
    (deployment.engine.project / "cairn.env").write_text("CAIRN_REQUIREPASS=a-password-of-my-own\n")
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


def remove_all(engine: Engine) -> None:
    engine.compose("--profile", "monitoring", "--profile", "example", "down", "--volumes")
    (engine.project / "cairn.env").unlink(missing_ok=True)


def upgrade(deployment: Deployment) -> None:
    """The containers of the last release run when the files change, and its image is still there."""
    if "CAIRND_RELEASED" not in os.environ:
        raise Skipped("CAIRND_RELEASED is not set")
    engine = deployment.engine
    remove_all(engine)
    engine.check_out(RELEASED)
    deployment.up()
    deployment.write(0)
    password = deployment.password
    engine.check_out()
    engine.shell(documented(MANUAL, "Upgrade")[0].replace("git pull\n", ""))
    deployment.log_in()
    expect(deployment.password == password, "the password stays")
    deployment.check()
    with deployment.client(0) as client:
        expect({row[2][1] for row in client("CLUSTER", "SLOTS")} == {9379, 9380, 9381}, "the slot map of the host below the new level")
    engine.compose("--profile", "example", "up", "-d", "--no-build")
    wait_for(lambda: "stored example:10 " in engine.compose("logs", "example"), "the example writes below the new level", 60, 1)
    engine.compose("exec", "-T", "node1", "cairnd", "config", "set", "cluster.upgrade_delay=1s")
    deployment.wait_names()
    engine.compose("exec", "-T", "node1", "cairnd", "backup", "create")
    deployment.check()


def docker_run(deployment: Deployment) -> None:
    engine = deployment.engine
    remove_all(engine)
    engine.must("podman", "tag", engine.image_of("node1"), "cairn")
    printed = engine.shell("cd ..\n" + documented(MANUAL, "One node with docker run")[1])
    url = re.findall(r"^Clients: +(\S+)", printed, re.M)[0]
    expect(engine.must("redis-cli", "-c", "-u", url, "set", "hello", "world") == "OK\n", "a write to " + url)


CHECKS = (readme, one_command, kill, example, failover, failover_with_tls, restore, decommission, down_and_up, lost_volume, own_password, monitoring,
          upgrade, docker_run)


def main() -> None:
    runner = Runner(__doc__)
    workspace = Workspace("containers")
    engine = Engine(workspace)
    package = os.environ.get("PACKAGE")
    if not package and "CAIRND" in os.environ:
        package = package_of(os.environ["CAIRND"], workspace.sub("package"))
    engine.make_base()
    engine.make_images(package or must([os.path.join(ROOT, "scripts", "package"), "quick"]).splitlines()[-1])
    with engine.serving():
        deployment = Deployment(engine)
        for check in CHECKS:
            runner.check("containers_" + check.__name__, lambda _, check=check: check(deployment))
            if runner.failed:  # each builds on the one before
                print(engine.compose("logs", "--tail", "15"))
                break
    runner.finish()


if __name__ == "__main__":
    main()
