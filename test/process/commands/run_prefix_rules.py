#!/usr/bin/env python3
"""An application in database 0 cannot tell whether prefix rules send some of its keys to other keyspaces.

  equal       Random commands get the replies of one redis-server, while prefixes move both ways and keyspaces are converted.
              With --full: 40,000.
  listing     KEYS, SCAN, DBSIZE, RANDOMKEY and FLUSHDB cover each key once, also in scripts and for cluster clients.
  scans       A SCAN misses no key although keys move between its pages.
  signals     Notifications, invalidations, watches and blocked clients work across keyspaces.
  users       A user of database 0 reaches the keys behind its rules.
  settings    Each key of a transaction obeys the settings of its own keyspace.
  stale       A node that has missed a switch lets its commands wait."""
import contextlib
import itertools
import random
import signal
from collections.abc import Iterator
from typing import Any

from any_keys_differential import FAMILIES, LIBRARY, SpreadComparison, SpreadGrammar
from harness.backup_place import Place
from harness.cluster import expect, wait_for
from harness.collection_comparison import ask
from harness.operations import call, create_keyspace, get, id_of
from harness.redis_server import redis_port
from harness.resp import Client, Error
from harness.runner import Runner

# The rule `b:c:` is nested in `b:`.
RULES = {"a:": {"consensus": "multipaxos", "ranges": 2}, "b:": {"consensus": "zab", "sharding": "range"},
         "b:c:": {"sharding": "compound", "ranges": 2}, "w:": {"sharding": "whole"}}
SHAPES = [("zab", "hash"), ("raft", "range"), ("multipaxos", "whole"), ("raft", "hash"), ("multipaxos", "compound"), ("zab", "whole")]
# The keys of an episode are `a`, `b\0`, `spare`, `lex`, `set`, `c`, `m`, `x` and `w1` to `w99`, behind one prefix.
EPISODE_RULES = {"k:a": SHAPES[0], "k:s": SHAPES[1], "k:sp": SHAPES[2], "k:w1": SHAPES[4]}
LATER_PREFIXES = ("k:c", "k:w2", "k:l", "k:se", "k:w12", "k:b", "k:m")
SCAN_ALL = """local cursor, keys = '0', {}
repeat
  local page = redis.call('SCAN', cursor, 'MATCH', ARGV[1], 'COUNT', 40)
  cursor = page[1]
  for _, key in ipairs(page[2]) do keys[#keys + 1] = key end
until cursor == '0'
return keys"""


def start(workspace: Any, nodes: int = 1, sharding: str = "hash", rules: dict[str, Any] = RULES) -> Place:
    cluster = Place(workspace, "cluster", [], nodes, {"cluster.sharding": "whole", "cluster.ranges": 1} if sharding == "whole" else {})
    for number, (prefix, settings) in enumerate(rules.items(), 20):
        create_keyspace(cluster, name="k%d" % number, number=number, prefixes=[prefix], **settings)
    return cluster


def shape(consensus: str, sharding: str) -> dict[str, Any]:
    return {"consensus": consensus, "sharding": sharding, **({"ranges": 2} if sharding in ("hash", "compound") else {})}


def begin(cluster: Place, path: str, body: dict[str, Any]) -> str:
    status, answer, _ = call(cluster.asked, "POST", path, body)
    expect(status == 202, "%s answers %d %s" % (body, status, answer))
    return str(answer["job"])


def move(cluster: Place, prefix: str, name: str, settings: dict[str, Any]) -> str:
    return begin(cluster, "/v1/keyspaces", {"name": name, "prefixes": [prefix], "move_keys": True, **settings})


def is_done(cluster: Place, job: str) -> bool:
    found = call(cluster.asked, "GET", "/v1/jobs/" + job)[1]
    expect(found["state"] not in ("failed", "cancelled"), str(found))
    return bool(found["state"] == "done")


def await_job(cluster: Place, job: str) -> None:
    wait_for(lambda: is_done(cluster, job), "the end of " + job, 120)


