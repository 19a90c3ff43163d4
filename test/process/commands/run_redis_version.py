#!/usr/bin/env python3
"""What clients and monitors of Redis 7.4 expect, also from a cluster that version 0.33 has run as Redis 7.0.
REDIS_PY names a Python with redis-py 7 or later, and CAIRND_RELEASED the binary of version 0.33."""
import os
import re
import subprocess

from harness.cluster import BINARY, Cluster, Node, expect, free_base, http_get, info, wait_for
from harness.redis_server import RedisServer
from harness.resp import Client
from harness.runner import Runner

HERE = os.path.dirname(os.path.abspath(__file__))
LIBRARY = "#!lua name=library\nredis.register_function('version', function() return redis.REDIS_VERSION end)"
# The loop makes the script too long for the event loop.
LONG_INFO = "for i = 1, 3e6 do end for _, key in ipairs(KEYS) do redis.call('GET', key) end return redis.call('INFO', 'memory')"


def expect_version(nodes, version):
    release, score = (b"7.4.7", b"19.99") if version == "7.4" else (b"7.0.15", b"19.989999999999998")
    for node in nodes:
        with Client(node.client) as client:
            client("ZADD", "prices", "19.99", "book")
            seen = [client("HELLO")[3], info(node.client, "server")["redis_version"].encode(), client("EVAL", "return redis.REDIS_VERSION", 0),
                    client("ZSCORE", "prices", "book"), client("READONLY") and client("ZSCORE", "prices", "book")]
            expect(seen == [release] * 3 + [score] * 2, "node %d shows %r instead of %r" % (node.number, seen, release))
        expect(release.decode() in http_get(node.admin, "/v1/version"), "the admin API reports another version")


def select(node, version):
    with Client(node.client) as client:
        return client("CONFIG", "SET", "redis-version", version)


def restart_with(cluster, binary):
    for node in cluster.nodes:
        node.terminate()
        node.binary = binary
        node.start()
        cluster.wait_ready()


def setting(workspace):
    """All nodes answer as Redis 7.4, and refuse 7.0 with the reason."""
    nodes = Cluster(workspace.path, 3, {"cluster.redirect": "never"}).start().nodes
    expect(select(nodes[0], "7.4") == b"OK" and "7.0 was removed" in select(nodes[1], "7.0"), "CONFIG SET redis-version")
    expect_version(nodes, "7.4")


def upgrade(workspace, released):
    """An upgraded node answers as Redis 7.4. Nodes of 0.33 keep the cluster's setting, also if they join or are rolled back."""
    for version in "7.4", "7.0":
        cluster = Cluster(workspace.sub(version), 3, {"cluster.upgrade_delay": "1h", "cluster.redirect": "never"}, released).start()
        expect(select(cluster.nodes[0], version) == b"OK", "the setting of the old cluster")
        restart_with(cluster, BINARY)
        expect_version(cluster.nodes, "7.4")
        joiner = Node(workspace.sub(version + "-joiner"), free_base(), 4, flags=["--join", "127.0.0.1:%d" % cluster.nodes[0].peer])
        joiner.binary = released
        joiner.start()
        wait_for(lambda: info(joiner.client, "consensus")["node_id"] != "0", "the node of 0.33 joins")
        expect(info(joiner.client, "server")["redis_version"].startswith(version), "the joining node reports another version")
        restart_with(cluster, released)
        expect_version(cluster.nodes, version)
        joiner.kill()
        cluster.kill()


