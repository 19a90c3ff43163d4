#!/usr/bin/env python3
"""`cairnd demo --lab`: each switch has its effect on real nodes, by a command and by a click in a headless Chromium.

Screenshots are kept in CAIRN_SCREENSHOTS, if that is set.
"""
import json
import os
import re
import signal
import socket
import time

from console_page import MARKUP, clean, is_grey, look_at, shows
from harness.admin_api import TOKEN, ask
from harness.browser import Browser
from harness.cluster import Demo, Node, expect, free_base, gone, process_state, wait_for
from harness.lab import Lab, output_of
from harness.resp import Client, Error
from harness.runner import Runner

LOGIN_DURING_A_REQUEST = """import("/console/api.js").then(({ access, ask }) => {
  const token = access.token;
  access.token = null;
  const reply = ask("/v1/lab");
  access.token = token;
  return reply.then((answer) => answer.status, () => 401);
})"""


def cut_leader_is_replaced(lab):
    old = wait_for(lambda: lab.leader(1), "a leader")
    other = old % 3 + 1
    expect(lab("cut", old) == "cut 2 links between node %d and the others\n" % old, "the effect of a cut")
    wait_for(lambda: lab.leader(other) not in (None, old), "a new leader")
    wait_for(lambda: lab.run(other, "SET", "k", "after the cut") == b"OK", "a write of the majority")
    wait_for(lambda: "failing" in lab("status").splitlines()[old], "the cut node says so", pause=0.1)
    expect("link %d-%d: cut" % tuple(sorted((old, other))) in lab("status"), "the status names the cut")
    lab("heal")
    wait_for(lambda: lab.run(old, "GET", "k") == b"after the cut", "the old leader has the new value")


def one_direction_is_cut(workspace):
    """This needs a new cluster. After an earlier cut, the leader might hand its range over just as the follower is cut."""
    lab = Lab(workspace.sub("demo"), "--sharding", "whole")
    lab.wait_well()
    leader = wait_for(lambda: lab.leader(1), "a leader")
    held = ask(lab.admin(), "GET", "/v1/ranges?key=k").json()["id"]

    def position(node):
        return ask(lab.admin(node - 1), "GET", "/v1/ranges/%d/events" % held).json()["replicas"][0]

    def reaches(node, peer):
        return any(one["id"] == peer and one["state"] == "reachable" for one in ask(lab.admin(node - 1), "GET", "/v1/nodes").json())

    follower = leader % 3 + 1
    said = lab("cut", follower, "--one-way")
    expect(said == "cut 2 links in the direction from node %d to the others\n" % follower, said)
    expect(lab("status").count("cut for what node %d sends" % follower) == 2, "the status names the direction")
    wait_for(lambda: not reaches(leader, follower), "the silence of the follower")
    expect(lab.run(leader, "SET", "k", "one way") == b"OK", "a write with the other follower")
    written = position(leader)["last"]
    wait_for(lambda: position(follower)["last"] >= written, "the follower still hears its leader")
    lab("heal")
    wait_for(lambda: reaches(leader, follower), "the follower is heard again")


def delay_shows_in_latency(lab):
    def fastest_write():
        times = []
        for _ in range(3):
            began = time.monotonic()
            expect(lab.run(1, "SET", "k", "timed") == b"OK", "a write")
            times.append(time.monotonic() - began)
        return min(times)

    lab.wait_well()
    expect(json.loads(lab("delay", 50, "--json")) == {"effect": "delayed 3 links between sites by 50 ms each way"}, "JSON")
    slow = fastest_write()
    expect(slow >= 0.1, "a write took %.3f s, which is less than a round trip" % slow)
    lab("delay", 0)
    wait_for(lambda: fastest_write() < 0.05, "fast writes again")
    print("  SET with 50 ms each way: %.0f ms" % (1000 * slow))


def parted_sites_diverge_and_converge(lab):
    body = json.dumps({"name": "shops", "consensus": "sites", "sharding": "whole"})
    number = ask(lab.admin(), "POST", "/v1/keyspaces", body, {"Content-Type": "application/json"}).json()["number"]

    def members(node):
        found = lab.run(node, "SMEMBERS", "cart", keyspace=number)
        return None if isinstance(found, Error) else sorted(found)

    for node in (1, 2, 3):
        wait_for(lambda: lab.run(node, "SADD", "cart", "old", keyspace=number) in (0, 1) and members(node), "the keyspace")
    lab("part", "east")
    expect(lab.run(1, "SADD", "cart", "east", keyspace=number) == 1, "a write in the east")
    expect(lab.run(2, "SADD", "cart", "west", keyspace=number) == 1, "a write in the west")
    wait_for(lambda: members(3) == [b"old", b"west"], "the north hears of the west alone")
    expect(members(1) == [b"east", b"old"] and members(2) == [b"old", b"west"], "the sites have not diverged")
    lab("heal", "east")
    wait_for(lambda: all(members(node) == [b"east", b"old", b"west"] for node in (1, 2, 3)), "the sites converge")


