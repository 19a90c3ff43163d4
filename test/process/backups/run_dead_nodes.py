#!/usr/bin/env python3
"""Backups, restores, undo and exports while a node is dead: what can be saved is exact, and what may be incomplete says so."""
import functools
from pathlib import Path

from exported_files import loaded, redis_cli, source
from harness.admin_api import ask, check_against
from harness.backup_place import Place, expect_equal, strings
from harness.cluster import expect, wait_for
from harness.operations import id_of
from harness.runner import Runner
from harness.sample_data import every_type

WITH_LEADER = {"default": None, "paxos": "--consensus multipaxos", "zab": "--consensus zab"}
CONVERGENT = {"majority": "--consensus quorum", "sites": "--consensus sites", "one": "--consensus quorum --write-quorum 1",
              "sloppy": "--consensus quorum --sloppy-quorum"}


class Zones(Place):
    """Three nodes in three zones."""

    def start(self, limit=30.0):
        for node in self.nodes:
            node.flags.append("--cluster.zone=z%d" % node.number)
        return super().start(limit)

    def id_of(self, node):
        return ask(node.admin, "GET", "/v1/cluster").json()["node"]

    def kill_node(self, victim):
        number = self.id_of(victim)
        victim.kill()
        self.asked = next(node for node in self.nodes if node is not victim)
        wait_for(lambda: self.get("nodes/%d" % number)["state"] == "unreachable", "the others miss the node")
        return number

    def revive(self, victim):
        victim.start()
        self.wait_ready()
        wait_for(lambda: all(peer["state"] == "reachable" for node in self.nodes for peer in ask(node.admin, "GET", "/v1/nodes").json()),
                 "the return of the node")

    def fill(self, name, commands):
        level = ("CAIRN.WITH", "ALL") if name in CONVERGENT else ()
        self.send([("SELECT", self.number(name)), *((*level, *command) for command in commands)])
        return self.contents_of(name)

    def contents_of(self, name):
        return self.contents(self.number(name))

    def gaps(self):
        return {gap["keyspace"]: gap["lacks_ranges"] for gap in self.get("backups")[0]["gaps"]}


def zones(workspace, keyspaces):
    site = Zones(workspace, "site", "main=" + workspace.sub("store"), 3, {"cluster.ranges": 2})
    for name, options in keyspaces.items():
        if options:
            site.run("keyspace create %s --ranges 2 %s" % (name, options))
    return site


