"""How long the pages of the console take to open, in Chromium with an empty cache."""
import json
from typing import Callable

from harness.browser import Browser
from harness.cluster import Cluster, wait_for
from harness.operations import get

from ..clients import pipe
from ..results import Figures
from ..run import Run

PAGE_KEYS = 50
KEYS_OF_MSET = 200
# This script notes in the page when each of its parts has been drawn.
WATCH = """
window.painted = {};
const parts = %s;
const look = () => {
  for (const [name, [selector, text]] of Object.entries(parts)) {
    const element = document.querySelector(selector);
    if (element?.checkVisibility() && element.textContent.includes(text)) setTimeout(() => { painted[name] ??= performance.now(); });
  }
  requestAnimationFrame(look);
};
look();
"""


def opening(run: Run, cluster: Cluster, address: str, parts: dict[str, tuple[str, str]]) -> Callable[[], Figures]:
    """Returns a round that opens the page. A part is drawn when the element of its selector shows its text."""
    browser = Browser(str(run.servers.folder()))
    run.servers.ending.callback(browser.close)
    browser.call("Network.setCacheDisabled", cacheDisabled=True)
    browser.call("Page.addScriptToEvaluateOnNewDocument", source=WATCH % json.dumps({name + ", ms": part for name, part in parts.items()}))

    def open_page() -> Figures:
        browser.open(f"http://127.0.0.1:{cluster.nodes[0].admin}/{address}")
        painted: Figures = browser.until(f"Object.keys(painted).length === {len(parts)} && painted", "the page", 120)
        browser.open("about:blank")
        return painted
    return open_page


def fill(cluster: Cluster, count: int) -> None:
    """The keys of one command share a tag, so that it needs no transaction across ranges."""
    pipe(cluster.nodes[0].client, (["MSET", *(word for n in range(at, min(count, at + KEYS_OF_MSET)) for word in (f"user:{{{at}}}:{n}", "v" * 32))]
                                   for at in range(0, count, KEYS_OF_MSET)))


def pages(run: Run) -> None:
    """how long the console takes for its overview with many ranges, and for the first page of many keys, on three nodes"""
    if run.wants("overview"):
        cluster = run.servers.cluster(3, {"cluster.ranges": run.options.ranges})
        wait_for(lambda: len(get(cluster, "/v1/cluster/history?span=5m")["points"]) > 1, "the first points of the charts", 60, 0.2)
        run.repeat("overview", opening(run, cluster, "", {"verdict": ("#verdict-more", f"{run.options.ranges + 1:,} ranges"),
                                                          "charts": ("#cluster-commands .values", "/s")}))
        run.servers.end_servers()
    if run.wants("keys"):
        cluster = run.servers.cluster(3, {"cluster.ranges": 16})
        fill(cluster, run.options.keys)
        run.repeat("keys", opening(run, cluster, "#keys", {"first page": (f"#keys tbody tr:nth-child({PAGE_KEYS})", "user:")}))
        run.repeat("keys, none with the prefix", opening(run, cluster, "#keys/default/none", {"whole search": ("#keys-note", "No key")}))


def first_paint(run: Run) -> None:
    """how long the console's page of ranges takes to show that two of three nodes are dead"""
    cluster = run.servers.cluster(3, {"cluster.ranges": run.options.ranges})
    for node in cluster.nodes[1:]:
        node.kill()
    wait_for(lambda: get(cluster, "/v1/cluster")["copies"]["leaderless"] > run.options.ranges, "the outage", 60, 0.2)
    run.repeat("outage", opening(run, cluster, "#ranges", {"verdict": ("#verdict", "Outage"), "first rows": ("#ranges tbody tr", ""),
                                                           "all ranges": ("#n-ranges", f"{run.options.ranges + 1:,}, with")}))
