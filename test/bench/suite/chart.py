"""Ratios as bars, in SVG. It has its own white ground, like the other pictures, so that it can be read on a dark page."""
import dataclasses
import html
import math

WIDTH, LEFT, RIGHT, ROW = 760, 210, 700, 20
AHEAD, BEHIND, LEVEL, LINE = "#2f8f7f", "#d9a05b", "#a9b4b1", "#5b6663"


@dataclasses.dataclass
class Panel:
    title: str
    other: str  # whose speed is 1
    ratios: dict[str, float]
    spreads: dict[str, tuple[float, float]]  # The lowest and the highest ratio of the rounds.

    def wins(self) -> list[str]:
        return [name for name, (lowest, _) in self.spreads.items() if lowest > 1]

    def losses(self) -> list[str]:
        return [name for name, (_, highest) in self.spreads.items() if highest < 1]


def text(x: float, y: float, words: str, more: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}"{more}>{html.escape(words)}</text>'


def draw(panel: Panel, top: int) -> tuple[list[str], int]:
    """The elements, and where they end."""
    scale = (RIGHT - LEFT) / (math.ceil(2 * max(1, *(highest for _, highest in panel.spreads.values()))) / 2)
    first, one = top + 32, LEFT + scale
    bottom = first + ROW * len(panel.ratios)
    parts = [text(16, top + 20, panel.title, ' font-weight="bold"')]
    for number, (name, value) in enumerate(panel.ratios.items()):
        y, (lowest, highest) = first + ROW * number, panel.spreads[name]
        colour = AHEAD if name in panel.wins() else BEHIND if name in panel.losses() else LEVEL
        parts += [text(LEFT - 54, y + 14, name, ' text-anchor="end"'), text(LEFT - 8, y + 14, f"{value:.2f}", ' text-anchor="end" font-weight="bold"'),
                  f'<rect x="{LEFT}" y="{y + 3}" width="{value * scale:.0f}" height="{ROW - 6}" fill="{colour}"/>',
                  f'<path d="M{LEFT + lowest * scale:.0f} {y + ROW // 2}H{LEFT + highest * scale:.0f}" stroke="#1c2321"/>']
    parts += [f'<path d="M{one:.0f} {first - 2}V{bottom + 4}" stroke="#1c2321" stroke-dasharray="4 2"/>',
              text(min(one, RIGHT - 70), bottom + 18, f"1 = {panel.other}", f' text-anchor="middle" fill="{LINE}"')]
    return parts, bottom + 26


def chart(title: str, panels: list[Panel]) -> str:
    parts: list[str] = []
    height = 4
    for panel in panels:
        more, height = draw(panel, height)
        parts += more
    height += 6
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" role="img" font-family="sans-serif" '
        'font-size="13" fill="#1c2321">', f"<title>{html.escape(title)}</title>", f'<rect width="{WIDTH}" height="{height}" rx="8" fill="#fff"/>',
        *parts, "</svg>\n"])
