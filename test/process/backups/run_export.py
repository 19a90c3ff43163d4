#!/usr/bin/env python3
"""`cairnd export` and `redis-cli --rdb`, with files that redis-server loads.

With --full they also go to the programs that REDIS_7_2, REDIS_8, VALKEY_8 and VALKEY_9 name."""
import os
import pty
import random
import re
import resource
import signal
import socket
import subprocess
import threading
from pathlib import Path

from exported_files import large_values, loaded, redis_cli, source
from harness.cluster import BINARY, ROOT, Cluster, expect, wait_for
from harness.command_line import cairnd
from harness.resp import Error, encode
from harness.runner import Runner
from harness.sample_data import FEW_RANGES, LATER, LIBRARY, content, every_type, expect_equal, run_all, to
from harness.tls import Certs, TlsCluster

# With its head it has 16,383 bytes in a listpack, whose length the servers write in two ways.
ODD_ITEM = b"x" * 16378


def admin(node):
    return "--address=127.0.0.1:%d" % node.admin


def out_and_back(workspace, program, target, count, settings):
    """An export of all types loads into the target server with equal contents, and that server's own file imports again."""
    cluster = Cluster(workspace.path, 3, settings).start()
    node, file = cluster.nodes[1], Path(workspace.sub("files"), "dump.rdb")
    has_expiries = target not in ("redis-7.0", "redis-7.2", "valkey-8")
    with node.client_connection(120) as client:
        run_all(client, every_type("small:", 5) + every_type("large:", 200) + large_values(count) + [
            ("FUNCTION", "LOAD", LIBRARY), ("SET", "", ""), ("PFADD", "sketch", 1, 2), ("GEOADD", "places", 13, 52, "here"),
            ("XADD", "odd", "1-1", "f", ODD_ITEM, "g", b"y" * 2097146), ("XADD", "odd", "2-1", "f", 1), ("XGROUP", "CREATE", "empty", "g", 0, "MKSTREAM"),
            ("SET", "due", 1, "PX", 1), ("RPUSH", "gone", *range(300)), ("DEL", "gone"), ("LINSERT", "large:list", "BEFORE", "e7", "new"),
            ("SELECT", 3), ("SET", "small:string", 3), ("SELECT", 0)])
        if has_expiries:
            run_all(client, [("HPEXPIREAT", "wide", LATER + i, "FIELDS", 1, i) for i in (1, 2, count - 1)] + [("HPEXPIRE", "wide", 1, "FIELDS", 1, 3)])
    cairnd("export", source(node), "--for", target, file, says="exported 26 keys")
    with loaded(file, program) as server:
        expect_equal(node, server, has_expiries)
        expect(server("XREVRANGE", "odd", "+", "-")[1][1][1] == ODD_ITEM, "the long item is not read backwards")
        server("SAVE")
    cairnd("verify", to(node), file, says="all equal")
    with node.client_connection(120) as client:
        run_all(client, [("FLUSHALL",), ("FUNCTION", "FLUSH")])
    cairnd("import", to(node), file, says="imported 26 keys and 1 library")
    cairnd("export", source(node), "--for", target, file)
    cairnd("verify", to(node), file, says="all equal")


