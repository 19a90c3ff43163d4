// A user of the library headers of the release 297023d.
#include "second_calls.h"
#include "sharding/token_keys.h"

namespace cairn::released {
namespace {

// Each of these classes overrides exactly the virtual functions of the release, and passes the calls on.

class OwnTablet final : public Tablet {
 public:
  explicit OwnTablet(Tablet& inner) : inner_(inner) {}
  Result<void> apply(const AppliedPosition& position, std::string_view operations) override {
    return inner_.apply(position, operations);
  }
  Result<void> apply_part(const AppliedPosition& position, std::string_view operations, size_t first,
                          bool last) override {
    return inner_.apply_part(position, operations, first, last);
  }
  Result<void> apply_state(const AppliedPosition& position, std::string state) override {
    return inner_.apply_state(position, std::move(state));
  }
  const std::string& state() const override { return inner_.state(); }
  const AppliedPosition& applied() const override { return inner_.applied(); }
  const AppliedPosition& flushed() const override { return inner_.flushed(); }
  Lookup get(std::string_view row_key) override { return inner_.get(row_key); }
  Lookup get_hashed(std::string_view row_key, uint64_t hash) override { return inner_.get_hashed(row_key, hash); }
  void expect(uint64_t hash, Hint hint) const override { inner_.expect(hash, hint); }
  void expect_rows(std::span<const std::string> row_keys) const override { inner_.expect_rows(row_keys); }
  bool scan(std::string_view prefix, std::string_view start_after,
            const std::function<bool(std::string_view key, std::string_view value)>& visit) override {
    return inner_.scan(prefix, start_after, visit);
  }
  bool scan(const RowPage& page,
            const std::function<bool(std::string_view key, std::string_view value)>& visit) override {
    return inner_.scan(page, visit);
  }
  void fetch(FetchRequest request, std::move_only_function<void(Result<FetchResult>)> done) override {
    inner_.fetch(std::move(request), std::move(done));
  }
  std::shared_ptr<PinnedRows> pin(std::span<const std::string> prefixes) override { return inner_.pin(prefixes); }
  void report(const PinnedRows& rows) override { inner_.report(rows); }
  void flush() override { inner_.flush(); }
  void compact(std::move_only_function<void(Result<void>)> done) override { inner_.compact(std::move(done)); }
  void image(std::move_only_function<void(Result<std::shared_ptr<const TabletImage>>)> done) override {
    inner_.image(std::move(done));
  }
  void checkpoint(std::move_only_function<void(Result<Checkpoint>)> done) override {
    inner_.checkpoint(std::move(done));
  }
  void examine(const std::string& file) override { inner_.examine(file); }
  void ingest(const AppliedPosition& position, std::vector<std::string> paths,
              std::move_only_function<void(Result<void>)> done) override {
    inner_.ingest(position, std::move(paths), std::move(done));
  }
  RowSum row_sum() const override { return inner_.row_sum(); }
  void count(std::move_only_function<void(Result<RowSum>)> done) override { inner_.count(std::move(done)); }
  bool take_due(uint64_t now_ms, size_t rows_max, std::vector<std::string>& keys) override {
    return inner_.take_due(now_ms, rows_max, keys);
  }
  std::string middle_key() const override { return inner_.middle_key(); }
  TabletStats stats() const override { return inner_.stats(); }
  TreeShape shape() override { return inner_.shape(); }
  bool writable() const override { return inner_.writable(); }
  void set_strategy(StrategyKind kind) override { inner_.set_strategy(kind); }
  void set_windows(const TimeWindows& windows) override { inner_.set_windows(windows); }
  void set_compression(Compression compression) override { inner_.set_compression(compression); }
  std::vector<SstableInfo> tables() const override { return inner_.tables(); }

