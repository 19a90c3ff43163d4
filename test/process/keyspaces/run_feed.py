#!/usr/bin/env python3
"""Feeds of changes: the option and its refusals, every path that commits, kills, faults that last, and the program of the manual.

With --full, `kills` has 20 kills and 100,000 events, and `old_expiries` runs, which takes a minute."""
import collections
import os
import random
import re
import sqlite3
import subprocess
import time

from harness.backup_place import Place
from harness.busy_client import BusyClient, advance_all, stop_all
from harness.cluster import BINARY, ROOT, Cluster, expect, metrics, wait_for
from harness.command_line import cairnd, cairnd_at
from harness.operations import answering, call, create_keyspace, get, merge, order, reshape_at_random
from harness.recovery import lose, recover, restore
from harness.resp import Error
from harness.runner import Runner
from harness.sample_data import every_type, saved, to
from harness.small_disk import start as start_on_small_disks

STREAM = "feed:main"
SETTINGS = {"cluster.ranges": 4, "cluster.redirect": "never", "cluster.balance": False}


def ask(node, *argv):
    with node.client_connection() as client:
        return client(*argv)


def patch(node, name, **body):
    return call(node, "PATCH", "/v1/keyspaces/" + name, body)[:2]


def refused(answer, status, words):
    expect(answer[0] == status and words in answer[1]["detail"], "not %d with %r: %s" % (status, words, answer[:2]))


def with_feed(cluster, feed=None, **stream_keyspace):
    create_keyspace(cluster, name="feeds", prefixes=["feed:"], ranges=1, **stream_keyspace)
    status, answer = patch(cluster.nodes[0], "default", feed={"stream": STREAM, **(feed or {})})
    expect(status == 200, "the feed: %s" % answer)
    wait_for(lambda: entries(cluster.nodes[0]) == [("gap", "start")], "the first entry")
    return cluster


def entries(node):
    """Each is the tuple of an entry's values. An error is a ValueError, which means "not yet" to wait_for()."""
    found, last = [], b"-"
    with node.client_connection() as client:
        while page := client("XRANGE", STREAM, last, "+", "COUNT", 10000):
            if isinstance(page, Error):
                raise ValueError(page)
            found += [tuple(value.decode() for value in fields[1::2]) for _, fields in page]
            last = b"(" + page[-1][0]
    return found


def by_key(node):
    events = collections.defaultdict(list)
    for event, key, *_ in entries(node):
        events["(gap)" if event == "gap" else key].append(key if event == "gap" else event)
    return dict(events)


def await_events(node, expected):
    def is_equal():
        got = by_key(node)
        wrong = {key: (got.get(key), expected.get(key)) for key in {*got, *expected} if got.get(key) != expected.get(key)}
        if wrong:
            raise ValueError(str(wrong)[:600])
        return True
    wait_for(is_equal, "the events", 30, 0.1)


def feed_messages(node):
    return {m["name"]: m["text"] for m in call(node, "GET", "/v1/cluster")[1]["messages"] if m["name"].startswith("feed_")}


def await_message(cluster, name, words=""):
    for node in answering(cluster):
        wait_for(lambda: any(words in text for one, text in feed_messages(node).items() if one == name), "%s with %r" % (name, words), 30, 0.1)


def await_well(cluster):
    wait_for(lambda: not any("feed_lags" in feed_messages(node) for node in answering(cluster)), "the end of feed_lags", 30, 0.1)


