#!/usr/bin/env python3
"""Backups and restores: the recipes of the manual, every kind of data, damage, keys, S3, and backups under kills and splits.

With --full, MINIO may name the program `minio`. CAIRND_RELEASED may name the program of the previous release."""
import contextlib
import datetime
import hashlib
import itertools
import json
import os
import random
import re
import shutil
import signal
import subprocess
import threading
from pathlib import Path

from exported_files import large_values
from harness import s3_mock
from harness.admin_api import TOKEN, ask, check_against
from harness.backup_place import SECRET, Place, Writer, credentials, expect_equal, strings
from harness.cluster import ROOT, expect, free_base, http_request, metrics, need_root, wait_for, write_config
from harness.command_line import cairnd
from harness.resp import Error
from harness.runner import Runner
from harness.sample_data import LATER, LIBRARY, every_type
from harness.sized_values import sized_values
from harness.tls import Certs

RUNNER = None


def everything_comes_back(workspace):
    """The manual's recipes restore all types, keyspaces, indexes, functions and users into a cluster of another size."""
    store, chance = workspace.sub("store"), random.Random(1)
    old = Place(workspace, "old", "main=" + store, 3)
    kinds = {"orders": "--prefix order: --consensus zab --ranges 2", "gifts": "--prefix order:gift: --sharding whole", "sorted": "--sharding range",
             "carts": "--consensus quorum --ranges 1", "tags": "--sharding compound --ranges 1 --consensus multipaxos"}
    for name, options in kinds.items():
        old.run("keyspace create %s %s" % (name, options))
    large = [chance.randbytes(3000) for _ in range(400)]
    samples = [word for i in range(2000) for word in ("{t}raw", 1000 + i * 10, i / 3)]
    old.send([*every_type("", 20), ("RPUSH", "large:list", *large), ("HSET", "large:hash", *large), ("SET", "large:text", b"".join(large)),
              *(("XADD", "large:stream", "*", "f", item) for item in large), ("XGROUP", "CREATE", "large:stream", "g", 0),
              ("XREADGROUP", "GROUP", "g", "c", "COUNT", 2, "STREAMS", "large:stream", ">"), ("HPEXPIREAT", "hash", LATER, "FIELDS", 1, "f1"),
              ("TS.CREATE", "{t}raw", "LABELS", "room", "hall"), ("TS.CREATE", "{t}sum"),
              ("TS.CREATERULE", "{t}raw", "{t}sum", "AGGREGATION", "sum", 7000), ("TS.MADD", *samples),
              ("TS.CREATE", "large:series", "DUPLICATE_POLICY", "MAX"), ("PEXPIREAT", "large:series", LATER),
              *(("TS.MADD", *(word for i in range(at, at + 1000) for word in ("large:series", i << 40 | chance.getrandbits(39), chance.random())))
                for at in range(0, 90_000 if RUNNER.arguments.full else 0, 1000)),
              ("FT.CREATE", "people", "PREFIX", 1, "person:", "SCOPE", "GLOBAL", "SCHEMA", "mail", "TAG", "UNIQUE"),
              ("FT.CREATE", "near", "PREFIX", 1, "person:", "FILTER", "@mail != 'bob'", "SCHEMA", "mail", "TAG"), ("FT.ALIASADD", "alias", "near"),
              ("FT.ALTER", "near", "SCHEMA", "ADD", "v", "VECTOR", "FLAT", 6, "TYPE", "FLOAT32", "DIM", 2, "DISTANCE_METRIC", "IP"),
              ("HSET", "person:1", "mail", "ada"), ("FUNCTION", "LOAD", LIBRARY), ("SET", "order:1", 1), ("SET", "order:gift:1", 2),
              ("ACL", "SETUSER", "app", "on", ">pw", "~*", "+get"), ("SELECT", old.number("sorted")), *every_type("s", 5),
              ("SELECT", old.number("tags")), *every_type("{a}", 5), ("SELECT", old.number("carts")), ("SET", "a", 1, "PXAT", LATER),
              ("INCRBY", "n", 5), ("HSET", "h", "f", "v"), ("SADD", "s", "x", "y"), ("SREM", "s", "x"), ("SET", "gone", 1), ("DEL", "gone")])
    old.recipe("Back up", {})
    databases = [0, *map(old.number, kinds)]
    before, keyspaces = {n: old.contents(n) for n in databases}, old.get("keyspaces")[:-1]
    expect(old.get("backups")[0]["convergent"] == ["carts"], "what is not of one moment")
    old.send([("TS.ADD", "{t}raw", 30000, 1), ("DEL", "string")])
    closed = old.call("TS.RANGE", "{t}sum", "-", "+")
    old.run("backup restore", 1, "has keys")
    old.recipe("Restore one keyspace", {"20260131-020000-7": old.ids()[0]})
    expect_equal(before[old.number("orders")], old.contents(old.number("orders-before")), "a keyspace beside the old one")
    old.kill()
    new = Place(workspace, "new", "own=%s old=%s" % (workspace.sub("own"), store), 2, {"cluster.ranges": 5, "cluster.redirect": "never"})
    new.recipe("Verify", {"/mnt/backups": store, "--key-file backup.key": ""} | {"verify --deep": "verify --deep --store old"})
    new.recipe("Restore a cluster", {})
    for n in databases:
        expect_equal(before[n], new.contents(n), "database %d" % n)
    choices = [{k["name"]: (k["number"], k["consensus"], k["sharding"], k["prefixes"]) for k in some} for some in (keyspaces, new.get("keyspaces")[:-1])]
    expect(choices[0] == choices[1], "the keyspaces: %s" % choices)
    expect(new.call("FCALL", "one", 0) == 1 and new.call("FT.SEARCH", "people", "@mail:{ada}")[:2] == [1, b"person:1"], "function and index")
    expect(all(word in str(new.call("FT.INFO", "alias")) for word in ("near", "bob", "FLOAT32")), "an altered index by its alias")
    expect(isinstance(new.call("HSET", "person:2", "mail", "ada"), Error) and new.call("AUTH", "app", "pw") == b"OK", "UNIQUE, and the user")
    new.send([("TS.ADD", "{t}raw", 30000, 1)])
    expect(new.call("TS.RANGE", "{t}sum", "-", "+") == closed, "the open bucket of a rule")
    new.run("backup create --store old", 1, "belongs to the cluster")


