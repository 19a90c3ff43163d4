#!/usr/bin/env python3
"""Many clients send large commands at once, and the node stays near its memory.budget."""
import concurrent.futures
import os
import pathlib

from harness.cluster import FIXED_LEADERS, Cluster, expect, info, metrics, wait_for
from harness.resp import Error, encode
from harness.runner import Runner
from peak_memory import MIB, peak_mib

PEAK_MAX = 1.25  # of the budget
# A command that runs alone gets 100 MiB on top of what the node holds already (docs/operating/hardware.md), so that the longest string
# works with any budget. Only checks that mix loads add this to their bound. With a budget of 192 MiB, all loads at once take 260 to
# 290 MiB. LRANGE takes 329 MiB right after the writes of 4 MiB elements, and 157 MiB on a quiet node.
LONE_COMMAND_MIB = 100
REFUSAL = "OOM the node's memory.budget"


def at_once(node, commands):
    """Sends each command on a connection of its own. Returns the beginnings of the replies."""
    def run(words):
        with node.client_connection(120) as client:
            client.socket.sendall(encode(*words) + encode("ECHO", "the end"))
            first = tail = client.socket.recv(1 << 16)
            while not tail.endswith(b"the end\r\n"):
                expect(more := client.socket.recv(1 << 18), "%s: the connection has ended" % words[0])
                tail = tail[-16:] + more
            return first[:100].decode(errors="replace")
    with concurrent.futures.ThreadPoolExecutor(len(commands)) as threads:
        return list(threads.map(run, commands))


def served(replies):
    """Returns how many commands were served. The others must have been refused by name."""
    errors = [reply for reply in replies if reply.startswith("-")]
    expect(all(reply.startswith("-" + REFUSAL) for reply in errors), errors[:1])
    return len(replies) - len(errors)


def send_all(node, commands):
    with node.client_connection(120) as client:
        for words in commands:
            expect(not isinstance(reply := client(*words), Error), "%s: %s" % (words[0], reply))


def in_batches(head, count, item):
    return ([*head, *(word for i in range(at, min(at + 1000, count)) for word in item(i))] for at in range(0, count, 1000))


def readers(node, _items):
    send_all(node, in_batches(["HSET", "hash"], 10_000, lambda i: (i, os.urandom(1000))))
    return lambda: served(at_once(node, [("HGETALL", "hash")] * 60)) > 0


def high_bits(node, _items):
    return lambda: served(at_once(node, [("SETBIT", "bits%d" % i, 32 * MIB * 8 - 1, 1) for i in range(10)])) == 10


def long_strings(node, _items):
    value = os.urandom(8_000_000)
    return lambda: served(at_once(node, [("SET", "text%d" % i, value) for i in range(20)])) == 20