def option(workspace):
    """A feed's settings are validated and applied, and a gap entry marks each start, trim and end."""
    cluster = Cluster(workspace.path, 1, SETTINGS).start()
    node = cluster.nodes[0]
    refused(patch(node, "default", feed={"stream": STREAM}), 409, "default itself")
    for name, choices in (("feeds", {"prefixes": ["feed:"]}), ("other", {}), ("q", {"consensus": "quorum", "prefixes": ["q:"]}),
                          ("series", {"retention": "1d"}), ("cache", {"prefixes": ["c:"], "max_bytes": 1 << 20, "eviction": "allkeys-lru"})):
        create_keyspace(cluster, name=name, ranges=1, **choices)
    for name, feed, status, words in (
            ("default", {}, 400, "no stream"), ("default", {"events": "A"}, 400, "no stream"), ("default", {"stream": STREAM, "events": "?"}, 400, "no class"),
            ("default", {"stream": STREAM, "keep": "soon"}, 400, "no length"), ("default", {"stream": STREAM, "keep": "5ms"}, 400, "1s to 100y"),
            ("default", {"stream": STREAM, "events": "Am"}, 400, "m and n"), ("default", {"stream": STREAM, "events": ""}, 400, "classes"),
            ("default", {"stream": "feed:" + "x" * 300}, 400, "256 bytes"), ("default", {"stream": "q:s"}, 409, "eventually consistent"),
            ("default", {"stream": "c:s"}, 409, "evicts"), ("q", {"stream": STREAM}, 409, "one leader"), ("series", {"stream": STREAM}, 409, "retention")):
        refused(patch(node, name, feed=feed, compression="zstd"), status, words)
    expect(get(cluster, "/v1/keyspaces/default")["compression"]["origin"] == "configuration", "a refused change has changed something")
    cairnd_at(node, "keyspace", "set", "default", "--feed", STREAM, "--dry-run")
    expect(get(cluster, "/v1/keyspaces/default")["feed"] is None, "a dry run has made a feed")
    cairnd_at(node, "keyspace", "set", "default", "--feed", STREAM, "--feed-events", "g$hx", "--feed-prefix", "session:", "--feed-keep", "2d")
    feed = get(cluster, "/v1/keyspaces/default")["feed"]
    expect([feed[name] for name in ("stream", "keyspace", "events", "prefix", "keep")] == [STREAM, "feeds", "g$hx", "session:", "2d"], feed)
    expect("the feed of default goes to feed:main" in cairnd_at(node, "keyspace", "list"), "the list lacks the feed")
    refused(patch(node, "other", feed={"stream": STREAM}), 409, "the feed of default has the stream")
    refused(patch(node, "other", feed={"stream": "s"}), 409, "which has a feed")
    refused(patch(node, "feeds", feed={"stream": "s"}), 409, "cannot have a feed")
    refused(patch(node, "feeds", max_bytes=1 << 20, eviction="volatile-ttl"), 409, "cannot evict")
    refused(patch(node, "other", prefixes=["feed:m"]), 409, "feed")
    refused(call(node, "DELETE", "/v1/keyspaces/feeds"), 409, "--feed off")
    with node.client_connection() as client:
        client.pipeline([("SET", "session:1", 1), ("SET", "else", 1), ("RPUSH", "session:2", 1), ("DEL", "session:2")])
        expect(isinstance(client("CAIRN.IMPORT", "FOLLOW", "id", 0), Error), "a following import is allowed")
        await_events(node, {"(gap)": ["start"], "session:1": ["set"], "session:2": ["del"]})
        expect(metrics(node.admin)["cairn_feed_events_total"] == 2, "the count of events")
        client("SELECT", get(cluster, "/v1/keyspaces/feeds")["number"])
        expect("cannot evict" in client("CONFIG", "SET", "maxmemory", "1mb", "maxmemory-policy", "allkeys-lru"), "the stream may be evicted")
        expect(client("FLUSHDB") == b"OK", "the stream's keyspace is not flushed")
    await_events(node, {"(gap)": ["start"]})
    cairnd_at(node, "keyspace", "set", "default", "--feed-keep", "1s", "--feed-prefix", "")
    ask(node, "MSET", "{a}1", 1, "{a}2", 1)
    wait_for(lambda: entries(node) == [("gap", "trimmed"), ("set", "{a}2")], "a stream that is trimmed to its newest entry")
    cairnd_at(node, "keyspace", "set", "default", "--feed", "off")
    expect(ask(node, "SET", "late", 1) == b"OK", "a write after the feed's end")
    wait_for(lambda: entries(node)[-1] == ("gap", "off"), "the gap at the feed's end")
    cairnd_at(node, "keyspace", "set", "default", "--feed", STREAM)
    wait_for(lambda: entries(node)[1:] == [("set", "{a}2"), ("gap", "off"), ("gap", "start")], "the gaps where the feed was off")


