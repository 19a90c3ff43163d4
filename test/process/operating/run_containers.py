#!/usr/bin/env python3
"""deploy/compose.yaml in real containers: Docker Compose drives Podman, in namespaces and with storage of the test's own.

It needs root, and the variable COMPOSE names the program docker-compose. No image comes from a registry: the base is a bare
Debian, and the image of Prometheus holds Debian's. The image of Cairn takes its cairnd from the package PACKAGE, or else from
CAIRND; without both `scripts/package quick` makes a package. CAIRND_RELEASED names a build of the commit RELEASED, from whose
compose file one check upgrades. All checks use a checkout with core.autocrlf=true.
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
from collections.abc import Callable, Iterator
from typing import Any

import yaml

from checkout import clone_with_autocrlf, git
from harness import strangers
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
RELEASED = "2b1779f0"
MANUAL = "docs/operating/docker.md"
PAUSE_MAX_S = 3
# The manual's commands say `docker`. Every image is built from the package, because compiling would need the network.
DOCKER = '''#!/bin/sh
[ "$1" != build ] || { shift; exec podman build --format docker --build-arg "PACKAGE=$PACKAGE" "$@"; }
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
# The manual's own application is the example, with other keys.
APPLICATION = """FROM cairn-example
CMD ["--prefix", "app:", "--every", "0.05", "172.30.68.11:6379", "172.30.68.12:6379", "172.30.68.13:6379"]
"""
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
    """Podman with its images, and the folder deploy/ of a checkout as the project."""

    def __init__(self, workspace: Workspace):
        self.folder, self.context = workspace.sub("engine"), workspace.sub("context")
        self.origin = workspace.sub("origin")
        clone_with_autocrlf(self.origin, self.context)
        self.socket = os.path.join(self.folder, "socket")
        self.project = pathlib.Path(self.context, "deploy")
        self.environment = {"PATH": workspace.sub("bin") + ":" + os.environ["PATH"], "HOME": self.folder, "DOCKER_HOST": "unix://" + self.socket,
                            "COMPOSE": os.environ["COMPOSE"], "DOCKER_BUILDKIT": "0"}  # Podman has no BuildKit.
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

    def starts(self) -> list[str]:
        """When each node's container has started."""
        return [self.inspect(node, "State.StartedAt") for node in NODES]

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
        else:
            git(self.context, "reset", "--hard")

    def image_of(self, service: str) -> str:
        return str(yaml.safe_load((self.project / "compose.yaml").read_text())["services"][service]["image"])

    def build(self, tag: str, file: str, context: str, *options: str) -> None:
        self.must("buildah", "bud", "--format", "docker", "--isolation", "chroot", "--pull-never", "--layers", *options, "-f", file, "-t", tag, context)

    def build_cairn(self, package: str) -> None:
        os.makedirs(os.path.join(self.context, "build", "package"), exist_ok=True)
        inside = os.path.relpath(shutil.copy(package, os.path.join(self.context, "build", "package")), self.context)
        self.build(self.image_of("node1"), str(self.project / "Dockerfile"), self.context, "--build-arg", "PACKAGE=" + inside)
        self.environment["PACKAGE"] = inside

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
        for tag, text in ((self.image_of("prometheus"), PROMETHEUS), ("my-application", APPLICATION)):
            pathlib.Path(self.folder, "Dockerfile").write_text(text)
            self.build(tag, os.path.join(self.folder, "Dockerfile"), self.context)

    @contextlib.contextmanager
    def serving(self) -> Iterator[None]:
        """Meanwhile this thread's sockets are in the engine's network, which leads nowhere else."""
        network = Namespace("-m")
        self.prefix = [*network.prefix, "-m", "env", "--chdir=%s" % self.project]
        # Podman keeps the addresses of its containers there. Those of a run that was killed would stay taken.
        self.must("mount", "--mkdir", "-t", "tmpfs", "tmpfs", "/run/containers")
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

    def refuses_strangers(self, state: str, nodes: tuple[int, ...] = (0, 1, 2)) -> None:
        """On the published ports, and on those that other containers reach."""
        operations = strangers.guarded_operations(self.get("/v1/openapi.json", 8379 + nodes[0]))
        for node in nodes:
            inner = "172.30.68.%d" % (11 + node)
            for host, port in ("127.0.0.1", 6379 + node), ("127.0.0.1", 9379 + node), (inner, 6379), (inner, 9379):
                with Client(port, host=host) as client:
                    strangers.expect_commands_refused(client, state)
            strangers.expect_requests_refused(8379 + node, operations, state)
            strangers.expect_join_refused(os.path.join(self.engine.folder, "stranger-%d-%s" % (node, state)), "172.30.67.%d:7379" % (11 + node), state)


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

    def close(self) -> None:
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
        # The console shows the name node2 as "node 2" if that is the node's number, and otherwise beside the number.
        shows_nodes = ("document.querySelector('#gate').hidden && %s.every((name) => "
                       "document.querySelector('#glance-nodes').innerText.replaceAll('node ', 'node').includes(name))" % json.dumps(NODES))
        browser.until(shows_nodes, "the console shows the nodes")
        browser.value("window.isOld = true")
        browser.call("Page.reload")
        browser.until("!window.isOld && document.readyState === 'complete' && " + shows_nodes, "the login outlives a reload")
    finally:
        browser.close()


