// How numbers, times and bounds are written.

export const plain = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
export function short(n) {
  if (n < 10000) return n < 10 && n % 1 ? n.toFixed(1) : plain.format(n);
  if (n < 1e6) return (n / 1e3).toFixed(n < 1e5 ? 1 : 0) + "k";
  return (n / 1e6).toFixed(n < 1e7 ? 2 : 1) + "M";
}
export const SIZE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];
export function bytes(n) {
  let i = 0;
  while (n >= 1024 && i < SIZE_UNITS.length - 1) {
    n /= 1024;
    ++i;
  }
  return [n >= 100 || i === 0 ? n.toFixed(0) : n.toFixed(1), SIZE_UNITS[i]];
}
// The size in the largest unit that keeps it exact.
export function exactSize(n) {
  const power = n === 0 ? 0 : SIZE_UNITS.findLastIndex((_, i) => n % 1024 ** i === 0);
  return `${n / 1024 ** power} ${SIZE_UNITS[power]}`;
}
export function seconds(s) {
  if (s < 1e-3) return [(s * 1e6).toFixed(0), "µs"];
  if (s < 1) return [(s * 1e3).toFixed(s < 0.01 ? 2 : s < 0.1 ? 1 : 0), "ms"];
  return [s.toFixed(1), "s"];
}
export function age(s) {
  if (s < 120) return Math.floor(s) + " s";
  if (s < 7200) return Math.floor(s / 60) + " min";
  if (s < 172800) return Math.floor(s / 3600) + " h";
  return Math.floor(s / 86400) + " days";
}
// An age is rounded down. That would make an expiry of 3 days read "2 days" a moment after it was set.
export function expiryText(ms) {
  if (ms === null) return "never";
  if (ms <= 0) return "expired";
  const unit = ms < 120e3 ? 1 : ms < 7200e3 ? 60 : ms < 172800e3 ? 3600 : 86400;
  return "in " + age(unit * Math.max(1, Math.round(ms / 1000 / unit)));
}
export const count = (n, one, many) => plain.format(n) + " " + (n === 1 ? one : many || one + "s");
export const sentence = (text) => text[0].toUpperCase() + text.slice(1);
export function clock(second) {
  const ago = Date.now() / 1000 - second;
  return (
    new Date(second * 1000).toLocaleString(
      [],
      ago < 43200
        ? { timeStyle: "medium", hourCycle: "h23" }
        : { dateStyle: "medium", timeStyle: "short", hourCycle: "h23" },
    ) + ` (${age(Math.max(0, ago))} ago)`
  );
}

const BOUND_CHARACTERS = 22;
export const sizeText = (n) => bytes(n).join(" ");

// A bound comes percent-encoded. It shows as bytes unless it is printable UTF-8.
function keyText(encoded, whole) {
  let key;
  try {
    key = /\p{C}/u.test(decodeURIComponent(encoded)) ? bytesText(encoded) : decodeURIComponent(encoded);
  } catch {
    key = bytesText(encoded);
  }
  const letters = [...key],
    half = BOUND_CHARACTERS / 2;
  const fits = whole || letters.length <= BOUND_CHARACTERS;
  return `"${fits ? key : letters.slice(0, half).join("") + "…" + letters.slice(-half).join("")}"`;
}

// Of percent-encoded bytes: \xNN for all but printable ASCII.
export function bytesText(encoded) {
  return encoded.replace(/%(..)/g, (_, hex) => {
    const letter = String.fromCharCode(parseInt(hex, 16));
    return /[ -~]/.test(letter) ? JSON.stringify(letter).slice(1, -1) : "\\x" + hex.toLowerCase();
  });
}

export function keysText({ keys }, whole) {
  return keyText(keys[0], whole) + " – " + (keys[1] === null ? "end" : keyText(keys[1], whole));
}

export function boundsText(range, whole) {
  if (range.id === 0) return "system";
  return (
    (range.keyspace === "default" ? "" : range.keyspace + " ") +
    (range.keys ? keysText(range, whole) : range.slots.join(" – "))
  );
}
export const textOf = (object, name) => object[name] ?? bytesText(object[name + "_escaped"] ?? "");

export function timeOfDay(ms, fractionalSecondDigits = undefined) {
  return new Date(ms).toLocaleTimeString("en", {
    hourCycle: "h23",
    hour: "2-digit",
    minute: "2-digit",
    second: "2-digit",
    fractionalSecondDigits,
  });
}

const TERM_WORDS = { raft: "term", multipaxos: "ballot", zab: "epoch" };
const BALLOTS_OF_ROUND = 2 ** 17; // A ballot of Multi-Paxos is its round times this, plus twice its proposer's id.

// The result is undefined for a protocol without a leader.
export const termWord = (protocol) => TERM_WORDS[protocol];
export const roundOf = (protocol, term) =>
  protocol === "multipaxos" && term >= BALLOTS_OF_ROUND ? Math.floor(term / BALLOTS_OF_ROUND) : term;

// The ballot "3.2" is round 3 of node 2, as in the sentences of the nodes.
export const termText = (protocol, term) =>
  roundOf(protocol, term) === term ? String(term) : `${roundOf(protocol, term)}.${(term % BALLOTS_OF_ROUND) >> 1}`;
