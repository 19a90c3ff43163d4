#!/usr/bin/env python3
"""Runs sections of scripts/bench without building anything. `scripts/bench --help` describes them."""
import argparse
import csv
import os
import subprocess
import sys
import time

from suite.programs import TREE
from suite.results import Result
from suite.sections import SECTIONS

ALL = ("idle", "load", "slow-reader", "any-keys", "indexes", "tls", "users")
PASSED_ON = ("rounds", "seconds", "before", "nodes", "rate")
RESULTS = TREE / "build/bench"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("section", choices=(*ALL, "before", "cpu", "forwarded", "all"))
    for name in PASSED_ON:
        parser.add_argument("--" + name)
    parser.add_argument("--limit", default="600", help="seconds for everything")
    parser.add_argument("--spin", help="runtime.spin of Cairn's nodes")
    parser.add_argument("--csv", default=os.devnull, help="appends a line for each figure: section, row, side, round, figure, value")
    given, began = parser.parse_args(), time.time()
    sections = ALL if given.section == "all" else (given.section,)
    options = ["--%s=%s" % (name, getattr(given, name)) for name in PASSED_ON
               if getattr(given, name) and any(name in SECTIONS[section].defaults for section in sections)]
    spin = {"CAIRN_RUNTIME__SPIN": given.spin} if given.spin else {}
    with open(given.csv, "a", newline="") as out:
        code = subprocess.call([TREE / "scripts/bench", *sections, "--no-build", "--limit=" + given.limit, *options], env={**os.environ, **spin})
        measured = [Result.load(RESULTS, file.stem) for file in RESULTS.glob("*.json") if file.stem in sections and file.stat().st_mtime >= began]
        csv.writer(out).writerows((result.section, row, side, number, *figure) for result in measured for row, cell in result.cells.items()
                                  for side, rounds in cell.items() for number, figures in enumerate(rounds) for figure in figures.items())
    return code


if __name__ == "__main__":
    sys.exit(main())
