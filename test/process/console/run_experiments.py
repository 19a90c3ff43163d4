#!/usr/bin/env python3
"""The lab's workbench and its experiments, in a headless Chromium and by visible controls alone. What the page says is compared
with what a client of the test gets from the nodes.

The experiments run on one lab, in the order of the page. With --full they do that twice. They then also run on six nodes, in a drawn
order, which CAIRN_SEED repeats, and beside a load that takes all processors.

Screenshots are kept in CAIRN_SCREENSHOTS, if that is set.
"""
import contextlib
import json
import os
import random
import re
import subprocess
import sys
import time
import urllib.parse

from console_page import MARKUP, clean, look_at, shows
from harness.admin_api import ask
from harness.browser import Browser
from harness.cluster import ROOT, expect, free_base, metrics, wait_for
from harness.lab import Lab
from harness.resp import Error
from harness.runner import Runner

WRITE_STEPS = {"raft": "appends entry", "multipaxos": "phase 2a", "zab": "PROPOSAL", "quorum": "write quorum", "sites": "sends the row"}
LABELS_FIT = """[...document.querySelectorAll('#drawing .entry')].every((cell) =>
  cell.querySelector('text').getBBox().width <= cell.querySelector('rect').getBBox().width)"""


# What is wrong with the frame that shows: a commit that no majority of the logs has, a message beyond a cut, or boxes that overlap.
FLAW_OF_FRAME = """(() => {
  const all = (selector) => [...document.querySelectorAll('#drawing ' + selector)];
  const logs = all('.spot').filter((spot) => spot.querySelector('.entry')), isOneRange = !all('.fact').some((e) => /^range /.test(e.textContent));
  for (const { dataset: { index } } of isOneRange && %s ? all('.spot.leader .entry.committed') : []) {
    const holders = logs.filter((spot) => spot.querySelector(`.entry[data-index='${index}']:not(.pending)`));
    if (holders.length < 2) return `entry ${index} is committed, but on one disk`;
  }
  for (const { dataset: { from, to, place } } of all('.packet')) {
    const link = document.querySelector(`#line-${Math.min(from, to)}-${Math.max(from, to)}.cut`);
    if (link && ['', from].includes(link.dataset.cutFrom) && !['lost', 'held'].includes(place)) return `a message passes from ${from} to ${to}`;
  }
  const boxes = all('.box').map((box) => box.getBoundingClientRect());
  const overlap = (a, b) => a !== b && a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
  return boxes.some((a) => boxes.some((b) => overlap(a, b))) ? 'two boxes overlap' : '';
})()"""


def term_of(text):
    """Returns the number that the API has for a term of the page. A ballot is written as round.node."""
    first, _, node = text.partition(".")
    return int(first) << 17 | int(node) << 1 if node else int(first)


class Page:
    """The page of a lab, and a client beside it."""

    def __init__(self, workspace, lab, browser):
        self.workspace, self.lab, self.browser = workspace, lab, browser
        self.looked = set()

    def nodes(self):
        return len(ask(self.lab.page, "GET", "/v1/lab").json()["nodes"])

    def set_planner(self, on):
        for node in range(self.nodes()):
            answer = ask(self.lab.admin(node), "PATCH", "/v1/config", json.dumps({"cluster.balance": on}), {"Content-Type": "application/json"})
            expect(answer.status == 200, "node %d does not set cluster.balance" % (node + 1))

    def events(self, range_id):
        """Of all replicas, each with its `node`."""
        replicas = self.admin("/v1/ranges/%s/events?replicas=all" % range_id)["replicas"]
        return [{**event, "node": replica["node"]} for replica in replicas for event in replica["events"]]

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

    def check_frames(self, needs_quorum=True):
        """Steps through the recording that shows. Its range has three replicas."""
        for number in range(len(self.kinds()) + 1):
            self.browser.enter("#seek", str(number))
            flaw = self.browser.value(FLAW_OF_FRAME % json.dumps(needs_quorum))
            expect(not flaw, "%s, at step %d of %s: %s" % (flaw, number, self.browser.text("#steps-title"), self.kinds()))

    def press(self, button, title):
        self.browser.click(button)
        shows(self.browser, "#steps-title", title)

    def experiment(self, name):
        """Runs it, and returns its finding."""
        began = time.monotonic()
        self.browser.click("#try-" + name, limit=40)
        self.browser.until("!document.querySelector('#finding').hidden && document.querySelector('#doing').hidden", "the finding of " + name, 600)
        finding = self.browser.text("#finding-text")
        expect(self.texts("#finding-head") == ["What happened"] and len(self.browser.text("#expect")) > 100, "%s: %s" % (name, finding))
        expect(os.path.isfile(os.path.join(ROOT, self.browser.text("#reading code").split("#")[0])), "the page of the manual for " + name)
        print("  %s, %.1f s: %s" % (name, time.monotonic() - began, finding), flush=True)
        return finding

    def scene(self, number, kind, needs_quorum=True):
        self.browser.click("#scenes li:nth-child(%d) button" % number)
        self.check_frames(needs_quorum)
        self.go_to(kind)

    def look(self, name, *selectors):
        if name not in self.looked:
            look_at(self.browser, self.workspace, "lab-" + name, "#caption", "#reason", *selectors)
        self.looked.add(name)


