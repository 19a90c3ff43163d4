"""Sends commands to a server, and times them."""
import multiprocessing
import pathlib
import subprocess
import time
from typing import Any, Callable, Iterable, Mapping

from harness.cluster import Failure, expect
from harness.resp import Client, Error, encode

from .results import Figures
from .servers import CustomTest, RedisTarget

MILLION = 1_000_000
CLIENTS = 50
R = "__rand_int__"  # The load programs put 12 random digits there.

Commands = Iterable[Iterable[object]]


def checked(client: Client, *argv: object) -> Any:
    reply = client(*argv)
    expect(not isinstance(reply, Error), f"{argv[0]}: {reply}")
    return reply


def ask(port: int, *argv: object) -> Any:
    with Client(port, 600) as client:
        return checked(client, *argv)


def pipe(port: int, commands: Commands) -> None:
    """Streams the commands through `redis-cli --pipe`."""
    with subprocess.Popen(["redis-cli", "-p", str(port), "--pipe"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as cli:
        assert cli.stdin
        cli.stdin.writelines(encode(*command) for command in commands)
    expect(cli.returncode == 0, "redis-cli --pipe has failed")


def command_file(folder: pathlib.Path, commands: Commands) -> pathlib.Path:
    """Encodes the commands in advance, so that the time of pipe_file() does not include that."""
    with (folder / "commands").open("wb") as file:
        file.writelines(encode(*command) for command in commands)
    return folder / "commands"


def pipe_file(port: int, commands: pathlib.Path) -> None:
    with commands.open("rb") as file:
        subprocess.run(["redis-cli", "-p", str(port), "--pipe"], stdin=file, stdout=subprocess.DEVNULL, check=True)


def rate(port: int, command: str, requests: int, pipeline: int = 16, keys: int = 1) -> float:
    """Returns the commands a second of one call of redis-benchmark."""
    return RedisTarget(command, port, []).run(CustomTest(command, command.split(), keys), requests, CLIENTS, pipeline, 3600)["rps"]


def seconds(action: Callable[..., object], *arguments: object) -> float:
    began = time.perf_counter()
    action(*arguments)
    return time.perf_counter() - began


def milliseconds(action: Callable[..., object], *arguments: object) -> float:
    return 1000 * seconds(action, *arguments)


def p99(values: Iterable[float]) -> float:
    ordered = sorted(values)
    return ordered[len(ordered) * 99 // 100]


def highest_during(action: Callable[[], object], probes: Mapping[str, Callable[[], float]], pause: float = 0) -> Figures:
    """Repeats the probes while the action runs, and returns the highest value of each.

    The probes run in a forked process: in a thread they would also wait for the interpreter, which the action keeps busy."""
    processes = multiprocessing.get_context("fork")
    over, (receiver, sender) = processes.Event(), processes.Pipe(False)

    def watch() -> None:
        for probe in probes.values():  # The first command of a connection does not count.
            probe()
        highest = dict.fromkeys(probes, 0.0)
        sender.send("ready")
        while not over.is_set():
            highest = {name: max(highest[name], probe()) for name, probe in probes.items()}
            if pause:
                time.sleep(pause)
        sender.send(highest)
    watcher = processes.Process(target=watch, daemon=True)
    watcher.start()
    sender.close()
    try:
        receiver.recv()
        action()
        over.set()
        return receiver.recv()
    except EOFError as error:
        raise Failure("the client that watches has failed") from error
    finally:
        over.set()
        watcher.join()
