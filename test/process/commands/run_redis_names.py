#!/usr/bin/env python3
"""Cairn knows every command, subcommand and parameter of redis-server: it works, or its error says why not."""
import contextlib

from harness.cluster import Cluster, expect, info
from harness.redis_server import is_after_7_0, redis_port
from harness.runner import Runner
from harness.typed_resp import Client, Error

EQUAL = """MOVE a 0; MOVE a 99; MOVE a x; MOVE a 99999999999; ACL GETUSER default; ACL GETUSER nobody; ACL DRYRUN default GET a;
    ACL DRYRUN default GET; ACL DRYRUN default nosuch; ACL DRYRUN default CLIENT KILL; ACL DRYRUN nobody GET a; CONFIG SET hz x;
    CONFIG SET lazyfree-lazy-expire x; CONFIG SET appendfsync x"""
TAKEN = {"maxmemory": "0mb", "maxmemory-policy": "NoEviction", "save": "", "appendonly": "no", "appendfsync": "everysec", "hz": 100,
         "lua-time-limit": 5000, "list-max-ziplist-size": -5, "stop-writes-on-bgsave-error": "no", "lazyfree-lazy-expire": "yes"}
REFUSED = {"maxmemory": ("much", "a memory value"), "maxmemory-clients": ("1gb", "each connection"),
           "save": ("900 1", "no RDB file"), "busy-reply-threshold": (100, "60 s"), "tls-port": (1, "client.tls_listen")}

# What Redis has added since 7.4 and Cairn does not know: the commands of vector sets, and some parameters.
LATER_COMMANDS = b"VADD VCARD VDIM VEMB VGETATTR VINFO VISMEMBER VLINKS VRANDMEMBER VREM VSETATTR VSIM".split()
LATER_PARAMETERS = [b"cluster-compatibility-sample-ratio", b"replica-full-sync-buffer-limit"]


def commands(node, theirs):
    """Without arguments, so that nothing runs for long."""
    names = [sub[0].split(b"|") for entry in theirs("COMMAND") for sub in entry[9] or [entry]]
    if is_after_7_0():
        names = [name for name in names if name[0] not in LATER_COMMANDS]
    for name in names:
        with contextlib.closing(Client("127.0.0.1", node.client)) as ours:
            reply = ours(*name)
        expect(not isinstance(reply, Error) or not reply.startswith(("ERR unknown", "ERR internal")), "%r: %r" % (name, reply))
    ours = Client("127.0.0.1", node.client)
    for proto in (2, 3):
        ours("HELLO", proto), theirs("HELLO", proto)
        for argv in map(str.split, EQUAL.split(";")):
            a, b = ours(*argv), theirs(*argv)
            if is_after_7_0() and argv == ["ACL", "GETUSER", "default"]:  # A new user has one more flag there.
                (b[1] if proto == 2 else dict(b)[b"flags"]).remove(b"sanitize-payload")
            expect(repr(a) == repr(b), "%r: %r, redis %r" % (argv, a, b))
    role = ours("ROLE")
    expect(role[::2] == [b"master", []] and isinstance(role[1], int), "ROLE: %r" % role)
    expect("SIGTERM" in ours("shutdown", "nosave") and "cairnd backup create" in ours("BGSAVE"), "refusals give advice")
    print("  %d commands and subcommands are known" % len(names), flush=True)


def parameters(node, theirs):
    """CONFIG GET and CONFIG SET know every parameter of Redis, and give the reason for a value that they refuse."""
    ours = Client("127.0.0.1", node.client)
    theirs("HELLO", 3), ours("HELLO", 3)
    defaults, shown = dict(theirs("CONFIG", "GET", "*")), dict(ours("CONFIG", "GET", "*"))
    if is_after_7_0():
        defaults = {name: value for name, value in defaults.items() if name not in LATER_PARAMETERS}
    for name, value in defaults.items():
        expect(name in shown, "CONFIG GET lacks %r" % name)
        expect(ours("CONFIG", "SET", name, shown[name]) == ours("CONFIG", "RESETSTAT"), "%r refuses what it shows" % name)
        reply = ours("CONFIG", "SET", name, value)
        expect("Unknown option" not in str(reply), reply)
    for name, value in TAKEN.items():
        expect(not isinstance(ours("CONFIG", "SET", name, value), Error), "%s %r is refused" % (name, value))
    for name, (value, reason) in REFUSED.items():
        reply = ours("CONFIG", "SET", name, value)
        expect(isinstance(reply, Error) and reason in reply, "%s: %r" % (name, reply))
    ours("CONFIG", "SET", "client-output-buffer-limit", "pubsub 4mb 2mb 7 replica 1 1 1 normal 9mb 0 3")
    found = dict(ours("CONFIG", "GET", "client-output-buffer-limit", "client.pubsub_soft_time"))
    expect(found == {b"client-output-buffer-limit": b"normal 9437184 0 3 slave 0 0 0 pubsub 4194304 2097152 7",
                     b"client.pubsub_soft_time": b"7s"}, found)
    memory = info(node.client, "memory")
    expect((memory["maxmemory"], memory["maxmemory_policy"]) == ("0", "noeviction"), memory)
    print("  %d parameters are known" % len(defaults), flush=True)


def with_servers(workspace, check):
    """Runs a check with one node and a Redis server."""
    node = Cluster(workspace.path, 1).start().nodes[0]
    with redis_port() as port:
        check(node, Client("127.0.0.1", port))


def main():
    runner = Runner(__doc__)
    for check in (commands, parameters):
        runner.check("redis_" + check.__name__, lambda w: with_servers(w, check))
    runner.finish()


if __name__ == "__main__":
    main()