def one_command(deployment: Deployment) -> None:
    """The manual's first command starts three containers that require the password and the token, and store data."""
    deployment.engine.shell("cd ..\n" + documented(MANUAL, "Docker and Compose")[0].replace("cairnd status", "cairnd status --wait 60"))
    deployment.log_in()
    deployment.wait_names()
    deployment.refuses_strangers("generated")
    expect("3 of 3" in deployment.engine.compose("exec", "-T", "node2", "cairnd", "status"), "cairnd status in a container")
    deployment.write(0)
    deployment.check()


def crash_and_await_restart(engine: Engine, node: str) -> None:
    first = int(engine.inspect(node, "State.Pid"))
    expect(first > 1, node + " runs")
    os.kill(first, signal.SIGKILL)
    wait_for(lambda: int(engine.inspect(node, "State.Pid")) not in (0, first), "the engine starts %s again" % node, 30, 0.2)


def kill(deployment: Deployment) -> None:
    """The engine restarts a killed node, and the cluster takes writes while another container is down."""
    crash_and_await_restart(deployment.engine, "node1")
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
            stack.callback(writer.close)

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
    """The failover check also passes with CAIRN_TLS=on."""
    settings = deployment.engine.project / "cairn.env"
    settings.write_text("CAIRN_TLS=on\n")
    deployment.up()
    secrets = deployment.engine.must("podman", "volume", "inspect", "--format", "{{.Mountpoint}}", "cairn_client").strip()
    deployment.tls = context_for(os.path.join(secrets, "ca.crt"))
    failover(deployment, "tls")
    settings.unlink()
    deployment.tls = None
    deployment.up()


def from_own_volume(from_nothing: str, move: str) -> str:
    """The manual's restore, changed as it says for backups that are still in their volume."""
    return "".join(move if " tar " in line else line.replace(" --volumes", "") for line in from_nothing.splitlines(keepends=True))


def restore(deployment: Deployment) -> None:
    """The manual's commands back the cluster up, and restore it after all volumes of its nodes are lost."""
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
    engine.shell(from_own_volume(from_nothing, move) + back_up)
    deployment.log_in()
    deployment.check()


def decommission(deployment: Deployment) -> None:
    """The manual's commands add and remove a fourth node, whose container then stays stopped."""
    engine = deployment.engine
    service, commands, removal = documented(MANUAL, "Add and remove a node")
    (engine.project / "compose.override.yaml").write_text(service)
    engine.shell(commands)
    for when in ("after its decommission", "after another start"):
        wait_for(lambda: engine.inspect("node4", "State.Status") == "exited", "node4 stops " + when, 60, 0.5)
        ended = [engine.inspect("node4", field) for field in ("State.ExitCode", "RestartCount")]
        expect(ended == ["0", "0"], "exit code and restarts of node4 %s: %s" % (when, ended))
        engine.compose("start", "node4")
    engine.shell(removal)
    (engine.project / "compose.override.yaml").unlink()
    deployment.wait_names()
    deployment.check()