@contextlib.contextmanager
def page_of(workspace, *arguments, nodes=3):
    lab = Lab(workspace.sub("demo"), "--cluster.ranges=2", *arguments, port=free_base(nodes + 5, lab=True), nodes=nodes)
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
    page.check_frames()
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
        browser.click(entry)
        shows(browser, "#entry-meaning", "SET k hello")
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


def transaction(page):
    browser = page.browser
    page.press("#transact", "MSET k hello")
    expect(page.client("lab-raft", "MGET", *page.texts("#steps-title")[0].split()[1::2]) == [b"hello"] * 2, "the keys of the transaction")
    page.go_to("prepared")
    expect(page.texts(".fact.locked") == ["locked"] * 2, "two ranges are locked")
    page.look("transaction", "#folded")
    folded = page.kinds()
    browser.click("#steps [data-kind='prepared'] ~ [data-kind='applied'] button")
    expect("no read sees it" in browser.text("#reason"), "of an intent the page says: " + browser.text("#reason"))
    browser.click(".entry.fresh")
    shows(browser, "#entry-meaning", "an intent of MSET k hello")
    caption = browser.text("#caption")
    browser.click("#unfold")
    expect(len(folded) < 35 < 70 < len(page.kinds()) and browser.text("#caption") == caption, "the folded steps: %s" % folded)
    browser.click("#unfold")


def election(page, protocol, kind):
    browser = page.browser
    browser.enter("#keyspace", "lab-" + protocol)
    browser.until("document.querySelectorAll('#steps li').length === 0", "the live view")
    page.press("#elect", "An election")
    page.check_frames()
    page.go_to(kind)
    browser.click("#steps li:last-child button")
    term = max(term_of(text.split()[1]) for text in page.texts(".spot.leader .fact:not(.end)"))
    expect(browser.value(LABELS_FIT) and not re.search(r"\d{6}", browser.text("#steps")), "a term of %s cannot be read" % protocol)
    page.look("election-" + protocol)
    wait_for(lambda: page.admin("/v1/ranges?keyspace=lab-%s&key=k" % protocol).get("term", 0) >= term > 1, "the term that the page shows")
    page.lab.wait_well()


def workbench(workspace):
    """The lab's workbench shows the steps of writes, reads, a transaction and elections for each protocol."""
    with page_of(workspace) as page:
        for protocol in WRITE_STEPS:
            write_and_read(page, protocol)
        replay_shows_the_logs(page)
        transaction(page)
        for protocol, kind in (("raft", "vote-granted"), ("multipaxos", "promise"), ("zab", "epoch-accepted")):
            election(page, protocol, kind)


def healed_while_waiting(page):
    """The write of a node that is cut off waits. The drawing shows the healing when it happens, and again in the replay."""
    browser = page.browser
    leader = page.admin("/v1/ranges?key=k")["leader"]["node"]
    door = leader % 3 + 1
    browser.enter("#door", str(door))
    browser.enter("#side-a", str(door))
    browser.click("#cut")
    browser.until("document.querySelectorAll('#drawing .link.cut').length === 2", "the cuts in the drawing")
    browser.click("#write")
    wait_for(lambda: browser.value("true") and "CAIRN.TRACE" in str(browser.events), "the command is sent")
    browser.click("#heal-all")
    shows(browser, "#steps-title", "SET k")
    page.check_frames()
    if page.texts("#reply-text") == ["OK"]:  # On a busy machine the node may have given up before the healing.
        expect(len(page.texts("#drawing .link.cut")) < 2, "a node that is drawn as cut off has written: %s" % page.kinds())
    page.lab.wait_well()


