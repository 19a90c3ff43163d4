#!/usr/bin/env python3
"""A primary zone serves without its standby, hands its role over, and is replaced by the standby after a disaster."""
import json
import os
import shlex
import signal

from harness.cluster import Cluster, expect, metrics, slot_of, wait_for
from harness.command_line import cairnd_at
from harness.health import said
from harness.operations import call, compact_all, create_keyspace, get, id_of, join, order, stored_keys, wait_whole
from harness.paced_load import PacedLoad
from harness.recipes import RECIPES
from harness.runner import Runner

KEYS = ["key:%d" % i for i in range(40)]
SETTINGS = {"cluster.ranges": 4}
LAG = "cairn_standby_lag_seconds"


def follow_manual(node, section):
    for line in RECIPES["two-data-centers: " + section]:
        words = shlex.split(line, comments=True)[1:]
        cairnd_at(node, *words, *["--yes"] * (words[0] == "recover"))


def start(workspace, settings=SETTINGS, uses_setting=True):
    cluster = Cluster(workspace.path, 4, settings)
    for node, zone in zip(cluster.nodes, ("west", "west", "east", "east")):
        node.flags.append("--cluster.zone=" + zone)
    wait_whole(cluster.start())
    if uses_setting:
        follow_manual(cluster.nodes[0], "Choose the primary zone")
    else:
        cairnd_at(cluster.nodes[0], "keyspace", "set", "default", "--leader-zones", "east,west")
    await_primary(cluster, cluster.nodes[2:])
    return cluster, cluster.nodes[2:], cluster.nodes[:2]


def voters_of(row):
    return {replica["node"] for replica in row["replicas"] if replica["role"] != "learner"}


def await_primary(cluster, nodes):
    ids = set(map(id_of, nodes))

    def is_placed(row):
        return voters_of(row) > ids and len(voters_of(row)) == 3 and (row["leader"] or {}).get("node") in ids
    wait_for(lambda: all(map(is_placed, get(cluster, "/v1/ranges"))), "all majorities on the nodes %s" % ids, 60, 0.1)
    wait_whole(cluster)


def increment(node, expected, number=0):
    with node.client_connection() as client:
        replies = client.pipeline([("SELECT", number), *(("INCR", key) for key in KEYS)])
    expect(set(replies[1:]) == {expected}, "the counters of keyspace %d: %s" % (number, replies))


def await_promotable(node, zone):
    wait_for(lambda: call(node, "POST", "/v1/recovery?lost_zone=" + zone)[0] == 200, "a plan", pause=0.1)


def primary_serves_alone(workspace):
    """The primary zone serves and changes settings without its standby, and reports the standby's lag."""
    cluster, east, west = start(workspace)
    wait_for(lambda: "standby zone west is up to 0." in cairnd_at(east[0], "status", code=None), "the lag in the status", pause=0.1)
    for node in west:
        node.kill()
    increment(east[0], 1)
    cairnd_at(east[0], "keyspace", "set", "default", "--compression", "zstd")
    wait_for(lambda: metrics(east[0].admin)[LAG] > 5, "a growing lag", pause=0.1)
    messages = {message["name"]: message for message in said(east[0])["messages"]}
    expect("standby_lags" in messages, str(messages))
    expect(not set(map(id_of, east)) & {node for message in messages.values() for node in message["nodes"]}, str(messages))

    east[0].kill()
    east[0].start().wait_ready()
    wait_for(lambda: "not known how far" in str(said(east[0])), "an unknown lag after a restart", pause=0.1)
    expect(LAG not in metrics(east[0].admin) and metrics(east[1].admin)[LAG] > 5, "a new leader resets the lag")
    for node in west:
        node.start()
    wait_for(lambda: metrics(east[0].admin).get(LAG, 5) < 1, "a small lag", pause=0.1)


