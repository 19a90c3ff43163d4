// Backups: their stores and schedules, and the jobs that make, verify, delete and restore them.
#include <fmt/format.h>

#include <ranges>

#include "base/units.h"
#include "config/node_config.h"
#include "server/admin/data_routes.h"
#include "server/admin/local_jobs.h"
#include "server/admin/routes/backups_json.h"
#include "server/backup/job/backup_service.h"
#include "server/cluster/backups/backup_corruption.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/node/node_admin.h"

namespace cairn::server {
namespace {

using nlohmann::json;

std::string parameter_or_empty(const RouteCall& call, std::string_view name) {
  return call.text(name) != nullptr ? *call.text(name) : "";
}

AdminReply backup_error_reply(const Error& error) {
  const bool conflicts = error.code == ErrorCode::kInUse || error.code == ErrorCode::kUnsupported ||
                         error.code == ErrorCode::kInvalidArgument;
  return Problem{.status = conflicts ? 409U : 503U, .detail = error.message}.reply();
}

std::optional<AdminReply> reply_if_unknown_store(const AdminSources& s, const std::string& name) {
  const auto store = backup::find_store(s.config->backup, name);
  if (store) return std::nullopt;
  return Problem{.status = 404,
                 .detail = store.error().message,
                 .hint = "Name it in the configuration of every node, and send them SIGHUP.",
                 .field = "store"}
      .reply();
}

json backup_job_json(uint64_t serial, const BackupOrder& order, std::string_view state, const std::string& text,
                     std::pair<uint64_t, uint64_t> progress, uint64_t at_ms) {
  return {{"id", fmt::format("backup-{}", serial)},
          {"kind", to_string(order.kind)},
          {"store", order.store},
          {"backup", order.backup},
          {"state", state},
          {"text", text},
          {"blocked_by", json::array()},
          {"at_ms", at_ms},
          {"progress", {{"done", progress.first}, {"total", progress.second}, {"unit", "bytes"}}}};
}

json backup_jobs_json(const BackupCatalog& catalog) {
  json list = json::array();
  if (const auto& queued = catalog.queued) {
    const std::string text = fmt::format("a backup before {} waits for the job backup-{}", queued->before,
                                         catalog.job ? catalog.job->serial : catalog.last_serial);
    list.push_back(backup_job_json(catalog.last_serial + 1, {.store = queued->store}, "queued", text, {}, 0));
  }
  if (const auto& job = catalog.job) {
    const std::vector<std::string> reasons = job->blocking_reasons();
    const std::string& trouble = reasons.empty() ? job->trouble : reasons.front();
    const std::string text = job->description() + (trouble.empty() ? "" : "; it continues after this: " + trouble);
    list.push_back(
        backup_job_json(job->serial, job->ordered(), "running", text, job->moved_and_total_bytes(), job->began_ms));
    list.back()["blocked_by"] = reasons;
  }
  for (const BackupCatalog::Ended& one : std::views::reverse(catalog.ended))
    list.push_back(backup_job_json(one.serial, one.order, one.good ? "done" : "failed", one.text,
                                   {one.bytes, one.bytes}, one.ended_ms));
  return list;
}

json schedule_json(const std::string& name, BackupCatalog& catalog, uint64_t now_ms) {
  const BackupCatalog::Store& store = catalog.stores[name];
  const auto chosen = [](uint64_t number) { return number != 0 ? json(number) : json(nullptr); };
  const auto time = [](uint64_t ms) { return ms != 0 ? json(format_duration_ms(ms)) : json(nullptr); };
  return {{"store", name},
          {"every", time(store.schedule.every_ms)},
          {"at", store.schedule.at_ms ? json(time_of_day_text(*store.schedule.at_ms)) : json(nullptr)},
          {"keep_last", chosen(store.schedule.keep_last)},
          {"keep_for", time(store.schedule.keep_for_ms)},
          {"before_flush", store.schedule.before_flush},
          {"last_good_ms", chosen(store.good_ms)},
          {"next_ms", chosen(store.next_backup_due_ms())},
          {"overdue", store.overdue(now_ms)},
          {"incomplete", catalog.notes[name].gaps},
          {"corruption", jobs_of_newest_backup(catalog, name).corruption()},
          {"failure", store.failure}};
}

void list_schedules(const AdminSources& s, const CallPointer&, const AdminDone& done) {
  BackupCatalog catalog = BackupCatalog::of(s.node->directory());
  json list = json::array();
  for (const config::NamedStore& named :
       config::parse_stores(s.config->backup.stores).value_or(std::vector<config::NamedStore>())) {
    list.push_back(schedule_json(named.name, catalog, s.node->wall_ms()));
    catalog.stores.erase(named.name);
  }
  for (const auto& [name, store] : catalog.stores) {
    if (store.next_backup_due_ms() != 0 || store.schedule.before_flush)
      list.push_back(schedule_json(name, catalog, s.node->wall_ms()));
  }
  done(json_reply(list));
}

// Sets the fields that `body` names. A null turns its setting off.
std::optional<Problem> apply_schedule_json(const json& body, BackupSchedule& schedule) {
  constexpr uint64_t kMsMin = 1000, kMsMax = uint64_t{100} * 365 * BackupSchedule::kDayMs;
  for (const auto& [field, ms] :
       {std::pair("every", &schedule.every_ms), std::pair("keep_for", &schedule.keep_for_ms)}) {
    if (!body.contains(field)) continue;
    const json& value = body.at(field);
    *ms = value.is_null() ? 0 : parse_duration_ms(value.get<std::string>()).value_or(0);
    if (value.is_null() || (*ms >= kMsMin && *ms <= kMsMax)) continue;
    return Problem{.status = 400,
                   .detail = fmt::format("{} is no length of time from 1s to 100y", field),
                   .hint = "Write a whole number and one of the units s, m, h, d, w and y, such as 6h.",
                   .field = field};
  }
  if (body.contains("keep_last"))
    schedule.keep_last = body.at("keep_last").is_null() ? 0 : body.at("keep_last").get<uint64_t>();
  schedule.before_flush = body.value("before_flush", schedule.before_flush);
  const json at = body.value("at", json());
  if (at.is_null()) {
    if (body.contains("at") || schedule.every_ms == 0) schedule.at_ms.reset();
    return std::nullopt;
  }
  if (schedule.every_ms == 0 && !body.contains("every")) schedule.every_ms = BackupSchedule::kDayMs;
  schedule.at_ms = parse_time_of_day(at.get<std::string>());
  if (schedule.at_ms) return std::nullopt;
  return Problem{.status = 400,
                 .detail = "at is no time of day with its zone",
                 .hint = "Write it as 02:30Z or 03:30+01:00.",
                 .field = "at"};
}

// If `replaces` is false, the settings that the request omits keep their values.
void change_schedule(const AdminSources& s, const RouteCall& call, bool replaces, const AdminDone& done) {
  const std::string& store = *call.text("store");
  BackupCatalog catalog = BackupCatalog::of(s.node->directory());
  const bool is_known = catalog.stores.contains(store);
  BackupSchedule wanted = replaces ? BackupSchedule() : catalog.stores[store].schedule;
  if (const auto mistake = apply_schedule_json(call.body, wanted)) return done(mistake->reply());
  // A schedule can be turned off even if its store is no longer in the configuration.
  const bool ends = is_known && wanted.every_ms == 0 && !wanted.before_flush;
  if (auto unknown = reply_if_unknown_store(s, store); unknown && !ends) return done(std::move(*unknown));
  const auto change = [body = call.body, replaces](BackupSchedule& schedule) {
    if (replaces) schedule = {};
    (void)apply_schedule_json(body, schedule);  // Its mistakes do not depend on the schedule, and were checked above.
  };
  s.backups->change_schedule(store, change, [&s, store, done](const Result<void>& set) {
    if (!set) return done(backup_error_reply(set.error()));
    BackupCatalog changed = BackupCatalog::of(s.node->directory());
    done(json_reply(schedule_json(store, changed, s.node->wall_ms())));
  });
}

void list_stored_backups(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  const std::string store = parameter_or_empty(*call, "store");
  if (auto unknown = reply_if_unknown_store(s, store)) return done(std::move(*unknown));
  const RestoreSources sources = backups_held_after_restores(BackupCatalog::of(s.node->directory()),
                                                             backup::find_store(s.config->backup, store)->name);
  s.backups->list_backups_in_store(store, [done, sources](const Result<std::vector<backup::Summary>>& all) {
    done(all ? json_reply(backups_json(*all, sources)) : backup_error_reply(all.error()));
  });
}

std::optional<Problem> check_backup_job_parameters(const BackupOrder& order, const RouteCall& call) {
  const bool needs_id = order.kind == BackupOrder::Kind::kDelete || !order.backup.empty();
  if (needs_id && !backup::is_backup_id(order.backup))
    return Problem{.status = 400, .detail = "that is no id of a backup", .hint = "See /v1/backups.", .field = "id"};
  for (const auto& [field, name] : {std::pair("keyspace", order.keyspace), std::pair("as", order.as)}) {
    // An empty name otherwise counts as none. A script with an unset variable would then replace more than it meant.
    const bool is_given = order.replace ? call.text(field) != nullptr : !name.empty();
    if (const Result<void> good = check_keyspace_name(name); is_given && !good)
      return Problem{.status = 400, .detail = good.error().message, .field = field};
  }
  if (order.as.empty() || !order.keyspace.empty()) return std::nullopt;
  return Problem{.status = 400, .detail = "a new name needs the keyspace that gets it", .field = "keyspace"};
}

void submit_backup_job(const AdminSources& s, BackupOrder::Kind kind, const RouteCall& call, const AdminDone& done) {
  const std::string id = parameter_or_empty(call, "id");
  const BackupOrder order{.kind = kind,
                          .store = parameter_or_empty(call, "store"),
                          .backup = id == "latest" ? "" : id,
                          .keyspace = parameter_or_empty(call, "keyspace"),
                          .as = parameter_or_empty(call, "as"),
                          .deep = parameter_or_empty(call, "deep") == "true",
                          .users = parameter_or_empty(call, "users") == "true",
                          .replace = parameter_or_empty(call, "replace") == "true",
                          .allows_missing_ranges = parameter_or_empty(call, "allow_missing_ranges") == "true"};
  if (const auto mistake = check_backup_job_parameters(order, call)) return done(mistake->reply());
  if (auto unknown = reply_if_unknown_store(s, order.store)) return done(std::move(*unknown));
  if (kind == BackupOrder::Kind::kRestore) {
    if (const auto refused = problem_if_token_required(s, call)) return done(refused->reply());
    if (!may_read_all_keys(s, call))
      return done(
          Problem{.status = 403, .detail = "a restore needs admin.token, or an admin with the right to all keys"}
              .reply());
  }
  s.backups->start_job(order, [done](const Result<uint64_t>& serial) {
    done(serial ? accepted_reply(json::object(), fmt::format("backup-{}", *serial))
                : backup_error_reply(serial.error()));
  });
}

}  // namespace

json backups_json(std::span<const backup::Summary> backups, const RestoreSources& sources) {
  json list = json::array();
  const auto newest = std::ranges::find(backups, "", &backup::Summary::manifest_damage);
  const RetainedBackup judge = newest != backups.end() ? newest->retained() : RetainedBackup();
  for (const backup::Summary& one : backups) {
    const std::optional<BackupHold> hold = retention_hold_for(one.retained(), judge, sources);
    json gaps = json::array();
    for (const KeyspaceGap& gap : one.gaps) {
      gaps.push_back({{"keyspace", gap.name},
                      {"lacks_ranges", !gap.missing_ranges.empty()},
                      {"text", describe_gaps(std::span(&gap, 1))}});
    }
    list.push_back({{"id", one.id},
                    {"at_ms", one.wall_ms},
                    {"bytes", one.bytes},
                    {"ranges", one.ranges},
                    {"keyspaces", one.keyspaces},
                    {"convergent", one.convergent},
                    {"keys", one.keys ? json(*one.keys) : json(nullptr)},
                    {"unreadable_keys", one.lacking.unreadable_names},
                    {"census", one.keys && !one.notes.skipped_census},
                    {"before", hold && !hold->before.empty() ? json(hold->before) : json(nullptr)},
                    {"skipped_by_latest", one.is_skipped()},
                    {"kept_until_ms", hold ? json(hold->until_ms) : json(nullptr)},
                    {"incomplete", describe_gaps(one.gaps)},
                    {"gaps", gaps},
                    {"damage", one.describe_corruption()}});
  }
  return list;
}

void add_backup_routes(RouteTable& table, const AdminSources& sources) {
  const AdminSources& s = sources;
  const Parameter store{.name = "store", .help = "of backup.stores; default: the first", .example = "main"};
  const Parameter id{
      .name = "id", .help = "of the backup, or latest, which skips safety backups", .example = "20260131-020000-1"};
  const auto flag = [](std::string_view name, std::string_view help) {
    return Parameter{
        .name = name, .kind = ParameterKind::kChoice, .help = help, .example = "true", .choices = "true|false"};
  };
  const Answer unknown{404, kProblemJson, "Problem", "No such store"};
  const Answer refused{409, kProblemJson, "Problem", "The request is refused, with the reason"};
  const auto add_job = [&](std::string_view method, std::string_view path, std::string_view name,
                           std::string_view summary, Access access, BackupOrder::Kind kind,
                           std::vector<Parameter> parameters) {
    table.push_back({.method = method,
                     .path = path,
                     .id = name,
                     .summary = summary,
                     .access = access,
                     .parameters = std::move(parameters),
                     .body = {},
                     .answers = {{202, kJson, "BegunBackupJob", "The job that does it"}, unknown, refused},
                     .run = [&s, kind](const CallPointer& call, const AdminDone& done) {
                       submit_backup_job(s, kind, *call, done);
                     }});
  };
  using Kind = BackupOrder::Kind;
  table.push_back(
      {.method = "GET",
       .path = "/v1/backups",
       .id = "listBackups",
       .summary = "The backups in a store",
       .access = Access::kViewer,
       .parameters = {store},
       .body = {},
       .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/Backup"}})",
                    "The newest first"},
                   unknown,
                   refused},
       .run = [&s](const CallPointer& call, const AdminDone& done) { list_stored_backups(s, call, done); }});
  add_job("POST", "/v1/backups", "createBackup", "Backs up a consistent snapshot of the cluster", Access::kOperator,
          Kind::kCreate, {store});
  add_job("DELETE", "/v1/backups/{id}", "deleteBackup", "Deletes a backup, and the chunks that no other backup uses",
          Access::kAdmin, Kind::kDelete, {{.name = "id", .help = "of the backup", .example = id.example}, store});
  add_job("POST", "/v1/backups/{id}/verify", "verifyBackup", "Reads and checks all chunks of a backup",
          Access::kOperator, Kind::kVerify, {id, store, flag("deep", "true: it reads every key too")});
  add_job("POST", "/v1/backups/{id}/restore", "restoreBackup",
          "Restores a backup, or one of its keyspaces, into this cluster", Access::kAdmin, Kind::kRestore,
          {id,
           store,
           {.name = "keyspace", .help = "only this one", .example = "default"},
           {.name = "as", .help = "the name that it gets", .example = "yesterday"},
           flag("users", "true: the users too"),
           flag("replace", "true: keyspaces that exist are backed up, and then emptied"),
           flag("allow_missing_ranges", "true: it replaces a keyspace even if the backup lacks some of its ranges")});
  table.push_back({.method = "GET",
                   .path = "/v1/backup-jobs",
                   .id = "listBackupJobs",
                   .summary = "The running backup job, and the results of recent ones",
                   .access = Access::kViewer,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/BackupJob"}})",
                                "The newest first"}},
                   .run = [&s](const CallPointer&, const AdminDone& done) {
                     done(json_reply(backup_jobs_json(BackupCatalog::of(s.node->directory()))));
                   }});
  table.push_back(
      {.method = "GET",
       .path = "/v1/backup-schedules",
       .id = "listBackupSchedules",
       .summary = "The stores, with their schedules and last good backups",
       .access = Access::kViewer,
       .parameters = {},
       .body = {},
       .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/BackupStore"}})",
                    "As backup.stores has them"}},
       .run = [&s](const CallPointer& call, const AdminDone& done) { list_schedules(s, call, done); }});
  table.push_back(
      {.method = "PUT",
       .path = "/v1/backup-schedules/{store}",
       .id = "putBackupSchedule",
       .summary = "Replaces a store's backup schedule and retention",
       .access = Access::kAdmin,
       .parameters = {{.name = "store", .help = "of backup.stores", .example = "main"}},
       .body = "BackupSchedule",
       .answers = {{200, kJson, "BackupStore", "The store"}, unknown, refused},
       .run = [&s](const CallPointer& call, const AdminDone& done) { change_schedule(s, *call, true, done); }});
  table.push_back(
      {.method = "PATCH",
       .path = "/v1/backup-schedules/{store}",
       .id = "changeBackupSchedule",
       .summary = "Changes some settings of a store's backup schedule and retention",
       .access = Access::kAdmin,
       .parameters = {{.name = "store", .help = "of backup.stores", .example = "main"}},
       .body = "BackupScheduleChange",
       .answers = {{200, kJson, "BackupStore", "The store"}, unknown, refused},
       .run = [&s](const CallPointer& call, const AdminDone& done) { change_schedule(s, *call, false, done); }});
}

}  // namespace cairn::server
