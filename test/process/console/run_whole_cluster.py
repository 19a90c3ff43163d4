#!/usr/bin/env python3
"""One page and one login for the whole cluster: the login survives a reload, nodes show with their names, and the figures of other
nodes come by forwarding. Also the figures by command, and the totals and groups of the key browser.
"""
import contextlib
import json

from console_page import MARKUP, clean, console_of, look_at, shoot, shows
from harness.admin_api import TOKEN, single
from harness.browser import Browser
from harness.cluster import Cluster, expect, wait_for
from harness.logins import ROOT_LOGIN, call
from harness.operations import id_of
from harness.runner import Runner

BOARD, GATE = "document.getElementById('board')?.hidden === false", "document.getElementById('gate')?.hidden === false"
LONG_NAME = "cedar.rack17.databases.production.frankfurt.europe.example.internal"  # No line may break at a dot.
KEPT = "sessionStorage.getItem('cairn-session')"


def reload(browser):
    browser.value("window.leaves = true")
    browser.call("Page.reload")
    browser.until("!window.leaves && document.readyState === 'complete'", "the page after a reload")


def keeps_the_login(workspace):
    """The console's login survives a node's restart and a reload, is shared with a new tab, and ends with the logout."""
    node = single(workspace, {"admin.token": TOKEN, "cluster.ranges": 2})
    page = "http://127.0.0.1:%d/" % node.admin

    def status_of(token):
        return call(node, {"Authorization": "Bearer " + token}, "GET", "/v1/whoami").status

    def log_in():
        browser.until(GATE, "the login")
        browser.submit("#token", TOKEN)
        browser.until(BOARD, "the board")
        return browser.value(KEPT)

    with contextlib.closing(Browser(workspace.path)) as browser:
        browser.open(page)
        browser.until(GATE, "the login")
        shoot(browser, workspace, "gate")
        first = log_in()
        node.terminate()
        node.start().wait_ready()
        session = browser.until("%s !== %s && %s" % (KEPT, json.dumps(first), KEPT), "a new session after the node's restart")
        reload(browser)
        browser.until(BOARD, "the board after a reload")
        browser.click("#to-protocols")
        browser.click(".whoami a[href='/#keyspaces']")
        shows(browser, "#keyspaces", "default")
        browser.click("footer a[href='/metrics']")
        shows(browser, "#viewer-text", "cairn_build_info")
        browser.click("#viewer button")
        # A tab without an opener starts with an empty sessionStorage, so it must get the login from this one.
        browser.value("window.answers = 0; (window.listener = new BroadcastChannel('cairn-session')).onmessage = ({data}) => answers += !!data.token; 0")
        tab = browser.call("Target.createTarget", url=page, background=True)["targetId"]
        browser.until("answers === 1", "the login for another tab")
        browser.call("Target.closeTarget", targetId=tab)
        expect(TOKEN not in browser.value("JSON.stringify([sessionStorage, localStorage, document.cookie])"), "the token is stored")
        expect(not any(secret in url for url in browser.requests() for secret in (TOKEN, "cairn_session_")), "a secret is in a URL")
        expect(status_of(session) == 200, "the session")
        browser.click("#log-out")
        browser.until(GATE, "the login after the logout")
        expect(status_of(session) == 401 and browser.value(KEPT) is None, "the session outlives the logout")
        session = log_in()
        call(node, {"Authorization": "Bearer " + session}, "DELETE", "/v1/session")
        reload(browser)
        shows(browser, "#wrong", "session has ended")
        clean(browser, node.admin, allowed=("401", "503", "ERR_"))


