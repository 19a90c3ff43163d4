#include "server/transfer/live/live_import.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <unistd.h>

#include <deque>
#include <random>
#include <ranges>

#include "base/checksum.h"
#include "server/commands/command.h"
#include "server/transfer/live/source_replication_link.h"
#include "server/transfer/live/source_sentinels.h"
#include "server/transfer/rdb_source.h"
#include "server/transfer/replay/replay.h"

namespace cairn::server::transfer {
namespace {
constexpr uint64_t kRoundBytes = 4U << 20;
constexpr useconds_t kIdleUs = 2000;

// kNotFound makes the import start over with a full copy. This changes the code of errors that use it for other
// reasons.
Result<void> suppress_full_resync(Result<void> done) {
  if (!done && done.error().code == ErrorCode::kNotFound) done.error().code = ErrorCode::kUnsupported;
  return done;
}

bool is_slot_flush_command(const Command& command) {
  const auto is = [&](size_t at, std::string_view word) {
    return at < command.words.size() && equals_ignoring_case(command.words[at], word);
  };
  return is(0, "TRIMSLOTS") || is(0, "SFLUSH") || (is(0, "CLUSTER") && is(1, "FLUSHSLOT"));
}

// Applies the spool of one source master to the cluster.
class ShardFeed final : private Sink {
 public:
  ShardFeed(const LiveJob& job, ImportProgress& following, const SourceShard& shard, ReplicationSpool& spool,
            CodeReplay& code)
      : job_(job),
        following_(following),
        whole_source_(shard.slots.all()),
        addresses_(shard.addresses),
        spool_(spool),
        left_out_(spool.rewind_to_checkpoint()),
        code_(code),
        survey_(job.target, job.facts, job.choices, job.clock),
        replay_(job.target, following, survey_.plan(), left_out_, code_, shard.slots, spool.refused_writes()),
        link_(job.source, shard.addresses, spool, job.clock) {}

  // An import that resumes no longer has the full copy, which states the version too.
  void take_version(std::string_view version) override { survey_.take_version(version); }

  Result<void> check_copy() {
    for (; spool_.state().history.empty(); ::usleep(kIdleUs)) CAIRN_TRY_VOID(link_.outcome());
    if (spool_.state().applied.offset != 0) return {};
    job_.tell(fmt::format("checking a full copy of {} bytes", spool_.state().copy_bytes));
    CAIRN_TRY_VOID(read_copy(survey_));
    for (const auto& [own, database] : survey_.plan().databases)
      CAIRN_TRY_VOID(following_.check_database_empty_and_unclaimed(database));
    return {};
  }

  Result<void> apply_copy() {
    const Plan& plan = survey_.plan();
    if (spool_.state().applied.offset != 0) return {};
    CAIRN_TRY_VOID(code_.load_libraries_and_scripts(plan));
    CAIRN_TRY_VOID(read_copy(replay_));
    CAIRN_TRY_VOID(job_.target.wait_for_all_replies());
    spool_.set_applied_position({spool_.state().copy_bytes, plan.selected});
    job_.tell(fmt::format("imported {} keys", plan.keys + plan.due));
    left_out_ = plan.left_out_keys;
    return checkpoint();
  }

  // Requires: settle() has followed send_some().
  Result<void> checkpoint() { return spool_.save_checkpoint_and_trim(left_out_); }
  const LeftOutKeys& left_out() const { return left_out_; }

  // True: it has sent something. When the cluster has answered, call settle().
  Result<bool> send_some() {
    for (const auto& [text, times] : survey_.plan().warnings) warn(text);
    if (std::exchange(reasons_told_, left_out_.reasons().size()) != left_out_.reasons().size()) {
      for (const std::string& line : left_out_.summary_lines_by_reason()) warn(line);
    }
    sent_ = spool_.state().applied;
    const uint64_t from = sent_.offset, size = spool_.size();
    if (size > (arrivals_.empty() ? from : arrivals_.back().first)) arrivals_.emplace_back(size, job_.clock.now());
    Result<void> read;
    rdb::Input in(spool_.make_byte_range_reader(from, size, read));
    const Result<void> done = read_aof_commands_into_sink(in, sent_, from + kRoundBytes, *this);
    CAIRN_TRY_VOID(read ? done : read);
    if (sent_.offset == from) CAIRN_TRY_VOID(link_.outcome());
    return sent_.offset != from;
  }

