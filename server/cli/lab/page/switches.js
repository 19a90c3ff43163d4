// Shows how the switches of the lab stand and what each node says, and throws the switches.
import { access, askJson, isSilence, Unauthorized, watched } from "/console/api.js";
import { $, action, colour, holding, make, showConnection, state } from "/console/page.js";
import { count, sentence, timeOfDay } from "/console/text.js";

const LOOK_MS = 500;
const DEEDS_MAX = 20;
const DEFAULT_PORT = "6379";
const SILENT = "the lab does not answer";

// `throws` counts the switches: an answer that was asked for before the last one is out of date.
// `changed` runs when nodes or links have changed.
export const known = { lab: null, views: null, throws: 0, locked: false, changed: () => {} };
const cards = new Map(); // by node. They stay, so that no button goes away under the pointer.

export const isDisturbed = (link) => link.cut || link.cut_from !== null || link.delay_ms > 0;
export const linkBetween = (lab, one, other) => lab.links.find(({ a, b }) => a === Math.min(one, other) && b === Math.max(one, other));
export function isCut(lab, from, to) {
  const link = linkBetween(lab, from, to);
  return Boolean(link?.cut || link?.cut_from === from);
}
const portOf = (address) => address.split(":").at(-1);

export function reasonOf(error) {
  if (isSilence(error)) return SILENT;
  return error instanceof TypeError ? "this page has a bug: " + error.message : error.message;
}

// The nodes end with the lab, so what they have said no longer counts.
function showGone(error) {
  showConnection(false, reasonOf(error));
  known.views = null;
  if (known.lab) showNodes();
  const verdict = sentence(reasonOf(error));
  if (!$("gone").hidden && $("verdict").textContent === verdict) return;
  $("gone").hidden = false;
  $("verdict").textContent = verdict;
  $("verdict-more").replaceChildren(
    known.lab ? "Below is how the switches last stood. " : "",
    "This page keeps asking. If the lab has ended, ",
    make("code", "", "cairnd demo --lab"),
    " starts it again.",
  );
  $("summary").hidden = true;
}

function failed(error) {
  if (!(error instanceof Unauthorized)) return showGone(error);
  known.locked = $("board").hidden = $("gone").hidden = true;
  $("gate").hidden = false;
  $("wrong").hidden = access.token === null;
  showConnection(false, "locked");
  $("token").focus();
}

