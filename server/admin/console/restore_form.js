// The dialog that restores a backup. Its fields are made anew each time, so no choice stays for another backup.
import { askJson } from "./api.js";
import { askFor, safeguard } from "./asker.js";
import { holding, make } from "./page.js";
import { count, sentence } from "./text.js";

function describeRestore(backup, { keyspace, as, replace }, gaps) {
  const source = keyspace ? "keyspace " + keyspace : "all keyspaces",
    target = keyspace ? "keyspace " + (as || keyspace) : `the keyspaces ${backup.keyspaces.join(", ")}`,
    size = backup.keys === null ? "" : ` The backup has ${count(backup.keys, "key")} in all.`;
  const consequences = [
    replace
      ? `The keys and indexes of ${target} are replaced. They are backed up first.`
      : "Nothing is replaced: the job fails if it finds keys there.",
    replace && !keyspace && "The function libraries and notify-keyspace-events are replaced too.",
    replace && !as && keyspace !== "default" &&
      "The keys with its saved prefixes are replaced wherever they are now. A deleted keyspace also displaces one such as db2 with its number.",
    `Clients get LOADING in ${target} until the job ends.`,
    ...gaps.map((gap) => `In this backup, ${gap.text}.`),
    backup.damage && sentence(backup.damage) + ".",
  ];
  return { text: `This restores ${source}${as ? " as " + as : ""}.${size}`, consequences: consequences.filter(Boolean) };
}

export function offerRestore(store, backup) {
  const keyspace = Object.assign(make("select"), { name: "keyspace" }),
    name = Object.assign(make("input"), { name: "as", placeholder: "optional", autocomplete: "off", spellcheck: false }),
    replace = Object.assign(make("input"), { name: "replace", type: "checkbox" }),
    guard = safeguard("replace");
  keyspace.append(new Option("everything", ""), ...backup.keyspaces.map((one) => new Option(one)));
  function preview() {
    name.disabled = keyspace.value === "";
    guard.label.hidden = !replace.checked;
    const gaps = (backup.gaps ?? []).filter((gap) => !keyspace.value || gap.keyspace === keyspace.value);
    const order = {
      keyspace: keyspace.value,
      as: name.disabled ? "" : name.value.trim(),
      replace: replace.checked,
      allow_missing_ranges: replace.checked && gaps.some((gap) => gap.lacks_ranges), // The preview names them.
    };
    return { order, ...describeRestore(backup, order, gaps) };
  }
  askFor({
    title: "Restore backup " + backup.id,
    controls: [
      holding("label", "", "What to restore ", keyspace),
      holding("label", "", "New name ", name),
      holding("label", "", replace, " Replace the existing keys"),
      guard.label,
    ],
    preview,
    button: "Restore",
    isReady: () => !replace.checked || guard.isTyped(),
    act({ order }) {
      const query = new URLSearchParams(Object.entries({ store, ...order }).filter(([, value]) => value));
      return askJson(`/v1/backups/${backup.id}/restore?${query}`, "POST");
    },
  });
}
