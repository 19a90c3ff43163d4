"""Checks of run_search.py: FT.ALTER, FT.INFO, aliases, cursors, and misspelt options."""
import random
import re
import shlex
import time

from harness.cluster import expect, expect_in_time, wait_for
from harness.resp import Error
from search_cluster import named, rows_of
from search_documents import equal

# Each word in capitals is an option, or a value from a fixed list. Options whose misspelt form is data are in small letters.
SPELT_RIGHTLY = """
FT.CREATE new ON HASH PREFIX 1 a FILTER @t STOPWORDS 1 a SCORE 1 LANGUAGE english NOOFFSETS NOHL NOFIELDS NOFREQS MAXTEXTFIELDS SCOPE LOCAL SCHEMA t TAG
FT.CREATE new ON JSON SCOPE GLOBAL ASYNC SCHEMA $.t AS t TAG SEPARATOR , CASESENSITIVE INDEXEMPTY WITHSUFFIXTRIE SORTABLE UNF $.g GEO NOINDEX
FT.CREATE new SCOPE GLOBAL SCHEMA n NUMERIC UNIQUE INDEXMISSING w TEXT WEIGHT 2 NOSTEM INDEXEMPTY WITHSUFFIXTRIE NOINDEX
FT.CREATE new SCHEMA v VECTOR FLAT 10 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE INITIAL_CAP 9 BLOCK_SIZE 9 INDEXMISSING
FT.CREATE new SCHEMA v VECTOR HNSW 14 TYPE FLOAT64 DIM 2 DISTANCE_METRIC IP M 4 EF_CONSTRUCTION 9 EF_RUNTIME 9 EPSILON 0.1
FT.ALTER i SCHEMA ADD u AS added TAG SORTABLE
FT.SEARCH i * NOCONTENT WITHSORTKEYS RETURN 3 t as u LIMIT 0 1 SORTBY n DESC FILTER n 0 1 GEOFILTER g 0 0 1 KM INKEYS 1 k INFIELDS 1 w
FT.SEARCH i '@g:[0 0 1 MI]' SORTBY n ASC PARAMS 2 a b DIALECT 2 TIMEOUT 9000 BYSCAN NOSTOPWORDS LANGUAGE english VERBATIM WITHCOUNT WITHOUTCOUNT
FT.SEARCH i '*=>[KNN 1 @v $b EF_RUNTIME 9 HYBRID_POLICY BATCHES BATCH_SIZE 9 AS d]=>{$SHARD_K_RATIO: 1}' PARAMS 2 b aaaa
FT.SEARCH i '@v:[VECTOR_RANGE 1 $b]=>{$YIELD_DISTANCE_AS: d; $EPSILON: 0.1; $HYBRID_POLICY: ADHOC_BF}' PARAMS 2 b aaaa
FT.AGGREGATE i * SCORER tfidf LOAD * APPLY 1 AS x FILTER 1 SORTBY 4 @n DESC @t ASC MAX 5 LIMIT 0 1 SORTBY 3 @n MAX 5 WITHCURSOR COUNT 5 MAXIDLE 9
FT.AGGREGATE i * LOAD * GROUPBY 1 @t REDUCE COUNT 0 AS c REDUCE FIRST_VALUE 4 @n BY @n DESC REDUCE QUANTILE 2 @n 0.5 DIALECT 2
FT.EXPLAIN i * DIALECT 2
FT.EXPLAINCLI i * VERBATIM
FT.PROFILE i SEARCH LIMITED QUERY * NOCONTENT
FT.PROFILE i AGGREGATE QUERY * LIMIT 0 1
FT.CURSOR READ i 1 COUNT 5
FT.CURSOR DEL i 1
FT.DROP old KEEPDOCS
FT.DROPINDEX i DD"""


def refused(client, pattern, *command):
    reply = client(*command)
    expect(isinstance(reply, Error) and re.search(pattern, reply), "%.200s answers %.200r" % (command, reply))


