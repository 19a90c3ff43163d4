#!/usr/bin/env python3
"""Random keys, with sizes around every length at which RDB changes its encoding, are exported to real servers and read there.

Each server needs its variable: REDIS_7_2, REDIS_7_4, REDIS_8_6, REDIS_8, VALKEY_8, VALKEY_9_0 and VALKEY_9. --full takes new seeds."""
import random
import time
from functools import partial
from pathlib import Path

from exported_files import loaded, source
from harness.cluster import Cluster, expect
from harness.command_line import cairnd
from harness.runner import Runner
from harness.sample_data import FEW_RANGES, LATER, LIBRARY, content, run_all

# The lengths of RDB grow at 64 and 16,384. The head of a listpack item grows at 64 and 4,096, and the length behind the item at
# values of 126, 16,378 and 2,097,146 bytes. Servers keep a list's elements apart from 8 KiB on. An export has pages of 1 MiB.
SHORT_SIZES, LONG_SIZES = (1, 64, 126, 255, 4096, 8192, 16378, 16384, 65536), (1 << 20, 2097146)
DISPUTED_SIZES = 16378, 2097146
# Servers change their encodings at 128 and 512 elements. The counts in a listpack grow at 128.
COUNTS = 2, 62, 64, 128, 512
NUMBERS = [sign * 2**bits + step for sign in (1, -1) for bits in (0, 7, 12, 15, 23, 31, 32, 63, 64) for step in (-1, 0, 1)]
SCORES = "inf", "-inf", 0, 5e-324, 1.7976931348623157e308, 0.1, 2**53 + 2, -2**63
# Each server, the target that is meant for it, and the target that it shares with other versions.
SERVERS = (("REDIS_7_2", "redis-7.2", None), ("REDIS_7_4", "redis-7.4", None), ("REDIS_8_6", "redis-8.0", "redis-8"),
           ("REDIS_8", "redis-8.8", "redis-8"), ("VALKEY_8", "valkey-8", None), ("VALKEY_9_0", "valkey-9.0", "valkey-9"),
           ("VALKEY_9", "valkey-9.1", "valkey-9"))


