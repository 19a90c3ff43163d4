"""Random commands on all types of collections. In a template, <name> is a value, [a b] may be missing,
(a|b) is a choice, and {a b} repeats."""
import re

TRIM = "(MAXLEN [=] <length>|MINID [=] <old>)"
WEIGHED = "2 <k> <any> [WEIGHTS <score> <score>] [AGGREGATE (SUM|MIN|MAX)]"
RANGE = "(<i> <i>|<bound> <bound> BYSCORE [LIMIT <i> <i>]) [REV]"
NEAR = "[(ASC|DESC)] [COUNT <n> [ANY]]"
SHAPE = "(FROMMEMBER <m>|FROMLONLAT <lon> <lat>) (BYRADIUS <far>|BYBOX <far> <far>) (m|km|KM|mi|ft) " + NEAR
WITH = "[WITHDIST] [WITHCOORD] [WITHHASH]"
FIELDS = "FIELDS (1 <m>|2 <m> <m>|3 <m> <m> <m>)"
ORDER = "[LIMIT <n> <i>] [GET #] [GET <pattern>] [(ASC|DESC)]"
TEMPLATES = {
    "list": """(LPUSH|RPUSH|LPUSHX|RPUSHX) <k> {<m>}; (LPUSH|RPUSH) <k> {<m>}; (LPOP|RPOP) <k> [<n>]; LLEN <k>; LINDEX <k> <i>;
        LSET <k> <i> <m>; LRANGE <k> <i> <i>; LTRIM <k> <n> <last>; LINSERT <k> (BEFORE|AFTER) <m> <m>; LREM <k> (0|1|-1|2|<i>) <m>;
        LPOS <k> <m> [RANK (1|-1|2|-2)] [COUNT <n>] [MAXLEN <i>]; LMOVE <k> <k> (LEFT|RIGHT) (LEFT|RIGHT); RPOPLPUSH <k> <k>;
        LMPOP 2 <k> <k> (LEFT|RIGHT) [COUNT <n>]; (BLPOP|BRPOP) <k> [<k>] 0.001; BLMPOP 0.001 2 <k> <k> (LEFT|RIGHT) [COUNT <n>];
        (BLMOVE <k> <k> (LEFT|RIGHT) (LEFT|RIGHT)|BRPOPLPUSH <k> <k>) 0.001""",
    "set": """SADD <k> {<m>}; SADD <spare> {<i>}; (SADD|SREM|SMISMEMBER) <k> {<m>}; (SCARD|SMEMBERS|OBJECT ENCODING) <k>;
        SISMEMBER <k> <m>; SMOVE <k> <k> <m>;
        (SUNION|SINTER|SDIFF) <k> [<k>] [<k>]; (SUNIONSTORE|SINTERSTORE|SDIFFSTORE) <spare> <k> [<k>]; SPOP <k> [<n>];
        SINTERCARD 2 <k> <k> [LIMIT <n>]; SRANDMEMBER <k> [<i>]; SSCAN <k> 0 [MATCH m1*] COUNT 200""",
    "zset": f"""ZADD <k> {{<score> <m>}}; ZADD <k> [(NX|XX)] [(GT|LT)] [CH] {{<score> <m>}}; ZINCRBY <k> <score> <m>; ZCARD <k>;
        ZADD <k> [(NX|XX|GT|LT)] INCR <score> <m>; (ZREM|ZMSCORE) <k> {{<m>}}; (ZSCORE|ZRANK|ZREVRANK) <k> <m>;
        (ZPOPMIN|ZPOPMAX) <k> [<n>]; ZMPOP 2 <k> <k> (MIN|MAX) [COUNT <n>]; ZCOUNT <k> <bound> <bound>;
        (BZPOPMIN|BZPOPMAX) <k> [<k>] 0.001; BZMPOP 0.001 2 <k> <k> (MIN|MAX) [COUNT <n>];
        ZRANGE <k> {RANGE} [WITHSCORES]; ZRANGESTORE <spare> <k> {RANGE}; ZREVRANGE <k> <i> <i> [WITHSCORES];
        (ZRANGEBYSCORE|ZREVRANGEBYSCORE) <k> <bound> <bound> [WITHSCORES] [LIMIT <i> <i>];
        (ZREMRANGEBYRANK|ZREMRANGEBYSCORE) <k> <near>; ZRANDMEMBER <k> [<i> [WITHSCORES]];
        ((ZUNION|ZINTER) {WEIGHED}|ZDIFF 2 <k> <any>) [WITHSCORES]; ZINTERCARD 2 <k> <any> [LIMIT <n>];
        ((ZUNIONSTORE|ZINTERSTORE) <spare> {WEIGHED}|ZDIFFSTORE <spare> 2 <k> <any>); ZSCAN <k> 0 [MATCH m1*] COUNT 200""",
    "lex": """ZADD <lex> {7 <m>}; ZLEXCOUNT <lex> <name> <name>; (ZRANGEBYLEX|ZREVRANGEBYLEX) <lex> <name> <name> [LIMIT <i> <i>];
        ZRANGE <lex> <name> <name> BYLEX [REV] [LIMIT <n> <n>]; (ZREMRANGEBYLEX|ZLEXCOUNT|ZLEXCOUNT) <lex> <name> <name>""",
    "stream": 5 * "XADD <k> <new> <m> <m> [<m> <m>];" + f"""XADD <k> [NOMKSTREAM] [{TRIM}] (<new>|<id>) <m> <m>; XTRIM <k> {TRIM};
        XDEL <k> <id> [<id>]; XLEN <k>; (XRANGE|XREVRANGE) <k> <place> <place> [COUNT <n>];
        XSETID <k> (<id>|<new>) [ENTRIESADDED <i>] [MAXDELETEDID <old>]; XREAD [COUNT <n>] [[BLOCK 1]] STREAMS <k> <k> (<id>|$) <id>;
        XGROUP CREATE <k> <g> (0|$|<id>) [MKSTREAM] [ENTRIESREAD <n>];
        XGROUP (SETID <k> <g> (0|$|<id>) [ENTRIESREAD <n>]|DESTROY <k> <g>|CREATECONSUMER <k> <g> <g>|DELCONSUMER <k> <g> <g>);
        XREADGROUP GROUP <g> <g> [COUNT <n>] [[BLOCK 1]] STREAMS <k> >;
        XREADGROUP GROUP <g> <g> [COUNT <n>] [NOACK] STREAMS <k> <k> > (>|0|<id>);
        XACK <k> <g> {{<id>}}; XPENDING <k> <g> [[IDLE <idle>] <place> <place> <n> [<g>]];
        XCLAIM <k> <g> <g> <idle> {{<id>}} [(IDLE 90000000|TIME 5)] [RETRYCOUNT <n>] [FORCE] [JUSTID] [LASTID <id>];
        XAUTOCLAIM <k> <g> <g> <idle> <place> [COUNT <n>] [JUSTID]; XINFO (GROUPS <k>|CONSUMERS <k> <g>|STREAM <k> [FULL [COUNT <n>]])""",
    "geo": f"""GEOADD <k> [(NX|XX)] [CH] {{<lon> <lat> <m>}}; (GEOPOS|GEOHASH) <k> {{<m>}}; GEODIST <k> <m> <m> [(km|ft|mi)];
        GEOSEARCH <k> {SHAPE} {WITH}; GEOSEARCHSTORE <lex> <k> {SHAPE} [STOREDIST]; ZREM <k> <m>; ZRANGE <lex> 0 9 WITHSCORES;
        ((GEORADIUS|GEORADIUS_RO) <k> <lon> <lat>|(GEORADIUSBYMEMBER|GEORADIUSBYMEMBER_RO) <k> <m>) <far> (m|km) {NEAR}
        ({WITH}|(STORE|STOREDIST) <lex>)""",
    "hyperloglog": """PFADD <k> [{<m>}]; PFADD <k> {<unique>}; PFCOUNT <k> [<any>]; PFMERGE <spare> [<k>] [<any>]; STRLEN <k>;
        GETRANGE <k> 16 -1""",
    "sort": f"""(RPUSH|SADD|ZADD) <k> <i> <i>; RPUSH <spare> <word>; SET <weight> <score>; HSET <weight> f <score>; DEL <weight>;
        (SORT|SORT_RO) <k> [(BY <pattern>|ALPHA)] {ORDER}; SORT <k> [BY (<pattern>|nosort)] {ORDER} STORE <lex>;
        SORT <lex> (BY nosort|BY <pattern> ALPHA) [DESC] [GET <pattern>]; LRANGE <lex> 0 9; DEL <k>""",
    "fields": f"""HSET <k> {{<m> <n>}}; HDEL <k> <m>; (HINCRBY|HINCRBYFLOAT|HSETNX) <k> <m> <n>; HLEN <k>; HMGET <k> {{<m>}};
        (HEXPIREAT <k> <second>|HPEXPIREAT <k> <ms>|(HEXPIRE|HPEXPIRE) <k> 0) [(NX|XX|GT|LT)] {FIELDS};
        (HEXPIRETIME|HPEXPIRETIME) <k> {FIELDS}; (HPERSIST|HGETDEL) <k> {FIELDS};
        HGETEX <k> [(EXAT <second>|PXAT <ms>|PERSIST)] {FIELDS};
        HSETEX <k> [(FNX|FXX)] [(EXAT <second>|PXAT <ms>|KEEPTTL)] FIELDS (1 <m> <n>|2 <m> <n> <m> <n>)""",
}
FILLING = {"list": "RPUSH <k> <m>", "set": "SADD <k> <m>", "zset": "ZADD <k> <score> <m>", "lex": "ZADD <lex> 7 <m>",
           "stream": "XADD <k> <new> f <m>", "geo": "GEOADD <k> <lon> <lat> <m>", "hyperloglog": "PFADD <k> <m>",
           "sort": "((RPUSH|SADD|ZADD) <k> <i> <i>|SET <weight> <i>)", "fields": "HSET <k> <m> <n>"}
