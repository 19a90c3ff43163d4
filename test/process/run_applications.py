#!/usr/bin/env python3
"""The data commands of five job queues (recorded in test/process/applications) get the same replies from Cairn as from
redis-server and leave the same keys. Exceptions, beside the order of unordered replies:
- XADD's `*` ids come from each server's clock: only their form is compared, and XREAD goes on from the last id it got.
- Times to live are a day longer, so that none runs out, and may differ at the end by the time that the replay took.
- Blocking commands wait 10 ms: one connection sends everything, so nothing can arrive meanwhile."""
import json
import re
import shutil
import time

from cluster import ROOT, Cluster, Runner, expect
from differential import Client, Error, start_redis
from run_collections import CONTENT, ask

QUEUES = {"sidekiq": ["queue:default"], "celery": ["celery"], "rq": ["rq:queue:default"], "laravel": ["queues:default"],
          "bullmq": ["bull:jobs:wait", "bull:jobs:prioritized"]}
RUNS = 5  # four jobs, one of them twice
DAY = 86400
READ = {**CONTENT, b"string": ["GET"]}


def adapted(argv, last_ids):
    name, argv = argv[0], list(argv)
    if name in ("BLPOP", "BRPOP", "BZPOPMIN"):
        argv[-1] = "0.01"
    elif name == "XREAD":  # BLOCK ms STREAMS key id
        argv[2], argv[5] = "10", last_ids.get(argv[4], "0")
    elif name in ("EXPIRE", "SETEX", "PEXPIRE", "PSETEX"):
        argv[2] = str(int(argv[2]) + DAY * (1000 if name[0] == "P" else 1))
    elif name == "SET":
        for i in range(4, len(argv)):
            if unit := {"EX": 1, "PX": 1000}.get(argv[i - 1].upper()):
                argv[i] = str(int(argv[i]) + DAY * unit)
    return argv


def comparable(name, reply):
    if not isinstance(reply, list):
        return type(reply).__name__, re.sub(rb"^\d{13}-\d+$", b"id", reply) if name[0] == "X" and type(reply) is bytes else reply
    items = [comparable("SMEMBERS" if name == "SSCAN" else name, item) for item in reply]
    if name == "HGETALL":
        return sorted(zip(items[::2], items[1::2], strict=True))
    return sorted(items) if name in ("SMEMBERS", "KEYS") else items


def replay(client, commands):
    """Yields (command, reply): the replies of an EXEC one by one, and at the end what each key holds."""
    queued, last_ids = [], {}
    for argv in commands:
        reply = ask(client, [adapted(argv, last_ids)])[0]
        expect(not isinstance(reply, Error), "%.300r answers %r" % (argv, reply))
        if argv[0] == "EXEC":
            expect(reply is not None, "aborted: %.300r" % queued)
            yield from zip(queued[1:], reply, strict=True)
            queued = []
        elif queued or argv[0] == "MULTI":
            queued.append(argv)
            yield ["MULTI", *argv], reply
        else:
            yield argv, reply
            if argv[0] == "XREAD" and reply:
                last_ids[argv[4]] = reply[0][1][-1][0]
    yield ["KEYS", "*"], (keys := client("KEYS", "*"))
    for key in sorted(keys):
        yield ["TYPE", key], (kind := client("TYPE", key))
        name, *rest = READ[bytes(kind)]
        for argv in ([name, key, *rest], ["TTL", key]):
            yield argv, client(*argv)


def compare(workspace, name):
    with open("%s/test/process/applications/%s.jsonl" % (ROOT, name)) as lines:
        commands = [json.loads(line) for line in lines]
    cluster = Cluster(workspace.path, 3, {"cluster.sharding": "whole"}).start()
    redis, port, directory = start_redis("redis-server")
    try:
        for our_port in cluster.ports():  # the leader and both followers
            began, popped = time.monotonic(), 0
            replays = [replay(Client("127.0.0.1", p), [["FLUSHALL"], *commands]) for p in (our_port, port)]
            for (argv, ours), (_, theirs) in zip(*replays, strict=True):
                close = argv[0] == "TTL" and theirs > 0 and abs(ours - theirs) <= 1 + time.monotonic() - began
                expect(close or comparable(argv[0], ours) == comparable(argv[0], theirs),
                       "%.300r\n  cairn %.700r\n  redis %.700r" % (argv, ours, theirs))
                popped += bool("POP" in argv[0] and argv[1] in QUEUES[name] and ours)
            expect(popped == RUNS, "%d jobs popped, not %d" % (popped, RUNS))
    finally:
        redis.terminate()
        redis.wait()
        shutil.rmtree(directory)


if __name__ == "__main__":
    runner = Runner(__doc__)
    for application in QUEUES:
        runner.check("applications_" + application, lambda w: compare(w, application))
    runner.finish()
