#!/usr/bin/env python3
"""scripts/bench: what it makes of its options and of given figures, how it judges counts, and how sides take turns. No check depends on speed."""
import contextlib
import dataclasses
import io
import os
import pathlib
import re
import shutil
import sys
from xml.etree import ElementTree

from harness.cluster import ROOT, Failure, expect
from harness.runner import Runner

sys.path.insert(0, os.path.join(ROOT, "test", "bench"))
from suite import loads, markdown, options, pages, tables, turns  # noqa: E402
from suite.results import BEFORE, CAIRN, ETCD, GENERATORS, PACKAGE, REDIS_7, REDIS_8, VALKEY_9, Result, cell_name, knowing_leaders  # noqa: E402
from suite.sections import SECTIONS, STANDARD  # noqa: E402
from suite.standard import counts  # noqa: E402
from suite.standard.three_nodes import MANY  # noqa: E402


def cell(rates):
    return {side: [{"rps": 1000.0 * rate, "cpu_us": 1000 / rate, "p50_ms": 1} for rate in rounds] for side, rounds in rates.items()}


def results():
    """Valkey is the faster one by its median. Cairn's rounds have 2, 1.25 and 1 times its rate; the medians would give 1.5."""
    rates = {CAIRN: [400, 250, 300], REDIS_7: [900] * 3, REDIS_8: [100, 100, 800], VALKEY_9: [200, 200, 300]}
    one_node = Result("one-node", {"machine": "a test"}, {cell_name(command, 16, generator): cell(rates)
                                                          for command in ("SET", "GET", "INCR") for generator in GENERATORS})
    return [one_node, Result("etcd", cells={cell_name(MANY, 1): cell({ETCD: [8], CAIRN: [32], BEFORE: [16], knowing_leaders(CAIRN): [56]})})]


def copy_of_pages(workspace):
    workspace.sub("docs/pictures")
    workspace.sub("docs/reference")
    for name in (pages.PERFORMANCE, pages.README):
        shutil.copy(os.path.join(ROOT, name), os.path.join(workspace.path, name))
    return pathlib.Path(workspace.path)


def refusal(action):
    try:
        action()
    except (Failure, ValueError) as error:
        return str(error)
    return ""


def writing(workspace):
    """Results change only their own tables, chart and summary, and writing them twice changes nothing."""
    tree = copy_of_pages(workspace)
    old = (tree / pages.PERFORMANCE).read_text()
    for result in results():
        result.save(tree / "kept")
    kept = [Result.load(tree / "kept", name) for name in ("one-node", "etcd", "engine")]
    pages.write(tree, kept)
    page, readme = ((tree / name).read_text() for name in (pages.PERFORMANCE, pages.README))
    expect(page.count("| SET | 300 | 100 | 200 | 1.25 | 1.00 | 2.00 |\n") == 1, "the row of SET")
    expect("| before, all" in tables.table_of(kept[1]) and "| before, all" not in page, "an older build is printed, but not written")
    expect("| Cairn, clients that know the leaders | 56.0 | 17.86 | 7.00 |\n" in page, "the row of cluster clients")
    expect(page.partition("<!-- bench cluster -->")[2] == old.partition("<!-- bench cluster -->")[2], "other sections have changed")
    expect("| 1.25 | 1.25 | SET | 1.25 | SET | 0 | 3 | 0 |" in page, "a ratio whose spread reaches 1 is a tie")
    expect("| etcd | 5.29 | 4.00 | all on one node | 7.00 | cluster clients | 2 | 0 | 0 |" in page, "the headline")
    expect("| one node, SET | k ops/s | 300 | Redis 8: 100, Valkey 9: 200 | tie |\n" in readme, "the rate of one node")
    expect("| k ops/s | 32.0 | etcd: 8.0 | win |\n" in readme and readme.count("| loss |\n") == 2, "the rate of three nodes, and the losses")
    widths = [int(bar.get("width")) for bar in ElementTree.parse(tree / pages.CHART).findall("{*}rect")[1:]]
    expect(len(widths) == 5 and abs(widths[1] / widths[0] - 7 / 4) < 0.01, "the bars of the chart: %s" % widths)
    pages.write(tree, kept)
    expect((tree / pages.PERFORMANCE).read_text() == page, "writing twice changes the page")
    del kept[0].cells[cell_name("GET", 16)]
    kept[0].missing[cell_name("GET", 16)] = "an error reply"
    said = pages.write(tree, kept)
    expect("an error reply" in said[0] and "| GET | 300 |" in (tree / pages.PERFORMANCE).read_text(), "a section with a failed row was written: %s" % said)
    (tree / pages.PERFORMANCE).write_text(page.replace("<!-- end -->", "", 1))
    expect("bench setting" in refusal(lambda: pages.write(tree, results())), "a place without its end")


