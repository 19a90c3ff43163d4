#!/usr/bin/env python3
"""Keyspaces are created, chosen, changed and deleted; ordered and compound ones keep their order;
`whole` has databases as Redis has."""
import concurrent.futures
import glob
import itertools
import os
import pathlib
import random
import threading
import urllib.parse

from harness.cluster import Cluster, expect, info, slot_of, wait_for
from harness.operations import call, create_keyspace, get, join, order, post, reads_of_ranges, rest, stored_keys, wait_whole
from harness.redis_server import redis_port
from harness.resp import Client
from harness.runner import Runner
from keyspace_replies import answers, refused, scan_all


def life(workspace):
    """Keyspaces are created, selected, changed and deleted, keep their keys apart, and survive a kill of all nodes."""
    cluster = Cluster(workspace.path).start()
    first = create_keyspace(cluster, name="first", number=1, ranges=4, compaction={"strategy": "lcs"}, compression="zstd", replication_factor=1)
    expect((first["number"], first["ranges"], first["replication_factor"]) == (1, 4, 1), "the answer: %s" % first)
    expect(create_keyspace(cluster, name="one", sharding="whole", number=7)["number"] == 7, "a chosen number")
    with cluster.nodes[1].client_connection() as a, cluster.nodes[2].client_connection() as b:
        answers(a, ("SET k zero", b"OK"), ("SELECT 16", "out of range"), ("SELECT 1", b"OK"), ("GET k", None), ("SET k one", b"OK"),
                ("SET gone x PX 1", b"OK"), ("MSETNX k 1 l 2", 0), ("SELECT 7", b"OK"), ("MSET k 1 l 2", b"OK"), ("DBSIZE", 2))
        expect(b" db=7 " in a("CLIENT", "INFO"), "CLIENT INFO")
        answers(b, ("MULTI", b"OK"), ("SELECT 1", b"QUEUED"), ("GET k", b"QUEUED"), ("EXEC", [b"OK", b"one"]))
        wait_for(lambda: b("DBSIZE") == 1, "a key that expires by itself")
        answers(b, ("KEYS *", [b"k"]), ("RANDOMKEY", b"k"), ("WAIT 0 0", 0), ("MULTI", b"OK"), ("GET k", b"QUEUED"), ("SELECT 0", b"QUEUED"),
                ("GET k", "different keyspaces"), ("DISCARD", b"OK"), ("FLUSHDB", b"OK"), ("DBSIZE", 0), ("SELECT 0", b"OK"), ("GET k", b"zero"))
        expect(call(cluster.nodes[0], "PATCH", "/v1/keyspaces/first", {"replication_factor": 3})[0] == 200, "PATCH")
        wait_whole(cluster)
        stored = get(cluster, "/v1/storage/amplification?keyspace=first")["ranges"]
        expect([tablet["strategy"] for tablet in stored] == ["lcs"] * 4, "the tablets: %s" % stored)

        a.send("BLPOP", "queue", 0)
        wait_for(lambda: info(cluster.nodes[1].client, "clients")["blocked_clients"] == "1", "a blocked client")
        expect(call(cluster.nodes[2], "DELETE", "/v1/keyspaces/one")[0] == 200, "DELETE")
        expect("deleted" in a.read(), "the reply to a client that was blocked")
        answers(a, ("GET k", "deleted"), ("DBSIZE", "deleted"), ("SCAN 0", "deleted"), ("SELECT 7", b"OK"), ("DBSIZE", 0),
                ("SELECT 1", b"OK"))
        expect(create_keyspace(cluster, name="next")["number"] == 16, "the lower numbers are left to applications")
        expect(call(cluster.nodes[2], "DELETE", "/v1/keyspaces/next")[0] == 200, "DELETE")
        expect(create_keyspace(cluster, name="next")["number"] == 17, "a number is given out once")
        create_keyspace(cluster, name="one", number=7)
        answers(a, ("SET k 1", b"OK"), ("SELECT 7", b"OK"), ("DBSIZE", 0), ("SET k 7", b"OK"))
    cluster.kill()
    cluster.start()
    with cluster.nodes[0].client_connection() as a:
        answers(a, ("SELECT 7", b"OK"), ("GET k", b"7"), ("FLUSHALL", b"OK"), ("DBSIZE", 0), ("SELECT 1", b"OK"), ("DBSIZE", 0))
    for method, path, body, status, words in (
            ("POST", "", {"name": "one"}, 409, "exists"), ("POST", "", {"name": "a b"}, 400, "letters"),
            ("POST", "", {"name": "system"}, 400, "reserved"), ("POST", "", {"name": "x", "number": 7}, 409, "has the number"),
            ("POST", "", {"name": "x", "sharding": "ring"}, 400, "sharding"), ("POST", "", {"ranges": 1}, 400, "name"),
            ("POST", "", {"name": "x", "sharding": "range", "rebalancing": "proportional"}, 400, "has none"),
            ("POST", "", {"name": "x", "sharding": "compound", "consensus": "quorum"}, 400, "hash or whole"),
            ("POST", "", {"name": "x", "sharding": "whole", "ranges": 2}, 400, "at most 1"),
            ("DELETE", "/default", None, 409, "stays"), ("DELETE", "/x", None, 404, "no keyspace"), ("GET", "/one/keys", None, 409, "order")):
        refused(cluster, method, path, body, status, words)


