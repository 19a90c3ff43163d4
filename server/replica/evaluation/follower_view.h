// What a command that only reads sees on a replica that follows: committed rows, nothing pending.
#pragma once

#include <algorithm>
#include <functional>

#include "server/replica/evaluation/committed_rows.h"
#include "server/replica/evaluation/intents.h"
#include "server/replica/evaluation/replica_options.h"
#include "sharding/slot.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {

// Followers never write: an evaluation that wants to (it met a key that is due), or that asks what only the leader
// knows, is void. For one evaluation. Not thread safe: on the loop of the tablet, which outlives it.
class FollowerView final : public ReadOnlyView, private LeaderDuties {
 public:
  // `leader_ms`: by the leader's clock, of a moment that is not over for longer than the read may be stale.
  FollowerView(uint32_t cluster_level, storage::Tablet& tablet, const sharding::RangeDescriptor& shape,
               const Intents& intents, const FetchedRows* fetched, uint64_t leader_ms, std::function<uint64_t()> random)
      : ReadOnlyView({.level = cluster_level,
                      .range = &shape,
                      .limits = {},
                      .retention = {},
                      .catalog = nullptr,
                      .audience = nullptr,
                      .leader = this,
                      .bulk = nullptr,
                      .remote = nullptr}),
        rows_(tablet),
        intents_(intents),
        now_ms_(std::max(leader_ms, tablet.applied().time_ms)),
        random_(std::move(random)) {
    rows_.begin(fetched);
    work = WorkBudget(ReplicaOptions().work_here_max);
  }

  bool leader_wanted() const {
    return needs_leader_ || work.exceeded() || (rows_.fetched() != nullptr && rows_.fetched()->too_large());
  }
  TracedReads& traced_reads() { return rows_.traced(); }
  storage::FetchRequest take_missing() { return rows_.take_missing(); }

  RowResult get(std::string_view row_key) override {
    needs_leader_ = needs_leader_ || intents_.concern(row_key);
    return rows_.get(row_key);
  }
  RowState page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) override {
    needs_leader_ = needs_leader_ || intents_.concern(page.prefix);
    return rows_.visit(page, visit, end);
  }

  uint64_t now_ms() const override { return now_ms_; }
  uint64_t random() override { return random_(); }
  // No script runs on a follower.
  bool script_may_go_on() override { return true; }
  uint64_t script_time_us() override { return now_ms() * 1000; }

 private:
  bool defer_expiry(std::string_view) override { return needs_leader_ = true; }
  std::optional<KeyUse> use_of(std::string_view /*key*/) override {
    needs_leader_ = true;
    return std::nullopt;
  }
  bool use_all_keys() override { return true; }
  // Only internal commands and checks of watched keys use the next five functions, and a follower runs neither.
  bool read_together(const std::vector<storage::RowPage>& pages, std::vector<PageKeys>& found) override {
    return keys_of_pages(pages, found);
  }
  RowState applied_page(const storage::RowPage& rows, const RowVisit& visit, PageEnd& end) override {
    return page(rows, visit, end);
  }
  uint32_t slots_end() const override { return sharding::kSlots; }
  bool database_changed_since(uint8_t /*database*/, const Moment& /*moment*/) override { return false; }
  indexing::VectorCache* vectors() override { return nullptr; }
  ConvergentRowSteps* steps() override { return nullptr; }

  CommittedRows rows_;
  const Intents& intents_;  // their transactions may be acknowledged already
  const uint64_t now_ms_;
  const std::function<uint64_t()> random_;
};

}  // namespace cairn::server
