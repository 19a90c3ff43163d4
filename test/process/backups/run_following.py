#!/usr/bin/env python3
"""`cairnd import` of append-only files and of running servers, and keyspaces that follow an import.

With --full, REDIS_8 and VALKEY_9 may name further sources. RDB_FILES may name a folder with further append-only files."""
import contextlib
import gzip
import os
import random
import re
import shutil
import signal
import subprocess
import threading
import time
from pathlib import Path

from following_import import caught_up, following, interfering, of, proxy, redis, said
from harness.cluster import BINARY, ROOT, Cluster, expect, free_base, slot_of, wait_for
from harness.command_line import cairnd
from harness.resp import Client, Error, encode
from harness.runner import Runner
from harness.sample_data import FEW_RANGES, LATER, LIBRARY, SMALL_PIECES, content, every_type, expect_equal, run_all, to
from harness.tls import Certs

OTHERS = [program for program in (os.environ.get("REDIS_8"), os.environ.get("VALKEY_9")) if program]


@contextlib.contextmanager
def running(words, **more):
    with subprocess.Popen(list(map(str, words)), stdin=subprocess.DEVNULL, **more) as process:
        try:
            yield process
        finally:
            process.kill()


def expect_same(node, old):
    expect_equal(node, old, replayed=("times", "reads"))


def mixed(prefix):
    a, b, c = (prefix + name for name in "abc")
    return [("MSET", a, 1, b, 2, c, 3), ("RENAME", a, a + "2"), ("DEL", b, c), ("RPUSH", b, 3, 1, 2), ("LMOVE", b, c, "LEFT", "LEFT"),
            ("MULTI",), ("INCR", a), ("SADD", a + "s", 1, 2), ("SUNIONSTORE", b + "s", a + "s"), ("EXEC",), ("SORT", b, "STORE", b + "2"),
            ("EVAL", "redis.call('incr', KEYS[1]) redis.call('set', 'unnamed', 1)", 1, a), ("PEXPIREAT", c, LATER), ("MOVE", c, 5),
            ("COPY", b, b + "3", "DB", 5), ("PUBLISH", "news", 1), ("PFADD", a + "h", 1, 2), ("SPOP", a + "s"), ("INCRBYFLOAT", a, 0.5)]


def append_only(workspace, settings):
    """The import of an append-only directory gives the contents of the Redis that wrote it."""
    node = Cluster(workspace.path, 1, {**SMALL_PIECES, **settings}).start().nodes[0]
    with redis(workspace, "--appendonly", "yes", "--aof-timestamp-enabled", "yes") as old, node.client_connection() as new:
        run_all(old, every_type("large:", 400) + [("FUNCTION", "LOAD", LIBRARY), ("SELECT", 2), ("SET", "flushed", 1), ("BGREWRITEAOF",)])
        wait_for(lambda: b"aof_rewrite_in_progress:0" in old("INFO", "persistence"), "the rewrite")
        run_all(old, [("MOVE", "flushed", 5), ("SET", "k", 1), ("FLUSHDB",), *mixed("x"), ("SWAPDB", 0, 2), *mixed("y"), ("SWAPDB", 2, 5),
                      *every_type("small:", 5), ("FUNCTION", "DELETE", "lib"), ("FUNCTION", "LOAD", LIBRARY + " "), ("SELECT", 0)])
        old("PING")  # its file is written before the next reply
        folder = Path(shutil.copytree(Path(old("CONFIG", "GET", "dir")[1].decode(), "appendonlydir"), Path(workspace.path, "copy")))
        increment = next(folder.glob("*.incr.aof"))
        Path(str(increment) + ".gz").write_bytes(gzip.compress(increment.read_bytes()))
        increment.unlink()
        cairnd("import", to(node), folder, "--dry-run", says="would import 8 keys and ")
        expect(content(new) == {"libraries": []}, "the dry run has written")
        cairnd("import", to(node), folder)
        expect_same(node, old)
        cairnd("verify", to(node), folder, code=2, says="compare with --from")
        cairnd("verify", to(node), of(old), says="all equal", cwd=workspace.path)
        cairnd("import", to(node), next(folder.glob("*.manifest")), "--existing=replace", code=1, says="needs an empty keyspace")
        expect(new("SET", "k", 1) == b"OK", "it still follows")