  void settle(Lag& lag) {
    spool_.set_applied_position(sent_);
    while (!arrivals_.empty() && arrivals_.front().first <= sent_.offset) arrivals_.pop_front();
    lag.bytes += spool_.size() - sent_.offset;
    if (!arrivals_.empty()) lag.time = std::max(lag.time, job_.clock.now() - arrivals_.front().second);
    lag.connected = lag.connected && link_.connected();
  }

 private:
  Result<void> read_copy(Sink& sink) {
    Result<void> read;
    const Result<void> done =
        read_rdb(spool_.make_byte_range_reader(0, spool_.state().copy_bytes, read), job_.facts.max_piece_bytes(), sink);
    return suppress_full_resync(read ? done : read);
  }

  Result<void> take_key_piece(const Piece& /*piece*/) override { return {}; }  // only commands come here
  size_t command_bytes_max() const override { return survey_.command_bytes_max(); }
  void warn(std::string_view text) override {
    if (warned_.emplace(text).second) job_.tell(fmt::format("warning: {}", text));
  }
  Result<void> take_command(const Command& command) override {
    using enum ReplayAction::Kind;
    ReplayAction replay_action = replay_action_of(command);
    if (replay_action.kind == kSwap || is_slot_flush_command(command) ||
        (!whole_source_ && (replay_action.kind == kFlush || replay_action.kind == kFlushAll)))
      return Error{ErrorCode::kNotFound, "the source has run " + quote_and_truncate_name(command.words[0])};
    if (replay_action.kind == kUnknown && !can_omit_by_name(command.words)) {
      auto keys = ask_source_for_keys(command.words);
      if (!keys) {
        return with_context(keys.error(), command.describe_with_location() +
                                              " is one that Cairn cannot take, and its keys are unknown");
      }
      replay_action.named_keys = std::move(*keys);
    }
    CAIRN_TRY_VOID(suppress_full_resync(survey_.check_command_and_extend_plan(command, replay_action)));
    return suppress_full_resync(replay_.replay_command(command, replay_action, kCommandPositions + command.offset));
  }

  // The source may have closed an idle connection, or failed over. So each of its servers gets one new connection.
  Result<Words> ask_source_for_keys(const Words& command) {
    Result<Words> keys = asked_ ? asked_->fetch_keys_of_command(command) : Error{ErrorCode::kUnavailable, ""};
    for (const std::string& address : addresses_) {
      if (keys || keys.error().code != ErrorCode::kUnavailable) break;
      auto client = SourceClient::connect_and_log_in(job_.source, address);
      keys = client ? asked_.emplace(std::move(*client)).fetch_keys_of_command(command) : client.error();
    }
    return keys;
  }

  const LiveJob& job_;
  ImportProgress& following_;
  const bool whole_source_;
  const std::vector<std::string> addresses_;
  std::optional<SourceClient> asked_;  // The connection for COMMAND GETKEYS, once one was needed.
  ReplicationSpool& spool_;
  LeftOutKeys left_out_;  // The keys that are left out, as of the last command sent.
  CodeReplay& code_;
  size_t reasons_told_ = 0;
  ImportSurvey survey_;
  Replay replay_;
  CommandsRead sent_;
  std::deque<std::pair<uint64_t, Instant>> arrivals_;  // when the spool was first seen with each size
  std::set<std::string> warned_;
  SourceReplicationLink link_;
};

class LiveImport {
 public:
  LiveImport(const LiveJob& job, std::optional<uint64_t> pause_s, SourcePause& pause,
             const std::function<void(Lag)>& show)
      : job_(job), pause_s_(pause_s), pause_(pause), show_(show) {}