def misspelt(shared):
    """Each misspelt option of each FT command is refused by its name."""
    keyspace = shared.keyspace(ranges=1)
    client, tried = keyspace.connect(), set()
    keyspace.create("i", "local", "k", "t TAG n NUMERIC g GEO w TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2")
    keyspace.create("old", "local", "k", "t TAG")
    for line in SPELT_RIGHTLY.strip().splitlines():
        name, rest = line.split(" ", 1)
        tried.add(name.lower())
        for option in re.finditer(r"\b[A-Z][A-Z_0-9]*\b", rest):
            wrong = option.group() + "Q"
            refused(client, "'%s'" % wrong, name, *shlex.split(rest[:option.start()] + wrong + rest[option.end():]))
        reply = client(*shlex.split(line))
        expect(not isinstance(reply, Error) or reply.startswith("Cursor "), "%s answers %s" % (line, reply))
        if name == "FT.CREATE":
            client.must("FT.DROPINDEX", "new")
    with_options = {name for name, arity, *_ in client("COMMAND") if name.startswith("ft.") and arity < 0}
    equal(with_options - tried, set(), "FT commands without a line here")


def alter(shared):
    """FT.ALTER adds fields while the earlier unique fields stay guarded, and concurrent changes all apply."""
    keyspace = shared.keyspace()
    client = keyspace.connect()
    keyspace.load({"u:%d" % i: {"mail": "m%d" % i, "town": "t%d" % (i % 100), "n": i} for i in range(1000)})
    keyspace.create("users", "global", "u:", "mail TAG UNIQUE")
    for field in ("town TAG", "n NUMERIC UNIQUE"):
        client.must("FT.ALTER", "users", "SCHEMA", "ADD", *field.split())
        # The backfill has hardly begun, but the earlier definition still guards its values.
        for reply in client.pipeline([["HSET", "u:twin", "mail", "m%d" % i] for i in range(0, 1000, 97)]):
            expect("unique index users" in str(reply), "a duplicate during the backfill answers %r" % reply)
        keyspace.connect().finds("users", "@town:{t7}", ["u:%d" % i for i in range(7, 1000, 100)])
    info = keyspace.settle("users")
    equal((info["num_docs"], [field[1] for field in info["attributes"]]), (1000, ["mail", "town", "n"]), "FT.INFO")
    equal(client.profile("users", "@n:[5 5]")[:2], (["u:5"], "term"), "a query by the new field")
    refused(client, "unique index users", "HSET", "u:twin", "n", 5)
    refused(client, "Duplicate field", "FT.ALTER", "users", "SCHEMA", "ADD", "n", "TAG")
    refused(client, "ASYNC", "FT.ALTER", "users", "SCHEMA", "ADD", "w", "TEXT")
    refused(client, "64", "FT.ALTER", "users", "SCHEMA", "ADD", *(word for i in range(62) for word in ("f%d" % i, "TAG")))
    refused(client, "^Unknown index name", "FT.ALTER", "none", "SCHEMA", "ADD", "n", "TAG")
    equal(keyspace.side_by_side([[["FT.ALTER", "users", "SCHEMA", "ADD", name, "GEO"]] for name in "abcd"]), [["OK"]] * 4, "four clients at once")
    equal(len(client.info("users")["attributes"]), 7, "the fields behind four changes at once")
    client.must("FT.DROPINDEX", "users")
    client.must("HSET", "u:twin", "mail", "m1")


