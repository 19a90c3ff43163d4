// The figure of three elections side by side: the logs before, the steps that decide, and the logs afterwards.
import { colour, holding, make } from "/console/page.js";
import { termText } from "/console/text.js";
import { panel } from "./figures.js";

const ENTRIES_BEFORE = 1; // So many entries are shown before the one that was half sent.
const DECISIVE = `vote-refused candidate vote-granted prepare promise accept discovery epoch-accepted better-history
  synchronization broadcast first-commit`.split(/\s+/);

const nodeDot = (node) => make("i", "who-acts " + colour(node), node);

// `halfSent` is the index of the entry that is marked.
function logRow({ node, last, terms }, protocol, halfSent, dead, leader) {
  const cells = [];
  for (let index = halfSent - ENTRIES_BEFORE; index <= last; ++index) {
    const term = terms[terms.length - 1 - (last - index)];
    if (index > halfSent && term > leader?.term) break;
    cells.push(make("b", index === halfSent ? "half-sent" : "", term === undefined ? "" : termText(protocol, term)));
  }
  const note = node === dead ? "dies" : last < halfSent ? "lacks it" : node === leader?.node ? "leads" : "";
  return holding("li", "", nodeDot(node), ...cells, make("small", "", note));
}

export const isRefusalForLog = ({ kind, text }) => kind === "pre-vote-refused" && text.includes("log");
const isDecisive = (step) => DECISIVE.includes(step.kind) || isRefusalForLog(step);

// The range may be handed over a moment later. The figure ends with `winner`, which has recovered it.
function electionPanel({ subject: { protocol }, name, way, index, before, after, recording, winner }, dead) {
  const logs = ({ replicas }, leader) =>
    holding(
      "ul",
      "logs",
      ...replicas.toSorted((one, other) => one.node - other.node).map((one) => logRow(one, protocol, index, dead, leader)),
    );
  const steps = recording.steps.filter((step) => isDecisive(step) && step.term <= winner.term).map((step) => {
    const item = holding("li", "", nodeDot(step.node), make("span", "", step.text));
    item.dataset.kind = step.kind;
    return item;
  });
  return panel(
    "election-" + protocol,
    name,
    "",
    make("p", "way", way),
    logs(before),
    holding("ol", "decisive", ...steps),
    logs(after, winner),
  );
}

export const electionsSideBySide = (cases, dead) =>
  holding(
    "div",
    "",
    holding("div", "panels three", ...cases.map((one) => electionPanel(one, dead))),
    make("p", "aside", "A cell is an entry of a log, with its term, ballot or epoch. The amber one was half sent."),
  );
