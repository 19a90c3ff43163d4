#!/usr/bin/env python3
"""The cluster has one configuration: stored settings survive restarts, joins and backups, and the status names what differs."""
import json
import os
import re
import signal

from harness.admin_api import ask
from harness.cluster import Cluster, Node, expect, free_base, http_get, wait_for
from harness.command_line import cairnd_at
from harness.logins import call
from harness.runner import Runner

SMALL = {"cluster.ranges": 2}
ZONE = "here"


def settings_of(node):
    return {key["key"]: key for key in json.loads(http_get(node.admin, "/v1/config")) if key["scope"] == "cluster"}


def other_value(key):
    """Returns an allowed value that is not the present one, and with which the cluster goes on working."""
    kind, value = key["kind"], key["value"]
    if kind == "bool":
        return not value
    if kind == "choice":
        return next(choice for choice in reversed(key["allowed"].split(" | ")) if choice != value)
    if kind == "duration":
        number, unit = re.fullmatch(r"(\d+)(\w*)", value).groups()
        return "%d%s" % (int(number) + 1, unit) if unit else "59m"
    if kind == "text":
        return ZONE
    return value - 1 if value > 2 else value + 1


def messages(node):
    status = json.loads(http_get(node.admin, "/v1/cluster"))
    return {one["name"]: one["text"] for one in status["messages"] + status["notes"]}


def every_setting(workspace):
    """Every cluster setting is stored once, and holds after a restart of all nodes, on a new node, and on an isolated one."""
    cluster = Cluster(workspace.path, 3, {**SMALL, "cluster.zone": ZONE}).start()
    first, second, third = cluster.nodes
    usual = settings_of(first)
    answer = call(second, {}, "PATCH", "/v1/config", {name: other_value(key) for name, key in usual.items()})
    expect(answer.status == 200, answer.body)
    expect({(change["key"], change["scope"]) for change in answer.json()} == {(name, "cluster") for name in usual}, answer.body)
    wanted = settings_of(second)
    expect(all(wanted[name]["origin"] == "cluster" and wanted[name]["value"] != usual[name]["value"] for name in usual), "a key is as before")
    print("  %d cluster settings" % len(wanted))

    def all_agree(when, nodes):
        for node in nodes:
            differing = [name for name, key in settings_of(node).items() if key != wanted[name]]
            expect(not differing, "%s, node %d differs in %s" % (when, node.number, differing))

    all_agree("after the OK", cluster.nodes)
    cluster.kill()
    third.start()
    wait_for(lambda: ask(third.admin, "GET", "/v1/config").status == 200, "the isolated node")
    all_agree("in isolation", [third])
    first.start(), second.start()
    cluster.wait_ready()
    late = Node(workspace.sub("node4"), free_base(), 4, SMALL, ["--join", "127.0.0.1:%d" % first.peer]).start().wait_ready()
    all_agree("after a restart and a join", [*cluster.nodes, late])
    third.kill()
    cairnd_at(first, "config", "unset", *wanted)
    third.start().wait_ready()
    wanted = usual
    wait_for(lambda: settings_of(third) == usual, "the defaults on the node that was down")
    all_agree("after unset", [first, second, late])


def differences(workspace):
    """The status names files that disagree and values of one node. A reload does not bring back what a stored value has replaced."""
    cluster = Cluster(workspace.path, 3, SMALL)
    first, second, third = cluster.nodes
    third.flags.append("--cluster.lease_reads=true")
    cluster.start()
    wait_for(lambda: messages(first).get("setting_differs", "").startswith("cluster.lease_reads is the default on node"), "the difference")
    with second.client_connection() as client:
        expect(client("CONFIG", "SET", "cluster.lease_reads", "false", "maxclients", "500") == b"OK", "CONFIG SET")
        expect(client.pipeline([("MULTI",), ("CONFIG", "SET", "timeout", "700"), ("EXEC",)])[-1] == [b"OK"], "CONFIG SET in MULTI")
    wait_for(lambda: settings_of(first)["client.idle_timeout"]["origin"] == "cluster", "the setting of the transaction")
    wait_for(lambda: "flag --cluster.lease_reads says true" in messages(first).get("setting_overruled", ""), "the flag that disagrees")
    expect("setting_differs" not in messages(first), messages(first))
    cairnd_at(third, "config", "set", "client.max=600", "--node", json.loads(http_get(third.admin, "/v1/cluster"))["node"])
    expect([settings_of(node)["client.max"]["value"] for node in cluster.nodes] == [500, 500, 600], "--node has changed other nodes")
    wait_for(lambda: "client.max is 600" in messages(first).get("setting_not_stored", ""), "the value of one node")
    third.process.send_signal(signal.SIGHUP)
    wait_for(lambda: settings_of(third)["client.max"]["value"] == 500, "the stored value after a reload")
    expect(settings_of(third)["cluster.lease_reads"]["value"] is False, "the reload has brought the flag back")

    wrong = call(first, {}, "PATCH", "/v1/config", {"client.max": 9, "client.mode": "standalone", "cluster.redirect": "always"})
    expect(wrong.status == 400 and settings_of(second)["client.max"]["value"] == 500, wrong.body)
    idle = call(first, {}, "PATCH", "/v1/config", {"client.tls_user": "cn"})
    expect(idle.status == 400 and b"has no effect" in idle.body, idle.body)
    expect(call(third, {}, "PATCH", "/v1/config?scope=node", {"slowlog.max_len": 5}).status == 200, "a change of one node")
    tag = ask(first.admin, "GET", "/v1/config").headers["etag"]
    cairnd_at(second, "config", "set", "client.max=501")
    expect(call(first, {"If-Match": tag}, "PATCH", "/v1/config", {"client.max": 9}).status == 412, "a change through another node went unnoticed")


