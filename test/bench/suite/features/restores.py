"""The CPU time of restores, and of moving keys into another keyspace."""
import itertools
import json
import random
from collections.abc import Callable, Iterator
from functools import partial

from harness.cluster import BINARY, cpu_seconds, expect
from harness.command_line import cairnd

from ..clients import ask, pipe, pipe_file, seconds
from ..processes import wait_quiet
from ..results import BEFORE, CAIRN, Figures
from ..run import Run
from ..servers import Servers, pids_of
from .backups import address, cluster_with, random_strings, timed_job

ELEMENT_BYTES = 100
Commands = Iterator[tuple[object, ...]]


def string(rng: random.Random, key: str, elements: int) -> Commands:
    yield "SET", key, rng.randbytes(elements * ELEMENT_BYTES)


def document(rng: random.Random, key: str, elements: int) -> Commands:
    yield "JSON.SET", key, "$", json.dumps({f"f{i}": rng.randbytes(ELEMENT_BYTES // 2).hex() for i in range(elements)})


def stream(rng: random.Random, key: str, elements: int) -> Commands:
    return (("XADD", key, f"{i + 1}-0", "field", rng.randbytes(ELEMENT_BYTES)) for i in range(elements))


def collection(command: str, numbered: bool, rng: random.Random, key: str, elements: int) -> Commands:
    for first in range(0, elements, 1000):
        pairs = ((i, rng.randbytes(ELEMENT_BYTES)) for i in range(first, min(first + 1000, elements)))
        yield command, key, *(word for pair in pairs for word in (pair if numbered else pair[1:]))


# Each type with the numbers of elements of its keys. Every one of these 20 shapes has the same share of the bytes.
SHAPES: list[tuple[Callable[[random.Random, str, int], Commands], tuple[int, ...]]] = [
    (string, (1, 10, 1000, 20_000)), (document, (20,)), (stream, (20, 1000, 20_000)),
    *((partial(collection, *form), (20, 1000, 20_000)) for form in (("HSET", True), ("RPUSH", False), ("SADD", False), ("ZADD", True)))]


def mixed_types(mib: int) -> Commands:
    rng, names = random.Random(1), (f"key:{number}" for number in itertools.count())
    share = (mib << 20) / sum(len(sizes) for _, sizes in SHAPES)
    for make, sizes in SHAPES:
        for elements in sizes:
            for _ in range(round(share / (elements * ELEMENT_BYTES))):
                yield from make(rng, next(names), elements)


def restore_cpu(run: Run) -> None:
    """the CPU time of restoring small and large values of seven types, also vs. an older build, which then makes the backup"""
    programs, store = run.programs.of(CAIRN, BEFORE), run.servers.folder()
    with Servers() as servers:
        oldest = programs.get(BEFORE, BINARY)
        source = cluster_with(servers, store, 1, oldest)
        pipe(source.ports()[0], mixed_types(run.options.mib))
        keys = ask(source.ports()[0], "DBSIZE")
        cairnd("backup", "create", address(source), binary=oldest)

    def restore(program: str) -> Figures:
        with Servers() as servers:
            target = cluster_with(servers, store, run.options.nodes, program)
            figures = timed_job(target, program, "restore")
            expect(ask(target.ports()[0], "DBSIZE") == keys, "keys are missing")
        return figures
    run.compare("restore", {side: partial(restore, program) for side, program in programs.items()})


def key_move_cpu(run: Run) -> None:
    """the CPU time of moving strings into another keyspace on three nodes, vs. restoring the same keys into one"""
    commands, store = random_strings(run), run.servers.folder()
    with Servers() as servers:
        source = cluster_with(servers, store)
        pipe_file(source.ports()[0], commands)
        cairnd("backup", "create", address(source))

    def measure(moves: bool) -> Figures:
        with Servers() as servers:
            if moves:  # A cluster with a store would take a backup after the move.
                cluster = servers.cluster(3, {}, BINARY)
                pipe_file(cluster.ports()[0], commands)
            else:
                cluster = cluster_with(servers, store)
            pids = pids_of(cluster)
            wait_quiet(pids, share=0.2)
            used = cpu_seconds(*pids)
            line = "keyspace create moved --prefix key: --move-keys --yes" if moves else "backup restore"
            took = seconds(cairnd, *line.split(), address(cluster))
            wait_quiet(pids, share=0.2)
            return {"CPU seconds": cpu_seconds(*pids) - used, "seconds": took}
    run.compare("strings", {"move": partial(measure, True), "restore": partial(measure, False)})
