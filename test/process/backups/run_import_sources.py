#!/usr/bin/env python3
"""An import succeeds only with the right data, also if Sentinel monitors its source or the source hides some facts.

VALKEY_9 may name a further source."""
import contextlib
from pathlib import Path

from following_import import caught_up, following, of, redis, rewritten
from harness.cluster import Cluster, expect, free_base, wait_for
from harness.command_line import cairnd
from harness.redis_server import RedisServer
from harness.resp import Client, encode
from harness.runner import Runner
from harness.sample_data import FEW_RANGES, LIBRARY, run_all, to


class Sentinel(RedisServer):
    """Monitors `master` under the name `old`, and fails over alone."""

    def __init__(self, workspace, master, program):
        self.port = free_base()
        file = Path(workspace.sub("sentinel"), "sentinel.conf")
        file.write_text("port %d\nbind 127.0.0.1\ndir %s\nsentinel monitor old 127.0.0.1 %d 1\n" % (self.port, file.parent, master.port))
        self.words = [program, str(file), "--sentinel"]
        self.start()


def sentinels_of(server):
    return server("PUBSUB", "NUMSUB", "__sentinel__:hello")[1]


@contextlib.contextmanager
def monitored(workspace, program):
    with redis(workspace, program=program) as old, redis(workspace, "--replicaof", "127.0.0.1", old.port, program=program) as replica:
        caught_up(workspace, old)
        with Sentinel(workspace, old, program) as process, Client(process.port) as sentinel:
            wait_for(lambda: sentinels_of(old) == sentinels_of(replica) == 1, "the sentinel", 60)
            yield old, replica, sentinel


def switch_under_sentinel(workspace, program="redis-server"):
    """`--switch` is refused while a Sentinel watches the source, and works after the source is removed from it."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    with monitored(workspace, program) as (old, _, sentinel), node.client_connection() as new:
        run_all(old, [("ACL", "SETUSER", "ada", "on", ">pw", "~*", "+@all", "-pubsub")])
        cairnd("import", to(node), of(old), "--switch", code=1, says="SENTINEL REMOVE", cwd=workspace.path)
        cairnd("import", to(node), of(old).replace("//", "//ada@"), "--switch", code=1, says="Allow PUBSUB NUMSUB", cwd=workspace.path,
               env={"CAIRN_SOURCE_PASSWORD": "pw"})
        expect(old("SET", "k", 1) == b"OK", "a refused switch has paused the source")
        with following(workspace, old, to(node)) as importer:
            try:
                wait_for(lambda: new("GET", "k") == b"1", "the import", 60)
                cairnd("verify", to(node), of(old), says="all equal", cwd=workspace.path)
            finally:
                importer.kill()
        run_all(sentinel, [("SENTINEL", "REMOVE", "old")])
        wait_for(lambda: sentinels_of(old) == 0, "the sentinel to leave")
        run_all(old, [("INCR", "k")])
        cairnd("import", to(node), of(old), "--switch", says="switched", cwd=workspace.path)
        cairnd("verify", to(node), of(old), says="all equal", cwd=workspace.path)
        expect(new("INCR", "k") == 3, "the last write")


def replaced_master(workspace, program="redis-server"):
    """The operator pauses the master, and Sentinel promotes the replica, which acknowledges a write."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    with monitored(workspace, program) as (old, replica, sentinel):
        cairnd("import", to(node), of(old), "--scan", cwd=workspace.path)
        run_all(sentinel, [("SENTINEL", "SET", "old", "down-after-milliseconds", 3000)])
        run_all(old, [("CLIENT", "PAUSE", 300_000, "WRITE")])

        def replica_takes_write():
            with Client(replica.port) as client:  # The promotion closes all connections.
                return client("SET", "late", 1) == b"OK"

        wait_for(replica_takes_write, "the failover", 60)
        cairnd("verify", to(node), of(old), code=1, says="Sentinel", cwd=workspace.path)


