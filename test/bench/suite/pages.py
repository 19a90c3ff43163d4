"""Writes results into the benchmarks page, the README and its chart."""
import dataclasses
import pathlib
from statistics import geometric_mean

from . import tables
from .chart import Panel, chart
from .markdown import first_table, rows_of, table, with_block
from .results import BEFORE, CAIRN, CLIENT_LOAD, ETCD, PACKAGE, REDIS_7, REDIS_8, REDIS_BENCHMARK, VALKEY_9, Result

PERFORMANCE, README, CHART = "docs/reference/benchmarks.md", "README.md", "docs/pictures/speed.svg"
TITLE = "Cairn's throughput compared with Redis, Valkey and etcd"
README_COMMANDS = ("SET, no pipeline", "SET", "GET", "ZINCRBY")
ONLY_PRINTED = ("forwarding", "uring", "counts", "engine")  # sections without a table on the page


def panel_of(title: str, other: str, rows: dict[str, dict[str, str]], column: str = tables.RATIO) -> Panel:
    """Reads the cells that tables.ratio_cells() has written."""
    numbers = {name: [float(row[heading].replace(",", "")) for heading in tables.ratio_headings(column) if row.get(heading)] for name, row in rows.items()}
    return Panel(title, other, {name: found[0] for name, found in numbers.items()}, {name: (min(found), max(found)) for name, found in numbers.items()})


def commands(page: str, places: tuple[str, ...], title: str, column: str = tables.RATIO) -> Panel:
    rows = [row for place in places for row in rows_of(page, place) if row.get(column)]
    rivals = [side for side in (REDIS_8, VALKEY_9) if any(row.get(tables.rate_heading(side)) for row in rows)]
    return panel_of(title, ("the faster of " if len(rivals) > 1 else "") + " and ".join(rivals), {row["command"]: row for row in rows}, column)


def writes(page: str, title: str, side: str = CAIRN) -> Panel:
    names = {f"{side}, {tables.ON_ONE_NODE}": "all on one node", f"{side}, {tables.KNOWING_LEADERS}": "cluster clients"}
    return panel_of(title, ETCD, {names[row["three nodes"]]: row for row in rows_of(page, "etcd") if row["three nodes"] in names and row.get(tables.RATIO)})


def spread(panel: Panel) -> list[str]:
    ends = [text for name in (pick(panel.ratios, key=panel.ratios.__getitem__) for pick in (min, max)) for text in (f"{panel.ratios[name]:,.2f}", name)]
    wins, losses = len(panel.wins()), len(panel.losses())
    return [panel.title, panel.other, f"{geometric_mean(panel.ratios.values()):.2f}", *ends, *map(str, (wins, len(panel.ratios) - wins - losses, losses))]


def headline(page: str) -> str:
    """The range of every table in which the benchmarks page compares Cairn with another server."""
    panels = [writes(page, "the package on three nodes, 64 clients that write", PACKAGE),
              commands(page, ("one-node", "more"), "the package on one node, all measured commands", tables.PACKAGE_RATIO),
              writes(page, "the plain build on three nodes"),
              commands(page, ("one-node",), f"the plain build on one node, common commands under `{REDIS_BENCHMARK}`"),
              commands(page, ("more",), "the plain build on one node, further commands")]
    figures = table(["setup", "compared with", "geometric mean", "lowest ratio", "worst case", "highest ratio", "best case", "wins", "ties", "losses"],
                    [spread(panel) for panel in panels if panel.ratios])
    return figures


def verdict(panel: Panel, name: str) -> str:
    return "win" if name in panel.wins() else "loss" if name in panel.losses() else "tie"


def one_node_rates(page: str) -> list[list[str]]:
    panel = commands(page, ("one-node",), "")

    def rivals(row: dict[str, str]) -> str:
        return ", ".join(f"{side}: {row[tables.rate_heading(side)]}" for side in (REDIS_8, VALKEY_9) if tables.rate_heading(side) in row)

    return [[f"one node, {row['command']}", "k ops/s", row[tables.rate_heading(CAIRN)], rivals(row), verdict(panel, row["command"])]
            for row in rows_of(page, "one-node") if row["command"] in README_COMMANDS]


