#!/usr/bin/env python3
"""Keyspace notifications: random commands send the events of redis-server, in its order, also in transactions and
scripts and when evaluations are repeated. comparable() and Pair.run() name every exception. Keys and fields expire
without being touched, also from disk and after kill -9."""
import contextlib
import glob
import itertools
import os
import random
import time

from differential import Generator
from harness.cluster import FIXED_LEADERS, Cluster, expect, http_request, info, metrics, wait_for
from harness.collection_comparison import SMALL_CACHES, ask, consumer_creations, waits_long
from harness.collection_grammar import TEMPLATES, Grammar
from harness.redis_server import differs_in_scripts, is_after_7_0, redis_port
from harness.runner import Runner
from harness.typed_resp import Client, Error

ALL_CLASSES = "KEAmn"
MARKER = b"marker"
RAISES_ID = [b"XSETID", b"s", b"5"]
# Runs the commands in ARGV, each behind the number of its words, and answers their errors.
SCRIPT = """local at, errors = 1, {}
while at <= #ARGV do
  local words = tonumber(ARGV[at])
  local reply = redis.pcall(unpack(ARGV, at + 1, at + words))
  errors[#errors + 1] = type(reply) == 'table' and reply.err and reply or 0
  at = at + words + 1
end
return errors"""


def words(argv):
    return [word if isinstance(word, bytes) else str(word).encode("latin1") for word in argv]


def comparable(argv, failed, events):
    name = argv[0].upper()
    misses = [event for event in events if b"keymiss" in event[0] or event[1] == b"keymiss"]
    others = [event for event in events if event not in misses]
    if failed:  # Cairn asks for all keys at once, where Redis stops at the first error
        return others
    if name in (b"SORT", b"SORT_RO"):  # the keys of patterns are missed in the order of a set, which each server chooses
        return sorted(misses), others
    return events


class Server:
    """A writer and a subscriber."""

    def __init__(self, writer_port, subscriber_port, classes=ALL_CLASSES):
        self.writer, self.subscriber = Client("127.0.0.1", writer_port), Client("127.0.0.1", subscriber_port)
        self.subscriber("PSUBSCRIBE", "*")
        expect(not isinstance(self.writer("CONFIG", "SET", "notify-keyspace-events", classes), Error), "classes " + classes)

    def next(self):
        return tuple(self.subscriber.read()[2:])

    def until_marker(self):
        return list(itertools.takewhile(lambda event: event[0] != MARKER, iter(self.next, None)))

    def events(self, *commands):
        """Of commands that are sent one by one: in a pipeline a command may pass one that waits for the disk."""
        for argv in [*commands, ["PUBLISH", MARKER, ""]]:
            self.writer(*words(argv))
        return self.until_marker()

    def named(self, *commands):
        """The same as "event key", from the channels of events."""
        return [(channel.split(b":", 1)[1] + b" " + key).decode() for channel, key in self.events(*commands)
                if channel.startswith(b"__keyevent")]

    def run(self, commands, mode):
        """The replies (of a script only the errors), and the events of each command."""
        marked = [one for argv in commands for one in (argv, [b"PUBLISH", MARKER, b""])]
        if mode == "alone":
            replies = [self.writer(*argv) for argv in marked][::2]
        elif mode == "MULTI":
            replies = ask(self.writer, [["MULTI"], *marked, ["EXEC"]])[-1]
            if isinstance(replies, Error):
                return [], []
            replies = replies[::2]
        else:
            replies = self.writer("EVAL", SCRIPT, 0, *[word for argv in marked for word in (len(argv), *argv)])
            expect(isinstance(replies, list), "the script answers %r" % replies)
            replies = replies[::2]
        return replies, [self.until_marker() for _ in commands]


