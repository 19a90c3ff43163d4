#!/usr/bin/env python3
"""A restore keeps every bit of small and large values, and loses no write that a client is told to have made."""
import json
import random
import struct
import threading

from harness import s3_mock
from harness.admin_api import ask
from harness.backup_place import SECRET, Place, credentials
from harness.cluster import expect, wait_for
from harness.remote_storage import HEADERS, labels_of, nested, snappy, varint
from harness.resp import Error
from harness.runner import Runner
from harness.sample_data import LATER

STALE = struct.pack("<Q", 0x7FF0000000000002)
ODD_BITS = [STALE, *(struct.pack("<Q", bits) for bits in (0xFFF8000000000000, 0x7FF8000000000123, 1 << 63, 1, 0x7FF0000000000000))]
ODD_SCORES = ["-0", "0", "inf", "-inf", "5e-324", "1.7976931348623157e308", "0.1", "9007199254740993", "-1e-7"]
ODD_ITEMS = [b"", b"\0", b"\xff\xfe\r\n", b"0", b"-0", b"007", b"-9223372036854775808", b"9223372036854775808", b"1.0", b"nan"]
ODD_JSON = r'[-0.0, 0, 1.0, 1e2, 5e-324, 0.1, 18446744073709551615, -9223372036854775808, "", "\u0000\ud83d\ude00", {}, [], {"": null}]'


def remote_write(site, keyspace, name, samples):
    """Each sample is a time and the eight bytes of its value. Returns the status."""
    series = labels_of([("__name__", name)]) + b"".join(nested(2, b"\x09" + bits + b"\x10" + varint(ms)) for ms, bits in samples)
    return ask(site.asked.admin, "POST", "/v1/keyspaces/%s/prometheus/write" % keyspace, snappy(nested(1, series)), HEADERS).status


def odd_values(prefix, filling):
    """One key of each type. A value above 1 MiB goes back in pieces, and `filling` decides about that."""
    items = [*ODD_ITEMS[:5], *filling, *ODD_ITEMS[5:]]
    key = {name: prefix + name.encode() for name in ("string", "list", "set", "hash", "zset", "stream", "json", "bloom", "hll")}
    return [("SET", key["string"], b"".join(items)), ("RPUSH", key["list"], *items), ("SADD", key["set"], *items),
            ("HSET", key["hash"], *(word for pair in zip(items, reversed(ODD_ITEMS * len(items))) for word in pair)),
            ("HPEXPIREAT", key["hash"], LATER, "FIELDS", 2, items[0], items[-1]),
            ("ZADD", key["zset"], *(word for pair in zip(ODD_SCORES * len(items), items) for word in pair)),
            *(("XADD", key["stream"], "%d-%d" % (at + 1, 2**64 - 1), b"", item, b"", b"twice") for at, item in enumerate(items)),
            ("XGROUP", "CREATE", key["stream"], b"\0", 0), ("XREADGROUP", "GROUP", b"\0", b"", "COUNT", 3, "STREAMS", key["stream"], ">"),
            ("XDEL", key["stream"], "2-%d" % (2**64 - 1)), ("PFADD", key["hll"], *items),
            ("JSON.SET", key["json"], "$", "[%s, %s, %s]" % (ODD_JSON, json.dumps([item.hex() for item in filling]), ODD_JSON)),
            ("BF.RESERVE", key["bloom"], 0.001, 3 * 10**6 if filling else 100), ("BF.MADD", key["bloom"], *ODD_ITEMS, *range(30_000 if filling else 0)),
            *(("PEXPIREAT", name, LATER) for name in list(key.values())[::2])]


def dumps(site, keyspace):
    with site.asked.client_connection(60) as client:
        client("SELECT", site.number(keyspace))
        found = {key: (client("DUMP", key), client("PEXPIRETIME", key)) for key in client("KEYS", "*")}
    expect(found and not any(isinstance(dump, Error) for dump, _ in found.values()), "the keys of %s cannot be dumped: %.300s" % (keyspace, found))
    return found


