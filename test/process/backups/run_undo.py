#!/usr/bin/env python3
"""Mistakes and their undoing: flushes that wait for a backup, restores in place, and the backups that a schedule keeps."""
import concurrent.futures
import contextlib
import datetime
import json
import os
import random
import signal
import threading
from pathlib import Path

from harness import s3_mock
from harness.admin_api import ask, check_against
from harness.backup_place import SECRET, Place, Writer, credentials, expect_equal, strings
from harness.cluster import expect, wait_for
from harness.operations import stored_keys
from harness.recipes import RECIPES
from harness.resp import Error, encode
from harness.runner import Runner
from harness.sample_data import every_type

RUNNER = None
NOTHING_REMOVED = "ERR nothing was removed"


class HeldStore:
    """A bucket that can hold up the manifest of a backup, which is the last thing before its end."""

    def __init__(self, workspace, nodes=1, settings=None):
        self.bucket = s3_mock.Bucket(SECRET)
        self.site = Place(workspace, "site", "main=" + self.bucket.url, nodes, {"backup.credentials_file": credentials(workspace, SECRET), **(settings or {})})
        self.reached, self.goes_on = threading.Event(), threading.Event()

    def hold(self, folder="/backups/"):
        reached, goes_on = self.reached, self.goes_on = threading.Event(), threading.Event()
        self.bucket.fault = lambda method, target: (reached.set(), goes_on.wait(60), None)[2] if method == "PUT" and folder in target else None

    def wait(self):
        expect(self.reached.wait(60), "no backup has begun")


def in_background(function, *arguments, **choices):
    return concurrent.futures.ThreadPoolExecutor(1).submit(function, *arguments, **choices)


def moment(ms, hours=0):
    return datetime.datetime.fromtimestamp(ms / 1000, datetime.timezone(datetime.timedelta(hours=hours))).isoformat(timespec="milliseconds")


def wait_until_idle(site):
    wait_for(lambda: site.get("backup-jobs")[0]["state"] in ("done", "failed"), "the end of the jobs", 60)


def flushall_is_undone(workspace):
    """With --before-flush, a restore undoes FLUSHALL in all keyspaces, and that restore can itself be undone."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"), 3)
    site.run("keyspace create orders --prefix order: --ranges 2")
    site.run("keyspace create carts --consensus quorum --ranges 1")
    carts, orders = site.number("carts"), site.number("orders")
    site.send([*every_type("", 5), ("SET", "order:1", 1), ("FT.CREATE", "people", "PREFIX", 1, "person:", "SCOPE", "GLOBAL", "SCHEMA", "mail", "TAG", "UNIQUE"),
               ("HSET", "person:1", "mail", "ada"), ("SELECT", carts), ("SET", "a", 1), ("SADD", "s", "x")])
    before = {database: site.contents(database) for database in (0, orders, carts)}
    site.recipe("Undo a mistake", {"2026-12-30T14:05Z": "2999-01-01T00:00Z", "cairnd backup restore": "cairnd backup restore --yes", "--every 5m": "",
                                   "redis-cli FLUSHALL": "cairnd backup create"})
    expect(site.call("FLUSHALL") == b"OK" and site.call("DBSIZE") == 0, "the flush")
    saved = site.get("backups")[0]
    expect(saved["before"] == "FLUSHALL" and saved["kept_until_ms"] == saved["at_ms"] + 7 * 86_400_000, "the backup: %s" % saved)
    site.run("backup list", says="before FLUSHALL, until")
    site.send([("SET", "since", 1), ("FT.CREATE", "people", "PREFIX", 1, "p:", "SCHEMA", "other", "TAG"),
               ("SELECT", carts), ("SET", "a", 2), ("SADD", "s", "y"), ("SET", "b", 1), ("SAVE",)])
    since = site.contents(0)
    at = "backup restore --at " + moment(saved["at_ms"], -7)
    site.run(at + " --keyspace carts", 1, "Give --replace")
    site.run(at + " --replace", 2, "replaced from backup " + saved["id"])
    for wrong in "2026-12-30T14:05", "2026-02-30T14:05Z", "yesterday", "2026-12-30T14:05+1":
        site.run("backup restore --at " + wrong, 2, "with its zone")
    for query in "keyspace=", "keyspace=carts&as=":
        answer = ask(site.asked.admin, "POST", "/v1/backups/latest/restore?replace=true&" + query)
        expect(answer.status == 400, "an empty name: %s" % answer.body)
    site.run("backup restore --at 2001-01-01T00:00Z", 1, "no backup up to that time")
    site.run("backup schedule --keep-last 1 --keep-for off")
    site.run(at + " --replace --yes", says="has what was there before")
    for database, contents in before.items():
        expect_equal(contents, site.contents(database), "database %d" % database)
    expect(site.call("GET", "order:1") == b"1" and site.call("FT.SEARCH", "people", "@mail:{ada}")[0] == 1, "the rule and the index")
    replaced = site.get("backups")[0]
    expect(replaced["before"] == "a restore of " + saved["id"], "the backup of what was replaced: %s" % replaced)
    site.run("backup restore %s --keyspace default --replace --yes" % replaced["id"])
    expect_equal({**since, **before[orders]}, site.contents(0), "the undoing is undone")
    expect_equal(before[carts], site.contents(carts), "another keyspace")


def databases_of_one_range(workspace):
    """In a whole keyspace, a restore undoes FLUSHDB, and a flush in MULTI or a script is refused."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"), settings={"cluster.sharding": "whole"})
    site.send([("SET", "a", 0), ("SELECT", 3), ("SET", "a", 3)])
    site.run("backup schedule --before-flush")
    with site.asked.client_connection() as client:
        replies = client.pipeline([("MULTI",), ("FLUSHDB",), ("EXEC",), *(("EVAL", "return redis.call('%s')" % name, 0) for name in ("FLUSHDB", "FLUSHALL"))])
    expect("--before-flush" in replies[1] and all(isinstance(reply, Error) for reply in replies[2:]) and site.call("GET", "a") == b"0", "%s" % replies)
    site.send([("SELECT", 3), ("FLUSHDB",), ("SELECT", 5), ("SET", "since", 1)])
    site.run("backup restore --replace --yes")
    expect([site.call("KEYS", "*", database=number) for number in (0, 3, 5)] == [[b"a"], [b"a"], []], "the databases")