def logs_in_waiting_tabs(workspace):
    """After a restart of their node, all tabs ask for a login. One login must serve them all."""
    node = single(workspace, {"admin.token": TOKEN, "cluster.ranges": 2})
    with contextlib.closing(Browser(workspace.path)) as browser:
        def open_tab():
            target = browser.call("Target.createTarget", url="about:blank")["targetId"]
            browser.session = None
            browser.session = browser.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
            browser.open("http://127.0.0.1:%d/" % node.admin)
            browser.until(GATE, "the login")
            return browser.session

        waiting, _ = open_tab(), open_tab()
        browser.submit("#token", TOKEN)
        session = browser.until(KEPT, "the session")
        browser.session = waiting
        browser.call("Page.bringToFront")
        browser.until(BOARD, "the board in the tab that has waited")
        expect(browser.value(KEPT) == session, "the tabs have different sessions, and a logout would end only one")


def finds_ranges_by_name(workspace):
    """Under compose, the node with the name node2 need not have the number 2."""
    node = single(workspace, {"node.name": "node2", "cluster.ranges": 2})
    with console_of(workspace, node, "#ranges") as browser:
        for words, rows in (("node 1", 3), ("node 2", 0), ("node2", 3)):
            browser.enter("#search", words)
            browser.until("document.querySelectorAll('#ranges .replica').length === %d" % rows, "%d ranges for '%s'" % (rows, words))


