#!/usr/bin/env python3
"""The console page in a headless Chromium: it shows the cluster, its numbers move under load, it asks nobody but its node,
its policy is not violated, it reads in the dark and on a phone, and it says what is wrong when something is.

Screenshots are kept in CAIRN_SCREENSHOTS, if that is set.
"""
import json
import os
import subprocess
import urllib.parse

from browser import Browser
from cluster import Cluster, Failure, Runner, expect, http_get, wait_for
from operations import contend, get
from run_admin import TOKEN, single
from run_roles import set_user

SHOTS = os.environ.get("CAIRN_SCREENSHOTS", "")


def shoot(browser, workspace, name):
    path = os.path.join(SHOTS or workspace.path, "console-%s.png" % name)
    expect(browser.screenshot(path) > 10000, "the screenshot %s is empty" % name)


def clean(browser, port, allowed=()):
    complaints = [c for c in browser.complaints() if not any(a in c for a in allowed)]
    expect(not complaints, "the page complains: %s" % complaints[:3])
    hosts = {urllib.parse.urlsplit(u).netloc for u in browser.requests() if not u.startswith(("about:", "data:"))}
    expect(hosts == {"127.0.0.1:%d" % port}, "requests to %s" % sorted(hosts))


def fits(browser, width):
    expect(browser.value("document.documentElement.scrollWidth") <= width, "the page is wider than %d" % width)


# Contrast of an element's text to what is behind it, by the rule of WCAG.
CONTRAST = """((selector) => {
  const element = document.querySelector(selector);
  const parse = (c) => c.match(/[0-9.]+/g).map(Number);
  let behind = element, ground = [0, 0, 0, 0];
  while (behind && (ground.length === 4 && ground[3] === 0)) { ground = parse(getComputedStyle(behind).backgroundColor); behind = behind.parentElement; }
  const light = (c) => { const [r, g, b] = c.map((v) => { v /= 255; return v <= 0.03928 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4; }); return 0.2126 * r + 0.7152 * g + 0.0722 * b; };
  const a = light(parse(getComputedStyle(element).color).slice(0, 3)), b = light(ground.slice(0, 3));
  return (Math.max(a, b) + 0.05) / (Math.min(a, b) + 0.05);
})(%s)"""


