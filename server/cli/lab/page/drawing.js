// Draws one frame of a recording: each node with its logs or its copy of the key, the links, and the messages on them.
// One unit is one pixel, so that the letters keep their size on every screen.
import { $, colour, drawn } from "/console/page.js";
import { roundOf, termText, termWord } from "/console/text.js";
import { isConvergent } from "./cluster.js";
import { meaningOf } from "./entries.js";
import { isDisturbed, toggleLink } from "./switches.js";

const NARROW_BELOW = 560;
const CROWDED_FROM = 5,
  TIER_GAP = 44;
const HEAD = 34,
  ROW = 58,
  FOOT = 4,
  CELL = 27,
  INSET = 12,
  CLIENT_ROOM = 44;
const LANE = 13; // The two directions of a link lie so far from its line.
const LETTER = 6.9; // The width of a letter in a label.
const CELL_LETTERS = 3; // A longer label of an entry is narrowed to the width of its cell.

const packetElements = new Map(); // They stay from frame to frame, so that they can move.

const shortened = (text, letters) =>
  [...text].length > letters ? [...text].slice(0, Math.max(letters - 1, 1)).join("") + "…" : text;
const between = (from, to, share) => ({ x: from.x + share * (to.x - from.x), y: from.y + share * (to.y - from.y) });

// On a wide screen the nodes stand in a ring, those of a site side by side. On a narrow one they go left and right.
function layOut(nodes, width, rows) {
  const sites = nodes.map((node) => node.site);
  const ordered = nodes.toSorted((one, other) => sites.indexOf(one.site) - sites.indexOf(other.site));
  const count = nodes.length,
    narrow = width < NARROW_BELOW;
  const box = {
    width: narrow ? Math.min(214, Math.floor(0.58 * width)) : count <= 4 ? 216 : 186,
    height: HEAD + rows * ROW + FOOT,
  };
  const first = count === 2 ? Math.PI : count === 4 ? -0.75 * Math.PI : -Math.PI / 2;
  // On a true circle the boxes of many nodes would overlap. There, each pair of nodes gets a tier of its own.
  const crowded = count >= CROWDED_FROM;
  const points = ordered.map((_, i) => {
    const angle = first + (2 * Math.PI * i) / count,
      x = Math.cos(angle);
    if (narrow) return { x: i % 2, y: i };
    if (!crowded) return { x, y: Math.sin(angle) };
    const apart = (box.width + 24) / (width - box.width - 28);
    return { x: Math.abs(x) < 0.01 ? 0 : Math.sign(x) * Math.max(Math.abs(x), apart), y: Math.min(i, count - i) };
  });
  const tiers = crowded ? Math.floor(count / 2) + 1 : count <= 2 ? 1 : 2,
    gaps = crowded ? TIER_GAP * (tiers - 1) : count <= 2 ? 0 : 104;
  const height = narrow ? count * (box.height + 52) - 44 : tiers * box.height + 2 * CLIENT_ROOM + gaps;
  const spread = (axis, point, room, size, margin) => {
    const all = points.map((one) => one[axis]),
      low = Math.min(...all),
      span = Math.max(...all) - low;
    return margin + size / 2 + (span < 0.01 ? 0.5 : (point[axis] - low) / span) * (room - size - 2 * margin);
  };
  const centres = points.map((point) => ({
    x: spread("x", point, width, box.width, narrow ? 4 : 14),
    y: spread("y", point, height, box.height, narrow ? 4 : CLIENT_ROOM),
  }));
  return { width, height, narrow, box, at: new Map(ordered.map((node, i) => [node.id, centres[i]])) };
}

// The part of the line between two nodes that their boxes leave free.
function span({ at, box }, one, other) {
  const from = at.get(one),
    to = at.get(other);
  const inside = Math.min(box.width / 2 / Math.abs(to.x - from.x), box.height / 2 / Math.abs(to.y - from.y), 0.45);
  return [between(from, to, inside), between(from, to, 1 - inside)];
}

function faultText({ a, b, cut, cut_from: from, delay_ms }) {
  if (from) return `cut ${from} → ${from === a ? b : a}`;
  return cut ? "cut" : delay_ms + " ms";
}

function drawLink(layout, link) {
  const [from, to] = span(layout, link.a, link.b);
  const group = drawn("g", {
    class: "link " + (link.cut || link.cut_from ? "cut" : link.delay_ms ? "slow" : ""),
    id: `line-${link.a}-${link.b}`,
    "data-cut-from": link.cut_from ?? "",
  });
  const ends = { x1: from.x, y1: from.y, x2: to.x, y2: to.y };
  group.append(
    drawn("title", {}, `${isDisturbed(link) ? "Heal" : "Cut"} the link between nodes ${link.a} and ${link.b}`),
    drawn("line", { class: "grip", ...ends }),
    drawn("line", { class: "wire", ...ends }),
  );
  if (isDisturbed(link) && layout.at.size <= 5) group.append(drawn("text", between(from, to, 0.5), faultText(link)));
  group.addEventListener("click", () => toggleLink(link));
  return group;
}

