#!/usr/bin/env python3
"""The console's pages for settings, the API, the manual, the contents of keyspaces and hot keys, and its controls for keys and ranges.

Screenshots are kept in CAIRN_SCREENSHOTS, if that is set.
"""
import contextlib
import json
import pathlib
import re
import subprocess

from console_page import MARKUP, column_of, console_of, look_at, refreshed, rows_of, shows
from harness.admin_api import TOKEN, ask, single
from harness.cluster import ROOT, Cluster, expect, http_get, wait_for
from harness.logins import SECRET, set_user
from harness.operations import create_keyspace, id_of
from harness.runner import Runner

# Passes the node's answers for one path through a function, for states that a test cannot hold still.
REWRITE_ANSWERS = """{
  const path = %s, rewrite = %s, real = window.realFetch ??= window.fetch;
  window.fetch = (url, options) => url.split("?")[0] === path ? rewrite(() => real(url, options)) : real(url, options);
  0;
}"""


def get(node, path):
    return json.loads(http_get(node.admin, path))


def configuration(workspace):
    """The configuration page shows each node's settings with their source, hides secrets, can be searched, and changes settings."""
    cluster = Cluster(workspace.path, 2, {"cluster.ranges": 1, "peer.secret": "the-peer-secret", "storage.memtable_bytes": "48MiB"})
    cluster.nodes[1].flags += ["--client.max=777", "--log.file=" + MARKUP.replace("/", " ")]
    first, second = cluster.start().nodes
    with console_of(workspace, first, allowed=["400 (Bad Request)"]) as browser:
        browser.click("footer a[href='#configuration']")
        shows(browser, "#n-settings", "%d settings" % len(get(first, "/v1/config")))
        values = {row["Setting"].split()[0]: row["Value"] for row in rows_of(browser, "settings")}
        expect([values[key] for key in ("storage.memtable_bytes", "peer.secret", "requirepass")] == ["48 MiB", "set, but hidden", "not set"], str(values))
        look_at(browser, workspace, "configuration", "#settings small", "#settings code")
        browser.click("#config-changed")
        browser.enter("#config-node", str(id_of(second)))
        shows(browser, "#settings", "flag --client.max")
        expect("default" not in column_of(browser, "settings", "Source") and "<img src=x>" in browser.text("#settings"), browser.text("#settings"))
        look_at(browser, workspace, "configuration-changed")
        browser.enter("#config-search", "777")
        expect("777" in column_of(browser, "settings", "Value") and "memtable" not in browser.text("#settings"), browser.text("#settings"))
        browser.enter("#config-search", "no such words")
        shows(browser, "#no-settings", "No setting matches")
        browser.enter("#config-search", "client.max")
        browser.click("#settings [aria-label='Change client.max']")
        browser.enter("#asker input", "0")
        browser.click("#asker-yes")
        shows(browser, "#asker-text", "[1, 1000000]")
        browser.enter("#asker input", "555")
        browser.click("#asker-yes")
        shows(browser, "#settings", "555")
        expect([get(node, "/v1/config/client.max")["value"] for node in (first, second)] == [555, 555], "a node has not changed")
        browser.click("#settings [aria-label='Reset client.max']")
        browser.click("#asker-yes")
        shows(browser, "#settings", "flag --client.max")