def odd_files(workspace):
    """Malformed append-only files are refused before any write, and a repeated import applies each command once."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    file = Path(workspace.path, "file")

    def take(data, says, *options, code=1):
        file.write_bytes(data)
        cairnd("import", to(node), file, *options, code=code, says=says)

    def aof(*lines):
        return b"".join(encode(*(line.split() if isinstance(line, str) else line)) for line in lines)

    with node.client_connection() as new:
        good = aof("SET gone 1", "FLUSHALL", "SET late a", "PEXPIREAT late 1000", "APPEND late b", "PERSIST late", "SET due 1 PXAT 1000", "INCR due",
                   ("EVAL", "redis.call('incr', KEYS[1]) redis.call('incr', 'other')", 1, "count"))
        take(good + aof("BF.ADD filter 1"), "the command 'BF.ADD' at byte %d is one that Cairn cannot take" % len(good))
        take(good + b"*2\r\n$3\r\nDEL\r\n$1\r\nabc\r\n", "the command at byte %d is malformed. Nothing was written" % len(good))
        take(good + aof("SELECT 20", "SET k 1"), "which the cluster lacks")
        manifest = Path(workspace.sub("folder"), "a.manifest")
        manifest.with_name("base").write_bytes(good[:-1])
        manifest.with_name("more").write_bytes(good)
        for text, says, code in (("file base seq 1 type b\nfile more seq 1 type i\n", "truncated, and further files follow", 1),
                                 ("file lost seq 1 type i\n", "No such file", 2), ("file ../file seq 1 type b\n", "malformed", 2)):
            manifest.write_text(text)
            cairnd("import", to(node), manifest.parent, code=code, says=says)
        expect(content(new) == {"libraries": []}, "a refused import has written")
        take(good + aof("BF.ADD filter 1", "MULTI", "SET open 1", "EXEC")[:-1], "is truncated; like Redis", "--skip-unsupported", code=0)
        expect(new("MGET", "gone", "late", "due", "count", "other", "open") == [None, b"ab", None, b"1", b"1", None], "the keys")
        new("FLUSHALL")
        for _ in range(2):  # The second run finds the offsets of the first.
            take(aof("INCR k", "FLUSHALL", "INCR k", "INCR j", "MOVE j 1", "INCR j", "LPUSH k 1"), "the command 'LPUSH' at byte")
            expect(new("GET", "k").startswith("LOADING"), "a failed import shows its keys")
            own = new("CAIRN.IMPORT", "LIST")[0][2]
            expect([new("CAIRN.IMPORT", "APPLY", own, number, 0, 0, "GET", key) for number, key in ((0, "k"), (0, "j"), (1, "j"))] == [b"1"] * 3, "not once")
        take(good, "follows another import")
        cairnd("import", to(node), "--abort", says="undid 1 import")
        expect(new("INCR", "k") == 1, "after the abort")


def prefix_rules(workspace):
    """Commands reach the keyspaces of their keys. One that mixes keyspaces, or a keyspace that cannot follow, is refused."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    file = Path(workspace.path, "file")
    for words in "logs --prefix=log: --ranges=2", "audit --prefix=log:audit: --ranges=1 --consensus=zab":
        cairnd("keyspace", "create", *words.split(), "--config", node.file)

    def take(lines, says, code):
        file.write_bytes(b"".join(encode(*line.split()) for line in lines))
        cairnd("import", to(node), file, code=code, says=says)

    with node.client_connection() as new:
        take(["SET a 1", "RENAME a log:a"], "--move-keys`. Nothing was written", 1)
        take(["SET log:a 1", "SELECT 16", "SET own 1"], "would go too", 1)
        cairnd("import", to(node), "--abort")
        run_all(new, [("SET", "log:audit:old", 1)])
        take(["SET a 1"], "database 17 of the cluster has keys", 1)
        run_all(new, [("DEL", "log:audit:old")])
        with redis(workspace) as old:
            run_all(old, [("SET", "log:flushed", 1), ("SET", "log:audit:flushed", 1)])
            with following(workspace, old, to(node)) as importer:
                try:
                    caught_up(workspace, old)
                    run_all(old, [("FLUSHDB",), ("MSET", "{t}", 1, "log:{t}", 2, "log:audit:{t}", 3, "log:gone", 4), ("INCR", "log:{t}"),
                                  ("RENAME", "log:audit:{t}", "log:audit:new"), ("DEL", "log:gone", "absent")])
                    caught_up(workspace, old)
                    expect(new("SET", "log:audit:own", 1).startswith("READONLY"), "a keyspace behind a rule takes the writes of clients")
                    cairnd("verify", to(node), of(old), says="compared 4 keys: all equal", cwd=workspace.path)
                finally:
                    importer.kill()
        cairnd("import", to(node), "--abort")
        expect(new.pipeline([("SELECT", 17), ("KEYS", "*"), ("FLUSHALL",)])[1] == [b"log:audit:new"], "the keys of the inner rule")
        cairnd("keyspace", "create", "sorted", "--prefix=s:", "--sharding=range", "--config", node.file)
        take(["SET a 1"], "cannot follow an import", 1)
        expect(new.pipeline([("SELECT", 0), ("SET", "a", 1)])[1] == b"OK", "the refused import has closed the database")


