// The ring of consistent hashing: virtual nodes outside, the ranges of a keyspace inside.
import { askJson } from "./api.js";
import { $, arc, colour, drawn, holding, make, nodeName, offerKeyspaces, onCircle, state } from "./page.js";
import { redraw } from "./redraw.js";
import { plain } from "./text.js";

const RADIUS = 180,
  RANGES_AT = 152,
  NAMED_MAX = 32,
  WALK_MAX = 7;
const shown = { ring: null, range: null, node: null, followed: "" };

// A virtual node owns the arc that ends at it.
function drawNodes({ nodes, points }) {
  return nodes.flatMap(({ node }) => {
    const own = points.map((point, i) => [points.at(i - 1).at, point]).filter(([, point]) => point.node === node);
    const look = colour(node) + (shown.node !== null && shown.node !== node ? " dim" : "");
    const ticks = own.map(([, { at }]) => `M${onCircle(at, RADIUS + 13)}L${onCircle(at, RADIUS + 20)}`);
    return [
      drawn("path", { class: "arcs " + look, d: own.map(([from, { at }]) => arc(from, at, RADIUS)).join("") }),
      drawn("path", { class: "ticks " + look, d: ticks.join("") }),
    ];
  });
}

// Names that would cover each other move inwards.
function drawRanges({ ranges }) {
  const named = ranges.length <= NAMED_MAX,
    lastAt = [];
  return [...ranges]
    .sort((a, b) => a.at - b.at)
    .map((range) => {
      let row = 0;
      while (named && row < 3 && range.at - (lastAt[row] ?? -1) < 0.028 + 0.006 * row) ++row;
      lastAt[row] = range.at;
      const [x, y] = onCircle(range.at, RANGES_AT - 24 * row),
        dim = shown.node !== null && range.owners[0] !== shown.node;
      const mark = drawn("g", {
        class: `range ${colour(range.owners[0])}${range.id === shown.range ? " chosen" : ""}${dim ? " dim" : ""}`,
      });
      mark.append(
        drawn("path", { d: `M${x} ${y}L${onCircle(range.at, RADIUS - 10)}` }),
        drawn("circle", { cx: x, cy: y, r: named ? 11 : range.id === shown.range ? 7 : 3 }),
        drawn("title", {}, "Range " + range.id),
      );
      if (named) mark.append(drawn("text", { x, y, dy: 3.5 }, range.id));
      mark.onclick = () => choose({ range: range.id });
      return mark;
    });
}

// The virtual nodes are too close together to tell apart, so the middle shows the nodes that follow the range.
function drawWalk({ points }, range) {
  const clockwise = [...points.filter(({ at }) => at >= range.at), ...points],
    met = [...new Set(clockwise.map(({ node }) => node))];
  const steps = met
    .map((node) => ({ node, owns: range.owners.includes(node) }))
    .filter(({ owns }, i) => owns || i < WALK_MAX);
  const marks = steps.map(({ node, owns }, i) => {
    const x = 15 * (i - (steps.length - 1) / 2),
      mark = drawn("g", { class: `step ${colour(node)}${owns ? " chosen" : ""}` });
    mark.append(drawn("circle", { cx: x, cy: 16, r: 6.5 }), drawn("text", { x, y: 16, dy: 3 }, node));
    return mark;
  });
  return [...marks, drawn("text", { y: 38 }, "next after range " + range.id)];
}

function describeKey({ key }, range) {
  if (key?.range !== range.id) return [];
  const way = `slot ${key.slot} → range ${range.id} → ${(360 * range.at).toFixed(1)}° on the ring`;
  return [make("dt", "", "The key"), make("dd", "", way)];
}

function describeRule({ ring_only: ringOnly, rebalancing }) {
  if (ringOnly)
    return "The ring alone places this keyspace. A node is skipped if a later one spreads the replicas over more zones or machines.";
  return rebalancing === "proportional"
    ? "This keyspace rebalances proportionally: a node below its share takes the ranges that the ring gives it."
    : `The rebalancing of this keyspace is ${rebalancing}, so its replicas may lie elsewhere. Only proportional keeps following the ring.`;
}

function describeRange(range) {
  if (!range) return [make("p", "count", "An ordered keyspace has no slots, so its ranges are not on the ring.")];
  const link = make("a", "", "Watch range " + range.id),
    names = (nodes) => holding("dd", "", ...nodes.map(nodeName));
  link.href = "#range/" + range.id;
  return [
    holding(
      "dl",
      "",
      ...describeKey(shown.ring, range),
      make("dt", "", "Clockwise from it"),
      names(range.owners),
      make("dt", "", "Its replicas"),
      names(range.replicas),
      ...(range.stand_ins ? [make("dt", "", "Then hints go to"), names(range.stand_ins)] : []),
    ),
    link,
  ];
}

function drawRing() {
  const { ring } = shown;
  if (!ring.ranges.some((range) => range.id === shown.range)) shown.range = ring.ranges[0]?.id ?? null;
  const chosen = ring.ranges.find((range) => range.id === shown.range);
  redraw(
    $("ring-picture"),
    ...drawNodes(ring),
    ...drawRanges(ring).reverse(),
    drawn("text", { class: "middle", y: -26 }, plain.format(ring.points.length)),
    drawn("text", { y: -8 }, "virtual nodes"),
    ...(chosen ? drawWalk(ring, chosen) : []),
  );
  $("n-ring").textContent = `${ring.virtual_nodes} virtual nodes for each node`;
  redraw(
    $("ring-nodes"),
    ...ring.nodes.map(({ node, share }) => {
      const button = holding(
        "button",
        "",
        nodeName(node),
        make("span", "count", `${(100 * share).toFixed(1)} % of the ring`),
      );
      button.ariaPressed = String(node === shown.node);
      button.onclick = () => choose({ node: node === shown.node ? null : node });
      return holding("li", "", button);
    }),
  );
  $("ring-range").hidden = ring.ranges.length === 0;
  redraw($("ring-range"), ...ring.ranges.map(({ id }) => new Option("Range " + id, id)));
  $("ring-range").value = shown.range;
  const isDiverted = ring.key && ring.keyspace !== $("ring-keyspace").value,
    note = isDiverted ? make("p", "", `A prefix rule stores the key in the keyspace ${ring.keyspace}.`) : "";
  redraw($("ring-chosen"), note, ...describeRange(chosen));
  $("ring-rule").textContent = describeRule(ring);
}

function choose(choice) {
  Object.assign(shown, choice);
  drawRing();
}

export async function showRing() {
  offerKeyspaces(
    $("ring-keyspace"),
    state.keyspaces.map((k) => k.name),
  );
  const key = $("ring-key").value,
    keyspace = $("ring-keyspace").value,
    askRing = (name) => askJson("/v1/ring?" + new URLSearchParams({ keyspace: name, ...(key && { key }) }));
  let ring = await askRing(keyspace);
  // The replicas of a key are those of the keyspace that holds it.
  if (ring.key && ring.key.keyspace !== keyspace) ring = await askRing(ring.key.keyspace);
  if (keyspace !== $("ring-keyspace").value || key !== $("ring-key").value) return;
  // The user may look at another range while a key is typed. Only a new key, or a new range for it, takes that back.
  const followed = `${key} ${ring.key?.range}`;
  choose({ ring, followed, range: followed === shown.followed ? shown.range : (ring.key?.range ?? shown.range) });
}

function askAgain() {
  state.stale = true;
}

$("ring-keyspace").addEventListener("change", askAgain);
$("ring-key").addEventListener("input", askAgain);
$("ring-range").addEventListener("change", (event) => choose({ range: Number(event.target.value) }));
