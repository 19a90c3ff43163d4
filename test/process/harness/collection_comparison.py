"""Sends commands on collections to Cairn and to redis-server, and compares the replies."""
import re

from harness.cluster import expect
from harness.redis_server import is_after_7_0
from harness.typed_resp import Client, Error, Map, Set, shape

UNORDERED = {"SMEMBERS", "SUNION", "SINTER", "SDIFF", "HGETALL"}
ALONE = {"SPOP", "SRANDMEMBER", "ZRANDMEMBER", "SSCAN", "ZSCAN", "DUMP", "XSETID"}  # their check takes more commands
# Each server has its own clock, and Cairn has no radix tree.
OWN_FIELDS = {b"idle", b"seen-time", b"radix-tree-keys", b"radix-tree-nodes"}
# Redis 7.0 lacks the first two, and Redis 7 can miscount the others. run_later_servers.py compares them.
LATER_FIELDS = {b"inactive", b"active-time", b"entries-read", b"lag"}
CONTENT = {b"list": ["LRANGE", "0", "-1"], b"set": ["SMEMBERS"], b"zset": ["ZRANGE", "0", "-1", "WITHSCORES"],
           b"stream": ["XRANGE", "-", "+"], b"hash": ["HGETALL"]}
SMALL_CACHES = {"storage.memtable_bytes": "64KiB", "storage.block_cache_bytes": "1MiB", "storage.hot_row_bytes": "0"}


def without(fields, reply):
    """The maps of an XINFO, of either protocol, lose these fields."""
    if isinstance(reply, Map):
        return Map((name, without(fields, value)) for name, value in reply if name not in fields)
    if not isinstance(reply, list):
        return reply
    named = [isinstance(item, bytes) and item in fields for item in reply]
    return [without(fields, item) for i, item in enumerate(reply) if not named[i] and not (i and named[i - 1])]


def comparable(name, reply):
    if isinstance(reply, bytes) and reply.startswith(b"HYLL"):
        return reply[:8] + reply[16:]  # Cairn's PFCOUNT writes no cached count
    if isinstance(reply, Error) and name[0] == "H" and re.search("(?i)field|argument", reply):
        return "malformed FIELDS"  # Redis 7.4 and 8.8 word these errors differently
    if isinstance(reply, Error) and reply.startswith("ERR Unbalanced"):
        return "unbalanced streams"  # Redis 7.0 words this error differently
    if name == "HGETALL" and type(reply) is list:
        return sorted(zip(reply[::2], reply[1::2]))
    if not isinstance(reply, (list, tuple)):
        return type(reply).__name__, b"0" if reply == b"-0" else reply  # Redis keeps a score of -0 only in large sets
    if name in ("XINFO", "XPENDING") and reply:
        reply = type(reply)(0 if i and isinstance(reply[i - 1], bytes) and reply[i - 1] in OWN_FIELDS else r for i, r in enumerate(reply))
        if len(reply) in (3, 4) and isinstance(reply[-2], int) and isinstance(reply[-1], int):  # the time of a delivery
            reply[-2] = 0
    if name == "XREADGROUP" and len(reply) == 4 and isinstance(reply[2], int):  # the idle time of a claimed entry
        reply = [*reply[:2], reply[2] > 0, reply[3]]
    items = [comparable(name, item) for item in reply]
    return type(reply).__name__, sorted(items) if name in UNORDERED else items


def printed_as(form, reply):
    """Redis 7.0 prints scores with 17 digits, 7.4 a few with other last digits than the shortest, and 8 prints coordinates as scores."""
    if isinstance(reply, list) and not isinstance(reply, Map):
        return type(reply)(printed_as(form, item) for item in reply)
    if isinstance(reply, bytes) and re.fullmatch(rb"-?[\d.]+(e[-+]\d+)?", reply):
        return type(reply)(form % float(reply))
    return reply


def waits_long(argv):
    """A blocking command whose timeout the grammar has spoilt runs inside MULTI."""
    if "BLOCK" in argv:
        return argv[argv.index("BLOCK") + 1:][:1] != ["1"]
    return argv[0][0] == "B" and (argv[1:2] if "MPOP" in argv[0] else argv[-1:]) != ["0.001"]


def overflows_in_redis(argv):
    """Redis 7.0 negates this rank, and then ignores COUNT. Cairn refuses it."""
    return argv[0] == "LPOS" and ("RANK", str(-2**63)) in zip(argv, argv[1:])


def has_later_option(argv):
    """Redis 7.0 counts the words of these, where Cairn looks for WITHSCORE."""
    return argv[0] in ("ZRANK", "ZREVRANK") and len(argv) > 3


def counts_from_the_end(argv):
    """For a negative offset Redis 7.0 returns nothing. In a large sorted set, Redis 8.0 counts it from the end."""
    return is_after_7_0() and argv[0].startswith("Z") and any(word == "LIMIT" and offset.startswith("-") for word, offset in zip(argv, argv[1:]))


