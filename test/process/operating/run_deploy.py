#!/usr/bin/env python3
"""What deploy/ holds: the unit, the image's commands, the compose file. The commands of the image and of the compose file are
run as they stand, as processes, with the addresses of the containers mapped to loopback. run_containers.py has real ones.
"""
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import socket
import subprocess
import time

import yaml

from checkout import clone_with_autocrlf, git
from harness.admin_api import ask
from harness.cluster import BINARY, ROOT, Failure, Node, expect, expect_in_time, free_base, need_root, wait_for
from harness.resp import Client
from harness.runner import Runner
from harness.stopwatch import Stopwatch

DEPLOY = os.path.join(ROOT, "deploy")


def read(*path):
    with open(os.path.join(DEPLOY, *path)) as f:
        return f.read()


def run(command, **options):
    return subprocess.run(command, capture_output=True, text=True, timeout=60, **options)


# ---- the unit ----

def instance_unit_text():
    return run(["sed", "-f", "instance.sed", "cairn.service"], cwd=os.path.join(DEPLOY, "systemd"), check=True).stdout


def unit(workspace):
    """The systemd unit passes verification and the security rating, and its sandbox leaves the allocator's files in /proc visible."""
    text = read("systemd", "cairn.service")
    path = os.path.join(workspace.path, "cairn.service")
    with open(path, "w") as out:
        out.write(text.replace("/usr/local/bin/cairnd", BINARY).replace("file:///usr/share/doc/cairn/operating/installing.md", "man:systemd(1)"))
    verified = run(["systemd-analyze", "verify", "--man=no", "--recursive-errors=no", path])
    noise = [l for l in verified.stderr.splitlines() if "cairn" in l]
    expect(verified.returncode == 0 and not noise, "systemd-analyze verify: %d %s" % (verified.returncode, verified.stderr))
    rated = run(["systemd-analyze", "security", "--offline=true", "--threshold=20", "--no-pager", path])
    level = re.search(r"exposure level for \S+: ([0-9.]+)", rated.stdout)
    print("  exposure level %s" % (level and level.group(1)))
    expect(rated.returncode == 0 and level and float(level.group(1)) <= 2.0, "systemd-analyze security: %s" % rated.stdout[-300:])
    sysusers = run(["systemd-sysusers", "--dry-run", os.path.join(DEPLOY, "systemd", "cairn.sysusers")])
    expect(sysusers.returncode == 0 or "dry-run" in sysusers.stderr, "sysusers: %s" % sysusers.stderr)
    line = re.search(r"^ExecStart=(.*)$", text, re.M).group(1)
    expect(shlex.split(line)[:4] == ["/usr/local/bin/cairnd", "start", "--config", "/etc/cairn/cairn.yaml"], line)
    reload = re.findall(r"^ExecReload=(.*)$", text, re.M)
    expect(reload and "config check" in reload[0] and "-HUP" in reload[-1], "ExecReload: %s" % reload)
    # The allocator finds what it needs to know for its huge pages in /proc as the unit shows it.
    shown = {"ProtectProc=invisible": "hidepid=invisible", "ProcSubset=pid": "subset=pid"}
    options = ",".join(option for setting, option in shown.items() if re.search("^%s$" % setting, text, re.M))
    need_root("a mount namespace")
    seen = run(["unshare", "--mount", "--pid", "--fork", "sh", "-c", "mount -t proc -o %s proc /proc && cat /proc/sys/vm/overcommit_memory" % options])
    expect(seen.returncode == 0 and seen.stdout.strip() in "012", "/proc/sys with %s: %s" % (options, seen.stderr))


def instance_unit(workspace):
    """cairn@.service is cairn.service with other files, so the same limits and protections hold."""
    def settings(text):
        return {line for line in text.splitlines() if line and not line.startswith(("#", "Description="))}
    text = instance_unit_text()
    alone = read("systemd", "cairn.service").replace("cairn.yaml", "cairn-%i.yaml").replace("StateDirectory=cairn", "StateDirectory=cairn-instances/%i")
    differences = settings(text) ^ settings(alone)
    expect(differences == {"Environment=CAIRN_CLUSTER__MACHINE=%H", "Environment=CAIRN_NODE__NAME=%H-%i", "EnvironmentFile=/etc/cairn/cairn-%i.env"},
           "the units differ in %s" % differences)
    expect("data_dir: /var/lib/cairn-instances/INSTANCE\n" in read("systemd", "cairn-instance.yaml"), "an instance may write to its data_dir")
    with open(os.path.join(workspace.path, "cairn@.service"), "w") as out:
        out.write(text.replace("/usr/local/bin/cairnd", BINARY).replace("file:///usr/share/doc/cairn/operating/installing.md", "man:systemd(1)"))
    verified = run(["systemd-analyze", "verify", "--man=no", "--recursive-errors=no", os.path.join(workspace.path, "cairn@1.service")])
    expect(verified.returncode == 0 and "cairn" not in verified.stderr, "systemd-analyze verify: %d %s" % (verified.returncode, verified.stderr))


