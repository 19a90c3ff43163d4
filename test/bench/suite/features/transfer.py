"""`cairnd import` and `cairnd export` with three nodes, beside Redis' own tools."""
import itertools
import pathlib
import random
import signal
import subprocess
import time
from typing import Callable

from harness.cluster import BINARY, Node, expect, wait_for
from harness.command_line import cairnd
from harness.resp import Client

from ..clients import Commands, ask, checked, command_file, highest_during, milliseconds, pipe, pipe_file, seconds
from ..processes import status_mib
from ..results import Figures
from ..run import Run
from ..servers import Servers


def strings(keys: int, size: int = 100) -> Commands:
    rng = random.Random(1)
    return (("SET", f"key:{i}", rng.randbytes(size // 2).hex()) for i in range(keys))


def dump_of(run: Run, commands: Commands) -> pathlib.Path:
    """Returns the RDB file that Redis writes after these commands."""
    port = run.servers.redis().port
    pipe(port, commands)
    ask(port, "SAVE")
    ask(port, "FLUSHALL")
    return pathlib.Path(ask(port, "CONFIG", "GET", "dir")[1].decode(), "dump.rdb")


def into_new_cluster(keys: int, load: Callable[[int], object]) -> Figures:
    with Servers() as servers:
        port = servers.cluster().ports()[0]
        took = seconds(load, port)
        expect(ask(port, "DBSIZE") == keys, "keys are missing")
    return {"keys a second": keys / took}


def piped(run: Run) -> Callable[[], Figures]:
    """Returns the side that sends the SETs of strings() through `redis-cli --pipe`."""
    commands = command_file(run.servers.folder(), strings(run.options.keys))
    return lambda: into_new_cluster(run.options.keys, lambda port: pipe_file(port, commands))


def import_strings(run: Run) -> None:
    """the import of an RDB file with strings, vs. `redis-cli --pipe` of the same SETs"""
    dump = dump_of(run, strings(run.options.keys))
    run.compare("strings", {"import": lambda: into_new_cluster(run.options.keys, lambda port: cairnd("import", f"--to=127.0.0.1:{port}", dump)),
                            "--pipe": piped(run)})


def import_list(run: Run) -> None:
    """the importer's peak of memory vs. the size of one long list"""
    rng = random.Random(1)
    dump = dump_of(run, (("RPUSH", "list", *(rng.randbytes(1024) for _ in range(1024))) for _ in range(run.options.mib)))
    port = run.servers.cluster().ports()[0]
    began, peak = time.monotonic(), 0.0
    importer = run.servers.process([BINARY, "import", f"--to=127.0.0.1:{port}", dump], stdout=subprocess.DEVNULL)
    while importer.poll() is None:
        peak = max(peak, status_mib(importer.pid, "VmHWM"))
        time.sleep(0.02)
    expect(importer.returncode == 0 and ask(port, "LLEN", "list") == run.options.mib * 1024, "the list is incomplete")
    run.record("list", {"seconds": time.monotonic() - began, "MiB of the importer": peak, "as a share of the file": peak * 2 ** 20 / dump.stat().st_size})


def catching_up(keys: int) -> Figures:
    """The importer stands still while the source takes the SETs. Below its rate of catching up, its lag does not grow."""
    with Servers() as servers:
        port = servers.cluster().ports()[0]
        source = servers.redis("--repl-diskless-sync-delay", 0, "--client-output-buffer-limit", "replica", 0, 0, 0).port
        importer = servers.process([BINARY, "import", f"--to=127.0.0.1:{port}", f"--from=redis://127.0.0.1:{source}", "--spool", servers.folder()],
                                   stderr=subprocess.DEVNULL)
        for key in "copied", "followed":
            ask(source, "SET", key, 1)
            with Client(port, 600) as client:  # It gets LOADING until the full copy is complete.
                wait_for(lambda: client("EXISTS", key) == 1, "the importer", 60)
        importer.send_signal(signal.SIGSTOP)
        pipe(source, itertools.chain(strings(keys), [("SET", "last", 1)]))
        importer.send_signal(signal.SIGCONT)
        took = seconds(wait_for, lambda: ask(port, "EXISTS", "last") and ask(port, "DBSIZE") == keys + 3, "the last key", 3600, 0.05)
    return {"keys a second": keys / took}


def import_following(run: Run) -> None:
    """the SETs that an import applies while it follows a running Redis, vs. `redis-cli --pipe`"""
    run.compare("strings", {"following": lambda: catching_up(run.options.keys), "--pipe": piped(run)})


def export(node: Node) -> None:
    cairnd("export", f"--from=127.0.0.1:{node.client}", "--for=redis-7.0", pathlib.Path(node.directory).with_name("dump.rdb"))


def export_strings(run: Run) -> None:
    """the time of an export, vs. SAVE in a Redis with the same keys"""
    node, redis = run.servers.cluster().nodes[0], run.servers.redis().port
    for port in redis, node.client:
        pipe(port, strings(run.options.keys, run.options.bytes))
    run.compare("strings", {"export": lambda: {"seconds": seconds(export, node)}, "SAVE": lambda: {"seconds": seconds(ask, redis, "SAVE")}})


def export_wait(run: Run) -> None:
    """the longest wait of a write during the snapshot of an export, vs. that during a split"""
    cluster = run.servers.cluster()
    node, places, numbers = cluster.nodes[0], itertools.cycle((-1, -4, -7, -10)), itertools.cycle(range(1000))
    pipe(node.client, strings(1000))

    def longest_wait(action: Callable[[], object]) -> Figures:
        with node.client_connection() as client:
            return highest_during(action, {"ms": lambda: milliseconds(checked, client, "SET", f"key:{next(numbers)}", 1)})

    def split() -> Figures:
        chosen = cluster.ranges()[next(places)]["id"]
        return longest_wait(lambda: cairnd("range", "split", chosen, "--address", f"127.0.0.1:{node.admin}"))
    run.compare("longest wait", {"a cut": lambda: longest_wait(lambda: export(node)), "a split": split})