def consumer_creations(argv):
    """In Redis 7.0, a poll or a claim that finds nothing does not create its consumer. These commands do."""
    if argv[0] in ("XCLAIM", "XAUTOCLAIM") and len(argv) > 3:
        return [["XGROUP", "CREATECONSUMER", *argv[1:4]]]
    streams = argv[argv.index("STREAMS", 4) + 1:] if argv[0] == "XREADGROUP" and "STREAMS" in argv[4:] else []
    return [["XGROUP", "CREATECONSUMER", key, *argv[2:4]] for key in streams[:len(streams) // 2]]


def ask(client, commands):
    client.send([[word if isinstance(word, bytes) else word.encode("latin1") for word in argv] for argv in commands])
    return [client.read() for _ in commands]


def whole_scan(client, argv, step):
    found, cursor = set(), "0"
    while cursor != b"0":
        cursor, items = ask(client, [argv[:2] + [cursor] + argv[3:]])[0]
        found.update((items[i], float(items[i + 1]) if step == 2 else 0) for i in range(0, len(items), step))
    return found


class Comparison:
    unequal_fields = LATER_FIELDS
    follows_7_0 = True  # The other server is the redis-server on the PATH.

    def __init__(self, our_port, their_port, proto):
        self.ours, self.theirs = Client("127.0.0.1", our_port), Client("127.0.0.1", their_port)
        self.proto, self.commands = proto, 0
        for client in (self.ours, self.theirs):
            client("HELLO", proto)

    def check(self, good, argv, ours, theirs):
        self.commands += 1
        expect(good, "" if good else "RESP%d %.300r\n  cairn %.700r\n  redis %.700r" % (self.proto, argv, ours, theirs))

    def with_consumers(self, commands):
        if not self.follows_7_0 or is_after_7_0():
            return commands
        return [each for argv in commands for each in (*consumer_creations(argv), argv)]

    def run(self, commands, atomic=False):
        commands = self.with_consumers(commands)
        sent = [["MULTI"], *commands, ["EXEC"]] if atomic else commands
        ours, theirs = ask(self.ours, sent), ask(self.theirs, sent)
        if atomic and isinstance(ours[-1], list) and isinstance(theirs[-1], list):
            sent, ours, theirs = commands, ours[-1], theirs[-1]
        self.check_each(sent, ours, theirs)

    def check_each(self, sent, ours, theirs):
        for argv, a, b in zip(sent, ours, theirs, strict=True):
            if argv[0] == "XINFO":
                a, b = without(self.unequal_fields, a), without(self.unequal_fields, b)
            if self.follows_7_0:
                if argv[0].startswith(("Z", "BZ")) or argv[0].startswith("GEO") and is_after_7_0():
                    a, b = (printed_as(b"%.17f" if argv[0].startswith("GEO") else b"%.17g", reply) for reply in (a, b))
                if argv[0] == "OBJECT" and (a, b) in ((b"listpack", b"hashtable"), (b"listpack", b"quicklist")):
                    continue  # Redis 7.0 has no such listpacks. Later ones remember that the collection has been large.
            self.check(comparable(argv[0], a) == comparable(argv[0], b), argv, a, b)

    def check_xsetid(self, argv, ours):
        """Redis 7.0 would accept an id below the highest deleted one, so it is only asked whether the id is such."""
        if not self.follows_7_0 or is_after_7_0() or "current max_deleted_entry_id" not in str(ours):
            return self.check_each([argv], [ours], ask(self.theirs, [argv]))
        info = ask(self.theirs, [["XINFO", "STREAM", argv[1]]])[0]
        deleted = dict(info if self.proto == 3 else zip(info[::2], info[1::2]))[b"max-deleted-entry-id"].decode()
        asked, highest = ([*map(int, one.split("-")), 0][:2] for one in (argv[2], deleted))
        self.check(asked < highest, argv, ours, deleted)

    def run_alone(self, argv):
        name, ours = argv[0], ask(self.ours, [argv])[0]
        if name == "XSETID":
            return self.check_xsetid(argv, ours)
        if isinstance(ours, Error) or not ours and ours != b"":
            return self.run([argv])
        if name == "DUMP":
            theirs = ask(self.theirs, [argv])[0]
            replies = [ask(client, [["RESTORE", "copy", "0", payload, "REPLACE"]])[0] for client, payload in ((self.ours, theirs), (self.theirs, ours))]
            self.check(not any(isinstance(reply, Error) for reply in replies), argv, *replies)
            self.run([["XINFO", "STREAM", "copy", "FULL"]] + [["HPEXPIRETIME", "copy", "FIELDS", "3", "m1", "m2", "m3"]] * (ours[0] == 24))
            return self.contents(["copy"])
        if name.endswith("SCAN"):
            a, b = (whole_scan(client, argv, 2 if name == "ZSCAN" else 1) for client in (self.ours, self.theirs))
            return self.check(a == b, argv, a - b, b - a)
        theirs = ask(self.theirs, [["SRANDMEMBER" if name == "SPOP" else name] + argv[1:]])[0]
        self.check(shape(list(ours) if isinstance(ours, Set) else ours) == shape(theirs), argv, ours, theirs)
        chosen = [ours] if len(argv) == 2 else ours if len(argv) == 3 else ours[::2] if self.proto == 2 else [m for m, _ in ours]
        known = ask(self.theirs, [["ZMSCORE" if name[0] == "Z" else "SMISMEMBER", argv[1], *chosen]])[0]
        self.check(all(known) and (len(set(chosen)) == len(chosen) or argv[2][0] == "-"), argv, ours, known)
        if name == "SPOP":
            ask(self.theirs, [["SREM", argv[1], *chosen]])

    def contents(self, keys):
        for key in keys:
            name, *rest = CONTENT.get(bytes(ask(self.theirs, [["TYPE", key]])[0]), ["GET"])
            self.run([[name, key, *rest], ["EXPIRETIME", key]])
        self.run([["DBSIZE"]])

    def episode(self, grammar, batches):
        rng = grammar.rng
        for _ in range(batches):
            commands = [grammar.next() for _ in range(rng.randrange(1, 20))]
            commands = [argv for argv in commands if not overflows_in_redis(argv) and not has_later_option(argv) and not counts_from_the_end(argv)]
            self.run([argv for argv in commands if argv[0] not in ALONE], atomic=rng.random() < 0.2 or any(map(waits_long, commands)))
            for argv in commands:
                if argv[0] in ALONE:
                    self.run_alone(argv)
        self.contents(grammar.keys)
