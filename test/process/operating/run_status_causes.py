#!/usr/bin/env python3
"""States that hurt clients appear wherever an operator looks, with the command that ends them. Slips on the command line get
answers that help."""
import os
import pathlib
import random
import subprocess

from harness.admin_api import ask
from harness.backup_place import Place, strings
from harness.cluster import BINARY, Node, expect, free_base, metrics, wait_for
from harness.command_line import cairnd
from harness.logins import SECRET, basic, call
from harness.runner import Runner


def place(workspace, nodes=1, **settings):
    return Place(workspace, "site", "main=" + workspace.sub("store"), nodes, settings)


def messages(site):
    return {message["name"]: message for message in site.get("cluster")["messages"]}


def expect_block_everywhere(site, name, reason, remedy):
    wait_for(lambda: name in messages(site), name + " in the status")
    expect(remedy in site.run("status", 1, "[%s]" % name), "the status does not say " + remedy)
    site.run("probe", 1, remedy)
    site.run("probe --only-ranges")
    site.run("keyspace show default", 0, remedy)
    site.run("keyspace list", 0, remedy)
    expect(site.get("keyspaces/default")["writes_blocked"]["reason"] == reason, "the reason in the API")
    figures = metrics(site.asked.admin)
    expect(figures['cairn_status_messages{name="%s"}' % name] == 1, "the metric of the message")
    expect(figures['cairn_keyspace_writes_blocked{keyspace="default"}'] == 1, "the metric of the keyspace")


def expect_no_block(site):
    site.run("status --wait 20s")
    site.run("probe")
    expect(site.get("keyspaces/default")["writes_blocked"] is None, "the keyspace is still shown as blocked")


def blocked_writes(workspace):
    """An import that nobody continues, a size limit and a pause, one after the other."""
    site = place(workspace)
    expect_no_block(site)
    expect(site.call("CAIRN.IMPORT", "FOLLOW", "interrupted", 0) == b"OK", "the start of an import")
    expect_block_everywhere(site, "import_blocks_writes", "import", "import --abort")
    cairnd("import", "--to", "127.0.0.1:%d" % site.asked.client, "--abort")
    expect_no_block(site)

    site.send(strings(200, 10_000))
    site.run("keyspace set default --max-bytes 1MiB --yes")
    expect_block_everywhere(site, "keyspace_full", "size_limit", "--max-bytes")
    site.run("keyspace set default --max-bytes default --yes")
    expect_no_block(site)

    site.call("CLIENT", "PAUSE", 60_000, "WRITE")
    wait_for(lambda: "clients_paused" in messages(site), "the pause in the status")
    site.run("probe", 1, "CLIENT UNPAUSE")
    site.call("CLIENT", "UNPAUSE")
    expect_no_block(site)


def stalled_restore(workspace):
    """The store goes away, as an unmounted share does, while a restore has made the keyspace read-only."""
    site = place(workspace, 3)
    site.send(strings(3000, 4000))
    site.run("backup create")
    job = ask(site.asked.admin, "POST", "/v1/backups/latest/restore?replace=true").json()["job"]
    store = pathlib.Path(workspace.path, "store")
    wait_for(lambda: "before a restore" in site.get("jobs/" + job)["text"], "the safety backup", 30, 0.002)
    wait_for(lambda: "before a restore" not in site.get("jobs/" + job)["text"], "the end of the safety backup", 30, 0.002)
    store.rename(store.with_name("away"))
    store.mkdir()
    reason = wait_for(lambda: site.get("jobs/" + job)["blocked_by"], "the reason of the job")[0]
    expect("waits for the store main" in reason, reason)
    expect_block_everywhere(site, "restore_blocks_writes", "restore", "job cancel " + job)
    expect("waits for the store main" in messages(site)["job_blocked"]["text"], "the status lacks the reason")
    store.rmdir()
    store.with_name("away").rename(store)
    site.run("job wait --timeout 1m " + job, 0, "is restored")
    expect_no_block(site)


def too_few_nodes(workspace):
    """The replication factor counts, and not the number of nodes."""
    site = place(workspace, 3)
    site.run("keyspace set default --replication-factor 5 --yes")
    wait_for(lambda: "than the 5 configured" in messages(site).get("copies_missing", {}).get("text", ""), "three of five replicas")
    site.run("keyspace set default --replication-factor 3 --yes")
    site.run("status --wait 20s")
    others = ",".join(str(node["id"]) for node in site.get("nodes") if not node["self"])
    for node in site.nodes[1:]:
        node.kill()
    wait_for(lambda: site.get("keyspaces/default")["writes_blocked"], "the keyspace without leaders")
    wait_for(lambda: site.get("cluster")["nodes"]["reachable"] == 1, "the loss of both nodes")
    site.run("recover --yes --lost " + others)
    wait_for(lambda: site.get("cluster")["nodes"]["total"] == 1 and "copies_missing" in messages(site), "one of three replicas", 30)
    site.run("status", 1, "--replication-factor")
    site.run("keyspace set default --replication-factor 1 --yes")
    site.run("status --wait 20s")