def headline_has_the_range(workspace):
    """The headline has the mean and the extremes of the ratios to the fastest rival, and needs all rivals."""
    tree = copy_of_pages(workspace)
    rates = {("SET", 1): 300, ("SET", 16): 150, ("GET", 16): 100, ("INCR", 16): 90, ("ZADD", 16): 40}

    def measured(section, *rivals):
        return Result(section, cells={cell_name(*load, generator): cell({CAIRN: [rate], **{rival: [100] for rival in rivals}})
                                      for load, rate in rates.items() for generator in GENERATORS})

    pages.write(tree, [measured("one-node", REDIS_8, VALKEY_9)])
    pages.write(tree, [measured("more", VALKEY_9)])
    page, readme = ((tree / name).read_text() for name in (pages.PERFORMANCE, pages.README))
    spread = " | 1.10 | 0.40 | ZADD | 3.00 | SET, no pipeline | 2 | 1 | 2 |\n"
    expect(page.count("| the faster of Redis 8 and Valkey 9" + spread) == 1 and "further commands | Valkey 9" + spread in page, "the ranges")
    expect("the median of the rounds' ratios" in page, "what a ratio is")
    expect("| one node, SET, no pipeline | k ops/s | 300 | Redis 8: 100, Valkey 9: 100 | win |" in readme, "a win in the README")
    said = pages.write(tree, [measured("one-node", REDIS_7)])
    expect("README.md is not written" in said[0] and (tree / pages.README).read_text() == readme, "a headline without a rival: %s" % said)


def package_comes_first(workspace):
    """If the package was measured, the headline uses its figures."""
    tree = copy_of_pages(workspace)
    one_node, etcd = results()
    for rates in one_node.cells.values():
        rates.update(cell({PACKAGE: [100, 150, 150]}))
    etcd.cells[cell_name(MANY, 1)].update(cell({PACKAGE: [48]}))
    pages.write(tree, [one_node, etcd, dataclasses.replace(one_node, section="more")])
    rows = markdown.rows_of((tree / pages.PERFORMANCE).read_text(), "headline")
    expect([(row["geometric mean"], row["wins"], row["ties"], row["losses"]) for row in rows[:2]] == [("6.00", "1", "0", "0"), ("0.50", "0", "0", "3")], rows)


def readme_follows_the_tables(_):
    """The committed README, headline and chart agree with the committed tables."""
    root = pathlib.Path(ROOT)
    files = pages.summaries((root / pages.PERFORMANCE).read_text(), (root / pages.README).read_text())
    for name in (pages.PERFORMANCE, pages.README, pages.CHART):
        expect(files.get(name) == (root / name).read_text(), "%s does not have the figures of %s" % (name, pages.PERFORMANCE))


def table_of_a_feature(_):
    """The medians of the sides would give 1.5."""
    sides = {"ours": [{"ms": ms} for ms in (400, 250, 300)], "theirs": [{"ms": ms} for ms in (200, 200, 300)]}
    lines = tables.table_of(Result("tls", cells={"pair": sides, "alone": {CAIRN: sides["ours"]}})).splitlines()
    expect(lines[2:] == ["| pair: ours / theirs | ratio of ms | 1.25 | 1 | 2 | 300 / 200 |", "| alone | ms | 300 | 250 | 400 |  |"], lines)
    sides["theirs"][0]["ms"] = 0
    lines = tables.table_of(Result("tls", cells={"once": sides, "always": {"ours": [{"ms": 1}], "theirs": [{"ms": 0}]}})).splitlines()
    expect("| ratio of ms | 1.12 | 1 | 1.25 |" in lines[2] and "| ratio of ms |  |  |  | 1 / 0 |" in lines[3], lines)


