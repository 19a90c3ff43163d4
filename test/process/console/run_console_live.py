#!/usr/bin/env python3
"""What the console shows stays true and usable while an application writes, while keys change, and with a dead node.

Screenshots are kept in CAIRN_SCREENSHOTS, if that is set.
"""
import json

from console_page import column_of, console_of, look_at, refreshed, rows_of, shows, writing
from harness.admin_api import TOKEN, single
from harness.busy_client import advance_all
from harness.cluster import Cluster, expect, metrics, wait_for
from harness.command_line import cairnd_at
from harness.logins import SECRET, set_user
from harness.operations import create_keyspace, get, id_of, wait_whole
from harness.runner import Runner


def check_refreshes_keep_the_user(browser):
    for page, path, button, opens in (("keyspaces", "/v1/cluster", "[aria-label='Change keyspace default']", "#keyspace-dialog"),
                                      ("nodes", "/v1/cluster", "[aria-label='Drain node 1']", "#asker"),
                                      ("ranges", "/v1/ranges", "[aria-label='Actions for range 2']", "#menu")):
        browser.click("[data-shows=%s]" % page)
        browser.reach(button, "(element) => { element.focus(); getSelection().selectAllChildren(element); }")
        refreshed(browser, path)
        expect(browser.value("document.activeElement.matches(%s) && getSelection().toString() === document.activeElement.textContent" % json.dumps(button)),
               "a refresh of %s takes the focus or the selection" % page)
        with browser.mouse_down(button):
            refreshed(browser, path)
        browser.until("document.querySelector('%s').checkVisibility()" % opens, "the click during a refresh of " + page)
        browser.press_key("Escape", 27)


def check_all_keys_are_served(browser, workspace, cluster, node):
    first, second = sorted(id_of(one) for one in cluster.nodes if one.running())
    browser.click("[data-shows=ranges]")
    shows(browser, "#verdict-brief", "does not answer. All keys are served.")

    def lags_little():
        rows = rows_of(browser, "ranges")
        of_default = [row for row in rows if row["Slots or keys"][0].isdigit()]
        return (len(of_default) == 2 and all(row["State"] == "degraded" and int(row["Lag"].replace(",", "")) < 50 for row in of_default) and
                all(row["State"] != "leaderless" for row in rows))
    wait_for(lags_little, "ranges that serve, and a lag without that of the dead node", 40, 0.1)
    look_at(browser, workspace, "dead-node", "#verdict-brief")
    browser.click("#verdict-brief a")
    shows(browser, "#messages", "Reads would fail too")
    text = browser.text("#messages")
    expect("one of node %d" % first in text and "and node %d" % second in text, "the nodes that must not fail: " + text)
    shows(browser, "#messages", "only a sloppy quorum: commands succeed")
    expect(browser.text("#verdict") == "Needs attention" and "recover" not in browser.text("#health"), browser.text("#health"))
    look_at(browser, workspace, "sloppy")
    wait_for(lambda: "All keys are still served" in cairnd_at(node, "status", code=1), "the same on the command line", pause=0.2)


def busy_and_dead_node(workspace):
    """Refreshes keep focus, selection and clicks. With a dead node, the status says what clients experience, and in which keyspaces."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 2, "cluster.balance": False}).start()
    node, _, third = cluster.nodes
    create_keyspace(cluster, name="carts", prefixes=["cart:"], consensus="quorum", sloppy_quorum=True, replication_factor=2, ranges=8)
    with console_of(workspace, node, allowed=("503",)) as browser:
        with writing(node, "k:") as application:
            check_refreshes_keep_the_user(browser)
            advance_all([application], 200, "a log that is longer than any lag")
        third.kill()
        wait_for(lambda: get(cluster, "/v1/cluster")["serves_all_keys"] and get(cluster, "/v1/cluster")["nodes"]["reachable"] == 2, "new leaders")
        lags = [replica["lag"] for one in get(cluster, "/v1/ranges?keyspace=default") for replica in one["replicas"]]
        lags += [value for live in cluster.nodes[:2] for name, value in metrics(live.admin).items() if "_lag_entries" in name]
        expect(max(lags) < 20, "the log of a new leader counts as the lag of the dead node: %s" % lags)
        with writing(node, "cart:"):
            check_all_keys_are_served(browser, workspace, cluster, node)


def names_an_outage(workspace):
    """An outage names the keyspaces that it affects, and no others."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 1, "cluster.balance": False}).start()
    create_keyspace(cluster, name="single", replication_factor=1, ranges=6)
    wait_whole(cluster, spare=False)
    cluster.nodes[2].kill()
    with console_of(workspace, cluster.nodes[0]) as browser:
        shows(browser, "#verdict-more", "Affected keyspace: single.")
        wait_for(lambda: "affects the keyspace single. " in cairnd_at(cluster.nodes[0], "status", code=1), "the same on the command line", pause=0.2)


def find_keys(browser, typed, *keys):
    browser.submit("#keys-prefix", typed)
    wait_for(lambda: "That is all" in browser.text("#keys-status") and column_of(browser, "keys", "Key") == list(keys), "the keys for " + typed, 40, 0.1)


