#!/usr/bin/env python3
"""JSON documents, Bloom filters, time series and indexes on their way in and out: RESTORE, imports, exports and backups.

No Redis with modules takes part. Their records come from module_records.py."""
import contextlib
import json
import math
import random
import socketserver
import threading
from pathlib import Path

from exported_files import loaded, redis_cli, source
from harness import module_records as records
from harness.backup_place import Place
from harness.cluster import Cluster, expect, free_base, wait_for
from harness.command_line import cairnd
from harness.module_records import Typed, cbor, document, field, index, indexes, payload, rdb_file, record, series
from harness.resp import Error, encode
from harness.runner import Runner
from harness.sample_data import FEW_RANGES, LATER, SMALL_PIECES, pairs, run_all, to

SMALL = {"name": "é\n\U0001f600", "n": [0, -1, 2**64 - 1, -2**63, 1.5, 0.1, 1e300], "none": None, "yes": True, "empty": [{}, []]}
LARGE = {"rows": [{"id": i, "text": "é\"%d" % i, "gone": None} for i in range(4000)], "long": "€" * 30_000, "k" * 70_000: 1}
PEOPLE = index("people", [field("city", "TAG", 0x1, own=[7, ";"]), field("years", "NUMERIC", path="age"), field("bio", "TEXT", 0x2)], "person:",
               stop_words=["builds"])
PERSON = record("person:1", b"\4\3" + b"".join(map(records.text, ("city", "Oslo;Rome", "age", "36", "bio", "builds the databases"))))


def random_samples(count):
    """The steps and values need every code of a compressed chunk."""
    chance, time, samples = random.Random(1), 0, []
    for _ in range(count):
        time += chance.choice([1000, 1000, 1000, 1003, 1100, 1900, 9000, 10**6, 10**10])
        samples.append((time, chance.choice([samples[-1][1] if samples else 0.0, chance.random(), chance.randrange(9) / 4, -1e300, math.inf])))
    return samples


def samples_of(client, key):
    return [(time, float(value)) for time, value in client("TS.RANGE", key, "-", "+")]


def written(workspace, data):
    path = Path(workspace.path, "source")
    path.write_bytes(data)
    return path


def commands(*lines):
    return b"".join(encode(*line.split()) for line in lines)


