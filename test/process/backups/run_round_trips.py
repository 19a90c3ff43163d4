#!/usr/bin/env python3
"""Whatever Cairn can hold comes back from an export and from a backup, and takes no more space than before.

Each round draws values of all types from a seed, on both sides of each size at which their stored or transferred form changes."""
import hashlib
import json
import random
from functools import partial
from pathlib import Path

from exported_files import loaded, source
from harness import sized_values as sized
from harness.backup_place import Place
from harness.cluster import expect, metrics, wait_for
from harness.operations import compact_all
from harness.resp import Error
from harness.runner import Runner
from harness.sample_data import LATER, to

MIB = 1 << 20
FIELD_EXPIRY_MAX = (1 << 46) - 1
GROWTH_MAX = 1.1


# Like those of sized_values, these functions return commands without their key. The first one creates the value.
def scattered_bits(chance, length, bits):
    offsets = [chance.randrange(8 * length) for _ in range(bits)]
    return [("SETBIT", 8 * length - 1, chance.randrange(2) if bits else 0),
            *(("BITFIELD", *(word for offset in offsets[at:at + 1000] for word in ("SET", "u1", offset, 1))) for at in range(0, bits, 1000))]


def dense_islands(chance, length, island):
    return [("SET", chance.randbytes(island)), ("SETBIT", 8 * length - 1, 1),
            *(("SETRANGE", chance.randrange(length - island), filling) for filling in (b"\xff" * island, chance.randbytes(island)))]


def padded_string(chance, length):
    return [("SET", chance.randbytes(100).center(length, b"\0"))]


def uploaded_bitmap(chance, length, bits):
    bitmap = bytearray(length)
    for _ in range(bits):
        bitmap[chance.randrange(length)] |= 1 << chance.randrange(8)
    return [("SET", bytes(bitmap))]


def expiring_hash(chance, count, size):
    times = LATER, LATER + chance.randrange(10**9), FIELD_EXPIRY_MAX
    return [*sized.hash_value(chance, count, size)[:1], *(("HPEXPIREAT", chance.choice(times), "FIELDS", 1, i) for i in range(0, count, 2))]