class Pair:
    def __init__(self, ours, theirs):
        self.ours, self.theirs, self.commands, self.seen = ours, theirs, 0, []

    def both(self, commands):
        for server in (self.ours, self.theirs):
            ask(server.writer, commands)
            server.events()

    def run(self, commands, mode):
        sent = []
        for argv in map(words, commands):
            name = argv[0].upper()
            if name.startswith(b"FLUSH") or name in (b"DBSIZE", b"SPOP"):
                continue  # the first two are not part of transactions; each server pops other members: see SCENES
            if mode == "EVAL" and (b"BLOCK" in argv or differs_in_scripts(name.decode("latin1"))):
                continue  # Redis 7.0 refuses these in scripts; Cairn runs them without waiting
            if not is_after_7_0():
                if name == b"XSETID" and argv != RAISES_ID:
                    continue  # Redis 7.0 accepts an id below a deleted one
                sent += map(words, consumer_creations([word.decode("latin1") for word in argv]))
            sent.append(argv)
            if name == b"SET" and any(word.upper().endswith(b"AT") for word in argv[3:]):
                sent.append([b"EXISTS", argv[1]])  # Cairn says `expired` at once if the time has passed, Redis on this look
        (replies, ours), (_, theirs) = self.ours.run(sent, mode), self.theirs.run(sent, mode)
        expect(len(ours) == len(theirs), "one server refuses %.500r" % sent)
        for at, (argv, reply) in enumerate(zip(sent, replies)):
            if argv[0].upper() == b"SET" and sent[at + 1:at + 2] == [[b"EXISTS", b"".join(argv[1:2])]]:
                for events in (ours, theirs):
                    events[at:at + 2] = events[at] + events[at + 1], []
            failed = isinstance(reply, Error)
            expect(comparable(argv, failed, ours[at]) == comparable(argv, failed, theirs[at]),
                   "%s %.300r -> %.100r\n  cairn %.700r\n  redis %.700r" % (mode, argv, reply, ours[at], theirs[at]))
            self.commands += 1
            self.seen += [channel for channel, _ in ours[at] if channel.startswith(b"__keyevent")]


@contextlib.contextmanager
def pair_of_servers(workspace):
    # An event may be late when its leader changes, and the comparison with Redis does not wait for that.
    cluster = Cluster(workspace.path, 3, {"cluster.sharding": "whole", **SMALL_CACHES, **FIXED_LEADERS}).start()
    with redis_port() as port:
        theirs = Server(port, port)
        theirs.writer("CONFIG", "SET", "hz", 500)  # timeouts are met to 2 ms
        yield cluster, Pair(listen(cluster), theirs)


def listen(cluster, classes=ALL_CLASSES):
    leader = cluster.nodes.index(cluster.leader_of("a"))
    return Server(cluster.ports()[(leader + 1) % 3], cluster.ports()[(leader + 2) % 3], classes)