def payloads(workspace):
    """RESTORE takes the payloads of JSON documents and time series, and refuses corrupt ones without changing the old key."""
    with Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0].client_connection() as client:
        def restore(key, dumped):
            return client("RESTORE", key, 0, payload(dumped), "REPLACE")
        typed = [(64, "B", [0, 255]), (72, "b", [-128, 5]), (69, "H", [65535]), (77, "h", [-2]), (70, "I", [2**32 - 1]), (78, "i", [-2**31]),
                 (71, "Q", [2**64 - 1]), (79, "q", [-2**63]), (84, "e", [1.5, -2**-24]), (85, "f", [2**-100]), (86, "d", [0.1]), (85, "f", [])]
        for dumped, wanted in ((document(json.dumps(SMALL, indent=1)), SMALL), (document(cbor(SMALL), 4), SMALL),
                               (document(cbor([Typed(*one) for one in typed]), 4), [numbers for _, _, numbers in typed]),
                               (document(cbor(Typed(65536, "H", [0x3fc0, 0xc000])), 4), [1.5, -2])):
            expect(restore("doc", dumped) == b"OK" and json.loads(client("JSON.GET", "doc")) == wanted, "the document %s" % wanted)
        samples = random_samples(1500)
        for more in ({}, {"compressed": False}, {"version": 7, "rules": [("d", 10, 4, [1.0, 2.0, 0])]}):
            expect(restore("ts", series("ts", samples, [("RETENTION", "a,(b)")], policy=6, **more)) == b"OK", "RESTORE of a series with %s" % more)
            info = pairs(client("TS.INFO", "ts"))
            expect(samples_of(client, "ts") == samples and [info[b"labels"], info[b"duplicatePolicy"], info[b"rules"]] ==
                   [[[b"RETENTION", b"a,(b)"]], b"sum", []], "the series with %s: %s" % (more, info))

        client("SET", "old", "stays")
        for dumped, says in ((document("1", 2), "ReJSON-RL in version 2"), (document(b"\0\1", 5), "ReJSON-RL in version 5"),
                             (series("k", [], version=10), "TSDB-TYPE in version 10"), (records.value("MBbloom--", 4, [1]), "MBbloom--"),
                             (document("{"), "invalid JSON"), (document("[" * 129 + "]" * 129), "128 arrays"), (document(b"\x81" * 200, 4), "128 arrays"),
                             (document(b"\x61\xff", 4), "CBOR"), (document(b"\xa1\1\1", 4), "CBOR"), (document(b"\x9b" + b"\xff" * 8, 4), "CBOR"),
                             (series("k", [(2, 1.0), (1, 1.0)], compressed=False), "unknown layout"), (b"\xcb\0\1x", "only a time series"),
                             (b"\xcc\1", "WRONGTYPE"), (b"\xcb" + records.small_values()["filter"], "WRONGTYPE")):
            # The other commands of a transaction run, so the payload was rejected before anything was written.
            reply = client.pipeline([("MULTI",), ("RESTORE", "old", 0, payload(dumped), "REPLACE"), ("GET", "old"), ("EXEC",)])[-1]
            expect(isinstance(reply, list) and says in reply[0] and reply[1] == b"stays", "%s: %s" % (says, reply))
        chance = random.Random(1)
        for name, good in records.small_values().items():
            expect(restore(name, good) == b"OK", "the seed " + name)
            for _ in range(150):
                at = chance.randrange(len(good))
                dumped, before = good[:at] + chance.randbytes(1) + good[at + chance.choice([1, 1, 2, 999]):], client("DUMP", name)
                taken = restore(name, dumped) == b"OK"
                after = client("DUMP", name)
                expect(client("RESTORE", "copy", 0, after, "REPLACE") == b"OK" if taken else after == before, "%s: %r" % (name, dumped))

        block = records.small_values()["filter"]
        other = block.replace(b"b\0" + bytes(8), b"b\0" + bytes(7) + b"\1")
        expect([restore("parts", b"\xcb" + one) for one in (other, block, other)] == [b"OK"] * 3, "blocks in any order, and twice")
        expect(client("DUMP", "parts").count(b"\1" * 256) == 2, "the filter has both blocks")
        expect("another Bloom filter" in restore("parts", b"\xcb" + block.replace(b"\2\x64", b"\2\x65")), "blocks of another shape")


def expect_imported(client, samples):
    for key, wanted in (("small", SMALL), ("small:cbor", SMALL), ("large", LARGE), ("large:cbor", LARGE)):
        expect(json.loads(client("JSON.GET", key)) == wanted, "the document " + key)
    for key, wanted in (("long", samples), ("empty", []), ("kept", [(95, 2.0), (100, 3.0)])):
        expect(samples_of(client, key) == wanted, "the series " + key)
    expect([client("PEXPIRETIME", key) for key in ("large", "large:cbor", "long", "kept")] == [LATER, -1, LATER, -1], "the expiries")
    expect(client("TS.QUERYINDEX", "room=hall") == [b"long"], "the labels")
    client("TS.ADD", "{r}raw", 20, 0)
    expect(samples_of(client, "{r}sum") == [(0, 1.0), (10, 6.0)], "a rule closes the bucket that was open")
    found = [client("FT.SEARCH", "people", query, "NOCONTENT")[0] for query in ("@city:{Rome} @years:[30 40] the", "@city:{rome}", "builds")]
    expect(found == [1, 0, 0], "the index has its separator, case, names and stop words: %s" % found)


