"""Checks of run_search.py: the answers to queries are right."""
import itertools
import random
import shlex

from harness.cluster import Failure, expect, wait_for
from harness.resp import Error
from search_cluster import ALL, SCOPES, hits_of, named, rows_of, same_keys
from search_model import PLAIN_SCHEMA, PREFIX, TEXT_SCHEMA, Aggregation, Documents, Search

RESHAPES = ("split", "split", "merge", "move", "merge", "transfer")
BATCH = 60


def ask_batch(client, documents, scope, count, kinds=(Aggregation, Search, Search, Search)):
    """Returns how many of the queries had hits."""
    chance = documents.chance
    questions = [chance.choice(kinds)(documents, scope != "global") for _ in range(count)]
    commands = [[question.command, scope, *question.words, *(["BYSCAN"] if chance.random() < 0.05 else [])] for question in questions]
    for question, command, reply in zip(questions, commands, client.pipeline(commands)):
        if isinstance(reply, Error) or not question.agrees(reply):
            by_scan = client(*command[:3], "BYSCAN", *(word for word in command[3:] if word != "BYSCAN"))
            raise Failure("%s\n  cairn  %.900r\n  BYSCAN %.300r\n  SQLite %.900r\n  of     %s" % (
                shlex.join(map(str, command)), reply, by_scan, question.wanted, question.sql))
    return sum(question.wanted[0] > 0 for question in questions)


