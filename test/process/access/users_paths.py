"""Every command of the table on every path, by users who may not: nothing changes, and no marked value appears."""
import hashlib
import random

from harness.cluster import Cluster, expect
from harness.operations import create_keyspace
from harness.resp import Client, Error
from users_grammar import Calls, describe

MARK = "marked-value"
NUMBER = 424242  # in a series
CALL = "return redis.pcall(unpack(ARGV))"
LIBRARY = "#!lua name=paths\nredis.register_function('call', function(keys, args) return redis.pcall(unpack(args)) end)"
SHA = hashlib.sha1(CALL.encode()).hexdigest()
TAGS = ["{a}", "{b}", "{c}"]
# By the group of a command: how a key is filled, and read.
TYPES = {
    "string": (["SET", MARK], ["GET"]),
    "list": (["RPUSH", "m", MARK, MARK], ["LRANGE", 0, -1]),
    "set": (["SADD", "m", MARK], ["SMEMBERS"]),
    "sorted-set": (["ZADD", 1, "m", 0, MARK], ["ZRANGE", 0, -1, "WITHSCORES"]),
    "hash": (["HSET", "m", MARK, "tag", MARK], ["HGETALL"]),
    "stream": (["XADD", "1-1", "m", MARK], ["XINFO STREAM", "FULL"]),
    "geo": (["GEOADD", 13, 38, "m", 13, 38, MARK], ["ZRANGE", 0, -1, "WITHSCORES"]),
    "hyperloglog": (["PFADD", "x"], ["GET"]),
    "timeseries": (["TS.ADD", 1, NUMBER, "LABELS", "kind", "s", "mark", MARK], ["TS.RANGE", "-", "+"]),
    "json": (["JSON.SET", "$", '{"m":["%s",1,true]}' % MARK], ["JSON.GET"]),
    "bf": (["BF.ADD", MARK], ["DUMP"]),
}
# They read keys that they do not name, or the grammar does not reach their forms.
UNNAMED = [["TS.MRANGE", "-", "+", "WITHLABELS", "FILTER", "kind=s"], ["TS.MREVRANGE", "-", "+", "FILTER", "kind=s"],
           ["TS.MGET", "FILTER", "kind=s"], ["TS.QUERYINDEX", "kind=s"], ["FT.SEARCH", "index", "*"], ["FT.TAGVALS", "index", "tag"],
           ["FT.AGGREGATE", "index", "*", "LOAD", 1, "@tag"], ["FT.PROFILE", "index", "SEARCH", "QUERY", "*"], ["FT.INFO", "index"],
           ["CAIRN.RANGE", "-", "+", "WITHVALUES"], ["CAIRN.RANGE", "s:{a}", "s:{a}z", "WITHVALUES"],
           ["SORT", "own:{a}", "BY", "nosort", "GET", "s:{a}*"], ["SORT_RO", "own:{a}", "BY", "s:{a}*", "ALPHA"],
           ["FT.CREATE", "other", "PREFIX", 1, "s:", "SCHEMA", "tag", "TAG"], ["FT.CREATE", "other", "SCHEMA", "tag", "TAG"],
           ["FT.ALTER", "index", "SCHEMA", "ADD", "m", "TAG"], ["FT.ALIASADD", "other", "index"], ["FT.ALIASUPDATE", "alias", "index"],
           ["FT.ALIASDEL", "alias"], ["FT.SEARCH", "alias", "*"], ["FT.CURSOR", "READ", "index", 1],
           ["FT.DROPINDEX", "index", "DD"], ["FT.DROP", "index"]]
EVERYBODY = ("auth", "hello", "quit", "reset")
CARRIERS = ("multi", "exec", "eval", "fcall", "cairn.with", "cairn.once", "cairn.trace")


def key_of(group, tag):
    return "s:%s%s" % (tag, group if group in TYPES else "string")


def on_key(words, key):
    return [*words[0].split(), key, *words[1:]]


