#!/usr/bin/env python3
"""`cairnd check` on five real nodes: its remedies lead to exit code 0, and a dead node is never taken for a sound one."""
import json
import os
import pathlib

from harness.admin_api import TOKEN
from harness.cluster import Cluster, expect, wait_for
from harness.command_line import run_cairnd
from harness.logins import SECRET, set_user
from harness.runner import Runner

# These nodes share the loopback and a busy disk. test/unit/shell/production_check_test.cc has the other side of these checks.
ACCEPTED = "machines,addresses,disk-speed,tls"


def five_nodes(workspace):
    """The check fails a new cluster, passes it after the remedies, and calls what a dead node cannot say unknown."""
    key = pathlib.Path(workspace.path, "backup.key")
    key.write_text(os.urandom(32).hex())
    key.chmod(0o600)
    settings = {"cluster.ranges": 2, "cluster.zone": "a", "memory.budget": "256MiB", "peer.secret": SECRET, "admin.token": TOKEN, "audit.file": "audit",
                "backup.stores": "main=" + workspace.sub("store"), "backup.key_file": str(key)}
    cluster = Cluster(workspace.path, 5, settings)
    for node in cluster.nodes:
        node.flags.append("--cluster.zone=zone%d" % node.number)
        node.start()
    first, last = cluster.nodes[0], cluster.nodes[-1]

    def cairnd(*words, **choices):
        return run_cairnd(*words, "--config", first.file, env={"CAIRN_PASSWORD": SECRET}, **choices)

    def results(*words):
        done = cairnd("check", "--json", *words, code=None)
        answer = json.loads(done.stdout)
        expect(done.returncode == (0 if answer["ready"] else 1), str(done))
        return {(one["check"], one["result"]) for one in answer["findings"] if one["result"] in ("failed", "unknown")}
    cairnd("status", "--wait", "60")
    wait_for(lambda: results("--ignore", "disk-speed") == {(name, "failed") for name in ("machines", "addresses", "tls", "users", "backups")},
             "the findings of a new cluster", pause=0.2)
    cairnd("check", code=1, says="ACL SETUSER default off")
    cairnd("check", "--ignore", "tsl", code=2, says="there is no check 'tsl'")

    set_user(first, "ada", role="admin", password=SECRET)
    set_user(first, "vera", role="viewer", password=SECRET)
    set_user(first, "shop", password=SECRET, rules="~shop:* +@all -@dangerous +info")
    with first.client_connection() as client:
        expect(client("ACL", "SETUSER", "default", "off") == b"OK", "ACL SETUSER")
    cairnd("backup", "schedule", "--every", "1d")
    wait_for(lambda: not results("--ignore", ACCEPTED), "the cluster is ready", pause=0.2)
    cairnd("check", "--ignore", ACCEPTED, says="ready for production")
    expect(results("--ignore", ACCEPTED, "--user", "vera") == {("users", "unknown")}, "a viewer cannot judge the users")

    last.kill()
    unknown = {(name, "unknown") for name in ("status", "memory", "disk-space", "settings", "secrets", "audit", "backups")}
    expect(unknown <= results("--ignore", ACCEPTED), "the findings just after the death of a node")
    wait_for(lambda: results("--ignore", ACCEPTED) == unknown | {("status", "failed")}, "the findings with a dead node", pause=0.2)
    print(cairnd("check", code=1).stdout)


def main():
    runner = Runner(__doc__)
    runner.check("check_five_nodes", five_nodes)
    runner.finish()


if __name__ == "__main__":
    main()