def election_keeps_delays(page):
    page.lab("delay", 5, 1)
    page.lab("delay", 5, 2, 3)
    shows(page.browser, "#n-faults", "3 disturbed links")
    page.press("#elect", "An election")
    page.browser.until("!document.querySelector('#elect').disabled", "the end of the election")
    links = ask(page.lab.page, "GET", "/v1/lab").json()["links"]
    expect([(link["delay_ms"], link["cut"]) for link in links] == [(5, False)] * 3, "the links after the election: %s" % links)
    page.lab("heal")
    page.lab.wait_well()


def stops_an_experiment(page):
    """Faults show in the drawing while an experiment runs, and Stop ends it with the cluster as it was."""
    browser = page.browser
    browser.click("#try-growth")
    wait_for(lambda: page.admin("/v1/config/cluster.split_load", 3)["value"] < 20000, "the experiment's setting", 40)
    shows(browser, "#figure-title", "The ranges of")
    for node in (2, 3):
        page.lab("pause", node)
    browser.until("document.querySelectorAll('#drawing .spot.paused').length === 2", "the paused nodes in the drawing")
    browser.click("#guide-stop")
    wait_for(lambda: page.texts("#finding-head") == ["Stopped"], "the end of the experiment", 90, 0.1)
    browser.until("!document.querySelector('#write').disabled", "the buttons")
    page.lab.wait_well()
    limits = [page.admin("/v1/config/cluster.split_load", node)["value"] for node in (1, 2, 3)]
    expect(limits == [20000] * 3, "the settings after Stop: %s" % limits)
    browser.click("#guide-close")


def without_the_first_node(page):
    browser = page.browser
    page.lab("kill", 1)
    browser.click("#add-node")
    wait_for(lambda: len(page.admin("/v1/nodes", 2)) == page.nodes() > 3, "the new node joins", 60)
    for node in range(3, page.nodes() + 1):
        page.lab("kill", node)
    browser.until("document.querySelectorAll('#drawing .spot.dead').length === %d" % (page.nodes() - 1), "the dead nodes")
    # Until node 2 steps down as a leader, it refuses a new keyspace at once and in its own words.
    with_leader = ['cairn_ranges{state="%s"}' % state for state in ("healthy", "under_replicated")]
    wait_for(lambda: [metrics(page.lab.admin(1))[name] for name in with_leader] == [0, 0], "node 2 has no leaders")
    browser.enter("#keyspace", "lab-zab")
    shows(browser, "#bench-error", "There is no majority: node 2 runs")


def own_faults(workspace):
    """The drawing and the buttons stay true while the student cuts, heals, delays and kills, and an experiment can be stopped."""
    with page_of(workspace) as page:
        for step in (healed_while_waiting, election_keeps_delays, stops_an_experiment, without_the_first_node):
            step(page)


def six_nodes(workspace):
    """A new node gets replicas in a lab with two sites of three nodes, and up to nine boxes fit into the drawing."""
    with page_of(workspace, "--sites", "left,right", nodes=6) as page:
        for nodes in range(6, 10):
            page.browser.until("document.querySelectorAll('#drawing .box').length === %d" % nodes, "%d boxes" % nodes)
            flaw = page.browser.value(FLAW_OF_FRAME % "false")
            expect(not flaw, "with %d nodes, %s" % (nodes, flaw))
            if nodes == 6:
                growth(page)
                page.browser.click("#guide-close")
            elif nodes < 9:
                page.lab("add")
        page.look("nine-nodes")


def holders(page, keyspace):
    return [replica["node"] for replica in page.admin("/v1/ranges?keyspace=" + keyspace)[0]["replicas"]]


def minority(page):
    finding = page.experiment("minority")
    node, index = map(int, re.search(r"Node (\d) dropped its log from entry (\d+)", finding).groups())
    events = page.events(page.admin("/v1/ranges?keyspace=lab-minority")[0]["id"])
    dropped = any((event["node"], event["kind"], event["index"]) == (node, "truncated", index) for event in events)
    expect(dropped, "node %d has dropped nothing" % node)
    expect(page.client("lab-minority", "GET", "k", node=node) == b"majority" and "minority → OK" not in page.browser.text("#scenes"), finding)
    page.scene(5, "truncated")
    expect(page.texts("#spot-%d .entry.dropped" % node), "no entry is struck out")
    page.look("minority", "#expect", "#finding-text", "#finding-head", ".scenes code")


