"""Random commands on keys of any slots, for Cairn and for a redis-server: in pipelines, in transactions, under WATCH beside
a rival, and in scripts and functions that declare all, some or none of their keys."""
from harness.collection_comparison import ALONE, Comparison, ask, counts_from_the_end, has_later_option, overflows_in_redis, waits_long
from harness.collection_grammar import FILLING, GENERIC, TEMPLATES, Grammar
from harness.redis_server import differs_in_scripts

# LCS has a limit, so it gets only the keys that stay short.
STRINGS = """(MSET|MSET|MSETNX) {<text> <value>}; (MSET|MSETNX) {<short> <m>}; (MGET|EXISTS|TOUCH) {<string>}; (DEL|UNLINK) <string> <string>;
    (RENAME|RENAMENX) <text> <text>; COPY <string> <text> [REPLACE]; BITOP (AND|OR|XOR) <text> <string> <string> [<string>];
    BITOP NOT <text> <string>; LCS <short> <short> [(LEN|IDX [MINMATCHLEN <n>] [WITHMATCHLEN])]; APPEND <string> <m>; INCR <string>;
    SET <text> <value> [(PXAT <ms>|KEEPTTL)]; (GET|GETDEL|STRLEN|PEXPIRETIME) <string>; SETRANGE <text> <length> <m>"""
# A time to live must travel with its key.
TRAVELS = """; COPY <k> <spare> REPLACE; RENAME <k> <spare>; RENAME <spare> <k>; PEXPIREAT (<k>|<spare>) <ms>; PEXPIRETIME (<k>|<spare>);
    (EXISTS|TOUCH|MGET) <any> <any> <any>; (DEL|UNLINK) <spare> <weight>"""
# The arguments are commands, each behind the count of its words.
RUN_ALL = """local replies, at = {}, 1
while ARGV[at] do
  local count = tonumber(ARGV[at])
  replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, at + count))
  at = at + count + 1
end
return replies"""
LIBRARY = "#!lua name=any_keys\nredis.register_function('run_all', function(KEYS, ARGV) %s end)" % RUN_ALL
FAMILIES = ("string", "list", "set", "zset", "stream", "sort", "hyperloglog", "geo", "hash")


class SpreadGrammar(Grammar):
    """Prefers the commands that have several keys."""
    TEMPLATES = {**TEMPLATES, "string": STRINGS, "hash": "HSET <k> {<m> <n>}; HDEL <k> <m>; HGETALL <spare>; HLEN <k>" + TRAVELS}
    FILLING = {**FILLING, "string": "SET <string> <m>", "hash": FILLING["fields"]}
    GENERIC = GENERIC + TRAVELS

    def __init__(self, rng, family, size, prefix):
        super().__init__(rng, family, size, prefix)
        self.shorts = [prefix + name for name in ("c", "m", "x")]

    def keys_in(self, commands):
        return sorted({word for argv in commands for word in argv[1:] if word in self.keys + self.shorts})

    def next(self):
        for _ in range(self.rng.choice([1, 8])):
            argv = super().next()
            if len(self.keys_in([argv])) > 1:
                break
        return argv

    def batch(self, most):
        commands = [self.next() for _ in range(self.rng.randint(1, most))]
        return [argv for argv in commands if argv[0] not in ALONE and not overflows_in_redis(argv) and not has_later_option(argv)
                and not counts_from_the_end(argv)]

    def value(self, kind):
        rng = self.rng
        match kind:
            case "text": return rng.choice(self.keys)
            case "short": return rng.choice(self.shorts)
            case "string": return rng.choice(self.keys + self.shorts)
            case "value" if self.size > 100 and rng.random() < 0.02: return rng.randbytes(rng.randrange(200 * self.size)).decode("latin1")
            case "value": return self.value(rng.choice("mi"))
        return super().value(kind)


class SpreadComparison(Comparison):
    """`rival`: a second pair of connections."""

    def __init__(self, our_port, their_port, proto, database, rival=None):
        super().__init__(our_port, their_port, proto)
        self.rival = rival
        self.check(self.ours("SELECT", database) == self.theirs("SELECT", 0), ["SELECT", database], "an error", "OK")

    def watched(self, grammar, commands):
        rng = grammar.rng
        for _ in range(rng.choice([1, 1, 2])):
            self.run([["WATCH", *rng.sample(grammar.keys, rng.randint(1, 3))]])
        if rng.random() < 0.5:
            key = rng.choice(grammar.keys)
            rng.choice([self, self.rival, self.rival]).run([rng.choice([["PEXPIREAT", key, str(rng.randrange(10**13, 10**14))], ["EXISTS", key]])])
        self.run(commands, atomic=True)

    def scripted(self, grammar, commands):
        commands = self.with_consumers(commands)
        rng, keys = grammar.rng, grammar.keys_in(commands)
        declared = keys if rng.random() < 0.5 else rng.sample(keys, rng.randint(0, min(1, len(keys))))
        call = [*rng.choice([["EVAL", RUN_ALL], ["FCALL", "run_all"]]), str(len(declared)), *declared,
                *(word for argv in commands for word in (str(len(argv)), *argv))]
        sent = [["MULTI"], call, ["EXEC"]] if rng.random() < 0.15 else [call]
        ours, theirs = (ask(client, sent)[-1] for client in (self.ours, self.theirs))
        if len(sent) > 1 and isinstance(ours, list):
            ours, theirs = ours[0], theirs[0]
        self.check(isinstance(ours, list) and len(ours) == len(commands), [call[0], *call[2:]], ours, theirs)
        self.check_each(commands, ours, theirs)

    def episode(self, grammar, batches):
        for _ in range(batches):
            form, commands = grammar.rng.choice(["pipeline", "pipeline", "EXEC", "WATCH", "script", "script"]), grammar.batch(8)
            if form == "WATCH":
                self.watched(grammar, commands)
            elif form == "script":
                # A script may not block. Where such a command is wrong in another way too, the servers name different errors.
                self.scripted(grammar, [argv for argv in commands if "BLOCK" not in argv and not differs_in_scripts(argv[0])])
            else:
                self.run(commands, atomic=form == "EXEC" or any(map(waits_long, commands)))
        self.contents(grammar.keys + grammar.shorts)

    def close(self):
        self.ours.close()
        self.theirs.close()
