// The backups in a store, its schedule, and the job that runs.
import { askJson, explained, reason } from "./api.js";
import { $, action, holding, make, meter } from "./page.js";
import { fillTable } from "./tables.js";
import { count, sentence, sizeText } from "./text.js";

let listed = ""; // A listing costs requests to the store, so it is made only when a job has ended.
const moment = (ms) => (ms ? new Date(ms).toLocaleString() : "–");

async function order(method, path, query = {}, question = "") {
  if (question && !confirm(question)) return;
  try {
    await askJson(`/v1/backups${path}?${new URLSearchParams({ store: $("backup-store").value, ...query })}`, method);
    $("backup-refusal").textContent = "";
    await showBackups();
  } catch (error) {
    $("backup-refusal").textContent = explained(error);
  }
}

function offerRestore(backup) {
  $("restore-form").hidden = false;
  $("restore-form").dataset.backup = backup.id;
  $("restore-form").dataset.gaps = JSON.stringify(backup.gaps ?? []);
  $("restore-which").textContent = "From " + backup.id + (backup.keys === null ? "" : `, with ${count(backup.keys, "key")} in all`);
  if (backup.incomplete) $("restore-which").textContent += ` (incomplete: ${backup.incomplete})`;
  $("restore-keyspace").replaceChildren(new Option("everything", ""), ...backup.keyspaces.map((name) => new Option(name)));
  $("restore-replace").checked = false;
  $("restore-keyspace").focus();
}

function backupRow(backup) {
  const { id } = backup,
    actions = [
      action("Verify", "Verify " + id, () => order("POST", `/${id}/verify`)),
      action("Restore…", "Restore " + id, () => offerRestore(backup), "admin"),
      action("Delete…", "Delete " + id, () => order("DELETE", "/" + id, {}, `Delete backup ${id} permanently?`), "admin"),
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
    make("td", "wide", flaws.join(". ") || names.join(", ")),
    holding("td", "", holding("div", "acts", ...actions)),
  );
}

function scheduleText(store) {
  const kept = [store.keep_last && "the last " + store.keep_last, store.keep_for && "those younger than " + store.keep_for].filter(Boolean);
  return (
    (store.overdue ? "The last good backup is too old. " : "") +
    (store.incomplete ? `In the newest backup, ${store.incomplete}. ` : "") +
    (store.every ? `Every ${store.every}${store.at ? " from " + store.at : ""}, next at ${moment(store.next_ms)}.` : "No schedule: backups run only on request.") +
    ` The store keeps ${kept.join(" and ") || "all backups"}.` +
    (store.before_flush ? " Flushes wait for a backup." : "")
  );
}

function showJob(job) {
  const runs = job?.state === "running",
    cancel = () => askJson("/v1/jobs/" + job.id, "DELETE").catch((error) => ($("backup-refusal").textContent = explained(error)));
  $("backup-job").className = job?.state === "failed" ? "count wrong" : "count";
  $("backup-job").replaceChildren(
    job ? `${job.state === "failed" ? `The job ${job.id} has failed: ${job.text}` : sentence(job.text)}. ` : "",
    ...(runs ? [action("Cancel", "Cancel " + job.id, cancel), meter(job.progress.done / (job.progress.total || 1))] : []),
  );
  $("new-backup").disabled = runs;
}

export async function showBackups() {
  const stores = await askJson("/v1/backup-schedules"),
    choice = $("backup-store"),
    names = stores.map((store) => store.store),
    chosen = choice.value;
  $("backups-card").hidden = stores.length === 0;
  $("no-backups").hidden = stores.length > 0;
  if (stores.length === 0) return;
  if (names.join() !== [...choice.options].map((option) => option.value).join())
    choice.replaceChildren(...names.map((name) => new Option(name, name, false, name === chosen)));
  const store = stores[choice.selectedIndex],
    jobs = (await askJson("/v1/backup-jobs")).filter((job) => job.state !== "queued"),
    version = store.store + " " + jobs.find((job) => job.state !== "running")?.id;
  $("backup-schedule").textContent = scheduleText(store);
  $("backup-schedule").className = store.overdue || store.incomplete ? "count wrong" : "count";
  showJob(jobs[0]);
  if (listed === version) return;
  const backups = await askJson("/v1/backups?store=" + store.store);
  listed = version;
  $("n-backups").textContent = count(backups.length, "backup");
  $("backups").hidden = backups.length === 0;
  fillTable("backups", backups.map(backupRow));
}

export function backupsFailed(error) {
  listed = "";
  $("n-backups").textContent = reason(error);
}

$("backup-store").addEventListener("change", () => showBackups().catch(backupsFailed));
$("new-backup").addEventListener("click", () => order("POST", ""));
$("restore-form").addEventListener("submit", (event) => {
  event.preventDefault();
  const { backup } = $("restore-form").dataset,
    chosen = { keyspace: $("restore-keyspace").value, as: $("restore-as").value.trim(), replace: $("restore-replace").checked },
    shared = chosen.keyspace ? "" : " Its function libraries and notify-keyspace-events replace the current ones too.",
    keepsStrays = chosen.as || chosen.keyspace === "default",
    strays = keepsStrays ? "" : " A deleted keyspace displaces keys with its prefixes, and a keyspace such as db2 with its number.",
    names = chosen.as || chosen.keyspace || "all keyspaces of the backup",
    gaps = JSON.parse($("restore-form").dataset.gaps).filter((gap) => !chosen.keyspace || gap.keyspace === chosen.keyspace),
    lacking = gaps.map((gap) => ` In this backup, ${gap.text}.`).join(""),
    question = `Back up ${names}, and replace the keys and indexes with those of ${backup}?${lacking}${shared}${strays}`;
  chosen.allow_missing_ranges = chosen.replace && gaps.some((gap) => gap.lacks_ranges); // The question names them.
  $("restore-form").hidden = true;
  order("POST", `/${backup}/restore`, Object.fromEntries(Object.entries(chosen).filter(([, value]) => value)), chosen.replace && question);
});