def module_file(samples):
    return rdb_file(indexes(PEOPLE), records.notes("scdtype00", 1, [0]), b"\xfe\0", PERSON,
                    record("small", document(json.dumps(SMALL))), record("small:cbor", document(cbor(SMALL), 4)),
                    record("large", document(json.dumps(LARGE, ensure_ascii=False)), LATER), record("large:cbor", document(cbor(LARGE), 4)),
                    record("long", series("long", samples, [("room", "hall")]), LATER), record("empty", series("empty", [])),
                    record("kept", series("kept", [(1, 1.0), (95, 2.0), (100, 3.0)], retention=10, compressed=False)),
                    record("{r}raw", series("{r}raw", [(1, 1.0), (11, 2.0), (12, 4.0)], rules=[("{r}gone", 5, 2, [1.0, 4.0, 0]), ("{r}sum", 10, 3, [6.0])])),
                    record("{r}sum", series("{r}sum", [(0, 1.0)], source="{r}raw")))


def import_of_a_file(workspace):
    """An RDB file with documents, series and indexes imports, and `verify` names each later change."""
    node, samples = Cluster(workspace.path, 1, SMALL_PIECES).start().nodes[0], random_samples(7000)
    file = written(workspace, module_file(samples))
    cairnd("import", to(node), file, says="imported 10 keys")
    cairnd("verify", to(node), file, says="all equal")
    cairnd("import", to(node), file, "--existing=replace", code=1, says="Delete it first")
    with node.client_connection() as client:
        expect_imported(client, samples)
        run_all(client, [("DEL", "{r}raw", "{r}sum")])
        cairnd("import", to(node), file, "--existing=replace", code=1, says="'large' cannot be saved for an undo")
        run_all(client, [("DEL", "large", "large:cbor", "long")])
        cairnd("import", to(node), file, "--existing=replace", says="the index 'people' exists in the cluster")
        expect_imported(client, samples)
        run_all(client, [("JSON.SET", "large", "$.rows[3999].id", 0), ("TS.ADD", "long", samples[5000][0], 77, "ON_DUPLICATE", "LAST"),
                         ("TS.ALTER", "empty", "LABELS", "a", "b"), ("JSON.DEL", "small", "$.yes"), ("JSON.SET", "small", "$.yes", "true")])
    said = cairnd("verify", to(node), file, code=1)
    wanted = ("'large': another value", "'long': other samples", "'empty': another number of samples, or other options", "5 differences")
    expect(all(line in said for line in wanted) and "'small'" not in said, said)


@contextlib.contextmanager
def stand_in(answer):
    """Yields the port of a server that sends what `answer` returns for the words of each command."""
    class Connection(socketserver.StreamRequestHandler):
        def handle(self):
            with contextlib.suppress(ConnectionError):
                while head := self.rfile.readline():
                    self.wfile.write(answer([(self.rfile.readline(), self.rfile.readline().strip())[1] for _ in range(int(head[1:]))]))
    socketserver.TCPServer.allow_reuse_address = True
    with socketserver.ThreadingTCPServer(("127.0.0.1", free_base()), Connection) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


def bulk(text):
    return b"$%d\r\n%s\r\n" % (len(text), text)


def master(copy, stream, version=b"8.2.0"):
    """A server that sends a replica this full copy and these commands, and takes no further writes."""
    info = b"redis_version:%s\r\ncluster_enabled:0\r\nrole:master\r\nmaster_repl_offset:%d\r\ndb0:keys=1\r\n" % (version, len(stream))
    replies = {b"INFO": bulk(info), b"PSYNC": b"+FULLRESYNC history 0\r\n$%d\r\n%s%s" % (len(copy), copy, stream)}
    return stand_in(lambda words: b"" if b"ACK" in words else replies.get(words[0], b"+OK\r\n"))


