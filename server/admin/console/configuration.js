// The Configuration page: the settings of one node, with their values and where those came from. An admin can
// change those of the cluster.
import { askJson, explained } from "./api.js";
import { askFor } from "./asker.js";
import { $, action, holding, make, offerNodes, pathOn, state } from "./page.js";
import { fillTable } from "./tables.js";
import { count, exactSize } from "./text.js";

let settings = []; // These belong to the chosen node.

const chosenNode = () => Number(offerNodes($("config-node"), state.nodes.find((node) => node.self)?.id));
const isChanged = (setting) => !setting.origin.startsWith("default");

function valueElement({ kind, value, set }) {
  if (!set) return make("span", "count", "not set");
  if (kind === "secret") return make("span", "count", "set, but hidden");
  return make("code", "", kind === "bytes" ? exactSize(value) : String(value));
}

// The cell has only the name of a file, and its tooltip has the whole path.
function sourceCell(setting) {
  const text = setting.origin.replace(/^\/.*\//, "");
  return Object.assign(make("td", isChanged(setting) ? "" : "count", text), { title: setting.origin });
}

function inputFor({ key, kind, value, allowed }) {
  const isChoice = kind === "bool" || kind === "choice",
    input = Object.assign(make(isChoice ? "select" : "input"), { name: "value", ariaLabel: key });
  if (isChoice) input.append(...allowed.split(" | ").map((choice) => new Option(choice, choice)));
  input.value = kind === "bytes" ? exactSize(value).replace(/ B$| /, "") : String(value);
  return input;
}

function changeSetting(setting) {
  const input = inputFor(setting);
  askFor({
    title: "Change " + setting.key,
    controls: [holding("label", "", "Value ", input)],
    text: `Allowed: ${setting.allowed}. The cluster stores the value, and all nodes use it at once.`,
    button: "Save",
    act: () => askJson("/v1/config", "PATCH", { [setting.key]: input.value.trim() }),
  });
}

function resetSetting({ key }) {
  askFor({
    title: "Reset " + key,
    controls: [],
    text: "The cluster forgets the stored value. Each node then uses that of its files, or else the default.",
    button: "Reset",
    act: () => askJson("/v1/config", "PATCH", { [key]: null }),
  });
}

function actionsCell(setting) {
  const actions = [];
  if (setting.scope === "cluster") actions.push(["Change", changeSetting]);
  if (setting.origin === "cluster") actions.push(["Reset", resetSetting]);
  const buttons = actions.map(([word, act]) => action(word, `${word} ${setting.key}`, () => act(setting), "admin"));
  return holding("td", "", holding("div", "acts", ...buttons));
}

function settingRow(setting) {
  const help = setting.help ? [make("small", "", setting.help)] : [];
  return holding(
    "tr",
    isChanged(setting) ? "changed" : "",
    holding("td", "described", make("code", "", setting.key), ...help),
    holding("td", "wide", valueElement(setting)),
    sourceCell(setting),
    make("td", "count wide", setting.allowed),
    actionsCell(setting),
  );
}

function showSettings() {
  const words = $("config-search").value.trim().toLowerCase(),
    matches = ({ key, help, value }) => `${key} ${help} ${value ?? ""}`.toLowerCase().includes(words),
    shown = settings.filter((setting) => matches(setting) && (isChanged(setting) || !$("config-changed").checked));
  fillTable("settings", shown.map(settingRow));
  $("settings").hidden = shown.length === 0;
  $("no-settings").hidden = shown.length > 0 || settings.length === 0;
  $("n-settings").textContent = settings.length
    ? `${shown.length < settings.length ? shown.length + " of " : ""}${count(settings.length, "setting")}`
    : "";
}

export async function showConfiguration() {
  const node = chosenNode(),
    answer = await askJson(pathOn(node, "/v1/config"));
  if (node !== chosenNode()) return;
  settings = answer;
  showSettings();
}

function forgetSettings() {
  settings = [];
  showSettings();
}

export function configurationFailed(error) {
  forgetSettings();
  $("n-settings").textContent = explained(error);
}

$("config-search").addEventListener("input", showSettings);
$("config-changed").addEventListener("change", showSettings);
$("config-node").addEventListener("change", () => {
  forgetSettings();
  state.stale = true;
});