def deleted_while_away(workspace):
    """A node that was down while a keyspace was deleted removes its replicas and files."""
    cluster = Cluster(workspace.path).start()
    create_keyspace(cluster, name="short", ranges=2, compression="none")
    with cluster.nodes[0].client_connection() as client:
        client.pipeline([("SELECT", 16)] + [("SET", i, "short-lived") for i in range(100)])
    away = cluster.nodes[2]
    call(away, "POST", "/v1/storage/flush?keyspace=short")
    tables = os.path.join(away.directory, "data", "**", "*.sst")

    def own_tables():  # the system range has some too
        return {path for path in glob.glob(tables, recursive=True) if b"short-lived" in pathlib.Path(path).read_bytes()}
    had = wait_for(own_tables, "SSTables")
    away.kill()
    wait_for(lambda: call(cluster.nodes[0], "DELETE", "/v1/keyspaces/short")[0] in (200, 404), "DELETE")
    create_keyspace(cluster, name="later", ranges=3)
    away.start().wait_ready()
    wait_whole(cluster)
    wait_for(lambda: not had & set(glob.glob(tables, recursive=True)), "the end of its files")
    expect(call(away, "GET", "/v1/cluster")[1]["ranges"]["local"] == 1 + 16 + 3, "the replicas of the node that was away")


def prefixes(workspace):
    """Prefix rules send keys to their keyspaces, and a rule that overlaps another or covers existing keys is refused."""
    cluster = Cluster(workspace.path).start()
    with cluster.nodes[1].client_connection() as client:
        answers(client, ("SET log:1 old", b"OK"), ("SET other 1", b"OK"))
        refused(cluster, "POST", "", {"name": "logs", "prefixes": ["log:"]}, 409, 'such as "log:1"')
        refused(cluster, "GET", "/logs", None, 404, "no keyspace")
        answers(client, ("DEL log:1", 1))
        expect(create_keyspace(cluster, name="logs", sharding="range", prefixes=["log:"])["prefixes"] == ["log:"], "an active rule")
        expect(create_keyspace(cluster, name="hot", prefixes=["log:hot:", "[*]"])["number"] == 17, "a rule inside another")
        answers(client, ("SET log:1 a", b"OK"), ("SET log:hot:1 b", b"OK"), ("SET [*]x c", b"OK"), ("DBSIZE", 4), ("KEYS log:h*", [b"log:hot:1"]),
                ("MGET log:hot:1 other log:1 log:2 log:1", [b"b", b"1", b"a", None, b"a"]), ("COPY other log:3", 1), ("DEL log:3", 1),
                ("CAIRN.RANGE log: +", [b"log:1"]), ("SELECT 16", b"OK"), ("KEYS *", [b"log:1"]), ("SELECT 17", b"OK"), ("DBSIZE", 2),
                ("SELECT 0", b"OK"))
        client("EVAL", "redis.call('SET', 'log:{other}', 1)", 1, "other")
        answers(client, ("GET log:{other}", b"1"))
        expect(stored_keys(cluster.nodes[0]) == 1, "a script has written a key of the rule into default")
        expect(get(cluster, "/v1/ranges?key=log:1")["keyspace"] == "logs", "the range of a key")
        refused(cluster, "POST", "", {"name": "x", "prefixes": ["lo"]}, 409, "overlaps")
        refused(cluster, "PATCH", "/hot", {"prefixes": ["x"]}, 409, "left out")
        refused(cluster, "PATCH", "/hot", {"prefixes": ["log:hot:", "[*]", "oth"]}, 409, "holds keys")
        refused(cluster, "DELETE", "/logs", None, 409, "delete that keyspace first")
        for name in ("hot", "logs"):
            expect(call(cluster.nodes[0], "DELETE", "/v1/keyspaces/" + name)[0] == 200, "DELETE")
        answers(client, ("GET log:1", None), ("SET log:1 again", b"OK"), ("DBSIZE", 2))


