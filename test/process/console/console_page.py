"""Opens the console in a browser, and checks what every page must get right."""
import contextlib
import json
import os
import urllib.parse

from harness.browser import Browser
from harness.busy_client import BusyClient, stop_all
from harness.cluster import expect, wait_for

SHOTS = os.environ.get("CAIRN_SCREENSHOTS", "")
MARKUP = "<img/src=x>"
# The first element that ends beyond the screen, or that hides a part of its table.
CUT_OFF = """[...document.querySelectorAll('header *, main *, dialog *')].find((e) => e.checkVisibility() && !e.closest('svg') &&
  (e.getBoundingClientRect().right > %d + 0.5 || (e.matches('.scroll, ol') && e.scrollWidth > e.clientWidth)))?.outerHTML.slice(0, 200)"""


def shoot(browser, workspace, name):
    path = os.path.join(SHOTS or workspace.path, "console-%s.png" % name)
    expect(browser.screenshot(path) > 10000, "the screenshot %s is empty" % name)


def clean(browser, port, allowed=()):
    complaints = [c for c in browser.complaints() if not any(a in c for a in allowed)]
    expect(not complaints, "the page complains: %s" % complaints[:3])
    hosts = {urllib.parse.urlsplit(u).netloc for u in browser.requests() if not u.startswith(("about:", "data:"))}
    expect(hosts == {"127.0.0.1:%d" % port}, "requests to %s" % sorted(hosts))


def is_grey(browser, selector):
    return browser.value("""(() => {
      for (let e = document.querySelector(%s); e; e = e.parentElement) if (getComputedStyle(e).filter.includes("grayscale(1)")) return true;
      return false;
    })()""" % json.dumps(selector))


# Contrast of an element's text to what is behind it, by the rule of WCAG.
CONTRAST = """((selector) => {
  const element = document.querySelector(selector);
  const parse = (c) => c.match(/[0-9.]+/g).map(Number);
  let behind = element, ground = [0, 0, 0, 0];
  while (behind && (ground.length === 4 && ground[3] === 0)) { ground = parse(getComputedStyle(behind).backgroundColor); behind = behind.parentElement; }
  const light = (c) => { const [r, g, b] = c.map((v) => { v /= 255; return v <= 0.03928 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4; });
    return 0.2126 * r + 0.7152 * g + 0.0722 * b; };
  const a = light(parse(getComputedStyle(element).color).slice(0, 3)), b = light(ground.slice(0, 3));
  return (Math.max(a, b) + 0.05) / (Math.min(a, b) + 0.05);
})(%s)"""


def look_at(browser, workspace, name, *selectors):
    for width, dark in ((400, False), (400, True), (1280, True), (1280, False)):
        browser.size(width, 900, dark=dark)
        browser.until("innerWidth === %d" % width, "the width")
        cut = browser.value(CUT_OFF % width)
        expect(not cut, "%s at %d px is cut off: %s" % (name, width, cut))
        for selector in selectors:
            ratio = browser.value(CONTRAST % json.dumps(selector))
            expect(ratio >= 4.5, "contrast of %s, dark %s: %.1f" % (selector, dark, ratio))
        if SHOTS:
            shoot(browser, workspace, "%s-%d-%s" % (name, width, "dark" if dark else "light"))


def shows(browser, selector, text, limit=40):
    browser.until("document.querySelector(%s)?.innerText.includes(%s)" % (json.dumps(selector), json.dumps(text)), "%s in %s" % (text, selector), limit)


def rows_of(browser, table):
    """Each row of a table, as a mapping from its column names to the texts of its cells."""
    return browser.value("[...document.querySelectorAll('#%s tbody tr')].map((row) => Object.fromEntries([...row.cells].map((cell) => "
                         "[cell.dataset.name, cell.innerText])))" % table)


def column_of(browser, table, name):
    return [row[name] for row in rows_of(browser, table)]


def refreshed(browser, path):
    """Waits until the page has shown a new answer for `path`. It asks again only after it has shown the last one."""
    def asked():
        browser.value("0")  # The browser's events arrive with its answers.
        return sum(urllib.parse.urlsplit(url).path == path for url in browser.requests())
    before = asked()
    hurry = "import('/console/page.js').then((page) => page.state.stale = true)"
    wait_for(lambda: browser.value(hurry) and asked() >= before + 2, "a refresh of " + path, 40, 0.1)


@contextlib.contextmanager
def writing(node, prefix):
    """An application writes new keys meanwhile, each of which must succeed. Yields its client."""
    def write(client, number):
        reply = client.pipeline([("SET", "%s%d" % (prefix, number), "x" * 200), ("BLPOP", prefix + "pace", 0.003)])[0]
        expect(reply == b"OK", "SET answers %r" % (reply,))
    application = BusyClient(node.client, write)
    try:
        yield application
    finally:
        errors = stop_all([application])
    expect(application.done > 0 and not errors, "the application has met %s" % errors[:3])


@contextlib.contextmanager
def console_of(workspace, node, view="", allowed=()):
    browser = Browser(workspace.path)
    try:
        browser.size(1280, 900)
        browser.open("http://127.0.0.1:%d/%s" % (node.admin, view))
        yield browser
        expect(browser.value("document.querySelector('main img, dialog img') === null"), "markup has become an element")
        clean(browser, node.admin, allowed)
    finally:
        browser.close()