def databases_and_logins(workspace):
    """One range with its databases goes into a cluster that redirects, and whose clients need a password."""
    store = workspace.sub("store")
    old = Place(workspace, "old", "main=" + store, settings={"cluster.sharding": "whole"})
    old.send([*strings(20), ("SELECT", 3), ("SET", "third", 3), ("ACL", "SETUSER", "app", "on", "nopass"), ("SAVE",)])
    new = Place(workspace, "new", "main=" + store, 2, {"cluster.redirect": "always"})
    for node in new.nodes:
        node.terminate()
        node.flags += ["--requirepass=pw", "--admin.token=" + TOKEN]
        node.start()
    for node in new.nodes:
        node.wait_ready()
    new.login = {"CAIRN_ADMIN__TOKEN": TOKEN}
    new.run("backup restore")
    sizes = 0
    for node in new.nodes:
        with node.client_connection() as client:
            _, size, users, _, third = client.pipeline([("AUTH", "pw"), ("DBSIZE",), ("ACL", "USERS"), ("SELECT", 3), ("GET", "third")])
        sizes += size
        expect(users == [b"default"] and third == b"3", "no users, and database 3: %s %s" % (users, third))
    expect(sizes == 20, "%d keys" % sizes)


def conflicts_with_the_cluster(workspace):
    """A restore that conflicts with a prefix rule, an index or a keyspace number is refused, and gives no user another keyspace."""
    store = workspace.sub("store")
    old, new = (Place(workspace, name, "main=" + store) for name in ("old", "new"))
    old.run("keyspace create alpha --number 1 --ranges 1")
    old.send([("SET", "order:1", "old"), ("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all", "db=0,1"), ("SELECT", 1),
              ("FT.CREATE", "people", "SCHEMA", "mail", "TAG"), ("SAVE",)])
    new.run("keyspace create orders --prefix order: --number 1 --ranges 1")
    new.run("keyspace create alpha --sharding range")
    new.send([("SET", "order:1", "live")])
    new.run("backup restore --keyspace default", 1, "a later rule gives")
    new.run("backup restore --keyspace alpha --as cursors", 1, "SCAN needs")
    new.run("keyspace create beta --ranges 1")
    new.send([("SELECT", new.number("beta")), ("FT.CREATE", "people", "SCHEMA", "name", "TAG")])
    new.run("backup restore --keyspace alpha --as beta", 1, "another index")
    new.send([("SELECT", new.number("beta")), ("FT.DROPINDEX", "people"), ("FT.CREATE", "people", "SCORE", 0.5, "SCHEMA", "mail", "TAG")])
    new.run("backup restore --keyspace alpha --as beta")  # SCORE changes no answer, so the index is the same.
    new.run("backup restore --keyspace alpha --as gamma --users")
    with new.asked.client_connection() as client:
        _, live, selected = client.pipeline([("AUTH", "app", "pw"), ("GET", "order:1"), ("SELECT", 1)])
    # The key of the rule is part of database 0, which the user has.
    expect(live == b"live" and str(selected).startswith("NOPERM"), "a user gets another keyspace: %s %s" % (live, selected))
    expect(new.call("GET", "order:1") == b"live", "a live key")
    new.run("keyspace delete orders --yes")
    new.run("backup restore", 1, "--number")