def recipes(workspace):
    """The manual's export commands give a file that Redis loads, and replication commands are refused with advice."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    with node.client_connection() as client:
        run_all(client, every_type("", 5) + [("FUNCTION", "LOAD", LIBRARY)])
    section = Path(ROOT, "docs/operating/migration.md").read_text().split("\n## Export to Redis\n")[1]
    for script in re.findall(r"^```\n(.*?)^```$", section, re.M | re.S):
        script = script.replace("cairnd ", BINARY + " ").replace("CAIRN:6379", "127.0.0.1:%d" % node.client)
        done = subprocess.run(["bash", "-ec", script.replace("-h CAIRN", "-p %d" % node.client)], capture_output=True, text=True,
                              timeout=60, cwd=workspace.path, stdin=subprocess.DEVNULL)
        expect(done.returncode == 0, script + done.stdout + done.stderr)
        with loaded(Path(workspace.path, "dump.rdb")) as server:
            expect_equal(node, server)
        os.remove(Path(workspace.path, "dump.rdb"))
    keyboard, terminal = pty.openpty()
    subprocess.run([BINARY, "export", source(node), "--for=redis-7.0", Path(workspace.path, "dump.rdb")], stdout=terminal, stderr=terminal, check=True)
    expect(b"] 100%" in os.read(keyboard, 1 << 16), "a terminal sees no bar")
    with node.client_connection() as client:
        for words, says in ((("SYNC",), "cairnd export"), (("PSYNC", "?", -1), "no replication stream"), (("REPLCONF", "ack", 1), "Unrecognized"),
                            (("REPLCONF", "capa"), "syntax"), (("REPLCONF", "cairn-for", "memcached"), "no file")):
            expect(says in client(*words), "%s is not refused" % (words,))


def losses(workspace):
    """Also: keyspaces of every kind, and a convergent one whose replicas differ."""
    cluster = Cluster(workspace.path, 3, FEW_RANGES).start()
    node, file = cluster.nodes[0], Path(workspace.sub("files"), "dump.rdb")
    for name, number, *more in (("carts", 1, "--consensus=quorum", "--prefix=cart:", "--ranges=1"), ("sorted", 2, "--sharding=range"),
                                ("both", 16, "--consensus=quorum", "--siblings", "--ranges=1"),
                                ("far", 20, "--consensus=zab", "--ranges=1")):
        cairnd("keyspace", "create", name, "--number", number, *more, admin(node))
    with node.client_connection() as client:
        run_all(client, [("TS.ADD", "heat", 1, 1), ("TS.ADD", "cold", 1, 1), ("HSET", "h", "f", 1, "g", 2), ("HPEXPIREAT", "h", LATER, "FIELDS", 1, "f"),
                         ("FT.CREATE", "by-f", "PREFIX", 1, "h", "SCOPE", "GLOBAL", "SCHEMA", "f", "TAG"),
                         ("SELECT", 20), ("SET", "k", 20), ("SELECT", 2), ("SET", "k", 2),
                         ("SELECT", 16), ("SET", "k", "older"), ("CAIRN.RESOLVE", "k", "", "newer"),
                         ("SELECT", 1), ("SET", "cart:deleted", 1), ("SADD", "cart:set", 1), *(("SET", "cart:%d" % i, "x" * 20_000) for i in range(60))])
        cluster.nodes[2].kill()
        run_all(client, [("DEL", "cart:deleted"), ("SADD", "cart:set", 2), ("INCRBY", "cart:count", 5), ("HSET", "cart:hash", "f", 1),
                         ("PEXPIREAT", "cart:hash", LATER)])
    node = cluster.nodes[2]
    node.start()
    node.wait_ready()
    said = cairnd("export", source(node), "--for=redis-7.0", file, code=1, says="--lossy")
    refused = redis_cli(node.client, file.with_name("cli.rdb"))
    expect(not os.listdir(file.parent), "a refused export has left a file")
    expect(refused.returncode != 0 and "2 time series" in refused.stderr and "fields" not in refused.stderr, refused.stderr)
    warned = cairnd("export", source(node), "--for=redis-7.0", "--lossy", file, says="exported 67 keys")
    for loss in "2 time series (such as", "expiries of fields in 1 hash", "1 index", "by-f", "siblings of 1 string":
        expect(loss in said and loss in warned, "%s is not named: %s%s" % (loss, said, warned))
    expect(all(note in warned for note in ("database 1 is not a point-in-time snapshot", "cart:", "`databases 21`")), warned)
    with loaded(file) as server, node.client_connection() as client:
        expect(server.pipeline([("SELECT", 20), ("GET", "k"), ("SELECT", 16), ("GET", "k")])[1::2] == [b"20", b"newer"], "it lacks something")
        expect("2 time series" in Path("%s.log" % file).read_text(), "the server does not log the loss")
        run_all(client, [("DEL", "heat", "cold"), ("SELECT", 1)])
        # KEYS asks only the replica here, which has missed the last writes.
        wait_for(lambda: set(client("KEYS", "cart:[a-z]*")) == {b"cart:set", b"cart:count", b"cart:hash"}, "the repair of the restarted node", 60)
        ours, theirs = content(client), content(server)
        exported = {(0, key[1]) if key[0] == 1 else key: value for key, value in ours.items() if key[0] != 0 or key[1] == b"h"}
        expect(exported == theirs, "the data differ")


def libraries_that_redis_refuses(workspace):
    """A byte order mark is dropped. A library that needs Valkey is named, and one that only has a variable `server` is not."""
    node = Cluster(workspace.path, 1, FEW_RANGES).start().nodes[0]
    file = Path(workspace.sub("files"), "dump.rdb")
    own = "#!lua name=own\nlocal server = {SERVER_NAME = 'server'} redis.register_function(server['SERVER_NAME'], function() return 2 end)"
    with node.client_connection() as client:
        run_all(client, [("FUNCTION", "LOAD", "\ufeff" + LIBRARY.replace("\n", "\r\n")), ("FUNCTION", "LOAD", own)])
        for export in (lambda: cairnd("export", source(node), "--for=redis-7.0", file), lambda: redis_cli(node.client, file),
                       lambda: subprocess.run(["redis-cli", "-p", str(node.client), "--functions-rdb", file], capture_output=True, timeout=60)):
            file.unlink(missing_ok=True)
            export()
            cairnd("verify", to(node), file, says="all equal")
            with loaded(file) as server:
                run_all(server, [("FUNCTION", "RESTORE", client("FUNCTION", "DUMP"), "REPLACE")] * 2)
            with loaded(file) as server:
                expect([server("FCALL", name, 0) for name in ("one", "server")] == [1, 2], "the functions")
        run_all(client, [("FUNCTION", "LOAD", "#!lua name=%s\n%s.register_function('%s', function() end)" % (name, start, name)) for name, start in (
            ("alias", "server"), ("named", "local name = redis.SERVER_NAME redis"), ("numbered", "local n = redis.VALKEY_VERSION_NUM redis"))])
    cairnd("export", source(node), "--for=redis-8.8", file, code=1, says="(alias, named, numbered)")
    cairnd("export", source(node), "--for=redis-7.0", "--lossy", file, says="(alias, named, numbered)")
    with loaded(file) as server:
        expect(len(server("FUNCTION", "LIST")) == 2, "the other libraries")
    for target in "valkey-8", "cairn":
        cairnd("export", source(node), "--for", target, file)
        cairnd("import", to(node), file, "--dry-run", says="5 libraries")
    expect(redis_cli(node.client, file).returncode == 0 and b"Redis cannot load this file" in file.read_bytes(), "the file of redis-cli")
    cairnd("import", to(node), file, "--dry-run", says="5 libraries")


def disputed_items(workspace):
    """A target that stands for versions with both forms of an item's length refuses the item, also in a late page of another node."""
    cluster = Cluster(workspace.path, 2, {**FEW_RANGES, "cluster.replication_factor": 1}).start()
    file = Path(workspace.sub("files"), "dump.rdb")
    with cluster.nodes[0].client_connection(60) as client:
        run_all(client, [("XADD", "events", "*", "f", b"y" * size) for size in (16377, 16379, 2097145, 2097147)] + [("RPUSH", "list", ODD_ITEM)])
        cairnd("export", source(cluster.nodes[0]), "--for=valkey-9", file, says="exported 2 keys")
        file.unlink()
        run_all(client, [("XADD", "events", "*", "f", ODD_ITEM)])
    for node in cluster.nodes:
        for target, advice in ("valkey-9", "valkey-9.0 or"), ("valkey-9-json", "valkey-9.0-json or"), ("redis-8", "or redis-8.8"):
            expect('"events"' in cairnd("export", source(node), "--for", target, file, code=1, says=advice), "the stream is not named")
    expect(not os.listdir(file.parent), "a refused export has left a file")
    for targets, length in (("valkey-9.0", "valkey-9.0-json", "redis-8.0"), b"\0\xff\xff"), (("valkey-9.1", "valkey-9.1-json", "redis-8.8"), b"\x7f\xff"):
        for target in targets:
            cairnd("export", source(node), "--for", target, file)
            expect(b"\xf0\xfa\x3f\0\0" + ODD_ITEM + length in file.read_bytes(), "the length behind the item for " + target)