def flush(cluster):
    """Afterwards rows have to come from the device."""
    for node in cluster.nodes:
        status, text = http_request(node.admin, "POST", "/v1/storage/flush")
        expect(status < 300, "flush: " + text)
        for path in glob.glob(os.path.join(node.directory, "data", "sst", "*.sst")):
            with contextlib.suppress(FileNotFoundError), open(path, "rb") as table:
                os.posix_fadvise(table.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def random_commands(workspace, rounds):
    """Random commands send the same keyspace events as in Redis."""
    with pair_of_servers(workspace) as (cluster, pair):
        for seed in range(rounds):
            rng = random.Random(seed)
            for family, size in itertools.product(sorted(TEMPLATES.keys() - {"fields"}), (3, 300)):
                grammar = Grammar(rng, family, size)
                pair.both([["FLUSHALL"]] + grammar.filling())
                flush(cluster)
                for _ in range(20 if size == 3 else 5):
                    commands = [grammar.next() for _ in range(rng.randrange(1, 16))]
                    if rng.random() < 0.3:
                        commands.insert(0, ["DEL", rng.choice(grammar.keys)])
                    pair.run(commands, "MULTI" if any(map(waits_long, commands)) else rng.choice(["alone", "MULTI", "EVAL"]))
            pair.both([["FLUSHALL"], ["XADD", "s", "1", "f", "v"]])
            pair.run([RAISES_ID], "alone")
            generator = Generator(rng)
            for batch in range(120):
                pair.run([generator.next() for _ in range(rng.randrange(1, 16))], rng.choice(["alone", "MULTI", "EVAL"]))
                generator.known = {key: pair.theirs.writer("TYPE", key).decode() for key in pair.theirs.writer("KEYS", "*")}
                pair.theirs.events()
                if batch % 20 == 0:
                    flush(cluster)
        repeated = sum(metrics(node.admin)["cairn_row_fetches_total"] for node in cluster.nodes)
        print("  %d random commands, %d events of %d kinds equal; %d evaluations repeated" %
              (pair.commands, len(pair.seen), len(set(pair.seen)), repeated), flush=True)


MANY = " ".join("k%d" % i for i in range(600))  # without notifications, so many are taken in the order of their rows
LARGE = " ".join("m%d" % i for i in range(20000))  # commands on so many leave the loop
SCENES = ["SADD s a b c; SPOP s; SPOP s 0; SPOP s 1; SPOP s 5; SPOP s 5; SADD s a; SPOP s",
          "MSET %s; DEL %s" % (MANY, MANY),
          "SETRANGE s 3000000 x; APPEND s y; SETRANGE s 5 z; SETBIT s 9 1; SETBIT s 9 1; COPY s t; RENAME t s; GETDEL s",
          "SADD s %s; SUNIONSTORE t s none; ZUNIONSTORE z 1 s; SORT s ALPHA STORE l; RENAME z l; SPOP t 99999" % LARGE,
          "ZADD z 0 a 0 b; ZREMRANGEBYLEX z [a [a; ZREMRANGEBYSCORE z 0 0; XADD x 1 f 1; XADD x MAXLEN 1 2 f 1; XSETID x 5",
          "RPUSH l a; LMOVE l l LEFT RIGHT; SORT l ALPHA STORE l; SORT none STORE l; MOVE l 0"]
FILLED = ["SET a 1", "HSET a f 1", "RPUSH a 1", "SADD a 1", "ZADD a 1 1",
          "XADD a 1 f 1; XGROUP CREATE a g 0; XREADGROUP GROUP g c STREAMS a >"]
# What is there before, who waits, and what ends the wait.
WAITS = [("", "BLPOP a b 0", "RPUSH b 1"), ("", "BRPOP a 0", "RPUSH a 1 2"), ("", "BLMOVE a b LEFT RIGHT 0", "LPUSH a 1"),
         ("", "BRPOPLPUSH a a 0", "LPUSH a 1"), ("", "BLMPOP 0 2 a b RIGHT COUNT 5", "LPUSH a 1 2"),
         ("", "BZPOPMIN a 0", "ZADD a 1 x"), ("", "BZPOPMAX a 0", "ZADD a 1 x 2 y"), ("", "BZMPOP 0 1 a MAX COUNT 2", "ZADD a 1 x"),
         ("RPUSH b 1", "BLPOP a 0", "RENAME b a"), ("", "XREAD BLOCK 0 STREAMS a $", "XADD a 1 f 1"),
         ("XGROUP CREATE a g 0 MKSTREAM; XGROUP CREATECONSUMER a g c", "XREADGROUP GROUP g c BLOCK 0 STREAMS a >", "XADD a 1 f 1")]


def split(text):
    return [command.split() for command in text.split(";") if command]


def scenes(workspace):
    """Expiries, RESTORE, blocking commands and each class of notification send the same events as in Redis."""
    with pair_of_servers(workspace) as (cluster, pair):
        def compare(what, play):
            pair.both([["FLUSHALL"]])
            ours, theirs = play(pair.ours), play(pair.theirs)
            expect(ours == theirs, "%.200s\n  cairn %.900r\n  redis %.900r" % (what, ours, theirs))

        def restore(server, filling):
            server.events(*split(filling))
            payload = server.writer("DUMP", "a")
            return server.events(["RESTORE", "b", 0, payload], ["RESTORE-ASKING", "b", 99999, payload, "REPLACE"],
                                 *[["RESTORE", "b", 5, payload, "REPLACE", "ABSTTL"]] * 2)

        def wait(server, before, waiting, ending):
            server.events(*split(before))
            port = server.writer.socket.getpeername()[1]
            with contextlib.closing(Client("127.0.0.1", port)) as waiter:
                waiter.send([words(waiting.split())])
                wait_for(lambda: info(port, "clients")["blocked_clients"] == "1", waiting)
                server.writer(*ending.split())
                waiter.read()
            # Cairn may look at the keys of a client more than once before it waits.
            return [event for event in server.named() if not event.startswith("keymiss")]

        def expire_lazily(server):
            server.writer("SET", "a", 1, "PX", 2)
            wait_for(lambda: server.writer("GET", "a") is None, "a key that is due", pause=0)
            return server.events()

        compare("a key that is due", expire_lazily)
        for text in SCENES:
            compare(text, lambda server: server.events(*split(text)))
        for filling in FILLED:
            compare("RESTORE after " + filling, lambda server: restore(server, filling))
        for scene in WAITS:
            compare(scene[1], lambda server: wait(server, *scene))
        for classes in ["", "A", "Kg", "E$", "El", "Es", "Eh", "Ez", "Et", "En", "Em"]:
            compare("classes " + classes, lambda server: server.events(
                ["CONFIG", "SET", "notify-keyspace-events", classes], *split("; DEL a;".join(FILLED) + "; GET none")))


# As Redis 7.4 and 8 describe them; the reference of the other checks has no expiry of fields.
FIELD_EVENTS = [("HSET h a 1 b 2 c 3 d 4", "new hset"), ("HEXPIRE h 999 FIELDS 2 a b", "hexpire"), ("HEXPIRE h 999 NX FIELDS 1 a", ""),
                ("HPERSIST h FIELDS 2 a c", "hpersist"), ("HPERSIST h FIELDS 1 a", ""), ("HGETEX h PERSIST FIELDS 1 b", "hpersist"),
                ("HGETEX h PERSIST FIELDS 1 b", ""), ("HGETEX h EX 999 FIELDS 1 b", "hexpire"), ("HTTL h FIELDS 1 b", ""),
                ("HEXPIRE h 0 FIELDS 1 a", "hdel"), ("HGETDEL h FIELDS 1 none", ""), ("HGETDEL h FIELDS 3 b c d", "hdel del"),
                ("HSETEX h EX 999 FIELDS 1 a 1", "new hset hexpire"), ("HSETEX h EXAT 5 FIELDS 1 a 1", "hset hdel del")]


def fields(workspace):
    """Commands on expiring hash fields, and the expiry of fields, send the expected events."""
    server = listen(Cluster(workspace.path, 3, {"cluster.sharding": "whole"}).start(), "EAn")
    for text, wanted in FIELD_EVENTS:
        found = server.named(text.split())
        expect(found == [event + " h" for event in wanted.split()], "%s sends %r" % (text, found))
    server.writer("HSET", "h", "a", 1, "b", 2)
    for field, wanted in (("a", "new hset hexpire hexpired"), ("b", "hexpire hexpired del")):
        server.writer("HPEXPIRE", "h", 20, "FIELDS", 1, field)
        found = [server.next()[0].split(b":")[1].decode() for _ in wanted.split()]
        expect(found == wanted.split(), "an expiring field sends %r" % found)


def expiry(workspace):
    """Each key that expires sends exactly one event, whether it is in memory, on disk or from before a restart."""
    cluster = Cluster(workspace.path, 3, SMALL_CACHES).start()
    kinds = [["SET", "x" * 200], ["HSET", "f", "x" * 5000], ["RPUSH", *["x" * 100] * 20], ["ZADD", "1", "x"]]
    for name, seconds in (("memory", 0.3), ("disk", 1), ("restart", 10)):
        keys = {"%s%d" % (name, i): kinds[i % len(kinds)] for i in range(400)}
        server, due = listen(cluster, "Ex"), time.time() + seconds
        ask(server.writer, [[kind[0], key, *kind[1:]] for key, kind in keys.items()])
        ask(server.writer, [["PEXPIRE", key, "%d" % (seconds * 1000)] for key in keys])
        if name != "memory":
            flush(cluster)
            for node in cluster.nodes:
                expect(http_request(node.admin, "POST", "/v1/storage/compact")[0] < 300, "a compaction")
        if name == "restart":
            cluster.kill()
            cluster.start()
            server = Server(*cluster.ports()[:2], "Ex")
            expect(time.time() < due, "the restart took longer than the keys live")
            wait_for(lambda: time.time() > due, "the expiry")
        found = [server.next() for _ in keys] + server.events()
        expect(sorted(found) == sorted((b"__keyevent@0__:expired", key.encode()) for key in keys), "%s: %.300r" % (name, found))


def overwritten(workspace):
    """A key that is overwritten just after its deadline sends `expired`, although the command does not need the old value."""
    server = listen(Cluster(workspace.path, 3).start(), "Ex")
    for name, command in ("set", ["SET", "{}", 2]), ("setex", ["SETEX", "{}", 100, 2]), ("mset", ["MSET", "{}", 2, "{}:other", 2]):
        keys = ["%s%d" % (name, i) for i in range(10)]
        for key in keys:
            server.writer("SET", key, 1, "PX", 2)
            due = time.time() + 0.003
            wait_for(lambda due=due: time.time() > due, "the deadline", pause=0.001)
            server.writer(*(str(word).format(key) for word in command))
        found = [server.next() for _ in keys] + server.events()
        expect(sorted(found) == [(b"__keyevent@0__:expired", key.encode()) for key in keys], "%s: %r" % (name, found))


def main():
    runner = Runner(__doc__)
    runner.check("events_random", lambda w: random_commands(w, runner.rounds(1, 30)))
    runner.check("events_scenes", scenes)
    runner.check("events_fields", fields)
    runner.check("events_expiry", expiry)
    runner.check("events_overwritten", overwritten)
    runner.finish()


if __name__ == "__main__":
    main()
