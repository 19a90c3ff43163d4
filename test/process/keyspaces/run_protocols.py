#!/usr/bin/env python3
"""Keyspaces with Multi-Paxos, ZAB, weaker durabilities, leaderless quorums and sites: their commands, and what they keep when
nodes die, lose their disks, leave, and are cut off. --full cuts the sites apart for 60 s."""
import random
import shutil
import signal
import threading
import time

from harness.cluster import Cluster, expect, info, metrics, wait_for
from harness.history import check_history
from harness.load import Load
from harness.network import Network
from harness.operations import answering, call, create_keyspace, get, id_of, in_zones, join, order, post, wait_whole
from harness.redis_server import redis_port
from harness.resp import Client, Error
from harness.runner import Runner
from keyspace_replies import answers, refused, scan_all


def selected(node, keyspace, timeout=15.0):
    client = node.client_connection(timeout)
    expect(client("SELECT", keyspace["number"]) == b"OK", "SELECT on node %d" % node.number)
    return client


def total(cluster, name):
    return sum(value for node in answering(cluster) for series, value in metrics(node.admin).items() if series.startswith(name))


def wait_equal(cluster, keyspace, limit=60):
    """Seconds until all replicas of each range have one digest."""
    def equal():
        digests = {}
        for node in answering(cluster):
            with node.inside():
                for r in call(node, "GET", "/v1/ranges?keyspace=" + keyspace["name"])[1]:
                    if r["local"]:
                        digests.setdefault(r["id"], []).append(r["local"]["digest"])
        return all(len(own) == keyspace["replication_factor"] and len(set(own)) == 1 and own[0] for own in digests.values())
    began = time.monotonic()
    wait_for(equal, "equal replicas", limit, 0.05)
    return time.monotonic() - began


def choices(workspace):
    """Impossible combinations of protocol options are refused, and consistency levels are set per connection or per command."""
    cluster = Cluster(workspace.path).start()
    for body, status, words in [
            ({"consensus": "paxos"}, 400, "multipaxos"), ({"consensus": "quorum", "rebalancing": "dynamic"}, 400, "keep their bounds"),
            ({"consensus": "quorum", "sharding": "range"}, 400, "hash or whole"), ({"consensus": "quorum", "write_quorum": 4}, 400, "at most"),
            ({"consensus": "quorum", "durability": "memory"}, 400, "one leader"), ({"read_quorum": 2}, 400, "quorum or sites"),
            ({"consensus": "multipaxos", "write_quorum": 3}, 400, "below"), ({"consensus": "sites", "sloppy_quorum": True}, 400, "sloppy"),
            ({"durability": "semi-sync", "durability_followers": 3}, 400, "only 2")]:
        refused(cluster, "POST", "", {"name": "bad", **body}, status, words)
    made = create_keyspace(cluster, name="p", consensus="multipaxos", replication_factor=3, durability="quorum", ranges=2)
    expect((made["consensus"], made["durability"], made["rebalancing"]) == ("multipaxos", "quorum", "dynamic"), str(made))
    expect(info(cluster.nodes[1].client, "consensus")["keyspace_%d" % made["number"]] == "name=p,consensus=multipaxos,durability=quorum", "INFO")
    refused(cluster, "PATCH", "/p", {"consensus": "zab"}, 400, "consensus")
    create_keyspace(cluster, name="unsplit", consensus="quorum", ranges=1)
    status, problem = post(cluster, "/v1/ranges/%d/split" % get(cluster, "/v1/ranges?keyspace=unsplit")[0]["id"])
    expect(status == 409 and "keep their bounds" in problem["detail"], "a split answers %s" % problem)
    with selected(cluster.nodes[0], made) as client:
        answers(client, ("CAIRN.CONSISTENCY", [b"DEFAULT", b"DEFAULT"]), ("CAIRN.CONSISTENCY local", "sites"), ("CAIRN.CONSISTENCY x", "one of"),
                ("CAIRN.CONSISTENCY session all", b"OK"), ("CAIRN.CONSISTENCY", [b"SESSION", b"ALL"]), ("SET a 1", b"OK"), ("GET a", b"1"),
                ("CAIRN.WITH one INCR a", 2), ("CAIRN.WITH strong MGET a b c", [b"2", None, None]), ("CAIRN.WITH two GET a", "quorum or sites"),
                ("CAIRN.WITH all NOPE", "unknown command"), ("CAIRN.WITH all GET", "wrong number"), ("CAIRN.WITH all CAIRN.WITH all GET a", "once"),
                ("MULTI", b"OK"), ("INCR a", b"QUEUED"), ("CAIRN.WITH all EXEC", [3]), ("CAIRN.SIBLINGS a", "one leader"),
                ("RESET", b"RESET"), ("CAIRN.CONSISTENCY", [b"DEFAULT", b"DEFAULT"]))


