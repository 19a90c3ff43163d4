// The list of the key browser. Its address is #keys/KEYSPACE/PREFIX/KEY, with each part percent-encoded.
// A PREFIX with *, ? or [ is a pattern. One of those that was typed as \xNN stays encoded, and stands for itself.
import { askJson, explained } from "./api.js";
import { bytesElement, compareBytes, encodedOf, encodeTyped, typedOf } from "./bytes.js";
import { countKeys, forgetCount } from "./key_counts.js";
import { $, holding, linkTo, make, offerKeyspaces, state } from "./page.js";
import { keyed, redraw } from "./redraw.js";
import { fillTable, markSorting, sortOnClick } from "./tables.js";
import { count, expiryText, sizeText } from "./text.js";
import { closeValue, openValue, refreshValue } from "./value.js";

const PAGE_KEYS = 50,
  KEY_CHARACTERS = 600; // A row shows so much of a key's percent-encoded form. The value's card shows all.
// `left`: another page has shown meanwhile, so the keys are read anew.
// `cursors` has the cursor of each page up to the one that shows. Only the search with the newest `turn` counts.
const list = {
  keyspace: null,
  prefix: null,
  key: undefined,
  cursors: [""],
  next: null,
  turn: 0,
  stops: false,
  left: false,
  rows: [], // The keys of the page that shows.
  sort: ["key", 1],
};

const listAddress = (keyspace = list.keyspace, prefix = list.prefix) =>
  `#keys/${encodeURIComponent(keyspace)}/${prefix}`;

// The address that opens a key, which is percent-encoded, beside the list of the keys that begin with it.
export const keyAddress = (keyspace, key) => `${listAddress(keyspace, literal(key))}/${key}`;

