// Draws lines over time into an SVG element, in the pixels that the element has.
import { drawn } from "./page.js";
import { timeOfDay } from "./text.js";

const TOP = 15,
  FOOT = 18,
  TICK_PIXELS = 62; // the least distance between two labels of times
const TICKS_MS = [15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14400, 21600, 43200].map((s) => s * 1000);

// The top of an axis: 1, 2, 4 or 6 times a power of ten, in the unit in which its label is written.
function roundUp(value, base) {
  const unit = base ** Math.max(0, Math.floor(Math.log(value) / Math.log(base))),
    power = 10 ** Math.floor(Math.log10(value / unit));
  return unit * power * [1, 2, 4, 6, 10].find((step) => unit * power * step >= value);
}

// The ticks lie on round times of the browser's zone.
function timeTicks({ from, to }, width) {
  const step = TICKS_MS.find((ms) => (width * ms) / (to - from) >= TICK_PIXELS) ?? TICKS_MS.at(-1),
    zone = new Date(to).getTimezoneOffset() * 60000,
    ticks = [];
  for (let at = Math.ceil((from - zone) / step) * step + zone; at <= to; at += step)
    ticks.push([at, step < 60000 ? timeOfDay(at) : timeOfDay(at).slice(0, 5)]);
  return ticks;
}

// Cuts a line into runs of [x, y]. It breaks where a value is null, and where the node has recorded nothing.
function runsOf(values, time, x, y) {
  const runs = [];
  values.forEach((value, i) => {
    if (value === null) return;
    const joined = i > 0 && values[i - 1] !== null && time.at[i] - time.at[i - 1] <= 3 * time.step;
    if (!joined) runs.push([]);
    runs.at(-1).push([x(time.at[i]).toFixed(1), y(value).toFixed(1)]);
  });
  return runs;
}

// `time`: {from, to, step, at: the time of each point, shaded: whether a node is missing in each point}.
// `lines`: [{className, values, filled}]. `axis`: {label, least: its lowest top, base: the factor between its units}.
// `marked` is the index of the point under the pointer, or null.
export function drawChart(svg, time, lines, axis, marked) {
  const width = svg.clientWidth,
    bottom = svg.clientHeight - FOOT;
  const most = lines.reduce((high, line) => Math.max(high, ...line.values), axis.least),
    top = roundUp(most, axis.base ?? 1000);
  const x = (ms) => Math.max(0, (width * (ms - time.from)) / (time.to - time.from)),
    y = (value) => bottom - ((bottom - TOP) * value) / top;
  const shades = time.at.map((at, i) =>
    time.shaded[i]
      ? `M${x(time.at[i - 1] ?? at - time.step)} ${TOP}H${x(at)}V${bottom}H${x(time.at[i - 1] ?? at - time.step)}Z`
      : "",
  );
  const parts = [
    drawn("path", { class: "shade", d: shades.join("") }),
    drawn("path", { class: "grid", d: [0, top / 2, top].map((v) => `M0 ${Math.round(y(v)) + 0.5}H${width}`).join("") }),
    drawn("text", { class: "peak", x: 0, y: TOP - 4 }, axis.label(top)),
  ];
  for (const [at, text] of timeTicks(time, width)) {
    const half = 3.5 * text.length;
    if (x(at) >= half && x(at) <= width - half)
      parts.push(drawn("text", { x: x(at), y: bottom + 14, "text-anchor": "middle" }, text));
  }
  for (const { className, values, filled } of lines) {
    const runs = runsOf(values, time, x, y),
      area = (run) => `M${run[0][0]},${bottom}L${run.join("L")}V${bottom}Z`;
    if (filled) parts.push(drawn("path", { class: "area " + className, d: runs.map(area).join("") }));
    const dots = runs.filter((run) => run.length === 1);
    parts.push(
      drawn("path", { class: "curve " + className, d: runs.map((run) => "M" + run.join("L")).join("") }),
      drawn("path", { class: "dots " + className, d: dots.map(([point]) => `M${point}h0`).join("") }),
    );
  }
  if (marked !== null) parts.push(drawn("path", { class: "cursor", d: `M${x(time.at[marked])} ${TOP}V${bottom}` }));
  svg.replaceChildren(...parts);
}
