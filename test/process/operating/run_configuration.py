#!/usr/bin/env python3
"""Configurations as users write them: what the daemon and its commands say to them."""
import os
import signal
import subprocess

from harness.cluster import BINARY, Node, expect, free_base, wait_for
from harness.command_line import run_cairnd
from harness.network import Namespace
from harness.runner import Runner

TEXT = "data_dir: /d\nclient:\n  max: 7\nlog:\n  level: INFO\n"


def run(*arguments, **variables):
    environment = {k: v for k, v in os.environ.items() if not k.startswith("CAIRN_")}
    return run_cairnd(*arguments, code=None, timeout=10, env={**environment, **variables})


def write(workspace, content):
    path = os.path.join(workspace.path, "cairn.yaml")
    with open(path, "wb") as out:
        out.write(content if isinstance(content, bytes) else content.encode())
    return path


def forms(workspace):
    """The same file as different editors save it."""
    plain = run("config", "show", write(workspace, TEXT)).stdout
    expect("client.max: 7 " in plain and "log.level: info " in plain, plain)
    for form in (b"\xef\xbb\xbf" + TEXT.encode(), TEXT.replace("\n", "\r\n"), TEXT.replace("\n", "\r"), "# caf\u00e9\n".encode() + TEXT.encode()):
        shown = run("config", "show", write(workspace, form))
        values = [line.split("#")[0].strip() for line in shown.stdout.splitlines()]
        expect(values == [line.split("#")[0].strip() for line in plain.splitlines()], "%r: %s" % (form[:20], shown.stderr))


def refusals(workspace):
    """`config check`, `config show` and `start` refuse a malformed file or variable with its place and exit code 2."""
    for text, variables, said in (
            ("data_dir: d\nclient:\n\tmax: 7\n", {}, "{}:3: the line is indented with a tab"),
            ("", {}, "{}: the file sets no key"),
            ("data_dir: d\nrequirepass: \u201chush\u201d\n", {}, "{}:2: `requirepass` is in typographic quotes"),
            ("data_dir: d\n", {"CAIRN_STORAGE_MEMTABLE_BYTES": "1MiB"}, "environment CAIRN_STORAGE_MEMTABLE_BYTES: ")):
        file = write(workspace, text)
        for command in (["config", "check", file], ["config", "show", file], ["start", "--config", file, "--bootstrap"]):
            done = run(*command, **variables)
            expect(done.returncode == 2 and said.format(file) in done.stderr, "%s: %d %s" % (command, done.returncode, done.stderr))
    done = run("config", "check", workspace.path)
    expect(done.returncode == 2 and "is a directory" in done.stderr, "a directory: %s" % done.stderr)


def forged_lines(workspace):
    """A key of the file is quoted in the log, and stays in its line."""
    node = Node(workspace.sub("node"), free_base(), flags=["--bootstrap"])
    node.start().wait_ready()
    with open(node.file, "a") as out:
        out.write('"x\\n2026-01-01T00:00:00.000Z info forged": 1\n')
    node.process.send_signal(signal.SIGHUP)

    def log():
        with open(os.path.join(node.directory, "log")) as f:
            return f.read().splitlines()
    wait_for(lambda: any("not reloaded" in line for line in log()), "the reload fails")
    expect(not any(line.startswith("2026-01-01T00:00:00.000Z") for line in log()), "a line of the log is forged")


def own_address(workspace):
    """A node that listens on all addresses tells others the one of the default route (needs root)."""
    machine = Namespace()
    for name, address in (("lan0", "172.17.0.1"), ("lan1", "10.1.0.5")):
        machine.run("ip", "link", "add", name, "type", "veth", "peer", "name", name + "-end")
        machine.run("ip", "addr", "add", address + "/24", "dev", name)
        machine.run("ip", "link", "set", name + "-end", "up")
        machine.run("ip", "link", "set", name, "up")
    machine.run("ip", "route", "add", "default", "dev", "lan1")
    file = write(workspace, "data_dir: d\ninsecure: true\npeer.listen: 0.0.0.0:7379\n")
    shown = subprocess.run([*machine.prefix, BINARY, "config", "show", file], capture_output=True, text=True, timeout=10).stdout
    expect("\npeer.advertise: 10.1.0.5:7379 " in shown, shown)


def main():
    runner = Runner(__doc__)
    for check in (forms, refusals, forged_lines, own_address):
        runner.check("configuration_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
