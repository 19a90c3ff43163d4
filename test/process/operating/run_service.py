#!/usr/bin/env python3
"""The unit of deploy/systemd under a real systemd, in a bare Debian: restarts, and the places for the audit log. It needs root."""
import contextlib
import os
import pathlib
import shutil

from harness.cluster import BINARY, ROOT, expect, need_root, wait_for
from harness.machine import Machine, Switch, System
from harness.runner import Runner

FILE = "/etc/cairn/cairn.yaml"


@contextlib.contextmanager
def booted(workspace):
    need_root("a machine with systemd")
    system = System(os.path.join(workspace.path, "system"))
    system.apt("install", "systemd", "libssl3")
    shutil.copy(BINARY, system.root + "/usr/local/bin/cairnd")
    shutil.copy(os.path.join(ROOT, "deploy/systemd/cairn.service"), system.root + "/etc/systemd/system")
    shutil.copy(os.path.join(ROOT, "deploy/systemd/cairn.sysusers"), system.root + "/usr/lib/sysusers.d/cairn.conf")
    system.must("systemd-sysusers")
    os.mkdir(system.root + "/etc/cairn")
    pathlib.Path(system.root + "/etc/cairn/cairn.env").write_text("CAIRN_FLAGS=--bootstrap\n")
    machine = Machine(system, workspace.sub("machine"), Switch(), "10.0.0.1")
    try:
        yield machine
    finally:
        machine.end()


def check_audit_file(machine, path):
    machine.must("sh", "-ec", 'printf "data_dir: /var/lib/cairn\\naudit.file: %s\\n" "$1" >"$2"', "sh", path, FILE)
    return machine.run("/usr/local/bin/cairnd", "config", "check", FILE)


def audit_files(machine):
    """`config check` says beforehand whether the service starts."""
    machine.must("install", "-d", "-o", "cairn", "/var/log/own", "/srv/own")
    for path in ("/var/log/cairn/audit.log", "/var/log/own/audit.log"):
        checked = check_audit_file(machine, path)
        expect(checked.returncode == 0 and not checked.stderr, "%s: %s" % (path, checked))
        machine.must("systemctl", "restart", "cairn")
        machine.must("test", "-f", path)
    for path, code, advice in (("/var/log/audit.log", 2, "/var/log/cairn"), ("/srv/own/audit.log", 0, "ReadWritePaths")):
        checked = check_audit_file(machine, path)
        expect(checked.returncode == code and advice in checked.stderr, "%s: %s" % (path, checked))
        expect(machine.run("systemctl", "restart", "cairn").returncode != 0, "the service starts with " + path)
    check_audit_file(machine, "/var/log/cairn/audit.log")


def restarts(machine):
    for _ in range(8):
        machine.must("systemctl", "restart", "cairn")
    machine.must("systemctl", "kill", "--signal=KILL", "cairn")
    wait_for(lambda: machine.must("systemctl", "show", "--value", "-p", "NRestarts", "cairn") == "1\n", "systemd restarts the killed node", pause=0.2)
    machine.must("/usr/local/bin/cairnd", "status", "--wait", "60")


def service(workspace):
    """Under a real systemd, the unit can write its audit files and restarts the node as documented."""
    with booted(workspace) as machine:
        audit_files(machine)
        restarts(machine)


def main():
    runner = Runner(__doc__)
    runner.check("service_under_systemd", service)
    runner.finish()


if __name__ == "__main__":
    main()