def takeover(workspace):
    """A feed trims its stream, so it asks before it takes one that an application has filled."""
    cluster = Cluster(workspace.path, 1, SETTINGS).start()
    node = cluster.nodes[0]
    create_keyspace(cluster, name="feeds", prefixes=["feed:"], ranges=1)
    ask(node, "XADD", STREAM, "1-0", "order", "first")
    ask(node, "XADD", STREAM, "2-0", "order", "second")
    words = [BINARY, "keyspace", "set", "default", "--feed", STREAM, "--address", "127.0.0.1:%d" % node.admin]
    asked = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    expect(asked.returncode != 0 and "no feed has written" in asked.stderr, "it has not asked: %s" % asked.stderr)
    expect(get(cluster, "/v1/keyspaces/default")["feed"] is None, "the refused feed has begun")
    cairnd_at(node, "keyspace", "set", "default", "--feed", STREAM, "--yes")
    wait_for(lambda: entries(node) == [("gap", "trimmed"), ("gap", "start")], "the trimmed stream")
    cairnd_at(node, "keyspace", "set", "default", "--feed", "off")
    wait_for(lambda: entries(node)[-1] == ("gap", "off"), "the end of the feed")
    ask(node, "XADD", STREAM, "*", "order", "third")
    asked = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    expect(asked.returncode != 0 and "no feed has written" in asked.stderr, "it has not asked for the stream of an ended feed: %s" % asked.stderr)


def flushes(workspace):
    """Each of the four ranges writes a gap. FLUSHALL also takes the stream away."""
    node = with_feed(Cluster(workspace.path, 1, SETTINGS).start()).nodes[0]
    expect(ask(node, "FLUSHDB") == b"OK", "FLUSHDB is refused")
    write_each(node, ["first"])
    await_events(node, {"(gap)": ["start"] + 4 * ["flush"], "first": ["set"]})
    expect(ask(node, "FLUSHALL") == b"OK", "FLUSHALL is refused")
    expect(ask(node, "KEYS", "*") in ([], [STREAM.encode()]), "FLUSHALL has left keys")  # The feed recreates its stream at any time.
    write_each(node, ["second"])
    await_events(node, {"(gap)": ["start"] + 4 * ["flush"], "second": ["set"]})


def transactions_under_load(workspace):
    """The shares of MSET and DEL across ranges wait for the publisher like other writes."""
    node = with_feed(Cluster(workspace.path, 1, SETTINGS).start()).nodes[0]
    keys = ["%d" % i + "x" * 16000 for i in range(100)]
    with node.client_connection() as client:
        replies = client.pipeline([("MSET", *(word for key in keys for word in (key, 1))), ("DEL", *keys)] * 10)
        expect(replies == [b"OK", len(keys)] * 10, "a write has failed")
        wait_for(lambda: client("XLEN", STREAM) == 1 + 20 * len(keys), "all events")
    expect(metrics(node.admin)["cairn_writes_held_total"] > 0, "no write has waited")