function drawEntry(entry, x, commit, protocol) {
  const { index, term, range } = entry,
    label = termText(protocol, term);
  const state = entry.dropped ? "dropped" : index <= commit ? "committed" : entry.onDisk ? "stored" : "pending";
  const meaning = `Entry ${index} of ${termWord(protocol)} ${label} holds ${meaningOf(range, index, term)}.`;
  const group = drawn("g", {
    class: `entry ${state} n${(roundOf(protocol, term) + 7) % 8}` + (entry.fresh ? " fresh" : ""),
    "data-index": index,
  });
  const narrowed = label.length > CELL_LETTERS ? { textLength: CELL - 5, lengthAdjust: "spacingAndGlyphs" } : {};
  group.append(
    drawn("title", {}, meaning),
    drawn("rect", { x, y: 19, width: CELL - 3, height: 21, rx: 4 }),
    drawn("text", { x: x + (CELL - 3) / 2, y: 30, ...narrowed }, label),
  );
  if (entry.dropped) group.append(drawn("path", { d: `M${x} 40l${CELL - 3} -21` }));
  group.addEventListener("click", () => Object.assign($("entry-meaning"), { textContent: meaning, hidden: false }));
  return group;
}

function drawLog(log, range, frame, width) {
  const places = Math.floor((width + 3) / CELL),
    first = Math.max(1, range.newest - places + 1);
  const alone = frame.ranges.length === 1;
  const name = alone
    ? `${termWord(frame.protocol)} ${termText(frame.protocol, log.term)}`
    : `range ${range.id}${log.role === "leader" ? " · leads" : ""}`;
  const parts = [
    drawn("text", { class: "fact" + (log.role === "leader" && !alone ? " leads" : ""), x: 0, y: 8 }, name),
    drawn(
      "text",
      { class: "fact end" + (log.locked ? " locked" : ""), x: width, y: 8 },
      log.locked ? "locked" : "commit " + log.commit,
    ),
  ];
  for (let index = first; index < first + places; ++index) {
    const x = (index - first) * CELL,
      entry = log.entries.get(index);
    parts.push(
      entry
        ? drawEntry({ ...entry, index, range: range.id }, x, log.commit, frame.protocol)
        : drawn("rect", { class: "vacant", x, y: 19, width: CELL - 3, height: 21, rx: 4 }),
    );
    if (entry)
      parts.push(
        drawn("text", { class: "index", x: x + (CELL - 3) / 2, y: 48 }, index > 999 ? "…" + (index % 100) : index),
      );
  }
  return parts;
}

function drawCopy(value, width) {
  return [
    drawn("text", { class: "fact", x: 0, y: 8 }, "its copy of the key"),
    drawn("rect", { class: "copy", x: 0, y: 19, width, height: 28, rx: 6 }),
    drawn("text", { class: "value", x: width / 2, y: 33.5 }, shortened(value ?? "?", Math.floor(width / 8.6))),
  ];
}

function drawAsked(ranges, width) {
  const chips = [...(ranges ?? [])]
    .slice(0, Math.floor(width / 36))
    .flatMap((range, i) => [
      drawn("rect", { class: "chip", x: 36 * i, y: 19, width: 32, height: 24, rx: 6 }),
      drawn("text", { class: "chip", x: 36 * i + 16, y: 31.5 }, range),
    ]);
  return [drawn("text", { class: "fact", x: 0, y: 8 }, "ranges asked here: " + (ranges?.size ?? 0)), ...chips];
}

function drawRows(node, frame, width) {
  if (!frame.protocol) return [];
  if (frame.ranges.length === 0) return [drawAsked(frame.asked.get(node.id), width)];
  const absent = { dead: "its data waits on its disk", paused: "it is frozen" }[node.state];
  return frame.ranges.map((range) => {
    const log = frame.logs.get(`${node.id}/${range.id}`);
    if (!log) return [drawn("text", { class: "fact", x: 0, y: 24 }, absent ?? `no replica of range ${range.id}`)];
    return isConvergent(frame.protocol)
      ? drawCopy(frame.values.get(node.id), width)
      : drawLog(log, range, frame, width);
  });
}

function roleOf(node, frame) {
  if (node.state !== "running") return node.state;
  const role = frame.ranges.length === 1 ? frame.logs.get(`${node.id}/${frame.ranges[0].id}`)?.role : "";
  return { peer: "replica", "pre-candidate": "candidate" }[role] ?? role ?? "";
}

