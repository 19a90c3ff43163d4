// The controls above the drawing: a keyspace, a node, a key, and the buttons that send one traced command. While
// nothing is replayed, it keeps the drawing current, and replays each election that it notices.
import { $ } from "/console/page.js";
import { sentence } from "/console/text.js";
import {
  callAny,
  isConvergent,
  leaderIn,
  makeKeyspace,
  NodeError,
  PROTOCOLS,
  rangeOfKey,
  snapshot,
  unlessRefused,
  until,
} from "./cluster.js";
import { currentStill, goLive, isReplaying, replay, setStill } from "./player.js";
import { recordCommand, recordEvents, stillOf } from "./recording.js";
import { keepAsking, known, reasonOf, restoreFaults, switchLinks } from "./switches.js";

const LIST_EVERY_MS = 3000;
const KEYS_TRIED = 40; // In search of a key in another range.

// `subject` is what the drawing shows, and `steady` its last snapshot with a leader. `busy`: a button or an experiment
// is at work.
const bench = { keyspaces: [], listed: 0, subject: null, steady: null, busy: false };

const chosenKeyspace = () => bench.keyspaces.find((keyspace) => keyspace.name === $("keyspace").value);

// The list offers a keyspace for each protocol. Such a keyspace is made when it is first chosen.
async function listKeyspaces() {
  const existing = (await callAny("GET", "/v1/keyspaces", undefined, { seconds: 1 })).filter(
    (one) => one.name === "default" || one.number,
  );
  const offered = Object.keys(PROTOCOLS).map((consensus) => ({
    name: "lab-" + consensus,
    consensus,
    ranges: 2,
    missing: true,
  }));
  const [first, ...others] = existing.filter((one) => !offered.some(({ name }) => name === one.name));
  bench.keyspaces = [
    first,
    ...offered.map((one) => existing.find(({ name }) => name === one.name) ?? one),
    ...others,
  ].filter(Boolean);
  bench.listed = Date.now();
  offer(
    $("keyspace"),
    bench.keyspaces.map(({ name, consensus }) => [`${name} · ${PROTOCOLS[consensus]}`, name]),
  );
}

function offer(select, choices) {
  if (choices.map(([text]) => text).join() === [...select.options].map((option) => option.text).join()) return;
  const chosen = select.value;
  select.replaceChildren(...choices.map(([text, value]) => new Option(text, value, false, String(value) === chosen)));
}

function showButtons() {
  const keyspace = chosenKeyspace();
  const withLeader = keyspace && !isConvergent(keyspace.consensus);
  $("write").disabled = $("read").disabled = $("keyspace").disabled = bench.busy || !keyspace;
  $("transact").disabled = bench.busy || !withLeader || keyspace.ranges < 2;
  $("elect").disabled = bench.busy || !withLeader || known.lab.nodes.length < 3;
  for (const button of $("experiments").querySelectorAll("button")) button.disabled = bench.busy;
}

async function findSubject() {
  const { name, consensus, number } = chosenKeyspace(),
    key = $("key").value;
  const last = bench.subject;
  if (
    last?.keyspace === name &&
    last.number === number &&
    last.peek[1] === key &&
    Date.now() < last.found + LIST_EVERY_MS
  )
    return last;
  const { id } = await rangeOfKey(name, key);
  if (last?.ranges[0] !== id) bench.steady = null;
  return (bench.subject = {
    keyspace: name,
    number,
    protocol: consensus,
    ranges: [id],
    peek: ["GET", key],
    found: Date.now(),
  });
}

const hasCommitted = (leader) => leader && leader.commit === leader.last;

// While a button or an experiment works, the drawing keeps its subject, and only follows its replicas.
async function refreshStill() {
  const still = currentStill(),
    now = still && (await snapshot(still));
  if (still && still === currentStill()) setStill(stillOf(still, now));
}