def all_protocols(workspace, index):
    """While a node is dead, backups, exports and restores work for every protocol, and name the keyspaces that may lack writes."""
    site = zones(workspace, {**WITH_LEADER, **CONVERGENT})
    saved = {name: site.fill(name, strings(20, seed=name) + (every_type("", 3) if name in WITH_LEADER else [])) for name in {**WITH_LEADER, **CONVERGENT}}
    site.run("backup schedule --keep-last 1 --before-flush")
    site.run("backup create", says="is complete")
    complete, = site.ids()
    number = site.kill_node(site.nodes[index])
    for name in WITH_LEADER:
        saved[name] = site.fill(name, [("SET", "while dead", name), ("DEL", "key:0")])

    may_lack = "keyspace sites may lack writes that only node %d has" % number
    expect(may_lack in site.run("backup create", says="may be incomplete"), "the result does not name the keyspace")
    backup = site.ids()[0]
    expect(site.gaps() == {"sites": False, "one": False, "sloppy": False}, "the gaps: %s" % site.gaps())
    expect(site.ids() == [backup, complete], "an incomplete backup has replaced the complete one")
    for line, code in ("backup list", 0), ("backup verify", 0), ("status", None):
        site.run(line, code, may_lack)
    site.run("backup status", says="(incomplete)")
    document = site.get("openapi.json")
    for path in "/v1/backups", "/v1/backup-schedules":
        check_against(document, document["paths"][path]["get"], ask(site.asked.admin, "GET", path), path)

    file = Path(workspace.sub("files"), "dump.rdb")
    site.run("export %s --for redis-7.0 --lossy %s" % (source(site.asked), file), says=may_lack)
    with loaded(file) as server:
        expect(server("GET", "while dead") == b"default", "the export")

    new = Place(workspace, "new", "main=" + workspace.sub("store"))
    expect("complete one before it is " + complete in new.run("backup restore", says="may be incomplete"), "the complete backup is not named")
    for name, contents in saved.items():
        expect_equal(contents, new.contents(new.number(name)), "%s in a new cluster" % name)
    new.kill()

    for name in WITH_LEADER:
        expect(site.call("FLUSHDB", database=site.number(name)) == b"OK", "the flush of %s depends on another keyspace" % name)
        site.fill(name, [("SET", "since", 1)])
        said = site.run("backup restore latest --keyspace %s --replace --yes" % name, says="is restored")
        expect("incomplete" not in said, "the undo of %s speaks of other keyspaces: %s" % (name, said))
        expect_equal(saved[name], site.contents_of(name), "%s after its undo" % name)
    for command in "FLUSHDB", "FLUSHALL":
        reply = site.call(command, database=site.number("sites"))
        expect("nothing was removed" in reply and may_lack in reply, "%s with an incomplete backup: %s" % (command, reply))
    site.run("keyspace delete sites --yes", 1, "nothing was removed")
    site.run("backup restore --replace --yes", 1, "With --keyspace")
    site.run("backup restore --keyspace one --as copy", says="is restored")
    expect_equal(saved["one"], site.contents_of("copy"), "a copy with a write quorum of 1")

    site.revive(site.nodes[index])
    site.run("backup create", says="is complete")
    expect("may lack" not in site.run("status", None), "the warning outlasts a complete backup")
    for name in WITH_LEADER:
        expect_equal(saved[name], site.contents_of(name), "%s after the node's return" % name)


def unavailable_ranges(workspace):
    """Keyspaces with one replica lose whole ranges with their node."""
    site = zones(workspace, {})
    site.run("keyspace create single --ranges 6 --replication-factor 1")
    site.run("keyspace create lone --ranges 6 --replication-factor 1 --consensus quorum")
    saved = {name: site.fill(name, strings(100)) for name in ("default", "single", "lone")}
    site.run("backup schedule --keep-last 1 --before-flush")
    site.run("backup create", says="is complete")
    complete, = site.ids()
    site.kill_node(site.nodes[2])

    lacks = "keyspace single lacks the keys of the unavailable range"
    site.run("backup create", 1, lacks)
    expect(site.gaps() == {"single": True, "lone": True} and complete in site.ids(), "the backups: %s" % site.get("backups"))
    site.run("backup verify --deep", 1, lacks)
    file = Path(workspace.sub("files"), "dump.rdb")
    site.run("export %s --for redis-7.0 %s" % (source(site.asked), file), 1, lacks)
    with loaded(file) as server:
        expect(server("DBSIZE") == 100, "the export lacks keys of default")
    site.run("export %s --for redis-7.0 %s" % (source(site.asked), file), 1, "dump.rdb.incomplete")
    expect(redis_cli(site.asked.client, file.with_name("cli.rdb")).returncode != 0, "redis-cli takes the file for complete")

    expect(site.call("FLUSHDB") == b"OK", "the flush of default depends on another keyspace")
    site.run("backup restore --keyspace default --replace --yes", says="is restored")
    expect_equal(saved["default"], site.contents(0), "default after its undo")
    site.run("keyspace delete single --yes", 1, "nothing was removed")
    site.run("backup restore %s --keyspace single --replace --yes" % complete, 1, "too few replicas")

    new = Place(workspace, "new", "main=" + workspace.sub("store"))
    expect(lacks in new.run("backup restore", 1, "is restored"), "the restore does not say what it lacks")
    expect_equal(saved["default"], new.contents(0), "default in a new cluster")
    for name in "single", "lone":
        rest = new.contents(new.number(name))
        expect(0 < len(rest) < 100 and rest.items() <= saved[name].items(), "%s has %d keys" % (name, len(rest)))


