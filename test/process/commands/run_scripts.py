#!/usr/bin/env python3
"""Scripts and functions on real nodes: beside redis-server, without end, on rows that are on disk, and through kills."""
import hashlib
import random
import threading

from harness.beside_redis import compare
from harness.cluster import Cluster, expect, metrics, wait_for
from harness.redis_server import is_after_7_0, redis_port
from harness.resp import Client, Error
from harness.runner import Runner

LIBRARY = ("#!lua name=lib\n"
           "redis.register_function{function_name='peek', flags={'no-writes'}, description='reads',"
           " callback=function(keys) return redis.call('get', keys[1]) end}")
COUNTER = "#!lua name=counter\nredis.register_function('count', function(keys) return redis.call('incr', keys[1]) end)"
MISSES = 'cairn_lsm_cache_misses_total{kind="block"}'
ONE = hashlib.sha1(b"return 1").hexdigest()
BLOCKS = """a 1 EVAL "return redis.call('blpop', 'none', 0)" 0"""
SCENES = [
    ["a 1 SCRIPT FLUSH", f"b 1 EVALSHA {ONE} 0", "a 1 SCRIPT LOAD 'return 1'", f"b 1 EVALSHA {ONE.upper()} 0",
     f"c 1 EVALSHA_RO {ONE} 1 k", f"c 1 SCRIPT EXISTS {ONE} x", "b 1 SCRIPT FLUSH ASYNC", f"a 1 SCRIPT EXISTS {ONE}",
     "a 1 SCRIPT FLUSH x", "a 1 SCRIPT LOAD 'return +'", "a 1 SCRIPT KILL", "a 1 FUNCTION KILL", "a 1 SCRIPT nosuch",
     "a 1 EVAL x -1", "a 1 EVAL x 2 k", "a 1 EVAL x x", "a 1 EVALSHA short 0"],
    ["a 1 MULTI", "a 1 SET k 1", """a 1 EVAL "return redis.call('incr', KEYS[1])" 1 k""",
     """a 1 EVAL "redis.call('incr', 'k') return redis.call('lpop', 'k')" 0""", f"a 1 EVALSHA {'0' * 40} 0",
     BLOCKS, "a 1 GET k", "a 1 EXEC", "b 1 GET k"],
    ["a 2 SUBSCRIBE one two", "b 1 PSUBSCRIBE o*", "b 1 SSUBSCRIBE shard",
     *('c 1 EVAL "return redis.pcall(unpack(ARGV))" 0 PUBSUB ' + words for words in (
         "NUMSUB one none", "numsub", "CHANNELS t*", "CHANNELS a b", "NUMPAT", "SHARDCHANNELS", "SHARDNUMSUB shard one"))],
    ["a 1 MULTI", "a 1 RANDOMKEY", "a 1 SET k 1", "a 1 KEYS *", "a 1 SCAN 0", "a 1 SCAN x", "a 1 DBSIZE", "a 1 RANDOMKEY",
     "a 1 MEMORY USAGE none", "a 1 MEMORY USAGE k x", "a 1 SELECT 1", "a 1 DBSIZE", "a 1 MEMORY USAGE k", "a 1 EXEC"],
    ['a 1 EVAL "return redis.pcall(unpack(ARGV))" 0 COMMAND ' + words for words in ("GETKEYS MSET a 1 b 2", "LIST FILTERBY PATTERN getran*")],
    ["a 1 WATCH k", """b 1 EVAL "return redis.call('set', 'k', 1)" 0""", "a 1 MULTI", "a 1 GET k", "a 1 EXEC"],
    ["a 0 BLPOP q 0", """b 1 EVAL "redis.call('rpush', 'q', 1, 2) return redis.call('lpop', 'q')" 0""", "a 1"],
    ["a 1 MSET a 1 b 2", """b 1 EVAL "redis.call('set', 'c', 3) redis.call('del', 'a') local k = redis.call('keys', '*')
        table.sort(k) return {k, redis.call('dbsize'), #redis.call('scan', 0, 'count', 100)[2]}" 0"""],
    ["""a 1 EVAL_RO "return redis.call('set', 'k', 1)" 0""", """a 1 EVAL "#!lua flags=no-writes\nredis.call('del', 'k')" 0""",
     """a 1 EVAL_RO "#!lua\nreturn 1" 0""", """a 1 EVAL "#!lua flags=x\nreturn 1" 0""", """a 1 EVAL "#!js\nreturn 1" 0""",
     """a 1 EVAL "return redis.call('multi')" 0""", """a 1 EVAL "return redis.pcall('subscribe', 'c')" 0"""],
    ["a 1 FUNCTION FLUSH", f'a 1 FUNCTION LOAD "{LIBRARY}"', f'b 1 FUNCTION LOAD "{LIBRARY}"', "b 1 SET k v",
     "c 1 FCALL_RO peek 1 k", "c 1 FCALL PEEK 1 k", "b 1 FCALL none 0", "b 1 FCALL peek x", "c 1 FUNCTION LIST WITHCODE",
     "c 1 FUNCTION LIST LIBRARYNAME x*", "a 1 FUNCTION STATS", f'''a 1 FUNCTION LOAD "{LIBRARY.replace('=lib', '=two')}"''',
     f'''b 1 FUNCTION LOAD REPLACE "{COUNTER.replace('=counter', '=lib')}"''', "c 1 FCALL peek 1 k", "a 1 FCALL count 1 n",
     "c 1 FCALL_RO count 1 n", "a 1 FUNCTION DELETE lib", "b 1 FUNCTION DELETE lib", "c 1 FCALL count 1 n",
     "a 1 FUNCTION LOAD 'return 1'", "a 1 FUNCTION RESTORE x"],
]


