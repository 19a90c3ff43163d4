#!/usr/bin/env python3
"""Prefixes move into other keyspaces, and keyspaces are converted, while applications use the keys."""
import contextlib
import json
import os
import random
import re
import signal
import subprocess
import time

from harness import small_disk
from harness.backup_place import Place, expect_equal
from harness.busy_client import BusyClient, advance_all, stop_all
from harness.cluster import expect, wait_for
from harness.job_queues import MODULES, PROGRAMS, install_modules
from harness.operations import call, get, id_of, stored_keys, wait_whole
from harness.resp import Error
from harness.runner import Runner
from harness.sample_data import every_type

WRITES_A_SECOND, BATCH_MIN = 5000, 50
BUSY_SCRIPT = "local n = 0; for i = 1, 1e7 do n = n + i end; return redis.call('EXISTS', KEYS[1])"


def make_cluster(workspace, nodes=3, **settings):
    return Place(workspace, "cluster", ["main=" + workspace.sub("store")], nodes, {"cluster." + name: value for name, value in settings.items()})


def begin(cluster, body, path="/v1/keyspaces"):
    status, answer, _ = call(cluster.asked, "POST", path, body)
    expect(status == 202, "%s answers %d %s" % (body, status, answer))
    return answer["job"]


def await_job(cluster, job, state="done", limit=600):
    ended = wait_for(lambda: (one := call(cluster.asked, "GET", "/v1/jobs/%s?wait=5s" % job)[1])["state"] in ("done", "failed", "cancelled") and one,
                     "the end of " + job, limit)
    expect(ended["state"] == state, str(ended))
    return ended


def pause_ms(text):
    return int(re.search(r"a pause of (\d+) ms", text).group(1))


@contextlib.contextmanager
def running(*clients):
    """No client may get an error or a wrong reply."""
    try:
        advance_all(clients, 2, "the clients have begun")
        yield
        advance_all(clients, 2, "the clients continue")
    finally:
        errors = stop_all(clients)
    expect(not errors, "clients got %s" % errors[:3])


class Writer:
    """Overwrites and deletes random keys at a fixed rate, and knows what each must hold. A slow reply makes the next pipeline longer."""

    def __init__(self, cluster, keys, database=0):
        self.cluster, self.keys, self.database = cluster, keys, database
        self.chance, self.changed, self.began, self.written = random.Random(1), {}, 0, 0
        for first in range(0, keys, 10_000):
            cluster.send([("SELECT", database), *(("SET", self.key(i), self.first_value(i)) for i in range(first, min(first + 10_000, keys)))])

    @staticmethod
    def key(i):
        return "page:%d" % i

    @staticmethod
    def first_value(i):
        return b"%0100d" % i

    def start(self):
        self.began = time.monotonic()
        return BusyClient(self.cluster.asked.client, self.step)

    def step(self, client, number):
        due = int((time.monotonic() - self.began) * WRITES_A_SECOND) - self.written
        time.sleep(max(0, BATCH_MIN - due) / WRITES_A_SECOND)
        batch = min(max(due, BATCH_MIN), WRITES_A_SECOND)
        if number == 0:
            client("SELECT", self.database)
        writes = [(self.chance.randrange(self.keys), None if i % 10 == 0 else b"%d.%d" % (len(self.changed), number)) for i in range(batch)]
        replies = client.pipeline([("SET", self.key(i), value) if value else ("DEL", self.key(i)) for i, value in writes])
        expect(not any(isinstance(reply, Error) for reply in replies), str([reply for reply in replies if isinstance(reply, Error)][:1]))
        self.changed.update(writes)
        self.written += batch

    def rate(self):
        return self.written / (time.monotonic() - self.began)

    def check(self):
        with self.cluster.nodes[-1].client_connection(60) as client:
            client("SELECT", self.database)
            for first in range(0, self.keys, 5000):
                numbers = range(first, min(first + 5000, self.keys))
                wanted = [self.changed.get(i, self.first_value(i)) for i in numbers]
                expect(client("MGET", *map(self.key, numbers)) == wanted, "a key from %s on has a wrong value" % self.key(first))

    def count(self):
        return self.keys - sum(value is None for value in self.changed.values())


