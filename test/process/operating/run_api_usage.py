#!/usr/bin/env python3
"""The admin API as a new user meets it: the manual's curl commands, the names of nodes, and the answers to common slips."""
import json
import os
import re
import subprocess

from harness.admin_api import ask, single
from harness.cluster import ROOT, Cluster, Node, expect, free_base, need_root, wait_for
from harness.command_line import cairnd_at
from harness.operations import call, id_of
from harness.runner import Runner

TOKEN = "open-sesame-open-sesame"


def named_cluster(workspace, settings):
    cluster = Cluster(workspace.path, 3, {"cluster.ranges": 2, **settings})
    for node in cluster.nodes:
        node.flags.append("--node.name=node%d" % node.number)
    return cluster


def walk_through(workspace):
    """Runs all shell blocks of the page in one shell, which stops at the first command that fails."""
    with open(os.path.join(ROOT, "docs", "operating", "admin-api.md")) as page:
        script = "".join(re.findall(r"^```sh\n(.*?)^```", page.read(), re.M | re.S))
    cluster = named_cluster(workspace, {"admin.token": TOKEN, "backup.stores": "main=" + workspace.sub("store")})
    for node in cluster.nodes:
        node.start()
    asked = cluster.nodes[2]

    def get(path):
        return ask(asked.admin, "GET", "/v1/" + path, headers={"Authorization": "Bearer " + TOKEN}).json()
    wait_for(lambda: get("cluster").get("can_lose_one_more_node") and all(node["name"] for node in get("nodes")), "a healthy cluster", pause=0.05)
    done = subprocess.run(["bash", "-euo", "pipefail", "-c", script], capture_output=True, text=True, timeout=120,
                          env={"PATH": os.environ["PATH"], "API": "http://127.0.0.1:%d" % asked.admin, "TOKEN": TOKEN})
    expect(done.returncode == 0, "the walk-through ends with %d: %s%s" % (done.returncode, done.stdout[-1500:], done.stderr))
    kinds = re.findall(r'"kind": "(\w+)"', done.stdout)
    expect(kinds == ["split", "drain", "resume", "backup", "backup"] and '"status": "ok"' in done.stdout, done.stdout)
    expect("tea" in done.stdout and "is node2 at 127.0.0.1:%d" % cluster.nodes[1].peer in done.stdout, done.stdout)
    orders = get("keyspaces/orders")
    expect((orders["ranges"], orders["max_bytes"]) == (2, 100 << 20), "the keyspace: %s" % orders)


def names(workspace):
    """The admin API and the command line take and show node names wherever they take or show numbers."""
    cluster = named_cluster(workspace, {"cluster.replication_factor": 2, "cluster.balance": False}).start()
    first, second, third = cluster.nodes
    by_number = {id_of(node): "node%d" % node.number for node in cluster.nodes}

    def get(path):
        return call(first, "GET", "/v1/" + path)[1]
    wait_for(lambda: {node["id"]: node["name"] for node in get("nodes")} == by_number, "the names of the nodes")
    expect(get("cluster")["node_name"] == "node1" and get("nodes/node3")["id"] == id_of(third), "one node")
    row = get("ranges/1")
    shown = [row["leader"], *row["replicas"], *get("ranges/1/events?replicas=all")["replicas"], *get("transactions")["nodes"], *get("ring")["nodes"]]
    expect(all(one["name"] == by_number[one["node"]] for one in shown), "the names beside the numbers: %s" % shown)
    for member in ("node", "leader"):
        expect([one["id"] for one in get("ranges?%s=node2" % member)] == [one["id"] for one in get("ranges?%s=%d" % (member, id_of(second)))], member)
    for words in ("status", "node list", "config get log.level --node all"):
        text = cairnd_at(first, *words.split(), code=None)
        expect(all(name in text for name in by_number.values()), "cairnd %s: %s" % (words, text))
    expect(json.loads(cairnd_at(first, "scrub", "show", "--node", "node3", "--json"))[0]["node"] == id_of(third), "--node with a name")
    expect("name of a node" in cairnd_at(first, "node", "drain", "node9", code=2), "an unknown name")
    follower = by_number[next(one["node"] for one in row["replicas"] if one["role"] != "leader")]
    cairnd_at(first, "range", "transfer", "1", "--to", follower)
    expect(get("ranges/1")["leader"]["name"] == follower, "a transfer by name")

    identities = ["node %d is node%d at 127.0.0.1:%d" % (id_of(node), node.number, node.peer) for node in (second, third)]
    question = wait_for(lambda: (text := cairnd_at(first, "node", "decommission", "node3", code=None)) and "--yes" in text and text, "the question", pause=0.1)
    expect(identities[1] in question, question)
    expect(identities[1] in call(first, "POST", "/v1/nodes/node3/decommission", {"dry_run": True})[1]["effect"], "the dry run")
    third.kill()
    wait_for(lambda: any(one["node_names"] == ["node3"] for one in get("cluster")["messages"]), "a finding that names the node", pause=0.05)
    expect("is node3)" in cairnd_at(first, "status", code=1), "the finding in the status")
    second.kill()
    plan = wait_for(lambda: call(first, "POST", "/v1/recovery", {"lost": ["node2", "node3"]})[1].get("lost"), "the plan of a recovery", pause=0.1)
    question = cairnd_at(first, "recover", "--lost", "node2,node3", code=2).splitlines()[-1]
    expect(sorted(plan) == sorted(identities) and all(one in question for one in identities), "%s, %s" % (plan, question))


