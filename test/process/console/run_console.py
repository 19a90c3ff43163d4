#!/usr/bin/env python3
"""The console in a headless Chromium: its pages show the cluster and its keys, its numbers move under load, it asks nobody but
its node, its policy is not violated, it reads in the dark and on a phone, and it says what is wrong when something is.

Screenshots are kept in CAIRN_SCREENSHOTS, if that is set.
"""
import contextlib
import http.client
import http.server
import itertools
import json
import re
import signal
import subprocess
import threading
import urllib.parse

from console_page import CONTRAST, MARKUP, clean, is_grey, look_at, shoot, shows
from harness.admin_api import TOKEN, single
from harness.browser import Browser
from harness.cluster import Cluster, Failure, expect, http_get, wait_for
from harness.command_line import cairnd_at
from harness.logins import set_user
from harness.operations import call, contend, create_keyspace, get, id_of
from harness.runner import Runner
from harness.tls import Certs

# A figure may show only until the next refresh, so the page itself notes each one.
NOTE_RATES = """window.notedRates = [];
new MutationObserver(() => notedRates.push(document.querySelector('#keyspace-figures td.num').textContent))
  .observe(document.querySelector('#keyspace-figures'), {childList: true, characterData: true, subtree: true})"""


def fits(browser, width):
    expect(browser.value("document.documentElement.scrollWidth") <= width, "the page is wider than %d" % width)


def expect_only_a_session(browser):
    kept = browser.value("JSON.stringify([localStorage.length, document.cookie, Object.values(sessionStorage)])")
    expect(re.fullmatch(r'\[0,"",\["cairn_session_[0-9a-f]{64}"\]\]', kept), "the browser keeps " + kept)


def headline(browser, text):
    browser.until("document.getElementById('verdict')?.textContent === %s" % json.dumps(text), "the headline " + text)


def links_to_others(browser):
    return sorted(browser.value("[...document.querySelectorAll('#others a')].filter((a) => a.checkVisibility()).map((a) => a.href)"))


def go_to(browser, page):
    browser.click("[data-shows=%s]" % page)
    browser.until("document.querySelector('[data-view=%s]').checkVisibility()" % page, "the page " + page)


def check_overview(browser, workspace):
    headline(browser, "Healthy")
    shows(browser, "#verdict-more", "Any one node may fail")
    # The load goes to node 2 alone, and began before the browser did.
    browser.until("document.querySelector('#cluster-commands .curve')?.getAttribute('d').includes('L')", "a chart")
    first = browser.until("/[1-9]/.test(document.querySelector('#cluster-commands b').innerText) && document.querySelector('#cluster-commands b').innerText",
                          "the commands of another node")
    browser.until("document.querySelector('#cluster-commands b').innerText !== %s" % json.dumps(first), "the number moves")
    browser.until("/[0-9]/.test(document.querySelector('#cluster-write b').innerText)", "the latency of another node's writes")
    expect(browser.value("document.querySelector('#cluster-commands .peak').textContent").endswith("/s"), "the scale of a chart")
    expect("17 ranges" in browser.text("#verdict-more") and "17 ranges" in browser.text("#glance-ranges"), "the number of ranges")
    expect(not any("/v1/ranges" in url for url in browser.requests()), "the overview asks every range")
    browser.size(1280, 800)
    expect(browser.value("document.documentElement.scrollHeight") <= 800, "the overview is higher than one screen")
    look_at(browser, workspace, "overview", "#verdict", "#verdict-more", ".figure b", ".tile h2", ".sub", ".count", "td", ".summary span", ".spans button")


def check_nodes(browser, workspace, node):
    go_to(browser, "nodes")
    expect(browser.value("document.querySelectorAll('#nodes .node').length") == 3, "three nodes")
    browser.until("document.querySelectorAll('#nodes-memory .curve').length === 3", "a line for each node")
    shows(browser, "#whose", "node 1")
    expect(browser.value("scrollY") == 0, "the page does not open at its top")
    for part in ("#p-disk", "#p-memory"):
        expect(browser.value("[...document.querySelectorAll('%s b')].every(b => /^[0-9.]+ [KMG]?i?B$/.test(b.innerText))" % part),
               "the parts: %s" % browser.text(part))
    shows(browser, "#t-memory-sub", "of a budget of")
    shows(browser, "#p-memory", "Block cache")
    own = browser.until("[...document.querySelectorAll('#nodes .node')].map(n => n.innerText).find(t => t.includes('this node') && /Leads\\s+\\d/.test(t))",
                        "the leaderships of the node")
    expect(all(fact in own for fact in ("commands/s", "Memory", "Disk", "Version", "of its 17 ranges")), "the card of the node: %s" % own)
    with node.client_connection() as client:
        expect(client("CONFIG", "SET", "slowlog-log-slower-than", "0") == b"OK", "CONFIG SET")
        expect(client("ECHO", "slow one") == b"slow one", "ECHO")
        client("CONFIG", "SET", "slowlog-log-slower-than", "10000000")
    shows(browser, "#slow", "slow one")
    look_at(browser, workspace, "nodes", ".node dd", ".parts li", ".each span")


