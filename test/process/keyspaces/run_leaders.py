#!/usr/bin/env python3
"""Leaders go to their clients, to each other, and to the zones that their keyspace names, on real nodes."""
import contextlib
import itertools
import json
import shlex

from harness.cluster import Cluster, expect, wait_for
from harness.command_line import cairnd_at as cairnd
from harness.operations import call, get, id_of, wait_whole
from harness.paced_load import PacedLoad
from harness.recipes import RECIPES
from harness.runner import Runner

ZONES = ["east", "west", "north"]


def start(workspace, settings):
    cluster = Cluster(workspace.path, 3, {"cluster.ranges": 2, **settings})
    for node, zone in zip(cluster.nodes, ZONES):
        node.flags.append("--cluster.zone=" + zone)
    wait_whole(cluster.start())
    return cluster


def leaders(cluster, keyspace="default"):
    return {(one["leader"] or {}).get("node") for one in get(cluster, "/v1/ranges?keyspace=" + keyspace)}


def await_leader(cluster, node, keyspace="default"):
    wanted = {id_of(node)}
    wait_for(lambda: leaders(cluster, keyspace) == wanted, "all leaders on node %s" % wanted, 40, 0.1)


def unmet(cluster):
    return " ".join(note["text"] for note in get(cluster, "/v1/cluster")["notes"] if note["name"] == "leader_zones_unmet")


def leaders_follow_clients(workspace):
    """The leader moves to the node that gets most of the commands, without a client error."""
    cluster = start(workspace, {"cluster.follow_clients_time": "4s"})
    for node in cluster.nodes[1:]:
        load = PacedLoad(node, 100, 60, mset_share=0.02)
        await_leader(cluster, node)
        load.stop()
        errors = [outcome.error for outcome in load.outcomes if outcome.error]
        expect(not errors, "clients got %s" % errors[:3])
        reason = "most of its commands come through node %d" % id_of(node)
        wait_for(lambda: reason in cairnd(node, "range", "decisions"), "the decision that says: " + reason, pause=0.1)


def leaders_gather_for_transactions(workspace):
    """Under cross-range transactions, each keyspace's leaders gather on one node, and keyspaces spread over the nodes."""
    cluster = Cluster(workspace.path, 3, {"cluster.ranges": 1})
    wait_whole(cluster.start())
    keyspaces = {}
    for protocol in ("raft", "multipaxos", "zab"):
        status, created, _ = call(cluster.nodes[0], "POST", "/v1/keyspaces", {"name": protocol, "consensus": protocol, "ranges": 6})
        expect(status < 300, str(created))
        keyspaces[protocol] = created["number"]
    wait_for(lambda: all(len(leaders(cluster, name) - {None}) == 3 for name in keyspaces), "leaders on all nodes")

    def gather(nodes):
        """Sends MSETs through the nodes until one of them leads each keyspace. Returns the ids of those leaders."""
        def leaders_if_together():
            for client, number in itertools.product(clients, keyspaces.values()):
                client("SELECT", number)
                client("MSET", "a", 1, "b", 2)
            found = [leaders(cluster, name) for name in keyspaces]
            return all(len(ids) == 1 and ids <= alive for ids in found) and [min(ids) for ids in found]
        alive = {id_of(node) for node in nodes}
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(node.client_connection()) for node in nodes]
            return wait_for(leaders_if_together, "the leaders of each keyspace on one node", 30)

    chosen = gather(cluster.nodes)
    expect(len(set(chosen)) == 3, "the keyspaces share nodes: %s" % chosen)
    notes = [note["text"] for note in get(cluster, "/v1/cluster")["notes"] if note["name"] == "leaders_together"]
    expect(len(notes) == 3, str(notes))
    expect("leads them together" in cairnd(cluster.nodes[0], "range", "decisions"), "the decisions give the reason")
    cluster.nodes[0].kill()
    expect(len(set(gather(cluster.nodes[1:]))) == 2, "the keyspaces share one of two nodes")


def leaders_take_their_zones(workspace):
    """Leaders go to the first preferred zone that has a living node, and a note reports an unmet preference."""
    cluster = start(workspace, {"cluster.balance": False})
    east, west, north = cluster.nodes
    expect("north, west" in cairnd(east, "keyspace", "set", "default", "--leader-zones", "north,west"), "the listing has the zones")
    await_leader(cluster, north)
    wait_for(lambda: not unmet(cluster), "no note")
    expect("wants its leaders in the zone" in cairnd(east, "range", "transfer", 1, "--to", id_of(east), code=1), "a transfer is refused")

    north.kill()
    await_leader(cluster, west)
    wait_for(lambda: "no node there can lead" in unmet(cluster), "the note")
    north.start().wait_ready()
    await_leader(cluster, north)

    expect("no node is in the zone" in cairnd(east, "keyspace", "set", "default", "--leader-zones", "nord, east", code=1), "a mistyped zone")
    cairnd(east, "keyspace", "set", "default", "--leader-zones", "east, north")
    await_leader(cluster, east)
    cleared = json.loads(cairnd(east, "keyspace", "set", "default", "--leader-zones", "default", "--json"))
    expect(cleared["leader_zones"] == [] and not unmet(cluster), str(cleared))

    for protocol in ("multipaxos", "zab"):
        cairnd(east, "keyspace", "create", protocol, "--consensus", protocol, "--ranges", 3, "--leader-zones", "west")
        await_leader(cluster, west, protocol)
    status, changed, _ = call(east, "PATCH", "/v1/keyspaces/zab", {"compression": "lz4"})
    expect((status, changed["leader_zones"]) == (200, ["west"]), "another change keeps the zones: %s" % changed)