def nodes_pause_die_and_return(lab):
    pid = lab.pid(2)
    lab("pause", 2)
    wait_for(lambda: process_state(pid) == "T", "a frozen process")
    expect("resume it" in lab("start", 2, code=1), "the start of a paused node")
    with Client(lab.port + 1) as waiting:
        waiting.send("PING")
        lab("resume", 2)
        expect(waiting.read() == b"PONG", "the answer after the pause")
    expect(lab("kill", 2) == "killed node 2 (pid %d)\n" % pid, "the effect of a kill")
    wait_for(lambda: gone(pid), "the end of the process")
    expect("start it" in lab("pause", 2, code=1), "the pause of a dead node")
    wait_for(lambda: lab.run(1, "SET", "k", "missed") == b"OK", "a write without node 2")
    lab("start", 2)
    wait_for(lambda: lab.run(2, "GET", "k") == b"missed", "a read through the started node")


def switches(workspace):
    """The lab's delays, cuts, pauses and kills have their effects, and a plain demo continues with the lab's data."""
    lab = Lab(workspace.sub("demo"), "--sharding", "whole")
    for step in (delay_shows_in_latency, parted_sites_diverge_and_converge, cut_leader_is_replaced, nodes_pause_die_and_return):
        step(lab)
    pids = [lab.pid(node) for node in (1, 2, 3)]
    lab("pause", 3)
    expect(lab.stop() == 0 and all(map(gone, pids)), "a node outlives the demo")

    plain = Demo(lab.directory, port=lab.port)
    plain.wait_ready()
    expect(lab.run(3, "GET", "k") == b"missed", "a plain demo goes on with the data of the lab")
    expect("no lab answers" in lab("kill", 1, code=1), "a plain demo has switches")


def two_elections(workspace):
    """Short partitions in quick succession make a link count as slow. Status must recover soon after the last one."""
    lab = Lab(workspace.sub("demo"), "--sharding", "whole")

    def switch(kind, node):
        expect(ask(lab.page, "POST", "/v1/lab/%s?a=%d" % (kind, node)).status == 200, "the switch %s" % kind)

    for election in range(2):
        old = wait_for(lambda: lab.leader(1) if lab.leader(1) == lab.leader(2) == lab.leader(3) else None, "one leader")
        other = old % 3 + 1
        switch("cut", old)
        wait_for(lambda: lab.leader(other) not in (None, old), "a new leader")
        switch("heal", old)
        wait_for(lambda: lab.run(old, "SET", "k", election) == b"OK", "a write through the old leader")
    lab.wait_well()
    expect([lab.run(node, "GET", "k") for node in (1, 2, 3)] == [b"1"] * 3, "the last write")


def added_node(workspace):
    """`lab add` starts a node that serves, has its number from the cluster, and ends with the demo."""
    lab = Lab(workspace.sub("demo"), "--sharding", "whole", port=free_base(5, lab=True))
    with socket.create_server(("127.0.0.1", lab.port + 3)):
        expect(str(lab.port + 3) in lab("add", code=1), "a taken port")
    by_hand = Node(workspace.sub("by-hand"), free_base(), 4, None, ["--join", "127.0.0.1:%d" % (lab.port + 1000)])
    by_hand.start().wait_ready()
    expect(re.match("added node 5 |started a node ", lab("add")), "the effect of `add`")
    wait_for(lambda: lab.run(4, "SET", "k", "by the new node") == b"OK", "a write through the added node")
    wait_for(lambda: ask(lab.page, "GET", "/v1/lab").json()["nodes"][3]["id"] == 5, "the number that the cluster has given it")
    expect(lab("cut", 5) == "cut 3 links between node 5 and the others\n", "the links of node 5")
    pid = lab.pid(4)
    expect(lab.stop() == 0 and gone(pid), "the added node outlives the demo")


