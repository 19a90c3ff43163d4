#!/usr/bin/env python3
"""Users: random rules beside Redis, every command on every path by users who may not, revocation on three nodes, logins and
secrets. `db=` is also compared with the valkey-server that VALKEY_9 names. --full takes new seeds."""
import glob
import os
import signal
import subprocess
import time

from harness.client_programs import CLIENTS, node_modules
from harness.cluster import Cluster, expect, wait_for
from harness.operations import call, create_keyspace
from harness.resp import Client, Error, encode
from harness.runner import Runner
from users_beside import beside_redis, beside_valkey
from users_paths import in_databases, in_keyspaces

QUIET = {"cluster.ranges": 4, "cluster.balance": False}
SECRET = "marked-password"


def answers(client, *steps):
    """A step is a command in one text, and its reply. A text stands for an error that contains it."""
    for command, wanted in steps:
        got = client(*(command.split(" ") if isinstance(command, str) else command))
        expect(isinstance(got, Error) and wanted in got if isinstance(wanted, str) else got == wanted, "%s: %r, not %r" % (command, got, wanted))


def set_user(admin, rules):
    answers(admin, ("ACL SETUSER " + rules, b"OK"))


def login(node, user, *commands):
    client = Client(node.client)
    answers(client, (("AUTH", user, SECRET), b"OK"))
    for command in commands:
        reply = client(*command.split(" "))
        expect(not isinstance(reply, Error), "%s: %s" % (command, reply))
    return client


def expect_closed(client, what):
    try:
        while True:
            expect(isinstance(client.read(), Error), what + " gets a reply")
    except ConnectionError:
        client.close()


def block(node, user, *argv):
    client = login(node, user)
    mine = client("CLIENT", "ID")
    client.send(*argv)
    with Client(node.client) as admin:
        wait_for(lambda: b" flags=b" in admin("CLIENT", "LIST", "ID", mine), "%r blocks" % (argv,))
    return client


def revoke_commands(nodes, admin, rounds):
    set_user(admin, "u reset on >%s +@all ~k" % SECRET)
    clients = [login(node, "u") for node in nodes]
    for turn in range(rounds):
        with Client(nodes[turn % 3].client) as editor:
            for rule, wanted in (("resetkeys", "NOPERM"), ("~k", b"OK")):
                set_user(editor, "u " + rule)
                for client in clients:
                    answers(client, ("SET k v", wanted))
    for client in clients:
        answers(client, ("MULTI", b"OK"), ("SET k 1", b"QUEUED"), ("APPEND k 2", b"QUEUED"))
    set_user(admin, "u -append")
    answers(clients[0], ("EXEC", "EXECABORT"), ("GET k", b"v"))
    answers(clients[1], ("CAIRN.WITH quorum EXEC", "EXECABORT"), ("GET k", b"v"))
    answers(clients[2], ("CAIRN.ONCE token EXEC", "EXECABORT"), ("GET k", b"v"))
    set_user(admin, "u off")
    answers(clients[1], ("GET k", b"v"), ("AUTH u " + SECRET, "WRONGPASS"), ("ACL WHOAMI", b"u"))


def revoke_waiting(nodes, admin):
    set_user(admin, "u reset on >%s +@all ~q* &c* &d*" % SECRET)
    blocked = [block(node, "u", *argv) for node, argv in zip(nodes, (
        ("BLPOP", "q1", "q2", 0), ("CAIRN.WITH", "quorum", "BLMOVE", "q1", "q3", "LEFT", "LEFT", 0), ("XREAD", "BLOCK", 0, "STREAMS", "q4", "$")))]
    stays = block(nodes[1], "u", "BLPOP", "qq", 0)
    stays.send("MSET", "q1", 1, "q2", 2)
    losers = [login(node, "u", command) for node, command in zip(nodes, ("SUBSCRIBE c1", "PSUBSCRIBE c*", "SSUBSCRIBE c1"))]
    hears = login(nodes[2], "u", "SUBSCRIBE d1")
    set_user(admin, "u resetkeys ~qq resetchannels &d*")
    answers(admin, ("RPUSH q1 x", 1), ("RPUSH qq y", 1), ("PUBLISH c1 x", 0), ("PUBLISH d1 y", 1), ("LLEN q1", 1))
    for client in blocked:
        expect(client.read().startswith("NOPERM"), "a blocked client")
        answers(client, ("PING", b"PONG"))
    expect(stays.read() == [b"qq", b"y"] and stays.read().startswith("NOPERM"), "a blocked client who still may")
    expect(hears.read() == [b"message", b"d1", b"y"], "a subscriber who still may")
    for client in losers:
        expect_closed(client, "a subscriber without his channel")
    monitor = login(nodes[1], "u", "MONITOR")
    set_user(admin, "u -monitor")
    expect_closed(monitor, "a monitor without its right")
    doomed = [login(node, "u") for node in nodes] + [hears, block(nodes[2], "u", "BLPOP", "qq", 0)]
    answers(admin, ("ACL DELUSER u nobody", 1), ("RPUSH qq z", 1), ("LLEN qq", 1))
    set_user(admin, "u on >%s +@all ~*" % SECRET)
    for client in doomed:
        expect_closed(client, "a deleted user")


