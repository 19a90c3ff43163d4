"""The commands that the manual tells an operator to type."""
import glob
import os
import re

from harness.cluster import ROOT, expect

PAGES_WITHOUT_RECIPES = ("admin-api", "docker", "kubernetes")


def read_recipes():
    """'page: heading' -> the lines of its code blocks, if cairnd is among them."""
    found = {}
    for path in glob.glob(os.path.join(ROOT, "docs", "operating", "*.md")):
        page, heading, in_block = os.path.basename(path).removesuffix(".md"), "", False
        with open(path) as file:
            for line in file if page not in PAGES_WITHOUT_RECIPES else ():
                expect(not re.search(r"\bcurl\b", line), "%s needs curl: %s" % (page, line))
                if line.lstrip().startswith("```"):
                    in_block = not in_block
                elif in_block:
                    found.setdefault("%s: %s" % (page, heading), []).append(line.strip())
                elif line.startswith("#"):
                    heading = line.lstrip("#").strip()
    return {name: lines for name, lines in found.items() if any("cairnd " in line for line in lines)}


RECIPES = read_recipes()
