"""Random rules and commands get the decisions and texts of another server."""
import contextlib
import random
import re

from harness.cluster import Cluster, expect
from harness.redis_server import differs_in_scripts, is_after_7_0, redis_port
from harness.resp import Client, Error
from users_grammar import KEYS, PATTERNS, Calls, Rules, describe, pairs

CALLS_OF_RULE = 25
IN_SCRIPT = "local r = redis.pcall(unpack(ARGV)); return {type(r) == 'table' and r.err or '', redis.acl_check_cmd(unpack(ARGV))}"


@contextlib.contextmanager
def both(workspace, program):
    """For Cairn and the other server: a connection of `default`, and one of the user `u`."""
    node = Cluster(workspace.path, 1, {"cluster.sharding": "whole"}).start().nodes[0]
    with redis_port(program) as port:
        sides = [(Client(one), Client(one)) for one in (node.client, port)]
        for admin, user in sides:
            expect([admin("ACL", "SETUSER", "u", "on", "nopass"), user("AUTH", "u", "x")] == [b"OK"] * 2, "the login")
        yield sides


def grammars(rng, ours, theirs, databases=False):
    def word(kind, name, _):
        if name in ("index", "index1", "index2", "db", "destination-db") and kind == "integer":
            return rng.randrange(4)
        return rng.choice(KEYS) if kind == "key" or "channel" in name else rng.choice(PATTERNS) if kind == "pattern" else None
    known = describe(ours)
    commands = {name: one for name, one in describe(theirs).items() if name in known and name != "sync"}  # Cairn's needs all keys.
    return Calls(rng, commands, word), Rules(rng, commands, [name.decode() for name in theirs("ACL", "CAT") if name in ours("ACL", "CAT")], databases)


def interrupts_a_selector(words):
    """Redis 7.0 drops the open one in silence. Cairn refuses the rules."""
    is_open = False
    for word in words:
        if is_open and word.startswith("("):
            return True
        is_open = (is_open or word.startswith("(")) and not word.endswith(")")
    return False


def sorts_by_pattern(argv):
    """Redis denies that only when it runs."""
    return argv[0].startswith("SORT") and ("GET" in argv or "BY" in argv)


def is_judged_otherwise_later(argv):
    return (argv[0] in ("WAIT", "WAITAOF")  # They have joined @blocking.
            or (argv[0] == "COMMAND" and argv[1].startswith("GETKEYS") and len(argv) == 3)  # A name without arguments is enough.
            # Only later COMMAND DOCS allow a PFMERGE without sources. Redis 7.0 and 8.0 do not check its key; Cairn does.
            or (argv[0] == "PFMERGE" and len(argv) == 2))


def denial(reply):
    text = reply[0].decode("latin1") if isinstance(reply, list) and reply and isinstance(reply[0], bytes) else reply
    return text if isinstance(text, str) and re.search("NOPERM|The user executing|ACL failure in script|ACL permissions", text) else None


def gist(reply):
    """Redis 7.0 words its denials differently, so beside it only what they deny is compared."""
    text = reply.decode("latin1") if isinstance(reply, bytes) else reply
    if is_after_7_0() or not isinstance(text, str):
        return reply
    if found := re.fullmatch(r"(.*?)(?:[Tt]his user|User u) has no permissions to (\w+ the '.*' \w+)", text, re.S):
        return "command" if "in script" in found[1] else found.groups()
    found = re.search(r"(?:No permissions to|no permissions to|can't) (?:access|publish to) .*?(key|channel)", text)
    return found[1] if found else "command" if "can't run this command" in text else reply


def meaning(user, with_commands):
    fields = dict(pairs(user))
    fields[b"commands"] = sorted(fields[b"commands"].lower().split()) if with_commands else None
    if is_after_7_0():  # A new user has this flag there.
        fields[b"flags"] = [flag for flag in fields.get(b"flags", []) if flag != b"sanitize-payload"]
    fields[b"keys"] = re.sub(rb"%RW~", b"~", fields[b"keys"])
    fields[b"selectors"] = [meaning(one, with_commands) for one in fields.get(b"selectors", [])]
    return fields


def same_description(ours, theirs, history):
    """Redis puts the rules on commands into words of its own, so it reads Cairn's first."""
    wanted = theirs("ACL", "GETUSER", "u")
    got = ours("ACL", "GETUSER", "u")
    expect(meaning(got, False) == meaning(wanted, False), "GETUSER after %r:\n  cairn %r\n  redis %r" % (history, got, wanted))
    line = next(line for line in ours("ACL", "LIST") if line.startswith(b"user u "))
    _, loaded, copy = theirs.pipeline([("ACL", "DELUSER", "copy"), ("ACL", "SETUSER", "copy", *line.split(b" ")[2:]), ("ACL", "GETUSER", "copy")])
    with_commands = not is_after_7_0()  # Later versions repeat the rules as given, also those without effect. See same_verdicts().
    expect(loaded == b"OK" and meaning(copy, with_commands) == meaning(wanted, with_commands),
           "Redis reads %r: %r\n  as %r\n  not %r" % (line, loaded, copy, wanted))


