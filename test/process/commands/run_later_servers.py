#!/usr/bin/env python3
"""The commands and options of Redis 8 and Valkey 9 answer random calls as those servers do. REDIS_8 names a redis-server of
version 8.8, and VALKEY_9 a valkey-server. `scripts/endure later_servers` runs this."""
import os
import random
import sys

from harness.cluster import Cluster, expect
from harness.collection_comparison import SMALL_CACHES, Comparison, ask, whole_scan
from harness.collection_grammar import Grammar, templates
from harness.redis_server import redis_port
from harness.runner import Runner
from harness.typed_resp import Client, Error

EXPIRY = "[(EXAT <second>|PXAT <ms>|KEEPTTL)]"
RULE = "[(KEEPREF|DELREF|ACKED)]"
IDS = "IDS (1 <id>|2 <id> <id>|4 <id> <id> <id> <id>)"
MSETEX = f"MSETEX (1 <k> <text>|2 <k> <text> <k> <text>) [(NX|XX)] {EXPIRY}"
STRINGS = "GET <k>; PEXPIRETIME <k>; SET <k> <text>; DEL <k>; RPUSH <spare> x;"
RANKS = "ZADD <k> {<score> <m>}; (ZRANK|ZREVRANK) <k> <m> [WITHSCORE]; HSET <lex> {<m> <n>};"
GROUPS = 4 * "XADD <k> <new> f <m>;" + """XGROUP CREATE <k> <g> (0|$) MKSTREAM; XACK <k> <g> {<id>}; XRANGE <k> - +;
    XREADGROUP GROUP <g> <g> [COUNT <n>] STREAMS <k> (>|>|0|+); XPENDING <k> <g> [- + 99 [<g>]];"""
# The server, the family of its filling, and the commands.
SUITES = {
    "strings": ("REDIS_8", None, f"""{STRINGS} DIGEST <k>; {MSETEX}; DELEX <k> [((IFEQ|IFNE) <text>|(IFDEQ|IFDNE) <digest>)];
        SET <k> <text> ((IFEQ|IFNE) <text>|(IFDEQ|IFDNE) <digest>) [GET] {EXPIRY};
        BITOP (DIFF|DIFF1|ANDOR|ONE|XOR) <k> <k> [<k>] [<k>] [<any>]"""),
    "ranks": ("REDIS_8", "zset", RANKS + "HSCAN <lex> 0 [MATCH m1*] NOVALUES COUNT 200"),
    "deletions": ("REDIS_8", "stream", f"""{GROUPS} XDELEX <k> {RULE} {IDS}; XACKDEL <k> <g> {RULE} {IDS}; XDELEX <k> {IDS} {RULE};
        XTRIM <k> (MAXLEN <length>|MINID <old>) {RULE}; XADD <k> {RULE} (MAXLEN <length>|MINID <old>) <new> f v;
        XREAD [COUNT <n>] STREAMS <k> <k> + (+|<id>)"""),
    "progress": ("REDIS_8", "stream", f"""{GROUPS} XTRIM <k> MAXLEN <length>; XINFO GROUPS <k>; XINFO GROUPS <k>"""),
    "claims": ("REDIS_8", "stream", f"""{GROUPS} XCLAIM <k> <g> <g> 0 <id> TIME <past> JUSTID; XDEL <k> <id>; XINFO CONSUMERS <k> <g>;
        XCLAIM <k> <g> <g> 0 <id> TIME <past> FORCE;
        XREADGROUP GROUP <g> <g> [COUNT <n>] CLAIM (3600000|3600000|3600000|-1|x) [NOACK] STREAMS <k> (>|>|>|0)"""),
    "scripted_pops": ("REDIS_8", None, """RPUSH <k> <m> <m>; ZADD <k> 1 <m>; DEL <k>; EVAL <call> 0 (BLPOP|BRPOP|BZPOPMIN|BZPOPMAX) <k> <k> (0|x);
        EVAL <call> 0 (BLMOVE <k> <k> LEFT RIGHT|BRPOPLPUSH <k> <k>) 0"""),
    "valkey_hashes": ("VALKEY_9", None, "DEL <k>; HGETALL <k>; HSETEX <k> [(NX|XX)] [(FNX|FXX)] [KEEPTTL] FIELDS 1 <m> <text>"),
    "valkey_strings": ("VALKEY_9", None, f"{STRINGS} DELIFEQ <k> <text>; SET <k> <text> IFEQ <text> [GET] {EXPIRY}"),
    "valkey_ranks": ("VALKEY_9", "zset", RANKS + "ZSCAN <k> 0 [MATCH m1*] NOSCORES COUNT 200"),
}
TEXTS = ["", "1", "abc", "abd", "\xff\0\x0f", "x" * 300]
DIGESTS = ["65cd25028f98f158", "78AF5F94892F3950", "0" * 16]  # of "1", of "abc", and of none


