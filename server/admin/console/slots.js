// Who leads which slots of a keyspace, and where its load is.
import { $, colour, isConvergent, keyspaceNamed, make, nodeLabel, offerKeyspaces, state } from "./page.js";
import { leaderships } from "./ranges.js";
import { redraw } from "./redraw.js";
import { count, keysText, short } from "./text.js";

// The ranges of the chosen keyspace, in their order. Ordered ones are drawn equally wide.
function drawnRanges(ranges) {
  const own = ranges.filter((r) => r.keyspace === $("keyspace").value);
  if (!own.some((r) => r.keys)) return own.sort((a, b) => a.slots[0] - b.slots[0]);
  const width = Math.floor(16384 / own.length);
  own.sort((a, b) => (unescape(a.keys[0]) < unescape(b.keys[0]) ? -1 : 1));
  return own.map((r, i) => ({ ...r, slots: [i * width, (i + 1) * width - 1] }));
}

const pieceText = (p) => (p.range.keys ? "keys " + keysText(p.range) : `slots ${p.from}–${p.to}`);

// A convergent keyspace has no leaders, so its map only shows which ranges answer.
function showPeerSlots(ranges) {
  const users = drawnRanges(ranges),
    silent = users.filter((range) => range.state === "leaderless").length;
  redraw(
    $("slots"),
    ...users.map((range) => {
      const bar = make("i", range.state === "leaderless" ? "none" : "peers");
      bar.style.flexGrow = String(range.slots[1] - range.slots[0] + 1);
      bar.title = `slots ${range.slots.join("–")}: nodes ${range.replicas.map((r) => r.node).join(", ")}`;
      return bar;
    }),
  );
  showLegend([
    ["swatch peers", count(users.length - silent, "range") + " with no single leader"],
    ...(silent ? [["swatch none", count(silent, "range") + " without an answer"]] : []),
  ]);
}

function showSlots(ranges) {
  const users = drawnRanges(ranges),
    led = leaderships(users);
  const pieces = [];
  for (const range of users) {
    const leader = range.leader ? range.leader.node : null,
      last = pieces[pieces.length - 1];
    // With many ranges, neighbours of one leader are drawn as one.
    if (users.length > 256 && last && last.leader === leader) {
      last.to = range.slots[1];
      continue;
    }
    pieces.push({ leader, from: range.slots[0], to: range.slots[1], range });
  }
  redraw(
    $("slots"),
    ...pieces.map((p) => {
      const bar = make("i", p.leader === null ? "none" : colour(p.leader));
      bar.style.flexGrow = String(p.to - p.from + 1);
      bar.title = pieceText(p) + ": " + (p.leader === null ? "no leader" : nodeLabel(p.leader));
      return bar;
    }),
  );
  const rows = state.nodes.map((n) => [
    "swatch " + colour(n.id),
    `${nodeLabel(n.id)} leads ${count(led.get(n.id) || 0, "range")}`,
  ]);
  const without = users.filter((r) => !r.leader).length;
  if (without) rows.push(["swatch none", count(without, "range") + " without a leader"]);
  showLegend(rows);
}

function showLegend(rows) {
  redraw(
    $("legend"),
    ...rows.map(([swatch, text]) => {
      const item = make("li");
      item.append(make("i", swatch), document.createTextNode(text));
      return item;
    }),
  );
}

function showHeat(ranges) {
  const users = drawnRanges(ranges);
  const pieces = [];
  for (const range of users) {
    // With many ranges, neighbours are drawn as one.
    const last = pieces[pieces.length - 1];
    if (last && users.length > 256 && range.slots[1] - last.from < 64) {
      last.to = range.slots[1];
      last.load += range.commands_per_s;
    } else {
      pieces.push({ from: range.slots[0], to: range.slots[1], load: range.commands_per_s, range });
    }
  }
  const density = (p) => p.load / (p.to - p.from + 1),
    most = Math.max(0, ...pieces.map(density));
  const top = Math.max(most, (4 * pieces.reduce((sum, p) => sum + p.load, 0)) / 16384); // an even load stays pale
  redraw(
    $("heat"),
    ...pieces.map((p) => {
      const bar = make("i");
      bar.style.flexGrow = String(p.to - p.from + 1);
      bar.style.opacity = (0.04 + (most ? (0.96 * density(p)) / top : 0)).toFixed(2);
      bar.title = `${pieceText(p)}: ${short(p.load)} commands/s`;
      return bar;
    }),
  );
  const hottest = pieces.find((p) => most && density(p) === most);
  $("heat-sub").textContent = hottest
    ? `Load: the hottest are the ${pieceText(hottest)}, with ${short(hottest.load)} commands/s.`
    : "No load.";
}

export function showMaps() {
  const choice = $("keyspace");
  offerKeyspaces(
    choice,
    state.keyspaces.map((k) => k.name),
  );
  const keyspace = keyspaceNamed(choice.value);
  $("n-slots").textContent = isConvergent(keyspace)
    ? `the consensus ${keyspace.consensus} has no single leader`
    : "the leaders of the " + (keyspace?.sharding === "range" ? "key ranges" : "16,384 hash slots");
  $("key").placeholder = `Find a key of ${choice.value}…`;
  if (!leaderships()) return;
  (isConvergent(keyspace) ? showPeerSlots : showSlots)(state.ranges);
  showHeat(state.ranges);
}

$("keyspace").addEventListener("change", showMaps);
