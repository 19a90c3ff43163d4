#!/usr/bin/env python3
"""Time series answer random commands as series_model.py does: in RESP2 and RESP3, through every node, in pipelines and
transactions, and from disk after kill -9. A round has 5,000 commands. redis-py and node-redis work as their users call them."""
import math
import os
import random
import subprocess

from harness.client_programs import CLIENTS, node_modules
from harness.cluster import Cluster, expect, http_request
from harness.resp import Client, Error, Map, Status
from harness.runner import Runner
from series_model import AGGREGATORS, END, Buckets, Model, Query, Refused

POLICIES = ["BLOCK", "FIRST", "LAST", "LAST", "MIN", "MAX", "SUM"]
FILTERS = ["room=a", "room=(a,b)", "room=(a,b,c)"], ["floor=1", "floor!=1", "floor=", "floor!=", "room!=(a,c)"]
REDUCERS = [name for name in AGGREGATORS if name not in ("first", "last", "twa")]
# Minutes: so many samples that blocks are sealed fill a few periods.
STEP = 60_000


def agrees(got, wanted, proto):
    if isinstance(wanted, Refused):
        return isinstance(got, Error) and str(wanted) in got
    if isinstance(wanted, float):
        if not isinstance(got, Status if proto == 2 else float):
            return False
        return math.isnan(float(got)) if math.isnan(wanted) else math.isclose(float(got), wanted, rel_tol=1e-9, abs_tol=1e-6)
    if isinstance(wanted, dict):
        return isinstance(got, Map) and agrees(list(got.items()), list(wanted.items()), proto)
    if isinstance(wanted, (list, tuple)):
        return isinstance(got, (list, tuple)) and len(got) == len(wanted) and all(agrees(*pair, proto) for pair in zip(got, wanted))
    return wanted is Ellipsis or got == (wanted.encode() if isinstance(wanted, str) else wanted)


def outcome(function, *arguments):
    try:
        return function(*arguments)
    except Refused as refusal:
        return refusal


