#include "test/sim/backups/life.h"

#include <fmt/format.h>

#include <list>

#include "server/commands/dump/rdb_value.h"
#include "server/coordination/cut/key_pages.h"
#include "storage/tablet/reads/pinned_rows.h"
#include "storage/tablet/snapshots/tablet_image.h"
#include "test/sim/backups/import_faults.h"
#include "test/sim/backups/load_watch.h"
#include "test/sim/backups/slow_writers.h"
#include "test/sim/backups/worker.h"
#include "test/sim/harness/connection.h"

namespace cairn::sim::backups {
namespace {
using server::BackupCatalog;
using server::BackupJob;
using server::Census;
using JobStage = BackupJob::Stage;

constexpr uint32_t kSourceNumber = 1, kTargetNumber = 2;
constexpr size_t kKeys = 60, kKeysInBatch = 3;
constexpr Duration kDroppedAfter = 3 * kSecond, kJobPatience = 120 * kSecond;

std::string key_number(size_t number) { return fmt::format("key:{}", number); }

// The simulator has no threads and no store. So this class does what the leader of group 0 does between the nodes'
// steps, and keeps the backup as the commands that restore it.
class BackupLife {
 public:
  BackupLife(Cluster& cluster, LifeReport& report)
      : cluster_(cluster), random_(cluster.world().random), report_(report) {}

  void play() {
    make_keyspaces();
    fill_source();
    if (setup().chance(0.5)) {
      flush_behind_backup();
    } else {
      change_book([](BackupCatalog& catalog) { (void)catalog.start_job({}, 0); });
      back_up();
    }
    begin_restore();
    copy();
    if (cancels_) {
      cancel();
    } else {
      prove();
      end_job(std::string("restored"));
    }
    outlast_late_workers();
    if (setup().chance(0.8)) play_import_beside_lagging_node(cluster_, kSourceNumber, report_);
    if (setup().chance(0.3)) {
      take_cut_beside_dead_node();
    } else if (!convergent_ && setup().chance(0.6)) {
      play_abandoned_import(cluster_, kTargetNumber, report_);
    }
  }

 private:
  struct SavedRange {
    std::vector<Words> commands;  // one for each key
    Census census;
  };

  Random& setup() const { return cluster_.world().setup; }
  Random& faults() const { return cluster_.world().faults; }

  // Runs `ask` on the loop of a machine. None: no answer has come in time.
  template <class T, class Ask>
  std::optional<T> answer_of(SimMachine& machine, Ask ask) {
    const auto answer = std::make_shared<std::optional<T>>();
    machine.run_on_loop(
        [&machine, ask, answer] { ask(machine.node()->data_plane(), [answer](auto got) { answer->emplace(got); }); });
    cluster_.run_until([&] { return answer->has_value(); }, 20 * kSecond);
    return *answer;
  }

  SimMachine& awake_machine() {
    for (;;) {
      if (SimMachine& machine = cluster_.any_running(faults()); &machine != paused_) return machine;
    }
  }

  void repeat_until(std::string_view what, const std::function<bool()>& succeeds) {
    for (const Instant end = cluster_.world().now() + kJobPatience; !succeeds(); cluster_.run_for(50 * kMillisecond)) {
      if (cluster_.world().now() > end) throw Violation(fmt::format("it does not come about: {}", what));
    }
  }

  // `edit` may be applied more than once.
  void change_book(const std::function<void(BackupCatalog&)>& edit) {
    repeat_until("a change of the book", [&] {
      const auto edited = std::make_shared<BackupCatalog>();
      const auto change = [edit, edited](std::string_view row) {
        edit(*edited = BackupCatalog::decode(row));
        return Result<std::string>(edited->encode());
      };
      const auto reply = answer_of<std::string>(awake_machine(), [change](server::DataPlane& data_plane, auto done) {
        data_plane.system_rows().change(server::ClusterWideValues::Name::kBackups, change, done);
      });
      catalog_ = *edited;
      return reply && reply->starts_with('+');
    });
  }
  void change_job(const std::function<void(BackupJob&)>& edit, std::optional<size_t> share = {}) {
    change_book([edit, share, then = *catalog_.job](BackupCatalog& catalog) {
      if (catalog.job_still_awaits_step(then, share)) edit(*catalog.job);
    });
  }