def revoke_tracking(nodes, admin):
    set_user(admin, "u reset on >%s +@all ~t:own*" % SECRET)
    trackers = [login(node, "u", "HELLO 3", "CLIENT TRACKING ON BCAST PREFIX t:") for node in nodes]
    answers(admin, ("SET t:other 1", b"OK"), ("SET t:own 1", b"OK"))
    set_user(admin, "u resetkeys")
    for client in trackers:
        heard = [client.read(), client.read()]
        expect(heard == [[b"invalidate", [b"t:own"]], [b"invalidate", None]], "a tracking client hears %r" % heard)
    answers(login(nodes[0], "u"), ("CLIENT TRACKING ON REDIRECT %d" % admin("CLIENT", "ID"), "does not exist"))
    answers(admin, ("CLIENT KILL USER nobody", "No such user"))
    expect(admin("CLIENT", "KILL", "USER", "u") >= 1, "CLIENT KILL USER")
    expect_closed(trackers[0], "a killed client")


def revoke_while_paused(cluster, admin):
    set_user(admin, "u reset on >%s +@all ~*" % SECRET)
    node = cluster.nodes[2]
    client = login(node, "u", "GET k")
    node.process.send_signal(signal.SIGSTOP)
    wait_for(lambda: admin("ACL", "SETUSER", "u", "-echo") == b"OK", "a change without the paused node")
    client.send("ECHO", "old rule")
    node.process.send_signal(signal.SIGCONT)
    expect(isinstance(client.read(), Error), "a node that was paused goes by the old rule")


def databases(cluster, admin):
    create_keyspace(cluster, name="tenant", number=20, ranges=2, prefixes=["log:"])
    wait_for(lambda: admin("SET", "log:1", "x") == b"OK" and call(cluster.nodes[0], "GET", "/v1/keyspaces/tenant")[1]["prefixes"], "the prefix rule")
    set_user(admin, "u reset on >%s +@all ~* &* db=1 db=0,2" % SECRET)
    get = "return redis.call('GET',KEYS[1])"
    answers(login(cluster.nodes[1], "u"), ("GET log:1", b"x"), ("MGET absent log:1", [None, b"x"]), (("EVAL", get, 1, "log:1"), b"x"),
            (("EVAL", "return redis.call('GET','log:1')", 0), b"x"), ("SELECT 1", "NOPERM"), ("SELECT 20", "NOPERM"), ("MOVE k 1", "NOPERM"),
            ("COPY k l DB 1", "NOPERM"), ("SWAPDB 0 1", "NOPERM"), ("FLUSHALL", "NOPERM"), ("TS.MGET FILTER a=b", []),
            ("SELECT 2", b"OK"), ("DBSIZE", 0), ("TS.MGET FILTER a=b", []))
    set_user(admin, "u db=2")
    answers(login(cluster.nodes[1], "u"), ("GET log:1", "NOPERM"), ("MGET k log:1", "NOPERM"), (("EVAL", get, 1, "log:1"), "NOPERM"),
            (("EVAL", "return redis.call('GET','log:1')", 0), "ERR"), ("TS.MGET FILTER a=b", "NOPERM"), ("TS.MRANGE - + FILTER a=b", "NOPERM"))
    set_user(admin, "u db=0,20")
    answers(login(cluster.nodes[1], "u"), ("TS.MGET FILTER a=b", []))
    set_user(admin, "u db=20")
    client = login(cluster.nodes[1], "u")
    across = "redis.call('SET',KEYS[1],1) return redis.call('INCR',KEYS[2])"
    answers(client, ("PING", b"PONG"), ("PUBLISH c x", 0), ("DBSIZE", "NOPERM"), ("GET log:1", b"x"), (("EVAL", get, 1, "log:1"), b"x"),
            ("MULTI", b"OK"), ("SELECT 20", b"QUEUED"), ("GET log:1", b"QUEUED"), ("EXEC", [b"OK", b"x"]), (("EVAL", across, 2, "a", "b"), 1),
            ("MSET a 1 b 2", b"OK"), (("EVAL", "return redis.call('GET','log:1')", 0), b"x"))
    expect(call(cluster.nodes[0], "DELETE", "/v1/keyspaces/tenant")[0] < 300, "the deletion")
    create_keyspace(cluster, name="next", number=20, ranges=1)
    answers(client, ("SELECT 20", "NOPERM"))
    expect(b"resetdbs" in admin("ACL", "GETUSER", "u"), "the number of a deleted keyspace stays in a rule")


