"""A folder or a bucket for backups, with the data and the writers that tests of backups use."""
import contextlib
import itertools
import random
import shlex
import threading
from pathlib import Path

from harness import s3_mock
from harness.admin_api import ask
from harness.cluster import Cluster, expect
from harness.command_line import cairnd
from harness.recipes import RECIPES
from harness.resp import Error
from harness.sample_data import pairs, run_all, value_of

SECRET = "secret/of+the-test"


class Place(Cluster):
    """A cluster, and the command line for it."""

    def __init__(self, workspace, name, stores, nodes=1, settings=None, binary=None):
        super().__init__(workspace.sub(name), nodes, {"cluster.ranges": 3, "cluster.balance": False, "backup.stores": stores, **(settings or {})},
                         binary)
        self.asked, self.login = self.start().nodes[0], {}

    def run(self, line, code=0, says=""):
        return cairnd(*shlex.split(line), code=code, says=says, env={"CAIRN_ADDRESS": "127.0.0.1:%d" % self.asked.admin, **self.login})

    def get(self, path):
        answer = ask(self.asked.admin, "GET", "/v1/" + path)
        expect(answer.status == 200, "%s: %s" % (path, answer.body))
        return answer.json()

    def ids(self):
        return [backup["id"] for backup in self.get("backups")]

    def send(self, commands):
        with self.asked.client_connection(60) as client:
            run_all(client, commands)

    def call(self, *words, database=0):
        with self.asked.client_connection(60) as client:
            return client.pipeline([("SELECT", database), words])[1]

    def number(self, keyspace):
        return self.get("keyspaces/" + keyspace)["number"]

    def contents(self, database):
        def value(key):
            if client("TYPE", key) != b"TSDB-TYPE":
                return value_of(client, key, True, ())
            info = pairs(client("TS.INFO", key))
            return client("TS.RANGE", key, "-", "+"), [info[name] for name in (b"labels", b"rules", b"sourceKey", b"duplicatePolicy", b"retentionTime")]
        with self.asked.client_connection(60) as client:
            client("SELECT", database)
            return {key: (client("PEXPIRETIME", key), value(key)) for key in client("KEYS", "*")}

    def recipe(self, name, words):
        for line in RECIPES["backups: " + name]:
            for written, meant in words.items():
                line = line.replace(written, meant)
            self.run(line.removeprefix("cairnd "))


def strings(count, size=100, seed=1):
    chance = random.Random(seed)
    return [("SET", "key:%d" % i, chance.randbytes(size)) for i in range(count)]


def expect_equal(old, new, what):
    differing = sorted(key for key in {*old, *new} if old.get(key) != new.get(key))
    expect(old and not differing, "%s: %s differ" % (what, differing[:5]))


def credentials(workspace, secret):
    file = Path(workspace.path, "credentials")
    file.write_text("[default]\naws_access_key_id = other\n[main]\naws_access_key_id = %s\naws_secret_access_key=%s\nregion = %s\n" % (
        s3_mock.KEY_ID, secret, s3_mock.REGION))
    return str(file)


class Writer(threading.Thread):
    """It writes n to each key in turn, each after the reply for the one before."""
    KEYS = ["turn:%d" % i for i in range(8)]

    def __init__(self, nodes, database=0):
        super().__init__(daemon=True)
        self.nodes, self.database, self.answered, self.stopped = nodes, database, 0, False

    def run(self):
        for node in itertools.cycle(self.nodes):
            with contextlib.suppress(OSError, EOFError), node.client_connection(60) as client:
                is_selected = self.database == 0 or client("SELECT", self.database) == b"OK"
                while is_selected and not self.stopped:
                    key, value = self.KEYS[self.answered % len(self.KEYS)], self.answered // len(self.KEYS)
                    # A repetition may arrive late, and must not take a later value back.
                    self.answered += not isinstance(client("ZADD", key, "GT", value, "n"), Error)
            if self.stopped:
                return

    @classmethod
    def writes_in(cls, site, database):
        counts = [int(site.call("ZSCORE", key, "n", database=database) or -1) + 1 for key in cls.KEYS]
        expect(counts == sorted(counts, reverse=True) and counts[0] - counts[-1] <= 1, "no moment: %s" % counts)
        return sum(counts)
