// The experiment in which a node joins the ring of consistent hashing, beside what `hash mod N` would do.
import { arc, colour, drawn, holding, make, nodeName } from "/console/page.js";
import { awaitRest, demandRoomForNode, joinNode, PLANNER_SECONDS } from "./arranging.js";
import { callAny, healthyRanges, holdersOf, rangesOf, until } from "./cluster.js";
import { factList, panel, SLOTS, wholePercent } from "./figures.js";

const RANGES = 12;
const RADIUS = { before: 62, after: 86 };
const HASHES_DRAWN = 120; // The picture of `hash mod N` has at least so many hashes.

const ringOf = (keyspace) => callAny("GET", "/v1/ring?keyspace=" + keyspace);

// A piece is a stretch of hashes {from, to}, with its owner {before, after} the join. A point owns the arc that ends at it.
function piecesOfRing(before, after) {
  const ownerBefore = (at) => (before.points.find((point) => point.at >= at) ?? before.points[0]).node;
  return after.points.map(({ at, node }, i) => ({
    from: after.points.at(i - 1).at,
    to: at,
    before: ownerBefore(at),
    after: node,
  }));
}

// The owners under `hash mod N` repeat after N × (N + 1) hashes, so whole periods give the exact shares.
function piecesOfModulo(before, after) {
  const period = before.nodes.length * after.nodes.length,
    hashes = period * Math.ceil(HASHES_DRAWN / period);
  return Array.from({ length: hashes }, (_, hash) => ({
    from: hash / hashes,
    to: (hash + 1) / hashes,
    before: before.nodes[hash % before.nodes.length].node,
    after: after.nodes[hash % after.nodes.length].node,
  }));
}

const moves = (piece) => piece.before !== piece.after;
const shareOf = (pieces) => pieces.reduce((sum, { from, to }) => sum + ((to - from + 1) % 1), 0);
const sharesOf = (pieces, joined) => ({
  moved: shareOf(pieces.filter(moves)),
  amongOld: shareOf(pieces.filter((piece) => moves(piece) && piece.after !== joined)),
});

function ringPanel(id, name, note, pieces, joined) {
  const paths = new Map(),
    { moved, amongOld } = sharesOf(pieces, joined);
  for (const piece of pieces) {
    for (const [when, radius] of Object.entries(RADIUS)) {
      const look = `${colour(piece[when])} ${moves(piece) ? "moves" : "stays"}`;
      paths.set(look, (paths.get(look) ?? "") + arc(piece.from, piece.to, radius));
    }
  }
  const svg = drawn("svg", { class: "circle", viewBox: "-100 -100 200 200", role: "img", "aria-label": name });
  svg.append(
    ...[...paths].map(([look, d]) => drawn("path", { class: look, d })),
    drawn("text", { class: "share", y: 2 }, wholePercent(moved)),
    drawn("text", { y: 18 }, "of the hashes move"),
  );
  const facts = {
    [`To the new node ${joined}`]: wholePercent(moved - amongOld),
    "Among the old nodes": wholePercent(amongOld),
  };
  return panel(id, name, note, svg, factList(facts));
}

// Returns the share of all copies of keys that lies on another node now. Ranges may have split meanwhile.
function movedCopies(before, after) {
  const weightOf = ({ slots }) => (slots[1] - slots[0] + 1) / SLOTS;
  const earlier = ({ slots }) => before.find((range) => range.slots[0] <= slots[0] && slots[0] <= range.slots[1]);
  const newShare = (range) =>
    holdersOf(range).filter((node) => !holdersOf(earlier(range)).includes(node)).length / range.replicas.length;
  return after.reduce((sum, range) => sum + weightOf(range) * newShare(range), 0);
}

export const ring = {
  id: "ring",
  keyspaces: ["ring"],
  reading: "operating/placement.md#policies",
  needsPlanner: true,
  title: "The ring, or hash mod N",
  expect:
    "Under consistent hashing each node has many points on a ring, and owns the arcs that end at them. A node that joins " +
    "takes only its own share, and nothing moves among the others. If the owner were the hash modulo the number of " +
    "nodes, nearly everything would move.",
  async run(guide) {
    demandRoomForNode();
    const subject = await guide.keyspace("ring", { ranges: RANGES, rebalancing: "proportional" });
    const { keyspace, placed } = subject,
      before = await ringOf(keyspace);
    guide.doing("Starting a new node");
    const joined = await joinNode(guide, keyspace);
    const after = await until("the new ring", async () => {
      const now = await ringOf(keyspace);
      return now.nodes.some(({ node }) => node === joined) && now;
    });
    const onRing = piecesOfRing(before, after),
      byModulo = piecesOfModulo(before, after);
    guide.figure(
      `Who owns which hashes when ${before.nodes.length} nodes become ${after.nodes.length}`,
      holding(
        "div",
        "panels two",
        ringPanel("by-ring", "The ring", `of this cluster, ${after.virtual_nodes} points a node`, onRing, joined),
        ringPanel("by-modulo", "hash mod N", "computed, for comparison", byModulo, joined),
      ),
      holding("p", "aside owners", ...after.nodes.map(({ node }) => nodeName(node))),
      make(
        "p",
        "aside",
        "The inner circle is before the join, and the outer one after it. Pale hashes keep their owner.",
      ),
    );
    guide.doing(`Node ${joined} takes its ranges`);
    const show = () => guide.still({ ...subject, ranges: subject.ranges.slice(0, 2) });
    const hasCopy = async () => (await rangesOf(keyspace)).some((range) => holdersOf(range).includes(joined));
    await until("the first move", hasCopy, PLANNER_SECONDS);
    await awaitRest(show);
    const copies = movedCopies(placed, await healthyRanges(keyspace)),
      [real, modulo] = [onRing, byModulo].map((pieces) => sharesOf(pieces, joined));
    return {
      held: real.amongOld === 0 && real.moved < modulo.moved && copies < modulo.moved,
      text:
        `Node ${joined} took ${wholePercent(real.moved)} of the ring, and ${wholePercent(real.amongOld)} moved among the old nodes. ` +
        `Under hash mod N, ${wholePercent(modulo.moved)} would have moved. The planner, which also keeps the replicas of a ` +
        `range in different sites, has moved ${wholePercent(copies)} of the keyspace's replicas.`,
    };
  },
};