def one_moment(workspace, rounds):
    """Writers count up in one key and then in others. The first node has no replica of most ranges."""
    cluster = Cluster(workspace.path, 3, {"cluster.ranges": 6, "cluster.replication_factor": 1 if rounds < 10 else 2}).start()
    file, stop, answered = Path(workspace.sub("files"), "dump.rdb"), threading.Event(), [0] * 3

    def write(number):
        with cluster.nodes[number].client_connection(30) as client:
            while not stop.is_set():
                count = answered[number] + 1
                a, b, c, d = ("%s%d" % (name, number) for name in "abcd")
                for command in ("SET", a, count), ("MSET", b, count, c, count), ("SET", d, count):
                    if isinstance(client(*command), Error):
                        return
                answered[number] = count

    writers = [threading.Thread(target=write, args=(number,)) for number in range(3)]
    try:
        for writer in writers:
            writer.start()
        for turn in range(rounds):
            before = list(answered)
            wait_for(lambda: all(now > then + 2 for now, then in zip(answered, before)), "the writers go on")
            before = list(answered)
            if turn == 1:
                cairnd("range", "split", cluster.ranges()[0]["id"], "--no-wait", admin(cluster.nodes[0]))
            expect(redis_cli(cluster.nodes[turn % 3].client, file).returncode == 0, "redis-cli has no file")
            with loaded(file) as server:
                for number in range(3):
                    a, b, c, d = map(int, server("MGET", *("%s%d" % (name, number) for name in "abcd")))
                    expect(a >= b == c >= d >= max(a - 1, before[number]), "no moment: %s after %d" % ((a, b, c, d), before[number]))
    finally:
        stop.set()
        for writer in writers:
            writer.join()