  void write(uint32_t database, const std::vector<Words>& commands) {
    repeat_until("the writes of a client", [&] {
      Connection client(cluster_, awake_machine());
      if (client.ask({"SELECT", std::to_string(database)}).error()) return false;
      return std::ranges::none_of(client.ask_all(commands),
                                  [](const Reply& one) { return one.error() || one.in_doubt(); });
    });
    report_.operations += commands.size();
    report_.acknowledged += commands.size();
  }

  void make_keyspaces() {
    using consensus::Protocol;
    constexpr std::array kProtocols{Protocol::kRaft, Protocol::kMultiPaxos, Protocol::kZab, Protocol::kQuorum};
    constexpr std::array kShardings{server::Sharding::kHash, server::Sharding::kWhole, server::Sharding::kRange};
    server::KeyspaceRecord target{.strategy = {}, .name = "target", .number = kTargetNumber};
    target.replication.protocol = kProtocols.at(setup().below(kProtocols.size()));
    convergent_ = consensus::is_convergent(target.replication.protocol);
    if (!convergent_) target.sharding = kShardings.at(setup().below(kShardings.size()));
    target.ranges = target.sharding == server::Sharding::kHash ? 2 : 1;
    const server::KeyspaceRecord source{.strategy = {}, .name = "source", .number = kSourceNumber, .ranges = 4};
    cluster_.settle();
    for (const server::KeyspaceRecord& record : {source, target})
      cluster_.have_granted({.kind = server::Request::Kind::kCreateKeyspace, .text = record.encode()});
    ++report_.faults[convergent_ ? "(a convergent target)" : "(a target with a leader)"];
  }