def rule_under_writes(workspace, rounds):
    """A key is written while its rule is made. Either the rule is refused, or the key is in the new keyspace."""
    cluster, chance, granted = Cluster(workspace.path).start(), random.Random(), 0
    with concurrent.futures.ThreadPoolExecutor() as pool, cluster.nodes[1].client_connection() as client:
        for number in range(rounds):
            key, body = "p%d:key" % number, {"name": "k%d" % number, "ranges": 1, "prefixes": ["p%d:" % number]}
            made = pool.submit(call, cluster.nodes[0], "POST", "/v1/keyspaces", body)
            for _ in range(chance.randrange(2 ** (number % 12))):
                client("PING")
            wait_for(lambda: client("SET", key, "v") == b"OK", "a write")
            granted += made.result()[0] == 201
            for node in cluster.nodes:
                with node.client_connection() as reader:
                    expect(wait_for(lambda: [value for value in [reader("GET", key)] if not isinstance(value, str)], "a read") == [b"v"],
                           "%s is lost" % key)
    print("  %d of %d rules were granted" % (granted, rounds))


def ordered(workspace):
    """A range-sharded keyspace returns its keys in order while its ranges split, merge and move."""
    cluster = Cluster(workspace.path, settings={"cluster.split_bytes": "1MiB", "storage.compression": "none"}).start()
    number, chance = create_keyspace(cluster, name="sorted", sharding="range")["number"], random.Random(1)
    clients = [node.client_connection() for node in cluster.nodes]
    for client in clients:
        client("SELECT", number)
    client = clients[0]
    model = {bytes(chance.choices(b"\x00\x01ab\xff", k=chance.randrange(9))): b"v" * chance.randrange(3000) for _ in range(4000)}
    model[b"long"] = b"x" * 300000
    client.pipeline([("SET", key, value) for key, value in model.items()])
    for key in (b"a\x00hash", b"bb!"):
        client("HSET", key, *range(4000))
        model[key] = None
    wait_for(lambda: len(cluster_ranges(cluster)) >= 4, "splits by size")
    join(cluster)

    def look(over):
        while not over.is_set():
            start, end = (bytes(chance.choices(b"\x00\x01ab\xff", k=chance.randrange(4))) for _ in range(2))
            reverse, limit = chance.random() < 0.5, chance.choice([1, 7, 1500, 5000])
            keys = sorted((key for key in model if start <= key and (not end or key < end)), reverse=reverse)[:limit]
            got = chance.choice(clients)("CAIRN.RANGE", start, end, *["REV"][:reverse], "LIMIT", limit, "WITHVALUES")
            expect(got == [part for key in keys for part in (key, model[key])], "CAIRN.RANGE %r %r: %r" % (start, end, got[:200]))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        over = threading.Event()
        looking = pool.submit(look, over)
        try:
            wait_whole(cluster)
            for key in (b"a\x00", b"b", b"\xff\xff"):
                path = "/v1/ranges?keyspace=sorted&key=" + urllib.parse.quote(key)
                wait_for(lambda: get(cluster, path)["keys"][0] == urllib.parse.quote(key) or
                         post(cluster, "/v1/ranges/%d/split?key=%s" % (get(cluster, path)["id"], urllib.parse.quote(key))) is None, "a split")
            wait_for(lambda: post(cluster, "/v1/ranges/%d/merge" % get(cluster, "/v1/ranges?keyspace=sorted&key=a")["id"])[0] == 202, "a merge")
            rest(cluster)
        finally:
            over.set()
        looking.result()
    expect(scan_all(clients, "COUNT", 300) == sorted(model) == client("KEYS", "*") == client("CAIRN.RANGE", "-", "+"), "all keys, in order")
    expect(scan_all(clients, "TYPE", "hash", "COUNT", 999) == [b"a\x00hash", b"bb!"], "SCAN TYPE")
    expect(client("KEYS", b"b\xff*") == sorted(key for key in model if key.startswith(b"b\xff")), "KEYS with a prefix")
    expect(client("DBSIZE") == len(model) and client("RANDOMKEY") in model, "DBSIZE and RANDOMKEY")
    answers(client, ("SCAN 12345", "invalid cursor"), ("MSET {a}1 1 {a}2 2", b"OK"), ("DEL {a}1 {a}2", 2), ("CAIRN.RANGE a b LIMIT", "syntax"),
            ("CAIRN.RANGE a b LIMIT -1", "below 0"), ("CAIRN.RANGE b a", []), ("HLEN bb!", 2000), ("EXISTS long bb! none", 2),
            ("MULTI", b"OK"), ("INCR z", b"QUEUED"), ("INCR z", b"QUEUED"), ("EXEC", [1, 2]), ("DEL z", 1))
    expect(client("EVAL", "return redis.call('HLEN', 'bb!')", 1, "a") == 2000, "a script with a second key")
    clients[1].send("BLPOP", "zz", 0)
    expect(client("RPUSH", "zz", 1) == 1 and clients[1].read() == [b"zz", b"1"], "BLPOP")

    path, keys = "/v1/keyspaces/sorted/keys?limit=700&reverse=true&values=true", []
    while path:
        _, page, headers = call(cluster.nodes[1], "GET", path)
        keys += [item["key"].encode() if "key" in item else urllib.parse.unquote_to_bytes(item["key_escaped"]) for item in page]
        path = headers.get("Link", "<>").split(">")[0][1:]
    expect(keys == sorted(model, reverse=True), "the keys over HTTP")
    answers(client, ("FLUSHDB", b"OK"), ("DBSIZE", 0), ("RANDOMKEY", None), ("SELECT 0", b"OK"), ("CAIRN.RANGE a b", "sharding range"))