def api_reference(workspace):
    """The API page lists every operation, can be searched, and its example command works."""
    node = single(workspace, {"cluster.ranges": 1})
    paths = get(node, "/v1/openapi.json")["paths"]
    with console_of(workspace, node) as browser:
        browser.click("footer a[href='#api']")
        shows(browser, "#operations", "/v1/cluster")
        listed = browser.value("[...document.querySelectorAll('#operations summary')].map((e) => e.children[0].innerText + ' ' + e.children[1].innerText)")
        missing = {"%s %s" % (method.upper(), path) for path in paths for method in paths[path] if path.startswith("/v1/")} - set(listed)
        expect(not missing, "the page lacks %s" % missing)
        look_at(browser, workspace, "api", "#operations .count", "#operations .tag")
        browser.value("document.querySelectorAll('.operation').forEach((operation) => operation.open = true)")
        browser.until("document.querySelectorAll('.operation pre').length === %d" % len(listed), "the details of every operation")
        expect(not re.search(r"undefined|\[object", browser.text("#operations")), "a description is not rendered")
        empty = browser.value("[...document.querySelectorAll('.operation pre')].map((e) => e.textContent).filter((text) => /'\\{\\}'$/.test(text))")
        expect(not empty, "examples with an empty body: %s" % empty)
        browser.enter("#api-search", "post keys/expire")
        shows(browser, "#n-operations", "1 of")
        shows(browser, ".operation:not([hidden])", "ttl_ms")
        look_at(browser, workspace, "api-operation", ".operation:not([hidden]) dd")
        with node.client_connection() as client:
            client("SET", "session:42", 1)
            subprocess.run(["sh", "-ec", browser.text(".operation:not([hidden]) pre")], check=True, capture_output=True, timeout=20)
            expect(client("TTL", "session:42") > 3000, "the example has had no effect")