def lost_tail(page):
    page.experiment("lost-tail")
    expect("SET k tail → OK" in page.browser.text("#scenes") and page.client("lab-lost-tail", "GET", "k") == b"replicated", "the tail is not lost")
    page.scene(2, "answered", needs_quorum=False)
    page.look("lost-tail")


def stale_read(page):
    page.experiment("stale-read")
    expect(page.texts("#scenes b") == ["OK", "old", "new", "new"], "the replies: %s" % page.texts("#scenes b"))
    expect([page.client("lab-stale-read", "GET", "k", node=node) for node in holders(page, "lab-stale-read")] == [b"new"] * 3, "a replica is still stale")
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


def failover(page):
    finding = page.experiment("failover")
    winners = re.findall(r"node (\d+) took over", finding)
    steps = (("pre-vote-refused", "vote-granted"), ("promise", "accept"), ("pre-vote-refused", "synchronization", "broadcast"))
    for protocol, winner, kinds in zip(("raft", "multipaxos", "zab"), winners, steps):
        keyspace = "lab-failover-" + protocol
        events = page.events(page.admin("/v1/ranges?keyspace=" + keyspace)[0]["id"])
        expect(page.client(keyspace, "GET", "k") == b"half-sent", "%s has lost the write" % protocol)
        has_led = any(event["kind"] == "leader" and event["node"] == int(winner) for event in events)
        expect(has_led, "node %s has not led %s" % (winner, protocol))
        for kind in kinds:
            shown = page.texts("#election-%s [data-kind=%s] span" % (protocol, kind))
            expect(shown, "%s shows no %s" % (protocol, kind))
            expect(set(shown) <= {event["text"] for event in events}, "%s shows %s" % (protocol, shown))
        expect(len(page.texts("#election-%s .half-sent" % protocol)) == 4, "two logs have the entry before, and two afterwards")
    expect(len(winners) == 3, finding)
    expect(winners[0] == winners[2] != winners[1], "only Multi-Paxos elects the node that lacks the entry: " + finding)
    expect(re.findall(r"node (\d+) was refused", finding) == [winners[1]] * 2, "Raft and ZAB refuse that node: " + finding)
    adopted = page.texts("#election-multipaxos [data-kind=accept] span")
    expect(re.search(r"with [1-9]\d* adopted value", adopted[0]), "the proposer has adopted nothing: %s" % adopted)
    leaders = [node for node, note in zip(page.texts(".logs li i"), page.texts(".logs li small")) if note == "leads"]
    expect(leaders == winners, "the figure ends with the leaders %s: %s" % (leaders, finding))
    page.scene(2, "accept")
    slots = page.browser.value("[...document.querySelectorAll('#spot-%s .entry')].map((e) => Number(e.dataset.index))" % winners[1])
    page.go_to("replicated")
    sent = page.browser.value("[...document.querySelectorAll('#spot-%s .entry')].map((e) => Number(e.dataset.index))" % winners[1])
    expect(sent == list(range(sent[0], sent[-1] + 1)) and slots == sent[:-1], "the winner adopts %s, and sends %s" % (slots, sent))
    page.go_to("promise")
    page.look("failover", ".decisive span", ".logs small", ".logs .half-sent")


def multi_raft(page):
    dead, led = map(int, re.search(r"Node (\d+) led (\d+)", page.experiment("multi-raft")).groups())
    rows = page.browser.value("[...document.querySelectorAll('.groups [data-range]')].map((e) => [e.dataset.range, e.lastChild.textContent])")
    elected = [(range_id, int(text.split()[-1])) for range_id, text in rows if text.startswith("election")]
    expect(1 < led == len(elected) < len(rows), "the rows: %s" % rows)
    for range_id, term in elected:
        has_elected = any(e["kind"] == "leader" and e["term"] == term and e["node"] != dead for e in page.events(range_id))
        expect(has_elected, "no election in " + range_id)
    expect(page.client("lab-multi-raft", "DBSIZE") == 40, "the keys")
    page.scene(1, "vote-granted")
    page.look("multi-raft", ".groups .elected small", ".groups .heads")