def all_keys(node, items):
    send_all(node, in_batches(["MSET"], items, lambda i: ("{%d}user:profile:%010d" % (i // 1000, i), 1)))
    return lambda: served(at_once(node, [("KEYS", "*")] * 6)) > 0


def stored_union(node, items):
    send_all(node, in_batches(["SADD", "{s}from"], items, lambda i: ("member:%010d" % i,)))

    def load():
        count = served(at_once(node, [("SUNIONSTORE", "{s}to", "{s}from")])) * items
        with node.client_connection() as client:
            return client("SCARD", "{s}to") == count
    return load


def open_transactions(node, _items):
    def load():
        clients = [node.client_connection(120) for _ in range(400)]
        commands = [("MULTI",)] + [("SET", "{t}%d" % i, "x" * 30_000) for i in range(30)]
        errors = [[reply for reply in client.pipeline(commands) if isinstance(reply, Error)] for client in clients]
        for client in clients:
            client.close()
        return [] in errors and all(error.startswith(REFUSAL) for some in errors for error in some)
    return load


def tracked_keys(node, items):
    def load():
        with node.client_connection(120) as client:
            client.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON")])
            invalidated = 0
            for words in in_batches(["MGET"], items, lambda i: ("{%d}tracked:%020d" % (i // 1000, i),)):
                client.send(*words)
                while client.read()[0] == b"invalidate":
                    invalidated += 1
            return invalidated > items // 2
    return load


LOADS = {readers: 192, high_bits: 192, long_strings: 192, all_keys: 192, stored_union: 192, open_transactions: 128, tracked_keys: 128}


def forget_peak(node):
    pathlib.Path("/proc/%d/clear_refs" % node.pid).write_text("5")


def keeps_budget(workspace, loads, items, nodes=1):
    """Under these loads, the peak memory of every node stays near its budget."""
    budget = max(LOADS[load] for load in loads)
    cluster = Cluster(workspace.path, nodes, {"memory.budget": "%dMiB" % budget, "cluster.wait_for_leader": "60s", **FIXED_LEADERS}).start()
    asked = next((node for node in cluster.nodes if node is not cluster.leader_of("hash")), cluster.nodes[0])
    prepared = [load(asked, items) for load in loads]
    with concurrent.futures.ThreadPoolExecutor(len(prepared)) as threads:
        results = list(threads.map(lambda load: load(), prepared))
    peak = max(map(peak_mib, cluster.nodes))
    print("  peak: %.0f MiB, %.2f of the budget" % (peak, peak / budget))
    expect(all(results) or len(loads) > 1, "the load was not served")
    most = PEAK_MAX * budget + (LONE_COMMAND_MIB if len(loads) > 1 else 0)
    expect(peak <= most, "a node has taken %.0f MiB with a budget of %d" % (peak, budget))


def one_command_alone(workspace):
    """The smallest budget still takes and gives the longest string."""
    node = Cluster(workspace.path, 1, {"memory.budget": "64MiB"}).start().nodes[0]
    value = os.urandom(32 * MIB)
    with node.client_connection(120) as client:
        expect(client("SET", "text", value) == b"OK" and client("GET", "text") == value, "a string of 32 MiB")
        expect(client("MGET", *["text"] * 4).startswith(REFUSAL), "a reply of twice the budget")


def nothing_stays_behind(workspace):
    """A value that a command has put together is freed with that command, on every thread that evaluates."""
    settings = {"memory.budget": "384MiB", "storage.memtable_budget_bytes": "8MiB"}  # Freed memtables are kept for reuse.
    node = Cluster(workspace.path, 1, settings).start().nodes[0]
    last = 32 * MIB - 1

    def uncounted_mib():
        parts = {name: value for name, value in metrics(node.admin).items() if name.startswith("cairn_memory_bytes")}
        counted = sum(value for name, value in parts.items() if "other" not in name and "allocator_free" not in name)
        return (int(info(node.client, "memory")["allocator_allocated"]) - counted) / MIB
    most = uncounted_mib() + 44  # The longest string takes 40 MiB from the allocator, and storage keeps 15 to 27 for reuse.
    script = "for i = 1, ARGV[1] do end return redis.call('SETRANGE', KEYS[1], %d, 'x')" % last
    for words in (("SETBIT", "a", 8 * last, 1), ("BITFIELD", "a", "SET", "u8", 8 * last, 1), ("SETRANGE", "a", last, "x"),
                  ("EVAL", script, 1, "a", 1), ("EVAL", script, 1, "a", 10**7)):
        send_all(node, [words, ("DEL", "a")])
        wait_for(lambda: uncounted_mib() < most, "the memory of %s is free" % (words,), 20)


# For each group of commands, the commands that make its large key.
LARGE = {
    "string": lambda key: [("SET", key, os.urandom(8 * MIB))],
    "hash": lambda key: in_batches(["HSET", key], 8000, lambda i: (i, os.urandom(1000))),
    "list": lambda key: in_batches(["RPUSH", key], 8000, lambda i: (os.urandom(1000),)),
    "set": lambda key: in_batches(["SADD", key], 8000, lambda i: (os.urandom(1000),)),
    "sorted-set": lambda key: in_batches(["ZADD", key], 8000, lambda i: (i, os.urandom(1000))),
    "stream": lambda key: [("XADD", key, "*", "field", os.urandom(40_000)) for _ in range(200)],
    "json": lambda key: [("JSON.SET", key, "$", "[%s]" % ",".join(['"%s"' % ("x" * 1000)] * 8000))],
}
SAME_KEYS = {"bitmap": "string", "generic": "hash", "geo": "sorted-set"}
WORDS = {"start": 0, "stop": -1, "end": -1, "min": "-inf", "max": "+inf", "count": 8000, "cursor": 0, "path": "$", "timeout": 0.01,
         "pattern": "*"}


def as_map(pairs):
    return dict(zip(pairs[::2], pairs[1::2]))


def words_for(arguments, source, target):
    """Fills in the required arguments of COMMAND DOCS, and a count, so that the command does as much as it can."""
    for argument in map(as_map, arguments):
        name, kind = argument[b"name"].decode(), argument[b"type"]
        if b"optional" in argument.get(b"flags", []) and name not in ("count", "path"):
            continue
        if b"token" in argument:
            yield argument[b"token"]
        if kind in (b"oneof", b"block"):
            yield from words_for(argument[b"arguments"][:1 if kind == b"oneof" else None], source, target)
        elif kind == b"key":
            yield target if name.startswith(("dest", "new")) else source
        elif name == "member" and "sorted-set" in source:
            # Such a member is part of the keys of two rows, and storage copies keys without counting them. That is a documented limit
            # (docs/operating/hardware.md): ZINCRBY with a member of 4 MiB takes this node to 870 MiB. SADD stays at 147 MiB.
            yield b"x" * (64 << 10)
        elif name in ("value", "element", "member", "message"):
            yield b"x" * (4 * MIB)
        elif kind != b"pure-token":
            yield {"start": "-", "end": "+"}.get(name, 1) if "stream" in source else WORDS.get(name, 1)


def every_command(workspace):
    """Each command of the table that has keys runs on a key of 8 MB, from 24 clients."""
    budget = 192
    node = Cluster(workspace.path, 1, {"memory.budget": "%dMiB" % budget}).start().nodes[0]
    client = node.client_connection(120)
    for group, fill in LARGE.items():
        send_all(node, fill("{k}" + group))
    writes = {row[0] for row in client("COMMAND") if b"write" in row[2]}
    above, count = {}, 0
    for name, page in as_map(client("COMMAND", "DOCS")).items():
        page = as_map(page)
        group = page[b"group"].decode()
        master = "{k}" + (group if group in LARGE else SAME_KEYS.get(group, "string"))
        source = master + ":copy" if name in writes else master
        commands = [(name, *words_for(page.get(b"arguments", []), source, "{k}to%d" % i)) for i in range(24)]
        if source not in commands[0]:
            continue
        if name in writes:
            send_all(node, [("COPY", master, source, "REPLACE")])
        forget_peak(node)
        at_once(node, commands)
        count += 1
        if peak_mib(node) > PEAK_MAX * budget + LONE_COMMAND_MIB:
            above[name.decode()] = round(peak_mib(node))
        client("DEL", *("{k}to%d" % i for i in range(24)))
    print("  %d commands" % count)
    expect(count > 150 and not above, "with a budget of %d MiB: %s" % (budget, above))


def main():
    runner = Runner(__doc__)
    items = runner.rounds(200_000, 1_000_000)
    for load in LOADS:
        runner.check("memory_" + load.__name__, lambda workspace, load=load: keeps_budget(workspace, [load], items))
    runner.check("memory_one_command_alone", one_command_alone)
    runner.check("memory_nothing_stays_behind", nothing_stays_behind)
    if runner.rounds(False, True):
        runner.check("memory_forwarded_readers", lambda workspace: keeps_budget(workspace, [readers], items, 3))
        runner.check("memory_all_loads", lambda workspace: keeps_budget(workspace, list(LOADS), items))
        runner.check("memory_every_command", every_command)
    runner.finish()


if __name__ == "__main__":
    main()
