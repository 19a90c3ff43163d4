// The buttons that change a range or a node. Each shows the node's dry run first.
import { askJson } from "./api.js";
import { askFor, planOf } from "./asker.js";
import { encodeTyped } from "./bytes.js";
import { action, holding, make, nodeLabel } from "./page.js";

export function nodeChoice(name, ids) {
  const select = Object.assign(make("select"), { name });
  select.append(...ids.map((id) => new Option(nodeLabel(id), id)));
  return holding("label", "", name + " ", select);
}

// A change of a range names the effect that the user has read, and the node refuses it if that no longer holds. The
// effect of a change of a node has live figures, and its path says all that matters.
function propose(title, path, controls) {
  const fields = controls.map((label) => label.control);
  const send = (body) => {
    const query = fields.filter(({ value }) => value !== "").map(({ name, value }) => `${name}=${encodeTyped(value)}`);
    return askJson(path + (query.length ? "?" : "") + query.join("&"), "POST", body);
  };
  askFor({
    title,
    controls,
    async preview() {
      if (fields.some((field) => field.options?.length === 0)) throw new Error("there is no other node for it");
      return planOf(await send({ dry_run: true }));
    },
    act: ({ effect }) => send(path.startsWith("/v1/ranges/") ? { effect } : {}),
  });
}

// `actions`: [word, path, a function that returns the labelled fields, role]. The dialog calls the object `fullName`.
export const actionButtons = (what, actions, fullName = what) =>
  actions.map(([word, path, makeControls, needs]) =>
    action(word, `${word} ${what}`, () => propose(`${word} ${fullName}`, path, makeControls?.() ?? []), needs),
  );
export const buttons = (what, actions, fullName) => holding("div", "acts", ...actionButtons(what, actions, fullName));