def durability(workspace):
    """Each durability mode waits for the replicas that it promises, and a follower serves session reads alone."""
    cluster = Cluster(workspace.path).start()
    keyspace = create_keyspace(cluster, name="d", sharding="whole", durability="all", durability_limit_ms=300)
    wait_whole(cluster, spare=False)
    leader_id = get(cluster, "/v1/ranges?keyspace=d")[0]["leader"]["node"]
    leader = next(node for node in cluster.nodes if id_of(node) == leader_id)
    follower, other = (node for node in cluster.nodes if node is not leader)

    def choose(**body):
        expect(call(leader, "PATCH", "/v1/keyspaces/d", body)[0] == 200, "PATCH %s" % body)
    with selected(follower, keyspace) as reader:
        answers(reader, ("CAIRN.CONSISTENCY session", b"OK"), ("SET own 1", b"OK"), ("GET own", b"1"))
        before = metrics(follower.admin)
        expect(reader.pipeline([("GET", "own")] * 50) == [b"1"] * 50, "reads of a session")
        spent = {name: metrics(follower.admin)["cairn_follower_reads%s_total" % name] - before["cairn_follower_reads%s_total" % name]
                 for name in ("", "_rounds")}
        expect(spent == {"": 50, "_rounds": 0}, "the follower has not answered alone: %s" % spent)
    with selected(leader, keyspace) as client:
        answers(client, ("SET a 1", b"OK"), ("WAIT 2 5000", 2))
        other.kill()
        answers(client, ("SET a 2", "INDETERMINATE the durability all was not reached"), ("GET a", b"2"), ("CAIRN.WITH quorum SET a 3", b"OK"))
        choose(durability="semi-sync", durability_followers=2)
        answers(client, ("SET a 4", "semi-sync was not reached"))
        for mode in ("semi-sync", "own-disk", "memory"):
            choose(durability=mode, durability_followers=1)
            answers(client, ("SET a " + mode, b"OK"), ("GET a", mode.encode()), ("WAITAOF 1 1 5000", [1, 1]), ("WAIT 2 50", 1))


def under_kills(workspace, consensus):
    """The history of a keyspace with this protocol stays valid through kills, a join and a decommission."""
    cluster = Cluster(workspace.path).start()
    create_keyspace(cluster, name="k", consensus=consensus, prefixes=["load"], ranges=6)
    load = Load(cluster.ports(), keys=2000, rate=3000)
    load.start()

    def more_writes():
        wanted = load.writes + 500
        wait_for(lambda: load.writes > wanted, "acknowledged writes")
    for victim in cluster.nodes[:2]:
        more_writes()
        victim.kill()
        more_writes()
        victim.start().wait_ready()
        wait_whole(cluster)
    join(cluster)
    leaving = cluster.nodes[1]
    order(cluster, "/v1/nodes/%d/decommission" % id_of(leaving))
    load.down.add(leaving.client)
    leaving.process.wait(30)
    cluster.nodes.remove(leaving)
    more_writes()
    check_history(load, cluster)
    load.stop()