 private:
  Tablet& inner_;
};

class OwnTabletStore final : public TabletStore {
 public:
  explicit OwnTabletStore(TabletStore& inner) : inner_(inner) {}
  std::vector<RangeId> tablets() const override { return inner_.tablets(); }
  Tablet* find(RangeId range) override { return inner_.find(range); }
  Result<Tablet*> create(RangeId range) override { return inner_.create(range); }
  Result<void> create_all(std::span<const RangeId> ranges) override { return inner_.create_all(ranges); }
  Result<void> drop_all(std::span<const RangeId> ranges) override { return inner_.drop_all(ranges); }
  void install(RangeId range, const std::string& dir, const std::string& manifest, const AppliedPosition& position,
               std::move_only_function<void(Result<void>)> done) override {
    inner_.install(range, dir, manifest, position, std::move(done));
  }
  Result<void> install_now(RangeId range, const std::string& dir, const std::string& manifest,
                           const AppliedPosition& position) override {
    return inner_.install_now(range, dir, manifest, position);
  }
  Result<void> condemn(RangeId range, const AppliedPosition& position, const Error& damage) override {
    return inner_.condemn(range, position, damage);
  }
  const std::vector<std::string>& leftovers() const override { return inner_.leftovers(); }
  Result<void> collect_garbage() override { return inner_.collect_garbage(); }
  void look_for_missing_tables() override { inner_.look_for_missing_tables(); }
  void split(RangeId parent, std::string_view key, RangeId left, RangeId right,
             std::move_only_function<void(Result<void>)> done) override {
    inner_.split(parent, key, left, right, std::move(done));
  }
  void merge(RangeId left, RangeId right, std::string_view key, RangeId merged,
             std::move_only_function<void(Result<void>)> done) override {
    inner_.merge(left, right, key, merged, std::move(done));
  }
  void reshape(Reshape what, std::move_only_function<void(Result<void>)> done) override {
    inner_.reshape(std::move(what), std::move(done));
  }
  void remove_snapshot(const std::string& dir) override { inner_.remove_snapshot(dir); }
  bool has_room() const override { return inner_.has_room(); }
  bool has_memory() const override { return inner_.has_memory(); }
  uint64_t memtable_bytes() const override { return inner_.memtable_bytes(); }
  WritePressure write_pressure() const override { return inner_.write_pressure(); }
  void set_strategy(StrategyKind kind) override { inner_.set_strategy(kind); }
  StrategyKind strategy() const override { return inner_.strategy(); }
  void set_compression(Compression compression) override { inner_.set_compression(compression); }
  Compression compression() const override { return inner_.compression(); }
  Amplification amplification() const override { return inner_.amplification(); }
  uint64_t table_bytes() const override { return inner_.table_bytes(); }
  uint64_t temp_bytes() const override { return inner_.temp_bytes(); }
  StoreGauges gauges() override { return inner_.gauges(); }
  const TabletStoreMetrics& metrics() const override { return inner_.metrics(); }
  bool scrub(const std::vector<RangeId>& ranges) override { return inner_.scrub(ranges); }
  bool cancel_scrub() override { return inner_.cancel_scrub(); }
  void set_scrub_rate(uint64_t bytes_per_second) override { inner_.set_scrub_rate(bytes_per_second); }
  void set_delete_rate(uint64_t bytes_per_second) override { inner_.set_delete_rate(bytes_per_second); }
  const PacedDeleter& deleter() const override { return inner_.deleter(); }
  const ScrubStatus& scrub_status() const override { return inner_.scrub_status(); }

 private:
  TabletStore& inner_;
};

class OwnSharedLog final : public SharedLog {
 public:
  explicit OwnSharedLog(SharedLog& inner) : inner_(inner) {}
  void append(RangeId group, const LogEntry& entry) override { inner_.append(group, entry); }
  void put_slot(RangeId group, const LogEntry& entry) override { inner_.put_slot(group, entry); }
  void truncate_from(RangeId group, LogIndex index) override { inner_.truncate_from(group, index); }
  void hard_state(RangeId group, const HardStateRecord& state) override { inner_.hard_state(group, state); }
  void suspect(RangeId group) override { inner_.suspect(group); }
  void compact_to(RangeId group, const LogStart& start) override { inner_.compact_to(group, start); }
  void snapshot_mark(RangeId group, const SnapshotMarkRecord& mark) override { inner_.snapshot_mark(group, mark); }
  void create_group(RangeId group, ReplicaId replica, std::string_view descriptor) override {
    inner_.create_group(group, replica, descriptor);
  }
  void tombstone_group(RangeId group, ReplicaId replica) override { inner_.tombstone_group(group, replica); }
  LogPosition end() const override { return inner_.end(); }
  LogPosition durable() const override { return inner_.durable(); }
  void flush() override { inner_.flush(); }
  bool writing() const override { return inner_.writing(); }
  bool has_room() const override { return inner_.has_room(); }
  uint64_t room_bytes() const override { return inner_.room_bytes(); }
  std::vector<RangeId> pinning_groups(uint64_t budget_bytes) const override {
    return inner_.pinning_groups(budget_bytes);
  }
  uint64_t live_bytes() const override { return inner_.live_bytes(); }
  const SharedLogMetrics& metrics() const override { return inner_.metrics(); }

