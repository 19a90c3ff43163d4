// The protocol of one range: how far each replica is, and what the replicas have done, in one order.
import { askJson } from "./api.js";
import { $, colour, holding, make, nodeName, state } from "./page.js";
import { redraw } from "./redraw.js";
import { age, plain, sentence, termText, termWord, timeOfDay } from "./text.js";

const PAUSE_MS = 1000; // a longer one between two events gets a line of its own
const PHASE = /^((?:phase \w+|discovery|synchronization|broadcast|read repair|anti-entropy): )?(.*)/s;
// Within one millisecond and one term, a cause stands before its effect.
const STAGES = [
  ["transfer"],
  ["told-to-campaign", "leader-lost"],
  ["candidate", "prepare", "discovery"],
  ["stepped-down"],
  ["vote-granted", "promise", "epoch-accepted", "vote-refused"],
  ["vote-counted", "promise-counted", "epoch-counted"],
  ["better-history", "gaps-filled", "accept", "synchronization", "leader"],
  ["follower", "truncated"],
  ["first-commit", "broadcast"],
  ["pre-vote"],
  ["pre-vote-granted", "pre-vote-refused"],
];
const ROLE_AFTER = {
  "pre-vote": "candidate",
  candidate: "candidate",
  prepare: "candidate",
  discovery: "candidate",
  leader: "leader",
  follower: "follower",
  "no-leader": "follower",
  "stepped-down": "follower",
  "vote-granted": "follower",
  promise: "follower",
  "epoch-accepted": "follower",
};
const TONES = [
  ["good", /^(leader|first-commit|broadcast|mended|filled|read-repair|hint-delivered|rows-fetched|site-.*)$/],
  ["bad", /^(leader-lost|.*suspect|damaged|.*-failed)$/],
  ["warn", /^(.*-refused|truncated|gaps-filled|stepped-down|no-leader|hint-noted|merkle-differs)$/],
];

const seen = { range: null, events: new Map(), drawn: "", atEnd: true }; // `events`: by node; those of a silent one stay
const stage = (event) => STAGES.findIndex((kinds) => kinds.includes(event.kind));
const earlier = (a, b) => a.time_ms - b.time_ms || a.term - b.term || stage(a) - stage(b);

// The order of each replica's own events is kept, whatever the clocks say.
function merged(byNode) {
  const queues = [...byNode].map(([node, events]) => events.map((event) => ({ ...event, node }))),
    all = [];
  for (;;) {
    const [next] = queues.filter((queue) => queue.length > 0).sort((a, b) => earlier(a[0], b[0]));
    if (!next) return all;
    all.push(next.shift());
  }
}

function positionBar(replica, low, high) {
  return holding(
    "div",
    "position",
    ...["last", "commit", "applied"].map((name) => {
      const bar = make("i", name + " " + colour(replica.node));
      bar.style.width = ((100 * (replica[name] - low)) / Math.max(1, high - low)).toFixed(1) + "%";
      return bar;
    }),
  );
}

function replicaCard(replica, answer) {
  const word = termWord(answer.consensus),
    peers = word ? answer.replicas : [replica];
  // The bars show the end of the log, where the replicas differ.
  const high = Math.max(...peers.map((r) => r.last)),
    least = Math.min(...peers.map((r) => r.applied));
  const low = Math.max(0, least - Math.max(10, high - least));
  const head = holding(
    "div",
    "name",
    nodeName(replica.node),
    make("em", "", word ? `${word} ${termText(answer.consensus, replica.term)}` : "a log of its own"),
    make("span", "tag " + replica.role, replica.role),
  );
  const places = [
    ["applied", "Applied"],
    ["commit", "Commit"],
    ["last", "Log"],
  ].map(([name, label]) =>
    holding(
      "span",
      "",
      make("i", `swatch ${name} ${colour(replica.node)}`),
      label,
      make("b", "", plain.format(replica[name])),
    ),
  );
  return holding("div", "node", head, positionBar(replica, low, high), holding("div", "places", ...places));
}

function silentCard(node) {
  const up = state.nodes.some((n) => n.id === node && n.state === "reachable");
  return holding(
    "div",
    "node down",
    holding("div", "name", nodeName(node), make("span", "tag unreachable", up ? "silent" : "down")),
    make(
      "p",
      "count",
      up ? "It has not answered, or its version reports no events." : "Only the events that this page has already seen are shown.",
    ),
  );
}