def stream(chance, count, size):
    entries = [("XADD", "%d-1" % (i + 1), "f%d" % (i % 2), sized.text(chance, size)) for i in range(count)]
    return [*entries, ("XGROUP", "CREATE", None, "g", 0), ("XREADGROUP", "GROUP", "g", "c", "COUNT", count // 2 + 1, "STREAMS", None, ">"),
            ("XDEL", "%d-1" % chance.randint(1, count))]


def document(chance, count, size):
    return [("JSON.SET", "$", json.dumps({"f%d" % i: [i, sized.text(chance, size)] for i in range(count)})), ("JSON.ARRAPPEND", "$.f0", 1.5)]


def series(chance, count):
    return [("TS.CREATE", "LABELS", "room", "a"), *(("TS.ADD", 1000 * i, chance.randrange(1000) / 10) for i in range(count))]


def series_with_options(chance, count):
    """Random values do not compress, so 200,000 of them fill more than a page of an export."""
    options = ("RETENTION", chance.choice((0, 9 * count)), "ENCODING", chance.choice(("COMPRESSED", "UNCOMPRESSED")),
               "DUPLICATE_POLICY", chance.choice(("BLOCK", "LAST", "SUM")))
    samples = [word for i in range(count) for word in (None, 10 * i + chance.randrange(10), chance.random())]
    return [("TS.CREATE", *options), *(("TS.MADD", *samples[at:at + 3000]) for at in range(0, len(samples), 3000))]


def bloom_filter(chance, capacity, count):
    return [("BF.RESERVE", 0.01, capacity), ("BF.MADD", *(sized.text(chance, 12) for _ in range(count)))]


def commands_for(key, commands):
    """The key takes the place of None, or follows the command's name."""
    return [tuple(key if word is None else word for word in words) if None in words else (words[0], key, *words[1:]) for words in commands]


def random_values(chance, is_full):
    """Yields each key's function and its sizes. A value above 1 MiB is transferred in pieces, and each item counts 64 bytes more."""
    def around(*limits):
        return [limit + chance.choice((-1, 0, 1)) for limit in limits]
    around_a_piece = [(1, *around(MIB)), (chance.randint(250, 270), 4000), (chance.randint(7000, 15_000), 12)]
    bitmap_lengths = [*around(4 << 10, 16 << 10, MIB), chance.randrange(MIB, 8 * MIB), 32 * MIB + 1, *([32 * MIB, 512 * MIB] if is_full else [])]
    sizes = {sized.string: zip(sized.STRING_BYTES), sized.bitmap: zip(sized.STRING_BYTES), sized.hyperloglog: zip((10, 1500, 5000)),
             sized.hash_value: [*sized.HASH_SIZES, *around_a_piece], sized.list_value: [*sized.LIST_SIZES, *around_a_piece[1:]],
             sized.set_value: [*sized.SET_SIZES, *around_a_piece], sized.sorted_set: [*sized.SORTED_SET_SIZES, *around_a_piece],
             expiring_hash: [(3, 8), (200, 8), *around_a_piece[:2]], stream: [(1, 8), (300, 20), (2, 16_378), *around_a_piece[:2]],
             document: [(1, 8), (40, 100), *around_a_piece], padded_string: zip(around(4 << 10, 16 << 10, MIB, 3 * MIB)),
             scattered_bits: [(length, chance.choice((0, 1, 50, 20_000 if is_full else 2000))) for length in bitmap_lengths],
             dense_islands: [(100_000, 3000), (8 * MIB, MIB), (40 * MIB, 2 * MIB)], series: zip((1, 3000)),
             series_with_options: zip((0, *around(1024, 65_536), 200_000)), bloom_filter: [(100, 1), (100, 500), (10**6, 3000), (10**7, 10_000)]}
    return ((kind, size) for kind in sizes for size in sizes[kind])


def contents(site):
    with site.asked.client_connection(120) as client:
        def digest(key):
            dump = client("DUMP", key)
            expect(not isinstance(dump, Error), "DUMP of %s: %s" % (key, dump[:200]))
            return hashlib.sha1(dump).digest(), client("PEXPIRETIME", key)
        return {key: digest(key) for key in client("KEYS", "*")}


def expect_contents(site, wanted, way):
    found = contents(site)
    differing = sorted(key for key in {*wanted, *found} if wanted.get(key) != found.get(key))
    expect(not differing, "%s: %s differ" % (way, differing))


def round_trip(seed, is_full, workspace):
    """Random values of all kinds and sizes are equal after an export and import, and after a backup and restore."""
    chance, file = random.Random(seed), Path(workspace.sub("files"), "dump.rdb")
    site = Place(workspace, "site", "main=" + workspace.sub("store"))
    for kind, size in random_values(chance, is_full):
        commands = kind(chance, *size)
        if kind.__module__ == sized.__name__:
            commands = commands[:chance.randint(1, len(commands))]
        site.send(commands_for("%s %s" % (kind.__name__, size), commands + chance.choice(([], [("PEXPIREAT", LATER)]))))
    saved = contents(site)
    site.run("backup create")
    verify = "verify %s %s" % (to(site.asked), file)
    site.run("export %s --for redis-8.8 %s" % (source(site.asked), file), 1, "--for cairn")
    for_redis = {key: value for key, value in saved.items() if not key.startswith((b"series", b"bloom_filter"))}
    for target, exported in ("cairn", saved), ("redis-8.8", for_redis):
        site.send([("DEL", key) for key in saved.keys() - exported.keys()])
        site.run("export %s --for %s %s" % (source(site.asked), target, file), says="exported %d keys" % len(exported))
        site.run(verify, says="compared %d keys: all equal" % len(exported))
        site.send([("FLUSHALL",)])
        site.run("import %s %s" % (to(site.asked), file))
        expect_contents(site, exported, "export for %s and import" % target)
    bitmaps = [key for key in saved if key.startswith((b"scattered_bits", b"dense_islands", b"padded_string"))]
    for key in bitmaps:
        site.send([("BITFIELD", key, "INCRBY", "u1", chance.randrange(8 * site.call("STRLEN", key)), 1)])
    site.run(verify, 1, "%d differences" % len(bitmaps))
    site.send([("FLUSHALL",)])
    site.run("backup restore")
    expect_contents(site, saved, "backup and restore")


def series_and_filters_move(workspace):
    """Each range has one replica, so other nodes encode some pages, and must know the retention of the keyspace."""
    old, new = Place(workspace, "old", "", 2, {"cluster.replication_factor": 1}), Place(workspace, "new", "")
    file, now = Path(workspace.sub("files"), "dump.rdb"), int(old.call("TIME")[0]) * 1000
    old.run("keyspace create recent --ranges 4 --number 1 --retention 30d")
    old.send([("TS.CREATE", "{t}raw", "LABELS", "room", "a"), ("TS.CREATE", "{t}sum"), ("TS.CREATERULE", "{t}raw", "{t}sum", "AGGREGATION", "sum", 10),
              *(("TS.ADD", "{t}raw", ms, ms) for ms in range(1, 26)), ("BF.ADD", "seen", "a"),
              ("SELECT", 1), *(("TS.ADD", i, now - age, 1) for i in range(20) for age in (10**9, 0))])
    old.run("keyspace set recent --retention 1d --yes")
    old.run("export %s --for cairn %s" % (source(old.asked), file), says="exported 23 keys")
    new.run("import %s %s" % (to(new.asked), file))
    for site in old, new:
        site.run("verify %s %s" % (to(site.asked), file), says="all equal")
        site.send([("TS.ADD", "{t}raw", 31, 1), ("DEL", "seen"), ("BF.ADD", "seen", "b")])
        expect(site.call("TS.GET", "{t}sum") == [20, b"135"] and site.call("TS.QUERYINDEX", "room=a") == [b"{t}raw"], "the rule or the label")
        site.run("verify %s %s" % (to(site.asked), file), 1, "3 differences")
    whole, chance = file.read_bytes()[:-8], random.Random(1)
    for _ in range(40):  # A checksum of 0 is not checked, so the damage reaches the readers of the values.
        at = chance.randrange(len(whole))
        file.write_bytes(whole[:at] + chance.randbytes(1) + whole[at + 1:] + bytes(8))
        said = new.run("import %s %s --dry-run --existing replace" % (to(new.asked), file), None)
        expect("would import" in said or "Nothing was written" in said, "damage at byte %d: %s" % (at, said))


def convergent_keys_move(workspace):
    """The keys of eventually consistent keyspaces are exported and imported, and `verify` counts later changes."""
    chance, file = random.Random(1), Path(workspace.sub("files"), "dump.rdb")
    old, new = Place(workspace, "old", ""), Place(workspace, "new", "")
    for number, options in enumerate(("quorum --siblings --prefix cart:", "sites"), 1):
        old.run("keyspace create k%d --number %d --ranges 2 --consensus %s" % (number, number, options))
        commands = [("SELECT", number), ("INCRBY", "cart:count", 5), ("SET", "padded", b"bits".center(2 * MIB, b"\0"))]
        for count in 1, 200, 20_000:
            items = [sized.text(chance, 12) for _ in range(2 * count)]
            for name, words in ("SET", ["".join(items)]), ("SADD", items), ("HSET", items):
                commands += commands_for("%s %d" % (name, count), [(name, *words), *chance.choice(([], [("PEXPIREAT", LATER)]))])
        old.send(commands)
    old.run("export %s --for redis-7.0 %s" % (source(old.asked), file))
    new.run("import %s %s" % (to(new.asked), file))
    for site in old, new:
        site.run("verify %s %s" % (to(site.asked), file), says="compared 22 keys: all equal")
    old.send([("SELECT", 1), ("CAIRN.RESOLVE", "SET 1", "", "sibling"), ("SADD", "SADD 200", "more"), ("DEL", "HSET 1"), ("SET", "extra", 1)])
    old.run("verify %s %s" % (to(old.asked), file), 1, "4 differences")


def string_above_a_lowered_limit(workspace):
    """An import of a string above `limits.value_max` names the key and the setting, and writes nothing."""
    old, new = Place(workspace, "old", ""), Place(workspace, "new", "", settings={"limits.value_max": "64KiB"})
    file = Path(workspace.sub("files"), "dump.rdb")
    old.send([("SET", "long", random.Random(1).randbytes(100_000))])
    old.run("export %s --for cairn %s" % (source(old.asked), file))
    said = new.run("import %s %s" % (to(new.asked), file), 1, "Nothing was written")
    expect("'long'" in said and "limits.value_max" in said, said)


def counted_size(site, database=0):
    """A size is measured in the background, so this waits until it stays the same."""
    seen = []

    def is_settled():
        seen.append(int(site.call("INFO", "memory", database=database).split(b"used_memory_dataset:")[1].split()[0]))
        return len(seen) > 1 and seen[-1] == seen[-2] > 0
    wait_for(is_settled, "the size of database %d" % database, pause=0.25)
    return seen[-1]


# The name of each stored form, with its function, its sizes and the number of its keys.
STORED_FORMS = {
    "inline-string": (sized.string, (100,), 300), "string-apart": (sized.string, (20_000,), 20), "chunks": (sized.string, (MIB + 1,), 1),
    "padded-string": (padded_string, (200_000,), 20), "short-bitmap": (scattered_bits, (10_000, 1), 100),
    "bitmap": (scattered_bits, (1_000_000, 3), 40), "crowded-bitmap": (scattered_bits, (500_000, 1000), 2),
    "bitmap-in-pieces": (scattered_bits, (8 * MIB, 1000), 1), "packed-bitmap": (scattered_bits, (40 * MIB, 10_000), 1),
    "uploaded-bitmap": (uploaded_bitmap, (500_000, 500), 4), "long-uploaded-bitmap": (uploaded_bitmap, (3 * MIB, 3000), 1),
    "bitmap-with-base": (dense_islands, (8 * MIB, 500_000), 1), "sparse-hll": (sized.hyperloglog, (100,), 100),
    "dense-hll": (sized.hyperloglog, (5000,), 5), "expiring-hash": (expiring_hash, (200, 30), 10), "series": (series, (3000,), 3),
    "empty-bloom": (bloom_filter, (10**6, 100), 5), "full-bloom": (bloom_filter, (1000, 3000), 5),
    **{"%s-%s" % (form, name): (kind, size, keys)
       for name, kind in (("hash", sized.hash_value), ("list", sized.list_value), ("set", sized.set_value), ("zset", sized.sorted_set),
                          ("stream", stream), ("json", document))
       for form, size, keys in (("small", (5, 20), 100), ("medium", (600, 30), 5), ("large", (9000, 100), 1))},
}


def sizes_by_form(site):
    compact_all(site.asked)
    keyspaces = {row["id"]: row["keyspace"] for row in site.get("ranges")}
    space = {keyspaces[tablet["range"]]: sum(level["bytes"] for level in tablet["levels"]) for tablet in site.get("storage/levels")}
    return {form: (space[form], counted_size(site, site.number(form))) for form in STORED_FORMS}


def restored_sizes(workspace):
    """No stored form of a value takes much more space after a restore than before."""
    chance, store = random.Random(1), workspace.sub("store")
    old, new = (Place(workspace, name, "main=" + store) for name in ("old", "new"))
    for form, (kind, size, keys) in STORED_FORMS.items():
        old.run("keyspace create %s --ranges 1" % form)
        old.send([("SELECT", old.number(form)), ("CONFIG", "SET", "maxmemory", "1gb"),
                  *(command for i in range(keys) for command in commands_for("key:%d" % i, kind(chance, *size)))])
    old.run("backup create")
    new.run("backup restore")
    before, after = sizes_by_form(old), sizes_by_form(new)
    ratios = {form: [round(now / then, 2) for then, now in zip(before[form], after[form])] for form in STORED_FORMS}
    print("  space and counted size, after a restore divided by before: %s" % ratios)
    grown = {form: (before[form], after[form]) for form in STORED_FORMS if max(ratios[form]) > GROWTH_MAX}
    expect(not grown, "these forms have grown: %s" % grown)


def copies_stay_sparse(workspace):
    """A sparse bitmap stays sparse through COPY, BITOP, RESTORE, an export and every kind of import."""
    chance, file = random.Random(1), Path(workspace.sub("files"), "dump.rdb")
    site = Place(workspace, "site", "")
    values = {"%d" % length: scattered_bits(chance, length, 3) for length in (12_000, 1_000_000, 8 * MIB, 40 * MIB)}
    values["short patches"] = [("SETBIT", 8 * 2048 * patch, 1) for patch in range(100)]
    for key, commands in values.items():
        site.send(commands_for(key, commands))
    sizes = {key: site.call("MEMORY", "USAGE", key) for key in values}

    def expect_sparse(key, copy, way):
        size = site.call("MEMORY", "USAGE", copy)
        expect(size <= GROWTH_MAX * sizes[key], "%s turns the %d bytes of '%s' into %d" % (way, sizes[key], key, size))
    for key in values:
        for way in ("COPY", key, "c"), ("BITOP", "OR", "c", key), ("RESTORE", "c", 0, site.call("DUMP", key)):
            site.send([way, ("RENAME", "c", "d")])
            expect_sparse(key, "d", way[0])
            expect(site.call("DUMP", "d") == site.call("DUMP", key), "%s changes '%s'" % (way[0], key))
    site.send([("DEL", "d")])
    saved = contents(site)
    site.run("export %s --for redis-7.0 %s" % (source(site.asked), file))
    expect(file.stat().st_size < MIB, "the export has %d bytes" % file.stat().st_size)
    with loaded(file) as redis:
        for compresses in "yes", "no":
            expect(redis.pipeline([("CONFIG", "SET", "rdbcompression", compresses), ("SAVE",)]) == [b"OK"] * 2, "SAVE")
            for way in str(file), "--from redis://127.0.0.1:%d --scan" % redis.port, "--from redis://127.0.0.1:%d --switch --pause 0" % redis.port:
                site.send([("FLUSHALL",)])
                redis("CONFIG", "SET", "repl-diskless-sync-delay", 0)
                site.run("import %s %s" % (to(site.asked), way + (" --spool %s/spool" % workspace.path if "--from" in way else "")))
                expect_contents(site, saved, way)
                for key in values:
                    expect_sparse(key, key, way)


def restore_into_a_cache(workspace):
    """A restore into a keyspace with a size limit keeps all keys that fit, and warns if the backup is larger."""
    site, chance = Place(workspace, "site", "main=" + workspace.sub("store"), 2), random.Random(1)
    restore = "backup restore %s --keyspace default --replace --yes"
    site.send([("CONFIG", "SET", "maxmemory", "2mb", "maxmemory-policy", "allkeys-lru"),
               *(("SETBIT", "bits:%d" % i, 8_000_000 + i, 1) for i in range(20)), *(("SET", i, chance.randbytes(1000)) for i in range(1000))])
    site.run("backup create")
    backup, = site.ids()
    expect("maxmemory" not in site.run(restore % backup) and site.call("DBSIZE") == 1020, "a cache that fits has lost keys")
    for policy, says in ("noeviction", "refuses writes"), ("allkeys-lru", "evicts restored keys"):
        site.send([("CONFIG", "SET", "maxmemory", "500kb", "maxmemory-policy", policy)])
        site.run(restore % backup, says="and a maxmemory of 500.00K, so it " + says)


def sparse_convergent_string(workspace):
    """A string of mostly zeros in a quorum keyspace is equal after a restore."""
    site, value = Place(workspace, "site", "main=" + workspace.sub("store")), b"bits".center(2 * MIB, b"\0")
    site.run("keyspace create carts --consensus quorum --ranges 1")
    site.send([("SELECT", site.number("carts")), ("SET", "key", value)])
    site.run("backup create")
    site.run("backup restore --keyspace carts --as copy")
    expect(site.call("GET", "key", database=site.number("copy")) == value, "the restored string differs")


def large_transactions_flush_nothing(workspace):
    """Each write of a restore is a transaction, and a large one runs in the background. It must still see its keys' latest rows."""
    site = Place(workspace, "site", "", settings={"cluster.ranges": 1})
    site.send([("SADD", "set", *range(5000))])
    payload, flushes = site.call("DUMP", "set"), metrics(site.asked.admin)["cairn_lsm_flushes_total"]
    with site.asked.client_connection(60) as client:
        for i in range(20):
            transaction = [("MULTI",), ("RESTORE", "set:%d" % i, 0, payload), ("INCR", "count"), ("CAIRN.ONCE", "token-%d" % i, "EXEC")]
            expect([client.pipeline(transaction)[-1] for _ in range(2)] == [[b"OK", i + 1]] * 2, "transaction %d" % i)
    flushes = metrics(site.asked.admin)["cairn_lsm_flushes_total"] - flushes
    expect(flushes <= 3, "20 transactions have caused %d flushes" % flushes)


def main():
    runner = Runner(__doc__)
    for seed in range(1, 1 + runner.rounds(1, 5)):
        runner.check("round_trip_%d" % seed, partial(round_trip, seed, runner.arguments.full))
    for check in (restored_sizes, copies_stay_sparse, restore_into_a_cache, sparse_convergent_string, large_transactions_flush_nothing,
                  series_and_filters_move, convergent_keys_move, string_above_a_lowered_limit):
        runner.check(check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
