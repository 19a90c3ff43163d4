"""Values on both sides of each size at which the stored form changes, kept in Cairn and in redis-server alike.

docs/internals/formats/rows.md and collections.md state these sizes."""
import contextlib
import random

from harness.cluster import expect
from harness.redis_server import redis_port
from harness.resp import Client, Error
from harness.sample_data import LATER, value_of

STRING_BYTES = [size + more for size in (4 << 10, 16 << 10, 64 << 10, 1 << 20) for more in (0, 1)] + [100]
# Each pair is a number of elements and the bytes of one. Some lie at the limits of the releases.
HASH_SIZES = (3, 64), (3, 65), (128, 8), (129, 8), (10, 390), (10, 420), (2, 5000)
LIST_SIZES = (4, 200), (4, 980), (4, 1030), (5, 300), (255, 20), (256, 20), (300, 20), (3, 5000)
SET_SIZES = (5, 8), (100, 8), (511, 4), (512, 4), (513, 4), (64, 62), (64, 63), (2, 5000)
SORTED_SET_SIZES = (5, 8), (129, 8), (256, 6), (257, 6), (513, 4), (64, 54), (64, 55), (2, 5000)
CHANGES = 5  # Each function below returns the command that creates a value, and so many that change it. They omit the key.


def text(chance, size):
    return chance.randbytes(size).hex()[:size]


def member(number, size):
    """Members of four bytes are integers."""
    return str(1000 + number).ljust(size, "m")


def string(chance, size):
    return [("SET", chance.randbytes(size)), ("APPEND", text(chance, 3)), ("SETRANGE", chance.randrange(size), text(chance, 5)),
            ("GETEX", "PXAT", LATER + chance.randrange(1000)), ("SETRANGE", size // 2 - 1, text(chance, min(size // 2, 5000))),
            ("SETBIT", chance.randrange(8 * size), 0)]


def bitmap(chance, size):
    return [("SETBIT", 8 * size - 1, 1), ("SETBIT", chance.randrange(8 * size), 1), ("BITFIELD", "INCRBY", "u16", 4 * size - 8, 257),
            ("PEXPIREAT", LATER + chance.randrange(1000)), ("SETBIT", 8 * size + chance.randrange(size), 1), ("SETBIT", 8 * size - 1, 0)]


def hyperloglog(chance, count):
    def add(elements):
        return "PFADD", *(text(chance, 8) for _ in range(elements))
    return [add(count), add(1), ("PFCOUNT",), ("PEXPIREAT", LATER + chance.randrange(1000)), add(100), ("PFMERGE",)]


def hash_value(chance, count, size):
    return [("HSET", *(word for i in range(count) for word in (i, text(chance, size)))), ("HSET", chance.randrange(count), text(chance, size)),
            ("HSET", text(chance, 4), text(chance, size)), ("HDEL", chance.randrange(count)), ("HINCRBY", "counter", 3), ("PEXPIREAT", LATER)]


def list_value(chance, count, size):
    return [("RPUSH", *(text(chance, size) for _ in range(count))), ("LPUSH", text(chance, size)), ("LTRIM", 0, count - 1),
            ("LSET", 1, text(chance, size)), ("LPOP",), ("RPUSH", text(chance, size))]


def set_value(chance, count, size):
    old, new = ([member(first + chance.randrange(count), size) for _ in range(2)] for first in (0, count))
    return [("SADD", *(member(i, size) for i in range(count))), ("SADD", new[0]), ("SREM", old[0]), ("SADD", old[1], new[1]),
            ("SREM", *new), ("PEXPIREAT", LATER)]


def sorted_set(chance, count, size):
    return [("ZADD", *(word for i in range(count) for word in (chance.randrange(-50, 50), member(i, size)))),
            ("ZADD", 7, member(count + chance.randrange(1000), size)), ("ZINCRBY", 1.5, member(chance.randrange(count), size)),
            ("ZREM", member(chance.randrange(count), size)), ("ZPOPMIN",), ("ZADD", -3, member(count + chance.randrange(1000), size))]


class SizedValues:
    """The first change converts a value, so each value has one key for each change that may come first.

    One more key is `early`: it alone is changed in a mixed cluster, and the others stay as the release has written them."""

    def __init__(self, redis):
        self.redis, self.chance = redis, random.Random(1)
        sizes = {string: zip(STRING_BYTES), bitmap: zip(STRING_BYTES), hash_value: HASH_SIZES,
                 hyperloglog: zip((10, 1500, 5000)), list_value: LIST_SIZES, set_value: SET_SIZES, sorted_set: SORTED_SET_SIZES}
        self.keys = {"%s %s %d" % (kind.__name__, size, number): (kind, size, number)
                     for kind in sizes for size in sizes[kind] for number in range(CHANGES + 1)}

    def send(self, client, key, commands):
        commands = [(name, key, *arguments) for name, *arguments in commands]
        for command, ours, theirs in zip(commands, client.pipeline(commands), self.redis.pipeline(commands)):
            expect(ours == theirs and not isinstance(ours, Error), "%s of '%s' answers %.100r, and Redis %.100r" % (command[0], key, ours, theirs))

    def create(self, node):
        with node.client_connection(60) as client:
            for key, (kind, size, _) in self.keys.items():
                self.send(client, key, kind(self.chance, *size)[:1])

    def change(self, node, only_early=False):
        with node.client_connection(60) as client:
            for key, (kind, size, number) in self.keys.items():
                if number == CHANGES or not only_early:
                    changes = kind(self.chance, *size)[1:]
                    self.send(client, key, changes[number:] + changes[:number])

    def compare(self, node, when):
        def content(client, key):
            value = client("PFCOUNT", key) if self.keys[key][0] is hyperloglog else value_of(client, key, False, ())
            return value, client("PEXPIRETIME", key)
        with node.client_connection(60) as client:
            expect(sorted(client("KEYS", "*")) == sorted(self.redis("KEYS", "*")), "%s, the keys differ from those of Redis" % when)
            different = [key for key in self.keys if content(client, key) != content(self.redis, key)]
        expect(not different, "%s, %d values differ from those of Redis: %s" % (when, len(different), different[:5]))


@contextlib.contextmanager
def sized_values():
    with redis_port() as port, Client(port, 60) as redis:
        yield SizedValues(redis)
