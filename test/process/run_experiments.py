#!/usr/bin/env python3
"""The lab's workbench and its seven experiments, in a headless Chromium and by visible controls alone. What the page says is compared
with what a client of the test gets from the nodes.

Screenshots are kept in CAIRN_SCREENSHOTS, if that is set.
"""
import contextlib
import json
import re

from browser import Browser
from cluster import Runner, expect, free_base, wait_for
from resp import Error
from run_admin import ask
from run_console import clean
from run_inside import MARKUP, look_at, shows
from run_lab import Lab

WRITE_STEPS = {"raft": "appends entry", "multipaxos": "phase 2a", "zab": "PROPOSAL", "quorum": "write quorum", "sites": "sends the row"}


class Page:
    """The page of a lab, and a client beside it."""

    def __init__(self, workspace, lab, browser):
        self.workspace, self.lab, self.browser = workspace, lab, browser

    def admin(self, path, node=1):
        return ask(self.lab.admin(node - 1), "GET", path).json()

    def client(self, keyspace, *command, node=1):
        return self.lab.run(node, *command, keyspace=self.admin("/v1/keyspaces/" + keyspace)["number"])

    def texts(self, selector):
        return self.browser.value("[...document.querySelectorAll(%s)].map((e) => e.textContent)" % json.dumps(selector))

    def kinds(self):
        return self.browser.value("[...document.querySelectorAll('#steps li')].map((e) => e.dataset.kind)")

    def go_to(self, kind):
        """Stops the replay at the first step of this kind."""
        self.browser.click("#steps [data-kind='%s'] button" % kind)

    def press(self, button, title):
        self.browser.click(button)
        shows(self.browser, "#steps-title", title)

    def experiment(self, name):
        """Runs it, and returns its finding."""
        self.browser.click("#try-" + name, limit=40)
        self.browser.until("!document.querySelector('#finding').hidden && document.querySelector('#doing').hidden", "the finding of " + name, 120)
        finding = self.browser.text("#finding-text")
        expect(self.texts("#finding-head") == ["What happened"] and len(self.browser.text("#expect")) > 100, "%s: %s" % (name, finding))
        print("  %s: %s" % (name, finding))
        return finding

    def scene(self, number, kind):
        self.browser.click("#scenes li:nth-child(%d) button" % number)
        self.go_to(kind)

    def look(self, name, *selectors):
        look_at(self.browser, self.workspace, "lab-" + name, "#caption", "#reason", *selectors)


@contextlib.contextmanager
def page_of(workspace):
    lab = Lab(workspace.sub("demo"), "--cluster.ranges=2", port=free_base(5, lab=True))
    browser = Browser(workspace.path)
    try:
        browser.size(1280, 900)
        browser.open("http://127.0.0.1:%d/" % lab.page)
        yield Page(workspace, lab, browser)
        expect(browser.value("document.querySelector('main img') === null"), "markup has become an element")
        clean(browser, lab.page)
    finally:
        browser.close()


def write_and_read(page, protocol):
    browser, keyspace, value = page.browser, "lab-" + protocol, MARKUP + protocol
    browser.enter("#keyspace", keyspace)
    browser.enter("#value", value)
    page.press("#write", "SET k " + value)
    shows(browser, "#steps", WRITE_STEPS[protocol])
    expect(page.texts("#reply-text") == ["OK"] and page.client(keyspace, "GET", "k") == value.encode(), "the write under " + protocol)
    page.go_to("entry-sent" if protocol in ("raft", "multipaxos", "zab") else "row-sent")
    expect(page.texts("#packets .packet"), "no message is under way")
    page.client(keyspace, "CAIRN.WITH", "ALL", "SET", "k", "of the client")
    page.press("#read", "GET k")
    expect(page.texts("#reply-text") == ["of the client"] and "memtable" in page.kinds(), "the read under " + protocol)


def replay_shows_the_logs(page):
    browser = page.browser
    browser.enter("#keyspace", "lab-raft")
    browser.enter("#value", "hello")
    page.press("#write", "SET k hello")
    held = page.admin("/v1/ranges?keyspace=lab-raft&key=k")
    entry = "#spot-%d.leader .entry[data-index='%d']" % (held["leader"]["node"], held["log_last"])
    for kind, state in (("appended", "pending"), ("committed", "committed")):
        page.go_to(kind)
        expect(page.texts("%s.%s text" % (entry, state)) == [str(held["term"])], "the leader's entry is not " + state)
    page.go_to("ack-sent")
    caption = browser.text("#caption")
    page.look("write", "#steps time", "#place")
    browser.click("#next")
    browser.click("#back")
    expect(browser.text("#caption") == caption, "a step on and a step back")
    browser.enter("#pace", "300")
    browser.click("#play")
    shows(browser, "#play", "Replay")
    expect(len(page.texts(".entry.committed[data-index='%d']" % held["log_last"])) == 3, "the replay ends with three commits")


def transaction_and_elections(page):
    browser = page.browser
    page.press("#transact", "MSET k hello")
    expect(page.client("lab-raft", "MGET", *page.texts("#steps-title")[0].split()[1::2]) == [b"hello"] * 2, "the keys of the transaction")
    page.go_to("prepared")
    expect(page.texts(".fact.locked") == ["locked"] * 2, "two ranges are locked")
    page.look("transaction")
    for protocol, kind in (("raft", "vote-granted"), ("multipaxos", "promise"), ("zab", "epoch-accepted")):
        browser.enter("#keyspace", "lab-" + protocol)
        browser.until("document.querySelectorAll('#steps li').length === 0", "the live view")
        page.press("#elect", "An election")
        page.go_to(kind)
        browser.click("#steps li:last-child button")
        term = max(int(re.search(r"\d+", text)[0]) for text in page.texts(".spot.leader .fact:not(.end)"))
        wait_for(lambda: page.admin("/v1/ranges?keyspace=lab-%s&key=k" % protocol).get("term", 0) >= term > 1, "the term that the page shows")
        page.lab.wait_well()


