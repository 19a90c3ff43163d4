"""Checks of run_search.py: no answer is partial while ranges change and nodes die."""
import concurrent.futures
import itertools
import random

from harness.cluster import expect, wait_for
from harness.operations import get
from harness.resp import Error
from search_answers import RESHAPES
from search_cluster import ALL, OUTAGE, SCOPES, Crowd, hits_of, rows_of, same_keys
from search_writes import SCHEMA, compare


def fixed(shared, rounds):
    """Documents that never change are found exactly once, beside others whose values go back and forth."""
    keyspace, chance = shared.keyspace(), random.Random(1)
    keys = {scope: sorted("%s:fixed%d" % (scope, i) for i in range(120)) for scope in SCOPES}
    for scope in SCOPES:
        keyspace.load({key: {"t": "both", "n": 1} for key in keys[scope]})
        keyspace.create(scope, scope, scope + ":", SCHEMA, settle=False)
    keyspace.settle("async")

    def reader(scope):
        queries = itertools.cycle(["@t:{both}", "@n:[1 2]", "-@t:{other}", None])

        def read(client):
            if query := next(queries):
                found = client.keys(scope, query)
                expect(len(set(found)) == len(found), "%s %s finds a key twice" % (scope, query))
                same_keys([key for key in found if ":fixed" in key], keys[scope], "%s %s" % (scope, query))
            else:
                rows = rows_of(client.must("FT.AGGREGATE", scope, "@n:[1 1]", "GROUPBY", 0, "REDUCE", "COUNT", 0, "AS", "all"))[1]
                expect(rows == [{"all": str(len(keys[scope]))}], "%s counts %s" % (scope, rows))
        return read

    def writer(scope):
        own = random.Random(scope)

        def write(client):
            key = "%s:changing%d" % (scope, own.randrange(40))
            client.must(*(["DEL", key] if own.random() < 0.2 else ["HSET", key, "t", own.choice(["both", "other"]), "n", own.choice([2, 3])]))
        return write

    with Crowd(keyspace, [step(scope) for scope in SCOPES for step in (reader, writer)]) as crowd:
        for _ in range(rounds):
            for kind in RESHAPES:
                keyspace.reshape(chance, kind)
                crowd.advance()
            with crowd.without(keyspace.leader(chance.choice(keyspace.ranges())["id"])):
                crowd.advance(4)
    for scope in SCOPES:
        compare(keyspace, scope, scope + ":", ["other"], [2, 3])
    print("  %d queries beside %d writes" % (sum(crowd.done[::2]), sum(crowd.done[1::2])), flush=True)


def no_majority(shared):
    """Each range has one copy, so that a dead node takes some of them and leaves the others."""
    keyspace = shared.keyspace(ranges=8, replication_factor=1)
    keys = ["m:%d" % i for i in range(100)]
    keyspace.load({key: {"t": "all", "n": 1} for key in keys})
    for scope in SCOPES:
        keyspace.create(scope, scope, "m:", SCHEMA, settle=False)
    for scope in SCOPES:
        keyspace.settle(scope)
    victim = keyspace.leader(keyspace.ranges()[0]["id"])
    node = next(node for node in shared.cluster.nodes if node is not victim)
    questions = [argv for scope in SCOPES for argv in (["FT.SEARCH", scope, "@t:{all}"], ["FT.SEARCH", scope, "*", "LIMIT", 0, 0],
                                                       ["FT.AGGREGATE", scope, "*", "GROUPBY", 0, "REDUCE", "COUNT", 0], ["FT.TAGVALS", scope, "t"])]
    clients = [keyspace.connect(node) for _ in questions]
    patience = clients[0].must("CONFIG", "GET", "cluster.wait_for_leader")[1]
    clients[0].must("CONFIG", "SET", "cluster.wait_for_leader", "200ms")
    with keyspace.without(victim):
        for client, argv in zip(clients, questions):
            client.send(*argv)
        for client, argv in zip(clients, questions):
            reply = client.read()
            expect(isinstance(reply, Error) and reply.startswith(OUTAGE), "without a range, %s answers %.200r" % (argv, reply))
        clients[0].must("CONFIG", "SET", "cluster.wait_for_leader", patience)
    for scope in SCOPES:
        clients[0].finds(scope, "@t:{all}", keys)


