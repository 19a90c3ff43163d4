"""The command line of scripts/bench."""
import argparse
import os
import pathlib
import shutil

from .programs import TREE
from .sections import FEATURES, SECTIONS, STANDARD, Section

DESCRIPTION = """\
Measures Cairn. The sides of a comparison take turns, in alternating order, and a ratio is the median of the rounds' ratios.
The rounds of each section are kept as JSON. The exit code is 1 if a measurement failed or a count differs from its table.
With CAIRND=FILE in the environment, that cairnd is measured, and nothing is installed or built."""
STANDARD_LIMIT, FEATURES_LIMIT = 1200, 86_400  # seconds
NUMBERS = {
    "rounds": (int, "how often each side takes its turn"),
    "seconds": (float, "the length of a turn, or of the load"),
    "minutes": (float, "the length of the load"),
    "keys": (int, "the number of keys, or of the members, documents, pairs, samples or series that a section names"),
    "bytes": (int, "the size of a value"),
    "mib": (int, "the size of the data"),
    "nodes": (int, "the number of nodes"),
    "ranges": (int, "the number of ranges"),
    "rate": (int, "commands a second"),
}


def program(text: str) -> str:
    if not shutil.which(os.path.abspath(text)):
        raise argparse.ArgumentTypeError(f"{text!r} is no program")
    return os.path.abspath(text)


def defaults_text(section: Section) -> str:
    return " ".join(f"--{name}" if value is None else f"--{name}={value}" for name, value in section.defaults.items())


def sections_text() -> str:
    return "\n".join([
        f"sections that run if none is named, or `all` [{defaults_text(STANDARD['one-node'])}]:",
        *(f"  {name:20}{section.measure.__doc__}" for name, section in STANDARD.items()),
        "\nsections that run only if they are named, with their options:",
        *(f"  {name:20}{section.measure.__doc__} [{defaults_text(section)}]" for name, section in FEATURES.items())])


def make_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser("scripts/bench", description=DESCRIPTION, epilog=sections_text(), formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sections", nargs="*", metavar="SECTION")
    parser.add_argument("--write", action="store_true", help="write the kept results of the sections of `all` into the documents; without a section, "
                        "measure nothing. If `counts` is named, also write the table that `scripts/test deep` compares with")
    for name, (kind, meaning) in NUMBERS.items():
        parser.add_argument("--" + name, type=kind, help=meaning)
    parser.add_argument("--limit", type=float, help=f"seconds after which no turn begins; default: {STANDARD_LIMIT} for the sections of `all`, else a day")
    parser.add_argument("--only", metavar="SET,ZADD", help="only the rows that begin so; in the sections of `all`, the others keep their results")
    parser.add_argument("--before", type=program, metavar="BINARY", help="an older cairnd to compare with")
    parser.add_argument("--package", type=program, metavar="BINARY", help="a second cairnd, for further ratios of one node and against etcd")
    parser.add_argument("--data", metavar="FOLDER", help="the sets of samples: *.txt.xz, where a line `# name` begins a series and the others "
                        "are `milliseconds value`, or *.csv.xz with a date and a column for each series")
    parser.add_argument("--folder", metavar="FOLDER", help="where the loaded nodes stay, so that the next run need not load them again")
    parser.add_argument("--sets", metavar="nab,cloud", help="only these sets of --data")
    parser.add_argument("--etcd-tool", type=lambda text: os.path.abspath(text), default="/tmp/etcd-benchmark", metavar="FILE",
                        help="etcd's load program, which is built if it is missing; default: %(default)s")
    parser.add_argument("--results", type=pathlib.Path, default=TREE / "build/bench", metavar="FOLDER", help="default: build/bench")
    parser.add_argument("--no-build", dest="build", action="store_false", default="CAIRND" not in os.environ, help="install and build nothing")
    parser.add_argument("--no-instructions", dest="instructions", action="store_false", help="counts: without callgrind")
    return parser


def parse(words: list[str]) -> argparse.Namespace:
    """Adds `chosen`, the names of the sections to run. An option whose default depends on the section is None unless it is given."""
    parser = make_parser()
    options = parser.parse_intermixed_args(words)
    named = set(options.sections or ["all"])
    if unknown := named - {*SECTIONS, "all"}:
        parser.error(f"there is no section {min(unknown)!r}; --help lists them")
    options.chosen = [name for name in SECTIONS if name in named or ("all" in named and name in STANDARD)]
    given = {name: value for name, value in vars(options).items() if value is not None}
    for name, value in given.items():
        if name in (*NUMBERS, "limit") and not 0 < value < 1e9:
            parser.error(f"--{name} takes a number above 0 and below a billion")
        takers = {title for title, section in SECTIONS.items() if name in section.defaults}
        if takers and takers.isdisjoint(options.chosen):
            parser.error(f"--{name} is no option of {', '.join(options.chosen)}")
    options.limit = options.limit or (STANDARD_LIMIT if FEATURES.keys().isdisjoint(named) else FEATURES_LIMIT)
    return options


def options_of(section: Section, options: argparse.Namespace) -> argparse.Namespace:
    """Fills in the section's defaults."""
    return argparse.Namespace(**vars(options) | {name: value for name, value in section.defaults.items() if getattr(options, name) is None})
