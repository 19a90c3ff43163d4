// The dialog that stands between a click and a change of the cluster. Every change is confirmed here, and if it starts
// a job, the page follows that.
import { explained } from "./api.js";
import { follow } from "./followed_jobs.js";
import { $, holding, make, state, withCode } from "./page.js";
import { redraw } from "./redraw.js";
import { sentence } from "./text.js";
import { reworded } from "./wording.js";

const RETRY_MS = 500;
let asked = 0; // Only the answer to the newest request counts.

function tell({ text, consequences = [] }, wrong = false) {
  redraw($("asker-text"), text ? withCode(reworded(text)) : "");
  $("asker-text").className = wrong ? "wrong" : "";
  redraw($("asker-consequences"), ...consequences.map((line) => holding("li", "", withCode(reworded(line)))));
}

// The focus never starts on the confirming button, because the Enter that has opened the dialog may come twice.
function openAsker(title, controls, button) {
  ++asked;
  Object.assign($("asker-yes"), { hidden: !button, disabled: true, textContent: button });
  $("asker-name").textContent = title;
  $("asker-choices").replaceChildren(...controls);
  $("asker").showModal();
  ($("asker-choices").querySelector("input, select") ?? $("asker-name")).focus();
}

// Turns the answer to a dry run into what the dialog shows.
export const planOf = (grant) => ({ ...grant, text: sentence(grant.effect) + "." });

// `preview` returns what would happen, as {text, consequences}, and runs again after each input. `act` gets the preview
// that the user has confirmed, and returns the node's answer. After a failure the user can try again.
export function askFor({ title, controls = [], text, preview = () => ({ text }), button = "Confirm", act, isReady = () => true }) {
  let plan = null,
    isActing = false;
  const enableIfReady = () => ($("asker-yes").disabled = !plan || !isReady());

  async function showPreview(notice = "") {
    const turn = ++asked;
    plan = null;
    enableIfReady();
    try {
      const answer = preview(),
        found = answer instanceof Promise ? await answer : answer;
      if (turn !== asked) return;
      plan = found;
      tell({ ...plan, text: notice + plan.text });
      enableIfReady();
    } catch (error) {
      if (turn !== asked) return;
      tell({ text: explained(error) }, true);
      if (error.problem?.retryable) setTimeout(() => turn === asked && $("asker").open && showPreview(notice), RETRY_MS);
    }
  }

  $("asker-form").oninput = () => isActing || showPreview();
  $("asker-form").onsubmit = async (event) => {
    event.preventDefault();
    if ($("asker-yes").disabled) return;
    const turn = ++asked;
    $("asker-yes").disabled = true;
    isActing = true;
    try {
      follow(await act(plan));
      state.stale = true;
      if (turn === asked) $("asker").close();
    } catch (error) {
      if (turn !== asked) return;
      if (error.problem?.field === "effect") return showPreview("The cluster has changed, so nothing was done. Now: ");
      tell({ text: explained(error) }, true);
      enableIfReady();
    } finally {
      isActing = false;
    }
  };
  openAsker(title, controls, button);
  tell({ text: "Asking…" });
  showPreview();
}

// A field in which the operator has to type `word`, before something that cannot be undone.
export function safeguard(word) {
  const typed = Object.assign(make("input"), { name: "safeguard", autocomplete: "off" });
  return {
    label: holding("label", "", "Type ", make("code", "", word), " to continue ", typed),
    isTyped: () => typed.value === word,
  };
}

export function confirmFirst(title, text, act, word = "") {
  const guard = word ? safeguard(word) : null;
  askFor({ title, controls: guard ? [guard.label] : [], text, act, isReady: guard?.isTyped });
}

export function explain(title, text) {
  openAsker(title, [], "");
  tell({ text });
}

// For a job that can lose nothing, and so needs no confirmation.
export const startJob = (answer) => answer.then(follow, (error) => explain("The request failed", explained(error)));

// The second click of a double click on the opening button may land on the confirming one.
$("asker-yes").addEventListener("click", (event) => event.detail > 1 && event.preventDefault());
$("asker-no").addEventListener("click", () => $("asker").close());
