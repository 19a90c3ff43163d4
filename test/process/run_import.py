#!/usr/bin/env python3
"""The data of a real Redis server come in with the commands of docs/operating/backups.md, as they stand there."""
import os
import re
import subprocess
import time

from cluster import ROOT, Cluster, Runner, expect, free_base, wait_for
from resp import Client

KEYS = 2000


def documented(heading):
    """The first block of commands below a heading."""
    with open(os.path.join(ROOT, "docs", "operating", "backups.md")) as f:
        section = f.read().split("\n## %s\n" % heading)[1]
    return re.search(r"^```\n(.*?)^```$", section, re.M | re.S).group(1)


def fill(client):
    commands = [("SET", "text:%d" % i, "value %d\r\n\0" % i) for i in range(KEYS)]
    commands += [("HSET", "hash:%d" % i, "a", i, "b", "x" * 100) for i in range(KEYS)]
    commands += [("SET", "short", "lived", "EX", 1000), ("INCR", "counter"), ("MSET", "one", 1, "two", 2), ("SET", "large", "x" * 3_000_000)]
    client.pipeline(commands)


def everything(client):
    found = {b"text:%d" % i: client("GET", "text:%d" % i) for i in range(KEYS)}
    found.update((b"hash:%d" % i, sorted(client("HGETALL", "hash:%d" % i))) for i in range(KEYS))
    found.update((name, client("GET", name)) for name in ("short", "counter", "one", "two", "large"))
    return found


def from_redis(workspace):
    port = free_base()
    server = subprocess.Popen(["redis-server", "--port", str(port), "--bind", "127.0.0.1", "--dir", workspace.sub("redis"), "--save", ""],
                              stdout=subprocess.DEVNULL, stdin=subprocess.DEVNULL)
    try:
        cluster = Cluster(workspace.path, settings={"requirepass": "a-password"}).start()
        wait_for(lambda: Client(port).close() is None, "the Redis server")
        with Client(port) as old:
            fill(old)
            commands = documented("Moving in from Redis")
            for name, value in (("OLD", "127.0.0.1 -p %d" % port), ("CAIRN", "127.0.0.1 -p %d" % cluster.nodes[0].client),
                                ("PASSWORD", "a-password")):
                expect(name in commands, "the document names %s" % name)
                commands = re.sub(r"\b%s\b" % name, value, commands)
            began = time.monotonic()
            done = subprocess.run(["bash", "-e", "-o", "pipefail", "-c", commands], capture_output=True, text=True, timeout=60,
                                  cwd=workspace.path, stdin=subprocess.DEVNULL)
            expect(done.returncode == 0 and "errors: 0," in done.stdout, "%s%s" % (done.stdout[-500:], done.stderr[-500:]))
            with cluster.nodes[1].client_connection() as new:
                expect(new("AUTH", "a-password") == b"OK", "AUTH")
                expect(everything(new) == everything(old), "the data differ")
                expect(new("DBSIZE") == old("DBSIZE"), "DBSIZE")
                expect(0 <= old("PTTL", "short") - new("PTTL", "short") < 1000, "the expiry")
        print("  %d keys in %.1f s" % (2 * KEYS + 5, time.monotonic() - began))
    finally:
        server.kill()
        server.wait()


def main():
    runner = Runner(__doc__)
    runner.check("import_from_redis", from_redis)
    runner.finish()


if __name__ == "__main__":
    main()