def random_command(chance):
    key, name, number = "k%d" % chance.randrange(4), "f%d" % chance.randrange(4), chance.choice(["1", "-7", "x", "9223372036854775807"])
    return chance.choice([
        "SET %s %s" % (key, number), "SET %s %s EX 1000" % (key, number), "SET %s 1 EX %s" % (key, chance.choice(["0", "x"])), "SETEX %s 1000 a" % key,
        "GET " + key, "STRLEN " + key, "GETRANGE %s 0 0" % key, "MGET k0 k1 k2", "EXISTS k0 k1 k1", "TYPE " + key, "DEL " + key, "UNLINK k0 k3",
        "INCR " + key, "DECR " + key, "INCRBY %s %s" % (key, number), "DECRBY %s %s" % (key, number), "PERSIST " + key,
        "EXPIREAT %s %s" % (key, chance.choice(["1", "4000000000", "x"])), "HSET %s %s %s f0 2" % (key, name, number), "HSET %s %s" % (key, name),
        "HINCRBY %s %s %s" % (key, name, number), "HDEL %s %s f1" % (key, name), "HGET %s %s" % (key, name), "HMGET %s f0 f1" % key, "HLEN " + key,
        "HKEYS " + key, "SADD %s %s f1" % (key, name), "SREM %s %s" % (key, name), "SMEMBERS " + key, "SISMEMBER %s %s" % (key, name), "SCARD " + key,
        "LLEN " + key]).split()


def commands(workspace):
    """A quorum keyspace answers random commands as Redis does, and refuses those that cannot be merged."""
    cluster = Cluster(workspace.path).start()
    keyspace = create_keyspace(cluster, name="q", consensus="quorum", ranges=4)
    clients = [selected(node, keyspace) for node in cluster.nodes]
    chance = random.Random(1)
    with redis_port() as port, Client(port) as redis:
        for _ in range(3000):
            words = random_command(chance)
            ours, theirs = chance.choice(clients)(*words), redis(*words)
            if words[0] in ("HKEYS", "SMEMBERS") and isinstance(theirs, list):
                ours, theirs = sorted(ours), sorted(theirs)
            expect(ours == theirs, "%s answers %r, and Redis %r" % (" ".join(words), ours, theirs))
    client = clients[0]
    for command in ("SETNX a 1", "SET a 1 NX", "GETSET a 1", "LPUSH l a", "BLPOP l 0", "RENAME {a}1 {a}2", "EXPIRE a 5 NX", "WATCH a", "EVAL return 1 a"):
        answers(client, (command, "cannot be expressed as a merge"))
    answers(client, ("MULTI", b"OK"), ("SET a 1", b"QUEUED"), ("EXEC", "cannot be expressed as a merge"), ("CAIRN.WITH strong GET a", "one leader"),
            ("CAIRN.WITH all SET a 1", b"OK"), ("CAIRN.WITH one GET a", b"1"), ("WAIT 1 0", "CAIRN.WITH"), ("CAIRN.SIBLINGS a", "no siblings"))
    expect("at most 4194304" in client("SET", "a", "x" * (5 << 20)) and client("GET", "a") == b"1", "a value above the limit")
    expect(client("SET", "a", "x" * (3 << 20)) == b"OK" and clients[1]("STRLEN", "a") == 3 << 20, "a large value")
    expect(client.pipeline([("SET", "n", 0)] + [("INCR", "n")] * 300)[-1] == 300, "the order of a pipeline")
    expect(client("SADD", "wide", *range(5000)) == 5000 and clients[1]("SCARD", "wide") == 5000, "a large set")
    answers(clients[2], ("FLUSHALL", b"OK"), ("CAIRN.WITH all SET b 1 PX 1", b"OK"), ("CAIRN.WITH all HSET h a 1", 1))
    wait_for(lambda: scan_all(clients[:1]) == [b"h"] and client("DBSIZE") == 1, "the purge of the expired key")
    answers(client, ("SCAN 0 COUNT 100 TYPE hash", [b"0", [b"h"]]), ("GET b", None))
    expect(call(cluster.nodes[0], "DELETE", "/v1/keyspaces/q")[0] == 200, "DELETE")
    answers(client, ("GET h", "deleted"))