def slips(lab):
    for words, said in ((("kill", 7), "the nodes are 1, 2, 3"), (("kill", "one"), "whole number"), (("kill",), "node"),
                        (("kil", 1), "cairnd lab kill"), (("cut", "esat"), "the sites are east, west"),
                        (("cut", 1, 1), "no link"), (("cut", 1, 2, 3), "3"), (("heal", ""), "empty"),
                        (("cut", "a&b=2 \x9b"), "'a&b=2 \\xc2\\x9b'"), (("cut", "\x1b[2J"), "control characters"),
                        (("part", 1, 2), "no site '1'"), (("delay", "50ms"), "whole number"), (("delay", 1001), "at most 1000")):
        text = lab(*words, code=2, CAIRN_ADMIN__TOKEN=TOKEN)
        expect(said in text, "%s: %s" % (words, text))
    expect("--port" in output_of("lab", "status", "--port", 65000, code=2), "a port without room")


def guards(workspace):
    """The lab refuses requests without the token, from other sites or with wrong arguments, and nodes have no lab routes."""
    lab = Lab(workspace.sub("demo"), "--sites", "east,west", "--sharding", "whole", "--admin.token=" + TOKEN)
    known = {"Authorization": "Bearer " + TOKEN}
    slips(lab)
    for headers, status in (({}, 401), ({"Authorization": "Bearer wrong"}, 401), ({**known, "Host": "other.example"}, 421),
                            ({**known, "Origin": "http://other.example"}, 403), ({**known, "Sec-Fetch-Site": "same-site"}, 403)):
        expect(ask(lab.page, "POST", "/v1/lab/nodes/1/kill", None, headers).status == status, str(headers))
    for method, path, status in (("GET", "nodes/1/kill", 405), ("POST", "delay", 400), ("POST", "delay?ms=1001", 400),
                                 ("POST", "cut?a=%ff", 400), ("POST", "cut?a=1&c=2", 400), ("POST", "heal?one_way=true", 400),
                                 ("POST", "nodes/0/kill", 404)):
        expect(ask(lab.page, method, "/v1/lab/" + path, None, known).status == status, path)
    for node, call, headers, status in ((1, {"path": "/v1/version"}, {}, 401), (7, {"path": "/v1/version"}, known, 404), (1, {"path": "/metrics"}, known, 400),
                                        (1, {"path": "/v1/version HTTP/1.1"}, known, 400), (1, {"path": "/v1/version"}, known, 200)):
        passed = ask(lab.page, "POST", "/v1/lab/nodes/%d/call" % node, json.dumps({"method": "GET", **call}), {**headers, "Content-Type": "application/json"})
        expect(passed.status == status and (status != 200 or passed.json()["status"] == 200), "the call %s: %s" % (call, passed.body))
    expect("CAIRN_ADMIN__TOKEN" in lab("status", code=2), "a command without the token")
    for path in ("/v1/lab/nodes/1/kill", "/v1/lab/cut?a=1", "/v1/lab"):
        expect(ask(lab.admin(), "POST", path, None, known).status == 404, "a node has " + path)
    expect(b"/v1/lab" not in ask(lab.admin(), "GET", "/v1/openapi.json", None, known).body, "a node describes the lab")

    status = json.loads(lab("status", "--json", CAIRN_ADMIN__TOKEN=TOKEN))
    expect([(n["site"], n["state"]) for n in status["nodes"]] == [(site, "running") for site in ("east", "west", "east")]
           and not any(link["cut"] or link["delay_ms"] for link in status["links"]), "a refusal has changed %s" % status)
    lab("pause", 1, CAIRN_ADMIN__TOKEN=TOKEN)
    lab.process.kill()
    wait_for(lambda: all(gone(node["pid"]) for node in status["nodes"]), "the nodes end with a killed demo")


def refused_labs(workspace):
    """Wrong sites, too many nodes or a taken port stop the lab before it creates files."""
    base, directory = free_base(4, lab=True), os.path.join(workspace.path, "demo")
    demo = ("demo", "--lab", "--dir", directory, "--port", base)
    for sites in ("", "east,", "1,2", "a b", MARKUP):
        expect("--sites takes" in output_of(*demo, "--sites", sites, code=2), "the sites %r" % sites)
    expect("at most 9" in output_of(*demo, "--nodes", 10, code=2), "too many nodes")
    with socket.create_server(("127.0.0.1", base + 4000)):
        expect(str(base + 4000) in output_of(*demo, code=3), "a taken port")
    expect(not os.path.exists(directory), "a refused lab leaves files")


def says_it_is_gone(browser):
    shows(browser, "#gone:not([hidden]) h1", "The lab does not answer")
    expect(is_grey(browser, "#node-1") and not is_grey(browser, "#verdict"), "only the figures are grey")
    expect(not any(claim in browser.text("body") for claim in ("Healthy", "nodes run")), "the page says " + browser.text("body"))


