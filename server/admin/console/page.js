// What the parts of the page share: what is known of the cluster, and how elements are made. Text stays text.

// `order`: a node's place among the others, for its colour. `stale`: the ranges have changed by a request.
// `page`: the name of the page that shows. `gone`: this node no longer tells how the cluster is.
// `rangeCount`: all ranges with the system range, as every total of ranges in the console counts them.
export const state = {
  nodes: [],
  keyspaces: [],
  ranges: null,
  rangeCount: 0,
  order: new Map(),
  stale: false,
  gone: false,
  page: "",
};
export const isConvergent = (keyspace) => ["quorum", "sites"].includes(keyspace?.consensus);
export const keyspaceNamed = (name) => state.keyspaces.find((keyspace) => keyspace.name === name);
export const $ = (id) => document.getElementById(id);

// Without a connection the page is stale, and the style sheet greys out its figures.
export function showConnection(on, text) {
  $("live").className = "live " + (on ? "on" : "off");
  $("live").lastElementChild.textContent = text;
  document.body.classList.toggle("stale", !on);
}

export function make(tag, className, text) {
  const element = document.createElement(tag);
  if (className) element.className = className;
  if (text !== undefined) element.textContent = text;
  return element;
}
export const colour = (node) => (state.order.has(node) ? "n" + (state.order.get(node) % 8) : "none");

export function drawn(tag, attributes, text = "") {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.textContent = text;
  return element;
}

// A place on a circle around the origin is a share of a whole turn, clockwise from the top.
export function onCircle(at, radius) {
  const angle = 2 * Math.PI * at;
  return [(radius * Math.sin(angle)).toFixed(2), (-radius * Math.cos(angle)).toFixed(2)];
}

export function arc(from, to, radius) {
  return `M${onCircle(from, radius)}A${radius} ${radius} 0 ${(to - from + 1) % 1 > 0.5 ? 1 : 0} 1 ${onCircle(to, radius)}`;
}

export function holding(tag, className, ...children) {
  const element = make(tag, className);
  element.append(...children);
  return element;
}

export const linkTo = (href, ...children) => Object.assign(holding("a", "", ...children), { href });

// Text between backticks becomes code.
export const withCode = (text) =>
  holding("span", "", ...text.split("`").map((part, i) => (i % 2 ? make("code", "", part) : part)));

// A node is known by its number. Its name follows in parentheses, unless it only repeats the number, as "node1" does.
export const informativeName = (id, name) => (name && !new RegExp(`^node[-_]?0*${id}$`, "i").test(name) ? name : "");
const nameOf = (id) => informativeName(id, state.nodes.find((node) => node.id === id)?.name);
export const nodeLabel = (id) => "node " + id + (nameOf(id) && ` (${nameOf(id)})`);
export const nameBeside = (id) =>
  nameOf(id) ? [Object.assign(make("span", "host", `(${nameOf(id)})`), { title: nameOf(id) })] : [];
export const nodeName = (id) =>
  holding("span", "who", make("i", "swatch " + colour(id)), "node " + id, ...nameBeside(id));

// Returns the path by which the node that serves the page asks the node `id`, or "all".
export const pathOn = (id, path) =>
  state.nodes.find((node) => node.self)?.id === id ? path : `${path}${path.includes("?") ? "&" : "?"}on=${id}`;

// Fills a list with the nodes, behind the options `first`. It returns the chosen value, and starts with `otherwise`.
export function offerNodes(choice, otherwise, first = []) {
  const options = [
    ...first,
    ...state.nodes.filter((node) => node.membership !== "lost").map((node) => new Option(nodeLabel(node.id), node.id)),
  ];
  const chosen = options.some((option) => option.value === choice.value) ? choice.value : String(otherwise),
    texts = (list) => [...list].map((option) => option.text).join();
  if (texts(options) !== texts(choice.options)) {
    choice.replaceChildren(...options);
    choice.value = chosen;
  }
  choice.hidden = state.nodes.length < 2;
  return chosen;
}

// On a page with roles, the button shows only to the role that it `needs` and to those above.
export function action(word, label, act, needs = "operator") {
  const button = make("button", "act", word);
  button.dataset.needs = needs;
  button.setAttribute("aria-label", label);
  button.onclick = act;
  return button;
}

export function meter(share) {
  const bar = make("i");
  bar.style.width = (100 * share).toFixed(1) + "%";
  return holding("div", "meter", bar);
}

// With `keep`, a choice stays though its keyspace is gone: commands must not go to another one.
export function offerKeyspaces(choice, existing, keep = false) {
  const chosen = choice.value;
  const names = keep && chosen !== "" && !existing.includes(chosen) ? [...existing, chosen] : existing;
  choice.hidden = names.length < 2;
  if (names.join() === [...choice.options].map((o) => o.value).join()) return;
  choice.replaceChildren(...names.map((name) => make("option", "", name)));
  choice.value = names.includes(chosen) ? chosen : "default";
}
