// What the entries of the logs mean. A log holds changed rows and no commands, so the page remembers which of its own
// commands has made an entry.

const ENTRIES_MAX = 2000;
// The step of a transaction that stands before an entry tells the purpose of that entry.
const PURPOSES = { prepared: "intent", decided: "decision", resolved: "resolution" };
const MEANINGS = {
  write: (command) => `the rows that ${command} has changed`,
  intent: (command) => `an intent of ${command}, which nobody can read yet`,
  decision: (command) => `the decision that commits ${command}`,
  resolution: (command) => `the resolution that turns the intent of ${command} into a write`,
};

const meanings = new Map();
const nameOf = (range, index, term) => `${range}/${index}/${term}`;

export function noteEntry(range, index, term, meaning) {
  meanings.set(nameOf(range, index, term), meaning);
  if (meanings.size > ENTRIES_MAX) meanings.delete(meanings.keys().next().value);
}

// Remembers the entries that a traced command has made. Each step about an entry gets the entry's `purpose`, and is
// marked `ofFollower` unless the node that has made the entry takes it.
export function noteEntriesOf(command, steps) {
  const made = new Map(),
    nextPurpose = new Map();
  for (const step of steps) {
    if (PURPOSES[step.kind]) nextPurpose.set(step.range, PURPOSES[step.kind]);
    const name = nameOf(step.range, step.index, step.term);
    if (step.kind === "appended" && step.index && !made.has(name)) {
      const purpose = nextPurpose.get(step.range) ?? "write";
      nextPurpose.delete(step.range);
      made.set(name, { purpose, leader: step.node });
      noteEntry(step.range, step.index, step.term, MEANINGS[purpose](command));
    }
    const entry = made.get(name);
    if (entry) Object.assign(step, { purpose: entry.purpose, ofFollower: step.node !== entry.leader });
  }
}

export const meaningOf = (range, index, term) =>
  meanings.get(nameOf(range, index, term)) ??
  "nothing that this page has traced: a write of another client, or an entry of the cluster itself";
