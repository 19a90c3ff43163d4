"""Checks of run_search.py: indexes of JSON documents, filters and vectors."""
import itertools
import json
import math
import random
import struct

from harness.cluster import expect, wait_for
from harness.resp import Error
from search_answers import RESHAPES, ask_batch
from search_cluster import SCOPES, hits_of, rows_of, same_keys
from search_model import PREFIX, Aggregation, FilteredDocuments, JsonDocuments, Nearest, Search

KINDS = (Search, Search, Aggregation, Nearest, Nearest)
BATCH, BATCHES = 40, 5


def equal(got, wanted, what):
    expect(got == wanted, "%s: %.400r, not %.400r" % (what, got, wanted))


def episode(shared, seed, model, scope, fails_over):
    """The index begins with one field. FT.ALTER adds the others, and later one more, so queries meet two backfills."""
    keyspace, chance = shared.keyspace(ranges=2), random.Random(seed)
    documents, client = model(chance, 150), keyspace.connect()
    schema = (model.schema + (model.text_schema if scope != "global" else "")).split()
    weight = schema.index("weight") - (2 if model.on == "JSON" else 0)
    first, rest = schema[weight:schema.index("NUMERIC", weight) + 1], schema[:weight] + schema[schema.index("NUMERIC", weight) + 1:]
    keyspace.write([documents.change(key) for key in documents.keys[::2]])
    client.must("FT.CREATE", scope, "ON", model.on, "PREFIX", 1, PREFIX, "FILTER", model.filter, *SCOPES[scope], "SCHEMA", *first)
    keyspace.write([documents.change(key) for key in documents.keys[1::2]])
    client.must("FT.ALTER", scope, "SCHEMA", "ADD", *rest)
    with_hits = 0
    for batch in range(BATCHES):
        if scope == "async" or batch == 1:
            keyspace.settle(scope)
        with_hits += ask_batch(keyspace.connect(proto=2 + batch % 2), documents, scope, BATCH, KINDS)
        keyspace.write([documents.change(key) for key in chance.sample(documents.keys, 30)])
        keyspace.reshape(chance, RESHAPES[batch])
        if batch == 2:
            client.must("FT.ALTER", scope, "SCHEMA", "ADD", "$.note" if model.on == "JSON" else "note", "AS", "added", "TAG")
    if fails_over:
        with keyspace.without(keyspace.leader(keyspace.ranges()[0]["id"])):
            client = keyspace.connect()
            wait_for(lambda: not isinstance(client("FT.SEARCH", scope, "*"), Error), "new leaders")
            keyspace.write([documents.change(key) for key in chance.sample(documents.keys, 30)])
            keyspace.settle(scope)
            ask_batch(client, documents, scope, BATCH, KINDS)
    info = keyspace.settle(scope)
    equal((int(info["num_docs"]), int(info["hash_indexing_failures"])), documents.counts(), "the documents and failures of FT.INFO")
    same_keys(sorted(keyspace.connect().must("FT.TAGVALS", scope, "tags")), documents.tags("tags"), "FT.TAGVALS")
    shared.delete_keyspaces()
    return with_hits


def random_queries(shared, episodes, first_seed):
    """Random queries on hashes and JSON documents find what a model finds."""
    with_hits = 0
    for seed in range(first_seed, first_seed + episodes):
        model, scope = (FilteredDocuments, JsonDocuments)[seed % 2], list(SCOPES)[seed % 3]
        try:
            with_hits += episode(shared, seed, model, scope, seed % 2 == 1)
        except Exception:
            print("  seed %d: %s, %s" % (seed, model.on, scope))
            raise
    asked = episodes * BATCH * BATCHES
    expect(with_hits > asked / 3, "only %d of %d queries had hits" % (with_hits, asked))
    print("  %d random queries equal to the model, %d of them with hits; seeds from %d" % (asked, with_hits, first_seed), flush=True)