def hidden_reads(node, admin):
    """They look like writes, but tell of a value, or copy it."""
    set_user(admin, "u reset on >%s +@all %%W~{w}secret ~{w}own" % SECRET)
    answers(login(node, "u"), ("SET {w}secret b IFEQ a", "NOPERM"), ("DELIFEQ {w}secret a", "NOPERM"), ("DELEX {w}secret IFNE a", "NOPERM"),
            ("DELEX {w}secret", 0), ("TS.CREATE {w}secret", b"OK"), ("TS.CREATE {w}own", b"OK"),
            ("TS.CREATERULE {w}secret {w}own AGGREGATION last 1", "NOPERM"), ("TS.CREATERULE {w}own {w}secret AGGREGATION last 1", b"OK"),
            ("ACL DELUSER u", 1))


def denials_are_logged(nodes, admin):
    set_user(admin, "u reset on >%s +@all -append ~{a}* ~{b}*" % SECRET)
    for node in nodes:
        with Client(node.client) as reader:
            answers(reader, ("ACL LOG RESET", b"OK"), ("HELLO 2 AUTH u wrong", "WRONGPASS"))
            answers(login(node, "u"), ("GET x", "NOPERM"), ("GET x", "NOPERM"), ("MULTI", b"OK"), ("APPEND {a} 1", "NOPERM"), ("DISCARD", b"OK"),
                    (("EVAL", "return redis.call('GET','y')", 1, "{a}"), "No permissions to access a key"),
                    (("EVAL", "redis.call('SET',KEYS[2],1) return redis.call('GET','z')", 2, "{a}", "{b}"), "No permissions to access a key"),
                    (("EVAL", "return {redis.acl_check_cmd('append'), redis.acl_check_cmd('get')}", 0), [None, 1]))
            wanted = [[1, b"key", b"lua", b"z", b"u"], [1, b"key", b"lua", b"y", b"u"], [1, b"command", b"multi", b"append", b"u"],
                      [2, b"key", b"toplevel", b"x", b"u"], [1, b"auth", b"toplevel", b"HELLO", b"u"]]
            wait_for(lambda: sorted(entry[1:10:2] for entry in reader("ACL", "LOG")) == sorted(wanted), "ACL LOG of node %d" % node.number, 5)


def revocation(workspace, rounds):
    """A revoked permission takes effect on every node, also for blocked and tracking clients and on a node that was paused."""
    cluster = Cluster(workspace.path, 3, QUIET).start()
    nodes, admin = cluster.nodes, Client(cluster.ports()[0])
    revoke_commands(nodes, admin, rounds)
    revoke_waiting(nodes, admin)
    revoke_tracking(nodes, admin)
    denials_are_logged(nodes, admin)
    hidden_reads(nodes[1], admin)
    databases(cluster, admin)
    revoke_while_paused(cluster, admin)