def hidden_facts(workspace):
    """A source that hides INFO fields or commands is imported completely or refused, and never taken for empty."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    hidden = {b"# Keyspace": b"#", b"db0:keys": b"#", b"db3:keys": b"#", b"cluster_enabled": b"#", b"master_repl_offset": b"#"}
    with redis(workspace, "--rename-command", "PEXPIRETIME", "") as old, rewritten(old.port, hidden) as source, node.client_connection() as new:
        run_all(old, [("SET", "a", 1), ("SELECT", 3), ("SET", "b", 2), ("FUNCTION", "LOAD", LIBRARY),
                      ("ACL", "SETUSER", "ada", "on", ">pw", "~*", "+@all", "-select")])
        cairnd("verify", to(node), source, code=1, says="db 3 key 'b': missing", cwd=workspace.path)
        cairnd("import", to(node), source.replace("//", "//ada@"), "--scan", code=1, says="unknown which databases", cwd=workspace.path,
               env={"CAIRN_SOURCE_PASSWORD": "pw"})
        cairnd("import", to(node), source, "--scan", says="imported 2 keys and 1 library", cwd=workspace.path)
        cairnd("verify", to(node), source, says="compared 2 keys: all equal", cwd=workspace.path)
        run_all(old, [("FLUSHDB",)])
        cairnd("verify", to(node), source, code=1, says="db 3 key 'b'", cwd=workspace.path)
        run_all(old, [("SET", "b", 2)])
        run_all(new, [("FLUSHALL",)])
        with rewritten(old.port, {b"0\r\n*1\r\n$1\r\nb\r\n": b"0\r\n*0\r\n"}, pad=False) as without_keys:
            for words in ("import", "--scan"), ("verify",):
                cairnd(*words, to(node), without_keys, code=1, says="SCAN finds no key in database 3", cwd=workspace.path)
        cairnd("import", to(node), source, "--switch", code=1, says="no master_repl_offset", cwd=workspace.path)
        expect(old("INCR", "b") == 3, "the source stays paused")
    with redis(workspace, "--replicaof", "127.0.0.1", free_base()) as empty:
        for words in ("import", "--scan"), ("verify",):
            cairnd(*words, to(node), of(empty), code=1, says="without a link to its master", cwd=workspace.path)


def unknown_commands(workspace):
    """The source knows LMOVE only under a name that Cairn lacks, and passes it on under that name."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    file = Path(workspace.path, "left-out")
    options = to(node), "--skip-unsupported", "--left-out", file
    renamed = "--rename-command", "LMOVE", "SHIFT", "--rename-command", "FLUSHDB", "WIPE"
    with redis(workspace, *renamed) as old, node.client_connection() as new:
        run_all(old, [("RPUSH", "queue", "a", "b"), ("RPUSH", "working", "c"), ("SET", "LEFT", 1)])
        with following(workspace, old, *options) as importer:
            try:
                caught_up(workspace, old)
                run_all(old, [("SHIFT", "queue", "working", "LEFT", "RIGHT"), ("RPUSH", "working", "d")])
                caught_up(workspace, old)
            finally:
                importer.kill()
        cairnd("import", *options, of(old), "--switch", "--pause=0", says="2 keys left out", cwd=workspace.path)
        expect(new("EXISTS", "queue", "working") == 0 and new("GET", "LEFT") == b"1", "the keys: %s" % new("KEYS", "*"))
        expect([line.split("\t")[1] for line in file.read_text().splitlines()] == ["queue", "working"], file.read_text())
        run_all(new, [("FLUSHALL",)])
        with following(workspace, old, *options) as importer:
            try:
                caught_up(workspace, old)
                run_all(old, [("WIPE",)])
                expect(importer.wait(30) == 1, "a command without keys was skipped")
            finally:
                importer.kill()


def incomplete_files(workspace):
    """An append-only import is refused if a command's keys are unknown or the base file is empty."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    folder = Path(workspace.sub("folder"))
    increment = folder / "a.1.incr.aof"
    for command in "LMOVEM queue working LEFT RIGHT COUNT 2 BULK", "FT.DROPINDEX people DD", "CLUSTER FLUSHSLOT 1":
        increment.write_bytes(encode("RPUSH", "queue", "a") + encode(*command.split()))
        cairnd("import", to(node), increment, "--skip-unsupported", code=1, says="its keys are unknown")
    increment.write_bytes(encode("RPUSH", "queue", "a") + encode("FT.DICTADD", "words", "a") + encode("VREM", "vectors", "a"))
    (folder / "a.1.base.rdb").touch()
    (folder / "a.manifest").write_text("file a.1.base.rdb seq 1 type b\nfile a.1.incr.aof seq 1 type i\n")
    cairnd("import", to(node), folder, "--skip-unsupported", code=2, says="the keys of the base are missing")
    cairnd("import", to(node), increment, "--skip-unsupported", says="name its directory to get the base too")
    with node.client_connection() as new:
        expect(new("LRANGE", "queue", 0, -1) == [b"a"], "a refused import has written")


def main():
    runner = Runner(__doc__)
    runner.check("switch_under_sentinel", switch_under_sentinel)
    runner.check("replaced_master", replaced_master)
    runner.check_with("VALKEY_9", "switch_under_sentinel_valkey_9", switch_under_sentinel)
    runner.check_with("VALKEY_9", "replaced_master_valkey_9", replaced_master)
    runner.check("hidden_facts", hidden_facts)
    runner.check("unknown_commands", unknown_commands)
    runner.check("incomplete_files", incomplete_files)
    runner.finish()


if __name__ == "__main__":
    main()
