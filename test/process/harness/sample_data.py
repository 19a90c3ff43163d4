"""Keys of every type for imports, exports and backups, and a comparison of the keys of two servers."""
import contextlib
import os
import shutil

from harness.cluster import expect
from harness.redis_server import redis_port
from harness.resp import Client, Error

LATER = 4_000_000_000_000  # an expiry
LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"
FEW_RANGES = {"cluster.ranges": 3}
SMALL_PIECES = {**FEW_RANGES, "limits.value_max": "64KiB"}


def to(*nodes):
    return "--to=" + ",".join("127.0.0.1:%d" % node.client for node in nodes)


def run_all(client, commands):
    for at in range(0, len(commands), 1000):
        errors = [reply for reply in client.pipeline(commands[at:at + 1000]) if isinstance(reply, Error)]
        expect(not errors, "%s" % errors[:1])


def every_type(prefix, count):
    """The stream has pending entries that were trimmed and deleted."""
    text, numbers, members, scores, fields, stream = (prefix + name for name in ("list", "numbers", "set", "zset", "hash", "stream"))
    commands = [("SET", prefix + "string", b"a\r\n\0\xff" * count)]
    for i in range(count):
        commands += [("RPUSH", text, i - 2, "e%d" % i), ("SADD", numbers, i * 70000), ("SADD", members, "m%d" % i),
                     ("ZADD", scores, i / 7, "m%d" % i), ("HSET", fields, "f%d" % i, i), ("XADD", stream, "%d-1" % (i + 1), "f%d" % (i % 3), i)]
    return commands + [("ZADD", scores, "-inf", "low"), ("PEXPIREAT", members, LATER), ("XGROUP", "CREATE", stream, "g", 0),
                       ("XGROUP", "CREATE", stream, "idle", "$"), ("XGROUP", "CREATECONSUMER", stream, "idle", "nobody"),
                       *(("XREADGROUP", "GROUP", "g", name, "COUNT", 2, "STREAMS", stream, ">") for name in "ba"),
                       ("XTRIM", stream, "MINID", 2), ("XDEL", stream, "3-1")]


@contextlib.contextmanager
def saved(workspace, commands):
    """A Redis after these commands, and its file."""
    with redis_port() as port, Client(port, 120) as old:
        run_all(old, commands + [("SELECT", 0), ("SAVE",)])
        yield old, shutil.copy(os.path.join(old("CONFIG", "GET", "dir")[1].decode(), "dump.rdb"), workspace.sub(str(port)))


def pairs(reply):
    return dict(zip(reply[::2], reply[1::2]))


def value_of(client, key, field_expiries, replayed):
    match client("TYPE", key):
        case b"string": return client("GET", key)
        case b"list": return client("LRANGE", key, 0, -1)
        case b"set": return set(client("SMEMBERS", key))
        case b"zset": return {member: float(score) for member, score in pairs(client("ZRANGE", key, 0, -1, "WITHSCORES")).items()}
        case b"hash":
            fields = pairs(client("HGETALL", key))
            return fields, field_expiries and client("HPEXPIRETIME", key, "FIELDS", len(fields), *sorted(fields))
    stream = pairs(client("XINFO", "STREAM", key, "FULL", "COUNT", 0))
    groups = [[*(group[name] for name in (b"name", b"last-delivered-id", b"pending")), "reads" in replayed or group[b"entries-read"],
               [consumer[:2 if "times" in replayed else 4] for consumer in group[b"consumers"]]] for group in map(pairs, stream[b"groups"])]
    return groups, [stream[name] for name in (b"entries", b"last-generated-id", b"max-deleted-entry-id", b"entries-added")]


def libraries(client):
    reply = client("FUNCTION", "LIST", "WITHCODE")
    expect(not isinstance(reply, Error), "FUNCTION LIST: %s" % (reply,))
    return sorted(pairs(one)[b"library_code"] for one in reply)


def content(client, field_expiries=False, replayed=(), keys_of_other_types=True):
    """`replayed`: what commands do not bring along: the "times" of consumers, the "reads" of groups."""
    found = {"libraries": libraries(client)}
    for database in range(15, -1, -1):
        client("SELECT", database)
        found.update(((database, key), (value_of(client, key, field_expiries, replayed), client("PEXPIRETIME", key)))
                     for key in client("KEYS", "*") if keys_of_other_types or client("TYPE", key) not in (b"array", b"vectorset"))
    return found


def expect_equal(node, old, field_expiries=False, replayed=()):
    with node.client_connection(120) as new:
        ours, theirs = content(new, field_expiries, replayed), content(old, field_expiries, replayed)
    different = [key for key in ours.keys() | theirs.keys() if ours.get(key) != theirs.get(key)]
    expect(not different, "they differ in %s" % different[:5])