  Result<LeftOutKeys> run() {
    CAIRN_TRY(shards_, discover_source_shards(job_.source, job_.source.address));
    CAIRN_TRY(version_, ask_version());
    CAIRN_TRY_VOID(check_sentinels());
    CAIRN_TRY_VOID(make_spool_directory(job_.spool));
    for (size_t i = 0; i < shards_.size(); ++i) {
      CAIRN_TRY(spools_.emplace_back(), ReplicationSpool::open(fmt::format("{}/shard-{}", job_.spool, i)));
    }
    CAIRN_TRY(ImportProgress following, ImportProgress::resume_or_prepare_import(job_.target, name()));
    CAIRN_TRY_VOID(following.flush_databases_at_position({}, 1));  // Completes a restart that was interrupted.
    CAIRN_TRY(const uint64_t first_database, check_databases(following));
    CAIRN_TRY(CodeReplay code, make_code_replay(following, first_database));
    bool fits = true;
    for (size_t i = 0; i < shards_.size(); ++i) fits = fits && can_resume_spool(following, i);
    std::string why = fits || !following.resumes() ? "" : "the spool does not fit the source's slots or the options";
    for (;; fits = false) {
      if (!fits) CAIRN_TRY_VOID(code.delete_libraries());
      if (!why.empty()) {
        job_.tell(why + ". The import empties its keyspaces, and begins again with a full copy");
        CAIRN_TRY_VOID(following.flush_and_restart_import());
      }
      for (size_t i = 0; !fits && i < shards_.size(); ++i)
        CAIRN_TRY_VOID(spools_[i]->truncate_for_new_run(spool_run_id(following, i)));
      const Result<void> done = follow_past_refusals(following, code);
      if (done) break;
      if (done.error().code != ErrorCode::kNotFound) return done.error();
      why = done.error().message;
      if (const std::string state = pause_.unpause_unless_kept(); !state.empty()) job_.tell(state);
    }
    CAIRN_TRY_VOID(following.check_databases_still_attached());
    CAIRN_TRY_VOID(pause_.keep_source_paused());
    CAIRN_TRY_VOID(following.end_import_on_cluster());
    for (const auto& spool : spools_) spool->delete_files();
    ::rmdir(job_.spool.c_str());
    return std::move(left_out_);
  }

 private:
  // The name is tied to the spool, because an import can be resumed only with its spool.
  std::string name() const {
    const std::string run = spools_[0]->state().run;
    std::random_device chance;
    return run.starts_with(kLiveImportPrefix) ? run.substr(0, run.find('-'))
                                              : fmt::format("{}{:08x}{:08x}", kLiveImportPrefix, chance(), chance());
  }

  // Returns the major version of Redis that the source states, or an empty text.
  Result<std::string> ask_version() const {
    CAIRN_TRY(SourceClient client, SourceClient::connect_and_log_in(job_.source, job_.source.address));
    CAIRN_TRY(const std::string info, client.info("server"));
    const uint64_t major = parse_number_after_label(info, "redis_version:");
    return major != 0 ? std::to_string(major) : "";
  }

  // A switch checks this before it begins, before the pause, and before the cluster takes writes.
  Result<void> check_sentinels() const {
    if (pause_s_.value_or(0) == 0 || shards_[0].in_cluster) return {};
    CAIRN_TRY(SourceClient master, SourceClient::connect_and_log_in(job_.source, shards_[0].addresses[0]));
    return check_pause_causes_no_failover(master);
  }

  // Checks the target databases early, before the source spends work on a full copy. Those that INFO omits are checked
  // when their keys arrive. Returns the target of the first one. If the source has no keys, the first --db counts, or
  // else database 0.
  Result<uint64_t> check_databases(ImportProgress& following) const {
    CAIRN_TRY(SourceClient client, SourceClient::connect_and_log_in(job_.source, job_.source.address));
    CAIRN_TRY(const std::string listing, client.info("keyspace"));
    const auto& chosen = job_.choices.databases;
    const auto target_of = [&](uint64_t own) { return chosen.contains(own) ? chosen.at(own) : own; };
    const auto listed = parse_listed_databases(listing);
    for (const uint64_t own : listed) CAIRN_TRY_VOID(following.check_database_empty_and_unclaimed(target_of(own)));
    if (!listed.empty()) return target_of(*listed.begin());
    return chosen.empty() ? 0 : chosen.begin()->second;
  }

  // The spool may be left from a run that was aborted, or that wrote to another cluster. Libraries with its texts may
  // then belong to an application, so its record counts only for the run that the cluster has. The cluster knows a run
  // only by its databases, so one of them is attached before the first library is loaded, unless it is in use.
  Result<CodeReplay> make_code_replay(ImportProgress& following, uint64_t first_database) const {
    ReplicationSpool& spool = *spools_[0];
    if (!spool.state().run.starts_with(following.run()) && !spool.libraries().empty()) {
      job_.tell(
          "warning: the cluster does not know the spool's earlier run, so the function libraries of that run are "
          "neither replaced nor deleted");
      CAIRN_TRY_VOID(spool.persist_libraries({}));
    }
    const auto save = [&following, &spool, first_database](const LibraryHashes& libraries) -> Result<void> {
      if (!following.has_attached_database()) {
        // A source without keys may never need this database, so the import does not fail if it is in use.
        const Result<void> free = following.check_database_empty_and_unclaimed(first_database);
        const bool is_in_use =
            !free && (free.error().code == ErrorCode::kInUse || free.error().code == ErrorCode::kAlreadyExists);
        if (!is_in_use) CAIRN_TRY_VOID(free ? following.attach_database(first_database) : free);
      }
      return spool.persist_libraries(libraries);
    };
    return CodeReplay(job_.target, spool.libraries(), save);
  }