class RandomKeys:
    def __init__(self, seed, has_field_expiries, avoided_in_streams):
        self.rng, self.has_field_expiries, self.avoided = random.Random(seed), has_field_expiries, avoided_in_streams
        self.commands, self.streams = [], []

    def item(self):
        kind = self.rng.random()
        if kind < 0.3:
            return self.rng.choice(("%d", "%d", "0%d", "+%d")) % self.rng.choice(NUMBERS)
        return self.rng.randbytes(self.rng.choice(SHORT_SIZES[:3 if kind < 0.98 else None]) + self.rng.randint(-1, 1))

    def new_key(self):
        return b"%d:" % len(self.commands) + self.rng.randbytes(self.rng.choice((0, 0, 0, self.rng.randint(56, 62))))

    def add_collections(self, items):
        rng = self.rng
        for name, words in (("RPUSH", items), ("SADD", items), ("ZADD", [word for item in items for word in (rng.choice(SCORES), item)]),
                            ("HSET", [word for pair in zip(items, reversed(items)) for word in pair])):
            key = self.new_key()
            self.commands.append((name, key, *words))
            if rng.random() < 0.3:
                self.commands.append(("PEXPIREAT", key, rng.choice((LATER, 2**46, 2**62))))
        for field in items[:rng.choice((0, 1, 3))] if self.has_field_expiries else ():
            self.commands.append(("HPEXPIREAT", key, min(LATER + abs(rng.choice(NUMBERS)), 2**46 - 1), "FIELDS", 1, field))

    def add_stream(self, entries):
        rng, key, ids, ms = self.rng, self.new_key(), [], 0
        for words in entries:
            ms += rng.choice((1, 1, 127, 128, 2**32, 2**63 if ms < 2**62 else 1))
            ids.append("%d-%d" % (ms, rng.choice((0, 127, 128, 2**63, 2**64 - 1))))
            self.commands.append(("XADD", key, ids[-1], *(word[1:] if len(word) in self.avoided else word for word in words)))
        for group in range(rng.randint(0, 2)):
            self.commands.append(("XGROUP", "CREATE", key, group, rng.choice((0, 0, "$", rng.choice(ids)))))
            for _ in range(rng.randint(0, 3)):
                self.commands.append(("XREADGROUP", "GROUP", group, self.item(), "COUNT", rng.choice(COUNTS), "STREAMS", key, ">"))
            self.commands.append(("XCLAIM", key, group, "thief", 0, rng.choice(ids), "RETRYCOUNT", rng.choice((63, 64, 16384, 2**32)), "JUSTID"))
        if len(ids) > 3:
            self.commands.append(rng.choice((("XDEL", key, rng.choice(ids)), ("XTRIM", key, "MAXLEN", rng.choice((0, 2))), ("XLEN", key))))
        self.streams.append(key)

    def make(self):
        rng = self.rng
        for size in (around + step for around in SHORT_SIZES + LONG_SIZES for step in (-1, 0, 1)):
            item = rng.randbytes(size)
            self.commands.append(("SET", self.new_key(), item))
            if size < 1 << 15:
                self.commands.append(("SET", item, size))
            if size < 1 << 20:
                self.add_collections([self.item(), item, self.item()])
            self.add_stream([(self.item(), self.item()), rng.choice((("f", item), (item, "v"))), (self.item(), self.item())])
        for count in (around + step for around in COUNTS for step in (-1, 0, 1)):
            self.add_collections([self.item() for _ in range(count)])
            self.add_collections([rng.randrange(2**rng.choice((15, 31, 63))) for _ in range(count)])
            self.add_stream([[self.item() for _ in range(2 * count)]])
            self.add_stream([("f", self.item()) for _ in range(min(count, 129))])
        self.add_collections(list(range(16384 + rng.randint(-1, 0))))
        self.add_stream([["f"] * 2 * (32764 + rng.randint(-1, 1))])  # A listpack counts up to 65,535 items.
        self.commands += [("SET", self.new_key() + b"%d" % number, number) for number in NUMBERS]
        self.commands += [("SETBIT", "sparse", rng.randrange(2**24), 1), ("FUNCTION", "LOAD", LIBRARY + "\n--" + "x" * rng.choice(SHORT_SIZES))]
        return self


def random_exports(targets, seeds, workspace, program="redis-server"):
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    file = Path(workspace.sub("files"), "dump.rdb")
    has_field_expiries = targets[0] not in ("redis-7.0", "redis-7.2", "valkey-8")
    for seed in seeds:
        for target in filter(None, targets):
            keys = RandomKeys("%d %s" % (seed, target), has_field_expiries, DISPUTED_SIZES if target == targets[1] else ()).make()
            with node.client_connection(120) as client:
                run_all(client, [("FLUSHALL",), ("FUNCTION", "FLUSH"), *keys.commands])
                cairnd("export", source(node), "--for", target, file)
                with loaded(file, program) as server:
                    ours, theirs = (content(side, has_field_expiries) for side in (client, server))
                    different = [key for key in ours.keys() | theirs.keys() if ours.get(key) != theirs.get(key)]
                    expect(not different, "seed %d for %s: they differ in %.300s" % (seed, target, different))
                    for key in keys.streams:
                        expect(server("XREVRANGE", key, "+", "-") == client("XREVRANGE", key, "+", "-"),
                               "seed %d for %s: %s is not read backwards" % (seed, target, key))


def main():
    runner = Runner(__doc__)
    first = int(time.time()) if runner.arguments.full else 1
    seeds = range(first, first + runner.rounds(1, 10))
    runner.check("random_exports_redis-7.0", partial(random_exports, ("redis-7.0", None), seeds))
    for variable, *targets in SERVERS:
        runner.check_with(variable, "random_exports_" + targets[0], partial(random_exports, targets, seeds))
    runner.finish()


if __name__ == "__main__":
    main()
