#!/usr/bin/env python3
"""Restores while nodes are killed or stand still and the store fails: they end with the keys of the backup, and write nothing afterwards."""
import json
import random
import re
import signal
import threading
from pathlib import Path

from harness import s3_mock
from harness.backup_place import SECRET, Place, credentials, expect_equal, strings
from harness.cluster import expect, wait_for
from harness.runner import Runner
from harness.sample_data import LIBRARY, every_type

RUNNER = None


class Restore:
    """A cluster with a backup of its keyspace `default` in a bucket, which it restores into other keyspaces."""

    def __init__(self, workspace, nodes, commands):
        self.bucket = s3_mock.Bucket(SECRET)
        self.site = Place(workspace, "site", "main=" + self.bucket.url, nodes, {"backup.credentials_file": credentials(workspace, SECRET), "cluster.ranges": 6})
        self.site.send([*commands, ("SAVE",)])
        self.saved = self.site.contents(0)

    def begin(self, name):
        self.job = json.loads(self.site.run("backup restore --keyspace default --as %s --no-wait --json" % name).split("restoring")[0])["job"]

    def state(self):
        return self.site.get("backup-jobs")[0]

    def size_of(self, name):
        numbers = [keyspace["number"] for keyspace in self.site.get("keyspaces") if keyspace["name"] == name]
        counted = re.search(rb"db%d:keys=(\d+)" % numbers[0], self.site.call("INFO", "keyspace")) if numbers else None
        return int(counted[1]) if counted else 0

    def fail_once_keys_arrive(self, name):
        """From then on the store refuses all requests, until the event that is returned is set."""
        began, over = threading.Event(), threading.Event()

        def fault(_, target):
            if not began.is_set() and "/chunks/" in target and self.size_of(name) > 0:
                began.set()
            return 403 if began.is_set() and not over.is_set() else None
        self.bucket.fault = fault
        self.begin(name)
        wait_for(lambda: began.is_set() and "waits for the store" in self.state()["text"], "the job waits for the store")
        return over


def store_goes_away(workspace):
    """A restore waits out an outage of its store and a restart, and its keyspace answers LOADING until it ends or is undone."""
    restore = Restore(workspace, 1, strings(600))
    site, over = restore.site, restore.fail_once_keys_arrive("copy")
    database = site.number("copy")
    expect(site.call("SET", "intruder", 1, database=database).startswith("LOADING"), "a client writes during the restore")
    site.run("keyspace delete copy --yes", 1, "restore")
    site.run("import --abort --to 127.0.0.1:%d" % site.asked.client, 1, "job cancel")
    wait_for(lambda: restore.state()["progress"]["done"] > 0, "the book knows of a range that is written")
    total = restore.state()["progress"]["total"]
    site.kill()
    site.asked.start().wait_ready()
    over.set()
    site.run("job wait " + restore.job, says="is restored")
    expect_equal(restore.saved, site.contents(database), "after the outage")
    expect(restore.state()["progress"]["done"] < total, "ranges that were written before the restart are written again")
    over = restore.fail_once_keys_arrive("cancelled")
    site.run("job cancel " + restore.job)
    site.run("job wait " + restore.job, 1, "The restore is undone")
    expect(site.call("DBSIZE", database=site.number("cancelled")) == 0, "a cancelled restore leaves keys")
    expect(site.call("SET", "mine", 1, database=site.number("cancelled")) == b"OK", "the keyspace stays closed after a cancel")


def late_write_stops_it(workspace):
    """A key that comes after the check for emptiness, and before the fence, would be lost in an undo."""
    restore = Restore(workspace, 1, [*strings(19), ("FT.CREATE", "mails", "PREFIX", 1, "u:", "SCOPE", "GLOBAL", "SCHEMA", "mail", "TAG"),
                                     ("HSET", "u:1", "mail", "ada"), ("ACL", "SETUSER", "app", "on", ">pw")])
    restore.site.send([("ACL", "DELUSER", "app")])
    site, opened = restore.site, []
    site.run("keyspace create copy --ranges 1")
    database = site.number("copy")

    def intrude(_, target):
        opened.extend([target] * target.endswith("/cairn-store"))
        if len(opened) == 3:  # The command has listed the store, and now the second step of the job opens it.
            site.call("SET", "intruder", 1, database=database)
    restore.bucket.fault = intrude
    site.run("backup restore --keyspace default --as copy --users", 1, "a client has just written")
    expect(site.call("KEYS", "*", database=database) == [b"intruder"] and b"app" not in site.call("ACL", "USERS"), "something was restored")