def nothing_goes_without_its_backup(workspace):
    """A flush, deletion or replacement removes nothing if its safety backup fails or is cancelled."""
    store = HeldStore(workspace)
    site = store.site
    site.run("keyspace create orders --ranges 1")
    site.run("keyspace create cache --ranges 1 --max-bytes 10MiB --eviction allkeys-lru")
    site.send([*strings(20), ("FT.CREATE", "people", "SCHEMA", "mail", "TAG"), ("SAVE",), ("SET", "since", 1)])
    site.run("backup schedule --before-flush")

    def expect_kept(reply, why):
        expect(NOTHING_REMOVED[4:] in reply and why in reply, reply)
        expect(site.call("DBSIZE") == 21 and site.call("FT._LIST") == [b"people"] and site.number("orders"), "something was removed: " + why)
    store.bucket.fault = lambda *_: 403
    expect_kept(site.call("FLUSHALL"), "403")
    expect_kept(site.run("keyspace delete orders --yes", 1), "403")
    expect(site.call("FLUSHDB", database=site.number("cache")) == b"OK", "the flush of a cache needs the store")
    site.run("keyspace delete cache --yes")
    site.run("keyspace delete absent --yes", 1, "keyspace")
    store.bucket.fault = lambda method, _: 403 if method == "PUT" else None
    site.run("backup restore --replace --yes --keyspace default", 1, "nothing was replaced")
    expect(site.call("SET", "since", 1) == b"OK", "the keyspace stays closed")

    store.hold("/parts/")
    flush = in_background(site.call, "FLUSHDB")
    store.wait()
    site.run("job cancel " + site.get("backup-jobs")[0]["id"])
    store.goes_on.set()
    expect_kept(flush.result(), "cancelled")

    store.hold()
    with site.asked.client_connection() as client:
        client.socket.sendall(encode("FLUSHALL"))
        store.wait()
        client.socket.shutdown(1)
        expect_kept(client.read(), "closed the connection")
    # These flushes come after the cut of the running backup. They share the next one.
    last = len(site.get("backup-jobs"))
    with site.asked.client_connection(60) as one, site.asked.client_connection(60) as other:
        for client in one, other:
            client.socket.sendall(encode("FLUSHDB"))
        wait_for(lambda: site.get("backup-jobs")[0]["state"] == "queued", "the next backup")
        expect(site.call("DBSIZE") == 21, "a flush has not waited")
        store.goes_on.set()
        expect([one.read(), other.read()] == [b"OK"] * 2 and site.call("DBSIZE") == 0, "the flushes")
    expect(len(site.get("backup-jobs")) <= last + 2 and site.get("backups")[0]["before"] == "FLUSHDB", "the backups of the flushes")

    last, file = site.ids(), Path(workspace.path, "appendonly.aof")
    file.write_bytes(encode("SET", "a", 1) + encode("FLUSHALL") + encode("SET", "b", 1))
    site.run("import --to 127.0.0.1:%d %s" % (site.asked.client, file))
    expect(site.call("KEYS", "*") == [b"b"] and site.ids() == last, "the flush of an import")