def shardings(page):
    page.experiment("shardings")
    for sharding, asked in (("range", 1), ("hash", 4), ("compound", 1)):
        keyspace = "lab-by-" + sharding
        newest = [key.decode() for key in page.client(keyspace, "KEYS", "*10:1[2-5]*")]
        homes = [page.admin("/v1/ranges?keyspace=%s&key=%s" % (keyspace, urllib.parse.quote(key)))["id"] for key in newest]
        for range_id in (one["id"] for one in page.admin("/v1/ranges?keyspace=" + keyspace)):
            expect(page.texts("#sharding-%s [data-range='%d'] b" % (sharding, range_id)) == [str(homes.count(range_id))], "the writes of " + keyspace)
        expect(len(homes) == 48 and (len(set(homes)) == 1) == (sharding == "range"), "%s has its newest keys in %s" % (keyspace, homes))
        expect(len(page.texts("#sharding-%s .is-asked" % sharding)) == asked, "the ranges that a scan of %s asks" % keyspace)
    page.scene(2, "answered")
    page.look("shardings", ".shares small", ".shares .is-asked")


def ring(page):
    page.experiment("ring")
    nodes = page.nodes()
    share = page.admin("/v1/ring?keyspace=lab-ring")["nodes"][-1]
    expect(share["node"] == nodes and page.texts("#by-ring dd") == ["%.0f\xa0%%" % (100 * share["share"]), "0\xa0%"], "the ring gives %s" % share)
    moved = sum(hash % (nodes - 1) != hash % nodes for hash in range(nodes * (nodes - 1))) / (nodes * (nodes - 1))
    expect(abs(int(page.texts("#by-modulo .share")[0].split()[0]) - 100 * moved) <= 0.5, "hash mod N moves %f" % moved)
    expect(any(one["node"] == nodes for placed in page.admin("/v1/ranges?keyspace=lab-ring") for one in placed["replicas"]), "no copy has moved")
    page.look("ring", ".owners .who")


def compaction(page):
    page.experiment("compaction")
    contents, costs = set(), {}
    for strategy in ("stcs", "lcs", "twcs", "ics"):
        keyspace = "lab-" + strategy
        trees = [tree for node in range(1, page.nodes() + 1) for tree in page.admin("/v1/storage/levels?keyspace=" + keyspace, node)]
        expect(len(trees) >= 3, "%s has %d copies" % (keyspace, len(trees)))
        shown = len(page.texts("#tree-%s li" % strategy))
        counts = [len(tree["runs"]) for tree in trees if tree["strategy"] == strategy]
        # The end of a time window makes a flush or a merge, also after the page has looked.
        agrees = shown in counts or (strategy == "twcs" and min(shown, max(counts)) > 3)
        expect(agrees, "%s shows %d runs, and has %s" % (strategy, shown, counts))
        contents.add((page.client(keyspace, "DBSIZE"), *page.client(keyspace, "MGET", *("key%d" % i for i in range(50)))))
        costs[strategy] = [float(text.split()[0]) for text in page.texts("#tree-%s dd" % strategy)]
    expect(len(contents) == 1, "the keyspaces differ")
    (lcs_reads, lcs_writes, lcs_space), (reads, writes, space) = costs["lcs"], costs["stcs"]
    expect(lcs_writes > 1.5 * writes and lcs_reads < reads and lcs_space < space and lcs_writes > costs["ics"][1], "no trade shows: %s" % costs)
    expect(costs["twcs"][0] > reads and costs["twcs"][1] < writes, "time windows do not write least, for most runs: %s" % costs)
    expect(len(set(page.texts("#tree-lcs li small")) - {"L0"}) > 1, "lcs has filled no second level")
    page.scene(3, "table")
    page.look("compaction", ".panel dt", ".panel small")
    page.browser.enter("#flush", "3")
    expect(len(page.texts("#tree-stcs li")) == 4, "the runs after three flushes")