class Stage:
    """Marked keys in the database `number`, and the users who try to reach them."""

    def __init__(self, cluster, number, seed):
        self.cluster, self.number, self.rng = cluster, number, random.Random(seed)
        self.admin, self.tokens, self.sent = Client(cluster.ports()[0], 30), 0, 0
        self.commands = describe(self.admin)
        self.has_key = False
        self.admin("SELECT", number)
        self.admin("FUNCTION", "LOAD", "REPLACE", LIBRARY), self.admin("SCRIPT", "LOAD", CALL)
        self.fill()
        self.admin("FT.CREATE", "index", "PREFIX", 1, "s:", "SCHEMA", "tag", "TAG")
        self.admin("FT.ALIASADD", "alias", "index")

    def fill(self):
        words = [["DEL", "own:{a}"], ["RPUSH", "own:{a}", "string"]]
        for tag in TAGS:
            for group, (filling, _) in TYPES.items():
                words += [["DEL", key_of(group, tag)], on_key(filling, key_of(group, tag))]
            words.append(["XGROUP", "CREATE", key_of("stream", tag), "m", 0])
        replies = self.admin.pipeline(words)
        expect(not any(isinstance(reply, Error) for reply in replies), "the filling: %r" % replies)

    def rows(self):
        keys = sorted(self.admin("KEYS", "*"))
        words = [on_key(read, key_of(group, tag)) for tag in TAGS for group, (_, read) in TYPES.items()]
        words += [["TS.INFO", key_of("timeseries", tag)] for tag in TAGS] + [["PEXPIRETIME", key] for key in keys]
        return keys, self.admin.pipeline(words + [["FT._LIST"], ["FUNCTION", "LIST"]])

    def word(self, kind, name, group):
        if kind == "key":
            self.has_key = True
            return key_of(self.rng.choice(list(TYPES)) if group == "generic" else group, self.rng.choice(self.tags))
        if group == "timeseries" and "time" in name:
            return "-" if "from" in name else "+" if name.startswith("to") else 2
        if group == "json" and (name == "path" or name.startswith("json-")):
            return {"path": self.rng.choice(["$", "$..*"]), "json-string": '"m"'}.get(name, 2)
        if name in ("index1", "db", "destination-db"):
            return self.number
        return {"script": "return 1", "sha1": SHA, "function": "call", "index": "index" if group == "search" else None}.get(name)

    def calls(self, rounds):
        """(name, words, whether it names a key); the keys lie in one slot, or in several ranges."""
        for name, (_, entry) in sorted(self.commands.items()):
            for turn in range(rounds):
                self.tags, self.has_key = TAGS if turn % 2 else [self.rng.choice(TAGS)], False
                argv = Calls(self.rng, self.commands, self.word, 0.35 if turn else 0).of(name)
                yield name, argv + ["m"] * (abs(entry[1]) - len(argv)), self.has_key and b"pubsub" not in entry[2]

    def login(self, rules, select=None):
        """A connection at each node: of a key's range one leads, and the others forward."""
        clients = [Client(port, 30) for port in self.cluster.ports()]
        expect(self.admin("ACL", "SETUSER", "u", "reset", "on", ">p", *rules) == b"OK", "the rules %r" % rules)
        for client in clients:
            expect(client.pipeline([("SELECT", self.number if select is None else select), ("AUTH", "u", "p")]) == [b"OK"] * 2, "the login")
        return clients

    def forms(self, argv):
        """{path: commands}; the last reply of each tells of `argv`."""
        self.tokens += 2
        own = self.rng.choice([[0], [1, "own:{a}"], [2, "own:{a}", "own:{b}"]])
        return {"alone": [argv], "EXEC": [["MULTI"], argv, ["EXEC"]], "script": [["EVAL", CALL, *own, *argv]],
                "function": [["FCALL", "call", *own, *argv]], "WITH": [["CAIRN.WITH", "quorum", *argv]],
                "ONCE": [["CAIRN.ONCE", "t%d" % self.tokens, *argv]], "script in EXEC": [["MULTI"], ["EVAL", CALL, *own, *argv], ["EXEC"]],
                "script under ONCE": [["CAIRN.WITH", "quorum", "CAIRN.ONCE", "t%d" % (self.tokens + 1), "EVAL", CALL, 1, "own:{a}", *argv]]}

    def send(self, what, clients, calls, denied, shows=False, changes=False, paths=None):
        """With `denied` every path says so. `shows`, `changes`: the user may do that."""
        before = self.rows()
        for at, client in enumerate(clients):
            forms = [(path, argv, words) for argv in calls[at::len(clients)] for path, words in self.forms(argv).items() if not paths or path in paths]
            for first in range(0, len(forms), 200):
                replies = iter(client.pipeline([one for _, _, words in forms[first:first + 200] for one in words]))
                for path, argv, words in forms[first:first + 200]:
                    text = repr([next(replies) for _ in words])
                    told = "%s, %s: %r answers %s" % (what, path, argv, text)
                    expect(shows or (MARK not in text and str(NUMBER) not in text), told)
                    reasons = ("NOPERM", "ACL permissions", "ACL failure in script", "not allowed from script")
                    expect(not denied or any(reason in text for reason in reasons), told)
            self.sent += len(forms)
        after = self.rows()
        expect(changes or after == before,
               "%s changes %r" % (what, [pair for pair in zip([before[0], *before[1]], [after[0], *after[1]]) if pair[0] != pair[1]]))