def all_types(workspace):
    """The keys keep their values, expiries, tokens and labels. Other keys and other databases stay."""
    cluster = make_cluster(workspace, ranges=4)
    cluster.send([*every_type("a:small:", 5), *every_type("a:large:", 3000), ("SET", "a:long", os.urandom(3 << 20)), ("SETBIT", "a:bits", 1 << 27, 1),
                  ("JSON.SET", "a:json", "$", json.dumps({"list": list(range(20_000))})), ("BF.ADD", "a:bloom", "x"), ("PFADD", "a:counter", "x"),
                  ("HSET", "a:fields", "f", 1, "g", 2), ("HEXPIRE", "a:fields", 1000, "FIELDS", 1, "f"), ("TS.CREATE", "a:series", "LABELS", "room", "7"),
                  *(("TS.ADD", "a:series", 1000 * i + 1, i) for i in range(5000)), ("CAIRN.ONCE", "token", "INCR", "a:once"), ("SET", "b:stays", 1)])
    expect(cluster.call("TS.QUERYINDEX", "room=7") == [b"a:series"], "the series is not found")
    cluster.run("storage flush")

    def contents(database):
        keys = sorted(cluster.call("KEYS", "a:*", database=database))
        samples = cluster.call("TS.RANGE", "a:series", "-", "+")
        return {key: (cluster.call("PEXPIRETIME", key), samples if key == b"a:series" else cluster.call("DUMP", key)) for key in keys}
    before = contents(0)
    line = "keyspace create moved --number 20 --sharding range --prefix a: --move-keys"
    expect("CROSSSLOT" in cluster.run(line, code=2, says="no terminal for confirmation") and "CROSSSLOT" in cluster.run(line + " --dry-run"), "no warning")
    expect(len(cluster.get("keyspaces")) == 2, "a dry run has created a keyspace")
    cluster.run(line + " --yes", says=": %d keys" % len(before))
    expect_equal(before, contents(20), "after the move")
    expect(stored_keys(cluster.asked) == 1 and cluster.call("DBSIZE") == len(before) + 1, "the source has kept keys")
    expect(cluster.call("CAIRN.ONCE", "token", "INCR", "a:once") == 1, "the token was lost")
    expect(cluster.call("TS.QUERYINDEX", "room=7", database=20) == [b"a:series"], "the labels were lost")
    for key in before.keys() - {b"a:series"}:
        cluster.send([("RENAME", key, "b:renamed"), ("RENAME", "b:renamed", key)])
    expect_equal(before, contents(0), "after a RENAME into default and back")
    cluster.send([("DEL", "a:large:hash"), *(("HSET", "a:large:hash", "new%d" % i, i) for i in range(1000))])
    expect(len(cluster.call("HKEYS", "a:large:hash")) == 1000, "a new collection has the rows of an old one")


def waiting_clients(workspace):
    """Blocked clients, open transactions and cached keys follow a move and a conversion."""
    cluster = make_cluster(workspace)
    for number, line in ((0, "keyspace create jobs --number 20 --prefix q: --move-keys"), (20, "keyspace convert jobs --sharding whole")):
        with contextlib.ExitStack() as stack:
            pops, pops_two, reads, queues, watches, caches = clients = [stack.enter_context(cluster.nodes[i % 3].client_connection(30)) for i in range(6)]
            for client in clients:
                client("SELECT", number)
            cluster.send([("SET", "q:cached", 1), ("SET", "q:n", 1), ("XADD", "q:stream", "*", "old", 1)])
            pops.send("BLPOP", "q:list", 0)
            pops_two.send("BLPOP", "q:one", "q:two", 0)
            reads.send("XREAD", "BLOCK", 0, "STREAMS", "q:stream", "$")
            queues.pipeline([("MULTI",), ("INCR", "q:n")])
            watches.pipeline([("WATCH", "q:cached"), ("MULTI",), ("INCR", "q:cached")])
            caches.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON"), ("GET", "q:cached")])
            cluster.run(line + " --yes")
            cluster.send([("RPUSH", "q:list", "a"), ("RPUSH", "q:two", "b"), ("XADD", "q:stream", "*", "new", 1)])
            expect(pops.read() == [b"q:list", b"a"] and pops_two.read() == [b"q:two", b"b"], "a blocked pop is not served")
            expect([fields for _, fields in reads.read()[0][1]] == [[b"new", b"1"]], "XREAD has lost its position")
            expect(queues("EXEC") == [2] and watches("EXEC") is None, "a transaction has not followed its keys")
            cluster.send([("SET", "q:cached", 2)])
            expect(caches.read()[0] == b"invalidate", "a cached key is not invalidated")