def churn(shared, turns, kills):
    """One name is made and dropped, each time for another field or scope."""
    keyspace = shared.keyspace()
    keyspace.load({"c:%d" % i: {"a": "xy"[i % 2], "b": "xyz"[i % 3]} for i in range(90)})
    answers = {field: sorted("c:%d" % i for i in range(0, 90, step)) for field, step in (("a", 2), ("b", 3))}
    schemas, values = itertools.cycle(itertools.product(("local", "global"), answers)), itertools.cycle("yz")

    def search(client):
        reply = client.unless_outage("FT.SEARCH", "churn", "@v:{x}", "NOCONTENT", *ALL)
        if reply != "Unknown index name; churn: no such index":
            expect(hits_of(reply, False)[1] in answers.values(), "an answer of neither schema: %.300r" % reply)

    def look(client):
        reply = client.unless_outage("FT.INFO", "churn")
        expect(not isinstance(reply, Error) or reply == "Unknown index name", "FT.INFO answers %s" % (reply,))

    def make_and_drop():
        scope, field = next(schemas)
        keyspace.create("churn", scope, "c:", field + " AS v TAG", settle=False)
        with keyspace.connect() as client:
            client.finds("churn", "@v:{x}", answers[field])
            client.must("FT.DROPINDEX", "churn")
        with keyspace.connect() as client:
            expect("no such index" in client("FT.SEARCH", "churn", "*"), "another node still knows the dropped index")

    with Crowd(keyspace, [search, look, lambda client: client.must("HSET", "c:1", "a", next(values))]) as crowd:
        for _ in range(turns):
            make_and_drop()
        for kill in range(kills):
            with crowd.without(keyspace.leader(0 if kill % 2 == 0 else keyspace.ranges()[0]["id"])):
                crowd.advance()
                keyspace.leader(0)
                for _ in range(4):
                    make_and_drop()
    wait_for(lambda: not keyspace.jobs(True), "no job of a dropped index")
    client = keyspace.connect()
    client.must("HSET", "outside", "a", "x")
    keyspace.create("churn", "global", "c:", "a TAG", settle=False)
    client.must("FT.DROPINDEX", "churn", "DD")
    expect(client.must("KEYS", "*") == ["outside"] and client.must("DBSIZE") == 1, "DD deletes the documents, and nothing else")


def backfill(shared, count):
    """With more documents each time, until the kill comes before the end of both backfills."""
    keyspace, scopes, loaded = shared.keyspace(), ("global", "local"), 0
    victim = keyspace.leader(keyspace.ranges()[0]["id"])
    client = keyspace.connect(next(node for node in shared.cluster.nodes if node is not victim))

    def listed():
        return {index["name"]: index for index in get(shared.cluster, "/v1/indexes")["indexes"] if index["keyspace"] == keyspace.name}

    while True:
        keyspace.load({"b:%d" % i: {"t": "t%d" % (i % 20), "n": i % 19} for i in range(loaded, count)})
        with concurrent.futures.ThreadPoolExecutor() as pool:  # Each FT.CREATE waits a moment for its build.
            list(pool.map(lambda scope: keyspace.create(scope, scope, "b:", SCHEMA, settle=False), scopes))
        if len(keyspace.jobs(True)) >= len(scopes) and all(index["state"] == "building" for index in listed().values()):
            break
        expect(count < 100_000, "the backfills of %d documents are not among the jobs" % count)
        for scope in scopes:
            client.must("FT.DROPINDEX", scope)
        loaded, count = count, 2 * count
    with keyspace.without(victim):
        wait_for(lambda: all(one["leader"] for one in keyspace.ranges()), "new leaders")
        keyspace.write([[["HSET", "b:%d" % i, "t", "changed"] if i % 100 else ["DEL", "b:%d" % i]] for i in range(0, count, 20)])
        for scope in scopes:
            client.finds(scope, "@t:{t0|t1}", ["b:%d" % i for i in range(1, count, 20)])
        for scope in scopes:
            keyspace.settle(scope)
    for scope in scopes:
        compare(keyspace, scope, "b:", ["t0"])
    expect(not any(one["by_scan"] for one in client.profile("local", "@t:{t1}")[2]), "a built index reads the documents")
    wait_for(lambda: not keyspace.jobs(True) and all(index["state"] == "ready" for index in listed().values()), "the end of the jobs")
    shown = listed()["global"]
    wanted = {"number": keyspace.number, "scope": "global", "prefixes": ["b:"], "percent": 100}
    expect({name: shown[name] for name in wanted} == wanted and [field["alias"] for field in shown["fields"]] == ["t", "n"], "GET /v1/indexes: %s" % shown)