GENERIC = """COPY <k> <k> [REPLACE]; (RENAME|RENAMENX) <spare> <k>; (TYPE|EXISTS|EXPIRETIME|PERSIST|GET|HLEN|MGET) <k>; DEL <spare>;
    EXPIREAT <k> 99999999999; EXPIRETIME <k>; SET <spare> x; DUMP <k>"""
ODD = ["", "x", "-1", "0", "1.5", "nan", "(", "9223372036854775807", "-9223372036854775808", "4294967296", "COUNT", "LIMIT", "1-x"]
TAG = "{c}"


def parse(tokens, closer=None):
    """Alternatives, each a list of words and (bracket, alternatives)."""
    choices = [[]]
    for token in tokens:
        if token == closer:
            break
        if token == "|":
            choices.append([])
        elif token in "[({":
            choices[-1].append((token, parse(tokens, "])}"["[({".index(token)])))
        else:
            choices[-1].append(token)
    return choices


def templates(text):
    return [parse(iter(re.findall(r"[][(){}|]|[^][(){}|\s]+", one))) for one in text.split(";")]


class Grammar:
    """Commands of one family, on collections of about `size` elements. All keys begin with `prefix`."""
    TEMPLATES, FILLING, GENERIC = TEMPLATES, FILLING, GENERIC

    def __init__(self, rng, family, size, prefix=TAG):
        self.rng, self.family, self.size, self.prefix = rng, family, size, prefix
        self.own, self.generic = templates(self.TEMPLATES[family]), templates(self.GENERIC)
        self.keys = [prefix + name for name in ("a", "b\0", "spare", "lex", "set")]
        self.ms = 1
        self.home = rng.choice([(13, 38), (179.9, -70), (0, 0), (-100, 82)])

    def filling(self):
        template = templates(self.FILLING[self.family])[0]
        return [self.expand(template) for _ in range(2 * self.size)] + [["SADD", self.keys[4], "m1", "m2", "m3"]]

    def next(self):
        rng = self.rng
        argv = self.expand(rng.choice(self.generic if rng.random() < 0.06 else self.own))
        # Ranges by name have a meaning only while all scores are equal.
        if rng.random() < 0.08 and argv[0] != "EXPIREAT" and not (self.family == "lex" and argv[0] == "ZADD"):
            at = rng.randrange(1, len(argv) + 1)
            argv = rng.choice([argv[:at], argv[:at] + [rng.choice(ODD)] + argv[at + 1:]])
        return argv

    def expand(self, choices):
        words = []
        for item in self.rng.choice(choices):
            if isinstance(item, tuple):
                for _ in range(self.rng.choice({"(": [1], "[": [0, 1], "{": [1, 1, 2, 5, min(self.size, 60)]}[item[0]])):
                    words += self.expand(item[1])
            elif item == "<near>":
                first = self.rng.randrange(-self.size, self.size)
                words += [str(first), str(first + self.rng.choice([0, 2, self.size // 20]))]
            else:
                words.append(str(self.value(item[1:-1])) if item[0] == "<" else item)
        return words

    def value(self, kind):
        rng, size = self.rng, self.size
        rare = rng.random() < 0.1
        match kind:
            case "k": return self.keys[2] if rare else rng.choice(self.keys[:2])
            case "spare": return self.keys[0] if rare and size < 100 else self.keys[2]
            case "lex": return self.keys[3]
            case "any": return rng.choice(self.keys)
            case "m" if rare: return rng.choice(["", "\0", "\xff\xff", "7", "y" * 70, "y" * 70 + "z", "w" * (1100 if size == 40 else 56)])
            case "m": return "m%d" % rng.randrange(2 * size)
            case "n": return rng.randrange(size // 8 + 2 if rare else 4)
            case "last": return -1 - self.value("n")
            case "i": return rng.randrange(-size - 2, size + 2) if rng.random() < 0.6 else rng.randrange(-3, 4)
            case "length": return rng.randrange(size if rare else 8 * size)
            case "score" if rare: return rng.choice(["inf", "-inf", "0", "0.1", "-2.5e-7", "1e300", "0x10", "9007199254740993"])
            case "score": return rng.randrange(-size, size)
            case "bound": return rng.choice(["", "("]) + str(self.value("score"))
            case "name": return rng.choice("-+") if rare else rng.choice("[(") + self.value("m")
            case "g": return rng.choice(["g", "g\0", "STREAMS"])
            case "idle": return rng.choice([0, 0, 80000000])
            case "old": return rng.randrange(self.ms if rare else self.ms // 4 + 1)
            case "id": return "%d%s" % (max(0, self.ms - rng.randrange(rng.choice([8, self.ms]))), rng.choice(["", "-0", "-1"]))
            case "place": return rng.choice(["-", "+", self.value("id"), "(" + self.value("id")])
            case "lon": return rng.uniform(-181, 181) if rare else (self.home[0] + rng.gauss(180, 1)) % 360 - 180
            case "lat": return rng.uniform(-86, 86) if rare else rng.gauss(self.home[1], 1)
            case "far": return rng.choice([0, 10 ** rng.uniform(2, 5)]) if rare else rng.uniform(0, 600 / size ** 0.5)
            case "unique": return rng.getrandbits(rng.randrange(20, 90))
            case "word": return rng.choice(["", "b", "a", "1e2", " 3"])
            case "weight": return "%sw%d" % (self.prefix, self.value("i"))
            case "pattern": return self.prefix + rng.choice(["w*", "w*", "w*->f", "w*->", "none*"])
            case "second": return 5 if rare else 60000000000 + rng.randrange(3)
            case "ms": return self.value("second") * 1000 + rng.choice([0, 1, 999])
            case "new":
                self.ms += rng.choice([0, 1, 1])
                return "%d%s" % (self.ms, rng.choice(["", "-*", "-*", "-*", "-1"]))
        raise ValueError(kind)