def aliases(shared):
    """An alias follows its index on every node, refuses conflicts, and gives no access beyond the user's rules."""
    keyspace = shared.keyspace(ranges=2)
    client, user = (keyspace.connect(shared.cluster.nodes[0]) for _ in range(2))
    keyspace.load({"own:1": {"t": "x"}, "secret:1": {"t": "x"}})
    for name in ("own", "secret"):
        keyspace.create(name, "local", name + ":", "t TAG", settle=False)
    for command, index in (("FT.ALIASADD", "own"), ("FT.ALIASUPDATE", "secret"), ("FT.ALIASUPDATE", "secret")):
        client.must(command, "live", index)
        for _ in shared.cluster.nodes:
            keyspace.connect().finds("live", "@t:{x}", [index + ":1"])
    client.must("FT.ALTER", "live", "SCHEMA", "ADD", "n", "NUMERIC")
    info = client.info("live")
    equal((info["index_name"], info["aliases"], len(info["attributes"]), sorted(client("FT._LIST"))), ("secret", ["live"], 2, ["own", "secret"]), "FT.INFO")
    for pattern, *command in (("^Alias already exists", "FT.ALIASADD", "live", "own"), ("name of an index", "FT.ALIASUPDATE", "own", "secret"),
                              ("^Unknown index name", "FT.ALIASADD", "new", "live"), ("^Unknown index name", "FT.ALIASADD", "new", "none"),
                              ("^Alias does not exist", "FT.ALIASDEL", "own"), ("^Alias does not exist", "FT.ALIASDEL", "none"),
                              ("needs a name", "FT.ALIASADD", "", "own"), ("^Index already exists", "FT.CREATE", "live", "SCHEMA", "t", "TAG"),
                              ("131072", "FT.ALIASADD", "a" * 140_000, "own")):
        refused(client, pattern, *command)

    client.must("ACL", "SETUSER", "aliases", "on", ">pw", "+@all", "~own:*")
    user.must("AUTH", "aliases", "pw")
    client.must("HSET", "secret:2", "t", "x")
    _, cursor = client.must("FT.AGGREGATE", "secret", "*", "WITHCURSOR", "COUNT", 1)
    for command in ("FT.SEARCH live *", "FT.ALIASADD mine secret", "FT.ALIASUPDATE live own", "FT.ALIASDEL live", "FT.ALTER live SCHEMA ADD u TAG",
                    "FT.CURSOR READ secret %d" % cursor, "FT.CURSOR DEL live %d" % cursor):
        refused(user, "^NOPERM", *command.split())
    # This stop word fits a definition only when it is folded by Unicode.
    refused(user, "^NOPERM", "FT.CREATE", "sly", "PREFIX", 1, "secret:", "STOPWORDS", 1, "\u212a" * 6000, "SCHEMA", "t", "TAG")
    refused(user, "^Cursor not found", "FT.CURSOR", "READ", "own", cursor)
    client.must("FT.CURSOR", "DEL", "live", cursor)
    user.must("FT.ALIASADD", "mine", "own")
    user.finds("mine", "*", ["own:1"])
    user.must("FT.ALIASDEL", "mine")
    client.must("ACL", "DELUSER", "aliases")
    client.must("FT.DROPINDEX", "secret")
    for name in ("mine", "live"):
        refused(client, "^Unknown index name", "FT.SEARCH", name, "*")


def cursors(shared):
    """A cursor pages through the rows as they were at its start, and open cursors are bounded in number and idle time."""
    keyspace = shared.keyspace()
    keyspace.create("i", "local", "c:", "n NUMERIC", settle=False)
    query = ["FT.AGGREGATE", "i", "*", "APPLY", "@n % 7", "AS", "rest", "SORTBY", 4, "@rest", "DESC", "@n", "ASC", "MAX", 1000]
    for proto in (2, 3):
        keyspace.load({"c:%d" % i: {"n": i} for i in range(100)})
        client = keyspace.connect(proto=proto)
        whole = rows_of(client.must(*query))[1]
        first, cursor = client.must(*query, "WITHCURSOR", "COUNT", 30)
        client.must("DEL", *("c:%d" % i for i in range(50)))
        pages = [rows_of(first)[1]]
        for options in ([], ["COUNT", 15], []):
            rows, last = client.must("FT.CURSOR", "READ", "i", cursor, *options)
            pages.append(rows_of(rows)[1])
        equal(([len(page) for page in pages], last), ([30, 30, 15, 25], 0), "the sizes of the pages, and the last cursor")
        equal([row for page in pages for row in page], whole, "the rows of all pages")
        refused(client, "^Cursor not found", "FT.CURSOR", "READ", "i", cursor)

    def open_cursors():
        return named(client.info("i")["cursor_stats"])["index_total"]
    equal(client.must("FT.AGGREGATE", "i", "@n<0", "WITHCURSOR")[1], 0, "the cursor of no rows")
    client.must(*query, "WITHCURSOR", "COUNT", 1, "MAXIDLE", 20)
    wait_for(lambda: open_cursors() == 0, "the end of an idle cursor")
    two_rows = ["FT.AGGREGATE", "i", "@n>=98", "WITHCURSOR", "COUNT", 1]
    began = time.monotonic()
    replies = client.pipeline([two_rows] * 513)
    if not isinstance(replies[-1], Error):  # A cursor that has been idle for 5 s rightly gives way to a new one.
        expect_in_time(time.monotonic() - began, 5, "513 cursors were opened")
    opened = [reply[1] for reply in replies if not isinstance(reply, Error)]
    expect("512 open cursors" in replies[-1] and len(opened) == open_cursors() == 512, "the limit of cursors: %r" % (replies[-1],))
    equal(set(client.pipeline([["FT.CURSOR", "DEL", "i", cursor] for cursor in opened])), {"OK"}, "FT.CURSOR DEL")
    refused(client, "^Cursor does not exist", "FT.CURSOR", "DEL", "i", opened[0])
    equal(open_cursors(), 0, "open cursors")


