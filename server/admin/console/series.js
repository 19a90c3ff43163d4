// Finds a time series and draws it.
import { askJson, reason } from "./api.js";
import { $, drawn, make } from "./page.js";
import { count, plain, textOf } from "./text.js";

const PLOT = { high: 240, top: 10, foot: 22, pixelsOfColumn: 2, dotsMax: 60 };
// A page without a question lists so many series, if it finds them soon. In order, keys of all types fill a request.
const OFFER = { series: 20, requests: 5, keysInOrder: 500 };
// `key` is percent-encoded. Only the newest question counts. `offered`: the page has made its first list.
const series = { asked: 0, key: null, plot: null, offered: false };
const seriesPath = () => `/v1/keyspaces/${encodeURIComponent($("series-keyspace").value)}/series`;
const labelsText = ({ labels }) =>
  labels.map((label) => textOf(label, "name") + "=" + textOf(label, "value")).join(" ");

function moment(ms) {
  const date = new Date(ms);
  return Number.isNaN(date.getTime())
    ? ms + " ms"
    : date
        .toISOString()
        .replace("T", " ")
        .replace(/(\.000)?Z/, "");
}

// The values get as few digits as tell them apart.
function axisTexts(values) {
  const written = (digits) =>
    values.map((v) => (Math.abs(v) >= 1e9 ? v.toExponential(digits - 1) : String(+v.toPrecision(digits))));
  let digits = 4;
  while (digits < 17 && new Set(written(digits)).size < new Set(values).size) ++digits;
  return written(digits);
}

// A column without a finite value breaks the line. Marks stand for NaN and the infinities.
function plotPaths(columns, x, y) {
  const paths = { spread: "", mean: "", dots: "", odd: "" },
    bottom = PLOT.high - PLOT.foot;
  columns.forEach((column, i) => {
    const at = x(column.first_ms / 2 + column.last_ms / 2),
      joined = columns[i - 1]?.finite > 0;
    if (column.inf) paths.odd += `M${at} ${PLOT.top}m-4 6l4 -6l4 6`;
    if (column.minus_inf) paths.odd += `M${at} ${bottom}m-4 -6l4 6l4 -6`;
    if (column.nan) paths.odd += `M${at} ${bottom}m-3 -3l6 6m0 -6l-6 6`;
    if (column.finite === 0) return;
    if (column.max > column.min) paths.spread += `M${at} ${y(column.min)}V${y(column.max)}`;
    paths.mean += `${joined ? "L" : "M"}${at} ${y(column.avg)}`;
    if (columns.length <= PLOT.dotsMax || !(joined || columns[i + 1]?.finite > 0))
      paths.dots += `M${at} ${y(column.avg)}h0`;
  });
  return Object.entries(paths).map(([name, d]) => drawn("path", { class: name, d }));
}

function drawPlot() {
  const svg = $("plot-picture"),
    columns = series.plot?.columns ?? [];
  svg.toggleAttribute("hidden", columns.length === 0);
  svg.replaceChildren();
  if (columns.length === 0) return;
  const finite = columns.filter((c) => c.finite > 0),
    first = columns[0].first_ms,
    last = columns.at(-1).last_ms;
  const low = Math.min(...finite.map((c) => c.min)),
    high = Math.max(...finite.map((c) => c.max));
  const levels = finite.length === 0 ? [] : low === high ? [low] : [low, low / 2 + high / 2, high],
    texts = axisTexts(levels);
  const left = 12 + 7 * Math.max(0, ...texts.map((text) => text.length)),
    right = svg.clientWidth - 6,
    bottom = PLOT.high - PLOT.foot;
  const share = (v, from, to) => (to / 2 > from / 2 ? (v / 2 - from / 2) / (to / 2 - from / 2) : 0.5); // halves cannot overflow
  const x = (ms) => (left + (right - left) * share(ms, first, last)).toFixed(1);
  const y = (value) => (bottom - (bottom - PLOT.top) * share(value, low, high)).toFixed(1);
  svg.append(
    drawn("path", { class: "grid", d: levels.map((v) => `M${left} ${y(v)}H${right}`).join("") }),
    ...plotPaths(columns, x, y),
  );
  levels.forEach((v, i) => svg.append(drawn("text", { x: left - 8, y: y(v), dy: 4, "text-anchor": "end" }, texts[i])));
  const times =
    first === last
      ? [[first, x(first), "middle"]]
      : [
          [first, right < 480 ? 0 : left, "start"],
          [last, right, "end"],
        ];
  for (const [ms, at, anchor] of times)
    svg.append(drawn("text", { x: at, y: PLOT.high - 4, "text-anchor": anchor }, moment(ms)));
}

