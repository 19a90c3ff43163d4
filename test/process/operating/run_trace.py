#!/usr/bin/env python3
"""CAIRN.TRACE and `cairnd trace` on real nodes: their replies, rights, refusals and limits. The simulator checks the steps themselves."""
import json
import re
import signal

from harness.admin_api import ask
from harness.cluster import Cluster, expect, wait_for
from harness.command_line import cairnd
from harness.resp import Error
from harness.runner import Runner

SECRET = "hunter2-value"


def traced(client, *command):
    """Returns the parts of the reply by name, and under `kinds` the kinds of its steps."""
    reply = client("CAIRN.TRACE", *command)
    expect(not isinstance(reply, Error), "%s gets %s" % (command, reply))
    parts = {name.decode(): value for name, value in (reply.items() if isinstance(reply, dict) else zip(reply[::2], reply[1::2]))}
    expect(SECRET not in str(parts["steps"]), "a step shows data: %s" % parts["steps"])
    return {**parts, "kinds": [step[3].decode() for step in parts["steps"]]}


def has(trace, reply, *kinds):
    rest = iter(trace["kinds"])
    expect(trace["reply"] == reply and all(kind in rest for kind in kinds), "%s and %s are not in %s" % (reply, kinds, trace))


def refused(client, command, text):
    reply = client(*command.split())
    expect(isinstance(reply, Error) and text in reply, "%s gets %s" % (command, reply))


def forms_of_commands(client):
    write = traced(client, "SET", SECRET, SECRET)
    has(write, b"OK", "received", "evaluated", "appended", "on-disk", "committed", "answered")
    expect(write["kinds"].count("applied") == 3 and write["silent_nodes"] == [] and write["dropped_steps"] == 0, "not all nodes: %s" % write)
    has(traced(client, "GET", SECRET), SECRET.encode(), "evaluated", "memtable", "answered")
    wrong = traced(client, "INCR", SECRET)
    expect(isinstance(wrong["reply"], Error) and "evaluated" in wrong["kinds"], "an error of the evaluation has its steps: %s" % wrong)
    has(traced(client, "CAIRN.WITH", "ALL", "CAIRN.ONCE", "token", "INCR", "n"), 1, "committed")
    expect(client.pipeline([["MULTI"], ["INCR", "a"], ["PING"], ["INCR", "b"]])[-1] == b"QUEUED", "a transaction")
    has(traced(client, "EXEC"), [1, b"PONG", 1], "locked", "locked", "prepare-round", "prepared", "commit-round", "decided", "answered", "resolved")
    has(traced(client, "EVAL", "return redis.call('INCR', KEYS[1])", 1, "a"), 2, "appended")
    has(traced(client, "DBSIZE"), 4, "answered")
    has(traced(client, "MEMORY", "USAGE", "none"), None, "evaluated")
    expect(b"cmdstat_cairn.trace:calls=" in client("INFO", "commandstats"), "traces are not counted")
    has(traced(client, "BLPOP", "empty", "0.01"), None, "evaluated")
    replies = client.pipeline([["INCR", "a"], ["CAIRN.TRACE", "INCR", "a"], ["INCR", "a"], ["CAIRN.TRACE", "GET", "a"]])
    expect([replies[0], replies[1][1], replies[2], replies[3][1]] == [3, 4, 5, b"5"], "the order in a pipeline: %s" % replies)
    client.send("CLIENT", "REPLY", "SKIP")
    client.send("CAIRN.TRACE", "INCR", "a")
    expect(client("GET", "a") == b"6", "a muted trace runs, and has no reply")
    client("HELLO", 3)
    has(traced(client, "HGETALL", "none"), {}, "evaluated")


def refusals(client):
    for command, text in (("CAIRN.TRACE", "wrong number"), ("CAIRN.TRACE GET", "wrong number"), ("CAIRN.TRACE NOPE k", "unknown command"),
                          ("CAIRN.TRACE PING", "takes a command on keys"), ("CAIRN.TRACE CAIRN.TRACE GET k", "stands once"),
                          ("CAIRN.WITH ALL CAIRN.TRACE GET k", "stands once"), ("CAIRN.TRACE CAIRN.WITH NOPE GET k", "consistency"),
                          ("CAIRN.TRACE EXEC", "without MULTI")):
        refused(client, command, text)