class LaterGrammar(Grammar):
    def __init__(self, rng, family, size, text):
        super().__init__(rng, family or "set", size)
        self.own = templates(text)

    def next(self):
        argv = self.expand(self.rng.choice(self.own))
        # The errors of XREAD keep the words of Redis 7.4, and those of HSETEX the words of Redis 8.
        if self.rng.random() < 0.05 and not argv[0].endswith("SCAN") and not argv[0].startswith(("XREAD", "HSETEX", "EVAL")):
            argv = argv[:self.rng.randrange(1, len(argv) + 1)]
        return argv

    def value(self, kind):
        match kind:
            case "text": return self.rng.choice(TEXTS)
            case "past": return self.rng.randrange(1, 10 ** 12)
            case "call": return "return redis.pcall(unpack(ARGV))"
            case "digest": return self.rng.choice(DIGESTS)
            case "score": return self.rng.randrange(-self.size, self.size) / 4  # Later servers print fewer digits of others.
            case "second": return 60000000000 + self.rng.randrange(3)
        return super().value(kind)


class LaterComparison(Comparison):
    unequal_fields = {b"inactive"}  # Each server has its own clock.
    follows_7_0 = False

    def run_scan(self, argv):
        if isinstance(ask(self.theirs, [argv])[0], Error):
            return self.run([argv])
        ours, theirs = (whole_scan(client, argv, step=1) for client in (self.ours, self.theirs))
        return self.check(ours == theirs, argv, ours - theirs, theirs - ours)


def beside(workspace, variable, scene):
    """Runs a scene on a cluster and on the later Redis or Valkey that the variable names."""
    cluster = Cluster(workspace.path, 3, {"cluster.sharding": "whole", **SMALL_CACHES}).start()
    with redis_port(os.environ[variable]) as port:
        scene(cluster.ports(), port)


def random_calls(ports, their_port, family, text, seeds):
    commands = 0
    for seed in seeds:
        grammar = LaterGrammar(random.Random(seed), family, (4, 40, 300)[seed % 3], text)
        comparison = LaterComparison(ports[seed % len(ports)], their_port, 2 + seed % 2)
        comparison.run([["FLUSHALL"]] + (grammar.filling() if family else []))
        for _ in range(150):
            batch = [grammar.next() for _ in range(grammar.rng.randrange(1, 20))]
            comparison.run([argv for argv in batch if not argv[0].endswith("SCAN")], atomic=grammar.rng.random() < 0.2)
            for argv in batch:
                if argv[0].endswith("SCAN"):
                    comparison.run_scan(argv)
        commands += comparison.commands
    print("  %d random commands equal" % commands, flush=True)


def restored_stream(ports, their_port):
    """The stream has a producer's record, a delivery that was given back, and a consumer that never got one."""
    ours, theirs = Client("127.0.0.1", ports[0]), Client("127.0.0.1", their_port)
    lines = ["XADD s %d f v" % i for i in range(1, 300)] + [
        "XADD s IDMP producer first * f v", "XGROUP CREATE s g 0", "XGROUP CREATECONSUMER s g new",
        "XREADGROUP GROUP g c COUNT 5 STREAMS s >", "XNACK s g FAIL IDS 1 2", "XDEL s 4"]
    expect(not any(isinstance(reply, Error) for reply in ask(theirs, [line.split() for line in lines])), "the stream is made")
    expect(bytes(ours("RESTORE", "s", 0, theirs("DUMP", "s"))) == b"OK", "RESTORE")
    inactive = {consumer[1]: consumer[7] for consumer in ours("XINFO", "CONSUMERS", "s", "g")}
    expect(inactive[b"new"] == -1 and inactive[b"c"] >= 0, "inactive: %r" % inactive)
    comparison = LaterComparison(ports[0], their_port, 2)
    comparison.unequal_fields = {b"consumers"}  # In Cairn a consumer without a name holds what XNACK has given back.
    comparison.run([line.split() for line in (
        "XRANGE s - +", "XINFO GROUPS s", "XAUTOCLAIM s g other 3600000 0", "XPENDING s g - + 10")])


def scan_order(ports, their_port):
    """Integer sets and sorted sets up to the limits of their compact encodings, and hashes that are one row in Cairn."""
    rng, comparison = random.Random(1), LaterComparison(ports[0], their_port, 2)
    for size in 1, 7, 128, 512:
        for digits in 3, 18:
            numbers = [str(rng.randrange(-10 ** digits, 10 ** digits)) for _ in range(size)]
            comparison.run([["FLUSHALL"], ["SADD", "s", *numbers], *(["HSET", "h", n, "v"] for n in numbers[:128]),
                            *(["ZADD", "z", str(rng.randrange(-9, 9)), n * 3] for n in numbers[:128])])
            comparison.run([[key.upper() + "SCAN", key, "0", *options] for key in "shz" for options in (["COUNT", "2"], ["MATCH", "*1"])])


def main():
    runner = Runner(__doc__)
    if not {"REDIS_8", "VALKEY_9"} <= set(os.environ):
        sys.exit("REDIS_8 and VALKEY_9 must name a redis-server 8.8 and a valkey-server 9")
    rounds = runner.rounds(1, 10)
    first = random.randrange(10 ** 6) if runner.arguments.full else 0
    print("  seeds from %d on" % first, flush=True)
    for name, (variable, family, text) in SUITES.items():
        runner.check("later_" + name, lambda w: beside(
            w, variable, lambda ports, port: random_calls(ports, port, family, text, range(first, first + 6 * rounds))))
    runner.check("later_restored_stream", lambda w: beside(w, "REDIS_8", restored_stream))
    runner.check("later_scan_order", lambda w: beside(w, "REDIS_8", scan_order))
    runner.finish()


if __name__ == "__main__":
    main()
