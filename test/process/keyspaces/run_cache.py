#!/usr/bin/env python3
"""Keyspaces with a size limit: their settings, the eight policies, and what eviction means for other features."""
import os
import random
import re
import subprocess

from harness.backup_place import Place
from harness.cluster import Cluster, expect, http_request, info, metrics, wait_for
from harness.command_line import cairnd, cairnd_at
from harness.operations import call, create_keyspace, get, order
from harness.redis_server import RedisServer
from harness.resp import Client, Error
from harness.runner import Runner

VALUE = "x" * 100
WEIGHT = 124  # A key of 8 bytes with VALUE weighs so much, and 8 bytes more with an expiry.
OOM = "OOM command not allowed when used memory > 'maxmemory'."


def ok(client, *words):
    reply = client(*words)
    expect(not isinstance(reply, Error), "%s: %s" % (words[:4], reply))
    return reply


def limit(client, size, policy):
    ok(client, "CONFIG", "SET", "maxmemory", size, "maxmemory-policy", policy)


def size_of(client):
    return int(re.search(rb"used_memory_dataset:(\d+)", client("INFO", "memory"))[1])


def await_size(client, low, high, what):
    def look():
        if not low <= (size := size_of(client)) <= high:
            raise ValueError("%d bytes" % size)
        return True
    wait_for(look, "%s: %d to %d bytes" % (what, low, high), 10)


def names(prefix, count, first=0):
    return ["%s%07d" % (prefix, i) for i in range(first, first + count)]


def write(client, keys, *options):
    for at in range(0, len(keys), 200):
        replies = set(client.pipeline([("SET", key, VALUE, *options) for key in keys[at:at + 200]]))
        expect(replies == {b"OK"}, "SET answers %s" % replies)


def share_left(client, keys):
    return sum(client.pipeline([("EXISTS", key) for key in keys])) / len(keys)


def evicted(cluster):
    return sum(int(info(node.client, "stats")["evicted_keys"]) for node in cluster.nodes if node.running())


def fill_until_refused(client):
    for key in names("k", 5000):
        if (reply := client("SET", key, VALUE)) != b"OK":
            return expect(reply == OOM, reply)
    expect(False, "no write is refused")


