#!/usr/bin/env python3
"""An import succeeds only with the right data, also if Sentinel monitors its source or the source hides some facts.

REDIS_6, REDIS_7_4, REDIS_8 and VALKEY_9 may name further sources."""
import contextlib
import random
import re
from pathlib import Path

from following_import import caught_up, following, of, redis, rewritten
from harness.cluster import ROOT, Cluster, expect, free_base, wait_for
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


def edited_manifests(workspace):
    """A manifest gives all its files as any editor saves it, and is refused if a file would come twice or too early."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    manifest = Path(workspace.sub("folder"), "a.manifest")
    lines = ["file base seq 1 type b", "file nine seq 9 type i", "file ten seq 10 type i"]
    for line in lines:
        manifest.with_name(line.split()[1]).write_bytes(encode("RPUSH", "queue", line))
    for text in "\r".join(lines), "\ufeff" + "\r\n".join(lines) + "\r\n\r\n", "# mended\n  " + " \n \n".join(lines):
        manifest.write_bytes(text.encode())
        for path in manifest, manifest.parent:
            cairnd("import", to(node), path, "--dry-run", says="would import 3 commands")
    for text, says in ((" ".join(lines).encode(), "is malformed"), ("\n".join(lines).encode("utf-16"), "UTF-16"),
                       ("\n".join(lines + lines[2:]).encode(), "repeated"), ("\n".join(lines[::-1]).encode(), "out of order"),
                       ("\n".join(lines[:1] + lines).encode(), "second base"), (("\n" * 2**18).join(lines).encode(), "256 KiB")):
        manifest.write_bytes(text)
        cairnd("import", to(node), manifest.parent, "--dry-run", code=2, says=says)


def arriving_slots(workspace, program):
    """During a slot migration, the file of the master that gets the slots is refused, and that of their owner is taken."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    folders, buses = [workspace.sub(name) for name in ("owner", "heir")], [free_base(), free_base()]
    with contextlib.ExitStack() as stack:
        owner, heir = servers = [stack.enter_context(redis(workspace, "--cluster-enabled", "yes", "--cluster-port", bus, "--enable-debug-command", "yes",
                                                           program=program, directory=folder)) for folder, bus in zip(folders, buses)]
        run_all(owner, [("CLUSTER", "ADDSLOTSRANGE", 0, 16382), ("CLUSTER", "MEET", "127.0.0.1", heir.port, buses[1])])
        run_all(heir, [("CLUSTER", "ADDSLOTS", 16383)])
        wait_for(lambda: all(b"cluster_state:ok" in server("CLUSTER", "INFO") for server in servers), "Redis Cluster", 60)
        run_all(owner, [("SET", "{bar}%d" % i, i) for i in range(10)] + [("DEBUG", "ASM-FAILPOINT", "migrate-main-channel", "handoff-prep")])
        run_all(heir, [("SAVE",)])
        cairnd("import", to(node), Path(folders[1], "dump.rdb"), says="imported 0 keys")
        run_all(heir, [("CLUSTER", "MIGRATION", "IMPORT", 0, 8000)])
        wait_for(lambda: b"wait-stream-eof" in heir("CLUSTER", "MIGRATION", "STATUS", "ALL")[0], "the keys of the slots", 60)
        for server in servers:
            wait_for(lambda: server("SAVE") == b"OK", "the end of the process that has sent the keys", 30)
    cairnd("import", to(node), Path(folders[1], "dump.rdb"), "--skip-unsupported", code=1, says="while slots were arriving")
    cairnd("import", to(node), Path(folders[0], "dump.rdb"), says="imported 10 keys")