def keys_expire_meanwhile(workspace):
    """Keys, fields and samples become due between the start of the job and its proof."""
    bucket = s3_mock.Bucket(SECRET)
    old, new = (Place(workspace, name, "main=" + bucket.url, settings={"backup.credentials_file": credentials(workspace, SECRET)}) for name in ("old", "new"))
    old.run("keyspace create carts --consensus quorum --ranges 1")
    old.run("keyspace create metrics --retention 3s --ranges 1")
    old.send([("SET", "stays", 1), ("SET", "goes", 1, "PX", 3000), ("HSET", "hash", "stays", 1, "goes", 1), ("HPEXPIRE", "hash", 3000, "FIELDS", 1, "goes"),
              ("RPUSH", "list", *[b"e" * 90_000] * 20), ("PEXPIRE", "list", 3000), ("SELECT", old.number("metrics")), ("TS.ADD", "series", "*", 1),
              ("SELECT", old.number("carts")), ("SET", "stays", 1), ("SET", "goes", 1, "PX", 3000), ("SAVE",)])
    bucket.fault = lambda *_: wait_for(lambda: old.call("EXISTS", "goes", database=old.number("carts")) == 0, "the keys are due") and None
    new.run("backup restore", says="is restored")
    wait_for(lambda: new.call("DBSIZE") == 2 and new.call("HLEN", "hash") == 1, "what is due is deleted")
    expect(new.call("KEYS", "*", database=new.number("carts")) == [b"stays"], "the convergent keyspace")


def nodes_stand_still_or_die(workspace):
    """Each node in turn is stopped or killed while keys arrive. The last one that stands still wakes after the end of the job."""
    chance = random.Random(1)
    restore = Restore(workspace, 3, [*strings(3000), *every_type("", 20), ("RPUSH", "long", *(chance.randbytes(3000) for _ in range(800)))])
    site, nodes = restore.site, restore.site.nodes
    for number in range(RUNNER.rounds(1, 4)):
        name = "copy%d" % number
        over = restore.fail_once_keys_arrive(name) if number % 2 else restore.begin(name)
        for victim in chance.sample(nodes, 3) if over else ():
            site.asked = next(node for node in nodes if node is not victim)
            killed = chance.random() < 0.5
            victim.kill() if killed else victim.process.send_signal(signal.SIGSTOP)
            site.call("WAIT", 5, 5000)  # No five replicas answer, so this outlasts every lease.
            victim.start() if killed else victim.process.send_signal(signal.SIGCONT)
            site.wait_ready()
        if over:
            over.set()

        def is_at_work(node):
            return len(list(Path(node.directory, "data/backup-scratch/0").glob("*"))) > 0 and restore.size_of(name) > 0
        working = wait_for(lambda: [node for node in nodes if is_at_work(node)] or restore.state()["state"] != "running", "a worker", pause=0)
        victim = nodes[0] if working is True else working[0]
        victim.process.send_signal(signal.SIGSTOP)
        site.asked = next(node for node in nodes if node is not victim)
        site.run("job wait " + restore.job, says="is restored")
        database = site.number(name)
        expect_equal(restore.saved, site.contents(database), name)
        site.send([("SELECT", database), *(("SET", key, "new") for key in restore.saved)])
        victim.process.send_signal(signal.SIGCONT)
        site.wait_ready()
        wait_for(lambda: not Path(victim.directory, "data/backup-scratch").exists(), "the end of the late worker")
        expect(set(site.call("MGET", *restore.saved, database=database)) == {b"new"}, "the restore has written after its end")


def failing_index(workspace):
    """The backup is taken while a unique index is being built over a duplicate."""
    store = workspace.sub("store")
    old, new = (Place(workspace, name, "main=" + store) for name in ("old", "new"))
    old.send([("FUNCTION", "LOAD", LIBRARY), ("ACL", "SETUSER", "app", "on", ">pw"), *(("HSET", "u:%d" % i, "mail", i) for i in range(15000)),
              ("HSET", "u:twin", "mail", 0), ("FT.CREATE", "sound", "PREFIX", 1, "u:twin", "SCHEMA", "mail", "TAG"),
              ("FT.CREATE", "mails", "PREFIX", 1, "u:", "SCOPE", "GLOBAL", "SCHEMA", "mail", "TAG", "UNIQUE"), ("SAVE",)])
    # Whether it had failed at the moment of the backup, or fails now, the result names it.
    said = new.run("backup restore --users", None, "is restored")
    expect('index "mails"' in said and "failed" in said, said)
    expect(new.call("FCALL", "one", 0) == 1 and b"app" in new.call("ACL", "USERS") and new.call("FT.SEARCH", "sound", "*")[0] == 1, "the rest is lost")


def main():
    global RUNNER
    RUNNER = Runner(__doc__)
    for check in store_goes_away, late_write_stops_it, keys_expire_meanwhile, nodes_stand_still_or_die, failing_index:
        RUNNER.check("restore_" + check.__name__, check)
    RUNNER.finish()


if __name__ == "__main__":
    main()
