// Turns the Markdown of the manual into elements. It knows the syntax that the manual uses: headings, paragraphs, flat
// lists, tables, code, emphasis, links and images. HTML stays text, except that lines with a comment are dropped.
import { holding, make } from "./page.js";

const INLINE = /`([^`]+)`|(!?)\[((?:`[^`]*`|[^[\]])*)\]\(([^)\s]+)\)|\*\*(.+?)\*\*|(?<![\w*])\*(?!\s)([^*`]+)(?<!\s)\*(?![\w*])/g;
const LIST_ITEM = /^(?:-|\d+\.) /;
const CELL_BORDER = /(?<!\\)\|/;

// `targets` has the functions link(address, children) and image(address, text), which return a node or a string.
function inlineNodes(text, targets) {
  const nodes = [];
  let end = 0;
  for (const match of text.matchAll(INLINE)) {
    const [whole, code, isImage, label, address, strong, emphasis] = match;
    nodes.push(text.slice(end, match.index));
    end = match.index + whole.length;
    if (code) nodes.push(make("code", "", code));
    else if (isImage) nodes.push(targets.image(address, label));
    else if (address) nodes.push(targets.link(address, inlineNodes(label, targets)));
    else nodes.push(holding(strong ? "strong" : "em", "", ...inlineNodes(strong ?? emphasis, targets)));
  }
  return [...nodes, text.slice(end)];
}

function tableElement([head, , ...rows], inline) {
  const cellsOf = (line) => line.trim().split(CELL_BORDER).slice(1, -1),
    row = (tag, line) =>
      holding("tr", "", ...cellsOf(line).map((cell) => holding(tag, "", ...inline(cell.trim().replaceAll("\\|", "|")))));
  const body = holding("tbody", "", ...rows.map((line) => row("td", line)));
  return holding("div", "table", holding("table", "", holding("thead", "", row("th", head)), body));
}

function listElement(lines, inline) {
  const items = [];
  for (const line of lines) {
    if (LIST_ITEM.test(line)) items.push(line.replace(LIST_ITEM, ""));
    else items.push(items.pop() + " " + line.trim());
  }
  const list = holding(lines[0].startsWith("-") ? "ul" : "ol", "", ...items.map((item) => holding("li", "", ...inline(item))));
  if (list.tagName === "OL") list.start = parseInt(lines[0]);
  return list;
}

// A heading's anchor is named as on GitHub, because the manual's links are written for that.
function headingElement(line, inline) {
  const [, marks, text] = /^(#+) (.*)/.exec(line),
    heading = holding("h" + Math.min(marks.length, 6), "", ...inline(text));
  heading.dataset.anchor = heading.textContent
    .toLowerCase()
    .replace(/[^\w -]/g, "")
    .replaceAll(" ", "-");
  return heading;
}

export function renderMarkdown(text, targets) {
  const lines = text.split(/\r?\n/),
    blocks = [],
    inline = (part) => inlineNodes(part, targets);
  let at = 0;
  const takeWhile = (belongs) => {
    const first = at++;
    while (at < lines.length && belongs(lines[at])) ++at;
    return lines.slice(first, at);
  };
  const isBlank = (line) => /^(\s*|<!--.*-->)$/.test(line),
    isText = (line) => !isBlank(line) && !/^(```|#+ |\|)/.test(line);
  while (at < lines.length) {
    const line = lines[at];
    if (isBlank(line)) {
      ++at;
    } else if (line.startsWith("```")) {
      const code = takeWhile((next) => !next.startsWith("```"));
      blocks.push(make("pre", "", code.slice(1).join("\n")));
      ++at;
    } else if (line.startsWith("    ")) {
      blocks.push(make("pre", "", takeWhile((next) => next.startsWith("    ")).join("\n")));
    } else if (/^#+ /.test(line)) {
      blocks.push(headingElement(lines[at++], inline));
    } else if (line.startsWith("|")) {
      const rows = takeWhile((next) => next.startsWith("|"));
      blocks.push(tableElement(rows, inline));
    } else if (LIST_ITEM.test(line)) {
      blocks.push(listElement(takeWhile(isText), inline));
    } else {
      const paragraph = takeWhile((next) => isText(next) && !/^(-|1\.) /.test(next));
      blocks.push(holding("p", "", ...inline(paragraph.join(" "))));
    }
  }
  return blocks;
}
