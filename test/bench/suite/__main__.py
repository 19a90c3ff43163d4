"""Runs the sections that the command line names, prints their tables, and writes the documents."""
import argparse
import signal
import sys
import time

from harness.cluster import Failure

from . import pages, programs, tables
from .options import options_of, parse
from .results import Result
from .run import Run
from .sections import SECTIONS, STANDARD
from .standard import counts


def measure(options: argparse.Namespace) -> bool:
    found = programs.find(options, {side for name in options.chosen for side in SECTIONS[name].rivals})
    end, runs = time.monotonic() + options.limit, []
    for name in options.chosen:
        print(f"== {name}", flush=True)
        began = time.monotonic()
        earlier = Result.load(options.results, name) if options.only and name in STANDARD else Result(name)
        runs.append(Run(earlier, options_of(SECTIONS[name], options), found, end))
        runs[-1].perform(SECTIONS[name].measure)
        print(f"\n{tables.table_of(runs[-1].result)}\n\n{name} took {time.monotonic() - began:.0f} s\n", flush=True)
    for line in found.notes:
        print(line)
    for run in runs:
        if run.failed:
            print(f"FAILED in {run.result.section}: {'; '.join(run.failed)}")
    holds = [counts.hold_to_table(run.result.cells, options.write and "counts" in options.sections)
             for run in runs if run.result.section == "counts" and not run.failed]
    return all(holds) and not any(run.failed for run in runs)


def main() -> int:
    options = parse(sys.argv[1:])
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers are ended
    try:
        good = measure(options) if options.sections or not options.write else True
        if options.write:
            print("\n".join(pages.write(programs.TREE, [Result.load(options.results, name) for name in STANDARD])))
    except (Failure, OSError, ValueError) as error:
        sys.exit(f"scripts/bench: {error}")
    except KeyboardInterrupt:
        return 130
    return 0 if good else 1


if __name__ == "__main__":
    sys.exit(main())