async function look() {
  if (!known.lab) return;
  try {
    if (Date.now() > bench.listed + LIST_EVERY_MS) await listKeyspaces();
    showButtons();
    if (isReplaying() || (!bench.busy && chosenKeyspace().missing)) return;
    if (!bench.busy) await findSubject();
  } catch (error) {
    unlessRefused(error); // The last subject stays, which is what a cluster without a majority should show.
  }
  if (bench.busy) return refreshStill();
  const { subject, steady } = bench;
  if (!subject) return;
  const now = await snapshot(subject),
    leader = leaderIn(now);
  if (subject.ranges[0] !== bench.subject.ranges[0] || now.lab !== known.lab) return;
  setStill(stillOf(subject, now));
  if (!hasCommitted(leader)) return;
  bench.steady = now;
  if (!steady || leader.term <= leaderIn(steady).term) return;
  const after = await snapshot(subject); // The votes can be missing in `now`, as in awaitElection().
  if (subject.ranges[0] === bench.subject.ranges[0] && !bench.busy && !isReplaying())
    replay(recordEvents(subject, "An election", steady, after), goLive);
}

// Runs `work` while no other button works.
export async function exclusively(work) {
  bench.busy = true;
  $("bench-error").hidden = true;
  showButtons();
  try {
    await work();
  } catch (error) {
    $("bench-error").textContent = sentence(reasonOf(error)) + ".";
    $("bench-error").hidden = false;
  }
  Object.assign(bench, { busy: false, steady: null });
  showButtons();
}

export async function chooseKeyspace(name) {
  await listKeyspaces();
  $("keyspace").value = name;
}

async function prepare() {
  const { name, consensus, missing } = chosenKeyspace();
  if (missing) {
    await makeKeyspace(name, { consensus, ranges: 2, rebalancing: "fixed" });
    await listKeyspaces();
  }
  const last = bench.subject;
  return findSubject().catch((error) => (last?.keyspace === name ? last : Promise.reject(error)));
}

async function send(subject, ...words) {
  replay(await recordCommand(subject, Number($("door").value), words));
}

async function transact() {
  const subject = await prepare(),
    key = $("key").value,
    value = $("value").value;
  for (let i = 1; i <= KEYS_TRIED; ++i) {
    const other = `other${i}`,
      { id } = await rangeOfKey(subject.keyspace, other);
    if (id !== subject.ranges[0])
      return send({ ...subject, ranges: [...subject.ranges, id] }, "MSET", key, value, other, value);
  }
  throw new NodeError("no key of another range was found");
}

// Waits until a replica leads a later term than the leader in `before`. Returns a snapshot that shows it.
// Nodes answer at different moments, so the first snapshot with that leader can lack the votes for it. The next has them.
export function awaitElection(subject, before) {
  const withNewLeader = async () => {
    const now = await snapshot(subject),
      leader = leaderIn(now);
    return hasCommitted(leader) && leader.term > leaderIn(before).term && now;
  };
  return until("a new leader", async () => (await withNewLeader()) && withNewLeader());
}

async function elect() {
  const subject = await prepare();
  const before = await snapshot(subject),
    old = leaderIn(before)?.node;
  if (!old) throw new NodeError("the range has no leader that could be cut off");
  goLive();
  await switchLinks("cut", { a: old });
  try {
    replay(recordEvents(subject, `An election: node ${old} is cut off`, before, await awaitElection(subject, before)));
  } finally {
    await switchLinks("heal", { a: old });
    await restoreFaults(before.lab.links.filter(({ a, b }) => a === old || b === old));
  }
}

function nodesChanged() {
  offer(
    $("door"),
    known.lab.nodes.map(({ id }) => ["node " + id, id]),
  );
  if (bench.busy) return setStill(currentStill());
  goLive();
  const last = bench.steady ?? { replicas: [], values: new Map() };
  setStill(stillOf(bench.subject ?? { ranges: [] }, { ...last, lab: known.lab }));
}

export function watchWorkbench() {
  known.changed = nodesChanged;
  $("bench").addEventListener("submit", (event) => {
    event.preventDefault();
    if (!bench.busy) exclusively(async () => send(await prepare(), "SET", $("key").value, $("value").value));
  });
  const onPress = (id, work) => $(id).addEventListener("click", () => $("bench").reportValidity() && exclusively(work));
  onPress("read", async () => send(await prepare(), "GET", $("key").value));
  onPress("transact", transact);
  onPress("elect", elect);
  $("keyspace").addEventListener("change", () => exclusively(() => prepare().then(goLive)));
  keepAsking(look);
}
