"""Adapts the manual, which is written in GitHub's Markdown, to mkdocs."""
import pathlib
import re
from typing import Any

# By default, the theme does not wrap the text in table cells.
STYLE = "<style>.rst-content table.docutils :is(td, th) { white-space: normal; } .wy-nav-content { max-width: 1000px; }</style>"


def on_config(config: Any) -> None:
    """Takes the navigation from the sections of the index page, and names anchors as GitHub does."""
    index = pathlib.Path(config["docs_dir"], "README.md").read_text()
    config["nav"] = [{"Overview": "README.md"}]
    for section in index.split("\n## ")[1:]:
        pages = [{title: path} for title, path in re.findall(r"\[([^]]+)\]\(([^)]+\.md)\)", section)]
        config["nav"].append({section.splitlines()[0]: pages})
    config["mdx_configs"]["toc"] = {"slugify": lambda heading, dash: re.sub(r"[^\w -]", "", heading.lower()).replace(" ", dash)}


def on_page_markdown(markdown: str, **_: Any) -> str:
    """mkdocs needs blank lines around a generated table, and shows the backslash of an escaped bar in a cell's code."""
    def unescape(row: re.Match[str]) -> str:
        return re.sub(r"`[^`]*`", lambda code: code[0].replace("\\|", "|"), row[0])
    return re.sub(r"^\|.*", unescape, re.sub(r"^<!--.*-->$", "", markdown, flags=re.M), flags=re.M)


def on_post_page(output: str, config: Any, **_: Any) -> str:
    """Debian 12's theme refers to a jQuery version that it does not ship, and to a missing script that styles tables."""
    for jquery in pathlib.Path(config["site_dir"]).glob("js/jquery-*.min.js"):
        output = re.sub(r"jquery-[\d.]+min\.js", jquery.name, output)
    output = re.sub(r"<script [^>]*theme_extra\.js[^>]*></script>", "", output).replace("<table>", '<table class="docutils">')
    return output.replace("</head>", STYLE + "</head>", 1)
