"""Checks of run_search.py: an index follows every way in which a document can change."""
import itertools
import time

from harness.cluster import Cluster, expect, wait_for
from harness.resp import Error
from search_cluster import ALL, SCOPES, Connection, Crowd, Keyspace, hits_of, hset, same_keys

SCHEMA = "t TAG INDEXMISSING n NUMERIC"
FAR = 4_000_000_000
# K and O are documents. FREE is a name under the prefix, and AWAY one outside of it. STRANGER is a hash outside. The other capitals
# with a colon are keys of that type.
CHANGES = """HSET K t new | HSET K other 1 | HSET K n nonsense | HSET K t new filler LONG | HSET FREE t new | HMSET K t new n 77 | HSETNX FREE n 77
HSETEX K EX 9000 FIELDS 1 t new | HDEL K t | HDEL K t n filler | HGETDEL K FIELDS 1 n | HINCRBY K n 50 | HINCRBYFLOAT K n 0.5
HEXPIRE K 9000 FIELDS 1 t | HPEXPIRE K 0 FIELDS 1 t | HEXPIREAT K 1 FIELDS 3 t n filler | HPEXPIREAT K FAR000 FIELDS 1 n | HPERSIST K FIELDS 1 t
HGETEX K PXAT 1 FIELDS 1 t | EXPIRE K 9000 | PEXPIRE K -1 | EXPIREAT K 1 | PEXPIREAT K FAR000 | PERSIST K | DEL K O | UNLINK K | DELEX K
SET K v | SETEX K 9000 v | PSETEX K 9000000 v | SETNX K v | MSET K v O v | MSETNX K v FREE v | MSETEX 2 K v O v EX 9000
RENAME K O | RENAME K FREE | RENAME K AWAY | RENAME K K | RENAME STRANGER K | RENAME :string K | RENAMENX K FREE | RENAMENX K O
COPY K O REPLACE | COPY K FREE | COPY STRANGER K REPLACE | COPY :set K REPLACE
RESTORE K 0 DUMP REPLACE | RESTORE FREE 9000000 DUMP | RESTORE K 1 DUMP REPLACE ABSTTL | RESTORE-ASKING K 0 DUMP REPLACE
SORT :set STORE K | SORT AWAY STORE K | BITOP NOT K :string | SUNIONSTORE K :set | SINTERSTORE K :set AWAY | SDIFFSTORE K :set
ZUNIONSTORE K 1 :zset | ZINTERSTORE K 1 :zset | ZDIFFSTORE K 1 :zset | ZRANGESTORE K :zset 0 -1
GEOSEARCHSTORE K :geo FROMLONLAT 1 1 BYRADIUS 9 km | GEORADIUS :geo 1 1 9 km STORE K | GEORADIUSBYMEMBER :geo m 9 km STOREDIST K"""
# These answer an error to a hash, and must leave it in the index.
REFUSED = """APPEND K v | BITFIELD K SET u8 0 1 | SETBIT K 0 1 | SETRANGE K 0 v | DECR K | DECRBY K 1 | INCR K | INCRBY K 1 | INCRBYFLOAT K 1 | GETDEL K
GETEX K EX 1 | GETSET K v | DELIFEQ K v | CAIRN.RESOLVE K 0 v | CAIRN.SETTLE K t | PFADD K v | PFMERGE K | GEOADD K 1 1 m
LPUSH K v | RPUSH K v | LPUSHX K v | RPUSHX K v | LPOP K | RPOP K | LINSERT K BEFORE a b | LREM K 0 v | LSET K 0 v | LTRIM K 0 1 | LMPOP 1 K LEFT
LMOVE :list K LEFT LEFT | RPOPLPUSH :list K | BLMOVE :list K LEFT LEFT 1 | BRPOPLPUSH :list K 1 | BLPOP K 1 | BRPOP K 1 | BLMPOP 1 1 K LEFT
SADD K v | SREM K v | SPOP K | SMOVE :set K 1 | ZADD K 1 v | ZINCRBY K 1 v | ZREM K v | ZPOPMIN K | ZPOPMAX K | ZMPOP 1 K MIN | BZPOPMIN K 1
BZPOPMAX K 1 | BZMPOP 1 1 K MIN | ZREMRANGEBYLEX K - + | ZREMRANGEBYRANK K 0 1 | ZREMRANGEBYSCORE K 0 1
XADD K * f v | XACK K g 1-1 | XACKDEL K g IDS 1 1-1 | XAUTOCLAIM K g c 0 0 | XCLAIM K g c 0 1-1 | XDEL K 1-1 | XDELEX K IDS 1 1-1 | XSETID K 1-1
XTRIM K MAXLEN 0 | XNACK K g FAIL IDS 1 1-1 | XREADGROUP GROUP g c STREAMS K > | XGROUP CREATE K g $ MKSTREAM
TS.CREATE K | TS.ADD K 1 1 | TS.ALTER K LABELS a b | TS.INCRBY K 1 | TS.DECRBY K 1 | TS.DEL K 0 1 | TS.MADD K 1 1 | TS.CREATERULE K O AGGREGATION avg 10
TS.DELETERULE K O | BF.ADD K v | BF.MADD K v | BF.INSERT K ITEMS v | BF.RESERVE K 0.1 9
JSON.SET K $ 1 | JSON.MSET K $ 1 | JSON.MERGE K $ 1 | JSON.DEL K | JSON.FORGET K | JSON.CLEAR K | JSON.TOGGLE K $ | JSON.NUMINCRBY K $ 1
JSON.NUMMULTBY K $ 1 | JSON.NUMPOWBY K $ 1
JSON.STRAPPEND K $ "v" | JSON.ARRAPPEND K $ 1 | JSON.ARRINSERT K $ 0 1 | JSON.ARRPOP K | JSON.ARRTRIM K $ 0 1"""
OF_LARGE = "RENAME K O | RENAME STRANGER K | COPY K FREE | RESTORE K 0 DUMP REPLACE | DEL K O | HSET K t new"
ELSEWHERE = {"flushall", "flushdb", "move", "swapdb", "function"}  # `flush` and `databases` below; functions are no keys
SOURCES = {":string": ["SET", "v"], ":set": ["SADD", 1, 2], ":zset": ["ZADD", 1, "m"], ":geo": ["GEOADD", 1, 1, "m"], ":list": ["RPUSH", "v"]}
FILLERS = {"inline": {"filler": "short"}, "exploded": {"filler": "long " * 900}, "large": {"f%d" % i: "v" * 100 for i in range(5000)}}
SCRIPT = "return redis.call(unpack(ARGV))"


