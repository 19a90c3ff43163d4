"""What a socket thread takes from the range loop, and what it costs the process."""
import functools
import pathlib
import shlex

from harness.cluster import cpu_seconds, expect, free_base
from harness.tls import Certs

from .. import loads
from ..clients import CLIENTS
from ..load_tool import LoadTool
from ..processes import wait_quiet
from ..results import BEFORE, Figures
from ..run import Run

ONE_THREAD, NO_THREAD = "one socket thread", "none"
KEYS = 10_000


def thread_seconds(task: pathlib.Path) -> float:
    return int((task / "schedstat").read_text().split()[0]) / 1e9


def loop_times(pid: int) -> tuple[float, int, int]:
    """Returns the processor seconds of the range loop, which is the main thread, and its clock ticks in user and in kernel mode."""
    task = pathlib.Path(f"/proc/{pid}/task/{pid}")
    user, kernel = (task / "stat").read_text().rsplit(")", 1)[1].split()[11:13]
    return thread_seconds(task), int(user), int(kernel)


def serving_seconds(pid: int) -> float:
    """Returns the processor time of the process, without that of the thread for TLS handshakes."""
    handshakes = (task for task in pathlib.Path(f"/proc/{pid}/task").iterdir() if (task / "comm").read_text() == "cairn-tls\n")
    return cpu_seconds(pid) - sum(thread_seconds(task) for task in handshakes)


def measure(pid: int, port: int, command: str, seconds: float, clients: int, rate: int, tls: bool = False) -> Figures:
    """Returns the microseconds of processor time for one command. With a rate of 0, each client waits only for its last reply."""
    wait_quiet([pid], 0.05, 0.15)
    loop_before, process_before = loop_times(pid), serving_seconds(pid)
    got = LoadTool(port, shlex.split(command), clients, seconds, rate=rate, keys=KEYS, tls=tls).result(seconds + 60)
    loop, user, kernel = (after - before for after, before in zip(loop_times(pid), loop_before))
    process = serving_seconds(pid) - process_before
    expect(got["errors"] == 0, got["error"])
    expect(got["rps"] >= 0.95 * rate, f"only {got['rps']:.0f} of {rate} commands a second were answered; lower --rate")
    return {"loop_us": 1e6 * loop / got["operations"], "process_us": 1e6 * process / got["operations"],
            "loop_kernel_share": kernel / max(1, user + kernel), "p50_ms": got["p50_ms"]}


def socket_threads(run: Run) -> None:
    """CPU time of the loop and of the process at one rate, with one socket thread and with none"""
    certs = Certs(str(run.servers.folder()))
    sides: dict[str, tuple[dict[str, int], str | None]] = {ONE_THREAD: ({"runtime.socket_threads": 1}, None), NO_THREAD: ({}, None)}
    if BEFORE in run.programs.paths:
        sides[BEFORE] = ({}, run.programs.paths[BEFORE])
    nodes = {}
    for side, (settings, binary) in sides.items():
        tls_port = free_base()
        # A loop that spins would use its whole processor at any rate.
        node = run.servers.cairn(1, {**settings, "runtime.spin": 0, "tls.dir": certs.dir, "client.tls_listen": f"127.0.0.1:{tls_port}"}, binary)[0]
        loads.repeat(node.port, loads.SET.command, 10 * KEYS, KEYS)
        nodes[side] = (node.pids[0], node.port, tls_port)
    rate = run.options.rate
    rows = [("GET", loads.GET, CLIENTS, rate, False), ("SET", loads.SET, CLIENTS, rate, False), ("GET with TLS", loads.GET, CLIENTS, rate, True),
            ("GET at full speed", loads.GET, CLIENTS, 0, False), ("GET of a lone client", loads.GET, 1, 0, False)]
    for name, load, clients, row_rate, tls in rows:
        turns = {side: functools.partial(measure, pid, tls_port if tls else port, load.command, run.options.seconds, clients, row_rate, tls)
                 for side, (pid, port, tls_port) in nodes.items()}
        run.compare(name, {side: turns[side] for side in (ONE_THREAD, NO_THREAD)})
        if BEFORE in turns:
            run.compare(f"Older build, {name}", {side: turns[side] for side in (NO_THREAD, BEFORE)})