def a_deleted_keyspace_returns(workspace):
    """Deleting a keyspace waits for its safety backup, from which the keyspace returns with its prefix rule."""
    store = HeldStore(workspace)
    site = store.site
    site.run("keyspace create orders --prefix order: --number 1 --ranges 1")
    site.run("backup schedule --before-flush")
    site.send([("SET", "order:1", 1)])
    site.run("keyspace delete orders --yes")
    expect(site.get("backups")[0]["before"] == "the deletion of orders" and site.call("GET", "order:1") is None, "the deletion")
    site.send([("SET", "order:2", 1)])
    site.run("backup restore --keyspace orders", 1, "holds keys with the prefix")
    site.send([("DEL", "order:2")])
    site.send([("SELECT", 1), ("SET", "stray", 1)])  # This makes another keyspace with the number of the deleted one.
    site.run("backup restore --keyspace orders", says="orders has the number 16, and had 1")
    expect(site.call("GET", "order:1") == b"1", "the keyspace and its rule")
    site.run("keyspace create other --ranges 1")
    store.hold()
    command = in_background(site.run, "keyspace delete other --yes")
    store.wait()
    answer, document = ask(site.asked.admin, "DELETE", "/v1/keyspaces/orders"), site.get("openapi.json")
    expect(answer.status == 202 and site.call("GET", "order:1") == b"1", "a long backup: %s" % answer.body)
    expect(not command.done(), "the command has not waited: %s" % (command.done() and command.result()))
    check_against(document, document["paths"]["/v1/keyspaces/{name}"]["delete"], answer, "the deletion")
    store.goes_on.set()
    command.result()
    expect("other" not in str(site.get("keyspaces")), "the command has ended before the deletion")
    wait_for(lambda: "orders" not in str(site.get("keyspaces")), "the deletion after its backup")


def latest_is_not_the_mistake(workspace):
    """A cluster client sends its flush to each node, in turn or at once. Neither that nor its undoing hides the good backup."""
    store = HeldStore(workspace)
    site = store.site
    site.run("backup schedule --before-flush")
    site.send([*strings(100), ("FLUSHALL",), ("FLUSHALL",), ("FLUSHDB",)])
    expect([backup["keys"] for backup in site.get("backups")] == [100], "flushes that remove nothing: %s" % site.get("backups"))
    good, good_ms = site.ids()[0], site.get("backup-schedules")[0]["last_good_ms"]
    question = site.run("backup restore --replace --users", 2)
    expect(all(word in question for word in ("100 keys", "function libraries", "notify-keyspace-events", "users")), question)
    site.run("backup restore --replace --yes", says="default, with 100 keys")
    expect([backup["skipped_by_latest"] for backup in site.get("backups")] == [True, False], "the list: %s" % site.get("backups"))
    expect(site.get("backup-schedules")[0]["last_good_ms"] == good_ms, "a safety backup puts the next scheduled one off")
    site.run("backup restore latest --keyspace default --as first", says="restoring backup " + good)
    site.run("backup restore --at 2999-01-01T00:00Z --keyspace default --as second", says="restoring backup " + good)
    job = ask(site.asked.admin, "POST", "/v1/backups/latest/restore?keyspace=default&as=third").json()["job"]
    site.run("job wait " + job, says="backup %s is restored: third, with 100 keys" % good)

    store.hold()
    flushes = [in_background(site.call, "FLUSHALL")]
    store.wait()
    flushes.append(in_background(site.call, "FLUSHALL"))
    wait_for(lambda: site.get("backup-jobs")[0]["state"] == "queued", "the next backup")
    store.goes_on.set()
    expect([flush.result() for flush in flushes] == [b"OK"] * 2, "the flushes")
    expect([backup["keys"] for backup in site.get("backups")[:2]] == [400, 400], "flushes at once: %s" % site.get("backups"))

    # A flush of a convergent keyspace always takes a backup.
    site.run("keyspace create carts --consensus quorum --ranges 1")
    site.send([("FLUSHALL",)])
    expect(site.get("backups")[0]["keys"] == 0, "the backup of the empty cluster")
    site.run("backup verify", says="backup %s is intact" % site.ids()[1])