class Draw:
    """Each command is a method that returns its words, and the reply of the model."""

    def __init__(self, seed, tags):
        self.random, self.model, self.proto, self.tags = random.Random(seed), Model(), 2, tags
        self.tag = tags[0]
        self.usual = [self.add] * 10 + [self.madd] * 3 + [self.range] * 8 + [self.get] * 2 + [self.increase] * 2 + [self.delete, self.info]
        self.rare = [self.create, self.alter, self.create_rule, self.create_rule, self.create_rule, self.delete_rule, self.generic, self.fill]

    def chance(self, share):
        return self.random.random() < share

    def key(self):
        return "{%s}%d" % (self.tag, self.random.randrange(4))

    def time(self, key, ahead=0.7):
        newest = (self.model.keys[key].newest() or 0) if key in self.model.keys else 0
        if self.chance(ahead):
            return newest + self.random.choice([0, 1, STEP, STEP, STEP, 7 * STEP + 13])
        return max(0, newest - self.random.randrange(self.random.choice([5, 50, 1500])) * STEP)

    def value(self):
        return math.nan if self.chance(0.03) else self.random.choice([self.random.randrange(-9, 10) / 4, self.random.randrange(10**4) / 100])

    def buckets(self):
        return Buckets(self.random.choice(AGGREGATORS + ["twa"] * 3), self.random.choice([1, 3, 10, 97]) * STEP, self.random.choice([0, 0, 17, 5 * STEP]))

    def options(self, share):
        words, options = [], {}
        if self.chance(share / 2):
            options["retention"] = self.random.choice([0, 20, 400]) * STEP
            words += ["RETENTION", options["retention"]]
        if self.chance(share):
            options["policy"] = self.random.choice(POLICIES)
            words += ["DUPLICATE_POLICY", options["policy"]]
        if self.chance(share / 3):
            options["ignore"] = self.random.choice([(0, 0), (STEP, 3.125)])
            words += ["IGNORE", *options["ignore"]]
        if self.chance(share):
            options["labels"] = {"room": self.random.choice("abc")} | ({"floor": self.random.choice("12")} if self.chance(0.7) else {})
            words += ["LABELS", *[word for pair in options["labels"].items() for word in pair]]
        return words, options

    def query(self, key, reverse):
        query = Query(reverse=reverse, latest=self.chance(0.3))
        query.low = 0 if self.chance(0.15) else self.time(key, 0.02)
        query.high = END if self.chance(0.4) else query.low + self.random.choice([-1, 0, 1, 20 * STEP, 300 * STEP]) * bool(query.low)
        words = [query.low or "-", "+" if query.high == END else query.high] + ["LATEST"] * query.latest
        if self.chance(0.1):
            query.times = [self.time(key, 0.1) for _ in range(9)]
            words += ["FILTER_BY_TS", *query.times]
        if self.chance(0.15):
            query.values = (-1.0137, self.random.randrange(100) + 0.0137)
            words += ["FILTER_BY_VALUE", *query.values]
        if self.chance(0.3):
            query.count = self.random.choice([1, 2, 30])
            words += ["COUNT", query.count]
        if self.chance(0.6):
            query.buckets, query.empty, query.stamp = self.buckets(), self.chance(0.3), self.random.choice([0, 0, 1, 2])
            words += ["ALIGN", query.buckets.align, "AGGREGATION", query.buckets.aggregator, query.buckets.ms]
            words += ["BUCKETTIMESTAMP", "-~+"[query.stamp]] * bool(query.stamp) + ["EMPTY"] * query.empty
        return words, query

    def pairs(self, labels):
        return dict(labels) if self.proto == 3 else list(labels.items())

    def create(self):
        key, (words, options) = self.key(), self.options(0.8)
        return ["TS.CREATE", key, *["ENCODING", "GORILLA"] * self.chance(0.3), *words], outcome(self.model.create, key, options)

    def alter(self):
        key, (words, options) = self.key(), self.options(0.5)
        return ["TS.ALTER", key, *words], outcome(self.model.alter, key, options)

    def add(self):
        key, (words, options) = self.key(), self.options(0.6)
        time, value, policy = self.time(key), self.value(), self.random.choice(POLICIES) if self.chance(0.2) else None
        return (["TS.ADD", key, time, value, *["ON_DUPLICATE", policy] * bool(policy), *words],
                outcome(self.model.add, key, time, value, policy, options))

    def madd(self, draw_key=None, count=3, ahead=0.7):
        words, replies = ["TS.MADD"], []
        for _ in range(count):
            key = (draw_key or self.key)()
            sample = self.time(key, ahead), self.value()
            words += [key, *sample]
            replies.append(outcome(self.model.keys[key].add, *sample) if key in self.model.keys else Refused("TSDB: the key"))
        return words, replies

    def madd_anywhere(self):
        return self.madd(lambda: "{%s}%d" % (self.random.choice(self.tags), self.random.randrange(4)), 6)

    def fill(self):
        key = self.key()
        ruled = key in self.model.keys and self.model.keys[key].rules  # The model is slow at rules.
        return self.madd(lambda: key, 20 if ruled else 300, 0.97)

    def increase(self):
        key, amount, sign, (words, options) = self.key(), self.random.randrange(20) / 4, self.random.choice([1, -1]), self.options(0.6)
        time = self.time(key, 0.9)
        return (["TS.INCRBY" if sign > 0 else "TS.DECRBY", key, amount, "TIMESTAMP", time, *words],
                outcome(self.model.increase, key, time, sign * amount, options))

    def delete(self):
        key = self.key()
        low = self.time(key, 0.05)
        high = low + self.random.choice([0, STEP, 5 * STEP, 5 * STEP, 400 * STEP])
        return ["TS.DEL", key, low, high], outcome(lambda: self.model.at(key).delete(low, high))

    def create_rule(self):
        source, key, buckets = self.key(), self.key(), self.buckets()
        return (["TS.CREATERULE", source, key, "AGGREGATION", buckets.aggregator, buckets.ms, buckets.align],
                outcome(self.model.create_rule, source, key, buckets))

    def delete_rule(self):
        source, key = self.key(), self.key()
        return ["TS.DELETERULE", source, key], outcome(self.model.delete_rule, source, key)

    def generic(self):
        key, other = self.key(), self.key()
        if key == other or self.chance(0.3):
            return ["DEL", key], self.model.drop(key)
        if self.chance(0.5):
            return ["COPY", key, other, "REPLACE"], self.model.copy(key, other)
        return ["RENAME", key, other], outcome(self.model.rename, key, other)

    def get(self):
        key, latest = self.key(), self.chance(0.5)
        return ["TS.GET", key, *["LATEST"] * latest], outcome(lambda: (self.model.at(key).visible(latest) or [[]])[-1])

    def range(self):
        key, reverse = self.key(), self.chance(0.4)
        words, query = self.query(key, reverse)
        if query.buckets and self.chance(0.15):
            names = [query.buckets.aggregator, *self.random.choices(AGGREGATORS, k=self.random.choice([1, 3]))]
            words[words.index("AGGREGATION") + 1] = ",".join(names)
            return ["TS.REVRANGE" if reverse else "TS.RANGE", key, *words], outcome(lambda: self.model.at(key).select_each(query, names))
        return ["TS.REVRANGE" if reverse else "TS.RANGE", key, *words], outcome(lambda: self.model.at(key).select(query))

    def info(self):
        def facts(series):
            times = [time for time, _ in series.visible(False)]
            rules = {self.model.name_of(r.destination): [r.buckets.ms, r.buckets.aggregator.upper(), r.buckets.align] for r in series.rules}
            fields = {"totalSamples": len(times), "memoryUsage": ..., "firstTimestamp": min(times, default=0),
                      "lastTimestamp": max(times, default=0), "retentionTime": series.retention, "chunkCount": ..., "chunkSize": 4096,
                      "chunkType": ..., "duplicatePolicy": series.policy.lower(), "labels": self.pairs(series.labels),
                      "sourceKey": self.model.name_of(series.source),
                      "rules": rules if self.proto == 3 else [[name, *rest] for name, rest in rules.items()],
                      "ignoreMaxTimeDiff": series.ignore[0], "ignoreMaxValDiff": ...}
            return fields if self.proto == 3 else [word for pair in fields.items() for word in pair]
        key = self.key()
        return ["TS.INFO", key], outcome(lambda: facts(self.model.at(key)))

    def search(self):
        filters = [self.random.choice(FILTERS[0]), *self.random.sample(FILTERS[1], self.random.randrange(2))]
        found, kind, reverse = self.model.find(filters), self.random.randrange(4), self.chance(0.4)
        name, (words, query) = "TS.MREVRANGE" if reverse else "TS.MRANGE", self.query(self.key(), reverse)
        if kind == 0:
            return ["TS.QUERYINDEX", *filters], list(found)
        if kind == 1:
            words = ["TS.MGET", *["LATEST"] * query.latest, "SELECTED_LABELS", "floor", "FILTER", *filters]
            rows = {key: [self.pairs({"floor": s.labels.get("floor")}), (s.visible(query.latest) or [[]])[-1]] for key, s in found.items()}
        elif kind == 2:
            words = [name, *words, "WITHLABELS", "FILTER", *filters]
            how = [{"aggregators": [query.buckets.aggregator] if query.buckets else []}] * (self.proto == 3)
            rows = {key: [self.pairs(series.labels), *how, series.select(query)] for key, series in found.items()}
        else:
            reducer = self.random.choice(REDUCERS)
            words = [name, *words, "FILTER", *filters, "GROUPBY", "floor", "REDUCE", reducer]
            rows = {"floor=" + value: [self.pairs({}), *[{"reducers": [reducer]}, {"sources": keys}] * (self.proto == 3), samples]
                    for value, (keys, samples) in self.model.groups(filters, query, "floor", reducer).items()}
        return words, rows if self.proto == 3 else [[key, *rest] for key, rest in rows.items()]

    def batch(self):
        """A pipeline, or a transaction."""
        atomic, commands = self.chance(0.2), []
        for _ in range(self.random.randrange(1, 40)):
            self.tag = self.tag if atomic else self.random.choice(self.tags)
            wide = not atomic and self.chance(0.03)
            commands.append(self.random.choice([self.search, self.madd_anywhere] if wide else self.rare if self.chance(0.06) else self.usual)())
        if not atomic:
            return commands, len(commands)
        return [(["MULTI"], "OK"), *[(words, "QUEUED") for words, _ in commands], (["EXEC"], [reply for _, reply in commands])], len(commands)