def followed_keyspace(workspace):
    """A keyspace that follows an import refuses client writes, and applies each offset once, also after a failover."""
    cluster = Cluster(workspace.path, 3, FEW_RANGES).start()
    leader = cluster.leader_of("k")
    node = next(node for node in cluster.nodes if node is not leader)
    with node.client_connection(60) as new, node.client_connection() as limited:
        def apply(previous, offset, *command, name="id"):
            return new("CAIRN.IMPORT", "APPLY", name, 0, previous, offset, *command)

        def refused(reply, start):
            expect(isinstance(reply, Error) and start in str(reply), "%s is no %s" % (reply, start))

        refused(apply(0, 1, "SET", "k", 1), "TRYAGAIN")
        run_all(new, [("CAIRN.IMPORT", "FOLLOW", "id", 0), ("ACL", "SETUSER", "ada", "on", "nopass", "~k*", "+@all")])
        refused(new("CAIRN.IMPORT", "FOLLOW", "another", 0), "another import")
        refused(limited.pipeline([("AUTH", "ada", "x"), ("CAIRN.IMPORT", "END", "id")])[1], "NOPERM")
        for words in (0, 0, "DEL", "k"), (0, -1, "GET", "k"), (0, 1, "FLUSHALL"), (0, 1, "GET"):
            refused(apply(*words), "ERR")
        expect([apply(0, 5, "INCR", "k"), apply(0, 5, "INCR", "k")] == [1, b"OK"], "a repetition")
        refused(apply(6, 7, "INCR", "k"), "TRYAGAIN")
        refused(apply(5, 6, "INCR", "k", name="another"), "TRYAGAIN")
        refused(apply(5, 6, "LPUSH", "k", 1), "WRONGTYPE")
        expect(apply(5, 6, "PEXPIREAT", "k", 1000) == 1 and apply(6, 7, "HSET", "{k}h", "f", 1, "g", 2) == 2, "the next ones")
        apply(7, 8, "HPEXPIREAT", "{k}h", 1000, "FIELDS", 1, "f")
        for command in (("SET", "k", 1), ("MSET", "a", 1, "b", 2), ("BLPOP", "list", 0), ("FLUSHALL",), ("FLUSHDB",), ("CAIRN.ONCE", "t", "DEL", "k"),
                        ("EVAL", "return redis.call('del', 'k')", 1, "k")):
            refused(new(*command), "READONLY")
        refused(new.pipeline([("MULTI",), ("DEL", "k"), ("EXEC",)])[2][0], "READONLY")
        reads = [("GET", "k"), ("MGET", "k", "a"), ("HGETALL", "{k}h"), ("EVAL", "return redis.call('exists', 'k')", 1, "k")]
        expect(new.pipeline(reads) == [None, [None, None], [b"g", b"2"], 0], "what is due can be read")
        expect(new.pipeline([("SELECT", 1), ("SET", "k", 1), ("SELECT", 0)]) == [b"OK"] * 3, "another keyspace")
        cairnd("keyspace", "create", "ruled", "--prefix=r:", "--config", node.file, code=1, says="follows an import")
        run_all(new, [("CAIRN.IMPORT", "FOLLOW", "id", 2)])
        cairnd("keyspace", "delete", "db2", "--yes", "--config", node.file, code=1, says="follows an import")
        cairnd("storage", "compact", "--node=all", "--config", node.file)
        leader.kill()
        wait_for(lambda: apply(8, 9, "APPEND", "k", "x") in (2, b"OK"), "the next leader")
        expect(apply(0, 0, "HLEN", "{k}h") == 2 and apply(9, 10, "PERSIST", "k") == 1 and new("GET", "k") == b"1x", "expiry has overtaken the import")
        cairnd("import", to(node), "--abort")
        expect(new("APPEND", "k", "y") == 3 and new("HLEN", "{k}h") == 1, "after the abort")