def a_deletion_is_undone_beside_clients(workspace):
    """The application goes on with the prefix and with the number of its deleted keyspace."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"), settings={"cluster.ranges": 2})
    site.run("keyspace create carts --prefix cart: --number 2 --ranges 1")
    site.send([("SET", "cart:1", "tea"), ("SET", "other", "old"), ("SAVE",), ("SET", "other", "new")])
    restore = "backup restore %s " % site.ids()[0]

    def expect_undone(other):
        expect(site.call("KEYS", "*", database=2) == [b"cart:1"] and site.call("GET", "cart:1") == b"tea", "the keys and the rule")
        expect(sorted(site.call("KEYS", "*")) == [b"cart:1", b"other"] and stored_keys(site.asked) == 1 and site.call("GET", "other") == other,
               "the keys of default")
        expect(site.number("carts") == 2 and "db2" not in str(site.get("keyspaces")), "the keyspaces")
    site.run("keyspace delete carts --yes")
    site.call("BLPOP", "jobs", 0.001, database=2)
    site.run(restore + "--keyspace carts")
    expect_undone(b"new")
    for choice, other in ("--keyspace carts", b"new"), ("", b"old"):
        site.run("keyspace delete carts --yes")
        site.send([*(("SET", "cart:%d" % number, "stray") for number in range(20)), ("SELECT", 2), ("SET", "stray", 1)])
        site.run(restore + choice, 1, "Give --replace")
        question = site.run(restore + choice + " --replace", 2, "with its prefixes or its number")
        expect("If db2 has that number, it is deleted" in question, question)
        site.run(restore + choice + " --replace --yes")
        expect_undone(other)
        expect(site.get("backups")[0]["keys"] == 22, "the safety backup lacks what was removed: %s" % site.get("backups")[0])
    site.run("keyspace delete carts --yes")
    site.recipe("Restore a deleted keyspace", {"--replace": "--replace --yes"})
    expect_undone(b"old")
    site.run("keyspace delete carts --yes")
    site.run("keyspace create europe --prefix cart:eu: --number 100 --ranges 1")
    site.run(restore + "--keyspace carts", 1, "overlaps with the prefix")
    expect("carts" not in str(site.get("keyspaces")), "a refused restore has made its keyspace")


def a_feed_hides_no_backup(workspace):
    """A feed makes its stream again after each FLUSHALL. That key is not worth a backup, but any other one is."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"), settings={"cluster.ranges": 2})
    site.run("keyspace create feeds --prefix feed: --number 100 --ranges 1")
    site.run("keyspace set default --feed feed:main")
    site.run("backup schedule --before-flush")
    site.send(list(strings(100)))
    for _ in range(3):
        wait_for(lambda: site.call("EXISTS", "feed:main") == 1, "the stream")
        site.send([("FLUSHALL",)])
    expect([backup["keys"] for backup in site.get("backups")] == [101], "the backups: %s" % site.get("backups"))
    site.send([("SET", "feed:other", 1), ("FLUSHALL",)])
    expect(len(site.get("backups")) == 2, "a key beside the stream was flushed without a backup")


def a_later_rule_blocks_only_its_own_keys(workspace):
    """A prefix rule made after a backup blocks the restore only if the backup has keys with that prefix."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"), settings={"cluster.ranges": 1})
    site.send([("SET", "user:1", "ada"), ("SET", "log:1", 1), ("SAVE",), ("DEL", "log:1"), ("SAVE",), ("DEL", "user:1")])
    without_logs, with_logs = site.ids()
    site.run("keyspace create logs --prefix log: --ranges 1")
    site.send([("SET", "log:2", 2)])
    for choice in "", "--replace --yes":
        said = site.run("backup restore %s %s" % (with_logs, choice), 1, "a later rule")
        expect("log:1" in said and "Nothing was written" in said and stored_keys(site.asked) == 0, said)
    for choice in "", "--replace --yes":
        site.run("backup restore %s %s" % (without_logs, choice))
        expect(site.call("GET", "user:1") == b"ada" and site.call("GET", "log:2") == b"2", "the keys after a restore " + choice)


def restart_with_small_disk(node):
    node.kill()
    node.flags.append("--disk.budget=64MiB")
    node.start().wait_ready()


def replaced_keys_count_as_room(workspace):
    """The data lies in one table of half the new budget, which the node has to cut up before it has any room."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"), 1, {"cluster.ranges": 1})
    site.send([*strings(2100, 16_000), ("SAVE",)])
    site.run("storage compact --node=all")
    restart_with_small_disk(site.asked)
    wait_for(lambda: site.call("SET", "since", 1) == b"OK" and site.get("cluster")["status"] == "ok", "room within the budget", 60)
    site.run("backup restore --keyspace default --as copy", 1, "not enough free space")
    site.run("backup restore --replace --yes")
    expect(site.call("DBSIZE") == 2100 and site.call("GET", "since") is None, "the keys after the restore")