def instances(workspace):
    """Three instances on one machine, set up by the documented commands. The unit's command runs as a process, with its
    environment. Addresses, ports and directories are moved to those of the test."""
    base, secrets = free_base(3), make_secrets(workspace)

    def moved(text):
        text = text.replace("/usr/share/cairn", os.path.join(DEPLOY, "systemd")).replace("/etc/cairn", workspace.path).replace("/usr/local/bin/cairnd", BINARY)
        text = re.sub(r"(10\.0\.0\.1|0\.0\.0\.0):([6-9])40(\d)", lambda m: "127.0.0.1:%d" % (base + 1000 * (int(m[2]) - 6) + int(m[3]) - 1), text)
        return text.replace("/var/lib/cairn-instances/", "data")
    with open(os.path.join(ROOT, "docs", "operating", "installing.md")) as f:
        blocks = f.read().split("## Several nodes on one machine")[1].split("\n## ")[0].split("```")[1::2]
    done = run(["sh", "-ec", moved(blocks[0] + blocks[1])])
    expect(done.returncode == 0, "the documented commands: %s" % done.stderr)
    processes = []
    try:
        for instance in "123":
            path = pathlib.Path(workspace.path, "cairn-%s.yaml" % instance)
            path.write_text(moved(path.read_text()))
            text = moved(instance_unit_text()).replace("%i", instance).replace("%H", "db1")
            lines = re.findall(r"^Environment=(.*)$", text, re.M) + path.with_suffix(".env").read_text().splitlines()
            variables = {**secrets, **dict(line.split("=", 1) for line in lines)}
            command = re.search(r"^ExecStart=(.*)$", text, re.M)[1].replace("$CAIRN_FLAGS", variables["CAIRN_FLAGS"])
            processes.append(subprocess.Popen(shlex.split(command), env=variables, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        status = [BINARY, *shlex.split(moved(blocks[2].strip().splitlines()[-1]))[1:]]
        wanted = ("3 of 3 nodes reachable", "MACHINE", "db1-2", "if machine db1 is lost, range 0 and 16 more have no majority")
        wait_for(lambda: all(map(run(status, env={}).stdout.__contains__, wanted)), "cairnd status says %s" % (wanted,), pause=0.1)
    finally:
        for process in processes:
            process.kill()
            process.wait()


def configured(workspace, text, base):
    """deploy/systemd/cairn.yaml as an operator completes it."""
    text = text.replace("192.0.2.11", "127.0.0.1").replace("/var/lib/cairn", "data")
    for i, port in enumerate(("6379", "7379", "8379", "9379")):
        text = text.replace(":" + port, ":%d" % (base + 1000 * i))
    return node_file(workspace.path, text)


def service(workspace):
    """The documented set-up: secrets in cairn.env, which the service has and the operator's shell has not."""
    example, base = read("systemd", "cairn.yaml"), free_base()
    file = configured(workspace, example, base)
    expect(run([BINARY, "config", "check", file], env={}).returncode == 2, "the example without secrets")
    secrets = make_secrets(workspace)
    checked = run([BINARY, "config", "check", file], env={})
    expect(checked.returncode == 0, "the example with secrets beside it: %s" % checked.stderr)
    status = [BINARY, "status", "--config", file]
    with Stopwatch() as watch:
        nobody = run(status, env={})
    expect(nobody.returncode == 1 and "no answer" in nobody.stdout, "status without a node: %s" % nobody)
    expect_in_time(watch.seconds(), 2, "status without a node has ended")
    process = subprocess.Popen([BINARY, "start", "--config", file, "--bootstrap"], env=secrets, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        wait_for(lambda: run([BINARY, "health", "--config", file], env={}).returncode == 0, "cairnd health in the operator's shell")
        nice = nice_values(process.pid)["cairn-link"]
        expect("LimitNICE=%d\n" % nice in read("systemd", "cairn.service"), "the nice value of cairn-link is %d" % nice)
        well = wait_for(lambda: (lambda done: done if done.returncode == 0 else None)(run(status, env={})), "cairnd status says that all is well")
        expect("1 of 1 node reachable" in well.stdout, "status: %s" % well.stdout)
        address = "127.0.0.1:%d" % (base + 2000)
        expect(run([BINARY, "status", address], env={"CAIRN_ADMIN__TOKEN": secrets["CAIRN_ADMIN__TOKEN"]}).returncode == 0, "status by address")
        refused = run([BINARY, "status", address], env={})
        expect(refused.returncode == 2 and "admin.token" in refused.stderr, "status without the token: %s" % refused)
        traced = run([BINARY, "trace", "GET", "user:42", "--config", file], env={})
        expect("reply: (nil)" in traced.stdout, "trace with the configured password: %s" % traced)
        traced = run([BINARY, "trace", "GET", "user:42", "--address", address], env={"CAIRN_ADMIN__TOKEN": secrets["CAIRN_ADMIN__TOKEN"] + "\n"})
        expect(traced.returncode == 2 and "CAIRN_PASSWORD" in traced.stderr, "trace without any password: %s" % traced)
        prometheus(workspace, base + 2000)
    finally:
        process.terminate()
        process.wait(10)


def nice_values(pid):
    """Thread name -> nice value."""
    found = {}
    for thread in os.listdir("/proc/%d/task" % pid):
        with open("/proc/%d/task/%s/stat" % (pid, thread)) as f:
            name, rest = f.read().split("(", 1)[1].rsplit(")", 1)
        found[name] = int(rest.split()[16])
    return found


def prometheus(workspace, admin):
    """Its configuration is whole with what make-secrets has written, and the token opens only the metrics."""
    for name in ("prometheus.yaml", "prometheus-alerts.yaml"):
        shutil.copy(os.path.join(DEPLOY, name), workspace.path)
    checked = run(["promtool", "check", "config", os.path.join(workspace.path, "prometheus.yaml")])
    expect(checked.returncode == 0, "promtool: %s" % checked.stderr)
    scrape = yaml.safe_load(read("prometheus.yaml"))["scrape_configs"][0]
    with open(os.path.join(workspace.path, scrape["authorization"]["credentials_file"])) as f:
        token = f.read().strip()  # as Prometheus does
    opens_only_metrics(admin, token)
    printed = run([BINARY, "urls", "metrics-token", "--config", os.path.join(workspace.path, "cairn.yaml")], env={})
    expect(printed.stdout == token + "\n", "cairnd urls metrics-token: %s" % printed)


def opens_only_metrics(admin, token):
    for method, path, status in (("GET", "/metrics", 200), ("GET", "/v1/config", 401), ("GET", "/v1/cluster?on=1", 401), ("POST", "/v1/probe", 401)):
        answer = ask(admin, method, path, headers={"Authorization": "Bearer " + token})
        expect(answer.status == status, "%s with the token of Prometheus: %d" % (path, answer.status))
    expect(ask(admin, "GET", "/metrics", headers={"Authorization": "Bearer " + token[::-1]}).status == 401, "/metrics with a wrong token")


def make_secrets(workspace):
    path = os.path.join(workspace.path, "cairn.env")
    script = os.path.join(DEPLOY, "make-secrets")
    expect(run([script, path]).returncode == 0 and os.stat(path).st_mode & 0o777 == 0o600, "make-secrets")
    with open(path) as f:
        first = f.read()
    values = dict(line.split("=", 1) for line in first.splitlines())
    expect(set(values) == {"CAIRN_REQUIREPASS", "CAIRN_PEER__SECRET", "CAIRN_ADMIN__TOKEN"} and all(len(v) == 48 for v in values.values())
           and len(set(values.values())) == 3, "what it writes: %s" % sorted(values))
    run([script, path])
    with open(path) as f:
        expect(f.read() == first, "make-secrets changes an existing file")
    return values


def notify(workspace):
    """READY=1 when the node serves, WATCHDOG=1 from its loop, STOPPING=1 on SIGTERM; exit 0 within 5 s."""
    base = free_base()
    path = os.path.join(workspace.path, "notify")
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    listener.bind(path)
    listener.settimeout(10)
    process = subprocess.Popen([BINARY, "start", "--config", node_file(workspace.sub("node")), "--bootstrap",
                                "--client.listen=127.0.0.1:%d" % base, "--peer.listen=127.0.0.1:%d" % (base + 1000),
                                "--admin.listen=127.0.0.1:%d" % (base + 2000)],
                               env={"NOTIFY_SOCKET": path, "WATCHDOG_USEC": "200000"}, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    try:
        heard = []
        while "READY=1" not in heard or heard.count("WATCHDOG=1") < 5:
            heard.append(listener.recv(100).decode())
        expect(ask(base + 2000, "GET", "/readyz").status == 200, "READY=1 before /readyz")
        process.send_signal(signal.SIGTERM)
        began = time.monotonic()
        while heard[-1] != "STOPPING=1":
            heard.append(listener.recv(100).decode())
        out, log = process.communicate(timeout=10)
        expect(process.returncode == 0, "SIGTERM: exit code %d" % process.returncode)
        expect_in_time(time.monotonic() - began, 5, "SIGTERM has ended the node")
        expect("READY\n" in out and " ready\n" in log and " stopped\n" in log, "READY is neither printed nor logged: %s" % log)
    finally:
        if process.poll() is None:
            process.kill()
        process.wait()
        listener.close()


def node_file(directory, text="data_dir: data\n"):
    path = os.path.join(directory, "cairn.yaml")
    with open(path, "w") as out:
        out.write(text)
    return path


def health_command(workspace):
    """`cairnd health` tells a missing node from a living one that is not ready."""
    base = free_base()
    file = node_file(workspace.path, "data_dir: data\nclient.listen: 127.0.0.1:%d\npeer.listen: 127.0.0.1:%d\nadmin.listen: 127.0.0.1:%d\n"
                     "admin.token: some-token-of-length\n" % (base, base + 1000, base + 2000))
    health = [BINARY, "health", "--config", file]
    nobody = run(health)
    expect(nobody.returncode == 1 and "no answer" in nobody.stdout, "health without a node: %s" % nobody)
    expect(run([*health, "--no.such=1"]).returncode == 2, "health with a wrong flag")
    process = subprocess.Popen([BINARY, "start", "--config", file, "--bootstrap", "--initial-nodes", "2"], stdout=subprocess.DEVNULL,
                               stderr=subprocess.DEVNULL)
    try:
        wait_for(lambda: run([*health, "--live"]).returncode == 0, "it lives")
        waits = run(health)
        expect(waits.returncode == 1 and "Service unavailable" in waits.stdout, "health of a node that waits for others: %s" % waits)
    finally:
        process.terminate()
        process.wait(10)


# ---- manual page and completion ----

def subcommands(*path):
    """Every command of the program as (words, options), from what --help says."""
    text = run([BINARY, *path, "--help"]).stdout
    yield path, re.findall(r"^  (?:-\w,)?(--[a-z-]+)", text, re.M)
    for name in re.findall(r"^  ([a-z][a-z-]*) ", text.partition("Subcommands:")[2], re.M):
        yield from subcommands(*path, name)


def manual(workspace):
    """The man page passes mandoc, and it and the bash completion know every command and option."""
    page, completion = os.path.join(workspace.path, "cairnd.8"), os.path.join(workspace.path, "cairnd.bash")
    for file, what in ((page, "manual"), (completion, "completion")):
        with open(file, "w") as out:
            out.write(run([BINARY, "dump", what]).stdout)
    lint = run(["mandoc", "-T", "lint", "-W", "warning", page])
    expect(lint.returncode == 0, "mandoc: %s" % lint.stdout)
    shown = run(["mandoc", "-T", "ascii", "-O", "width=1000", page]).stdout.replace("_\b", "")
    shown = re.sub(".\b", "", shown)
    script = 'source "%s"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _cairnd; printf "%%s\\n" "${COMPREPLY[@]}"' % completion
    complete = lambda *words: run(["bash", "-c", script, "bash", BINARY, *words]).stdout.split()
    commands = list(subcommands())
    expect(len(commands) > 15, "commands: %s" % commands)
    for path, options in commands:
        expect(not path or path[-1] in complete(*path[:-1], ""), "completion of %s" % " ".join(path))
        expect(not path or re.search(r"cairnd %s\b.*\b%s\b|cairnd %s" % (path[0], path[-1], " ".join(path)), shown), "the manual on %s" % " ".join(path))
        offered = complete(*path, "--")
        for option in options:
            expect(option in offered, "completion of %s %s: %s" % (" ".join(path), option, offered[:9]))
            expect(option in shown or option in ("--help", "--version"), "the manual on %s %s" % (" ".join(path), option))
    expect(complete("keyspace", "set", "a", "--compaction", "l") == ["lcs"], "completion of a choice")
    expect(complete("start", "--client.ma") == ["--client.max="], "completion of keys: %s" % complete("start", "--client.ma"))


# ---- the image ----

def instructions():
    text = re.sub(r"\\\n", " ", read("Dockerfile"))
    found = [line.split(None, 1) for line in text.splitlines() if line.strip() and not line.startswith("#")]
    return [(word, rest) for word, rest in found]


def image(workspace):
    """The Dockerfile has the expected bases, user and stop signal, and installs exactly the libraries that the binary needs."""
    all_of = instructions()
    known = {"FROM", "ARG", "ENV", "WORKDIR", "COPY", "RUN", "USER", "VOLUME", "EXPOSE", "STOPSIGNAL", "HEALTHCHECK", "ENTRYPOINT", "CMD"}
    expect({w for w, _ in all_of} <= known, "instructions: %s" % {w for w, _ in all_of})
    bases = [r for w, r in all_of if w == "FROM"]
    expect(bases == ["${BASE:-mambaorg/micromamba:2-debian12-slim} AS build", "debian:12-slim"], "bases: %s" % bases)
    last = all_of[[i for i, (w, _) in enumerate(all_of) if w == "FROM"][-1]:]
    by_word = {w: r for w, r in last}
    expect(by_word["USER"] == "cairn" and by_word["STOPSIGNAL"] == "SIGTERM", "user and signal")
    for word, rest in last:
        if word == "COPY" and not rest.startswith("--from=build"):
            source = rest.split()[0]
            expect(os.path.exists(os.path.join(ROOT, source)), "COPY %s" % source)
        if word == "RUN":
            expect(run(["bash", "-n", "-c", rest]).returncode == 0, "RUN %s" % rest)
    # The packages that it installs are those that the binary needs itself, and those for S3.
    wanted, found = {"ca-certificates", "libcurl4"}, dict(re.findall(r"(\S+) => (/\S+)", run(["ldd", BINARY]).stdout))
    for name in ("libgcc_s.so.1", "libstdc++.so.6"):  # The base image has these, and here they may be the compiler's own.
        found.pop(name, None)
    for library in filter(None, map(found.get, re.findall(r"\(NEEDED\).*\[(.*)\]", run(["readelf", "-d", BINARY]).stdout))):
        real = os.path.realpath(library)  # packages name it with or without /usr
        owner = next(filter(None, (run(["dpkg", "-S", p]).stdout for p in (real, real.removeprefix("/usr"), library))), "?")
        wanted.add(owner.split(":")[0])
    installed = set(re.search(r"--no-install-recommends\s+(.*?)\s+&&", by_word["RUN"] if "apt-get" in by_word["RUN"] else
                              next(r for w, r in last if w == "RUN")).group(1).split())
    expect(wanted - {"libc6"} == installed, "packages: %s, needed %s" % (sorted(installed), sorted(wanted)))


def default_command(workspace):
    """The image's default command never runs in a larger cluster, where an emptied node would serve an empty database."""
    default = json.loads(dict(instructions())["CMD"])
    first = Node(workspace.sub("first"), free_base(), 1, flags=default).start().wait_ready()
    second = Node(workspace.sub("second"), free_base(), 2, flags=["--join", "127.0.0.1:%d" % first.peer])
    with first.client_connection() as client:
        expect(client("SET", "user", "ada") == b"OK", "a write to the single node")
    refused = run([BINARY, "start", "--config", second.file, *second.flags])
    expect(refused.returncode == 2 and "Restart it with --join" in refused.stderr + second.tail(), "joining it: %s" % refused)

    first.terminate()
    first.flags = ["--join", "127.0.0.1:%d" % second.peer]
    first.start().wait_ready()
    with second.start().wait_ready().client_connection() as client:
        expect(client("GET", "user") == b"ada", "the key in the grown cluster")

    first.terminate()
    refused = run([BINARY, "start", "--config", first.file, *default])
    expect(refused.returncode == 2 and "has other members" in refused.stderr + first.tail(), "a member with that command: %s" % refused)
    second.kill()


def purge(workspace):
    """Purging the package keeps the data and the key of backups, and removes the logs and what is empty."""
    root = pathlib.Path(workspace.path)
    kept = [root / "var/lib/cairn/IDENTITY", root / "etc/cairn/backup.key"]
    for file in (*kept, root / "var/log/cairn/log"):
        file.parent.mkdir(parents=True)
        file.touch()
    (root / "var/lib/cairn-instances").mkdir()
    script = re.sub(r" /(etc|var|run)/", r" %s/\1/" % root, read("package", "postrm"))
    purged = run(["sh", "-c", script, "postrm", "purge"])
    expect(purged.returncode == 0 and all(file.exists() and "%s is kept" % file.parent in purged.stdout for file in kept), "purge: %s" % purged)
    expect(not (root / "var/log/cairn").exists() and not (root / "var/lib/cairn-instances").exists(), "what purge should remove")


# ---- the compose file ----

class Service:
    """A service of compose.yaml as a process: its command, variables and health check, addresses mapped to loopback."""

    def __init__(self, workspace, name, spec, config, mapped):
        self.name, self.spec, self.mapped = name, spec, mapped
        self.directory = workspace.sub(name)
        self.file = node_file(self.directory, config.replace("/data", os.path.join(self.directory, "data")))
        self.environment = {k: self.map(v) for k, v in spec["environment"].items()}
        for key, port in (("CLIENT", mapped["client"]), ("PEER", mapped["peer"]), ("ADMIN", mapped["admin"])):
            self.environment["CAIRN_%s__LISTEN" % key] = "0.0.0.0:%d" % port
            if key != "PEER":
                self.environment["CAIRN_%s__ADVERTISE" % key] = "127.0.0.1:%d" % port
        self.environment["CAIRN_CLIENT__CLUSTER_LISTEN"] = "0.0.0.0:%d" % (mapped["client"] + 3000)
        self.environment["CAIRN_CLIENT__CLUSTER_ADVERTISE"] = "127.0.0.1:%d" % (mapped["client"] + 3000)
        self.environment["CAIRN_CLIENT__INTERNAL_LISTEN"] = "0.0.0.0:%d" % mapped["internal"]
        self.environment["CAIRN_CLIENT__INTERNAL_CLUSTER_LISTEN"] = "0.0.0.0:%d" % (mapped["internal"] + 3000)
        self.process = None

    def map(self, text):
        for address, port in self.mapped["addresses"].items():
            text = text.replace(address, "127.0.0.1:%d" % port)
        return text

    def start(self):
        entry = [self.file if w == "/etc/cairn/cairn.yaml" else w for w in self.spec["entrypoint"][1:]]
        self.out = open(os.path.join(self.directory, "out"), "ab")
        self.process = subprocess.Popen([BINARY, *entry, *[self.map(w) for w in self.spec["command"]]], env=self.environment,
                                        stdin=subprocess.DEVNULL, stdout=self.out, stderr=self.out)
        self.out.close()

    def healthy(self):
        test = self.spec["healthcheck"]["test"]
        expect(test[:2] == ["CMD", "cairnd"], "the health check")
        if self.process.poll() is not None:
            raise Failure("%s ended with %d" % (self.name, self.process.returncode))
        words = [self.file if w == "/etc/cairn/cairn.yaml" else w for w in test[2:]]
        return run([BINARY, *words], env=self.environment).returncode == 0

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        code = self.process.wait(10)
        expect(code == 143, "%s ends with %d on SIGTERM" % (self.name, code))


def run_make_config(workspace, variables, deploy=DEPLOY):
    volumes = map(workspace.sub, ("secrets", "authority", "backups", "client", "metrics"))
    return run([os.path.join(deploy, "compose", "make-config"), os.path.join(deploy, "container.yaml"), *volumes],
               env={**variables, "PATH": os.path.dirname(BINARY) + ":" + os.defpath})


def written_config(workspace):
    """What the service `secrets` has written, by the name of the file."""
    return {name: read(workspace.sub("secrets"), name).rstrip("\n") for name in ("cairn.yaml", "password", "token")}


def make_config(workspace, variables, deploy=DEPLOY):
    done = run_make_config(workspace, variables, deploy)
    expect(done.returncode == 0, "make-config: %s" % done.stderr)
    return written_config(workspace)


def invalid_settings(workspace):
    """The service `secrets` names a wrong variable, and leaves the files of the running nodes alone."""
    before = make_config(workspace, {})
    for name, value, says in (("CAIRN_MEMORY__BUDGET", "lots", "memory.budget"), ("CAIRN_CLIENT__MAXX", "5", "CAIRN_CLIENT__MAX"),
                              ("CAIRN_REQUIREPASS", "hush\t# mine", "looks like a comment"), ("CAIRN_REQUIREPASS", "hush\rA=1", "carriage return"),
                              ("CAIRN_TLS", "yes", "allowed: on, off")):
        for tls in ("off", "on"):
            done = run_make_config(workspace, {"CAIRN_ADMIN__TOKEN": "a-token-that-is-new", "CAIRN_TLS": tls, name: value})
            expect(done.returncode == 2 and all(part in done.stderr for part in (name, says, "Correct cairn.env")), "%s=%r: %s" % (name, value, done))
            expect("hush" not in done.stdout + done.stderr and written_config(workspace) == before, "%s=%r has had an effect" % (name, value))
    done = run_make_config(workspace, {"CAIRN_REQUIREPASS_FILE": os.path.join(workspace.path, "only-in-the-nodes"), "CAIRN_LOG__FILE": "/data/log"})
    expect(done.returncode == 0 and "CAIRN_REQUIREPASS_FILE is not checked" in done.stdout, "files of the nodes: %s" % done)


def edited_secrets(workspace):
    """The command line has the token that systemd gives to the node, or names the line that it does not understand."""
    settings, file = pathlib.Path(workspace.path, "cairn.env"), node_file(workspace.path)
    for text in ("A=1\r\nNAME=%s\r\n", "A=1\rNAME=%s\rB=2\r", 'NAME="%s" \n', "NAME='%s'"):
        settings.write_bytes((text.replace("NAME", "CAIRN_ADMIN__TOKEN") % "hush#0123456789abcdef").encode())
        done = run([BINARY, "urls", "token", "--config", file], env={})
        expect(done.stdout == "hush#0123456789abcdef\n", "%r: %s" % (text, done))
    for text in ('NAME="%s" #prod\n', "NAME=a\\%s\n", "export NAME=%s\n", "\ufeffNAME=%s\n"):
        settings.write_bytes((text.replace("NAME", "CAIRN_ADMIN__TOKEN") % "hush0123456789abcdef").encode())
        for words in (["config", "check", file], ["urls", "token", "--config", file]):
            done = run([BINARY, *words], env={})
            expect(done.returncode == 2 and "cairn.env: line 1" in done.stderr and "hush" not in done.stdout + done.stderr, "%r: %s" % (text, done))


def autocrlf(workspace):
    """A checkout with core.autocrlf=true has LF line endings, so its scripts run."""
    checkout = workspace.sub("checkout")
    clone_with_autocrlf(workspace.sub("origin"), checkout)
    converted = [line.split()[-1] for line in git(checkout, "ls-files", "--eol").splitlines() if "w/crlf" in line]
    expect(not converted, "files with CRLF: %s" % converted[:5])
    expect("listen: 0.0.0.0:16379" in make_config(workspace, {}, os.path.join(checkout, "deploy"))["cairn.yaml"], "the nodes' client port")


def compose_with_tls(workspace):
    """What the service `secrets` writes with CAIRN_TLS=on fits the variables of the nodes. The authority stays."""
    folder, authority = workspace.sub("secrets"), workspace.sub("authority")
    command = [os.path.join(DEPLOY, "compose", "make-config"), os.path.join(DEPLOY, "container.yaml"), folder, authority]
    bundles = set()
    for _ in range(2):
        done = run(command, env={"CAIRN_TLS": "on", "PATH": os.path.dirname(BINARY) + ":" + os.defpath})
        expect(done.returncode == 0, "make-config: %s" % done.stderr)
        bundles.add(read(folder, "certs", "ca.crt"))
    expect(len(bundles) == 1 and os.listdir(authority) == ["ca.key"], "one authority")
    variables = {**yaml.safe_load(read("compose.yaml"))["services"]["node2"]["environment"], "CAIRN_TLS": "on"}
    words = [os.path.join(folder, "cairn.yaml"), "--tls.dir=certs"]
    checked = run([BINARY, "config", "check", *words], env=variables)
    expect(checked.returncode == 0 and not checked.stderr, "config check: %s" % checked.stderr)
    shown = run([BINARY, "config", "show", *words], env=variables).stdout
    for line in ("client.listen: off", "client.tls_listen: 0.0.0.0:16379", "client.tls_advertise: 127.0.0.1:6380", "peer.tls: require"):
        expect(line in shown, line)


def moved_backups(workspace):
    """The manual's line that moves the backups to the store `old` loses none, however often it is typed."""
    script = re.search(r"^docker compose exec node1 sh -c '(.*/backups.*)'$", read("..", "docs", "operating", "docker.md"), re.M)[1]
    volume = pathlib.Path(workspace.path)
    for store, backup in (("local", "newer"), ("old", "earlier")):
        pathlib.Path(workspace.sub(store), backup).touch()
    for _ in range(2):
        run(["sh", "-c", script.replace("/backups", workspace.path)])
        stores = {store: os.listdir(volume / store) for store in ("local", "old")}
        expect(stores == {"local": [], "old": ["newer"]}, "the stores hold %s" % stores)
    expect(list(volume.rglob("earlier")), "the earlier backup is lost")


def monitoring(services):
    """The files of the profile are there, and name each other and the services rightly."""
    def mounted(name):
        parts = [volume.split(":") for volume in services[name]["volumes"] if volume.startswith("./")]
        return {target: read(source) for source, target, _ in parts}
    address = {name: spec["networks"]["cairn"]["ipv4_address"] for name, spec in services.items() if "networks" in spec}
    expect([name for name, spec in services.items() if "profiles" in spec] == ["example", "prometheus", "grafana"], "the profiles")
    files = mounted("prometheus")
    scrape = yaml.safe_load(files[services["prometheus"]["command"][0].split("=")[1]])
    expect(scrape["scrape_configs"][0]["static_configs"][0]["targets"] == [address["node%d" % i] + ":8379" for i in (1, 2, 3)], "the targets")
    named = [volume for volume in services["prometheus"]["volumes"] if not volume.startswith("./")]
    expect(named == ["metrics:/run/cairn:ro", "prometheus:/prometheus"], "Prometheus sees the volumes %s" % named)
    expect(scrape["scrape_configs"][0]["authorization"]["credentials_file"] == "/run/cairn/token", "the token of Prometheus")
    expect("/etc/prometheus/" + scrape["rule_files"][0] in files, "the alerts")
    files = mounted("grafana")
    source, boards = (yaml.safe_load(files["/etc/grafana/provisioning/%s/cairn.yaml" % kind]) for kind in ("datasources", "dashboards"))
    expect(source["datasources"][0]["url"] == "http://%s:9090" % address["prometheus"], "Grafana's source")
    home = services["grafana"]["environment"]["GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH"]
    expect(home in files and os.path.dirname(home) == boards["providers"][0]["options"]["path"], "the dashboard")


def compose(workspace):
    """The services of compose.yaml, run as processes, form a cluster that survives a restart and a lost volume."""
    document = yaml.safe_load(read("compose.yaml"))
    services = {name: spec for name, spec in document["services"].items() if name.startswith("node")}
    expect(len(services) == 3 and set(document["volumes"]) == {*services, "secrets", "authority", "client", "metrics", "backups", "prometheus"},
           "services and volumes")
    # One service builds the image, and the others do not look for it elsewhere.
    expect([name for name, spec in document["services"].items() if "build" in spec] == ["secrets", "example"], "services that build")
    monitoring(document["services"])
    tag = "cairn:" + run([BINARY, "version"]).stdout.split()[1]
    expect(all(spec["image"] == tag and spec["pull_policy"] == "never" for spec in services.values()), "the image must be " + tag)
    seen = set()
    for name, spec in services.items():
        for port in spec["ports"]:
            expect(re.fullmatch(r"127\.0\.0\.1:\d+:(16379|8379|19379)", port) and port.rsplit(":", 1)[0] not in seen, "%s publishes %s" % (name, port))
            seen.add(port.rsplit(":", 1)[0])
        expect(spec["volumes"][0] == "%s:/data" % name and spec["read_only"] and spec["cap_drop"] == ["ALL"], name)
        expect(spec["stop_grace_period"] == "10s" and spec["restart"] == "on-failure" and spec["hostname"] == name, name)
        expect("ulimits" not in spec, "%s asks for limits that a host may refuse" % name)
        published = dict((p.split(":")[2], ":".join(p.split(":")[:2])) for p in spec["ports"])
        expect(spec["environment"]["CAIRN_CLIENT__ADVERTISE"] == published["16379"]
               and spec["environment"]["CAIRN_ADMIN__ADVERTISE"] == published["8379"], name)
        expect(spec["environment"]["CAIRN_CLIENT__CLUSTER_LISTEN"] == "0.0.0.0:19379"
               and spec["environment"]["CAIRN_CLIENT__CLUSTER_ADVERTISE"] == published["19379"], "%s: the cluster port" % name)
    given = make_config(workspace, {"CAIRN_REQUIREPASS": "of cairn.env"})
    made = make_config(workspace, {})
    expect(given["password"] == "of cairn.env" and len(made["password"]) == 48, "the password")
    expect(given["cairn.yaml"] == made["cairn.yaml"] and given["token"] == made["token"] != made["password"], "the secrets stay")
    base = free_base(6)
    addresses = {spec["environment"]["CAIRN_PEER__ADVERTISE"]: base + 1000 + i for i, spec in enumerate(services.values())}
    processes = [Service(workspace, name, spec, made["cairn.yaml"],
                         {"client": base + i, "internal": base + 3 + i, "peer": base + 1000 + i, "admin": base + 2000 + i,
                          "addresses": addresses})
                 for i, (name, spec) in enumerate(services.items())]
    password = made["password"]
    try:
        def up():
            for service in processes:
                service.start()
            began = time.monotonic()
            for service in processes:
                wait_for(service.healthy, "%s is healthy" % service.name, 30, 0.1)
            return time.monotonic() - began
        first = up()
        with Client(base + 1) as client:
            expect(str(client("GET", "a")).startswith("NOAUTH"), "a client without the password")
            expect(client("AUTH", password) == b"OK", "AUTH")
            for i in range(200):
                expect(client("SET", "k%d" % i, "v%d" % i) == b"OK", "SET")
            expect({row[2][1] for row in client("CLUSTER", "SLOTS")} == {base + 3000 + i for i in range(3)}, "the ports of the slot map")
        expect(ask(base + 2000, "GET", "/v1/cluster").status == 401, "the admin API without the token")
        opens_only_metrics(base + 2001, read(workspace.sub("metrics"), "token").strip())

        def whole():  # a node is ready with a majority of copies; leaders report the last copy up to a second later
            answer = ask(base + 2002, "GET", "/v1/cluster", headers={"Authorization": "Bearer " + made["token"]}).json()
            return answer["nodes"] == {"total": 3, "reachable": 3} and answer["status"] == "ok"
        wait_for(whole, "three reachable nodes and the status ok", 10, 0.1)
        for service in processes:
            service.stop()
        second = up()
        with Client(base + 2) as client:
            client("AUTH", password)
            expect(all(client("GET", "k%d" % i) == b"v%d" % i for i in range(200)), "the data after down and up")
        processes[0].stop()
        shutil.rmtree(os.path.join(processes[0].directory, "data"))
        processes[0].start()
        wait_for(processes[0].healthy, "node1 is healthy without its volume", 30, 0.1)
        with Client(base) as client:
            client("AUTH", password)
            expect(client("GET", "k7") == b"v7", "the data through node1 after the loss of its volume")
        for service in processes:
            service.stop()
        print("  healthy after %.1f s, again after %.1f s" % (first, second))
    finally:
        for service in processes:
            if service.process and service.process.poll() is None:
                service.process.kill()
                service.process.wait()


def main():
    runner = Runner(__doc__)
    for check in (unit, instance_unit, instances, service, notify, health_command, manual, image, default_command, purge, compose,
                  compose_with_tls, moved_backups, invalid_settings, edited_secrets, autocrlf):
        runner.check("deploy_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
