// Finds when faults have begun or ended while a command was waiting. The lab does not record when a switch was thrown,
// but the trace shows it: a message that arrives has passed its link, and a node that takes a step runs.
import { isCut, linkBetween } from "./switches.js";

const NEEDS_OTHERS = ["follower", "leader", "committed"];

export const isBlocked = (lab, from, to) =>
  isCut(lab, from, to) || lab.nodes.find((node) => node.id === to)?.state !== "running";

function withLink(lab, from, to, changes) {
  const changed = linkBetween(lab, from, to);
  return { ...lab, links: lab.links.map((link) => (link === changed ? { ...link, ...changes } : link)) };
}

const withRunning = (lab, id) => ({
  ...lab,
  nodes: lab.nodes.map((node) => (node.id === id ? { ...node, state: "running" } : node)),
});

// Gives each step its `lab`, and a sentence `change` if that differs from the step before. `first` is the lab when the
// command was sent, and `last` after its reply.
export function noteFaultChanges(steps, packets, first, last) {
  let lab = first;
  steps.forEach((step, at) => {
    if (lab.nodes.some(({ id, state }) => id === step.node && state !== "running")) {
      lab = withRunning(lab, step.node);
      step.change = `Node ${step.node} runs again by now.`;
    }
    // Not every message is traced. But a node that hears a leader, or a quorum, is no longer cut off from all others.
    const isCutOff = (one) => one.nodes.every(({ id }) => id === step.node || isCut(one, id, step.node));
    if (NEEDS_OTHERS.includes(step.kind) && isCutOff(lab) && !isCutOff(last)) {
      for (const { id } of lab.nodes) lab = withLink(lab, id, step.node, linkBetween(last, id, step.node));
      step.change = `The links of node ${step.node} have been healed meanwhile.`;
    }
    for (const { from, to, leaves, arrives, lost } of packets) {
      if (!lost && arrives === at && arrives > leaves && isCut(lab, from, to)) {
        lab = withLink(lab, from, to, { cut: false, cut_from: null });
        step.change = `The link between nodes ${from} and ${to} has been healed meanwhile.`;
      } else if (lost && leaves === at && !isBlocked(lab, from, to) && isCut(last, from, to)) {
        lab = withLink(lab, from, to, linkBetween(last, from, to));
        step.change = `The link between nodes ${from} and ${to} has been cut meanwhile.`;
      }
    }
    step.lab = lab;
  });
}