def a_backup_does_without_a_full_node(workspace):
    """A backup has all keys although one node's disk is full."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"), 3)
    site.run("keyspace create carts --consensus quorum --ranges 1")
    site.send(strings(4200, 16_000))
    site.wait_caught_up(lag=0)
    restart_with_small_disk(site.nodes[2])
    wait_for(lambda: "disk_full" in str(site.get("cluster")["messages"]), "a full node", 60)
    site.run("backup create")
    expect(site.get("backups")[0]["keys"] == 4200, "the keys of the backup")


def a_full_node_and_a_restore(workspace):
    """A node without room refuses a restore that has changed nothing yet. It does not end one that has emptied a keyspace."""
    store = HeldStore(workspace, 3)
    site, small = store.site, store.site.nodes[2]
    site.run("keyspace create orders --prefix order: --ranges 1")
    site.send([*strings(4200, 16_000), ("SET", "order:1", 1), ("SAVE",), ("DEL", "order:1")])
    site.wait_caught_up(lag=0)
    line = "backup restore %s --keyspace orders --replace --yes" % site.ids()[0]
    store.hold()
    restore = in_background(site.run, line, says="is restored")
    store.wait()
    restart_with_small_disk(small)
    wait_for(lambda: "disk_full" in str(site.get("cluster")["messages"]), "a full node", 60)
    store.goes_on.set()
    restore.result()
    expect(site.call("GETDEL", "order:1") == b"1", "the key after a restore during which a node has become full")
    said = site.run(line, 1, "not enough free space")
    expect("you may stop it" in said and "Nothing was written" in said, said)
    small.terminate()
    site.run(line, says="is restored")
    expect(site.call("GET", "order:1") == b"1", "the key after a restore without the full node")


def a_damaged_backup_replaces_nothing(workspace):
    """The backup of the present keys would share the damaged chunk, so it would be no way back."""
    store = Path(workspace.sub("store"))
    site = Place(workspace, "site", "main=%s" % store)
    site.send([*strings(1000), ("SAVE",), ("DEL", "key:1")])
    line, before = "backup restore %s --replace --yes" % site.ids()[0], site.contents(0)
    chunk = max((store / "chunks").iterdir(), key=lambda path: path.stat().st_size)
    chunk.write_bytes(chunk.read_bytes()[::-1])
    said = site.run(line, 1, "is corrupt")
    expect_equal(before, site.contents(0), said)
    site.run("backup create")
    site.run(line, says="is restored")
    expect(site.call("DBSIZE") == 1000, "the keys of the mended backup")


def choices_stay(workspace):
    """The backup has a size limit, which would evict present keys before they are saved."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"))
    site.run("keyspace set default --max-bytes 1MiB --eviction allkeys-lru --yes")
    site.send([("SET", "a", 1), ("SAVE",)])
    site.run("keyspace set default --max-bytes 0 --eviction noeviction --yes")
    site.send(strings(1000, 4000))
    said = site.run("backup restore --replace --yes")
    expect(site.get("backups")[0]["keys"] == 1001, "keys were evicted before their backup: %s" % site.get("backups")[0])
    expect(site.call("CONFIG", "GET", "maxmemory")[1] == b"0" and "default keeps its choices" in said, "the limit has come back: " + said)


def a_failed_restore_keeps_its_backup(workspace):
    """The backup lies in another store than that of what is replaced, and the restore is cancelled after the emptying."""
    bucket = s3_mock.Bucket(SECRET)
    site = Place(workspace, "site", "own=%s main=%s" % (workspace.sub("own"), bucket.url),
                 settings={"backup.credentials_file": credentials(workspace, SECRET)})
    site.send(strings(100))
    before = site.contents(0)
    site.run("backup schedule --store main --keep-last 2")
    site.run("backup create --store main")
    wanted = site.get("backups?store=main")[0]["id"]
    site.send(strings(100, seed=2))
    site.run("backup create --store main")
    line = "backup restore %s --store main --replace --yes" % wanted
    bucket.fault = lambda *_: 403 if isinstance(site.call("DBSIZE"), Error) else None
    job = json.loads(site.run(line + " --no-wait --json").split("restoring")[0])["job"]
    wait_for(lambda: "waits for the store" in site.get("backup-jobs")[0]["text"], "the emptying")
    site.run("job cancel " + job)
    site.run("job wait " + job, 1, "The restore is undone")
    bucket.fault = lambda *_: None
    for _ in range(22):  # The cluster remembers 20 jobs of other kinds.
        expect(ask(site.asked.admin, "POST", "/v1/backups?store=main").status == 202, "a backup")
        wait_until_idle(site)
    expect(wanted in site.run("backup list --store main"), "the schedule has deleted the backup")
    site.run("backup list --store main", says="for a restore, until")
    site.run(line, says="is restored")
    expect_equal(before, site.contents(0), "the second try")


def a_deleted_backup_ends_its_restore(workspace):
    """The cluster that owns a store deletes the backup that another one reads. That is no outage to wait for."""
    bucket = s3_mock.Bucket(SECRET)
    settings = {"backup.credentials_file": credentials(workspace, SECRET)}
    owner = Place(workspace, "owner", "main=" + bucket.url, settings=settings)
    site = Place(workspace, "site", "own=%s main=%s" % (workspace.sub("own"), bucket.url), settings=settings)
    owner.send([*strings(100), ("SAVE",), ("SAVE",)])
    doomed = owner.ids()[-1]
    site.send([("SET", "mine", 1)])

    def delete_once_emptied(*_):
        if isinstance(site.call("DBSIZE"), Error):
            bucket.objects.pop("backups/" + doomed, None)
    bucket.fault = delete_once_emptied
    said = site.run("backup restore %s --store main --replace --yes --timeout 30" % doomed, 1, "was deleted from the store main")
    expect("The restore is undone" in said and site.call("KEYS", "*") == [b"mine"], said)
    site.run("backup restore --replace --yes", 1, "give its id, such as " + site.ids()[0])
    site.run("backup restore %s --replace --yes" % site.ids()[0])
    expect(site.call("KEYS", "*") == [b"mine"], "the keys that were replaced")


