// What a command that only reads sees on a replica that follows: committed rows, nothing pending.
#pragma once

#include <algorithm>
#include <functional>

#include "server/replica/evaluation/committed_rows.h"
#include "server/replica/evaluation/intents.h"
#include "server/replica/evaluation/replica_options.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {

// Followers never write: an evaluation that wants to (it met a key that is due), or that asks what only the leader
// knows, is void. For one evaluation. Not thread safe: on the loop of the tablet, which outlives it.
class FollowerView final : public ReplicaView {
 public:
  // `leader_ms`: by the leader's clock, of a moment that is not over for longer than the read may be stale.
  FollowerView(storage::Tablet& tablet, const sharding::RangeDescriptor& shape, const Intents& intents,
               const FetchedRows* fetched, uint64_t leader_ms, std::function<uint64_t()> random)
      : rows_(tablet),
        intents_(intents),
        now_ms_(std::max(leader_ms, tablet.applied().time_ms)),
        random_(std::move(random)) {
    range = &shape;
    rows_.begin(fetched);
    work = WorkBudget(ReplicaOptions().work_here_max);
  }

  bool leader_wanted() const {
    return leader_wanted_ || work.exceeded() || (rows_.fetched() != nullptr && rows_.fetched()->too_large());
  }
  storage::FetchRequest take_missing() { return rows_.take_missing(); }

  RowResult get(std::string_view row_key) override {
    leader_wanted_ = leader_wanted_ || intents_.concern(row_key);
    return rows_.get(row_key);
  }
  RowState page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) override {
    leader_wanted_ = leader_wanted_ || intents_.concern(page.prefix);
    return rows_.visit(page, visit, end);
  }

  bool defer_expiry(std::string_view) override { return leader_wanted_ = true; }
  void put(std::string_view, std::string_view) override { leader_wanted_ = true; }
  void remove(std::string_view) override { leader_wanted_ = true; }
  void remove_prefix(std::string_view) override { leader_wanted_ = true; }
  void clear_all() override { leader_wanted_ = true; }
  ChunksWritten write_chunks(std::string_view, uint64_t, std::string_view, std::string_view) override {
    leader_wanted_ = true;
    return {kChunksToCome, 1};
  }
  Effects written() const override { return {}; }
  Moment watch(std::string_view) override {
    leader_wanted_ = true;
    return {};
  }
  bool changed_since(std::string_view, const Moment&) override { return leader_wanted_ = true; }
  uint64_t next_version(std::string_view) override {
    leader_wanted_ = true;
    return 0;
  }
  uint64_t next_owner(std::string_view) override { return next_version({}); }
  uint64_t now_ms() const override { return now_ms_; }
  uint64_t random() override { return random_(); }

 private:
  CommittedRows rows_;
  const Intents& intents_;  // their transactions may be acknowledged already
  const uint64_t now_ms_;
  const std::function<uint64_t()> random_;
  bool leader_wanted_ = false;
};

}  // namespace cairn::server