def workbench(workspace):
    with page_of(workspace) as page:
        for protocol in WRITE_STEPS:
            write_and_read(page, protocol)
        replay_shows_the_logs(page)
        transaction_and_elections(page)


def minority(page):
    finding = page.experiment("minority")
    node, index = map(int, re.search(r"Node (\d) dropped its log from entry (\d+)", finding).groups())
    events = page.admin("/v1/ranges/%d/events" % page.admin("/v1/ranges?keyspace=lab-minority")[0]["id"], node)["replicas"][0]["events"]
    expect(any(event["kind"] == "truncated" and event["index"] == index for event in events), "node %d has dropped nothing" % node)
    expect(page.client("lab-minority", "GET", "k", node=node) == b"majority" and "minority → OK" not in page.browser.text("#scenes"), finding)
    page.scene(5, "truncated")
    expect(page.texts("#spot-%d .entry.dropped" % node), "no entry is struck out")
    page.look("minority", "#expect", "#finding-text", "#finding-head", ".scenes code")


def lost_tail(page):
    page.experiment("lost-tail")
    expect("SET k tail → OK" in page.browser.text("#scenes") and page.client("lab-lost-tail", "GET", "k") == b"replicated", "the tail is not lost")
    page.scene(2, "answered")
    page.look("lost-tail")


def stale_read(page):
    page.experiment("stale-read")
    expect(page.texts("#scenes b") == ["OK", "old", "new", "new"], "the replies: %s" % page.texts("#scenes b"))
    expect([page.client("lab-stale-read", "GET", "k", node=node) for node in (1, 2, 3)] == [b"new"] * 3, "a replica is still stale")
    page.scene(3, "read-repair")
    expect(sorted(page.texts("#drawing .value")) == ["new", "new", "old"], "the copies before the repair")
    page.look("stale-read")


def conflicts(page):
    page.experiment("conflicts")
    for node in (1, 2):
        def read(*command, keyspace="lab-conflicts"):
            reply = page.client(keyspace, *command, node=node)
            return b", ".join(reply).decode() if isinstance(reply, list) else reply if isinstance(reply, Error) else reply.decode()
        siblings = page.client("lab-siblings", "CAIRN.SIBLINGS", "colour", node=node)[1:]
        siblings = siblings[0] if isinstance(siblings[0], list) else siblings
        got = [read("GET", "colour"), read("GET", "likes"), read("SMEMBERS", "cart"), read("HMGET", "user", "name", "city"),
               b", ".join(sorted(siblings)).decode()]
        expect(page.texts(".ways b") == got == ["blue", "7", "milk", "ada, rome", "blue, red"], "node %d has %s" % (node, got))
    expect(page.texts(".ways small")[:4] == ["reads red", "reads blue", "reads 3", "reads 4"], "the parted sites did not differ")
    page.scene(1, "quorum")
    page.look("conflicts", ".ways small", ".ways b")


def compaction(page):
    page.experiment("compaction")
    sizes = set()
    for strategy in ("stcs", "lcs", "twcs", "ics"):
        holder = page.admin("/v1/ranges?keyspace=lab-" + strategy)[0]["leader"]["node"]
        tree, = page.admin("/v1/storage/levels?keyspace=lab-" + strategy, holder)
        expect(tree["strategy"] == strategy and len(page.texts("#tree-%s li" % strategy)) == len(tree["runs"]), "the runs of " + strategy)
        sizes.add((page.client("lab-" + strategy, "DBSIZE"), page.client("lab-" + strategy, "GET", "key1707")))
    expect(len(sizes) == 1, "the keyspaces differ")
    page.scene(3, "table")
    page.look("compaction", ".tree dt", ".tree small")


def indexes(page):
    page.experiment("indexes")
    shown = [int(text.split()[0]) for text in page.texts(".touched small")]
    for scope, asked in (("local", shown[0]), ("global", shown[2])):
        found, profile = page.client("lab-%s-index" % scope, "FT.PROFILE", "people-" + scope, "SEARCH", "QUERY", "@name:{grace}", "NOCONTENT")
        expect(found == [1, b"user:4"] and len({one[1] for one in profile[-1]}) == asked, "the %s index asks %s" % (scope, profile))
    page.scene(3, "answered")
    page.look("indexes", ".touched small")


def growth(page):
    finding = page.experiment("growth")
    ranges, copies, increments = map(int, re.search(r"become (\d+), and node 4 holds (\d+) .* counted (\d+)", finding).groups())
    placed = page.admin("/v1/ranges?keyspace=lab-growth")
    # The planner may go on after the page has looked.
    expect(len(placed) >= ranges > 1 and sum(replica["node"] == 4 for one in placed for replica in one["replicas"]) >= copies > 0, str(placed))
    values = page.client("lab-growth", "MGET", *("key%d" % i for i in range(500)), node=4)
    expect(sum(int(value or 0) for value in values) == increments > 0, "the increments")
    expect(page.admin("/v1/config/cluster.split_load")["value"] == 20000, "the limit stays low")
    page.look("growth", ".planner li", ".range-map small")


def experiments(workspace):
    with page_of(workspace) as page:
        for experiment in (minority, lost_tail, stale_read, conflicts, compaction, indexes, growth):
            experiment(page)


def main():
    runner = Runner(__doc__)
    for check in (workbench, experiments):
        runner.check("lab_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
