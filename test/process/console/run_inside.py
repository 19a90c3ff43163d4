#!/usr/bin/env python3
"""What shows the inside of a cluster, in the admin API and in a headless Chromium: an election of each protocol, repairs, the tree
of a range, the ring, keyspaces and the box for commands. Every view is looked at wide and narrow, light and dark.

Screenshots are kept in CAIRN_SCREENSHOTS, if that is set.
"""
import json
import os
import re
import signal
import subprocess
import urllib.parse

from console_page import MARKUP, console_of, look_at, shows
from harness.admin_api import TOKEN, ask, single
from harness.cluster import BINARY, Cluster, expect, wait_for
from harness.runner import Runner

ELECTIONS = {"raft": ["pre-vote", "candidate", "vote-granted", "vote-counted", "leader", "follower", "first-commit"],
             "multipaxos": ["prepare", "promise", "promise-counted", "accept", "leader", "follower", "first-commit"],
             "zab": ["discovery", "epoch-accepted", "epoch-counted", "synchronization", "leader", "follower", "broadcast"]}


def post(node, path, body, token=None, **headers):
    if token:
        headers["Authorization"] = "Bearer " + token
    return ask(node.admin, "POST", path, json.dumps(body), {"Content-Type": "application/json", **headers})


def get(node, path):
    return ask(node.admin, "GET", path).json()


def make_keyspace(node, name, **choices):
    """Its number, and its only range."""
    made = post(node, "/v1/keyspaces", {"name": name, "sharding": "whole", **choices})
    expect(made.status == 201, "the keyspace %s: %s" % (name, made.body))
    return made.json()["number"], get(node, "/v1/ranges?keyspace=" + name)[0]["id"]


def run_in(node, number, *commands):
    with node.client_connection() as client:
        expect(client("SELECT", number) == b"OK", "SELECT %d" % number)
        return client.pipeline(commands)


def kinds_of(node, range_id):
    return {event["kind"] for replica in get(node, "/v1/ranges/%d/events?replicas=all" % range_id)["replicas"] for event in replica["events"]}


def timeline_with(browser, range_id, wanted):
    """Waits until the timeline has these kinds in this order."""
    browser.value("location.hash = 'range/%d'" % range_id)

    def look():
        kinds = browser.value("[...document.querySelectorAll('#timeline .event')].map((e) => e.dataset.kind)")
        rest = iter(kinds)
        if all(kind in rest for kind in wanted):
            return True
        raise ValueError(kinds)
    wait_for(look, "the events %s of range %d" % (wanted, range_id), 20, 0.05)


def lead_from(cluster, node_id, range_id):
    def moved():
        leader = get(cluster.nodes[0], "/v1/ranges/%d" % range_id)["leader"]
        if leader and leader["node"] == node_id:
            return True
        ask(cluster.nodes[0].admin, "POST", "/v1/ranges/%d/transfer?to=%d" % (range_id, node_id))
        return False
    wait_for(moved, "range %d is led by node %d" % (range_id, node_id), 20, 0.1)


def check_elections(browser, workspace, node, ranges, dead):
    for protocol, kinds in ELECTIONS.items():
        range_id = ranges[protocol][1]
        timeline_with(browser, range_id, ["leader-lost", *kinds])
        shows(browser, "#n-events", protocol)
        browser.until("document.querySelectorAll('#replicas .down').length === 1", "the dead replica")
        expect(run_in(node, ranges[protocol][0], ("SET", MARKUP, 1)) == [b"OK"], "a write after the election")
        found = get(node, "/v1/ranges/%d/events?replicas=all" % range_id)
        leader = next(r for r in found["replicas"] if r["role"] == "leader")
        expect(found["consensus"] == protocol and found["unreachable"] == [dead] and len(found["replicas"]) == 2, "the answer: %s" % found)
        expect(leader["last"] == leader["commit"] == leader["applied"] > 1, "the positions: %s" % leader)
        browser.until("[...document.querySelectorAll('#replicas .places b')].map((b) => b.innerText).join() === '%s'"
                      % ",".join([str(leader["last"])] * 6), "the positions of both replicas")
        look_at(browser, workspace, "election-" + protocol, ".event .says", ".event time", ".places span", ".tag.leader")
    shows(browser, "#timeline", "NEWLEADER as zxid %d:0" % leader["term"])