class Tagged:
    """The keys of a compound keyspace, and what CAIRN.RANGE has to say of them."""
    # The first two have one slot and one hash, and the last two one slot.
    TAGS = [b"23212703", b"27308578", b"a{\x00", b"7", next(b"%d" % n for n in itertools.count(8) if slot_of(b"%d" % n) == slot_of("7"))]

    def __init__(self, seed):
        self.chance, self.values = random.Random(seed), {tag: {} for tag in self.TAGS}

    def key(self, tag):
        return self.chance.choice([b"", b"t:", b"\xff"]) + b"{%s}" % tag + bytes(self.chance.choices(b"\x00ab\xff", k=self.chance.randrange(6)))

    def write(self, client, count):
        commands = []
        for tag in self.chance.choices(self.TAGS, k=count):
            key, value, dice = self.key(tag), b"%d" % self.chance.randrange(10 ** 6), self.chance.random()
            commands.append(("SET", key, value) if dice < 0.7 else ("DEL", key) if dice < 0.9 else ("SET", key, value, "PXAT", 1))
            self.values[tag].pop(key, None)
            if dice < 0.7:
                self.values[tag][key] = value
        errors = [reply for reply in client.pipeline(commands) if isinstance(reply, str)]
        expect(not errors, "writes are refused: %s" % errors[:1])

    def look(self, client):
        tag, reverse, limit = self.chance.choice(self.TAGS), self.chance.random() < 0.5, self.chance.choice([1, 7, 5000])
        low, high = sorted([self.key(tag), self.key(tag)])
        start, end = self.chance.choice([(low, high), (low, b""), (b"", high)])
        keys = sorted((key for key in self.values[tag] if start <= key and (not end or key < end)), reverse=reverse)[:limit]
        got = client("CAIRN.RANGE", start or "-", end or "+", *["REV"][:reverse], "LIMIT", limit, "WITHVALUES")
        expect(got == [part for key in keys for part in (key, self.values[tag][key])], "CAIRN.RANGE %r %r: %r" % (start, end, got[:200]))