def bad_rules(admin):
    before = admin("ACL", "LIST")
    answers(admin, ("ACL SETUSER app off resetkeys +nosuch", "Unknown command"), ("ACL SETUSER new on (+get", "Unmatched"),
            ("ACL SETUSER app off db=x", "Syntax"), ("ACL SETUSER app off db=", "Syntax"), ("ACL SETUSER app off db=-1", "out of range"),
            ("ACL SETUSER app off %~", "Syntax"), (("ACL", "SETUSER", "a b"), "spaces"), ("ACL SETUSER " + "n" * 1025, "1024"),
            ("ACL SETUSER app ~" + "k" * (1 << 20), "bytes"), ("ACL DELUSER app default", "cannot be removed"),
            ("MULTI", b"OK"), ("ACL SETUSER app off", b"QUEUED"))
    expect("transaction" in admin("EXEC")[0], "SETUSER in a transaction")
    expect(admin("ACL", "LIST") == before, "a bad rule has changed the users")


def secrets_stay_hidden(cluster, admin):
    monitor, user = login(cluster.nodes[0], "root", "MONITOR"), login(cluster.nodes[0], "root")
    answers(admin, ("CONFIG SET slowlog-log-slower-than 0", b"OK"))
    commands = [text.replace("$", SECRET).split() for text in (
        "AUTH root $", "AUTH $", "AUTH root $-wrong", "HELLO 2 AUTH root $", "ACL SETUSER other >$", "ACL SETUSER other <$-wrong",
        "ACL DRYRUN root AUTH root $", "CONFIG SET masterauth $")]
    for argv in commands:
        user.pipeline([argv, ["MULTI"], argv, ["SET", "k", "v"], ["EXEC"], ["CAIRN.WITH", "quorum", *argv], ["CAIRN.WITH", "nosuch", *argv],
                       ["CAIRN.WITH", "quorum", "CAIRN.WITH", "quorum", *argv], ["CAIRN.ONCE", "token", *argv], ["COMMAND", "GETKEYS", *argv],
                       ["CAIRN.TRACE", *argv], ["CAIRN.WITH", "quorum", "CAIRN.TRACE", *argv]])
    user("ECHO", "the end")
    shown = [admin("SLOWLOG", "GET", 128), admin("ACL", "LOG"), admin("ACL", "LIST"), admin("CLIENT", "LIST"), admin("INFO", "everything")]
    while b"the end" not in shown[-1]:
        shown.append(monitor.read())
    expect(b"(redacted)" in b"".join(shown[5:]) and "SETUSER" in repr(shown[0]), "MONITOR and SLOWLOG show too little: %r" % shown[0])
    expect(SECRET not in repr(shown), "a password is shown: %r" % [one for one in shown[0] + shown[1:] if SECRET in repr(one)])
    for path in glob.glob(os.path.join(os.path.dirname(cluster.nodes[0].directory), "**"), recursive=True):
        if os.path.isfile(path):
            with open(path, "rb") as file:
                expect(SECRET.encode() not in file.read(), "a password is in " + path)


def libraries(port):
    programs = [subprocess.Popen([*command, str(port), "app", SECRET], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                 env={**os.environ, "CAIRN_NODE_MODULES": node_modules()})
                for command in (["/usr/bin/python3", os.path.join(CLIENTS, "redis_py_users.py")], ["node", os.path.join(CLIENTS, "node_users.js")])]
    try:
        for program in programs:
            text = program.communicate(timeout=30)[0]
            expect(program.returncode == 0, "%s: %s" % (program.args[1], text))
    finally:
        for program in programs:
            program.kill()


def first_answer(node, *argv):
    """Asks from the moment at which the port is open."""
    def ask():
        with Client(node.client) as client:
            client.socket.sendall(encode(*argv))
            reply = client.read()
        return not (isinstance(reply, Error) and reply.startswith(("LOADING", "CLUSTERDOWN"))) and [reply]
    return wait_for(ask, "an answer of node %d" % node.number, pause=0.001)[0]


def first_users(workspace):
    """A node that has missed the very first change has no users of its own to go by."""
    cluster = Cluster(workspace.path, 3, {**QUIET, "requirepass": "old"})
    for node in cluster.nodes:
        node.start()
    early = wait_for(lambda: Client(cluster.ports()[0]), "the port", pause=0.001)
    answers(early, ("AUTH old", b"OK"))
    cluster.wait_ready()
    answers(early, ("GET k", None))
    cluster.nodes[2].kill()
    wait_for(lambda: early("ACL", "SETUSER", "default", "resetpass", ">new") == b"OK", "a change without a node")
    answers(early, ("ACL USERS", [b"default"]))
    cluster.nodes[2].start()

    def intrude():
        with Client(cluster.ports()[2]) as client:
            reply = client.pipeline([("AUTH", "old"), ("ACL", "SETUSER", "intruder", "on")])[1]
        expect(isinstance(reply, Error), "a node that starts changes users by the old password")
        return reply.startswith("NOAUTH")
    wait_for(intrude, "the node knows its users", pause=0.001)


