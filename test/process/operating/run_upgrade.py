#!/usr/bin/env python3
"""The level of a cluster rises only when every node runs this build, and then keeps the released build out.
CAIRND_RELEASED names the cairnd of the previous release; `scripts/endure 1 upgrade` builds it and sets that."""
import itertools
import os
import shlex
import signal
import threading

from harness.cluster import BINARY, Cluster, Failure, Node, expect, free_base, http_get, wait_for
from harness.command_line import cairnd_at
from harness.history import check_history
from harness.load import Load
from harness.operations import call, get, id_of, join, order, wait_whole
from harness.recipes import RECIPES
from harness.resp import Error
from harness.runner import Runner

LEVEL = 34
RELEASED = os.environ.get("CAIRND_RELEASED")


def ask(node, *argv):
    with node.client_connection() as client:
        return client(*argv)


def level_of(node):
    with open(os.path.join(node.directory, "data", "IDENTITY")) as identity:
        return next((int(line.split()[1]) for line in identity if line.startswith("level ")), 0)


def has_level(node):
    return level_of(node) == LEVEL


def start_released(directory, nodes, settings):
    """The previous release records its level a moment after it is ready. Until then its data counts as that of an older one."""
    cluster = Cluster(directory, nodes, settings, RELEASED).start()
    wait_for(lambda: all(level_of(node) == LEVEL - 1 for node in cluster.nodes), "the level of the previous release")
    return cluster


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


class NewBuildRows:
    """What clients and operators do through the new build below the new level, and the previous release must then read."""

    LARGE = bytes(range(256)) * 24_000

    def __init__(self, node):
        self.round = 0
        self.use(node)

    def use(self, node):
        self.round = turn = self.round + 1
        name = "r%d" % turn
        replies = ConvergentRows.run(node, 0, (
            ("SET", name + ":large", self.LARGE), ("RPUSH", name + ":list", *[b"x" * 40_000] * 100),
            ("CAIRN.ONCE", name, "INCR", name + ":once"), ("SET", name + ":reply", b"y" * 200_000),
            ("CAIRN.ONCE", name, "GETDEL", name + ":reply"),
            ("FT.CREATE", name, "PREFIX", 1, name + ":doc:", "SCHEMA", "city", "TAG", "bio", "TEXT"),
            ("FT.CREATE", name + "global", "PREFIX", 1, name + ":mail:", "SCOPE", "GLOBAL", "SCHEMA", "mail", "TAG"),
            ("HSET", name + ":doc:1", "city", "bern", "bio", "words"), ("HSET", name + ":mail:1", "mail", "ada"),
            ("MSET", name + ":moved:1", 1, name + ":moved:2", 2), ("ACL", "SETUSER", name, "on", ">secret of " + name, "~*", "+@all")))
        expect(not any(isinstance(reply, Error) for reply in replies), "the new build refuses: %.300r" % [r for r in replies if isinstance(r, Error)])
        cairnd_at(node, "keyspace", "create", name, "--ranges", 1, "--prefix", name + ":moved:", "--move-keys", "--yes")
        wait_for(lambda: not call(node, "GET", "/v1/jobs")[1], "the backup that follows a key move", 60, 0.1)
        cairnd_at(node, "backup", "create")
        ask(node, "SET", name + ":moved:1", "overwritten")
        cairnd_at(node, "backup", "restore", "latest", "--keyspace", name, "--replace", "--yes")
        expect("needs level %d" % LEVEL in cairnd_at(node, "config", "set", "cluster.primary_zone=east", code=None), "a setting below its level")

    def check(self, node):
        for name in ("r%d" % turn for turn in range(1, self.round + 1)):
            replies = ConvergentRows.run(node, 0, (
                ("GET", name + ":large"), ("LLEN", name + ":list"), ("CAIRN.ONCE", name, "INCR", name + ":once"),
                ("CAIRN.ONCE", name, "GETDEL", name + ":reply"), ("FT.SEARCH", name, "@city:{bern}", "NOCONTENT"),
                ("FT.SEARCH", name + "global", "@mail:{ada}", "NOCONTENT"), ("MGET", name + ":moved:1", name + ":moved:2"),
                ("AUTH", name, "secret of " + name)))
            wanted = [self.LARGE, 100, 1, b"y" * 200_000, [1, b"%s:doc:1" % name.encode()], [1, b"%s:mail:1" % name.encode()], [b"1", b"2"], b"OK"]
            wrong = [reply for reply, right in zip(replies, wanted) if reply != right]
            expect(not wrong, "node %d with %s answers %.300r" % (node.number, node.binary, wrong))


