"""Measures how prompt a node is, on a machine that may stand still."""
import threading
import time

TICK_S = 0.01
GAP_S = 0.1  # A longer time between two ticks is a stall of the machine, and counts only so much.


class Stopwatch:
    """Counts the seconds of its context in which the machine has let this process run."""

    def __init__(self) -> None:
        self.began = time.monotonic()
        self.last_tick = (self.began, 0.0)  # It holds the time of that tick and the stalls before it, so that both change at once.
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.tick, daemon=True)

    def __enter__(self) -> "Stopwatch":
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopped.set()
        self.thread.join()

    def tick(self) -> None:
        while not self.stopped.wait(TICK_S):
            self.last_tick = self.look()
        self.last_tick = self.look()

    def look(self) -> tuple[float, float]:
        if self.stopped.is_set() and not self.thread.is_alive():
            return self.last_tick
        at, stalled = self.last_tick
        now = time.monotonic()
        return now, stalled + max(0.0, now - at - GAP_S)

    def stalled(self) -> float:
        """Returns the seconds that were left out."""
        return self.look()[1]

    def seconds(self) -> float:
        now, stalled = self.look()
        return now - self.began - stalled
