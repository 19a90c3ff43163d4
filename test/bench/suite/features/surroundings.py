"""What surrounds the commands of a real installation: idle connections, idle workers and long scripts. All figures are CPU time."""
import contextlib
import itertools
import resource
import selectors
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from harness.cluster import cpu_seconds, expect, info, wait_for
from harness.resp import Client

from ..clients import ask, checked
from ..processes import wait_quiet
from ..results import BEFORE, CAIRN, REDIS_7, REDIS_8, Figures
from ..run import Run
from ..servers import DURABLE, RedisTarget, target_of

# Polling would count as CPU time although no command needs it. The ranges must stay apart for the queues to lie in several.
SETTINGS = {"runtime.spin": 0, "runtime.polled_reads": False, "cluster.rebalancing": "fixed", "client.max": 12_000}
MONITORING = ("INFO", "INFO clients", "INFO replication", "ROLE", "MEMORY STATS", "CLIENT KILL ID 999999999", "PING")
QUEUES = ("mail:urgent", "mail:usual", "mail:bulk")
FIELDS = 3000
# The argument is the size of the work. Each script runs with a size that fits the event loop, and with one that does not.
SCRIPTS = {
    "sum of fields": "local sum = 0 for i = 1, ARGV[1] do sum = sum + redis.call('HGET', KEYS[1], i) end return sum",
    "increments": "for i = 1, ARGV[1] do redis.call('HINCRBY', KEYS[1], i, 1) end",
    "sort of names": "local names = {} for i = 1, 5 * ARGV[1] do names[i] = 'user' .. i * 31 % 977 end table.sort(names) return names[1]",
}


def start_sides(run: Run) -> dict[str, RedisTarget]:
    sides = {side: target_of(run.servers.cluster(1, SETTINGS, binary)) for side, binary in run.programs.of(CAIRN, BEFORE).items()}
    for side, program in list(run.programs.of(REDIS_8, REDIS_7).items())[:1]:
        sides[side] = run.servers.redis(*DURABLE, "--maxclients", SETTINGS["client.max"], program=program)
    return sides


@contextlib.contextmanager
def connections(server: RedisTarget, count: int) -> Iterator[list[Client]]:
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(Client(server.port, 60)) for _ in range(count)]
    wait_for(lambda: int(info(server.port, "clients")["connected_clients"]) < 10, "closed connections")


def cost_of(server: RedisTarget, count: int, operation: Callable[[], object]) -> Figures:
    """The time includes the flushes and compactions that the operations cause."""
    wait_quiet(server.pids, 0.05)
    before = cpu_seconds(*server.pids)
    for _ in range(count):
        operation()
    wait_quiet(server.pids, 0.05)
    return {"cpu_us": 1e6 * (cpu_seconds(*server.pids) - before) / count}


def cost_of_command(server: RedisTarget, count: int, words: Sequence[object]) -> Figures:
    with Client(server.port, 60) as client:
        return cost_of(server, count, partial(checked, client, *words))


def idle_connections(run: Run) -> None:
    """CPU time of INFO and other commands without keys beside 10 and 5,000 idle connections, vs. Redis"""
    _, descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))
    sides = start_sides(run)
    for count in (10, 5000):
        with contextlib.ExitStack() as stack:
            for server in sides.values():
                stack.enter_context(connections(server, count))
            for command in MONITORING:
                run.compare(f"{command}, {count:,} connections",
                            {side: partial(cost_of_command, server, 2000, command.split()) for side, server in sides.items()})


def cost_of_job(server: RedisTarget, count: int, queues: Sequence[str]) -> Figures:
    with connections(server, count + 1) as (producer, *workers), selectors.DefaultSelector() as waiting:
        for worker in workers:
            worker.send("BLPOP", *queues, 0)
            waiting.register(worker.socket, selectors.EVENT_READ, worker)
        wait_for(lambda: int(info(server.port, "clients")["blocked_clients"]) == count, "waiting workers")
        turns = itertools.cycle(queues)

        def hand_over() -> None:
            queue = next(turns)
            checked(producer, "RPUSH", queue, "job")
            woken = [key.data for key, _ in waiting.select(10)]
            expect(len(woken) == 1 and woken[0].read() == [queue.encode(), b"job"], "the job has not reached exactly one worker")
            woken[0].send("BLPOP", *queues, 0)
        return cost_of(server, 900, hand_over)


def idle_workers(run: Run) -> None:
    """CPU time of a job while 30 or 300 workers wait for one queue, or for three in different ranges, vs. Redis"""
    sides = start_sides(run)
    for queues, count in itertools.product((QUEUES[:1], QUEUES), (30, 300)):
        run.compare(f"{count} workers, {len(queues)} of the queues", {side: partial(cost_of_job, server, count, queues) for side, server in sides.items()})


def script_costs(run: Run) -> None:
    """CPU time of scripts with 300 and with 3,000 commands, and of sorts, vs. Redis"""
    sides = start_sides(run)
    for server in sides.values():
        ask(server.port, "HSET", "counts", *(word for field in range(1, FIELDS + 1) for word in (field, 1)))
    for (name, script), size in itertools.product(SCRIPTS.items(), (FIELDS // 10, FIELDS)):
        words = ("EVAL", script, 1, "counts", size)
        run.compare(f"{name}, size {size:,}", {side: partial(cost_of_command, server, 100, words) for side, server in sides.items()})