def paths(workspace):
    """Every way of changing a key adds its events to the feed once, and an aborted transaction adds none."""
    cluster = with_feed(Cluster(workspace.path, 3, SETTINGS).start())
    node = cluster.nodes[1]
    many = ["{many}%d" % i for i in range(9000)]
    with node.client_connection() as client, cluster.nodes[2].client_connection() as blocked:
        blocked.send("BLPOP", "jobs", 0)
        replies = client.pipeline([
            ("SET", "a", 1), ("RENAME", "a", "b"), ("MSET", "c", 1, "d", 2), ("MULTI",), ("INCR", "c"), ("SADD", "e", 1), ("EXEC",),
            ("EVAL", "redis.call('ZADD', 'f', 1, 1) redis.call('DEL', 'd')", 0), ("MSET", *(word for key in many for word in (key, 1))),
            ("SET", "large", "x" * (3 << 20)), ("RPUSH", "jobs", 1), ("SET", "short", 1, "PX", 30), ("HSETEX", "h", "PX", 30, "FIELDS", 1, "f", 1),
            ("JSON.SET", "j", "$", "{}"), ("BF.ADD", "bloom", 1), ("TS.ADD", "ts", 1, 1), ("CAIRN.ONCE", "t", "INCR", "once"),
            ("CAIRN.ONCE", "t", "INCR", "once"), ("DEL", "absent"), ("WATCH", "c"), ("INCR", "c"), ("MULTI",), ("SET", "aborted", 1), ("EXEC",)])
        expect(not any(isinstance(reply, Error) for reply in replies) and blocked.read() == [b"jobs", b"1"], "replies: %s" % replies)
        client("RESTORE", "restored", 0, client("DUMP", "e"))
    status, answer, _ = call(node, "POST", "/v1/commands", {"commands": ["SET http 1"]})
    expect(status == 200, "a command over HTTP: %s" % answer)
    await_events(node, {
        "(gap)": ["start"], "a": ["set", "rename_from"], "b": ["rename_to"], "c": ["set", "incrby", "incrby"], "d": ["set", "del"], "e": ["sadd"],
        "f": ["zadd"], "large": ["set"], "jobs": ["rpush", "lpop", "del"], "short": ["set", "expire", "expired"], "j": ["json.set"],
        "h": ["hset", "hexpire", "hexpired", "del"], "bloom": ["bloom.add"], "ts": ["ts.add"], "once": ["incrby"], "restored": ["restore"],
        "http": ["set"], **{key: ["set"] for key in many}})


def databases(workspace):
    """The feed of a whole keyspace names each event's database, and has gaps for SWAPDB and FLUSHDB."""
    cluster = with_feed(Cluster(workspace.path, 1, {"cluster.sharding": "whole", "cluster.ranges": None}).start())
    with cluster.nodes[0].client_connection() as client:
        client.pipeline([("SET", "a", 1), ("MOVE", "a", 3), ("SELECT", 3), ("PEXPIRE", "a", 20), ("SET", "b", 1)])
    expected = [("set", "a"), ("move_from", "a"), ("move_to", "a", "3"), ("expire", "a", "3"), ("set", "b", "3"), ("expired", "a", "3")]
    wait_for(lambda: sorted(entries(cluster.nodes[0])[1:]) == sorted(expected), "the events of both databases")
    with cluster.nodes[0].client_connection() as client:
        client.pipeline([("SELECT", 4), ("MULTI",), ("SWAPDB", 3, 4), ("EXEC",), ("DEL", "b"), ("FLUSHDB",)])
    wait_for(lambda: entries(cluster.nodes[0])[7:] == [("gap", "swap"), ("del", "b", "4"), ("gap", "flush")], "the gaps")


