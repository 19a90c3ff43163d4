// The charts of the load over time: of the whole cluster on the overview, and node by node on the page of nodes.
import { askJson } from "./api.js";
import { drawChart } from "./chart.js";
import { $, colour, drawn, holding, make, nodeLabel, nodeName, state } from "./page.js";
import { redraw } from "./redraw.js";
import { bytes, count, seconds, short, timeOfDay } from "./text.js";

const SPANS_S = { "5m": 300, "1h": 3600, "24h": 86400 };
const SHORTEST_MS = 60000; // A node that has just started does not spread its few points over a whole chart.
const NODES_NAMED = 3; // A chart of nodes gives the values of so many, the highest first.
let span = "1h";

// `parts` writes a value as its number and its unit. The other members are those of an axis of drawChart().
function unit(parts, least, base = 1000) {
  const label = (value) =>
    parts(value)
      .join(" ")
      .replace(/\.0+(?!\d)/, "")
      .replace(" /", "/");
  return { parts, least, base, label };
}
const RATE = unit((n) => [short(n), "/s"], 10),
  NUMBER = unit((n) => [short(n), ""], 2),
  TIME = unit((us) => seconds(us / 1e6), 100),
  SHARE = unit((percent) => [percent.toFixed(percent < 10 ? 1 : 0), "%"], 100),
  SIZE = unit(bytes, 1024, 1024);

const latency = (id, title) => ({
  id,
  title,
  hint: "p99",
  unit: TIME,
  of: (figures) => figures[id + "_us"]?.p99 ?? null,
  lower: (figures) => figures[id + "_us"]?.p50 ?? null,
  detail: (figures) =>
    figures[id + "_us"] ? "median " + TIME.label(figures[id + "_us"].p50) : "none in this interval",
});
const COMMANDS = {
  id: "commands",
  title: "Commands",
  unit: RATE,
  of: (figures) => figures.commands_per_s,
  detail: (figures) => "from " + count(figures.connections, "client"),
};
const BUSY = {
  id: "busy",
  title: "Event loop",
  hint: "busy",
  unit: SHARE,
  of: (figures) => 100 * figures.busy_share,
  detail: () => "on the busiest node",
};
const OF_CLUSTER = [COMMANDS, latency("read", "Reads"), latency("write", "Writes"), BUSY];
const OF_NODES = [
  ...OF_CLUSTER,
  { id: "clients", title: "Clients", unit: NUMBER, of: (figures) => figures.connections },
  { id: "syncs", title: "Log syncs", unit: RATE, of: (figures) => figures.log_syncs_per_s },
  { id: "memory", title: "Memory", unit: SIZE, of: (figures) => figures.memory_bytes },
  { id: "disk", title: "Disk", unit: SIZE, of: (figures) => figures.disk_bytes },
];

function nodesText(ids) {
  const sorted = [...ids].sort((a, b) => a - b);
  return (sorted.length === 1 ? "Node " : "Nodes ") + new Intl.ListFormat("en").format(sorted.map(String));
}

function missingText({ points, latest }) {
  const now = latest?.missing ?? [],
    earlier = new Set(points.flatMap((point) => point.missing).filter((node) => !now.includes(node)));
  return [
    ...(now.length ? [`${nodesText(now)} ${now.length === 1 ? "is" : "are"} missing from these figures.`] : []),
    ...(earlier.size ? [`${nodesText(earlier)} ${earlier.size === 1 ? "was" : "were"} missing in shaded times.`] : []),
  ].join(" ");
}

// A row of charts over one axis of time. Pointing at one of them shows that moment in all.
class Charts {
  constructor(name, kinds, byNode) {
    Object.assign(this, { name, byNode, history: null, young: false, pointedAt: null });
    this.tiles = kinds.map((kind) => this.makeTile(kind));
    $(name + "-charts").append(...this.tiles.map((tile) => tile.card));
    new ResizeObserver(() => this.draw()).observe($(name + "-charts"));
  }

  makeTile(kind) {
    const svg = drawn("svg", { class: "chart", role: "img", "aria-label": kind.title + " over time" }),
      values = make("div", "values");
    const card = holding(
      "article",
      "card tile",
      holding("h2", "", kind.title + " ", make("small", "", kind.hint)),
      values,
      svg,
    );
    card.id = `${this.name}-${kind.id}`;
    svg.addEventListener("pointermove", (event) =>
      this.pointAt((event.clientX - svg.getBoundingClientRect().x) / svg.clientWidth),
    );
    svg.addEventListener("pointerleave", () => this.pointAt(null));
    return { kind, card, values, svg };
  }