function plotFacts({ columns }) {
  const sum = (name) => columns.reduce((all, column) => all + (column[name] ?? 0), 0);
  const odd = [
    ["nan", "NaN"],
    ["inf", "+∞"],
    ["minus_inf", "−∞"],
  ].filter(([name]) => sum(name) > 0);
  const samples = odd.reduce((all, [name]) => all + sum(name), sum("finite"));
  if (samples === 0) return "No samples in this time.";
  return [
    count(samples, "sample"),
    ...odd.map(([name, text]) => `${plain.format(sum(name))} × ${text}`),
    ...(samples > columns.length ? [`average, lowest and highest of ${count(columns.length, "column")}`] : []),
    "times in UTC",
  ].join(" · ");
}

// The result is null if the question has failed, or if a later one has been asked meanwhile.
async function askSeries(path) {
  const asked = ++series.asked;
  try {
    const answer = await askJson(seriesPath() + path);
    return asked === series.asked ? answer : null;
  } catch (error) {
    if (asked === series.asked) $("n-series").textContent = reason(error);
    return null;
  }
}

async function showPlot(key) {
  series.key = key;
  const hours = $("series-span").value,
    width = Math.max(1, Math.floor($("series-card").clientWidth / PLOT.pixelsOfColumn));
  const plot = await askSeries(
    `/plot?key=${key}&width=${width}` + (hours ? `&from=${Date.now() - hours * 3600e3}` : ""),
  );
  if (!plot) return;
  series.plot = plot;
  $("plot").hidden = false;
  $("plot-key").textContent = textOf(plot.series, "key");
  $("plot-labels").textContent = labelsText(plot.series);
  $("plot-facts").textContent = plotFacts(plot);
  for (const button of $("series-list").querySelectorAll("button"))
    button.ariaCurrent = button.value === key ? "true" : null;
  drawPlot();
}

function seriesItem(found) {
  const item = make("li"),
    button = item.appendChild(make("button"));
  button.value = found.key_escaped ?? encodeURIComponent(found.key);
  button.append(make("b", "", textOf(found, "key")), make("span", "", found.labels ? labelsText(found) : ""));
  button.addEventListener("click", () => showPlot(button.value));
  return item;
}

// The keys are searched as in the key browser, so this also finds series without labels.
async function listSome() {
  const asked = series.asked,
    request = { keyspace: $("series-keyspace").value, type: "series", limit: OFFER.series, cursor: "" },
    found = [];
  try {
    for (let left = OFFER.requests; left > 0 && request.cursor !== null && found.length < OFFER.series; --left) {
      const page = await askJson("/v1/keys/list", "POST", request);
      if (asked !== series.asked) return;
      found.push(...page.keys);
      request.cursor = page.next;
      if (page.ordered) request.limit = OFFER.keysInOrder;
    }
  } catch (error) {
    if (asked === series.asked) $("n-series").textContent = reason(error);
    return;
  }
  const isAll = found.splice(OFFER.series).length === 0 && request.cursor === null;
  found.sort((one, other) => textOf(one, "key").localeCompare(textOf(other, "key")));
  $("n-series").textContent =
    count(found.length, "series", "series") + (isAll ? "" : " so far; a key or labels find others");
  $("series-list").replaceChildren(...found.map(seriesItem));
  $("series-list").querySelector("button")?.click();
}

// Keys are read once for each visit of the page, so an open page makes no load.
export async function offerSeries() {
  if (series.offered) return;
  series.offered = true;
  if ($("series-words").value === "") await findSeries();
}

// Words with = are filters, unless they stand in double quotes. All others are a key.
async function findSeries(event) {
  event?.preventDefault();
  const words = $("series-words").value,
    quoted = /^"(.*)"$/.exec(words);
  Object.assign(series, { asked: series.asked + 1, key: null, plot: null });
  $("plot").hidden = true;
  $("series-list").replaceChildren();
  $("n-series").textContent = "";
  if (words === "") return listSome();
  if (quoted || !words.includes("=")) {
    await showPlot(encodeURIComponent(quoted ? quoted[1] : words));
    return;
  }
  const found = await askSeries("?filter=" + encodeURIComponent(words));
  if (!found) return;
  $("n-series").textContent =
    (found.total > found.series.length ? `the first ${found.series.length} of ` : "") +
    count(found.total, "series", "series");
  $("series-list").replaceChildren(...found.series.map(seriesItem));
  $("series-list").querySelector("button")?.click();
}

$("series-form").addEventListener("submit", findSeries);
$("series-keyspace").addEventListener("change", findSeries);
$("series-span").addEventListener("change", () => {
  if (series.key !== null) showPlot(series.key);
});
window.addEventListener("hashchange", () => (series.offered = false));
window.addEventListener("resize", drawPlot);
