"""Backups of three nodes to a directory, and restores from there. Values are random bytes."""
import pathlib
import random
import subprocess
import time
from functools import partial
from statistics import median

from harness.cluster import BINARY, Cluster, cpu_seconds, expect, wait_for
from harness.command_line import cairnd
from harness.operations import get

from ..clients import ask, checked, command_file, p99, pipe, pipe_file, seconds
from ..processes import wait_quiet
from ..results import BEFORE, CAIRN, Figures
from ..run import Run
from ..servers import Servers, pids_of


def random_strings(run: Run) -> pathlib.Path:
    rng = random.Random(1)
    return command_file(run.servers.folder(), (("SET", f"key:{i}", rng.randbytes(run.options.bytes)) for i in range(run.options.keys)))


def cluster_with(servers: Servers, store: pathlib.Path, nodes: int = 3, program: str = BINARY) -> Cluster:
    return servers.cluster(nodes, {"backup.stores": f"main={store}"}, program)


def address(cluster: Cluster) -> str:
    return f"--address=127.0.0.1:{cluster.nodes[0].admin}"


def waits_during(program: list[str], cluster: Cluster, keys: int, pause: float) -> list[float]:
    """Times pairs of GET and SET, each from when it was due, in seconds. The SETs change few keys."""
    rng, taken = random.Random(2), []
    with cluster.nodes[0].client_connection(60) as client, subprocess.Popen(program, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as running:
        due = time.monotonic()
        while running.poll() is None:
            due = due + pause if pause else time.monotonic()
            time.sleep(max(0.0, due - time.monotonic()))
            checked(client, "GET", f"key:{rng.randrange(keys)}")
            checked(client, "SET", f"load:{rng.randrange(100)}", "x" * 100)
            taken.append(time.monotonic() - due)
    expect(running.returncode == 0, f"{program} has failed")
    return taken


def two_backups(run: Run, cluster: Cluster) -> None:
    def sent() -> list[Figures]:
        return [{"bytes": get(cluster, "/v1/backup-jobs")[0]["progress"]["done"]}]
    keys, rng = run.options.keys, random.Random(3)
    cairnd("storage", "compact", "--node=all", address(cluster))
    pause = 3 * median(waits_during(["sleep", "2"], cluster, keys, 0))
    quiet, busy = ([{"p99_ms": 1000 * p99(waits_during(program, cluster, keys, pause))}]
                   for program in (["sleep", "5"], [BINARY, "backup", "create", address(cluster)]))
    run.cell("waits at a third of one client's rate", lambda: {"during a backup": busy, "without": quiet})
    first = sent()
    pipe(cluster.ports()[0], (("SET", f"key:{i}", rng.randbytes(run.options.bytes)) for i in rng.sample(range(keys), keys // 100)))
    cairnd("backup", "create", address(cluster))
    run.cell("size", lambda: {"after 1 % has changed": sent(), "the first backup": first})


def backup(run: Run) -> None:
    """a client's waits during a backup, the size of the next backup, and a restore into five nodes vs. `redis-cli --pipe`"""
    commands, store = random_strings(run), run.servers.folder()
    with Servers() as servers:
        cluster = cluster_with(servers, store)
        pipe_file(cluster.ports()[0], commands)
        two_backups(run, cluster)

    def into_five(restores: bool) -> Figures:
        with Servers() as servers:
            five = cluster_with(servers, store, 5)
            took = seconds(cairnd, "backup", "restore", address(five)) if restores else seconds(pipe_file, five.ports()[0], commands)
            expect(ask(five.ports()[0], "DBSIZE") >= run.options.keys, "keys are missing")
        return {"seconds": took}
    run.compare("into five nodes", {"restore": lambda: into_five(True), "--pipe": lambda: into_five(False)})


def timed_job(cluster: Cluster, program: str, verb: str) -> Figures:
    pids = pids_of(cluster)
    wait_quiet(pids, share=0.2)
    used = cpu_seconds(*pids)
    took = seconds(lambda: cairnd("backup", verb, address(cluster), binary=program))
    return {f"seconds to {verb}": took, f"CPU seconds to {verb}": cpu_seconds(*pids) - used}


def backup_times(run: Run) -> None:
    """the times of a backup and of a restore, also vs. an older build"""
    commands = random_strings(run)

    def there_and_back(program: str) -> Figures:
        with Servers() as servers:
            store = servers.folder()
            source = cluster_with(servers, store, program=program)
            pipe_file(source.ports()[0], commands)
            figures = timed_job(source, program, "create")
            source.kill()
            target = cluster_with(servers, store, program=program)
            figures |= timed_job(target, program, "restore")
            expect(ask(target.ports()[0], "DBSIZE") == run.options.keys, "keys are missing")
        return figures
    run.compare("backup", {side: partial(there_and_back, program) for side, program in run.programs.of(CAIRN, BEFORE).items()})


def change_a_hundredth(run: Run, cluster: Cluster, rng: random.Random) -> None:
    keys = run.options.keys
    pipe(cluster.ports()[0], (("SET", f"key:{i}", rng.randbytes(run.options.bytes)) for i in rng.sample(range(keys), keys // 100)))
    wait_quiet(pids_of(cluster), share=0.2)


def scheduled_backup(cluster: Cluster) -> None:
    """Returns when a schedule has made one backup."""
    def put_schedule(*options: str) -> None:
        cairnd("backup", "schedule", *options, address(cluster))
    last = get(cluster, "/v1/backup-jobs")[0]["id"]
    put_schedule("--every=1s")
    wait_for(lambda: get(cluster, "/v1/backup-jobs")[0]["id"] != last, "a scheduled backup")
    put_schedule("--off")
    wait_for(lambda: get(cluster, "/v1/backup-jobs")[0]["state"] == "done", "its end", 600)


def undo(run: Run) -> None:
    """after 1 % of the keys have changed: a flush that waits for its backup vs. SAVE, and a scheduled backup without a key count"""
    rng = random.Random(4)
    with Servers() as servers:
        cluster = cluster_with(servers, run.servers.folder())
        cairnd("keyspace", "create", "flushed", "--number=20", "--ranges=1", address(cluster))
        pipe_file(cluster.ports()[0], random_strings(run))
        cairnd("storage", "compact", "--node=all", address(cluster))
        cairnd("backup", "create", address(cluster))

        def command(name: str) -> Figures:
            """The backup is that of the whole cluster, whichever keyspace is flushed."""
            cairnd("backup", "schedule", "--before-flush", address(cluster))
            change_a_hundredth(run, cluster, rng)
            with cluster.nodes[0].client_connection(600) as client:
                checked(client, "SELECT", 20)
                return {"seconds": seconds(checked, client, name)}

        def from_cut_to_end(with_census: bool) -> Figures:
            change_a_hundredth(run, cluster, rng)
            if with_census:
                cairnd("backup", "create", address(cluster))
            else:
                scheduled_backup(cluster)
            made = get(cluster, "/v1/backups")[0]
            expect(made["census"] == with_census, f"the census of {made}")
            return {"seconds": (get(cluster, "/v1/backup-jobs")[0]["at_ms"] - made["at_ms"]) / 1000}
        run.compare("a flush", {"FLUSHDB": partial(command, "FLUSHDB"), "SAVE": partial(command, "SAVE")})
        run.compare("the census", {"without": partial(from_cut_to_end, False), "with": partial(from_cut_to_end, True)})


def backup_series(run: Run) -> None:
    """the time of a backup to a store that has those of a day, vs. one to a store that has hardly any"""
    rng = random.Random(5)
    with Servers() as servers:
        cluster = servers.cluster(3, {"backup.stores": f"day={run.servers.folder()} new={run.servers.folder()}"}, BINARY)
        pipe_file(cluster.ports()[0], random_strings(run))

        def back_up(store: str) -> Figures:
            with cluster.nodes[0].client_connection(600) as client:
                for _ in range(20):
                    checked(client, "SET", f"key:{rng.randrange(run.options.keys)}", rng.randbytes(run.options.bytes))
            return {"seconds": seconds(cairnd, "backup", "create", f"--store={store}", address(cluster))}
        for store in [*["day"] * 287, "new"]:
            back_up(store)
        run.compare("a day of backups", {"from the 288th on": partial(back_up, "day"), "from the 2nd on": partial(back_up, "new")})
