"""Random rules of ACL SETUSER, and random calls of every command that a server describes in COMMAND DOCS."""
import hashlib

KEYS = ["a", "a:1", "a:2", "ab", "b:1", "b", "", "[a]", "a*", "A:1", "\xff"]
PATTERNS = ["*", "a*", "a:*", "a:1", "b*", "?", "a?", "[ab]*", "[^a]*", "\\[a\\]", "a\\*", "*:1", "", "**", "\xff*", "~a"]
ODD_RULES = ["", "x", "+", "-", "+@", "+@nosuch", "+nosuch", "-nosuch", "+get|", "+|get", "-get|a", "+config|nosuch", "+config|get|a", "%",
             "%X~a", "%RWR~a", "%r~a*", "~a b", "&a b", "(", ")", "()", "(on)", "(>p)", "((+get))", "(+get", "~b*)", "#abc", "#" + "A" * 64,
             "!" + "0" * 64, "<nosuch", "ON", "AllKeys", "+GET", "-@READ", "(clearselectors)", "(reset)", "+get|a|b", "-config|nosuch"]
STRINGS = {"id": "1-1", "start": "-", "end": "+", "min": "-inf", "max": "+inf", "timeout": "0.001", "milliseconds": 1, "encoding": "u8",
           "cursor": 0, "longitude": 13, "latitude": 38, "radius": 900, "width": 900, "height": 900, "min-idle-time": 0}


def pairs(reply):
    return reply if isinstance(reply, dict) else dict(zip(reply[::2], reply[1::2]))


def describe(client):
    """{"get" or "config|set": (its documentation, its entry of COMMAND)}, without the containers of subcommands."""
    docs = {}
    for name, one in pairs(client("COMMAND", "DOCS")).items():
        docs.update(pairs(pairs(one).get(b"subcommands", [name, one])))
    return {entry[0].decode(): (pairs(docs[entry[0]]), entry) for whole in client("COMMAND") for entry in whole[9] or [whole]}


class Calls:
    """`word(kind, name, group)` may choose an argument; with None it leaves the choice here."""

    def __init__(self, rng, commands, word, options=0.35):
        self.rng, self.commands, self.word, self.options = rng, commands, word, options
        self.counted, self.group = 0, ""

    def of(self, name):
        docs = self.commands[name][0]
        self.counted, self.group = 0, docs[b"group"].decode()
        return name.upper().split("|") + self.all_of(docs.get(b"arguments", []))

    def all_of(self, arguments):
        return [word for argument in arguments for word in self.repeated(pairs(argument))]

    def repeated(self, argument):
        flags, times = argument.get(b"flags", []), 1
        if b"multiple" in flags and self.counted:
            times, self.counted = self.counted, 0
        elif b"optional" in flags and self.rng.random() >= self.options:
            return []
        elif b"multiple" in flags and self.group != "stream":  # XREAD needs as many ids as keys
            times = self.rng.choice([1, 2])
        token = [argument[b"token"].decode()] if b"token" in argument else []
        if b"multiple_token" in flags:
            return [word for _ in range(times) for word in token + self.once(argument)]
        return token + [word for _ in range(times) for word in self.once(argument)]

    def once(self, argument):
        kind, name = argument[b"type"].decode(), argument[b"name"].decode()
        if kind == "pure-token":
            return []
        if kind in ("oneof", "block"):
            inner = argument[b"arguments"]
            return self.all_of([self.rng.choice(inner)] if kind == "oneof" else inner)
        if name in ("numkeys", "numfields", "numids"):
            self.counted = self.rng.choice([1, 2])
            return [self.counted]
        chosen = self.word(kind, name, self.group)
        if chosen is not None:
            return [chosen]
        if kind == "integer" and name in ("start", "end", "stop", "timeout"):
            return [{"start": 0, "timeout": 1}.get(name, -1)]
        return [STRINGS.get(name, {"integer": 1, "double": 1, "unix-time": 90000000000, "pattern": "*"}.get(kind, "m"))]


class Rules:
    def __init__(self, rng, commands, categories, databases=False):
        self.rng, self.names, self.categories, self.databases = rng, sorted(commands), categories, databases

    def of_selector(self):
        rng = self.rng
        sign = rng.choice("++-")
        choices = [sign + "@" + rng.choice(self.categories + ["all"] * 6)] * 4 + [
            sign + rng.choice(self.names), sign + rng.choice(self.names).split("|")[0], "+%s|%s" % (rng.choice(["get", "select"]), rng.choice("aA1")),
            rng.choice(["allcommands", "nocommands", "allkeys", "resetkeys", "allchannels", "resetchannels"]), "&" + rng.choice(PATTERNS),
            *(rng.choice(["~", "~", "%R~", "%W~", "%RW~"]) + rng.choice(PATTERNS) for _ in range(3))]
        if self.databases:
            choices += ["db=" + ",".join(map(str, rng.sample(range(4), rng.randrange(1, 4))))] * 3 + [rng.choice(["alldbs", "resetdbs"])]
        return rng.choice(choices)

    def next(self):
        """Some words of one SETUSER."""
        rng, rules = self.rng, []
        for _ in range(rng.randrange(1, 7)):
            kind, password = rng.random(), rng.choice(["p", "q", ""])
            if kind < 0.03:
                rules.append(rng.choice(ODD_RULES))
            elif kind < 0.12:
                digest = hashlib.sha256(password.encode()).hexdigest()
                rules.append(rng.choice(["on", "off", "nopass", "resetpass", "reset", "clearselectors", "skip-sanitize-payload",
                                         ">" + password, ">" + password, "<" + password, "#" + digest, "!" + digest]))
            elif kind < 0.22:
                text = "(%s)" % " ".join(self.of_selector() for _ in range(rng.randrange(1, 6)))
                rules += rng.choice([[text], text.split(" ")])
            else:
                rules.append(self.of_selector())
        return rules