def forms(table):
    return [form.split() for line in table.splitlines() for form in line.split("|")]


class Case:
    """One command on keys of its own."""

    def __init__(self, number, form, shape, way, apart, dumps):
        def name(prefix, end):
            return "%s%s:%s:%s:%s%s" % (prefix, form[0], shape, way, number if apart else "{%d}" % number, end)
        names = {"K": name("w:", "k"), "O": name("w:", "o"), "FREE": name("w:", "free"), "AWAY": name("x:", "away"), "STRANGER": name("x:", "stranger"),
                 **{source: name("x:", source) for source in SOURCES}}
        self.before = [hset(names[word], {"t": "%s%d" % (word, number % 8), "n": number % 16, **FILLERS[shape]})
                       for word in ("K", "O", "STRANGER") if word in form]
        self.before += [[command, names[source], *rest] for source, (command, *rest) in SOURCES.items() if source in form]
        self.before += {"PERSIST": [["EXPIRE", names["K"], 9000]], "HPERSIST": [["HEXPIRE", names["K"], 9000, "FIELDS", 1, "t"]]}.get(form[0], [])
        words = {**names, "DUMP": dumps[shape], "LONG": FILLERS["exploded"]["filler"], "FAR000": FAR * 1000}
        argv, keys = [words.get(word, word) for word in form], [names[word] for word in form if word in names]
        witness = name("x:", "witness")  # with it, a script or EXEC has keys of two slots if they lie apart
        self.commands = {"plain": [argv], "script": [["EVAL", SCRIPT, len(keys) + 1, *keys, witness, *argv]],
                         "exec": [["MULTI"], ["INCR", witness], argv, ["EXEC"]]}[way]
        self.what = "%s (%s, %s)" % (" ".join(form), shape, way)


def is_number(value):
    return value.replace(".", "").isdigit()