def says_it_is_back(browser):
    shows(browser, "#node-1", "Healthy")
    shows(browser, "body", "3 of 3 nodes run")
    expect("The lab does not answer" not in browser.text("body") and not is_grey(browser, "#node-1"), "the page is still stale")


def page(workspace):
    """The lab's page pauses, kills, cuts, delays and heals, and says when the lab does not answer."""
    base = free_base(4, lab=True)
    for i, site in enumerate(("east", "west", MARKUP)):  # --sites takes no such name, but a file does
        Node(workspace.sub("demo/node%d" % (i + 1)), base + i,
             settings={"cluster.zone": site, "cluster.sharding": "whole", "admin.token": TOKEN})
    lab = Lab(workspace.sub("demo"), port=base)
    browser = Browser(workspace.path)
    try:
        browser.size(1280, 900)
        browser.open("http://127.0.0.1:%d/" % lab.page)
        shows(browser, "#gate:not([hidden])", "token")
        browser.enter("#token", TOKEN)
        browser.click("#gate button")
        shows(browser, "#node-3", MARKUP)
        expect(browser.value(LOGIN_DURING_A_REQUEST) == 200, "a request from before the login locks the page again")
        expect(browser.value("document.querySelector('#node-2 a').href") == "http://127.0.0.1:%d/" % lab.admin(1), "the link")
        pid = lab.pids()[1]
        browser.click("[aria-label='Pause node 2']")
        wait_for(lambda: process_state(pid) == "T", "a frozen process")
        browser.click("[aria-label='Resume node 2']")
        wait_for(lambda: process_state(pid) != "T", "a process that goes on")
        browser.click("[aria-label='Part site east from the others']")
        shows(browser, "#n-faults", "2 disturbed links")
        for other in (2, 3):
            browser.click("[aria-label='Heal the link between nodes 1 and %d']" % other)
        shows(browser, "#n-faults", "No link")
        browser.click("#cut-one-way")
        shows(browser, "#faults", "cut for what node 1 sends")
        shows(browser, "#deeds", "cairnd lab cut 1 --one-way")
        browser.until("document.querySelector('#line-1-3 text')?.textContent === 'cut 1 → 3'", "the direction in the drawing")
        look_at(browser, workspace, "lab-one-way", "#faults .bad")
        browser.click("#heal-all")
        shows(browser, "#n-faults", "No link")
        browser.click("[aria-label='Delay the links between all sites']")
        shows(browser, "#n-faults", "3 disturbed links")
        browser.click("#heal-all")
        shows(browser, "#n-faults", "No link")
        browser.click("[aria-label='Kill node 2']")
        wait_for(lambda: gone(pid), "the end of node 2")
        shows(browser, "#node-1", "Node 2 (127.0.0.1:%d) does not answer" % (lab.port + 1))
        browser.click("#line-1-2")
        shows(browser, "#deeds", "cairnd lab cut 1 2 --port %d" % lab.port)
        browser.enter("#side-a", MARKUP)
        browser.click("#delay")
        shows(browser, "#faults", "50 ms")
        status = lab("status", CAIRN_ADMIN__TOKEN=TOKEN)
        expect(status.endswith("link 1-2: cut\nlink 1-3: 50 ms each way\nlink 2-3: 50 ms each way\n"), status)
        browser.enter("#side-b", "3")
        browser.click("#cut")
        shows(browser, "#refusal", "no link")
        look_at(browser, workspace, "lab", ".says", ".tag.dead", "#faults .warn", "#deeds code", "#refusal")
        browser.click("#heal-all")
        browser.click("[aria-label='Start node 2']")
        shows(browser, "#n-faults", "No link")
        shows(browser, "#node-2", "Healthy")
        expect(browser.value("document.querySelector('main img') === null"), "markup has become an element")
        clean(browser, lab.page, ("401", "400"))
        lab.process.send_signal(signal.SIGSTOP)
        try:
            says_it_is_gone(browser)
        finally:
            lab.process.send_signal(signal.SIGCONT)
        says_it_is_back(browser)
        lab.stop()
        says_it_is_gone(browser)
        look_at(browser, workspace, "lab-gone", "#verdict", "#verdict-more")
        Lab(lab.directory, port=base)
        says_it_is_back(browser)
    finally:
        browser.close()


def main():
    runner = Runner(__doc__)
    for check in (switches, one_direction_is_cut, two_elections, added_node, guards, refused_labs, page):
        runner.check("lab_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