def switchover_under_load(workspace):
    """The manual's switchover moves the primary to the other zone without a client error."""
    cluster, east, west = start(workspace)
    create_keyspace(cluster, name="later", ranges=2)
    increment(east[0], 1)
    increment(east[0], 1, 5)
    loads = [PacedLoad(nodes[0], 50, 120) for nodes in (east, west)]
    follow_manual(east[0], "Switch over")
    await_primary(cluster, west)
    for load in loads:
        load.stop()
    errors = [outcome.error for load in loads for outcome in load.outcomes if outcome.error]
    expect(not errors, "clients got %s" % errors[:3])
    increment(west[0], 2)


def new_keyspace_survives_the_standby(workspace):
    """A new keyspace has its majorities in the primary zone from the start, also if only `default` names that zone."""
    cluster, east, west = start(workspace, uses_setting=False)
    keyspace = create_keyspace(cluster, name="orders", ranges=8)
    expect((keyspace["leader_zones"], keyspace["leader_zones_origin"]) == (["east", "west"], "cluster"), str(keyspace))
    for node in west:
        node.kill()
    increment(east[0], 1, keyspace["number"])


def setting_takes_over_from_keyspaces(workspace):
    """One command switches over a cluster in which each keyspace names the zones, and the command of 0.33 switches back."""
    cluster, east, west = start(workspace, uses_setting=False)
    create_keyspace(cluster, name="orders", ranges=2, leader_zones=["east", "west"])
    follow_manual(east[0], "Switch over")
    await_primary(cluster, west)
    cairnd_at(west[0], "keyspace", "set", "default", "--leader-zones", "east,west", "--compression", "zstd")
    await_primary(cluster, east)
    expect("east,west" in cairnd_at(west[1], "config", "get", "cluster.primary_zone"), "the setting differs from the zones of default")
    expect(get(cluster, "/v1/keyspaces/default")["compression"]["algorithm"] == "zstd", "the other half of the change is lost")
    cairnd_at(east[0], "config", "unset", "cluster.primary_zone")
    expect(not any(one["leader_zones"] for one in get(cluster, "/v1/keyspaces")), "a keyspace keeps the zones of the setting")


def mistyped_zones_are_refused(workspace):
    """No command takes a zone that no node has."""
    cluster, east, _ = start(workspace)
    create_keyspace(cluster, name="orders", ranges=1)
    before = [(one["name"], one["leader_zones"]) for one in get(cluster, "/v1/keyspaces")]
    for zones in ("eats,west", "west,eats"):
        for command in ("config set cluster.primary_zone=%s", "keyspace set default --leader-zones %s", "keyspace set orders --leader-zones %s",
                        "keyspace set orders --dry-run --leader-zones %s", "keyspace create new --leader-zones %s",
                        "keyspace create new --prefix p: --move-keys --yes --leader-zones %s"):
            said_no = cairnd_at(east[0], *(command % zones).split(), code=None)
            expect('no node is in the zone "eats"; the nodes are in east, west' in said_no, "%s: %s" % (command % zones, said_no))
    expect("for all nodes" in cairnd_at(east[0], "config", "set", "cluster.primary_zone=west", "--node", 1, code=None), "a zone for one node")
    expect("only stored" in cairnd_at(east[0], "config", "check", "--config", east[0].file, code=2, CAIRN_CLUSTER__PRIMARY_ZONE="west"), "a variable")
    with east[1].client_connection() as client:
        expect("no node is in the zone" in str(client("CONFIG", "SET", "cluster.primary_zone", "eats")), "CONFIG SET takes the zone")
    expect(before == [(one["name"], one["leader_zones"]) for one in get(cluster, "/v1/keyspaces")], "a refused command has changed something")