def start(workspace, nodes=3, **settings):
    return Cluster(workspace.path, nodes, {"cluster.sharding": "whole", **settings}).start()


def scenes(workspace):
    """Sequences of script and function commands get the replies of Redis."""
    left_out = [] if is_after_7_0() else [BLOCKS]  # Redis 7.0 does not let a script call BLPOP.
    compare(start(workspace).ports(), [[step for step in scene if step not in left_out] for scene in SCENES])


def functions_last(workspace):
    """FUNCTION DUMP and RESTORE work with Redis in both directions, and functions survive a kill of all nodes."""
    cluster = Cluster(workspace.path, 3).start()
    with redis_port() as port, Client(port) as redis, Client(cluster.ports()[0]) as ours:
        redis("FUNCTION", "LOAD", COUNTER)
        expect(ours("FUNCTION", "RESTORE", redis("FUNCTION", "DUMP")) == b"OK", "the dump of Redis is taken")
        expect(redis("FUNCTION", "RESTORE", ours("FUNCTION", "DUMP"), "FLUSH") == b"OK", "Redis takes the dump")
        expect(redis("FCALL", "count", 1, "n") == ours("FCALL", "count", 1, "n") == 1, "both count")
    cluster.kill()
    counts = [Client(port)("FCALL", "count", 1, "n") for port in cluster.start().ports()]
    expect(counts == [2, 3, 4], "after kill -9 of all nodes: %r" % counts)


def without_end(workspace):
    """SCRIPT KILL ends every kind of endless script without an effect, and meanwhile other keys are served."""
    cluster = Cluster(workspace.path, 3).start()
    terms = [r["term"] for r in cluster.ranges()]
    loops = ["while true do end", "while true do pcall(function() while true do end end) end",
             "while true do redis.call('get', KEYS[1]) end",
             "string.find(string.rep('a', 5000), '.-.-.-.-b')", "coroutine.wrap(function() while true do end end)()",
             "local s = string.rep('1', 1e5) while true do local n = s + 1 end"]
    for turn, loop in enumerate(loops):
        looping, other, behind = (Client(cluster.ports()[(turn + i) % 3]) for i in range(3))
        other("SET", "{k}", 1)
        looping.send("EVAL", "redis.call('set', KEYS[1], 2) " + loop, 1, "{k}")
        expect(all(other("INCR", "{k}%d" % turn) == i + 1 for i in range(200)), "other keys of the slot are served")
        behind.send("GET", "{k}")
        wait_for(lambda: other("SCRIPT", "KILL") == b"OK", "SCRIPT KILL finds " + loop)
        reply = looping.read()
        expect("killed" in reply, "%s: %r" % (loop, reply))
        expect(behind.read() == b"1" == looping("GET", "{k}"), "the killed script changed nothing")
    expect(terms == [r["term"] for r in cluster.ranges()], "no leader was lost")


def limits(workspace):
    """A script that exceeds a limit on memory, writes, messages, stack or size fails and changes nothing."""
    port = start(workspace, 1, **{"memory.budget": "512MiB"}).ports()[0]
    with Client(port, 60) as client, Client(port) as subscriber:
        subscriber("SUBSCRIBE", "c")
        for script, cause in (("local t = {} while true do t[#t + 1] = string.rep('x', 1e5) .. #t end", "memory"),
                              ("for i = 1, 9900 do redis.call('set', i, string.rep('x', 1e4)) end", "would write"),
                              ("for i = 1, 99 do redis.call('publish', 'c', string.rep('x', 1e6)) end", "messages"),
                              ("return redis.call('hset', 'h', string.rep('x', 100 * 2^20), 1)", "exceeds maximum allowed size"),
                              ("local s = string.rep('x', 22 * 2^20) return redis.call('xadd', 's', '*', 'a', s, 'b', s, 'c', s, 'd', s)", "may have"),
                              ("local function f() return 1 + f() end f()", "stack overflow"), (" " * (5 << 20), "bytes")):
            reply = client("EVAL", script, 0)
            expect(isinstance(reply, Error) and cause in reply, "%.60s: %r" % (script, reply))
            expect(client("DBSIZE") == 0, "a refused script changed nothing")