@contextlib.contextmanager
def writes(ports_of_key, at_once=20):
    """Until the block ends. Nothing of it may be repeated or left out."""
    done = threading.Event()

    def work():
        rng = random.Random(1)
        with contextlib.ExitStack() as stack:
            clients = {}
            while not done.wait(0.02):
                for _ in range(at_once // 4):
                    n = rng.randrange(30)
                    brief = "brief:%d" % rng.randrange(1000)
                    for command in (("INCR", "count:%d" % n), ("RPUSH", "list:%d" % n, rng.random()), ("APPEND", brief, "x"),
                                    rng.choice([("PEXPIRE", brief, 50), ("PERSIST", brief), ("APPEND", "text:%d" % n, n)])):
                        port = ports_of_key(command[1])
                        if port not in clients:
                            clients[port] = stack.enter_context(Client(port, 120))
                        clients[port](*command)

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def live_under_kills(workspace, victims, program="redis-server"):
    """A live import ends with equal contents and one full sync, although its process, link or nodes fail meanwhile."""
    cluster = Cluster(workspace.path, 3, SMALL_PIECES).start()
    nodes = to(*cluster.nodes)
    with redis(workspace, program=program) as old, contextlib.ExitStack() as stack:
        def start():
            importer = stack.enter_context(following(workspace, old, nodes))
            stack.callback(importer.kill)
            return importer

        def lands(what):
            """Waits until the importer is at work."""
            def length():
                with next(node for node in cluster.nodes if node.running()).client_connection(60) as new:
                    return new("LLEN", "burst")
            first = old("LLEN", "burst")
            run_all(old, [("RPUSH", "burst", i) for i in range(1500)])
            wait_for(lambda: isinstance(now := length(), int) and now > first, "%s: %s" % (what, said(workspace)), 90, pause=0.002)

        run_all(old, every_type("large:", 400) + [("FUNCTION", "LOAD", LIBRARY)])
        with writes(lambda key: old.port):
            importer = start()
            for number, victim in enumerate(victims):
                run_all(old, mixed("%d:" % number) + every_type("%d:" % number, 5))
                lands(victim)
                if victim == "importer":
                    importer.kill()
                    importer.wait()
                    importer = start()
                elif victim == "link":
                    old("CLIENT", "KILL", "TYPE", "replica")
                elif victim == "split":
                    cairnd("range", "split", cluster.range_of("burst")["id"], "--config", cluster.nodes[0].file)
                else:
                    leader = cluster.leader_of("burst") if victim == "leader" else cluster.nodes[0]
                    leader.kill()
                    caught_up(workspace, old)
                    leader.start()
                    cluster.wait_ready()
            expect(re.search("all equal|no difference", cairnd("verify", nodes, of(old), cwd=workspace.path)), "under writes")
        cairnd("import", nodes, of(old), cwd=workspace.path, code=1, says="another import uses this spool")
        importer.terminate()
        importer.wait()
        wait_for(lambda: all(old("PTTL", key) == -1 for key in old("KEYS", "brief:*")), "the short expiries")
        cairnd("import", nodes, of(old), "--switch", cwd=workspace.path, says="switched")
        expect("begins again" not in said(workspace) and b"sync_full:1\r" in old("INFO", "stats"), said(workspace))
        expect(not Path(workspace.path, "cairn-spool").exists(), "the spool has stayed")
        cairnd("verify", nodes, of(old), cwd=workspace.path, says="all equal")
        expect_same(cluster.nodes[0], old)
        with cluster.nodes[0].client_connection() as new:
            run_all(new, [("LSET", "burst", 700, "changed"), ("SET", "stranger", 1)])
        lines = cairnd("verify", nodes, of(old), cwd=workspace.path, code=1).splitlines()
        expect(lines[:-1] == ["db 0 key 'burst': other elements", "db 0 key 'stranger': only in the cluster"], lines)


def own_libraries_stay(workspace):
    """A source that removes all its function libraries removes no others, in a file and also after a live import has resumed."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]

    def load(name):
        return "FUNCTION", "LOAD", "#!lua name=%s\nredis.register_function('%s', function() return 1 end)" % (name, name)

    with redis(workspace, "--appendonly", "yes") as old, node.client_connection() as new:
        def expect_libraries(*names):
            present = sorted(library[1].decode() for library in new("FUNCTION", "LIST"))
            expect(present == sorted(["own", *names]), "the cluster has the libraries %s" % present)

        run_all(new, [load("own")])
        run_all(old, [load("dumped")])
        dump = old("FUNCTION", "DUMP")
        run_all(old, [("FUNCTION", "FLUSH"), load("replaced"), ("FUNCTION", "RESTORE", dump, "FLUSH"), ("SET", "k", 1), ("PING",)])
        cairnd("import", to(node), Path(old("CONFIG", "GET", "dir")[1].decode(), "appendonlydir"))
        expect_libraries("dumped")

        run_all(new, [("FLUSHALL",), ("FUNCTION", "DELETE", "dumped")])
        run_all(old, [load("own")])  # Both have this library, with the same text.
        for command, names in (load("followed"), ("dumped", "followed")), (("FUNCTION", "FLUSH"), ()):
            follow_for_a_while(workspace, old, node, command)
            expect_libraries(*names)
        expect(b"sync_full:1\r" in old("INFO", "stats"), "the import has not resumed")

        with following(workspace, old, to(node)) as importer:
            try:
                run_all(old, [load("reused"), load("stale"), ("FUNCTION", "DELETE", "reused")])
                caught_up(workspace, old)
                run_all(new, [load("reused")])
                # SWAPDB makes the import begin again, so it never replays the command behind it.
                old.pipeline([("SWAPDB", 0, 1), ("FUNCTION", "FLUSH")])
                wait_for(lambda: b"sync_full:2\r" in old("INFO", "stats"), "another full copy")
                caught_up(workspace, old)
            finally:
                importer.terminate()
        expect_libraries("reused")


@contextlib.contextmanager
def followed(workspace, old, target):
    """Yields a function that runs commands on the source, and returns when the cluster has them."""
    def on_source(*commands):
        run_all(old, commands)
        caught_up(workspace, old)

    with following(workspace, old, target) as importer:
        try:
            caught_up(workspace, old)
            yield on_source
        finally:
            importer.terminate()


def follow_for_a_while(workspace, old, node, *commands):
    with followed(workspace, old, to(node)) as on_source:
        on_source(*commands)


def shared_library_and_files(workspace):
    """The cluster has a library with the file's text. No run deletes it, whether it was there before the first one or came later."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    file = Path(workspace.path, "file")

    def load(name, function):
        return "FUNCTION", "LOAD", "REPLACE", "#!lua name=%s\nredis.register_function('%s', function() return 1 end)" % (name, function)

    def write(*commands):
        file.write_bytes(b"".join(encode(*words) for words in (("SET", "k", 1), *commands)))

    with node.client_connection() as new:
        def expect_libraries(*names):
            present = sorted(library[1].decode() for library in new("FUNCTION", "LIST"))
            expect(present == list(names), "the cluster has the libraries %s" % present)

        shared, empty = load("shared", "f"), new("FUNCTION", "DUMP")
        for removal in ("FUNCTION", "DELETE", "shared"), ("FUNCTION", "FLUSH"), ("FUNCTION", "RESTORE", empty, "FLUSH"):
            write(shared, removal, ("LPUSH", "k", 1))  # LPUSH fails, which leaves an import that the next run resumes.
            cairnd("import", to(node), file, code=1, says="WRONGTYPE")
            expect_libraries()
            run_all(new, [shared])
            cairnd("import", to(node), file, code=1, says="WRONGTYPE")
            expect_libraries("shared")
            cairnd("import", to(node), "--abort")
            write(shared, removal, load("other", "g"))
            cairnd("import", to(node), file)
            expect_libraries("other", "shared")
            run_all(new, [("FLUSHALL",), ("FUNCTION", "FLUSH")])

        run_all(new, [shared])
        write(shared, ("FUNCTION", "DELETE", "shared"), load("other", "f"))
        for choice in "fail", "skip", "replace":
            cairnd("import", to(node), file, "--existing", choice, code=1, says="would both have the function 'f'")
            expect_libraries("shared")
            expect(new("DBSIZE") == 0, "a refused import has written")

        # With --existing replace, a function may move to another library, but not take the name of an application's.
        run_all(new, [load("app", "g")])
        write(load("other", "F"), load("shared", "G"))
        cairnd("import", to(node), file, "--existing", "replace", code=1, says="would both have the function 'g'")
        expect_libraries("app", "shared")
        run_all(new, [("FUNCTION", "DELETE", "app")])
        cairnd("import", to(node), file, "--existing", "replace")
        expect_libraries("other", "shared")
        run_all(new, [("FLUSHALL",), ("FUNCTION", "FLUSH")])

        # A file without keys holds no database, so its second run is a new import.
        file.write_bytes(encode(*load("alone", "g")) + encode(*load("alone", "h")))
        for _ in range(2):
            cairnd("import", to(node), file)
            expect(new("FCALL", "h", 0) == 1, "the last text of the library")


def libraries_beside_an_application(workspace):
    """An application uses the name of an imported library at the worst moments, and keeps its library."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    delete, flush = ("FUNCTION", "DELETE", "a"), ("FUNCTION", "FLUSH")

    def load(name, *functions):
        lines = ("redis.register_function('%s', function() return 1 end)" % function for function in functions)
        return "FUNCTION", "LOAD", "REPLACE", "\n".join(("#!lua name=" + name, *lines))

    @contextlib.contextmanager
    def new_import(target):
        with redis(workspace) as old, followed(workspace, old, target) as on_source:
            yield on_source
        cairnd("import", to(node), "--abort", cwd=workspace.path)
        run_all(new, [("FLUSHALL",)])

    with node.client_connection() as new:
        def expect_only_then_flush(*loads):
            texts = sorted(library[-1].decode() for library in new("FUNCTION", "LIST", "WITHCODE"))
            expect(texts == [words[-1] for words in loads], "the cluster has the libraries %s" % texts)
            run_all(new, [flush])

        def by_application(*commands):
            return lambda: run_all(new, commands)

        # The application replaces the library, and goes back to the source's text after the source has deleted it.
        with new_import(to(node)) as on_source:
            on_source(load("a", "f"))
            run_all(new, [load("a", "mine")])
            on_source(delete)
            run_all(new, [load("a", "f")])
            on_source(flush)
        expect_only_then_flush(load("a", "f"))

        with interfering(node, b"name=a", by_application(load("a", "f"))) as target, new_import(target) as on_source:
            on_source(load("a", "f"), delete)
        expect_only_then_flush(load("a", "f"))

        with interfering(node, b"\r\nDELETE\r\n", by_application(load("a", "mine")), loses_reply=True) as target, new_import(target) as on_source:
            on_source(load("a", "f"), delete)
        expect_only_then_flush(load("a", "mine"))

        for text in b"'f'", b"'g'":  # A library stays the source's if the reply to its LOAD, or to its REPLACE, is lost.
            with interfering(node, text, by_application(), loses_reply=True) as target, new_import(target) as on_source:
                on_source(load("a", "f"), load("a", "g"), delete)
            expect_only_then_flush()

        # The file moves a function out of b, so the import deletes b before it loads both libraries.
        file = Path(workspace.path, "file")
        file.write_bytes(encode(*load("a", "f")) + encode(*load("b", "g")))
        run_all(new, [load("b", "f")])
        with interfering(node, b"name=a", by_application(load("b", "mine"))) as target:
            cairnd("import", target, file, "--existing", "replace", code=1, says="already exists")
        expect_only_then_flush(load("a", "f"), load("b", "mine"))

        file.write_bytes(encode(*load("a", "f", "x", "X")) + encode(*load("b", "g")))
        run_all(new, [load("b", "f")])
        cairnd("import", to(node), file, "--existing", "replace", code=1, says="differ only in case")
        expect_only_then_flush(load("b", "f"))


def libraries_after_lost_requests(workspace):
    """The first LOAD of each library loses its connection, and takes effect only after the import's next look, as in a failover."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    texts = [b"#!lua name=l%d\nredis.register_function('f%d', function() return 1 end)" % (number, number) for number in range(25)]
    delayed = set()

    def delay_first_load(data):
        for text in (text for text in texts if text in data):
            if text not in delayed:
                delayed.add(text)
                return None
            run_all(late, [("FUNCTION", "LOAD", text)])
        return data

    with redis(workspace) as old, node.client_connection() as late, proxy(node.client, delay_first_load, lambda data: data) as door:
        run_all(old, [("FUNCTION", "LOAD", text) for text in texts])
        with followed(workspace, old, "--to=127.0.0.1:%d" % door) as on_source:
            expect(len(late("FUNCTION", "LIST")) == len(delayed) == len(texts), said(workspace))
            on_source(("FUNCTION", "FLUSH"))
        expect(late("FUNCTION", "LIST") == [], "the import has taken its own libraries for an application's")


def file_calls_functions(workspace):
    """Redis writes no FCALL into its files. One from elsewhere runs, unless the library changes after it."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    file = Path(workspace.path, "file")

    def load(name, step):
        return encode("FUNCTION", "LOAD", "REPLACE", "#!lua name=%s\nredis.register_function('%s', function(keys) "
                      "return redis.call('INCRBY', keys[1], %d) end)" % (name, name, step))

    commands = load("f", 1) + load("f", 2) + encode("FCALL", "f", 1, "k") + load("g", 5) + load("g", 10) + encode("FCALL", "g", 1, "k")
    with node.client_connection() as new:
        for change in load("f", 3), encode("FUNCTION", "DELETE", "g"):
            file.write_bytes(commands + change)
            cairnd("import", to(node), file, code=1, says="changes a library after an FCALL")
            expect(content(new) == {"libraries": []}, "a refused import has written")
        file.write_bytes(commands)
        run_all(new, [("FUNCTION", "LOAD", "#!lua name=f\nredis.register_function('f', function() return 0 end)")])
        cairnd("import", to(node), file, "--existing", "skip", code=1, says="FCALL may need its own")
        cairnd("import", to(node), file, "--existing", "replace")
        expect(new("GET", "k") == b"12", "the functions have made %s" % new("GET", "k"))


def shared_library_and_spools(workspace):
    """A spool is used for two clusters in turn. Only the import that has loaded a library deletes it."""
    sharing, other = (Cluster(workspace.sub(name), 1, FEW_RANGES).start().nodes[0] for name in ("sharing", "other"))
    load, flush = ("FUNCTION", "LOAD", LIBRARY), ("FUNCTION", "FLUSH")
    with redis(workspace) as old, sharing.client_connection() as shared, other.client_connection() as imported:
        run_all(shared, [load])
        run_all(old, [load])
        follow_for_a_while(workspace, old, other)
        expect(len(imported("FUNCTION", "LIST")) == 1, "the library has not arrived")
        follow_for_a_while(workspace, old, other, flush)
        expect(imported("FUNCTION", "LIST") == [], "the import has forgotten its library")
        for _ in range(2):  # The second time, the cluster has an import with the spool's name.
            follow_for_a_while(workspace, old, other, flush, load, ("SET", "k", 1))
            follow_for_a_while(workspace, old, sharing)
            expect("neither replaced nor deleted" in said(workspace), said(workspace))
            follow_for_a_while(workspace, old, sharing, flush)
            expect(len(shared("FUNCTION", "LIST")) == 1, "the import has deleted the cluster's own library")
            run_all(imported, [flush])


def libraries_before_keys(workspace):
    """A source without keys loads a library. The import holds one database, so that it can resume, but none that is in use."""
    key, load = ("SET", "k", 1), ("FUNCTION", "LOAD", LIBRARY)
    cases = (((), [], [load], [0]), (("--db", "3=5"), [], [load], [5]), ((), [], [("SELECT", 3), key, load], [3]), ((), [key], [load], []))
    for number, (options, own, commands, expected) in enumerate(cases):
        node = Cluster(workspace.sub("case%d" % number), 1, FEW_RANGES).start().nodes[0]
        with redis(workspace) as old, node.client_connection() as new, following(workspace, old, to(node), *options) as importer:
            try:
                run_all(new, own)
                wait_for(lambda: b"state=online" in old("INFO", "replication"), "a replica")  # caught_up() would write a key.
                run_all(old, commands)
                wait_for(lambda: new("FUNCTION", "LIST") or importer.poll() is not None, "the library")
                held = [database for database, _, import_id in new("CAIRN.IMPORT", "LIST") if import_id]
                expect(held == expected and importer.poll() is None, "case %d holds %s: %s" % (number, held, said(workspace)))
            finally:
                importer.kill()


def library_names_collide(workspace):
    """An import refuses to replace a library of the cluster, but it replaces its own, also when it resumes."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]

    def load(name, result, function=None):
        return "FUNCTION", "LOAD", "REPLACE", "#!lua name=%s\nredis.register_function('%s', function() return %d end)" % (name, function or name, result)

    with redis(workspace, "--appendonly", "yes") as old, node.client_connection() as new:
        def expect_refusal(importer, name):
            expect(importer.wait(60) != 0 and "another library '%s'" % name in said(workspace), said(workspace))
            expect(new("FCALL", name, 0) == 1, "the import has replaced %s" % name)
            run_all(new, [("FUNCTION", "DELETE", name)])

        run_all(new, [load("followed", 1)])
        run_all(old, [load("copied", 2), load("copied", 3), ("SET", "k", 1), ("PING",)])
        files = Path(old("CONFIG", "GET", "dir")[1].decode(), "appendonlydir")
        for own in 1, 2:
            run_all(new, [load("copied", own)])
            cairnd("import", to(node), files, code=1, says="library 'copied' exists")
            expect(new("FCALL", "copied", 0) == own and new("DBSIZE") == 0, "a refused import has written")
        cairnd("import", to(node), files, "--existing", "skip", says="library of the same name is kept")
        expect(new("FCALL", "copied", 0) == 2 and new("DEL", "k") == 1, "--existing skip has replaced the library, or lost the key")
        cairnd("import", to(node), files, "--existing", "replace")
        expect(new("FCALL", "copied", 0) == 3, "--existing replace has kept the library")

        run_all(new, [("FLUSHALL",), load("copied", 1)])
        with following(workspace, old, to(node)) as importer:
            try:
                expect_refusal(importer, "copied")
            finally:
                importer.kill()
        with following(workspace, old, to(node)) as importer:
            try:
                caught_up(workspace, old)
                # The import stops before its next checkpoint, so it replays all of these when it resumes.
                run_all(old, [("MULTI",), load("changing", 2), load("changing", 3), load("first", 4, "moving"), ("FUNCTION", "DELETE", "first"),
                              load("second", 5, "moving"), load("followed", 2), ("EXEC",)])
                expect_refusal(importer, "followed")
            finally:
                importer.kill()
        with following(workspace, old, to(node)) as importer:
            try:
                caught_up(workspace, old)
            finally:
                importer.kill()
        results = [new("FCALL", name, 0) for name in ("copied", "changing", "moving", "followed")]
        expect(results == [3, 3, 5, 2], "the functions return %s" % results)


def beginning_again(workspace):
    """A live import starts over after SWAPDB or a lost backlog, and reaches equal contents."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    with redis(workspace, "--repl-backlog-size", "16kb", "--repl-diskless-sync", "no") as old, following(workspace, old, to(node)) as importer:
        try:
            for commands in [("SET", "a", 1), ("SELECT", 1), ("SET", "b", 1)], [("FLUSHDB",), ("INCR", "c")], [("SWAPDB", 0, 1)], []:
                if not commands:
                    importer.send_signal(signal.SIGSTOP)
                    run_all(old, [("CLIENT", "KILL", "TYPE", "replica"), ("DEL", "a")] + [("APPEND", "long", "x" * 20_000)] * 50)
                    importer.send_signal(signal.SIGCONT)
                run_all(old, commands)
                caught_up(workspace, old)
                expect_same(node, old)
        finally:
            importer.kill()
    expect(all(text in said(workspace) for text in ("has run 'SWAPDB'. The import empties", "backlog no longer has", " s behind")), said(workspace))


def recipes(workspace):
    """As the manual has them."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    page = Path(ROOT, "docs/operating/migration.md").read_text()
    with redis(workspace, "--appendonly", "yes", "--requirepass", "old-password", directory=workspace.path) as old, node.client_connection() as new:
        run_all(old, [("AUTH", "old-password"), *every_type("", 5), ("FUNCTION", "LOAD", LIBRARY)])
        Path(workspace.path, "old-password").write_text("old-password\n")
        for heading in "From append-only files", "Without PSYNC", "From a running server":
            for block in re.findall(r"^```\n(.*?)^```$", page.split("\n## %s\n" % heading)[1].split("\n## ")[0], re.M | re.S):
                script = block.replace("cairnd ", BINARY + " ").replace("OLD:6379", "127.0.0.1:%d" % old.port)
                script = script.replace("CAIRN:6379", "127.0.0.1:%d" % node.client)
                if heading == "From a running server" and "--switch" not in block:
                    with running(["bash", "-ec", "exec " + script], cwd=workspace.path, stderr=subprocess.PIPE, text=True) as importer:
                        expect(any(line.startswith("following") for line in importer.stderr), "it does not follow")
                    continue
                done = subprocess.run(["bash", "-ec", script], capture_output=True, text=True, timeout=60, cwd=workspace.path)
                expect(done.returncode == 0, done.stdout + done.stderr)
            expect_same(node, old)
            run_all(new, [("FLUSHALL",), ("FUNCTION", "FLUSH")])
        old.send("SET", "paused", 1)
        with Client(old.port) as other:
            other("AUTH", "old-password")
            wait_for(lambda: b"blocked_clients:1" in other("INFO", "clients"), "the pause")
        for words, says in (([of(old)], "CAIRN_SOURCE_PASSWORD"), (["--from=redis://:secret@127.0.0.1:1"], "takes no password"), ([], "one source"),
                            (["--from=127.0.0.1:1"], "redis://"), ([of(old), "--scan", "--switch"], "--switch goes with"),
                            ([of(old), "--dry-run"], "--dry-run goes with")):
            cairnd("import", to(node), *words, code=2, says=says, cwd=workspace.path)
        cairnd("import", to(node), "--from=redis://127.0.0.1:%d" % free_base(), code=1, says="no answer", cwd=workspace.path)


def tls_and_replica(workspace):
    """The source is a replica, whose commands begin without SELECT. Then it is promoted."""
    node, certs, port = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0], Certs(workspace.path), free_base()
    certificate, key = certs.client("ada")
    with redis(workspace) as master, redis(workspace, "--replicaof", "127.0.0.1", master.port, "--tls-port", port, "--tls-ca-cert-file", certs.ca,
                                           "--tls-cert-file", certs.file("node.crt"), "--tls-key-file", certs.file("node.key")) as old:
        run_all(old, [("ACL", "SETUSER", "ada", "on", ">pw", "~*", "+@all"), ("ACL", "SETUSER", "bob", "on", ">pw", "~*", "+@all", "-psync")])
        run_all(master, [("SELECT", 4)])
        caught_up(workspace, master)
        caught_up(workspace, master)
        words = [to(node), "--from-cacert", certs.ca, "--from-cert", certificate, "--from-key", key, "--from=rediss://ada@127.0.0.1:%d" % port]
        more = {"cwd": workspace.path, "env": {"CAIRN_SOURCE_PASSWORD": "pw"}}
        cairnd("import", *words[:-1], words[-1].replace("ada", "bob"), code=1, says="--scan needs no PSYNC", **more)
        cairnd("import", *words, "--switch", code=2, says="is a replica", **more)
        caught_up(workspace, master)
        run_all(old, [("REPLICAOF", "NO", "ONE"), ("SET", "promoted", 1)])
        expect("full copy" not in cairnd("import", *words, "--switch", "--pause=0", **more), "it has begun again")
        expect_same(node, old)