def mistakes_are_explained(workspace):
    """Wrong recoveries, moves and keyspaces in a cluster with a standby zone get a refusal or note that gives the reason."""
    cluster, east, west = start(workspace)
    for words, code, text in (([], 2, "--lost-zone"), (["--lost-zone", "north"], 1, "no node is in"), (["--lost-zone", "east"], 1, "answers")):
        expect(text in cairnd_at(west[0], "recover", *words, "--yes", code=code), "recover %s" % words)
    expect(call(west[0], "POST", "/v1/recovery?lost_zone=")[0] == 400, "an empty zone")
    spare = min(set(map(id_of, west)) - voters_of(get(cluster, "/v1/ranges/1")))
    refusal = cairnd_at(west[0], "range", "move", 1, "--from", id_of(east[0]), "--to", spare, code=1)
    expect("needs 2 of its replicas in the primary zone" in refusal, refusal)
    create_keyspace(cluster, name="own", ranges=1, leader_zones=["west"])
    expect("unlike keyspace own" in str(said(west[0])["notes"]), "the note on a keyspace with another primary")
    cairnd_at(west[0], "node", "decommission", id_of(east[0]), "--yes")
    expect("primary zone east has too few replicas of ranges 0, 1, 2, 3, 4" in str(said(west[0])["messages"]), str(said(west[0])))


def node_without_a_zone_is_named(workspace):
    """A node that joins without a zone causes a warning."""
    cluster, east, _ = start(workspace)
    join(cluster, SETTINGS)
    wait_for(lambda: "cluster.zone is not set on" in str(said(east[0])["messages"]), "a warning about the new node", pause=0.1)


def promotion_there_and_back(workspace):
    """The standby is promoted with all writes of each protocol, the old nodes exit, and a rebuilt zone is promoted in turn."""
    cluster, east, west = start(workspace)
    numbers = [0] + [create_keyspace(cluster, name=protocol, consensus=protocol, ranges=2, leader_zones=["east"])["number"]
                     for protocol in ("multipaxos", "zab")]
    await_primary(cluster, east)
    for number in numbers:
        increment(east[0], 1, number)
    cluster.wait_caught_up(lag=0)
    for node in east:
        node.process.send_signal(signal.SIGSTOP)
        cluster.nodes.remove(node)
    for node in west:
        await_promotable(node, "east")
    follow_manual(west[0], "Promote the standby")
    for number in numbers:
        increment(west[1], 2, number)
    for node in east:
        node.process.send_signal(signal.SIGCONT)
    wait_for(lambda: not any(node.running() for node in east), "that the abandoned nodes exit")

    cluster.nodes += east
    rebuilt = join(cluster, {**SETTINGS, "cluster.zone": "east"})
    await_primary(cluster, west)
    for node in west:
        node.kill()
    await_promotable(rebuilt, "west")
    cairnd_at(rebuilt, "recover", "--lost-zone", "west", "--yes")
    for number in numbers:
        increment(rebuilt, 3, number)


def promotion_with_a_stale_voter(workspace):
    """The standby's learner of the system range has a setting that its only voter has missed."""
    cluster, east, west = start(workspace)
    voters = voters_of(get(cluster, "/v1/ranges/0"))
    learner, voter = sorted(west, key=lambda node: id_of(node) in voters)
    increment(east[0], 1)
    cluster.wait_caught_up(lag=0)
    voter.kill()
    cairnd_at(learner, "keyspace", "set", "default", "--compression", "zstd")
    for node in east:
        node.kill()
    voter.start()
    for node in west:
        await_promotable(node, "east")
    follow_manual(voter, "Promote the standby")
    for count, node in enumerate(west, 2):
        keyspace = call(node, "GET", "/v1/keyspaces/default")[1]
        expect("zstd" in str(keyspace) and keyspace["leader_zones"] == ["west"], str(keyspace))
        increment(node, count)
    wait_for(lambda: "2 of 2 nodes" in cairnd_at(voter, "status", code=None), "that the lost nodes have left", pause=0.1)
    expect("which no node has" not in cairnd_at(voter, "status", code=None), "the status takes the lost zone for a mistake")