def episode(shared, seed, scope, size, batches, reshapes):
    """The first queries meet the backfill, and those after a split the rows that are built again."""
    keyspace, chance = shared.keyspace(ranges=2), random.Random(seed)
    documents = Documents(chance, size)
    keyspace.write([documents.change(key) for key in documents.keys[::2]] + [[["HSET", "outside:1", "color", "red", "qty", 1]]])
    keyspace.create(scope, scope, PREFIX, PLAIN_SCHEMA + (TEXT_SCHEMA if scope != "global" else ""), settle=False)
    keyspace.write([documents.change(key) for key in documents.keys[1::2]])
    clients, with_hits, kinds = [keyspace.connect(proto=2 + i % 2) for i in range(4)], 0, itertools.cycle(RESHAPES)
    for batch in range(batches):
        if scope == "async" or batch == 1:
            keyspace.settle(scope)
        with_hits += ask_batch(clients[batch % len(clients)], documents, scope, BATCH)
        keyspace.write([documents.change(key) for key in chance.sample(documents.keys, 10)])
        for _ in range((batch + 1) * reshapes // batches - batch * reshapes // batches):
            keyspace.reshape(chance, next(kinds))
    info = keyspace.settle(scope)
    counts = int(info["num_docs"]), int(info["hash_indexing_failures"])
    expect(counts == documents.counts(), "FT.INFO counts %s documents and failures, not %s" % (counts, documents.counts()))
    for client, field in zip(clients, ("color", "tags", "code")):
        same_keys(sorted(client.must("FT.TAGVALS", scope, field)), documents.tags(field), "FT.TAGVALS " + field)
    shared.delete_keyspaces()
    return with_hits


def sqlite(shared, wanted, first_seed):
    """Random queries find what SQLite finds, in each scope of an index."""
    asked = with_hits = 0
    for number in itertools.count():
        if asked >= wanted:
            break
        scope = list(SCOPES)[number % 3]
        # Few documents make a query cheap. Many make it go on over several pages, and give a term more than one range reads by itself.
        size, batches = (200, 6) if wanted < 5000 else (6000, 4) if number % 8 == 7 else (100, 40)
        try:
            with_hits += episode(shared, first_seed + number, scope, size, batches, 6)
        except Exception:
            print("  seed %d: %s, %d documents" % (first_seed + number, scope, size))
            raise
        asked += batches * BATCH
    expect(with_hits > asked / 2, "only %d of %d queries had hits" % (with_hits, asked))
    print("  %d random queries equal to SQLite, %d of them with hits; seeds from %d" % (asked, with_hits, first_seed), flush=True)


def pages(shared, count, layouts):
    """The pages of a sorted query hold each key once in any number of ranges, and a timeout gives an error, not a partial result."""
    documents = {"p:%d" % i: {"n": i * 7 % 3, "t": "all"} for i in range(count)}
    size = count // 6 + 1
    for ranges in layouts:
        keyspace = shared.keyspace(ranges=ranges)
        keyspace.create("pages", "local", "p:", "n NUMERIC SORTABLE t TAG")
        keyspace.load(documents)
        client = keyspace.connect()
        for query, options, sign in (("@t:{all}", ["SORTBY", "n"], 1), ("@n:[0 2]", ["SORTBY", "n", "DESC"], -1), ("*", [], 0)):
            found = [hits_of(client.must("FT.SEARCH", "pages", query, "NOCONTENT", *options, "LIMIT", at, size), False) for at in range(0, count, size)]
            expect({total for total, _ in found} == {count}, "%s: the totals of the pages are %s" % (query, [total for total, _ in found]))
            same_keys([key for _, keys in found for key in keys], sorted(documents, key=lambda key: (sign * documents[key]["n"], key)),
                      "the pages of %s in %d ranges" % (query, ranges))
        for command, read in ((["FT.SEARCH", "pages", "*", *ALL], hits_of), (["FT.AGGREGATE", "pages", "*", "LOAD", "*", *ALL], rows_of)):
            def timed_out():
                reply = client(*command, "TIMEOUT", 1)
                if isinstance(reply, Error):
                    expect("time" in reply.lower(), "TIMEOUT 1 answers %s" % reply)
                    return True
                total, found = read(reply)
                expect(total == len(found) == count, "TIMEOUT 1 gives %d of %d, without an error" % (len(found), total))
            wait_for(timed_out, "an error from %s with TIMEOUT 1" % command[0], 5)
        shared.delete_keyspaces()


def ways(shared):
    """Which ranges a query asks, and how many documents it reads."""
    keyspace = shared.keyspace(ranges=8)
    ids = {one["id"] for one in keyspace.ranges()}
    for scope in SCOPES:
        keyspace.load({"%s:%d" % (scope, i): {"id": "i%d" % i, "n": i, "kind": "common"} for i in range(300)})
        keyspace.create(scope, scope, scope + ":", "id TAG n NUMERIC kind TAG", settle=False)
    for scope, proto in zip(SCOPES, (2, 3, 2)):
        info, client = keyspace.settle(scope), keyspace.connect(proto=proto)
        expect(scope in info["scope"].lower() and float(info["percent_indexed"]) == 1, "FT.INFO of %s: %s" % (scope, info))
        for query in ("@id:{i7}", "@n:[7 7]", "@kind:{common} @id:{i7}"):
            keys, way, asked = client.profile(scope, query)
            reads = [one for one in asked if one["role"] == "documents"]
            what = "%s %s: %s, %s, %s" % (scope, query, keys, way, asked)
            expect(keys == [scope + ":7"] and {one["range"] for one in reads} <= ids, what)
            if scope == "local":
                expect(way == "all ranges" and len(asked) == len(reads) == len(ids) and not any(one["by_scan"] for one in asked), what)
            else:
                expect(way == "term" and len(reads) == 1 and len(asked) >= 2, what)
            expect(" @" in query or sum(one["documents"] for one in reads) == 1, what)
        for query, options, hits in (("@kind:{common}", [], 300), ("-@id:{i7}", [], 299), ("@id:{i7}", ["BYSCAN"], 1)):
            keys, way, asked = client.profile(scope, query, *options)
            reads = [one for one in asked if one["role"] == "documents"]
            what = "%s %s %s: %d hits, %s, %s" % (scope, query, options, len(keys), way, asked)
            expect(len(keys) == hits and way == "all ranges" and {one["range"] for one in reads} == ids, what)
            expect(not options or (all(one["by_scan"] for one in reads) and sum(one["documents"] for one in reads) == 300), what)
    found, profile = keyspace.connect().must("FT.PROFILE", "local", "AGGREGATE", "LIMITED", "QUERY", "*", "GROUPBY", 0, "REDUCE", "COUNT", 0, "AS", "all")
    expect(rows_of(found) == (1, [{"all": "300"}]) and named(profile)["time_us"] > 0, "the profile of an aggregation: %s, %s" % (found, profile))


def series(shared, rounds):
    """The first query makes the index of labels."""
    keyspace, chance, labels = shared.keyspace(), random.Random(1), {}
    keys = ["s:%d" % i for i in range(300)]
    filters = {"room=hall": lambda has: has.get("room") == "hall", "room=Hall": lambda has: has.get("room") == "Hall",
               "room=(hall,attic) floor!=1": lambda has: has.get("room") in ("hall", "attic") and has.get("floor") != "1",
               "floor=2 room=": lambda has: has.get("floor") == "2" and "room" not in has,
               "floor=0 room!=": lambda has: has.get("floor") == "0" and "room" in has, "room=none": lambda has: False}

    def change(key):
        drawn = {"floor": str(chance.randrange(3)), **chance.choice([{}, *({"room": room} for room in ("hall", "Hall", "attic"))])}
        words, kind, other = [word for pair in drawn.items() for word in pair], chance.random(), chance.choice(keys)
        if key not in labels:
            labels[key] = drawn
            return [["DEL", key], ["TS.ADD", key, 1, 1, "LABELS", *words]]
        if kind < 0.4:
            labels[key] = drawn
            return [["TS.ALTER", key, "LABELS", *words]]
        if kind < 0.6:
            labels[other] = labels.pop(key)
            return [["RENAME", key, other]]
        if kind < 0.7 and other != key:
            labels[other] = labels[key]
            return [["COPY", key, other, "REPLACE"]]
        del labels[key]
        return [chance.choice([["DEL", key], ["SET", key, "no series"], ["PEXPIREAT", key, 1]])]

    def compare():
        with keyspace.connect() as client:
            for words, passes in filters.items():
                wanted = sorted(key for key, has in labels.items() if passes(has))
                same_keys(client.must("TS.QUERYINDEX", *words.split()), wanted, "TS.QUERYINDEX " + words)
                for command in (["TS.MGET"], ["TS.MRANGE", "-", "+"]):
                    found = client.must(*command, "WITHLABELS", "FILTER", *words.split())
                    expect([(key, dict(has)) for key, has, _ in found] == [(key, labels[key]) for key in wanted], "%s %s: %.300r" % (command[0], words, found))

    keyspace.write([change(key) for key in keys])
    for kind in itertools.islice(itertools.cycle(RESHAPES[1:]), rounds):
        compare()
        keyspace.write([[argv for key in chance.sample(keys, 40) for argv in change(key)]])
        compare()
        wait_for(lambda: not keyspace.jobs(True), "the end of the backfill")
        keyspace.reshape(chance, kind)
    compare()
    client = keyspace.connect()
    expect(client.must("FT._LIST") == [], "FT._LIST shows the index of labels")
    client.must("FLUSHDB")
    labels.clear()
    keyspace.write([change(key) for key in keys[:30]])
    compare()