def redis_cluster(workspace):
    """A live import from Redis Cluster starts over when a slot changes its shard, and continues after a failover."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    with contextlib.ExitStack() as stack:
        buses = [free_base() for _ in range(4)]
        *masters, replica = servers = [stack.enter_context(redis(workspace, "--cluster-enabled", "yes", "--cluster-port", bus)) for bus in buses]
        names = [server("CLUSTER", "MYID") for server in servers]
        for i, server in enumerate(masters):
            run_all(server, [("CLUSTER", "ADDSLOTSRANGE", i * 5462, min(i * 5462 + 5461, 16383)), ("CLUSTER", "SET-CONFIG-EPOCH", i + 1)])
        for server in masters:
            server("CLUSTER", "MEET", "127.0.0.1", replica.port, buses[3])
        wait_for(lambda: all(b"cluster_state:ok" in server("CLUSTER", "INFO") for server in servers), "Redis Cluster", 60)
        run_all(replica, [("CLUSTER", "REPLICATE", names[0])])
        wait_for(lambda: b"master_link_status:up" in replica("INFO", "replication"), "its replica", 60)
        with writes(lambda key: masters[slot_of(key) // 5462].port), following(workspace, masters[1], to(node)) as importer:
            stack.callback(importer.kill)
            try:
                wait_for(lambda: "following" in said(workspace), "the full copies", 60)
                slot = next(slot for slot in range(5462) if not masters[0]("CLUSTER", "COUNTKEYSINSLOT", slot)
                            and slot not in {slot_of("%s:%d" % (name, i)) for name in ("count", "list", "brief", "text") for i in range(1000)})
                for server in reversed(masters):
                    run_all(server, [("CLUSTER", "SETSLOT", slot, "NODE", names[2])])
                expect(importer.wait(60) == 1 and "changing its shard" in said(workspace), said(workspace))
            finally:
                importer.kill()
        with writes(lambda key: masters[slot_of(key) // 5462].port), following(workspace, masters[1], to(node)) as importer:
            try:
                wait_for(lambda: said(workspace).split("begins again")[-1].count("imported") == 3 and "begins again" in said(workspace), "new copies", 60)
                cairnd("verify", to(node), of(masters[2]), cwd=workspace.path)
            finally:
                importer.kill()
        # Redis gives a manual failover up after 5 s.
        wait_for(lambda: replica("ROLE")[0] == b"master" or replica("CLUSTER", "FAILOVER") is None, "the failover", 60, 1)
        wait_for(lambda: all(any(run[2][1] == replica.port for run in server("CLUSTER", "SLOTS")) for server in servers), "its new master", 60)
        masters[0] = replica
        run_all(replica, [("INCR", "{3}promoted")])
        wait_for(lambda: all(server("PTTL", key) == -1 for server in masters for key in server("KEYS", "brief:*")), "the short expiries")
        expect("full copy" not in cairnd("import", to(node), of(masters[1]), "--switch", cwd=workspace.path), "it has begun again")
        cairnd("verify", to(node), of(masters[1]), cwd=workspace.path, says="compared %d keys: all equal" % sum(server("DBSIZE") for server in masters))


def given_files(workspace, folder):
    """Each append-only file in the folder imports with the contents that a real server loads from it."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    for path in sorted(Path(folder).glob("*.aof*")):
        with node.client_connection() as new:
            run_all(new, [("FLUSHALL",), ("FUNCTION", "FLUSH")])
        print("  %s: %s" % (path.name, "; ".join(cairnd("import", to(node), path).splitlines())))
        for program in "redis-server", *OTHERS:
            directory = workspace.sub(str(time.monotonic_ns()))
            shutil.copytree(path, directory + "/appendonlydir") if path.is_dir() else shutil.copy(path, directory + "/appendonly.aof")
            for copied in Path(directory).rglob("*"):
                copied.chmod(0o700)
            with redis(workspace, "--appendonly", "yes", program=program, directory=directory) as old:
                if old:
                    expect_equal(node, old, not isinstance(old("HPEXPIRETIME", "none", "FIELDS", 1, "f"), Error), ("times",))
                    break
        else:
            print("    no server loads it")


