#!/usr/bin/env python3
"""Strings on both sides of each size at which their rows change, and bitmaps of 2^32 bits, compared with Redis."""
import random

from harness.admin_api import ask
from harness.backup_place import Place
from harness.cluster import Cluster, expect
from harness.redis_server import RedisServer
from harness.resp import Client
from harness.runner import Runner
from harness.sample_data import LATER

# A patch, a changed string in its meta row, four patches, a written string in its meta row, 16 patches, a chunk, a log entry.
THRESHOLDS = [2048, 4096, 8192, 16384, 32768, 65536, 1 << 20]
KEYS = ["{a}1", "{a}2", "b", "c"]
LAST_BIT = 2**32 - 1


def flush(site):
    for node in site.nodes:
        expect(ask(node.admin, "POST", "/v1/storage/flush").status < 300, "a flush")


def compare(ours, theirs, commands):
    for command, got, wanted in zip(commands, ours.pipeline(commands), theirs.pipeline(commands)):
        expect(got == wanted, "%.200r: %.200r, but Redis has %.200r" % (command, got, wanted))


def drawn_command(chance):
    def size():
        return chance.choice(THRESHOLDS) + chance.choice([-1, 0, 1]) if chance.random() < 0.7 else chance.randrange(300)

    def bit():
        return max(0, 8 * size() - chance.randrange(9))
    key, other = chance.sample(KEYS, 2)
    value = chance.choice([chance.randbytes, chance.randbytes, bytes, lambda count: b"\xff" * count])(size())
    return chance.choice([
        ("SET", key, value), ("SET", key, value, "GET", "KEEPTTL"), ("MSET", key, value, other, value[1:]), ("GETDEL", key), ("GET", key),
        ("APPEND", key, value), ("APPEND", key, value[:2]), ("SETRANGE", key, size(), value), ("SETRANGE", key, size(), value[:2]),
        ("SETBIT", key, bit(), chance.randrange(2)), ("BITFIELD", key, "INCRBY", "i33", bit(), -7, "GET", "u17", bit()), ("GETBIT", key, bit()),
        ("GETRANGE", key, *sorted([size(), size()])), ("BITCOUNT", key), ("BITCOUNT", key, *sorted([bit(), bit()]), "BIT"),
        ("BITPOS", key, chance.randrange(2), size()), ("BITOP", chance.choice(["AND", "OR", "XOR"]), chance.choice(KEYS), key, other),
        ("PEXPIREAT", key, LATER), ("GETEX", key, "PERSIST"), ("PEXPIRETIME", key), ("COPY", key, other, "REPLACE"), ("RENAME", key, other),
        ("EVAL", "redis.call('SETBIT', KEYS[1], ARGV[1], 1) return redis.call('BITCOUNT', KEYS[1])", 1, key, bit())])


def thresholds(workspace, rounds):
    """Random commands on strings near the sizes where their stored form changes get the replies of Redis."""
    cold = {"storage.block_cache_bytes": "256KiB", "storage.hot_row_bytes": 0}
    site, chance = Place(workspace, "site", "main=" + workspace.sub("store"), settings=cold), random.Random(1)
    with RedisServer(workspace.sub("redis")) as redis, Client(redis.port) as theirs, site.asked.client_connection(60) as ours:
        for at in range(rounds):
            commands = [drawn_command(chance) for _ in range(chance.randrange(1, 8))]
            compare(ours, theirs, [("MULTI",), *commands, ("EXEC",)] if at % 3 == 0 else commands)
            if at % 10 == 0:
                flush(site)
            compare(ours, theirs, [("MGET", *KEYS)])


def move_to_new_leader(site, span):
    holders = {replica["node"] for replica in span["replicas"]}
    newcomer = min({1, 2, 3, 4} - holders)
    site.run("range move %d --from %d --to %d" % (span["id"], min(holders), newcomer))
    site.run("range transfer %d --to %d" % (span["id"], newcomer))