def compound(workspace):
    """A compound keyspace answers CAIRN.RANGE for a tag from one range, through splits, merges and a failover."""
    cluster = Cluster(workspace.path, settings={"cluster.balance": False}).start()
    number, model = create_keyspace(cluster, name="tagged", number=20, sharding="compound", ranges=4, prefixes=["t:"])["number"], Tagged(1)
    clients = [node.client_connection() for node in cluster.nodes]
    for client in clients:
        wait_for(lambda: client("SELECT", number) == b"OK", "the keyspace")
    model.write(clients[0], 4000)

    def range_of(tag):
        return next(r for r in get(cluster, "/v1/ranges?keyspace=tagged") if r["slots"][0] <= slot_of(tag) <= r["slots"][1])

    def asks_one_range():
        """Each range that is asked answers a read. The other tags make no page end early, and few reads are the nodes' own."""
        before = reads_of_ranges(cluster)
        for client in itertools.islice(itertools.cycle(clients), 100):
            expect(client("CAIRN.RANGE", "t:{7}", "+") == sorted(key for key in model.values[b"7"] if key >= b"t:{7}"), "the keys of a tag")
        reads = reads_of_ranges(cluster) - before
        expect(100 <= reads < 150, "ranges have answered %d reads for 100 commands" % reads)

    def work_during(action):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            acting = pool.submit(action)
            for client in itertools.cycle(clients):
                model.write(client, 5)
                model.look(model.chance.choice(clients))
                if acting.done():
                    break
            acting.result()
        asks_one_range()

    asks_one_range()
    post(cluster, "/v1/storage/flush")
    for tag in (b"7", model.TAGS[0]):
        left = range_of(tag)["id"]
        work_during(lambda: order(cluster, "/v1/ranges/%d/split?slot=%d" % (left, slot_of(tag) + 1)))
        work_during(lambda: order(cluster, "/v1/ranges/%d/split?slot=%d" % (left, slot_of(tag))))
        expect(range_of(tag)["slots"] == [slot_of(tag)] * 2, "the tag has a range of its own")
        work_during(lambda: order(cluster, "/v1/ranges/%d/merge" % left))

    # A SCAN that stands within a tag outlives the leader too.
    cursor, scanned = clients[0]("SCAN", 0, "COUNT", 100)
    expect(int(cursor) >> 52 == 1 and len(scanned) <= 101, "the cursor %s, behind %d keys" % (cursor, len(scanned)))
    port = int(wait_for(lambda: range_of(b"7")["leader"], "a leader")["client_addr"].rsplit(":", 1)[1])
    victim = cluster.ports().index(port)
    cluster.nodes[victim].kill()
    clients.pop(victim).close()
    for client in clients * 50:
        model.look(client)
    asks_one_range()
    everything = sorted(key for values in model.values.values() for key in values)
    expect(sorted(scanned + scan_all(clients, "COUNT", 100, cursor=cursor)) == everything == sorted(clients[0]("KEYS", "*")), "all keys")

    client, alive = clients[0], cluster.nodes[victim - 1]
    answers(client, ("MSET t:{x}1 a t:{y}1 b t:{x}2 c x d", b"OK"), ("CAIRN.RANGE t:{x} + WITHVALUES", [b"t:{x}1", b"a", b"t:{x}2", b"c"]),
            ("CAIRN.RANGE - +", "user:{7}:a"), ("CAIRN.RANGE t:{x} t:{y}", "same {tag}"), ("READONLY", b"OK"),
            ("CAIRN.WITH STRONG CAIRN.RANGE t:{y} +", [b"t:{y}1"]), ("READWRITE", b"OK"))
    with alive.client_connection() as by_rule:
        answers(by_rule, ("CAIRN.RANGE t:{x}2 +", [b"t:{x}2"]), ("CAIRN.RANGE - t:{x}2", [b"t:{x}1"]), ("CAIRN.RANGE {x} +", "or compound"))
    path, keys = "/v1/keyspaces/tagged/keys?limit=1&reverse=true&start=" + urllib.parse.quote("t:{x}"), []
    while path:
        _, page, headers = call(alive, "GET", path)
        keys += [item["key"] for item in page]
        path = headers.get("Link", "<>").split(">")[0][1:]
    expect(keys == ["t:{x}2", "t:{x}1"], "the keys over HTTP: %s" % keys)
    expect(call(alive, "GET", "/v1/keyspaces/tagged/keys")[0] == 400, "no tag over HTTP")


def cluster_ranges(cluster):
    return get(cluster, "/v1/ranges?keyspace=sorted")


