#!/usr/bin/env python3
"""During a restore or an import, clients see the old data, the new data or LOADING. One that fails ends in the old data."""
import contextlib
import json
import signal
import socket
import subprocess
import threading
from pathlib import Path

from harness import s3_mock
from harness.admin_api import ask
from harness.backup_place import SECRET, Place, credentials, expect_equal, strings
from harness.cluster import BINARY, expect, wait_for
from harness.command_line import cairnd, cairnd_at
from harness.operations import call
from harness.recovery import lose
from harness.resp import Error, encode
from harness.runner import Runner
from harness.sample_data import LIBRARY, SMALL_PIECES, every_type, to

UNIQUE_MAILS = ("FT.CREATE", "people", "PREFIX", 1, "person:", "SCOPE", "GLOBAL", "SCHEMA", "mail", "TAG", "UNIQUE")
READS = ["GET key:1", "MGET key:1 key:2 key:3", "EXISTS key:1 key:2", "DBSIZE", "SCAN 0", "KEYS *", "RANDOMKEY", "CAIRN.WITH ONE GET key:1", "SET key:1 2"]
READS_WITH_LEADER = ["FT.SEARCH people *", "FT.INFO people", "TS.MRANGE - + FILTER a=b", "XREAD BLOCK 1 STREAMS s 0", "SUNION a b c", "WATCH key:1"]
HOUR = 3_600_000


def is_loading(reply):
    return isinstance(reply, Error) and reply.startswith("LOADING")


class HeldRestore:
    """A cluster whose backups lie in a bucket that fails while clients get LOADING. Its safety backups go to a directory."""

    def __init__(self, workspace, nodes=1):
        self.bucket, self.own = s3_mock.Bucket(SECRET), workspace.sub("own")
        self.site = Place(workspace, "site", "own=%s main=%s" % (self.own, self.bucket.url), nodes, {"backup.credentials_file": credentials(workspace, SECRET)})

    def begin(self, options="", database=0, chunks=1):
        """Returns when the restore has read some chunks behind its fence, and waits for the others."""
        seen = []

        def fault(_, target):
            if "/chunks/" in target and (seen or is_loading(self.site.call("DBSIZE", database=database))):
                seen.append(target)
            return 403 if len(seen) > chunks else None
        self.bucket.fault = fault
        self.job = json.loads(self.site.run("backup restore --store main --replace --yes --no-wait --json " + options).split("restoring")[0])["job"]
        wait_for(lambda: "waits for the store" in self.site.get("backup-jobs")[0]["text"], "the job waits for the store", 60)

    def cancel(self):
        self.site.run("job cancel " + self.job)
        self.site.run("job wait " + self.job, 1, "The restore is undone")


def a_cancelled_restore(workspace):
    """Every node answers LOADING on every path. A cancellation brings back the keys and the index, although the leader dies."""
    held = HeldRestore(workspace, 3)
    site = held.site
    site.run("keyspace create carts --consensus quorum --ranges 1")
    site.run("keyspace create other --ranges 1")
    carts = site.number("carts")
    site.send([*strings(50), ("TS.CREATE", "t", "LABELS", "a", "b"), ("SELECT", carts), *strings(20)])
    site.run("backup create --store main")
    site.send([*strings(80, seed=2), *every_type("", 5), UNIQUE_MAILS, ("HSET", "person:1", "mail", "ada"), ("SELECT", carts), *strings(30, seed=3)])
    before = {database: site.contents(database) for database in (0, carts)}
    held.begin(chunks=8)
    for site.asked in site.nodes:
        for database, lines in (0, READS + READS_WITH_LEADER), (carts, READS):
            for line in lines:
                expect(is_loading(reply := site.call(*line.split(), database=database)), "%s in database %d gets %s" % (line, database, reply))
        with site.asked.client_connection() as client:
            replies = [client.pipeline([("MULTI",), ("GET", "key:1"), ("GET", "key:2"), ("EXEC",)])[-1], client("EVAL", "return redis.call('GET', 'key:1')", 0)]
            expect(all(map(is_loading, replies)) and client("PUBLISH", "news", 1) == 0, "a transaction and a script get %s" % replies)
        for path, more in ("list", {}), ("count", {}), ("value", {"key": "key:1"}):
            answer = ask(site.asked.admin, "POST", "/v1/keys/" + path, json.dumps({"keyspace": "default", **more}), {"Content-Type": "application/json"})
            expect(answer.status == 503 and b"LOADING" in answer.body, "%s over HTTP: %d %s" % (path, answer.status, answer.body))
    expect(site.get("cluster")["status"] != "ok", "the status hides the restore")
    site.run("export --from 127.0.0.1:%d --for cairn --timeout 1 %s/dump.rdb" % (site.asked.client, workspace.path), 1, "LOADING")
    site.run("job cancel " + held.job)
    leader = next(node for node in site.nodes if site.get("ranges/0")["leader"]["client_addr"] == "127.0.0.1:%d" % node.client)
    site.asked = next(node for node in site.nodes if node is not leader)
    leader.kill()
    site.run("job wait " + held.job, 1, "The restore is undone")
    expect("unique index" in str(site.call("HSET", "person:2", "mail", "ada")), "the index is not ready")
    for database, contents in before.items():
        expect_equal(contents, site.contents(database), "database %d" % database)


