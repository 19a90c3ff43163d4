// Makes a keyspace, changes one, or converts one. The node judges the choices.
import { askJson, explained } from "./api.js";
import { askFor, planOf } from "./asker.js";
import { $, holding, isConvergent as convergent, make, state } from "./page.js";
import { exactSize, sentence, SIZE_UNITS } from "./text.js";
import { reworded } from "./wording.js";

const CONVERGENT = ["quorum", "sites"];
const EVICTIONS = [
  "noeviction",
  ...["lru", "lfu", "random"].flatMap((order) => ["allkeys-" + order, "volatile-" + order]),
  "volatile-ttl",
];
const chosenBy = (choice, name) => (choice.origin === "keyspace" ? choice[name] : "");

// The API calls the default durability "always", and the manual calls it "quorum".
export const durabilityName = ({ durability }) => (durability === "always" ? "quorum" : durability);

function parseSize(text) {
  const [, number, unit = "B"] = /^\s*(\d+(?:\.\d+)?)\s*([a-z]+)?\s*$/i.exec(text) ?? [];
  const power = SIZE_UNITS.findIndex((known) => known.toLowerCase() === unit.toLowerCase());
  if (number === undefined || power < 0) throw new Error("a size is a number and one of " + SIZE_UNITS.join(", "));
  return Math.ceil(number * 1024 ** power);
}

// A rule takes its prefix literally, so a separator or a wildcard must not slip into it unnoticed.
function parsePrefixes(text) {
  const prefixes = text.split(/[\s,]+/).filter(Boolean),
    pattern = prefixes.find((prefix) => /[*?]/.test(prefix));
  if (pattern) {
    const hint = "Write only the start of the keys. \\x2a stands for a real star, and \\x3f for a question mark.";
    throw Object.assign(new Error(`a prefix is no pattern, so ${pattern} would match no usual key`), {
      problem: { field: "prefixes", hint },
    });
  }
  return prefixes.map((prefix) => prefix.replace(/\\x([0-7][0-9a-f])/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16))));
}

// `name`: the member of the request. `fixed`: it is chosen at the creation only. `applies`: to a keyspace with these
// choices. `converts`: a conversion changes it. `read`: from the keyspace. `write`: for the request. An empty field leaves the choice to the node; only one
// that is `nullable` can be emptied later.
const FIELDS = [
  { name: "name", label: "Name", fixed: true, required: true },
  { name: "consensus", label: "Consensus", fixed: true, converts: true, choices: ["raft", "multipaxos", "zab", ...CONVERGENT] },
  { name: "sharding", label: "Sharding", fixed: true, converts: true, choices: ["hash", "whole", "range", "compound"] },
  { name: "ranges", label: "Ranges", fixed: true, most: 1024, usual: "16; 64 on a ring", applies: (k) => ["hash", "compound"].includes(k.sharding) },
  {
    name: "prefixes",
    label: "Key prefixes",
    fixed: true,
    usual: "e.g. page:, cart:",
    read: (k) => k.prefixes.join(", "),
    write: parsePrefixes,
  },
  {
    name: "move_keys",
    label: "Move existing keys",
    fixed: true,
    choices: ["false", "true"],
    write: JSON.parse,
    applies: (k) => !convergent(k) && k.prefixes !== "" && !controlOf({ name: "prefixes" }).disabled,
  },
  { name: "number", label: "Number for SELECT", fixed: true, most: 65535, usual: "the next free" },
  { name: "replication_factor", label: "Replicas", most: 7, usual: "inherited" },
  {
    name: "durability",
    label: "Durability",
    choices: ["quorum", "all", "semi-sync", "own-disk", "memory"],
    read: durabilityName,
    applies: (k) => !convergent(k),
  },
  { name: "read_quorum", label: "Read quorum", most: 7, usual: "a majority", nullable: true, applies: convergent },
  {
    name: "write_quorum",
    label: "Write quorum",
    most: 7,
    usual: "a majority",
    nullable: true,
    applies: (k) => convergent(k) || k.consensus === "multipaxos",
  },
  {
    name: "sloppy_quorum",
    label: "Sloppy quorum",
    fixed: true,
    choices: ["false", "true"],
    write: JSON.parse,
    applies: (k) => k.consensus === "quorum",
  },
  {
    name: "siblings",
    label: "Siblings",
    fixed: true,
    choices: ["false", "true"],
    write: JSON.parse,
    applies: convergent,
  },
  { name: "rebalancing", label: "Rebalancing", choices: ["", "fixed", "dynamic", "proportional"], usual: "default" },
  {
    name: "ranges_min",
    label: "Minimum ranges",
    most: 1024,
    usual: "1, or as Ranges",
    applies: (k) => !convergent(k) && k.sharding !== "whole",
  },
  {
    name: "leader_zones",
    label: "Leader zones",
    usual: "e.g. east, west",
    nullable: true,
    read: (k) => (k.leader_zones_origin === "cluster" ? "" : k.leader_zones?.join(", ")),
    write: (text) => (text.trim() === "" ? null : text.split(",").map((zone) => zone.trim())),
    applies: (k) => !convergent(k),
  },
  {
    name: "compaction",
    label: "Compaction",
    choices: ["", "stcs", "lcs", "twcs", "ics"],
    usual: "as configured",
    nullable: true,
    read: (k) => chosenBy(k.compaction, "strategy"),
    write: (text) => ({ strategy: text || null }),
  },
  {
    name: "compression",
    label: "Compression",
    choices: ["", "none", "lz4", "zstd"],
    usual: "as configured",
    nullable: true,
    read: (k) => chosenBy(k.compression, "algorithm"),
  },
  {
    name: "retention",
    label: "Retention of series",
    usual: "forever, or 15d",
    nullable: true,
    applies: (k) => !convergent(k),
  },
  {
    name: "max_bytes",
    label: "Size limit",
    usual: "none, or 2 GiB",
    nullable: true,
    read: (k) => (k.max_bytes ? exactSize(k.max_bytes) : ""),
    write: (text) => (text.trim() === "" ? 0 : parseSize(text)),
    applies: (k) => !convergent(k),
  },
  { name: "eviction", label: "Eviction", choices: EVICTIONS, applies: (k) => !convergent(k) },
];