def shows_the_cluster(workspace):
    cluster = Cluster(workspace.path).start()
    node = cluster.nodes[0]
    load = subprocess.Popen(["redis-benchmark", "-p", str(node.client), "-t", "set,get", "-n", "1000000000", "-c", "5", "-r", "10000", "-l", "-q"],
                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    browser = Browser(workspace.path)
    try:
        browser.size(1280, 900)
        browser.open("http://127.0.0.1:%d/" % node.admin)
        browser.until("!document.getElementById('board').hidden", "the board")
        browser.until("document.getElementById('verdict').innerText === 'All is well'", "a healthy cluster")
        first = browser.until("/[0-9]/.test(document.getElementById('t-ops').innerText) && document.getElementById('t-ops').innerText", "commands per second")
        browser.until("document.getElementById('t-ops').innerText !== %s" % json.dumps(first), "the number moves")
        browser.until("/[0-9]/.test(document.getElementById('t-write').innerText)", "latency of writes")
        browser.until("document.querySelector('#s-ops path:last-child').getAttribute('d').split('L').length >= 3", "a sparkline")
        expect(browser.value("document.querySelectorAll('#nodes .node').length") == 3, "three nodes")
        browser.until("document.querySelectorAll('#ranges tbody tr').length === 17", "seventeen ranges")
        wanted = json.loads(http_get(node.admin, "/v1/ranges?key=user:42"))
        expect(browser.value("[...document.querySelectorAll('#ranges tbody tr')].map(r => r.cells[0].innerText).join()") == ",".join(map(str, range(17))), "their order")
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
        expect("127.0.0.1:%d" % node.client in browser.text("#whose"), "whose figures these are: %s" % browser.text("#whose"))
        browser.until("/[1-9].*s$/.test(document.querySelector('#s-ops + .peak').innerText)", "the scale of a chart")
        for part in ("#p-disk", "#p-memory"):
            expect(browser.value("[...document.querySelectorAll('%s b')].every(b => /^[0-9.]+ [KMG]?i?B$/.test(b.innerText))" % part), "the parts: %s" % browser.text(part))
        own = browser.until("[...document.querySelectorAll('#nodes .node')].map(n => n.innerText).find(t => t.includes('this one') && t.includes('Load'))", "the node's load")
        expect(all(fact in own for fact in ("commands/s", "Memory", "Disk", "Version")), "the card of the node: %s" % own)
        with node.client_connection() as client:
            expect(client("CONFIG", "SET", "slowlog-log-slower-than", "0") == b"OK", "CONFIG SET")
            expect(client("ECHO", "slow one") == b"slow one", "ECHO")
            client("CONFIG", "SET", "slowlog-log-slower-than", "10000000")
        browser.until("document.querySelectorAll('#slow tbody tr').length > 0", "slow commands")
        hot = ["MSET", "<b>stock</b>:1", 1, "<b>stock</b>:2", 2, "<b>stock</b>:3", 3]
        wait_for(lambda: contend(cluster.nodes, hot) or get(cluster, "/v1/transactions")["together"]["hot_locks"], "a wait for a lock")
        browser.until("document.querySelector('#hot-locks tbody').innerText.includes('<b>stock</b>:')", "the hottest lock, as text")
        browser.until("/[1-9][0-9]* committed/.test(document.getElementById('transaction-figures').innerText)", "transactions")
        with cluster.nodes[0].client_connection() as client:
            client("HSET", "person:1", "city", "Oslo", "name", "<i>Ada</i>")
            expect(client("FT.CREATE", "<b>people</b>", "PREFIX", 1, "person:", "SCHEMA", "city", "TAG") == b"OK", "FT.CREATE")
        browser.until("document.querySelector('#indexes tbody').innerText.includes('<b>people</b>')", "the index, as text")
        browser.submit("#query-words", "@city:{oslo}")
        browser.until("document.querySelector('#query-hits tbody').innerText.includes('name=<i>Ada</i>')", "the hit, as text")
        browser.until("document.querySelectorAll('#query-ranges .read').length === 1", "the range that has read it")
        for dark in (False, True):
            browser.size(1280, 900, dark=dark)
            for selector in ("#verdict", "#verdict-more", ".tag.healthy", "#t-ops", ".tile h2", ".sub", ".count", "td", ".node dd", ".peak", ".parts li"):
                ratio = browser.value(CONTRAST % json.dumps(selector))
                expect(ratio >= 4.5, "contrast of %s, dark %s: %.1f" % (selector, dark, ratio))
            shoot(browser, workspace, "dark" if dark else "light")
        browser.size(390, 844, mobile=True)
        browser.until("innerWidth === 390", "a phone's width")
        fits(browser, 390)
        shoot(browser, workspace, "phone")
        browser.size(1280, 900)
        # A node goes: the page says so.
        cluster.nodes[2].kill()
        browser.until("document.getElementById('health').classList.contains('degraded')", "degraded health")
        browser.until("document.querySelectorAll('#nodes .node.down').length === 1", "a node that is down")
        browser.until("document.querySelectorAll('.replica.away').length >= 16", "replicas that are away")
        name = "(127.0.0.1:%d)" % cluster.nodes[2].client
        expect(name + " does not answer" in browser.text("#messages"), "the message: %s" % browser.text("#messages"))
        browser.until("/Down since\\s+\\d/.test(document.querySelector('.node.down').innerText)", "since when it is down")
        browser.until("document.getElementById('n-transactions').innerText.includes('without node')", "whose transactions are not counted")
        shoot(browser, workspace, "degraded")
        # Another one goes, and with it every leader.
        cluster.nodes[1].kill()
        browser.until("document.getElementById('health').classList.contains('failing')", "an outage")
        expect(browser.text("#verdict").startswith("Outage: 17 of 17 ranges"), "the verdict: %s" % browser.text("#verdict"))
        browser.until("document.querySelector('.tag.leaderless') !== null", "ranges without a leader")
        red = "getComputedStyle(document.querySelector('%s')).%s"
        expect(browser.value(red % (".dot", "backgroundColor")) == browser.value(red % (".tag.leaderless", "color")), "the outage is red")
        shoot(browser, workspace, "outage")
        clean(browser, node.admin)
        # This node goes: the page says that too, keeps what it had, and comes back with the node.
        load.terminate()
        node.kill()
        browser.until("document.getElementById('live').classList.contains('off')", "the connection is lost")
        expect(not browser.value("document.getElementById('board').hidden"), "the board goes away")
        node.start()
        browser.until("document.getElementById('live').classList.contains('on')", "it comes back", 40)
    finally:
        load.terminate()
        load.wait()
        browser.close()


def asks_for_the_token(workspace):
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
        expect(browser.value("JSON.stringify([localStorage.length, sessionStorage.length, document.cookie])") == '[0,0,""]', "the token is kept")
        for link, wanted in (("/v1/openapi.json", "openapi"), ("/metrics", "cairn_build_info"), ("/v1/config", "data_dir")):
            browser.click("footer a[href='%s']" % link)
            browser.until("document.getElementById('viewer').open && document.getElementById('viewer-text').innerText.includes('%s')" % wanted, link)
            browser.click("#viewer button")
        clean(browser, node.admin, allowed=("401",))  # Chromium notes these by itself
    finally:
        browser.close()


def follows_the_role(workspace):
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
        return set(browser.value("[...document.querySelectorAll('main .act, #views a')].filter(e => e.checkVisibility()).map(e => e.innerText)"))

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
            browser.until("!board.hidden && document.querySelector('#ranges tbody tr') !== null", "the board")
            expect(browser.text("#caller-name") == "%s · %s" % (name, role), "who has logged in")
            seen[role] = shown()
        expect(seen["viewer"] == {"Cluster", "Range", "Ring", "Commands", "Protocols"}, "a viewer sees %s" % seen["viewer"])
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
        expect(browser.value("JSON.stringify([localStorage.length, sessionStorage.length, document.cookie])") == '[0,0,""]', "a secret is kept")
        shoot(browser, workspace, "users")
        browser.size(390, 800, dark=True, mobile=True)
        fits(browser, 390)
        shoot(browser, workspace, "users-phone")
        set_user(node, "ada", enabled=False)
        browser.until("document.readyState === 'complete' && !gate.hidden && users.tBodies[0].rows.length === 0", "the end of the login")
        clean(browser, node.admin, allowed=("400", "401", "403"))
    finally:
        browser.close()


def draws_series(workspace):
    node = single(workspace)
    markup = "<img/src=x>"
    with node.client_connection() as client:
        for key, values in (("long", [i % 1000 + i / 50 for i in range(20000)]), ("odd", [1, "nan", 1e308, "inf", -1e308, "-inf", 2]),
                            ("one", [7]), ("none", []), (markup, [1, 2])):
            client("TS.CREATE", key, "LABELS", "room", "hall", "note", markup)
            if values:
                client("TS.MADD", *(word for i, value in enumerate(values) for word in (key, 1700000000000 + 1000 * i, str(value))))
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
        browser.open("http://127.0.0.1:%d/" % node.admin)
        browser.until("!document.getElementById('board').hidden", "the board")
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
    node = single(workspace, {"backup.stores": "main=" + workspace.sub("store")})
    with node.client_connection() as client:
        client("SET", "a", 1)
    browser = Browser(workspace.path)

    def click(selector, shows):
        browser.click(selector)
        browser.until("document.querySelector('#backups-card').innerText.includes(%s)" % json.dumps(shows), shows)

    try:
        browser.size(390, 800, mobile=True)
        browser.open("http://127.0.0.1:%d/" % node.admin)
        click("#new-backup", "is complete")
        click("#backups [aria-label^=Restore]", "From 2")
        browser.enter("#restore-keyspace", "default")
        browser.enter("#restore-as", "copy")
        fits(browser, 390)
        shoot(browser, workspace, "backups-phone")
        click("#restore-form button", "is restored: copy")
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
    for check in (shows_the_cluster, asks_for_the_token, follows_the_role, draws_series, keeps_backups, is_used_as_by_a_user):
        runner.check("console_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