def plan_names_a_half_that_is_outdated(workspace):
    """The standby misses a split, and gets a snapshot of only the left half. It keeps its old rows of the right one."""
    cluster, east, west = start(workspace, {"cluster.ranges": 1, "cluster.snapshot_bytes_per_second": "64KiB",
                                            "storage.log_budget_bytes": "32MiB"})
    left, right = (next(key for key in KEYS if (slot_of(key.encode()) < 8192) == is_left) for is_left in (True, False))
    with east[0].client_connection() as client:
        value = os.urandom(4 << 20)
        client("SET", right, value)
        cluster.wait_caught_up(lag=0)
        for node in west:
            node.process.send_signal(signal.SIGSTOP)  # A killed node is missed at once, and then the split is refused.
            cluster.nodes.remove(node)
        order(cluster, "/v1/ranges/1/split?slot=8192")
        for node in west:
            node.kill()
        split_at = get(cluster, "/v1/ranges/1")["commit"]

        def has_forgotten_split():
            client("SET", left, os.urandom(1 << 20))
            return get(cluster, "/v1/ranges/1")["log_first"] > split_at
        wait_for(has_forgotten_split, "a log that begins behind the split", 60)
        client("SET", left, "small")
    for node in east:
        compact_all(node)
    cluster.nodes += [node.start() for node in west]

    def has_left_half():
        row = get(cluster, "/v1/ranges/1")
        return all(replica["match"] >= row["commit"] for replica in row["replicas"])
    wait_for(has_left_half, "the snapshot of the left half", 40, 0.1)
    for node in east:
        node.kill()
    for node in west:
        await_promotable(node, "east")
    for node in west:
        plan = json.loads(cairnd_at(node, "recover", "--lost-zone", "east", "--dry-run", "--json"))
        expect(all(loss["survivors"] for loss in plan["ranges"]), str(plan))
        [outdated] = [loss for loss in plan["ranges"] if loss["outdated"] == loss["survivors"]]
        expect(outdated["outdated_until_ms"] > 0, "the plan does not tell the age of the copy: %s" % plan)
        question = cairnd_at(node, "recover", "--lost-zone", "east", code=None)
        expect("all keys" not in question and "1 range goes back to an outdated copy" in question, question)
    follow_manual(west[0], "Promote the standby")
    with west[0].client_connection() as client:
        expect([client("GET", left), client("GET", right)] == [b"small", value], "both halves have their keys")
    expect(any("from an outdated copy" in node.tail(1000) for node in west), "the right half has arrived after all")


def key_move_waits_for_standby(workspace):
    """Moved keys keep their primary zone. The job does not switch without the standby, and a promotion keeps the keys."""
    cluster, east, west = start(workspace)
    increment(east[0], 1)
    cluster.wait_caught_up(lag=0)
    for node in west:
        node.process.send_signal(signal.SIGSTOP)
    status, answer, _ = call(east[0], "POST", "/v1/keyspaces", {"name": "moved", "ranges": 2, "prefixes": ["key:"], "move_keys": True})
    expect(status == 202, str(answer))

    def job(node):
        return str(call(node, "GET", "/v1/jobs/" + answer["job"])[1])
    wait_for(lambda: "standby zone west is behind" in job(east[0]), "the reason why the job waits", pause=0.1)
    expect(call(east[0], "GET", "/v1/keyspaces/moved")[1]["leader_zones"][0] == "east", "the new keyspace has no primary zone")
    increment(east[0], 2)
    for node in west:
        node.process.send_signal(signal.SIGCONT)
    wait_for(lambda: "deleting the old rows" in job(west[0]), "the switch", 60, 0.05)
    for node in east:
        node.kill()
    for node in west:
        await_promotable(node, "east")
    follow_manual(west[0], "Promote the standby")
    increment(west[1], 3)
    wait_for(lambda: "'done'" in job(west[0]), "the end of the job", pause=0.1)
    expect(stored_keys(west[0]) == 0, "old rows of the moved keys are back")


if __name__ == "__main__":
    runner = Runner(__doc__)
    for check in (primary_serves_alone, switchover_under_load, new_keyspace_survives_the_standby, setting_takes_over_from_keyspaces,
                  mistyped_zones_are_refused, mistakes_are_explained, node_without_a_zone_is_named,
                  promotion_there_and_back, promotion_with_a_stale_voter, plan_names_a_half_that_is_outdated, key_move_waits_for_standby):
        runner.check(check.__name__, check)
    runner.finish()