def same_bits(workspace):
    """After a restore, DUMP gives the same bytes for unusual values of every type, small and large."""
    store, chance = workspace.sub("store"), random.Random(1)
    old, new = (Place(workspace, name, "main=" + store) for name in ("old", "new"))
    old.run("keyspace create metrics --retention 30d --ranges 1")
    old.run("keyspace create carts --consensus quorum --ranges 1")
    old.send([*odd_values(b"\0small:", []), *odd_values(b"\xfflarge:", [chance.randbytes(4000) for _ in range(300)]), ("SET", b"", b""),
              ("XADD", "emptied", "MAXLEN", 0, "5-5", "f", "v"), ("TS.CREATE", "no samples", "DUPLICATE_POLICY", "SUM"),
              ("SELECT", old.number("carts")), ("SET", b"", b"".join(ODD_ITEMS)), ("SADD", "set", *ODD_ITEMS), ("HSET", "hash", *ODD_ITEMS)])
    now_ms = int(old.call("TIME")[0]) * 1000
    for keyspace in "default", "metrics":  # The proof of a restore leaves out the series of a keyspace with a retention.
        for name, count in ("short", 30), ("long", 180_000):
            samples = [(now_ms - 1000 * (count - at), ODD_BITS[at // 5 % 6] if at % 5000 < 30 else struct.pack("<d", chance.random())) for at in range(count)]
            for first in range(0, count, 45_000):
                expect(remote_write(old, keyspace, name, samples[first:first + 45_000]) == 204, "a remote write")
    old.run("backup create")
    new.run("backup restore")
    for keyspace in "default", "metrics", "carts":
        saved, restored = dumps(old, keyspace), dumps(new, keyspace)
        differing = [key for key in {*saved, *restored} if saved.get(key) != restored.get(key)]
        expect(not differing, "%s has other bits in %s" % (keyspace, differing))
        large = [key for key, (dump, _) in saved.items() if len(dump) > 1 << 20]
        expect(len(large) == {"default": 9, "metrics": 1, "carts": 0}[keyspace], "the large values of %s: %s" % (keyspace, large))


def writes_during_a_restore(workspace):
    """The store holds the restore up behind its fence."""
    bucket = s3_mock.Bucket(SECRET)
    settings = {"backup.credentials_file": credentials(workspace, SECRET)}
    old, new = (Place(workspace, name, "main=" + bucket.url, settings=settings) for name in ("old", "new"))
    old.run("keyspace create ruled --prefix ruled: --ranges 1")
    old.run("keyspace create carts --consensus quorum --ranges 1")
    old.send([("SET", "a", 1), ("RPUSH", "list", 1), ("SET", "ruled:a", 1), ("TS.ADD", "{t}raw", 1, 1), ("TS.CREATE", "{t}sum"),
              ("TS.CREATERULE", "{t}raw", "{t}sum", "AGGREGATION", "sum", 10), ("SELECT", old.number("carts")), ("SET", "a", 1), ("SAVE",)])
    goes_on, fenced = threading.Event(), threading.Event()

    def hold(_, target):
        if "/chunks/" in target and not goes_on.is_set() and str(new.call("DEL", "absent")).startswith("LOADING"):
            fenced.set()
            goes_on.wait(60)
    bucket.fault = hold
    job = json.loads(new.run("backup restore --no-wait --json").split("restoring")[0])["job"]
    wait_for(fenced.is_set, "the fence")
    script = "return redis.call('SET', KEYS[1], 2)"
    attempts = [[line.split()] for line in (
        "SET a 2", "SET ruled:a 2", "MSET a 2 b 2 c 2", "DEL a b c", "PEXPIRE a 1", "GETEX a PX 1", "RENAME a b", "BLPOP list 0.01", "TS.ADD {t}raw 20 1",
        "TS.MADD {t}raw 20 1 other 20 1", "TS.DELETERULE {t}raw {t}sum", "JSON.SET doc $ 1", "BF.ADD filter 1", "SORT list STORE b", "CAIRN.ONCE token INCR a",
        "CAIRN.SETTLE token a", "FLUSHALL", "FLUSHDB", "FT.CREATE late SCHEMA f TAG")]
    attempts += [[("EVAL", script, 1, "a")], [("MULTI",), ("SET", "a", 2), ("EXEC",)], [("MULTI",), ("SET", "a", 2), ("SET", "b", 2), ("EXEC",)],
                 [("SELECT", new.number("carts")), ("SET", "a", 2)]]
    for commands in attempts:
        with new.asked.client_connection(30) as client:
            reply = client.pipeline(commands)[-1]
        expect("LOADING" in str(reply), "%s gets %s" % (commands, reply))
    expect(remote_write(new, "default", "up", [(2000, bytes(8))]) == 503, "a remote write is not told to come again")
    answer = ask(new.asked.admin, "POST", "/v1/commands", json.dumps({"commands": ["SET a 2"]}), {"Content-Type": "application/json"})
    expect(b"LOADING" in answer.body, "a command over HTTP: %s" % answer.body)
    new.run("keyspace delete ruled --yes", 1, "restore")
    goes_on.set()
    new.run("job wait " + job, says="is restored")
    for keyspace in "default", "ruled", "carts":
        expect(dumps(old, keyspace) == dumps(new, keyspace), "a refused write has changed " + keyspace)
    expect(remote_write(new, "default", "up", [(2000, bytes(8))]) == 204, "the repeated remote write")


def main():
    runner = Runner(__doc__)
    for check in same_bits, writes_during_a_restore:
        runner.check("bits_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