def protocols_at_work(workspace):
    """The range view shows each protocol's elections, read repairs and hints when nodes fail."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 2, "cluster.balance": False})
    for node, zone in zip(cluster.nodes, "abc"):
        node.flags.append("--cluster.zone=" + zone)
    first, second, third = cluster.start().nodes
    third_id = get(third, "/v1/cluster")["node"]
    ranges = {name: make_keyspace(first, name, consensus=name) for name in (*ELECTIONS, "quorum", "sites")}
    ranges.update({name: make_keyspace(first, name, consensus="quorum") for name in ("hinted", "unread")})
    for protocol in ELECTIONS:
        lead_from(cluster, third_id, ranges[protocol][1])
    for name in ("quorum", "sites", "hinted", "unread"):
        wait_for(lambda: run_in(third, ranges[name][0], ("CAIRN.WITH", "ALL", "SET", "k", "old")) == [b"OK"], "all replicas of " + name)
    own = get(second, "/v1/ranges/1/events")
    expect(len(own["replicas"]) == 1 and [e["seq"] for e in own["replicas"][0]["events"]][:2] == [1, 2], "one replica: %s" % own)
    expect(ask(first.admin, "GET", "/v1/ranges/999/events?replicas=all").status == 404, "a range that does not exist")
    with console_of(workspace, first, "#range/%d" % ranges["raft"][1]) as browser:
        browser.until("document.querySelectorAll('#replicas .places').length === 3", "three replicas")
        third.process.send_signal(signal.SIGSTOP)
        expect(get(first, "/v1/ranges/0/events?replicas=all")["unreachable"] == [third_id], "a node that stands still is not waited for")
        third.kill()
        check_elections(browser, workspace, first, ranges, third_id)
        # The second node forgets its hints in a restart, so a read or a comparison has to find those keys.
        for node, name in ((second, "quorum"), (second, "unread"), (first, "hinted"), (first, "sites")):
            expect(run_in(node, ranges[name][0], ("SET", "k", "new")) == [b"OK"], "a write to " + name)
        second.kill()
        second.start()
        third.start()
        wait_for(lambda: run_in(third, ranges["quorum"][0], ("GET", "k")) == [b"new"], "a read through the stale replica")
        timeline_with(browser, ranges["quorum"][1], ["read-repair"])
        shows(browser, "#timeline", "Read repair: Node %d finds" % third_id)
        look_at(browser, workspace, "read-repair", ".event .says", ".event .tag.good")
        for name, kinds in (("hinted", {"hint-noted", "hint-delivered"}), ("sites", {"site-sent"}), ("unread", {"merkle-differs", "rows-fetched"})):
            wait_for(lambda: kinds <= kinds_of(first, ranges[name][1]), "%s in %s" % (kinds, name), 20, 0.1)
        check_ring(browser, workspace, first)
        browser.click("[data-shows=keyspaces]")
        browser.until("document.querySelector('#keyspace-figures').innerText.includes('/s')", "rates by keyspace")
        repairs = browser.value("[...document.querySelectorAll('#keyspace-figures tr')].find((r) => r.cells[0].innerText === 'hinted').cells[7].innerText")
        expect(int(repairs) >= 1, "the delivered hint is a repair of its keyspace")
        look_at(browser, workspace, "keyspaces", "#keyspace-figures td", "#keyspaces a")
        browser.click("[data-shows=ranges]")
        browser.until("document.querySelector('#legend').innerText.match(/\\d+(?= range)/g)?.reduce((sum, n) => sum + +n, 0) === 2",
                      "a legend of the shown keyspace")
        expect(actions_of(browser, ranges["raft"][1]) == ["Move", "Transfer"], "a whole keyspace offers a split")
        check_no_leader(browser, cluster, [ranges[name][1] for name in ("quorum", "sites")])
        look_at(browser, workspace, "ranges", "#ranges td.count", "#legend li")
    logs = ""
    for node in cluster.nodes:
        with open(os.path.join(node.directory, "log")) as log:
            logs += log.read()
    expect("configuration: voters 1, 2, 3" in logs and not re.search(r" $", logs, re.M), "the log names the voters, and no line ends blank")


def actions_of(browser, range_id):
    browser.click("[aria-label='Actions for range %d']" % range_id)
    return browser.value("{ const words = [...menu.children].map((item) => item.ariaLabel.split(' ')[0]); menu.hidePopover(); words; }")


def check_no_leader(browser, cluster, convergent):
    """Nothing claims a leader for a range of quorum or sites, and all counts of ranges agree."""
    node = cluster.nodes[0]
    for range_id in convergent:
        wait_for(lambda: get(node, "/v1/ranges/%d" % range_id)["state"] == "healthy", "range %d is healthy" % range_id)
        expect(get(node, "/v1/ranges/%d" % range_id)["leader"] is None, "range %d has a leader" % range_id)
        done = subprocess.run([BINARY, "range", "transfer", str(range_id), "--to", "2", "--address", "127.0.0.1:%d" % node.admin],
                              capture_output=True, text=True, timeout=20)
        expect(done.returncode != 0 and "has no leader" in done.stderr, "the transfer of range %d: %s" % (range_id, done))
        expect(actions_of(browser, range_id) == ["Move"], "a transfer is offered")
    browser.enter("#keyspace", "quorum")
    shows(browser, "#legend", "1 range with no single leader")
    wait_for(lambda: sum(get(one, "/v1/cluster")["ranges"]["led_here"] for one in cluster.nodes) == 6, "leaders of only the six other ranges")
    for selector, text in (("#n-ranges", "10, with"), ("#verdict-more", "10 ranges"), ("#glance-ranges", "10 ranges"), ("#n-keyspaces", "10 ranges"),
                           ("#nodes", "of its 10 ranges")):
        expect(text in browser.value("document.querySelector('%s').textContent" % selector), "%s does not say %s" % (selector, text))


def check_ring(browser, workspace, node):
    ring = get(node, "/v1/ring")
    expect(len(ring["points"]) == 3 * ring["virtual_nodes"] and abs(sum(n["share"] for n in ring["nodes"]) - 1) < 1e-9, "the shares: %s" % ring["nodes"])
    for placed in ring["ranges"]:
        follows = next((point for point in ring["points"] if point["at"] >= placed["at"]), ring["points"][0])
        expect(placed["owners"][0] == follows["node"] and sorted(placed["owners"]) == placed["replicas"], "a range on the ring: %s" % placed)
    browser.value("location.hash = 'ring'")
    browser.until("document.querySelectorAll('#ring-picture .range').length === 2", "the ranges on the ring")
    ticks = browser.value("[...document.querySelectorAll('#ring-picture .ticks')].map((p) => p.getAttribute('d').split('M').length - 1)")
    expect(ticks == [ring["virtual_nodes"]] * 3, "a tick for each virtual node: %s" % ticks)
    browser.enter("#ring-key", "user:42")
    shows(browser, "#ring-chosen", "slot 15880 → range 2")
    walk = browser.value("[...document.querySelectorAll('#ring-picture .step.chosen')].map((step) => Number(step.textContent))")
    expect(walk == ring["ranges"][1]["owners"], "the key's way leads to the nodes %s" % walk)
    look_at(browser, workspace, "ring", "#ring-rule", ".ring dt")


def check_new_keyspace(browser, workspace, node):
    browser.click("[data-shows=keyspaces]")
    browser.click("#new-keyspace")
    browser.enter("[name=name]", MARKUP)
    browser.click("#keyspace-yes")
    shows(browser, "#keyspace-wrong", "letters, digits")
    for name, value in (("name", "pages"), ("sharding", "range"), ("compaction", "lcs")):
        browser.enter("[name=%s]" % name, value)
    look_at(browser, workspace, "new-keyspace", "#keyspace-fields label")
    browser.click("#keyspace-yes")
    shows(browser, "#keyspaces", "lcs")
    browser.click("[aria-label='Change keyspace pages']")
    browser.enter("[name=compaction]", "stcs")
    browser.enter("[name=durability]", "own-disk")
    browser.enter("[name=max_bytes]", "1.5 GiB")
    browser.enter("[name=eviction]", "allkeys-lfu")
    browser.click("#keyspace-yes")
    shows(browser, "#asker-text", "can lose acknowledged writes")
    browser.click("#asker-yes")
    shows(browser, "#keyspaces", "stcs")
    shows(browser, "#keyspaces", "allkeys-lfu")
    made = get(node, "/v1/keyspaces/pages")
    expect(made["max_bytes"] == 3 << 29, "the size limit: %s" % made)
    expect(made["sharding"] == "range" and made["compression"]["origin"] == "configuration", "only what was chosen: %s" % made)
    range_id = get(node, "/v1/ranges?keyspace=pages")[0]["id"]
    for query, strategy in (("?keyspace=pages", "stcs"), ("?range=%d" % range_id, "stcs"), ("", "ics")):
        wait_for(lambda: get(node, "/v1/storage/amplification" + query)["strategy"] == strategy, "the strategy of " + query)
    return made["number"], range_id


def check_tree(browser, workspace, node, number, range_id):
    browser.value("location.hash = 'range/%d'" % range_id)
    shows(browser, "#n-tree", "stcs, 0 runs")
    for runs, size in ((1, 3000), (2, 1000), (3, 200)):
        run_in(node, number, *[("SET", "key:%d" % i, "%d" % (i * 7919 * runs) * 20) for i in range(size)])
        browser.click("#tree-flush")
        browser.until("document.querySelectorAll('#levels .run:not(.memory)').length === %d" % runs, "%d runs" % runs)
    run_in(node, number, *[("GET", "key:%d" % i) for i in range(100)])
    browser.until("[...document.querySelectorAll('#costs b')].every((b) => Number(b.innerText) > 0)", "three amplifications")
    look_at(browser, workspace, "tree", ".run:not(.memory)", ".level small", "#tree-next")
    browser.click("#tree-compact")
    shows(browser, "#changes", "merged into")
    shows(browser, "#n-tree", "1 run")
    look_at(browser, workspace, "compaction", "#changes .tag.good")
    browser.value("location.hash = 'range/999'")
    shows(browser, "#range-wrong", "No range 999")
    left = browser.value("document.querySelector('[data-view=range]').innerText")
    expect("amplification" not in left and "Compact" not in left, "the tree of another range: " + left)


def check_retention(browser, node):
    make_keyspace(node, "heat", retention="30d")
    browser.click("[data-shows=keyspaces]")
    browser.click("[aria-label='Change keyspace heat']")
    browser.enter("[name=replication_factor]", "")
    expect(not browser.value("document.querySelector('#keyspace-form').checkValidity()"), "an emptied number of copies passes")
    browser.enter("[name=replication_factor]", str(get(node, "/v1/keyspaces/heat")["replication_factor"]))
    for retention, place, says in (("", "#keyspace-wrong", "can be changed, but not removed"), ("2w", "#asker-text", "drops all that is older than 14d")):
        browser.enter("[name=retention]", retention)
        browser.click("#keyspace-yes")
        shows(browser, place, says)
    expect(get(node, "/v1/keyspaces/heat")["retention"] == "30d", "a change before the answer")
    browser.click("#asker-yes")
    wait_for(lambda: get(node, "/v1/keyspaces/heat")["retention"] == "14d", "the shorter retention")


def check_box(browser, workspace, node, number):
    browser.value("location.hash = 'commands'")
    browser.enter("#command-keyspace", "pages")
    for lines, wanted in (('SET %s "%s\\n"' % (MARKUP, MARKUP), "OK"), ("GET " + MARKUP, '"%s\\n"' % MARKUP), ('ECHO "\\xff<b>"', '"\\xff<b>"'),
                          ("MULTI\nINCR n\nMGET n n\nEXEC", '1) (integer) 1\n2) 1) "1"\n   2) "1"'), (MARKUP, "unknown command '%s'" % MARKUP),
                          ("SUBSCRIBE news", "use redis-cli")):
        browser.until("!document.querySelector('#command-run').disabled", "the box is free")
        browser.submit("#command", lines)
        shows(browser, "#exchanges li:last-child pre", wanted)
    expect(run_in(node, number, ("GET", MARKUP)) == [MARKUP.encode() + b"\n"], "the key is in the chosen keyspace")
    look_at(browser, workspace, "commands", "#exchanges pre", "#exchanges .wrong", "#exchanges span")


def keyspace_tree_and_box(workspace):
    """The console creates a keyspace, shows its LSM tree and bounds, runs commands in it, and deletes it."""
    node = single(workspace, {"cluster.ranges": 2})
    with console_of(workspace, node, allowed=("400", "404", "409")) as browser:
        shows(browser, "#verdict-more", "1 replica of each key")
        number, range_id = check_new_keyspace(browser, workspace, node)
        check_tree(browser, workspace, node, number, range_id)
        check_retention(browser, node)
        check_box(browser, workspace, node, number)
        bound = MARKUP + "https://shop.example/" * 20 + "\x07"
        split = "/v1/ranges/%d/split?key=%s" % (range_id, urllib.parse.quote(bound, safe=""))
        wait_for(lambda: ask(node.admin, "POST", split).status == 202, "the split")
        browser.click("[data-shows=ranges]")
        shows(browser, "#ranges", MARKUP + "…")
        shows(browser, "#ranges", '/\\x07"')
        look_at(browser, workspace, "long-bound", "#ranges td.bounds")
        browser.click("[data-shows=keyspaces]")
        shows(browser, "#keyspace-figures", "default")
        browser.click("[aria-label='Delete keyspace pages']")
        expect(browser.value("document.querySelector('#asker-yes').disabled"), "a keyspace is deleted without its name")
        browser.enter("#asker input", "pages")
        browser.click("#asker-yes")
        wait_for(lambda: ask(node.admin, "GET", "/v1/keyspaces/pages").status == 404, "the keyspace is gone")


def notes_show(workspace):
    """A note about zones shows on the overview with its command, and the cluster still counts as healthy."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 2})
    for node, zone in zip(cluster.nodes, "aab"):
        node.flags.append("--cluster.zone=" + zone)
    with console_of(workspace, cluster.start().nodes[0]) as browser:
        shows(browser, "#messages .note", "If zone a is lost")
        shows(browser, "#messages code", "cairnd node list")
        shows(browser, "#verdict", "Healthy")
        look_at(browser, workspace, "note", "#messages .note b", "#messages .note span")


