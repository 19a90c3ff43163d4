#!/usr/bin/env python3
"""What an operator does with prefix rules: numbers, confirmations, the settings of moved keys, the way back, exports and backups."""
import functools
from collections.abc import Callable
from pathlib import Path

from harness.backup_place import Place
from harness.cluster import Workspace, expect, wait_for
from harness.command_line import cairnd_at
from harness.old_data import OldCluster, unpack
from harness.operations import call, get, id_of, rest
from harness.runner import Runner
from harness.sample_data import to

EARLIER = "2b1779f"  # Its keyspace `feeds` has a prefix rule.


def make_site(workspace: Workspace, name: str = "site", nodes: int = 1) -> Place:
    return Place(workspace, name, "main=" + workspace.sub("store"), nodes)


def warnings(site: Place) -> list[str]:
    return [message["name"] for message in site.get("cluster")["messages"] if message["name"].startswith("prefix_")]


def renumbering(workspace: Workspace) -> None:
    """A keyspace leaves database 1 with its keys. Backups from before and after that restore, and report no loss."""
    site = make_site(workspace)
    site.run("keyspace create orders --prefix order: --number 1 --ranges 2")
    site.send([*(("SET", "order:%d" % i, "old") for i in range(2000)), ("ACL", "SETUSER", "cache", "on", ">pw", "~*", "+@all", "db=1")])
    site.run("backup create")
    [before] = site.ids()
    expect(warnings(site) == ["prefix_keyspace_number"], "the status does not warn")
    expect('"cache"' in site.run("keyspace renumber orders --dry-run", says="gets the number 16 instead of 1"), "the user is not named")
    site.run("keyspace renumber orders", code=2, says="no terminal for confirmation")
    site.run("keyspace renumber orders --number 3 --yes", code=2, says="number")
    site.run("keyspace renumber orders --number 30 --yes", says="done: ")
    expect(site.call("FLUSHDB", database=1) == b"OK" and site.call("DBSIZE", database=30) == 2000 and not warnings(site), "the keys have not left")
    expect(b"db=1" not in b"".join(site.call("ACL", "LIST")), "the user keeps a number that another application may take")
    site.send([("SET", "order:1", "new")])
    site.run("backup create")
    expect("loss" not in site.run("backup list"), "the keys count as lost")
    [after] = set(site.ids()) - {before}
    for backup, value in (before, b"old"), (after, b"new"):
        site.run("backup restore %s --replace --yes" % backup)
        expect(site.call("GET", "order:1") == value and site.number("orders") == 30, "the restore of " + backup)
    site.run("backup restore %s --keyspace orders --as copy" % before)
    expect(site.number("copy") == 31 and not warnings(site), "the copy's number, or a restored rule")


def confirmation(workspace: Workspace) -> None:
    """A rule of an earlier version is unconfirmed, also after a restore. A confirmation reaches later backups."""
    unpack(EARLIER, workspace.path)
    with OldCluster(workspace.path, EARLIER, {"cluster.balance": False, "backup.stores": "main=" + workspace.sub("store")}) as old:
        node = old.start().nodes[0]
        rest(old, 120)
        cairnd_at(node, "backup", "create")
        expect(get(old, "/v1/keyspaces/feeds").get("unconfirmed_prefixes") == ["feed:"], "the old rule counts as confirmed")
    site = Place(workspace, "site", "main=%s,old=%s" % (workspace.sub("own"), workspace.sub("store")))
    site.run("backup restore --store old --keyspace feeds")
    site.run("keyspace create fresh --prefix fresh: --ranges 1")
    site.send([("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all", "db=0")])

    def unconfirmed(place: Place) -> list[str]:
        return [prefix for keyspace in place.get("keyspaces") for prefix in keyspace["unconfirmed_prefixes"]]
    expect(unconfirmed(site) == ["feed:"] and "prefix_unconfirmed" in warnings(site), "the restore has confirmed the rule")
    site.send([("SET", "feed:secret", "x"), ("ACL", "SETUSER", "two", "on", ">pw", "~*", "+@all", "db=0,15")])
    with site.asked.client_connection(60) as client:
        listed = client.pipeline([("AUTH", "two", "pw"), ("MULTI",), ("KEYS", "feed:secret"), ("SELECT", 15), ("EXEC",)])[-1]
    expect(listed == [[], b"OK"], "a SELECT in the transaction shows the keys behind the rule: %s" % listed)
    said = site.run("keyspace confirm-prefixes feeds --dry-run", says="FLUSHDB in database 0 will also delete")
    expect('"app"' in said and unconfirmed(site) == ["feed:"], said)
    site.run("keyspace confirm-prefixes default --yes", code=1, says="no prefix rules")
    site.run("keyspace confirm-prefixes feeds --yes")
    expect(not unconfirmed(site) and "prefix_unconfirmed" not in warnings(site), "the rule is not confirmed")
    site.run("backup create")
    other = Place(workspace, "other", "main=" + workspace.sub("own"))
    other.run("backup restore --keyspace feeds")
    expect(other.get("keyspaces/feeds")["prefixes"] == ["feed:"] and not unconfirmed(other), "the backup lacks the confirmation")