def check_prefix_rules(browser, cluster):
    find_keys(browser, "shop")
    shows(browser, "#keys-elsewhere", "shop: in shop")
    browser.click("#keys-elsewhere a")
    shows(browser, "#keys", "shop:1")
    browser.value("location.hash = 'keys/default/shop%3A1/shop%3A1'")
    browser.click("#value-delete")
    shows(browser, "#asker-text", "from the keyspace shop")
    browser.click("#asker-no")
    browser.value("location.hash = 'ring'")
    browser.enter("#ring-key", "shop:1")
    shows(browser, "#ring-chosen", "Watch range %d" % get(cluster, "/v1/ranges?key=shop:1")["id"])
    shows(browser, "#ring-chosen", "in the keyspace shop")
    browser.click("[data-shows=keys]")


def check_open_value(browser, workspace, client):
    find_keys(browser, "long", "long")
    shows(browser, "#keys", "in 3 days")
    browser.click("#keys .key a")
    browser.click("#value-whole")
    shows(browser, "#value", "the end")
    client("HSET", "long", "later", "a new field")
    shows(browser, "#value", "a new field")
    expect("the end" in browser.text("#value") and "in 3 days" in browser.text("#value-facts"), "the refresh has changed more than the value")
    look_at(browser, workspace, "whole-value")
    client("DEL", "long")
    shows(browser, "#value", "There is no such key")
    client("SET", "brief", 1, "EX", 100)
    find_keys(browser, "brief", "brief")
    browser.value("{ const real = performance.now.bind(performance); performance.now = () => real() + 100000; 0; }")
    shows(browser, "#keys", "expired")


def check_search_pages(browser, client):
    client.pipeline([("HSET", "doc:%d" % n, "kind", "a") for n in range(60)])
    expect(client("FT.CREATE", "docs", "PREFIX", 1, "doc:", "SCHEMA", "kind", "TAG") == b"OK", "FT.CREATE")
    browser.value("location.hash = 'indexes'")
    shows(browser, "#indexes", "ready")
    browser.submit("#query-words", "@kind:{a}")
    found = []
    for part in ("1 to 25", "26 to 50", "51 to 60"):
        if found:
            browser.click("#query-next")
        shows(browser, "#query-facts", "these are " + part)
        found += column_of(browser, "query-hits", "Key")
    expect(sorted(found) == sorted("doc:%d" % n for n in range(60)), "the hits: %s" % found)
    browser.click("#query-hits a")
    shows(browser, "#value-key", found[50])


def finds_keys(workspace):
    """Keys are found by any pattern, behind prefix rules and on every page of a search, and an open key stays current."""
    cluster = Cluster(workspace.path, 1, {"cluster.ranges": 2}).start()
    create_keyspace(cluster, name="shop", prefixes=["shop:"], ranges=2)
    with cluster.nodes[0].client_connection() as client, console_of(workspace, cluster.nodes[0], "#keys") as browser:
        client.pipeline([("SET", "shop:1", "tea"), ("SET", "plain", 1), ("SET", "pl?in", 1), ("HSET", "long", "text", "x" * 10000 + "the end"),
                         ("EXPIRE", "long", 3 * 86400)])
        for typed, keys in (("pl?in", ("pl?in", "plain")), ("pl[a]in", ("plain",)), ("pl\\x3f", ("pl?in",)), ("pl\\x3fi?", ("pl?in",))):
            find_keys(browser, typed, *keys)
        check_prefix_rules(browser, cluster)
        check_search_pages(browser, client)
        check_open_value(browser, workspace, client)


def login_and_manual(workspace):
    """A token in any script gets the node's answer, counts follow new rules, and the manual can be searched and keeps its position."""
    node = single(workspace, {"cluster.ranges": 1, "admin.token": TOKEN})
    set_user(node, "ada", role="viewer", password=SECRET, rules="-@all")
    with console_of(workspace, node, "#keyspaces", allowed=("401", "403")) as browser:
        browser.submit("#token", "ключ")
        browser.until("!wrong.hidden", "the refusal")
        expect("does not answer" not in browser.text("#wrong"), browser.text("#wrong"))
        browser.enter("#user", "ada")
        browser.submit("#token", SECRET)
        browser.until("document.querySelector('#keyspaces [title^=\"Not counted\"]') !== null", "the refused count")
        set_user(node, "ada", rules="~* +@all")
        browser.click("[data-shows=nodes]")
        browser.click("[data-shows=keyspaces]")
        wait_for(lambda: column_of(browser, "keyspaces", "Keys") == ["0"], "the count with the new rules", 40, 0.1)
        browser.open("http://127.0.0.1:%d/manual#operating/backups" % node.admin)
        shows(browser, "#text h1", "ackup")
        browser.value("scrollTo(0, 3000); addEventListener('submit', () => window.leftAt = scrollY, {capture: true}); 0")
        browser.submit("#manual-words", "sloppy quorum")
        shows(browser, "#text .hits", "loppy")
        look_at(browser, workspace, "manual-search", "#text .hits p")
        browser.click("#text .hits a")
        browser.until("document.querySelector('#text .hits') === null && /sloppy/i.test(text.innerText)", "the page of a hit")
        browser.value("history.go(-2)")
        browser.until("location.hash === '#operating/backups' && scrollY === leftAt && leftAt > 1000", "the old position")


def main():
    runner = Runner(__doc__)
    for check in (busy_and_dead_node, names_an_outage, finds_keys, login_and_manual):
        runner.check("console_live_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