def rows_on_disk(workspace):
    """Each value names the next key. The chain goes through strings, hashes, lists and sorted sets."""
    small = {"storage." + name: "1MiB" for name in ("block_cache_bytes", "memtable_budget_bytes")}
    cluster = start(workspace, 1, **small)
    follow = """local key, seen = ARGV[1], {}
                for i = 1, ARGV[2] do
                  local read = ({{'get'}, {'hget', 'next'}, {'lindex', 0}, {'zrange', 0, 0}})[key % 4 + 1]
                  local value = redis.call(read[1], key, unpack(read, 2))
                  key = string.match(value[1] or value, '%d+')
                  seen[i] = {key, redis.call('incr', 'visits' .. key)}
                end
                return seen"""
    rng, count = random.Random(1), 12000
    makers = (["SET"], ["HSET", "next"], ["RPUSH"], ["ZADD", 0])
    fill = [[makers[i % 4][0], i, *makers[i % 4][1:], b"%d " % rng.randrange(count) + rng.randbytes(2000)] for i in range(count)]
    calls = [("EVAL", follow, 0, rng.randrange(count), 30 if i % 10 else 300) for i in range(200)]
    calls.append(("EVAL", "redis.call('append', 'long', 'end') return redis.sha1hex(redis.call('get', 'long'))", 0))
    fill.insert(0, ["SET", "long", rng.randbytes(3 << 20)])
    with redis_port() as port, Client(port) as redis, Client(cluster.ports()[0], 60) as ours:
        for at in range(0, len(fill), 100):
            expect(ours.pipeline(fill[at:at + 100]) == redis.pipeline(fill[at:at + 100]), "the fill")
        before = metrics(cluster.nodes[0].admin)[MISSES]
        expect(ours.pipeline(calls) == redis.pipeline(calls), "the scripts answer as in memory")
        misses = metrics(cluster.nodes[0].admin)[MISSES] - before
        print("  scripts=%d equal, blocks read from disk=%d" % (len(calls), misses))
        expect(misses > 10 * len(calls), "the rows were on disk")


def transfers(workspace, kills):
    """Short and long scripts move money between keys that they do not name, while leaders are killed."""
    cluster = start(workspace)
    move = "redis.call('decr', ARGV[1]) for i = 1, ARGV[3] do end redis.call('incr', ARGV[2]) return redis.call('incr', ARGV[4])"
    total = "local sum = 0 for i = 0, 9 do sum = sum + (redis.call('get', i) or 0) for j = 1, ARGV[1] do end end return sum"
    done, faults, running = [], [], True

    def work(number):
        rng, least, most = random.Random(number), 0, 0
        while running:
            try:
                with Client(rng.choice(cluster.ports())) as client:
                    while running:
                        most += 1
                        count = client("EVAL", move, 0, *rng.sample(range(10), 2), rng.choice([0, 0, 1000000]), "n%d" % number)
                        if not isinstance(count, Error):
                            faults.extend([] if least < count <= most else ["a script ran twice, or was lost"])
                            least = most = count
                            done.append(count)
                        found = client("EVAL_RO", total, 0, rng.choice([0, 100000]))
                        faults.extend([] if found == 0 or isinstance(found, Error) else ["a sum of %d" % found])
            except OSError:
                continue

    threads = [threading.Thread(target=work, args=(number,), daemon=True) for number in range(6)]
    for thread in threads:
        thread.start()
    try:
        for _ in range(kills):
            leader, before = cluster.leader_of("k"), len(done)
            leader.kill()
            wait_for(lambda: len(done) > before + 100, "scripts go on")
            leader.start().wait_ready()
    finally:
        running = False
    for thread in threads:
        thread.join()
    print("  kills=%d transfers=%d faults=%d" % (kills, len(done), len(faults)))
    expect(not faults, faults[:3])


def main():
    runner = Runner(__doc__)
    for check in (scenes, functions_last, without_end, limits, rows_on_disk):
        runner.check("scripts_" + check.__name__, check)
    runner.check("scripts_transfers", lambda workspace: transfers(workspace, runner.rounds(2, 30)))
    runner.finish()


if __name__ == "__main__":
    main()
