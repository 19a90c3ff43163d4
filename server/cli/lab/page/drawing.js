// The nodes on a circle, those of a site side by side, with a line for each link.
import { $, colour, drawn } from "/console/page.js";

const CENTRE = { x: 200, y: 170 };
const RADIUS = 124;
const LABELLED_LINKS_MAX = 10; // more labels would cover each other
const SITE_LETTERS = 12;

export const isDisturbed = (link) => link.cut || link.delay_ms > 0;

function places(nodes) {
  const sites = nodes.map((node) => node.site);
  const ordered = nodes.toSorted((one, other) => sites.indexOf(one.site) - sites.indexOf(other.site));
  const first = nodes.length === 2 ? Math.PI : -Math.PI / 2,
    radius = nodes.length === 1 ? 0 : RADIUS,
    lower = nodes.length === 3 ? RADIUS / 4 : 0; // a triangle does not reach the bottom of its circle
  return new Map(
    ordered.map((node, i) => {
      const angle = first + (2 * Math.PI * i) / nodes.length;
      return [node.id, { x: CENTRE.x + 1.2 * radius * Math.cos(angle), y: CENTRE.y + lower + radius * Math.sin(angle) }];
    }),
  );
}

function drawLink(link, from, to, labelled, clicked) {
  const group = drawn("g", {
    class: "link " + (link.cut ? "cut" : link.delay_ms ? "slow" : ""),
    id: `line-${link.a}-${link.b}`,
  });
  const ends = { x1: from.x, y1: from.y, x2: to.x, y2: to.y };
  group.append(
    drawn("title", {}, `${isDisturbed(link) ? "Heal" : "Cut"} the link between nodes ${link.a} and ${link.b}`),
    drawn("line", { class: "grip", ...ends }),
    drawn("line", { class: "wire", ...ends }),
  );
  if (labelled && isDisturbed(link)) {
    const at = { x: 0.57 * from.x + 0.43 * to.x, y: 0.57 * from.y + 0.43 * to.y }; // lines cross in their middles
    group.append(drawn("text", at, link.cut ? "cut" : link.delay_ms + " ms"));
  }
  group.addEventListener("click", () => clicked(link));
  return group;
}

function drawNode(node, { x, y }) {
  const group = drawn("g", { class: `spot ${node.state} ${colour(node.id)}` });
  const site = node.site.length > SITE_LETTERS ? node.site.slice(0, SITE_LETTERS - 1) + "…" : node.site;
  group.append(
    drawn("circle", { cx: x, cy: y, r: 22 }),
    drawn("text", { class: "number", x, y }, node.id),
    drawn("text", { class: "site", x, y: y + (y < CENTRE.y - 1 ? -33 : 33) }, site),
  );
  return group;
}

export function drawLab({ nodes, links }, clicked) {
  const at = places(nodes),
    labelled = links.length <= LABELLED_LINKS_MAX;
  $("drawing").replaceChildren(
    ...links.map((link) => drawLink(link, at.get(link.a), at.get(link.b), labelled, clicked)),
    ...nodes.map((node) => drawNode(node, at.get(node.id))),
  );
}