def commands_are_guarded(workspace):
    """The route that runs commands needs the token and the password, and refuses commands that block or are too large."""
    node = single(workspace, {"admin.token": TOKEN, "requirepass": "the-password"})

    def run(*commands, **body):
        return post(node, "/v1/commands", {"commands": commands, "password": "the-password", **body}, TOKEN)

    write = {"commands": ["SET touched 1"], "password": "the-password"}
    for answer, status in ((post(node, "/v1/commands", write), 401), (post(node, "/v1/commands", write, TOKEN, Origin="http://other.example"), 403),
                           (post(node, "/v1/commands", write, TOKEN, **{"Content-Type": "text/plain"}), 415), (run("SET touched 1", password=""), 403),
                           (run("SET touched 1", password="wrong"), 403), (run("SET touched 1", keyspace="system"), 404), (run(), 400)):
        expect(answer.status == status, "%d, not %d: %s" % (answer.status, status, answer.body))
    for refused, why in ((["MONITOR"], "stays open"), (["psubscribe *"], "stays open"), (["CLIENT REPLY OFF"], "stays open"), (["BLPOP l 0"], "block"),
                         (["CAIRN.WITH ONE XREAD BLOCK 0 STREAMS s $"], "block"), (["BLPOP l 3", "WAIT 1 3000"], "block"), (["MULTI"], "without EXEC"),
                         (["SELECT 0"], "for no command"), (['GET "a'], "quotes"), (["GET a\r\nFLUSHALL"], "line end"), ([" "], "empty"),
                         (["GET " + "k" * 65536], "65536"), (["PING"] * 100, "1 to 100")):
        answer = run("SET touched 1", *refused)
        expect(answer.status == 400 and why in answer.json()["detail"], "%s: %s" % (refused[0][:40], answer.body))
    replies = run("EXISTS touched", "BLPOP l 0.05", "INCR", "*1", "SETRANGE long 1000000 x", "GET long", "PING", "QUIT", "PING").json()["replies"]
    expect([r["type"] for r in replies] == "integer nil error error integer string status status not_run".split(), "the types: %s" % str(replies)[:300])
    expect(replies[0]["text"] == "0", "a refused request has run a command")
    expect(replies[5]["cut"] and 100000 < len(replies[5]["text"]) <= 256 << 10 and replies[6]["text"] == "PONG", "a long reply is cut")
    expect(len(run("CLIENT LIST").json()["replies"][0]["text"].splitlines()) == 1, "the sessions end with their requests")
    with console_of(workspace, node, "#commands", allowed=("401", "403")) as browser:
        browser.until("!document.querySelector('#gate').hidden", "the question for the token")
        browser.enter("#token", TOKEN)
        browser.click("#gate button")
        browser.until("!document.querySelector('#board').hidden", "the board")
        browser.enter("#command", "PING")
        browser.click("#command-run")
        shows(browser, "#exchanges", "Clients need a password")
        browser.enter("#command-password", "the-password")
        browser.click("#command-run")
        shows(browser, "#exchanges", "PONG")


def password_needs_a_token(workspace):
    """With a client password but no admin.token, the route that runs commands is refused."""
    node = single(workspace, {"requirepass": "the-password"})
    answer = post(node, "/v1/commands", {"commands": ["PING"], "password": "the-password"})
    expect(answer.status == 401 and "admin-token" in answer.json()["hint"], "a password without a token: %s" % answer.body)


def main():
    runner = Runner(__doc__)
    for check in (protocols_at_work, keyspace_tree_and_box, notes_show, commands_are_guarded, password_needs_a_token):
        runner.check("inside_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
