#!/usr/bin/env python3
"""A key whose rows are damaged is named, and costs an export or a backup no other key.

The release 297023d damaged a hash by RENAME. test/data/golden/damaged-hashes.tar.xz has its data directory with two such hashes, and
its backup of them. With CAIRN_REWRITE naming the program of that release, this script makes the file anew."""
import os
import tarfile
from pathlib import Path

from exported_files import loaded, redis_cli, source
from harness.backup_place import Place
from harness.cluster import ROOT, Cluster, expect, wait_for
from harness.logins import SECRET, basic, set_user
from harness.runner import Runner
from harness.sample_data import every_type, run_all

GOLDEN = Path(ROOT, "test/data/golden/damaged-hashes.tar.xz")
DAMAGED = ("page", "wide")  # The second one fills some pages of an export before its damage shows.
DRAFTS = ("draft", "notes")
SOUND_KEYS = 8


def make_golden(workspace, program):
    """Rewrites the stored data directory and backup, in which a released build has left two unreadable keys."""
    store = workspace.sub("store")
    cluster = Cluster(workspace.path, 1, {"cluster.ranges": 16, "backup.stores": "main=" + store}, program).start()
    with cluster.nodes[0].client_connection(60) as client:
        expect(len({cluster.range_of(name)["id"] for name in DAMAGED + DRAFTS}) == 4, "each key needs a range of its own")
        for draft, name, fields in zip(DRAFTS, DAMAGED, (0, 40)):
            run_all(client, [("HSET", draft, "z", b"b" * 1_100_000), ("RENAME", draft, name), ("HSET", name, "picture", b"p" * 1_100_000),
                             ("HDEL", name, "picture"), *(("HSET", name, i, b"f" * 90_000) for i in range(fields))])
            expect(str(client("HGET", name, "z")).startswith("ERR"), name + " can be read")
        run_all(client, [*every_type("", 5), ("RPUSH", "long", *[b"e" * 90_000] * 40), ("SAVE",)])
    cluster.nodes[0].terminate()
    with tarfile.open(GOLDEN, "w:xz") as archive:
        archive.add(workspace.path + "/node1/data", "node1/data")
        archive.add(store, "store")


def names_both(text):
    expect(all('"%s" in database 0' % name in text for name in DAMAGED), "the keys are not named: " + text)


def old_site(workspace):
    with tarfile.open(GOLDEN) as archive:
        archive.extractall(workspace.sub("site"))
    stores = "main=%s/site/store" % workspace.path
    site = Place(workspace, "site", stores, settings={"cluster.ranges": 16})
    wait_for(lambda: site.get("cluster")["level"] > 33, "the level")
    return site


def exports(workspace):
    """An export names the unreadable keys and fails, but its file has all other keys."""
    site, file = old_site(workspace), Path(workspace.sub("files"), "dump.rdb")
    names_both(site.run("export %s --for redis-7.0 %s" % (source(site.asked), file), 1, "lacks 2 unreadable keys"))
    by_cli = file.with_name("cli.rdb")
    expect(redis_cli(site.asked.client, by_cli).returncode != 0, "redis-cli takes the file for complete")
    for path in file, by_cli:
        with loaded(path) as server:
            expect(server("DBSIZE") == SOUND_KEYS and server("LLEN", "long") == 40, "%s lacks other keys" % path.name)


def backups(workspace):
    """Backups, verifications and restores name the unreadable keys, keep all others, and do not displace an earlier backup."""
    site = old_site(workspace)
    old, = site.ids()
    names_both(site.run("backup verify --deep", 1))
    site.run("backup schedule --keep-last 1")
    names_both(site.run("backup create", 1, "all other keys"))
    expect(site.ids()[1:] == [old], "a backup that lacks keys has replaced the one before it")
    for line, code in ("backup verify", 1), ("backup verify --deep", 1), ("backup list", 0), ("status", None):
        names_both(site.run(line, code))
    names_both(site.run("backup restore %s --keyspace default --as old" % old, 1, "is restored"))
    names_both(site.run("backup restore --keyspace default --as new", 1, "is restored"))
    for name in "old", "new":
        expect(len(site.contents(site.number(name))) == SOUND_KEYS, "the restore of the %s backup lacks other keys" % name)
    restored = site.ids()
    names_both(site.run("backup create", 1, "all other keys"))
    site.send([("DEL", *DAMAGED)])
    site.run("backup create", says="1 older")
    expect(site.ids()[1:] == restored, "the backups that restores have asked for are not held")
    expect("lacks" not in site.run("status", None), "the warning stays")


def viewers(workspace):
    """A viewer learns that a backup lacks keys, and learns their names only with the right to all keys."""
    site = old_site(workspace)
    site.run("backup create", 1, "all other keys")
    set_user(site.asked, "ada", {}, role="admin", password=SECRET)
    site.login = {"CAIRN_PASSWORD": SECRET}
    set_user(site.asked, "vera", basic("ada"), role="viewer", password=SECRET)
    for line in ("backup list", "status", "api GET /v1/backups", "api GET /v1/backup-jobs"):
        text = site.run(line + " --user vera", None)
        expect("(hidden) in database 0" in text and not any(name + '"' in text or name + '\\"' in text for name in DAMAGED), text)
    set_user(site.asked, "vera", basic("ada"), rules="%R~* +@read")
    names_both(site.run("backup list --user vera"))


def main():
    runner = Runner(__doc__)
    if program := os.environ.get("CAIRN_REWRITE"):
        runner.check("rewrite", lambda workspace: make_golden(workspace, program))
    for check in exports, backups, viewers:
        runner.check("unreadable_keys_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