def settings(workspace):
    """`maxmemory` and its policy behave as in Redis, apply to one keyspace, and are refused where they cannot work."""
    cluster = Cluster(workspace.path, 3).start()
    first, second = (node.client_connection() for node in cluster.nodes[:2])
    with RedisServer(workspace.sub("redis")) as server, Client(server.port) as redis:
        for words in ("maxmemory 1k", "maxmemory 3GB", "maxmemory x", "maxmemory -1", "maxmemory 1tb", "maxmemory-policy lru",
                      "maxmemory 5mb maxmemory-policy x", "maxmemory 2mb maxmemory-policy ALLKEYS-lfu"):
            got, wanted = (client("CONFIG", "SET", *words.split()) for client in (first, redis))
            expect(got == wanted, "%s: %r, Redis %r" % (words, got, wanted))
            for name in ("maxmemory", "maxmemory-policy"):
                expect(second("CONFIG", "GET", name) == redis("CONFIG", "GET", name), "%s after %s" % (name, words))
    for keys in ("allkeys", "volatile"):
        refusal = first("CONFIG", "SET", "maxmemory", "9mb", "maxmemory-policy", keys + "-LRM")
        expect("Cairn lacks the policy %s-lrm; the nearest one is %s-lru" % (keys, keys) in refusal, refusal)
    memory = info(cluster.nodes[2].client, "memory")
    expect([memory[name] for name in ("maxmemory", "maxmemory_human", "maxmemory_policy")] == ["2097152", "2.00M", "allkeys-lfu"], memory)
    expect("cannot be part" in first.pipeline([("MULTI",), ("CONFIG", "SET", "maxmemory", 1), ("EXEC",)])[2][0], "CONFIG SET behind MULTI")

    expect(first.pipeline([("SELECT", 1), ("SET", "job", 1), ("CONFIG", "GET", "maxmemory")])[2][1] == b"0", "a new database has no limit")
    replies = first.pipeline([("SELECT", 2), ("CONFIG", "SET", "maxmemory", "7mb"), ("CONFIG", "GET", "maxmemory")])
    expect(replies[2][1] == b"7340032" and get(cluster, "/v1/keyspaces/db2")["max_bytes"] == 7 << 20, "the limit of a vacant number")

    ok(first, "ACL", "SETUSER", "tenant", "on", "nopass", "db=3", "~*", "+@all")
    tenant = cluster.nodes[0].client_connection()
    ok(tenant, "AUTH", "tenant", "any")
    for words in (("maxmemory", 1), ("maxmemory-policy", "allkeys-lru")):
        expect(tenant("CONFIG", "SET", *words).startswith("NOPERM"), "a user of one database sets %s" % words[0])

    node = cluster.nodes[0]
    expect("1.00M,volatile-ttl" in cairnd_at(node, *"keyspace create pages --ranges 1 --max-bytes 1MiB --eviction volatile-ttl".split()), "the table")
    expect("evicts keys above 1000 bytes" in cairnd_at(node, *"keyspace set pages --max-bytes 1k".split(), code=2), "the question")
    expect("max_bytes" in cairnd_at(node, *"keyspace set pages --max-bytes much".split(), code=2), "a size that is none")
    expect("allkeys-lru" in cairnd_at(node, *"keyspace set pages --eviction allkeys-lrm".split(), code=2), "a policy that Cairn lacks")
    expect(call(node, "POST", "/v1/keyspaces", {"name": "refused", "eviction": "volatile-lrm"})[0] == 400, "a policy that Cairn lacks")
    cairnd_at(node, *"keyspace set pages --max-bytes default".split())
    pages = get(cluster, "/v1/keyspaces/pages")
    expect((pages["max_bytes"], pages["eviction"], pages["used_bytes"]) == (None, "volatile-ttl", None), pages)
    for body in ({"consensus": "quorum"}, {"retention": "1d"}):
        expect(call(node, "POST", "/v1/keyspaces", {"name": "refused", "max_bytes": 1000, **body})[0] == 400, "a limit with %s" % body)
    ok(first, "SELECT", create_keyspace(cluster, name="carts", consensus="quorum", ranges=1)["number"])
    expect("needs one leader" in first("CONFIG", "SET", "maxmemory", 1000), "a limit in a convergent keyspace")


def weights(workspace):
    """Keys of many rows that were written without a limit get their weight, and lose all of it."""
    cluster = Cluster(workspace.path, 1, {"cluster.ranges": 2}).start()
    node = cluster.nodes[0]
    client = node.client_connection()
    items = ["%01000d" % i for i in range(1000)]
    for words in (("RPUSH", "list", *items), ("HSET", "hash", *items), ("SET", "text", "x" * 3_000_000)):
        ok(client, *words)
    expect(http_request(node.admin, "POST", "/v1/storage/flush", 30)[0] == 200, "a flush")
    limit(client, "1gb", "noeviction")
    await_size(client, 5_000_000, 5_100_000, "old keys")
    ok(client, "LTRIM", "list", 512, -1)
    ok(client, "DEL", "hash")
    await_size(client, 3_480_000, 3_530_000, "after LTRIM and DEL")
    before = size_of(client)
    node.terminate()
    client = node.start().wait_ready().client_connection()
    await_size(client, before, before, "after a restart")
    order(cluster, "/v1/ranges/1/split")
    await_size(client, before, before, "after a split")
    ok(client, "DEL", "list", "text")
    write(client, names("k", 10))
    await_size(client, 10 * WEIGHT, 10 * WEIGHT, "ten strings")
    found = metrics(node.admin)
    labels = '{keyspace="default",protocol="raft"}'
    expect((found["cairn_keyspace_used_bytes" + labels], found["cairn_keyspace_max_bytes" + labels]) == (10 * WEIGHT, 1 << 30), "the metrics")