class ClusterUnderLoad:
    """Three nodes of the previous release, whose builds are replaced one at a time while clients write."""

    def __init__(self, workspace, settings=None, rate=3000):
        self.cluster = start_released(workspace.path, 3, settings)
        ask(self.cluster.nodes[0], "SET", "old", "value")
        ask(self.cluster.nodes[0], "HSET", "old hash", *(word for i in range(200) for word in (i, "x" * 50_000)))
        self.load = Load(self.cluster.ports(), rate=rate)
        self.load.start()
        self.convergent = ConvergentRows(self.cluster, self.load.down)

    def errors_since(self, what):
        """Error replies since the last call. Commands whose connection ended without a reply are printed only."""
        load = self.load
        writes = load.writes
        wait_for(lambda: load.writes > writes + load.rate // 3, "load")
        expect(load.quiesce(), "commands without an answer")
        errors = load.indeterminate + load.refused
        print("  %s: %d INDETERMINATE, %d refused, %d without a reply" % (what, load.indeterminate, load.refused, load.given_up))
        load.indeterminate = load.refused = load.given_up = 0
        load.resume()
        wait_for(lambda: load.writes > writes + load.rate // 2, "load")
        return errors

    def replace(self, node, binary):
        """Only a hold keeps the level from rising when the last node has this build."""
        expect(self.errors_since("a node has started") == 0, "errors while no node stopped")
        self.load.down.add(node.client)
        node.terminate()
        expect(self.errors_since("%s has stopped" % ("the released build" if node.binary == RELEASED else "this build")) == 0, "errors at other nodes")
        node.binary = binary
        node.start(["env", "CAIRN_CLUSTER__UPGRADE_DELAY=0s"] if binary == BINARY else [])
        self.cluster.wait_ready()
        self.load.down.discard(node.client)
        self.convergent.check_old(node)

    def check_old_keys(self, node):
        expect(ask(node, "GET", "old") == b"value", "the released build's key")
        expect(ask(node, "HGET", "old hash", 199) == b"x" * 50_000, "the released build's hash")

    def stop_and_check_writes(self, what):
        expect(self.errors_since(what) == 0, "errors after the last stop")
        self.convergent.check_old(self.cluster.nodes[2])
        self.convergent.check_new()
        check_history(self.load, self.cluster)
        self.load.stop()


def follow_manual(node, section, code=0):
    return "".join(cairnd_at(node, *shlex.split(line, comments=True)[1:], code=code) for line in RECIPES["upgrading: " + section])


def await_upgrade_state(node, state, words):
    def is_shown():
        status = cairnd_at(node, "upgrade", "status", code=None)
        if not status.startswith(state + ":") or words not in status:
            raise ValueError(status)
        return True
    wait_for(is_shown, "the state " + state, pause=0.1)


def upgrade(workspace):
    """A rolling upgrade under load, with one rollback, loses nothing, and the other nodes answer without an error."""
    site = ClusterUnderLoad(workspace)
    cluster, replace = site.cluster, site.replace
    first, second, third = cluster.nodes
    for node, binary in ((first, BINARY), (second, BINARY), (second, RELEASED), (third, BINARY)):
        replace(node, binary)
        expect(all(level_of(each) == LEVEL - 1 for each in cluster.nodes), "another level in a mixed cluster")
    replace(second, BINARY)
    wait_for(lambda: all(map(has_level, cluster.nodes)), "the new level on all nodes")
    site.check_old_keys(third)
    # The pipelines of the load have gathered the leaders on one node, which would keep all its replicas.
    cairnd_at(first, "config", "set", "cluster.follow_clients=false")
    join(cluster)
    wait_for(lambda: all(abs(node["ranges_held"] - 15) <= 3 for node in get(cluster, "/v1/nodes")), "a share for a fourth node", 60)
    order(cluster, "/v1/ranges/1/split")
    order(cluster, "/v1/ranges/2/merge")
    wait_whole(cluster)
    site.stop_and_check_writes("the new level, a join, a split and a merge")

    third.terminate()
    expect(third.start(binary=RELEASED).process.wait(20) != 0, "the released build starts on a directory of the new level")
    third.start(binary=BINARY).wait_ready()
    late = Node(workspace.sub("late"), free_base(), 5, flags=["--join", "127.0.0.1:%d" % first.peer], binary=RELEASED).start()
    wait_for(lambda: "needs Cairn 0.%d or later" % LEVEL in late.tail(), "the refusal of a new node of the released build")


def hold_roll_back_and_finish(workspace):
    """A held cluster is upgraded, used, rolled back, upgraded again and finished. Nothing is lost, and other nodes give no error."""
    site = ClusterUnderLoad(workspace, {"cluster.ranges": 4, "backup.stores": "main=" + workspace.sub("store")}, rate=600)
    cluster = site.cluster
    leader = get(cluster, "/v1/ranges/0")["leader"]["node"]
    first, second, third = nodes = sorted(cluster.nodes, key=lambda node: id_of(node) == leader)

    site.replace(first, BINARY)
    await_upgrade_state(first, "mixed", "node %d runs an older version" % leader)
    expect(get(cluster, "/v1/ranges/0")["leader"]["node"] != id_of(first), "the previous release does not lead the system range")
    expect("held at level %d" % (LEVEL - 1) in follow_manual(first, "Hold the level"), "the hold")
    expect("node %d runs an older version" % leader in follow_manual(first, "Finish the upgrade", code=1), "the node in the way")
    site.replace(second, BINARY)
    site.replace(third, BINARY)
    for node in nodes:
        await_upgrade_state(node, "held", "all nodes run the new version")
    expect("held at level" in cairnd_at(third, "status", code=None), "the status does not show the hold")
    rows = NewBuildRows(first)

    for node in nodes:
        site.replace(node, RELEASED)
        rows.check(node)
        if node is first:
            rows.use(second)
    for node in nodes:
        site.check_old_keys(node)
        rows.check(node)
    wait_whole(cluster)

    for node in nodes:
        site.replace(node, BINARY)
    await_upgrade_state(third, "held", "all nodes run the new version")
    expect(site.errors_since("the second upgrade") == 0 and all(level_of(node) == LEVEL - 1 for node in nodes), "errors, or a lost hold")
    expect("at level %d" % LEVEL in follow_manual(second, "Finish the upgrade"), "the end of the upgrade")
    expect(all(call(node, "GET", "/v1/upgrade")[1]["state"] == "finished" for node in nodes), "a node has not finished")
    wait_for(lambda: all(map(has_level, nodes)), "the new level on all nodes")
    for node in nodes:
        site.check_old_keys(node)
        rows.check(node)
    site.stop_and_check_writes("the new level")


def finish_names_a_stopped_node(workspace):
    """The last report of a node that has just stopped does not raise the level, and neither does a refused request when it returns."""
    cluster = start_released(workspace.path, 3, {"cluster.ranges": 2})
    for node in cluster.nodes:
        node.terminate()
        node.start(binary=BINARY)
        cluster.wait_ready()
    for node in cluster.nodes:
        await_upgrade_state(node, "waiting", "rises from %d to %d in " % (LEVEL - 1, LEVEL))
        expect(500_000 < call(node, "GET", "/v1/upgrade")[1]["rises_in_ms"] <= 600_000, "the time that is left")
    leader = get(cluster, "/v1/ranges/0")["leader"]["node"]
    stopped, _, asked = sorted(cluster.nodes, key=lambda node: id_of(node) == leader)
    name = "node %d " % id_of(stopped)
    stopped.process.send_signal(signal.SIGSTOP)
    status, problem, _ = call(asked, "POST", "/v1/upgrade/finish")
    expect(status == 409 and name in problem["detail"], str(problem))
    stopped.process.send_signal(signal.SIGCONT)
    wait_whole(cluster)
    await_upgrade_state(asked, "waiting", "rises from")
    stopped.kill()
    stopped.start(binary=RELEASED).wait_ready()
    await_upgrade_state(asked, "mixed", name + "runs an older version")
    expect(all(level_of(node) == LEVEL - 1 for node in cluster.nodes), "the level has risen")


def joins(workspace):
    """Until the level rises, a new node of either build joins through a leader of the other one."""
    for name, leader, newcomer in (("released", RELEASED, BINARY), ("upgraded", BINARY, RELEASED)):
        first = start_released(workspace.sub(name), 1, {"cluster.ranges": 2}).nodes[0]
        ask(first, "SET", "key", "value")
        first.terminate()
        first.start(binary=leader).wait_ready()
        late = Node(workspace.sub(name + "/node2"), free_base(), 2, flags=["--join", "127.0.0.1:%d" % first.peer], binary=newcomer)
        expect(ask(late.start().wait_ready(), "GET", "key") == b"value" and level_of(late) == LEVEL - 1, "a node that has joined the %s one" % name)


def with_a_password(workspace):
    """A cluster with a password and no other secret stays healthy through the upgrade, and then admits no node without it."""
    cluster = start_released(workspace.path, 3, {"cluster.ranges": 2, "requirepass": "word"})
    first = cluster.nodes[0]
    joining = ["--join", "127.0.0.1:%d" % first.peer]
    for node, binary in itertools.chain(((first, BINARY), (first, RELEASED)), ((node, BINARY) for node in cluster.nodes)):
        node.terminate()
        node.binary = binary
        node.start()
        cluster.wait_ready()
        cairnd_at(node, "status", "--wait", "30s")
        expect(len(cairnd_at(first, "config", "get", "client.max", "--node", "all").splitlines()) == len(cluster.nodes), "the operator is locked out")
        if node is first and binary == RELEASED:
            cluster.nodes.append(Node(workspace.sub("node4"), free_base(), 4, {"requirepass": "word"}, joining).start().wait_ready())
            cluster.nodes[3].terminate()
            cluster.nodes[3].start(binary=RELEASED).wait_ready()
    expect("peer_port_open" in http_get(first.admin, "/v1/cluster"), "the status does not name the open peer port")
    cairnd_at(first, "upgrade", "finish")
    wait_for(lambda: "peer_port_open" not in http_get(first.admin, "/v1/cluster"), "closed peer ports")
    cluster.kill()
    cluster.start()
    stranger = Node(workspace.sub("stranger"), free_base(), 5, flags=joining).start()
    wait_for(lambda: "file peer-secret" in stranger.tail(), "the refusal of a node without the password")
    Node(workspace.sub("node6"), free_base(), 6, {"requirepass": "word"}, joining).start().wait_ready()


def new_cluster(workspace):
    """A new cluster has the latest cluster level from its start."""
    cluster = Cluster(workspace.path).start()
    expect([ask(node, "LPUSH", "list", "a") for node in cluster.nodes] == [1, 2, 3], "LPUSH in a new cluster")
    wait_for(lambda: all(map(has_level, cluster.nodes)), "the new level on all nodes")
    await_upgrade_state(cluster.nodes[1], "finished", "at level %d" % LEVEL)
    expect("too late" in cairnd_at(cluster.nodes[1], "upgrade", "hold", code=1), "a hold after the end")
    expect("is finished" in follow_manual(cluster.nodes[1], "Finish the upgrade"), "a repeated end")


def main():
    runner = Runner(__doc__)
    runner.check("level_of_new_cluster", new_cluster)
    runner.check_with("CAIRND_RELEASED", "upgrade", lambda workspace, _: upgrade(workspace))
    runner.check_with("CAIRND_RELEASED", "hold_roll_back_and_finish", lambda workspace, _: hold_roll_back_and_finish(workspace))
    runner.check_with("CAIRND_RELEASED", "finish_names_a_stopped_node", lambda workspace, _: finish_names_a_stopped_node(workspace))
    runner.check_with("CAIRND_RELEASED", "joins_beside_the_release", lambda workspace, _: joins(workspace))
    runner.check_with("CAIRND_RELEASED", "upgrade_with_a_password", lambda workspace, _: with_a_password(workspace))
    runner.finish()


if __name__ == "__main__":
    main()