def keys_of_a_deleted_keyspace(workspace):
    """The restore deletes the keys that went to `default` and `db2` while their keyspace was missing. Its undo brings them back."""
    held = HeldRestore(workspace)
    site = held.site
    site.run("keyspace create carts --prefix cart: --number 2 --ranges 3")
    site.send([("SET", "cart:%d" % i, "saved") for i in range(30)])
    site.run("backup create --store main")
    site.run("keyspace delete carts --yes")
    site.send([("SET", "stays", 1), ("RPUSH", "cart:1", "since"), ("SELECT", 2), ("SET", "by number", 1)])
    began = threading.Event()

    def fail_once_default_is_open(*_):
        if is_loading(site.call("DBSIZE", database=2)) and site.call("SET", "open", 1) == b"OK":
            began.set()
        return 403 if began.is_set() else None
    held.bucket.fault = fail_once_default_is_open
    held.job = json.loads(site.run("backup restore --store main --keyspace carts --replace --yes --no-wait --json").split("restoring")[0])["job"]
    wait_for(began.is_set, "the keyspace default is open again", 60)
    held.cancel()
    replies = [site.call("LRANGE", "cart:1", 0, -1), site.call("GET", "cart:2"), site.call("MGET", "stays", "open"), site.call("GET", "by number", database=2)]
    expect(replies == [[b"since"], None, [b"1", b"1"], b"1"], "after the undo: %s" % replies)


def a_lost_safety_backup(workspace):
    """An undo waits for its backup, and only --skip-undo ends it without one."""
    held = HeldRestore(workspace)
    site = held.site
    site.send(strings(50))
    site.run("backup create --store main")
    held.begin()
    chunks = Path(held.own, "chunks")
    chunks.rename(chunks.with_name("away"))
    for _ in range(2):
        site.run("job cancel " + held.job)
    wait_for(lambda: "cannot be put back" in site.run("job show " + held.job), "the reason", 60, 0.2)
    expect(is_loading(site.call("GET", "key:1")), "the keyspace is open")
    site.run("job cancel --skip-undo " + held.job)
    site.run("job wait " + held.job, 1, "The restore is incomplete")
    expect(site.call("SET", "mine", 1) == b"OK", "the keyspace stays closed")


