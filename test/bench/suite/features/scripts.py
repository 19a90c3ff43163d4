"""The speed of Lua scripts, and what a script without end does to other clients."""
from functools import partial

from harness.cluster import expect

from ..clients import R, ask, milliseconds, p99, rate
from ..results import CAIRN, Figures
from ..run import Run
from ..servers import DURABLE

UNLOCK = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end"
LIMIT = """local count = redis.call('incr', KEYS[1])
           if count == 1 then redis.call('pexpire', KEYS[1], ARGV[1]) end
           return {count, redis.call('pttl', KEYS[1])}"""


def unlocking(port: int, pipeline: int, count: int) -> Figures:
    rate(port, f"SET lock:{R} mine", 5 * count, 100, 2 * count)  # Now most calls find their lock.
    return {"rps": rate(port, f"EVALSHA {ask(port, 'SCRIPT', 'LOAD', UNLOCK).decode()} 1 lock:{R} mine", count, pipeline, 2 * count)}


def limiting(port: int, pipeline: int, count: int) -> Figures:
    return {"rps": rate(port, f"EVALSHA {ask(port, 'SCRIPT', 'LOAD', LIMIT).decode()} 1 user:{R} 60000", count, pipeline, 100_000)}


def scripts(run: Run) -> None:
    """the release of a lock and a rate limiter on one node, vs. a Redis that syncs every write"""
    ports = {CAIRN: run.servers.cluster(1).ports()[0], "Redis": run.servers.redis(*DURABLE).port}
    for name, script in (("delete if mine", unlocking), ("rate limiter", limiting)):
        for pipeline, count in ((1, 20_000), (16, 80_000)):
            run.compare(f"{name}, pipeline {pipeline}", {side: partial(script, port, pipeline, count) for side, port in ports.items()})


def endless_script(run: Run) -> None:
    """other clients while a script loops, and the time of SCRIPT KILL, on three nodes"""
    cluster = run.servers.cluster()
    cluster.wait_caught_up()
    looping, other = (cluster.leader_of("{k}").client_connection(60) for _ in range(2))

    def p99_of(*argv: object) -> float:
        return p99(milliseconds(other, *argv) for _ in range(2000))

    def terms() -> int:
        return sum(one["term"] for one in cluster.ranges())

    def beside_loop() -> Figures:
        before, alone = terms(), p99_of("SET", "{k}other", 1)
        looping.send("EVAL", "while true do end", 1, "{k}")
        return {"p99 of GET, ms": p99_of("GET", "{k}other"), "p99 of SET, ms": p99_of("SET", "{k}other", 1), "the same without the script": alone,
                "SCRIPT KILL, ms": milliseconds(lambda: (other("SCRIPT", "KILL"), expect("killed" in looping.read(), "the script is not killed"))),
                "elections": terms() - before}
    run.repeat("endless script", beside_loop)