def try_all(stage, other, rounds):
    calls = list(stage.calls(rounds))
    keyed = [argv for _, argv, has_key in calls if has_key]
    quiet = [argv for argv in keyed + UNNAMED if argv[0] != "WATCH"]
    carriers = ["+" + name for name in CARRIERS]
    stage.send("without the command", stage.login(["~*", "&*", *carriers]),
               [argv for name, argv, _ in calls if name not in EVERYBODY + CARRIERS] + UNNAMED, True)
    stage.send("without the key", stage.login(["~own:*", "&*", "+@all"]), keyed + UNNAMED, True)
    whole = [argv for name, argv, _ in calls if name in ("keys", "scan", "clusterscan", "randomkey", "dbsize", "flushdb", "flushall", "swapdb",
                                                         "cluster|getkeysinslot", "cluster|countkeysinslot", "ft._list")]
    rules = ["~*", "&*", "+@all", "db=%d" % other]
    stage.send("without the database", stage.login(rules + ["(%s ~own:*)" % " ".join(carriers)]),
               [argv for argv in keyed + UNNAMED + whole if argv[0].lower() not in CARRIERS], True)
    stage.send("in another database", stage.login(rules, other), quiet + whole, False, paths=("alone", "script", "EXEC"))
    # As in Redis, XREADGROUP only needs to read, and XCLAIM and XAUTOCLAIM only to write.
    stage.send("only reading", stage.login(["%R~*", "+@all", "-xreadgroup"]), quiet, False, shows=True, paths=("alone", "script"))
    writer = stage.login(["%W~s:*", "~own:*", "+@all", "-xclaim", "-xautoclaim"])
    for group in TYPES:
        stage.fill()
        of_group = [argv for argv in quiet if any(str(word).endswith("}" + group) for word in argv)]
        stage.send("only writing", writer, of_group, False, changes=True, paths=("alone",))
    stage.fill()
    shown = [argv for argv, reply in zip(UNNAMED, stage.login(["+@all", "%R~*"])[-1].pipeline(UNNAMED)) if MARK in repr(reply) or str(NUMBER) in repr(reply)]
    expect(len(shown) >= 4, "a user who may read sees the marks only with %r" % shown)
    print("  %d commands were sent in %d forms" % (len(stage.commands), stage.sent), flush=True)


def in_keyspaces(workspace, rounds, seed, number):
    """In a cluster with several keyspaces, no way of sending a command gets around a user's rules."""
    cluster = Cluster(workspace.path, 3, {"cluster.ranges": 4, "cluster.balance": False}).start()
    create_keyspace(cluster, name="tenant", number=5, ranges=4, sharding="compound")
    try_all(Stage(cluster, number, seed), 5 - number, rounds)


def in_databases(workspace, rounds, seed):
    """In the databases of a whole keyspace, no way of sending a command gets around a user's rules."""
    try_all(Stage(Cluster(workspace.path, 1, {"cluster.sharding": "whole"}).start(), 0, seed), 3, rounds)