def after_a_backup_without_ranges(workspace):
    """A backup that lacks ranges does not count for LASTSAVE, and replaces a keyspace only with --allow-missing-ranges."""
    site = zones(workspace, {"other": "--consensus raft"})
    site.run("keyspace create single --ranges 6 --replication-factor 1")
    saved = {name: site.fill(name, strings(100)) for name in ("single", "other")}
    site.run("backup schedule --before-flush")
    site.run("backup create", says="is complete")
    (complete,), last_save = site.ids(), site.call("LASTSAVE")
    site.kill_node(site.nodes[2])
    site.run("backup create", 1, "is incomplete")
    wait_for(lambda: "backup_incomplete" in str(site.get("cluster")["messages"]), "the warning")
    wrong = {"LASTSAVE": site.call("LASTSAVE") != last_save, "backup_failing": "backup_failing" in str(site.get("cluster")["messages"])}
    site.run("keyspace delete other --yes")
    wrong["the job by which a released command line judges the deletion"] = site.get("backup-jobs")[0]["state"] != "done"
    site.run("backup delete %s --yes" % complete)
    wrong["LASTSAVE without the complete backup"] = site.call("LASTSAVE") != 0
    site.revive(site.nodes[2])
    job = ask(site.asked.admin, "POST", "/v1/backups/latest/restore?keyspace=single&replace=true").json()["job"]
    wrong["a replacement"] = "--allow-missing-ranges" not in site.run("job wait " + job, 1) or site.contents_of("single") != saved["single"]
    expect(not any(wrong.values()), "wrong: %s" % wrong)
    site.run("backup restore --keyspace single --replace --yes", 1, "Nothing was written")
    site.run("backup restore --keyspace single --replace --yes --allow-missing-ranges", 1, "is restored")
    expect(0 < len(site.contents_of("single")) < 100, "the keys of the saved ranges")
    site.run("backup create", says="is complete")
    expect(site.call("LASTSAVE") > last_save, "LASTSAVE after a complete backup")


def missing_ranges_and_a_reused_number(workspace):
    """Clients have gone on writing to the number of a deleted keyspace, and --replace would delete their keys."""
    site = zones(workspace, {})
    site.run("keyspace create single --number 1 --ranges 6 --replication-factor 1")
    site.fill("single", strings(100))
    site.kill_node(site.nodes[2])
    site.run("backup create", 1, "is incomplete")
    site.revive(site.nodes[2])
    site.run("keyspace delete single --yes")
    site.send([("SELECT", 1), *strings(100, seed=2)])
    written = site.contents(1)
    site.run("backup restore --keyspace single --replace --yes", 1, "--allow-missing-ranges")
    expect_equal(written, site.contents(1), "database 1 after the refusal")
    site.run("backup restore --keyspace single --replace --yes --allow-missing-ranges", 1, "is restored")


def the_last_copy_stays(workspace):
    """Two nodes are down one after the other, so each of two incomplete backups has ranges that the other lacks."""
    site = zones(workspace, {})
    site.run("keyspace create single --ranges 6 --replication-factor 1")
    site.run("backup schedule --keep-last 1")
    site.fill("single", strings(100))
    site.kill_node(site.nodes[2])
    site.run("backup create", 1, "is incomplete")
    first, = site.ids()
    site.revive(site.nodes[2])
    site.kill_node(site.nodes[1])
    site.run("backup create", 1, "is incomplete")
    expect(first in site.ids(), "the only copy of some ranges is deleted: %s" % site.get("backups"))


def a_deleted_keyspace_returns(workspace):
    """The dead node has no writes to a keyspace that the restore creates, so it is not needed."""
    site = zones(workspace, {"sloppy": CONVERGENT["sloppy"]})
    saved = site.fill("sloppy", strings(20))
    site.run("backup create")
    site.run("keyspace delete sloppy --yes")
    site.kill_node(site.nodes[2])
    site.run("backup restore --keyspace sloppy --replace --yes", says="is restored")
    expect_equal(saved, site.contents_of("sloppy"), "the restored keyspace")
    site.run("backup restore --keyspace sloppy --replace --yes", 1, "cairnd node decommission")