def shows_other_nodes(workspace):
    """One node's console shows the names, slow log, trees and command counts of the other nodes."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 3, "cluster.replication_factor": 1, "cluster.balance": False})
    for node, name in zip(cluster.nodes, ("ash", "birch", LONG_NAME)):
        node.flags += ["--node.name=" + name, "--admin.advertise=127.0.0.1:%d" % (node.admin + 5)]
    first, second, third = cluster.start().nodes
    label = "node %d (birch)" % id_of(second)
    for node, gets in ((first, 100), (second, 2000)):
        with node.client_connection() as client:
            client.pipeline([*[("GET", "k")] * gets, ("SET", "k", "v"), ("INCR", "k"), ("CLIENT", "ID")])
    with second.client_connection() as client:
        client("CONFIG", "SET", "slowlog-log-slower-than", "0")
        client("ECHO", "slow on birch")
        client("CONFIG", "SET", "slowlog-log-slower-than", "10000000")
    with contextlib.closing(Browser(workspace.path)) as browser:
        def row(command):
            return "[...calls.tBodies[0].rows].map((r) => [...r.cells].map((c) => c.textContent)).find((r) => r[0] === '%s')" % command

        browser.size(1280, 900)
        browser.open("http://127.0.0.1:%d/" % first.admin)
        shows(browser, "#glance-nodes", "birch")
        look_at(browser, workspace, "named-overview", ".host")
        browser.click("[data-shows=nodes]")
        shows(browser, "#whose", "node 1 (ash)")
        browser.enter("#inside-node", str(id_of(second)))
        shows(browser, "#slow", "slow on birch")
        shows(browser, "#p-memory", "Block cache")
        expect(label in browser.text("#whose") and browser.value("mixed.hidden"), "another node's answers count as a load balancer's")
        look_at(browser, workspace, "named-nodes", ".node .host")
        browser.click("[aria-label='Decommission node %d']" % id_of(second))
        shows(browser, "#asker-name", "Decommission %s at 127.0.0.1:%d" % (label, second.peer))
        browser.until("document.getElementById('asker-text').innerText !== 'Asking…'", "what would happen")
        look_at(browser, workspace, "decommission", "#asker-name")
        browser.click("#asker-no")
        browser.click("[data-shows=ranges]")
        shows(browser, "#ranges", "birch")
        look_at(browser, workspace, "named-ranges", "#ranges .host")
        elsewhere = wait_for(lambda: [r["id"] for r in call(first, ROOT_LOGIN, "GET", "/v1/ranges").json()
                                      if [replica["node"] for replica in r["replicas"]] == [id_of(second)]], "a range of the second node")
        browser.value("location.hash = 'range/%d'" % elsewhere[0])
        shows(browser, "#n-tree", "of the replica on " + label)
        look_at(browser, workspace, "tree-elsewhere", "#n-tree")
        browser.value("location.hash = 'range/0'")
        shows(browser, "[data-view=range]", LONG_NAME)
        look_at(browser, workspace, "named-replicas")
        browser.size(400, 900)
        browser.until("innerWidth === 400 && [...document.querySelectorAll('.node .name')].every((e) => e.scrollWidth <= e.clientWidth)",
                      "name and role fit the card of a replica")
        browser.click("[data-shows=commands]")
        get = browser.until("%s?.[2] === '0/s' && %s" % (row("GET"), row("GET")), "the calls of GET")
        expect(get[1] == "2,100" and all(cell.endswith("s") for cell in get[4:7]), "the row of GET: %s" % get)
        expect(browser.value(row("INCR"))[3] == browser.value(row("CLIENT ID"))[1] == "2", "errors and subcommands")
        look_at(browser, workspace, "calls", "#calls td", "#calls code")
        browser.enter("#calls-node", str(id_of(second)))
        browser.until("%s?.[1] === '2,000'" % row("GET"), "the calls of one node")
        browser.enter("#calls-node", "all")
        third.kill()
        shows(browser, "#n-calls", "without node")
        look_at(browser, workspace, "calls-without-a-node", "#n-calls")
        browser.click("[data-shows=overview]")
        shows(browser, "#messages", "is " + LONG_NAME)
        look_at(browser, workspace, "named-warning")
        clean(browser, first.admin, allowed=("409", "503"))


def counts_keys(workspace):
    """The key browser counts keys, groups them by prefix, and filters them by type."""
    node = single(workspace, {"cluster.ranges": 2})
    with node.client_connection() as client:
        client.pipeline([*(("SET", "shop:item:%d" % n, n) for n in range(1200)), *(("HSET", "shop:cart:%d" % n, "a", 1) for n in range(30)),
                         *(("SET", "session:%d" % n, n) for n in range(300)), ("SET", MARKUP + ":1", 1), ("SET", "*:1", 1), ("SET", "plain", 1)])
    with contextlib.closing(Browser(workspace.path)) as browser:
        def groups():
            return browser.value("[...document.querySelectorAll('#groups a')].map((a) => [...a.children].map((part) => part.textContent).join(' '))")

        browser.size(1280, 900)
        browser.open("http://127.0.0.1:%d/#keys" % node.admin)
        shows(browser, "#keys-total", "1,533 keys in all")
        browser.enter("#keys-separator", ":")
        shows(browser, "#n-groups", "4 prefixes; 1 key without a further :")
        expect(groups() == ["shop: 1,230", "session: 300", MARKUP + ": 1", "*: 1"] and browser.value("!document.querySelector('main img')"), str(groups()))
        look_at(browser, workspace, "key-groups", "#groups a", "#keys-total")
        browser.click("#groups li:last-child a")
        shows(browser, "#keys-total", "1 key in all")
        browser.value("history.back()")
        shows(browser, "#keys-total", "1,533 keys in all")
        browser.click("#groups a")
        shows(browser, "#keys-total", "1,230 keys in all")
        expect(groups() == ["shop:item: 1,200", "shop:cart: 30"], str(groups()))
        browser.enter("#keys-type", "hash")
        shows(browser, "#keys-total", "30 keys in all")
        expect(browser.value("[...document.querySelectorAll('#keys .tag')].map((tag) => tag.innerText).join()") == ",".join(["hash"] * 30), "the types")
        look_at(browser, workspace, "key-types", "#groups b")
        browser.enter("#keys-type", "zset")
        shows(browser, "#keys-note", "No key of the type zset begins with that")
        clean(browser, node.admin)


def main():
    runner = Runner(__doc__)
    for check in (keeps_the_login, logs_in_waiting_tabs, finds_ranges_by_name, shows_other_nodes, counts_keys):
        runner.check("whole_cluster_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