def indexes_come_before_writes(workspace):
    """A client tries to write a duplicate throughout a restore."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"))
    site.send([UNIQUE_MAILS, *(("HSET", "person:%d" % i, "mail", "m%d" % i) for i in range(2000)), ("SAVE",)])
    job = json.loads(site.run("backup restore --replace --yes --no-wait --json").split("restoring")[0])["job"]
    seen = set()
    with site.asked.client_connection(60) as client:
        while site.get("backup-jobs")[0]["state"] in ("running", "blocked"):
            replies = client.pipeline([("HSET", "person:twin", "mail", "m1999"), ("HGET", "person:1999", "mail")])
            seen |= {str(reply).removeprefix("ERR ").split()[0] for reply in replies}
    site.run("job wait " + job, says="is restored")
    expect("LOADING" in seen and seen <= {"LOADING", "READONLY", "unique", "b'm1999'"}, "the replies: %s" % seen)


def buckets_and_feeds(workspace):
    """A new cluster continues an open bucket whose samples RETENTION hides, and the feed."""
    old = Place(workspace, "old", "main=" + (store := workspace.sub("store")))
    old.run("keyspace create feeds --prefix feed: --number 100 --ranges 1")
    old.run("keyspace set default --feed feed:main --feed-prefix user: --yes")
    for name, step in ("{m}:few", HOUR), ("{m}:many", 3600):
        old.send([("TS.CREATE", name, "RETENTION", HOUR), ("TS.CREATE", name + ":sum"), ("TS.CREATERULE", name, name + ":sum", "AGGREGATION", "sum", 24 * HOUR),
                  *(("TS.ADD", name, at, 1) for at in range(24 * HOUR, 44 * HOUR, step))])
    old.send([("SET", "user:1", "ada")])
    wait_for(lambda: "user:1" in str(old.call("XRANGE", "feed:main", "-", "+")), "the feed")
    old.run("backup create")
    place = old.call("XREVRANGE", "feed:main", "+", "-", "COUNT", 1)[0][0]
    new = Place(workspace, "new", "main=" + store)
    new.run("backup restore", says="is restored")
    saved, restored = ({key: value for key, value in site.contents(0).items() if key != b"feed:main"} for site in (old, new))
    expect_equal(saved, restored, "the series")
    new.send([("TS.ADD", "{m}:few", 48 * HOUR, 1), ("TS.ADD", "{m}:many", 48 * HOUR, 1), ("SET", "user:2", "bob")])
    sums = [new.call("TS.GET", name)[1] for name in ("{m}:few:sum", "{m}:many:sum")]
    expect(sums == [b"20", b"20000"], "the sums: %s" % sums)
    wait_for(lambda: all(word in str(new.call("XRANGE", "feed:main", b"(" + place, "+")) for word in ("gap", "user:2")), "the feed goes on")


@contextlib.contextmanager
def stopped_import(site, file, *options):
    """An importer that stands still while it writes its keys."""
    def written():
        return site.call("INFO", "commandstats").partition(b"cmdstat_restore:")[2].partition(b",")[0]
    before = written()
    with subprocess.Popen([BINARY, "import", to(site.asked), file, *options], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as importer:
        try:
            wait_for(lambda: written() != before, "the first keys", 60, 0.001)
            importer.send_signal(signal.SIGSTOP)
            expect(is_loading(site.call("GET", "key:1")), "the keyspace is open")
            yield importer
        finally:
            importer.kill()


def site_and_file(workspace):
    site = Place(workspace, "site", "main=" + workspace.sub("store"), settings=SMALL_PIECES)
    site.run("keyspace create orders --prefix order: --sharding range")
    site.send([*strings(3000), *(("RPUSH", "list%d" % (i % 9), *range(500)) for i in range(200)), *(("SET", "order:%d" % i, "new") for i in range(50))])
    file = "%s/dump.rdb" % workspace.path
    site.run("export --from 127.0.0.1:%d --for redis-7.0 %s" % (site.asked.client, file))
    site.send([("FLUSHALL",), UNIQUE_MAILS])
    return site, file


def interrupted_imports(workspace):
    """Each way of ending an import brings the old keys back, in empty keyspaces and beside other keys."""
    site, file = site_and_file(workspace)
    databases = 0, site.number("orders")
    others = [*strings(40, seed=2), ("PEXPIREAT", "key:2", 2 ** 43), ("SET", "order:1", "old"), ("SET", "list1", "old"), ("HSET", "person:1", "mail", "ada")]
    for old, existing, end in ([], "fail", "abort"), (others, "replace", "signal"), (others, "skip", "abort"):
        site.send([("PING",), *old])
        before = [site.contents(database) for database in databases]
        with stopped_import(site, file, "--existing=" + existing) as importer:
            if end == "signal":
                importer.terminate()
                importer.send_signal(signal.SIGCONT)
                importer.wait(60)
            elif not old:
                site.run("backup create", 1, "is incomplete")
        if end == "abort":
            cairnd("import", to(site.asked), "--abort", says="the old data is back")
        wait_for(lambda: not is_loading(site.call("DBSIZE")), "the undo")
        expect([site.contents(database) for database in databases] == before and site.call("FT._LIST") == [b"people"], "after --existing " + existing)
    with stopped_import(site, file, "--existing=replace"):
        pass
    cairnd("import", to(site.asked), file, "--existing=replace", says="imported 3059 keys")
    expect(site.call("DBSIZE") == 3060 and site.call("LLEN", "list1") == 11500, "the second run")


def a_large_key_comes_back(workspace):
    """The rows of the replaced set are more than a transaction may write."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"))
    key, file = "k" * 1000, "%s/dump.rdb" % workspace.path
    site.send([("SET", key, 1), *strings(20_000)])
    site.run("export --from 127.0.0.1:%d --for redis-7.0 %s" % (site.asked.client, file))
    site.send([("FLUSHALL",), *(("SADD", key, *range(at, at + 1000)) for at in range(0, 70_000, 1000))])
    with stopped_import(site, file, "--existing=replace"):
        cairnd("import", to(site.asked), "--abort", says="the old data is back")
    expect(site.call("SCARD", key) == 70_000 and site.call("DBSIZE") == 1, "the old key")