def conversions(workspace, keys):
    """Each protocol and each sharding is once the source and once the target. A user's db= rule follows."""
    cluster = make_cluster(workspace)
    cluster.run("keyspace create pages --number 20 --ranges 4 --prefix page: --compaction lcs")
    cluster.send([("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@all", "db=20")])
    writer, pauses = Writer(cluster, keys, 20), []
    with running(client := writer.start()):
        for consensus, sharding in (("multipaxos", "whole"), ("zab", "range"), ("raft", "compound"), ("zab", "hash"), ("multipaxos", "range"),
                                    ("raft", "hash")):
            pauses.append(pause_ms(cluster.run("keyspace convert pages --yes --consensus %s --sharding %s" % (consensus, sharding))))
            keyspace = cluster.get("keyspaces/pages")
            found = [keyspace[name] for name in ("consensus", "sharding", "number", "prefixes")] + [keyspace["compaction"]["strategy"]]
            expect(found == [consensus, sharding, 20, ["page:"], "lcs"], str(keyspace))
    writer.check()
    with cluster.nodes[1].client_connection() as reader:
        expect(reader.pipeline([("AUTH", "reader", "secret"), ("SELECT", 20), ("DBSIZE",)])[2] == writer.count(), "the user has lost the keyspace")
    print("  pauses of %s ms; the slowest of %d pipelines took %d ms" % (pauses, client.done, 1000 * client.longest), flush=True)


def series(workspace):
    """A rule that would break fails the job, unless its partner is gone. Moved series obey their new retention."""
    cluster = make_cluster(workspace, 1)
    cluster.run("keyspace create all --number 20 --sharding whole --prefix t:")
    names = ("t:raw", "t:hourly", "t:in:raw", "t:gone")
    cluster.send([*(("TS.CREATE", name) for name in names), ("TS.CREATERULE", *names[:2], "AGGREGATION", "avg", 1000),
                  ("TS.CREATERULE", *names[2:], "AGGREGATION", "avg", 1000), ("DEL", "t:gone")])
    for line in ("convert all --sharding hash", "convert all --sharding range", "create x --sharding whole --prefix t:raw --move-keys",
                 "create x --sharding whole --prefix t:hourly --move-keys"):
        said = cluster.run("keyspace %s --yes" % line, code=1, says="TS.DELETERULE")
        expect("t:raw" in said and "t:hourly" in said, said)
    cluster.run("keyspace convert all --consensus zab --yes")
    cluster.send([("TS.ADD", "t:raw", 1, 5), ("TS.ADD", "t:raw", 1001, 7)])
    expect(len(cluster.call("TS.RANGE", "t:hourly", "-", "+")) == 1, "the rule has stopped")
    now = int(time.time() * 1000)
    cluster.send([("TS.ADD", "t:in:raw", now - 3000 + i, random.Random(i).random()) for i in range(3000)])
    cluster.run("keyspace create recent --number 21 --prefix t:in: --retention 1s --ranges 1 --move-keys --yes")
    wait_for(lambda: cluster.call("DBSIZE", database=21) == 0, "the idle series is deleted")