def invalid_input(workspace):
    """A request that is invalid in any cluster gets 400 with its field, and one that conflicts with this cluster gets 409."""
    node = single(workspace, {"cluster.ranges": 2})
    new = [({"name": name}, "name") for name in ("my orders", "", "x" * 65, "system", "cursors")] + [
        ({"sharding": "whole", "ranges": 2}, "ranges"), ({"sharding": "whole", "rebalancing": "dynamic"}, "rebalancing"),
        ({"prefixes": [""]}, "prefixes"), ({"leader_zones": ["a", "a"]}, "leader_zones"), ({"consensus": "quorum", "ranges_min": 2}, "ranges_min"),
        ({"consensus": "quorum", "retention": "1d"}, "retention"), ({"consensus": "quorum", "max_bytes": "1MiB"}, "max_bytes"),
        ({"consensus": "quorum", "sharding": "range"}, "consensus"), ({"read_quorum": 2}, "read_quorum"), ({"siblings": True}, "siblings"),
        ({"consensus": "quorum", "write_quorum": 4}, "write_quorum"), ({"consensus": "quorum", "durability": "memory"}, "durability")]
    for method, path, body, field in [
            *(("POST", "keyspaces", {"name": "new", **body}, field) for body, field in new),
            ("PATCH", "keyspaces/default", {"leader_zones": [""]}, "leader_zones"),
            ("PATCH", "keyspaces/default", {"feed": {"stream": "s", "keep": "5ms"}}, "feed.keep"),
            ("POST", "ranges/1/split", {"slot": 5, "key": "m"}, "key"), ("POST", "ranges/1/split", {"key": "k" * 1025}, "key"),
            ("POST", "ranges/1/move", {"from": 1, "to": 1}, "to"), ("POST", "recovery", {"lost": "nobody"}, "lost")]:
        status, problem, _ = call(node, method, "/v1/" + path, body)
        expect(status == 400 and problem["field"].startswith(field), "%s %s %s answers %d: %s" % (method, path, body, status, problem))
    # These are valid in another cluster.
    for body in ({"name": "default"}, {"name": "new", "consensus": "quorum", "write_quorum": 3}):
        expect(call(node, "POST", "/v1/keyspaces", body)[0] == 409, "the conflict %s" % body)


def read_only_store(workspace):
    """A backup to a read-only directory advises the systemd setting that allows it."""
    need_root("a mount of its own")
    store = workspace.sub("store")
    node = Node(workspace.sub("node"), free_base(), 1, {"cluster.ranges": 1, "backup.stores": "main=" + store}, ["--bootstrap", "--initial-nodes", "1"])
    node.start(["unshare", "-m", "sh", "-c", 'mount -o bind,ro "$0" "$0" && exec "$@"', store]).wait_ready()
    text = cairnd_at(node, "backup", "create", code=1)
    expect("ReadWritePaths=" + store in text, text)


def main():
    runner = Runner(__doc__)
    runner.check("walk_through", walk_through)
    runner.check("names", names)
    runner.check("invalid_input", invalid_input)
    runner.check("read_only_store", read_only_store)
    runner.finish()


if __name__ == "__main__":
    main()