def same_verdicts(theirs, asked, history):
    """The user that Redis has read from Cairn's description may do what its own may."""
    got, wanted = (theirs.pipeline([("ACL", "DRYRUN", user, *argv) for argv in asked]) for user in ("copy", "u"))
    for argv, a, b in zip(asked, got, wanted):
        expect((a == b"OK") == (b == b"OK"), "%r after %r:\n  by Cairn's description %r\n  by the rules %r" % (argv, history, a, b))


def beside_redis(workspace, count, seed):
    """Random ACL rules allow and deny random commands as they do in Redis, also in scripts."""
    rng = random.Random(seed)
    with both(workspace, "redis-server") as sides:
        (ours, _), (theirs, _) = sides
        calls, rules = grammars(rng, ours, theirs)
        names, history, denied, ran = sorted(calls.commands), [], 0, 0

        def same(what, asked, who, view=lambda reply: reply):
            replies = [side[who].pipeline(asked) for side in sides]
            for argv, got, wanted in zip(asked, *replies):
                expect(view(got) == view(wanted), "%s %r, seed %d, after %r:\n  cairn %r\n  redis %r" % (what, argv, seed, history, got, wanted))
            return replies[1]

        def harmless(argv):
            docs, entry = calls.commands[argv[0].lower() if argv[0].lower() in calls.commands else "|".join(argv[:2]).lower()]
            return argv[0] == "PUBLISH" or (entry[8] and b"blocking" not in entry[2] and docs[b"group"] not in (b"pubsub", b"scripting"))

        for _ in range(count // CALLS_OF_RULE):
            words = rules.next()
            if interrupts_a_selector(words):
                continue
            if len(history) > 5:
                words, history = ["reset", *rng.choice([[], ["+@all"]])], []
            history.append(words)
            same("rules", [("ACL", "SETUSER", "u", *words)], 0)
            same_description(ours, theirs, history)
            asked = [calls.of(rng.choice(names + ["get", "set", "select", "publish", "bitfield", "subscribe", "psubscribe"] * 4)) for _ in range(CALLS_OF_RULE)]
            if is_after_7_0():
                same_verdicts(theirs, asked, history)
                asked = [argv for argv in asked if not is_judged_otherwise_later(argv)]
            plain = [argv for argv in asked if not sorts_by_pattern(argv) and not ("STORE" in argv and "STOREDIST" in argv)]
            verdicts = same("DRYRUN", [("ACL", "DRYRUN", "u", *argv) for argv in plain], 0, gist)
            refused = [argv for argv, verdict in zip(plain, verdicts) if isinstance(verdict, bytes) and verdict != b"OK"]
            real = refused + [argv for argv in plain if argv not in refused and harmless(argv)]
            same("the command", real, 1, lambda reply: gist(denial(reply)))
            scripted = [argv for argv in real[::3] if not differs_in_scripts(argv[0])]
            same("the script", [("EVAL", IN_SCRIPT, 0, *argv) for argv in scripted], 1,
                 lambda reply: (gist(denial(reply)), reply[1:] if isinstance(reply, list) else None))
            same("SORT", [argv for argv in asked if sorts_by_pattern(argv)], 1, lambda reply: denial(reply) is None)
            denied, ran = denied + len(refused), ran + len(real)
    expect(count // 10 < denied < count * 9 // 10, "%d of %d were denied" % (denied, count))
    print("  %d commands under %d rules are judged as by Redis; %d were denied, %d were also sent" % (count, count // CALLS_OF_RULE, denied, ran), flush=True)


def beside_valkey(workspace, program, count, seed):
    """Valkey has other texts, so only the decisions on databases are compared."""
    rng = random.Random(seed)
    with both(workspace, program) as sides:
        (ours, _), (theirs, _) = sides
        calls, rules = grammars(rng, ours, theirs, databases=True)
        names = ["select", "move", "swapdb", "copy", "flushall", "flushdb", "dbsize", "keys", "scan", "randomkey", "get", "mset", "del", "watch",
                 "ping", "publish", "eval", "multi", "info"]
        for _ in range(count // CALLS_OF_RULE):
            own = [[rule for rule in (rules.of_selector() for _ in range(6)) if "db" in rule] for _ in range(2)]
            words = ["reset", "+@all", "~*", "&*", *own[0], "(+@%s ~a* %s)" % (rng.choice(["read", "keyspace", "all"]), " ".join(own[1]))]
            asked = [("SELECT", rng.randrange(4)), ("ACL", "SETUSER", "u", *words)]
            asked += [("ACL", "DRYRUN", "u", *calls.of(rng.choice(names))) for _ in range(CALLS_OF_RULE)]
            for argv, got, wanted in zip(asked, ours.pipeline(asked), theirs.pipeline(asked)):
                # Valkey forgets the selected database in these two.
                stricter = argv[3:4] in (("COPY",), ("MOVE",)) and got != b"OK" and any(
                    "db=" in rule and str(asked[0][1]) not in rule or "resetdbs" in rule for rule in own[0] + own[1])
                expect(stricter or (got == b"OK", isinstance(got, Error)) == (wanted == b"OK", isinstance(wanted, Error)),
                       "%r after %r:\n  cairn %r\n  valkey %r" % (argv, asked[:2], got, wanted))
    print("  %d commands are judged as by Valkey" % count, flush=True)