def check_ranges(browser, node):
    go_to(browser, "ranges")
    browser.until("document.querySelectorAll('#ranges tbody tr').length === 17", "seventeen ranges")
    wanted = json.loads(http_get(node.admin, "/v1/ranges?key=user:42"))
    expect(browser.value("[...document.querySelectorAll('#ranges tbody tr')].map(r => r.cells[0].innerText).join()") == ",".join(map(str, range(17))),
           "their order")
    browser.submit("#key", "user:42")
    browser.until("(document.querySelector('tr.found td') || {}).innerText === '%d'" % wanted["id"], "the range of a key")
    browser.enter("#search", "nothing fits this")
    browser.enter("#key", "")
    browser.until("document.querySelectorAll('#ranges tbody tr').length === 0 && !document.getElementById('no-ranges').hidden", "an empty search says so")
    browser.enter("#search", str(wanted["slots"][0]))
    expect(browser.value("[...document.querySelectorAll('#ranges tbody tr')].some(r => r.cells[0].innerText === '%d')" % wanted["id"]), "search by slot")
    browser.enter("#search", "")
    browser.click("th[data-sort=commit] button")
    commits = browser.value("[...document.querySelectorAll('#ranges tbody tr')].map(r => Number(r.cells[6].innerText.replaceAll(',', '')))")
    expect(commits == sorted(commits, reverse=True), "sorted by commit: %s" % commits)


def check_locks_and_indexes(browser, workspace, cluster):
    hot = ["MSET", "<b>stock</b>:1", 1, "<b>stock</b>:2", 2, "<b>stock</b>:3", 3]
    wait_for(lambda: contend(cluster.nodes, hot) or get(cluster, "/v1/transactions")["together"]["hot_locks"], "a wait for a lock")
    browser.click("[data-view=ranges] [href='#transactions']")
    shows(browser, "#hot-locks tbody", "<b>stock</b>:")
    browser.until("/[1-9][0-9]* committed/.test(document.getElementById('transaction-figures').innerText)", "transactions")
    look_at(browser, workspace, "transactions", "#hot-locks td")
    with cluster.nodes[0].client_connection() as client:
        client("HSET", "person:1", "city", "Oslo", "name", "<i>Ada</i>")
        expect(client("FT.CREATE", "<b>people</b>", "PREFIX", 1, "person:", "SCHEMA", "city", "TAG") == b"OK", "FT.CREATE")
        client("FT.ALIASADD", "<i>live</i>", "<b>people</b>")
    go_to(browser, "keys")
    browser.click("[data-view=keys] [href='#indexes']")
    shows(browser, "#indexes tbody", "<b>people</b>")
    shows(browser, "#indexes tbody", "<i>live</i>")
    browser.submit("#query-words", "@city:{oslo}")
    shows(browser, "#query-hits tbody", "name=<i>Ada</i>")
    browser.until("document.querySelectorAll('#query-ranges .read').length === 1", "the range that has read it")
    look_at(browser, workspace, "indexes", "#indexes td")


def check_loss_of_nodes(browser, workspace, cluster):
    lost = id_of(cluster.nodes[2])
    cluster.nodes[2].kill()
    go_to(browser, "overview")
    browser.until("document.getElementById('health').classList.contains('degraded')", "degraded health")
    shows(browser, "#messages", "(127.0.0.1:%d) does not answer" % cluster.nodes[2].client)
    shows(browser, "#cluster-missing", "Node %d is missing" % lost)
    expect(browser.value("document.querySelector('#cluster-commands .shade').getAttribute('d')"), "the time without the node is not shaded")
    look_at(browser, workspace, "degraded", "#cluster-missing", "#glance-nodes .tag.bad")
    go_to(browser, "nodes")
    browser.until("/Down since\\s+\\d/.test(document.querySelector('.node.down')?.innerText)", "since when it is down")
    go_to(browser, "ranges")
    browser.until("document.querySelectorAll('.replica.away').length >= 16", "replicas that are away")
    browser.click("[data-view=ranges] [href='#transactions']")
    shows(browser, "#n-transactions", "without node")
    # Another one goes, and with it every leader.
    cluster.nodes[1].kill()
    go_to(browser, "ranges")
    shows(browser, "#verdict", "Outage: 17 of 17 ranges")
    browser.until("document.querySelector('.tag.leaderless') !== null", "ranges without a leader")
    red = "getComputedStyle(document.querySelector('%s')).%s"
    expect(browser.value(red % (".dot", "backgroundColor")) == browser.value(red % (".tag.leaderless", "color")), "the outage is red")
    go_to(browser, "overview")
    shoot(browser, workspace, "outage")