def told_options(shared):
    """FT.INFO gives back every option. The last lines make sure that none of SPELT_RIGHTLY is left out here."""
    keyspace = shared.keyspace(ranges=1)
    client = keyspace.connect()
    vector = "TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE"
    told = ("FT.CREATE all ON HASH PREFIX 2 b a FILTER @t STOPWORDS 2 Zu ab SCORE 0.5 LANGUAGE german NOOFFSETS NOHL NOFIELDS NOFREQS MAXTEXTFIELDS "
            "SCOPE GLOBAL ASYNC SCHEMA w AS words TEXT WEIGHT 2.5 NOSTEM WITHSUFFIXTRIE SORTABLE UNF plain TEXT g GEO NOINDEX "
            "t TAG SEPARATOR ; CASESENSITIVE INDEXEMPTY INDEXMISSING WITHSUFFIXTRIE f VECTOR FLAT 10 %s INITIAL_CAP 9 BLOCK_SIZE 8" % vector,
            "FT.ALTER all SCHEMA ADD h VECTOR HNSW 14 TYPE FLOAT64 DIM 3 DISTANCE_METRIC IP M 4 EF_CONSTRUCTION 9 EF_RUNTIME 7 EPSILON 0.1",
            "FT.CREATE few ON JSON SCOPE GLOBAL SCHEMA $.n NUMERIC UNIQUE $.v VECTOR HNSW 6 " + vector, "FT.CREATE none STOPWORDS 0 SCOPE LOCAL SCHEMA t TAG")
    for command in told:
        client.must(*command.split())

    def shown(index):
        info = keyspace.connect().info(index)
        return ([" ".join(map(str, field[1::2][:3] + field[6:])) for field in info["attributes"]], info["index_definition"], info["index_options"],
                info.get("stopwords_list"), info["scope"])
    equal(shown("all"), (["w words TEXT WEIGHT 2.5 SORTABLE UNF NOSTEM WITHSUFFIXTRIE", "plain plain TEXT WEIGHT 1", "g g GEO NOINDEX",
                          "t t TAG SEPARATOR ; CASESENSITIVE WITHSUFFIXTRIE INDEXEMPTY INDEXMISSING",
                          "f f VECTOR algorithm FLAT data_type FLOAT32 dim 2 distance_metric COSINE initial_cap 9 block_size 8",
                          "h h VECTOR algorithm HNSW data_type FLOAT64 dim 3 distance_metric IP M 4 ef_construction 9 ef_runtime 7 epsilon 0.1"],
                         ["key_type", "HASH", "prefixes", ["b", "a"], "filter", "@t", "default_language", "german", "default_score", "0.5"],
                         ["NOFREQS", "NOFIELDS", "NOOFFSETS", "NOHL", "MAXTEXTFIELDS"], ["Zu", "ab"], "GLOBAL ASYNC"), "all options")
    equal(shown("few"), (["$.n $.n NUMERIC UNIQUE",
                          "$.v $.v VECTOR algorithm HNSW data_type FLOAT32 dim 2 distance_metric COSINE M 16 ef_construction 200 ef_runtime 10"],
                         ["key_type", "JSON", "prefixes", [""], "default_score", "1"], [], None, "GLOBAL"), "the defaults")
    equal(shown("none")[3:], ([], "LOCAL"), "no stop words")
    last = keyspace.connect(proto=3).info("all")["attributes"][-1]
    equal((last["M"], float(last["epsilon"]), last["flags"]), (4, 0.1, []), "a field in RESP3")
    known = {word for line in SPELT_RIGHTLY.splitlines() if line.startswith("FT.CREATE") for word in line.split() if word.isupper()}
    equal(known - set(" ".join(told).split()), set(), "options without a test")


