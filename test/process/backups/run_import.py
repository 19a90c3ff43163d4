#!/usr/bin/env python3
"""`cairnd import` and `cairnd verify`, with files that redis-server writes.

RDB_FILES may name a folder of further files. Each must then give what the first server gives that loads it: redis-server, or
the programs that REDIS_8 and VALKEY_9 name."""
import contextlib
import gzip
import os
import pty
import re
import select
import shutil
import signal
import socket
import subprocess
import threading
import time
from pathlib import Path

from harness.cluster import BINARY, ROOT, Cluster, expect, free_base, wait_for
from harness.command_line import cairnd
from harness.redis_server import client_if_loaded
from harness.resp import Error
from harness.runner import Runner
from harness.sample_data import FEW_RANGES, LIBRARY, SMALL_PIECES, content, every_type, expect_equal, run_all, saved, to
from harness.tls import Certs, TlsCluster


def recipe(workspace):
    """As the manual has it, with pieces of their true size."""
    cluster = Cluster(workspace.path, settings={**FEW_RANGES, "requirepass": "a-password"}).start()
    commands = [("SET", "text:%d" % i, i) for i in range(500)] + [("SET", "large", os.urandom(3 << 20)), ("RPUSH", "long", *range(40_000))]
    with saved(workspace, commands) as (old, file), cluster.nodes[1].client_connection() as new:
        cairnd("import", to(cluster.nodes[0]), file, code=2, says="CAIRN_PASSWORD")
        cairnd("import", to(cluster.nodes[0]), file, code=2, says="WRONGPASS", env={"CAIRN_PASSWORD": "another"})
        old("CONFIG", "SET", "repl-diskless-sync-delay", 0)
        section = Path(ROOT, "docs/operating/migration.md").read_text().split("\n## From an RDB file\n")[1]
        script = re.search(r"^```\n(.*?)^```$", section, re.M | re.S).group(1).replace("cairnd ", BINARY + " ")
        script = script.replace("OLD", "127.0.0.1 -p %d" % old.port).replace("CAIRN:6379", "127.0.0.1:%d" % cluster.nodes[0].client)
        done = subprocess.run(["bash", "-ec", script], capture_output=True, text=True, timeout=60, cwd=workspace.path,
                              stdin=subprocess.DEVNULL, env={**os.environ, "CAIRN_PASSWORD": "a-password"})
        expect(done.stdout.endswith("imported 502 keys\ncompared 502 keys: all equal\n"), done.stdout[-500:] + done.stderr[-500:])
        new("AUTH", "a-password")
        expect(content(new) == content(old), "the data differ")