  // Earlier releases wrote no bitmap in pieces, so they numbered the writes of the full copy differently.
  bool can_resume_spool(const ImportProgress& following, size_t shard) const {
    const ReplicationSpool::State state = spools_[shard]->state();
    return state.run == spool_run_id(following, shard) ||
           (state.applied.offset != 0 && state.run == spool_run_id(following, shard, /*has_bitmap_pieces=*/false));
  }

  // The id includes every setting on which the numbering of the writes depends.
  std::string spool_run_id(const ImportProgress& following, size_t shard, bool has_bitmap_pieces = true) const {
    std::string facts = shards_[shard].slots.to_string() + std::to_string(job_.facts.max_piece_bytes());
    const TargetFacts &limits = job_.facts, usual;
    if (limits.argument_bytes != usual.argument_bytes || limits.command_bytes != usual.command_bytes)
      facts += fmt::format(" {} {}", limits.argument_bytes, limits.command_bytes);  // They decide what is left out.
    facts += " modules";  // Stored spools have this word in their ids.
    if (has_bitmap_pieces) facts += " bitmaps";
    for (const auto& [from, to] : job_.choices.databases) facts += fmt::format(" {}={}", from, to);
    return fmt::format("{}-{:x}", following.run(), hash64(facts));
  }

  // The words of a command do not always tell that the cluster will refuse it: an APPEND may make a string too long.
  Result<void> follow_past_refusals(ImportProgress& following, CodeReplay& code) {
    for (;; following.drain_writes_and_reset_tracking()) {
      Result<void> done = follow(following, code);
      const std::optional<WriteId> refused = following.refused();
      if (done || !refused || refused->position < kCommandPositions) return done;
      const auto shard =
          std::ranges::find_if(shards_, [&](const SourceShard& one) { return one.slots[refused->slot]; });
      ReplicationSpool& spool = *spools_.at(static_cast<size_t>(shard - shards_.begin()));
      if (spool.refused_writes().contains(*refused)) return done;
      if (!job_.facts.is_upgraded) {
        done.error().message +=
            ". When the import began, the cluster was older than this cairnd or denied INFO, so it may accept the "
            "write later. Finish the upgrade or allow INFO, and run the import again. Or import with the cluster's "
            "version";
        return done;
      }
      if (!job_.choices.skip_unsupported) {
        done.error().message += ". --skip-unsupported leaves its keys out";
        return done;
      }
      job_.tell(fmt::format("warning: {}. Its keys are left out", done.error().message));
      CAIRN_TRY_VOID(spool.persist_refused_write(*refused));
    }
  }

  Result<void> follow(ImportProgress& following, CodeReplay& code) {
    std::deque<ShardFeed> feeds;
    for (size_t i = 0; i < shards_.size(); ++i) feeds.emplace_back(job_, following, shards_[i], *spools_[i], code);
    for (ShardFeed& feed : feeds) feed.take_version(version_);
    for (ShardFeed& feed : feeds) CAIRN_TRY_VOID(feed.check_copy());
    for (ShardFeed& feed : feeds) CAIRN_TRY_VOID(feed.apply_copy());
    CAIRN_TRY_VOID(following.end_load());
    last_offsets_.clear();
    for (Instant next_look = 0;;) {
      bool busy = false;
      for (ShardFeed& feed : feeds) {
        CAIRN_TRY(const bool sent, feed.send_some());
        busy = busy || sent;
      }
      CAIRN_TRY_VOID(job_.target.wait_for_all_replies());
      Lag lag;
      for (ShardFeed& feed : feeds) feed.settle(lag);
      show_(lag);
      if (pause_s_ && last_offsets_.empty() && lag.connected && lag.bytes < kRoundBytes / 4) CAIRN_TRY_VOID(pause());
      if (has_all()) break;
      if (const Instant now = job_.clock.now(); now >= next_look) {
        for (ShardFeed& feed : feeds) CAIRN_TRY_VOID(feed.checkpoint());
        const Duration took = job_.clock.now() - now;  // A checkpoint writes all names that are left out.
        if (const Result<void> looked = look_at_slots(); !looked && looked.error().code == ErrorCode::kInUse)
          return looked;
        next_look = job_.clock.now() + std::max(kSecond, 10 * took);
      }
      if (!busy) ::usleep(kIdleUs);
    }
    left_out_ = {};
    for (const ShardFeed& feed : feeds) left_out_.add_all(feed.left_out());
    return check_switch();
  }