// A line for each replica, as thick as its role. The event is a dot, and its message an arrow.
function lanes(nodes, roles, event) {
  const box = holding(
    "span",
    "lanes",
    ...nodes.map((node) => holding("span", "lane", make("i", `line ${roles.get(node) ?? ""} ${colour(node)}`))),
  );
  if (!event) return box;
  const own = nodes.indexOf(event.node),
    other = nodes.indexOf(event.to ?? event.from);
  box.children[own].append(make("i", "mark " + colour(event.node)));
  if (other < 0 || other === own) return box;
  const arrow = make("i", "arrow " + ((event.to !== null) === other > own ? "right" : "left"));
  arrow.style.left = (100 * (Math.min(own, other) + 0.5)) / nodes.length + "%";
  arrow.style.width = (100 * Math.abs(other - own)) / nodes.length + "%";
  box.append(arrow);
  return box;
}

function eventRow(event, nodes, roles) {
  const tone = TONES.find(([, kinds]) => kinds.test(event.kind))?.[0] ?? "";
  const [, phase, rest] = PHASE.exec(event.text),
    clock = timeOfDay(event.time_ms, 3);
  const text = holding("span", "says", phase ? sentence(phase) : "", make("b", "", "Node " + event.node), " " + rest);
  if (event.last_ms - event.time_ms >= PAUSE_MS) text.append(make("small", "", " until " + timeOfDay(event.last_ms)));
  const row = holding(
    "li",
    "event",
    holding("time", "", clock.slice(0, -4), make("span", "", clock.slice(-4))),
    lanes(nodes, roles, event),
    text,
    make("span", "tag " + tone, event.kind),
  );
  Object.assign(row.dataset, { kind: event.kind, node: event.node });
  return row;
}

function drawTimeline(nodes) {
  const roles = new Map(),
    rows = [];
  let before = Infinity;
  for (const event of merged(seen.events)) {
    const pause = event.time_ms - before;
    if (pause >= PAUSE_MS)
      rows.push(
        holding("li", "pause", make("time"), lanes(nodes, roles), make("span", "says", age(pause / 1000) + " later")),
      );
    // A leader that has died cannot tell it.
    if (event.kind === "leader") for (const [node, role] of roles) if (role === "leader") roles.set(node, "follower");
    if (event.kind === "follower" && seen.events.get(event.from)?.length === 0) roles.set(event.from, "leader");
    if (ROLE_AFTER[event.kind]) roles.set(event.node, ROLE_AFTER[event.kind]);
    rows.push(eventRow(event, nodes, roles));
    before = event.time_ms;
  }
  const heads = holding("span", "lanes", ...nodes.map((node) => make("b", "lane", node)));
  const list = $("timeline"),
    top = list.scrollTop;
  list.replaceChildren(
    holding("li", "heads", make("time", "", "Node"), heads, make("span", "says", rows.length ? "" : "No events yet.")),
    ...rows,
  );
  list.scrollTop = seen.atEnd ? list.scrollHeight : top;
}

export function forgetTimeline() {
  Object.assign(seen, { range: null, events: new Map(), drawn: "", atEnd: true });
  for (const id of ["timeline", "replicas", "n-events"]) $(id).replaceChildren();
  $("protocol-card").hidden = true;
}

// The result: the nodes with a replica; null if another range is wanted by now.
export async function showTimeline(range) {
  seen.range = range;
  const answer = await askJson(`/v1/ranges/${range}/events?replicas=all`);
  if (seen.range !== range) return null;
  $("protocol-card").hidden = false;
  const nodes = [...answer.replicas.map((r) => r.node), ...answer.unreachable].sort((a, b) => a - b);
  const replicaOn = (node) => answer.replicas.find((r) => r.node === node);
  seen.events = new Map(nodes.map((node) => [node, replicaOn(node)?.events ?? seen.events.get(node) ?? []]));
  $("n-events").textContent = answer.consensus + ": the newest steps of each replica, the last at the bottom";
  redraw(
    $("replicas"),
    ...nodes.map((node) => (replicaOn(node) ? replicaCard(replicaOn(node), answer) : silentCard(node))),
  );
  const picture = JSON.stringify([[...seen.events], [...state.order]]);
  if (picture !== seen.drawn) drawTimeline(nodes);
  seen.drawn = picture;
  return nodes;
}

// The timeline follows its end until the reader leaves it.
$("timeline").addEventListener("scroll", ({ target }) => {
  seen.atEnd = target.scrollTop + target.clientHeight >= target.scrollHeight - 8;
});
window.addEventListener("resize", () => {
  if (seen.atEnd) $("timeline").scrollTop = $("timeline").scrollHeight;
});