def scores_in_both_versions(workspace):
    """Cairn and Redis 7.0 print 19.99 with different digits."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    with saved(workspace, [("ZADD", "prices", 19.99, "book", "1e23", "planet", "-inf", "debt")]) as (_, file), node.client_connection() as new:
        cairnd("import", to(node), file)
        cairnd("verify", to(node), file, says="all equal")
        new("ZREM", "prices", "book")
        cairnd("verify", to(node), file, code=1, says="other members or scores")


CHANGES = [("APPEND string x", "another value"), ("LSET list -1 x", "other elements"), ("SADD numbers 1", "another length"),
           ("PERSIST set", "another expiry"), ("ZINCRBY zset 0.001 m3", "other members or scores"),
           ("HEXPIRE hash 999 FIELDS 1 f1", "other expiries of fields"), ("XCLAIM stream g a 0 2-1", "other pending entries"),
           ("DEL string", "missing"), ("RPUSH list x", "another length"), ("SET numbers 1", "another type"), ("SREM set m1", "other members"),
           ("ZADD zset 1 x", "another length"), ("HSET hash f2 x", "other fields or values"), ("XACK stream g 1-1", "other groups")]


def types_and_differences(workspace):
    """An RDB file with all types imports exactly, `verify` names each later change, and --existing decides about present keys."""
    node = Cluster(workspace.path, 1, SMALL_PIECES).start().nodes[0]
    commands = every_type("small:", 5) + every_type("large:", 1200) + [("FUNCTION", "LOAD", LIBRARY), ("SELECT", 3), ("SET", "small:string", 3)]
    with saved(workspace, commands) as (old, file), node.client_connection() as new:
        Path(file + ".x").write_bytes(gzip.compress(Path(file).read_bytes()))
        cairnd("import", to(node), file, "--dry-run", says="would import 15 keys and 1 library")
        expect(content(new) == {"libraries": []}, "the dry run has written")
        terminal, its_side = pty.openpty()
        subprocess.run([BINARY, "import", to(node), file + ".x"], stdout=its_side, stderr=its_side, timeout=60, check=True)
        expect(b"importing [###" in os.read(terminal, 1 << 16), "no progress bar")
        expect_equal(node, old)
        for changes in CHANGES[:7], CHANGES[7:]:
            wanted = []
            for prefix in "small:", "large:":
                for (command, key, *more), what in ((change.split(), what) for change, what in changes):
                    run_all(new, [(command, prefix + key, *more)])
                    wanted.append("db 0 key '%s%s': %s" % (prefix, key, what))
            new("SET", b"stranger\x1b", 1)
            lines = cairnd("verify", to(node), file, code=1).splitlines()
            expect(sorted(lines[:-1]) == sorted(wanted + [r"db 0 key 'stranger\x1b': only in the cluster"]), "\n".join(lines))
            new("DEL", b"stranger\x1b")
            changed = content(new)
            cairnd("import", to(node), file, code=1, says="exists in the cluster")
            cairnd("import", to(node), file, "--existing=skip", says="existed, and stayed")
            expect(changed.items() <= content(new).items(), "a key that existed has changed")
            cairnd("import", to(node), file, "--existing=replace", says="imported 15 keys")
            cairnd("verify", to(node), file, says="all equal")
        new("FUNCTION", "LOAD", "REPLACE", LIBRARY + " ")
        new("FLUSHALL")
        cairnd("import", to(node), file, code=1, says="another library 'lib' exists")
        cairnd("verify", to(node), file, code=1, says="library lib: another text")


def prefix_rules(workspace):
    """An import follows prefix rules, and is refused before any write if a rule leads to a conflict or to a quorum keyspace."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    for words in "orders --number=5 --prefix=order: --ranges=1", "carts --prefix=cart: --consensus=quorum --ranges=1":
        cairnd("keyspace", "create", *words.split(), "--config", node.file)
    with node.client_connection() as new:
        for more, words in ([("SET", "cart:1", 1)], "eventually consistent"), ([("SELECT", 5), ("SET", "order:1", 2)], "would go too"):
            with saved(workspace, [("SET", "a", 1), ("SET", "order:1", 1), *more]) as (_, file):
                cairnd("import", to(node), file, "--existing=replace", code=1, says=words)
        expect(new.pipeline([("GET", "a"), ("GET", "order:1")]) == [None, None], "a refused import has written")
        with saved(workspace, [("SET", "order:1", 1)]) as (_, file):
            cairnd("import", to(node), file)
            cairnd("verify", to(node), file)
            new("SET", "order:2", 2)
            cairnd("verify", to(node), file, code=1, says="'order:2': only in the cluster")


def bad_input(workspace, step):
    """Truncated or corrupt files and wrong options are refused, and nothing is written."""
    node = Cluster(workspace.path, 1, SMALL_PIECES).start().nodes[0]
    bad = Path(workspace.path, "bad")

    def refused(data, says, *options, code=1):
        bad.write_bytes(data)
        cairnd("import", to(node), bad, *options, code=code, says=says)

    with saved(workspace, every_type("", 4)) as (old, file), node.client_connection() as new:
        good = Path(file).read_bytes()
        for at in range(0, len(good), step):
            refused(good[:at], "Nothing was written")
            if 9 <= at:
                refused(good[:at] + bytes([good[at] ^ 4]) + good[at + 1:], "Nothing was written")
        for data, says in ((b"hello", "no RDB file"), (b"BZh9", "bzip2"),
                           (gzip.compress(good)[:-3], "gzip"), (good[:good.index(b"\4zset") + 9], "key 'zset' of database 0 at byte ")):
            refused(data, says)
        for path, says in ((workspace.path, "a directory"), ("/dev/null", "regular"), ("none", "No such")):
            cairnd("import", to(node), path, code=2, says=says)
        for option in "--db=3", "--db=3=nothing", "--timeout=0", "--user=ada":
            refused(good, option.split("=")[0], option, code=2)
        cairnd("import", "--to=127.0.0.1:%d" % old.port, file, code=2, says="no Cairn")
        cairnd("import", "--to=127.0.0.1:%d" % node.admin, file, code=2, says="no port for clients")
        cairnd("import", "--to=127.0.0.1:%d" % free_base(), file, code=1, says="no answer")

        # In database 20: a key that has expired, one of a module, one that is too long for this node, and a good one.
        odd = b"REDIS0004\xfe\x14\xfd\1\0\0\0\0\1e\1v\7\1m\0\0\0\1l\x80\0\2\0\0" + b"x" * (1 << 17) + b"\0\1k\1v\xff"
        cairnd("keyspace", "create", "events", "--number=30", "--ranges=1", "--config", node.file)
        refused(odd, "which the cluster lacks")
        refused(odd, "key 'm' of database 20 at byte 21 holds data of the module", "--db=20=events")
        refused(good[:-9] + b"\xfe\1\0\1k\1v\xff" + bytes(8), "as database 0 does", "--db=1=default")
        expect(content(new) == {"libraries": []}, "a refused import has written")
        refused(odd, "imported 1 key; 1 had expired", "--db=20=events", "--skip-unsupported", code=0)
        cairnd("verify", to(node), bad, "--db=20=30", "--skip-unsupported", says="left out: an element above limits.value_max")
        expect(new.pipeline([("SELECT", 30), ("KEYS", "*")])[1] == [b"k"], "the keyspace")