def moved_settings(workspace: Workspace) -> None:
    """Moved keys keep the settings that the command does not name, and a size limit has to be divided."""
    site = make_site(workspace)
    site.run("keyspace create cache --prefix c: --ranges 1 --consensus zab --max-bytes 8MiB --eviction allkeys-lru --durability all "
             "--compaction lcs --compression zstd")

    def settings(name: str) -> list[object]:
        found = site.get("keyspaces/" + name)
        return [*(found[field] for field in ("consensus", "max_bytes", "eviction", "durability")), found["compaction"]["strategy"],
                found["compression"]["algorithm"]]
    line = "keyspace create %s --prefix c:%s --ranges 1 --move-keys --yes "
    site.run(line % ("a", "a"), code=1, says="--max-bytes")
    site.run(line % ("a", "a") + "--max-bytes 2MiB", says="keyspace set cache --max-bytes")
    expect(settings("a") == ["zab", 2 << 20, "allkeys-lru", "all", "lcs", "zstd"], str(settings("a")))
    site.run(line % ("b", "b") + "--max-bytes default --consensus raft --durability quorum --compaction ics", says="no size limit")
    expect(settings("b") == ["raft", None, "allkeys-lru", "quorum", "ics", "zstd"], str(settings("b")))
    site.run("keyspace set a --prefix default", code=2, says="move-prefix")
    expect(site.get("keyspaces/a")["prefixes"] == ["c:a"], "the word default has become a rule")


def way_back(workspace: Workspace) -> None:
    """Keys of all types move on and back. Their old keyspace keeps its other keys, and backups from before and after restore."""
    site = make_site(workspace)
    site.run("keyspace create pages --prefix page: --prefix pgae: --prefix log: --ranges 2")
    site.run("keyspace create other --ranges 1 --sharding range --consensus zab")
    site.send([*(("SET", "page:%d" % i, i) for i in range(2000)), ("SET", "page:long", "x" * 300_000), ("SET", "page:soon", 1, "EX", 9999),
               ("ZADD", "page:ranks", *(word for i in range(500) for word in (i, "m%d" % i))), ("XADD", "page:stream", "1-1", "a", "b"),
               ("TS.ADD", "page:series", 1, 2, "LABELS", "kind", "page"), ("SET", "log:1", 1), ("SET", "plain", 1)])
    before = site.contents(0)
    site.run("backup create")
    [earlier] = site.ids()
    move = "keyspace move-prefix --yes --prefix %s --to %s"
    for prefix, target, reason in ("page:", "pages", "already"), ("page:1", "default", "back first"), ("page:", "none", "no keyspace"):
        site.run(move % (prefix, target), code=1, says=reason)

    def move_and_await_backup(prefix: str, target: str) -> None:
        backups = len(site.ids())
        site.run(move % (prefix, target), says="After SELECT")
        wait_for(lambda: len(site.ids()) > backups and not site.get("jobs"), "the backup after the move")
        expect("loss" not in site.run("backup list"), "the keys count as lost")
    move_and_await_backup("pgae:", "default")
    for target, keys in ("other", 2005), ("default", 0):
        move_and_await_backup("page:", target)
        expect(site.contents(0) == before and site.call("DBSIZE", database=17) == keys, "the keys in " + target)
        expect(site.call("TS.QUERYINDEX", "kind=page") == [b"page:series"], "the series in " + target)
    found = site.get("keyspaces/pages")
    expect((found["prefixes"], found["former_prefixes"]) == (["log:"], ["pgae:", "page:"]), str(found))
    expect(site.call("KEYS", "*", database=16) == [b"log:1"] and "moved out" in site.call("GET", "page:1", database=16), "the old keyspace")
    for backup in "latest", earlier:
        site.send([("DEL", "page:1", "page:ranks")])
        site.run("backup restore %s --replace --yes" % backup)
        expect(site.contents(0) == before, "the restore of " + backup)


