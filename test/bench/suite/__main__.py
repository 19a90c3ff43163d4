"""Measures Cairn beside other servers and engines. Without a section, all of them run.

The sides of a comparison take turns, in alternating order, and a ratio is the median of the rounds' ratios. The results of each
section are kept as JSON. The exit code is 1 if a measurement failed or a count differs from its table; a missed bar does not change it.
"""
import argparse
import os
import pathlib
import shutil
import signal
import sys
import time
from typing import Callable

from cluster import Failure

from . import bars, counts, engine, one_node, pages, programs, tables, three_nodes, uring
from .results import BEFORE, ETCD, Result
from .run import Run

# With the other programs that each needs. Those with bars come first, in case that the time runs out.
SECTIONS: dict[str, tuple[Callable[[Run], None], tuple[str, ...]]] = {
    "one-node": (one_node.one_node, one_node.SIDES),
    "cluster": (three_nodes.cluster, (BEFORE,)),
    "etcd": (three_nodes.etcd, (BEFORE, ETCD)),
    "forwarding": (three_nodes.forwarding, (BEFORE,)),
    "uring": (uring.uring, ()),
    "counts": (counts.counts, ()),
    "more": (one_node.more, one_node.SIDES),
    "engine": (engine.engine, ()),
}


def program(text: str) -> str:
    if not shutil.which(os.path.abspath(text)):
        raise argparse.ArgumentTypeError(f"{text!r} is no program")
    return os.path.abspath(text)


def parse() -> argparse.Namespace:
    listed = "".join(f"\n  {name:12}{section.__doc__}" for name, (section, _) in SECTIONS.items())
    parser = argparse.ArgumentParser("scripts/bench", description=f"{__doc__}\nsections:{listed}\n  all",
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sections", nargs="*", metavar="SECTION")
    parser.add_argument("--write", action="store_true", help="write the kept results into the documents; without a section, measure nothing. "
                        "If `counts` is named, also write the table that `scripts/test all` compares with")
    parser.add_argument("--rounds", type=int, default=5, help="default: %(default)s")
    parser.add_argument("--seconds", type=float, default=0.4, help="of a turn on one node; others are multiples of it. Default: %(default)s")
    parser.add_argument("--limit", type=float, default=1200, help="seconds for all measurements; default: %(default)s")
    parser.add_argument("--only", metavar="SET,ZADD", help="only the rows that begin so; the others keep their results")
    parser.add_argument("--keys", type=int, default=300_000, help="of the engines; default: %(default)s")
    parser.add_argument("--package", type=program, metavar="BINARY", help="a second cairnd, for further columns of one node")
    parser.add_argument("--before", type=program, metavar="BINARY", help=f"the cairnd of commit {programs.BEFORE_COMMIT}; default: build it")
    parser.add_argument("--etcd-tool", type=lambda text: os.path.abspath(text), default="/tmp/etcd-benchmark", metavar="FILE",
                        help="etcd's load program, which is built if it is missing; default: %(default)s")
    parser.add_argument("--results", type=pathlib.Path, default=programs.TREE / "build/bench", metavar="FOLDER", help="default: build/bench")
    parser.add_argument("--no-build", dest="build", action="store_false", help="install and build nothing")
    parser.add_argument("--no-instructions", dest="instructions", action="store_false", help="counts: without callgrind")
    options = parser.parse_intermixed_args()
    if unknown := [name for name in options.sections if name not in (*SECTIONS, "all")]:
        parser.error(f"there is no section {unknown[0]!r}; there are {', '.join(SECTIONS)} and all")
    if not all(0 < value < 1e9 for value in (options.rounds, options.seconds, options.limit, options.keys)):
        parser.error("--rounds, --seconds, --limit and --keys take numbers above 0")
    return options


def measure(options: argparse.Namespace) -> bool:
    chosen = [name for name in SECTIONS if not options.sections or {name, "all"} & set(options.sections)]
    found = programs.find(options, {side for name in chosen for side in SECTIONS[name][1]})
    end, runs = time.monotonic() + options.limit, []
    for name in chosen:
        print(f"== {name}", flush=True)
        began = time.monotonic()
        runs.append(Run(name, options, found, end))
        runs[-1].perform(SECTIONS[name][0])
        for title, text in tables.BLOCKS[name](runs[-1].result).items():
            print(f"\n{title}:\n{text or 'nothing'}")
        print(f"\n{name} took {time.monotonic() - began:.0f} s\n", flush=True)
    for line in filter(None, [bars.summary([run.result for run in runs]), *found.notes]):
        print(line)
    for run in runs:
        if run.failed:
            print(f"FAILED in {run.result.section}: {'; '.join(run.result.missing)}")
    holds = [counts.hold_to_table(run.result.cells, options.write and "counts" in options.sections)
             for run in runs if run.result.section == "counts" and not run.failed]
    return all(holds) and not any(run.failed for run in runs)


def main() -> int:
    options = parse()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers are ended
    try:
        good = measure(options) if options.sections or not options.write else True
        if options.write:
            results = [Result.load(options.results, name) for name in SECTIONS]
            if not options.sections:
                print(bars.summary(results))
            print("\n".join(pages.write(programs.TREE, results)))
    except (Failure, OSError, ValueError) as error:
        sys.exit(f"scripts/bench: {error}")
    except KeyboardInterrupt:
        return 130
    return 0 if good else 1


if __name__ == "__main__":
    sys.exit(main())