def a_full_disk_under_one_replica(workspace):
    """If a full node has the only replica of some ranges, a backup is incomplete and has all other keys."""
    site = zones(workspace, {})
    site.run("keyspace create single --ranges 6 --replication-factor 1")
    site.run("keyspace create lone --ranges 6 --replication-factor 1 --consensus quorum")
    site.send(strings(4200, 16_000))
    site.wait_caught_up(lag=0)
    site.kill_node(site.nodes[2])
    site.nodes[2].flags.append("--disk.budget=64MiB")
    site.nodes[2].start().wait_ready()
    wait_for(lambda: "disk_full" in str(site.get("cluster")["messages"]), "a full node", 60)
    site.run("backup create", 1, "is incomplete")
    expect(site.gaps() == {"single": True, "lone": True} and site.get("backups")[0]["keys"] == 4200, "the backup: %s" % site.get("backups"))
    # A full node drops its snapshots at the next tick, which can come before or after the export has read the metadata.
    said = site.run("export %s --for cairn %s" % (source(site.nodes[2]), Path(workspace.sub("files"), "dump.rdb")), 1)
    expect(any("the disk of %s is full" % name in said for name in ("this node", "node %d" % id_of(site.nodes[2]))), "the export says: %s" % said)


def a_hint_on_a_dead_node(workspace):
    """A stand-in acknowledges writes for a dead replica, and dies before that returns."""
    site = zones(workspace, {})
    site.run("keyspace create hinted --ranges 6 --replication-factor 2 --consensus quorum --sloppy-quorum")
    site.send([("SELECT", site.number("hinted")), *(("CAIRN.WITH", "ALL", *command) for command in strings(50, seed=2))])
    site.kill_node(site.nodes[1])
    saved = site.fill("hinted", strings(50))
    number = site.id_of(site.nodes[2])
    site.nodes[2].kill()
    site.nodes[1].start().wait_ready()
    site.run("backup create", says="keyspace hinted may lack writes that only node %d has" % number)
    new = Place(workspace, "new", "main=" + workspace.sub("store"))
    new.run("backup restore", says="may be incomplete")
    expect(new.contents(new.number("hinted")).keys() == saved.keys(), "the restored keys")


def a_schedule_goes_on(workspace):
    """A schedule keeps making backups while a node is dead, and keeps the last complete one."""
    site = zones(workspace, {"sites": CONVERGENT["sites"]})
    site.fill("sites", strings(5))
    site.run("backup create", says="is complete")
    complete, = site.ids()
    site.kill_node(site.nodes[2])
    site.run("backup schedule --every 1s --keep-last 1")
    wait_for(lambda: sum(job["state"] == "done" for job in site.get("backup-jobs")) >= 3, "two scheduled backups", 60, 0.1)
    expect(complete in site.ids() and "may lack" in site.get("backup-schedules")[0]["incomplete"], "the schedule: %s" % site.get("backups"))
    site.revive(site.nodes[2])
    wait_for(lambda: not site.get("backup-schedules")[0]["incomplete"], "a complete backup", 60, 0.1)


def main():
    runner = Runner(__doc__)
    for index in range(3 if runner.arguments.full else 1):
        runner.check("dead_node_%d_and_all_protocols" % (index + 1), functools.partial(all_protocols, index=index))
    checks = [unavailable_ranges, the_last_copy_stays, a_deleted_keyspace_returns, a_full_disk_under_one_replica, a_hint_on_a_dead_node,
              after_a_backup_without_ranges, missing_ranges_and_a_reused_number]
    for check in checks + [a_schedule_goes_on] * runner.arguments.full:
        runner.check("dead_node_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
