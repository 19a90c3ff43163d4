// Rows that live for one command. The evaluators of the ordinary keyspaces run on them, so a convergent keyspace has
// their replies and their errors.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "base/random.h"
#include "server/commands/rows/row_view.h"
#include "storage/rows/row_page.h"

namespace cairn::server {

// Thread safety: none.
class ScratchRows final : public RowView {
 public:
  ScratchRows(uint32_t cluster_level, const sharding::RangeDescriptor* of_range, uint64_t now_ms, uint64_t seed)
      : RowView({.level = cluster_level,
                 .range = of_range,
                 .limits = {},
                 .retention = {},
                 .catalog = nullptr,
                 .audience = nullptr,
                 .leader = nullptr,
                 .bulk = nullptr,
                 .remote = nullptr}),
        now_ms_(now_ms),
        random_(seed) {}

  RowResult get(std::string_view row_key) override {
    const auto found = rows_.find(row_key);
    return found == rows_.end() ? RowResult() : RowResult{RowState::kFound, found->second};
  }
  // Reads rows in ascending order only, because no command on a string, hash or set scans backwards.
  RowState page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) override {
    uint64_t rows = 0, bytes = 0;
    for (auto at = rows_.lower_bound(std::max(page.prefix, page.start_after));
         at != rows_.end() && page.reaches(at->first) && !page.full(rows, bytes); ++at) {
      if (page.before(at->first) || !page.skipped_to(at->first).empty()) continue;
      ++rows;
      bytes += at->first.size() + page.cut(at->second).size();
      end.reached = at->first;
      if (!visit(at->first, page.cut(at->second))) return RowState::kFound;
    }
    end.complete = !page.full(rows, bytes);
    return RowState::kFound;
  }
  void put(std::string_view row_key, std::string_view value) override {
    rows_[std::string(row_key)] = keep(std::string(value));
  }
  void remove(std::string_view row_key) override { rows_.erase(std::string(row_key)); }
  void remove_prefix(std::string_view prefix) override {
    std::erase_if(rows_, [&](const auto& row) { return row.first.starts_with(prefix); });
  }
  void clear_all() override { rows_.clear(); }
  uint64_t whole_bytes_max() const override { return UINT64_MAX; }
  // The chunk and watch functions are never called: whole_bytes_max() has no bound, and there are no transactions.
  ChunksWritten write_chunks(std::string_view /*key_prefix*/, uint64_t /*owner*/, std::string_view /*head*/,
                             std::string_view /*tail*/) override {
    return {kChunksToCome, 1};
  }
  Moment watch(std::string_view /*key_prefix*/) override { return {}; }
  bool changed_since(std::string_view /*key_prefix*/, const Moment& /*moment*/) override { return true; }

  uint64_t next_owner(std::string_view /*key_prefix*/) override { return next_version({}); }
  uint64_t next_version(std::string_view) override { return ++version_; }
  void skip_versions(std::string_view /*key_prefix*/, uint64_t /*last*/) override {}  // No earlier rows exist.
  bool may_be_exploded(std::string_view /*meta_key*/) override { return true; }
  bool has_marks(std::string_view /*key_prefix*/) const override { return false; }
  Effects written() const override { return {}; }
  size_t held_bytes() const override { return 0; }
  void end_command() override { drop_kept(); }
  uint64_t now_ms() const override { return now_ms_; }
  uint64_t random() override { return random_.next(); }
  // No other command uses these rows. The clock stands still for a script, and does not end it.
  bool use_key(std::string_view /*key*/) override { return true; }
  bool script_may_go_on() override { return true; }
  uint64_t script_time_us() override { return now_ms() * 1000; }

 private:
  std::map<std::string, std::string_view, std::less<>> rows_;
  uint64_t now_ms_;
  SeededRandom random_;
  uint64_t version_ = 0;
};

}  // namespace cairn::server