def a_killed_importer(workspace):
    """Nobody comes to end the import."""
    site, file = site_and_file(workspace)
    site.send([("SET", "key:1", "old")])
    with stopped_import(site, file, "--existing=replace"):
        expect("an import is loading" in site.run("status", None), "the status hides the import")
    wait_for(lambda: not is_loading(site.call("DBSIZE")), "the undo", 90, 0.2)
    expect(site.call("KEYS", "*") == [b"key:1"] and site.call("GET", "key:1") == b"old", "the old data")


@contextlib.contextmanager
def held_import(site, word, *arguments):
    """An importer whose first request with `word` is held back. Yields a function that lets it go on, and returns its exit code and output."""
    seen, go = threading.Event(), threading.Event()

    def relay(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if b"\r\n%s\r\n" % word in data and not seen.is_set():
                    seen.set()
                    go.wait()
                    if importer.poll() is not None:
                        break
                target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                ends = listener.accept()[0], socket.create_connection(("127.0.0.1", site.asked.client))
                for pair in ends, ends[::-1]:
                    threading.Thread(target=relay, args=pair, daemon=True).start()

    def finish():
        go.set()
        output = importer.communicate(timeout=60)[0]
        return importer.returncode, output
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        with subprocess.Popen([BINARY, "import", "--to=127.0.0.1:%d" % listener.getsockname()[1], *arguments],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as importer:
            try:
                wait_for(seen.is_set, "the importer sends %s" % word, 60)
                yield finish
            finally:
                importer.kill()
                importer.wait()
                go.set()


def site_and_small_file(workspace, commands):
    site = Place(workspace, "site", "main=" + workspace.sub("store"))
    file = "%s/dump.rdb" % workspace.path
    site.send(commands)
    site.run("export --from 127.0.0.1:%d --for redis-7.0 %s" % (site.asked.client, file))
    site.send([("FLUSHALL",)])
    return site, file


def small_aof(workspace):
    file = Path(workspace.path, "small.aof")
    file.write_bytes(b"*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*2\r\n$4\r\nINCR\r\n$1\r\na\r\n")
    return str(file)


def an_import_before_the_fence(workspace):
    """An import begins between the check of a restore and its fence. Its undo would delete the restored keys."""
    held = HeldRestore(workspace)
    site = held.site
    site.send(strings(50))
    site.run("backup create --store main")
    site.send([("FLUSHALL",)])
    for options in "--replace --yes", "":
        reads = []

        def begin_import(method, target):
            if method == "GET" and "/chunks/" in target:
                reads.append(target)
                if len(reads) == 3:
                    site.call("CAIRN.IMPORT", "FOLLOW", "load:late", 0)
        held.bucket.fault = begin_import
        output = site.run("backup restore --store main " + options, 1, "follows an import")
        expect("Nothing was" in output or "nothing was" in output, output)
        cairnd("import", to(site.asked), "--abort", says="the old data is back")


def a_write_before_the_fence(workspace):
    """A client writes after the importer of an AOF has found the keyspace empty."""
    site, file = Place(workspace, "site", "main=" + workspace.sub("store")), small_aof(workspace)
    with held_import(site, b"FOLLOW", file) as finish:
        site.send([("SET", "mine", 1)])
        code, output = finish()
    expect(code != 0 and "has keys" in output and site.call("GETDEL", "mine") == b"1", output)
    with held_import(site, b"RENAME", file):
        expect(site.call("DBSIZE") == 0 and "READONLY" in site.call("SET", "mine", 1), "the keys were counted without a fence")
    cairnd("import", to(site.asked), file, says="imported 1 command")


def a_library_comes_first(workspace):
    """An application loads a library while the import's request with one of that name is on its way."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"))
    file = Path(workspace.path, "commands.aof")
    file.write_bytes(encode("FUNCTION", "LOAD", LIBRARY))
    for text, expected in (LIBRARY + " -- the application's", 1), (LIBRARY, 0):
        with held_import(site, b"LOAD", file) as finish:
            site.send([("FUNCTION", "LOAD", text)])
            code, output = finish()
        expect(code == expected and site.call("FUNCTION", "LIST", "WITHCODE")[0][-1] == text.encode(), output)
        site.send([("FUNCTION", "FLUSH")])


def an_abort_at_the_end(workspace):
    """The importer reports success only if its keys are there."""
    site, rdb = site_and_small_file(workspace, [("SET", "a", 1)])
    for file in rdb, small_aof(workspace):
        with held_import(site, b"END", file) as finish:
            cairnd("import", to(site.asked), "--abort", says="stay")
            code, output = finish()
        expect(code == 0 and site.call("GETDEL", "a") == b"1", output)


def a_rule_for_the_undo_log(workspace):
    """A prefix rule matches the usual key of the undo log."""
    site, file = site_and_small_file(workspace, [("SET", "a", "new")])
    site.send([("SET", "a", "old")])
    site.run("keyspace create others --prefix c")
    with held_import(site, b"DEL", file, "--existing=replace"):
        cairnd("import", to(site.asked), "--abort", says="the old data is back")
    expect(site.call("GET", "a") == b"old", "the undo")
    cairnd("import", to(site.asked), file, "--existing=replace", says="imported 1 key")
    expect(site.call("KEYS", "*") == [b"a"] and site.call("GET", "a") == b"new", "the import")


def an_undo_above_maxmemory(workspace):
    """The undo log alone is larger than the limit."""
    site, file = site_and_small_file(workspace, strings(1000, 2000))
    site.send(strings(1000, 2000, seed=2))
    before = site.contents(0)
    with held_import(site, b"DEL", file, "--existing=replace"):
        site.send([("CONFIG", "SET", "maxmemory", "1mb", "maxmemory-policy", "noeviction")])
        wait_for(lambda: site.get("keyspaces/default")["used_bytes"], "the size is known")
    cairnd("import", to(site.asked), "--abort", says="the old data is back")
    expect_equal(before, site.contents(0), "the old data")


def a_stray_key_that_does_not_fit(workspace):
    """The undo cannot put a list into the quorum keyspace that the restore has created."""
    held = HeldRestore(workspace)
    site = held.site
    site.run("keyspace create carts --prefix cart: --number 2 --consensus quorum --ranges 3")
    site.send([("SET", "cart:%d" % i, "saved") for i in range(30)])
    site.run("backup create --store main")
    site.run("keyspace delete carts --yes")
    site.send([("RPUSH", "cart:1", "since"), ("SET", "cart:2", "since")])
    began = threading.Event()

    def fail_once_default_is_open(*_):
        if is_loading(site.call("DBSIZE", database=2)) and site.call("SET", "open", 1) == b"OK":
            began.set()
        return 403 if began.is_set() else None
    held.bucket.fault = fail_once_default_is_open
    job = json.loads(site.run("backup restore --store main --keyspace carts --replace --yes --no-wait --json").split("restoring")[0])["job"]
    wait_for(began.is_set, "the keyspace default is open again", 60)
    site.run("job cancel " + job)
    site.run("job wait --timeout 40s " + job, 1, '"cart:1" in database 0')
    expect([site.call("GET", "cart:%d" % i) for i in (1, 2, 3)] == [None, b"since", None], "after the undo")


def series_with_rules_are_not_replaced(workspace):
    """An undo could not bring their rule back."""
    site, file = site_and_small_file(workspace, [("SET", "{m}a", 1)])
    site.send([("TS.CREATE", "{m}a"), ("TS.CREATE", "{m}b")])
    for source, destination in ("{m}a", "{m}b"), ("{m}b", "{m}a"):
        site.send([("TS.CREATERULE", source, destination, "AGGREGATION", "sum", 1000)])
        site.run("import %s %s --existing=replace" % (to(site.asked), file), 1, "Delete it first")
        expect(site.call("TS.DELETERULE", source, destination) == b"OK", "the rule is lost")
    cairnd("import", to(site.asked), file, "--existing=replace", says="imported 1 key")


def another_user_stays_outside(workspace):
    """A connection loses its way through the fence with its user."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"))
    site.send([("ACL", "SETUSER", "app", "on", "nopass", "+@all", "~a*"), ("CAIRN.IMPORT", "FOLLOW", "load:x", 0)])
    for login in ("AUTH", "app", "x"), ("HELLO", 2, "AUTH", "app", "x"), ("RESET",):
        with site.asked.client_connection() as client:
            replies = [client(*words) for words in (("CAIRN.IMPORT", "AS", "load:x"), ("SET", "a", 1), login, ("SET", "a", 2))]
            expect(replies[1] == b"OK" and is_loading(replies[3]), "after %s: %s" % (login[0], replies))