 private:
  SharedLog& inner_;
};

class OwnReplicatedLog final : public ReplicatedLog {
 public:
  explicit OwnReplicatedLog(ReplicatedLog& inner) : inner_(inner) {}
  void step(Instant now, const Input& input, Output& out) override { inner_.step(now, input, out); }
  Instant next_deadline() const override { return inner_.next_deadline(); }
  bool may_serve(Instant now) const override { return inner_.may_serve(now); }
  bool may_propose() const override { return inner_.may_propose(); }
  bool has_room(uint64_t payload_bytes) const override { return inner_.has_room(payload_bytes); }
  Status status() const override { return inner_.status(); }
  Role role() const override { return inner_.role(); }
  Term term() const override { return inner_.term(); }
  NodeId leader() const override { return inner_.leader(); }
  LogIndex commit_index() const override { return inner_.commit_index(); }
  bool suspect() const override { return inner_.suspect(); }
  bool damaged() const override { return inner_.damaged(); }
  LogIndex last_index() const override { return inner_.last_index(); }
  LogIndex first_index() const override { return inner_.first_index(); }
  LogIndex held_from() const override { return inner_.held_from(); }
  const Configuration& configuration() const override { return inner_.configuration(); }
  Configuration configuration_at(LogIndex index) const override { return inner_.configuration_at(index); }
  const Entry* held_entry(LogIndex index) const override { return inner_.held_entry(index); }
  LogIndex durable_on(NodeId node) const override { return inner_.durable_on(node); }
  uint64_t log_bytes() const override { return inner_.log_bytes(); }

 private:
  ReplicatedLog& inner_;
};

class OwnLiveness final : public LivenessView {
 public:
  const PeerLiveness& peer(NodeId /*node*/) const override { return unknown_; }
  bool given_up(NodeId /*node*/) const override { return false; }

 private:
  PeerLiveness unknown_;
};

void use_hints_and_images(Machine& machine, Tablet& tablet) {
  const std::string keys[] = {"a", "z"};
  tablet.expect(hash64("a"), Tablet::Hint::kPlace);
  tablet.expect(hash64("a"), Tablet::Hint::kRow);
  tablet.expect_rows(keys);
  require(tablet.get_hashed("a", hash64("a")).value == "1" && !tablet.has_due(1));
  tablet.keep_expired(true);
  tablet.set_windows({.window_ms = 1000, .blocks_only = false});
  require(tablet.stats().windows.window_ms == 1000);
  require(machine.loop.await<std::shared_ptr<const TabletImage>>([&](auto done) { tablet.image(done); }).value() !=
          nullptr);
}

void use_engine(Machine& machine) {
  const auto inner = machine.open_store(counting_all_rows());
  OwnTabletStore store(*inner);
  use_state_and_counts<OwnTablet>(machine, store);
  OwnTablet tablet(*store.create(kRange).value());
  const Checkpoint checkpoint = use_tablet(machine, tablet);
  use_hints_and_images(machine, tablet);
  store.look_for_missing_tables();
  require(store.leftovers().empty() && store.drop_all({}));
  use_store(machine, store, checkpoint);
}

void write_log(Machine& machine) {
  LogRecovery recovery;
  const auto inner = machine.open_log(recovery);
  OwnSharedLog log(*inner);
  use_log(machine, log);
  use_suspect_group(machine, log);
}

void use_consensus(Machine& machine) {
  const OwnLiveness liveness;
  const auto raft =
      make_raft(kSelf, ReplicaId{1}, Incarnation{1}, RaftOptions(), liveness, machine.random, kSecond, alone());
  OwnReplicatedLog core(*raft);
  use_core(core);
  use_protocols<OwnReplicatedLog>(machine, liveness);
}

void use_tags_and_tokens() {
  const KeyspaceId keyspace{kCompoundKeyspace | 1};
  require(is_compound(keyspace) && hash_tag("{user}:1") == "user" && tag_or_key("user") == "user");
  require(key_hash(keyspace, "{user}:1") == key_hash(keyspace, "{user}:2") &&
          tag_bound(keyspace, "user", "") < tag_end(keyspace, "user"));
  std::string prefix;
  append_key_prefix(prefix, keyspace, key_slot("user"), "user");
  const std::string token = token_row_key(prefix, "token");
  require(is_token_row(token) && !is_block_row(token) && !is_index_row(token) && changed_key_of(token).empty());
  const RingNode nodes[] = {{kSelf, 1}};
  require(HashRing(nodes).points().size() == HashRing::kVirtualNodes && !RangeDescriptor().has_indexes() &&
          Output().protocol_events.empty());
}

}  // namespace
}  // namespace cairn::released

int main() {
  using namespace cairn::released;
  Machine machine;
  use_engine(machine);
  write_log(machine);
  recover_log(machine);
  use_consensus(machine);
  use_helpers(machine);
  use_keys();
  use_placement();
  use_ranges();
  use_planner();
  use_tags_and_tokens();
}