def search_on_a_stale_node(workspace):
    """A node that has missed the switch returns the moved series or an error, but no empty result."""
    cluster = make_cluster(workspace)
    cluster.send([("TS.CREATE", "t:%d" % i, "LABELS", "room", "7") for i in range(20)])
    leader = get(cluster, "/v1/ranges/0")["leader"]["node"]
    stale, cluster.asked = [node for node in cluster.nodes if id_of(node) != leader]
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(stale.client_connection(30)) for _ in range(5)]
        for client in clients:
            client("PING")
        stale.process.send_signal(signal.SIGSTOP)
        stack.callback(stale.process.send_signal, signal.SIGCONT)
        await_job(cluster, begin(cluster, {"name": "moved", "prefixes": ["t:"], "ranges": 1, "move_keys": True}), limit=60)
        for client in clients:
            client.send("TS.QUERYINDEX", "room=7")
        stale.process.send_signal(signal.SIGCONT)
        for reply in [client.read() for client in clients]:
            expect(reply.startswith("TRYAGAIN") if isinstance(reply, Error) else len(reply) == 20, str(reply))
        wait_for(lambda: isinstance(found := clients[0]("TS.QUERYINDEX", "room=7"), list) and len(found) == 20, "all series")


def scans(workspace):
    """A SCAN sees every key across a conversion. CAIRN.RANGE works while the old rows of a prefix are deleted."""
    cluster = make_cluster(workspace, 1)
    cluster.run("keyspace create pages --number 20 --ranges 4 --prefix page:")
    Writer(cluster, 20_000, 20)
    for sharding in ("whole", "range", "hash", "compound", "range"):
        cursor, keys = cluster.call("SCAN", 0, "COUNT", 7000, database=20)
        cluster.run("keyspace convert pages --yes --sharding " + sharding)
        while cursor != b"0":
            cursor, more = cluster.call("SCAN", cursor, "COUNT", 7000, database=20)
            keys += more
        expect(len(set(keys)) == 20_000, "SCAN has found %d keys after the conversion to %s" % (len(set(keys)), sharding))

    def read_page(client, _):
        page = client.pipeline([("SELECT", 20), ("CAIRN.RANGE", "-", "page:2", "REV", "LIMIT", 1, "WITHVALUES")])[1]
        expect(isinstance(page, list) and page[0] in (b"page:19999", b"page:0"), str(page))
    with running(BusyClient(cluster.asked.client, read_page)):
        cluster.run("keyspace create ones --prefix page:1 --move-keys --yes")


def full_disk(workspace):
    """The job fails, and the space of its copy serves the clients again."""
    cluster, [disk] = small_disk.start(workspace, 1)
    cluster.asked = cluster.nodes[0]
    with contextlib.closing(disk), contextlib.ExitStack() as stack:
        stack.callback(cluster.kill)
        client, value = stack.enter_context(cluster.asked.client_connection(30)), os.urandom(100_000)
        for i in range(1200):
            wait_for(lambda key="page:%d" % i: client("SET", key, value) == b"OK", "space for the keys")
        ended = await_job(cluster, begin(cluster, {"name": "pages", "prefixes": ["page:"], "move_keys": True}), "failed", 60)
        expect("a disk is full" in ended["reason"], str(ended))
        wait_for(lambda: client("SET", "page:0", "new") == b"OK", "space for clients")
        expect(client("DBSIZE") == 1200, "the source has changed")


def without_faults(workspace, keys):
    """A prefix moves under 5,000 writes a second, and the check prints the length of the pause."""
    cluster = make_cluster(workspace, ranges=16)
    writer = Writer(cluster, keys)
    with running(client := writer.start()):
        began = time.monotonic()
        text = cluster.run("keyspace create pages --prefix page: --max-bytes 10GiB --eviction allkeys-lfu --move-keys --yes")
        seconds = time.monotonic() - began
    writer.check()
    print("  %d keys in %.1f s, with a pause of %d ms; the slowest pipeline took %d ms" % (keys, seconds, pause_ms(text), 1000 * client.longest), flush=True)


def slow_script(cluster):
    """The pause waits for the script that runs, and so lasts long enough to be seen."""
    return BusyClient(cluster.asked.client, lambda client, _: expect(client("EVAL", BUSY_SCRIPT, 1, "page:script") == 0, "the script has failed"))