def full_keyspace(workspace):
    """With nothing to evict, writes get Redis' error, and all that frees room still runs."""
    cluster = Cluster(workspace.path, 1).start()
    client = cluster.nodes[0].client_connection()
    for policy in ("noeviction", "volatile-lru"):
        ok(client, "FLUSHALL")
        limit(client, 300 * WEIGHT, policy)
        ok(client, "RPUSH", "queue", *"abc")
        ok(client, "HSETEX", "fields", "EX", 1000, "FIELDS", 1, "f", "v")  # The hash itself never expires.
        expect(client("CAIRN.ONCE", policy, "INCR", "count") == 1, "a write with a token")
        fill_until_refused(client)
        expect(290 <= client("DBSIZE") <= 320, "%s: %d keys" % (policy, client("DBSIZE")))
        ok(client, "CONFIG", "SET", "maxmemory", 200 * WEIGHT)
        for words in (("MSET", "a", 1, "b", 2), ("EVAL", "return redis.call('set', KEYS[1], 1)", 1, "a"),
                      ("EVAL", "return redis.call('set', KEYS[1], 1)", 2, "a", "b"), ("CAIRN.ONCE", "new", "INCR", "count")):
            expect(OOM in str(client(*words)), "%s in a full keyspace" % (words,))
        expect(client.pipeline([("MULTI",), ("DEL", "count"), ("SET", "a", 1), ("EXEC",)])[3].startswith("EXECABORT"), "a transaction")
        expect(client("CAIRN.ONCE", policy, "INCR", "count") == 1, "a token keeps its reply")
        expect(client("LPOP", "queue") == b"a" and client("EVAL", "return redis.call('lpop', KEYS[1])", 2, "queue", "b") == b"b", "pops")
        expect(client("EVAL", "#!lua flags=allow-oom\nreturn redis.call('incr', KEYS[1])", 1, "count") == 2, "allow-oom")
        script = "redis.call('del', KEYS[1]) return redis.call('set', KEYS[1], 1)"
        expect(OOM in str(client("EVAL", "#!lua\n" + script, 1, "b")) and client("EVAL", script, 1, "b") == b"OK", "scripts that delete first")
        reads = metrics(cluster.nodes[0].admin)["cairn_lsm_disk_fetches_total"]
        for _ in range(300):
            expect(client("SET", "a", 1) == OOM, "it stays full")
        expect(metrics(cluster.nodes[0].admin)["cairn_lsm_disk_fetches_total"] <= reads + 20 and evicted(cluster) == 0, "the walk rests")
        replies = client.pipeline([("DEL", key) for key in names("k", 200)])
        expect(sum(replies) == 200 and client("SET", "a", 1) == b"OK", "deletions make room at once")
    ok(client, "CONFIG", "SET", "maxmemory", 0)
    write(client, names("k", 1000))


def policies(workspace):
    """Each eviction policy keeps the keyspace at its limit, and spares the keys that it should."""
    cluster = Cluster(workspace.path, 1).start()
    client = cluster.nodes[0].client_connection()
    size = 2000 * (WEIGHT + 8)
    for policy in ("allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"):
        ok(client, "FLUSHALL")
        limit(client, size, policy)
        lasting, hot = names("l", 200), names("h", 200)
        write(client, lasting)
        write(client, hot, "EX", 9000)
        for turn in range(40):
            client.pipeline([("GET", key) for key in hot])
            write(client, names("c", 200, 200 * turn), "EX", 1000)
        await_size(client, 0.97 * size, size, policy)
        left = share_left(client, lasting), share_left(client, hot)
        expect(left[0] == 1 if policy.startswith("volatile") else left[0] < 0.3, "%s keeps %.2f of the unused keys without expiry" % (policy, left[0]))
        expect(left[1] < 0.3 if policy.endswith("random") else left[1] > 0.9, "%s keeps %.2f of the hot keys" % (policy, left[1]))