def down_and_up(deployment: Deployment) -> None:
    """`compose down` and `up` keep the data and the password."""
    password = deployment.password
    deployment.engine.compose("down")
    deployment.up()
    expect(deployment.password == password, "the password stays")
    deployment.check()


def lost_volume(deployment: Deployment) -> None:
    """The cluster keeps its data after the loss of any node's volume, or of the volume with the secrets."""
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
    """A password in cairn.env replaces the generated one, and closes every port, also of a node that restarts alone."""
    (deployment.engine.project / "cairn.env").write_text("CAIRN_REQUIREPASS=a-password-of-my-own\n")
    deployment.up()
    expect(deployment.password == "a-password-of-my-own", "the password of cairn.env")
    deployment.refuses_strangers("own")
    deployment.engine.compose("stop", "node1", "node2")
    crash_and_await_restart(deployment.engine, "node3")
    wait_for(lambda: "paths" in deployment.get("/v1/openapi.json", 8381), "the isolated node", 30, 0.2)
    deployment.refuses_strangers("isolated", (2,))
    deployment.up()
    deployment.check()


def invalid_setting(deployment: Deployment) -> None:
    """The manual's commands leave the running nodes alone. A plain `up` starts none, and keeps the reason in a log."""
    engine = deployment.engine
    settings = engine.project / "cairn.env"
    valid, running = settings.read_text(), engine.starts()
    for line, says in (("CAIRN_MEMORY__BUDGET=lots", "CAIRN_MEMORY__BUDGET"), ("CAIRN_REQUIREPASS=hush\t# mine", "looks like a comment"),
                       ("CAIRN_REQUIREPASS=hush\rCAIRN_TLS=off", "carriage return")):
        for commands in documented(MANUAL, "Change settings"):
            settings.write_text(line + "\n")
            printed = engine.shell("(%s) 2>&1 || echo refused" % commands)
            expect(says in printed and printed.endswith("refused\n") and engine.starts() == running, "with %r: %s" % (line, printed))
    deployment.log_in()
    deployment.check()
    printed = engine.shell("docker compose up -d --wait 2>&1 || docker compose logs secrets")
    expect("carriage return" in printed and all(engine.inspect(node, "RestartCount") == "0" for node in NODES), "a plain up: " + printed)
    print("  after a plain up, the nodes are %s" % ", ".join(engine.inspect(node, "State.Status") for node in NODES), flush=True)
    settings.write_text(valid.rstrip() + " # Compose drops this comment\r\n")
    password = deployment.password
    deployment.up()
    expect(deployment.password == password, "the password with a comment and CRLF is %r" % deployment.password)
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


