// The busiest keys of the cluster.
import { askJson, explained } from "./api.js";
import { encodedOf } from "./bytes.js";
import { keyAddress, keyLabel } from "./keys.js";
import { $, holding, linkTo, make, meter, nodeLabel, nodeName } from "./page.js";
import { keyed } from "./redraw.js";
import { fillTable } from "./tables.js";
import { count, short } from "./text.js";

const KEYS_SHOWN = 20;

function hotKeyRow(hot) {
  const percent = hot.share < 0.001 ? "< 0.1" : (100 * hot.share).toFixed(1);
  return holding(
    "tr",
    "",
    holding("td", "key", linkTo(keyAddress(hot.keyspace, encodedOf(hot, "key")), keyLabel(hot))),
    make("td", "", hot.keyspace),
    make("td", "num", short(hot.commands_per_second) + "/s"),
    holding("td", "wide", holding("div", "time-share", meter(hot.share), percent + " %")),
    holding("td", "num", hot.range === null ? "–" : linkTo("#range/" + hot.range, hot.range)),
    holding("td", "", hot.node === null ? "–" : nodeName(hot.node)),
  );
}

function showNote(note, missing) {
  $("hot-keys-table").hidden = note !== "";
  Object.assign($("hot-keys-note"), { hidden: note === "", textContent: note });
  $("hot-keys-missing").textContent = missing.length
    ? `No answer from ${new Intl.ListFormat("en").format(missing.map(nodeLabel))}, so keys may be missing.`
    : "";
}

export async function showHotKeys() {
  const { window_seconds: seconds, keys, missing_nodes: missing } = await askJson("/v1/hot-keys?limit=" + KEYS_SHOWN);
  const period = "the last " + count(seconds, "second");
  $("n-hot-keys").textContent = "estimated from a sample of the commands in " + period;
  fillTable("hot-keys-table", keys.map((hot) => keyed(`${hot.keyspace} ${encodedOf(hot, "key")}`, hotKeyRow(hot))));
  showNote(
    keys.length
      ? ""
      : `No hot keys in ${period}. A key appears here when it receives many commands and your user may read it.`,
    missing,
  );
}

// The keys of an earlier answer would look current, so they are removed.
export function hotKeysFailed(error) {
  $("n-hot-keys").textContent = "";
  showNote(explained(error), []);
}