def choosing(_):
    """The command line chooses sections with their own defaults, and refuses options that do not fit them."""
    def complaint(line):
        with contextlib.redirect_stderr(io.StringIO()) as said, contextlib.suppress(SystemExit):
            options.parse(line.split())
        return said.getvalue()
    for line in ("", "all --keys 5 --before /bin/true"):
        plain = options.parse(line.split())
        expect(plain.chosen == list(STANDARD) and plain.limit == 1200, "%r runs %s for %d s" % (line, plain.chosen, plain.limit))
    named = options.parse("backup-times --rounds 1".split())
    own = options.options_of(SECTIONS["backup-times"], named)
    expect((named.chosen, own.rounds, own.keys) == (["backup-times"], 1, 500_000) and own.limit > 1200, "the options of a section: %s" % own)
    for line, words in (("steady --rounds 3", "no option of steady"), ("tls --seconds 0", "above 0"), ("nothing", "no section")):
        expect(words in complaint(line), "%s: %s" % (line, complaint(line)))


def commands_of_the_manual(_):
    """Each can be pasted."""
    for page in pathlib.Path(ROOT, "docs").rglob("*.md"):
        for line in re.findall(r"`scripts/bench ([^`]+)`", page.read_text()):
            if line != "--help":
                options.parse(line.replace("BINARY", "/bin/true").split())


def comparing(_):
    """A count that has grown or shrunk beyond its tolerance is reported, and so is a missing or new row."""
    kept = counts.parse_table(counts.table_text({("SET", "local"): {"allocations": 2.004, "log_bytes": 100}}))
    for allocations, log_bytes, wanted in ((2.004, 100, []), (1.85, 91, []), (2.0625, 100, ["allocations have grown"]),
                                           (2, 101, ["log bytes have grown"]), (1.75, 89, ["allocations have shrunk", "log bytes have shrunk"])):
        found = list(counts.differences(kept, {("SET", "local"): {"allocations": allocations, "log_bytes": log_bytes}}))
        expect(len(found) == len(wanted) and all(words in line for words, line in zip(wanted, found)), "%s, not %s" % (found, wanted))
    expect(len(list(counts.differences(kept, {("GET", "local"): kept["SET", "local"]}))) == 2, "a row that has gone, and a new one")
    expect("bad line" in refusal(lambda: counts.parse_table("SET local two 100\n")), "a bad table")


def taking_turns(_):
    """The sides of a measurement alternate in their order, and a load that runs out of data fails."""
    calls = []

    def side(name, rate):
        return turns.Side(name, [os.getpid()], lambda requests, number: calls.append((name, requests, number)) or {"rps": rate})
    turns.Turns(2, 1, lambda: None).take([side("slow", 1000), side("fast", 3000)], 100)
    expect(calls[-4:] == [("slow", 1500, 0), ("fast", 1500, 0), ("fast", 1500, 1), ("slow", 1500, 1)], "the turns: %s" % calls)
    order = iter(range(6))
    cell = turns.Turns(3, 0, lambda: None).alternate({name: lambda: next(order) for name in "ab"})
    expect(cell == {"a": [0, 3, 4], "b": [1, 2, 5]}, "the order of the sides: %s" % cell)
    dry = loads.Stock(lambda port: 0, "LPUSH list x")
    expect("run dry" in refusal(lambda: turns.turn(turns.Side("dry", [os.getpid()], lambda *_: {}, check=lambda: dry.check(0)), 1, 0)), "an empty list")


def main():
    runner = Runner(__doc__)
    for check in (writing, headline_has_the_range, package_comes_first, readme_follows_the_tables, table_of_a_feature, choosing,
                  commands_of_the_manual, comparing, taking_turns):
        runner.check("bench_suite_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
