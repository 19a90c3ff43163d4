#!/usr/bin/env python3
"""The settings of `backup schedule`, and the choice of a backup by its time."""
import datetime
import json

from harness.admin_api import ask
from harness.backup_place import Place
from harness.cluster import expect
from harness.runner import Runner

NONE = {"every": None, "at": None, "keep_last": None, "keep_for": None, "before_flush": False}


def settings(site):
    store = site.get("backup-schedules")[0]
    return {name: store.get(name) for name in NONE}


def change_in_steps(site, steps):
    expected = dict(NONE)
    for options, changes in steps:
        site.run("backup schedule " + options)
        expected.update(changes)
        expect(settings(site) == expected, "after %s: %s" % (options, settings(site)))


def omitted_flags_keep_their_values(workspace):
    """`backup schedule` changes only the settings that it names, and a refused command changes none."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"))
    change_in_steps(site, [
        ("--every 6h --keep-last 4", {"every": "6h", "keep_last": 4}), ("--keep-last 7", {"keep_last": 7}), ("--before-flush", {"before_flush": True}),
        ("--keep-for 30d --at 03:30+01:00", {"keep_for": "30d", "at": "02:30Z"}), ("--every 2d", {"every": "2d"}), ("--at off", {"at": None}),
        ("--keep-last off", {"keep_last": None}), ("--no-before-flush", {"before_flush": False}),
        ("--keep-for off --keep-last 2", {"keep_for": None, "keep_last": 2}),
        ("--every off", {"every": None}), ("--at 00:00Z", {"every": "1d", "at": "00:00Z"}), ("--every off", {"every": None, "at": None}),
        ("--at 23:00-02:00 --before-flush", {"every": "1d", "at": "01:00Z", "before_flush": True})])
    before = settings(site)
    for options, code, says in (("", 2, "or else --off"), ("--off --every 1h", 2, "or else --off"), ("--keep-last many", 2, "a number"),
                                ("--keep-last 0", 2, "keep_last"),
                                ("--before-flush --no-before-flush", 2, "not both"), ("--at 02:30", 2, "with its zone"), ("--every 5h", 1, "divides a day"),
                                ("--every off --at 02:30Z", 1, "needs a period"), ("--store other --keep-last 1 --every 1h", 1, "other")):
        site.run("backup schedule " + options, code, says)
    expect(settings(site) == before, "a refused command has changed the schedule")
    answer = ask(site.asked.admin, "PUT", "/v1/backup-schedules/main", json.dumps({"keep_last": 3}), {"Content-Type": "application/json"})
    expect(answer.status == 200 and settings(site) == {**NONE, "keep_last": 3}, "PUT does not replace the schedule: %s" % settings(site))
    change_in_steps(site, [("--off", {})])


def a_time_of_day_outlasts_a_manual_backup(workspace):
    """A manual backup and a restart do not move a schedule's time of day."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"))
    due = (datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(hours=5)).replace(second=0, microsecond=0)
    site.run("backup schedule --at " + due.strftime("%H:%MZ"), says=due.strftime("%Y-%m-%dT%H:%M:00Z"))
    site.run("backup create")
    site.asked.terminate()
    site.asked.start().wait_ready()
    expect(site.get("backup-schedules")[0]["next_ms"] == due.timestamp() * 1000 and len(site.ids()) == 1, "the schedule: %s" % site.get("backup-schedules"))


def a_later_backup_in_the_minute_is_named(workspace):
    """If `restore --at` finds no backup up to a whole minute, it names one from later in that minute."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"))
    site.run("backup schedule --before-flush")
    site.send([("SET", "a", 1), ("FLUSHALL",), ("SAVE",)])
    flushed = site.get("backups")[1]
    taken = datetime.datetime.fromtimestamp(flushed["at_ms"] / 1000, datetime.timezone.utc)
    if flushed["at_ms"] % 60_000 != 0:
        said = site.run("backup restore --at " + taken.strftime("%Y-%m-%dT%H:%MZ"), 1, "Backup " + flushed["id"])
        expect("later in that minute, before FLUSHALL" in said, said)
    expect("that minute" not in site.run("backup restore --at " + taken.isoformat(timespec="milliseconds"), says="with 1 key"), "a hint for an exact time")


def main():
    runner = Runner(__doc__)
    for check in omitted_flags_keep_their_values, a_time_of_day_outlasts_a_manual_backup, a_later_backup_in_the_minute_is_named:
        runner.check("schedule_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
