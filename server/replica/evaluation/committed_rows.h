// The committed rows that one evaluation after another reads: from memory, else as they were fetched from disk for it.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/checksum.h"
#include "server/commands/rows/row_view.h"
#include "server/replica/evaluation/traced_reads.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {

using PageRows = std::vector<std::pair<std::string, std::string>>;

// Of rows that are not in memory, for one command.
inline constexpr uint64_t kFetchedBytesMax = 512u << 20;

inline constexpr uint64_t kPageFetchBytes = 1U << 20;
// Returns what a fetch of pages takes from the memory budget before it begins. That is more for pages without a limit.
uint64_t memory_for_pages(const storage::FetchRequest& request);

// What fetches have brought for one command.
class FetchedRows {
 public:
  // `asked`: the rows and pages of the request that `result` answers, in its order.
  void add(std::vector<std::string> rows, const std::vector<storage::RowPage>& pages, storage::FetchResult result);
  void clear() { *this = {}; }
  void forget(std::string_view key) { rows_.erase(std::string(key)); }
  // More than one command may hold: pages may lack rows, and it is refused.
  bool too_large() const { return bytes_ >= kFetchedBytesMax; }
  uint64_t bytes() const { return bytes_; }
  // Null: not fetched. Null inside: the row is absent.
  const std::optional<std::string>* row(std::string_view key) const;
  const PageRows* page(const storage::RowPage& page) const;
  bool brought_together(const std::vector<storage::RowPage>& pages) const;  // by one fetch, which has one moment

 private:
  std::map<std::string, std::optional<std::string>, std::less<>> rows_;
  struct Page {
    PageRows rows;
    uint64_t fetch = 0;
  };
  std::map<std::string, Page, std::less<>> pages_;  // by name, equal for pages that ask for the same rows
  uint64_t bytes_ = 0, fetches_ = 0;
};

// Not thread safe: on the loop of the tablet, which outlives it.
class CommittedRows {
 public:
  explicit CommittedRows(storage::Tablet& tablet) : tablet_(tablet) {}

  // An evaluation; `fetched` (may be null) outlives it. What get() gave is valid until end().
  void begin(const FetchedRows* fetched) {
    fetched_ = fetched;
    if (misses()) (void)take_missing();  // of one that did without them
  }
  void end() {
    fetched_ = nullptr;
    pins_.clear();
    traced_.end();
  }
  TracedReads& traced() { return traced_; }
  RowResult get(std::string_view row_key) { return get(row_key, hash64(row_key)); }
  [[gnu::always_inline]] RowResult get(std::string_view row_key, uint64_t hash) {
    storage::Lookup found = traced_.explains() ? get_traced(row_key, hash) : tablet_.get_hashed(row_key, hash);
    if (found.state == storage::Lookup::State::kNeedsDisk) return get_fetched(row_key);
    if (found.pin) pins_.push_back(std::move(found.pin));
    return found.state == storage::Lookup::State::kFound ? RowResult{RowState::kFound, found.value} : RowResult();
  }
  // Visits the rows of a page, in memory without copying them. kNeedsRows: to be fetched; what was visited is void
  // then.
  RowState visit(const storage::RowPage& page, const RowVisit& visit, RowView::PageEnd& end);
  // `read()` visits the pages, or returns false. If some come from the disk, then all do, and by one fetch.
  bool read_together(const std::vector<storage::RowPage>& pages, std::vector<RowView::PageKeys>& found,
                     const std::function<bool()>& read);
  const FetchedRows* fetched() const { return fetched_; }
  bool misses() const { return !missing_.rows.empty() || !missing_.prefixes.empty(); }

  // What the evaluations since the last call have missed.
  storage::FetchRequest take_missing() {
    large_missing_ = 0;
    return std::exchange(missing_, {});
  }

 private:
  [[gnu::cold]] storage::Lookup get_traced(std::string_view row_key, uint64_t hash);
  RowResult get_fetched(std::string_view row_key);
  RowState miss(const storage::RowPage& page);
  bool scan_memory(const storage::RowPage& page, const RowVisit& visit);

  storage::Tablet& tablet_;
  const FetchedRows* fetched_ = nullptr;
  storage::FetchRequest missing_;
  TracedReads traced_;
  bool only_memory_ = false;
  size_t large_missing_ = 0;  // of its pages, those that may be large
  std::vector<std::shared_ptr<const void>> pins_;
};

// A view for commands that only read. It drops every effect, and notes that the command has needed a leader.
class ReadOnlyView : public RowView {
 public:
  using RowView::RowView;
  void put(std::string_view /*row_key*/, std::string_view /*value*/) final { needs_leader_ = true; }
  void remove(std::string_view /*row_key*/) final { needs_leader_ = true; }
  void remove_prefix(std::string_view /*prefix*/) final { needs_leader_ = true; }
  void clear_all() final { needs_leader_ = true; }
  ChunksWritten write_chunks(std::string_view key_prefix, uint64_t /*owner*/, std::string_view /*head*/,
                             std::string_view /*tail*/) final {
    return {next_version(key_prefix), 1};
  }
  uint64_t next_owner(std::string_view key_prefix) final { return next_version(key_prefix); }
  uint64_t next_version(std::string_view /*key_prefix*/) final {
    needs_leader_ = true;
    return kChunksToCome;
  }
  Moment watch(std::string_view /*key_prefix*/) final {
    needs_leader_ = true;
    return {};
  }
  bool changed_since(std::string_view /*key_prefix*/, const Moment& /*moment*/) final { return needs_leader_ = true; }
  // These answers only shape effects, and the view drops those.
  bool may_be_exploded(std::string_view /*meta_key*/) final { return true; }
  bool has_marks(std::string_view /*key_prefix*/) const final { return false; }
  uint64_t whole_bytes_max() const final { return UINT64_MAX; }
  void skip_versions(std::string_view /*key_prefix*/, uint64_t /*last*/) final {}
  Effects written() const final { return {}; }
  size_t held_bytes() const final { return 0; }
  void end_command() final { drop_kept(); }
  bool use_key(std::string_view /*key*/) final { return true; }  // No command holds a key against committed rows.

 protected:
  bool needs_leader_ = false;
};

// Runs `scan(see)`, which visits the rows of the page or returns false, and notes in `end` how far they go.
template <class Visit, class Scan>
bool visit_to_end(const storage::RowPage& page, const Visit& visit, RowView::PageEnd& end, Scan scan) {
  uint64_t rows = 0, bytes = 0;
  const auto see = [&](std::string_view key, std::string_view value) {
    ++rows;
    bytes += key.size() + value.size();
    if (page.full(rows, bytes)) end.reached = key;
    return visit(key, value);
  };
  const bool visited = scan(std::ref(see));
  end.complete = visited && !page.full(rows, bytes);
  return visited;
}

}  // namespace cairn::server
