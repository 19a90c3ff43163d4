// The dialogs in which an admin deletes a key or changes its expiry.
import { askJson } from "./api.js";
import { askFor } from "./asker.js";
import { bytesElement } from "./bytes.js";
import { holding, make } from "./page.js";
import { expiryText } from "./text.js";

const UNITS_MS = { seconds: 1000, minutes: 60_000, hours: 3_600_000, days: 86_400_000 };

const keyLine = (key) => holding("div", "subject", bytesElement(key));

// In both functions, `key` is percent-encoded, and `changed` runs after the node has confirmed the request.
export function deleteKey(keyspace, key, changed) {
  askFor({
    title: "Delete this key?",
    controls: [keyLine(key)],
    text: `The key and its value will be deleted from the keyspace ${keyspace}. This cannot be undone.`,
    button: "Delete",
    act: () => askJson("/v1/keys/delete", "POST", { keyspace, key }).then(changed),
  });
}

// `ttlMs` is the key's current time to live, or null.
export function changeExpiry(keyspace, key, ttlMs, changed) {
  const amount = Object.assign(make("input"), { name: "amount", type: "number", min: 1, value: 1, required: true }),
    unit = Object.assign(make("select"), { name: "unit", ariaLabel: "Unit" }),
    never = Object.assign(make("input"), { name: "never", type: "checkbox" });
  unit.append(...Object.keys(UNITS_MS).map((name) => new Option(name, name, false, name === "hours")));
  never.addEventListener("change", () => (amount.disabled = unit.disabled = never.checked));
  const newTtlMs = () => (never.checked ? null : amount.valueAsNumber * UNITS_MS[unit.value]);
  askFor({
    title: "Change the expiry",
    controls: [
      keyLine(key),
      holding("label", "", "Expire in ", amount, " ", unit),
      holding("label", "", never, " Never expire"),
    ],
    text: ttlMs === null ? "The key currently has no expiry." : `The key currently expires ${expiryText(Math.max(1, ttlMs))}.`,
    button: "Save",
    act: () => askJson("/v1/keys/expire", "POST", { keyspace, key, ttl_ms: newTtlMs() }).then(changed),
  });
}