def damage_and_keys(workspace):
    """A missing or corrupt object, or a wrong encryption key, fails `verify` and `restore` before anything is written."""
    store, key = Path(workspace.sub("store")), Path(workspace.path, "key")
    for encrypted in False, True:
        shutil.rmtree(store)
        key.write_text("12" * 32 + "\n")
        site = Place(workspace, "site%d" % encrypted, "main=%s" % store, settings={"backup.key_file": str(key)} if encrypted else {})
        alone = " --from %s%s" % (store, " --key-file %s" % key if encrypted else "")
        site.run("backup create", 1, "there is no directory")
        store.mkdir()
        site.run("backup verify", 1, "no backup")
        site.send(strings(300, 1000) + [("SET", "marked", "readable-mark")])
        site.run("backup create")
        expect(any(b"readable-mark" in file.read_bytes() for file in store.glob("*/*")) != encrypted, "what the store shows")
        site.send([("SET", "key:1", "changed")])
        site.run("backup create")
        sent = [job["progress"]["done"] for job in site.get("backup-jobs")[:2]]
        expect(0 < sent[0] < sent[1] / 20, "the second backup has sent %d of %d bytes" % tuple(sent))
        chunk = max(store.glob("chunks/*"), key=lambda file: file.stat().st_size)
        good = chunk.read_bytes()
        for harm, words in (chunk.unlink, "missing"), (lambda: chunk.write_bytes(good[:999] + bytes([good[999] ^ 1]) + good[1000:]), "corrupt"):
            harm()
            site.run("backup verify" + alone, 1, "%s" % chunk.name)
            site.run("backup verify", 1, words)
            site.run("backup restore --keyspace default --as copy", 1, "Nothing was written")
            site.run("backup create")
            site.run("backup verify %s --deep" % site.ids()[-1] + alone, says="301 keys")
        newest, *older = site.ids()
        manifest = store / "backups" / older[0]
        manifest.write_bytes(manifest.read_bytes()[:-1])
        site.run("backup list" + alone, says="is corrupt")
        site.run("backup delete %s --yes" % older[1], says="chunks stay")
        site.run("backup delete %s" % older[0], 2, "--yes")
        for name in older[0], older[2]:
            site.run("backup delete %s --yes" % name, says="are free")
        site.run("backup verify --deep", says=newest)
        site.run("backup delete %s --yes" % newest)
        expect(not list(store.glob("*/*")) and site.call("LASTSAVE") == 0, "the store is empty")
    site.run("backup create")
    site.run("backup list --from %s" % store, 2, "is encrypted")
    for text, words in ("34" * 32, "wrong key"), ("short", "64 hexadecimal digits"):
        key.write_text(text)
        site.run("backup restore --keyspace default --as copy", 1, words)
        site.run("backup create", 1, words)
    expect(len(site.get("keyspaces")) == 2, "a refused restore has made a keyspace")
    for text in "34" * 32 + "\n" + "12" * 32, "34" * 32:
        key.write_text(text)
        site.run("backup create")
    site.run("backup verify %s" % site.ids()[-1])