def the_page_on_repairing_is_right(workspace):
    """Two flushes come within a second, as from a client that sends one to each node. All keyspaces return."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"))
    site.run("keyspace create orders --prefix order: --ranges 1")
    site.run("backup schedule --before-flush")
    site.send([*strings(100), ("SET", "order:1", 1), ("FLUSHALL",), ("FLUSHALL", "ASYNC"), ("SET", "since", 1)])
    wanted = next(backup["id"] for backup in site.get("backups") if backup["before"] and backup["keys"])
    for line in RECIPES["troubleshooting: I have deleted data"]:
        line = line.removeprefix("cairnd ").replace("20261230-140531-7", wanted)
        site.run(line + " --yes" * ("--replace" in line or "delete" in line))
    expect(site.call("DBSIZE") == 101 and site.call("GET", "order:1") == b"1" and "earlier" not in str(site.get("keyspaces")), "the keys after the recipe")


def a_schedule_keeps_the_last_good_backup(workspace):
    """After a keyspace has lost its keys, retention keeps the last backup that has them."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"))
    site.run("keyspace create small --ranges 1")
    site.send([*strings(1000), ("SELECT", site.number("small")), *strings(10)])
    site.run("backup schedule --every 1s --keep-last 1")
    wait_for(lambda: [backup["census"] for backup in site.get("backups")] == [False, True], "a backup without a census")
    expect(site.get("backups")[0]["keys"] == 1010, "the keys of a backup without a census")
    site.send([("SELECT", site.number("small")), ("FLUSHDB",)])
    wait_for(lambda: any(backup["before"] for backup in site.get("backups")), "the loss is seen")
    site.run("backup schedule --every off")
    wait_until_idle(site)
    site.send([("SAVE",), ("SAVE",)])
    _, kept = site.get("backups")
    expect(kept["before"] == "the loss of 10 keys" and kept["keys"] == 1010, "the kept backup: %s" % kept)
    site.run("backup verify --deep " + kept["id"], says="1010 keys")
    site.run("backup restore %s --keyspace small" % kept["id"])
    site.run("backup delete --yes " + kept["id"])
    expect(len(site.ids()) == 1, "a kept backup cannot be deleted")


def many_backups_cost_no_more(workspace):
    """A new backup reads only a few of the earlier manifests, and retention deletes unused chunks."""
    store = HeldStore(workspace, settings={"cluster.ranges": 1})
    site, bucket = store.site, store.bucket
    site.send([("SET", "a", 1), *[("SAVE",)] * 14])
    bucket.requests.clear()
    site.send([("SAVE",)])
    read = [target for method, target in bucket.requests if method == "GET" and target.startswith("/bucket/backups/")]
    expect(len(read) <= 3 and not any(key.startswith("parts/") for key in bucket.objects), "a backup has read %s" % read)
    unused = "chunks/" + "0" * 64
    bucket.objects[unused] = b"of no backup"
    site.run("backup schedule --keep-last 13")
    site.send([("SAVE",)])
    expect(unused not in bucket.objects, "no sweep has followed the deletions")
    site.run("backup verify --deep " + site.ids()[-1])


def flushes_under_load_and_kills(workspace):
    """A node dies while a flush waits, and another while the restore works. Every fourth time the first stays dead throughout."""
    store, chance = HeldStore(workspace, 3, {"cluster.ranges": 4}), random.Random(1)
    site = store.site
    site.run("keyspace create load --ranges 2")
    site.send([*strings(300), *every_type("", 5)])
    site.run("backup schedule --before-flush --keep-last 1")
    writer = Writer(site.nodes, site.number("load"))
    writer.start()

    def kill(leader):
        first = site.get("ranges/0")["leader"]["client_addr"]
        victim = chance.choice([node for node in site.nodes if (first == "127.0.0.1:%d" % node.client) == leader])
        victim.kill()
        site.asked = next(node for node in site.nodes if node is not victim)
        return victim

    def flush_at(node):
        try:
            with node.client_connection(120) as client:
                return client("FLUSHDB")
        except (OSError, EOFError):
            return None
    rounds, undone = RUNNER.rounds(1, 20), 0
    while undone < rounds:
        site.send(strings(50, seed=undone))
        before, answered = site.contents(0), writer.answered
        store.hold(chance.choice(["/parts/", "/chunks/", "/backups/"]))
        flush = in_background(flush_at, chance.choice(site.nodes))
        store.wait()
        victim = kill(leader=undone % 3 != 2)
        store.goes_on.set()
        stays_dead = undone % 4 == 3
        if not stays_dead:
            victim.start()
            site.wait_ready()
        reply = flush.result()
        wait_until_idle(site)
        if reply != b"OK":
            expect_equal(before, site.contents(0), "a flush that was answered with %s" % reply)
            if stays_dead:
                victim.start()
            site.wait_ready()
            continue
        expect(site.call("DBSIZE") == 0, "the flush has left keys")
        site.send([("SET", "since", 1)])
        line = "backup restore %s --keyspace default --replace --yes --no-wait --json" % site.ids()[0]
        if not stays_dead:
            store.hold()
        job = json.loads(site.run(line).split("restoring")[0])["job"]
        if not stays_dead:
            store.wait()
            expect(site.call("SET", "late", 1).startswith("READONLY"), "a client writes while what is replaced is saved")
            if chance.random() < 0.5:
                store.goes_on.set()
                wait_for(lambda: "writing backup" not in site.get("backup-jobs")[0]["text"], "the emptying", pause=0)
            kill(leader=True).start()
            store.goes_on.set()
            site.wait_ready()
        site.run("job wait " + job, says="is restored")
        expect_equal(before, site.contents(0), "round %d" % undone)
        expect(writer.answered > answered, "the load has stood still")
        if stays_dead:
            victim.start()
        site.wait_ready()
        undone += 1
    writer.stopped = True
    writer.join()
    print("%d of %d flushes are undone with equal contents" % (undone, rounds))


