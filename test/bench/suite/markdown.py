"""Tables in Markdown, and the marked places of a page that hold them."""
import re
from typing import Sequence

Row = Sequence[str | None]


def number(value: float | None, digits: int = 2) -> str | None:
    return None if value is None else f"{value:,.{digits}f}"


def significant(value: float) -> str:
    """Three digits, or all those before the point."""
    return f"{value:,.0f}" if abs(value) >= 100 or value == int(value) else f"{value:#.3g}"


def table(head: Sequence[str], rows: Sequence[Row]) -> str:
    """A column in which all cells are None is left out."""
    kept = [i for i in range(len(head)) if any(row[i] is not None for row in rows)]
    lines: list[Row] = [head, ["---"] * len(head), *rows]
    return "\n".join("| " + " | ".join(line[i] or "" for i in kept) + " |" for line in lines) if rows else ""


def place_of(page: str, name: str) -> re.Match[str]:
    """The two groups are <!-- bench NAME --> and the next <!-- end -->."""
    found = list(re.finditer(rf"^(<!-- bench {re.escape(name)} -->\n)(?:(?!<!-- bench ).*\n)*?(<!-- end -->)$", page, re.M))
    if len(found) != 1:
        raise ValueError(f"the page must have one place from <!-- bench {name} --> to <!-- end -->, and has {len(found)}")
    return found[0]


def with_block(page: str, name: str, text: str) -> str:
    """The page with `text` in the place NAME."""
    place = place_of(page, name)
    return f"{page[:place.end(1)]}\n{text}\n\n{page[place.start(2):]}"


def first_table(text: str) -> list[dict[str, str]]:
    """The rows of the first table in the text, each by the heads of its columns."""
    found = re.search(r"(^\|.*\n)+", text, re.M)
    lines = [[cell.strip() for cell in line.split("|")[1:-1]] for line in (found[0].splitlines() if found else [])]
    return [dict(zip(lines[0], line)) for line in lines[2:]]


def rows_of(page: str, name: str) -> list[dict[str, str]]:
    """The rows of the table in the place NAME."""
    place = place_of(page, name)
    return first_table(page[place.end(1):place.start(2)])