def leaders_follow_the_primary_zone(workspace):
    """Among three zones, the primary one leads the system range and every keyspace that names no zones of its own."""
    cluster = start(workspace, {})
    east, west, north = cluster.nodes
    cairnd(east, "keyspace", "create", "orders", "--ranges", 2, "--leader-zones", "west")
    cairnd(east, "keyspace", "create", "plain", "--ranges", 3)
    for zone, node in (("north", north), ("east", east)):
        cairnd(west, "config", "set", "cluster.primary_zone=" + zone)
        for keyspace in ("default", "plain", "system"):
            await_leader(cluster, node, keyspace)
        await_leader(cluster, west, "orders")
    cairnd(east, "config", "set", "cluster.primary_zone=north")
    for line in RECIPES["placement: Preferred leader zones"]:
        cairnd(east, *shlex.split(line, comments=True)[1:])
    await_leader(cluster, east, "orders")


def wrong_zones_are_refused(workspace):
    """Malformed leader zones, and leader zones for a leaderless keyspace, are refused."""
    node = Cluster(workspace.path, 1, {"cluster.ranges": 1}).start().nodes[0]
    for zones, words in (([""], "1 to 255 bytes"), (["x" * 256], "1 to 255 bytes"), (["a", "a"], "twice"), (list("abcdefgh"), "at most 7")):
        for method, path, more in (("PATCH", "/v1/keyspaces/default", {}), ("POST", "/v1/keyspaces", {"name": "new"})):
            status, problem, _ = call(node, method, path, {"leader_zones": zones, **more})
            expect(status == 400 and problem["field"] == "leader_zones" and words in problem["detail"], "%s: %s" % (zones, problem))
    for zones in ("east", [1]):
        expect(call(node, "PATCH", "/v1/keyspaces/default", {"leader_zones": zones})[0] == 400, "%r is taken" % zones)
    for text in ("", "east,"):
        expect("1 to 255 bytes" in cairnd(node, "keyspace", "set", "default", "--leader-zones", text, code=2), "%r is taken" % text)
    expect("have no leader" in cairnd(node, "keyspace", "create", "q", "--consensus", "quorum", "--leader-zones", "east", code=2), "quorum")


def restore_keeps_the_zones(workspace):
    """A restore brings back each keyspace's leader zones, even before the cluster has nodes there."""
    settings = {"cluster.ranges": 1, "backup.stores": "main=" + workspace.sub("store")}
    saved = start(workspace, settings).nodes[0]
    cairnd(saved, "keyspace", "set", "default", "--leader-zones", "east,west")
    cairnd(saved, "keyspace", "create", "shop", "--ranges", 1, "--leader-zones", "north")
    cairnd(saved, "backup", "create")
    fresh = Cluster(workspace.sub("fresh"), 1, settings).start()
    cairnd(fresh.nodes[0], "backup", "restore", "--yes")
    zones = {one["name"]: one["leader_zones"] for one in get(fresh, "/v1/keyspaces")}
    expect((zones["default"], zones["shop"]) == (["east", "west"], ["north"]), str(zones))
    expect("which no node has" in unmet(fresh), unmet(fresh))


def restore_follows_the_primary_zone(workspace):
    """A keyspace from before the setting follows it when it is restored, and a cluster without that zone does not take the setting."""
    settings = {"cluster.ranges": 1, "backup.stores": "main=" + workspace.sub("store")}
    node = start(workspace, settings).nodes[0]
    cairnd(node, "keyspace", "set", "default", "--leader-zones", "east,west")
    cairnd(node, "keyspace", "create", "shop", "--ranges", 1, "--leader-zones", "east,west")
    cairnd(node, "backup", "create")
    cairnd(node, "config", "set", "cluster.primary_zone=north")
    cairnd(node, "keyspace", "delete", "shop", "--yes")
    cairnd(node, "backup", "restore", "latest", "--keyspace", "shop", "--yes")
    expect(call(node, "GET", "/v1/keyspaces/shop")[1]["leader_zones"] == ["north"], "the restored keyspace keeps the old primary zone")
    cairnd(node, "backup", "create")
    for zone, wanted in (("north", ["north"]), ("south", [])):
        fresh = Cluster(workspace.sub(zone), 1, {**settings, "cluster.zone": zone}).start()
        told = cairnd(fresh.nodes[0], "backup", "restore", "--yes")
        expect(get(fresh, "/v1/keyspaces/shop")["leader_zones"] == wanted and ("no node is in the zone" in told) != bool(wanted), told)


if __name__ == "__main__":
    runner = Runner(__doc__)
    for check in (leaders_follow_clients, leaders_gather_for_transactions, leaders_take_their_zones, leaders_follow_the_primary_zone,
                  wrong_zones_are_refused, restore_keeps_the_zones, restore_follows_the_primary_zone):
        runner.check(check.__name__, check)
    runner.finish()
