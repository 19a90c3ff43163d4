// How keys and values are typed and shown. They are any bytes, and they never become anything but text.
import { holding, make } from "./page.js";

const HEX_COLUMNS = 16;
// Characters that are invisible or that change the direction of their neighbours, and those that are not assigned.
const UNSEEN = /([\p{C}\p{Zl}\p{Zp}]+)/u,
  UNSEEN_IN_LINES = /((?:(?![\n\t])[\p{C}\p{Zl}\p{Zp}])+)/u;

const hex = (byte) => byte.toString(16).padStart(2, "0");
const utf8 = (text) => new TextEncoder().encode(text);
const escapes = (bytes) => Array.from(bytes, (byte) => "\\x" + hex(byte)).join("");
const latin1 = (encoded) =>
  encoded.replace(/%([0-9a-f]{2})/gi, (_, digits) => String.fromCharCode(parseInt(digits, 16)));
const codes = (text) => Array.from(text, (letter) => letter.charCodeAt(0));

// The API gives `object[name]` if it is UTF-8, and else NAME_escaped. The result is percent-encoded in both cases.
export const encodedOf = (object, name) => object[name + "_escaped"] ?? encodeURIComponent(object[name]);

// Splits percent-encoded bytes into parts that are, by turns, readable text and \xNN for all the rest.
function readableParts(encoded, unseen) {
  try {
    return decodeURIComponent(encoded)
      .split(unseen)
      .map((part, i) => (i % 2 ? escapes(utf8(part)) : part));
  } catch {
    return latin1(encoded)
      .split(/([^ -~]+)/)
      .map((part, i) => (i % 2 ? escapes(codes(part)) : part));
  }
}

// Escapes have a colour of their own, so they differ from a text that contains a backslash.
export function bytesElement(encoded, keepLines = false) {
  if (encoded === "") return make("span", "escape", "(empty)");
  const parts = readableParts(encoded, keepLines ? UNSEEN_IN_LINES : UNSEEN);
  return holding("span", "bytes", ...parts.map((part, i) => (i % 2 ? make("span", "escape", part) : part)));
}

// In a field, \xNN is any byte and \\ is a backslash. These two functions are the inverse of each other.
export const encodeTyped = (typed) =>
  typed
    .toWellFormed()
    .split(/(\\\\|\\x[0-9a-fA-F]{2})/)
    .map((part, i) => (i % 2 === 0 ? encodeURIComponent(part) : part === "\\\\" ? "%5C" : "%" + part.slice(2)))
    .join("");
export const typedOf = (encoded) =>
  readableParts(encoded, UNSEEN)
    .map((part, i) => (i % 2 ? part : part.replaceAll("\\", "\\\\")))
    .join("");

// Compares two percent-encoded keys by their bytes, which is the order of an ordered keyspace.
export function compareBytes(a, b) {
  const [first, second] = [latin1(a), latin1(b)];
  return first < second ? -1 : Number(first > second);
}

export const byteCount = (encoded) => latin1(encoded).length;

export function hexDump(encoded, offset) {
  const text = latin1(encoded),
    lines = [];
  for (let at = 0; at < text.length; at += HEX_COLUMNS) {
    const row = text.slice(at, at + HEX_COLUMNS),
      digits = codes(row).map(hex).join(" ");
    lines.push(
      `${(offset + at).toString(16).padStart(8, "0")}  ${digits.padEnd(3 * HEX_COLUMNS)} ${row.replace(/[^ -~]/g, ".")}`,
    );
  }
  return lines.join("\n");
}
