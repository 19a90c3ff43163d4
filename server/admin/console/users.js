// The users with their roles and tokens, and what they were denied. Only for admins.
import { ask, askJson, explained } from "./api.js";
import { confirmFirst } from "./asker.js";
import { $, action, holding, make, state } from "./page.js";
import { keyed } from "./redraw.js";
import { fillTable } from "./tables.js";
import { age, count, plain, textOf } from "./text.js";

const DENIALS_SHOWN = 50;
let known = [];

const pathOf = (user) => "/v1/users/" + (user.name_escaped ?? encodeURIComponent(user.name));
const cell = (text, className = "") => make("td", className, text);
const actions = (...buttons) => holding("td", "", holding("div", "acts", ...buttons));

// Only what was touched is sent, so that the rest stays as it is.
function changeOf(user, fields) {
  const change = {},
    enabled = fields.enabled.value === "on";
  if (fields.level.value !== user?.role) change.role = fields.level.value;
  if (enabled !== user?.enabled) change.enabled = enabled;
  if (fields.rules.value !== (user ? textOf(user, "rules") : "")) change.rules = fields.rules.value;
  if (fields.password.value !== "") change.password = fields.password.value;
  return change;
}

function editUser(user) {
  const fields = $("user-form").elements;
  $("user-form").reset();
  $("user-title").textContent = user ? "Change user " + textOf(user, "name") : "New user";
  $("user-wrong").textContent = "";
  fields.user.disabled = Boolean(user);
  if (user) {
    fields.user.value = textOf(user, "name");
    fields.level.value = user.role;
    fields.enabled.value = user.enabled ? "on" : "off";
    fields.rules.value = textOf(user, "rules");
  }
  $("user-form").onsubmit = async (event) => {
    event.preventDefault();
    const name = fields.user.value.trim();
    try {
      if (!user && known.some((other) => other.name === name)) throw new Error("there is a user of that name");
      await ask(pathOf(user ?? { name }), "PUT", changeOf(user, fields));
      state.stale = true;
      $("user-dialog").close();
    } catch (error) {
      $("user-wrong").textContent = explained(error);
    }
  };
  $("user-dialog").showModal();
}

function loginText(user) {
  if (!user.enabled) return "off";
  const ways = [
    user.requirepass ? "requirepass, if set" : user.nopass && "any password",
    user.passwords > 0 && count(user.passwords, "password"),
    user.tokens > 0 && count(user.tokens, "token"),
  ];
  return ways.filter(Boolean).join(", ") || "only by certificate";
}

function userRow(user) {
  const name = textOf(user, "name"),
    text = "Its tokens end, and its connections are closed on every node.",
    remove = () => confirmFirst("Delete user " + name, text, () => ask(pathOf(user), "DELETE"));
  return holding(
    "tr",
    "",
    cell(name),
    cell(user.role),
    cell(loginText(user)),
    cell(textOf(user, "rules"), "command"),
    actions(
      action("Change", "Change user " + name, () => editUser(user), "admin"),
      ...(name === "default" ? [] : [action("Delete", "Delete user " + name, remove, "admin")]),
    ),
  );
}

function tokenRow({ name, user, expires_ms }) {
  const path = `/v1/tokens/${encodeURIComponent(name)}?user=${encodeURIComponent(user)}`,
    revoke = () => confirmFirst("Revoke token " + name, "All nodes will reject the token.", () => ask(path, "DELETE"));
  return holding(
    "tr",
    "",
    cell(name),
    cell(user),
    cell(expires_ms === null ? "never" : new Date(expires_ms).toLocaleString()),
    actions(action("Revoke", "Revoke token " + name, revoke, "admin")),
  );
}

const denialRow = (entry) =>
  holding(
    "tr",
    "",
    cell(textOf(entry, "user")),
    cell(entry.reason === "auth" ? "login" : entry.reason),
    cell(textOf(entry, "object"), "command"),
    cell(entry.node),
    cell(plain.format(entry.count), "num"),
    cell(age(entry.age_ms / 1000) + " ago", "num"),
  );

export async function showUsers() {
  if (document.body.dataset.role !== "admin") throw new Error("only admins see the users");
  const [users, tokens] = await Promise.all([askJson("/v1/users"), askJson("/v1/tokens")]);
  known = users;
  $("n-users").textContent = count(users.length, "user") + ", the same on every node";
  fillTable("users", users.map(userRow));
  fillTable("tokens", tokens.map((token) => keyed(`${token.user} ${token.name}`, tokenRow(token))));
  $("tokens-card").hidden = tokens.length === 0;
  const { entries, unreachable } = await askJson("/v1/acl/log");
  $("n-denials").textContent =
    (entries.length ? "the newest" : "none") + (unreachable.length ? ", without node " + unreachable.join(", ") : "");
  fillTable("denials", entries.slice(0, DENIALS_SHOWN).map(denialRow));
  $("denials").hidden = entries.length === 0;
}

export function usersFailed(error) {
  $("n-users").textContent = explained(error);
}

$("new-user").addEventListener("click", () => editUser(null));
$("user-no").addEventListener("click", () => $("user-dialog").close());
$("user-dialog").addEventListener("close", () => $("user-form").reset());