def random_command(chance):
    key, other, database = chance.choice("abcd"), chance.choice("abcd"), chance.choice([0, 0, 1, 2, 15, 16])
    return chance.choice([
        ("SELECT", database), ("SELECT", database), ("SET", key, chance.randrange(99)), ("GET", key), ("DEL", key, other), ("TYPE", key),
        ("SADD", key, *range(300)), ("SCARD", key), ("MOVE", key, database), ("COPY", key, other, "DB", database, *["REPLACE"][:database % 2]),
        ("SWAPDB", database, chance.choice([0, 1, 2])), ("FLUSHDB",), ("MULTI",), ("EXEC",), ("EXEC",), ("PEXPIREAT", key, 2 ** 42),
        ("PEXPIRETIME", key), ("SETRANGE", key, 100000, "x"), ("STRLEN", key), ("DBSIZE",), ("KEYS", key),
        ("EVAL", "redis.call('SELECT', %d) return redis.call('APPEND', KEYS[1], 'x')" % min(database, 15), 1, key)])


def databases(workspace, count):
    """The numbered databases of a whole keyspace behave as in Redis, also for WATCH, blocking and events."""
    cluster = Cluster(workspace.path, settings={"cluster.sharding": "whole"}).start()
    follower = next(node for node in cluster.nodes if not cluster.ranges_led_by(node))
    chance, queued = random.Random(2), False
    with redis_port() as port, Client(port) as theirs, follower.client_connection() as ours:
        for step in range(count):
            command = random_command(chance)
            queued = command[0] == "MULTI" or (queued and command[0] != "EXEC")
            if not (queued and command[0] in ("DBSIZE", "KEYS")):
                got, wanted = ours(*command), theirs(*command)
                expect(got == wanted or (command[0] in ("EVAL", "EXEC") and "WRONGTYPE" in str(got) and "WRONGTYPE" in str(wanted)),
                       "step %d, %s: %r, but Redis %r" % (step, command[:6], got, wanted))
            if step % 200 == 0:
                post(cluster, "/v1/storage/flush")
    with follower.client_connection() as a, cluster.nodes[0].client_connection() as b, follower.client_connection() as listener:
        answers(a, ("FLUSHALL", b"OK"), ("SELECT 3", b"OK"), ("SET k 2", b"OK"), ("WATCH k", b"OK"))
        answers(b, ("SET k 0", b"OK"), ("FLUSHDB", b"OK"))
        answers(a, ("MULTI", b"OK"), ("SET k 3", b"QUEUED"), ("EXEC", [b"OK"]), ("WATCH k", b"OK"))
        answers(b, ("SWAPDB 3 4", b"OK"))
        answers(a, ("MULTI", b"OK"), ("SET k 3", b"QUEUED"), ("EXEC", None))
        a.send("BLPOP", "queue", 0)
        answers(b, ("RPUSH queue zero", 1), ("LLEN queue", 1), ("SWAPDB 0 3", b"OK"))
        expect(a.read() == [b"queue", b"zero"], "a client that was blocked in the other database")
        answers(b, ("CONFIG SET notify-keyspace-events Ex", b"OK"))
        listener("SUBSCRIBE", "__keyevent@3__:expired")
        answers(a, ("SET soon x PX 20", b"OK"))
        expect(listener.read()[2] == b"soon", "the event of a key that expires in database 3")
    expect(create_keyspace(cluster, name="more")["number"] == 16, "the first number behind the databases")
    cluster.kill()
    cluster.start()
    with follower.client_connection() as a:
        answers(a, ("DBSIZE", 0), ("SELECT 4", b"OK"), ("GET k", b"3"), ("DBSIZE", 1), ("SELECT 16", b"OK"), ("GET k", None))
    wait_for(lambda: [node for node in cluster.nodes if b"db0:keys=1," in node.client_connection()("INFO", "keyspace")], "the count of INFO")


def main():
    runner = Runner(__doc__)
    runner.check("life", life)
    runner.check("deleted_while_away", deleted_while_away)
    runner.check("prefixes", prefixes)
    runner.check("rule_under_writes", lambda w: rule_under_writes(w, runner.rounds(12, 120)))
    runner.check("ordered", ordered)
    runner.check("compound", compound)
    runner.check("databases", lambda w: databases(w, runner.rounds(3000, 50000)))
    runner.finish()


if __name__ == "__main__":
    main()