def import_of_commands(workspace, live):
    """Module commands from a file or a live source are applied, and unsupported ones leave their keys out."""
    node, samples = Cluster(workspace.path, 1, SMALL_PIECES).start().nodes[0], random_samples(7000)
    copy = module_file(samples)[:-9] + record("filter", records.value("MBbloom--", 4, [1])) + record("odd", document("1", 2)) + b"\xff" + bytes(8)
    stream = commands(
        'JSON.SET a $ {"n":1} FPHA FP32', "JSON.NUMINCRBY a $.n 2", "JSON.MSET b $ [] c $ 5", "JSON.ARRAPPEND b $ 1", "JSON.NUMDIVBY c $ 2",
        "JSON.SET odd $.x 1", "JSON.DEL odd", "JSON.SET odd $ 7", "BF.ADD filter x", "BF.RESERVE new 0.01 100", "BF.ADD new x",
        "FT._CREATEIFNX later SCHEMA city TAG", "_FT._CREATEIFNX gone SCHEMA city TAG", "FT._DROPINDEXIFX gone _FORCEKEEPDOCS",
        "FT._CREATEIFNX shapes SCHEMA area GEOSHAPE")
    with master(copy, stream) as port:
        origin = ["--from=redis://127.0.0.1:%d" % port, "--switch", "--pause=0"] if live else [written(workspace, copy + stream)]
        cairnd("import", to(node), *origin, code=1, says="holds data of the module type MBbloom--", cwd=workspace.sub("refused"))
        said = cairnd("import", to(node), *origin, "--skip-unsupported", cwd=workspace.path)
    wanted = ("MBbloom--: 'filter', 'new'", "changed by 'JSON.NUMDIVBY': 'c'", "left out: the index 'shapes'", "3 keys left out")
    expect(all(line in said for line in wanted), said)
    with node.client_connection() as client:
        expect_imported(client, samples)
        expect([client("JSON.GET", key) for key in ("a", "b", "c", "odd")] == [b'{"n":3}', b"[1]", None, b"7"], "the commands on documents")
        expect(client("EXISTS", "filter", "new") == 0 and sorted(client("FT._LIST")) == [b"later", b"people"], "filters and indexes")
        expect("does not follow" in client("CAIRN.IMPORT", "INDEX", "nosuch", "FT.DROPINDEX", "later"), "only an import may use INDEX")


def what_is_left_out(workspace):
    """Module data that Cairn cannot hold fails the import before any write, unless --skip-unsupported leaves it out."""
    cluster = Cluster(workspace.path, 1, FEW_RANGES).start()
    node = cluster.nodes[0]
    apart = [record("raw", series("raw", [(1, 1.0)], rules=[("sum", 10, 3, [1.0])])), record("sum", series("sum", [], source="raw"))]
    shapes = index("shapes", [field("v", "VECTOR"), field("area", "GEOSHAPE")], aliases=["areas"])
    with node.client_connection() as client:
        for parts, says in (([indexes(shapes), PERSON], "the index 'shapes': the cluster answers"), ([indexes(PEOPLE, version=99), PERSON], "version 99"),
                            (apart, "the rule from 'raw' to 'sum' between two slots"), ([record("k", document("[" * 200)), PERSON], "128 arrays"),
                            ([records.notes("scdtype00", 1, [1, "words"]), PERSON], "scdtype00")):
            file = written(workspace, rdb_file(*parts))
            cairnd("import", to(node), file, code=1, says=says)
            expect(client("DBSIZE") == 0, "a refused import has written keys")
            cairnd("import", to(node), file, "--skip-unsupported", says=says)
            expect(client("DBSIZE") > 0 and client("FLUSHALL") == b"OK", "the other keys arrive")
        cairnd("keyspace", "create", "one", "--number=30", "--sharding=whole", "--config", node.file)
        cairnd("import", to(node), written(workspace, rdb_file(*apart)), "--db=0=one")
        expect(pairs(client.pipeline([("SELECT", 30), ("TS.INFO", "sum")])[1])[b"sourceKey"] == b"raw", "a rule in a whole keyspace")