def gorilla(page):
    page.experiment("gorilla")
    for key in ("steady", "noisy"):
        info = page.client("lab-gorilla", "TS.INFO", key, "BLOCKS")
        block, = info[info.index(b"sealedBlocks") + 1]
        stored = "".join(format(byte, "08b")[::-1] for byte in block)
        shown = "".join(page.texts("#block-%s code i" % key))
        expect(len(shown) > 100 and shown in stored and page.texts("#block-%s dd" % key)[0].startswith(format(len(block), ",") + " of"), "the block of " + key)
        values = [round(float(value), 4) for _, value in page.client("lab-gorilla", "TS.RANGE", key, "-", "+", "COUNT", 7)]
        expect(list(map(float, page.texts("#block-%s li b" % key))) == values, "the samples of " + key)
    page.look("gorilla", ".samples .time-bits", ".samples .value-bits", ".samples small")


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
    ranges, joined, copies, increments = map(int, re.search(r"become (\d+), and node (\d+) holds (\d+) .* counted (\d+)", finding).groups())
    placed = page.admin("/v1/ranges?keyspace=lab-growth")
    # The planner may go on after the page has looked.
    expect(len(placed) >= ranges > 1 and sum(replica["node"] == joined for one in placed for replica in one["replicas"]) >= copies > 0, str(placed))
    values = page.client("lab-growth", "MGET", *("key%d" % i for i in range(500)), node=joined)
    expect(sum(int(value or 0) for value in values) == increments > 0, "the increments")
    expect(page.admin("/v1/config/cluster.split_load")["value"] == 20000, "the limit stays low")
    page.look("growth", ".planner li", ".range-map small")


EXPERIMENTS = (minority, failover, multi_raft, lost_tail, stale_read, conflicts, shardings, growth, ring, compaction, gorilla, indexes)
# These compare the page with what the replicas keep in memory or in their runs. The page sets the planner back when an experiment
# ends, and a move would then destroy that evidence. So the test keeps the planner off until it has compared.
NEED_THEIR_REPLICAS = (minority, failover, multi_raft, compaction)


def run_all(page, experiments):
    offered = wait_for(lambda: page.browser.value("[...document.querySelectorAll('#experiments button')].map((e) => e.id)"), "the experiments")
    expect(offered == ["try-" + one.__name__.replace("_", "-") for one in EXPERIMENTS], "the page offers %s" % offered)
    for experiment in experiments:
        has_planner = experiment not in NEED_THEIR_REPLICAS
        page.set_planner(has_planner)
        experiment(page)
        expect(page.admin("/v1/config/cluster.balance")["value"] is has_planner, "%s does not set the planner back" % experiment.__name__)
    page.set_planner(True)
    page.lab.wait_well()
    wait_for(lambda: page.admin("/v1/cluster")["can_lose_one_more_node"], "a cluster in which any node may fail")


def experiments_once(workspace):
    """Every guided experiment succeeds in the page's order, and one of them again after all others."""
    with page_of(workspace) as page:
        run_all(page, (*EXPERIMENTS, stale_read))  # The repeated one meets what all others have left.


def experiments_on_six_nodes(workspace):
    """Every guided experiment succeeds in a lab with two sites of three nodes."""
    with page_of(workspace, "--sites", "left,right", nodes=6) as page:
        run_all(page, EXPERIMENTS)


def experiments_twice(workspace):
    """All guided experiments succeed twice in the same lab."""
    with page_of(workspace) as page:
        run_all(page, EXPERIMENTS)
        run_all(page, EXPERIMENTS)


def experiments_in_drawn_order(workspace):
    """All guided experiments succeed in a random order."""
    seed = int(os.environ.get("CAIRN_SEED", time.time()))
    print("  CAIRN_SEED=%d" % seed)
    with page_of(workspace) as page:
        run_all(page, random.Random(seed).sample(EXPERIMENTS, len(EXPERIMENTS)))


def experiments_beside_load(workspace):
    """All guided experiments succeed while other processes keep every core busy."""
    spin = "import os\nparent = os.getppid()\nwhile os.getppid() == parent: sum(range(100000))"
    spinners = [subprocess.Popen([sys.executable, "-c", spin]) for _ in os.sched_getaffinity(0)]
    try:
        with page_of(workspace) as page:
            run_all(page, EXPERIMENTS)
    finally:
        for spinner in spinners:
            spinner.kill()
            spinner.wait()


def main():
    runner = Runner(__doc__, time_limit_s=600)  # One check does all twelve experiments.
    full = (experiments_on_six_nodes, experiments_twice, experiments_in_drawn_order, experiments_beside_load)
    for check in (workbench, own_faults, six_nodes, *(full if runner.arguments.full else [experiments_once])):
        runner.check("lab_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
