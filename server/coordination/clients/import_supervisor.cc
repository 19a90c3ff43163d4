#include "server/coordination/clients/import_supervisor.h"

#include <algorithm>
#include <set>

#include "base/plant.h"
#include "server/call/outcome.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/databases.h"
#include "server/commands/dump/load_marks.h"
#include "server/commands/import.h"
#include "server/coordination/clients/local_session.h"
#include "server/coordination/cut/consistent_cut_coordinator.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/resp/messages.h"
#include "server/session/session.h"

namespace cairn::server {
namespace {
constexpr Duration kImportLook = 200 * kMillisecond, kImportReportEvery = 5 * kSecond;

bool needs_importer(const std::string& id) {
  return !id.starts_with(kUndoIdPrefix) && name_in_import_id(id).starts_with(kFileImportPrefix);
}

LogIndex present_fence_index(Ranges& ranges, const Directory& directory) {
  const Replica* system = ranges.find(kSystemRange);
  return directory.fence_index_at(system != nullptr ? system->applied() : LogIndex());
}

std::string undo_command(std::initializer_list<std::string_view> words) {
  std::string bytes;
  RespWriter out(bytes, 2);
  out.array(words.size());
  for (const std::string_view word : words) out.bulk(word);
  return bytes;
}

std::string_view first_error_among(std::string_view replies) {
  for (ReplyHead head = take_head(replies); head.type != 0; head = take_head(replies)) {
    if (head.type == '-') return head.text;
  }
  return {};
}
}  // namespace

ImportSupervisor::ImportSupervisor(const DataPlanePart& part, Ranges& ranges, ClusterWideValues& shared,
                                   ConsistentCutCoordinator& cuts, CommandRouter& router, SessionHub& hub)
    : DataPlanePart(part), ranges_(ranges), cuts_(cuts), router_(router), hub_(hub) {
  shared.store_fence = [this](const std::string& id, const ReplyDone& done) { store_fence(id, done); };
}

std::vector<uint64_t> ImportSupervisor::databases_of(const std::string& id) const {
  const Directory& directory = node_.directory;
  std::set<uint64_t> numbers;
  for (const auto& [keyspace, followed] : directory.imports()) {
    if (followed != id || !directory.keyspaces().contains(keyspace)) continue;
    const uint64_t count = is_default(keyspace) && directory.whole() ? kDatabases : 1;
    for (uint64_t i = 0; i < count; ++i) numbers.insert(directory.keyspace(keyspace).number + i);
  }
  return {numbers.begin(), numbers.end()};
}

// A load first marks its keyspaces with an index that no earlier snapshot can have stored. So a range that has this
// fence index also has all earlier writes of the load. Each load does this once more after its last write.
void ImportSupervisor::store_fence(const std::string& id, const ReplyDone& done) {
  const auto store_in_ranges = [this, id, done] {
    const std::vector<uint64_t> databases = databases_of(id);
    if (databases.empty()) return done("+OK\r\n");  // An import may change its id before it has a keyspace.
    cuts_.take_cluster_snapshot(
        [this, done](const Result<Cut>& cut) {
          if (cut) cuts_.release(cut->id);
          done(cut ? "+OK\r\n" : error_reply("TRYAGAIN the keyspace cannot be closed: " + cut.error().message));
        },
        {.allowed_gaps = CutScope::Gaps::kAbsentReplicas, .only = databases});
  };
  if (!is_load(import_number(id))) return store_in_ranges();
  const auto marked = std::make_shared<LogIndex>();
  const auto mark = [this, id, marked](std::string_view row) -> Result<std::string> {
    LoadMarks marks = LoadMarks::decode(row);
    std::erase_if(marks.last_loads, [this](const auto& one) { return node_.directory.deleted(one.first); });
    for (const auto& [keyspace, followed] : node_.directory.imports()) {
      if (followed != id || !node_.directory.keyspaces().contains(keyspace)) continue;
      *marked = present_fence_index(ranges_, node_.directory).next();
      marks.last_loads[keyspace] = {*marked, loop_.wall_ms()};
    }
    return marks.encode();
  };
  hub_.shared->change(ClusterWideValues::Name{kLoadMarksRow}, mark, [=, this](std::string_view reply) {
    if (reply.starts_with('-')) return done(reply);
    present_fence_index(ranges_, node_.directory) >= *marked ? store_in_ranges() : done(error_reply(kFenceUnknown));
  });
}

void ImportSupervisor::tick(Instant now) {
  if ((hub_.keyspaces.imports.empty() && !undo_) || now < next_look_) return;
  next_look_ = now + kImportLook;
  if (now >= next_report_) report_connected_importers(now);
  if (const Replica* system = ranges_.find(kSystemRange); system == nullptr || !system->leads()) {
    heard_at_.clear();
    return undo_.reset();
  }
  abort_abandoned_imports(now);
  choose_undo();
  if (undo_ && !undo_->is_waiting) continue_undo();
}

void ImportSupervisor::report_connected_importers(Instant now) {
  std::set<std::string> ids;
  for (const auto& [keyspace, id] : hub_.keyspaces.imports) {
    if (needs_importer(id)) ids.insert(id);
  }
  std::string row;
  for (const std::string& id : ids) {
    const auto is_importer = [number = import_number(id)](const auto& session) {
      return session.second->client().import == number;
    };
    if (std::ranges::any_of(hub_.sessions(), is_importer)) row += id + ' ';
  }
  if (row.empty()) return;
  next_report_ = now + kImportReportEvery;
  row += std::to_string(loop_.random());  // The leader notices a report by the change of the row.
  hub_.shared->change(
      ClusterWideValues::Name::kImportHeartbeat,
      [row](std::string_view /*present*/) -> Result<std::string> { return row; }, [](std::string_view /*reply*/) {});
}

void ImportSupervisor::abort_abandoned_imports(Instant now) {
  const Directory::Shared& row = node_.directory.shared(static_cast<char>(ClusterWideValues::Name::kImportHeartbeat));
  const bool is_new_report = std::exchange(heartbeat_hash_, row.hash) != row.hash;
  std::map<std::string, Instant> heard_at;
  for (const auto& [keyspace, id] : hub_.keyspaces.imports) {
    if (!needs_importer(id)) continue;
    const auto known = heard_at_.find(id);
    heard_at[id] = known == heard_at_.end() || (is_new_report && row.bytes.contains(id)) ? now : known->second;
  }
  heard_at_ = std::move(heard_at);
  const auto silent =
      std::ranges::find_if(heard_at_, [now](const auto& one) { return now >= one.second + kAbandonedAfter; });
  if (silent == heard_at_.end() || is_renaming_) return;
  const std::string id = silent->first;
  loop_.note(LogLevel::kWarn, "the import " + id + " is undone, because its importer is no longer connected");
  rename_import(id, CAIRN_PLANTED("abandoned-import-keeps-partial-data") ? "" : import_id_after_abort(id));
}

void ImportSupervisor::rename_import(const std::string& id, const std::string& new_id) {
  if (std::exchange(is_renaming_, true)) return;
  hub_.shared->change(
      ClusterWideValues::Name::kImports,
      [id, new_id](std::string_view row) -> Result<std::string> { return rename_import_in_row(row, id, new_id); },
      [this](std::string_view /*reply*/) { is_renaming_ = false; });
}

void ImportSupervisor::choose_undo() {
  if (undo_ && databases_of(undo_->id).empty()) undo_.reset();
  for (const auto& [keyspace, id] : hub_.keyspaces.imports) {
    std::vector<uint64_t> databases =
        !undo_ && id.starts_with(kUndoIdPrefix) ? databases_of(id) : std::vector<uint64_t>();
    if (databases.empty()) continue;
    undo_ = Undo{id, std::move(databases),
                 name_in_import_id(id).starts_with(kMergingImportPrefix) ? Pass::kDelete : Pass::kFlush};
  }
}

void ImportSupervisor::continue_undo() {
  Undo& undo = *undo_;
  const std::string log = UndoLogPage::key_of_log(undo.id);
  switch (undo.pass) {
    case Pass::kFlush:
      return run_in_database(undo.databases.at(undo.next), undo_command({"FLUSHDB"}), [this](std::string_view) {
        if (++undo_->next == undo_->databases.size()) undo_->pass = Pass::kEnd;
        continue_undo();
      });
    case Pass::kDelete:
    case Pass::kRestore:
      return run_in_database(undo.databases.front(), undo_command({"LINDEX", log, std::to_string(undo.next)}),
                             [this](std::string_view reply) { apply_log_page(reply); });
    case Pass::kDropLog:
      return run_in_database(undo.databases.front(), undo_command({"DEL", log}), [this](std::string_view) {
        undo_->pass = Pass::kEnd;
        continue_undo();
      });
    case Pass::kEnd:
      if (is_renaming_) return;
      undo.is_waiting = true;
      return store_fence(undo.id, [this, id = undo.id](std::string_view reply) {
        if (!undo_ || undo_->id != id || undo_->pass != Pass::kEnd) return;
        undo_->is_waiting = false;
        if (!reply.starts_with('-')) rename_import(id, "");
      });
  }
}

void ImportSupervisor::apply_log_page(std::string_view reply) {
  Undo& undo = *undo_;
  if (reply == "$-1\r\n") {
    undo.pass = undo.pass == Pass::kDelete ? Pass::kRestore : Pass::kDropLog;
    undo.next = 0;
    return continue_undo();
  }
  const std::optional<UndoLogPage> page = decode_bulk<UndoLogPage>(reply);
  if (!page) {
    if (std::exchange(logged_trouble_, undo.id) != undo.id)
      loop_.note(LogLevel::kWarn, "the undo log of the import " + undo.id + " cannot be read");
    return;
  }
  std::string commands;
  for (const UndoLogPage::Key& key : page->keys) {
    if (undo.pass == Pass::kDelete) {
      commands += undo_command({"DEL", key.name});
    } else if (!key.dump.empty()) {
      commands += undo_command({"RESTORE", key.name, std::to_string(key.expire_ms), key.dump, "ABSTTL", "REPLACE"});
    }
  }
  const Next go_on = [this](std::string_view /*replies*/) {
    ++undo_->next;
    continue_undo();
  };
  commands.empty() ? go_on({}) : run_in_database(page->database, commands, go_on);
}

// SELECT is not pipelined, because after its failure the commands would run in the wrong database.
void ImportSupervisor::run_in_database(uint64_t database, const std::string& commands, const Next& next) {
  run(undo_command({"SELECT", std::to_string(database)}),
      [=, this](std::string_view /*reply*/) { run(commands, next); });
}

void ImportSupervisor::run(const std::string& commands, const Next& next) {
  Undo& undo = *undo_;
  if (!undo.session) undo.session = std::make_shared<LocalSession>(router_);
  undo.is_waiting = true;
  undo.session->run_for_restore(
      {commands, import_number(undo.id), Consistency::kQuorum}, [this, next](const Result<std::string>& replies) {
        undo_->is_waiting = false;
        if (!replies) return undo_->session.reset();
        const std::string_view error = first_error_among(*replies);
        if (error.empty()) return next(*replies);
        if (!error.starts_with("TRYAGAIN") && std::exchange(logged_trouble_, error) != error)
          loop_.note(LogLevel::kWarn, "the undo of the import " + undo_->id + " waits: " + logged_trouble_);
      });
}

}  // namespace cairn::server