def sparse_bitmaps(workspace):
    """Huge sparse bitmaps answer as in Redis, also after their ranges have moved and after a restore."""
    store, chance = "main=" + workspace.sub("store"), random.Random(2)
    old, new = Place(workspace, "old", store, 4), Place(workspace, "new", store)
    bits = [2**28 - 1, 2**28, *(chance.randrange(2**28 + 2**20) for _ in range(200))]
    writes = [("SET", "b", chance.randbytes(1_500_000)), *(("SETBIT", "b", bit, 1) for bit in bits), ("PEXPIREAT", "b", LATER),
              ("COPY", "b", "c"), ("BITFIELD", "c", "SET", "i64", 2**28 + 2**21 - 9, -2), ("SETRANGE", "c", 2**25 + 5, "within"),
              ("BITOP", "XOR", "{a}1", "b", "c"), ("RENAME", "{a}1", "{a}2"), ("BITOP", "AND", "{a}1", "{a}2", "c"),
              ("SETBIT", "zeros", 2**28, 0), ("SETBIT", "last", LAST_BIT, 1), ("SETBIT", "last", LAST_BIT + 1, 1)]
    reads = [(name, key, *rest) for key in (*KEYS, "zeros", "last") for name, *rest in (
        ("STRLEN",), ("PEXPIRETIME",), ("BITCOUNT",), ("BITPOS", 1, 1_500_000), ("BITPOS", 0, -1), ("GETRANGE", -300_000, -1),
        ("GETRANGE", 0, 2_000_000), ("GETBIT", LAST_BIT), ("BITFIELD_RO", *(word for bit in bits for word in ("GET", "u3", bit))))]
    with RedisServer(workspace.sub("redis")) as redis, Client(redis.port) as theirs:
        with old.asked.client_connection(60) as ours:
            compare(ours, theirs, writes + reads)
            for span in old.ranges():
                move_to_new_leader(old, span)
            compare(ours, theirs, reads)
        old.run("backup create")
        new.run("backup restore")
        with new.asked.client_connection(60) as ours:
            compare(ours, theirs, reads)
            expect(ours("MEMORY", "USAGE", "last") < 10_000, "the restored bitmap is not sparse")


def scattered_bits(workspace):
    """Days of a site whose user ids are spread over 400 million bits. Their keys lie in different ranges."""
    cluster, chance = Cluster(workspace.path, 3).start(), random.Random(3)
    users = chance.sample(range(400_000_000), 70_000)

    def bits(key, some, value=1):
        return "BITFIELD", key, *(word for user in some for word in ("SET", "u1", user, value))
    with RedisServer(workspace.sub("redis")) as redis, Client(redis.port, 60) as theirs, Client(cluster.ports()[0], 60) as ours:
        compare(ours, theirs, [bits("monday", users[:50_000]), bits("tuesday", users[45_000:]), bits("emptied", users[:20_000]),
                               bits("emptied", users[:20_000], 0)])
        for operation, other in ("AND", "tuesday"), ("XOR", "emptied"), ("OR", "tuesday"):
            compare(ours, theirs, [("BITOP", operation, "result", "monday", other), ("BITCOUNT", "result")])
        compare(ours, theirs, [("COPY", "result", "copy"), ("RENAME", "copy", "{a}renamed"), ("GET", "{a}renamed")])
        expect(ours("MEMORY", "USAGE", "emptied") < 1000, "the cleared bits take space")
        dumps = ours("DUMP", "result"), theirs("DUMP", "result")
        expect([theirs("RESTORE", "restored", 0, dumps[0]), ours("RESTORE", "restored", 0, dumps[1])] == [b"OK"] * 2, "RESTORE of the other's DUMP")
        compare(ours, theirs, [("GET", "restored"), ("SETBIT", "{a}renamed", 600_000_000, 1), ("BITOP", "NOT", "{a}inverse", "{a}renamed"),
                               ("BITCOUNT", "{a}inverse"), ("BITPOS", "{a}inverse", 0), ("GETRANGE", "{a}inverse", -100_000, -1)])


def main():
    runner = Runner(__doc__)
    runner.check("strings_thresholds", lambda workspace: thresholds(workspace, 3000 if runner.arguments.full else 120))
    runner.check("strings_sparse_bitmaps", sparse_bitmaps)
    runner.check("strings_scattered_bits", scattered_bits)
    runner.finish()


if __name__ == "__main__":
    main()