def random_stream_commands(rng, key):
    """Workers read, restart, claim and acknowledge. No entry is deleted while it is pending, because Redis 6 would keep it so."""
    commands = [("XADD", key, number, "f", "v") for number in range(1, 9)] + [("XDEL", key, 4), ("XGROUP", "CREATE", key, "g", 0)]
    for _ in range(6):
        name, entry = rng.choice("abc"), rng.randint(1, 9)
        commands.append(rng.choice((f"XREADGROUP GROUP g {name} COUNT 3 STREAMS {key} >", f"XREADGROUP GROUP g {name} STREAMS {key} 0",
                                    f"XREADGROUP GROUP g {name} COUNT 1 NOACK STREAMS {key} >", f"XACK {key} g {entry}",
                                    f"XCLAIM {key} g {name} 0 {entry}", f"XAUTOCLAIM {key} g {name} 0 {entry} COUNT 1")).split())
    return commands


def cutover_by_the_manual(workspace, program="redis-server"):
    """The manual's user can import and verify. What Redis does not replicate is no difference, but what it replicates is."""
    node, rng = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0], random.Random(1)
    user = re.search(r"^ACL SETUSER importer [^`]*", Path(ROOT, "docs/operating/migration.md").read_text(), re.M)[0].split()
    with redis(workspace, program=program) as old, node.client_connection() as new:
        if b"redis_version:6." in old("INFO", "server"):
            user.remove("+function|dump")
        else:
            run_all(old, [("FUNCTION", "LOAD", LIBRARY)])
        run_all(old, [user, ("SELECT", 3), ("SET", "k", 1, "EX", 9999), ("SELECT", 0)])
        Path(workspace.path, "password").write_text("PASSWORD\n")
        origin, words = of(old).replace("//", "//importer@"), (to(node), "--from-password-file=password")
        cairnd("import", origin, *words, "--scan", "--dry-run", says="would import 1 key", cwd=workspace.path)
        with following(workspace, old, *words, source=origin) as importer:
            try:
                caught_up(workspace, old)
                run_all(old, [command for number in range(60) for command in random_stream_commands(rng, "s%d" % number)])
                for key in "count", "owner", "stranger":
                    run_all(old, [("XGROUP", "CREATE", key, "g", 0, "MKSTREAM"), ("XADD", key, 1, "f", "v"), ("XGROUP", "CREATECONSUMER", key, "g", "b"),
                                  ("XREADGROUP", "GROUP", "g", "a", "STREAMS", key, ">")])
                caught_up(workspace, old)
            finally:
                importer.kill()
        cairnd("import", origin, *words, "--switch", says="switched", cwd=workspace.path)
        said = cairnd("verify", origin, *words, says="all equal", cwd=workspace.path)
        expect("higher delivery counts" in said and "further consumers" in said and "left out" not in said, said)
        run_all(new, [("XCLAIM", "count", "g", "a", 0, 1), ("XCLAIM", "owner", "g", "b", 0, 1, "JUSTID"), ("XGROUP", "CREATECONSUMER", "stranger", "g", "c")])
        cairnd("verify", origin, *words, code=1, says="3 differences", cwd=workspace.path)


def main():
    runner = Runner(__doc__)
    runner.check("switch_under_sentinel", switch_under_sentinel)
    runner.check("replaced_master", replaced_master)
    runner.check_with("VALKEY_9", "switch_under_sentinel_valkey_9", switch_under_sentinel)
    runner.check_with("VALKEY_9", "replaced_master_valkey_9", replaced_master)
    runner.check("hidden_facts", hidden_facts)
    runner.check("unknown_commands", unknown_commands)
    runner.check("incomplete_files", incomplete_files)
    runner.check("edited_manifests", edited_manifests)
    runner.check_with("REDIS_8", "arriving_slots", arriving_slots)
    runner.check("cutover_by_the_manual", cutover_by_the_manual)
    for variable in "REDIS_6", "REDIS_7_4", "REDIS_8", "VALKEY_9":
        runner.check_with(variable, "cutover_by_the_manual_" + variable.lower(), cutover_by_the_manual)
    runner.finish()


if __name__ == "__main__":
    main()