def shows_the_cluster(workspace):
    """The console shows the load, nodes, ranges, locks and indexes of a cluster, and the loss of its nodes."""
    cluster = Cluster(workspace.path).start()
    node = cluster.nodes[0]
    load = subprocess.Popen(["redis-benchmark", "-p", str(cluster.nodes[1].client), "-n", "1000000000", "-c", "2", "-r", "10000", "-q",
                             "SET", "key:__rand_int__", "v"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    browser = Browser(workspace.path)
    try:
        browser.size(1280, 900)
        browser.open("http://127.0.0.1:%d/" % node.admin)
        check_overview(browser, workspace)
        load.terminate()
        check_nodes(browser, workspace, node)
        check_ranges(browser, node)
        check_locks_and_indexes(browser, workspace, cluster)
        check_loss_of_nodes(browser, workspace, cluster)
        clean(browser, node.admin)
        # This node goes: its warnings go with it, and the links say which nodes were down.
        node.kill()
        headline(browser, "Node 1 does not answer")
        expect(browser.text("#health").count("it was down") == 2 and "(127.0.0.1" not in browser.text("#health"), "the top: " + browser.text("#health"))
    finally:
        load.terminate()
        load.wait()
        browser.close()


def check_patterns_documents_and_groups(browser, workspace, node):
    long = {"rows": [{"text": 'a, "b": [{\\' * 40, "none": []} for _ in range(60)]}
    with node.client_connection() as client:
        client.pipeline([("JSON.SET", "shop:long", "$", json.dumps(long)), ("SET", "shop:text", '{"big":12345678901234567890,"empty":{}}'),
                         ("SET", "shop:*", 1), ("XADD", "shop:stream", "8-1", "fruit", "date"), ("XGROUP", "CREATE", "shop:stream", MARKUP, 0),
                         ("XREADGROUP", "GROUP", MARKUP, "ada", "COUNT", 1, "STREAMS", "shop:stream", ">")])

    def find(typed, *keys):
        browser.submit("#keys-prefix", typed)
        wait_for(lambda: sorted(browser.value("[...document.querySelectorAll('#keys .key')].map((e) => e.innerText)")) == sorted(keys), typed)

    def text_of(key, wanted):
        find(key, key)
        browser.click("#keys .key a")
        shows(browser, "#value", wanted)
        return browser.text("#value")

    find("shop:*:24[89]", "shop:item:248", "shop:item:249")
    find("*set", "shop:set", "shop:zset")
    find("shop:\\x2a", "shop:*")
    expect(text_of("shop:text", "big") == '{\n  "big": 12345678901234567890,\n  "empty": {}\n}', "a string of JSON: " + browser.text("#value"))
    text = text_of("shop:long", "rows")
    while not browser.value("document.querySelector('#value-next').disabled"):
        status = browser.text("#value-status")
        browser.click("#value-next")
        wait_for(lambda: browser.text("#value-status") != status, "the next page")
        text += browser.value("document.querySelector('#value').textContent")
    expect(text == json.dumps(long, indent=2), "the pages of a document")
    text_of("shop:json", '{\n  "fruit": "lime"\n}')
    look_at(browser, workspace, "document", "#value pre")
    browser.click("#value-raw")
    shows(browser, "#value", '{"fruit":"lime"}')
    text_of("shop:stream", "fruit date")
    cells = browser.value("[...document.querySelectorAll('#value-groups td')].map((cell) => cell.textContent)")
    expect(cells == [MARKUP, "1", "1", "1", "7-1"], "the group: %s" % cells)
    look_at(browser, workspace, "groups", "#value-groups td")


def browses_keys(workspace):
    """The key browser pages through keys and values of every type, obeys the user's rules, and treats markup as text."""
    node = single(workspace, {"admin.token": TOKEN, "cluster.ranges": 2})
    set_user(node, "ada", role="viewer", password="secret", rules="~shop:* +@read")
    with node.client_connection() as client:
        client.pipeline([*(("SET", "shop:item:%d" % n, n) for n in range(250)), ("SET", "bank:1", "hidden"),
                         ("SET", b"shop:\xff/%", b"\x00\xfe" * 9000, "EX", 9000), ("HSET", "shop:" + MARKUP, MARKUP, "\u202e" + MARKUP),
                         ("RPUSH", "shop:list", *range(120), "x" * 9000), ("SADD", "shop:set", "pear"), ("ZADD", "shop:zset", 1.5, "plum"),
                         ("XADD", "shop:stream", "7-1", "fruit", "fig"), ("TS.ADD", "shop:series", 1700000000000, 21.5),
                         ("JSON.SET", "shop:json", "$", '{"fruit": "lime"}'), ("BF.ADD", "shop:bloom", "kiwi")])
    browser = Browser(workspace.path)

    def listed():
        return browser.value("[...document.querySelectorAll('#keys .key')].map((cell) => cell.innerText)")

    def open_key(typed, selector, wanted):
        browser.submit("#keys-prefix", typed)
        shows(browser, "#keys-status", "1 key. That is all")
        expect(listed() == [typed], "the keys with %s: %s" % (typed, listed()))
        browser.click("#keys .key a")
        shows(browser, selector, wanted)

    try:
        browser.size(1280, 900)
        browser.open("http://127.0.0.1:%d/#keys/default/shop:item" % node.admin)
        browser.enter("#user", "ada")
        browser.submit("#token", "secret")
        pages = []
        while not pages or not browser.value("document.querySelector('#keys-next').disabled"):
            if pages:
                browser.click("#keys-next")
            shows(browser, "#keys-status", "Page %d" % (len(pages) + 1))
            pages.append(listed())
        expect(len(pages) > 2 and sorted(sum(pages, [])) == sorted("shop:item:%d" % n for n in range(250)), "the pages: %s" % list(map(len, pages)))
        browser.click("#keys-previous")
        shows(browser, "#keys-status", "Page %d" % (len(pages) - 1))
        expect(listed() == pages[-2], "the page before")
        browser.submit("#keys-prefix", "bank")
        shows(browser, "#keys-note", "Your rules hide 1 key")
        browser.value("location.hash = 'keys/default/bank/bank:1'")
        shows(browser, "#value", "must allow")
        for name, wanted in (("set", "pear"), ("zset", "1.5"), ("stream", "fruit fig"), ("series", "2023-11-14 22:13:20"),
                             ("bloom", "Capacity")):
            open_key("shop:" + name, "#value", wanted)
        check_patterns_documents_and_groups(browser, workspace, node)
        open_key("shop:" + MARKUP, "#value", "\\xe2\\x80\\xae" + MARKUP)
        expect(browser.value("document.querySelector('main img')") is None, "keys and values stay text")
        open_key("shop:\\xff/%", "#value", "00 fe 00 fe")
        expect(all(fact in browser.text("#value-facts") for fact in ("string", "18,000 bytes", "in 2 h", "of default")), browser.text("#value-facts"))
        browser.click("#value-next")
        shows(browser, "#value-status", "16,384 to 17,999")
        browser.click("#value-hex")
        shows(browser, "#value", "\\x00\\xfe")
        open_key("shop:list", "#value-status", "50 elements")
        browser.submit("#value-from", "119")
        shows(browser, "#value", "the first 4.0 KiB of 8.8 KiB")
        with node.client_connection() as client:
            client("SET", "shop:list:new", 1)
        browser.click("#value-facts a")
        shows(browser, "#range-bounds", "slots")
        browser.value("history.back()")
        shows(browser, "#keys", "shop:list:new")
        shows(browser, "#value-status", "50 elements")
        look_at(browser, workspace, "keys", "#keys .key a", "#keys .tag", "#value .place", ".facts dt")
        clean(browser, node.admin, allowed=("401", "403"))
    finally:
        browser.close()


def says_that_its_node_is_gone(workspace):
    """While its node is paused or dead, every view says so, greys its figures, and links to the other nodes."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 2}).start()
    node, *others = cluster.nodes
    browser = Browser(workspace.path)

    def is_gone(view):
        headline(browser, "Node 1 does not answer")
        browser.until("document.querySelector('[data-view=%s]').checkVisibility()" % (view.split("/")[0] or "overview"), "the view " + view)
        page = browser.text("body")
        expect("Node 1 does not answer" in page and "Healthy" not in page and "nodes reachable" not in page, "#%s says %s" % (view, page))
        expect(is_grey(browser, "[data-view]:not([hidden])") and not is_grey(browser, "#others"), "only the figures of #%s are grey" % view)
        wanted = ["http://127.0.0.1:%d/%s" % (other.admin, view and "#" + view) for other in others]
        expect(links_to_others(browser) == wanted, "the links of #%s: %s" % (view, links_to_others(browser)))
        expect("does not answer" in browser.value("document.title"), "the title of the tab")

    def is_back():
        headline(browser, "Healthy")
        expect(not is_grey(browser, "#glance-nodes") and not links_to_others(browser) and "answer" not in browser.value("document.title"), "still stale")
        shows(browser, "#glance-nodes tbody", "/s")

    try:
        browser.size(1280, 900)
        browser.open("http://127.0.0.1:%d/" % node.admin)
        is_back()
        node.process.send_signal(signal.SIGSTOP)
        is_gone("")
        node.process.send_signal(signal.SIGCONT)
        is_back()
        node.kill()
        is_gone("")
        expect(browser.text("#glance-nodes .tag") == browser.text("#nodes .node .tag") == "unknown", "the node is " + browser.text("#glance-nodes .tag"))
        shoot(browser, workspace, "gone")
        for view in ("nodes", "ranges", "keyspaces", "keys", "jobs", "commands", "users", ""):
            browser.click("#views [href='#%s']" % view)
            is_gone(view)
        node.start()
        is_back()
        go_to(browser, "ranges")
        browser.click("#ranges [href='#range/1']")
        browser.until("document.querySelector('#timeline .event') !== null", "the events of a range")
        node.kill()
        is_gone("range/1")
        browser.size(390, 844, dark=True, mobile=True)
        fits(browser, 390)
        for selector in ("#verdict", "#verdict-more", "#others a"):
            expect(browser.value(CONTRAST % json.dumps(selector)) >= 4.5, "the contrast of " + selector)
        shoot(browser, workspace, "gone-phone")
        clean(browser, node.admin, allowed=("net::ERR_", "503"))
        browser.click("#others a")
        browser.until("document.getElementById('verdict-more')?.textContent.startsWith('2 of 3 nodes reachable')", "the console of another node")
        expect(browser.value("location.hash") == "#range/1", "the other console shows another view")
    finally:
        browser.close()


def keeps_tls_and_login_while_gone(workspace):
    """While its node is down, the console links to the others by HTTPS, and its login works again afterwards."""
    certs = Certs(workspace.path)
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 2, "admin.tls": "accept", "tls.ca_file": certs.ca,
                                                "tls.cert_file": certs.file("node.crt"), "tls.key_file": certs.file("node.key")}).start()
    node, *others = cluster.nodes
    with node.client_connection() as client:
        expect(client("ACL", "SETUSER", "ada", "on", ">secret", "~*", "+@all") == b"OK", "ACL SETUSER")
    set_user(node, "ada", role="admin")
    browser = Browser(workspace.path)
    try:
        browser.call("Security.setIgnoreCertificateErrors", ignore=True)  # Chromium does not know the test's authority.
        browser.open("https://127.0.0.1:%d/" % node.admin)
        browser.enter("#user", "ada")
        node.kill()
        browser.submit("#token", "secret")
        browser.until("gate.innerText.includes('The node does not answer')", "why the login does not go on")
        node.start()
        headline(browser, "Healthy")
        node.kill()
        headline(browser, "Node 1 does not answer")
        expect(links_to_others(browser) == ["https://127.0.0.1:%d/" % other.admin for other in others], "the links: %s" % links_to_others(browser))
        expect("after a new login" in browser.text("#verdict-more"), "the page says " + browser.text("#verdict-more"))
        node.start()
        headline(browser, "Healthy")
        expect(browser.text("#caller-name") == "ada · admin", "the login has ended")
    finally:
        browser.close()


def links_only_where_a_browser_can_go(workspace):
    """The addresses are only written into links. None of them is asked."""
    node = single(workspace)
    markup = "<img/src=x>"
    browser = Browser(workspace.path)
    try:
        browser.open("http://127.0.0.1:%d/" % node.admin)
        for page, admin, peer, wanted in (
                ("http://localhost:8379", "127.0.0.1:8380", "127.0.0.1:7380", "http://127.0.0.1:8380/"),
                ("https://a.example:8379", "b.example:8379", "192.0.2.2:7379", "https://b.example:8379/"),
                ("http://a.example:8379", "0.0.0.0:8379", "192.0.2.2:7379", "http://192.0.2.2:8379/"),
                ("http://a.example:8379", "[::]:8379", "[2001:db8::2]:7379", "http://[2001:db8::2]:8379/"),
                ("http://a.example:8379", "0.0.0.0:8380", "127.0.0.1:7380", "http://a.example:8380/"),
                ("http://a.example:8379", "0.0.0.0:8379", "0.0.0.0:7379", None),
                ("http://a.example:8379", "127.0.0.1:8380", "192.0.2.2:7379", None),
                ("http://localhost:8379", "127.0.0.1:8379", "192.0.2.2:7379", None),
                *(("http://a.example:8379", odd, "", None) for odd in ("", markup + ":1", "a@b.example:1", "javascript:alert(1)", "b.example:99999"))):
            found = browser.value("import('/console/addresses.js').then((m) => m.consoleUrl(%s, new URL('%s'))?.href)"
                                  % (json.dumps({"admin_addr": admin, "peer_addr": peer}), page))
            expect(found == wanted, "from %s, the link to %s is %s" % (page, admin, found))
        browser.until("!board.hidden", "the board")
        other = {"id": 2, "admin_addr": markup, "peer_addr": "", "state": "reachable"}
        text, elements = browser.value("""Promise.all([import('/console/page.js'), import('/console/health.js')]).then(([page, top]) => {
          page.state.nodes.push(%s);
          top.showGone(new Error(%s));
          return [health.innerText, health.querySelectorAll('img, a').length];
        })""" % (json.dumps(other), json.dumps(markup)))
        expect("Node 1 answers with an error" in text and text.count(markup) == 2 and "no link" in text and elements == 0, "the top: " + text)
        clean(browser, node.admin)
    finally:
        browser.close()


@contextlib.contextmanager
def balancer(ports):
    """Yields the port of a load balancer that sends each request to the next of `ports`. The list may change meanwhile."""
    turns = itertools.count()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", ports[next(turns) % len(ports)], timeout=20)) as node:
                node.request("GET", self.path, headers={"Connection": "close"})
                reply = node.getresponse()
                self.send_response_only(reply.status)
                for name, value in reply.getheaders():
                    self.send_header(name, value)
                with contextlib.suppress(ConnectionError):  # The browser may have closed.
                    self.end_headers()
                    self.wfile.write(reply.read())

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


def shows_feeds(workspace):
    """The keyspaces view shows a feed's stream, and its lag when changes wait."""
    cluster = Cluster(workspace.path, 1, {"cluster.ranges": 2}).start()
    node, stream = cluster.nodes[0], "feed:" + MARKUP
    create_keyspace(cluster, name="feeds", prefixes=["feed:"], ranges=1)
    expect(call(node, "PATCH", "/v1/keyspaces/default", {"feed": {"stream": stream}})[0] == 200, "the feed")
    with contextlib.closing(Browser(workspace.path)) as browser, node.client_connection() as client:
        browser.size(1280, 900)
        browser.open("http://127.0.0.1:%d/#keyspaces" % node.admin)
        shows(browser, "#feeds tbody", stream + " in feeds")
        shows(browser, "#feeds td.num", "none")
        client.pipeline([("SET", stream, "no stream"), ("SET", "waits", 1)])
        browser.until("/[0-9] m?s$/.test(document.querySelector('#feeds td.num').textContent)", "the lag")
        clean(browser, node.admin)


def notices_a_balancer(workspace):
    """The console warns when a load balancer mixes the answers of nodes, but not after a single failover."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 2}).start()
    ports = [cluster.nodes[0].admin]
    with cluster.nodes[1].client_connection() as client:
        client.pipeline([("GET", "k")] * 5000)
    with balancer(ports) as port, contextlib.closing(Browser(workspace.path)) as browser:
        browser.size(1280, 900)
        browser.open("http://127.0.0.1:%d/#keyspaces" % port)
        shows(browser, "#keyspace-figures td.num", "0/s")
        # A failover to another node is no mixing, and the difference of their counters is no load.
        browser.value(NOTE_RATES)
        ports[0] = cluster.nodes[1].admin
        rate = browser.until("notedRates.find((rate) => rate !== '0/s')", "the figures of the other node")
        expect(rate == "–" and browser.value("document.querySelector('#mixed').hidden"), "an idle cluster has %s" % rate)
        ports.append(cluster.nodes[0].admin)
        shows(browser, "#mixed:not([hidden])", "127.0.0.1:%d" % cluster.nodes[2].admin)
        expect(not browser.value("document.querySelector('#keyspace-figures').checkVisibility()"), "the figures of one node still show")
        look_at(browser, workspace, "balancer", "#mixed p", "#mixed a")


def asks_for_the_token(workspace):
    """With admin.token, the console shows nothing before the login, and keeps only a session afterwards."""
    node = single(workspace, {"admin.token": TOKEN})
    browser = Browser(workspace.path)
    try:
        browser.open("http://127.0.0.1:%d/" % node.admin)
        browser.until("!document.getElementById('gate').hidden", "the question for the token")
        expect(not browser.value("document.querySelector('[data-shows=users]').checkVisibility()"), "an admin's view is offered before the login")
        browser.submit("#token", "wrong")
        browser.until("!document.getElementById('wrong').hidden", "a wrong token is told")
        shoot(browser, workspace, "token")
        browser.submit("#token", TOKEN)
        browser.until("!document.getElementById('board').hidden && document.getElementById('gate').hidden", "the board")
        expect_only_a_session(browser)
        for page, wanted in (("configuration", "data_dir"), ("api", "/v1/cluster")):
            browser.click("footer a[href='#%s']" % page)
            shows(browser, "[data-view=%s]" % page, wanted)
        for link, wanted in (("/v1/openapi.json", "openapi"), ("/metrics", "cairn_build_info")):
            browser.click("a[data-raw][href='%s']" % link)
            browser.until("document.getElementById('viewer').open && document.getElementById('viewer-text').innerText.includes('%s')" % wanted, link)
            browser.click("#viewer button")
        clean(browser, node.admin, allowed=("401",))  # Chromium notes these by itself
    finally:
        browser.close()


def follows_the_role(workspace):
    """The console offers each role only its own views and actions, and an admin can create a user in it."""
    node = single(workspace, {"admin.token": TOKEN})
    odd = "<img/src=x>é"
    for name, role in (("ada", "admin"), ("otto", "operator"), (odd, "viewer"), ("shop", "none")):
        set_user(node, name, role=role, password="pä ss:" + role, rules="~shop:* +@read")
    browser = Browser(workspace.path)

    def log_in(name, password):
        browser.until("document.getElementById('gate')?.hidden === false", "the login")
        browser.enter("#user", name)
        browser.submit("#token", password)

    def shown():
        words = set()
        for page, drawn in (("nodes", "#nodes .node"), ("ranges", "#ranges tbody tr"), ("keyspaces", "#keyspaces tbody tr")):
            go_to(browser, page)
            browser.until("document.querySelector('%s') !== null" % drawn, "the page " + page)
            words |= set(browser.value("[...document.querySelectorAll('main .act, #views a')].filter(e => e.checkVisibility()).map(e => e.innerText)"))
        return words

    try:
        browser.open("http://127.0.0.1:%d/" % node.admin)
        for name, password, told in (("ada", "wrong", "password is wrong"), ("shop", "pä ss:none", "has none")):
            log_in(name, password)
            browser.until("!wrong.hidden && wrong.innerText.includes('%s')" % told, "why %s stays out" % name)
        shoot(browser, workspace, "login")
        seen = {}
        for name, role in ((odd, "viewer"), ("otto", "operator"), ("ada", "admin")):
            if seen:
                browser.value("window.leaves = true")
                browser.click("#log-out")
                browser.until("!window.leaves && document.readyState === 'complete'", "the page after the logout")
            log_in(name, "pä ss:" + role)
            browser.until("!board.hidden", "the board")
            expect(browser.text("#caller-name") == "%s · %s" % (name, role), "who has logged in")
            seen[role] = shown()
        expect(seen["viewer"] == {"Overview", "Nodes", "Ranges", "Keyspaces", "Keys", "Jobs", "Commands"}, "a viewer sees %s" % seen["viewer"])
        expect("Drain" in seen["operator"] and seen["admin"] - seen["operator"] == {"Users", "Decommission", "Change", "New keyspace…", "Add a node…"},
               "the buttons of the roles: %s" % seen)
        browser.click("[data-shows=users]")
        browser.click("#new-user")
        for field, value in (("user", "new"), ("password", "secret"), ("rules", "+nosuch")):
            browser.enter("#user-form [name=%s]" % field, value)
        browser.click("#user-yes")
        browser.until("document.getElementById('user-wrong').innerText.includes('+nosuch')", "a wrong rule is told")
        shoot(browser, workspace, "user-form")
        browser.submit("#user-form [name=rules]", "~new:* +get")
        browser.until("users.innerText.includes('~new:*') && denials.innerText.includes('shop')", "the new user, and the denials")
        with node.client_connection() as client:
            expect(client("AUTH", "new", "secret") == b"OK" and client("GET", "new:1") is None, "the new user logs in")
        expect(odd in browser.text("#users") and browser.value("users.querySelector('img')") is None, "a name stays text")
        expect_only_a_session(browser)
        look_at(browser, workspace, "users", "#users td")
        set_user(node, "ada", enabled=False)
        browser.until("document.readyState === 'complete' && !gate.hidden && users.tBodies[0].rows.length === 0", "the end of the login")
        clean(browser, node.admin, allowed=("400", "401", "403"))
    finally:
        browser.close()


def draws_series(workspace):
    """The console finds and plots long, empty and non-finite time series, also on a phone."""
    node = single(workspace)
    markup = "<img/src=x>"
    with node.client_connection() as client:
        for key, values in (("long", [i % 1000 + i / 50 for i in range(20000)]), ("odd", [1, "nan", 1e308, "inf", -1e308, "-inf", 2]),
                            ("one", [7]), ("none", []), (markup, [1, 2])):
            client("TS.CREATE", key, "LABELS", "room", "hall", "note", markup)
            if values:
                client("TS.MADD", *(word for i, value in enumerate(values) for word in (key, 1700000000000 + 1000 * i, str(value))))
        client("SET", "no-series", 1)
    browser = Browser(workspace.path)

    def find(words, selector, wanted):
        browser.submit("#series-words", words)
        browser.until("document.querySelector('%s').innerText.includes(%s)" % (selector, json.dumps(wanted)), wanted)
        picture = browser.value("document.querySelector('#plot-picture').innerHTML")
        expect("NaN" not in picture and "Infinity" not in picture, "the picture of %s: %s" % (words, picture))

    def path(name):
        return browser.value("document.querySelector('#plot .%s').getAttribute('d')" % name)

    try:
        browser.size(1280, 900)
        browser.open("http://127.0.0.1:%d/#series" % node.admin)
        browser.until("!document.getElementById('board').hidden", "the board")
        shows(browser, "#plot-key", markup)
        expect(browser.text("#series-list").split() == [markup, "long", "none", "odd", "one"], "the list before any question")
        look_at(browser, workspace, "some-series", "#series-list b")
        find("one", "#plot-facts", "1 sample ")
        expect(path("dots").count("M") == 1, "one sample is a dot")
        find("none", "#plot-facts", "No samples")
        find("nosuch", "#n-series", "no time series")
        find("room!=hall", "#n-series", "at least one matcher")
        find("room=hall note!=", "#plot-key", markup)
        expect(browser.text("#n-series") == "5 series" and markup in browser.text("#plot-labels"), "the list and the labels")
        expect(browser.value("document.querySelector('#series-card img') === null"), "keys and labels stay text")
        browser.click("#series-list li:nth-child(2) button")
        browser.until("document.querySelector('#plot-facts').innerText.includes('20,000 samples')", "the long series")
        expect(300 < path("mean").count("L") < 640, "it is summed up to the width")
        shoot(browser, workspace, "series")
        browser.size(390, 800, dark=True, mobile=True)
        find("odd", "#plot-facts", "7 samples · 1 × NaN · 1 × +∞ · 1 × −∞")
        expect(path("odd").count("M") == 3 and path("dots").count("M") == 4, "marks and dots")
        expect(browser.value(CONTRAST % json.dumps("#plot-facts")) >= 4.5, "the contrast in the dark")
        fits(browser, 390)
        shoot(browser, workspace, "series-phone")
        clean(browser, node.admin, allowed=("400", "404"))
    finally:
        browser.close()


def keeps_backups(workspace):
    """The console creates and restores a backup, and shows the one that was made before a flush."""
    node = single(workspace, {"backup.stores": "main=" + workspace.sub("store")})
    with node.client_connection() as client:
        client("SET", "a", 1)
    browser = Browser(workspace.path)

    def click(selector, place, text):
        browser.click(selector)
        shows(browser, place, text)

    try:
        browser.size(390, 800, mobile=True)
        browser.open("http://127.0.0.1:%d/#jobs" % node.admin)
        click("#new-backup", "#followed-jobs", "is complete")
        click("#backups [aria-label^=Restore]", "#asker-name", "Restore backup 2")
        browser.enter("#asker [name=keyspace]", "default")
        browser.enter("#asker [name=as]", "copy")
        fits(browser, 390)
        shoot(browser, workspace, "backups-phone")
        click("#asker-yes", "#followed-jobs", "is restored: copy")
        cairnd_at(node, "backup", "schedule", "--before-flush")
        with node.client_connection() as client:
            client("FLUSHALL")
        shows(browser, "#backups", "Before FLUSHALL, until")
        look_at(browser, workspace, "jobs", "#backups td")
        go_to(browser, "overview")
        shows(browser, "#glance-backups", " s ago")
        clean(browser, node.admin)
    finally:
        browser.close()


def is_used_as_by_a_user(workspace):
    """The browser of the tests refuses what a user cannot do."""
    page = ("<body onclick='document.title += event.target.id'><button id=plain>a</button><button id=hidden hidden>b</button>"
            "<button id=clear style='opacity: 0'>c</button><button id=off disabled>d</button><select id=choice><option>e</select>"
            "<p style='position: relative'><button id=under>f</button><i style='position: absolute; inset: 0'></i></p>"
            "<button id=far style='position: fixed; left: -99px'>g</button><input id=field hidden>")
    browser = Browser(workspace.path)

    def refusal(act, *arguments):
        try:
            act(*arguments)
        except Failure as failure:
            return str(failure)
        return ""

    try:
        browser.open("data:text/html," + urllib.parse.quote(page))
        for name, why in (("hidden", "hidden"), ("clear", "hidden"), ("off", "disabled"), ("under", "covered by <i"), ("far", "off the screen"),
                          ("none", "missing")):
            expect("it is " + why in refusal(browser.click, "#" + name, 0), "a click on #%s is not refused as %s" % (name, why))
        expect("it is hidden" in refusal(browser.enter, "#field", "x", 0), "a hidden field takes text")
        expect("without that choice" in refusal(browser.enter, "#choice", "x", 0), "an option that is not offered is chosen")
        expect("use click" in refusal(browser.value, "under.click()"), "a script clicks")
        browser.click("#plain")
        expect(browser.value("document.title") == "plain", "the clicks that have arrived: " + browser.value("document.title"))
    finally:
        browser.close()


def main():
    runner = Runner(__doc__)
    for check in (shows_the_cluster, browses_keys, says_that_its_node_is_gone, keeps_tls_and_login_while_gone,
                  links_only_where_a_browser_can_go, notices_a_balancer, asks_for_the_token, follows_the_role, draws_series, keeps_backups,
                  shows_feeds, is_used_as_by_a_user):
        runner.check("console_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