def compare(keyspace, index, prefix, old_tags=(), old_numbers=()):
    """Index, scan and the stored hashes agree on each term. A posting that is left over shows as a document that is read in vain."""
    info, client, stored = keyspace.settle(index), keyspace.connect(), keyspace.stored(prefix)
    documents = {key: fields for key, fields in stored.items() if is_number(fields.get("n", "0"))}
    tags, numbers = {tag: [] for tag in old_tags}, {float(number): [] for number in old_numbers}
    for key, fields in sorted(documents.items()):
        if "t" in fields:
            tags.setdefault(fields["t"].lower(), []).append(key)
        if "n" in fields:
            numbers.setdefault(float(fields["n"]), []).append(key)
    client.finds(index, "*", documents)
    client.finds(index, "ismissing(@t)", [key for key, fields in documents.items() if "t" not in fields])
    client.finds(index, "@n:[-inf +inf]", [key for keys in numbers.values() for key in keys])
    client.finds(index, "@t:{%s}" % "|".join(tags or ["none"]), [key for keys in tags.values() for key in keys])
    for query, wanted in [("@t:{%s}" % tag, keys) for tag, keys in tags.items()] + [("@n:[%g %g]" % (n, n), keys) for n, keys in numbers.items()]:
        keys, _, asked = client.profile(index, query)
        same_keys(keys, wanted, "%s %s" % (index, query))
        read = sum(one["documents"] for one in asked if one["role"] == "documents")
        left_out = sum(fields.get("t", "").lower() == query[4:-1] for key, fields in stored.items() if key not in documents)  # keep their sound terms
        expect(len(wanted) <= read <= len(wanted) + left_out or any(one["by_scan"] for one in asked),
               "%s %s reads %d documents for %d hits" % (index, query, read, len(wanted)))
    same_keys(sorted(client.must("FT.TAGVALS", index, "t")), sorted(tag for tag, keys in tags.items() if keys), "FT.TAGVALS of " + index)
    counts = int(info["num_docs"]), int(info["hash_indexing_failures"])
    expect(counts == (len(documents), len(stored) - len(documents)), "FT.INFO of %s counts %s of %d hashes" % (index, counts, len(stored)))


def commands(shared, scope, every):
    """Each form runs with every n-th combination of shape, way and slots."""
    keyspace = shared.keyspace()
    client, dumps = keyspace.connect(), {}
    writing = {name for name, _, flags, *rest in client("COMMAND") if "write" in flags or any("write" in sub[2] for sub in rest[6])}
    untried = {name for name in writing - ELSEWHERE - {form[0].lower() for form in forms(CHANGES) + forms(REFUSED)} if not name.startswith("ft.")}
    expect(not untried, "these commands write, and no table here has them: %s" % sorted(untried))
    for shape, filler in FILLERS.items():
        client.must(*hset("x:" + shape, {"t": "restored", "n": 88, **filler}))
        dumps[shape] = client.raw("DUMP", "x:" + shape)
    keyspace.create(scope, scope, "w:", SCHEMA)
    combinations, numbers = list(itertools.product(("plain", "script", "exec"), (False, True), ("inline", "exploded"))), itertools.count()
    changes = [Case(next(numbers), form, shape, way, apart, dumps)
               for i, form in enumerate(forms(CHANGES)) for j, (way, apart, shape) in enumerate(combinations) if (i + j) % every == 0]
    changes += [Case(next(numbers), form, "large", way, apart, dumps) for i, form in enumerate(forms(OF_LARGE))
                for j, (way, apart, _) in enumerate(combinations[::2]) if every == 1 or (i + j) % (2 * every) == 0]
    refused = [Case(next(numbers), form, ("inline", "exploded")[i % 2], "plain", False, dumps) for i, form in enumerate(forms(REFUSED))]
    keyspace.write([case.before for case in changes + refused])
    keyspace.settle(scope)
    for cases, fails in ((changes, False), (refused, True)):
        for case, (*_, reply) in zip(cases, keyspace.side_by_side([case.commands for case in cases])):
            failed = any(isinstance(item, Error) for item in (reply if isinstance(reply, list) else [reply]))
            expect(failed == fails, "%s answers %.200r" % (case.what, reply))
    undone = "redis.call('HSET', KEYS[1], 't', 'between') redis.call('DEL', KEYS[1]) redis.call('HSET', KEYS[1], 't', 'last') error('late')"
    expect(isinstance(client("EVAL", undone, 1, "w:script"), Error), "a script that fails behind its writes")
    compare(keyspace, scope, "w:", ["between"] + ["%s%d" % (word, i) for word in ("k", "o", "stranger") for i in range(8)], range(16))