def no_usable_store(workspace):
    """Without a store the backup commands say what to do, and `config check` refuses a malformed `backup.stores`."""
    bare = Place(workspace, "bare", "")
    expect(all("cairnd backup create" in bare.call(name) for name in ("SAVE", "BGSAVE", "LASTSAVE")), "without a store")
    bare.run("backup create", 1, "names no store")
    for stores in "main", "a=relative", "a=/x a=/y", "a=ftp://127.0.0.1/b", "a=http://127.0.0.1", "a=http://user:pw@127.0.0.1/b":
        write_config(workspace.path + "/bad.yaml", {"data_dir": "data", "backup.stores": stores})
        cairnd("config", "check", workspace.path + "/bad.yaml", code=2, says="backup.stores")


def schedules_and_routes(workspace):
    """SAVE, BGSAVE, the admin routes and a schedule make backups, and a store that has gone causes a warning."""
    store = workspace.sub("store")
    site = Place(workspace, "site", "main=" + store)
    site.send(strings(300, 1000) + [("CONFIG", "SET", "backup.bytes_per_second", 1000)])
    expect(site.call("LASTSAVE") == 0 and site.call("BGSAVE") == b"Background saving started", "BGSAVE")
    expect("already in progress" in site.call("SAVE") and b"rdb_bgsave_in_progress:1" in site.call("INFO", "persistence"), "a second one")
    wait_for(lambda: site.get("jobs/backup-1")["progress"]["total"] > 300_000, "the size of the job")
    site.run("backup verify", 1, "backup-1 runs")
    site.run("job cancel backup-1")
    site.run("job wait backup-1", 1, "cancelled")
    site.send([("CONFIG", "SET", "backup.bytes_per_second", 0), ("SAVE",)])
    first, = site.get("backups")
    expect(site.call("LASTSAVE") == first["at_ms"] // 1000 == metrics(site.asked.admin)["cairn_backup_last_good_timestamp_seconds"], "LASTSAVE")
    document = site.get("openapi.json")
    for method, path, query, body, status in (
            ("post", "backups", "?store=other", None, 404), ("post", "backups/{id}/restore", "?as=b", None, 400), ("get", "backups", "", None, 200),
            ("put", "backup-schedules/{store}", "", {"every": "often"}, 400), ("put", "backup-schedules/{store}", "", {"keep_for": "1d"}, 200),
            ("post", "backups/{id}/verify", "?deep=true", None, 202), ("get", "backup-jobs", "", None, 200), ("get", "backup-schedules", "", None, 200)):
        target = "/v1/" + path.format(id=first["id"], store="main") + query
        answer = ask(site.asked.admin, method.upper(), target, body and json.dumps(body), {"Content-Type": "application/json"} if body else {})
        expect(answer.status == status, "%s: %s" % (target, answer.body))
        check_against(document, document["paths"]["/v1/" + path][method], answer, target)
    site.run("job wait")
    site.recipe("Schedules", {})
    site.send([("SAVE",), ("SAVE",)])
    expect(len(site.ids()) == 3, "young backups stay")
    site.run("backup schedule --every 1s --keep-last 2 --keep-for off")
    wait_for(lambda: len(site.ids()) == 2 and first["id"] not in site.ids(), "the retention")
    os.rename(store, store + "-away")
    wait_for(lambda: re.search("no good backup .*there is no directory", site.run("status", None)), "the warning", pause=0.2)
    expect(metrics(site.asked.admin)["cairn_backup_stores_overdue"] == 1, "the metric")
    os.rename(store + "-away", store)
    wait_for(lambda: not site.get("backup-schedules")[0]["overdue"], "a good backup again")
    site.run("backup schedule --off")


def too_little_room(workspace):
    """The small disks are a tmpfs in a mount namespace of the node (needs root)."""
    need_root("a small disk")
    small, large = workspace.sub("small"), workspace.sub("large")

    def restart(site, disk, size):
        site.kill()
        site.asked.start(["unshare", "-m", "sh", "-c", 'mount -t tmpfs -o size=%s none "$0" && exec "$@"' % size, disk]).wait_ready()
    old, new = (Place(workspace, name, "small=%s large=%s" % (small, large)) for name in ("old", "new"))
    old.send(strings(130, 1 << 20))
    restart(old, small, "1m")
    old.run("backup create", 1, "not enough free space")
    expect(not list(Path("/proc/%d/root%s" % (old.asked.pid, small)).glob("chunks/*")), "chunks were written")
    old.run("backup create --store large")
    restart(new, new.asked.directory + "/data", "160m")
    new.run("backup restore --store large", 1, "not enough free space")
    expect(new.call("DBSIZE") == 0, "keys were written")


def round_trip(site, alone):
    site.send(strings(200))
    site.run("backup schedule --keep-last 1")
    site.run("backup create")
    site.send(strings(10, seed=2))
    site.run("backup create", says="1 older")
    site.run("backup verify --deep --store main " + alone, says="200 keys")
    site.run("backup restore --keyspace default --as copy")
    expect_equal(site.contents(0), site.contents(site.number("copy")), "through S3")


def s3_with_faults(workspace):
    """A backup to S3 retries lost and refused requests, follows no redirect, and continues after a restart of the node."""
    certs = Certs(workspace.path)
    bucket = s3_mock.Bucket(SECRET, (certs.file("node.crt"), certs.file("node.key")))
    url, file = bucket.url + "/some/prefix", credentials(workspace, "wrong")
    site = Place(workspace, "site", "main=" + url, settings={"backup.credentials_file": file, "backup.ca_file": certs.ca})
    site.run("backup create", 1, "SignatureDoesNotMatch")
    credentials(workspace, SECRET)
    site.run("backup list --from %s --store main --credentials-file %s" % (url, file), 1, "certificate")
    bucket.fault = lambda *_: 307
    site.run("backup create", 1, "redirects are not followed")
    expect(("GET", "/elsewhere") not in bucket.requests and not bucket.objects, "the redirect")
    faults = itertools.cycle(fault for one in ("lost", 503, "cut", 429, "lost") for fault in (None, one, *[None] * 9))
    bucket.fault = lambda *_: next(faults)
    round_trip(site, "--from %s --credentials-file %s --store-cacert %s" % (url, file, certs.ca))
    expect(all(key.startswith("some/prefix/") for key in bucket.objects), "the prefix")
    stalls, goes_on = threading.Event(), threading.Event()
    bucket.fault = lambda method, target: (stalls.set(), goes_on.wait(), None)[2] if method == "PUT" and "/chunks/" in target else None
    site.run("backup create --no-wait")
    expect(stalls.wait(20) and site.asked.terminate()[0] == 0, "a node stops while the store stalls")
    goes_on.set()
    site.asked.start().wait_ready()
    site.run("job wait " + site.get("backup-jobs")[0]["id"], says="complete")


def minio(workspace, program):
    """An encrypted backup to a real MinIO server is verified and restored, and a wrong secret is reported."""
    port, key = free_base(), Path(workspace.path, "key")
    variables = {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_ROOT_USER": s3_mock.KEY_ID, "MINIO_ROOT_PASSWORD": SECRET,
                 "MINIO_SITE_REGION": s3_mock.REGION, "HOME": workspace.path, "PATH": os.defpath}
    with subprocess.Popen([program, "server", "--quiet", "--address", "127.0.0.1:%d" % port, workspace.sub("minio")], env=variables,
                          stdout=subprocess.DEVNULL) as server, contextlib.ExitStack() as end:
        end.callback(server.kill)
        wait_for(lambda: http_request(port, "GET", "/minio/health/cluster")[0] == 200, "MinIO", 60)
        headers = {"host": "127.0.0.1:%d" % port, "x-amz-content-sha256": hashlib.sha256().hexdigest(),
                   "x-amz-date": datetime.datetime.now(datetime.timezone.utc).strftime("%Y%m%dT%H%M%SZ")}
        signed = {**headers, "authorization": s3_mock.signature(SECRET, "PUT", "/bucket", headers, list(headers))}
        expect(ask(port, "PUT", "/bucket", "", signed).status == 200, "the bucket")
        url, file = "http://127.0.0.1:%d/bucket/cairn" % port, credentials(workspace, SECRET)
        key.write_text("ab" * 32)
        site = Place(workspace, "site", "main=" + url, 3, {"backup.credentials_file": file, "backup.key_file": str(key)})
        round_trip(site, "--from %s --credentials-file %s --key-file %s" % (url, file, key))
        site.send(strings(80, 1 << 20))
        site.run("backup create")
        site.run("backup verify --deep")
        credentials(workspace, "wrong")
        site.run("backup create", 1, "SignatureDoesNotMatch")


def moments_under_kills(workspace):
    """A request to the store is held up, and a node is killed just then: the one that leads group 0, or another."""
    bucket, chance = s3_mock.Bucket(SECRET), random.Random(1)
    site = Place(workspace, "site", "main=" + bucket.url, 3, {"backup.credentials_file": credentials(workspace, SECRET), "cluster.ranges": 4})
    site.send(strings(500))
    writer, least = Writer(site.nodes), {}
    writer.start()
    wait_for(lambda: writer.answered > 20, "the writer")

    def with_kill(line, method, folder, leader, ripe=lambda: True):
        reached, killed = threading.Event(), threading.Event()

        def hold(asked, target):
            if asked == method and folder in target and not killed.is_set() and ripe():
                reached.set()
                killed.wait()
        bucket.fault = hold
        job = json.loads(site.run(line + " --no-wait --json"))["job"]
        expect(reached.wait(60), "%s has not come to %s" % (line, folder))
        first = site.get("ranges/0")["leader"]["client_addr"]
        victim = chance.choice([node for node in site.nodes if (first == "127.0.0.1:%d" % node.client) == leader])
        paused = RUNNER.arguments.full and chance.random() < 0.3
        victim.process.send_signal(signal.SIGSTOP) if paused else victim.terminate() if RUNNER.arguments.full and chance.random() < 0.4 else victim.kill()
        killed.set()
        site.asked = next(node for node in site.nodes if node is not victim)
        if RUNNER.arguments.full and (paused or chance.random() < 0.5):
            site.run("job wait " + job)
        victim.process.send_signal(signal.SIGCONT) if paused else victim.start()
        site.run("job wait " + job)
        site.wait_ready()
        return site.get("backup-jobs")[0]["backup"]

    for _, (folder, leader) in zip(range(RUNNER.rounds(1, 12)), itertools.cycle(itertools.product(("/chunks/", "/parts/", "/backups/"), (True, False)))):
        site.run("range split %d --no-wait" % chance.choice(site.ranges())["id"], None)
        answered = writer.answered
        least[with_kill("backup create", "PUT", folder, leader)] = answered
    writer.stopped = True
    writer.join()
    expect(sorted(site.ids()) == sorted(least), "the backups")
    for at, name in enumerate(site.ids()):
        line = "backup restore %s --keyspace default --as copy%d" % (name, at)
        if RUNNER.arguments.full:
            # Before it has made the keyspace, or while it writes keys.
            with_kill(line, "GET", "/chunks/", at % 2 == 0, lambda: at % 3 == 2 or "copy%d" % at in str(site.get("keyspaces")))
        else:
            site.run(line)
        database = site.number("copy%d" % at)
        expect(Writer.writes_in(site, database) >= least[name] and site.call("DBSIZE", database=database) == 508, "%s lacks writes" % name)


def an_old_backup(workspace):
    """The store of the first version that had backups. CAIRN_REWRITE=1 makes it anew."""
    store, key = Path(ROOT, "test/data/golden/backup-v1"), Path(workspace.path, "key")
    key.write_text("00" * 32)
    stores = "old=%s" % (store if os.environ.get("CAIRN_REWRITE") else shutil.copytree(store, workspace.path + "/store"))
    site = Place(workspace, "site", stores, settings={"backup.key_file": str(key), "cluster.ranges": 1})
    site.send([("SET", "a", 1), ("RPUSH", "l", "x", "y"), ("HSET", "h", "f", "v"), ("TS.ADD", "t", 5, 1.5)])
    if os.environ.get("CAIRN_REWRITE"):
        site.run("backup create")
    site.run("backup restore --keyspace default --as old")
    expect_equal(site.contents(0), site.contents(site.number("old")), "the old backup")


def a_released_backup(workspace, program):
    """The program of a release writes a store, and this one restores it."""
    store = workspace.sub("store")
    old = Place(workspace, "old", "main=" + store, binary=program)
    old.send([*every_type("small:", 200), *large_values(100), ("TS.ADD", "t", 5, 1.5), ("FUNCTION", "LOAD", LIBRARY),
              ("FT.CREATE", "people", "PREFIX", 1, "person:", "SCHEMA", "mail", "TAG"), ("HSET", "person:1", "mail", "ada"),
              ("ACL", "SETUSER", "app", "on", ">pw", "~*", "+get")])
    for number, protocol in enumerate(("multipaxos", "zab", "quorum", "sites", "raft"), 1):
        old.run("keyspace create %s --number %d --ranges 2 --consensus %s" % (protocol, number, protocol))
        old.send([("SELECT", number), *strings(20), ("INCRBY", "n", 5), ("HSET", "h", "f", "v"), ("SADD", "s", "x"), ("PEXPIREAT", "s", LATER)])
    old.send([("SELECT", 5), ("JSON.SET", "json", "$", '{"a":[1]}'), ("BF.ADD", "bloom", "x"), ("SETBIT", "bits", 320_000_000, 1)])
    reads = [("GET", "n"), ("JSON.GET", "json"), ("BF.EXISTS", "bloom", "x"), ("BITPOS", "bits", 1)]
    old.send([("SAVE",)])
    new = Place(workspace, "new", "main=" + store, 2)
    new.run("backup verify --deep")
    new.run("backup restore --users")
    for number in range(5):
        expect_equal(old.contents(number), new.contents(number), "database %d of the release" % number)
    for read in reads:
        expect(old.call(*read, database=5) == new.call(*read, database=5), "%s differs" % (read,))
    expect(new.call("FT.SEARCH", "people", "@mail:{ada}")[:2] == [1, b"person:1"] and new.call("AUTH", "app", "pw") == b"OK", "the index and the user")
    expect(new.call("FCALL", "one", 0) == 1, "the function")


def a_released_backup_changed_in_place(workspace, program):
    """Values restored from a released build's backup can be changed in place, and survive a restart."""
    store = workspace.sub("store")
    with sized_values() as values:
        old = Place(workspace, "old", "main=" + store, binary=program)
        values.create(old.asked)
        values.change(old.asked, only_early=True)
        old.send([("SAVE",)])
        old.kill()
        new = Place(workspace, "new", "main=" + store)
        new.run("backup restore")
        values.compare(new.asked, "after the restore")
        values.change(new.asked)
        new.kill()
        values.compare(new.start().asked, "after changes and a restart")


def main():
    global RUNNER
    RUNNER = Runner(__doc__)
    checks = [everything_comes_back, databases_and_logins, conflicts_with_the_cluster, damage_and_keys, no_usable_store, schedules_and_routes,
              s3_with_faults, moments_under_kills, an_old_backup]
    if RUNNER.arguments.full:
        checks += [too_little_room]
    for check in checks:
        RUNNER.check("backups_" + check.__name__, check)
    if RUNNER.arguments.full:
        RUNNER.check_with("MINIO", "backups_minio", minio)
    RUNNER.check_with("CAIRND_RELEASED", "backups_released", a_released_backup)
    RUNNER.check_with("CAIRND_RELEASED", "backups_released_changed_in_place", a_released_backup_changed_in_place)
    RUNNER.finish()


if __name__ == "__main__":
    main()