def compare(cluster, draw, count):
    """Returns the number of commands."""
    done = 0
    with Client(draw.random.choice(cluster.ports()), 30) as client:
        client("HELLO", draw.proto)
        while done < count:
            commands, drawn = draw.batch()
            done += drawn
            for (words, wanted), got in zip(commands, client.pipeline([words for words, _ in commands])):
                if words == ["EXEC"] and isinstance(got, list):
                    words, wanted, got = next(((c[0], w, g) for c, w, g in zip(commands[1:], wanted, got) if not agrees(g, w, draw.proto)),
                                              (words, wanted, got))
                if not agrees(got, wanted, draw.proto):
                    expect(False, "%.300s answers %.600r, and the model %.600r" % (" ".join(map(str, words)), got, wanted))
    return done


def model(workspace, rounds):
    """Random time series commands get the replies of a model, also after a flush and a restart."""
    cluster, commands = Cluster(workspace.sub("cluster")).start(), 0
    for seed in range(rounds):
        with Client(cluster.ports()[0]) as client:
            client("FLUSHALL")
        draw = Draw(seed, ["a", "b", "c"])
        for part in range(4):
            draw.proto = 2 + (seed + part) % 2
            commands += compare(cluster, draw, 1250)
            if part == 2 and seed % 4 == 0:
                for node in cluster.nodes:
                    http_request(node.admin, "POST", "/v1/storage/flush")
                cluster.kill()
                cluster.start()
    print("  %d random commands equal" % commands, flush=True)


