#!/usr/bin/env python3
"""The level of a cluster rises only when every node runs this build, and then keeps the released build out.
CAIRND_RELEASED names a cairnd of a release; `scripts/endure 1 upgrade` builds each and sets it."""
import json
import os
import signal
import struct
import threading

from harness.bank import Bank
from harness.cluster import BINARY, Cluster, Failure, Node, expect, free_base, http_get, http_request, wait_for
from harness.history import check_history
from harness.load import Load
from harness.operations import call, get, join, merge, order, post, wait_whole
from harness.resp import Error
from harness.runner import Runner
from harness.sized_values import sized_values

LEVEL = 34
RELEASED = os.environ.get("CAIRND_RELEASED")


def ask(node, *argv):
    with node.client_connection() as client:
        return client(*argv)


def level_of(node):
    with open(os.path.join(node.directory, "data", "IDENTITY")) as identity:
        return next((int(line.split()[1]) for line in identity if line.startswith("level ")), 2)


def level_of_release(workspace):
    """Starts the release without settings, because it may not know those that a check needs."""
    os.mkdir(folder := os.path.join(workspace.path, "plain"))
    plain = Cluster(folder, binary=RELEASED).start()
    plain.kill()
    return level_of(plain.nodes[0])


def has_level(node):
    return level_of(node) == LEVEL


def ports_of_slots(node):
    return {row[2][1] for row in ask(node, "CLUSTER", "SLOTS")}