def user_and_tls(workspace):
    """Import and verify work over TLS for users with the needed permissions, and report an unknown CA or a denial."""
    certs = Certs(workspace.path)
    node = TlsCluster(workspace.path, 1, {**FEW_RANGES, "tls.dir": certs.dir}).start().nodes[0]
    password = Path(workspace.path, "password")
    password.write_text("a-password\n")
    with saved(workspace, [("SET", "k", os.urandom(2 << 20)), ("SADD", "s", 1)]) as (old, file), node.client_connection() as new:
        run_all(new, [("ACL", "SETUSER", "ada", "on", ">a-password", "~*", "+@all", "-config", "-info"),
                      ("ACL", "SETUSER", "bob", "on", ">a-password", "~*", "+@read", "+@connection")])
        words = (file, "--to=127.0.0.1:%d" % node.tls, "--password-file", password)
        cairnd("import", *words, "--user=ada", "--tls", code=1, says="unknown CA")
        cairnd("import", *words, "--user=bob", "--cacert", certs.ca, code=1, says="NOPERM")
        cairnd("import", *words, "--user=ada", "--cacert", certs.ca, says="imported 2 keys")
        cairnd("verify", *words, "--user=bob", "--cacert", certs.ca, says="all equal")
        expect_equal(node, old)


def lost_replies(workspace):
    """A relay cuts the connection in place of passing on a reply: the piece or key is written, and is sent again."""
    node = Cluster(workspace.path, 1, SMALL_PIECES).start().nodes[0]
    cut = set()

    def relay():
        with contextlib.suppress(OSError):
            while True:
                with listener.accept()[0] as near, socket.create_connection(("127.0.0.1", node.client)) as far:
                    token = None
                    while data := (side := select.select([near, far], [], [])[0][0]).recv(1 << 20):
                        if side is near and (found := re.findall(rb"import-\w+-\d+|ABSTTL", data)):
                            token = found[-1]
                        if side is far and token and token not in cut and (token == b"ABSTTL" or b"*" in data):  # of RESTORE or EXEC
                            cut.add(token)
                            break
                        (far if side is near else near).sendall(data)

    with saved(workspace, every_type("", 600)) as (old, file), socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=relay, daemon=True).start()
        cairnd("import", "--to=127.0.0.1:%d" % listener.getsockname()[1], file, says="imported 7 keys")
        expect(len(cut) > 20, "only %d replies were lost" % len(cut))
        expect_equal(node, old)


