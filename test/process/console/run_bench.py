#!/usr/bin/env python3
"""`cairnd bench`: the protocols lose and miss what they may and nothing else, the strategies cost what they should, nothing stays
behind, and the console shows a run. No check depends on speed."""
import contextlib
import json
import math
import os
import re
import signal
import subprocess

from console_page import MARKUP, console_of, look_at, shows
from harness.admin_api import single
from harness.cluster import BINARY, expect, gone, http_get, wait_for
from harness.runner import Runner

SAFE = ("raft", "multipaxos", "zab", "raft-all", "quorum")


def nodes_in(directory):
    """The processes whose command line names the directory."""
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open("/proc/%s/cmdline" % pid, "rb") as file:
            if directory.encode() in file.read() and not gone(int(pid)):
                found.append(int(pid))
    return found


@contextlib.contextmanager
def running(workspace, line):
    temporary = workspace.sub("temporary")
    with subprocess.Popen([BINARY, "bench", *line.split()], cwd=workspace.path, env={**os.environ, "TMPDIR": temporary},
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.terminate()
    expect(not os.listdir(temporary) and not nodes_in(temporary), "left behind: %s %s" % (os.listdir(temporary), nodes_in(temporary)))


def bench(workspace, line, code=0):
    with running(workspace, line) as process:
        out, err = process.communicate(timeout=240)
    expect(process.returncode == code, "`%s` ends with %d: %s" % (line, process.returncode, err))
    return err if code else out


def protocols_by_name(workspace, line):
    return {row["name"]: row for row in json.loads(bench(workspace, "protocols --json " + line))["protocols"]}


def faults(workspace):
    """Under kills and partitions, the protocol benchmark reports no harm for safe protocols, and the expected harm for the others."""
    rows = protocols_by_name(workspace, "--only kills,cuts --faults 1 --delay 20")
    for name, row in rows.items():
        expect(min(row["writes"], row["reads"], row["cut_writes"], row["cut_reads"]) > 0, "an empty history: %s" % row)
        expect(("first_write_ms" in row) == ("cut_first_write_ms" in row) == (name != "raft-all"), "writes after the fault: %s" % row)
    for name in SAFE:
        expect(not any(rows[name][field] for field in ("lost", "stale", "cut_lost", "cut_stale", "cut_off_writes")), "harm: %s" % rows[name])
    for name in ("quorum-r1-w1", "quorum-sloppy", "sites"):
        expect(rows[name]["cut_stale"] > 0 and rows[name]["lost"] == rows[name]["cut_lost"] == 0, "late, but not lost: %s" % rows[name])
    early = [rows["raft-own-disk"], rows["raft-memory"]]
    expect(sum(row["lost"] + row["cut_lost"] for row in early) > 0, "asynchronous replication has kept its tail: %s" % early)


def repeated_faults(workspace):
    """A node that is cut off twice is put on probation, and would own no range in the third round."""
    row = protocols_by_name(workspace, "--only cuts --faults 3 --keyspaces raft")["raft"]
    expect(row["cut_writes"] > 0 and row["cut_lost"] == 0, "the figures: %s" % row)


def speed(workspace):
    """The protocol benchmark reports its origin, and rates and latencies that fit each other and the simulated delay."""
    run = json.loads(bench(workspace, "protocols --json --only speed,neighbours --keyspaces raft,sites --rounds 3 --seconds 0.1 --delay 10"))
    rows = {row["name"]: row for row in run["protocols"]}
    version = subprocess.run([BINARY, "version"], capture_output=True, text=True, check=True).stdout.split()[1]
    expect(run["version"] == version and re.fullmatch(r"2\d{3}-\d\d-\d\d", run["date"]) and " core" in run["machine"], "the origin: %s" % run)
    sites = rows["sites"]
    expect(math.isclose(sites["to_raft"], sites["sets_per_s"] / rows["raft"]["sets_per_s"], rel_tol=0.001)
           and sites["to_raft_lowest"] <= sites["to_raft"] <= sites["to_raft_highest"], "the ratio to Raft: %s" % rows)
    expect(list(rows) == ["raft", "sites"] and rows["raft"]["to_raft"] == rows["raft"]["raft_p99_beside"] == 1, "the rows: %s" % rows)
    expect(all(row["sets_per_s"] > 0 and row["syncs"] > 0 and row["p99_ms"] >= row["p50_ms"] for row in rows.values()), "the figures: %s" % rows)
    expect(rows["raft"]["p50_ms"] >= 20, "a commit is faster than its round trip: %s" % rows)
    expect(rows["raft"]["round_trips"] >= 1, "a commit without a round trip: %s" % rows)


def interrupted(workspace):
    """A signal ends the benchmark with exit code 130, and leaves no result file."""
    for number in (signal.SIGINT, signal.SIGHUP):
        with running(workspace, "protocols --seconds 60 --out run.json") as process:
            wait_for(lambda: len(nodes_in(workspace.sub("temporary"))) == 3, "the nodes", 60)
            process.send_signal(number)
            if signal.getsignal(number) == signal.SIG_IGN:  # under nohup
                process.terminate()
            out, err = process.communicate(timeout=60)
        expect(process.returncode == 130 and not out and "interrupted" in err, "after %s: %d %s" % (number.name, process.returncode, err))
    expect(os.listdir(workspace.path) == ["temporary"], "a file without figures")


def slips(workspace):
    """Wrong benchmark options are refused with a message that explains them."""
    for line, words in (("protocols --delay 5000", "--delay takes a number from 0 to"), ("protocols --only \x1b[2J", "not '\\x1b[2J'"),
                        ("protocols --out nowhere/run.json", "No such file"), ("compaction --out .", "name a file"),
                        ("compaction --strategies leveled", "some of stcs")):
        expect(words in bench(workspace, line, 2), "the refusal of `%s`" % line)


def compaction(workspace):
    """The compaction benchmark ranks the strategies as expected for write, read and space amplification."""
    rows = {row["name"]: row for row in json.loads(bench(workspace, "compaction --memtables 64 --workloads uniform --json"))["compaction"]}
    expect(rows["twcs"]["write"] < rows["stcs"]["write"] < rows["lcs"]["write"], "writes: %s" % rows)
    expect(rows["lcs"]["read"] < rows["stcs"]["read"] < rows["twcs"]["read"], "reads: %s" % rows)
    expect(rows["ics"]["space_peak"] < rows["stcs"]["space_peak"] and rows["ics"]["temporary"] < rows["stcs"]["temporary"], "space: %s" % rows)


def choose(browser, path, content=None):
    if content is not None:
        with open(path, "w") as file:
            file.write(content)
    browser.reach("#file", "() => {}")
    field = browser.call("Runtime.evaluate", expression="document.querySelector('#file')")["result"]["objectId"]
    browser.call("DOM.setFileInputFiles", files=[path], objectId=field)


def console(workspace):
    """The console shows recorded and uploaded benchmark results, refuses malformed files, and treats their text as text."""
    table = bench(workspace, "compaction --memtables 16 --workloads zipf --out run.json")
    node = single(workspace)
    recorded = json.loads(http_get(node.admin, "/protocols.json"))
    with console_of(workspace, node, "protocols") as browser:
        shows(browser, "#figures", "A site is cut off")
        shows(browser, "#run", recorded.get("version", "not recorded"))
        unexplained = browser.value("""[...document.querySelectorAll('tbody td:first-child')].map((cell) => cell.textContent)
          .filter((name) => ![...document.querySelectorAll('dt')].some((term) => term.textContent === name))""")
        expect(not unexplained, "the page does not explain the rows %s" % unexplained)
        look_at(browser, workspace, "protocols", "#figures dd", "td.harm", ".bench > p")
        choose(browser, os.path.join(workspace.path, "run.json"))
        shows(browser, "#origin", "from run.json")
        printed = [[text.strip() for text in line.split("|")[1:-1]] for line in table.splitlines() if "zipf" in line]
        shown = browser.value("[...document.querySelectorAll('tbody tr')].map((r) => [...r.cells].map((c) => c.textContent).filter(Boolean))")
        expect([row[:2] for row in shown] == [row[:2] for row in printed] and len(shown) == 4, "the rows: %s" % shown)
        expect(all(abs(float(a) - float(b)) < 0.011 for one, other in zip(shown, printed) for a, b in zip(one[2:], other[2:], strict=True)),
               "the page shows %s, and the terminal %s" % (shown, printed))
        wrong = ((table, "it is not JSON"), ("null", "it has no figures"), ('{"protocols": [7]}', "no list of rows"),
                 (json.dumps({"protocols": [{"name": "a", "lost": 1}] * 201}), "more than 200 rows"), (" " * (2 << 20), "larger than 1 MiB"))
        for number, (content, words) in enumerate(wrong):
            choose(browser, os.path.join(workspace.path, "wrong%d.json" % number), content)
            shows(browser, "#wrong", words)
        shows(browser, "#figures", "zipf")
        run = {"version": "0.7.1", "date": "2020-02-29", "machine": MARKUP, "setting": MARKUP * 1000,
               "protocols": [{"name": MARKUP, "lost": 1234, "stale": MARKUP}]}
        choose(browser, os.path.join(workspace.path, "<img src=x>.json"), json.dumps(run))
        for selector, text in (("#origin", "<img src=x>"), ("#setting", MARKUP), ("td", MARKUP), ("td.harm", "1,234"),
                               ("#run", "0.7.1"), ("#run", "2020-02-29"), ("#run", MARKUP)):
            shows(browser, selector, text)
        expect(browser.value("document.querySelector('#wrong').hidden"), "the complaint stays")


def main():
    runner = Runner(__doc__)
    for check in (faults, repeated_faults, speed, interrupted, slips, compaction, console):
        runner.check("bench_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
