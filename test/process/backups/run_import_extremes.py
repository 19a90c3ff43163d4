#!/usr/bin/env python3
"""Imports of what other servers allow and Cairn does not, of unknown formats, and from a cluster with TLS.

REDIS_7_2, VALKEY_8 and VALKEY_9 may name further servers."""
import contextlib
import os
import struct
import subprocess
from functools import partial
from pathlib import Path

from exported_files import loaded, source, with_footer
from following_import import caught_up, following, of, redis, rewritten
from harness.cluster import Cluster, expect, free_base, slot_of, wait_for
from harness.command_line import cairnd
from harness.resp import encode
from harness.runner import Runner
from harness.sample_data import FEW_RANGES, LATER, every_type, expect_equal, run_all, to

YEAR_9999, FIELD_EXPIRY_MAX = 253_402_300_799_000, (1 << 46) - 1


def one_node(workspace, settings=None):
    return Cluster(workspace.path, 1, {**FEW_RANGES, **(settings or {})}).start().nodes[0]


def written(workspace, name, content):
    Path(workspace.path, name).write_bytes(content)
    return Path(workspace.path, name)


def rdb_file(workspace, head, records):
    return written(workspace, "dump.rdb", head + records + b"\xff" + bytes(8))


def certificate(workspace, host):
    """It is its own authority, and names no address."""
    files = [os.path.join(workspace.path, host + ending) for ending in (".crt", ".key")]
    subprocess.run(["openssl", "req", "-x509", "-config", os.devnull, "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
                    "/CN=" + host, "-addext", "subjectAltName=DNS:" + host, "-out", files[0], "-keyout", files[1]], check=True, capture_output=True)
    return files