  void fill_source() {
    std::vector<Words> commands;
    for (size_t number = 0; number < kKeys; ++number) {
      const std::string key = key_number(number), value(random_.between(1, 200), 'v');
      const std::array<Words, 4> kinds{{{"SET", key, value},
                                        {"HSET", key, "f", value, "g", "1"},
                                        {"SADD", key, value, "m"},
                                        {"ZADD", key, "1.5", value}}};
      commands.push_back(kinds.at(convergent_ ? 0 : random_.below(kinds.size())));
      // Some of these keys become due during the restore.
      if (!convergent_ && random_.chance(0.3)) {
        commands.push_back({"PEXPIRE", key, std::to_string(random_.between(500, 20'000))});
      } else {
        lasting_keys_.insert(key);
      }
    }
    write(kSourceNumber, commands);
  }

  server::Cut take_whole_cut(const server::CutScope& scope) {
    std::optional<Result<server::Cut>> cut;
    repeat_until("a cut", [&] {
      cut = answer_of<Result<server::Cut>>(awake_machine(), [scope](server::DataPlane& data_plane, auto done) {
        data_plane.cuts().take_cluster_snapshot(done, scope);
      });
      return cut && *cut;
    });
    return **cut;
  }

  server::Cut take_cut(uint32_t database) {
    server::Cut cut = take_whole_cut({});
    std::erase_if(cut.parts, [&](const server::CutPart& part) { return part.range.number != database; });
    return cut;
  }

  // The pages are small, so they end inside keys.
  SavedRange read_image(const storage::TabletImage& image, const sharding::RangeDescriptor& range) {
    SavedRange saved;
    server::ExportPageRequest page_request = server::make_count_and_digest_request(backup_ms_);
    page_request.only_counts = false;
    page_request.bytes = random_.between(1, 400);
    std::string records;
    do {
      Result<server::KeyPage> page = server::read_key_page(*image.make_row_reader(), range, page_request);
      if (!page) throw Violation(page.error().message);
      records += page->bytes;
      saved.census.merge_from(page->census);
      page_request.place = page->place;
    } while (!page_request.place.empty());
    uint64_t expire_ms = 0;
    for (server::rdb::Input in(records); !in.at_end();) {
      const uint8_t type = in.u8();
      if (type == server::rdb::kDatabaseRecord) in.length();
      if (type == server::rdb::kExpiryRecord) expire_ms = in.u64();
      if (type != server::rdb::kDatabaseRecord && type != server::rdb::kExpiryRecord)
        saved.commands.push_back(command_for(in, type, std::exchange(expire_ms, 0)));
    }
    return saved;
  }

  Words command_for(server::rdb::Input& in, uint8_t type, uint64_t expire_ms) const {
    constexpr uint16_t kRdbVersion = 12;
    const std::string key = in.read_string();
    in.start_capture(static_cast<char>(type), SIZE_MAX);
    const server::rdb::Value value =
        server::rdb::read_rdb_value_in_pieces(in, static_cast<server::rdb::Type>(type), kRdbVersion, {});
    std::string payload(in.finish_capture());
    if (!in.ok()) throw Violation("the record of " + key + " is malformed");
    server::rdb::append_version_and_crc_footer(payload, kRdbVersion);
    if (convergent_) return {"SET", key, value.items.at(0)};
    return {"RESTORE", key, std::to_string(expire_ms), payload, "ABSTTL", "REPLACE"};
  }

  // Null: the machine lacks the cut.
  server::ConsistentCutCoordinator::Image open_image(SimMachine& machine, uint64_t cut, const server::CutPart& part) {
    const auto image = answer_of<Result<server::ConsistentCutCoordinator::Image>>(
        machine, [cut, part](server::DataPlane& data_plane, auto done) { data_plane.cuts().open(cut, part, done); });
    return image && *image ? **image : nullptr;
  }

  // False: the node lacks the cut.
  bool save_share(const server::Cut& cut, const BackupJob::Share& share) {
    for (const server::CutPart& part : cut.parts) {
      if (std::ranges::count(share.ranges, part.range.id) == 0) continue;
      SimMachine* machine = cluster_.machine_of(share.node);
      if (machine == nullptr) return false;
      const auto image = open_image(*machine, cut.id, part);
      if (!image) return false;
      saved_[part.range.id] = read_image(*image, part.range);
    }
    return true;
  }

  // Does the backup whose job has begun. The source changes behind the cut, and perhaps a holder dies.
  void back_up() {
    while (catalog_.job->stage != JobStage::kFinish) {
      if (catalog_.job->attempt > BackupJob::kAttemptsMax)
        throw Violation("the backup fails: " + catalog_.job->trouble);
      const server::Cut cut = take_cut(kSourceNumber);
      backup_ms_ = cut.wall_ms;
      const Result<Census> at_cut = count(cut);
      std::vector<BackupJob::Part> parts;
      for (const server::CutPart& part : cut.parts) parts.push_back({part.range.id, part.holders});
      change_job([id = cut.id, parts](BackupJob& job) { job.start_measuring_parts(id, parts); });
      finish_measuring();
      if (faults().chance(0.3) && catalog_.job->attempt == 1) {
        ++report_.faults["a backup loses its cut"];
        cluster_.run_for(100 * kMillisecond);
        change_job([](BackupJob& job) { job.start_next_attempt("the cut is lost"); });
        continue;
      }
      change_job([](BackupJob& job) { job.stage = JobStage::kCopy; });
      write(kSourceNumber, {{"SET", key_number(0), "later"}, {"DEL", key_number(1)}});
      if (faults().chance(0.5)) restart(awake_machine(), "kill in a backup");
      for (size_t at = 0; catalog_.job->stage == JobStage::kCopy; ++at) {
        const BackupJob::Share share = catalog_.job->shares.at(at);
        if (share.ranges.empty()) continue;
        save_share(cut, share)
            ? change_job([at](BackupJob& job) { job.mark_node_share_done(at, 0, 0); }, at)
            : change_job([share](BackupJob& job) { job.reassign_ranges_of_node(share.node, "it lacks the cut"); }, at);
      }
      Census census;
      for (const auto& [range, saved] : saved_) census.merge_from(saved.census);
      if (catalog_.job->stage == JobStage::kFinish && at_cut && !census.describe_difference_from(*at_cut).empty())
        throw Violation("the backup is not of its cut: " + census.describe_difference_from(*at_cut));
    }
    end_job(std::string("complete"));
    cluster_.settle();
  }

  void end_job(const Result<std::string>& outcome) {
    change_book([outcome, then = *catalog_.job](BackupCatalog& catalog) {
      if (catalog.job_still_awaits_step(then, std::nullopt)) catalog.finish_job_and_start_next(outcome, 0);
    });
  }

  int64_t size_of(uint32_t database) {
    Reply size;
    repeat_until("a count of keys", [&] {
      Connection client(cluster_, awake_machine());
      return !client.ask({"SELECT", std::to_string(database)}).error() && !(size = client.ask({"DBSIZE"})).error() &&
             !size.in_doubt();
    });
    return size.number;
  }

  // Sends FLUSHDB for the source, and returns when the book has the job of its backup. Another job may come first.
  std::unique_ptr<Connection> begin_flush() {
    const bool queues = setup().chance(0.3);
    if (queues) change_book([](BackupCatalog& catalog) { (void)catalog.start_job({}, 0); });
    auto client = std::make_unique<Connection>(cluster_, awake_machine());
    client->require({"SELECT", std::to_string(kSourceNumber)});
    client->send({{"FLUSHDB"}});
    repeat_until("the backup before a flush", [&] {
      change_book([](BackupCatalog& /*catalog*/) {});
      return queues ? catalog_.queued.has_value() : catalog_.job.has_value();
    });
    if (queues) end_job(std::string("a backup that has begun before the flush"));
    return client;
  }

  // A flush waits for a backup that fails, or its client or its node goes away. Nothing may be removed.
  void fail_flush() {
    const std::unique_ptr<Connection> client = begin_flush();
    const uint64_t cause = faults().below(3);
    ++report_.faults[std::array{"the backup of a flush fails", "a flushing client leaves", "a flushing node dies"}.at(
        cause)];
    if (cause == 1) client->close_sending_side();
    if (cause == 2) restart(client->machine(), "kill in a backup");
    cluster_.run_for(100 * kMillisecond);
    end_job(cause == 0 ? Result<std::string>(Error{ErrorCode::kIoError, "the store is away"})
                       : std::string("complete"));
    if (cause != 2 && !client->receive().text.starts_with("ERR nothing was removed"))
      throw Violation("a flush without its backup is not refused");
    cluster_.settle();
  }

  // The backup before a flush must have every key without an expiry, also if it takes a second cut or a leader dies.
  void flush_behind_backup() {
    change_book([](BackupCatalog& catalog) { (void)catalog.set_schedule("main", {.before_flush = true}, 0); });
    if (faults().chance(0.5)) fail_flush();
    const std::unique_ptr<Connection> client = begin_flush();
    ++report_.faults["a flush waits"];
    SimMachine* leader = cluster_.leader_of(server::kSystemRange);
    if (leader != nullptr && faults().chance(0.3)) restart(*leader, "kill of the leader before a flush");
    back_up();
    std::set<std::string> lacking = lasting_keys_;
    lacking.erase(key_number(1));  // back_up() deletes it.
    for (const auto& [range, saved] : saved_) {
      for (const Words& command : saved.commands) lacking.erase(command[1]);
    }
    if (!lacking.empty()) throw Violation("the backup before a flush lacks " + *lacking.begin());
    if (!client->broken() && client->receive().text == "OK" && size_of(kSourceNumber) != 0)
      throw Violation("a flush has left keys behind");
  }

  Result<Census> count(const server::Cut& cut) {
    const auto census = answer_of<Result<Census>>(awake_machine(),
                                                  [cut, now_ms = backup_ms_](server::DataPlane& data_plane, auto done) {
                                                    data_plane.cuts().count_and_digest_snapshot_keys(cut, now_ms, done);
                                                  });
    return census.value_or(Error{ErrorCode::kUnavailable, "no answer"});
  }

  void finish_measuring() {
    change_job([](BackupJob& job) {
      for (size_t share = 0; share < job.shares.size(); ++share) job.mark_node_share_done(share, 0, 0);
    });
  }

  void restart(SimMachine& machine, const std::string& fault) {
    ++report_.faults[fault];
    machine.kill(faults().chance(0.5));
    cluster_.run_for(faults().between(1, 500) * kMillisecond);
    cluster_.start(machine);
  }

  void assign_saved_ranges() {
    std::vector<NodeId> nodes;
    for (const auto& machine : cluster_.machines()) nodes.push_back(machine->node()->identity().node);
    std::vector<BackupJob::Part> parts;
    for (const auto& [range, saved] : saved_) parts.push_back({range, nodes});
    change_job([parts](BackupJob& job) { job.start_measuring_parts(0, parts); });
    finish_measuring();
  }

  void open_restore() {
    assign_saved_ranges();
    change_job([](BackupJob& job) {
      job.prepare_undo({kTargetNumber}, {}, {});
      job.fence_databases_and_begin_copy({kTargetNumber});
      if (job.must_save_first()) job.pause_restore_for_safety_backup("main", 0);
    });
    if (catalog_.job->stage == JobStage::kHide) hide_target();
  }

  void hide_target() {
    change_job([](BackupJob& job) { job.hide_databases(); });
    take_whole_cut({.allowed_gaps = server::CutScope::Gaps::kAbsentReplicas, .only = {kTargetNumber}});
    change_job([](BackupJob& job) { job.begin_writing(); });
  }

  void read_target() {
    if (watch_->read_through(awake_machine())) ++report_.faults["a client gets LOADING"];
  }

  void resume_paused_machine() {
    if (SimMachine* machine = std::exchange(paused_, nullptr)) watch_->read_while_catching_up(*machine);
  }

  // Stands for the safety backup.
  void save_old_data() {
    const server::Cut cut = take_cut(kTargetNumber);
    for (const server::CutPart& part : cut.parts) {
      const auto image = open_image(*cluster_.machine_of(part.holders.front()), cut.id, part);
      if (!image) throw Violation("the cut behind the fence cannot be read");
      old_[part.range.id] = read_image(*image, part.range);
    }
  }

  // The catalog decides whether an undo follows. This only carries it out.
  void cancel() {
    ++report_.faults["cancel"];
    change_book([then = *catalog_.job](BackupCatalog& catalog) {
      if (catalog.job_still_awaits_step(then, std::nullopt))
        catalog.fail_or_undo_job({ErrorCode::kInUse, "it was cancelled"}, 0);
    });
    if (catalog_.job) undo();
    Census old;
    for (const auto& [range, saved] : old_) old.merge_from(saved.census);
    if (const std::string difference = count_target().describe_difference_from(old); !difference.empty())
      throw Violation("a cancelled restore does not end in the old data: " + difference);
  }

  void undo() {
    saved_ = old_;
    for (bool fails = faults().chance(0.3);; fails = false) {
      hide_target();
      flush_target();
      if (!catalog_.job->order.replace) break;
      change_job([](BackupJob& job) { job.restart_after_keyspaces_emptied(); });
      assign_saved_ranges();
      change_job([](BackupJob& job) { job.stage = JobStage::kCopy; });
      started_.clear();
      copy();
      if (!fails) {
        prove();
        break;
      }
      ++report_.faults["an undo fails"];
      change_job([](BackupJob& job) { job.undo_after_failure("the store is away"); });
    }
    change_book([](BackupCatalog& catalog) { catalog.finish_undo({}, 0); });
  }

  void flush_target() {
    const Worker& worker = start_emptying();
    repeat_until("the emptying", [&] {
      if (!worker.failure().empty()) throw Violation("a flush is answered: " + worker.failure());
      return worker.is_done();
    });
    read_target();
  }

  Worker& start_emptying() {
    SimMachine& machine = awake_machine();
    repeat_until("the stage of emptying", [&] {
      return BackupCatalog::of(machine.node()->directory()).job_still_awaits_step(*catalog_.job, std::nullopt);
    });
    const std::deque<Batch> batches{{{"SELECT", std::to_string(kTargetNumber)}}, {{"FLUSHDB"}}};
    return emptiers_.emplace_back(cluster_, machine, *catalog_.job, 0, batches);
  }

  // A deposed leader stands still with its flush, and its successor empties the target.
  void empty_target() {
    ++report_.faults["(a restore that replaces)"];
    save_old_data();
    end_job(std::string("what the restore replaces is saved"));
    if (faults().chance(0.5)) {
      ++report_.faults["a node misses the start of a load"];
      paused_ = &awake_machine();
      keep_paused();
    }
    hide_target();
    Worker& deposed = start_emptying();
    deposed.stand_still_at(1);
    repeat_until("the first flush", [&] { return deposed.stands_still(); });
    if (faults().chance(0.3)) split_target();
    flush_target();
    resume_paused_machine();
    change_job([](BackupJob& job) { job.restart_after_keyspaces_emptied(); });
    open_restore();
  }

  void wake_late_flush(const std::string& when) {
    if (emptiers_.empty() || !emptiers_.front().stands_still()) return;
    ++report_.faults["a flush wakes " + when];
    emptiers_.front().wake();
    cluster_.run_for(kDroppedAfter);
  }

  // The target is emptied next, so each acknowledged write must be in the cut that is taken behind the fence.
  void open_restore_beside_writers() {
    SlowWriters writers(cluster_, kTargetNumber);
    open_restore();
    const server::Cut cut = take_cut(kTargetNumber);
    std::set<std::string> lost = writers.finish();
    ++report_.faults[lost.empty() ? "the fence refuses slow writes" : "a slow write comes before the fence"];
    for (const server::CutPart& part : cut.parts) {
      const auto image = open_image(*cluster_.machine_of(part.holders.front()), cut.id, part);
      if (!image) throw Violation("the cut behind the fence cannot be read");
      for (const Words& command : read_image(*image, part.range).commands) lost.erase(command[1]);
    }
    if (!lost.empty()) throw Violation("the write of " + *lost.begin() + " is acknowledged behind the fence");
  }

  void begin_restore() {
    const bool replaces = setup().chance(0.5);
    LoadWatch::Subject watched{kTargetNumber, lasting_keys_, replaces, convergent_};
    watched.keys.erase(key_number(1));  // back_up() deletes it.
    std::vector<Words> old{{"SET", "old", "1"}, {convergent_ ? "SET" : "SADD", "older", "m"}};
    for (const std::string& key : watched.keys) old.push_back({"SET", key, "old"});
    if (replaces) write(kTargetNumber, old);
    cluster_.settle();
    watch_.emplace(cluster_, watched);
    change_book([replaces](BackupCatalog& catalog) {
      (void)catalog.start_job({.kind = server::BackupOrder::Kind::kRestore, .replace = replaces}, 0);
    });
    replaces && !convergent_ ? open_restore_beside_writers() : open_restore();
    if (replaces) empty_target();
    Connection client(cluster_, awake_machine());
    client.require({"SELECT", std::to_string(kTargetNumber)});
    if (const Reply reply = client.ask({"SET", "intruder", "1"}); !reply.text.starts_with("LOADING"))
      throw Violation("a client writes during the restore: " + to_text(reply));
  }

  // Each key is deleted and then written, as a large key is. So a late batch does harm even before the job ends.
  std::deque<Batch> batches_for(const BackupJob::Share& share) const {
    std::deque<Batch> batches{{{"SELECT", std::to_string(kTargetNumber)}}};
    for (const RangeId range : share.ranges) {
      if (catalog_.job->has_restored(range)) continue;
      const std::vector<Words>& commands = saved_.at(range).commands;
      for (size_t at = 0; at < commands.size(); ++at) {
        if (at % kKeysInBatch == 0) batches.resize(batches.size() + 2);
        batches[batches.size() - 2].push_back({"DEL", commands[at][1]});
        batches.back().push_back(commands[at]);
      }
    }
    return batches;
  }

  // A node begins its share when its own copy of the book shows it.
  void start_workers() {
    for (size_t at = 0; at < catalog_.job->shares.size(); ++at) {
      const BackupJob::Share& share = catalog_.job->shares[at];
      SimMachine* machine = cluster_.machine_of(share.node);
      if (started_.contains(at) || !catalog_.job_still_awaits_step(*catalog_.job, at) || machine == nullptr) continue;
      const BackupCatalog seen = BackupCatalog::of(machine->node()->directory());
      if (!seen.job || seen.job->shares.size() <= at || !seen.job_still_awaits_step(*catalog_.job, at)) continue;
      const std::deque<Batch> batches = batches_for(share);
      Worker& worker = workers_.emplace_back(cluster_, *machine, *catalog_.job, at, batches);
      started_.insert(at);
      if (late_ == nullptr && batches.size() > 1)
        (late_ = &worker)->stand_still_at(faults().between(1, batches.size() - 1));
    }
  }

  void keep_paused() {
    if (paused_ == nullptr) return;
    paused_->pause(40 * kMillisecond);
    cluster_.world().after(20 * kMillisecond, [this] { keep_paused(); });
  }

  // One worker stands still for longer than every lease. Either its whole node does, or another node dies meanwhile.
  void drop_late_worker() {
    const NodeId node = catalog_.job->shares.at(late_->share()).node;
    if (faults().chance(0.5)) {
      ++report_.faults["a node stands still"];
      paused_ = &late_->machine();
      keep_paused();
    } else if (SimMachine& other = awake_machine(); &other != &late_->machine()) {
      restart(other, "kill in a restore");
      for (const Worker& worker : workers_) {
        if (&worker.machine() == &other) started_.erase(worker.share());
      }
    }
    cluster_.run_for(kDroppedAfter);
    change_job([node](BackupJob& job) { job.reassign_ranges_of_node(node, "it does not answer"); }, late_->share());
  }

  void wake_late_worker(const std::string& when) {
    ++report_.faults["a worker wakes " + when];
    resume_paused_machine();
    const uint64_t refusals = late_->refusals();
    late_->wake();
    cluster_.run_until([&] { return late_->refusals() > refusals; }, kDroppedAfter);
    cluster_.run_for(kSecond);
  }

  void split_target() {
    for (const auto& [id, range] : cluster_.directory().ranges()) {
      if (range.number != kTargetNumber) continue;
      ++report_.faults["a split is asked for"];
      return void(cluster_.ask({.kind = server::Request::Kind::kSplit, .range = id}));
    }
  }

  void copy() {
    if (faults().chance(0.5)) split_target();
    repeat_until("the copying", [&] {
      start_workers();
      if (faults().chance(0.3)) read_target();
      if (late_ != nullptr && late_->stands_still() && catalog_.job_still_awaits_step(late_->job(), late_->share())) {
        if (cancels_) return true;
        drop_late_worker();
      }
      for (const Worker& worker : workers_) {
        if (!worker.failure().empty()) throw Violation("a worker is answered: " + worker.failure());
        if (worker.is_done() && catalog_.job_still_awaits_step(worker.job(), worker.share()))
          finish_share(worker.share());
      }
      return catalog_.job->stage == JobStage::kProve;
    });
  }

  void finish_share(size_t share) {
    std::map<RangeId, Census> written;
    for (const RangeId range : catalog_.job->shares.at(share).ranges)
      written[range] = saved_.at(range).census.select_and_renumber_databases(
          {{catalog_.job->is_being_undone() ? kTargetNumber : kSourceNumber, kTargetNumber}});
    const auto finish = [written, share](BackupJob& job) {
      for (const auto& [range, census] : written) job.record_restored_range(range, census);
      job.mark_node_share_done(share, 0, 0);
    };
    change_job(finish, share);
  }

  Census count_target() {
    Result<Census> found;
    repeat_until("the census", [&] { return (found = count(take_cut(kTargetNumber))).has_value(); });
    return *found;
  }

  void prove() {
    if (faults().chance(0.3) && late_->stands_still()) wake_late_worker("before the proof");
    if (faults().chance(0.5)) wake_late_flush("before the proof");
    const Census found = count_target();
    if (found.total_keys() == 0 || !found.describe_difference_from(catalog_.job->restored.census).empty())
      throw Violation("the restore is not equal to its backup: " +
                      found.describe_difference_from(catalog_.job->restored.census));
    change_job([](BackupJob& job) { job.enter_finish_stage(); });
  }

  void outlast_late_workers() {
    std::vector<Words> writes, reads;
    for (size_t number = 0; number < kKeys; ++number) {
      writes.push_back({"SET", key_number(number), "new"});
      reads.push_back({"GET", key_number(number)});
    }
    write(kTargetNumber, writes);
    if (late_->stands_still()) wake_late_worker("after the end");
    wake_late_flush("after the end");
    cluster_.settle();
    Connection client(cluster_, awake_machine());
    client.require({"SELECT", std::to_string(kTargetNumber)});
    for (const Words& read : reads) {
      if (const Reply reply = client.require(read); reply.text != "new")
        throw Violation(fmt::format("the restore has written after its end: {} is {}", read[1], to_text(reply)));
    }
  }

  // A keyspace with one replica loses ranges with a node. The cut must name those, and have all keys of the target.
  void take_cut_beside_dead_node() {
    constexpr uint32_t kFrailNumber = 3, kFrailRanges = 4;
    server::KeyspaceRecord frail{.strategy = {}, .name = "frail", .number = kFrailNumber, .ranges = kFrailRanges};
    frail.replication_factor = 1;
    if (setup().chance(0.5)) frail.replication.protocol = consensus::Protocol::kQuorum;
    cluster_.have_granted({.kind = server::Request::Kind::kCreateKeyspace, .text = frail.encode()});
    cluster_.settle();
    const Result<Census> before = count(take_cut(kTargetNumber));
    SimMachine& dead = awake_machine();
    ++report_.faults["a node is dead during a cut"];
    dead.kill(faults().chance(0.5));
    server::Cut cut = take_whole_cut({.allowed_gaps = server::CutScope::Gaps::kAny});
    const auto is_frail = [](const server::CutPart& part) { return part.range.number == kFrailNumber; };
    auto ranges = static_cast<size_t>(std::ranges::count_if(cut.parts, is_frail));
    for (const server::KeyspaceGap& gap : cut.gaps) {
      if (gap.name != frail.name) throw Violation("a needless gap: " + server::describe_gaps(cut.gaps));
      ranges += gap.missing_ranges.size();
    }
    if (ranges != kFrailRanges) throw Violation("a cut lacks ranges, and does not say so");
    std::erase_if(cut.parts, [](const server::CutPart& part) { return part.range.number != kTargetNumber; });
    const Result<Census> after = count(cut);
    if (!before || !after || !after->describe_difference_from(*before).empty())
      throw Violation("the cut beside a dead node lacks keys of another keyspace");
    cluster_.start(dead);
  }

  Cluster& cluster_;
  Random& random_;  // The generator of the workload.
  LifeReport& report_;
  const bool cancels_ = setup().chance(0.25);
  bool convergent_ = false;  // the target
  BackupCatalog catalog_;    // as of the last change
  uint64_t backup_ms_ = 0;
  std::map<RangeId, SavedRange> saved_;
  std::map<RangeId, SavedRange> old_;  // The target before a restore that replaces.
  std::optional<LoadWatch> watch_;
  std::set<std::string> lasting_keys_;  // The keys of the source that have no expiry.
  std::list<Worker> workers_, emptiers_;
  std::set<size_t> started_;      // shares whose worker lives
  Worker* late_ = nullptr;        // the one that stands still
  SimMachine* paused_ = nullptr;  // null: all nodes go on
};
}  // namespace

LifeReport run_life(uint64_t seed, bool verbose) {
  LifeReport report;
  report.seed = seed;
  Cluster cluster(seed, Cluster::quiet_options(), {"", "", "", ""}, verbose);
  try {
    BackupLife life(cluster, report);
    life.play();
    cluster.settle();
    cluster.audit_rows();
  } catch (const Violation& violation) {
    report.violations = {violation.what()};
  }
  report.trace_hash = cluster.world().hash();
  report.simulated = cluster.world().now();
  report.events = cluster.world().events();
  return report;
}

}  // namespace cairn::sim::backups