def commands_that_fail_or_are_left_out(workspace):
    """A module command that fails changes nothing, and --skip-unsupported leaves out those beyond Cairn's limits."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    with node.client_connection() as client:
        file = written(workspace, commands("TS.CREATE meter", "TS.MADD meter 1000 5", "TS.MADD meter 1000 7 meter 2000 8"))
        for _ in range(2):
            cairnd("import", to(node), file, code=1, says="TS.MADD")
        expect(client("TS.GET", "meter").startswith("LOADING"), "a failed import shows its keys")
        run_all(client, [("CAIRN.IMPORT", "END", client("CAIRN.IMPORT", "LIST")[0][2])])
        expect(samples_of(client, "meter") == [(1000, 5)], "a refused command has changed the series")
        client("FLUSHALL")
        file = written(workspace, commands(
            "TS.CREATE raw", "TS.CREATE sum", "ts.createrule raw sum AGGREGATION sum 10", "TS.ADD raw 1 1", "TS.DELETERULE raw sum",
            "TS.CREATE {raw}wide LABELS " + " ".join("l%d v" % i for i in range(257)), "TS.CREATERULE raw {raw}wide AGGREGATION sum 10",
            "JSON.SET deep $ " + "[" * 129 + "]" * 129, "JSON.SET plain $ 1 FORMAT JSON", "JSON.SET plain $ 2 format string XX"))
        cairnd("import", to(node), file, code=1, says="the rule from 'raw' to 'sum' between two slots")
        expect(client("DBSIZE") == 0, "a refused import has written keys")
        said = cairnd("import", to(node), file, "--skip-unsupported")
        expect(all(line in said for line in ("'raw' to 'sum'", "'raw' to '{raw}wide'", "too many labels", "128 arrays", "2 keys left out")), said)
        expect(sorted(client("KEYS", "*")) == [b"plain", b"raw", b"sum"] and samples_of(client, "raw") == [(1, 1)], "the other keys")
        expect(client("JSON.GET", "plain") == b"2", "JSON.SET with FORMAT")


def emptied_documents(workspace):
    """A document that JSON.DEL has emptied is kept or deleted as the source's version would do."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    stream = commands('JSON.SET cart $ {"pen":1}', "PEXPIREAT cart %d" % LATER, "JSON.DEL cart $.pen", "JSON.SET list $ [1,2]", "JSON.FORGET list $[*]",
                      'JSON.SET part $ {"a":{"b":1},"c":1}', "JSON.DEL part $..b", "JSON.DEL part .c", "JSON.SET gone $ {}",
                      "JSON.DEL gone $", "JSON.DEL absent $.a")
    kept, deleted = [b"{}", b"[]", b'{"a":{}}', None], [None, None, b'{"a":{}}', None]
    with node.client_connection() as client, master(rdb_file(), stream, b"7.4.1") as port:
        for origin, wanted in (("valkey-ver 9.0.0", kept), ("redis-ver 7.4.1", kept), ("redis-ver 8.2.0", deleted), ("ctime 1", deleted), (None, kept)):
            words = [written(workspace, rdb_file(b"\xfa", *map(records.text, origin.split())) + stream)] if origin else [
                "--from=redis://127.0.0.1:%d" % port, "--switch", "--pause=0"]
            said = cairnd("import", to(node), *words, cwd=workspace.path)
            found = [client("JSON.GET", key) for key in ("cart", "list", "part", "gone")]
            expect(found == wanted and client("PEXPIRETIME", "cart") == (LATER if wanted is kept else -2), "%s: %s" % (origin, found))
            expect(("does not state its version" in said) == (origin == "ctime 1"), said)
            client("FLUSHALL")


def exports(workspace):
    """An export holds JSON documents only for targets that read them, and loses no other module key without --lossy."""
    node, file = Cluster(workspace.path, 3, FEW_RANGES).start().nodes[1], Path(workspace.sub("files"), "dump.rdb")
    with node.client_connection() as client:
        run_all(client, [("JSON.SET", "small", "$", json.dumps(SMALL)), ("JSON.SET", "large", "$", json.dumps(LARGE)), ("PEXPIREAT", "large", LATER),
                         ("SET", "plain", 1)])
        expect(redis_cli(node.client, file).returncode == 0, "redis-cli --rdb")
        cairnd("verify", to(node), file, says="compared 3 keys: all equal")
        client("BF.ADD", "filter", "x")
        expect("1 Bloom filter" in redis_cli(node.client, file).stderr, "redis-cli --rdb loses no filter")
        for target in ("redis-7.4", "valkey-9", "redis-7.0"):
            cairnd("export", source(node), "--for", target, file, code=1, says="cannot hold 2 JSON documents")
        cairnd("export", source(node), "--for", "redis-7.0", "--lossy", file, says="exported 1 key")
        with loaded(file) as server:
            expect(server("KEYS", "*") == [b"plain"], "Redis without modules loads the file")
        for target in ("redis-8.0", "valkey-9-json", "redis-8"):
            cairnd("export", source(node), "--for", target, file, code=1, says="Cairn does not write into an RDB file: 1 Bloom filter")
            cairnd("export", source(node), "--for", target, "--lossy", file, says="exported 3 keys")
        expect(record("small", document(client("JSON.GET", "small"))) in file.read_bytes(), "a document is of version 3")
        client("FLUSHALL")
        cairnd("import", to(node), file, says="imported 3 keys")
        expect(json.loads(client("JSON.GET", "large")) == LARGE and client("PEXPIRETIME", "large") == LATER, "the way back")


