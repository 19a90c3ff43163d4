// The dialog that stands between a click and a change of the cluster.
import { ask, explained } from "./api.js";
import { $, action, holding, make, nodeLabel, state } from "./page.js";
import { sentence } from "./text.js";

let asked = 0; // only the newest question counts

function openAsker(name, choices, button = "Confirm") {
  ++asked;
  Object.assign($("asker-yes"), { hidden: false, textContent: button });
  $("asker-name").textContent = name;
  $("asker-choices").replaceChildren(...choices);
  $("asker-yes").disabled = true;
  $("asker").showModal();
}

function tell(text, wrong) {
  $("asker-text").textContent = text;
  $("asker-text").className = wrong ? "wrong" : "";
}

// Says first what would happen. `choices`: parameter -> ids of nodes.
function propose(name, path, choices = {}) {
  const selects = Object.entries(choices).map(([parameter, ids]) => {
    const select = make("select");
    select.name = parameter;
    select.append(...ids.map((id) => new Option(nodeLabel(id), id)));
    select.addEventListener("change", () => send(true));
    return select;
  });
  async function send(dry) {
    const query = new URLSearchParams([...selects.map((s) => [s.name, s.value]), ["dry_run", dry]]),
      turn = ++asked;
    $("asker-yes").disabled = true;
    tell("Asking…");
    try {
      const { effect } = await (await ask(path + "?" + query, "POST")).json();
      if (turn !== asked) return;
      tell(sentence(effect) + ".");
      $("asker-yes").disabled = !dry;
      if (dry) return;
      state.stale = true;
      $("asker").close();
    } catch (error) {
      if (turn === asked) tell(explained(error), true);
    }
  }
  $("asker-form").onsubmit = (event) => {
    event.preventDefault();
    send(false);
  };
  openAsker(
    name,
    selects.map((select) => {
      const label = make("label", "", select.name + " ");
      label.append(select);
      return label;
    }),
  );
  selects.every((s) => s.value) ? send(true) : tell("There is no other node for it.", true);
}

// `actions`: [word, path, choices, role]. The dialog calls the object `fullName`.
export const actionButtons = (what, actions, fullName = what) =>
  actions.map(([word, path, choices, needs]) =>
    action(word, `${word} ${what}`, () => propose(`${word} ${fullName}`, path, choices), needs),
  );
export const buttons = (what, actions, fullName) => holding("div", "acts", ...actionButtons(what, actions, fullName));

// Shows `controls` and `text`, and runs `act` when the user confirms. After a failure the user can try again.
export function askFor({ title, controls, text, button, act, isReady = () => true }) {
  openAsker(title, controls, button);
  tell(text);
  const enableIfReady = () => ($("asker-yes").disabled = !isReady());
  enableIfReady();
  for (const control of controls) control.addEventListener("input", enableIfReady);
  $("asker-form").onsubmit = async (event) => {
    event.preventDefault();
    if ($("asker-yes").disabled) return;
    const turn = ++asked;
    $("asker-yes").disabled = true;
    try {
      await act();
      state.stale = true;
      if (turn === asked) $("asker").close();
    } catch (error) {
      if (turn !== asked) return;
      tell(explained(error), true);
      enableIfReady();
    }
  };
}

// With `word`, the operator has to type that first.
export function confirmFirst(title, text, act, word = "") {
  const typed = make("input"),
    controls = word ? [holding("label", "", "Type ", make("code", "", word), " to continue ", typed)] : [];
  askFor({ title, controls, text, act, isReady: () => typed.value === word });
}

export function explain(name, text) {
  openAsker(name, []);
  $("asker-yes").hidden = true;
  tell(text);
}

$("asker-no").addEventListener("click", () => $("asker").close());