def leaderless_heals(workspace):
    """A replica that was down or lost its disk catches up, and no deleted key comes back."""
    cluster = Cluster(workspace.path).start()
    keyspace = create_keyspace(cluster, name="q", consensus="quorum", prefixes=["load", "gone"])
    first, victim = cluster.nodes[0], cluster.nodes[2]
    gone = ["gone%d" % i for i in range(2000)]
    load = Load(cluster.ports(), keys=5000, rate=3000)

    def healed(what):
        expect(load.quiesce(), "commands without an answer")
        print("  %s: replicas are equal after %.1f s" % (what, wait_equal(cluster, keyspace)), flush=True)
        check_history(load, cluster)
        for node in cluster.nodes:
            with node.client_connection() as client:
                expect(client("CAIRN.WITH", "one", "EXISTS", *gone) == 0, "a deleted key is back on node %d" % node.number)
        load.resume()
    with first.client_connection() as client:
        client.pipeline([("CAIRN.WITH", "all", "SET", key, "old") for key in gone])
        load.start()
        victim.kill()
        expect(client("DEL", *gone) == len(gone), "DEL with a node down")
    wait_for(lambda: load.writes > 3000, "writes with a node down")
    expect(total(cluster, "cairn_convergent_rows_purged_total") == 0, "deletions were purged while a replica was away")
    first.kill()  # with the hints for these deletions
    first.start().wait_ready()
    victim.start().wait_ready()
    healed("a node was down")
    wait_for(lambda: metrics(victim.admin)["cairn_convergent_rows_purged_total"] >= len(gone), "the purge", 60, 0.1)
    victim.kill()
    load.down.add(victim.client)
    shutil.rmtree(victim.directory + "/data")
    began = time.monotonic()
    victim.start().wait_ready()
    wait_for(lambda: len(get(cluster, "/v1/nodes")) == 3 and not get(cluster, "/v1/jobs"), "the replacement of the node", 60, 0.05)
    print("  its disk was lost: replaced after %.1f s" % (time.monotonic() - began), flush=True)
    load.down.clear()
    healed("its disk was lost")
    load.stop()


def sloppy(workspace):
    """With a sloppy quorum, stand-ins take a write for paused replicas and deliver it later."""
    cluster = Cluster(workspace.path, 5).start()
    keyspace = create_keyspace(cluster, name="s", consensus="quorum", sloppy_quorum=True, ranges=5)
    holders = [r["node"] for r in get(cluster, "/v1/ranges?keyspace=s")[0]["replicas"]]
    origin, *away = (node for node in cluster.nodes if id_of(node) in holders)
    with selected(origin, keyspace) as client:
        wait_equal(cluster, keyspace)
        for node in away:
            node.process.send_signal(signal.SIGSTOP)
        answers(client, ("SET {f}x 1", b"OK"), ("GET {f}x", b"1"))  # f is in slot 3168, of the first range
    expect(total(cluster, 'cairn_convergent_hints_total{event="stored"') >= 1, "no stand-in has the write")
    for node in away:
        node.process.send_signal(signal.SIGCONT)
    wait_for(lambda: total(cluster, "cairn_convergent_hint_bytes") == 0, "the delivery of the hints")
    for node in away:
        with selected(node, keyspace) as client:
            answers(client, ("CAIRN.WITH one GET {f}x", b"1"))


def count_up(node, keyspace, stop, tally):
    with selected(node, keyspace) as client:
        while not stop.is_set():
            reply = client("INCR", "n")
            tally.append(reply if isinstance(reply, Error) else None)