def logins(workspace):
    """`requirepass` and stored users decide logins on all nodes, and a node that restarts is never open or out of date."""
    cluster = Cluster(workspace.path, 3, QUIET).start()
    nodes, admin = cluster.nodes, Client(cluster.ports()[0])
    expect(call(nodes[0], "PATCH", "/v1/config?scope=node", {"requirepass": "own"})[0] == 200, "a password of one node")
    set_user(admin, "root on >%s +@all ~* &*" % SECRET)
    set_user(admin, "app on >%s +@all ~app:*" % SECRET)
    answers(Client(nodes[1].client), ("ACL WHOAMI", b"default"))
    answers(Client(nodes[0].client), ("GET k", "NOAUTH"), ("AUTH app own", "WRONGPASS"), ("AUTH own", b"OK"), ("GET k", None))
    set_user(admin, "default >stored")
    answers(Client(nodes[0].client), ("AUTH stored", b"OK"), ("AUTH own", b"OK"))
    answers(Client(nodes[1].client), ("GET k", "NOAUTH"), ("AUTH own", "WRONGPASS"), ("AUTH stored", b"OK"))
    set_user(admin, "default resetpass")
    answers(Client(nodes[0].client), ("AUTH own", "WRONGPASS"))
    answers(admin, ("CONFIG SET requirepass other", b"OK"))
    answers(Client(nodes[1].client), ("AUTH own", "WRONGPASS"), ("AUTH other", b"OK"))
    set_user(admin, "default nopass off")
    for node in nodes:
        answers(Client(node.client), ("GET k", "NOAUTH"), ("AUTH default x", "WRONGPASS"), ("HELLO 3", "NOAUTH"), ("GET k", "NOAUTH"),
                ("CAIRN.WITH quorum GET k", "NOAUTH"), ("CAIRN.ONCE token SET k v", "NOAUTH"), ("AUTH app " + SECRET, b"OK"),
                ("AUTH root wrong", "WRONGPASS"), ("GET k", "NOPERM"), ("RESET", b"RESET"), ("GET app:1", "NOAUTH"))
    bad_rules(admin)
    libraries(nodes[1].client)
    secrets_stay_hidden(cluster, admin)

    nodes[2].kill()
    wait_for(lambda: admin("ACL", "SETUSER", "app", "resetpass", ">next") == b"OK", "a change without a node")
    users = admin("ACL", "LIST")
    nodes[2].start()
    expect(first_answer(nodes[2], "GET", "k").startswith("NOAUTH"), "a node that starts lets everybody in")
    nodes[2].wait_ready()
    expect(first_answer(nodes[2], "AUTH", "app", SECRET).startswith("WRONGPASS"), "a node that was away takes the old password")
    cluster.kill()
    for node in nodes:
        node.start()
    for node in nodes:
        expect(first_answer(node, "SET", "k", "w").startswith("NOAUTH"), "a cluster that starts lets everybody in")
    cluster.wait_ready()
    answers(login(nodes[1], "root"), ("ACL LIST", users), ("GET k", b"v"))


def main():
    runner = Runner(__doc__)
    full = runner.arguments.full
    seed, rounds = int(time.time()) if full else 1, 8 if full else 2
    print("  seed %d" % seed, flush=True)
    runner.check("users_beside_redis", lambda workspace: beside_redis(workspace, 200000 if full else 4000, seed))
    runner.check_with("VALKEY_9", "users_beside_valkey", lambda workspace, valkey: beside_valkey(workspace, valkey, 50000 if full else 4000, seed))
    runner.check("users_paths_in_a_keyspace", lambda workspace: in_keyspaces(workspace, rounds, seed, 5))
    if full:
        runner.check("users_paths_in_default", lambda workspace: in_keyspaces(workspace, rounds, seed, 0))
    runner.check("users_paths_in_databases", lambda workspace: in_databases(workspace, rounds if full else 1, seed))
    runner.check("users_revocation", lambda workspace: revocation(workspace, 300 if full else 9))
    runner.check("users_first", first_users)
    runner.check("users_logins", logins)
    runner.finish()


if __name__ == "__main__":
    main()