def scan_of_another_cairn(workspace):
    """`import --scan` copies a large document and a Bloom filter from another Cairn, and `verify` notices a later change."""
    old, new = (Cluster(workspace.sub(name), 1, settings).start().nodes[0] for name, settings in (("old", FEW_RANGES), ("new", SMALL_PIECES)))
    origin = "--from=redis://127.0.0.1:%d" % old.client
    with old.client_connection() as there, new.client_connection() as here:
        run_all(there, [("JSON.SET", "large", "$", json.dumps(LARGE)), ("BF.RESERVE", "wide", 0.01, 10**6), ("BF.MADD", "wide", *range(500))])
        cairnd("import", to(new), origin, "--scan", says="imported 2 keys", cwd=workspace.path)
        expect(all(here("DUMP", key) == there("DUMP", key) for key in ("large", "wide")), "the copies")
        here("BF.ADD", "wide", "more")
    cairnd("verify", to(new), origin, code=1, says="'wide': another number of items\ncompared 2 keys: 1 difference", cwd=workspace.path)


def scan_of_indexes(workspace):
    """`import --scan` names the indexes that the cluster lacks, and does not take a refusal to list them for none."""
    old, new = (Cluster(workspace.sub(name), 1, FEW_RANGES).start().nodes[0] for name in ("old", "new"))
    words = "import", to(new), "--scan", "--from=redis://127.0.0.1:%d" % old.client
    definitions = [("SELECT", 3), ("FT.CREATE", "pets", "SCHEMA", "city", "TAG"), ("SELECT", 0), ("FT.CREATE", "people", "SCHEMA", "city", "TAG")]
    with old.client_connection() as there, new.client_connection() as here:
        run_all(there, [*definitions, ("HSET", "ada", "city", "oslo"), ("ACL", "SETUSER", "bob", "on", ">pw", "~*", "+@all", "-ft._list")])
        cairnd(*words, code=1, says="the index 'people' of database 0, the index 'pets' of database 3", cwd=workspace.path)
        expect(here("DBSIZE") == 0, "a refused import has written")
        cairnd(*words, "--dry-run", "--skip-unsupported", says="left out: the index 'people'", cwd=workspace.path)
        run_all(here, definitions)
        cairnd(*words[:-1], words[-1].replace("//", "//bob@"), code=1, says="it answers FT._LIST", cwd=workspace.path, env={"CAIRN_SOURCE_PASSWORD": "pw"})
        cairnd(*words, says="imported 1 key", cwd=workspace.path)
        wait_for(lambda: here("FT.SEARCH", "people", "@city:{oslo}", "NOCONTENT") == [1, b"ada"], "the index")