def misspelt_options(workspace):
    """Each option of each command is misspelt in each place among the others. Where a list may go on, a word is data."""
    settings = ["RETENTION 99", "DUPLICATE_POLICY SUM", "CHUNK_SIZE 64", "IGNORE 1 2"]
    making = settings + ["ENCODING GORILLA", "COMPRESSED", "UNCOMPRESSED"]
    query = ["LATEST", "FILTER_BY_TS 1 2", "FILTER_BY_VALUE 0 9", "COUNT 5", "ALIGN 0", "AGGREGATION sum 10", "BUCKETTIMESTAMP +", "EMPTY"]
    many = query + ["WITHLABELS", "EXCLUDEEMPTY", "FILTER a=b"]
    tables = {"TS.CREATE {k}new": making, "TS.ALTER {k}s": settings, "TS.ADD {k}new 1 1": making + ["ON_DUPLICATE LAST"],
              "TS.INCRBY {k}new 1": making + ["TIMESTAMP 1"], "TS.DECRBY {k}new 1": making + ["TIMESTAMP 1"], "TS.GET {k}s": ["LATEST"],
              "TS.INFO {k}s": ["DEBUG", "BLOCKS"],
              "TS.CREATERULE {k}s {k}d": ["AGGREGATION sum 10 0", "SINCE 0"], "TS.RANGE {k}s - +": query,
              "TS.REVRANGE {k}s - +": query, "TS.MRANGE - +": many, "TS.MREVRANGE - +": many, "TS.MGET": ["LATEST", "WITHLABELS", "FILTER a=b"]}
    with Cluster(workspace.path, 1).start().nodes[0].client_connection() as client:
        def send(*parts):
            client.pipeline([("DEL", "{k}new", "{k}d"), ("TS.CREATE", "{k}d")])
            return client(*" ".join(parts).split())

        def expect_named(word, *parts):
            reply = send(*parts)
            expect(isinstance(reply, str) and "'%s'" % word in reply and client("EXISTS", "{k}new") == 0, "%s answers %s" % (parts, reply))
        client("TS.ADD", "{k}s", 1, 1, "LABELS", "a", "b")
        for head, options in tables.items():
            lists = ["LABELS a b"] if "RETENTION 99" in options else ["SELECTED_LABELS a"] if "FILTER a=b" in options else []
            for option in options + lists:
                others = [one for one in options if one != option and (one, option) != ("WITHLABELS", "SELECTED_LABELS a")]
                word, *values = option.split()
                for at in range(len(others) + 1):
                    expect(not isinstance(reply := send(head, *others[:at], option, *others[at:]), str), "%s with %s: %s" % (head, option, reply))
                    expect_named(word[1:], head, *others[:at], word[1:], *values, *others[at:])
        expect_named("GROPBY", "TS.MRANGE - + FILTER a=b GROPBY a REDUCE sum")
        expect_named("REDUZE", "TS.MRANGE - + FILTER a=b GROUPBY a REDUZE sum")
        expect_named("UNCOMPRESED", "TS.CREATE {k}new LABELS a b UNCOMPRESED")
        send("TS.CREATE {k}new LABELS retention 5 a RETENTION TIMESTAMP x UNCOMPRESSED DUPLICATE_POLICY SUM")
        for _ in range(2):
            info = client("TS.INFO", "{k}new")
            info = dict(zip(info[::2], info[1::2]))
            expect([info[name] for name in (b"labels", b"retentionTime", b"chunkType", b"duplicatePolicy")] ==
                   [[[b"retention", b"5"], [b"a", b"RETENTION"], [b"TIMESTAMP", b"x"]], 0, b"uncompressed", b"sum"], "behind LABELS: %s" % info)
            client("RESTORE", "{k}new", 0, client("DUMP", "{k}new"), "REPLACE")