class ConvergentRows:
    """Rows of keyspaces without one leader, and a client that goes on writing through the nodes that are up."""

    OLD = (("SET", "text", "v"), ("SET", "timed", "v", "EX", 3600), ("INCRBY", "count", 5), ("SET", "timed count", 5, "EX", 3600),
           ("INCR", "timed count"), ("SADD", "set", "a", "b"), ("SREM", "set", "a"), ("HSET", "hash", "f", "v"),
           ("EXPIRE", "hash", 3600), ("HINCRBY", "hash", "n", 2), ("SET", "kept", "v", "EX", 3600), ("PERSIST", "kept"),
           ("SET", "deleted", "v"), ("DEL", "deleted"), ("SADD", "expired", "a"), ("PEXPIRE", "expired", 1))
    READS = (("MGET", "text", "timed", "count", "timed count", "kept", "deleted"), ("SMEMBERS", "set"), ("HMGET", "hash", "f", "n"),
             ("EXISTS", "expired"), *(("PEXPIRETIME", key) for key in ("text", "timed", "timed count", "hash", "kept")))

    def __init__(self, cluster, down):
        self.nodes, self.down, self.over = list(cluster.nodes), down, threading.Event()
        self.numbers = [call(self.nodes[0], "POST", "/v1/keyspaces", {"name": name, "ranges": 2, **fields})[1]["number"]
                        for name, fields in (("q", {"consensus": "quorum"}), ("s", {"consensus": "sites", "siblings": True}))]
        cluster.wait_ready()
        for number in self.numbers:
            self.run(self.nodes[0], number, self.OLD)
        self.before = [self.run(self.nodes[1], number, self.READS) for number in self.numbers]
        expect(all(replies[0] == [b"v", b"v", b"5", b"6", b"v", None] for replies in self.before), "old rows: %r" % self.before)
        self.tried, self.answered = 0, []
        self.writer = threading.Thread(target=self.write, daemon=True)
        self.writer.start()

    @staticmethod
    def run(node, number, commands):
        with node.client_connection() as client:
            reply = client("SELECT", number)
            expect(reply == b"OK", "SELECT %d: %r" % (number, reply))
            return [client(*command) for command in commands]

    def write(self):
        while not self.over.wait(0.02) and self.tried < 20000:
            self.tried = turn = self.tried + 1
            node = self.nodes[turn % 3]
            commands = (("SET", "new%d" % turn, turn, "EX", 3600), ("SADD", "members", turn), ("EXPIRE", "members", 3600), ("INCR", "turns"))
            try:
                replies = None if node.client in self.down else self.run(node, self.numbers[turn % 2], commands)
            except (OSError, Failure):
                continue
            if replies and replies[:3] == [b"OK", 1, 1] and isinstance(replies[3], int):
                self.answered.append(turn)

    def check_old(self, node):
        now = [self.run(node, number, self.READS) for number in self.numbers]
        expect(now == self.before, "convergent rows of the released build: %r, not %r" % (now, self.before))

    def check_new(self):
        self.over.set()
        self.writer.join()
        for parity, number in enumerate(self.numbers):
            turns = [turn for turn in self.answered if turn % 2 == parity]
            members, count, *rest = self.run(self.nodes[0], number, [("SMEMBERS", "members"), ("GET", "turns")] + [
                (command, "new%d" % turn) for turn in turns for command in ("GET", "TTL")])
            expect(turns and set(turns) <= set(map(int, members)), "members that were answered")
            expect(len(turns) <= int(count) <= (self.tried + 1) // 2, "%s increments of %d" % (count, len(turns)))
            expect(rest[::2] == [b"%d" % turn for turn in turns] and min(rest[1::2]) > 3000, "strings with their expiry")
        print("  %d turns of convergent writes were answered, and are all there" % len(self.answered))


def fill_group(node):
    """Two consumers hold 600 entries in turns of 100."""
    expect(ask(node, "EVAL", "for id = 1, 600 do redis.call('XADD', KEYS[1], id, 'f', 'v') end return 1", 1, "jobs") == 1, "XADD")
    ask(node, "XGROUP", "CREATE", "jobs", "g", 0)
    for consumer in "ababab":
        ask(node, "XREADGROUP", "GROUP", "g", consumer, "COUNT", 100, "STREAMS", "jobs", ">")


def check_group(node):
    """Each call writes the group, which from level 8 on takes a step towards its indexes."""
    entries = ask(node, "XREADGROUP", "GROUP", "g", "b", "STREAMS", "jobs", 0)[0][1]
    expect([entry[0] for entry in entries] == [b"%d-0" % (i + 1) for i in range(600) if i // 100 % 2], "the pending entries of b")


def upgrade(workspace):
    """A rolling upgrade under load, with one rollback, loses nothing, and new features wait until all nodes have the new build."""
    cluster = Cluster(workspace.path, binary=RELEASED).start()
    first, second, third = cluster.nodes
    ask(first, "SET", "old", "value")
    ask(first, "HSET", "old hash", *(word for i in range(200) for word in (i, "x" * 50_000)))
    load = Load(cluster.ports(), rate=3000)
    load.start()
    old_level = level_of(first)
    old_offset = 0 if ports_of_slots(first) <= set(cluster.ports()) else 3000  # The later releases have a cluster port.
    convergent = ConvergentRows(cluster, load.down) if old_level >= 5 else None
    if old_level >= 3:
        fill_group(first)

    def errors_since(what):
        """Error replies since the last call. Commands whose connection ended without a reply are printed only."""
        writes = load.writes
        wait_for(lambda: load.writes > writes + 1000, "load")
        expect(load.quiesce(), "commands without an answer")
        errors = load.indeterminate + load.refused
        print("  %s: %d INDETERMINATE, %d refused, %d without a reply" % (what, load.indeterminate, load.refused, load.given_up))
        load.indeterminate = load.refused = load.given_up = 0
        load.resume()
        wait_for(lambda: load.writes > writes + 1500, "load")
        return errors

    def replace(node, binary):
        expect(errors_since("a node has started") == 0, "errors while no node stopped")
        load.down.add(node.client)
        released = node.binary == RELEASED
        node.terminate()
        errors = errors_since("the released build has stopped" if released else "this build has stopped")
        expect(errors == 0 or released, "errors when this build stopped")
        node.binary = binary
        node.start(["env", "CAIRN_CLUSTER__UPGRADE_DELAY=0s"] if binary == BINARY else [])
        cluster.wait_ready()
        load.down.discard(node.client)
        if convergent:
            convergent.check_old(node)

    for node, binary in ((first, BINARY), (second, BINARY), (second, RELEASED), (third, BINARY)):
        replace(node, binary)
        expect(all(level_of(each) == old_level for each in cluster.nodes), "another level in a mixed cluster")
        expect(str(ask(first, "CONFIG", "SET", "maxmemory", "1gb")).startswith("ERR") == (old_level < 16), "a size limit in a mixed cluster")
        if old_level >= 3:
            check_group(node)
            reply = ask(node, "ZRANK", "ranks", "a", "WITHSCORE")
            expect(str(reply).startswith("ERR") == (old_level < 8), "an option of level 8 in a mixed cluster: %r" % reply)
        else:
            reply = ask(first, "LPUSH", "list", "a")
            expect("all nodes have run the new version" in str(reply), "LPUSH in a mixed cluster: %r" % reply)
    replace(second, BINARY)
    wait_for(lambda: all(map(has_level, cluster.nodes)), "the new level on all nodes")
    expect([ask(node, "LPUSH", "list", "a") for node in cluster.nodes] == [1, 2, 3], "LPUSH at the new level")
    expect(ask(third, "GET", "old") == b"value", "the released build's key")
    expect(ask(second, "CONFIG", "SET", "maxmemory", "1gb") == b"OK", "a size limit at the new level")
    wait_for(lambda: 10_000_000 < get(cluster, "/v1/keyspaces/default")["used_bytes"] < 15_000_000, "the weight of the released build's hash")
    for node in cluster.nodes * 2 * (old_level >= 3):
        check_group(node)
    expect(ports_of_slots(third) <= {port + old_offset for port in cluster.ports()}, "an upgraded cluster names new ports")
    join(cluster)
    share = 15 if convergent else 12
    wait_for(lambda: all(abs(node["ranges_held"] - share) <= share - 12 for node in get(cluster, "/v1/nodes")), "a share for a fourth node", 60)
    order(cluster, "/v1/ranges/1/split")
    order(cluster, "/v1/ranges/2/merge")
    wait_whole(cluster)
    expect(errors_since("the new level, a join, a split and a merge") == 0, "errors after the last stop")
    if convergent:
        convergent.check_old(third)
        convergent.check_new()
    check_history(load, cluster)
    load.stop()

    if old_level == LEVEL:
        return
    third.terminate()
    expect(third.start(binary=RELEASED).process.wait(20) != 0, "the released build starts on a directory of the new level")
    third.start(binary=BINARY).wait_ready()
    late = Node(workspace.sub("late"), free_base(), 5, flags=["--join", "127.0.0.1:%d" % first.peer], binary=RELEASED).start()
    expect(late.process.wait(20) != 0 and "newer version" in late.tail(), "the released build joins: " + late.tail())


def one_range(workspace):
    """No leader of the released build gets a command that is marked for a sole range, whichever node leads."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 1}, binary=RELEASED).start()
    script, moves = "redis.call('decr', KEYS[1]) return redis.call('incr', 'undeclared')", 0
    if level_of(cluster.nodes[0]) < 10:  # That release has no transactions across ranges.
        return

    def move_through_each_node():
        nonlocal moves
        for node in cluster.nodes * 20:
            moves += 1
            expect(ask(node, "EVAL", script, 1, "declared") == moves, "script number %d has another reply" % moves)
    for node in cluster.nodes:
        move_through_each_node()
        node.terminate()
        node.binary = BINARY
        node.start(["env", "CAIRN_CLUSTER__UPGRADE_DELAY=0s"])
        cluster.wait_ready()
    move_through_each_node()
    wait_for(lambda: all(map(has_level, cluster.nodes)), "the new level on all nodes")
    move_through_each_node()
    expect(ask(cluster.nodes[0], "GET", "declared") == b"%d" % -moves, "a script has run in part")


def frozen_ranges(workspace):
    """The released build stops between the freeze of two ranges and their merge, and this build goes on."""
    if level_of_release(workspace) < 4:  # That release merges no ranges.
        return
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 2, "cluster.balance": False}, binary=RELEASED).start()
    keys = ["key%d" % i for i in range(100)]
    for key in keys:
        ask(cluster.nodes[0], "INCR", key)
    left = cluster.ranges()[0]["id"]
    # The last node does not report the freeze, so the ranges stay frozen for a second.
    wait_for(lambda: post(cluster, "/v1/ranges/%d/merge?dry_run=true" % left)[0] < 300, "two ranges that may merge")
    cluster.nodes[2].process.send_signal(signal.SIGSTOP)
    status, answer = post(cluster, "/v1/ranges/%d/merge" % left)
    expect(status == 202 and [job["kind"] for job in get(cluster, "/v1/jobs")].count("merge") > 0, "the merge: %s" % answer)
    cluster.kill()
    for node in cluster.nodes:
        node.binary = BINARY
        node.start(["env", "CAIRN_CLUSTER__UPGRADE_DELAY=0s"])
    cluster.wait_ready()
    wait_for(lambda: all(map(has_level, cluster.nodes)) and not get(cluster, "/v1/jobs"), "the new level, and the end of the freeze")
    expect([ask(cluster.nodes[2], "INCR", key) for key in keys] == [2] * len(keys), "a key of a frozen range is lost")
    if len(cluster.ranges()) == 2:
        merge(cluster, left)
    expect([ask(cluster.nodes[1], "INCR", key) for key in keys] == [3] * len(keys), "a key of the merged range is lost")


def machines(workspace):
    """No node of the released build gets a machine, or a rule that names SENTINEL. Upgraded nodes are sentinels at once."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 2}, binary=RELEASED).start()
    if level_of(cluster.nodes[0]) >= 18:  # That release knows machines.
        return

    def recorded():
        return sorted(node.get("machine", "") for node in get(cluster, "/v1/nodes"))
    for node in cluster.nodes:
        expect(recorded() == ["", "", ""], "machines are recorded beside a node of the released build")
        node.terminate()
        node.binary = BINARY
        node.start(["env", "CAIRN_CLUSTER__UPGRADE_DELAY=0s", "CAIRN_CLUSTER__MACHINE=m%d" % node.number])
        cluster.wait_ready()
        if node is not cluster.nodes[-1]:
            wait_for(lambda: ask(node, "SENTINEL", "get-master-addr-by-name", "mymaster") == [b"127.0.0.1", b"%d" % node.client], "a new node names itself")
            expect(ask(node, "ACL", "SETUSER", "finder", "+sentinel") != b"OK", "a rule names SENTINEL too early")
    wait_for(lambda: recorded() == ["m1", "m2", "m3"], "the machines of all nodes", 5)
    wait_for(lambda: ask(cluster.nodes[0], "ACL", "SETUSER", "finder", "+sentinel") == b"OK", "a rule may name SENTINEL")
    wait_for(lambda: len({ask(node, "SENTINEL", "MASTER", "mymaster")[5] for node in cluster.nodes}) == 1, "all nodes name the same master")


def names(workspace):
    """A new build joins a cluster of the released one, which cannot read its name. All names are recorded when the level has risen."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 2}, binary=RELEASED).start()
    if level_of(cluster.nodes[0]) >= 25:  # That release knows names.
        return
    late = Node(workspace.sub("node4"), free_base(), 4, {"node.name": "n4", "cluster.upgrade_delay": "0s"},
                ["--join", "127.0.0.1:%d" % cluster.nodes[0].peer]).start().wait_ready()

    def recorded():
        return sorted(node["name"] or "" for node in json.loads(http_get(late.admin, "/v1/nodes")))
    for node in cluster.nodes:
        expect(not any(recorded()), "names are recorded beside a node of the released build")
        node.terminate()
        node.binary = BINARY
        node.start(["env", "CAIRN_CLUSTER__UPGRADE_DELAY=0s", "CAIRN_NODE__NAME=n%d" % node.number])
        cluster.wait_ready()
    wait_for(lambda: recorded() == ["n1", "n2", "n3", "n4"], "the names of all nodes")


def indexes(workspace):
    """An index from before level 20 keeps its way to fold case. What the released build cannot read waits for that level."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 6}, binary=RELEASED).start()
    first, keys = cluster.nodes[0], [b"k%d" % i for i in range(30)]
    if not 11 <= level_of(first) < 20:
        return

    def write_and_find(query, names, count=len(keys)):
        for key in keys:
            ask(first, "HSET", key, "w", "Əli " + "stone " * 300)
        for node in cluster.nodes:
            for name in names:
                reply = ask(node, "FT.SEARCH", name, query, "LIMIT", 0, 0)
                expect(reply == [count], "%s in the index %s at node %d: %r" % (query, name, node.number, reply))
    ask(first, "FT.CREATE", "old", "SCHEMA", "w", "TEXT")
    changes = ["FT.CREATE json ON JSON SCHEMA $.t TAG", "FT.ALTER old SCHEMA ADD t TAG", "FT.ALIASADD alias mixed", "FT.AGGREGATE old * WITHCURSOR"]
    for node in cluster.nodes:
        write_and_find("Əli stone", ["old"] if node is first else ["old", "mixed"])
        expect(all(isinstance(ask(first, *change.split()), Error) for change in changes), "a feature of level 20 in a mixed cluster")
        node.terminate()
        node.binary = BINARY
        node.start(["env", "CAIRN_CLUSTER__UPGRADE_DELAY=0s"])
        cluster.wait_ready()
        expect(node is not first or ask(first, "FT.CREATE", "mixed", "SCHEMA", "w", "TEXT") == b"OK", "FT.CREATE in a mixed cluster")
    wait_for(lambda: all(map(has_level, cluster.nodes)), "the new level on all nodes")
    for change in changes + ["FT.CREATE new SCHEMA w TEXT"]:
        expect(not isinstance(ask(first, *change.split()), Error), change + " at the new level")
    write_and_find("Əli stone", ["old", "alias", "new"])
    write_and_find("əli", ["new"])
    write_and_find("əli", ["old", "alias"], 0)


def index_options(workspace):
    """An index from before level 22 keeps the meaning of its paths. What the released build cannot read waits for that level."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 6}, binary=RELEASED).start()
    first = cluster.nodes[0]
    if not 20 <= level_of(first) < 22:
        return
    several = "ON JSON PREFIX 1 j SCHEMA $.notes[?(@.tags[*]==1)].id AS id NUMERIC"
    knn = ["*=>[KNN 2 @v $p]", "NOCONTENT", "PARAMS", 2, "p", struct.pack("f", 6.9)]
    ask(first, "FT.CREATE", "old", *several.split())
    ask(first, *"FT.CREATE near PREFIX 1 k SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2".split())
    ask(first, "JSON.SET", "j", "$", '{"n":2,"notes":[{"id":5,"tags":[1,2]}]}')
    for i in range(30):
        ask(first, "HSET", "k%d" % i, "v", struct.pack("f", i), "w", "stone")
    changes = [["FT.CREATE", "new", *several.split()], ["JSON.NUMPOWBY", "j", "$.n", 2], ["FT.SEARCH", "near", *knn, "WITHSCORES"]]
    for node in cluster.nodes:
        expect(node is first or all(isinstance(ask(first, *change), Error) for change in changes), "a feature of level 22 in a mixed cluster")
        node.terminate()
        node.binary = BINARY
        node.start(["env", "CAIRN_CLUSTER__UPGRADE_DELAY=0s"])
        cluster.wait_ready()
        expect(node is not first or ask(first, *"FT.CREATE mixed SCHEMA w TEXT WEIGHT 2 NOSTEM".split()) == b"OK", "options in a mixed cluster")
        for door in cluster.nodes:
            expect(ask(door, "FT.SEARCH", "near", *knn) == [2, b"k7", b"k6"], "KNN at node %d" % door.number)
            expect(ask(door, "FT.SEARCH", "mixed", "stone", "LIMIT", 0, 0) == [30] and b"num_docs" in ask(door, "FT.INFO", "mixed"), "the mixed index")
    wait_for(lambda: all(map(has_level, cluster.nodes)), "the new level on all nodes")
    for change in changes:
        expect(not isinstance(ask(first, *change), Error), change[0] + " at the new level")
    expect([ask(first, "FT.SEARCH", name, "@id:[5 5]", "NOCONTENT") for name in ("old", "new")] == [[0], [1, b"j"]], "the paths of both indexes")


def values_changed_in_place(workspace):
    """Leaders of both builds change what the release has written, and each build reads the tables of the other one."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 3}, binary=RELEASED).start()
    first, second, third = cluster.nodes
    old_level = level_of(first)

    def stop(node):
        status, text = http_request(node.admin, "POST", "/v1/storage/flush", 60)
        expect(status < 300, "the flush: %s" % text)
        node.terminate()

    def start(node, binary):
        node.binary = binary
        node.start(["env", "CAIRN_CLUSTER__UPGRADE_DELAY=0s"] if binary == BINARY else [])
        cluster.wait_ready()
        cluster.wait_caught_up(lag=0)

    def replace(node, binary):
        stop(node)
        start(node, binary)

    def change_without(node, when):
        """The other two nodes run the same build, so that build leads all ranges."""
        stop(node)
        wait_for(lambda: sum(len(cluster.ranges_led_by(other)) for other in cluster.nodes if other is not node) == len(cluster.ranges()), "other leaders")
        values.change(second.wait_ready(), only_early=True)
        values.compare(second, when)
        start(node, node.binary)
        values.change(node, only_early=True)
        expect(all(level_of(each) == old_level for each in cluster.nodes), "another level in a mixed cluster")

    with sized_values(has_collections=old_level >= 3) as values:
        values.create(first)
        replace(first, BINARY)
        replace(second, BINARY)
        change_without(third, "with leaders of this build")
        replace(second, RELEASED)
        change_without(first, "with leaders of the released build")
        replace(second, BINARY)
        replace(third, BINARY)
        wait_for(lambda: all(map(has_level, cluster.nodes)), "the new level on all nodes")
        values.change(third)
        cluster.kill()
        values.compare(cluster.start().nodes[0], "after a crash at the new level")
        values.change(first)
        for node in cluster.nodes:
            replace(node, BINARY)
        values.compare(second, "after a flush and a restart at the new level")


def transfers(workspace):
    """Transactions across ranges continue through the upgrade, and begin to be forwarded when the level rises."""
    if level_of_release(workspace) < 27:  # This covers the releases from d58c835 on.
        return
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 6, "cluster.rebalancing": "fixed"}, binary=RELEASED).start()
    bank = Bank(cluster.ports())
    for node in cluster.nodes:
        bank.await_transfers()
        bank.down.add(node.client)
        node.terminate()
        bank.await_transfers()
        node.binary = BINARY
        node.start(["env", "CAIRN_CLUSTER__UPGRADE_DELAY=0s"])
        cluster.wait_ready()
        bank.down.clear()
    wait_for(lambda: all(map(has_level, cluster.nodes)), "the new level on all nodes")
    wait_for(lambda: any(note["name"] == "leaders_together" for note in get(cluster, "/v1/cluster")["notes"]), "gathered leaders", 40)
    bank.await_transfers(2000)
    bank.close()


def new_cluster(workspace):
    """A new cluster has the latest cluster level from its start."""
    cluster = Cluster(workspace.path).start()
    expect([ask(node, "LPUSH", "list", "a") for node in cluster.nodes] == [1, 2, 3], "LPUSH in a new cluster")
    wait_for(lambda: all(map(has_level, cluster.nodes)), "the new level on all nodes")


def main():
    runner = Runner(__doc__)
    runner.check("level_of_new_cluster", new_cluster)
    runner.check_with("CAIRND_RELEASED", "upgrade", lambda workspace, _: upgrade(workspace))
    runner.check_with("CAIRND_RELEASED", "upgrade_one_range", lambda workspace, _: one_range(workspace))
    runner.check_with("CAIRND_RELEASED", "upgrade_frozen_ranges", lambda workspace, _: frozen_ranges(workspace))
    runner.check_with("CAIRND_RELEASED", "upgrade_machines", lambda workspace, _: machines(workspace))
    runner.check_with("CAIRND_RELEASED", "upgrade_names", lambda workspace, _: names(workspace))
    runner.check_with("CAIRND_RELEASED", "upgrade_indexes", lambda workspace, _: indexes(workspace))
    runner.check_with("CAIRND_RELEASED", "upgrade_index_options", lambda workspace, _: index_options(workspace))
    runner.check_with("CAIRND_RELEASED", "upgrade_values_changed_in_place", lambda workspace, _: values_changed_in_place(workspace))
    runner.check_with("CAIRND_RELEASED", "upgrade_transfers", lambda workspace, _: transfers(workspace))
    runner.finish()


if __name__ == "__main__":
    main()