def counts(shared):
    """num_docs has every acknowledged write, whether the index is built or not."""
    keyspace, chance, written = shared.keyspace(ranges=2), random.Random(1), 0

    def write_and_count(when):
        nonlocal written
        keyspace.load({"c:%d" % i: {"n": i, "note": "x" * 100} for i in range(written, written + 300)})
        written += 300
        info = keyspace.connect().info("i")
        equal((info["num_docs"], info["hash_indexing_failures"]), (written, 1), "the documents and failures " + when)
    keyspace.load({"c:bad": {"n": "none"}, "c:hidden": {"n": -1}, "other": {"n": 1}})
    client = keyspace.connect()
    created = client.pipeline([["FT.CREATE", "i", "PREFIX", 1, "c:", "FILTER", "@__key != 'c:hidden'", "SCHEMA", "n", "NUMERIC"], ["FT.INFO", "i"]])
    equal(named(created[1])["Index Errors"][5], "c:bad", "the key of a failure right behind FT.CREATE")
    write_and_count("after FT.CREATE")
    altered = client.pipeline([["FT.ALTER", "i", "SCHEMA", "ADD", "note", "TEXT"], ["FT.INFO", "i"]])
    equal(named(altered[1])["num_docs"], written, "the documents right behind FT.ALTER")
    for kind in ("split", "merge"):
        keyspace.reshape(chance, kind)
        write_and_count("after a " + kind)
    keyspace.settle("i")
    # So many keys of one transaction are only noted as stale at first.
    script = "for n = ARGV[1], ARGV[1] + 2999 do redis.call('HSET', 'c:' .. n, 'n', n) end"
    replies = client.pipeline([["EVAL", script, 0, written], ["FT.INFO", "i"]])
    written += 3000
    equal(named(replies[1])["num_docs"], written, "the documents behind a large transaction")
    client.must("FT.ALTER", "i", "SCHEMA", "ADD", "more", "TAG")
    for node in shared.cluster.nodes:
        node.kill()
    shared.cluster.start()
    write_and_count("after a restart")


def failed_alter(shared):
    """An FT.ALTER that meets duplicates is undone, names them, and leaves the earlier index working."""
    keyspace = shared.keyspace()
    client = keyspace.connect()
    keyspace.load({"u:%d" % i: {"mail": "m%d" % i, "n": min(i, 198)} for i in range(200)})
    for name, schema in (("users", "mail TAG UNIQUE"), ("loose", "mail TAG")):
        keyspace.create(name, "global", "u:", schema)
        for _ in range(2):
            client.must("FT.ALTER", name, "SCHEMA", "ADD", "n", "NUMERIC", "UNIQUE")
            wait_for(lambda: len(client.info(name)["attributes"]) == 1, "the change is undone")
            refused(client, "unique index users", "HSET", "u:twin", "mail", "m7")
            info = keyspace.settle(name)
            status = info["Index Errors"][7]
            expect(info["num_docs"] == 200 and all(word in status for word in ("undone", "u:198", "u:199")), "FT.INFO says %s" % status)
            equal(client.profile(name, "@mail:{m5}")[:2], (["u:5"], "term"), "a query by the earlier field")
    client.must("HSET", "u:199", "n", 199)
    client.must("FT.ALTER", "users", "SCHEMA", "ADD", "n", "NUMERIC", "UNIQUE")
    equal(keyspace.settle("users")["Index Errors"][7], "OK", "the status of a change that holds")
    refused(client, "unique index users", "HSET", "u:twin", "n", 5)
