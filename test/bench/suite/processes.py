"""The processor time and the memory of running servers."""
import pathlib
import time
from typing import Sequence

from harness.cluster import cpu_seconds, wait_for


def wait_quiet(pids: Sequence[int], window: float = 0.3, share: float = 0.05, limit: float = 600) -> None:
    """Waits until these processes together use less than that share of a processor for `window` seconds: flushes and compactions are over."""
    def quiet() -> bool:
        before = cpu_seconds(*pids)
        time.sleep(window)
        return cpu_seconds(*pids) - before < share * window
    wait_for(quiet, "a quiet node", limit, 0)


def status_mib(pid: int, field: str) -> float:
    """Reads a size such as VmRSS or VmHWM. A process that has just ended has 0."""
    lines = pathlib.Path(f"/proc/{pid}/status").read_text().splitlines()
    return next((int(line.split()[1]) for line in lines if line.startswith(field)), 0) / 1024
