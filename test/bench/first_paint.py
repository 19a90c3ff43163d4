#!/usr/bin/env python3
"""How long the console takes to show an outage.

    first_paint.py [--ranges 1500] [--rounds 5]

Starts three nodes, kills two, and opens the console of the third in Chromium, with an empty cache each time. The first paint is the
first frame that shows the verdict and its advice. Prints the medians of the rounds, from the start of the navigation.
"""
import argparse
import json
import os
import statistics
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "process"))
from browser import Browser  # noqa: E402
from cluster import Cluster, Workspace, http_get, wait_for  # noqa: E402

# Notes when each part has been drawn.
WATCH = """
window.painted = {};
const parts = {
  "first paint": () => document.querySelector("#messages li")?.checkVisibility(),
  "first rows of ranges": () => document.querySelector("#ranges tbody tr")?.checkVisibility(),
  "all ranges": () => document.querySelector("#n-ranges")?.innerText === "%s",
};
const look = () => {
  for (const [name, shows] of Object.entries(parts)) if (shows()) setTimeout(() => { painted[name] ??= performance.now(); });
  requestAnimationFrame(look);
};
look();
"""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--ranges", type=int, default=1500)
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    workspace = Workspace("paint")
    cluster = Cluster(workspace.path, 3, {"cluster.ranges": arguments.ranges}).start(180)
    survivor = cluster.nodes[0]
    for node in cluster.nodes[1:]:
        node.kill()
    wait_for(lambda: json.loads(http_get(survivor.admin, "/v1/cluster"))["copies"]["leaderless"] > arguments.ranges, "the outage", 60, 0.2)
    browser = Browser(workspace.path)
    rounds: list[dict[str, float]] = []
    try:
        browser.call("Network.setCacheDisabled", cacheDisabled=True)
        browser.call("Page.addScriptToEvaluateOnNewDocument", source=WATCH % f"{arguments.ranges + 1:,}")
        for _ in range(arguments.rounds):
            browser.open("about:blank")
            browser.open(f"http://127.0.0.1:{survivor.admin}/")
            rounds.append(browser.until("Object.keys(painted).length === 3 && painted", "the page", 60))
    finally:
        browser.close()
        cluster.kill()
    for name in rounds[0]:
        times = [one[name] for one in rounds]
        print(f"{name:21} {statistics.median(times):6.0f} ms ({min(times):.0f} to {max(times):.0f})")


if __name__ == "__main__":
    main()
