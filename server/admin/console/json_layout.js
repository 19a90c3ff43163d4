// Lays compact JSON out in lines. It works on the text, so numbers keep their digits, and a page may end anywhere.

const INDENT = "  ";
const DEPTH_SHOWN_MAX = 32; // Deeper values are indented no further.

// This is where a text stands before its first character.
export const JSON_START = { depth: 0, inString: false, escaped: false, opened: false };

export function isJsonContainer(text) {
  try {
    return JSON.parse(text) instanceof Object;
  } catch {
    return false;
  }
}

// `from` is JSON_START, or the `end` that the part before has returned.
export function layOutJson(part, from) {
  let { depth, inString, escaped, opened } = from,
    text = "";
  const newLine = () => "\n" + INDENT.repeat(Math.min(depth, DEPTH_SHOWN_MAX));
  for (const letter of part) {
    if (inString) {
      text += letter;
      inString = escaped || letter !== '"';
      escaped = !escaped && letter === "\\";
    } else if ("]}".includes(letter)) {
      depth -= 1;
      text += (opened ? "" : newLine()) + letter;
      opened = false;
    } else if (letter.trim() !== "") {
      text += (opened ? newLine() : "") + letter + (letter === "," ? newLine() : letter === ":" ? " " : "");
      inString = letter === '"';
      opened = "[{".includes(letter);
      depth += opened ? 1 : 0;
    }
  }
  return { text, end: { depth, inString, escaped, opened } };
}
