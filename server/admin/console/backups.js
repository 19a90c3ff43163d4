// The backups in a store, and its schedule.
import { askJson, explained } from "./api.js";
import { confirmFirst, startJob } from "./asker.js";
import { $, action, holding, make } from "./page.js";
import { redraw } from "./redraw.js";
import { offerRestore } from "./restore_form.js";
import { fillTable } from "./tables.js";
import { count, sizeText } from "./text.js";

let listed = ""; // A listing costs requests to the store, so it is made only when a job has ended.
const moment = (ms) => (ms ? new Date(ms).toLocaleString() : "–");
const askStore = (store, method, path = "") => askJson(`/v1/backups${path}?${new URLSearchParams({ store })}`, method);

function deleteBackup(store, id) {
  const text = `The backup is deleted from the store ${store}. This cannot be undone.`;
  confirmFirst("Delete backup " + id, text, () => askStore(store, "DELETE", "/" + id));
}

function backupRow(store, backup) {
  const { id } = backup,
    actions = [
      action("Verify", "Verify " + id, () => startJob(askStore(store, "POST", `/${id}/verify`))),
      action("Restore…", "Restore " + id, () => offerRestore(store, backup), "admin"),
      action("Delete…", "Delete " + id, () => deleteBackup(store, id), "admin"),
    ],
    whyKept = backup.before ? "Before " + backup.before : "For a restore",
    flaws = [backup.damage, backup.incomplete && "Incomplete: " + backup.incomplete].filter(Boolean),
    names = backup.keyspaces.map((name) => name + (backup.convergent.includes(name) ? " (not a point-in-time snapshot)" : ""));
  return holding(
    "tr",
    "",
    make("td", "wide", id),
    make("td", "", moment(backup.at_ms)),
    make("td", "wide", backup.kept_until_ms ? `${whyKept}, until ${moment(backup.kept_until_ms)}` : "–"),
    make("td", "num", backup.keys?.toLocaleString() ?? "–"),
    make("td", "num", sizeText(backup.bytes)),
    make("td", flaws.length ? "wide wrong" : "wide", flaws.join(". ") || names.join(", ")),
    holding("td", "", holding("div", "acts", ...actions)),
  );
}

function scheduleText(store) {
  const kept = [store.keep_last && "the last " + store.keep_last, store.keep_for && "those younger than " + store.keep_for].filter(Boolean);
  return (
    (store.overdue ? "The last good backup is too old. " : "") +
    (store.corruption ? "The newest backup is corrupt. " : "") +
    (store.failure ? `The last backup has failed: ${store.failure}. ` : "") +
    (store.incomplete ? `In the newest backup, ${store.incomplete}. ` : "") +
    (store.every ? `Every ${store.every}${store.at ? " from " + store.at : ""}, next at ${moment(store.next_ms)}.` : "No schedule: backups run only on request.") +
    ` The store keeps ${kept.join(" and ") || "all backups"}.` +
    (store.before_flush ? " Flushes wait for a backup." : "")
  );
}

function showList(note, store, backups = []) {
  $("n-backups").textContent = note;
  $("backups").hidden = backups.length === 0;
  fillTable(
    "backups",
    backups.map((backup) => backupRow(store, backup)),
  );
}

// The backups of an earlier answer must go, or their buttons would seem to belong to the store that is chosen now.
function forgetList(note) {
  listed = "";
  showList(note);
}

export function backupsFailed(error) {
  forgetList("");
  $("backup-refusal").textContent = "The backups cannot be listed. " + explained(error);
}

export async function showBackups() {
  const [stores, jobs] = await Promise.all([askJson("/v1/backup-schedules"), askJson("/v1/backup-jobs")]),
    choice = $("backup-store"),
    chosen = choice.value;
  $("backups-card").hidden = stores.length === 0;
  $("no-backups").hidden = stores.length > 0;
  if (stores.length === 0) return;
  const store = stores.find((one) => one.store === chosen) ?? stores[0],
    version = store.store + " " + jobs.find((job) => ["done", "failed"].includes(job.state))?.id;
  redraw(choice, ...stores.map((one) => new Option(one.store)));
  choice.value = store.store;
  redraw($("backup-schedule"), scheduleText(store));
  $("backup-schedule").classList.toggle("wrong", Boolean(store.overdue || store.incomplete || store.corruption || store.failure));
  $("new-backup").disabled = jobs.some((job) => job.state === "running");
  if (listed === version) return;
  // A store that hangs may answer after the user has chosen another one.
  const backups = await askStore(store.store, "GET").catch((error) => error);
  if (choice.value !== store.store) return;
  if (backups instanceof Error) throw backups;
  listed = version;
  $("backup-refusal").textContent = "";
  showList(count(backups.length, "backup"), store.store, backups);
}

$("backup-store").addEventListener("change", () => {
  forgetList("Reading the store…");
  $("backup-refusal").textContent = $("backup-schedule").textContent = "";
  showBackups().catch(backupsFailed);
});
$("new-backup").addEventListener("click", () => startJob(askStore($("backup-store").value, "POST")));
