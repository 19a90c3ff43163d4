// Makes a keyspace, changes one, or converts one. The node judges the choices.
import { ask, askJson, explained } from "./api.js";
import { $, holding, isConvergent as convergent, make, state } from "./page.js";
import { exactSize, sentence, SIZE_UNITS } from "./text.js";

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

// `name`: the member of the request. `fixed`: it is chosen at the creation only. `applies`: to a keyspace with these
// choices. `converts`: a conversion changes it. `read`: from the keyspace. `write`: for the request. An empty field leaves the choice to the node; only one
// that is `nullable` can be emptied later.
const FIELDS = [
  { name: "name", label: "Name", fixed: true, required: true },
  { name: "consensus", label: "Consensus", fixed: true, converts: true, choices: ["raft", "multipaxos", "zab", ...CONVERGENT] },
  { name: "sharding", label: "Sharding", fixed: true, converts: true, choices: ["hash", "whole", "range", "compound"] },
  { name: "ranges", label: "Ranges", fixed: true, most: 1024, usual: "16, or 64 on a leaderless ring", applies: (k) => ["hash", "compound"].includes(k.sharding) },
  { name: "prefixes", label: "Key prefix", fixed: true, usual: "none, or page:", read: (k) => k.prefixes.join(" "), write: (text) => [text] },
  {
    name: "move_keys",
    label: "Move existing keys",
    fixed: true,
    choices: ["false", "true"],
    write: JSON.parse,
    applies: (k) => !convergent(k) && k.prefixes !== "" && !controlOf({ name: "prefixes" }).disabled,
  },
  { name: "number", label: "Number for SELECT", fixed: true, most: 65535, usual: "the next one" },
  { name: "replication_factor", label: "Replicas", most: 7, usual: "as the cluster, or as the moved keys" },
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
    usual: "1, or as named above",
    applies: (k) => !convergent(k) && k.sharding !== "whole",
  },
  {
    name: "leader_zones",
    label: "Leader zones",
    usual: "the cluster's, or east, west",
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

// False: the change loses something, and the operator has not read that yet.
async function mayChange(path, body) {
  const { loss } = await askJson(path + "?dry_run=true", "PATCH", body);
  if (!loss) return true;
  const question = `${sentence(loss)}. Choose Change again to continue.`,
    wasAsked = $("keyspace-wrong").textContent === question;
  $("keyspace-wrong").textContent = question;
  return wasAsked;
}

// False: the operator has not yet read what the job will change. One line has the size of the keyspace, which changes
// with every write, so only a new line asks again: by the text, a busy keyspace could never be confirmed. An edit of
// the form removes the lines.
async function moveKeys(path, body) {
  const { effect, consequences } = await askJson(path + "?dry_run=true", "POST", body),
    lines = [sentence(effect) + ".", ...consequences, `Choose ${$("keyspace-yes").textContent} again to begin.`],
    wasShown = $("keyspace-effects").childElementCount === lines.length;
  $("keyspace-effects").replaceChildren(...lines.map((line) => make("p", "", line)));
  if (wasShown) await ask(path, "POST", body);
  return wasShown;
}

// False: the form stays open.
async function send(keyspace, body, converts) {
  if (converts) return moveKeys(`/v1/keyspaces/${encodeURIComponent(keyspace.name)}/convert`, body);
  if (body.move_keys) return moveKeys("/v1/keyspaces", body);
  if (!keyspace) {
    await ask("/v1/keyspaces", "POST", body);
  } else if (Object.keys(body).length > 0) {
    const path = "/v1/keyspaces/" + encodeURIComponent(keyspace.name);
    if (!(await mayChange(path, body))) return false;
    await ask(path, "PATCH", body);
  }
  return true;
}

async function save(keyspace, converts) {
  $("keyspace-yes").disabled = true;
  try {
    if (await send(keyspace, request(), converts)) {
      state.stale = true;
      $("keyspace-dialog").close();
    }
  } catch (error) {
    $("keyspace-wrong").textContent = explained(error);
    form.elements.namedItem(error.problem?.field ?? "")?.focus();
  }
  $("keyspace-yes").disabled = false;
}

function clearMessages() {
  for (const id of ["keyspace-wrong", "keyspace-effects"]) $(id).replaceChildren();
}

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