def tls_cluster(workspace):
    """The first master has the name that the operator gives, and the second one a name of its own."""
    node = one_node(workspace)
    pairs = [certificate(workspace, host) for host in ("localhost", "second.invalid")]
    authorities = written(workspace, "ca.crt", b"".join(Path(pair[0]).read_bytes() for pair in pairs))
    ports, buses = ([free_base() for _ in pairs] for _ in range(2))
    with contextlib.ExitStack() as stack:
        masters = [stack.enter_context(redis(workspace, "--cluster-enabled", "yes", "--cluster-port", bus, "--tls-cluster", "yes", "--tls-port", port,
                                             "--tls-cert-file", pair[0], "--tls-key-file", pair[1], "--tls-ca-cert-file", authorities,
                                             "--tls-auth-clients", "no")) for pair, port, bus in zip(pairs, ports, buses)]
        for i, master in enumerate(masters):
            run_all(master, [("CLUSTER", "ADDSLOTSRANGE", i * 8192, i * 8192 + 8191), ("CLUSTER", "SET-CONFIG-EPOCH", i + 1)])
        masters[0]("CLUSTER", "MEET", "127.0.0.1", ports[1], buses[1])
        wait_for(lambda: all(b"cluster_state:ok" in master("CLUSTER", "INFO") for master in masters), "Redis Cluster", 60)
        for key in map(str, range(100)):
            run_all(masters[slot_of(key) // 8192], [("SET", key, 1)])
        words = to(node), "--from=rediss://localhost:%d" % ports[0], "--from-cacert", authorities
        cairnd("import", *words, "--scan", code=1, says="it names second.invalid", cwd=workspace.path)
        run_all(masters[1], [("CONFIG", "SET", "cluster-announce-hostname", "second.invalid")])
        wait_for(lambda: "second.invalid" in str(masters[0]("CLUSTER", "SLOTS")), "the announced name", 60)
        cairnd("import", *words, "--switch", says="switched", cwd=workspace.path)
        cairnd("verify", *words, says="compared 100 keys: all equal", cwd=workspace.path)


def commands_in_parts(workspace):
    """A low limit on the bytes of a command divides it in the same way as too many arguments do."""
    node = one_node(workspace, {"limits.value_max": "64KiB", "limits.command_bytes": "64KiB"})
    items = ["item:%d" % i for i in range(8000)]
    pairs, tagged = [word for pair in enumerate(items) for word in pair], [word for item in items for word in ("{t}" + item, 1)]
    commands = [("RPUSH", "list", *items), ("LPUSH", "list", *items), ("RPUSHX", "list", *items), ("SADD", "set", *items), ("SREM", "set", *items[9:]),
                ("ZADD", "zset", *pairs[:10]), ("ZADD", "zset", "NX", "CH", *pairs), ("ZREM", "zset", *items[3000:]), ("HSET", "hash", *pairs),
                ("HDEL", "hash", *range(9, 8000)), ("MSETNX", *tagged), ("UNLINK", *tagged[18::2]), ("MSET", *pairs), ("DEL", *range(9, 8000))]
    with redis(workspace) as old:
        with following(workspace, old, to(node)) as importer:
            try:
                caught_up(workspace, old)
                run_all(old, commands)
                caught_up(workspace, old)
            finally:
                importer.kill()
        cairnd("import", to(node), of(old), "--switch", "--pause=0", says="switched", cwd=workspace.path)
        expect_equal(node, old)
    with node.client_connection(60) as new:
        run_all(new, [("FLUSHALL",)])
        cairnd("import", to(node), written(workspace, "fields.aof", encode("HSETEX", "h", "FNX", "PXAT", LATER, "FIELDS", len(items), *pairs)
                                           + encode("HPERSIST", "h", "FIELDS", len(items) - 1, *range(1, len(items)))))
        expect([new("HLEN", "h"), new("HPEXPIRETIME", "h", "FIELDS", 2, 0, 7999)] == [8000, [LATER, -1]], "the fields")


def a_million_arguments(workspace):
    """Commands beyond the argument or size limit are imported in parts, and a stream entry that cannot be divided is left out."""
    node, count = one_node(workspace), 1_100_000
    indivisible = encode("XADD", "wide", "1-1", *[1] * count)
    bitmap = b"a" + bytes(33 << 20) + b"z"
    file = written(workspace, "large.aof", encode("PFADD", "sketch", *range(count)) + encode("SET", "bits", bitmap) + indivisible
                   + encode("SET", "later", 1) + encode("SET", "expiring", bitmap, "PXAT", 4102444800000) + encode("SETRANGE", "far", 40 << 20, "x"))
    cairnd("import", to(node), file, code=1, says="for the key 'wide' has more than a million arguments of XADD")
    cairnd("import", to(node), file, "--skip-unsupported", says="1 key left out")
    with node.client_connection(60) as new:
        expect(abs(new("PFCOUNT", "sketch") / count - 1) < 0.03 and new("MGET", "later", "bits") == [b"1", bitmap], "the keys")
        expect(new("GET", "expiring") == bitmap and new("PEXPIRETIME", "expiring") == 4102444800000, "the bitmap with an expiry")
        expect(new("GETRANGE", "far", (40 << 20) - 1, -1) == b"\0x", "the bitmap of SETRANGE")
    with redis(workspace) as old:
        old.socket.sendall(indivisible)
        expect(old.read() == b"1-1", "Redis refuses the entry")
        cairnd("import", to(node), of(old), "--scan", code=1, says="a stream entry with more than a million", cwd=workspace.path)


def late_field_expiries(workspace):
    """A field expiry in a file that lies beyond Cairn's limit is imported as that limit."""
    node = one_node(workspace)
    fields = b"\x02\x01f\x01v" + struct.pack("<Q", YEAR_9999) + b"\x01g\x01w" + struct.pack("<Q", LATER)
    file = rdb_file(workspace, b"VALKEY080", b"\x16\x01h" + fields)
    commands = written(workspace, "late.aof", encode("HSETEX", "h", "PXAT", YEAR_9999, "FIELDS", 2, "f", "v", "g", "w")
                       + encode("HPEXPIREAT", "h", YEAR_9999, "FIELDS", 1, "f") + encode("HPEXPIREAT", "h", LATER, "FIELDS", 1, "g"))
    with node.client_connection() as new:
        for path in file, commands:
            run_all(new, [("FLUSHALL",)])
            cairnd("import", to(node), path, says="expires in the year 4199")
            expect(new("HPEXPIRETIME", "h", "FIELDS", 2, "f", "g") == [FIELD_EXPIRY_MAX, LATER], "the expiries from %s" % path.name)
            cairnd("verify", to(node), file, says="all equal")


def late_field_expiries_of_valkey(workspace, program):
    """A field expiry beyond Cairn's limit becomes that limit, whichever command of a live Valkey has set it."""
    node = one_node(workspace)
    with redis(workspace, program=program) as old, node.client_connection() as new:
        run_all(old, [("HSETEX", "copied", "EXAT", YEAR_9999 // 1000, "FIELDS", 1, "f", 1)])
        with following(workspace, old, to(node)) as importer:
            try:
                caught_up(workspace, old)
                run_all(old, [("HSETEX", "set", "EXAT", YEAR_9999 // 1000, "FIELDS", 1, "f", 1), ("RESTORE", "restored", 0, old("DUMP", "copied")),
                              ("HSET", "expired", "f", 1), ("HEXPIREAT", "expired", YEAR_9999 // 1000, "FIELDS", 1, "f"),
                              ("HSET", "got", "f", 1), ("HGETEX", "got", "EX", 10**11, "FIELDS", 1, "f")])
                caught_up(workspace, old)
            finally:
                importer.kill()
        cairnd("import", to(node), of(old), "--switch", "--pause=0", says="switched", cwd=workspace.path)
        for key in "copied", "set", "restored", "expired", "got":
            expect(new("HPEXPIRETIME", key, "FIELDS", 1, "f") == [FIELD_EXPIRY_MAX], "the expiry in " + key)
        cairnd("verify", to(node), of(old), says="all equal", cwd=workspace.path)


def newer_formats(workspace):
    """Files of later RDB versions import, and an unknown value or record type is named in the error."""
    node, known = one_node(workspace), b"\0\x01k\x01v"
    for head in b"REDIS0015", b"REDIS0042", b"VALKEY081":
        cairnd("import", to(node), rdb_file(workspace, head, b"\xfa\x03new\x04note" + known), "--existing=replace", says="imported 1 key")
        for record, says in ((b"\x28\x05novel\x01x", "key 'novel' of database 0 at byte 14: Cairn does not know the value type 40"),
                             (b"\xf0\x05novel", "Cairn does not know the record type 240")):
            cairnd("import", to(node), rdb_file(workspace, head, known + record), "--existing=replace", "--skip-unsupported", code=1, says=says)
    novel = with_footer(b"\x28\x01x")
    with node.client_connection() as new:
        run_all(new, [("FLUSHALL",)])
        file = written(workspace, "novel.aof", encode("RESTORE", "novel", 0, novel))
        cairnd("import", to(node), file, code=1, says="for the key 'novel' has the value type 40")
        with redis(workspace) as old:
            run_all(old, [("MSET", "novel", "x", "k", "v")])
            with rewritten(old.port, {old("DUMP", "novel"): novel}) as newer:
                cairnd("import", to(node), newer, "--scan", code=1, says="key 'novel'", cwd=workspace.path)
                cairnd("import", to(node), newer, "--scan", "--skip-unsupported", says="imported 1 key; 1 key left out", cwd=workspace.path)
        expect(new("KEYS", "*") == [b"k"], "the keys after a scan")


def read_only_advice(workspace):
    """A failed import says that the keyspace takes no writes exactly when that is so."""
    node = one_node(workspace)

    def expect_advice(is_read_only, *words):
        text = cairnd("import", to(node), *words, code=1, cwd=workspace.path)
        expect(("take no writes" in text, str(new("DEL", "absent")).startswith(("READONLY", "LOADING"))) == (is_read_only, is_read_only), text)
    with node.client_connection() as new, redis(workspace) as old:
        expect_advice(False, "--from=redis://127.0.0.1:%d" % free_base())
        for server in old, new:
            run_all(server, [("SET", "k", 1)])
        expect_advice(False, of(old))
        run_all(new, [("FLUSHALL",)])
        expect_advice(True, written(workspace, "failing.aof", encode("SET", "k", "text") + encode("INCR", "k")))
        cairnd("import", to(node), "--abort")
        run_all(new, [("FLUSHALL",)])
        with following(workspace, old, to(node)) as importer:
            try:
                caught_up(workspace, old)
            finally:
                importer.kill()
        expect_advice(True, "--from=redis://127.0.0.1:%d" % free_base())


def export_for(target, workspace, program=None):
    """These servers read RDB version 11, which has the active times of consumers, but no expiries of fields."""
    node, file = one_node(workspace), Path(workspace.sub("files"), "dump.rdb")
    with node.client_connection() as client:
        run_all(client, [*every_type("", 300), ("XADD", "odd", "1-1", "f", "x" * 16378), ("XADD", "odd", "2-1", "f", 1), ("SETBIT", "bits", 10**6, 1),
                         ("HPEXPIREAT", "hash", LATER, "FIELDS", 1, "f1")])
    cairnd("export", source(node), "--for", target, file, code=1, says=target + " cannot hold")
    cairnd("export", source(node), "--for", target, "--lossy", file)
    expect(file.read_bytes().startswith(b"REDIS0011"), "the version of the file")
    with node.client_connection() as client:
        run_all(client, [("HPERSIST", "hash", "FIELDS", 1, "f1")])
    cairnd("verify", to(node), file, says="all equal")
    if program:
        with loaded(file, program) as server:
            expect_equal(node, server)
            expect(len(server("XREVRANGE", "odd", "+", "-")) == 2, "the long item is not read backwards")


def main():
    runner = Runner(__doc__)
    for check in tls_cluster, commands_in_parts, a_million_arguments, late_field_expiries, newer_formats, read_only_advice:
        runner.check(check.__name__, check)
    runner.check_with("VALKEY_9", "late_field_expiries_of_valkey", late_field_expiries_of_valkey)
    for variable, target in ("REDIS_7_2", "redis-7.2"), ("VALKEY_8", "valkey-8"):
        runner.check("export_for_" + target, partial(export_for, target, program=os.environ.get(variable)))
    runner.finish()


if __name__ == "__main__":
    main()
