"""Writes results into the page on performance, the README and its chart."""
import pathlib

from . import tables
from .chart import Panel, chart
from .markdown import number, table, with_block
from .results import (CAIRN, ETCD, REDIS_8, REDIS_BENCHMARK, VALKEY_9, Result, beside_fastest, cell_name, knowing_leaders, parts_of, ratio)
from .three_nodes import MANY

PERFORMANCE, README, CHART = "docs/operating/performance.md", "README.md", "docs/pictures/speed.svg"
TITLE = "Cairn's speed beside Redis, Valkey and etcd"


def known(ratios: dict[str, float | None]) -> dict[str, float]:
    return {name: value for name, value in ratios.items() if value is not None}


def panels(one_node: Result, etcd: Result) -> list[Panel]:
    """Those that have figures."""
    commands = {}
    for name, cell in one_node.cells.items():
        command, pipeline, generator = parts_of(name)
        if generator == REDIS_BENCHMARK:
            commands[command + (", no pipeline" if pipeline == 1 else "")] = beside_fastest(cell)
    rivals = [side for side in (REDIS_8, VALKEY_9) if any(side in cell for cell in one_node.cells.values())]
    many = etcd.cell(cell_name(MANY, 1))
    both = [Panel("One node, 50 clients, pipeline 16; every write is synced", ("the faster of " if len(rivals) > 1 else "") + " and ".join(rivals),
                  known(commands)),
            Panel("Three nodes, 64 clients that write", ETCD,
                  known({"all on one node": ratio(many, CAIRN, ETCD), "cluster clients": ratio(many, knowing_leaders(CAIRN), ETCD)}))]
    return [panel for panel in both if panel.ratios]


def headline(one_node: Panel, etcd: Panel) -> str:
    rows = [("synced SETs a second; one node, pipeline 16", one_node, "SET"), ("GETs a second; one node, pipeline 16", one_node, "GET"),
            ("writes a second; three nodes, 64 clients on one of them", etcd, "all on one node")]
    figures = table(["what", "Cairn", "beside"], [[what, f"{number(panel.ratios[name])} times", panel.other] for what, panel, name in rows])
    return f"{figures}\n\n![{TITLE}]({CHART})"


def write(tree: pathlib.Path, results: list[Result]) -> list[str]:
    """Only whole sections are written; the tables of the others stay. Returns what it has to say."""
    said = [f"{result.section} is not written: {name}: {why}" for result in results for name, why in list(result.missing.items())[:1]]
    whole = {result.section: result for result in results if result.cells and not result.missing}
    if not whole and not said:
        raise ValueError("there are no results to write; run scripts/bench first")
    if not whole:
        return said
    page = (tree / PERFORMANCE).read_text()
    blocks = {name: text for section, result in whole.items() for name, text in tables.BLOCKS[section](result).items()}
    if timed := [result for section, result in whole.items() if section != "counts"]:
        blocks["setting"] = tables.setting(timed)
    for name, text in blocks.items():
        page = with_block(page, name, text)
    files = {PERFORMANCE: page}
    drawn = panels(*(whole.get(section, Result(section)) for section in ("one-node", "etcd")))
    if len(drawn) == 2:
        files |= {README: with_block((tree / README).read_text(), "headline", headline(*drawn)), CHART: chart(TITLE, drawn)}
    elif timed:
        said.append(f"{README} is not written: it needs the sections etcd, and one-node with {REDIS_8} or {VALKEY_9}")
    for name, text in files.items():
        (tree / name).write_text(text)
    return [*said, f"wrote {', '.join(files)}, with the sections {', '.join(whole)}"]
