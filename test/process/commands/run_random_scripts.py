#!/usr/bin/env python3
"""Random Lua scripts and function libraries get the same replies from Cairn as from redis-server, byte for byte.

What the scripts leave out, because the servers differ there:
- error() with a table that has no `err`: redis-server 7.0.15 crashes.
- Settings of the shared `cjson`: Redis keeps them for later scripts. Those of cjson.new() are compared.
- math.random() without a seed, addresses in tostring(), and the counts of the collector.
- The order of pairs() over the libraries, and over keys of 32 bytes or more, which Redis hashes in its own way.
- A reader of load() that fails: Cairn reads all pieces before it compiles, and returns a string where Redis has a table.
- Nesting deeper than 1,000, which Cairn refuses, and the notes of `cmsgpack` on its authors.
- The version of Redis. Beside Redis 7.0, the digits of doubles and two texts: see as_in_7_0().
"""
import random
import re

from harness.beside_redis import Wire
from harness.cluster import Cluster, expect
from harness.redis_server import is_after_7_0, redis_port
from harness.resp import encode
from harness.runner import Runner
from harness.script_grammar import KEYS, TEMPLATES, Grammar

BATCH = 50


def commands_of(family, script):
    arguments = [b"%d" % len(KEYS), *(key.encode() for key in KEYS), b"an argument"]
    if family == "functions":
        return [[b"FUNCTION", b"LOAD", b"REPLACE", script], [b"FCALL", b"f", *arguments]]
    return [[b"EVAL", script, *arguments]]


def as_in_7_0(reply):
    """Gives doubles 17 digits, and two errors their earlier texts. That changes the lengths of strings, so they are left out."""
    reply = reply.replace(b"Invalid log level", b"Invalid debug level").replace(b"set_repl() requires one argument", b"set_repl() requires two arguments")
    reply = re.sub(rb"(?m)^\$\d+\r$", b"$\r", reply).replace(b"-nan", b"nan")
    return re.sub(rb"\d+(\.\d+(e[-+]\d+)?|e[-+]\d+|\d{15})", lambda number: b"%.17g" % float(number[0]), reply)


def differences(ours, theirs, family, batches):
    """Yields a description of each reply that differs."""
    grammar = Grammar(random.Random(family), is_after_7_0())
    for batch in range(batches):
        commands = [argv for _ in range(BATCH) for argv in commands_of(family, grammar.script(family))]
        proto = 2 + batch % 2
        for client in (ours, theirs):
            client("HELLO", proto)
            client("DEL", *KEYS)
            client.socket.sendall(b"".join(encode(*argv) for argv in commands))
        for number, argv in enumerate(commands):
            a, b = ours.read(), theirs.read()
            if a != b and (is_after_7_0() or as_in_7_0(a) != as_in_7_0(b)):
                script = argv[1] if family != "functions" else commands[number - number % 2][-1]
                yield "RESP%d %s %r\n  cairn %.700r\n  redis %.700r" % (proto, argv[0].decode(), script[-400:], a, b)


def compare(workspace, batches):
    """Random Lua scripts get the replies of Redis."""
    cluster = Cluster(workspace.path, 1, {"cluster.sharding": "whole"}).start()
    with redis_port() as port, Wire(cluster.ports()[0], 60) as ours, Wire(port, 60) as theirs:
        for family in TEMPLATES:
            difference = next(differences(ours, theirs, family, batches), None)
            expect(difference is None, "%s: %s" % (family, difference))
    print("  %d random scripts equal" % (len(TEMPLATES) * batches * BATCH), flush=True)


def main():
    runner = Runner(__doc__)
    runner.check("random_scripts", lambda w: compare(w, runner.rounds(10, 400)))
    runner.finish()


if __name__ == "__main__":
    main()