def restores_across_moves(workspace: Workspace) -> None:
    """A restore that would lose or could not write moved keys is refused before it changes anything, and its remedy works."""
    site = make_site(workspace)
    site.run("keyspace create pages --prefix page: --ranges 1")
    site.run("keyspace create other --ranges 1")
    site.send([("SET", "page:1", 1), ("SET", "plain", 1), ("SELECT", 17), ("SET", "log:own", 1), ("SAVE",), ("DEL", "log:own")])
    [first] = site.ids()
    restore = "backup restore %s --replace --yes " % first

    def move(prefix: str, target: str) -> None:
        backups = len(site.ids())
        site.run("keyspace move-prefix --yes --prefix %s --to %s" % (prefix, target))
        wait_for(lambda: len(site.ids()) > backups and not site.get("jobs"), "the backup after the move")
    site.send([("ACL", "SETUSER", name, "on", ">secret", "~*", "+@all", rule) for name, rule in (("old", "db=16"), ("new", "db=17"), ("app", "db=0,16"))])
    said = site.run("keyspace move-prefix --dry-run --prefix page: --to other")
    expect('first: "old".' in said and 'allow: "new".' in said, said)
    move("page:", "other")
    site.run(restore + "--keyspace other", code=1, says="has got the prefix")
    site.run(restore + "--keyspace pages", code=1, says="move-prefix")
    move("page:", "default")
    site.run(restore + "--keyspace default", code=1, says="has got the prefix")
    site.send([("SET", "log:1", 1)])
    move("log:", "other")
    move("log:", "default")
    site.run(restore, code=1, says="has given up the prefix")
    expect(site.call("EXISTS", "page:1", "plain", "log:1") == 3, "a refused restore has deleted keys")
    site.run("keyspace delete other --yes")
    site.run(restore)
    expect(sorted(site.call("KEYS", "*")) == [b"page:1", b"plain"] and site.call("KEYS", "*", database=17) == [b"log:own"], "the restored keys")


def way_back_into_whole(workspace: Workspace) -> None:
    """Keys return to a database 0 that has been flushed, and then expire there with their event."""
    site = Place(workspace, "site", [], 1, {"cluster.sharding": "whole", "cluster.ranges": 1})
    site.run("keyspace create pages --prefix page: --ranges 2")
    site.send([("SELECT", 1), ("SET", "page:1", "other"), ("SELECT", 0), ("FLUSHDB",), ("CONFIG", "SET", "notify-keyspace-events", "Ex")])
    with site.asked.client_connection(30) as listener:
        listener("SUBSCRIBE", "__keyevent@0__:expired")
        site.send([("SET", "page:1", "x"), *(("SET", "page:due%d" % i, 1, "PX", 5 * i + 1) for i in range(300))])
        site.run("keyspace move-prefix --yes --prefix page: --to default")
        expect(len({listener.read()[2] for _ in range(300)}) == 300, "a key has expired twice")
    site.run("keyspace delete pages --yes")
    expect([site.call("GET", "page:1", database=number) for number in (0, 1)] == [b"x", b"other"] and site.call("DBSIZE") == 1, "the keys")


def export_and_import(workspace: Workspace) -> None:
    """An export has the keys of rules in database 0. It fits a cluster with the same rules, and one without any."""
    file = Path(workspace.sub("files"), "dump.rdb")
    old, same, plain = (make_site(workspace, name) for name in ("old", "same", "plain"))
    for site in old, same:
        site.run("keyspace create logs --prefix log: --ranges 1 --sharding range")
        site.run("keyspace create audit --prefix log:audit: --ranges 1")
    keys = ["user:1", "log:1", "log:audit:1"]
    old.send([("SET", key, 1) for key in keys])
    export = "export --from 127.0.0.1:%d --for redis-7.0 %s" % (old.asked.client, file)
    expect("databases" not in old.run(export, says="3 keys"), "Redis needs no further database")
    plain.run("import %s %s" % (to(plain.asked), file))
    expect(plain.call("EXISTS", *keys) == 3, "database 0 lacks keys")
    old.send([("SELECT", 16), ("SET", "own", 1)])
    old.run(export, says="`databases 17`")
    same.run("import %s %s" % (to(same.asked), file))
    expect(same.call("EXISTS", *keys, "own") == 3 and same.call("EXISTS", "own", database=16) == 1, "the keys are elsewhere")
    for site in old, same:
        site.run("verify %s %s" % (to(site.asked), file), says="compared 4 keys: all equal")


