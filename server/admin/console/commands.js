// The box for commands. Replies are written as redis-cli writes them.
import { askJson, explained, reason } from "./api.js";
import { $, holding, make, offerKeyspaces, state } from "./page.js";
import { bytesText, sentence, textOf } from "./text.js";

const EXCHANGES_KEPT = 100;
const typed = { lines: [], at: 0 }; // for the arrow keys
const NOTES = {
  unanswered: "(no reply in time: the command may still take effect)",
  not_run: "(not run)",
  nil: "(nil)",
  unknown: "",
};

function quoted(reply) {
  if (reply.text !== undefined) return JSON.stringify(reply.text);
  return `"${bytesText(reply.text_escaped)}"`;
}

function arrayLines(items) {
  const digits = String(items.length).length;
  return items.flatMap((item, i) => {
    const number = String(i + 1).padStart(digits) + ") ";
    return replyLines(item).map((line, at) => (at ? " ".repeat(number.length) : number) + line);
  });
}

function replyLines(reply) {
  const lines =
    reply.type === "array"
      ? reply.items.length || reply.cut
        ? arrayLines(reply.items)
        : ["(empty array)"]
      : reply.type === "string"
        ? /\r\n$/.test(reply.text)
          ? reply.text.trimEnd().split("\r\n")
          : [quoted(reply)]
        : [NOTES[reply.type] ?? (reply.type === "status" ? "" : `(${reply.type}) `) + textOf(reply, "text")];
  return reply.cut ? [...lines, "… (the rest is left out)"] : lines;
}

function showExchange(keyspace, command, text, wrong) {
  const list = $("exchanges");
  list.append(
    holding(
      "li",
      "",
      holding("p", "", make("span", "", keyspace + "> "), command),
      make("pre", wrong ? "wrong" : "", text),
    ),
  );
  while (list.childElementCount > EXCHANGES_KEPT) list.firstChild.remove();
  list.scrollTop = list.scrollHeight;
}

function setTyped(text) {
  $("command").value = text;
  $("command").rows = Math.min(8, text.split("\n").length);
}

async function runTyped(event) {
  event.preventDefault();
  const text = $("command").value,
    keyspace = $("command-keyspace").value;
  const commands = text.split("\n").filter((line) => line.trim() !== "");
  if (commands.length === 0 || $("command-run").disabled) return;
  typed.lines = [...typed.lines.filter((known) => known !== text), text].slice(-EXCHANGES_KEPT);
  typed.at = typed.lines.length;
  setTyped("");
  $("command-run").disabled = true;
  try {
    const { replies } = await askJson("/v1/commands", "POST", {
      commands,
      keyspace,
      password: $("command-password").value,
    });
    replies.forEach((reply, i) =>
      showExchange(
        keyspace,
        commands[i],
        replyLines(reply).join("\n"),
        ["error", "unanswered", "not_run"].includes(reply.type),
      ),
    );
  } catch (error) {
    const locked = error.problem?.field === "password";
    showExchange(keyspace, text, locked ? sentence(reason(error)) + ". Enter it above." : explained(error), true);
    if (locked) {
      $("command-password").hidden = false;
      $("command-password").focus();
      setTyped(text);
    }
  }
  $("command-run").disabled = false;
}

function onKey(event) {
  const box = $("command"),
    step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
  if (event.key === "Enter" && !event.shiftKey && !event.isComposing) return runTyped(event);
  const beyond = step < 0 ? box.value.slice(0, box.selectionStart) : box.value.slice(box.selectionEnd);
  if (!step || beyond.includes("\n")) return;
  event.preventDefault();
  const at = Math.max(0, Math.min(typed.lines.length, typed.at + step));
  if (at !== typed.at) setTyped(typed.lines[at] ?? "");
  typed.at = at;
}

export function showCommands() {
  offerKeyspaces(
    $("command-keyspace"),
    state.keyspaces.filter((k) => k.number !== null).map((k) => k.name),
    true,
  );
}

$("command-form").addEventListener("submit", runTyped);
$("command").addEventListener("keydown", onKey);
$("command").addEventListener("input", (event) => {
  event.target.rows = Math.min(8, event.target.value.split("\n").length);
});