def with_dead_nodes(workspace):
    """A dead node gets a setting when it returns, even with a damaged file. Without a majority, only --node works."""
    cluster = Cluster(workspace.path, 3, {**SMALL, "cluster.wait_for_leader": "3s"}).start()
    first, second, third = cluster.nodes
    cairnd_at(first, "config", "set", "slowlog.max_len=7")
    third.kill()
    wait_for(lambda: call(first, {}, "PATCH", "/v1/config", {"slowlog.max_len": 8}).status == 200, "a change without the third node")
    with open(os.path.join(third.directory, "data", "SETTINGS"), "r+b") as file:
        file.write(b"damage")
    third.start().wait_ready()
    wait_for(lambda: settings_of(third)["slowlog.max_len"]["value"] == 8, "the setting on the node that was down")
    second.kill(), third.kill()
    refused = call(first, {}, "PATCH", "/v1/config", {"slowlog.max_len": 9})
    expect(refused.status in (503, 504) and settings_of(first)["slowlog.max_len"]["value"] == 8, refused.body)
    expect(call(first, {}, "PATCH", "/v1/config?scope=node", {"slowlog.max_len": 9}).status == 200, "scope=node needs a majority")


def in_backups(workspace):
    """A restore into a new cluster brings the settings back. No generated secret is in the backup."""
    store = workspace.sub("store")
    settings = {**SMALL, "backup.stores": "main=" + store, "storage.compression": "none"}
    old, new = (Cluster(workspace.sub(name), 1, settings).start().nodes[0] for name in ("old", "new"))
    cairnd_at(old, "config", "set", "client.idle_timeout=5m", "client.max=500")
    cairnd_at(new, "config", "set", "client.max=900")
    cairnd_at(old, "backup", "create")
    expect("keeps its own client.max" in cairnd_at(new, "backup", "restore", "latest", "--yes"), "the result does not name the difference")
    expect(settings_of(new)["client.max"]["value"] == 900, "the restore has replaced a setting")
    expect(settings_of(new)["client.idle_timeout"]["value"] == "5m", "the setting is lost")
    for name in "peer-secret", "admin-token":
        with open(os.path.join(old.directory, "data", name), "rb") as file:
            secret = file.readline().strip()
        expect(len(secret) == 64, "%s has no secret" % name)
        for path in (os.path.join(folder, file) for folder, _, files in os.walk(store) for file in files):
            with open(path, "rb") as file:
                expect(secret not in file.read(), "%s is in %s" % (name, path))


def client_pause(workspace):
    """After the OK of CLIENT PAUSE no key changes through any node, also not through one that restarts."""
    cluster = Cluster(workspace.path, 3, SMALL).start()
    tool, *writers = (node.client_connection() for node in cluster.nodes)
    for round_number in range(20):
        for writer in writers:
            for _ in range(200):
                writer.send("INCR", "counter")
        expect(tool("CLIENT", "PAUSE", 600_000, "WRITE") == b"OK", "the pause")
        frozen = [tool("GET", "counter") for _ in range(20)]
        expect(len(set(frozen)) == 1, "round %d: the counter changes during the pause: %s" % (round_number, frozen))
        expect(tool("CLIENT", "UNPAUSE") == b"OK", "the end of the pause")
        expect(all(isinstance(writer.read(), int) for writer in writers for _ in range(200)), "a write has failed")
    expect(tool("CLIENT", "PAUSE", 600_000, "WRITE") == b"OK", "the pause")
    expect(writers[0]("CLIENT", "PAUSE", 1, "WRITE") == b"OK", "a second, shorter pause")
    cluster.nodes[2].terminate()
    late = cluster.nodes[2].start().wait_ready().client_connection()
    late.send("INCR", "counter")
    with cluster.nodes[2].client_connection() as client:
        wait_for(lambda: b"blocked_clients:1" in client("INFO", "clients"), "a client that waits on the restarted node")
    expect(tool("GET", "counter") == b"8000", "the restarted node has written")
    expect(tool("CLIENT", "PAUSE", 600_000, "ALL") == b"OK" and writers[0]("CLIENT", "UNPAUSE") == b"OK", "a pause of all commands cannot be ended")
    expect(late.read() == 8001, "the write that waited")


def main():
    runner = Runner(__doc__)
    for check in (every_setting, differences, with_dead_nodes, in_backups, client_pause):
        runner.check("settings_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
