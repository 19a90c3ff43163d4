// Lets the functions of commands read pinned rows, which are the rows of a tablet as of one moment.
#pragma once

#include "server/replica/evaluation/committed_rows.h"
#include "storage/tablet/reads/pinned_rows.h"

namespace cairn::server {

// The view drops all writes, so an expired key is never deleted through it. Thread safety: one thread at a time.
class PinnedView final : public ReadOnlyView {
 public:
  // The cluster level only restricts writes and requests, so this view reads every format that the build knows.
  PinnedView(storage::PinnedRows& rows, const sharding::RangeDescriptor& of_range, const Retention& retention,
             uint64_t now_ms)
      : ReadOnlyView({.level = kBuildLevel,
                      .range = &of_range,
                      .limits = {},
                      .retention = retention,
                      .catalog = nullptr,
                      .audience = nullptr,
                      .leader = nullptr,
                      .bulk = nullptr,
                      .remote = nullptr}),
        rows_(rows),
        now_ms_(now_ms) {}

  // Saves the lookup of a row that the caller has already. Its bytes must stay valid until the next call.
  void know(std::string_view key, std::string_view value) { known_ = {key, value}; }

  RowResult get(std::string_view row_key) override {
    if (row_key == known_.first) return {RowState::kFound, known_.second};
    auto value = rows_.get(row_key);
    return value ? RowResult{RowState::kFound, keep(std::move(*value))} : RowResult();
  }
  RowState page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) override {
    const bool read = visit_to_end(page, visit, end, [&](auto see) {
      rows_.scan(page, see);
      return !rows_.error();
    });
    return read ? RowState::kFound : RowState::kNeedsRows;
  }
  uint64_t now_ms() const override { return now_ms_; }
  uint64_t random() override { return 0; }
  // No script runs on this view.
  bool script_may_go_on() override { return true; }
  uint64_t script_time_us() override { return now_ms() * 1000; }

 private:
  storage::PinnedRows& rows_;
  const uint64_t now_ms_;
  std::pair<std::string_view, std::string_view> known_;
};

}  // namespace cairn::server