  // Refreshes the masters of the source. Fails with kInUse if a slot has moved to another shard.
  Result<void> look_at_slots() {
    Result<std::vector<SourceShard>> present = Error{};
    for (const SourceShard& shard : shards_) {
      for (size_t i = 0; i < shard.addresses.size() && !present; ++i)
        present = discover_source_shards(job_.source, shard.addresses[i]);
    }
    CAIRN_TRY_VOID(present);
    if (!std::ranges::equal(*present, shards_, {}, &SourceShard::slots, &SourceShard::slots))
      return Error{ErrorCode::kInUse, std::string(kSlotHasMoved)};
    shards_ = std::move(*present);
    return {};
  }

  Result<std::string> replication_of(const SourceShard& shard, bool pauses) {
    CAIRN_TRY(SourceClient master, SourceClient::connect_and_log_in(job_.source, shard.addresses[0]));
    CAIRN_TRY(std::string info, master.info("replication"));
    if (!info.contains("role:master"))
      return Error{ErrorCode::kInvalidArgument, shard.addresses[0] + " is a replica. --switch needs its master"};
    if (!pauses) return info;
    CAIRN_TRY_VOID(pause_.pause_writes_on_master(master, shard.addresses[0], pause_s_.value_or(0)));
    return master.info("replication");
  }

  Result<void> pause() {
    CAIRN_TRY_VOID(look_at_slots());
    CAIRN_TRY_VOID(check_sentinels());
    const uint64_t seconds = pause_s_.value_or(0);
    const auto until = static_cast<std::time_t>(job_.clock.wall_ms() / 1000 + seconds);
    pause_ends_ = seconds == 0 ? kNever : job_.clock.now() + seconds * kSecond;
    for (const SourceShard& shard : shards_) {
      CAIRN_TRY(const std::string info, replication_of(shard, seconds != 0));
      constexpr std::string_view kOffset = "master_repl_offset:";
      if (!info.contains(kOffset)) {
        return Error{ErrorCode::kUnsupported,
                     "the source's INFO has no master_repl_offset, so it is unknown when all writes have arrived. "
                     "--scan does not need it"};
      }
      last_offsets_.push_back(parse_number_after_label(info, kOffset));
    }
    if (seconds != 0)
      job_.tell(
          fmt::format("the source takes no writes, and the switch has time until {:%F %T} UTC", fmt::gmtime(until)));
    return {};
  }

  bool has_all() const {
    for (size_t i = 0; i < last_offsets_.size(); ++i) {
      const ReplicationSpool::State state = spools_[i]->state();
      if (state.at_source(state.applied.offset) < last_offsets_[i]) return false;
    }
    return !last_offsets_.empty();
  }

  // Checks that the switch-over is safe: the source has the same replication id, and its writes have stayed paused.
  Result<void> check_switch() {
    CAIRN_TRY_VOID(look_at_slots());
    for (size_t i = 0; i < shards_.size(); ++i) {
      CAIRN_TRY(const std::string info, replication_of(shards_[i], false));
      if (info.contains("master_replid:") && !info.contains("master_replid:" + spools_[i]->state().history))
        return Error{ErrorCode::kUnavailable, "the source has got another master during the switch"};
    }
    CAIRN_TRY_VOID(check_sentinels());
    // This comes before the look at the clock, which so shows that the first pause had not ended.
    CAIRN_TRY_VOID(pause_.make_pause_permanent());
    if (job_.clock.now() < pause_ends_) return {};
    return Error{ErrorCode::kUnavailable, "the pause has ended before the cluster had all. Choose a longer --pause"};
  }

  const LiveJob& job_;
  const std::optional<uint64_t> pause_s_;
  SourcePause& pause_;
  const std::function<void(Lag)>& show_;
  LeftOutKeys left_out_;  // The left-out keys of all shards, once they have caught up.
  std::vector<SourceShard> shards_;
  std::string version_;
  std::vector<std::unique_ptr<ReplicationSpool>> spools_;  // by shard
  std::vector<uint64_t> last_offsets_;                     // The final offset of each shard, once writes are paused.
  Instant pause_ends_ = kNever;
};
}  // namespace

Result<LeftOutKeys> copy_and_follow_running_source(const LiveJob& job, std::optional<uint64_t> pause_s,
                                                   SourcePause& pause, const std::function<void(Lag)>& show) {
  Result<LeftOutKeys> done = LiveImport(job, pause_s, pause, show).run();
  if (const std::string state = done ? "" : pause.unpause_unless_kept(); !state.empty())
    done.error().message += ". " + state;
  return done;
}

}  // namespace cairn::server::transfer
