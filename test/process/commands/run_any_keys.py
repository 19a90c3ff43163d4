#!/usr/bin/env python3
"""Commands, transactions and scripts take keys of any slots, ranges and nodes, as on one Redis.

  equal     Random ones get the replies of a redis-server, and leave the same contents. With --full: 200,000.
  woken     So do clients that wait at several keys.
  faults    Lists and a bank show no anomaly while nodes are killed and paused, and ranges change. With --full: for 10 minutes.
  merges    Neither do they while the keyspace merges into one range and splits again.
  locks     Within 3 s of the death or pause of the node that coordinates transactions, their keys can be written.
  stops     A node that gets SIGTERM finishes the transactions that it has read, also one that takes longer than a second.
  given_up  The transaction of a client that has closed does not run after a long wait for a key.
  shown     The admin API, the metrics, INFO, the command line and SLOWLOG show transactions, waits and the hottest locks.
  stay      They show intents for as long as the range that decides them does not answer.

The names of the checks have the sharding of the keyspace. Those with `whole` run only with --full."""
import collections
import itertools
import json
import random
import signal
import socket
import threading
import time

from any_keys_differential import FAMILIES, LIBRARY, SpreadComparison, SpreadGrammar
from any_keys_load import Load
from harness import beside_redis
from harness.admin_api import ask, check_against
from harness.cluster import Cluster, expect, expect_in_time, info, metrics, wait_for
from harness.command_line import run_cairnd
from harness.operations import call, contend, create_keyspace, get, merge, order, post, reshape_at_random
from harness.redis_server import redis_port
from harness.resp import Client, Error, encode
from harness.runner import Runner
from harness.stopwatch import Stopwatch

SIZES = (4, 40, 4, 600, 40, 7000)  # the last only with --full
SPLIT_KEYS = ("b", "l", "sp", "w2")  # between the keys of the grammar
LOCKS_GONE = 3.0
# A command that waits, one that ends the wait, and one that shows what is left.
WAITS = [("BLPOP a b c 0", "RPUSH c 1 2", "LRANGE c 0 -1"), ("BRPOP a b c 0", "RPUSH b 1 2", "LRANGE b 0 -1"),
         ("BLMPOP 0 3 a b c LEFT COUNT 2", "RPUSH b 1 2 3", "LRANGE b 0 -1"), ("BLMOVE a b LEFT RIGHT 0", "RPUSH a 1 2", "LRANGE b 0 -1"),
         ("BZPOPMIN a b c 0", "ZADD c 1 x 2 y", "ZRANGE c 0 -1"), ("BZMPOP 0 2 a b MAX", "ZADD b 1 x 2 y", "ZRANGE b 0 -1"),
         ("BLPOP a b 0", "RENAME list b", "EXISTS list b"), ("BLPOP a b 0", "LMOVE list a LEFT LEFT", "EXISTS list a"),
         ("BLPOP a b 0", "SORT list STORE b", "EXISTS b"), ("BLPOP a b 0", "EVAL \"return redis.call('RPUSH', 'b', 1)\" 1 c", "EXISTS b"),
         ("XREAD BLOCK 0 STREAMS s t 0 0", "XADD t 1-1 f v", "XLEN t"),
         ("XREADGROUP GROUP g me BLOCK 0 STREAMS s t > >", "XADD s 1-1 f v", "XPENDING s g")]
BEFORE_WAITS = ["RPUSH list 7", "XGROUP CREATE s g $ MKSTREAM", "XGROUP CREATE t g $ MKSTREAM"]


def start(workspace, sharding):
    return Cluster(workspace.path, 3, {"cluster.sharding": "whole"} if sharding == "whole" else {}).start()


def ordered_database(cluster):
    number = create_keyspace(cluster, name="ordered", sharding="range")["number"]
    for count, key in enumerate(reversed(SPLIT_KEYS), 1):
        ranges = wait_for(lambda: (found := get(cluster, "/v1/ranges?keyspace=ordered")) and len(found) == count and found, "the ranges")
        order(cluster, "/v1/ranges/%d/split?key=%s" % (min(one["id"] for one in ranges), key))
    for port in cluster.ports():
        with Client(port) as client:
            wait_for(lambda: client("SELECT", number) == b"OK", "the keyspace at port %d" % port)
    return number