const ENCODED_WILDCARD = /(%2a|%3f|%5b)/i;
const literal = (prefix) => prefix.replaceAll("*", "%2A");
const isPattern = (prefix) => /[*?[]/.test(prefix);
const PLAIN_IN_PATTERN = /%2a|%3f|%5b|%5c/gi; // An encoded wildcard and a backslash stand for themselves.
const typedPrefix = (prefix) =>
  prefix
    .split(ENCODED_WILDCARD)
    .map((part, i) => (i % 2 ? "\\x" + part.slice(1).toLowerCase() : typedOf(part)))
    .join("");
const encodePrefix = (typed) =>
  typed
    .split(/([?[])/)
    .map((part, i) => (i % 2 ? part : encodeTyped(part)))
    .join("");
const wantedKeys = () => ({
  keyspace: list.keyspace,
  ...(isPattern(list.prefix) ? { pattern: list.prefix.replace(PLAIN_IN_PATTERN, "%5C$&") } : { prefix: list.prefix }),
  ...($("keys-type").value ? { type: $("keys-type").value } : {}),
});

// The start of a key's name, for a row of a table. `found` has the member `key` or `key_escaped`.
export const keyLabel = (found) =>
  bytesElement(
    found.key === undefined
      ? found.key_escaped.slice(0, KEY_CHARACTERS).replace(/%.?$/, "")
      : encodeURIComponent(found.key.slice(0, KEY_CHARACTERS).toWellFormed()),
  );

function keyRow(found) {
  const key = encodedOf(found, "key");
  const row = holding(
    "tr",
    key === list.key ? "found" : "",
    holding("td", "key", linkTo(`${listAddress()}/${key}`, keyLabel(found))),
    holding("td", "", make("span", "tag", found.type)),
    make("td", "num", found.bytes === null ? "–" : sizeText(found.bytes)),
    make(
      "td",
      found.ttl_ms === null ? "num count" : "num",
      expiryText(found.ttl_ms === null ? null : found.ttl_ms - (performance.now() - found.readAt)),
    ),
    holding("td", "num", found.range === null ? "–" : linkTo("#range/" + found.range, found.range)),
  );
  return keyed(key, row);
}

// The list is read only when the user asks, so each row counts its expiry down from this moment.
const stamped = (found) => ({ ...found, readAt: performance.now() });

const COMPARISONS = {
  key: (a, b) => compareBytes(encodedOf(a, "key"), encodedOf(b, "key")),
  type: (a, b) => a.type.localeCompare(b.type),
  size: (a, b) => a.bytes - b.bytes,
  expiry: (a, b) => (a.ttl_ms ?? Number.MAX_VALUE) - (b.ttl_ms ?? Number.MAX_VALUE),
  range: (a, b) => a.range - b.range,
};

// Only the page is sorted. Which keys are on it depends on the keyspace's own order.
function showRows() {
  const [column, direction] = list.sort,
    compare = (a, b) => direction * COMPARISONS[column](a, b) || COMPARISONS.key(a, b);
  fillTable("keys", list.rows.toSorted(compare).map(keyRow));
  markSorting("keys", list.sort);
}

// The open key is read again and again, and its row must not contradict its card.
function updateRow(found) {
  const isIt = (row) => encodedOf(row, "key") === encodedOf(found, "key");
  list.rows = list.rows.flatMap((row) => (!isIt(row) ? [row] : found.type === "none" ? [] : [stamped(found)]));
  showRows();
}

function showOtherKeyspaces(rules) {
  const link = ({ keyspace, prefix }) => linkTo(listAddress(keyspace, literal(prefix)), bytesElement(prefix), " in " + keyspace),
    parts = rules.flatMap((rule, i) => [i ? ", " : "Prefix rules keep further keys in other keyspaces: ", link(rule)]);
  redraw($("keys-elsewhere"), ...parts);
}

function showPage(page, searching) {
  const percent = page.searched === null ? "" : ` ${Math.floor(100 * page.searched)} % of the keyspace is searched.`;
  $("keys").hidden = page.keys.length === 0;
  list.rows = page.keys;
  showRows();
  showOtherKeyspaces(page.elsewhere);
  const isPartial = page.next !== null || list.cursors.length > 1;
  $("keys-status").textContent = searching
    ? `Searching: ${count(page.keys.length, "key")} so far.${percent}`
    : `Page ${list.cursors.length}: ${count(page.keys.length, "key")}` +
      (isPartial && !page.ordered ? ", sorted within this page" : "") +
      (page.next === null ? ". That is all." : page.keys.length < PAGE_KEYS ? "." + percent : "");
  $("keys-progress").firstChild.style.width = 100 * (page.searched ?? 0) + "%";
  const ofType = $("keys-type").value && " of the type " + $("keys-type").value;
  const none = !searching && page.keys.length === 0 && page.hidden === 0 && page.next === null;
  $("keys-note").textContent = [
    ...(none
      ? [
          list.cursors.length > 1
            ? "There is no further key."
            : list.prefix
              ? `No key${ofType}${page.elsewhere.length ? " in " + page.keyspace : ""} ${isPattern(list.prefix) ? "matches" : "begins with"} that.`
              : `This keyspace has no keys${ofType}.`,
        ]
      : []),
    ...(page.hidden ? [`Your rules hide ${count(page.hidden, "key")} of this page.`] : []),
    ...(page.keyspace !== list.keyspace ? [`A prefix rule keeps these keys in the keyspace ${page.keyspace}.`] : []),
  ].join(" ");
}

function showButtons(searching) {
  $("keys-stop").hidden = $("keys-progress").hidden = !searching;
  $("keys-previous").disabled = searching || list.cursors.length === 1;
  $("keys-next").disabled = searching || list.next === null;
}

// The node searches only briefly for each request. This asks again until the page is full, the keys are at their end,
// or the user stops it or leaves. With `counts` the total follows, so that it does not delay the page.
async function loadPage(counts = false) {
  const turn = ++list.turn;
  let page = { keys: [], hidden: 0, next: list.cursors.at(-1) };
  Object.assign(list, { next: null, stops: false });
  $("keys-status").textContent = "Searching…";
  $("keys-rows").scrollTop = 0;
  $("keys-previous").disabled = $("keys-next").disabled = true;
  try {
    for (let searching = true; searching;) {
      const request = { ...wantedKeys(), cursor: page.next, limit: PAGE_KEYS - page.keys.length };
      const more = await askJson("/v1/keys/list", "POST", request);
      if (turn !== list.turn) return;
      page = { ...more, keys: [...page.keys, ...more.keys.map(stamped)], hidden: page.hidden + more.hidden };
      list.next = page.next;
      searching = page.next !== null && page.keys.length < PAGE_KEYS && !list.stops && $("keys-card").checkVisibility();
      showPage(page, searching);
      showButtons(searching);
    }
    if (counts && !list.stops) countKeys(wantedKeys(), (prefix) => listAddress(list.keyspace, literal(prefix)));
  } catch (error) {
    if (turn !== list.turn) return;
    $("keys").hidden = page.keys.length === 0;
    $("keys-status").textContent = "The search has failed.";
    $("keys-note").textContent = explained(error);
    showButtons(false);
  }
}

function search(keyspace, prefix) {
  Object.assign(list, { keyspace, prefix, cursors: [""] });
  $("keys").hidden = true;
  $("keys-note").textContent = $("keys-elsewhere").textContent = "";
  $("keys-prefix").value = typedPrefix(prefix);
  $("value-close").href = listAddress();
  forgetCount();
  loadPage(true);
}

// Follows the address. Only the open key is read without being asked for, because a search may pass all keys.
export function showKeys() {
  const [, named, prefix = "", key] = location.hash.split("/"),
    keyspace = named ? unescape(named) : "default",
    names = state.keyspaces.filter((k) => k.number !== null).map((k) => k.name);
  const moved = keyspace !== list.keyspace || prefix !== list.prefix;
  offerKeyspaces($("keys-keyspace"), names.includes(keyspace) ? names : [...names, keyspace]);
  if (!moved && key === list.key && !list.left) {
    showRows();
    return void refreshValue();
  }
  $("keys-keyspace").value = keyspace;
  list.key = key;
  if (moved) search(keyspace, prefix);
  else if (list.left) loadPage(true);
  list.left = false;
  showRows();
  if (key === undefined) closeValue();
  else openValue(keyspace, key, { changed: () => loadPage(true), read: updateRow });
}

function find(event) {
  event.preventDefault();
  list.keyspace = null; // The same search is made anew.
  location.hash = listAddress($("keys-keyspace").value, encodePrefix($("keys-prefix").value));
  showKeys();
}

window.addEventListener("hashchange", () => (list.left ||= !/^#keys(\/|$)/.test(location.hash)));
$("keys-form").addEventListener("submit", find);
for (const id of ["keys-keyspace", "keys-type", "keys-separator"]) $(id).addEventListener("change", find);
sortOnClick("keys", list, ["size"], showRows);
$("keys-stop").addEventListener("click", () => (list.stops = true));
$("keys-next").addEventListener("click", () => {
  list.cursors.push(list.next);
  loadPage();
});
$("keys-previous").addEventListener("click", () => {
  list.cursors.pop();
  loadPage();
});