class Reader:
    """Follows the manual. It runs each block of commands as it stands, and adds each block of YAML to compose.override.yaml.

    Each method below `follow` takes the blocks of one section. It also does what the text between them says, and checks the result.
    """

    def __init__(self, deployment: Deployment):
        self.deployment, self.engine = deployment, deployment.engine
        self.directory = self.engine.context
        self.override: dict[str, dict[str, str]] = {"services": {}, "volumes": {}}  # The text of each entry, by its name.

    def type(self, commands: str) -> str:
        *printed, self.directory = self.engine.shell("cd %s\n%s[ $? = 0 ]\npwd" % (self.directory, commands)).splitlines()
        return "\n".join(printed)

    def edit_override(self, block: str = "", without: str = "") -> None:
        for section, body in re.findall(r"^(\w+):\n((?: .*\n)+)", block, re.M):
            self.override[section][body.split(":")[0].strip()] = body
        for entries in self.override.values():
            entries.pop(without, None)
        text = "".join("%s:\n%s" % (section, "".join(entries.values())) for section, entries in self.override.items() if entries)
        (self.engine.project / "compose.override.yaml").write_text(text)

    def setting(self, key: str) -> list[Any]:
        return [self.deployment.get("/v1/config/" + key, 8379 + node)["value"] for node in range(3)]

    def replaces_nodes(self, commands: str) -> str:
        before = self.engine.starts()
        printed = self.type(commands)
        expect(all(old != new for old, new in zip(before, self.engine.starts())), "a node still runs after: " + commands)
        self.deployment.log_in()
        self.deployment.check()
        return printed

    def follow(self) -> None:
        steps: dict[str, Callable[..., None]] = {
            "Docker and Compose": self.start, "Change settings": self.change_settings, "An application in a container": self.add_application,
            "Back up and restore": self.restore, "Add and remove a node": self.add_and_remove_node, "Upgrade": self.upgrade,
            "The image": self.build_from_package, "One node with docker run": self.run_one_node}
        for heading in re.findall(r"^#+ (.*)", pathlib.Path(ROOT, MANUAL).read_text(), re.M):
            if blocks := documented(MANUAL, heading):
                print("  " + heading, flush=True)
                steps.pop(heading)(*blocks)
        expect(not steps, "the manual has no commands in %s" % list(steps))

    def start(self, commands: str) -> None:
        expect("3 of 3" in self.type(commands), "cairnd status")
        self.deployment.log_in()
        self.deployment.write(0)

    def change_settings(self, at_once: str, rolling: str) -> None:
        self.replaces_nodes(at_once)
        expect(self.setting("slowlog.slower_than") == ["5ms"] * 3, "the setting after the restart")
        with contextlib.closing(Writer(self.engine, "cluster", "container", self.engine.folder)) as writer:
            wait_for(writer.stored, "a client writes", 60, 0.2)
            self.replaces_nodes(rolling)
            written = len(writer.stored())
            wait_for(lambda: len(writer.stored()) > written, "the client still writes", 60, 0.2)
            longest = max(seconds for _, seconds in writer.stored())
        print("    the longest write during the rolling restart: %.2f s" % longest, flush=True)
        expect(self.setting("client.max") == [5000] * 3, "the setting after the rolling restart")
        expect_in_time(longest, PAUSE_MAX_S, "writes have gone on")

    def add_application(self, service: str, commands: str) -> None:
        self.edit_override(service)
        self.type(commands)
        for name in ("app", "example"):
            wait_for(lambda: "stored %s:3 " % name in self.engine.compose("logs", name), name + " writes", 60, 1)
        self.deployment.wait_whole()

    def restore(self, back_up: str, from_nothing: str, move: str) -> None:
        self.type(back_up)
        self.replaces_nodes(from_nothing)
        wait_for(lambda: "stored app:3 " in self.engine.compose("logs", "app"), "the application writes again", 60, 1)
        self.deployment.write(1)
        self.type(back_up)
        self.engine.compose("down")
        self.engine.must("podman", "volume", "rm", *("cairn_" + node for node in NODES))
        self.type(from_own_volume(from_nothing, move))
        self.deployment.log_in()
        self.deployment.check()

    def add_and_remove_node(self, service: str, commands: str, removal: str) -> None:
        self.edit_override(service)
        self.type(commands)
        self.type(removal)
        self.edit_override(without="node4")
        self.deployment.wait_names()

    def upgrade(self, commands: str) -> None:
        """The new version has another tag, so its image has to be built."""
        file, tag = pathlib.Path(self.engine.origin, "deploy/compose.yaml"), self.engine.image_of("node1")
        file.write_text(file.read_text().replace(tag, tag + "-next"))
        git(self.engine.origin, "commit", "-am", "Release the next version")
        self.replaces_nodes(commands)
        expect(self.engine.inspect("node1", "ImageName").endswith(tag + "-next"), "the image after the upgrade")

    def build_from_package(self, commands: str) -> None:
        self.type(commands.replace("build/package/cairn_VERSION_amd64.deb", self.engine.environment["PACKAGE"]))
        self.deployment.log_in()
        self.deployment.check()

    def run_one_node(self, build: str, commands: str) -> None:
        self.type(build)
        url = re.findall(r"^Clients: +(\S+)", self.type(commands), re.M)[0]
        expect(self.engine.must("redis-cli", "-c", "-u", url, "set", "hello", "world") == "OK\n", "a write to " + url)


def whole_page(deployment: Deployment) -> None:
    """All commands of the manual's page work in their order, starting from nothing."""
    remove_all(deployment.engine)
    Reader(deployment).follow()


CHECKS = (readme, one_command, kill, example, failover, failover_with_tls, restore, decommission, down_and_up, lost_volume, own_password, invalid_setting,
          monitoring, upgrade, whole_page)


def main() -> None:
    runner = Runner(__doc__, time_limit_s=900)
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