def main():
    runner = Runner(__doc__)
    runner.check("following_append_only", lambda workspace: append_only(workspace, {}))
    runner.check("following_odd_files", odd_files)
    runner.check("following_prefix_rules", prefix_rules)
    runner.check("following_keyspace", followed_keyspace)
    runner.check("following_kills", lambda workspace: live_under_kills(workspace, ("importer", "link", "split", "importer", "leader")))
    runner.check("following_own_libraries_stay", own_libraries_stay)
    runner.check("following_shared_library_and_files", shared_library_and_files)
    runner.check("following_libraries_beside_an_application", libraries_beside_an_application)
    runner.check("following_libraries_after_lost_requests", libraries_after_lost_requests)
    runner.check("following_file_calls_functions", file_calls_functions)
    runner.check("following_shared_library_and_spools", shared_library_and_spools)
    runner.check("following_libraries_before_keys", libraries_before_keys)
    runner.check("following_library_names_collide", library_names_collide)
    runner.check("following_beginning_again", beginning_again)
    runner.check("following_recipes", recipes)
    if runner.arguments.full:
        runner.check("following_append_only_whole", lambda workspace: append_only(workspace, {"cluster.sharding": "whole", "cluster.ranges": 1}))
        runner.check("following_tls_and_replica", tls_and_replica)
        runner.check("following_redis_cluster", redis_cluster)
        for number, program in enumerate(("redis-server", *OTHERS)):
            victims = ("leader", "importer", "first node", "split", "link") * runner.rounds(0, 2)
            runner.check("following_more_kills_%d" % number, lambda workspace: live_under_kills(workspace, victims, program))
    runner.check_with("RDB_FILES", "following_given_files", given_files)
    runner.finish()


if __name__ == "__main__":
    main()