function drawNode(node, frame, { at, box }) {
  const { x, y } = at.get(node.id),
    role = roleOf(node, frame),
    badge = role.length * LETTER + 14;
  const group = drawn("g", {
    class: `spot ${role} ${colour(node.id)}` + (frame.step?.node === node.id ? " acts" : ""),
    id: "spot-" + node.id,
    transform: `translate(${Math.round(x - box.width / 2)} ${Math.round(y - box.height / 2)})`,
  });
  group.append(
    drawn("rect", { class: "box", ...box, rx: 12 }),
    drawn("circle", { cx: INSET + 11, cy: 19, r: 11 }),
    drawn("text", { class: "number", x: INSET + 11, y: 19.5 }, node.id),
    drawn(
      "text",
      { class: "site", x: INSET + 29, y: 19.5 },
      shortened(node.site, Math.floor((box.width - badge - 56) / LETTER)),
    ),
  );
  if (role) {
    group.append(
      drawn("rect", { class: "role", x: box.width - INSET - badge, y: 9, width: badge, height: 20, rx: 10 }),
      drawn("text", { class: "role", x: box.width - INSET - badge / 2, y: 19.5 }, role),
    );
  }
  drawRows(node, frame, box.width - 2 * INSET).forEach((parts, i) => {
    group.appendChild(drawn("g", { transform: `translate(${INSET} ${HEAD + i * ROW})` })).append(...parts);
  });
  return group;
}

function drawClient({ node, text, state }, { at, box, width, height, narrow }) {
  const door = at.get(node),
    room = narrow ? width - box.width - 22 : Math.min(300, box.width + 24);
  const label = shortened(
    (narrow ? "" : state === "asks" ? "client: " : "client gets: ") + text,
    Math.floor((room - 18) / 7.3),
  );
  const size = [...label].length * 7.3 + 18;
  const centre = narrow
    ? { x: door.x + (door.x < width / 2 ? 1 : -1) * (box.width / 2 + 12 + size / 2), y: door.y - box.height / 2 + 19 }
    : { x: door.x, y: door.y + (door.y <= height / 2 ? -1 : 1) * (box.height / 2 + 26) };
  const group = drawn("g", { class: "client " + state });
  group.append(
    drawn("line", { x1: centre.x, y1: centre.y, x2: door.x, y2: narrow ? centre.y : door.y }),
    drawn("rect", { x: centre.x - size / 2, y: centre.y - 12, width: size, height: 24, rx: 6 }),
    drawn("text", centre, label),
  );
  return group;
}

function packetPlace(layout, packet, share) {
  const [from, to] = span(layout, packet.from, packet.to);
  const length = Math.hypot(to.x - from.x, to.y - from.y),
    { x, y } = between(from, to, share);
  const across = { x: (from.y - to.y) / length, y: (to.x - from.x) / length };
  return `translate(${x + 2.4 * LANE * across.x}px, ${y + LANE * across.y}px)`;
}

function movePackets(layout, packets, jumps) {
  const shown = packets.filter((packet) => layout.at.has(packet.from) && layout.at.has(packet.to));
  for (const [id, element] of packetElements) {
    if (!jumps && shown.some((packet) => packet.id === id)) continue;
    element.remove();
    packetElements.delete(id);
  }
  for (const packet of shown) {
    let element = packetElements.get(packet.id);
    if (!element) {
      const label = (packet.lost ? "✕ " : "") + packet.label,
        width = label.length * LETTER + 16;
      element = $("packets").appendChild(
        drawn("g", { class: `packet ${colour(packet.from)}` + (packet.lost ? " lost" : "") }),
      );
      element.append(
        drawn("rect", { x: -width / 2, y: -10.5, width, height: 21, rx: 10.5 }),
        drawn("text", { y: 0.5 }, label),
      );
      element.style.transform = packetPlace(layout, packet, 0);
      if (!jumps) getComputedStyle(element).transform; // The transition needs a start that the browser has seen.
      packetElements.set(packet.id, element);
    }
    const ahead = shown.filter(
      (other) =>
        other.from === packet.from && other.to === packet.to && other.id < packet.id && other.place !== "arrived",
    );
    const farthest = { lost: 0.3, held: 0.1, flying: 0.5 }[packet.place],
      share = packet.place === "arrived" ? 0.93 : Math.max(farthest - 0.24 * ahead.length, 0.04);
    Object.assign(element.dataset, { from: packet.from, to: packet.to, place: packet.place });
    element.style.transform = packetPlace(layout, packet, share);
  }
}

// With `jumps` the frame does not follow from the last one, so its messages appear where they are.
export function drawFrame(frame, jumps) {
  const width = Math.max($("drawing").parentElement.clientWidth, 280);
  const layout = layOut(frame.lab.nodes, width, Math.max(frame.ranges.length, 1));
  $("drawing").setAttribute("viewBox", `0 0 ${width} ${layout.height}`);
  $("scenery").replaceChildren(
    ...frame.lab.links.map((link) => drawLink(layout, link)),
    ...(frame.client ? [drawClient(frame.client, layout)] : []),
    ...frame.lab.nodes.map((node) => drawNode(node, frame, layout)),
  );
  $("log-legend").hidden = !frame.protocol || isConvergent(frame.protocol) || frame.ranges.length === 0;
  $("term-word").textContent =
    frame.protocol === "multipaxos" ? "ballot, as round.node" : (termWord(frame.protocol) ?? "");
  $("entry-meaning").hidden ||= jumps;
  movePackets(layout, frame.packets, jumps);
}