def manual(workspace):
    """Every page is rendered, and every link of the manual and of the console leads to a page and a heading. It needs no login."""
    node = single(workspace, {"cluster.ranges": 1, "admin.token": TOKEN})
    docs = pathlib.Path(ROOT, "docs")
    links = {link for file in pathlib.Path(ROOT, "server/admin/console").glob("*.*") if file.name != "manual.js"
             for link in re.findall(r'"/manual#([^"]+)"', file.read_text())}
    expect(len(links) > 10, "the console's links: %s" % links)
    targets = set()
    with console_of(workspace, node, "manual", allowed=("404",)) as browser:
        shows(browser, "#contents", "Troubleshooting")
        browser.value("location.hash = 'nothing'")
        shows(browser, "#text", "no such page")
        for file in sorted(docs.rglob("*.md")):
            page, source = str(file.relative_to(docs).with_suffix("")), file.read_text()
            browser.value("text.replaceChildren(); location.hash = %s" % json.dumps(page))
            browser.until("document.querySelector('#text h1') !== null", "the page " + page)
            anchors, found, prose, blocks = browser.value("""(() => {
              const all = (selector) => [...text.querySelectorAll(selector)], copy = text.cloneNode(true);
              copy.querySelectorAll("code, pre").forEach((code) => code.remove());
              return [all("[data-anchor]").map((e) => e.dataset.anchor), all("a[href^='#']").map((e) => e.hash.slice(1)), copy.textContent, all("pre").length];
            })()""")
            leftover = re.search(r".{0,40}(`|\*\*|\]\(|\| ---|<!--).{0,40}", prose)
            expect(not leftover and blocks >= source.count("\n```") // 2, "%s is not rendered: %s" % (page, leftover and leftover[0]))
            targets |= {page, *(page + ":" + anchor for anchor in anchors)}
            links |= set(found)
        expect(links <= targets, "broken links: %s" % sorted(links - targets))
        browser.click("#contents a[href='#concepts/compaction']")
        browser.until("document.querySelector('#text img')?.naturalWidth > 0", "a drawing")
        browser.value("location.hash = 'operating/docker:upgrade'")
        browser.until("document.querySelector('[data-anchor=upgrade]')?.getBoundingClientRect().top < 100", "the heading is in view")
        browser.value("location.hash = 'operating/console'")
        shows(browser, "#text h1", "console")
        look_at(browser, workspace, "manual", "#text p", "#contents a")
        markup = browser.value("import('/console/markdown.js').then((m) => m.renderMarkdown(%s, {})[0].innerHTML)" % json.dumps(MARKUP))
        expect(markup == "&lt;img/src=x&gt;", "HTML in a page becomes " + markup)
    for path in ("../server/CMakeLists.txt", "../admin/console/api.js", "operating"):
        expect(ask(node.admin, "GET", "/manual/file?path=" + path).status == 404, "%s is served" % path)


def keyspace_contents(workspace):
    """The keyspaces view shows key counts, sizes and blocked writes, and its own counting is not shown as load."""
    cluster = Cluster(workspace.path, 1, {"cluster.ranges": 2}).start()
    node = cluster.nodes[0]
    create_keyspace(cluster, name="orders", prefixes=["order:"], ranges=2, durability="semi-sync")
    with node.client_connection() as client, console_of(workspace, node, "#keyspaces") as browser:
        client.pipeline([("SET", "a", 1), *(("SET", "order:%d" % n, "x" * 2000) for n in range(1200))])

        def row(name):
            return next((row for row in rows_of(browser, "keyspaces") if row["Name"].split()[0] == name), {})
        wait_for(lambda: (row("default").get("Keys"), row("orders").get("Keys")) == ("1", "1,200"), "the key counts", 40, 0.1)
        wait_for(lambda: re.fullmatch(r"[2-4]\.\d MiB", row("orders")["Size"]), "the size of 1,200 values of 2 kB", 20, 0.1)
        expect(get(node, "/v1/keyspaces/default")["durability"] == "always" and row("default")["Durability"] == "quorum", str(row("default")))
        browser.click("[aria-label='Change keyspace default']")
        expect(browser.value("document.querySelector('[name=durability]').value") == "quorum" and "always" not in browser.text("#keyspace-form"), "the form")
        browser.click("#keyspace-no")
        commands = [figures["commands"] for figures in get(node, "/v1/node/keyspaces")]
        expect(commands == [1, 1200], "the page's own counting shows as load: %s" % commands)
        expect(browser.text("#blocked-keyspaces") == "", "a healthy keyspace is blocked")
        blocked = {"reason": "import", "text": "An import from %s was interrupted." % MARKUP, "remedy": "Run `cairnd import` again."}
        browser.value(REWRITE_ANSWERS % ('"/v1/cluster"', """async (send) => {
          const reply = await send(), cluster = await reply.json();
          cluster.keyspaces.find((keyspace) => keyspace.name === "orders").writes_blocked = %s;
          return Response.json(cluster, {headers: reply.headers});
        }""" % json.dumps(blocked)))
        shows(browser, "#blocked-keyspaces", "Writes to orders are blocked. " + blocked["text"])
        expect(browser.text("#blocked-keyspaces code") == "cairnd import" and "blocked by import" in row("orders")["Name"], str(row("orders")))
        look_at(browser, workspace, "keyspace-blocked", "#blocked-keyspaces li > span", "#keyspaces .tag")
        browser.value("window.fetch = window.realFetch; 0")
        browser.until("document.querySelector('#blocked-keyspaces').innerText === ''", "the notice ends")


def sorts_and_changes_keys(workspace):
    """The key browser sorts keys, and lets an admin, but no operator, change an expiry or delete a key."""
    node = single(workspace, {"cluster.ranges": 2, "admin.token": TOKEN, "requirepass": SECRET})
    set_user(node, "otto", role="operator", password=SECRET, rules="~* +@all")
    names = ["k:%02d" % n for n in range(20)]
    with node.client_connection() as client, console_of(workspace, node, "#keys", allowed=("401",)) as browser:
        client("AUTH", SECRET)
        client.pipeline([*(("SET", name, "x" * 40 * n) for n, name in enumerate(names)), ("SET", b"k:\xff/" + MARKUP.encode(), "", "EX", 500)])
        odd = "k:\\xff/" + MARKUP
        browser.submit("#token", TOKEN)
        wait_for(lambda: column_of(browser, "keys", "Key") == [*names, odd], "the keys in order")
        for column, first in (("key", odd), ("size", "k:19"), ("expiry", odd)):
            browser.click("#keys [data-sort=%s] button" % column)
            expect(column_of(browser, "keys", "Key")[0] == first, "sorted by %s: %s" % (column, column_of(browser, "keys", "Key")))
        browser.click("#keys .key a")
        browser.click("#value-expire")
        browser.enter("#asker [name=amount]", "3")
        browser.enter("#asker [name=unit]", "days")
        look_at(browser, workspace, "key-expiry", "#asker-text", "#asker .bytes")
        browser.click("#asker-yes")
        for place in ("#value-facts", "#keys"):
            shows(browser, place, " days")
        expect(259000 < client("TTL", b"k:\xff/" + MARKUP.encode()) <= 259200, "the new expiry")
        look_at(browser, workspace, "key-admin")
        browser.click("#value-expire")
        browser.click("#asker [name=never]")
        browser.click("#asker-yes")
        shows(browser, "#value-facts", "never")
        browser.click("#value-delete")
        look_at(browser, workspace, "key-deletion", "#asker-text")
        expect(client("DBSIZE") == 21, "the key is deleted before the confirmation")
        browser.click("#asker-yes")
        shows(browser, "#value", "There is no such key")
        shows(browser, "#keys-total", "20 keys")
        expect(sorted(client("KEYS", "*")) == [name.encode() for name in names], "another key was deleted")
        browser.value("window.leaves = true")
        browser.click("#log-out")
        browser.until("!window.leaves && document.getElementById('gate')?.hidden === false", "the login")
        browser.enter("#user", "otto")
        browser.submit("#token", SECRET)
        browser.click("#keys .key a")
        shows(browser, "#value-facts", "string")
        expect(not browser.value("document.querySelector('#value-delete').checkVisibility()"), "an operator is offered to delete a key")


def range_menu(workspace):
    """A range's action menu works by keyboard, keeps its focus when the table is redrawn, and splits the range."""
    node = single(workspace, {"cluster.ranges": 4, "cluster.balance": False, "node.name": "node1"})
    with console_of(workspace, node, "#ranges") as browser:
        def focused():
            return browser.value("document.activeElement.ariaLabel")
        browser.click("[aria-label='Actions for range 2']")
        expect(browser.value("[...document.querySelectorAll('#ranges tbody tr')].map((row) => row.querySelectorAll('button').length)") == [0, 1, 1, 1, 1],
               "each range but the system range has one button")
        expect(set(column_of(browser, "ranges", "Leader")) == {"node 1"}, "a name that repeats the number: %s" % column_of(browser, "ranges", "Leader"))
        refreshed(browser, "/v1/ranges")
        expect(focused() == "Split range 2", "the menu has lost the focus to %s" % focused())
        browser.press_key("ArrowUp", 38)
        expect(focused() == "Transfer range 2", "the last item is %s" % focused())
        browser.press_key("Escape", 27)
        expect(focused() == "Actions for range 2" and not browser.value("menu.checkVisibility()"), "after Escape the focus is on %s" % focused())
        browser.click("[aria-label='Actions for range 2']")
        browser.click("[aria-label='Split range 2']")
        shows(browser, "#asker-text", "new range 5")
        browser.click("#asker-yes")
        browser.until("document.querySelectorAll('#ranges tbody tr').length === 6", "the new range")


def hot_key_states(workspace):
    """The hot keys view shows an empty list, a list with a missing node, and a refusal."""
    node = single(workspace, {"cluster.ranges": 2, "node.name": "node1"})
    keys = [{"key": "user:*/42", "commands_per_second": 1234.0, "share": 0.05}, {"key": MARKUP * 200, "commands_per_second": 310.5, "share": 0.0126},
            {"key_escaped": "bin%FF", "commands_per_second": 2.5, "share": 0.0001}]
    with node.client_connection() as client, console_of(workspace, node) as browser:
        def answer(body, status=200):
            browser.value(REWRITE_ANSWERS % ('"/v1/hot-keys"', "async () => Response.json(%s, {status: %d})" % (json.dumps(body), status)))
        client.pipeline([("SET", "user:*/42", "ada"), ("SET", b"bin\xff", "binary")])
        answer({"window_seconds": 10, "keys": [], "missing_nodes": []})
        browser.click("[data-view=overview] [href='#hot-keys']")
        shows(browser, "#hot-keys-note", "No hot keys in the last 10 seconds")
        look_at(browser, workspace, "hot-keys-none", "#hot-keys-note")
        answer({"window_seconds": 10, "keys": [{"keyspace": "default", "range": 2, "node": 1, **key} for key in keys], "missing_nodes": [3]})
        shows(browser, "#hot-keys-missing", "No answer from node 3")
        first, _, last = (list(row.values()) for row in rows_of(browser, "hot-keys-table"))
        expect(first == ["user:*/42", "default", "1,234/s", "5.0 %", "2", "node 1"] and last[0] == "bin\\xff", "the rows: %s %s" % (first, last))
        look_at(browser, workspace, "hot-keys", "#hot-keys-table .key a", "#hot-keys-missing")
        for link, place, text in (("tr:first-child .key a", "#value", "ada"), ("tr:last-child .key a", "#value", "binary"),
                                  (".num a", "#range-bounds", "slots 8192")):
            browser.click("#hot-keys-table tbody " + link)
            shows(browser, place, text)
            browser.value("history.back()")
        answer({"status": 403, "detail": "the user may not list keys"}, 403)
        shows(browser, "#hot-keys-note", "The user may not list keys")
        expect(not browser.value("document.querySelector('#hot-keys-table').checkVisibility()"), "old keys still show")


def hot_key_under_load(workspace):
    """A key with half of the commands leads the hot keys view, with its range and a link to its value."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 4, "cluster.balance": False}).start()
    node = cluster.nodes[0]
    with console_of(workspace, node, "#hot-keys") as browser, contextlib.closing(cluster.nodes[1].client_connection()) as client:
        def busiest():
            client.pipeline([("INCR", "counter") if n % 2 else ("GET", "cold:%d" % n) for n in range(2000)])
            return [row for row in rows_of(browser, "hot-keys-table")[:1] if row["Key"] == "counter"]
        [row] = wait_for(busiest, "the hot key shows", 40)
        expect(row["Range"] == str(get(node, "/v1/ranges?key=counter")["id"]) and row["Keyspace"] == "default", "the row: %s" % row)
        browser.click("#hot-keys-table .key a")
        shows(browser, "#value-key", "counter")
        shows(browser, "#value-facts", "string")


def moves_keys(workspace):
    """The form shows what a move or a conversion will change, and begins the job only when that is confirmed."""
    node = Cluster(workspace.path, 1).start().nodes[0]
    with node.client_connection() as client, console_of(workspace, node, "#keyspaces") as browser:
        def confirm(consequence, job):
            browser.click("#keyspace-yes")
            shows(browser, "#asker-consequences", consequence)
            look_at(browser, workspace, job, "#asker-consequences li")
            expect(job not in [one["id"] for one in get(node, "/v1/jobs?all=true")], "the job has begun without confirmation")
            browser.click("#asker-yes")
            wait_for(lambda: has_ended(job), "the end of " + job)

        def has_ended(job):
            """The console counts the keys of each keyspace with a number, so a temporary keyspace must have none."""
            numbers = [keyspace["number"] for keyspace in get(node, "/v1/keyspaces") if keyspace["number"] is not None]
            expect(len(numbers) == len(set(numbers)), "two keyspaces have one number: %s" % numbers)
            return get(node, "/v1/jobs/" + job)["state"] == "done"
        client("SET", "page:1", "html")
        browser.click("#new-keyspace")
        for name, value in (("name", "pages"), ("prefixes", "page:"), ("move_keys", "true")):
            browser.enter("#keyspace-form [name=%s]" % name, value)
        confirm("will return CROSSSLOT", "key-move-1")
        browser.click("[aria-label='Convert keyspace pages']")
        browser.enter("#keyspace-form [name=sharding]", "whole")
        confirm("keeps its name", "key-move-2")
        expect(get(node, "/v1/keyspaces/pages")["sharding"] == "whole" and client("GET", "page:1") == b"html", "the key has not moved")


def main():
    runner = Runner(__doc__)
    for check in (configuration, api_reference, manual, keyspace_contents, sorts_and_changes_keys, range_menu, hot_key_states, hot_key_under_load,
                  moves_keys):
        runner.check("console_pages_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