def sites(workspace, seconds):
    """Both sides of a partition between sites take writes, which merge or become siblings after it heals."""
    network = Network(workspace.path, 4)
    in_zones(network, ["east", "east", "east", "west"], replace_after="1s")  # a site that is cut off must keep its replicas
    east, west = network.nodes[0], network.nodes[3]

    def system_replica():
        with west.inside():
            return call(west, "GET", "/v1/ranges/0")[1]["local"]
    plain = create_keyspace(network, name="s", consensus="sites", ranges=4)
    before = system_replica()["applied"]
    kept = create_keyspace(network, name="k", consensus="sites", siblings=True, ranges=1)
    wait_for(lambda: system_replica()["flushed"] > before, "the keyspaces on the disk of the node")
    with selected(east, plain) as client:
        answers(client, ("CAIRN.WITH all SADD s both", 1), ("CAIRN.WITH all SET gone 1", b"OK"))
    for node in network.nodes[:3]:
        network.cut(node, west)
        network.cut(west, node)
    west.kill()  # it starts again without group 0
    west.start()
    wait_for(lambda: west.client_connection()("SELECT", plain["number"]) == b"OK", "the keyspace on the node that is cut off")
    stop, tally = threading.Event(), []
    writers = [threading.Thread(target=count_up, args=(node, plain, stop, tally)) for node in network.nodes]
    began = time.monotonic()
    for writer in writers:
        writer.start()
    try:
        with selected(east, plain) as a, selected(west, plain) as b, selected(east, kept) as c, selected(west, kept) as d:
            answers(a, ("SET text east", b"OK"), ("SADD s east", 1), ("SREM s both", 1), ("HINCRBY h n 2", 2), ("DEL gone", 1))
            answers(b, ("SET text west", b"OK"), ("SADD s west both", 1), ("HINCRBY h n 3", 3), ("GET gone", b"1"))
            answers(c, ("SET v east", b"OK"))
            answers(d, ("SET v west", b"OK"))
            wait_for(lambda: time.monotonic() > began + seconds and len(tally) > 300, "the end of the cut", seconds + 30, 0.1)
            network.heal()
            stop.set()
            for writer in writers:
                writer.join()
            took = wait_equal(network, plain, 30)
            print("  %d increments in a cut of %d s; the sites are equal %.1f s after it" % (len(tally), seconds, took), flush=True)
            expect(set(tally) == {None}, "writes were refused: %s" % set(tally))
            wait_equal(network, kept, 30)
            for client in (a, b):
                answers(client, ("GET n", b"%d" % len(tally)), ("GET text", b"west"), ("HGET h n", b"5"), ("GET gone", None))
                expect(sorted(client("SMEMBERS", "s")) == [b"both", b"east", b"west"], "an add that nobody has removed is lost")
            answers(c, ("GET v", "CAIRN.SIBLINGS"), ("CAIRN.RESOLVE v zz one", "no context"))
            context, values = d("CAIRN.SIBLINGS", "v")
            expect(values == [b"east", b"west"], "the siblings are %s" % values)
            answers(d, ("CAIRN.WITH all CAIRN.RESOLVE v %s one" % context.decode(), b"OK"))
            answers(c, ("GET v", b"one"))
    finally:
        stop.set()


def main():
    runner = Runner(__doc__)
    runner.check("protocols_choices", choices)
    runner.check("protocols_durability", durability)
    runner.check("protocols_commands", commands)
    for consensus in ("multipaxos", "zab", "quorum"):
        runner.check("protocols_kills_" + consensus, lambda workspace: under_kills(workspace, consensus))
    runner.check("protocols_leaderless_heals", leaderless_heals)
    runner.check("protocols_sloppy", sloppy)
    runner.check("protocols_sites", lambda workspace: sites(workspace, 60 if runner.arguments.full else 2))
    runner.finish()


if __name__ == "__main__":
    main()