def rights(node, client):
    client("ACL", "SETUSER", "reader", "on", ">pw", "~own:*", "+@read", "+@connection")
    client("ACL", "SETUSER", "untraced", "on", ">pw", "~*", "+@read")
    with node.client_connection() as user:
        wait_for(lambda: user("AUTH", "reader", "pw") == b"OK", "the user")
        has(traced(user, "GET", "own:k"), None, "evaluated")
        refused(user, "CAIRN.TRACE GET other", "NOPERM")
        refused(user, "CAIRN.TRACE SET own:k v", "NOPERM")
        refused(user, "CAIRN.TRACE CAIRN.WITH ALL GET other", "NOPERM")
        wait_for(lambda: user("AUTH", "untraced", "pw") == b"OK", "the other user")
        refused(user, "CAIRN.TRACE GET own:k", "NOPERM")


def storage(cluster, client):
    for pair in (("{s}k", "old", "{s}l", "old"), ("{s}a", 1, "{s}z", 1)):
        client("MSET", *pair)
        for node in cluster.nodes:
            ask(node.admin, "POST", "/v1/storage/flush")
    has(traced(client, "GET", "{s}k"), b"old", "memtable", "filter", "table")
    has(traced(client, "GET", "{s}a"), b"1", "memtable", "table")
    client("SET", "h", "v")
    expect("scan" in traced(client, "KEYS", "h")["kinds"], "KEYS scans")


def limits(node, client):
    many = traced(client, "CAIRN.WITH", "ONE", "MGET", *range(2000))
    expect(len(many["reply"]) == 2000 and many["dropped_steps"] > 0 and len(many["steps"]) <= 1501, "%d steps" % len(many["steps"]))
    waiters = [node.client_connection() for _ in range(32)]
    for waiter in waiters:
        waiter.send("CAIRN.TRACE", "BLPOP", "queue", 0)
    wait_for(lambda: b"blocked_clients:32" in client("INFO", "clients"), "32 traced commands that block")
    refused(client, "CAIRN.TRACE SET refused 1", "BUSY")
    expect(client("EXISTS", "refused") == 0, "a refused command has run")
    for waiter in waiters:
        waiter.close()
    wait_for(lambda: not isinstance(client("CAIRN.TRACE", "GET", "k"), Error), "room after the clients have gone")


def command_line(node):
    address = ("--address", "127.0.0.1:%d" % node.admin)
    text = cairnd("trace", *address, "SET", "a key", 'quo"te\n\x1b')
    expect("WATERFALL" in text and text.count("on its disk") == 3 and text.endswith("reply: OK\n"), text)
    expect(re.search(r"\| *-*> *\| +gets the entry", text), "a message has no arrow: " + text)
    expect(cairnd("trace", *address, "GET", "a key").endswith('reply: "quo"te\\x0a\\x1b"\n'), "the value is shown safely")
    named = json.loads(cairnd("trace", *address, "--json", "LRANGE", "none", 0, -1))
    expect(named["steps"][0]["kind"] == "received" and named["reply"] == {"type": "array", "items": []}, str(named))
    cairnd("trace", *address, "NOPE", code=1, says="unknown command")
    cairnd("trace", *address, "--keyspace", "nowhere", "GET", "k", code=None, says="keyspace")


def silent_node(cluster, client):
    leader = cluster.leader_of("k")
    victim = next(node for node in cluster.nodes[1:] if node is not leader)
    victim.process.send_signal(signal.SIGSTOP)
    try:
        write = traced(client, "SET", "k", "v")
    finally:
        victim.process.send_signal(signal.SIGCONT)
    expect(write["reply"] == b"OK" and len(write["silent_nodes"]) == 1 and write["kinds"].count("on-disk") == 2, str(write))


def traces(workspace):
    """CAIRN.TRACE reports the steps of each form of command, within the user's rights and its limits, also with a silent node."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 2, "cluster.balance": False}).start()
    node = cluster.nodes[0]
    with node.client_connection() as client:
        wait_for(lambda: not isinstance(client("CAIRN.TRACE", "GET", "k"), Error), "the level of traces")
        wait_for(lambda: client("CAIRN.WITH", "ALL", "DEL", "a", "b") == 0, "all replicas")
        forms_of_commands(client)
    with node.client_connection() as client:
        refusals(client)
        rights(node, client)
        storage(cluster, client)
        limits(node, client)
        command_line(node)
        silent_node(cluster, client)


def main():
    runner = Runner(__doc__)
    runner.check("trace_commands", traces)
    runner.finish()


if __name__ == "__main__":
    main()
