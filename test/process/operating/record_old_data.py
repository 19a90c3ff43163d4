#!/usr/bin/env python3
"""record_old_data.py RELEASE PROGRAM: records the data of a release for run_old_data.py. See harness/old_data.py.

It writes whatever the release can store, takes a backup, and writes more. Then it kills the nodes amid transactions and jobs.
Add a new release to RELEASES first. Never record a release again to make a test pass."""
import contextlib
import json
import lzma
import os
import random
import shutil
import signal
import sys
import tarfile
import threading
from pathlib import Path

from harness.cluster import expect, http_request, metrics, wait_for
from harness.command_line import run_cairnd
from harness.old_data import FOLDER, HIDDEN_STREAM, MOVE_STREAM, RELEASES, STREAM, OldCluster, database, replies
from harness.operations import call, get, order, post
from harness.resp import Error
from harness.sample_data import LATER, LIBRARY, run_all

PLACE = Path("/tmp/cairn-release")  # The cluster's metadata has the path of the store.
SIZES = (3, 200)  # Small collections are packed into one row.
BULK_KEYS, ACCOUNTS, WATCHED_KEYS = 12_000, 40, 50


def values(tag, second):
    """Yields the writes and the reads of each kind of value. The second round changes the keys of the first one."""
    def numbers(count):
        return range(second * count, (second + 1) * count)
    text, large, bits, timed = (tag + name for name in ("text", "large", "bits", "timed"))
    yield [("APPEND", text, b"a\r\n\0\xff" * 40), ("INCRBY", tag + "count", 21)], ["GET " + text, "GET %scount" % tag]
    yield [("SETRANGE", large, 1_200_000, "middle") if second else ("SET", large, "0123456789" * 150_000)], ["GET " + large]
    yield [("SET", timed, "v", "PXAT", LATER + second)], ["GET " + timed, "PEXPIRETIME " + timed]
    yield [("DEL", tag + "gone") if second else ("SET", tag + "gone", "v")], ["EXISTS %sgone" % tag]
    yield [("SETBIT", bits, 70_000 + second, 1)], ["BITCOUNT " + bits, "GET " + bits]
    yield [("SETBIT", tag + "sparse", 320_000_000 + second, 1)], ["BITPOS %ssparse 1" % tag, "BITCOUNT %ssparse" % tag]
    yield [("HSET", tag + "wide", i, "f" * 90_000) for i in numbers(15)], ["HGETALL %swide" % tag]
    for size in SIZES:
        key = "%s%%s%d" % (tag, size)
        fields, items, members, scores, stream = (key % kind for kind in ("hash", "list", "set", "zset", "stream"))
        yield [*(("HSET", fields, "f%d" % i, "v" * 30) for i in numbers(size)), ("HDEL", fields, "f%d" % second)], ["HGETALL " + fields, "HLEN " + fields]
        yield [("HPEXPIREAT", fields, LATER, "FIELDS", 1, "f2")], ["HPEXPIRETIME %s FIELDS 2 f2 f3" % fields]
        yield [*(("RPUSH", items, "element number %d of the list" % i) for i in numbers(size)), ("LPOP", items)], ["LRANGE %s 0 -1" % items]
        yield ([*(("SADD", members, "member number %d of the set" % i) for i in numbers(size)), ("PEXPIREAT", members, LATER)],
               ["SMEMBERS " + members, "SCARD " + members, "PEXPIRETIME " + members])
        yield ([("ZADD", scores, i / 2, "member number %d" % i) for i in numbers(size)],
               ["ZRANGE %s 0 -1 WITHSCORES" % scores, "ZCOUNT %s 1 50" % scores])
        yield ([*(("XADD", stream, "%d-1" % (i + 1), "f", i) for i in numbers(size)), ("XGROUP", "CREATE", stream, "g%d" % second, 0),
                *(("XREADGROUP", "GROUP", "g0", name, "COUNT", size // 2, "STREAMS", stream, ">") for name in "ab"), ("XACK", stream, "g0", "1-1")],
               ["XRANGE %s - +" % stream, "XPENDING %s g0" % stream, "XLEN " + stream])
    yield [("PFADD", tag + "visitors", *numbers(500))], ["PFCOUNT %svisitors" % tag]
    yield [("GEOADD", tag + "places", 13 + second, 52, "p%d" % second)], ["GEOHASH %splaces p0 p1" % tag]
    yield [("TS.ADD", tag + "series", i + 1, i / 2) for i in numbers(300)], ["TS.RANGE %sseries - +" % tag]
    yield [("JSON.SET", tag + "json", *(("$.b", '"two"') if second else ("$", '{"a":[1,2]}')))], ["JSON.GET %sjson" % tag]
    yield [("BF.ADD", tag + "bloom", second)], ["BF.MEXISTS %sbloom 0 1 2" % tag]


def cluster_wide(second):
    yield ([*[("FT.CREATE", "people", "PREFIX", 1, "person:", "SCHEMA", "mail", "TAG", "age", "NUMERIC", "about", "TEXT")] * (not second),
            *(("HSET", "person:%d" % i, "mail", "m%d" % i, "age", i, "about", "stone age") for i in range(20 * second, 20 * second + 20))],
           ["FT.SEARCH people @mail:{m7} NOCONTENT", "FT.SEARCH people stone LIMIT 0 0", "FT.SEARCH people * SORTBY age DESC NOCONTENT"])
    yield [("FUNCTION", "LOAD", "REPLACE", LIBRARY)], ["FCALL one 0"]
    yield [("ACL", "SETUSER", "app", "on", ">pw", "~*", "+get")], ["ACL DRYRUN app GET k", "ACL USERS"]


def leaderless_values(second):
    yield [("SET", "text", second), ("INCRBY", "count", 5), ("SET", "timed", "v", "PXAT", LATER)], ["MGET text count timed", "PEXPIRETIME timed"]
    yield [("SADD", "set", "a", "b%d" % second), ("SREM", "set", "a"), ("PEXPIREAT", "set", LATER)], ["SMEMBERS set", "PEXPIRETIME set"]
    yield [("HSET", "hash", "f%d" % second, "v"), ("HINCRBY", "hash", "n", 2), ("SET", "gone", 1), ("DEL", "gone")], ["HGETALL hash", "EXISTS gone"]


class Recorder:
    def __init__(self, cluster, program):
        self.cluster, self.program, self.node = cluster, program, cluster.nodes[0]
        self.age = RELEASES.index(cluster.release)
        self.numbers, self.reads, self.facts = {"default": 0}, {}, {}

    def cairnd(self, *words):
        run_cairnd(*words, binary=self.program, env={"CAIRN_ADDRESS": "127.0.0.1:%d" % self.node.admin})

    def create(self, name, **fields):
        status, keyspace, _ = call(self.node, "POST", "/v1/keyspaces", {"name": name, "ranges": 1, **fields})
        expect(status == 201, "the keyspace %s: %s" % (name, keyspace))
        self.numbers[name] = keyspace["number"]
        self.cluster.wait_ready()

    def write(self, keyspace, kinds):
        """Leaves out what the release refuses."""
        with database(self.node, self.numbers[keyspace]) as client:
            for writes, reads in kinds:
                if isinstance(reply := client(*writes[0]), Error):
                    print("  left out: %s (%.60s)" % (reads[0], reply))
                    continue
                run_all(client, writes[1:])
                self.reads.setdefault(keyspace, {}).update(dict.fromkeys(reads))

    def write_round(self, second):
        self.write("default", [*values("", second), *values("later:", False)] if second else values("", second))
        if self.age >= 2:
            self.write("default", cluster_wide(second))
        if self.age >= 1:  # Each round leaves a table, and a slow snapshot pauses between them.
            self.write("moved", [([("SET", "k%d" % second, random.Random(second).randbytes(20_000))], ["GET k%d" % second])])
        for name in self.numbers.keys() & {"multipaxos", "zab", "quorum", "sites", "ordered", "merged"}:
            self.write(name, leaderless_values(second))

    def replies(self):
        found = {name: replies(self.node, self.numbers[name], list(lines)) for name, lines in sorted(self.reads.items())}
        return {name: {line: reply for line, reply in lines.items() if not reply.startswith("-")} for name, lines in found.items()}

    def range_of(self, keyspace):
        return get(self.cluster, "/v1/ranges?keyspace=" + keyspace)[0]

    def create_keyspaces(self):
        for protocol in "multipaxos", "zab", "quorum", "sites":
            self.create(protocol, consensus=protocol)
        self.create("ordered", sharding="range")
        self.create("merged", ranges=2, rebalancing="fixed")
        self.create("moved", replication_factor=1)
        holder = self.range_of("moved")["replicas"][0]["node"]
        if holder != 1:  # Node 3 is the one that a test leaves out.
            order(self.cluster, "/v1/ranges/%d/move?from=%d&to=1" % (self.range_of("moved")["id"], holder))

    def back_up(self):
        self.create("bulk", ranges=3, rebalancing="fixed")
        self.write("bulk", [([("SET", i, "v") for i in range(BULK_KEYS)], ["KEYS *", "GET 77"])])
        self.cairnd("backup", "create")
        self.facts["backup"] = self.replies()

    def fill_feed_queue(self):
        """The changes wait, because the key of their stream holds a string."""
        self.create("feeds", prefixes=["feed:"])
        self.create("watched")
        status, answer, _ = call(self.node, "PATCH", "/v1/keyspaces/watched", {"feed": {"stream": STREAM}})
        expect(status == 200, "the feed: %s" % answer)
        with database(self.node, 0) as client:
            wait_for(lambda: client("XLEN", STREAM) == 1, "the first entry of the feed")
            expect(client("EVAL", MOVE_STREAM, 2, STREAM, HIDDEN_STREAM) == b"OK", "the stream is not hidden")
        self.facts["feed_backlog"] = ["k%d" % i for i in range(WATCHED_KEYS)]
        self.write("watched", [([("SET", key, "v") for key in self.facts["feed_backlog"]], ["KEYS *"])])

    def start_transactions(self):
        """Each client increments its two keys together, until the nodes die."""
        counts = self.facts["transactions"] = [0] * ACCOUNTS

        def transfer(number):
            with contextlib.suppress(OSError), database(self.node, 0) as client:
                while True:
                    reply = client.pipeline([("MULTI",), ("INCR", "left:%d" % number), ("INCR", "right:%d" % number), ("EXEC",)])[-1]
                    counts[number] = reply[0] if isinstance(reply, list) else counts[number]
        for number in range(ACCOUNTS):
            threading.Thread(target=transfer, args=(number,), daemon=True).start()
        wait_for(lambda: min(counts) > 0, "a transaction of each client", 60)

    def start_jobs(self):
        """Node 3 stops before the merge, so the ranges stay frozen for a second."""
        merge = "/v1/ranges/%d/merge" % self.range_of("merged")["id"]
        wait_for(lambda: post(self.cluster, merge + "?dry_run=true")[0] < 300, "two ranges that may merge")
        expect(call(self.node, "PATCH", "/v1/config", {"cluster.snapshot_bytes_per_second": 100})[0] == 200, "the rate of the move")
        if self.age >= 2:
            self.start_transactions()
            self.cairnd("backup", "restore", "--keyspace", "bulk", "--as", "again", "--no-wait")
            wait_for(lambda: get(self.cluster, "/v1/backup-jobs")[0]["progress"]["done"] > 0, "the first keys of the restore", 60)
        wait_for(lambda: post(self.cluster, "/v1/ranges/%d/move?from=1&to=2" % self.range_of("moved")["id"])[0] == 202, "the move")
        self.cluster.nodes[2].process.send_signal(signal.SIGSTOP)
        status, answer = post(self.cluster, merge)
        expect(status == 202, "the merge: %s" % answer)
        self.facts["jobs"] = sorted({job["kind"] for job in get(self.cluster, "/v1/jobs")})
        wanted = {"move", "merge", "backup"} if self.age >= 2 else {"move", "merge"}  # A restore has the kind `backup`.
        expect(wanted <= set(self.facts["jobs"]), "only these jobs run: %s" % self.facts["jobs"])

    def check_prepared_transaction(self):
        """The moment of the kill decides whether a transaction was prepared. A restart of the release shows it."""
        def settled():
            return sum(metrics(node.admin)["cairn_transaction_intents_settled_total"] for node in self.cluster.nodes)
        self.cluster.start(60)
        wait_for(settled, "a transaction that was left prepared; if there is none, record again")

    def record(self):
        if self.age >= 1:
            self.create_keyspaces()
        self.write_round(False)
        if self.age >= 2:
            self.back_up()
        for node in self.cluster.nodes:
            expect(http_request(node.admin, "POST", "/v1/storage/flush", 60)[0] < 300, "the flush")
        self.write_round(True)
        if self.age >= 4:
            self.fill_feed_queue()
        self.facts.update(numbers=self.numbers, replies=self.replies())
        if self.age >= 1:
            self.start_jobs()
        self.cluster.kill()


def pack(release):
    def anonymous(member):
        member.uid, member.gid, member.uname, member.gname, member.mtime = 0, 0, "", "", 0
        return member
    with lzma.open(FOLDER / (release + ".tar.xz"), "w", preset=9) as file, tarfile.open(fileobj=file, mode="w", dereference=True) as archive:
        for name in "node1/data", "node2/data", "node3/data", "store":
            archive.add(PLACE / name, name, filter=anonymous)


def main():
    release, program = sys.argv[1], os.path.abspath(sys.argv[2])
    age = RELEASES.index(release)
    settings = {"cluster.balance": False} if age >= 1 else {}
    if age >= 2:
        settings["backup.stores"] = "main=%s/store" % PLACE
    (PLACE / "store").mkdir(parents=True)
    try:
        with OldCluster(PLACE, release, settings, program) as cluster:
            for node in cluster.nodes:
                node.flags += ["--node.name=n%d" % node.number] * (age >= 5)
                node.start()
                wait_for(lambda: len(get(cluster, "/v1/nodes")) == node.number, "the id of the node")
            recorder = Recorder(cluster.wait_ready(), program)
            recorder.record()
            pack(release)
            (FOLDER / (release + ".json")).write_text(json.dumps(recorder.facts, indent=0, sort_keys=True) + "\n")
            if age >= 2:
                recorder.check_prepared_transaction()
    finally:
        shutil.rmtree(PLACE)


if __name__ == "__main__":
    main()