def cluster_rates(page: str) -> list[list[str]]:
    rows = {row["three nodes"]: row for row in rows_of(page, "etcd")}
    ours, etcd = rows[f"{CAIRN}, {tables.ON_ONE_NODE}"], rows[ETCD]
    rate, latency = tables.MANY_CLIENTS_RATE, tables.ONE_CLIENT_LATENCY
    lines = [["three nodes, 64 clients that write", "k ops/s", ours[rate], f"{ETCD}: {etcd[rate]}", verdict(writes(page, ""), "all on one node")]]
    if ours.get(latency):
        lines.append(["three nodes, one client's write", "median ms", ours[latency], f"{ETCD}: {etcd[latency]}", cost_verdict(ours[latency], etcd[latency])])
    return lines


def cost_verdict(ours: str, theirs: str) -> str:
    return "win" if float(ours.replace(",", "")) < float(theirs.replace(",", "")) else "loss"


def application_costs(page: str) -> list[list[str]]:
    queue = {row["Ranges"]: row["Jobs per second"] for row in first_table(page.partition("`scripts/bench grown-queue`")[2])}
    mean = first_table(page.partition("`scripts/bench workloads`")[2])[0]
    ours, redis = mean["Cairn, CPU µs"], mean["Redis, CPU µs"]
    return [["three nodes, BullMQ on 16 ranges", "jobs/s", queue["16"], f"{CAIRN} with one range: {queue['1']}", cost_verdict(queue["1"], queue["16"])],
            ["application workloads, geometric mean", "CPU µs", ours, f"{REDIS_8}: {redis}", cost_verdict(ours, redis)]]


def rates(page: str) -> str:
    """The table of the README: rates, latency, the grown state and the cost in CPU time."""
    return table(["Load", "Unit", CAIRN, "Compared with", "Result"], [*one_node_rates(page), *cluster_rates(page), *application_costs(page)])


def summaries(page: str, readme: str) -> dict[str, str]:
    """The page with its summary, and the README and the chart with its figures. There are none if a panel of the chart lacks figures."""
    three, one = "three nodes, 64 clients that write", "one node, 50 clients, pipeline 16; every write is synced"
    drawn = [package if package.ratios else plain for package, plain in (
        (writes(page, f"The package on {three}", PACKAGE), writes(page, three.capitalize())),
        (commands(page, ("one-node",), f"The package on {one}", tables.PACKAGE_RATIO), commands(page, ("one-node",), one.capitalize())))]
    if not all(panel.ratios for panel in drawn):
        return {}
    return {PERFORMANCE: with_block(page, "headline", headline(page)), README: with_block(readme, "rates", rates(page)), CHART: chart(TITLE, drawn)}


def published(result: Result) -> Result:
    """A table of the manual has one load program, and neither an older build nor the older Redis."""
    both = any(name.endswith(REDIS_BENCHMARK) for name in result.cells)
    return dataclasses.replace(result, cells={name: {side: rounds for side, rounds in cell.items() if not side.startswith((BEFORE, REDIS_7))}
                                              for name, cell in result.cells.items() if not (both and name.endswith(CLIENT_LOAD))})


def write(tree: pathlib.Path, results: list[Result]) -> list[str]:
    """Only whole sections are written; the tables of the others stay. Returns what it has to say."""
    said = [f"{result.section} is not written: {name}: {why}" for result in results for name, why in list(result.missing.items())[:1]]
    whole = {result.section: result for result in results if result.cells and not result.missing}
    if not whole and not said:
        raise ValueError("there are no results to write; run scripts/bench first")
    whole = {section: result for section, result in whole.items() if section not in ONLY_PRINTED}
    if not whole:
        return said or [f"{PERFORMANCE} has no table for these sections"]
    page = (tree / PERFORMANCE).read_text()
    blocks = {section: tables.table_of(published(result)) for section, result in whole.items()}
    blocks["setting"] = tables.setting(list(whole.values()))
    for name, text in blocks.items():
        page = with_block(page, name, text)
    files = {PERFORMANCE: page, **summaries(page, (tree / README).read_text())}
    if README not in files:
        said.append(f"{README} is not written: it needs the sections etcd, and one-node with {REDIS_8} or {VALKEY_9}")
    for name, text in files.items():
        (tree / name).write_text(text)
    return [*said, f"wrote {', '.join(files)}, with the sections {', '.join(whole)}"]