  pointAt(share) {
    this.pointedAt = share;
    this.draw();
  }

  // While a finer span holds all that the node has recorded, that one is asked for. The result is the newest point.
  async refresh() {
    const self = state.nodes.find((node) => node.self),
      uptime = self?.facts?.uptime_s ?? 0;
    const asked = Object.keys(SPANS_S).find((name) => name === span || uptime < SPANS_S[name]);
    this.history = await askJson(`/v1/cluster/history?span=${asked}&nodes=${this.byNode}`);
    this.young = uptime < SPANS_S[span] && `since node ${self?.id ?? ""} started`;
    $(this.name + "-missing").textContent = missingText(this.history);
    this.draw();
    return this.history.latest;
  }

  draw() {
    if (!this.history || !$(this.name + "-charts").checkVisibility()) return;
    const { points, latest, now_ms: to, span_ms: longest, step_ms: step } = this.history,
      at = points.map((point) => point.at_ms);
    const from = to - Math.min(longest, Math.max(SHORTEST_MS, to - (at[0] ?? to))),
      time = { from, to, step, at, shaded: points.map((point) => point.missing.length > 0) };
    const distance = (i) => Math.abs(at[i] - from - this.pointedAt * (to - from)),
      marked =
        this.pointedAt === null || !at.length
          ? null
          : at.reduce((best, _, i) => (distance(i) < distance(best) ? i : best), 0);
    const point = marked === null ? latest : points[marked],
      nodes = [...new Set(points.flatMap((one) => (one.nodes ?? []).map(({ node }) => node)))].sort((a, b) => a - b);
    $(this.name + "-recorded").textContent =
      marked !== null
        ? "at " +
          timeOfDay(point.at_ms) +
          (point.missing.length ? ", without " + nodesText(point.missing).toLowerCase() : "")
        : latest === null
          ? "waiting for the first samples"
          : this.young || "";
    if (this.byNode) redraw($("nodes-legend"), ...nodes.map((node) => holding("li", "", nodeName(node))));
    for (const { kind, values, svg } of this.tiles) {
      redraw(values, ...(this.byNode ? nodeValues(kind, point) : clusterValues(kind, point)));
      drawChart(
        svg,
        time,
        this.byNode ? nodeLines(kind, points, nodes) : clusterLines(kind, points),
        kind.unit,
        marked,
      );
    }
  }
}

function clusterValues(kind, point) {
  const value = point ? kind.of(point.cluster) : null,
    [number, name] = value === null ? ["–", ""] : kind.unit.parts(value);
  return [
    holding("p", "figure", make("b", "", number), make("span", "", name)),
    make("p", "sub", point ? kind.detail(point.cluster) : "\u00a0"),
  ];
}

function nodeValues(kind, point) {
  const known = (point?.nodes ?? [])
    .map(({ node, figures }) => [node, kind.of(figures)])
    .filter(([, value]) => value !== null);
  const named = known.length > NODES_NAMED ? known.sort((a, b) => b[1] - a[1]).slice(0, NODES_NAMED) : known;
  const spans = named.map(([node, value]) => {
    const text = holding("span", "who", make("i", "swatch " + colour(node)), kind.unit.label(value));
    text.title = nodeLabel(node);
    return text;
  });
  return [holding("p", "sub each", ...(spans.length ? spans : ["none"]))];
}

const clusterLines = (kind, points) => [
  ...(kind.lower ? [{ className: "n0 lower", values: points.map((point) => kind.lower(point.cluster)) }] : []),
  { className: "n0", filled: true, values: points.map((point) => kind.of(point.cluster)) },
];

const nodeLines = (kind, points, nodes) =>
  nodes.map((id) => ({
    className: state.order.has(id) ? colour(id) : "former",
    values: points.map((point) => {
      const own = point.nodes.find(({ node }) => node === id);
      return own ? kind.of(own.figures) : null;
    }),
  }));

export const clusterCharts = new Charts("cluster", OF_CLUSTER, false),
  nodeCharts = new Charts("nodes", OF_NODES, true);

const spanButtons = document.querySelectorAll(".spans button");
function chooseSpan(name) {
  span = name;
  for (const button of spanButtons) button.ariaPressed = String(button.value === span);
  state.stale = true;
}
for (const button of spanButtons) button.addEventListener("click", () => chooseSpan(button.value));
chooseSpan(span);
