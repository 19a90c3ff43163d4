#!/usr/bin/env python3
"""The console confirms, follows and finishes jobs while an application writes, also with a store that hangs or refuses.

Screenshots are kept in CAIRN_SCREENSHOTS, if that is set.
"""
import pathlib
import threading

from console_page import column_of, console_of, look_at, refreshed, shows, writing
from harness import s3_mock
from harness.backup_place import SECRET, Place, credentials, strings
from harness.cluster import Cluster, expect, wait_for
from harness.operations import create_keyspace, get, merge, rest
from harness.runner import Runner

BY_HAND = {"cluster.balance": False}


def fill_keyspace_form(browser, **values):
    for name, value in values.items():
        browser.enter("#keyspace-form [name=%s]" % name, value)


def key_moves(cluster):
    return [job for job in get(cluster, "/v1/jobs?all=true") if job["kind"] == "key_move"]


def check_prefixes_are_understood(browser, cluster):
    browser.click("#new-keyspace")
    fill_keyspace_form(browser, name="pages", prefixes="page:*", ranges="1")
    browser.click("#keyspace-yes")
    shows(browser, "#keyspace-wrong", "A prefix is no pattern")
    fill_keyspace_form(browser, prefixes="page:")
    browser.click("#keyspace-yes")
    shows(browser, "#keyspace-wrong", "with “Move existing keys”")
    fill_keyspace_form(browser, name="pair", prefixes="aa:, bb: ")
    browser.click("#keyspace-yes")
    wait_for(lambda: "aa:\nbb:" in column_of(browser, "keyspaces", "Prefixes"), "the prefixes in the table", 40, 0.1)
    expect(get(cluster, "/v1/keyspaces/pair")["prefixes"] == ["aa:", "bb:"], "the prefixes of the keyspace")


def check_move_is_read_first(browser, workspace, cluster):
    browser.size(1280, 500)
    browser.click("#new-keyspace")
    fill_keyspace_form(browser, ranges="1", prefixes="page:", move_keys="true", name="pages")
    browser.press_key("Enter", 13)
    browser.press_key("Enter", 13)
    shows(browser, "#asker-consequences", "will return CROSSSLOT")
    browser.press_key("Enter", 13)
    expect(browser.value("asker.scrollHeight > asker.clientHeight && document.querySelector('#asker-yes').getBoundingClientRect().bottom < innerHeight"),
           "the button of a long question is out of view")
    with browser.mouse_down("#asker-yes", clicks=2):
        pass
    refreshed(browser, "/v1/cluster")
    expect(not key_moves(cluster), "a repeated Enter or a double click has begun the move")
    look_at(browser, workspace, "move-question", "#asker-consequences li")
    browser.click("#asker-yes")
    shows(browser, "#followed-jobs .done", "pages")
    expect([job["state"] for job in key_moves(cluster)] == ["done"], "the move: %s" % key_moves(cluster))


def check_failure_is_shown(browser, workspace, node):
    with node.client_connection() as client:
        client.pipeline([("TS.CREATE", "raw:{t}"), ("TS.CREATE", "mean:{t}"), ("TS.CREATERULE", "raw:{t}", "mean:{t}", "AGGREGATION", "avg", 60000)])
    browser.click("#new-keyspace")
    fill_keyspace_form(browser, name="raw", ranges="1", prefixes="raw:", move_keys="true")
    browser.click("#keyspace-yes")
    browser.click("#asker-yes")
    shows(browser, "#followed-jobs .failed small", "raw:{t}")
    look_at(browser, workspace, "move-failed", "#followed-jobs .failed small", "#followed-jobs .tag.bad")
    browser.click("#followed-jobs .failed button")
    browser.until("document.querySelector('#followed-jobs .failed') === null", "the dismissal")
    browser.click("[data-shows=jobs]")
    shows(browser, "#ended-jobs .failed small", "raw:{t}")
    shows(browser, "#ended-jobs .done", "pages")


def check_lower_limit_asks(browser, cluster):
    browser.click("[data-shows=keyspaces]")
    browser.click("[aria-label='Change keyspace pages']")
    fill_keyspace_form(browser, max_bytes="1 KiB")
    browser.click("#keyspace-yes")
    shows(browser, "#asker-consequences", "more than 1.0 KiB, writes get OOM")
    browser.click("#asker-no")
    expect(browser.value("document.querySelector('#keyspace-dialog').open"), "the form is gone, and cannot be corrected")
    expect(get(cluster, "/v1/keyspaces/pages")["max_bytes"] is None, "the limit is set without a confirmation")