def json_rules(shared):
    """Indexes on JSON treat arrays, nulls, wrong types, paths and filters as documented."""
    keyspace = shared.keyspace()
    client = keyspace.connect()
    client.must(*"FT.CREATE j ON JSON SCHEMA $.t AS t TAG INDEXMISSING $.t AS parts TAG SEPARATOR , $..n AS n NUMERIC $.w AS w TEXT".split())
    client.must(*"FT.CREATE mails ON JSON SCOPE GLOBAL SCHEMA $.mails[*] AS mail TAG UNIQUE".split())
    documents = {"a": {"t": ["x,y", True, None], "n": [1, 9], "w": ["old stone", "bridge"]}, "b": {"t": "x", "n": 5, "in": {"n": 2.5}},
                 "c": {"t": None, "w": "stone bridge", "flag": False}, "number": {"t": 7}, "nested": {"t": [["x"]]}, "text": {"n": "5"}}
    keyspace.write([[["JSON.SET", key, "$", json.dumps(value)]] for key, value in documents.items()] + [[["HSET", "hash", "$.t", "x"]]])
    equal(keyspace.settle("j")["hash_indexing_failures"], 3, "documents with a value of the wrong type")
    keyspace.settle("mails")
    for query, keys in {"*": "abc", "@t:{x}": "b", "@t:{x\\,y}": "a", "@parts:{y}": "a", "@t:{true}": "a", "ismissing(@t)": "c", "@n>8 @n<2": "a",
                        "@n:[2 3]": "b", "stone bridge": "ac", '"stone bridge"': "c"}.items():
        client.finds("j", query, keys)

    def shown(key, *options):
        return hits_of(client.must("FT.SEARCH", "j", "*", "INKEYS", 1, key, *options))[1][0][1]
    equal(json.loads(shown("b")["$"]), documents["b"], "the whole document")
    equal(json.loads(shown("b", "DIALECT", 3)["$"]), [documents["b"]], "the whole document in DIALECT 3")
    paths = ["RETURN", 7, "t", "n", "$.in", "AS", "in", "$.absent", "no_path"]
    equal(shown("b", *paths), {"t": "x", "n": "5", "in": '{"n":2.5}'}, "RETURN")
    equal(shown("b", *paths, "DIALECT", 3), {"t": '["x"]', "n": "[5,2.5]", "in": '[{"n":2.5}]'}, "RETURN in DIALECT 3")
    equal(shown("c", "RETURN", 2, "t", "$.flag"), {"$.flag": "0"}, "null and false")
    equal(rows_of(client.must("FT.AGGREGATE", "j", "@t:{x}", "LOAD", 4, "t", "$.in.n", "AS", "m", "APPLY", "@m + @n", "AS", "sum", "DIALECT", 3))[1],
          [{"t": '["x"]', "m": "2.5", "n": "5", "sum": "7.5"}], "LOAD")

    keyspace.write([[["JSON.SET", "ranked:%d" % rank, "$", json.dumps({"rank": rank, "on": rank > 9})]] for rank in (100, 9, 10)])
    client.must(*"FT.CREATE on ON JSON PREFIX 1 ranked: FILTER @on SCHEMA $.on AS on TAG".split())
    client.finds("on", "*", ["ranked:10", "ranked:100"])
    client.must("JSON.TOGGLE", "ranked:9", "$.on")
    equal([row["rank"] for row in rows_of(client.must(*"FT.AGGREGATE on * LOAD 3 $.rank AS rank SORTBY 2 @rank ASC".split()))[1]], ["9", "10", "100"], "SORTBY")
    client.must("FT.DROPINDEX", "on", "DD")

    # The large document takes many log entries. Each way to write it must bring its terms along.
    large = json.dumps({"filler": ["f" * 100] * 30_000, "t": "large", "mails": ["ada", "bob"]})
    client.must("JSON.SET", "large", "$", large)
    for command in (["JSON.SET", "twin", "$", '{"mails":["eve","BOB"]}'], ["COPY", "large", "twin"], ["JSON.SET", "b", "$.mails", '["ada"]']):
        expect("unique index" in str(client(*command)) and not client("EXISTS", "twin"), "%s takes a unique value" % command)
    dump = client.raw("DUMP", "large")
    for commands, key in (([], "large"), ([["RENAME", "large", "moved"]], "moved"), ([["DEL", "moved"], ["RESTORE", "back", 0, dump]], "back")):
        keyspace.write([commands] if commands else [])
        client.finds("j", "@t:{large}", [key])
        client.finds("mails", "@mail:{bob}", [key])
    client.must("JSON.ARRPOP", "back", "$.mails")
    client.must("JSON.MSET", "twin", "$", '{"mails":["bob"]}', "b", "$.t", '"new"')
    client.finds("mails", "@mail:{bob}", ["twin"])
    client.finds("j", "@t:{new}", ["b"])
    client.must("PEXPIREAT", "back", 1)
    client.finds("j", "@t:{large}", [])

    client.must("FT.CREATE", "some", "ON", "JSON", "FILTER", "@n > 2", "SCHEMA", "$.n", "AS", "n", "NUMERIC")
    client.must("FT.DROPINDEX", "some", "DD")
    equal(sorted(client.must("KEYS", "*")), sorted({*documents, "hash", "twin"} - {"b"}), "the keys that DD leaves")


