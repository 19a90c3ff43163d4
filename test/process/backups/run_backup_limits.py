#!/usr/bin/env python3
"""Every type at each limit, and one below, through backup and restore, and through export and import.

The limits of the configuration are set low. With --full they have their defaults, and the command limit also its highest value."""
import random
from pathlib import Path

from exported_files import source, with_footer
from harness.backup_place import Place
from harness.cluster import expect
from harness.resp import Error, encode
from harness.runner import Runner
from harness.sample_data import LATER, pairs, to

MIB = 1 << 20
ARGUMENTS_MAX = 1 << 20


def filled(chance, words, places, total):
    """The command with random bytes at these places, so that it takes `total` bytes on the wire."""
    words = list(words)
    for place in places:
        words[place] = chance.randbytes(total // len(places) - 1000)
    for left, place in zip(range(len(places), 0, -1), places):
        words[place] += chance.randbytes((total - len(encode(*words))) // left)
    expect(len(encode(*words)) == total, "the size of a command")
    return words


def value_cases(chance, size):
    """Each is a list of commands that make the key of its first command."""
    item, key = chance.randbytes(size), "%d:" % size
    yield [("SET", key + "string", item, "PXAT", LATER)]
    yield [("SET", item, "a long key")]
    yield [("HSET", key + "value", "a", 1, "f", item, "z", 2), ("HPEXPIREAT", key + "value", LATER, "FIELDS", 1, "f")]
    yield [("HSET", key + "field", item, "v")]
    yield [("RPUSH", key + "list", "a", item, "z")]
    yield [("SADD", key + "set", item, "m")]
    yield [("ZADD", key + "zset", "-inf", item, 1.5, "m")]
    yield [("XADD", key + "stream", "1-1", "f", item), ("XADD", key + "stream", "2-1", "f", 1)]
    yield [("XADD", key + "group", "1-1", "f", 1), ("XGROUP", "CREATE", key + "group", item[:size // 2], 0),
           ("XREADGROUP", "GROUP", item[:size // 2], item[:size // 4], "STREAMS", key + "group", ">")]


def command_cases(chance, size):
    yield [filled(chance, ("HSET", "%d:pair" % size, None, None), (2, 3), size)]
    yield [filled(chance, ("XADD", "%d:entry" % size, "1-1", "a", None, "b", None, "c", None), (4, 6, 8), size),
           ("XGROUP", "CREATE", "%d:entry" % size, "g", 0)]


def pending_case(entries, groups):
    """Its pending entries take more than one argument may. Some of those entries are deleted."""
    commands = [("XADD", "pending", "%d-1" % i, "n", i) for i in range(1, entries + 1)]
    for group in range(groups):
        commands += [("XGROUP", "CREATE", "pending", group, 0), ("XGROUP", "CREATECONSUMER", "pending", group, "idle")]
        commands += [("XREADGROUP", "GROUP", group, "c%d" % (at % 3), "COUNT", 1000, "STREAMS", "pending", ">") for at in range(entries // 1000)]
    return commands + [("XDEL", "pending", "5-1", "%d-1" % entries), ("XTRIM", "pending", "MINID", 3)]


def series_cases(less):
    labels = [word for i in range(256 - less) for word in ("l%03d" % i, "v" * 252)]
    yield [("TS.CREATE", "labels%d" % less, "LABELS", *labels), ("TS.ADD", "labels%d" % less, 1, 1.5)]
    name = "{rules%d}" % less
    yield [("TS.CREATE", name), *(command for i in range(64 - less) for command in (
        ("TS.CREATE", "%s%d" % (name, i)), ("TS.CREATERULE", name, "%s%d" % (name, i), "AGGREGATION", "sum", i + 1))),
        ("TS.ADD", name, 1, 1), ("TS.ADD", name, 99, 2)]


def dumps(site, database):
    """DUMP has all of a key but its expiry and the rules of a series."""
    with site.asked.client_connection(120) as client:
        client("SELECT", database)
        found = {}
        for key in client("KEYS", "*"):
            rules = pairs(client("TS.INFO", key))[b"rules"] if client("TYPE", key) == b"TSDB-TYPE" else None
            found[key] = client("DUMP", key), client("PEXPIRETIME", key), rules
            expect(not isinstance(found[key][0], Error), "DUMP: %s" % found[key][0][:200])
        return found


def expect_same(saved, site, database, way):
    found = dumps(site, database)
    differing = [key[:30] for key in {*saved, *found} if saved.get(key) != found.get(key)]
    expect(saved and not differing, "%s: %s differ" % (way, differing))


def both_ways(workspace, limits, cases, imports=True, nodes=1):
    """Values at the size limits are restored into a cluster with the lowest limits, and imported into one with equal limits."""
    store = workspace.sub("store")
    old = Place(workspace, "old", "main=" + store, settings=limits)
    for commands in cases:
        old.send(commands)
    saved = dumps(old, 0)
    old.run("backup create")
    old.run("backup verify --deep", says="%d keys" % len(saved))
    if imports:
        file = Path(workspace.path, "dump.rdb")
        old.run("export %s --for redis-7.4 %s" % (source(old.asked), file))
        old.send([("FLUSHALL",)])
        old.run("import %s %s" % (to(old.asked), file))
        expect_same(saved, old, 0, "export and import")
    old.kill()
    new = Place(workspace, "new", "main=" + store, nodes, {"limits.value_max": "64KiB", "limits.command_bytes": "64KiB"})
    new.run("backup restore")
    new.kill()
    for node in new.nodes:
        node.flags += ["--limits.value_max=32MiB", "--limits.command_bytes=40MiB"]
    new.start()
    expect_same(saved, new, 0, "backup and restore")


def convergent_keys(workspace):
    """A key may hold 4 MiB. The loop finds the longest value that is taken."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"))
    site.run("keyspace create carts --consensus quorum --ranges 1")
    database, item = site.number("carts"), random.Random(1).randbytes(4 * MIB)
    for head in ("SET", "string"), ("SADD", "set"), ("HSET", "hash", "f"):
        low, high = 4 * MIB - 256, 4 * MIB + 1
        while high - low > 1:
            middle = (low + high) // 2
            taken = not isinstance(site.call(head[0], "%s%d" % (head[1], middle), *head[2:], item[:middle], database=database), Error)
            site.call("DEL", "%s%d" % (head[1], middle), database=database)
            low, high = (middle, high) if taken else (low, middle)
        site.send([("SELECT", database), *((head[0], "%s:%d" % (head[1], size), *head[2:], item[:size]) for size in (low, low - 1))])
    site.run("backup create")
    site.run("backup restore --keyspace carts --as copy")
    expect_same(dumps(site, database), site, site.number("copy"), "backup and restore")


def long_stream_elsewhere(workspace):
    """The first pages of a long stream have none of its bytes, so a later page must name its database."""
    site, file = Place(workspace, "site", "main=" + workspace.sub("store")), Path(workspace.path, "dump.rdb")
    site.send([("SELECT", 3), *(("XADD", "x", "%d-1" % (i + 1), "f", "v" * 3000) for i in range(500))])
    saved = dumps(site, 3)
    site.run("backup create")
    site.run("export %s --for redis-7.0 %s" % (source(site.asked), file))
    for way in "backup restore", "import %s %s" % (to(site.asked), file):
        site.send([("FLUSHALL",)])
        site.run(way)
        expect_same(saved, site, 3, way)


def end_of_a_stream(workspace):
    """The payload that brings the groups of a large stream may come twice, and a wrong one changes nothing."""
    site = Place(workspace, "site", "")
    site.send([*pending_case(1000, 1)[:-2], ("COPY", "pending", "emptied"), ("XTRIM", "emptied", "MAXLEN", 0), ("COPY", "pending", "target"),
               ("XGROUP", "DESTROY", "target", 0), ("SET", "text", 1), ("XADD", "later", "5000-1", "f", 1)])
    end, with_entries, text = (with_footer(b"\xc9" + site.call("DUMP", key)[:-10]) for key in ("emptied", "pending", "text"))
    for _ in range(2):
        site.send([("RESTORE", "target", 0, end, "REPLACE")])
        expect(site.call("DUMP", "target") == site.call("DUMP", "pending"), "the stream differs")
    before = dumps(site, 0)
    for key, payload, says in (("text", end, "WRONGTYPE"), ("later", end, "does not fit"), ("target", with_entries, "only ids and groups"),
                               ("target", text, "only ids and groups"), ("target", with_footer(end[:200]), "Bad data format")):
        expect(says in str(site.call("RESTORE", key, 0, payload, "REPLACE")), "no error with " + says)
    expect_same(before, site, 0, "refused payloads")


def main():
    runner, chance = Runner(__doc__), random.Random(1)
    full = runner.arguments.full
    value_max, command_bytes = (32 * MIB, 40 * MIB) if full else (1200 << 10, 1600 << 10)
    limits = {"limits.value_max": value_max, "limits.command_bytes": command_bytes}
    both = (0, 1)
    checks = {
        "values_at": lambda w: both_ways(w, limits, value_cases(chance, value_max)),
        "values_below": lambda w: both_ways(w, limits, value_cases(chance, value_max - 1)),
        "commands": lambda w: both_ways(w, limits, (case for less in both for case in command_cases(chance, command_bytes - less)), nodes=2),
        "pending": lambda w: both_ways(w, {} if full else {"limits.value_max": "64KiB"}, [pending_case(*((17000, 50) if full else (3000, 10)))]),
        "stream_end": end_of_a_stream,
        "stream_elsewhere": long_stream_elsewhere,
        "series": lambda w: both_ways(w, {}, (case for less in both for case in series_cases(less)), imports=False),
    }
    if full:
        widest = [[("XADD", "wide%d" % less, "1-1", *["f", "v"] * ((ARGUMENTS_MAX - 3) // 2 - less))] for less in both]
        checks |= {
            "convergent": convergent_keys,
            "arguments": lambda w: both_ways(w, {}, widest, nodes=2),
            "largest": lambda w: both_ways(w, {"limits.command_bytes": 64 * MIB}, (case for less in both for case in command_cases(chance, 64 * MIB - less)),
                                           nodes=2),
        }
    for name, check in checks.items():
        runner.check("limits_" + name, check)
    runner.finish()


if __name__ == "__main__":
    main()