def kill_in_each_stage(workspace, keys):
    """Each job moves all keys, by a longer prefix. The node that carries it out dies, unless that has the clients."""
    cluster = make_cluster(workspace, ranges=16)
    cluster.asked = cluster.nodes[2]
    writer = Writer(cluster, keys)
    with running(writer.start()):
        for prefix, stage in (("p", "copying"), ("pa", "comparing the copy"), ("pag", "pausing"), ("page", "deleting the old rows")):
            leader = get(cluster, "/v1/ranges/0")["leader"]["node"]
            victim = next((node for node in cluster.nodes[:2] if id_of(node) == leader), cluster.nodes[0])
            with running(*([slow_script(cluster)] if stage == "pausing" else [])):
                job = begin(cluster, {"name": prefix, "prefixes": [prefix], "move_keys": True, "max_pause_ms": 10_000})
                seen = wait_for(lambda: (one := cluster.get("jobs/" + job))["text"].endswith(stage) or one["state"] == "done" and "too late", stage, 600, 0.002)
                victim.kill()
                print("  node %d died %s: %s" % (victim.number, "in the stage " + stage if seen is True else seen, await_job(cluster, job)["text"]), flush=True)
            victim.start().wait_ready(120)
            wait_whole(cluster, 120)
        rate = writer.rate()
    writer.check()
    counts = [stored_keys(cluster.asked, name) for name in ("default", "p", "pa", "pag", "page")]
    expect(counts == [0, 0, 0, 0, writer.count()], "the keyspaces have %s keys" % counts)
    print("  %d keys, %d writes a second, none lost" % (keys, rate), flush=True)


def bullmq(workspace):
    """Each job of a real queue runs exactly once while its keys move from 16 ranges into one."""
    install_modules()
    cluster = make_cluster(workspace, ranges=16, rebalancing="fixed")
    environment = {**os.environ, "NODE_PATH": os.path.join(MODULES, "node_modules"), "PORT": ",".join(map(str, cluster.ports()))}
    with subprocess.Popen(["node", "bullmq_load.js", "10", "mail", "6"], cwd=PROGRAMS, env=environment, stdout=subprocess.PIPE, text=True) as load:
        def jobs_added():
            return int(cluster.call("GET", "bull:mail:id") or 0)
        wait_for(lambda: jobs_added() > 300, "jobs", 60)
        text = cluster.run("keyspace create queues --sharding whole --prefix bull: --move-keys --yes")
        at_switch = jobs_added()
        result = json.loads(load.communicate(timeout=90)[0])
    expect(result["errors"] == result["lost"] == result["twice"] == 0, str(result))
    print("  %d jobs ran exactly once, %d of them after a pause of %d ms" % (jobs_added(), jobs_added() - at_switch, pause_ms(text)), flush=True)


def blocked_and_cancelled(workspace):
    """A job that lacks a majority says so, and its cancellation leaves nothing behind."""
    cluster = make_cluster(workspace)
    cluster.run("keyspace create single --number 20 --sharding whole --replication-factor 1 --prefix page:")
    writer = Writer(cluster, 1000)
    [replica] = cluster.get("ranges?keyspace=single")[0]["replicas"]
    [holder] = [node for node in cluster.nodes if id_of(node) == replica["node"]]
    cluster.asked = next(node for node in cluster.nodes if node is not holder)
    holder.kill()
    wait_for(lambda: cluster.run("keyspace create more --number 21 --prefix page:1 --move-keys --yes --no-wait", code=None).endswith("has begun\n") or
             cluster.get("jobs"), "the job begins")
    wait_for(lambda: "do not answer" in str(cluster.get("jobs/key-move-1")["blocked_by"]), "the reason")
    expect(isinstance(cluster.asked.client_connection()("SELECT", 21), Error), "an unfinished keyspace can be selected")
    for line in ("keyspace delete more --yes", "keyspace delete single --yes", "keyspace convert single --sharding hash --yes"):
        expect("key-move-1" in (said := cluster.run(line, code=None)) or "first" in said, "%s: %s" % (line, said))
    cluster.run("job cancel key-move-1")
    await_job(cluster, "key-move-1", "cancelled")
    holder.start().wait_ready()
    wait_for(lambda: not isinstance(cluster.call("GET", "page:1"), Error), "the source serves")
    writer.check()
    expect({keyspace["name"] for keyspace in cluster.get("keyspaces")} == {"default", "single", "system"}, "the new keyspace stays")