def a_flush_without_a_majority(workspace):
    """A flush whose safety backup loses the majority is refused, and removes nothing later."""
    store = HeldStore(workspace, 3)
    site = store.site
    site.send(strings(20))
    site.run("backup schedule --before-flush")
    store.hold()
    flush = in_background(site.call, "FLUSHALL")
    store.wait()
    for node in site.nodes[1:]:
        os.kill(node.pid, signal.SIGSTOP)
    expect(flush.result().startswith(NOTHING_REMOVED), "the flush: %s" % flush.result())
    for node in site.nodes[1:]:
        os.kill(node.pid, signal.SIGCONT)
    store.goes_on.set()
    site.wait_ready()
    wait_until_idle(site)
    expect(site.call("DBSIZE") == 20, "a refused flush has removed keys")


def a_paused_node_loses_no_write(workspace):
    """A node is paused while a restore closes a keyspace and saves it, and then runs the writes that its clients have sent meanwhile."""
    store = HeldStore(workspace, 3, {"cluster.ranges": 1})
    site, paused = store.site, store.site.nodes[2]
    protocols = ["quorum", "sites", "raft"]
    for protocol in protocols:
        site.run("keyspace create %s --consensus %s --ranges 1" % (protocol, protocol))
        site.send([("SELECT", site.number(protocol)), *strings(20)])
    site.run("backup create")
    with contextlib.ExitStack() as stack:
        writers = []
        for protocol, level in [*((protocol, "QUORUM") for protocol in protocols), ("quorum", "ONE")] * 3:
            client = stack.enter_context(paused.client_connection(60))
            client("SELECT", site.number(protocol))
            writers.append((protocol, level, "late:%d" % len(writers), client))
        os.kill(paused.pid, signal.SIGSTOP)
        # Until then, news of the restore would wait for the node in its sockets.
        wait_for(lambda: any(node["state"] == "unreachable" for node in site.get("nodes")), "the others miss the node")
        store.hold()
        restore = in_background(site.run, "backup restore --replace --yes", says="is restored")
        store.wait()
        for _, level, key, client in writers:
            client.send("CAIRN.WITH", level, "SET", key, 1)
        os.kill(paused.pid, signal.SIGCONT)
        acknowledged = [(protocol, level, key) for protocol, level, key, client in writers if not isinstance(client.read(), Error)]
    store.goes_on.set()
    restore.result()
    expect(not acknowledged, "these writes were acknowledged after the snapshot of the safety backup: %s" % acknowledged)
    for protocol in protocols:
        with paused.client_connection(60) as client:
            client("SELECT", site.number(protocol))
            wait_for(lambda: client("SET", "afterwards", 1) == b"OK", "writes resume in " + protocol)


def a_missing_replica_stops_a_replacement(workspace):
    """Only the missing replica has a write that it has acknowledged at the level ONE."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"), 3, {"cluster.ranges": 1})
    others, lone = site.nodes[:2], site.nodes[2]
    site.run("keyspace create carts --consensus quorum --ranges 1")
    carts = site.number("carts")
    site.call("CAIRN.WITH", "ONE", "DEL", "cart", database=carts)  # The application uses this level.
    expect(site.call("CAIRN.WITH", "ALL", "SET", "cart", "saved", database=carts) == b"OK", "the first write")
    site.run("backup create")
    first = site.ids()[0]
    with lone.client_connection(60) as client:
        client("SELECT", carts)
        for node in others:
            node.kill()
        expect(client("CAIRN.WITH", "ONE", "SET", "cart", "acknowledged") == b"OK", "the write on the lone replica")
    lone.kill()
    for node in others:
        node.start()
    for node in others:
        node.wait_ready()
    site.run("backup restore --keyspace carts --replace --yes", code=1, says="cairnd node decommission")
    expect(site.call("SET", "other", 1, database=carts) == b"OK", "a refused restore has left the keyspace closed")
    lone.start().wait_ready()
    wait_for(lambda: all(node["state"] != "unreachable" for node in site.get("nodes")), "the return of the node")
    site.run("backup restore %s --keyspace carts --replace --yes" % first, says="is restored")
    expect(site.call("CAIRN.WITH", "ALL", "GET", "cart", database=carts) == b"saved", "the restored value")
    safety = next(backup for backup in site.ids() if backup != first)
    site.run("backup restore %s --keyspace carts --as before" % safety)
    expect(site.call("GET", "cart", database=site.number("before")) == b"acknowledged", "the safety backup lacks the write")


def an_absent_replica_is_named(workspace):
    """Nobody can know whether the absent replica has taken a write alone, so the question and the result name it."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"), 3, {"cluster.ranges": 1})
    site.run("keyspace create carts --consensus quorum --ranges 1")
    site.call("SET", "cart", "saved", database=site.number("carts"))
    expect("did not answer" not in site.run("backup create"), "a backup of all replicas has a reservation")
    first, number = site.ids()[0], ask(site.nodes[2].admin, "GET", "/v1/cluster").json()["node"]
    site.nodes[2].kill()
    wait_for(lambda: site.get("nodes/%d" % number)["state"] == "unreachable", "the others miss the node")
    absent = "node %d did not answer, so writes to carts that no other replica has are not included" % number
    site.run("backup create", says=absent)
    site.run("backup restore %s --keyspace carts --replace" % first, code=2, says="Node %d does not answer" % number)
    site.run("backup restore %s --keyspace carts --replace --yes" % first, says="has what was there before, but " + absent)
    expect("answer" not in site.run("backup restore %s --keyspace default --replace --yes" % first), "a Raft keyspace has a reservation")