def uses_of_keys(workspace):
    """The commands that count as a use of a key for OBJECT IDLETIME and FREQ are those of Redis."""
    cluster = Cluster(workspace.path, 3).start()
    leader = cluster.leader_of("k")
    client = next(node for node in cluster.nodes if node is not leader).client_connection()
    ok(client, "SET", "k", VALUE)
    payload = client("DUMP", "k")
    expect(client("OBJECT", "IDLETIME", "k") == 0 and "not selected" in client("OBJECT", "FREQ", "k"), "without a policy")
    limit(client, 0, "allkeys-lru")

    def stays_idle(*words):
        ok(client, "RESTORE", "k", 0, payload, "REPLACE", "IDLETIME", 1000)
        ok(client, *words)
        return ok(client, "OBJECT", "IDLETIME", "k") >= 1000
    expect(all(stays_idle(name, "k") for name in ("EXISTS", "TYPE", "TTL")), "looks that are no use")
    for words in (("GET", "k"), ("TOUCH", "k"), ("MGET", "k", "other"), ("EVAL", "return redis.call('get', 'k')", 1, "{k}x")):
        expect(not stays_idle(*words), "%s is a use" % (words,))
    ok(client, "CLIENT", "NO-TOUCH", "ON")
    expect(stays_idle("GET", "k") and not stays_idle("TOUCH", "k"), "CLIENT NO-TOUCH")
    ok(client, "CLIENT", "NO-TOUCH", "OFF")

    limit(client, 0, "allkeys-lfu")
    ok(client, "RESTORE", "k", 0, payload, "REPLACE", "FREQ", 100)
    expect(client("OBJECT", "FREQ", "k") == 100 and "is selected" in client("OBJECT", "IDLETIME", "k"), "the frequency of RESTORE")
    expect(client("CAIRN.WITH", "ONE", "OBJECT", "FREQ", "k") == 100, "a follower leaves OBJECT FREQ to the leader")
    ok(client, "DEL", "k")
    write(client, names("k", 50))
    expect(client("OBJECT", "FREQ", "k0000007") == 5, "the frequency of a new key")
    client.pipeline([("GET", "k0000007")] * 500)
    found = subprocess.run(["redis-cli", "-p", str(client.port), "--hotkeys"], capture_output=True, text=True, timeout=30).stdout
    expect(re.search(r"hot key found with counter: \d\d\s+keyname: \"?k0000007", found), found[-400:])


def uses_on_one_node(workspace):
    """A node that leads all ranges reads keys of several slots at once."""
    node = Cluster(workspace.path, 1).start().nodes[0]
    client = node.client_connection()
    limit(client, 0, "allkeys-lru")
    ok(client, "SET", "k", VALUE)
    ok(client, "RESTORE", "k", 0, client("DUMP", "k"), "REPLACE", "IDLETIME", 1000)
    for path, body in (("list", {}), ("value", {"key": "k"})):
        expect(call(node, "POST", "/v1/keys/" + path, {"keyspace": "default", **body})[0] == 200, "the browser of keys")
    expect(client("OBJECT", "IDLETIME", "k") >= 1000, "the browser of keys is no use")
    ok(client, "MGET", "k", "other")
    expect(client("OBJECT", "IDLETIME", "k") < 1000, "MGET is a use")


