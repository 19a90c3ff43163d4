"""Checks of run_search.py: global indexes, and their unique fields."""
import collections
import itertools
import random

from harness.cluster import expect, wait_for
from harness.operations import get
from harness.resp import Error
from search_cluster import Crowd, hits_of

SCHEMA = "mail TAG UNIQUE seat NUMERIC UNIQUE kind TAG"


def taken(reply, field="mail"):
    return isinstance(reply, Error) and "unique index users: the value of %s belongs to another key" % field in reply


def race(shared, kills):
    """A client that gets a value holds it for one query, and gives it back. In the last part it keeps it."""
    keyspace, values = shared.keyspace(), ["v%d" % i for i in range(10)]
    keyspace.create("users", "global", "u:", SCHEMA)
    holders, wins, keeping = {}, [], False

    def racer(number):
        chance, attempts, unsure = random.Random(number), itertools.count(), []

        def step(client):
            while unsure:
                client.must("DEL", unsure[-1])
                unsure.pop()
            key, value = "u:%d:%d" % (number, next(attempts)), chance.choice(values)
            unsure.append(key)
            reply = client.unless_outage("HSET", key, "mail", value)
            if taken(reply):
                unsure.pop()
                return
            expect(reply == 1, "HSET answers %s" % reply)
            holder = holders.setdefault(value, key)
            expect(holder == key, "%s and %s both hold %s" % (holder, key, value))
            wins.append(key)
            if keeping:
                unsure.pop()
                return
            try:
                same = client.keys("users", "@mail:{%s}" % value)
                expect(same == [key], "%s holds %s, and the index finds %s" % (key, value, same))
            finally:
                del holders[value]
        return step

    client = keyspace.connect()
    of_terms = next(one["range"] for one in client.profile("users", "@mail:{v0}")[2] if one["role"] == "term")
    with Crowd(keyspace, [racer(number) for number in range(50)]) as crowd:
        for kill in range(kills):
            crowd.advance()
            with crowd.without(keyspace.leader(keyspace.ranges()[kill // 2 % 4]["id"] if kill % 2 else of_terms)):
                mark = len(wins)
                wait_for(lambda: crowd.problems or len(wins) > mark + 20, "values change hands without the dead node", 60)
        keeping = True
        crowd.advance(3)
        wait_for(lambda: crowd.problems or len(holders) == len(values), "an owner for each value", 60)
    owners, client = collections.defaultdict(list), keyspace.connect()
    for key, fields in keyspace.stored("u:").items():
        owners[fields["mail"]].append(key)
    expect(owners == {value: [holders[value]] for value in values}, "the hashes hold %s, and the clients %s" % (dict(owners), holders))
    for value in values:
        client.finds("users", "@mail:{%s}" % value, owners[value])
    print("  50 clients, 10 values, %d kills: %d attempts, %d won, one owner each" % (kills, sum(crowd.done), len(wins)), flush=True)


def rules(shared):
    """No command or transaction can give a unique value a second owner, and a released value is free again."""
    keyspace = shared.keyspace()
    keyspace.create("users", "global", "u:", SCHEMA)
    client = keyspace.connect()

    def owner(value, *keys):
        client.finds("users", "@mail:{%s}" % value, keys)

    def refused(*commands, field="mail"):
        before = keyspace.stored("")
        reply = client.pipeline(commands)[-1]
        expect(taken(reply, field), "%s answers %r" % (commands, reply))
        expect(keyspace.stored("") == before, "%s is refused, and has an effect" % (commands,))

    for a, b, c in (("u:a", "u:b", "u:c"), ("u:{1}a", "u:{1}b", "u:{1}c")):
        client.must("HSET", a, "mail", "ann", "seat", 1)
        client.must("HSET", b, "mail", "bob", "seat", 2)
        client.must("HSET", a, "mail", "ann", "kind", "again")
        client.must("HSET", "outside", "mail", "ann")
        refused(["HSET", c, "mail", "ANN", "kind", "new"])
        refused(["HSET", b, "mail", "free,ann"])
        refused(["HSET", c, "mail", "free", "seat", "1.0"], field="seat")
        refused(["HSET", c, "mail", "ann", "seat", "no number"])
        for key, kind in ((c, ",".join(map(str, range(10001)))), (c + "k" * 1024, "short")):
            reply = client("HSET", key, "mail", "ann", "kind", kind)
            expect("too large for the global index" in str(reply) and not client("EXISTS", key), "a large duplicate gets %r" % reply)
        refused(["HINCRBY", a, "seat", 1], field="seat")
        client.must("HDEL", a, "seat")
        refused(["COPY", a, c])
        refused(["RENAME", "outside", c])
        refused(["RESTORE", c, 0, client.raw("DUMP", a)])
        refused(["MULTI"], ["HSET", a, "kind", "lost"], ["HSET", c, "mail", "bob"], ["EXEC"])
        refused(["MULTI"], ["HSET", a, "mail", "free"], ["HSET", b, "mail", "free"], ["EXEC"])
        refused(["EVAL", "redis.call('HSET', KEYS[1], 'kind', 'lost') return redis.call('HSET', KEYS[2], 'mail', 'bob')", 2, a, c])
        owner("free")
        swapped = client.pipeline([["MULTI"], ["HSET", a, "mail", "bob"], ["HSET", b, "mail", "ann"], ["EXEC"]])[-1]
        expect(swapped == [0, 0], "the swap answers %r" % swapped)
        owner("ann", b)
        owner("bob", a)
        client.must("RENAME", a, c)
        owner("bob", c)
        client.must("RENAME", c, b)
        owner("bob", b)
        owner("ann")
        for release, gone in ((["DEL", b], None), (["HDEL", b, "mail"], None), (["SET", b, "no hash"], None),
                              (["PEXPIRE", b, 30], ["EXISTS", b]), (["HPEXPIRE", b, 30, "FIELDS", 1, "mail"], ["HEXISTS", b, "mail"])):
            client.must("DEL", a, b)
            client.must("HSET", b, "mail", "bob", "kind", "old")
            client.must(*release)
            if gone:  # without a read of the old owner, which would delete it
                wait_for(lambda: not taken(client("HSET", a, "mail", "bob")), "the value is free after %s" % release[0], 5)
                expect(client(*gone) == 0, "the value was taken before its owner had expired")
            client.must("HSET", a, "mail", "bob")
            owner("bob", a)
        client.must("EXPIRE", a, 9000)
        refused(["HSET", c, "mail", "bob"])
        client.must("DEL", a, b, c)


def duplicates(shared, count):
    """Duplicates fail the build of a unique index with both keys named, but values that move between keys do not."""
    keyspace = shared.keyspace()
    client = keyspace.connect()
    keyspace.load({"u:%d" % i: {"mail": "m%d" % i} for i in range(count)} | {"u:first": {"mail": "twice"}, "u:second": {"mail": "twice"}})
    keyspace.create("users", "global", "u:", SCHEMA, settle=False)

    def names_both(reply):
        return "u:first" in str(reply) and "u:second" in str(reply)
    wait_for(lambda: names_both(client("FT.INFO", "users")), "FT.INFO names both keys", 60)
    for argv in (["FT.SEARCH", "users", "@mail:{m1}"], ["FT.AGGREGATE", "users", "*"]):
        reply = client(*argv)
        expect(isinstance(reply, Error) and names_both(reply), "%s of a broken index answers %.200r" % (argv[0], reply))
    wait_for(lambda: any(index["keyspace"] == keyspace.name and index["state"] == "failed" and names_both(index["failure"])
                         for index in get(shared.cluster, "/v1/indexes")["indexes"]), "GET /v1/indexes tells the failure")
    client.must("FT.DROPINDEX", "users")
    client.must("DEL", "u:second")

    # Values go from key to key during the backfill, and are never twice there.
    owners = {i: "u:%d" % i for i in range(count)}

    def giver(number):
        chance, names = random.Random(number), itertools.count()

        def give(own):
            i, key = chance.randrange(number, count, 4), "u:%d:%d" % (number, next(names))
            own.must("DEL", owners[i])
            own.must("HSET", key, "mail", "m%d" % i)
            owners[i] = key
        return give
    with Crowd(keyspace, [giver(number) for number in range(4)]) as crowd:
        crowd.advance()
        keyspace.create("users", "global", "u:", SCHEMA)
    sample = random.Random(1).sample(sorted(owners), min(count, 200))
    for i, (found, claim) in zip(sample, keyspace.side_by_side([[["FT.SEARCH", "users", "@mail:{m%d}" % i, "NOCONTENT"],
                                                                 ["HSET", "u:late%d" % i, "mail", "m%d" % i]] for i in sample])):
        expect(hits_of(found, False) == (1, [owners[i]]) and taken(claim), "m%d belongs to %s: %r, %r" % (i, owners[i], found, claim))


def order(shared):
    """A write that changes a term is a transaction, and one that does not is none. A pipeline keeps its order through both."""
    keyspace = shared.keyspace(ranges=1)
    keyspace.create("users", "global", "u:", SCHEMA)
    leader = keyspace.leader(keyspace.ranges()[0]["id"])
    for node in [leader] + [node for node in shared.cluster.nodes if node is not leader][:2]:
        key, steps = "u:%d" % node.number, []
        for i in range(25):
            value = "n%dv%d" % (node.number, i)
            steps += [(["HSET", key, "mail", value], int(i == 0)), (["HGET", key, "mail"], value), (["HINCRBY", key, "plain", 1], 2 * i + 1),
                      (["HSET", key, "kind", value], int(i == 0)), (["HINCRBY", key, "plain", 1], 2 * i + 2), (["HGET", key, "kind"], value)]
            if i % 5 == 0:  # the value that this key has just given up, and then a query that must see all of it
                steps += [(["HSET", key + "b", "mail", "n%dv%d" % (node.number, i - 1)], int(i == 0)),
                          (["FT.SEARCH", "users", "@mail:{%s}" % value, "NOCONTENT"], [1, key])]
        replies = keyspace.connect(node).pipeline([argv for argv, _ in steps])
        for at, ((argv, wanted), reply) in enumerate(zip(steps, replies)):
            expect(reply == wanted, "command %d through the %s, %s, answers %r, not %r" % (at, "leader" if node is leader else "others", argv, reply, wanted))