def vectors(shared):
    """KNN queries give the order and the distances of a direct computation, for each type and metric."""
    keyspace, chance = shared.keyspace(), random.Random(1)
    client, of_resp3, size = keyspace.connect(), keyspace.connect(proto=3), 19
    points = {"v:%d" % i: struct.unpack("<19f", struct.pack("<19f", *(chance.gauss(0, 1) for _ in range(size)))) for i in range(60)}
    (_, probe), formats = points.popitem(), {"FLOAT32": "<19f", "FLOAT64": "<19d"}

    def product(a, b):
        return math.fsum(x * y for x, y in zip(a, b))
    metrics = {"L2": lambda a: math.dist(a, probe) ** 2, "IP": lambda a: 1 - product(a, probe),
               "COSINE": lambda a: 1 - product(a, probe) / math.hypot(*a) / math.hypot(*probe)}
    keyspace.load({key: {name: struct.pack(form, *point) for name, form in formats.items()} for key, point in points.items()})
    keyspace.load({"short": {name: "abc" for name in formats}, "none": {"other": 1},
                   "nan": {name: struct.pack(form, *[math.nan] * size) for name, form in formats.items()}})
    keyspace.write([[["JSON.SET", "j" + key, "$", json.dumps({name: point for name in formats})]] for key, point in points.items()])
    for on, (name, form), (metric, distance) in itertools.product(("HASH", "JSON"), formats.items(), metrics.items()):
        index, prefix = on + name + metric, "j" if on == "JSON" else ""
        client.must("FT.CREATE", index, "ON", on, "SCHEMA", "$." + name if prefix else name, "AS", "v", "VECTOR", "FLAT", 6,
                    "TYPE", name, "DIM", size, "DISTANCE_METRIC", metric)
        wanted = sorted((distance(point), prefix + key) for key, point in points.items())
        blob = ["PARAMS", 2, "b", struct.pack(form, *probe)]
        total, hits = hits_of(client.must("FT.SEARCH", index, "*=>[KNN 99 @v $b]", "RETURN", 1, "__v_score", "LIMIT", 0, 99, *blob))
        equal((total, [key for key, _ in hits]), (len(wanted), [key for _, key in wanted]), index)
        expect(all(math.isclose(float(fields["__v_score"]), far, rel_tol=1e-9) for (_, fields), (far, _) in zip(hits, wanted)), "distances of " + index)
        scored = ["FT.SEARCH", index, "*=>[KNN 2 @v $b]", "WITHSCORES", "NOCONTENT", *blob]
        equal(client.must(*scored), [2, wanted[0][1], "0", wanted[1][1], "0"], "WITHSCORES")
        equal([(hit["id"], float(hit["score"])) for hit in of_resp3.must(*scored)["results"]], [(key, 0) for _, key in wanted[:2]], "WITHSCORES in RESP3")
        radius = (wanted[-3][0] + wanted[-2][0]) / 2
        equal(client.keys(index, "@v:[VECTOR_RANGE %r $b]" % radius, *blob), sorted(key for _, key in wanted[:-2]), "VECTOR_RANGE of " + index)
        groups = client.must("FT.AGGREGATE", index, "*=>[KNN 5 @v $b]=>{$YIELD_DISTANCE_AS: d}", "GROUPBY", 0, "REDUCE", "MAX", 1, "@d", "AS", "far", *blob)
        expect(math.isclose(float(rows_of(groups)[1][0]["far"]), wanted[4][0], rel_tol=1e-9), "the groups of KNN: %s" % groups)
    equal(keyspace.settle("HASHFLOAT32L2")["hash_indexing_failures"], 1, "blobs of another size")
    for blob, error in ((b"abc", "76 bytes"), (struct.pack("<19f", *[math.inf] * size), "finite")):
        expect(error in client("FT.SEARCH", "HASHFLOAT32L2", "*=>[KNN 1 @v $b]", "PARAMS", 2, "b", blob), "a query with the vector %r" % blob)


def long_texts(shared):
    """The record of a long text has a digest of the values, which spares writes the splitting. Every change must still show."""
    keyspace = shared.keyspace()
    client = keyspace.connect()
    client.must("FT.CREATE", "h", "FILTER", "!exists(@hidden)", "SCOPE", "GLOBAL", "ASYNC", "SCHEMA", "body", "TEXT", "t", "TAG", "INDEXMISSING")
    client.must(*"FT.CREATE j ON JSON SCHEMA $.body AS body TEXT $.t AS t TAG INDEXMISSING".split())

    def finds(index, query, keys):
        wait_for(lambda: client.keys(index, query) == list(keys), "the hits of %s in the index %s" % (query, index))  # ASYNC may lag.
        client.finds(index, query, keys)
    keyspace.settle("h")
    keyspace.settle("j")
    for repeats in (1000, 40_000):  # A hash keeps the longer text in chunks.
        for word in ("one", "two", "one"):
            body = "stone " * repeats + word
            keyspace.write([[["HSET", "h", "body", body], ["HINCRBY", "h", "views", 1]],
                            [["JSON.SET", "j", "$", json.dumps({"body": body, "views": 0})], ["JSON.NUMINCRBY", "j", "$.views", 1]]])
            for index in "hj":
                finds(index, word, [index])
        for command, query, keys in ((["HSET", "h", "t", "x"], "@t:{x}", "h"), (["HSET", "h", "hidden", 1], "one", ""), (["HDEL", "h", "hidden"], "one", "h"),
                                     (["HDEL", "h", "t"], "ismissing(@t)", "h"), (["JSON.SET", "j", "$.t", '"x"'], "@t:{x}", "j"),
                                     (["JSON.STRAPPEND", "j", "$.body", '" more"'], "more", "j")):
            client.must(*command)
            finds(command[1], query, keys)
    client.pipeline([["HSET", "h", "hidden", 1], ["HPEXPIRE", "h", 50, "FIELDS", 1, "hidden"]])
    wait_for(lambda: client.must("HEXISTS", "h", "hidden") == 0, "the expiry of the field")
    finds("h", "one", "h")
