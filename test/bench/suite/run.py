"""One run of a section: its cells are measured one by one, and each is kept at once."""
import argparse
import http.client
import subprocess
import time
from statistics import median
from typing import Callable, Mapping

from harness.cluster import Failure, Skipped, expect

from .clients import CLIENTS
from .markdown import significant
from .programs import Programs
from .results import CAIRN, CLIENT_LOAD, Cell, Figures, Result
from .servers import Servers
from .turns import Entrants, Turns

FAILURES = (Failure, OSError, subprocess.SubprocessError, http.client.HTTPException, ValueError)


class Run:
    """A section gets this. It starts its servers with `servers`, which end with it, and hands in each cell by one of these:

    compare  sides take turns, and each returns the figures of its round
    race     sides take turns under a load program
    repeat   one side, for a figure without a ratio
    record   figures that the section has already
    cell     anything else

    The first side of a cell is the numerator of its ratios."""

    def __init__(self, result: Result, options: argparse.Namespace, programs: Programs, end: float) -> None:
        self.result, self.options, self.programs, self.end = result, options, programs, end
        self.turns = Turns(options.rounds or 1, options.seconds or 0, self.seconds_left)
        self.servers = Servers()
        self.result.setting.update(programs.setting)
        self.result.missing[result.section] = "it did not reach its end"
        self.failed: list[str] = []
        self.planned: list[str] = []  # the cells, in the order of their table

    def compare(self, name: str, sides: Mapping[str, Callable[[], Figures]]) -> None:
        self.cell(name, lambda: self.turns.alternate(sides))

    def race(self, name: str, entrants: Entrants, clients: int = CLIENTS, pipeline: int = 1, figure: str = "rps", generator: str = CLIENT_LOAD) -> None:
        self.cell(name, lambda: self.turns.race(entrants, clients, pipeline, figure, generator))

    def repeat(self, name: str, measure: Callable[[], Figures]) -> None:
        self.compare(name, {CAIRN: measure})

    def record(self, name: str, *rounds: Figures) -> None:
        self.cell(name, lambda: {CAIRN: list(rounds)})

    def cell(self, name: str, measure: Callable[[], Cell]) -> None:
        if not self.wants(name):
            return
        try:
            self.seconds_left()
            self.keep(name, measure())
        except FAILURES as error:
            self.fail(name, error)
        else:
            self.show(name)

    def seconds_left(self) -> float:
        left = self.end - time.monotonic()
        expect(left > 0, "the time of --limit is over")
        return left

    def wants(self, name: str) -> bool:
        self.planned.append(name)
        if not self.options.only or name.startswith(tuple(self.options.only.split(","))):
            return True
        if name not in self.result.cells:
            self.result.missing.setdefault(name, "--only left it out")
        return False

    def keep(self, name: str, cell: Cell) -> None:
        self.result.cells[name] = cell
        self.result.missing.pop(name, None)
        self.result.save(self.options.results)

    def fail(self, name: str, error: Exception) -> None:
        print(f"  FAILED {name}: {error}", flush=True)
        self.failed.append(name)
        self.result.cells.pop(name, None)
        self.result.missing[name] = str(error)

    def show(self, name: str) -> None:
        print(f"  {name}")
        for side, rounds in self.result.cells[name].items():
            medians = (f"{figure} {significant(median(one[figure] for one in rounds))}" for figure in rounds[0])
            print(f"    {side:30} {'; '.join(medians)}", flush=True)

    def perform(self, section: Callable[["Run"], None]) -> None:
        """A section that measures nothing leaves its earlier results alone."""
        try:
            self.seconds_left()
            with self.servers:
                section(self)
            self.result.missing.pop(self.result.section, None)
        except Skipped as why:
            self.programs.notes.append(f"{self.result.section} is left out: {why}")
        except FAILURES as error:
            self.fail(self.result.section, error)
        if cells := self.result.cells:
            self.result.cells = {name: cells[name] for name in (*self.planned, *cells) if name in cells}
            self.result.save(self.options.results)
        elif self.planned and not self.failed:
            self.programs.notes.append(f"--only matches no row of {self.result.section}: {'; '.join(self.planned)}")