def moves_keys(workspace):
    """A move of keys that are being written begins only when it is confirmed, and its result or failure stays in view."""
    cluster = Cluster(workspace.path, 1, {"cluster.ranges": 2, **BY_HAND}).start()
    node = cluster.nodes[0]
    # The page may ask for the key count of the keyspace that the failed move has just removed.
    with writing(node, "page:"), console_of(workspace, node, "#keyspaces", allowed=("409", "/v1/keys/count")) as browser:
        check_prefixes_are_understood(browser, cluster)
        check_move_is_read_first(browser, workspace, cluster)
        check_failure_is_shown(browser, workspace, node)
        check_lower_limit_asks(browser, cluster)


def check_merge_is_the_previewed_one(browser, cluster):
    browser.click("#range-tools [aria-label='Merge range 1']")
    shows(browser, "#asker-text", "Ranges 1 and 2 merge")
    merge(cluster, 2)
    rest(cluster)

    def refused():
        if not browser.value("document.querySelector('#asker-yes').disabled") and "Ranges 1 and 5" not in browser.text("#asker-text"):
            browser.click("#asker-yes")  # The new range refuses any request until its leader has reported.
        return "Ranges 1 and 5" in browser.text("#asker-text")
    wait_for(refused, "the new preview", 40, 0.2)
    expect("nothing was done" in browser.text("#asker-text") and get(cluster, "/v1/ranges/1") and not get(cluster, "/v1/jobs"), "range 1 merges unread")
    browser.click("#asker-yes")
    shows(browser, "#followed-jobs .done", "Ranges 1 and 5 merge")
    browser.until("location.hash === '#range/6' && document.querySelector('#range-bounds').innerText !== ''", "the page of the merged range")


def check_split_before_a_key(browser, workspace, cluster):
    for consensus in ("multipaxos", "zab"):
        create_keyspace(cluster, name=consensus.title(), consensus=consensus, ranges=2)
        actions = [one["actions"] for one in get(cluster, "/v1/ranges?keyspace=" + consensus.title())]
        expect(actions == [["split", "merge", "move", "transfer"], ["split", "move", "transfer"]], "%s offers %s" % (consensus, actions))
    create_keyspace(cluster, name="Orders", sharding="range", consensus="zab", prefixes=["order:"])
    [ordered] = get(cluster, "/v1/ranges?keyspace=Orders")
    browser.click("[data-shows=ranges]")
    last_slots = [one["id"] for one in get(cluster, "/v1/ranges") if one["slots"] and one["slots"][1] == 16383]
    for words, wanted in (("range 4", [4]), ("slot 16000", last_slots), ("orders", [ordered["id"]])):
        browser.enter("#search", words)
        wait_for(lambda: column_of(browser, "ranges", "Range") == list(map(str, wanted)), "the ranges for " + words, 40, 0.1)
    browser.submit("#key", "order:z")
    shows(browser, "#ranges .found .id", str(ordered["id"]))
    browser.click("[aria-label='Actions for range %d']" % ordered["id"])
    browser.click("#menu [aria-label^=Split]")
    browser.enter("#asker [name=key]", "order:m")
    shows(browser, "#asker-text", "order:m")
    look_at(browser, workspace, "split", "#asker label")
    browser.click("#asker-yes")
    shows(browser, "#followed-jobs .done", "order:m")
    holder = get(cluster, "/v1/ranges?key=order:z")["id"]
    expect(holder != ordered["id"], "the key is still in its old range")
    shows(browser, "#ranges .found .id", str(holder))


def changes_ranges(workspace):
    """A merge is the one that was previewed, a split takes a key, and the page follows ranges and keys to their new places."""
    cluster = Cluster(workspace.path, 1, {"cluster.ranges": 4, **BY_HAND}).start()
    with writing(cluster.nodes[0], "k:"), console_of(workspace, cluster.nodes[0], "#range/1", allowed=("404", "409")) as browser:
        check_merge_is_the_previewed_one(browser, cluster)
        check_split_before_a_key(browser, workspace, cluster)


