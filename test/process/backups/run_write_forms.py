#!/usr/bin/env python3
"""A live import takes every form of a write as its source passes it on, and keeps track of the keys that it leaves out.

REDIS_8 and VALKEY_9 may name further sources; `scripts/endure write_forms` runs this with them."""
import contextlib
import signal
import socket
import threading
from pathlib import Path

import write_forms
from following_import import caught_up, following, of, redis, said
from harness.cluster import Cluster, expect, free_base, slot_of, wait_for
from harness.command_line import cairnd
from harness.resp import Client, Error
from harness.runner import Runner
from harness.sample_data import FEW_RANGES, LIBRARY, SMALL_PIECES, content, run_all, to

LARGE = b"x" * 70_000  # SMALL_PIECES refuses it.


@contextlib.contextmanager
def importing(workspace, old, *options):
    with following(workspace, old, *options) as importer:
        try:
            caught_up(workspace, old)
            yield importer
            caught_up(workspace, old)
        finally:
            importer.kill()


def listed(path):
    """Reads the file of --left-out."""
    rows = (line.split("\t") for line in path.read_text().splitlines())
    return {(int(database), key): reason for database, key, reason in rows}


def comparable(client, field_expiries):
    """Drops what differs without harm: the bytes of a HyperLogLog, and the consumer that holds what XNACK has released."""
    found = content(client, field_expiries, ("times", "reads"), keys_of_other_types=False)
    del found["libraries"]
    for (database, key), (value, expiry) in found.items():
        if isinstance(value, bytes) and value.startswith(b"HYLL"):
            found[database, key] = client("PFCOUNT", key), expiry
        elif isinstance(value, tuple) and isinstance(value[0], list):
            for group in value[0]:
                group[2] = [(entry, owner, count) for entry, owner, _, count in group[2]]
                group[4] = [consumer for consumer in group[4] if consumer[1]]
    return found