function noteDeed(effect, words) {
  const port = portOf(known.lab.nodes[0].client_addr);
  const quoted = (word) => (/^[\w-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
  const command = ["cairnd", "lab", ...words, ...(port === DEFAULT_PORT ? [] : ["--port", port])];
  const parts = [make("time", "", timeOfDay(Date.now())), make("span", "", sentence(effect))];
  $("deeds").prepend(holding("li", "", ...parts, make("code", "", command.map(String).map(quoted).join(" "))));
  $("deeds").children[DEEDS_MAX]?.remove();
}

// `words` are those of the command that does the same. Returns why the lab has refused, or null.
async function throwSwitch(path, words) {
  let refusal = null;
  try {
    noteDeed((await askJson("/v1/lab/" + path, "POST")).effect, words);
  } catch (error) {
    refusal = reasonOf(error);
    if (error instanceof Unauthorized) failed(error);
  }
  $("refusal").textContent = refusal ? sentence(refusal) + "." : "";
  $("refusal").hidden = !refusal;
  known.throws += 1;
  await askSwitches().catch(failed);
  return refusal;
}

export const switchNode = (verb, node) => throwSwitch(`nodes/${node}/${verb}`, [verb, node]);
export const addNode = () => throwSwitch("nodes", ["add"]);

export function toggleLink({ a, b }) {
  const link = known.lab.links.find((one) => one.a === a && one.b === b);
  return switchLinks(link && isDisturbed(link) ? "heal" : "cut", { a, b });
}

export function switchLinks(verb, choices = {}) {
  const given = Object.entries(choices).filter(([, value]) => value !== "");
  return throwSwitch(`${verb}?${new URLSearchParams(given).toString().replaceAll("+", "%20")}`, [
    verb,
    ...given.map(([name, value]) => (name === "one_way" ? "--one-way" : value)),
  ]);
}

// Healing ends all faults of a link. This brings back those that the user had set.
export async function restoreFaults(links) {
  for (const { a, b, cut, cut_from: from, delay_ms: ms } of links) {
    if (ms) await switchLinks("delay", { ms, a, b });
    if (cut) await switchLinks("cut", { a, b });
    if (from) await switchLinks("cut", { a: from, b: from === a ? b : a, one_way: true });
  }
}

function makeCard(node) {
  const card = { state: make("span"), leads: make("dd"), process: make("dd"), says: make("p", "says"), buttons: {} };
  for (const verb of ["kill", "start", "pause", "resume"]) {
    const word = sentence(verb);
    card.buttons[verb] = action(word, `${word} node ${node.id}`, () => switchNode(verb, node.id));
  }
  const link = Object.assign(make("a", "", "Console"), {
    href: `http://${node.admin_addr}/`,
    target: "_blank",
    rel: "noopener",
    ariaLabel: "Console of node " + node.id,
  });
  const swatch = make("i", "swatch " + colour(node.id));
  const facts = { Clients: make("dd", "", node.client_addr), Process: card.process, Leads: card.leads };
  card.element = holding(
    "article",
    "node",
    holding("div", "name", swatch, "node " + node.id, make("em", "", node.site), card.state),
    holding("dl", "", ...Object.entries(facts).flatMap(([name, value]) => [make("dt", "", name), value])),
    card.says,
    holding("div", "acts", ...Object.values(card.buttons), link),
  );
  card.element.id = "node-" + node.id;
  $("nodes").append(card.element);
  cards.set(node.id, card);
}

function saying(node, view) {
  if (node.state === "dead") return ["Its data is still on its disk."];
  if (node.state === "paused") return ["It is frozen, and its connections stay open."];
  if (!view) return [known.views ? "It does not answer yet." : ""];
  return [make("span", "tag " + view.status, view.status), view.message ? sentence(view.message) : "Healthy"];
}

function showNodes() {
  for (const node of known.lab.nodes) {
    const card = cards.get(node.id),
      view = node.state === "running" ? known.views?.find((one) => one.node === node.id) : undefined;
    card.element.className = "node " + node.state;
    Object.assign(card.state, { className: "tag " + node.state, textContent: node.state });
    card.process.textContent = node.state === "dead" ? "ended: " + node.ended : node.pid;
    card.leads.textContent = view ? count(view.leads, "range") : "–";
    card.says.replaceChildren(...saying(node, view));
    const { kill, start, pause, resume } = card.buttons,
      focused = Object.values(card.buttons).find((button) => button === document.activeElement);
    kill.hidden = pause.disabled = node.state === "dead";
    start.hidden = !kill.hidden;
    pause.hidden = node.state === "paused";
    resume.hidden = !pause.hidden;
    if (focused?.hidden) (focused === kill ? start : focused === start ? kill : pause.hidden ? resume : pause).focus();
  }
}

function faultLine({ a, b, cut, cut_from: from, delay_ms }) {
  return holding(
    "li",
    "",
    `${a} – ${b}`,
    ...(cut ? [make("span", "tag bad", "cut")] : []),
    ...(from ? [make("span", "tag bad", `cut for what node ${from} sends`)] : []),
    ...(delay_ms ? [make("span", "tag warn", delay_ms + " ms each way")] : []),
    action("Heal", `Heal the link between nodes ${a} and ${b}`, () => switchLinks("heal", { a, b })),
  );
}

function showLinks() {
  const { nodes, links } = known.lab,
    faults = links.filter(isDisturbed);
  $("faults").replaceChildren(...faults.map(faultLine));
  $("n-faults").textContent = faults.length ? count(faults.length, "disturbed link") : "No link is cut or delayed";
  $("heal-all").disabled = faults.length === 0;
  $("summary").textContent = `${nodes.filter((node) => node.state === "running").length} of ${nodes.length} nodes run`;
}

// A node may be added, and another lab may take the port.
function furnish(nodes) {
  const sites = [...new Set(nodes.map((node) => node.site).filter(Boolean))];
  state.order = new Map(nodes.map((node, i) => [node.id, i]));
  $("nodes").replaceChildren();
  nodes.forEach(makeCard);
  const sides = () => [
    ...nodes.map((node) => new Option("node " + node.id, node.id)),
    ...sites.map((site) => new Option("site " + site, site)),
  ];
  $("side-a").replaceChildren(...sides());
  $("side-b").replaceChildren(new Option("all others", ""), ...sides());
  $("sites").hidden = sites.length < 2;
  $("sites").replaceChildren(
    ...sites.map((a) => action("Part " + a, `Part site ${a} from the others`, () => switchLinks("part", { a }))),
    action("Delay all sites", "Delay the links between all sites", () => delayLinks({})),
  );
}

async function askSwitches() {
  const throws = known.throws,
    lab = await askJson("/v1/lab");
  if (throws !== known.throws) return;
  showConnection(true, "live");
  $("gate").hidden = $("gone").hidden = true;
  $("board").hidden = $("summary").hidden = false;
  if (JSON.stringify(lab) === JSON.stringify(known.lab)) return;
  const layout = (one) => JSON.stringify(one?.nodes.map((node) => [node.id, node.site]));
  if (layout(lab) !== layout(known.lab)) furnish(lab.nodes);
  known.lab = lab;
  showNodes();
  showLinks();
  known.changed();
}

// The command line throws switches too, so what the page knows may be half a second old.
export async function currentLab() {
  for (let throws = null; throws !== known.throws; await askSwitches()) throws = known.throws;
  return known.lab;
}

async function askViews() {
  known.views = await askJson("/v1/lab/views");
  if (known.lab) showNodes();
}

export async function keepAsking(look) {
  if (!document.hidden && !known.locked) await watched(look(), failed).catch(failed);
  setTimeout(keepAsking, LOOK_MS, look);
}

const chosenSides = () => ({ a: $("side-a").value, b: $("side-b").value });

function delayLinks(sides) {
  if ($("ms").reportValidity()) switchLinks("delay", { ms: $("ms").valueAsNumber, ...sides });
}

$("cut").addEventListener("click", () => switchLinks("cut", chosenSides()));
$("cut-one-way").addEventListener("click", () => switchLinks("cut", { ...chosenSides(), one_way: true }));
$("heal").addEventListener("click", () => switchLinks("heal", chosenSides()));
$("add-node").addEventListener("click", addNode);
$("heal-all").addEventListener("click", () => switchLinks("heal"));
$("links").addEventListener("submit", (event) => {
  event.preventDefault();
  delayLinks(chosenSides());
});
$("gate").addEventListener("submit", (event) => {
  event.preventDefault();
  access.token = $("token").value.trim();
  $("token").value = "";
  known.locked = false;
});

export function watchSwitches() {
  keepAsking(askSwitches);
  keepAsking(askViews);
}