def kills(workspace, count, least):
    """Each client writes its keys in a fixed cycle of three events, so the length of a value tells the history of its key."""
    cluster = with_feed(Cluster(workspace.path, 3, SETTINGS).start())
    chance, keys = random.Random(1), ["k%d" % i for i in range(64)]
    script = "local n = redis.call('STRLEN', KEYS[1]) if n % 3 == 0 then return redis.call('SETRANGE', KEYS[1], n, 'x') end " \
             "return redis.call('APPEND', KEYS[1], 'x')"

    def step(client, _number):
        client.pipeline([("EVAL", script, 1, key) for key in keys])

    def total():
        return sum(int(ask(cluster.nodes[0], "STRLEN", key)) for key in keys)
    for kill in range(1, count + 1):
        cluster.wait_caught_up()
        victim = cluster.leader_of(chance.choice([STREAM, *keys[:3]]))
        writers = [BusyClient(node.client, step) for node in cluster.nodes if node is not victim]
        reshape_at_random(cluster, chance)
        wait_for(lambda: total() >= least * (kill - 0.5) / count, "writes", 60)
        victim.kill()
        advance_all(writers, least // count // 4 // len(keys) + 1, "writes without the killed node", 60)
        stop_all(writers)
        victim.start()
        cluster.wait_ready()
    lengths = {key: ask(cluster.nodes[0], "STRLEN", key) for key in keys}
    await_events(cluster.nodes[0], {"(gap)": ["start"], **{key: ["append" if i % 3 else "setrange" for i in range(n)] for key, n in lengths.items()}})
    expect(sum(lengths.values()) >= least, "too few events")
    print("  %d kills, %d events: none lost, none doubled, each key's in order" % (count, sum(lengths.values())))


def from_manual(pattern):
    with open(os.path.join(ROOT, "docs", "using", "feeds.md")) as page:
        return re.search(pattern, page.read(), re.S).group(1)


def copier_words(node, file):
    return ["/usr/bin/python3", "-c", from_manual(r"```python\n(.*?)```"), str(node.client), file]


def copied(file):
    with sqlite3.connect(file) as db:
        has_table = db.execute("SELECT 1 FROM sqlite_master WHERE name = 'keys'").fetchone()
        return dict(db.execute("SELECT * FROM keys")) if has_table else {}


def manual(workspace):
    """The commands and the program of the manual, beside a key that DUMP refuses and an application that flushes database 1."""
    cluster = Cluster(workspace.path, 1, SETTINGS).start()
    node, file = cluster.nodes[0], os.path.join(workspace.path, "copy.db")
    cairnd_at(node, *from_manual(r"\ncairnd (keyspace create .*?)\n").split())
    cairnd_at(node, "keyspace", "set", "default", "--feed", STREAM)
    write_each(node, ["small"])
    await_events(node, {"(gap)": ["start"], "small": ["set"]})
    with node.client_connection() as client:
        client.pipeline([("SELECT", 1), ("FLUSHDB",)])
    expect(ask(node, "XLEN", STREAM) == 2, "a flush of database 1 has deleted the stream")
    with node.client_connection(60) as client:
        for field in range(9):  # A reply has at most 256 MiB.
            client("HSET", "oversized", field, b"x" * (30 << 20))
        expect(isinstance(client("DUMP", "oversized"), Error), "the key is not too large")
    copier = subprocess.Popen(copier_words(node, file), stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    try:
        wait_for(lambda: set(copied(file)) == {b"small", b"oversized"}, "the scan")
        write_each(node, ["later"])
        wait_for(lambda: b"later" in copied(file), "a later key")
        expect(copied(file)[b"oversized"] is None, "the oversized key has a dump")
        cairnd_at(node, "keyspace", "set", "default", "--feed", "off")
        errors = copier.communicate(timeout=20)[1]
        expect(copier.returncode == 1 and "oversized" in errors and "has ended" in errors, "the program has said: %s" % errors)
    finally:
        copier.kill()
        copier.wait()


def copy(workspace, rounds):
    """A consumer of the feed keeps an equal copy through splits, merges, evictions, flushes and kills."""
    cluster = Cluster(workspace.path, 3, SETTINGS).start()
    door, file, chance = cluster.nodes[0], os.path.join(workspace.path, "copy.db"), random.Random(2)
    ask(door, "MSET", *(word for i in range(300) for word in ("old%d" % i, i)))
    with_feed(cluster)
    expect(patch(door, "default", max_bytes=200_000, eviction="allkeys-random")[0] == 200, "the size limit")

    def start_copier():
        return subprocess.Popen(copier_words(door, file), stdin=subprocess.DEVNULL)

    def write():
        with door.client_connection() as client:
            for _ in range(5):
                names = ["k%d" % chance.randrange(3000) for _ in range(100)]
                client.pipeline([chance.choice([("SET", key, "v" * 300), ("SET", key, 1, "PX", 200), ("DEL", key), ("RPUSH", "l" + key, 1),
                                                ("RENAME", key, names[0]), ("HSET", "h" + key, "f", 1)]) for key in names])

    def is_equal():
        with door.client_connection() as client:
            keys = [key for key in client("KEYS", "*") if key != STREAM.encode()]
            return dict(zip(keys, client.pipeline([("DUMP", key) for key in keys]))) == copied(file)
    copier = start_copier()
    try:
        for turn in range(rounds):
            write()
            first = get(cluster, "/v1/ranges?keyspace=default")[0]["id"]
            merge(cluster, first) if turn % 2 else order(cluster, "/v1/ranges/%d/split" % first)
            write()
            copier.kill()
            copier.wait()
            write()
            if turn == 1:
                ask(door, "DEL", STREAM)
            if turn == 0:
                ask(door, "FLUSHDB")
            copier = start_copier()
            victim = cluster.nodes[turn % 3]
            victim.kill()
            victim.start()
            cluster.wait_ready()
            write()
            wait_for(is_equal, "a copy that equals the keyspace", 30, 0.2)
        events = {entry[0] for entry in entries(door)}
        expect({"evicted", "expired", "gap"} <= events and copier.poll() is None, "the events %s, and the exit code %s" % (events, copier.poll()))
    finally:
        copier.kill()
        copier.wait()


def write_each(node, keys):
    with node.client_connection() as client:
        expect(set(client.pipeline([("SET", key, 1) for key in keys])) == {b"OK"}, "a write has failed")


def wrong_type(workspace):
    """The stream is deleted, and then its key holds a string until a queue overflows."""
    cluster = with_feed(Cluster(workspace.path, 1, SETTINGS).start())
    node = cluster.nodes[0]
    ask(node, "DEL", STREAM)
    await_events(node, {"(gap)": ["deleted"]})
    ask(node, "SET", STREAM, "mine")
    write_each(node, ["{a}waits"])
    long_keys = ["{b}" + "x" * 16000] * 1200
    expect(cluster.range_of("{a}")["id"] != cluster.range_of("{b}")["id"], "the two tags share a range")
    write_each(node, long_keys)
    await_message(cluster, "feed_lags", "WRONGTYPE")
    wait_for(lambda: metrics(node.admin)['cairn_feed_queue_bytes{keyspace="default"}'] > 16 << 20, "the size of the queue")
    expect("feed_gap" not in feed_messages(node), "no warning before the gap")
    for _ in range(3):
        write_each(node, long_keys)
    await_message(cluster, "feed_gap")
    expect(ask(node, "GET", STREAM) == b"mine" and metrics(node.admin)["cairn_feed_gaps_total"] == 1, "the user's value, and one gap")
    ask(node, "DEL", STREAM)
    write_each(node, ["{a}last", "{b}last"])
    wait_for(lambda: {"{a}last", "{b}last"} <= set(by_key(node)), "the last changes", 30, 0.2)
    await_well(cluster)
    events = by_key(node)
    expect(events["(gap)"] == ["deleted", "overflow"] and events["{a}waits"] == ["set"] and len(events[long_keys[0]]) < 1200, "the entries after the gap")


def stream_away(workspace):
    """The only copy of the stream is down. Writes, splits and merges go on, and nothing is lost."""
    cluster = with_feed(Cluster(workspace.path, 3, SETTINGS).start(), replication_factor=1)
    holder = cluster.leader_of(STREAM)
    door, keys = next(node for node in cluster.nodes if node is not holder), ["k%d" % i for i in range(200)]
    ask(door, "SET", STREAM, "away")  # A range changes only while all its copies are there.
    with door.client_connection() as client:
        for command, change in (("INCR", "split"), ("DEL", "split"), ("INCR", "merge"), ("INCR", "merge"), ("DEL", "split")):
            client.pipeline([(command, key) for key in keys])
            first = get(cluster, "/v1/ranges?keyspace=default")[0]["id"]
            merge(cluster, first) if change == "merge" else order(cluster, "/v1/ranges/%d/split" % first)
    holder.kill()
    write_each(door, keys)
    await_message(cluster, "feed_lags", "CLUSTERDOWN")
    expect(get(cluster, "/v1/keyspaces/default")["feed"]["lag_ms"] > 0, "the lag")
    holder.start()
    cluster.wait_ready()
    ask(door, "DEL", STREAM)
    await_events(door, {"(gap)": ["deleted"], **{key: ["incrby", "del", "incrby", "incrby", "del", "set"] for key in keys}})
    await_well(cluster)


def full_disk(workspace):
    """The disk with the only copy of the stream is full."""
    # The planner would move the stream off a disk that is nearly full, which would then never fill.
    settings = {"cluster.balance": False, "cluster.redirect": "never", "storage.memtable_bytes": 1 << 20}
    cluster, disks = start_on_small_disks(workspace, settings=settings)
    try:
        with_feed(cluster, replication_factor=1)
        holder = cluster.leader_of(STREAM)
        door, disk = next(node for node in cluster.nodes if node is not holder), disks[cluster.nodes.index(holder)]
        chance = random.Random(1)

        def is_full():
            disk.fill()
            # No flush makes random bytes smaller. Values of one size would leave a remainder, in which small writes fit.
            ask(door, "SET", "feed:ballast:%d" % chance.getrandbits(32), chance.randbytes(100_000 >> chance.randrange(8)))
            return metrics(holder.admin)["cairn_disk_has_room"] == 0 and not cluster.ranges_led_by(holder)
        wait_for(is_full, "a full disk", 60, 0.05)
        keys = ["k%d" % i for i in range(100)]
        write_each(door, keys)

        def lags():
            # A flush may free enough room for the events so far. So the disk is filled again, and further events follow.
            if is_full():
                key = "k%d" % len(keys)
                reply = ask(door, "SET", key, 1)
                expect(reply == b"OK" or reply.startswith("MISCONF"), "SET: %s" % reply)
                if reply == b"OK":
                    keys.append(key)
            return "feed_lags" in feed_messages(door)
        wait_for(lags, "feed_lags", 30, 0.1)
        disk.free()
        await_events(door, {"(gap)": ["start"], **{key: ["set"] for key in keys}})
        await_well(cluster)
    finally:
        cluster.kill()
        for disk in disks:
            disk.close()


def recovery(workspace):
    """A recovery adds a gap to the feed, which then continues."""
    cluster = with_feed(Cluster(workspace.path, 3, SETTINGS).start())
    survivor = cluster.nodes[0]
    write_each(survivor, ["old"])
    await_events(survivor, {"(gap)": ["start"], "old": ["set"]})
    cluster.wait_caught_up(lag=0)
    recover(cluster, lose(cluster, cluster.nodes[1:]))
    await_events(survivor, {"(gap)": ["start", "start"], "old": ["set"]})
    write_each(survivor, ["new"])
    await_events(survivor, {"(gap)": ["start", "start"], "old": ["set"], "new": ["set"]})


def backups(workspace):
    """The backup is taken while changes wait in the queues."""
    site = with_feed(Place(workspace, "site", "main=" + workspace.sub("store")))
    node, keys = site.asked, ["k%d" % i for i in range(100)]
    ask(node, "SET", STREAM, "away")
    write_each(node, keys)
    site.run("backup create")
    site.run("backup restore --keyspace default --as copy --yes")
    restored = get(site, "/v1/keyspaces/copy")
    with node.client_connection() as client:
        expect(client.pipeline([("SELECT", restored["number"]), ("DBSIZE",)])[1] == len(keys) and restored["feed"] is None, "the restored keyspace")
    ask(node, "DEL", STREAM)
    await_events(node, {"(gap)": ["deleted"], **{key: ["set"] for key in keys}})
    ask(node, "DEL", *keys)
    site.run("backup restore --keyspace default --yes")
    await_events(node, {"(gap)": ["deleted"], **{key: ["set", "del", "restore"] for key in keys}})
    site.run("backup restore --keyspace default --replace --yes")
    await_events(node, {"(gap)": ["deleted"] + ["flush"] * len(get(site, "/v1/ranges?keyspace=default")),
                        **{key: ["set", "del", "restore", "restore"] for key in keys}})
    # A whole backup also replaces the stream, by a copy that is older than what its readers have seen.
    site.run("backup create")
    newest = ask(node, "XREVRANGE", STREAM, "+", "-", "COUNT", 1)[0][0]
    site.run("backup restore --replace --yes")
    write_each(node, ["last"])
    wait_for(lambda: "last" in by_key(node), "the feed after the restore")
    later = [tuple(fields[1::2]) for _, fields in ask(node, "XRANGE", STREAM, b"(" + newest, "+")]
    expect((b"gap", b"start") in later and (b"gap", b"flush") in later, "the gaps of the restore: %s" % later[:10])


def imported_file(workspace):
    """Each key of an imported file gives a `restore` event."""
    node = with_feed(Cluster(workspace.path, 1, SETTINGS).start()).nodes[0]
    with saved(workspace, every_type("", 5)) as (old, file):
        cairnd("import", to(node), file)
        await_events(node, {"(gap)": ["start"], **{key.decode(): ["restore"] for key in old("KEYS", "*")}})


def copied_directory(workspace):
    """A cluster that starts from a copied data directory adds a gap to the feed, which then continues."""
    cluster = with_feed(Cluster(workspace.path, 1, SETTINGS).start())
    node = cluster.nodes[0]
    write_each(node, ["old"])
    await_events(node, {"(gap)": ["start"], "old": ["set"]})
    node.terminate()
    expect(restore(node.directory, "drill").returncode == 0, "cairnd restore")
    node.start()
    cluster.wait_ready()
    await_events(node, {"(gap)": ["start", "start"], "old": ["set"]})
    write_each(node, ["new"])
    await_events(node, {"(gap)": ["start", "start"], "old": ["set"], "new": ["set"]})


def old_expiries(workspace):
    """A follower must not gather the keys that its leader has deleted. As the next leader it would go through them all."""
    cluster = with_feed(Cluster(workspace.path, 3, {**SETTINGS, "cluster.ranges": 1}).start(), {"events": "x", "prefix": "probe"})
    leader = cluster.leader_of("probe")
    others = [node for node in cluster.nodes if node is not leader]
    with leader.client_connection(60) as client:
        for _ in range(50):
            client("EVAL", "for i = 1, 2000 do redis.call('SET', 'k' .. i, 1, 'PX', 1000) end", 0)
        end = time.monotonic() + 50  # A follower checks its due keys at the first entry after 30 s.
        wait_for(lambda: client("INCR", "beat") and time.monotonic() > end, "the time of the check", 90, 0.5)
    before = sum(metrics(node.admin)["cairn_evaluations_total"] for node in others)
    leader.kill()
    wait_for(lambda: ask(others[0], "SET", "probe", 1, "PX", 100) == b"OK", "a write")
    wait_for(lambda: ("expired", "probe") in entries(others[0]), "the event", 30, 0.2)
    commands = sum(metrics(node.admin)["cairn_evaluations_total"] for node in others) - before
    expect(commands < 250, "the next leader has run %d commands; 100,000 old keys take 500" % commands)


def main():
    runner = Runner(__doc__)
    for check in (option, takeover, flushes, paths, databases, transactions_under_load, wrong_type, stream_away, recovery, backups, imported_file,
                  copied_directory, full_disk, manual):
        runner.check(check.__name__, check)
    runner.check("kills", lambda workspace: kills(workspace, *((20, 100_000) if runner.arguments.full else (2, 4000))))
    runner.check("copy", lambda workspace: copy(workspace, runner.rounds(3, 9)))
    if runner.arguments.full:
        runner.check("old_expiries", old_expiries)
    runner.finish()


if __name__ == "__main__":
    main()