def a_recovery_during_a_load(workspace):
    """The dry run and the status name the partial keyspaces. A restore, an import or the operator's word opens each."""
    site = Place(workspace, "site", "main=" + workspace.sub("store"), 3)
    names = ("restored", "imported", "accepted")
    for name in names:
        site.run("keyspace create %s --ranges 2" % name)
    numbers = restored, imported, accepted = [site.number(name) for name in names]
    site.send([("SELECT", imported), *strings(20)])
    file = workspace.sub("files") + "/dump.rdb"
    cairnd("export", file, "--for", "cairn", "--from", "127.0.0.1:%d" % site.asked.client)
    site.send([("SELECT", restored), *strings(20), ("SELECT", accepted), *strings(20)])
    site.run("backup create")
    for number in numbers:
        expect(site.call("CAIRN.IMPORT", "FOLLOW", "load:running", number) == b"OK", "the load does not begin")
    lost = lose(site, site.nodes[1:]).split("=")[1]
    wait_for(lambda: call(site.asked, "POST", "/v1/recovery?lost=" + lost)[0] == 200, "a plan")
    site.run("recover --dry-run --lost " + lost, 0, "the keyspaces accepted, imported, restored, which will answer LOADING")
    site.run("recover --yes --lost " + lost)
    wait_for(lambda: "--accept-partial %d" % accepted in cairnd_at(site.asked, "status", code=None), "the remedy in the status")
    cairnd("import", "--abort", to(site.asked))
    cairnd("import", file, to(site.asked), code=1, says="Give --existing replace")
    site.run("backup restore --keyspace restored --yes", 1, "Give --replace")
    expect(site.call("SET", "open", 1) == b"OK", "another keyspace is closed")
    remedies = (lambda: site.run("backup restore --keyspace restored --replace --yes"),
                lambda: cairnd("import", file, to(site.asked), "--existing", "replace"),
                lambda: cairnd("import", "--accept-partial", str(accepted), to(site.asked)))
    for number, remedy in zip(numbers, remedies):
        expect(is_loading(site.call("DBSIZE", database=number)), "database %d is open too early" % number)
        remedy()
        expect(site.call("DBSIZE", database=number) == 20, "database %d stays closed" % number)


def main():
    runner = Runner(__doc__)
    for check in (a_cancelled_restore, keys_of_a_deleted_keyspace, a_lost_safety_backup, indexes_come_before_writes, buckets_and_feeds,
                  interrupted_imports, a_large_key_comes_back, a_killed_importer, an_import_before_the_fence, a_write_before_the_fence,
                  a_library_comes_first, an_abort_at_the_end, a_rule_for_the_undo_log, an_undo_above_maxmemory, a_stray_key_that_does_not_fit,
                  series_with_rules_are_not_replaced, another_user_stays_outside, a_recovery_during_a_load):
        runner.check("loads_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