def backup_during_a_move(workspace: Workspace) -> None:
    """While a job waits for a range of its target, a backup has all keys once, and lacks the unfinished keyspace."""
    site = make_site(workspace, nodes=3)
    site.run("keyspace create pages --prefix page: --ranges 1")
    site.run("keyspace create single --prefix one: --ranges 1 --replication-factor 1")
    site.send([("SET", "page:1", 1), ("SET", "other", 1)])
    [replica] = site.get("ranges?keyspace=single")[0]["replicas"]
    [holder] = [node for node in site.nodes if id_of(node) == replica["node"]]
    site.asked = next(node for node in site.nodes if node is not holder)
    holder.kill()
    body = {"name": "more", "prefixes": ["one:1"], "move_keys": True, "replication_factor": 3, "ranges": 1}
    wait_for(lambda: call(site.asked, "POST", "/v1/keyspaces", body)[0] == 202 or site.get("jobs"), "the job begins")
    site.run("backup create", code=None)
    expect(len(site.ids()) == 1 and site.get("jobs/key-move-1")["state"] in ("running", "blocked"), "no backup beside the job")
    site.run("backup restore --keyspace pages --as copy", code=1, says="key-move-1")
    new = make_site(workspace, "new")
    new.run("backup restore", code=None)
    expect(new.call("EXISTS", "page:1", "other") == 2 and "more" not in [one["name"] for one in new.get("keyspaces")], str(new.get("keyspaces")))
    holder.start().wait_ready()
    wait_for(lambda: site.get("jobs/key-move-1")["state"] == "done", "the end of the move", 120)


def backup_during_a_move_back(workspace: Workspace) -> None:
    """A backup and an export that are taken while a keyspace receives keys have each of them once, in its source."""
    site, keys = make_site(workspace), 40_000
    site.run("keyspace create pages --prefix page: --ranges 1")
    site.run("keyspace create other --ranges 1")
    site.send([*(("SET", "page:%d" % i, i) for i in range(keys)), ("SELECT", 17), ("SET", "own", 1)])
    file = Path(workspace.sub("files"), "dump.rdb")
    numbers = {"pages": 16, "other": 17}

    def owner() -> str:
        return "pages" if site.get("keyspaces/pages")["prefixes"] else "other"

    def begins(target: str) -> bool:
        return bool(call(site.asked, "POST", "/v1/keyspaces/%s/move-prefixes" % target, {"prefixes": ["page:"]})[0] == 202)

    def has_copies(target: str) -> bool:
        return bool(site.call("DBSIZE", database=numbers[target]) > 1)

    def while_copying(act: Callable[[], bool]) -> None:
        """Moves the keys to the other keyspace. That is repeated if the job was faster than `act`."""
        for _ in range(6):
            source, target = owner(), "other" if owner() == "pages" else "pages"
            wait_for(functools.partial(begins, target), "the beginning of the move")
            wait_for(functools.partial(has_copies, target), "copied rows")
            in_time = owner() == source and act()
            wait_for(lambda: not site.get("jobs"), "the end of the move", 120)
            if in_time:
                return
        expect(False, "nothing could be saved during a move")

    export = "export --from 127.0.0.1:%d --for redis-7.0 %s" % (site.asked.client, file)
    while_copying(lambda: "%d keys" % (keys + 1) in site.run(export, code=None).replace(",", ""))
    saved: list[str] = []

    def save() -> bool:
        known = site.ids()
        if site.call("SAVE") != b"OK":
            return False
        saved.append([one for one in site.ids() if one not in known][-1])
        return True
    while_copying(save)
    wait_for(lambda: site.ids()[0] != saved[-1] and not site.get("jobs"), "the backup after the move")
    site.run("backup verify " + saved[-1])
    new = make_site(workspace, "new")
    new.run("backup restore " + saved[-1])
    sizes = sorted(new.call("DBSIZE", database=number) for number in numbers.values())
    expect(new.call("DBSIZE") == keys and sum(sizes) == keys + 1, "the restored keyspaces have %s keys" % sizes)


def main() -> None:
    runner = Runner(__doc__)
    for check in (renumbering, confirmation, moved_settings, way_back, restores_across_moves, way_back_into_whole,
                  export_and_import, backup_during_a_move, backup_during_a_move_back):
        runner.check("rule_upkeep_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