def kills(workspace, size, victims):
    """Each death comes while the importer stands still in the middle of its keys."""
    cluster = Cluster(workspace.path, 3, SMALL_PIECES).start()
    commands = [("RPUSH", "list", *range(at, at + 1000)) for at in range(0, 20 * size, 1000)] + [("SET", i, i) for i in range(size)]
    with saved(workspace, commands) as (old, file):
        for victim in victims:
            leader = cluster.leader_of("list")
            others = [node for node in cluster.nodes if node is not leader]
            nodes = [leader, *others] if victim == "connected leader" else others
            words = [BINARY, "import", to(*nodes), file, "--timeout=%d" % (1 if victim == "all" else 60)]
            with others[0].client_connection(60) as new:
                run_all(new, [("FLUSHALL",)])
                with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as importer:
                    wait_for(lambda: b"keys=" in new("INFO", "keyspace"), "the first piece", 120, pause=0.001)
                    importer.send_signal(signal.SIGSTOP)
                    unfinished = str(new("LLEN", "list")).startswith("LOADING")
                    if victim == "signal":
                        importer.terminate()
                    else:
                        {"importer": importer, "all": cluster}.get(victim, leader).kill()
                    importer.send_signal(signal.SIGCONT)
                    said = importer.communicate(timeout=600)[0]
            expect(unfinished, "the list was complete too early")
            if victim == "all":
                expect(importer.returncode == 1 and "given up" in said and "undoes the import" in said, said)
                break
            if victim in ("importer", "signal"):
                expect(victim == "importer" or "undoes the import" in said, said)
                cairnd("import", to(*others), file, "--existing=skip")
            else:
                expect(importer.returncode == 0, "%s: %s" % (victim, said))
                leader.start()
            cairnd("verify", to(*others), file, says="all equal")
            with others[0].client_connection(60) as new:
                expect(new("LRANGE", "list", 0, -1) == old("LRANGE", "list", 0, -1), "the list after the death of " + victim)
            cluster.wait_ready()


def largest(workspace):
    """A string of 32 MiB, and a list that no RESTORE could take."""
    node = Cluster(workspace.path, 1).start().nodes[0]
    commands = [("SET", "string", os.urandom(32 << 20))] + [("RPUSH", "list", os.urandom(1 << 20)) for _ in range(40)]
    with saved(workspace, commands + every_type("many:", 50_000)) as (old, file):
        cairnd("import", to(node), file)
        cairnd("verify", to(node), file)
        expect_equal(node, old)


@contextlib.contextmanager
def loaded(workspace, path):
    """A client of the first server that loads the file, or None."""
    for program in filter(None, ("redis-server", os.environ.get("REDIS_8"), os.environ.get("VALKEY_9"))):
        directory = workspace.sub(str(time.monotonic_ns()))
        shutil.copy(path, os.path.join(directory, "dump.rdb"))
        with client_if_loaded(directory, program=program) as old:
            if old:
                yield old
                return
    yield None


def given_files(workspace, folder, settings):
    """Each RDB file in the folder imports with the contents that a real server loads from it."""
    node = Cluster(workspace.path, 1, settings).start().nodes[0]
    for path in sorted(Path(folder).glob("*.rdb")):
        with node.client_connection() as new, loaded(workspace, path) as old:
            run_all(new, [("FLUSHALL",), ("FUNCTION", "FLUSH")])
            said = cairnd("import", to(node), path, *(["--skip-unsupported"] if old is None else []), code=None if old is None else 0)
            print("  %s%s: %s" % (path.name, "" if old else " (no server loads it)", "; ".join(said.splitlines())))
            if old:
                cairnd("verify", to(node), path)
                expect_equal(node, old, not isinstance(old("HPEXPIRETIME", "none", "FIELDS", 1, "f"), Error))


def main():
    runner = Runner(__doc__)
    runner.check("import_recipe", recipe)
    runner.check("import_types_and_differences", types_and_differences)
    runner.check("import_scores_in_both_versions", scores_in_both_versions)
    runner.check("import_prefix_rules", prefix_rules)
    runner.check("import_bad_input", lambda workspace: bad_input(workspace, runner.rounds(23, 1)))
    runner.check("import_user_and_tls", user_and_tls)
    runner.check("import_lost_replies", lost_replies)
    runner.check("import_kills", lambda workspace: kills(workspace, 1500, ("importer", "connected leader", "all")))
    if runner.arguments.full:
        runner.check("import_more_kills", lambda workspace: kills(workspace, runner.rounds(0, 50_000), ("signal", "leader", "connected leader")))
        runner.check("import_largest", largest)
    runner.check_with("RDB_FILES", "import_given_files", lambda workspace, folder: given_files(workspace, folder, FEW_RANGES))
    runner.check_with("RDB_FILES", "import_given_files_in_pieces", lambda workspace, folder: given_files(workspace, folder, SMALL_PIECES))
    runner.finish()


if __name__ == "__main__":
    main()