def consumers(workspace):
    """The work of a group aborts no WATCH and invalidates no cache, also in a script and in a transaction across ranges."""
    ports = Cluster(workspace.path, 3).start().ports()
    read = ("XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "STREAMS", "events", ">")
    quiet = [[read], [("XCLAIM", "events", "g", "other", 0, "1-0")], [("XAUTOCLAIM", "events", "g", "c", 0, 0)], [("XACK", "events", "g", "1-0")],
             [("MULTI",), read, *(("SET", "done%d" % i, 1) for i in range(8)), ("EXEC",)],
             [("EVAL", "return redis.call('XACK', KEYS[1], 'g', '2-0')", 1, "events")], [("XGROUP", "DELCONSUMER", "events", "g", "other")]]
    with Client(ports[0]) as watcher, Client(ports[1]) as worker, Client(ports[2]) as cache:
        worker.pipeline([("XADD", "events", "1-0", "f", "v"), ("XADD", "events", "2-0", "f", "v"), ("XGROUP", "CREATE", "events", "g", 0)])

        def is_aborted_by(commands):
            watcher("WATCH", "events")
            replies = worker.pipeline(commands)
            expect(replies[-1] != [] and replies[-1] is not None, "%r has done nothing" % commands)
            return watcher.pipeline([("MULTI",), ("XLEN", "events"), ("EXEC",)])[-1] is None
        cache.pipeline([("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "events", "REDIRECT", cache("CLIENT", "ID")), ("SUBSCRIBE", "__redis__:invalidate")])
        for commands in quiet:
            expect(not is_aborted_by(commands), "%r aborts a WATCH" % commands)
        worker("SET", "events:last", 1)
        while (keys := cache.read()[2]) is None:  # A range invalidates all keys when its leader begins.
            pass
        expect(keys == [b"events:last"], "the first invalidation is of %r" % keys)
        expect(is_aborted_by([("MULTI",), ("XADD", "events", "3-0", "f", "v"), read, ("EXEC",)]), "XADD does not abort a WATCH")


def monitors(workspace):
    """The INFO fields, ACL LOG entries and function dumps that tools for Redis 7.4 read are present and right."""
    cluster = Cluster(workspace.path, 3).start()
    port = cluster.ports()[0]
    with Client(port) as client, Client(port) as subscriber, Client(port) as watcher:
        subscriber("SUBSCRIBE", "news")
        watcher("WATCH", "k")
        client("FUNCTION", "LOAD", LIBRARY)
        for i in range(6):
            client.pipeline([("HSET", i, "f", "v", "g", "v"), ("HEXPIRE", i, 1000, "FIELDS", 1, "f"), ("SET", "s%d" % i, "v", "EX", 1000)])
        client.pipeline([("DEL", 0), ("HDEL", 1, "f", "g")])
        wait_for(lambda: b"db0:keys=10,expires=10,avg_ttl=0,subexpiry=4\r\n" in client("INFO", "keyspace"), "the count of hashes with expiring fields")
        fields = info(port, "everything")
        wanted = {"pubsub_clients": "1", "watching_clients": "1", "number_of_functions": "1", "latest_fork_usec": "0"}
        expect({name: fields[name] for name in wanted} == wanted and int(fields["used_memory_lua"]) > 0, "INFO: %r" % fields)
        expect(client("CONFIG", "SET", "maxmemory", 12345678) == b"OK", "the size limit")
        for script in "return redis.call('INFO', 'memory')", LONG_INFO:
            for keys in [], ["{a}"], ["s%d" % i for i in range(6)]:
                text = client("EVAL", script, len(keys), *keys)
                expect(re.search(rb"^# Memory\r\n.*used_memory:\d+.*maxmemory:12345678\r\n", text, re.S), "INFO in a script: %r" % text)
        client("AUTH", "nobody", "wrong")
        entry = client("ACL", "LOG")[0]
        expect(entry[14::2] == [b"entry-id", b"timestamp-created", b"timestamp-last-updated"], "ACL LOG: %r" % entry)
        expect(abs(entry[17] / 1000 - int(client("TIME")[0])) < 60, "the time of the denial: %r" % entry)
    directory = workspace.sub("redis")
    subprocess.run(["redis-cli", "-p", str(port), "--functions-rdb", os.path.join(directory, "dump.rdb")], check=True, capture_output=True, timeout=30)
    with RedisServer(directory) as redis, Client(redis.port) as theirs:
        expect(theirs("DBSIZE") == 0 and isinstance(theirs("FCALL", "version", 0), bytes), "the file has keys, or lacks the function")


def client_cache(workspace, python, kills):
    """Once a write is acknowledged and the cache has shown it, no older value may come back, and none may stay."""
    cluster = Cluster(workspace.path, 3, {"cluster.sentinel_names": "mymaster", "cluster.ranges": 3}).start()
    reader = subprocess.Popen([python, os.path.join(HERE, "cached_reader.py"), *map(str, cluster.ports())],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    written = shown = 0

    def read():
        nonlocal shown
        print(file=reader.stdin, flush=True)
        line = reader.stdout.readline()
        expect(line, "the reader has ended")
        if not line.startswith("error"):
            expect(int(line) >= shown, "the cache went back from %d to %s" % (shown, line))
            shown = int(line)
        return shown

    def write_and_await(node):
        nonlocal written
        written += 1
        with Client(node.client) as client:
            wait_for(lambda: client("SET", "price", written) == b"OK", "a write")
        wait_for(lambda: read() == written, "the cache shows the write", 5, 0.005)

    def gets(node):
        return int(re.match(r"calls=(\d+)", info(node.client, "commandstats")["cmdstat_get"])[1])
    try:
        for _ in range(kills):
            with Client(cluster.ports()[0]) as client:
                port = int(client("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")[1])
            master = next(node for node in cluster.nodes if node.client == port)
            other = next(node for node in cluster.nodes if node is not master)
            for _ in range(10):
                write_and_await(other)
            before = gets(master)
            expect({read() for _ in range(100)} == {written} and gets(master) - before < 50, "the reads do not come from the cache")
            master.kill()
            for _ in range(10):
                write_and_await(other)
            master.start()
            cluster.wait_ready()
    finally:
        reader.kill()
        reader.wait()
    print("  %d writes through %d failovers" % (written, kills), flush=True)


def main():
    runner = Runner(__doc__)
    for check in setting, consumers, monitors:
        runner.check("version_" + check.__name__, check)
    runner.check_with("CAIRND_RELEASED", "version_upgrade", upgrade)
    runner.check_with("REDIS_PY", "version_client_cache", lambda workspace, python: client_cache(workspace, python, runner.rounds(2, 20)))
    runner.finish()


if __name__ == "__main__":
    main()
