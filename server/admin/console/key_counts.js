// The total of the key browser, and its groups of keys by prefix.
import { askJson, explained } from "./api.js";
import { bytesElement, encodedOf } from "./bytes.js";
import { $, holding, linkTo, make } from "./page.js";
import { redraw } from "./redraw.js";
import { count, plain } from "./text.js";

// A count may have to pass every key. It pauses after a few requests, and goes on to the end only if the user asks.
const REQUESTS_UNASKED = 3,
  GROUPS_KEPT = 5000,
  GROUPS_SHOWN = 60;
let tally = null; // Only the newest count is shown.

function showGroups({ request, groups, keys, inOthers, next, addressOf }) {
  const largest = [...groups].sort((a, b) => b[1] - a[1] || (a[0] < b[0] ? -1 : 1)),
    sumOf = (list) => list.reduce((sum, [, number]) => sum + number, 0);
  const unshown = inOthers + sumOf(largest.slice(GROUPS_SHOWN)),
    ungrouped = keys - inOthers - sumOf(largest);
  const item = ([prefix, number]) =>
    holding("li", "", linkTo(addressOf(prefix), bytesElement(prefix), make("b", "", plain.format(number))));
  $("groups-card").hidden = !request.separator;
  redraw($("groups"), ...largest.slice(0, GROUPS_SHOWN).map(item));
  $("n-groups").textContent = [
    count(largest.length, "prefix", "prefixes") + (next === null ? "" : " so far"),
    ...(unshown ? [count(unshown, "key") + " in groups that are not shown"] : []),
    ...(ungrouped ? [count(ungrouped, "key") + " without a further " + decodeURIComponent(request.separator)] : []),
  ].join("; ");
}

function showTally() {
  const { keys, next, searched, running } = tally,
    percent = searched ? ` in ${Math.floor(100 * searched)} % of the keyspace` : "";
  $("keys-total").textContent = next === null ? count(keys, "key") + " in all" : `${count(keys, "key")} counted${percent}`;
  $("keys-count").hidden = next === null;
  $("keys-count").textContent = running ? "Stop counting" : "Count all";
  showGroups(tally);
}

function addPart(own, part) {
  Object.assign(own, { next: part.next, searched: part.searched });
  own.keys += part.keys;
  own.inOthers += part.in_other_groups;
  for (const group of part.groups) {
    const prefix = encodedOf(group, "prefix");
    if (own.groups.has(prefix) || own.groups.size < GROUPS_KEPT)
      own.groups.set(prefix, (own.groups.get(prefix) ?? 0) + group.keys);
    else own.inOthers += group.keys;
  }
}

async function countOn(requests) {
  const own = tally;
  own.running = own.asking = true;
  try {
    while (own.running) {
      addPart(own, await askJson("/v1/keys/count", "POST", { ...own.request, cursor: own.next }));
      if (own !== tally) return;
      own.running &&= own.next !== null && --requests > 0 && $("keys-card").checkVisibility();
      showTally();
    }
  } catch (error) {
    own.running = false;
    if (own !== tally) return;
    showTally();
    $("keys-total").textContent = "No total: " + explained(error);
  } finally {
    own.asking = false;
  }
}

export function forgetCount() {
  tally = null;
  $("keys-total").textContent = "";
  $("keys-count").hidden = $("groups-card").hidden = true;
}

// `wanted` selects the keys as for /v1/keys/list. `addressOf` gives the address of the list for a group's prefix.
export function countKeys(wanted, addressOf) {
  const request = { ...wanted, separator: encodeURIComponent($("keys-separator").value) };
  tally = { request, addressOf, keys: 0, inOthers: 0, groups: new Map(), next: "", searched: null };
  countOn(REQUESTS_UNASKED);
}

$("keys-count").addEventListener("click", () => {
  if (tally.asking) tally.running = !tally.running;
  else countOn(Infinity);
  showTally();
});