def scan_of_rules(workspace):
    """DUMP of RedisTimeSeries has no rules, so `import --scan` takes them from TS.INFO. The search module lists its indexes in every database."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    info = b"*4\r\n+labels\r\n*1\r\n" + encode("rules", "none") + b"+rules\r\n"
    replies = {b"INFO": bulk(b"cluster_enabled:0\r\n# Keyspace\r\nmodule:name=search,ver=1\r\n"), b"SELECT 2": b"-ERR out of range\r\n",
               b"FUNCTION": bulk(payload(b"")), b"PEXPIRETIME": b":-1\r\n", b"FT._LIST": b"*1\r\n+people\r\n",
               b"SCAN": b"*2\r\n" + bulk(b"0") + encode("{a}raw", "{a}sums"), b"TS.INFO {a}sums": info + b"*0\r\n",
               b"TS.INFO {a}raw": info + b"*1\r\n*4\r\n" + bulk(b"{a}sums") + b":10\r\n+SUM\r\n:3\r\n",
               b"DUMP {a}raw": bulk(payload(series("{a}raw", [(4, 1.0), (14, 2.0)]))), b"DUMP {a}sums": bulk(payload(series("{a}sums", [(3, 1.0)])))}
    with stand_in(lambda words: replies.get(b" ".join(words), replies.get(words[0], b"+OK\r\n"))) as port, node.client_connection() as client:
        words = "import", to(node), "--scan", "--from=redis://127.0.0.1:%d" % port
        run_all(client, [("FT.CREATE", "people", "SCHEMA", "city", "TAG")])
        cairnd(*words, says="imported 4 keys", cwd=workspace.path)
        for database in 0, 1:
            run_all(client, [("SELECT", database), ("TS.MADD", "{a}raw", 15, 4, "{a}raw", 24, 8)])
            sums = [(ms, float(value)) for ms, value in client("TS.RANGE", "{a}sums", "-", "+")]
            expect(sums == [(3, 1), (13, 6)], "the rule gives %s" % sums)
        for command, refusal in (b"TS.INFO {a}raw", b"-NOPERM no\r\n"), (b"FT._LIST", b"-ERR unknown command\r\n"):
            replies[command], before = refusal, replies[command]
            cairnd(*words, code=1, says="it answers " + command.split()[0].decode(), cwd=workspace.path)
            cairnd(*words, "--dry-run", "--existing=replace", "--skip-unsupported", says="left out: the indexes or rules", cwd=workspace.path)
            replies[command] = before


def backups(workspace, largest):
    """The largest document has almost 32 MiB, six times as much as text, and rows that no transaction holds."""
    store, key, part = workspace.sub("store"), "long name " * (200 if largest else 1), json.dumps("\1" * (2**20 - 2048 if largest else 10_000))
    old, items = Place(workspace, "old", "main=" + store), list(range(8000))
    old.send([("JSON.SET", "small", "$", json.dumps(SMALL)), ("JSON.SET", key, "$", "[]"), *[("JSON.ARRAPPEND", key, "$", part)] * 32,
              ("PEXPIREAT", key, LATER), ("BF.RESERVE", "empty", 0.01, 100), ("BF.MADD", "grown", *range(500)), ("PEXPIREAT", "grown", LATER),
              ("BF.RESERVE", "wide", 0.001, 10**7), ("BF.MADD", "wide", *items), ("PEXPIREAT", "wide", LATER), ("SAVE",)])
    new = Place(workspace, "new", "main=" + store, 1 if largest else 2, {"limits.value_max": "64KiB"})
    new.run("backup verify --deep")
    new.run("backup restore")
    for name in ("small", key, "empty", "grown", "wide"):
        same = [old.call(command, name) == new.call(command, name) for command in ("DUMP", "PEXPIRETIME", "TYPE")]
        expect(all(same) and not isinstance(new.call("DUMP", name), Error), "%.20s: %s" % (name, same))
    expect(new.call("BF.MEXISTS", "wide", *items[:2000]) == [1] * 2000, "the filter has its items")


def main():
    runner = Runner(__doc__)
    for check in (payloads, import_of_a_file, what_is_left_out, commands_that_fail_or_are_left_out, emptied_documents, exports, scan_of_another_cairn,
                  scan_of_indexes, scan_of_rules):
        runner.check("modules_" + check.__name__, check)
    runner.check("modules_append_only_file", lambda workspace: import_of_commands(workspace, False))
    runner.check("modules_running_server", lambda workspace: import_of_commands(workspace, True))
    runner.check("modules_backups", lambda workspace: backups(workspace, False))
    if runner.arguments.full:
        runner.check("modules_largest_backup", lambda workspace: backups(workspace, True))
    runner.finish()


if __name__ == "__main__":
    main()
