"""What it costs that the pipeline of a plain client keeps its order across ranges."""
import functools
import subprocess
import time

from harness.cluster import expect
from harness.resp import encode

from .. import loads
from ..clients import CLIENTS, R
from ..load_tool import VALUE, LoadTool
from ..loads import Load
from ..results import BEFORE, CAIRN, CLIENT_LOAD, Figures
from ..run import Run
from ..servers import DEFAULT_RANGES, FOLLOWING, RedisTarget
from ..turns import PATIENCE, loaded, wait_for_rest

# The settings of each layout, and its number of nodes.
LAYOUTS: dict[str, tuple[dict[str, object], int]] = {
    "16 ranges": (dict(FOLLOWING), 3),
    "16 ranges, spread leaders": ({}, 3),
    "all defaults": ({**DEFAULT_RANGES, **FOLLOWING}, 3),
    "one node": ({}, 1),
}
MIXED = Load("SET and GET", f"SET key:{R} {VALUE} ; GET key:{R}")
ROWS = ((loads.SET, 16), (loads.GET, 16), (MIXED, 8), (loads.GET, 1))  # A request of MIXED has two commands.
ADAPTING_SECONDS = 30  # This is longer than cluster.follow_clients_time.


def piped(target: RedisTarget, commands: bytes, count: int) -> Figures:
    wait_for_rest(target.pids)
    began = time.monotonic()
    done = subprocess.run(["redis-cli", "-p", str(target.port), "--pipe"], input=commands, capture_output=True, timeout=PATIENCE)
    expect(b"errors: 0, replies: %d" % count in done.stdout, f"redis-cli --pipe: {done.stdout[-300:]!r}")
    return {"rps": count / (time.monotonic() - began)}


def measure_layout(run: Run, layout: str, commands: bytes) -> None:
    rows = {f"{layout}: {load.name}, pipeline {pipeline}": (load, pipeline) for load, pipeline in ROWS}
    pipe_row = f"{layout}: redis-cli --pipe"
    if not any([run.wants(name) for name in (*rows, pipe_row)]):
        return
    settings, nodes = LAYOUTS[layout]
    targets = {side: run.servers.cairn(nodes, settings, program)[0] for side, program in run.programs.of(CAIRN, BEFORE).items()}
    for target in targets.values():
        loads.strings(target.port)
        if "cluster.follow_clients" in settings:
            LoadTool(target.port, loads.SET.command.split(), CLIENTS, ADAPTING_SECONDS, 16).result(PATIENCE)
    for name, (load, pipeline) in rows.items():
        sides = [loaded(side, target, load, pipeline, CLIENT_LOAD) for side, target in targets.items()]
        run.cell(name, functools.partial(run.turns.take, sides, CLIENTS * pipeline, alike=False))
    run.compare(pipe_row, {side: functools.partial(piped, target, commands, run.options.keys) for side, target in targets.items()})
    run.servers.end_servers()


def pipelines(run: Run) -> None:
    """pipelines of 50 plain clients, and of redis-cli --pipe, vs. an older build"""
    expect(BEFORE in run.programs.paths, "name the older cairnd with --before")
    commands = b"".join(encode("SET", f"key:{number:012}", VALUE) for number in range(run.options.keys))
    for layout in LAYOUTS:
        measure_layout(run, layout, commands)