def stored_blocks(workspace):
    """TS.INFO shows the newest sealed blocks of a series, and none that holds expired samples."""
    with Cluster(workspace.path, 1).start().nodes[0].client_connection() as client:
        def info():
            reply = client("TS.INFO", "s", "BLOCKS", "DEBUG")
            facts = dict(zip(reply[::2], reply[1::2]))
            return facts[b"sealedBlocks"], [dict(zip(chunk[::2], chunk[1::2]))[b"size"] for chunk in facts[b"Chunks"][-2::-1]]
        client("TS.CREATE", "s", "ENCODING", "GORILLA")
        expect(info() == ([], []), "a series without blocks")
        client("TS.MADD", *(word for i in range(20 * 240 + 1) for word in ("s", 30000 * i, i * i)))
        blocks, sizes = info()
        expect(len(sizes) == 20 and list(map(len, blocks)) == sizes[:16] and {block[:3] for block in blocks} == {b"\x01\xf0\x01"}, "the newest blocks")
        client("TS.ALTER", "s", "RETENTION", 30000 * 300)
        expect(info()[0] == blocks[:1], "a block with hidden samples shows")


def libraries(workspace):
    """The time series clients of redis-py and node-redis work in plain and cluster mode."""
    port = str(Cluster(workspace.sub("cluster")).start().ports()[1])
    environment = dict(os.environ, CAIRN_NODE_MODULES=node_modules())
    for mode in ("plain", "cluster"):
        commands = [["node", os.path.join(CLIENTS, "node_series.js"), mode, port, resp] for resp in "23"]
        for command in [["/usr/bin/python3", os.path.join(CLIENTS, "redis_py_series.py"), mode, port], *commands]:
            done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60)
            expect(done.stdout == "done\n", "%s: %s" % (" ".join(command[1:]), done.stderr[-900:]))


def main():
    runner = Runner(__doc__)
    runner.check("series_model", lambda workspace: model(workspace, runner.rounds(2, 40)))
    runner.check("series_misspelt_options", misspelt_options)
    runner.check("series_stored_blocks", stored_blocks)
    runner.check("series_libraries", libraries)
    runner.finish()


if __name__ == "__main__":
    main()