def scan(client: Client, *options: Any, command: str = "SCAN") -> list[bytes]:
    cursor, keys = client(command, 0, *options)
    while cursor != b"0":
        cursor, more = client(command, cursor, *options)
        keys += more
    return sorted(keys)


def check(client: Client, *steps: tuple[tuple[Any, ...], Any]) -> None:
    """A text stands for an error that begins with it."""
    for words, wanted in steps:
        got = client(*words)
        expect(isinstance(got, Error) and got.startswith(wanted) if isinstance(wanted, str) else got == wanted, "%s answers %r" % (words, got))


def fill(client: Client, count: int) -> list[bytes]:
    keys = sorted(b"%s%s%d" % (prefix.encode(), b"{t}" * (i % 2), i) for prefix in ("", *RULES) for i in range(count))
    expect(client("MSET", *(word for key in keys for word in (key, 1))) == b"OK", "an MSET across keyspaces")
    return keys


def hand_over(cluster: Place, prefix: str, name: str) -> str:
    return begin(cluster, "/v1/keyspaces/%s/move-prefixes" % name, {"prefixes": [prefix]})


def jobs(cluster: Place) -> Iterator[str]:
    """`k:x` wanders between `default` and two keyspaces, and `k:s` goes back and forth around the rule that is nested in it."""
    for number, (consensus, sharding) in enumerate(itertools.cycle(SHAPES)):
        yield hand_over(cluster, "k:x", ("k20", "k23", "default")[number % 3])
        if number % 2 == 1:
            yield hand_over(cluster, "k:s", ("default", "k21")[number // 2 % 2])
        if number % 2 == 0 and number // 2 < len(LATER_PREFIXES):
            yield move(cluster, LATER_PREFIXES[number // 2], "later%d" % number, shape(consensus, sharding))
            continue
        name = "k%d" % (20 + number // 2 % len(EPISODE_RULES))
        if [cluster.get("keyspaces/" + name)[field] for field in ("consensus", "sharding")] != [consensus, sharding]:
            yield begin(cluster, "/v1/keyspaces/%s/convert" % name, shape(consensus, sharding))


class RuleComparison(SpreadComparison):
    """A move makes an EXEC with watched keys return nil, so WATCH is compared only while no job runs."""
    keys_move = False

    def watched(self, grammar: Any, commands: Any) -> None:
        self.run(commands, atomic=True) if self.keys_move else super().watched(grammar, commands)

    def listings(self) -> None:
        for argv in (["KEYS", "*"], ["KEYS", "k:s*"], ["EVAL", SCAN_ALL, "0", "*"], ["EVAL", "return redis.call('KEYS', 'k:[as]*')", "1", "k:a"]):
            ours, theirs = (sorted(set(ask(client, [argv])[0])) for client in (self.ours, self.theirs))
            self.check(ours == theirs, argv, ours, theirs)
        self.run([["DEL", "k:spare"], ["DBSIZE"], ["SET", "k:sx", "1"], ["DBSIZE"]], atomic=True)


def equal(workspace: Any, sharding: str, wanted: int) -> None:
    cluster = start(workspace, 3, sharding, {prefix: shape(*chosen) for prefix, chosen in EPISODE_RULES.items()})
    compared, ended, coming, job = 0, 0, jobs(cluster), None
    with redis_port() as reference:
        for port in (cluster.ports()[0], reference):
            with Client(port) as client:
                expect(client("FUNCTION", "LOAD", LIBRARY) == b"any_keys", "the functions were not loaded")
        with Client(reference) as client:
            client("CONFIG", "SET", "hz", 500)
        for seed in itertools.count():
            turn, family = divmod(seed, len(FAMILIES))
            if family == 0 and compared >= wanted:
                break
            size, proto = (4, 40, 4, 600)[(turn + family) % 4], 2 + (seed + turn // 2) % 2
            grammar = SpreadGrammar(random.Random(seed), FAMILIES[family], size, "k:")
            rival = SpreadComparison(cluster.ports()[(seed + 1) % 3], reference, proto, 0)
            comparison = RuleComparison(cluster.ports()[(seed + turn) % 3], reference, proto, 0, rival)
            try:
                rival.run([["FLUSHDB"], ["DBSIZE"]] + grammar.filling())
                job = job or (next(coming) if seed % 2 else None)
                comparison.keys_move = job is not None
                comparison.episode(grammar, min(200, max(20, wanted // 250)))
                comparison.listings()
            except Exception:
                print("  episode %d: %s, about %d elements, job %s" % (seed, grammar.family, size, job))
                raise
            # The next episode begins with a flush, which would make the copy begin again.
            if job:
                await_job(cluster, job)
                job, ended = None, ended + 1
            compared += comparison.commands
            comparison.close()
            rival.close()
    print("  %d replies equal, in %d episodes and during %d jobs" % (compared, seed, ended), flush=True)


def listing(workspace: Any, sharding: str) -> None:
    cluster = start(workspace, 3 if sharding == "hash" else 1, sharding)
    with cluster.nodes[-1].client_connection(60) as client:
        # This gives the rows of an unsharded database 0 another id.
        client.pipeline([("SELECT", 1), ("SET", "other", 1), ("DEL", "other"), ("SELECT", 0), ("FLUSHDB",)])
        for number in range(20, 24):
            cluster.call("SET", "stranger", 1, database=number)
        check(client, (("DBSIZE",), 0), (("RANDOMKEY",), None), (("KEYS", "*"), []), (("EVAL", "return redis.call('RANDOMKEY')", 0), None))
        keys = fill(client, 150)
        for head in (b"", b"a", b"a:1", b"b:", b"b:c:{t}", b"1"):
            wanted, pattern = [key for key in keys if key.startswith(head)], head + b"*"
            found = {"KEYS": sorted(client("KEYS", pattern)), "SCAN": scan(client, "MATCH", pattern, "COUNT", 40),
                     "CLUSTERSCAN": scan(client, "MATCH", pattern, "COUNT", 70, command="CLUSTERSCAN"),
                     "a script": sorted(client("EVAL", SCAN_ALL, 0, pattern)), "a moved script": sorted(client("EVAL", SCAN_ALL, 1, "w:1", pattern)),
                     "MULTI": sorted(client.pipeline([("MULTI",), ("GET", "a:1"), ("KEYS", pattern), ("EXEC",)])[-1][1])}
            for way, got in found.items():
                expect(got == wanted, "%s finds %d of %d keys that match %s" % (way, len(got), len(wanted), pattern))
        check(client, (("DBSIZE",), len(keys)))
        drawn = {client("RANDOMKEY") for _ in range(100)} | {client("EVAL", "return redis.call('RANDOMKEY')", 0) for _ in range(5)}
        expect(drawn <= set(keys) and {b"a:", b"b:", b"w:"} <= {key[:2] for key in drawn}, "RANDOMKEY draws %s" % drawn)
        own = client.pipeline([("MULTI",), ("DEL", "a:0", "b:0"), ("MSET", "b:new", 1, "b:c:new", 1, "new", 1), ("DBSIZE",), ("KEYS", "*new"),
                               ("DEL", "b:new", "b:c:new", "new"), ("MSET", "a:0", 1, "b:0", 1), ("EXEC",)])[-1]
        expect(own[2] == len(keys) + 1 and sorted(own[3]) == [b"b:c:new", b"b:new", b"new"], "a transaction sees of its own writes: %s" % own)
        if sharding == "hash":
            with cluster.asked.client_connection() as asker:
                ports = {stretch[2][1] for stretch in asker("CLUSTER", "SLOTS")}
            with contextlib.ExitStack() as stack:
                nodes = [stack.enter_context(Client(port, 60)) for port in ports]
                expect(sorted(key for node in nodes for key in scan(node, "COUNT", 100)) == keys, "the SCANs of a cluster client")
                expect(sorted(key for node in nodes for key in node("KEYS", "*")) == keys, "the KEYS of a cluster client")
                expect(sum(node("DBSIZE") for node in nodes) == len(keys), "the DBSIZEs of a cluster client")
        expect(client.pipeline([("MULTI",), ("FLUSHDB",), ("EXEC",)])[-1].startswith("EXECABORT"), "a transaction flushes a part")
        for number in range(21, 24):
            cluster.call("DEL", "stranger", database=number)
        cluster.call("RENAME", "stranger", "a:stranger", database=20)
        wait_for(lambda: b"db0:keys=%d," % (len(keys) + 1) in client("INFO", "keyspace"), "the count of INFO")
        cluster.call("SET", "stranger", 1, database=20)
        check(client, (("FLUSHDB",), b"OK"), (("DBSIZE",), 0), (("EXISTS", *keys), 0))
        expect(cluster.call("KEYS", "*", database=20) == [b"stranger"], "FLUSHDB has deleted a key of another database")


def scans(workspace: Any) -> None:
    cluster = start(workspace)
    with cluster.asked.client_connection(60) as client:
        keys = fill(client, 100)
        changes = [lambda: move(cluster, "1", "ones", shape("raft", "range")), lambda: move(cluster, "2", "twos", shape("zab", "hash")),
                   lambda: hand_over(cluster, "2", "ones"), lambda: hand_over(cluster, "2", "default"),
                   *(lambda name=name, chosen=chosen: begin(cluster, "/v1/keyspaces/%s/convert" % name, shape("raft", chosen))
                     for name, chosen in (("k21", "hash"), ("k20", "compound"), ("k22", "whole"), ("ones", "hash"), ("k20", "hash")))]
        for change in changes:
            # Each of these SCANs has come to another point. One of each pair runs in scripts.
            paused = []
            for pages, head in itertools.product((1, 3, 6, 8), (("SCAN",), ("EVAL", "return redis.call('SCAN', unpack(ARGV))", 0))):
                cursor, seen = b"", set()
                for _ in range(pages):
                    if cursor != b"0":
                        cursor, more = client(*head, cursor or 0, "COUNT", 30)
                        seen.update(more)
                paused.append((head, cursor, seen))
            job = change()
            while not is_done(cluster, job):
                check(client, (("DBSIZE",), len(keys)))
                expect(sorted(client("KEYS", "*")) == keys, "KEYS during a move")
            for head, cursor, seen in paused:
                while cursor != b"0":
                    cursor, more = client(*head, cursor, "COUNT", 200)
                    seen.update(more)
                expect(seen == set(keys), "%s has missed %d keys across %s" % (head[0], len(set(keys) - seen), job))


def signals(workspace: Any, sharding: str) -> None:
    cluster = start(workspace, 1, sharding)
    with contextlib.ExitStack() as stack:
        client, listener, waiter, watcher, cache = [stack.enter_context(cluster.asked.client_connection(30)) for _ in range(5)]
        client.pipeline([("SELECT", 1), ("SET", "other", 1), ("SELECT", 0), ("FLUSHDB",), ("CONFIG", "SET", "notify-keyspace-events", "EA")])
        listener("PSUBSCRIBE", "__keyevent@*")
        client.pipeline([("SET", "a:1", 1), ("RENAME", "a:1", "b:c:1"), ("PEXPIRE", "b:c:1", 1)])
        for event, key in (("set", "a:1"), ("rename_from", "a:1"), ("rename_to", "b:c:1"), ("expire", "b:c:1"), ("expired", "b:c:1")):
            expect((got := listener.read()[2:]) == [b"__keyevent@0__:" + event.encode(), key.encode()], "%s in place of %s" % (got, event))
        client.pipeline([("SET", "w:1", 1), ("FLUSHDB",), ("SELECT", 20), ("SET", "stranger", 1), ("SELECT", 0)])
        expect([listener.read()[2] for _ in range(2)] == [b"__keyevent@0__:set", b"__keyevent@20__:set"], "the events of FLUSHDB or a stranger")
        for key in ("list", "a:list", "w:list"):
            waiter.send("BLPOP", "list", "a:list", "w:list", 3)
            wait_for(lambda: b"blocked_clients:1" in client("INFO", "clients"), "the wait")
            client("RPUSH", key, 1)
            expect(waiter.read() == [key.encode(), b"1"], "the client that waits for " + key)
        for changed in ("key", "b:key", "w:key", "unwatched"):
            watcher.pipeline([("WATCH", "key", "b:key"), ("WATCH", "w:key")])
            client("SET", changed, 1)
            reply = watcher.pipeline([("MULTI",), ("SET", "a:key", 1), ("EXEC",)])[-1]
            expect(reply == ([b"OK"] if changed == "unwatched" else None), "EXEC answers %s after a write of %s" % (reply, changed))
        cache.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON"), ("MGET", "key", "a:key")])
        client("EVAL", "redis.call('SET', 'a:key', 2)", 1, "w:key")
        expect(cache.read() == [b"invalidate", [b"a:key"]], "the invalidation")


def users(workspace: Any) -> None:
    cluster = start(workspace)
    for name, number in (("zero", 0), ("one", 1)):
        cluster.send([("ACL", "SETUSER", name, "on", ">secret", "~*", "+@all", "db=%d" % number)])
    with cluster.asked.client_connection(30) as client:
        check(client, (("AUTH", "zero", "secret"), b"OK"), (("MSET", "a:1", 1, "b:c:1", 2, "plain", 3), b"OK"), (("DBSIZE",), 3),
              (("EVAL", "return redis.call('GET', KEYS[1])", 1, "a:1"), b"1"), (("EVAL", "return redis.call('GET', 'b:c:1')", 1, "a:1"), b"2"),
              (("SELECT", 20), "NOPERM"), (("AUTH", "one", "secret"), b"OK"), (("GET", "a:1"), "NOPERM"),
              (("EVAL", "return redis.call('GET', 'a:1')", 0), "ERR ACL failure"))
        # Patterns and intervals reach keys that the command does not name.
        cluster.send([("ACL", "SETUSER", "rule", "on", ">secret", "~*", "+@all", "db=21"), ("RPUSH", "b:list", 1), ("MSET", "plain1", 4, "b:1", 5)])
        cluster.call("SET", "stranger", 1, database=21)
        sort = "return redis.call('SORT', KEYS[1], 'GET', ARGV[1])"
        check(client, (("AUTH", "rule", "secret"), b"OK"), (("SORT", "b:list", "GET", "plain*"), "NOPERM"), (("SORT", "b:list", "GET", "b:*"), "NOPERM"),
              (("EVAL", sort, 1, "b:list", "plain*"), "ERR ACL failure"), (("SORT", "b:list", "GET", "b:x*"), [None]),
              (("AUTH", "zero", "secret"), b"OK"), (("SORT", "b:list", "GET", "plain*", "GET", "b:*"), [b"4", b"5"]),
              (("EVAL", sort, 1, "b:list", "plain*"), [b"4"]), (("CAIRN.RANGE", "b:", "+"), "NOPERM"), (("CAIRN.RANGE", "b:0", "b:2"), [b"b:1"]))


def settings(workspace: Any) -> None:
    cluster = start(workspace, rules={"q:": {"consensus": "quorum", "ranges": 1}, "full:": {"ranges": 1, "max_bytes": 1 << 20, "eviction": "noeviction"},
                                      "t:": {"ranges": 1, "retention": "1d"}, "fed:": {"ranges": 1}, "u:": {"ranges": 2}})
    cluster.run("keyspace set k23 --feed stream")
    with cluster.asked.client_connection(30) as client:
        why = "CROSSSLOT a prefix rule puts some of the keys into an eventually consistent keyspace"
        check(client, (("MSET", "q:1", 1, "plain", 1), why), (("EVAL", "redis.call('SET', 'plain', 1) redis.call('GET', 'q:1')", 0), why),
              (("EXISTS", "plain"), 0), (("SET", "q:1", 1), b"OK"), (("KEYS", "q*"), [b"q:1"]), (("MSET", "fed:1", 1, "plain", 1), b"OK"),
              (("TS.CREATE", "t:1"), b"OK"), (("RENAME", "t:1", "series"), "CROSSSLOT"), (("TS.CREATE", "series"), b"OK"),
              (("TS.CREATERULE", "series", "t:1", "AGGREGATION", "avg", 1000), "CROSSSLOT"))
        cluster.call("FT.CREATE", "mails", "PREFIX", 1, "u:", "SCOPE", "GLOBAL", "SCHEMA", "mail", "TAG", "UNIQUE", database=24)
        wait_for(lambda: client("HSET", "u:1", "mail", "a") == 1, "the index")
        add = "redis.call('GET', 'plain') return redis.call('HSET', KEYS[1], 'mail', ARGV[1])"
        check(client, (("EVAL", add, 1, "u:2", "b"), 1))
        for words in ("EVAL", add, 1, "u:3", "a"), ("HSET", "u:3", "mail", "b"):
            expect(isinstance(client(*words), Error), "%s has written a value twice" % words[0])
        wait_for(lambda: b"fed:1" in str(client("XRANGE", "stream", "-", "+")).encode(), "the event in the feed")
        numbers, chance = itertools.count(), random.Random(1)
        wait_for(lambda: isinstance(client("SET", "full:%d" % next(numbers), chance.randbytes(300_000)), Error), "a full keyspace")
        check(client, (("MSET", "plain", 2, "full:x", 1), "OOM"), (("MSET", "plain", 2, "fed:1", 2), b"OK"), (("DEL", "plain", "full:0"), 2),
              (("FLUSHDB",), b"OK"), (("GET", "q:1"), None))


def stale(workspace: Any) -> None:
    cluster = start(workspace, 3, rules={"c:": {"ranges": 1}})
    leader = get(cluster, "/v1/ranges/0")["leader"]["node"]
    late, cluster.asked = [node for node in cluster.nodes if id_of(node) != leader]
    cluster.send([("MSET", "p:1", 1, "p:2", 1, "p:3", 1, "c:1", 1, "plain", 1)])
    moved = {("INCR", "p:1"): 2, ("GET", "p:2"): b"1", ("EXISTS", "p:2"): 1, ("MGET", "p:2", "plain"): [b"1", b"1"], ("DBSIZE",): 5,
             ("KEYS", "p:3*"): [b"p:3"], ("SCAN", 0, "MATCH", "p:3*", "COUNT", 1000): [b"0", [b"p:3"]],
             ("EVAL", "return redis.call('GET', 'p:2')", 1, "plain"): b"1"}
    returned = {**moved, ("INCR", "p:1"): 3}
    converted = {("INCR", "c:1"): 2, ("KEYS", "c:*"): [b"c:1"], ("DBSIZE",): 5}
    for change, commands in ((lambda: move(cluster, "p:", "moved", {"ranges": 1}), moved),
                             (lambda: hand_over(cluster, "p:", "default"), returned),
                             (lambda: begin(cluster, "/v1/keyspaces/k20/convert", {"consensus": "zab"}), converted)):
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(late.client_connection(60)) for _ in commands]
            writer = stack.enter_context(cluster.asked.client_connection(60))
            check(writer, (("SELECT", 20), b"OK"), (("SET", "stranger", 1), b"OK"))
            for client in clients:
                client("PING")
            late.process.send_signal(signal.SIGSTOP)
            stack.callback(late.process.send_signal, signal.SIGCONT)
            await_job(cluster, change())
            for client, words in zip(clients, commands):
                client.send(*words)
            late.process.send_signal(signal.SIGCONT)
            for client, (words, wanted) in zip(clients, commands.items()):
                expect((got := client.read()) == wanted, "%s answers %r" % (words, got))
            wait_for(lambda: writer("WAIT", 2, 1000) == 2, "the copies of a write from before the job")


def main() -> None:
    runner = Runner(__doc__)
    full = runner.arguments.full
    for sharding in ("hash", "whole"):
        runner.check("prefix_rules_%s_equal" % sharding, lambda w: equal(w, sharding, 40_000 if full else 1500))
        runner.check("prefix_rules_%s_listing" % sharding, lambda w: listing(w, sharding))
        runner.check("prefix_rules_%s_signals" % sharding, lambda w: signals(w, sharding))
    for one in (scans, users, settings, stale):
        runner.check("prefix_rules_" + one.__name__, one)
    runner.finish()


if __name__ == "__main__":
    main()