def eviction_is_seen(workspace):
    """An eviction sends its event and invalidation, fails a WATCH, and leaves the indexes."""
    cluster = Cluster(workspace.path, 3, {"cluster.ranges": 4}).start()
    client, watcher, tracker = (node.client_connection() for node in cluster.nodes)
    listener = cluster.nodes[1].client_connection()
    ok(client, "FT.CREATE", "near", "PREFIX", 1, "user:", "SCHEMA", "town", "TAG")
    ok(client, "FT.CREATE", "mails", "PREFIX", 1, "user:", "SCOPE", "GLOBAL", "SCHEMA", "mail", "TAG", "UNIQUE")
    ok(client, "HSET", "user:1", "mail", "ada", "town", "bath")
    ok(client, "EXPIRE", "user:1", 1000)
    write(client, names("k", 10))
    expect("unique index" in client("HSET", "user:2", "mail", "ada"), "the value is taken")
    ok(client, "CONFIG", "SET", "notify-keyspace-events", "Ee", "maxmemory-policy", "volatile-random")
    ok(listener, "SUBSCRIBE", "__keyevent@0__:evicted")
    ok(watcher, "WATCH", "user:1")
    tracker.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON"), ("HGET", "user:1", "mail")])
    ok(client, "CONFIG", "SET", "maxmemory", 10 * WEIGHT)
    expect(listener.read()[2] == b"user:1" and tracker.read() == [b"invalidate", [b"user:1"]], "the event and the invalidation")
    expect(watcher.pipeline([("MULTI",), ("GET", "user:1"), ("EXEC",)])[2] is None, "WATCH")
    expect(ok(client, "FT.SEARCH", "near", "@town:{bath}") == [0] and ok(client, "FT.SEARCH", "mails", "@mail:{ada}") == [0], "the indexes")
    ok(client, "CONFIG", "SET", "maxmemory", 0)
    ok(client, "HSET", "user:2", "mail", "ada")
    expect(evicted(cluster) == 1, "evicted_keys")


