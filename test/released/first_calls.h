// The calls that all releases have in common.
#pragma once

#include <tuple>

#include "environment.h"
#include "sharding/hash_ring.h"
#include "sharding/key_encoding.h"
#include "sharding/placement.h"
#include "sharding/range_descriptor.h"
#include "sharding/slot.h"
#include "sharding/slot_map.h"

namespace cairn::released {

using namespace sharding;

inline constexpr NodeId kSelf{1};
inline constexpr RangeId kRange{1};

inline AppliedPosition at(uint64_t index) {
  return {.index = LogIndex{index}, .term = Term{1}, .time_ms = 1, .version_counter = 0};
}

inline std::string put(std::string_view key, std::string_view value) {
  WriteBatch batch;
  batch.put(key, value);
  return std::string(batch.bytes());
}

// The tablet is empty before, and has the rows "a" and "z" afterwards. The result is a checkpoint of it.
inline Checkpoint use_tablet(Machine& machine, Tablet& tablet) {
  tablet.set_strategy(StrategyKind::kLcs);
  tablet.set_compression(Compression::kNone);
  require(tablet.writable() && tablet.apply(at(1), put("a", "1")) && tablet.apply(at(2), put("z", "2")));
  require(tablet.get("a").value == "1" && tablet.get("b").state == Lookup::State::kAbsent);
  int rows = 0;
  const auto visit = [&rows](std::string_view, std::string_view) { return ++rows > 0; };
  RowPage page;
  page.reverse = true;
  require(tablet.scan("a", "", visit) && tablet.scan(page, visit) && rows == 3);
  require(page.in_order("b", "a") && !page.before("a") && !page.full(1, 1) && page.cut("v") == "v" &&
          page.skipped_to("a").empty());

  tablet.flush();
  require(machine.loop.await([&](auto done) { tablet.compact(done); }).has_value());
  require(tablet.applied() == at(2) && tablet.flushed() == at(2) && tablet.tables().size() == 1);
  require(tablet.stats().amplification.write() > 0 && tablet.shape().pending_bytes == 0);
  FetchRequest request;
  request.rows = {"z"};
  const auto fetched = machine.loop.await<FetchResult>([&](auto done) { tablet.fetch(std::move(request), done); });
  require(fetched && fetched->rows.at(0) == "2");
  require(machine.loop.await([&](auto done) { tablet.ingest(at(2), {"/data/replayed"}, done); }).has_value());
  const auto checkpoint = machine.loop.await<Checkpoint>([&](auto done) { tablet.checkpoint(done); });
  require(checkpoint && checkpoint->files.size() == 1);
  tablet.examine(checkpoint->files[0].name);
  require(dump_sstable(machine.fs, join_path(checkpoint->dir, checkpoint->files[0].name), true).has_value());
  require(!dump_manifest(machine.fs, "/data/none"));
  machine.loop.run();
  return *checkpoint;
}

// The store has only kRange, of which `checkpoint` was made.
inline void use_store(Machine& machine, TabletStore& store, const Checkpoint& checkpoint) {
  const RangeId left{2}, right{3}, merged{4}, copy{5};
  require(store.collect_garbage().has_value());
  require(machine.loop.await([&](auto done) { store.split(kRange, "m", left, right, done); }).has_value());
  require(store.tablets() == std::vector{left, right} && store.find(kRange) == nullptr);
  require(machine.loop.await([&](auto done) { store.merge(left, right, "m", merged, done); }).has_value());
  require(machine.loop.await([&](auto done) { store.install(copy, checkpoint.dir, checkpoint.manifest, at(2), done); })
              .has_value());
  require(store.find(copy)->applied() == at(2) && store.drop(copy) && store.find(copy) == nullptr);
  require(!store.install_now(copy, checkpoint.dir, "no manifest", at(2)));
  store.remove_snapshot(checkpoint.dir);

  store.set_strategy(StrategyKind::kStcs);
  store.set_compression(Compression::kZstd);
  store.set_scrub_rate(1U << 20);
  store.set_delete_rate(0);
  require(parse_strategy_kind(to_string(store.strategy())) == StrategyKind::kStcs);
  require(parse_compression(to_string(store.compression())) == Compression::kZstd);
  require(store.has_room() && store.has_memory() && store.memtable_bytes() <= store.write_pressure().limit_bytes);
  require(store.scrub({merged}));
  machine.loop.run();
  require(!store.cancel_scrub() && to_string(store.scrub_status().state) == "done" && store.deleter().waiting() == 0);
  require(store.amplification().total_bytes > 0 && store.gauges().temp_bytes == 0 && store.metrics().flushes.get() > 0);
  [[maybe_unused]] const auto condemn = &TabletStore::condemn;
  require(OwnCursor().seek("") == CursorState::kEnd);
}

// The log is new. kRange has the entries 2 and 3 afterwards.
inline void use_log(Machine& machine, SharedLog& log) {
  const auto entry = [](uint64_t index) {
    return LogEntry{LogIndex{index}, Term{1}, 1, 0, SharedBytes(std::string("x"))};
  };
  const RangeId other{2};
  log.create_group(kRange, ReplicaId{1}, "descriptor");
  log.hard_state(kRange, {Term{1}, kSelf, Incarnation{1}, LogIndex{1}});
  for (uint64_t index = 1; index <= 4; ++index) log.append(kRange, entry(index));
  log.truncate_from(kRange, LogIndex{4});
  log.compact_to(kRange, {LogIndex{1}, Term{1}, ""});
  log.create_group(other, ReplicaId{1}, "descriptor");
  log.put_slot(other, entry(1));
  log.snapshot_mark(other, {{LogIndex{1}, Term{1}, ""}, 1});
  log.tombstone_group(other, ReplicaId{1});
  log.flush();
  machine.loop.run();
  require(log.durable() == log.end() && !log.writing() && log.has_room() && log.metrics().syncs.get() > 0);
  require(log.pinning_groups(log.live_bytes() + (1U << 30)).empty() && !dump_log_segment(machine.fs, "/data/none"));
}

inline void recover_log(Machine& machine) {
  LogRecovery recovery;
  machine.open_log(recovery);
  const RecoveredGroup& group = recovery.groups.at(kRange);
  require(!recovery.suspect && recovery.damage.empty() && !recovery.torn_tail);
  require(group.entries.size() == 2 && group.start.index == LogIndex{1} && group.hard_state.voted_for == kSelf);
}

// The state of a new group whose only voter is kSelf.
inline RecoveredState alone() {
  RecoveredState state;
  state.start_configuration.voters = {{kSelf, ReplicaId{1}}};
  return state;
}

// The core has begun with alone(). It wins an election and commits a proposal.
inline void use_core(ReplicatedLog& core) {
  Output out;
  const auto drive = [&](const Input& input) {
    core.step(kSecond, input, out);
    for (int round = 0; round < 4; ++round) {
      core.step(kSecond, StorageDone{out.writes_up_to}, out);
      core.step(kSecond, Applied{core.commit_index()}, out);
    }
  };
  drive(Campaign{});
  require(to_string(core.role()) == "leader" && core.leader() == kSelf && core.may_propose() &&
          core.may_serve(kSecond));
  drive(Propose{{EntryType::kData, 1, SharedBytes(std::string("x"))}});
  require(out.proposed->accepted && out.committed.back().index == core.last_index() && core.log_bytes() > 0);
  drive(Read{7});
  require(out.reads.at(0).ok && core.status().term == core.term() && !core.suspect() && !core.damaged());
  require(core.first_index() <= core.held_from() && core.next_deadline() > 0);
  require(core.configuration().is_voter(kSelf) &&
          Configuration::decode(core.configuration().encode()) == core.configuration_at(core.last_index()));
  out.clear();

  std::string wire;
  encode_message(wire, TimeoutNow{});
  require(std::holds_alternative<TimeoutNow>(decode_message(SharedBytes(wire)).value()));
  [[maybe_unused]] const Input inputs[] = {TimeReached{}, Received{},     Compact{},           ChangeConfig{},
                                           Transfer{},    SnapshotSent{}, SnapshotInstalled{}, LivenessChanged{},
                                           Suspect{},     Damaged{}};
  [[maybe_unused]] const LogOp writes[] = {AppendOp{}, HardStateOp{}, CompactOp{}};
}

// These come along with the headers of the engine.
inline void use_helpers(Machine& machine) {
  WriteBatch batch;
  batch.remove("a");
  batch.remove_prefix("b");
  batch.clear_all();
  BatchReader reader(batch.bytes());
  Op op{};
  require(reader.next(op) && op.kind == OpKind::kDelete && reader.ok());
  require(machine.fs.create_dirs("/other") && write_file_atomic(machine.fs, "/other/file", "text"));
  require(read_file(machine.fs, "/other/file").value() == "text" && remove_tree(machine.fs, "/other"));
  require(to_string(TabletHealth().condition) == "ok" && write_delay_ns_per_byte(WritePressure()) >= 0);
  require(IoPaceOptions().validate() && CompactionOptions().table_bytes_max(kDefaultStrategy) > 0);
  [[maybe_unused]] const auto named = std::tuple(
      &Amplification::read, &Amplification::space, &Amplification::add, &TreeShape::add, &SstableInfo::bounded,
      &BackgroundErrors::failed, &BackgroundErrors::succeeded, &BackgroundErrors::any, &BackgroundErrors::health,
      &FlushRate::flushed, &FlushRate::bytes_per_second, &WritePacer::wrote, &WritePacer::wait, &IoPace::read_began,
      &IoPace::read_ended, &IoPace::moved, &IoPace::wait, &IoPace::rate, &IoPace::limits, &PacedDeleter::add,
      &PacedDeleter::add_dir, &PacedDeleter::hurry, &PacedDeleter::set_rate, &PacedDeleter::close,
      &PacedDeleter::removed, &PacedDeleter::removed_bytes, &PacedDeleter::failures, &Configuration::joint,
      &Configuration::is_learner, &Configuration::find, &Configuration::members);
}

inline void use_keys() {
  const sharding::KeyspaceId keyspace{0};
  const uint16_t slot = key_slot("{user}:1");
  require(slot == key_slot("user") && slot < kSlots);
  std::string all, prefix, meta, elements, element, chunks, element_chunks, user_key;
  append_keyspace_prefix(all, keyspace);
  append_key_prefix(prefix, keyspace, slot, "user");
  append_meta_key(meta, keyspace, slot, "user");
  append_element_prefix(elements, keyspace, slot, "user", 1);
  append_element_key(element, keyspace, slot, "user", 1, "field");
  append_chunk_prefix(chunks, prefix, 1);
  append_element_chunk_prefix(element_chunks, prefix, 1, 2);
  require(prefix.starts_with(all) && element.starts_with(elements) && chunks.starts_with(prefix) &&
          element_chunks.starts_with(prefix));
  require(is_meta_row(meta) && user_key_of_meta_row(meta, user_key) && user_key == "user");
  require(meta_row_behind(element) == meta && key_prefix_of(element) == prefix && slot_bound(keyspace, slot) < meta);
  require(decode_row_key(element).value().kind == RowKind::kElement);

  const RangeDescriptor range = make_slot_range(kRange, "default", keyspace, 0, kSlots - 1, {{kSelf, ReplicaId{1}}});
  std::string stored;
  encode(stored, range);
  require(range.contains(meta) && range.contains_slot(slot) && decode_range_descriptor(stored) == range);
}

inline void use_placement() {
  const RingNode ring_nodes[] = {{kSelf, 1}};
  const HashRing ring(ring_nodes, HashRing::kVirtualNodes);
  require(!ring.empty() && ring.owner(7) == kSelf && ring.owners(7, 3).size() == 1);
  require(equal_slot_ranges(2).at(1).first == kSlots / 2 &&
          plan_placement({&kSelf, 1}, 2, 3).at(0).preferred_leader == kSelf);

  const RangeFacts facts[] = {{0, kSlots - 1, kRange, {kSelf}, kSelf, kSelf}};
  const SlotMap map = next_slot_map(SlotMap(), facts, {{kSelf, NodeFacts()}}, SlotMapPolicy()).value();
  std::string stored;
  encode(stored, map);
  require(map.find(7)->owner == kSelf && decode_slot_map(stored) == map);
}

}  // namespace cairn::released