def equal(workspace, sharding, wanted, sizes):
    """Random commands on keys of different ranges get the replies of Redis."""
    cluster = start(workspace, sharding)
    database, compared = ordered_database(cluster) if sharding == "range" else 0, 0
    with redis_port() as reference:
        for port in (cluster.ports()[0], reference):
            with Client(port) as client:
                expect(client("FUNCTION", "LOAD", LIBRARY) == b"any_keys", "the functions were not loaded")
        with Client(reference) as client:
            client("CONFIG", "SET", "hz", 500)  # timeouts are met to 2 ms
        for seed in itertools.count():
            turn, family = divmod(seed, len(FAMILIES))
            if family == 0 and compared >= wanted:
                break
            size, proto = sizes[(turn + family) % len(sizes)], 2 + (seed + turn // 2) % 2
            # Another prefix gives the keys other slots.
            grammar = SpreadGrammar(random.Random(seed), FAMILIES[family], size, "" if sharding == "range" else "%d:" % seed)
            rival = SpreadComparison(cluster.ports()[(seed + 1) % 3], reference, proto, database)
            comparison = SpreadComparison(cluster.ports()[(seed + turn) % 3], reference, proto, database, rival)
            try:
                rival.run([["FLUSHALL"]] + grammar.filling())
                comparison.episode(grammar, min(200, max(20, wanted // 250)))
            except Exception:
                print("  episode %d: %s, about %d elements" % (seed, grammar.family, size))
                raise
            compared += comparison.commands
            comparison.close()
            rival.close()
    print("  %d replies equal, in %d episodes" % (compared, seed), flush=True)


def woken(workspace, sharding):
    """A client that blocks on keys of different ranges is woken as in Redis."""
    # The short wait of the second connection gives the first one time to block. Nothing depends on that.
    scenes = [["b 1 " + command for command in BEFORE_WAITS] + ["a 0 " + wait, "b 1 BLPOP nothing 0.01", "b 1 " + end, "a 1", "c 1 " + look]
              for wait, end, look in WAITS]
    ports = start(workspace, sharding).ports()
    with redis_port() as reference:
        with Client(reference) as client:
            client("CONFIG", "SET", "hz", 500)
        for number, scene in enumerate(scenes):
            ours, theirs = (list(beside_redis.play(these, scene, 2 + number % 2))
                            for these in (ports[number % 3:] + ports[:number % 3], [reference]))
            for (step, got), (_, wanted) in zip(ours, theirs):
                expect(got == wanted != "silence", "%s: %s\n  cairn %r\n  redis %r" % (WAITS[number][0], step, got, wanted))


def faults(workspace, sharding, rounds, seconds):
    """The history of cross-range transactions stays valid while ranges change and leaders are killed or paused."""
    cluster = start(workspace, sharding)
    load, chance, struck = Load(cluster.ports(), workspace.path, 12), random.Random(1), collections.Counter()
    end = time.monotonic() + seconds
    try:
        for number in itertools.takewhile(lambda number: number < rounds or time.monotonic() < end, itertools.count()):
            for _ in range(3):
                struck[reshape_at_random(cluster, chance)] += 1
                load.advance(300)
            victim = cluster.leader_of(chance.choice(["transfers", "account0", "account1"]))
            struck["pause" if number % 2 else "kill"] += 1
            victim.process.send_signal(signal.SIGSTOP) if number % 2 else victim.kill()
            load.advance(100)
            victim.process.send_signal(signal.SIGCONT) if number % 2 else victim.start()
            cluster.wait_ready().wait_caught_up()
    finally:
        load.ending = True
    del struck[""]
    print("  %s, %d transfers, under %s" % (load.judge(), load.transfers_acknowledged, dict(struck)), flush=True)


def merges(workspace, rounds):
    """The history of transactions stays valid while their range splits and merges, also if its leader is killed."""
    cluster = Cluster(workspace.path, 3, {"cluster.ranges": 1, "cluster.balance": False}).start()
    load = Load(cluster.ports(), workspace.path, 12)

    def ranges():
        return get(cluster, "/v1/ranges?keyspace=default")

    try:
        for number in range(rounds):
            for request, count in ("split", 2), ("merge", 1):
                load.advance(300)
                first = min(ranges(), key=lambda one: one["slots"])["id"]
                victim = cluster.leader_of("transfers")
                wait_for(lambda: post(cluster, "/v1/ranges/%d/%s" % (first, request))[0] == 202, request, 30)
                if number % 2 == 1:
                    victim.kill()
                    victim.start()
                    cluster.wait_ready().wait_caught_up()
                if request == "merge":
                    merge(cluster, first)
                wait_for(lambda: len(ranges()) == count, "%d ranges" % count, 30)
    finally:
        load.ending = True
    print("  %s, %d transfers, under %d splits and merges" % (load.judge(), load.transfers_acknowledged, rounds), flush=True)


class Coordinated(threading.Thread):
    """Counts some keys up together, as fast as it can."""

    def __init__(self, port, number):
        super().__init__(daemon=True)
        self.port, self.keys, self.answered, self.ending = port, ["%s%d" % (name, number) for name in "abcd"], 0, False
        script = "for _, key in ipairs(ARGV) do redis.call('INCR', key) end return {}"
        self.commands = [[["MULTI"], *(["INCR", key] for key in self.keys), ["EXEC"]], [["EVAL", script, 4, *self.keys, *self.keys]],
                         [["EVAL", script, 0, *self.keys], ["MGET", *self.keys]]][number % 3]
        self.errors = []
        self.start()

    def run(self):
        try:
            with Client(self.port, 30) as client:
                while not self.ending:
                    replies = client.pipeline(self.commands * 10)
                    self.errors += [reply for reply in replies if isinstance(reply, Error)]
                    self.answered += isinstance(replies[-1], list)
        except OSError:
            pass


def write_all(port, keys):
    with Client(port, 30) as client:
        def written():
            keys[:] = [key for key, reply in zip(keys, client.pipeline([["INCRBY", key, 0] for key in keys])) if isinstance(reply, Error)]
            return not keys
        wait_for(written, "a write of every key")


def locks(workspace, sharding, rounds):
    """The locks of a killed or paused coordinator are released in time, and its transactions stay atomic."""
    cluster, waits = start(workspace, sharding), []
    for number in range(rounds):
        victim, other, pauses = cluster.nodes[number % 3], cluster.nodes[(number + 1) % 3], number % 2
        clients = [Coordinated(victim.client, i) for i in range(12)]
        wait_for(lambda: all(client.answered > 1 for client in clients), "transactions of every client")
        victim.process.send_signal(signal.SIGSTOP if pauses else signal.SIGKILL)
        with Stopwatch() as watch:
            write_all(other.client, [key for client in clients for key in client.keys])
        waits.append(watch.seconds())
        expect_in_time(waits[-1], LOCKS_GONE, "the keys of the %s node were written" % ("paused" if pauses else "killed"))
        for client in clients:
            client.ending = True
        if pauses:
            victim.process.send_signal(signal.SIGCONT)
        else:
            victim.kill()
            victim.start()
        cluster.wait_ready().wait_caught_up()
        with other.client_connection() as reader:
            for client in clients:
                client.join()
                values = reader("MGET", *client.keys)
                expect(values == values[:1] * len(client.keys), "%s are %s" % (client.keys, values))
    print("  all keys written after %s s" % " ".join("%.2f" % wait for wait in waits), flush=True)


SLOW = """local function now() local t = redis.call('TIME') return t[1] + t[2] / 1e6 end
          local start = now() while now() < start + 3 do for i = 1, 1e5 do end end return redis.call('INCR', KEYS[1])"""


def given_up(workspace):
    """A cross-range write that waits for a lock is not applied after its client has closed the connection."""
    node = start(workspace, "hash").nodes[0]
    with node.client_connection() as holder, node.client_connection() as closing:
        holder.send("EVAL", SLOW, 1, "b")
        wait_for(lambda: b"cmd=eval" in closing("CLIENT", "LIST"), "the script")
        closing("GET", "{b}other")  # The leader has the script by now.
        closing.send("MSET", "b", 0, "a", "old")
        closing.socket.shutdown(socket.SHUT_WR)
        reply = closing.read()
        holder.read()
        expect("closed the connection" in str(reply) and holder("MGET", "a", "b") == [None, b"1"], "MSET got %r" % reply)


def stops(workspace, rounds):
    """A node that is stopped in order finishes the transactions that it coordinates, without an error for any client."""
    cluster = start(workspace, "hash")
    owned = {cluster.leader_of("busy%d" % i).number: "busy%d" % i for i in range(30)}
    for number in range(rounds):
        victim, owner = cluster.nodes[number % 3], cluster.nodes[(number + 1) % 3]
        busy = owned[owner.number]  # A range that goes back to its owner would let the script begin again.
        wait_for(lambda: cluster.leader_of(busy) is owner, "the owner's lead")
        clients = [Coordinated(node.client, i + 6 * n) for n, node in enumerate(cluster.nodes) for i in range(6)]
        wait_for(lambda: all(client.answered > 1 for client in clients), "transactions of every client")
        with owner.client_connection() as holder, victim.client_connection() as patient:
            holder.send("EVAL", SLOW, 1, busy)
            patient("GET", "{%s}other" % busy)  # The leader has the script by now.
            patient.socket.sendall(encode("PING") + encode("MSET", busy, 0, "quiet", 0))
            patient.read()
            victim.terminate()
            reply = patient.read()
        for client in clients:
            client.ending = True
        for client in clients:
            client.join()
        errors = [error for client in clients for error in client.errors]
        expect(reply == b"OK" and not errors, "the long transaction got %r; %d errors: %s" % (reply, len(errors), errors[:3]))
        victim.start()
        cluster.wait_ready().wait_caught_up()


def transactions_text(node, *options):
    return run_cairnd("transactions", "--address", "127.0.0.1:%d" % node.admin, *options, timeout=30).stdout


def shown(workspace):
    """The slow log, the admin API, INFO, the metrics and the command line agree about transactions and their hottest locks."""
    cluster = start(workspace, "hash")
    node = cluster.nodes[0]

    def own(one):
        return call(one, "GET", "/v1/node/transactions")[1]
    script = "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])"
    with node.client_connection() as client:
        client("CONFIG", "SET", "slowlog-log-slower-than", 1)
        for words in (["MSET", "a", 1, "b", 2], ["MULTI"], ["INCR", "a"], ["INCR", "b"], ["EXEC"], ["EVAL", script, 2, "a", "b"], ["MSETNX", "a", 0, "b", 0]):
            client(*words)
        slow = [b" ".join(entry[3]).decode() for entry in client("SLOWLOG", "GET", 100)]
    expect({"MSET a 1 b 2", "EXEC INCR a INCR b", "EVAL %s 2 a b" % script} <= set(slow), "the slow log: %s" % slow)
    first = own(node)
    expect([first[name] for name in ("committed", "commits", "read", "failed")] == [3, 3, 1, 0], "the figures: %s" % first)
    expect(first["duration_us"]["count"] == 4 and 0 < first["duration_us"]["p50"] <= first["duration_us"]["p99"], "the times: %s" % first)

    def is_hot(key, name, shown_as):
        contend(cluster.nodes, ["MSET", key, 1, key + b"2", 2, key + b"3", 3])
        return any(lock.get(name, "").startswith(shown_as) for one in cluster.nodes for lock in own(one)["hot_locks"])
    wait_for(lambda: is_hot(b"\x1b[1m", "key", "\x1b[1m"), "a wait for a key with a control character")
    wait_for(lambda: is_hot(b"\xff", "key_escaped", "%FF"), "a wait for a key that is no text")

    def at_rest():
        answer = get(cluster, "/v1/transactions")
        by_id = sorted(cluster.nodes, key=lambda one: int(info(one.client, "consensus")["node_id"]))
        current = [one["figures"] for one in answer["nodes"]] == [own(one) for one in by_id]
        return current and answer["together"]["intents"] + answer["together"]["decisions"] == 0 and answer
    answer = wait_for(at_rest, "the figures of all nodes, without open records")
    document = get(cluster, "/v1/openapi.json")
    for path in ("/v1/transactions", "/v1/node/transactions"):
        check_against(document, document["paths"][path]["get"], ask(node.admin, "GET", path), path)
    together, pages = answer["together"], [metrics(one.admin) for one in cluster.nodes]
    for field, metric, in_info in (("committed", 'cairn_transactions_total{outcome="committed"}', "transactions_committed"),
                                   ("read", 'cairn_transactions_total{outcome="read"}', "transactions_read"),
                                   ("commits", "cairn_transaction_commits_total", "transaction_commits"),
                                   ("retries", "cairn_transaction_retries_total", "transaction_retries"),
                                   ("lock_waits", "cairn_transaction_lock_waits_total", "transaction_lock_waits")):
        sums = sum(page[metric] for page in pages), sum(int(info(port, "stats")[in_info]) for port in cluster.ports())
        expect(sums == (together[field],) * 2, "%s is %d, and in the metrics and INFO %s" % (field, together[field], sums))
    waits = [lock["waits"] for lock in together["hot_locks"]]
    expect(waits == sorted(waits, reverse=True) and 0 < sum(waits) <= together["lock_waits"], "the hottest locks: %s" % together)
    for text in (transactions_text(node), transactions_text(node, "--node", "all")):
        expect("\\x1b[1m" in text and "\\xff" in text and "\x1b" not in text, "the keys at a terminal: %r" % text)
    expect(json.loads(transactions_text(node, "--json")) == answer, "--json")
    with node.client_connection() as client:
        expect(client("CONFIG", "SET", "requirepass", "a password") == b"OK", "a password")
    statuses = [ask(one.admin, "GET", path).status for one in cluster.nodes for path in ("/v1/transactions", "/v1/node/transactions")]
    expect(set(statuses) == {401}, "keys without a token: %s" % statuses)
    expect("\\xff" in transactions_text(node), "the node's owner sees no keys")


def stay(workspace):
    """While a participant is paused, the admin API shows the age of the open intents and names the missing node."""
    cluster = Cluster(workspace.path, 3, {"cluster.replication_factor": 1}).start()
    node, victim = cluster.nodes[0], cluster.nodes[2]

    def oldest():
        return max(metrics(one.admin)["cairn_transaction_oldest_intent_seconds"] for one in cluster.nodes[:2])
    clients = [Coordinated(node.client, i) for i in range(12)]
    wait_for(lambda: all(client.answered > 0 for client in clients), "transactions of every client")

    def paused_with_intents():
        victim.process.send_signal(signal.SIGSTOP)
        if all(get(cluster, "/v1/node/transactions")["intents"] > 0 for _ in range(30)):
            return True
        victim.process.send_signal(signal.SIGCONT)
        return False
    try:
        wait_for(paused_with_intents, "a pause between an intent and its decision")
        wait_for(lambda: oldest() > 0.5, "an intent that stays")
        wait_for(lambda: (answer := get(cluster, "/v1/transactions"))["together"]["intents"] > 0 and len(answer["missing"]) == 1, "it, and the missing node")
        expect("is not counted" in transactions_text(node), "the missing node on the command line")
    finally:
        for client in clients:
            client.ending = True
        victim.process.send_signal(signal.SIGCONT)
    for client in clients:
        client.join()
    wait_for(lambda: oldest() == 0, "the end of the intents")


def main():
    runner = Runner(__doc__)
    full = runner.arguments.full
    sizes = SIZES if full else SIZES[:-1]
    runner.check("any_keys_range_equal", lambda w: equal(w, "range", 50_000 if full else 500, sizes))
    for sharding in ("hash", "whole") if full else ("hash",):
        long = full and sharding == "hash"
        runner.check("any_keys_%s_equal" % sharding, lambda w: equal(w, sharding, 200_000 if long else 20_000 if full else 2500, sizes))
        runner.check("any_keys_%s_woken" % sharding, lambda w: woken(w, sharding))
        seconds = 600 if long and not runner.arguments.rounds else 0
        runner.check("any_keys_%s_faults" % sharding, lambda w: faults(w, sharding, runner.rounds(2, 6), seconds))
        runner.check("any_keys_%s_locks" % sharding, lambda w: locks(w, sharding, runner.rounds(2, 12)))
    runner.check("any_keys_hash_merges", lambda w: merges(w, runner.rounds(2, 40)))
    runner.check("any_keys_hash_stops", lambda w: stops(w, runner.rounds(1, 9)))
    runner.check("any_keys_hash_given_up", given_up)
    runner.check("any_keys_hash_shown", shown)
    runner.check("any_keys_hash_stay", stay)
    runner.finish()


if __name__ == "__main__":
    main()