const form = $("keyspace-form");
const controlOf = (field) => form.elements.namedItem(field.name);

function control(field, keyspace, converts) {
  const element = make(field.choices ? "select" : "input");
  if (field.choices) element.append(...field.choices.map((choice) => new Option(choice || field.usual, choice)));
  else Object.assign(element, { placeholder: field.usual ?? "", required: !!field.required, autocomplete: "off" });
  if (field.most) Object.assign(element, { type: "number", min: 1, max: field.most });
  if (keyspace) element.value = (field.read ? field.read(keyspace) : keyspace[field.name]) ?? "";
  if (keyspace && !field.nullable && element.value !== "") element.required = true;
  element.dataset.before = element.value;
  return Object.assign(element, { name: field.name, disabled: converts ? !field.converts : !!(keyspace && field.fixed) });
}

function hideWhatDoesNotApply() {
  const chosen = Object.fromEntries(FIELDS.map((field) => [field.name, controlOf(field).value]));
  for (const field of FIELDS) controlOf(field).parentElement.hidden = !(field.applies?.(chosen) ?? true);
}

// Only what the operator has changed.
function request() {
  const body = {};
  for (const field of FIELDS) {
    const { value, dataset, parentElement } = controlOf(field);
    if (parentElement.hidden || value === dataset.before) continue;
    body[field.name] = field.write ? field.write(value) : value === "" ? null : field.most ? Number(value) : value;
  }
  return body;
}

// The question lies over the form, which stays for corrections until the request has succeeded.
function confirmPlan(plan, send) {
  askFor({
    title: $("keyspace-title").textContent,
    preview: () => plan,
    button: $("keyspace-yes").textContent,
    async act() {
      const answer = await send();
      $("keyspace-dialog").close();
      return answer;
    },
  });
}

// A job that moves keys, and a change that loses or stops something, are confirmed first.
async function submit(keyspace, body, converts) {
  const path = "/v1/keyspaces" + (keyspace ? "/" + encodeURIComponent(keyspace.name) : "") + (converts ? "/convert" : ""),
    changes = keyspace && !converts,
    send = (query = "") => askJson(path + query, changes ? "PATCH" : "POST", body);
  if (converts || body.move_keys) return confirmPlan(planOf(await send("?dry_run=true")), send);
  if (!changes) {
    await send();
  } else if (Object.keys(body).length > 0) {
    const { loss, consequences } = await send("?dry_run=true");
    if (loss || consequences?.length) return confirmPlan({ text: loss ? sentence(loss) + "." : "", consequences }, send);
    await send();
  }
  state.stale = true;
  $("keyspace-dialog").close();
}

async function save(keyspace, converts) {
  $("keyspace-yes").disabled = true;
  try {
    await submit(keyspace, request(), converts);
  } catch (error) {
    $("keyspace-wrong").textContent = reworded(explained(error));
    form.elements.namedItem(error.problem?.field ?? "")?.focus();
  }
  $("keyspace-yes").disabled = false;
}

const clearMessages = () => $("keyspace-wrong").replaceChildren();

// Null: a new one.
export function editKeyspace(keyspace, converts = false) {
  const verb = converts ? "Convert" : keyspace ? "Change" : "Create";
  $("keyspace-title").textContent = keyspace ? `${verb} keyspace ${keyspace.name}` : "New keyspace";
  $("keyspace-yes").textContent = verb;
  clearMessages();
  $("keyspace-fields").replaceChildren(
    ...FIELDS.map((field) => holding("label", "", field.label, control(field, keyspace, converts))),
  );
  hideWhatDoesNotApply();
  form.onsubmit = (event) => {
    event.preventDefault();
    save(keyspace, converts);
  };
  $("keyspace-dialog").showModal();
}

form.addEventListener("change", hideWhatDoesNotApply);
form.addEventListener("input", clearMessages);
$("keyspace-no").addEventListener("click", () => $("keyspace-dialog").close());
