"""One run of a section: its cells are measured one by one, and each is kept at once."""
import argparse
import subprocess
import time
from typing import Callable

from cluster import Failure, expect

from .programs import Programs
from .results import Cell, Result, middle
from .turns import Turns

FAILURES = (Failure, OSError, subprocess.SubprocessError, ValueError)


class Run:
    def __init__(self, section: str, options: argparse.Namespace, programs: Programs, end: float) -> None:
        self.options, self.programs, self.end = options, programs, end
        self.turns = Turns(options.rounds, options.seconds, self.seconds_left)
        self.result = Result.load(options.results, section) if options.only else Result(section)
        self.result.setting.update(programs.setting)
        self.result.missing[section] = "it did not reach its end"
        self.failed = False
        self.planned: list[str] = []  # the cells, in the order of their table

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

    def keep(self, name: str, cell: Cell) -> None:
        self.result.cells[name] = cell
        self.result.missing.pop(name, None)
        self.result.save(self.options.results)

    def fail(self, name: str, error: Exception) -> None:
        print(f"  FAILED {name}: {error}", flush=True)
        self.failed = True
        self.result.cells.pop(name, None)
        self.result.missing[name] = str(error)

    def show(self, name: str) -> None:
        print(f"  {name}")
        cell = self.result.cells[name]
        for side in cell:
            rate, server, load, wait = (middle(cell, side, figure) for figure in ("rps", "cpu_us", "load_us", "p50_ms"))
            print(f"    {side:30}{rate:12,.0f} a second  server {server:7.2f} us  load {load:6.2f} us  median {wait:7.2f} ms", flush=True)

    def perform(self, section: Callable[["Run"], None]) -> None:
        """A section that measures nothing leaves its earlier results alone."""
        try:
            section(self)
            del self.result.missing[self.result.section]
        except FAILURES as error:
            self.fail(self.result.section, error)
        if cells := self.result.cells:
            self.result.cells = {name: cells[name] for name in (*self.planned, *cells) if name in cells}
            self.result.save(self.options.results)