def a_dying_replica_stops_the_writes_of_a_replacement(workspace):
    """A replica misses the flush and the restored keys. If the restore ended without it, it would add later increments to the old value."""
    store = HeldStore(workspace, 3, {"cluster.ranges": 1, "cluster.wait_for_leader": "500ms"})
    site, victim = store.site, store.site.nodes[2]
    site.run("keyspace create carts --consensus quorum --ranges 1")
    carts = site.number("carts")
    site.call("CAIRN.WITH", "ONE", "DEL", "count", database=carts)  # The application uses this level.
    site.call("CAIRN.WITH", "ALL", "SET", "count", 10, database=carts)
    site.run("backup create")
    site.call("CAIRN.WITH", "ALL", "SET", "count", 500, database=carts)
    store.hold()
    restore = in_background(site.run, "backup restore --keyspace carts --replace --yes", says="is restored")
    store.wait()
    victim.kill()
    store.goes_on.set()
    expect(not concurrent.futures.wait([restore], 20).done, "the restore has ended without a replica")
    victim.start().wait_ready()
    restore.result()
    with victim.client_connection(60) as client:
        client("SELECT", carts)
        wait_for(lambda: not isinstance(client("CAIRN.WITH", "ONE", "INCR", "count"), Error), "a write on the replica that was away")
    expect(site.call("CAIRN.WITH", "ALL", "GET", "count", database=carts) == b"11", "the increment after the restore is lost")


def a_removed_replica_stops_no_replacement(workspace):
    """A dead replica of a quorum keyspace blocks a replacing restore only until its node is decommissioned."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"), 4, {"cluster.ranges": 1})
    site.run("keyspace create carts --consensus quorum --ranges 4")
    carts = site.number("carts")
    site.send([("SELECT", carts), ("CAIRN.WITH", "ONE", "DEL", "cart"), *strings(20)])
    site.run("backup create")
    site.send([("SELECT", carts), ("FLUSHDB",)])
    number = ask(site.nodes[3].admin, "GET", "/v1/cluster").json()["node"]
    site.nodes[3].kill()
    wait_for(lambda: site.get("nodes/%d" % number)["state"] == "unreachable", "the others miss the node")
    site.run("backup restore --keyspace carts --replace --yes", code=1, says="cairnd node decommission %d" % number)
    site.run("node decommission %d --yes" % number)
    site.run("backup restore --keyspace carts --replace --yes", says="is restored")
    expect(site.call("DBSIZE", database=carts) == 20, "the restored keys")


def main():
    global RUNNER
    RUNNER = Runner(__doc__)
    checks = [flushall_is_undone, databases_of_one_range, nothing_goes_without_its_backup, a_deleted_keyspace_returns,
              latest_is_not_the_mistake, a_deletion_is_undone_beside_clients, a_feed_hides_no_backup, a_later_rule_blocks_only_its_own_keys,
              replaced_keys_count_as_room, a_backup_does_without_a_full_node,
              a_damaged_backup_replaces_nothing, choices_stay, a_failed_restore_keeps_its_backup, a_deleted_backup_ends_its_restore,
              the_page_on_repairing_is_right, a_schedule_keeps_the_last_good_backup, many_backups_cost_no_more, flushes_under_load_and_kills,
              a_paused_node_loses_no_write, an_absent_replica_is_named,
              a_missing_replica_stops_a_replacement, a_dying_replica_stops_the_writes_of_a_replacement,
              a_removed_replica_stops_no_replacement]
    for check in checks + [a_flush_without_a_majority, a_full_node_and_a_restore] * RUNNER.arguments.full:
        RUNNER.check("undo_" + check.__name__, check)
    RUNNER.finish()


if __name__ == "__main__":
    main()
