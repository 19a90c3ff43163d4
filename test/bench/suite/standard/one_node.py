"""One node beside Redis and Valkey."""
import functools
import itertools
from typing import Callable, Sequence

from .. import loads
from ..clients import CLIENTS
from ..loads import Load
from ..results import CAIRN, CLIENT_LOAD, GENERATORS, PACKAGE, REDIS_7, REDIS_8, VALKEY_9, Cell, cell_name
from ..run import Run
from ..servers import DURABLE, RedisTarget
from ..turns import loaded

# Cairn's turn lies between those of the two that it is judged by.
SIDES = (REDIS_7, REDIS_8, CAIRN, VALKEY_9, PACKAGE)

Targets = dict[str, RedisTarget]


def start(run: Run, load: Load) -> Targets:
    run.servers.end_servers()
    targets = {side: run.servers.cairn(1, binary=program)[0] if side in (CAIRN, PACKAGE) else
               run.servers.redis(*(DURABLE if load.writes else ("--appendonly", "no")), program=program)
               for side, program in run.programs.of(*SIDES).items()}
    for target in targets.values():
        run.seconds_left()
        load.data(target.port)
    return targets


def compare(run: Run, targets: Callable[[], Targets], load: Load, generators: Sequence[str] = GENERATORS, name: str = "") -> None:
    """A cell for each pipeline and generator. `targets` is called only if one of them is measured."""
    def measure(pipeline: int, generator: str) -> Cell:
        sides = [loaded(side, target, load, pipeline, generator) for side, target in targets().items()]
        return run.turns.take(sides, CLIENTS * pipeline, load.most)
    for pipeline, generator in itertools.product(load.pipelines, generators):
        run.cell(cell_name(name or load.name, pipeline, generator), functools.partial(measure, pipeline, generator))


def compare_all(run: Run, chosen: Sequence[Load], generators: Sequence[str]) -> None:
    for _, neighbours in itertools.groupby(chosen, lambda load: (load.data, load.writes)):
        group = list(neighbours)
        targets = functools.cache(functools.partial(start, run, group[0]))
        for load in group:
            compare(run, targets, load, generators)


def one_node(run: Run) -> None:
    """the common commands vs. Redis and Valkey, under both load programs"""
    compare_all(run, (loads.SET, loads.GET, *loads.COMMON, *loads.SORTED), GENERATORS)


def more(run: Run) -> None:
    """further commands vs. Redis and Valkey, under cairn-client-load"""
    run.turns.seconds *= 0.6
    compare_all(run, loads.MORE, (CLIENT_LOAD,))