def ask_for_file(node):
    """The connection, when the file has begun. Its reader stands still."""
    reader = socket.create_connection(("127.0.0.1", node.client), 30)
    reader.sendall(encode("REPLCONF", "capa", "eof", "rdb-only", 1) + encode("SYNC"))
    received = b""
    while b"REDIS0010" not in received:
        received += reader.recv(1)
    return reader, received.split(b"$EOF:")[1][:40]


def interruptions(workspace):
    """An export to a slow reader keeps its snapshot in bounded memory, and a failed export leaves the old file alone."""
    cluster = Cluster(workspace.path, 3, FEW_RANGES).start()
    node, file = cluster.nodes[0], Path(workspace.sub("files"), "dump.rdb")
    with node.client_connection(120) as client:
        run_all(client, [("SET", i, random.Random(i).randbytes(1 << 19)) for i in range(48)])
        reader, mark = ask_for_file(node)
        run_all(client, [("FLUSHALL",)])
        waiting = max(int(size) for size in re.findall(rb"omem=(\d+)", client("CLIENT", "LIST")))
        expect(waiting < 5 << 20, "%d bytes wait for the reader" % waiting)
        with reader, reader.makefile("rb") as rest:
            reader.sendall(encode("QUIT"))
            file.write_bytes(b"REDIS0010" + rest.read().removesuffix(mark + b"+OK\r\n"))
    cairnd("import", to(node), file, says="imported 48 keys")
    file.write_bytes(b"old")
    words = ["export", source(node), "--for=redis-8", file]
    cairnd(*words, code=1, says="File too large", preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, 1 << 20)))
    cairnd(*words[:-1], file.parent, code=2, says="no plain file")
    for victim in "exporter", "node":
        node.process.send_signal(signal.SIGSTOP)
        with subprocess.Popen([BINARY, *words], stderr=subprocess.DEVNULL) as exporter:
            wait_for(lambda: len(os.listdir(f"/proc/{exporter.pid}/fd")) > 4 and len(os.listdir(file.parent)) == 2, "the file has begun")
            exporter.terminate() if victim == "exporter" else node.kill()
        expect(exporter.returncode != 0, "an export without its %s has succeeded" % victim)
    expect(os.listdir(file.parent) == [file.name] and file.read_bytes() == b"old", "a failed export has left something")
    cairnd("export", "--from=127.0.0.1:%d,127.0.0.1:%d" % (node.client, cluster.nodes[1].client), *words[2:], says="exported 48 keys")


def user_and_tls(workspace):
    """An export over TLS works only for a user who may read all keys and run SYNC."""
    certs = Certs(workspace.path)
    node = TlsCluster(workspace.path, 1, {**FEW_RANGES, "tls.dir": certs.dir}).start().nodes[0]
    file = Path(workspace.sub("files"), "dump.rdb")
    users = {"ada": ("%R~*", "+sync", "+replconf"), "prefix": ("~a*", "+@all"), "one": ("~*", "+@all", "db=0"), "plain": ("~*", "+@all", "-@admin")}
    with node.client_connection() as client:
        run_all(client, [("SET", "k", os.urandom(2 << 20)), *(("ACL", "SETUSER", name, "on", ">a-password", *rules) for name, rules in users.items())])
    for name in users:
        cairnd("export", "--from=127.0.0.1:%d" % node.tls, "--cacert", certs.ca, "--user", name, "--for=valkey-9", file,
               code=name != "ada", says="exported 1 key" if name == "ada" else "NOPERM", env={"CAIRN_PASSWORD": "a-password"})
    cairnd("verify", to(node), file, says="all equal")
    expect(redis_cli(node.tls, file, "--tls", "--cacert", certs.ca).returncode == 0, "redis-cli has no file")
    cairnd("verify", to(node), file, says="all equal")


def main():
    runner = Runner(__doc__)
    runner.check("export_recipes", recipes)
    runner.check("export_to_redis_7", lambda workspace: out_and_back(workspace, "redis-server", "redis-7.0", 100, FEW_RANGES))
    runner.check("export_losses", losses)
    runner.check("export_libraries", libraries_that_redis_refuses)
    runner.check("export_disputed_items", disputed_items)
    runner.check("export_one_moment", lambda workspace: one_moment(workspace, runner.rounds(6, 100)))
    runner.check("export_interruptions", interruptions)
    runner.check("export_user_and_tls", user_and_tls)
    if runner.arguments.full:
        runner.check("export_databases_and_long_groups",
                     lambda workspace: out_and_back(workspace, "redis-server", "redis-7.0", 70_000, {"cluster.sharding": "whole"}))
        for variable, target in ("REDIS_7_2", "redis-7.2"), ("REDIS_8", "redis-8.8"), ("VALKEY_8", "valkey-8"), ("VALKEY_9", "valkey-9.1"):
            runner.check_with(variable, "export_to_" + target, lambda workspace, program: out_and_back(workspace, program, target, 100, FEW_RANGES))
    runner.finish()


if __name__ == "__main__":
    main()