def check_restore_form_is_fresh(browser, site):
    browser.click("#backups [aria-label^=Restore]")
    browser.enter("#asker [name=keyspace]", "shop")
    browser.enter("#asker [name=as]", "copy")
    browser.click("#asker-yes")
    shows(browser, "#followed-jobs", "is restored: copy")
    browser.click("#backups [aria-label^=Restore]")
    browser.enter("#asker [name=keyspace]", "shop")
    browser.click("#asker [name=replace]")
    shows(browser, "#asker-consequences", "of keyspace shop are replaced")
    expect(browser.value("document.querySelector('#asker-yes').disabled"), "keys are replaced without the typed word")
    browser.click("#asker-no")
    expect(len(site.get("backup-jobs")) == 2, "a job has begun: %s" % site.get("backup-jobs"))


def check_running_restore(browser, workspace, site, bucket):
    """The store hangs when the restore reads its first chunk."""
    released = threading.Event()
    bucket.fault = lambda method, target: released.wait(120) and None if method == "GET" and "/chunks/" in target else None
    try:
        browser.click("#backups [aria-label^=Restore]")
        browser.enter("#asker [name=keyspace]", "shop")
        browser.enter("#asker [name=as]", "second")
        browser.click("#asker-yes")
        shows(browser, "#jobs .job", "Restore of keyspace shop from backup")
        expect("is restored" not in browser.text("#jobs") and browser.value("document.querySelector('#jobs .meter') !== null"), browser.text("#jobs"))
        browser.click("#jobs [aria-label^=Cancel]")
        shows(browser, "#asker-text", "The job backup-3 ends")
        look_at(browser, workspace, "cancel-restore", "#asker .subject")
        expect(site.get("jobs/backup-3")["state"] in ("running", "blocked"), "the restore is cancelled without a confirmation")
        browser.click("#asker-yes")
        browser.until("!asker.open", "the cancellation")
    finally:
        released.set()
    shows(browser, "#followed-jobs .cancelled", "as second")


def check_corrupt_backup(browser, workspace, site, bucket):
    with bucket.lock:
        for name in [name for name in bucket.objects if "chunks/" in name]:
            bucket.objects[name] = bytes(len(bucket.objects[name]))
    browser.click("#backups [aria-label^=Verify]")
    shows(browser, "#followed-jobs .failed", "is corrupt")
    shows(browser, "#backups td.wrong", "corrupt")
    shows(browser, "#verdict-brief", "The newest backup in the store main is corrupt")
    look_at(browser, workspace, "corrupt-backup", "#ended-jobs .failed small", "#backups td.wrong", "#verdict-brief")
    browser.click("#verdict-brief a")
    shows(browser, "#glance-backups", "Corrupt")
    site.run("status", None, "is corrupt")
    site.run("backup create")
    shows(browser, "#verdict", "Healthy")


def keeps_backups(workspace):
    """A restore is confirmed, shown as running and cancelled, and a corrupt backup and a store that refuses look like failures."""
    bucket, not_a_folder = s3_mock.Bucket(SECRET), pathlib.Path(workspace.path, "file")
    not_a_folder.write_text("")
    site = Place(workspace, "site", "main=%s broken=%s" % (bucket.url, not_a_folder / "store"),
                 settings={"backup.credentials_file": credentials(workspace, SECRET), "cluster.ranges": 1})
    create_keyspace(site, name="shop", prefixes=["shop:"], ranges=1)
    site.send([("SET", "shop:1", "tea"), *strings(10)])
    with writing(site.asked, "k:"), console_of(workspace, site.asked, "#jobs", allowed=("409", "503")) as browser:
        browser.click("#new-backup")
        shows(browser, "#followed-jobs .done", "is complete")
        check_restore_form_is_fresh(browser, site)
        check_running_restore(browser, workspace, site, bucket)
        browser.enter("#backup-store", "broken")
        shows(browser, "#backup-refusal", "cannot be listed")
        expect(not column_of(browser, "backups", "Backup"), "the backups of another store are still listed")
        browser.enter("#backup-store", "main")
        check_corrupt_backup(browser, workspace, site, bucket)


def main():
    runner = Runner(__doc__)
    for check in (moves_keys, changes_ranges, keeps_backups):
        runner.check("console_jobs_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