def refusals(workspace):
    """What cannot be moved or converted is refused with its reason, before any work begins."""
    cluster = make_cluster(workspace, 1)
    for line in ("keyspace create plain --number 20", "keyspace create loose --consensus quorum", "keyspace create fed --prefix fed:",
                 "keyspace set fed --feed changes"):
        cluster.run(line)
    cluster.send([("FT.CREATE", "found", "PREFIX", 1, "doc:", "SCHEMA", "a", "TAG"), ("SET", "k:1", 1)])
    for line, reason in (("create x --prefix k:", "--move-keys"), ("create x --move-keys", "at least one prefix"),
                         ("create x --move-keys --prefix doc:", "index"), ("create x --move-keys --prefix fed:a", "feed"),
                         ("create x --move-keys --prefix k: --consensus quorum", "your application"),
                         ("create x --move-keys --prefix k: --max-pause 1ms", "max_pause_ms"), ("create x --move-keys --prefix k: --max-pause soon", "a unit"),
                         ("convert default --sharding whole", "Move its prefixes"), ("convert loose --consensus raft", "has no leader"),
                         ("convert plain --consensus sites", "one leader"), ("convert plain --sharding hash", "already"),
                         ("convert fed --sharding whole", "--feed off"), ("convert nowhere --sharding whole", "no keyspace"), ("convert plain", "--sharding"),
                         ("set plain --sharding whole", "keyspace convert")):
        said = cluster.run("keyspace %s --yes" % line, code=None)
        expect(reason in said, "%s: %s" % (line, said))
    expect(not [job for job in cluster.get("jobs?all=true") if job["kind"] == "key_move"], "a job has begun")


def earlier_backups(workspace):
    """The manual's ways to restore a backup from before a move work, and a new backup follows each job."""
    cluster = make_cluster(workspace, 1)
    cluster.send([("SET", "page:1", "old"), ("SET", "other", "old")])
    cluster.run("backup create")
    [before_move] = cluster.ids()
    cluster.run("keyspace create pages --number 20 --prefix page: --move-keys --yes", says="A backup follows")
    before_conversion = wait_for(lambda: not cluster.get("jobs") and [one for one in cluster.ids() if one != before_move], "a backup after the move")[0]
    expect("loss" not in cluster.run("backup list"), "the moved keys count as lost")
    cluster.run("keyspace convert pages --sharding whole --consensus zab --yes")
    wait_for(lambda: len(cluster.ids()) == 3 and not cluster.get("jobs"), "a backup after the conversion")
    cluster.send([("SET", "page:1", "new"), ("SET", "other", "new")])
    cluster.run("backup restore %s --keyspace default --as before" % before_move)
    expect(cluster.call("GET", "page:1", database=cluster.number("before")) == b"old", "the copy lacks the key")
    cluster.run("backup restore %s --keyspace pages --replace --yes" % before_conversion)
    expect(cluster.call("GET", "page:1") == b"old" and cluster.get("keyspaces/pages")["consensus"] == "zab", "the converted keyspace is not restored")
    restore = "backup restore %s --keyspace default --replace --yes" % before_move
    expect("pages" in cluster.run(restore, code=1) and cluster.call("GET", "other") == b"new", "a restore would hide keys behind the rule")
    cluster.run("keyspace delete pages --yes")
    cluster.run(restore)
    expect(cluster.call("MGET", "page:1", "other") == [b"old", b"old"], "the backup is not restored")


def main():
    runner = Runner(__doc__)
    for check in (all_types, waiting_clients, series, search_on_a_stale_node, scans, full_disk, blocked_and_cancelled, refusals,
                  earlier_backups, bullmq):
        runner.check("key_moves_" + check.__name__, check)
    runner.check("key_moves_conversions", lambda workspace: conversions(workspace, runner.rounds(2000, 100_000)))
    runner.check("key_moves_without_faults", lambda workspace: without_faults(workspace, runner.rounds(20_000, 1_000_000)))
    runner.check("key_moves_kill_in_each_stage", lambda workspace: kill_in_each_stage(workspace, runner.rounds(50_000, 1_000_000)))
    runner.finish()


if __name__ == "__main__":
    main()
