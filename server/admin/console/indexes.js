// The secondary indexes, and a query that shows which ranges it has asked.
import { askJson, explained, reason } from "./api.js";
import { encodedOf } from "./bytes.js";
import { keyAddress } from "./keys.js";
import { $, holding, linkTo, make } from "./page.js";
import { fillTable } from "./tables.js";
import { count, plain, sentence, textOf } from "./text.js";

const SCOPES = { local: "local", global: "global", async: "global, async" };
const WAYS = { "all ranges": "The query read all ranges", term: "The query read the range of one term", keys: "The query read only the keys that it names" };
const PAGE_HITS = 25;
let known = [];
let query = null; // The newest request: its index, words and offset, and the offset of the next page.

// As one word of a command line, whatever it holds.
const word = (text) =>
  `"${[...new TextEncoder().encode(text)].map((byte) => "\\x" + byte.toString(16).padStart(2, "0")).join("")}"`;
const text = (reply) => (reply ? textOf(reply, "text") : "…");

function named(reply) {
  const pairs = new Map();
  for (let at = 0; at + 1 < (reply?.items ?? []).length; at += 2) pairs.set(text(reply.items[at]), reply.items[at + 1]);
  return pairs;
}

function indexRow(index) {
  const fields = index.fields.map((field) => `${field.alias} ${field.type}${field.unique ? " UNIQUE" : ""}`),
    state = { ready: "ready", building: `building, ${index.percent} %`, failed: "failed: " + index.failure };
  return holding(
    "tr",
    "",
    make("td", "", index.name),
    make("td", "", index.aliases.join(", ") || "–"),
    make("td", "", index.keyspace),
    make("td", "", SCOPES[index.scope]),
    make("td", "", index.prefixes.join(" ") || "all keys"),
    make("td", "command", fields.join(", ")),
    make("td", "", state[index.state]),
  );
}

export async function showIndexes() {
  const { indexes } = await askJson("/v1/indexes"),
    label = (index) => (index.keyspace === "default" ? index.name : `${index.name} (${index.keyspace})`),
    labels = indexes.map(label),
    choice = $("query-index");
  $("indexes-card").hidden = indexes.length === 0;
  $("no-indexes").hidden = indexes.length > 0;
  $("n-indexes").textContent = plain.format(indexes.length);
  fillTable("indexes", indexes.map(indexRow));
  if (JSON.stringify(labels) !== JSON.stringify(known.map(label))) {
    const chosen = choice.value;
    choice.replaceChildren(...labels.map((name) => new Option(name, name, false, name === chosen)));
  }
  known = indexes;
}

export function indexesFailed(error) {
  $("n-indexes").textContent = reason(error);
}

function rangeChip(reply) {
  const asked = named(reply),
    term = text(asked.get("role")) === "term",
    documents = Number(text(asked.get("documents"))),
    how = text(asked.get("by_scan")) === "1" ? " by scan" : "";
  return make(
    "li",
    term ? "term" : documents > 0 ? "read" : "",
    `range ${text(asked.get("range"))}: ${term ? "the term" : count(documents, "document") + how}`,
  );
}

function showAnswer(reply) {
  if (reply.type !== "array") return void ($("query-facts").textContent = text(reply) || "No reply in time.");
  const [total, ...hits] = reply.items[0].items,
    profile = named(reply.items[1]),
    rows = [];
  for (let at = 0; at < hits.length; at += 2) {
    const fields = [...named(hits[at + 1])].map(([name, value]) => `${name}=${text(value)}`);
    const key = linkTo(keyAddress(query.index.keyspace, encodedOf(hits[at], "text")), text(hits[at]));
    rows.push(holding("tr", "", holding("td", "", key), make("td", "command", fields.join("  "))));
  }
  fillTable("query-hits", rows);
  $("query-hits").hidden = rows.length === 0;
  $("query-ranges").replaceChildren(...(profile.get("ranges")?.items ?? []).map(rangeChip));
  const took = profile.size ? ` in ${(Number(text(profile.get("time_us"))) / 1000).toFixed(1)} ms` : "";
  const all = Number(text(total)),
    end = query.offset + rows.length,
    shown = rows.length > 0 && rows.length < all ? `; these are ${plain.format(query.offset + 1)} to ${plain.format(end)}` : "";
  $("query-pages").hidden = query.offset === 0 && end >= all;
  $("query-previous").disabled = query.offset === 0;
  $("query-next").disabled = end >= all;
  query.next = Math.max(end, query.offset + 1); // Long documents may have cut the reply short.
  $("query-facts").textContent =
    `${count(all, "hit")}${took}${shown}. ${WAYS[text(profile.get("way"))] ?? "The rest of the reply is left out"}.`;
}

async function runQuery(wanted) {
  const { index, words, offset } = (query = wanted);
  $("query-previous").disabled = $("query-next").disabled = true;
  try {
    const { replies } = await askJson("/v1/commands", "POST", {
      commands: [`FT.PROFILE ${word(index.name)} SEARCH QUERY ${word(words)} LIMIT ${offset} ${PAGE_HITS}`],
      keyspace: index.keyspace,
      password: $("command-password").value,
    });
    if (query === wanted) showAnswer(replies[0]);
  } catch (error) {
    if (query !== wanted) return;
    const locked = error.problem?.field === "password";
    $("query-facts").textContent = locked ? sentence(reason(error)) + ". Enter it under Commands." : explained(error);
  }
}

$("query-form").addEventListener("submit", (event) => {
  event.preventDefault();
  const index = known[$("query-index").selectedIndex];
  if (!index) return;
  $("query-hits").hidden = $("query-pages").hidden = true;
  $("query-ranges").replaceChildren();
  $("query-facts").textContent = "Asking…";
  runQuery({ index, words: $("query-words").value.trim() || "*", offset: 0 });
});
$("query-next").addEventListener("click", () => runQuery({ ...query, offset: query.next }));
$("query-previous").addEventListener("click", () => runQuery({ ...query, offset: Math.max(0, query.offset - PAGE_HITS) }));