def every_form(workspace, program, tables, foreign=""):
    """Every form of every write command gives equal contents through a live import, or its key is listed as left out."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    forms = write_forms.forms(*tables, foreign)
    left_out = Path(workspace.path, "left-out")
    with contextlib.ExitStack() as stack:
        old, replica, elsewhere = (stack.enter_context(redis(workspace, program=program)) for _ in range(3))
        new = stack.enter_context(node.client_connection())
        dump = old.pipeline([("SET", "a", 1), ("DUMP", "a")])[1]
        with importing(workspace, old, to(node), "--skip-unsupported"):
            replica("REPLICAOF", "127.0.0.1", old.port)  # It shows what the source passes on, which is not always all that it has.
            wait_for(lambda: b"master_link_status:up" in replica("INFO", "replication"), "the replica", 60)
            for number, form in enumerate(forms):
                text = write_forms.START + ";" + form.replace("<port>", str(elsewhere.port))
                run_all(old, write_forms.commands_of(text, "%d:" % number, dump))
            expect(old("WAIT", 2, 90_000) == 2, "it has not caught up: " + said(workspace))
        cairnd("import", to(node), of(old), "--switch", "--pause=0", "--skip-unsupported", "--left-out", left_out, cwd=workspace.path)
        ours, theirs = (comparable(client, len(tables) > 1) for client in (new, replica))
        wrong = {forms[int(key[1].split(b":")[0])] for key in ours.keys() | theirs.keys() if ours.get(key) != theirs.get(key)}
        named = {forms[int(key.split(":")[0])] for _, key in listed(left_out)}
        print("  %d of %d forms arrive; %d make types that Cairn lacks, and are named" % (len(set(forms) - wrong - named), len(forms), len(named)))
        expect(not wrong, "these forms differ: %s" % sorted(wrong))
        expect(named == set(write_forms.forms(foreign)), "these forms are left out: %s" % sorted(named))
        cairnd("verify", to(node), of(replica), "--skip-unsupported", says="all equal", cwd=workspace.path)
        run_all(new, [("PFADD", "0:p", "another")])
        cairnd("verify", to(node), of(replica), "--skip-unsupported", code=1, says="'0:p': another value", cwd=workspace.path)


def left_out_keys(workspace):
    """Keys that derive from a left-out value are left out and listed too, also across restarts of the importer."""
    node = Cluster(workspace.path, 1, SMALL_PIECES).start().nodes[0]
    file = Path(workspace.path, "left-out")
    options = to(node), "--skip-unsupported"
    with redis(workspace, "--appendonly", "yes") as old, node.client_connection() as new:
        run_all(old, [("SET", name, LARGE) for name in ("renamed", "changed", "replaced", "deleted", "moved")]
                + [("RPUSH", "queue", LARGE, 1), ("SADD", "set", LARGE, "a"), ("HSET", "hash", "f", LARGE)])
        with importing(workspace, old, *options):
            run_all(old, [("MSET", "target", 1, "copy", 1), ("RENAME", "renamed", "target"), ("SET", "renamed", "new"), ("APPEND", "changed", "x"),
                          ("COPY", "changed", "copy", "REPLACE"), ("SET", "replaced", "small", "XX"), ("DEL", "deleted"), ("INCR", "deleted"),
                          ("MOVE", "moved", 2), ("HSET", "hash", "g", 1), ("RPUSH", "new jobs", 1, 2), ("LMOVE", "new jobs", "queue", "LEFT", "LEFT"),
                          ("RPOPLPUSH", "queue", "working"), ("SMOVE", "set", "small set", "a"), ("SUNIONSTORE", "union", "set", "small set"),
                          ("SET", "late", 1), ("SET", "late", LARGE)])
        for _ in range(2):  # An importer that is killed knows the names again, whether or not it has reached a checkpoint.
            with importing(workspace, old, *options):
                run_all(old, [("SETBIT", "bits", 300_000_000, 1), ("APPEND", "bits", "x"), ("SETBIT", "bits", 2, 1), ("INCR", "{bits}count"),
                              ("APPEND", "target", "x"), ("APPEND", "late", "x")])
        text = cairnd("import", *options, of(old), "--switch", "--pause=0", "--left-out", file, says="; 11 keys left out", cwd=workspace.path)
        expect("limits.command_bytes in a hash: 'hash'" in text and "refused APPEND: 'bits'" in text, text)
        absent = {(0, key) for key in "target changed copy queue working set union hash late bits".split()} | {(2, "moved")}
        expect(listed(file).keys() == absent, listed(file))
        wanted = {key: value for key, value in content(old).items() if key == "libraries" or (key[0], key[1].decode()) not in absent}
        expect(content(new) == wanted, "the other keys differ: %s" % content(new))
        run_all(new, [("SET", "changed", "x")])
        lines = cairnd("verify", *options, of(old), code=1, cwd=workspace.path)
        expect("'changed': left out, but the cluster has" in lines and "'working': missing" in lines, lines)

        run_all(new, [("FLUSHALL",)])
        run_all(old, [("DEL", "bits"), ("BGREWRITEAOF",)])
        wait_for(lambda: b"aof_rewrite_in_progress:0" in old("INFO", "persistence"), "the rewrite")
        run_all(old, [("SWAPDB", 0, 2), ("RENAME", "moved", "again"), ("SELECT", 2), ("FLUSHDB",), ("APPEND", "changed", "x"), ("PING",)])
        cairnd("import", *options, Path(old("CONFIG", "GET", "dir")[1].decode(), "appendonlydir"), "--left-out", file)
        expect(listed(file).keys() == {(0, "again")} and content(new).keys() == {"libraries", (2, b"changed")}, listed(file))


def key_stays_absent(workspace, program, commands, wanted):
    """A key that these commands delete, or replace with an unsupported value, does not exist after the import."""
    node, bus = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0], free_base()
    with redis(workspace, "--cluster-enabled", "yes", "--cluster-port", bus, "--cluster-announce-ip", "127.0.0.1", program=program) as old:
        old("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_for(lambda: old("SET", "k", 1) == b"OK", "the slots")
        with importing(workspace, old, to(node), "--skip-unsupported"):
            run_all(old, commands)
        cairnd("import", to(node), of(old), "--switch", "--skip-unsupported", says=wanted, cwd=workspace.path)
        with node.client_connection() as new:
            expect(new("GET", "k") is None, "the key has a value that the source lacks")


def refused_write(workspace):
    """A write beyond Cairn's limits ends a live import with advice, and --skip-unsupported then leaves its key out."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    with redis(workspace) as old, node.client_connection() as new, following(workspace, old, to(node)) as importer:
        try:
            caught_up(workspace, old)
            run_all(old, [("SETBIT", "long", 320_000_000, 1), ("APPEND", "long", "x"), ("SET", "k" * 70_000, 1), ("INCR", "count")])
            expect(importer.wait(60) == 1 and "--skip-unsupported leaves its keys out" in said(workspace), said(workspace))
            expect("beyond 32 MiB" in said(workspace), "the limit is not named: " + said(workspace))
        finally:
            importer.kill()
        cairnd("import", to(node), of(old), "--switch", "--skip-unsupported", says="left out", cwd=workspace.path)
        expect(new("MGET", "long", "count") == [None, b"1"], "the other key")


