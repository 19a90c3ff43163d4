"""Instructions, allocations and log bytes of a command, from cairn-counts, and the table that holds the last two."""
import csv
import pathlib
import re
import subprocess
import tempfile
from typing import Iterator

from harness.cluster import expect

from ..programs import TOOLS, TREE
from ..results import Cell, Figures
from ..run import Run

TABLE = TREE / "test/bench/counts/table.txt"
WAYS = ("local", "forwarded")
# By figure: the growth that passes. It is less than one allocation for a pipeline, and less than a byte for a command.
SLACK = {"allocations": 0.03, "log_bytes": 0.5}
SHRINKING_MAX = 0.1
ADVICE = "If that is meant, `scripts/bench counts --write` writes the table anew; commit it, and say why."

Table = dict[tuple[str, str], Figures]  # by command and way


def table_of(cells: dict[str, Cell]) -> Table:
    return {(command, way): rounds[0] for command, cell in cells.items() for way, rounds in cell.items()}


def table_text(table: Table) -> str:
    lines = ["# For one command at pipeline 16. `scripts/test deep` compares with this; `scripts/bench counts --write` writes it.",
             f"{'# command':10}{'way':10}{'allocations':>12}{'log bytes':>12}"]
    lines += [f"{command:10}{way:10}{row['allocations']:12.2f}{row['log_bytes']:12.1f}" for (command, way), row in table.items()]
    return "\n".join(lines) + "\n"


def parse_table(text: str) -> Table:
    rows = [line.split() for line in text.splitlines() if line.strip() and not line.startswith("#")]
    for row in rows:
        expect(len(row) == 4 and all(re.fullmatch(r"\d+(\.\d+)?", word) for word in row[2:]), f"{TABLE.name} has the bad line {' '.join(row)!r}")
    return {(command, way): dict(zip(SLACK, map(float, figures))) for command, way, *figures in rows}


def differences(kept: Table, found: Table) -> Iterator[str]:
    for key in {**kept, **found}:
        name = " ".join(key)
        if key not in kept or key not in found:
            yield f"{name}: {'is no longer counted' if key in kept else 'is not in the table'}"
            continue
        for figure, slack in SLACK.items():
            before, now = kept[key][figure], found[key][figure]
            if now > before + slack or now < min(before * (1 - SHRINKING_MAX), before - slack):
                yield f"{name}: {figure.replace('_', ' ')} have {'grown' if now > before else 'shrunk'} from {before:g} to {now:.2f}"


def count(*prefix: str) -> list[dict[str, str]]:
    done = subprocess.run([*prefix, str(TOOLS / "cairn-counts")], capture_output=True, text=True, timeout=2400)
    expect(done.returncode == 0, done.stderr[-300:].strip() or f"cairn-counts ended with {done.returncode}")
    return list(csv.DictReader(done.stdout.splitlines()))


def instructions() -> list[int]:
    """Of each row. The two functions are those of test/bench/counts/meter.h. In another order, callgrind 3.19 loses some of these options."""
    with tempfile.TemporaryDirectory(prefix="cairn-counts-") as directory:
        rows = count("valgrind", "--quiet", "--tool=callgrind", f"--callgrind-out-file={directory}/out", "--zero-before=cairn_counted",
                     "--dump-after=cairn_counted", "--toggle-collect=cairn_not_counted", "--collect-atstart=yes")
        dumps = [pathlib.Path(directory, f"out.{number + 1}").read_text() for number in range(len(rows))]
    return [int(re.findall(r"^summary: (\d+)", dump, re.M)[0]) for dump in dumps]  # "totals" keeps some from before the zero


def counts(run: Run) -> None:
    """instructions, allocations and log bytes of a command, which no other load on the machine changes"""
    rows = count()
    totals = [{figure: int(row[figure]) for figure in SLACK} for row in rows]
    if run.options.instructions:
        for total, executed in zip(totals, instructions()):
            total["instructions"] = executed
    else:
        run.result.missing["instructions"] = "--no-instructions left them out"
    for row, total in zip(rows, totals):
        run.result.cells.setdefault(row["command"], {})[row["way"]] = [{figure: value / int(row["commands"]) for figure, value in total.items()}]


def hold_to_table(cells: dict[str, Cell], write: bool) -> bool:
    found, name = table_of(cells), TABLE.relative_to(TREE)
    if write:
        TABLE.write_text(table_text(found))
        print(f"wrote {name}")
        return True
    lines = list(differences(parse_table(TABLE.read_text()), found))
    print("\n".join([*lines, f"{len(lines)} counts differ from {name}. {ADVICE}" if lines else f"{len(found)} rows agree with {name}"]))
    return not lines
