#include "server/cli/backup/backup_commands.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "base/text.h"
#include "server/admin/routes/backups_json.h"
#include "server/backup/reading.h"
#include "server/cli/backup/backup_choice.h"
#include "server/cli/backup/moment.h"
#include "server/cli/operator/waiting.h"
#include "server/cli/parts/terminal_text.h"
#include "server/runtime/event_loop.h"

namespace cairn::server {
namespace {

using nlohmann::json;

std::string backup_flaws_cell(const json& backup) {
  std::string text = backup.value("damage", "");
  if (const std::string gaps = backup.value("incomplete", ""); !gaps.empty())
    text += fmt::format("{}incomplete: {}", text.empty() ? "" : "; ", gaps);
  return value_cell(text);
}

std::string last_good_backup_cell(const json& store) {
  return timestamp_ms_cell(store.at("last_good_ms")) + (store.value("incomplete", "").empty() ? "" : " (incomplete)");
}

std::string retention_hold_cell(const json& backup) {
  if (backup.value("kept_until_ms", json()).is_null()) return "-";
  const json& before = backup.at("before");
  const std::string why = before.is_null() ? "for a restore" : "before " + before.get<std::string>();
  return terminal_text(fmt::format("{}, until {}", why, timestamp_ms_cell(backup.at("kept_until_ms"))));
}

JsonView backups_view() {
  return table_view({{"BACKUP", "/id"},
                     {"MOMENT", "/at_ms", timestamp_ms_cell},
                     {"SIZE", "/bytes", size_cell},
                     {"KEYS", "/keys"},
                     {"RANGES", "/ranges"},
                     {"KEYSPACES", "/keyspaces"},
                     {"EVENTUALLY CONSISTENT", "/convergent"},
                     {"KEPT", "", retention_hold_cell},
                     {"DAMAGE", "", backup_flaws_cell}},
                    "no backups");
}

JsonView stores_view() {
  return table_view({{"STORE", "/store"},
                     {"EVERY", "/every"},
                     {"KEEP LAST", "/keep_last"},
                     {"KEEP FOR", "/keep_for"},
                     {"BEFORE FLUSH", "/before_flush"},
                     {"AT", "/at"},
                     {"LAST GOOD", "", last_good_backup_cell},
                     {"NEXT", "/next_ms", timestamp_ms_cell},
                     {"OVERDUE", "/overdue"}},
                    "backup.stores names no store");
}

// A store that the command line names, without any cluster.
Result<backup::Store> open_store_from_cli_options(const CliInput& input, const Clock& clock) {
  const std::string place = input.text("--from");
  config::NamedStore named{input.text("--store", "default"), place};
  if (place.contains("://")) {
    const auto parsed = config::parse_stores(named.name + "=" + place);
    if (!parsed || parsed->size() != 1)
      return Error{ErrorCode::kInvalidArgument, "--from takes a directory, or https://HOST/BUCKET[/PREFIX]"};
    named = parsed->front();
  } else {
    std::error_code unknown;
    named.place = std::filesystem::absolute(place, unknown);
    if (unknown) return Error{ErrorCode::kInvalidArgument, "--from names no directory"};
  }
  const config::BackupSettings settings{
      {}, input.text("--credentials-file"), input.text("--store-cacert"), input.text("--key-file")};
  return backup::Store::open(named, settings, "", clock, [] { return Result<void>(); });
}

Result<void> reject_direct_store_options(const CliInput& input) {
  for (const char* option : {"--key-file", "--credentials-file", "--store-cacert"}) {
    if (input.has(option)) return Error{ErrorCode::kInvalidArgument, fmt::format("{} goes with --from", option)};
  }
  return {};
}

Result<void> run_backup_job(const OperatorCall& call, const std::string& method, const std::string& path) {
  const std::string target = call.with_query(
      path, {"--store", "--keyspace", "--as", "--deep", "--users", "--replace", "--allow-missing-ranges"});
  CAIRN_TRY(const json begun, call.client.call(method, target));
  const auto id = begun.at("job").get<std::string>();
  if (!call.input.has("--no-wait")) return wait_for_backup_job(call, call.client, id);
  call.print_response(begun, [&](const json&) { return terminal_text("the job " + id + " has begun") + "\n"; });
  return {};
}

std::string backup_api_path(const OperatorCall& call) {
  return "/v1/backups/" + url_text(call.input.text("backup", "latest"));
}

Result<void> run_backup_list(const OperatorCall& call) {
  if (!call.input.has("--from")) {
    CAIRN_TRY_VOID(reject_direct_store_options(call.input));
    return call.list(call.with_query("/v1/backups", {"--store"}), backups_view());
  }
  const RealClock clock;
  CAIRN_TRY(const backup::Store store, open_store_from_cli_options(call.input, clock));
  CAIRN_TRY(const std::vector<backup::Summary> all, backup::list_backups(store));
  call.print_response(backups_json(all), backups_view());
  return {};
}

Result<std::string> verify_without_cluster(const CliInput& input) {
  const RealClock clock;
  CAIRN_TRY(const backup::Store store, open_store_from_cli_options(input, clock));
  const std::string id = input.text("backup", "latest");
  CAIRN_TRY(const backup::Manifest manifest, backup::Manifest::read_by_id_or_latest(store, id == "latest" ? "" : id));
  std::error_code error;
  std::string own = std::filesystem::temp_directory_path(error) / "cairn-verify-XXXXXX";
  if (input.has("--deep") && (error || ::mkdtemp(own.data()) == nullptr))
    return Error{ErrorCode::kIoError, "--deep needs a directory for temporary files; set TMPDIR"};
  ProgressLine line("verifying");
  Result<std::string> verdict =
      backup::verify_backup(store, manifest, input.has("--deep") ? std::optional(own + "/range") : std::nullopt,
                            [&](uint64_t done, uint64_t total) {
                              line.show({done, total, "bytes"});
                            });
  if (input.has("--deep")) std::filesystem::remove_all(own, error);
  return verdict;
}

Result<void> run_backup_verify(const OperatorCall& call) {
  if (!call.input.has("--from")) {
    CAIRN_TRY_VOID(reject_direct_store_options(call.input));
    return run_backup_job(call, "POST", backup_api_path(call) + "/verify");
  }
  CAIRN_TRY(const std::string verdict, verify_without_cluster(call.input));
  call.print_response({{"state", "done"}, {"text", verdict}},
                      [&](const json&) { return terminal_text(verdict) + "\n"; });
  return {};
}

Result<void> run_backup_delete(const OperatorCall& call) {
  CAIRN_TRY_VOID(call.confirm(fmt::format("backup {} is permanently deleted", call.input.text("backup"))));
  return run_backup_job(call, "DELETE", backup_api_path(call));
}

struct ChosenBackup {
  json backup;                        // The entry of the list of backups.
  std::vector<std::string> warnings;  // Why it may not be the one that the operator wants.
};

Result<ChosenBackup> find_backup_by_id_or_time(const OperatorCall& call) {
  const bool has_time = call.input.has("--at");
  const std::optional<uint64_t> until_ms = has_time ? parse_iso8601_to_unix_ms(call.input.text("--at")) : std::nullopt;
  if (has_time && !until_ms)
    return Error{ErrorCode::kInvalidArgument,
                 "--at takes a time with its zone, such as 2026-12-30T14:05Z or 2026-12-30T15:05:30+01:00"};
  if (has_time && call.input.has("backup"))
    return Error{ErrorCode::kInvalidArgument, "give a backup or --at, not both"};
  CAIRN_TRY(const json all, call.client.get(call.with_query("/v1/backups", {"--store"})));
  const std::string later = until_ms ? describe_later_backup_in_minute(all, *until_ms) : "";
  const Result<json> backup = choose_backup(all, call.input.text("backup", "latest"), until_ms);
  if (!backup) return Error{backup.error().code, backup.error().message + (later.empty() ? "" : ". " + later)};
  ChosenBackup chosen{*backup, {later, describe_incomplete_choice(all, *backup, call.input.text("--keyspace"))}};
  std::erase(chosen.warnings, "");
  return chosen;
}

// Says what a restore clears away to bring back the keyspaces of `restored` that the cluster lacks. `saved` has the
// names of all keyspaces of the backup, and `present` is the cluster's list.
std::string describe_keyspaces_restore_removes(const json& restored, const json& saved, const json& present) {
  std::vector<std::string> missing, numbered;
  for (const json& name : restored) {
    const auto has_name = [&](const json& keyspace) { return keyspace.at("name") == name; };
    if (std::ranges::none_of(present, has_name)) missing.push_back(name.get<std::string>());
  }
  for (const json& keyspace : present) {
    const auto name = keyspace.at("name").get<std::string>();
    const std::string usual = "db" + value_cell(keyspace.at("number"));
    if ((name == usual || name.starts_with(usual + "-")) && std::count(saved.begin(), saved.end(), name) == 0)
      numbered.push_back(name);
  }
  if (missing.empty()) return {};
  std::string text = fmt::format(
      ". The cluster lacks {}, so keys that clients have written with its prefixes or its number go too, and default "
      "may take no writes meanwhile",
      fmt::join(missing, ", "));
  if (!numbered.empty()) text += fmt::format(". If {} has that number, it is deleted", fmt::join(numbered, " or "));
  return text;
}

// Warns if a replica of an eventually consistent keyspace in `replaced` is unreachable. Only that replica may know of
// writes at a level such as ONE, so the cluster cannot tell whether the safety backup will have them all.
Result<std::string> describe_unreachable_replicas(const OperatorCall& call, const json& replaced, const json& present) {
  std::vector<std::string> keyspaces;
  for (const json& keyspace : present) {
    const bool is_convergent = keyspace.at("consensus") == "quorum" || keyspace.at("consensus") == "sites";
    if (is_convergent && std::ranges::count(replaced, keyspace.at("name")) != 0)
      keyspaces.push_back(keyspace.at("name"));
  }
  if (keyspaces.empty()) return std::string();
  CAIRN_TRY(const json nodes, call.client.get("/v1/nodes"));
  std::vector<uint64_t> silent;
  for (const json& node : nodes) {
    if (node.at("state") != "reachable" && node.at("ranges_held") != 0) silent.push_back(node.at("id"));
  }
  if (silent.empty()) return std::string();
  return fmt::format(
      ". Node {} does not answer. If it has accepted writes to {} alone, as with CAIRN.WITH ONE, they are not backed "
      "up, "
      "and the restored values overwrite them",
      fmt::join(silent, ", "), fmt::join(keyspaces, ", "));
}

// Names all that a restore with --replace is going to replace. `backup_description` describes the backup.
Result<std::string> describe_what_restore_replaces(const OperatorCall& call, const json& backup,
                                                   const std::string& backup_description) {
  const CliInput& input = call.input;
  const json& saved = backup.at("keyspaces");
  const std::string names = input.text("--as", input.text("--keyspace", value_cell(saved)));
  std::string text =
      fmt::format("the keys and indexes of {} are backed up, and then replaced from {}", names, backup_description);
  if (input.has("--keyspace") && !input.has("--as") && names != "default")
    text += ". So are the keys with the prefixes that it had then, wherever they are now";
  if (!input.has("--keyspace")) text += ". So are notify-keyspace-events and the function libraries that it has";
  if (input.has("--users")) text += ". So are the users, roles and tokens that it has";
  CAIRN_TRY(const json present, call.client.get("/v1/keyspaces"));
  const json replaced = input.has("--keyspace") ? json::array({names}) : saved;
  if (!input.has("--as")) text += describe_keyspaces_restore_removes(replaced, saved, present);
  CAIRN_TRY(const std::string unreachable, describe_unreachable_replicas(call, replaced, present));
  return text + unreachable;
}

Result<void> run_backup_restore(const OperatorCall& call) {
  const Result<ChosenBackup> chosen = find_backup_by_id_or_time(call);
  // Start the job even if the backup could not be looked up. The job waits for an unreachable store, gives the better
  // error message, and names the backup in its result.
  if (!chosen && !call.input.has("--at") && !call.input.has("--replace"))
    return run_backup_job(call, "POST", backup_api_path(call) + "/restore");
  if (!chosen) return chosen.error();
  const json& backup = chosen->backup;
  for (const std::string& warning : chosen->warnings) fmt::print(stderr, "warning: {}\n", terminal_text(warning));
  const auto id = backup.at("id").get<std::string>();
  const std::string keys = backup.at("keys").is_null() ? "an unknown number of" : value_cell(backup.at("keys"));
  const std::string which = fmt::format("backup {} of {}, with {} {} in all", id, timestamp_ms_cell(backup.at("at_ms")),
                                        keys, keys == "1" ? "key" : "keys");
  if (call.input.has("--replace")) {
    CAIRN_TRY(const std::string question, describe_what_restore_replaces(call, backup, which));
    CAIRN_TRY_VOID(call.confirm(question));
  }
  call.tell("restoring " + which);
  return run_backup_job(call, "POST", "/v1/backups/" + url_text(id) + "/restore");
}

// Returns the settings that the command line names, with null for those that it turns off.
Result<json> schedule_changes_from_options(const CliInput& input) {
  json changes = json::object();
  for (const auto& [option, field] : {std::pair("--every", "every"), std::pair("--at", "at"),
                                      std::pair("--keep-last", "keep_last"), std::pair("--keep-for", "keep_for")}) {
    if (input.has(option)) changes[field] = input.text(option) == "off" ? json() : json(input.text(option));
  }
  if (changes.value("keep_last", json()).is_string()) {
    uint64_t count = 0;
    if (!parse_whole_text(input.text("--keep-last"), count))
      return Error{ErrorCode::kInvalidArgument, "--keep-last takes a number, or off"};
    changes["keep_last"] = count;
  }
  if (input.has("--before-flush") && input.has("--no-before-flush"))
    return Error{ErrorCode::kInvalidArgument, "give --before-flush or --no-before-flush, not both"};
  if (input.has("--before-flush") || input.has("--no-before-flush"))
    changes["before_flush"] = input.has("--before-flush");
  if (changes.empty() == input.has("--off")) return changes;
  return Error{ErrorCode::kInvalidArgument,
               "give --every, --at, --keep-last, --keep-for, --before-flush or --no-before-flush; or else --off"};
}

Result<void> schedule_backups(const OperatorCall& call) {
  CAIRN_TRY(const json body, schedule_changes_from_options(call.input));
  CAIRN_TRY(const json stores, call.client.get("/v1/backup-schedules"));
  if (stores.empty()) return Error{ErrorCode::kNotFound, "backup.stores names no store"};
  const std::string store = call.input.text("--store", stores.front().at("store").get<std::string>());
  CAIRN_TRY(const json set, call.client.call(call.input.has("--off") ? "PUT" : "PATCH",
                                             "/v1/backup-schedules/" + url_text(store), body));
  call.print_response(set, [](const json& one) { return stores_view()(json::array({one})); });
  return {};
}

Result<void> show_backup_status(const OperatorCall& call) {
  CAIRN_TRY(const json stores, call.client.get("/v1/backup-schedules"));
  CAIRN_TRY(const json jobs, call.client.get("/v1/backup-jobs"));
  const JsonView jobs_table = table_view({{"JOB", "/id"},
                                          {"STATE", "/state"},
                                          {"AT", "/at_ms", timestamp_ms_cell},
                                          {"MOVED", "/progress/done", size_cell},
                                          {"TEXT", "/text"}},
                                         "no jobs so far");
  call.print_response({{"stores", stores}, {"jobs", jobs}},
                      [&](const json&) { return stores_view()(stores) + "\n" + jobs_table(jobs); });
  return {};
}

}  // namespace

void add_backup_commands(CliTable& table) {
  const CliArgument store{"--store", "STORE", "one of backup.stores; default: the first"};
  const CliArgument any{"backup", "BACKUP", "its id; default: latest, which skips safety backups"};
  const auto or_alone = [](std::vector<CliArgument> arguments) {
    arguments.insert(arguments.end(),
                     {{"--from", "PLACE", "read this directory or bucket URL directly, without a cluster"},
                      {"--key-file", "FILE", "with --from: as backup.key_file"},
                      {"--credentials-file", "FILE", "with --from: as backup.credentials_file"},
                      {"--store-cacert", "FILE", "with --from: as backup.ca_file"}});
    return arguments;
  };
  table.insert(
      table.end(),
      {{.name = "backup", .summary = "back up and restore a running cluster"},
       operator_command("backup create", "write a consistent snapshot of the whole cluster to a store",
                        {store, kNoWaitOption, kTimeoutOption},
                        [](const OperatorCall& call) { return run_backup_job(call, "POST", "/v1/backups"); }),
       operator_command("backup list", "list the backups in a store", or_alone({store}), run_backup_list),
       operator_command("backup verify", "read and check all chunks of a backup; exit code 1 if one is bad",
                        or_alone({any,
                                  store,
                                  {"--deep", "", "read every key too, with the checks of a restore"},
                                  kNoWaitOption,
                                  kTimeoutOption}),
                        run_backup_verify),
       operator_command("backup delete", "delete a backup, and the chunks that no other backup uses",
                        {{"backup", "BACKUP", "its id", true}, store, kYesOption, kNoWaitOption, kTimeoutOption},
                        run_backup_delete),
       operator_command(
           "backup restore", "restore a backup, or one keyspace of it, into the cluster",
           {any,
            store,
            {"--at", "TIME", "the latest backup up to this time, such as 2026-12-30T14:05Z"},
            {"--keyspace", "NAME", "only this keyspace"},
            {"--as", "NAME", "with --keyspace: restore it under this name"},
            {"--replace", "", "back up the keyspaces that exist, and empty them first"},
            {"--allow-missing-ranges", "", "with --replace: even if the backup lacks some of their ranges"},
            kYesOption,
            {"--users", "", "also restore users, replacing those with the same names"},
            kNoWaitOption,
            kTimeoutOption},
           run_backup_restore),
       operator_command("backup schedule",
                        "change a store's backup schedule and retention; omitted options keep their values",
                        {store,
                         {"--every", "TIME|off", "interval between backups, such as 6h"},
                         {"--at", "HH:MMZ|off", "time of day of the backups, such as 02:30Z or 03:30+01:00"},
                         {"--keep-last", "N|off", "keep this many of the newest backups"},
                         {"--keep-for", "TIME|off", "keep backups for this long, such as 30d"},
                         {"--before-flush", "", "FLUSHALL, FLUSHDB and the deletion of a keyspace wait for a backup"},
                         {"--no-before-flush", "", "flushes and deletions do not wait for a backup"},
                         {"--off", "", "back up only on request, and keep all backups"}},
                        schedule_backups),
       operator_command("backup status", "show the stores with their schedules, and the last jobs", {},
                        show_backup_status)});
}

}  // namespace cairn::server