def expiry(shared):
    """A third of the documents expire, another third lose their tag, and the rest have their time taken back."""
    keyspace, count, margin = shared.keyspace(), 60, 50
    for scope in SCOPES:
        keyspace.create(scope, scope, scope + ":", SCHEMA, settle=False)
        keyspace.load({"%s:%d" % (scope, i): {"t": "here", "n": i, **FILLERS[("inline", "exploded")[i % 2]]} for i in range(count)})
    for scope in SCOPES:
        keyspace.settle(scope)

    def now():
        return int(time.time() * 1000)

    begin, ends, client = now() + 300, {}, keyspace.connect()
    for scope, i in itertools.product(SCOPES, range(count)):
        key, end = "%s:%d" % (scope, i), begin + 8 * i
        ends[key] = FAR * 1000 if i % 3 == 2 else end
    keyspace.write([[[["PEXPIREAT", key, end]], [["HPEXPIREAT", key, end, "FIELDS", 1, "t"]],
                     [["MULTI"], ["PEXPIRE", key, 300], ["HPEXPIRE", key, 300, "FIELDS", 1, "t"], ["PERSIST", key], ["HPERSIST", key, "FIELDS", 1, "t"],
                      ["EXEC"]]][i % 3] for i, (key, end) in enumerate(ends.items())])

    def all_expired():
        for scope in SCOPES:
            before = now()
            total, hits = hits_of(client.must("FT.SEARCH", scope, "@t:{here}", *ALL))
            after, found = now(), dict(hits)
            expect(total == len(hits) and all(fields.get("t") == "here" for fields in found.values()), "%s: total %d, %.300r" % (scope, total, hits))
            wrong = [key for key, end in ends.items() if key.startswith(scope) and (end < before - margin if key in found else end > after + margin)]
            expect(not wrong, "found after their end, or not found before it: %s" % wrong[:5])
        return before > begin + 8 * count + 2 * margin
    wait_for(all_expired, "the end of all times to live")
    for scope in SCOPES:
        def keys(*thirds):
            return ["%s:%d" % (scope, i) for i in range(count) if i % 3 in thirds]
        if scope == "async":
            wait_for(lambda: client.keys(scope, "ismissing(@t)") == sorted(keys(1)), "the asynchronous index learns of expired fields")
        for query, wanted in (("@t:{here}", keys(2)), ("ismissing(@t)", keys(1)), ("-@t:{here}", keys(1)), ("@n:[0 +inf]", keys(1, 2)), ("*", keys(1, 2))):
            client.finds(scope, query, wanted)
        expect(int(client.info(scope)["num_docs"]) == len(keys(1, 2)), "FT.INFO of %s counts documents that have expired" % scope)


def flush(shared):
    """A flush under writes drops the keyspace's indexes, and indexes that are created again have no old entries."""
    keyspace, other, numbers = shared.keyspace(), shared.keyspace(ranges=1), itertools.count()
    client, bystander = keyspace.connect(), other.connect()
    other.create("other", "local", "o:", SCHEMA)

    def write(writer):
        number = next(numbers)
        writer.must("HSET", "%s:%d" % (list(SCOPES)[number % 3], number % 100), "t", "t%d" % (number % 7), "n", number % 5)

    for command in ("FLUSHDB", "FLUSHALL", None):
        for scope in SCOPES:
            keyspace.create(scope, scope, scope + ":", SCHEMA, settle=False)
        for scope in SCOPES:
            compare(keyspace, scope, scope + ":", ["old"])
        if command:
            keyspace.load({scope + ":old": {"t": "old"} for scope in SCOPES})
            with Crowd(keyspace, [write] * 3) as crowd:
                crowd.advance(10)
                client.must(command)
                crowd.advance(10)
            expect(keyspace.connect().must("FT._LIST") == [], "indexes are left after " + command)
            expect("no such index" in client("FT.SEARCH", "local", "*"), "a query after " + command)
            expect(bystander.must("FT._LIST") == (["other"] if command == "FLUSHDB" else []), "the index of another keyspace after " + command)


def databases(workspace):
    """With `cluster.sharding: whole`."""
    cluster = Cluster(workspace.path, 1, {"cluster.sharding": "whole"}).start()
    keyspace = Keyspace(cluster, "default", 0)
    client, second = keyspace.connect(), Connection(cluster.nodes[0].client)
    second.must("SELECT", 1)
    keyspace.create("local", "local", "w:", SCHEMA)
    for shape in ("inline", "exploded"):
        for here, name in ((client, "leaves"), (client, "stays"), (second, "comes"), (second, "copied"), (second, "apart")):
            here.must(*hset("w:%s:%s" % (shape, name), {"t": name, **FILLERS[shape]}))
        moved = [client("MOVE", "w:%s:leaves" % shape, 1), second("MOVE", "w:%s:comes" % shape, 0),
                 second("COPY", "w:%s:copied" % shape, "w:%s:copy" % shape, "DB", 0)]
        expect(moved == [1, 1, 1], "MOVE and COPY answer %s" % moved)
    for here, argv in ((second, ["FT.CREATE", "second", "SCHEMA", "t", "TAG"]), (client, ["SWAPDB", 0, 1]),
                       (client, ["FT.CREATE", "global", "SCOPE", "GLOBAL", "SCHEMA", "t", "TAG"])):
        expect(isinstance(here(*argv), Error), "%s is not refused" % argv)
    compare(keyspace, "local", "w:", ["leaves", "apart"])
    client.must("SWAPDB", 1, 2)
    second.must("FLUSHDB")
    expect(len(client.keys("local", "@t:{stays|comes|copied}")) == 6, "the index after a flush of another database")
    client.must("FT.DROPINDEX", "local")
    client.must("SWAPDB", 0, 1)