def under_load(workspace):
    """Overwriting evicts nothing. Ten times the limit are written across a failover."""
    cluster = Cluster(workspace.path, 3).start()
    client, keys = cluster.nodes[0].client_connection(30), 4000
    limit(client, keys * WEIGHT, "allkeys-lru")
    for _ in range(3):
        write(client, names("k", keys * 8 // 10))
        for node in cluster.nodes:
            expect(http_request(node.admin, "POST", "/v1/storage/flush", 30)[0] == 200, "a flush")
    expect(evicted(cluster) == 0, "overwriting has evicted keys")
    counts = []
    for turn in range(20):
        if turn == 8:
            cluster.nodes[2].kill()
        write(client, names("n", keys // 2, turn * keys // 2))
        counts.append(client("DBSIZE") / keys)
    expect(0.85 <= min(counts) and max(counts) <= 1.15, "the size beside the limit: %s" % counts)


def one_large_key(workspace):
    """The writes that wait for the limit hold the only key that could go."""
    client = Cluster(workspace.path, 1, {"cluster.sharding": "whole", "cluster.ranges": None}).start().nodes[0].client_connection()
    ok(client, "SELECT", 3)
    limit(client, "100kb", "allkeys-lfu")
    lengths = [length for _ in range(20) for length in client.pipeline([("RPUSH", "list", "x" * 1000)] * 50)]
    expect(all(isinstance(length, int) and length < 400 for length in lengths), "the list grows to %s" % max(map(str, lengths), key=len))


def value_above_the_limit(workspace):
    """A value larger than the size limit is refused without evicting anything, and one that just fits is taken."""
    client = Cluster(workspace.path, 1).start().nodes[0].client_connection()
    limit(client, "100kb", "allkeys-lru")
    write(client, names("k", 100))
    ok(client, "SET", "half", "x" * 60_000)
    large = "x" * 200_000
    for words in (("SET", "a", large), ("SET", "a", large * 10), ("MSET", "a", 1, "b", large), ("RPUSH", "a", *[VALUE] * 2000),
                  ("SET", "a", "x" * (102_400 - 16)), ("SET", large, 1), ("RPUSH", "a", *["x"] * 3600), ("SADD", "a", *range(2000)),
                  ("HSET", "a", *range(12_000)), ("ZADD", "a", *range(6000)), ("GEOADD", "a", *(w for i in range(3000) for w in (1, 1, i))),
                  ("APPEND", "half", "x" * 60_000), ("SETRANGE", "a", 200_000, "x"), ("SETBIT", "a", 8 << 20, 1),
                  ("BITFIELD", "a", "SET", "u8", 8 << 20, 1), ("EVAL", "return redis.call('set', KEYS[1], ('x'):rep(2e5))", 1, "a")):
        expect("OOM the value is larger" in str(client(*words)), "%s brings a value above the limit" % words[0])
    expect("OOM the value is larger" in str(client.pipeline([("MULTI",), ("SET", "a", large), ("EXEC",)])[2]), "a transaction")
    expect(client("DBSIZE") == 101, "keys were evicted")
    for words in (("SET", "a", "x" * 50_000), ("RPUSH", "a", *["x"] * 1000), ("SADD", "a", *range(1000)), ("HSET", "a", *range(2000)),
                  ("ZADD", "a", *range(2000)), ("GEOADD", "a", *(w for i in range(1000) for w in (1, 1, i)))):
        ok(client, "FLUSHALL")
        limit(client, "1gb", "allkeys-lru")
        await_size(client, 0, 0, "the size after FLUSHALL")
        ok(client, *words)
        wait_for(lambda: size_of(client) > 10_000, "the weight of %s" % words[0])
        limit(client, size_of(client), "allkeys-lru")
        ok(client, "DEL", "a")
        await_size(client, 0, 0, "the size after DEL")
        expect(not isinstance(client(*words), Error), "%s is refused, although its value just fits" % words[0])


def hot_neighbours(workspace, nodes, settings, tag, cold_database):
    """Keys that are read all the time lie side by side, and pages that nobody reads pass through the cache."""
    node = Cluster(workspace.path, nodes, settings).start().nodes[0]
    reader, writer = node.client_connection(30), node.client_connection(30)
    ok(writer, "SELECT", cold_database)
    limit(reader, "1gb", "allkeys-lru")
    hot = names(tag, 2000)
    write(writer, names("c", 8000))
    wait_for(lambda: writer("OBJECT", "IDLETIME", "c0007999") >= 1, "the pages age")
    write(reader, hot)
    limit(reader, 10_000 * WEIGHT, "allkeys-lru")
    for turn in range(30):
        write(writer, names("c", 400, 8000 + 400 * turn))
        left = 1 - reader("MGET", *hot).count(None) / len(hot)
    print("  %.3f of the hot keys have stayed" % left)
    expect(writer("DBSIZE") < 11_000 and left >= 0.97, "%.3f of the hot keys have stayed" % left)


def hot_tag(workspace):
    """Eviction keeps hot keys that share a tag."""
    hot_neighbours(workspace, 1, {"cluster.sharding": "hash"}, "{h}", 0)


def hot_tag_on_three_nodes(workspace):
    """Eviction keeps hot keys that share a tag, also with three ranges on three nodes."""
    hot_neighbours(workspace, 3, {"cluster.sharding": "hash", "cluster.ranges": 3}, "{h}", 0)


def hot_database(workspace):
    """In a whole keyspace, eviction keeps hot keys that share a database."""
    hot_neighbours(workspace, 1, {"cluster.sharding": "whole", "cluster.ranges": None}, "h", 1)


def few_keys_expire(workspace):
    """The walk reads the keys without an expiry once, and not for each victim."""
    node = Cluster(workspace.path, 1, {"cluster.sharding": "whole", "cluster.ranges": None}).start().nodes[0]
    client = node.client_connection(30)
    lasting, page = names("l", 20_000), "x" * 30_000
    limit(client, len(lasting) * WEIGHT + 4 * len(page), "volatile-lru")
    write(client, lasting)

    def fetches_for(pages):
        before = metrics(node.admin)["cairn_lsm_disk_fetches_total"]
        for key in pages:
            ok(client, "SET", key, page, "EX", 1000)
        return metrics(node.admin)["cairn_lsm_disk_fetches_total"] - before
    fetches_for(names("p", 20))
    # An eviction that is under way may take even the newest page, so the page is written and persisted in one step.
    expect(client.pipeline([("MULTI",), ("SET", "p0000019", page, "EX", 1000), ("PERSIST", "p0000019"), ("EXEC",)])[-1] == [b"OK", 1], "PERSIST")
    ok(client, "EXPIRE", lasting[0], 1000)
    expect((fetches := fetches_for(names("q", 100))) < 100, "100 evictions have fetched %d pages" % fetches)
    expect(client("EXISTS", "p0000019") == 1, "the persisted key is gone")
    expect(share_left(client, lasting[1:]) == 1, "a key without an expiry is gone")
    expect(client("EXISTS", lasting[0]) == 0, "the key that has got an expiry has stayed")


def mixed_sizes(workspace):
    """An eviction frees at most about one large key too much."""
    client = Cluster(workspace.path, 1, {"cluster.ranges": 16}).start().nodes[0].client_connection(30)
    size, chance, lowest = 4_000_000, random.Random(1), 1.0
    limit(client, size, "allkeys-lru")
    for turn in range(150):
        client.pipeline([("SET", key, "x" * chance.choice([100] * 12 + [2000] * 6 + [200_000] * 2)) for key in names("k", 20, 20 * turn)])
        lowest = min(lowest, size_of(client) / size) if turn > 20 else lowest
    print("  the size has fallen to %.2f of the limit" % lowest)
    expect(lowest > 0.85, "the size has fallen to %.2f of the limit" % lowest)


def restores_and_imports(workspace):
    """A restore brings back size limits and all keys, and an import that exceeds a limit fails."""
    store = workspace.sub("store")
    old = Place(workspace, "old", "main=" + store)
    old.run("keyspace create pages --ranges 2 --max-bytes 1mb --eviction volatile-lfu")
    old.send([("SELECT", old.number("pages")), *(("SET", key, VALUE) for key in names("k", 3000))])
    old.run("keyspace set pages --max-bytes 100kb --yes")  # The backup holds more than its limit.
    old.run("keyspace set default --max-bytes 50kb --eviction allkeys-lru --yes")
    old.run("backup create")
    new = Place(workspace, "new", "main=" + store)
    new.run("backup restore %s" % old.ids()[0])
    chosen = [(keyspace["max_bytes"], keyspace["eviction"]) for keyspace in map(new.get, ("keyspaces/default", "keyspaces/pages"))]
    expect(chosen == [(50 << 10, "allkeys-lru"), (100 << 10, "volatile-lfu")], chosen)
    expect(new.call("DBSIZE", database=new.number("pages")) == 3000, "the restored keys")
    wait_for(lambda: new.call("SET", "k0000000", VALUE, database=new.number("pages")) == OOM, "the restored limit")

    with RedisServer(workspace.sub("redis")) as server, Client(server.port) as redis:
        write(redis, names("k", 20_000))
        ok(redis, "SAVE")
    importing = ("import", "--to", "127.0.0.1:%d" % new.asked.client, os.path.join(workspace.sub("redis"), "dump.rdb"))
    cairnd(*importing, code=1, says="evicts keys")
    new.run("keyspace set default --eviction noeviction")
    cairnd(*importing, code=1, says="OOM")


def main():
    runner = Runner(__doc__)
    for check in (settings, weights, full_keyspace, policies, uses_of_keys, uses_on_one_node, eviction_is_seen, under_load, one_large_key,
                  value_above_the_limit, hot_tag, hot_tag_on_three_nodes, hot_database, few_keys_expire, mixed_sizes, restores_and_imports):
        runner.check("cache_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