def refused_at_unknown_level(workspace):
    """Without INFO the importer cannot tell whether an upgrade would help, so it must keep the key."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    with redis(workspace) as old, node.client_connection() as new:
        run_all(new, [("ACL", "SETUSER", "default", "-info")])
        run_all(old, [("SET", "long", "kept")])
        with following(workspace, old, to(node), "--skip-unsupported") as importer:
            try:
                caught_up(workspace, old)
                run_all(old, [("SETBIT", "long", 320_000_000, 1), ("APPEND", "long", "x")])
                expect(importer.wait(60) == 1 and "allow INFO" in said(workspace), said(workspace))
            finally:
                importer.kill()
        expect(new("GETRANGE", "long", 0, 3) == b"kept", "the key of the refused write")


@contextlib.contextmanager
def relay(port, at_pause):
    """Passes connections on to `port`, and calls `at_pause` before it passes CLIENT PAUSE on."""
    def pump(one, other):
        with contextlib.suppress(OSError):
            while data := one.recv(65536):
                if b"\r\nPAUSE\r\n" in data:
                    at_pause()
                other.sendall(data)
            other.shutdown(socket.SHUT_RDWR)

    def accept(door):
        with contextlib.suppress(OSError):
            while True:
                pair = door.accept()[0], socket.create_connection(("127.0.0.1", port))
                for ends in pair, pair[::-1]:
                    threading.Thread(target=pump, args=ends, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as door:
        threading.Thread(target=accept, args=(door,), daemon=True).start()
        yield "--from=redis://127.0.0.1:%d" % door.getsockname()[1]


def failed_switch(workspace):
    """A switch that fails or is interrupted lets the source take writes again, and can be repeated."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    with redis(workspace) as old, relay(old.port, lambda: node.process.send_signal(signal.SIGSTOP)) as source, Client(old.port, 20) as writer:
        run_all(old, [("SET", "a", 1)])
        cairnd("import", to(node), source, "--switch", "--timeout=2", code=1, says="The source takes writes again", cwd=workspace.path)
        node.process.send_signal(signal.SIGCONT)
        expect(writer("INCR", "a") == 2, "after a failure")
        with following(workspace, old, to(node), "--switch", source=source) as importer:
            wait_for(lambda: "takes no writes" in said(workspace), "the pause", 60)
            importer.send_signal(signal.SIGINT)
        node.process.send_signal(signal.SIGCONT)
        expect(importer.returncode == -signal.SIGINT and "interrupted. The source takes writes again" in said(workspace), said(workspace))
        expect(writer("INCR", "a") == 3, "after Ctrl-C")
        cairnd("import", to(node), of(old), "--switch", says="switched", cwd=workspace.path)
        cairnd("verify", to(node), of(old), says="all equal", cwd=workspace.path)


def pause_outlasts_switch(workspace):
    """A client that has stayed with the source gets no write acknowledged when the time of --pause is over."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    with redis(workspace) as old, Client(old.port, 8) as writer:
        run_all(old, [("SET", "a", 1)])
        cairnd("import", to(node), of(old), "--switch", "--pause=5", says="until CLIENT UNPAUSE", cwd=workspace.path)
        with contextlib.suppress(TimeoutError):
            expect(False, "the source answers a write with %s" % writer("INCR", "a"))
        expect(old("GET", "a") == b"1", "the source has taken a write")


def scan_without_functions(workspace):
    """If the source hides FUNCTION, `import --scan` fails only when it has libraries, unless they are left out."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    with redis(workspace, "--rename-command", "FUNCTION", "hidden") as old, node.client_connection() as new:
        run_all(old, [("SET", "a", 1)])
        words = "import", to(node), of(old), "--scan", "--existing=replace"
        expect("warning" not in cairnd(*words, says="imported 1 key", cwd=workspace.path), "a source without functions")
        expect(not isinstance(old("hidden", "LOAD", LIBRARY), Error), "the library")
        cairnd(*words, code=1, says="--skip-unsupported leaves its functions out", cwd=workspace.path)
        cairnd(*words, "--skip-unsupported", says="left out: the functions", cwd=workspace.path)
        cairnd("verify", to(node), of(old), "--skip-unsupported", says="all equal", cwd=workspace.path)
        expect(new("GET", "a") == b"1", "the key")


def main():
    runner = Runner(__doc__)
    later = write_forms.COMMON, write_forms.FIELD_EXPIRIES
    runner.check("write_forms_redis_7", lambda workspace: every_form(workspace, "redis-server", [write_forms.COMMON]))
    runner.check_with("REDIS_8", "write_forms_redis_8",
                      lambda workspace, program: every_form(workspace, program, [*later, write_forms.REDIS_8], write_forms.REDIS_8_FOREIGN))
    runner.check_with("VALKEY_9", "write_forms_valkey_9", lambda workspace, program: every_form(workspace, program, [*later, write_forms.VALKEY_9]))
    runner.check("left_out_keys", left_out_keys)
    overwritten = [("DEL", "k"), ("ARSET", "k", 0, "a"), ("SET", "k", 100, "KEEPTTL"), ("INCR", "k")]
    runner.check_with("REDIS_8", "left_out_array", lambda w, program: key_stays_absent(w, program, overwritten, "1 key left out"))
    runner.check_with("VALKEY_9", "flushed_slot",
                      lambda w, program: key_stays_absent(w, program, [("CLUSTER", "FLUSHSLOT", slot_of("k"))], "switched"))
    runner.check("left_out_after_refusal", refused_write)
    runner.check("refused_at_unknown_level", refused_at_unknown_level)
    runner.check("failed_switch", failed_switch)
    runner.check("pause_outlasts_switch", pause_outlasts_switch)
    runner.check("scan_without_functions", scan_without_functions)
    runner.finish()


if __name__ == "__main__":
    main()