def replacement_machine(workspace):
    """A dead node has a replica that may take writes alone. Its replacement has the same name, at another address."""
    site = place(workspace, 3)
    site.run("keyspace create carts --consensus quorum --write-quorum 1 --ranges 2")
    dead = site.nodes[2]
    old = next(node for node in site.get("nodes") if node["admin_addr"].endswith(":%d" % dead.admin))
    dead.kill()
    new = Node(workspace.sub("new"), free_base(), 4, flags=["--join", "127.0.0.1:%d" % site.asked.peer, "--node.name=" + old["name"]])
    new.start().wait_ready()
    wait_for(lambda: "node_unreachable" in messages(site), "the loss of the node")

    def names():
        return {node["id"]: node["name"] for node in site.get("nodes")}

    site.run("range move %d --from %d --to 4 --no-wait" % (site.get("ranges?keyspace=carts")[0]["id"], old["id"]))
    wait_for(lambda: "waits for node %d" % old["id"] in messages(site).get("job_blocked", {}).get("text", ""), "the reason of the move")
    site.run("node decommission --yes --timeout 30s " + old["name"], 0, "that no other node has are lost")
    expect(names()[4] == old["name"] + "-4", "a repeated decommission would hit the new node: %s" % names())
    new.terminate()
    new.start().wait_ready()
    wait_for(lambda: names()[4] == old["name"], "the name of the old node")


def hot_keys(workspace):
    """The admin API, the command line and HOTKEYS name a key with 5 % of the commands, but only to users who may read it."""
    site = place(workspace, 3)
    chance = random.Random(1)

    def is_named():
        for site.asked in site.nodes:
            site.send([("INCR", "shop:hot" if chance.random() < 0.05 else "key:%d" % chance.randrange(100_000)) for _ in range(3000)])
        return [key for key in site.get("hot-keys")["keys"] if key["key"] == "shop:hot"]

    hot = wait_for(is_named, "the hot key", 10)[0]
    expect(0.01 < hot["share"] < 0.15 and hot["range"] == site.range_of("shop:hot")["id"] and hot["node"], str(hot))
    site.run("hot-keys", 0, "shop:hot")
    expect(site.call("HOTKEYS", "GET")[0][:4] == [b"key", b"shop:hot", b"db", 0], "HOTKEYS GET")
    expect(call(site.asked, {}, "PUT", "/v1/users/ada", {"role": "admin", "password": SECRET, "rules": "~* +@all"}).status == 201, "a user")
    for rules, is_shown in (("~* +get", True), ("~other:* +@all", False), ("~* +info +ping +set", False)):
        user = {"role": "viewer", "password": SECRET, "rules": "resetkeys -@all " + rules}
        expect(call(site.asked, basic("ada"), "PUT", "/v1/users/bob", user).status in (200, 201), rules)
        keys = call(site.asked, basic("bob"), "GET", "/v1/hot-keys").json()["keys"]
        expect(bool(keys) == is_shown, "with %s, the user sees %s" % (rules, keys))


def slips(workspace):
    """Wrong commands, options and addresses get a message that names the right one or the cause."""
    site = place(workspace)
    for line, code, says in (("status --wait 1m", 0, "ok"), ("status --wait 1500ms", 2, "whole number of seconds"),
                             ("job wait --timeout soon", 2, "such as 30s"), ("node log-level debug --for 5m", 0, "debug"),
                             ("keyspace create timed --durability all --durability-limit-ms 2s --json", 0, '"durability_limit_ms": 2000'),
                             ("node remove 2", 2, "`cairnd node decommission`"), ("keyspace lsit", 2, "`cairnd keyspace list`"),
                             ("node reboot 2", 2, "`cairnd node reboot`. `cairnd node --help`"),
                             ("node add", 2, "`cairnd node add`. `cairnd node --help`"), ("user create ada", 2, "`cairnd user set`"),
                             ("keyspace create a --replicas 3", 2, "is --replication-factor"),
                             ("keyspace create a --colour red", 2, "--help lists"),
                             ("keyspace show default --json", 0, '"durability": "always"')):
        site.run(line, code, says)
    expect(not any("always" in site.run(line) for line in ("keyspace list", "keyspace show default")), "people see the API's name")

    def run_in_removed_directory(*words):
        return subprocess.run(["sh", "-c", 'cd "$0" && rmdir "$0" && exec "$@"', workspace.sub("gone"), BINARY, *words], capture_output=True,
                              timeout=60, env={**os.environ, "CAIRN_ADDRESS": "127.0.0.1:%d" % site.asked.admin}).returncode

    codes = run_in_removed_directory("probe"), run_in_removed_directory("config", "check", "cairn.yaml")
    expect(codes == (0, 1), "exit codes in a removed directory: %s" % (codes,))

    # The unit does not restart a node after the exit codes 2 and 3. The address is reserved for documentation.
    config = pathlib.Path(workspace.sub("late"), "cairn.yaml")
    config.write_text("data_dir: data\ninsecure: true\npeer.listen: 192.0.2.11:7379\n")
    cairnd("start", "--config", config, "--bootstrap", code=1, says="does not have that address yet", timeout=20)

    wrong = "127.0.0.1:%d" % site.asked.client
    joiner = Node(workspace.sub("joiner"), free_base(), 2, flags=["--join", wrong]).start()
    log = pathlib.Path(joiner.directory, "log")
    wait_for(lambda: log.exists() and any(wrong in line and "peer port" in line for line in log.read_text().splitlines()), "the cause", 20, 0.1)


def main():
    runner = Runner(__doc__)
    for check in blocked_writes, stalled_restore, too_few_nodes, replacement_machine, hot_keys, slips:
        runner.check("status_causes_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
