#include "base/steps.h"
#include "storage/rows/key_head.h"
#include "storage/version/cursors.h"
#include "storage/version/prefix_probe.h"

namespace cairn::storage {

MergeCursor::MergeCursor(std::vector<std::unique_ptr<TwoWayCursor>> children, std::vector<PrefixView> prefixes,
                         size_t memtables, size_t memtable_prefixes)
    : prefixes_(std::move(prefixes)), memtables_(memtables), memtable_prefixes_(memtable_prefixes) {
  children_.reserve(children.size());
  for (auto& cursor : children) children_.push_back({.cursor = std::move(cursor)});
  losers_.resize(children_.size());
}

CursorState MergeCursor::seek(std::string_view lower) {
  back_ = false;
  if (finder_ != nullptr) finder_->begin(back_);
  seek_children(lower);
  return settle();
}

CursorState MergeCursor::skip_to(std::string_view lower) {
  if (finder_ != nullptr) finder_->begin(back_);
  for (Child& child : children_) {
    if (child.state == CursorState::kRow && compare_keys(child.row->key, lower) < 0)
      child.state = child.cursor->seek(lower);
  }
  play_all();
  return settle();
}

CursorState MergeCursor::seek_back(std::string_view upper) {
  back_ = true;
  if (finder_ != nullptr) finder_->begin(back_);
  seek_children(upper);
  return settle();
}

void MergeCursor::seek_children(std::string_view key) {
  for (int step = 0; !back_ && size() > 1 && step < TwoWayCursor::kSeekSteps; ++step) {
    for (const Child& child : children_) child.cursor->prepare_seek(key, step);
  }
  for (Child& child : children_) child.state = back_ ? child.cursor->seek_back(key) : child.cursor->seek(key);
  play_all();
}

// True: the row lies in an empty stretch, and the children stand behind that now.
[[gnu::always_inline]] inline bool MergeCursor::leap(const Row& row, bool hidden) {
  const bool deleted = hidden || row.kind == OpKind::kDelete;
  if (deleted && !page_->reaches(row.key)) return false;
  const Stretch* stretch = finder_->meet(row.key, deleted);
  if (stretch == nullptr) return false;
  if (back_ && stretch->begin.empty()) {  // no key lies below it
    for (Child& child : children_) child.state = CursorState::kEnd;
  } else {
    seek_children(back_ ? stretch->begin : stretch->end);
  }
  return true;
}

CursorState MergeCursor::next() {
  advance();
  return settle();
}

// A child that cannot go on comes before all rows, so that it is noticed; one at its end comes behind them. Of equal
// keys the newer child's comes first, and the other is marked: nobody has to look for it again.
bool MergeCursor::before(uint32_t a, uint32_t b) {
  Child& x = children_[a];
  Child& y = children_[b];
  if (x.state == CursorState::kRow && y.state == CursorState::kRow) {
    const int order = compare_keys(x.row->key, y.row->key);
    if (order != 0) return (order < 0) != back_;
    (a < b ? y : x).shadowed = true;
    return a < b;
  }
  const auto rank = [](CursorState state) {
    return state == CursorState::kEnd ? 2 : state == CursorState::kRow ? 1 : 0;
  };
  return rank(x.state) != rank(y.state) ? rank(x.state) < rank(y.state) : a < b;
}

void MergeCursor::play_all() {
  for (Child& child : children_) {
    child.row = &child.cursor->row();
    child.shadowed = false;
  }
  rival_ = kNone;
  winner_ = 0;
  const uint32_t n = size();
  if (n < 2) return;
  winners_.resize(size_t{2} * n);
  for (uint32_t i = 0; i < n; ++i) winners_[n + i] = i;
  for (uint32_t node = n; node-- > 1;) {
    const uint32_t a = winners_[size_t{2} * node], b = winners_[size_t{2} * node + 1];
    const bool first = before(a, b);
    winners_[node] = first ? a : b;
    losers_[node] = first ? b : a;
  }
  winner_ = winners_[1];
}

void MergeCursor::advance() {
  Child& child = children_[winner_];
  child.state = child.cursor->next();
  child.row = &child.cursor->row();
  child.shadowed = false;
  if (rival_ == kNone ? size() > 1 : !before(winner_, rival_)) replay();
}

void MergeCursor::replay() {
  const uint32_t moved = winner_;
  for (uint32_t node = (size() + moved) / 2; node > 0; node /= 2) {
    if (before(losers_[node], winner_)) std::swap(losers_[node], winner_);
  }
  rival_ = kNone;
  if (winner_ != moved) return;
  for (uint32_t node = (size() + moved) / 2; node > 0; node /= 2) {
    if (rival_ == kNone || before(losers_[node], rival_)) rival_ = losers_[node];
  }
}

CursorState MergeCursor::settle() {
  if (children_.empty()) return CursorState::kEnd;
  while (true) {
    if (steps_left_ == 0) return CursorState::kNeedsDisk;
    --steps_left_;
    count_step();
    const Child& child = children_[winner_];
    if (child.state != CursorState::kRow) return child.state;
    bool in_vain = false;
    if (child.shadowed) {
      in_vain = newest_ >= memtables_;
    } else {
      newest_ = winner_;
      const bool is_hidden = !prefixes_.empty() && hidden(*child.row, in_vain);
      if (finder_ != nullptr && finder_->exhausted()) return CursorState::kNeedsDisk;
      if (finder_ != nullptr && leap(*child.row, is_hidden)) continue;
      if (!is_hidden) {
        if (child.row->kind == OpKind::kDelete && winner_ >= memtables_) ++in_vain_;
        return CursorState::kRow;
      }
      if (page_ != nullptr && !page_->reaches(child.row->key)) return CursorState::kEnd;
    }
    ++dropped_;
    if (in_vain) ++in_vain_;
    advance();
  }
}

bool MergeCursor::hidden(const Row& row, bool& in_runs) const {
  for (size_t i = 0; i < prefixes_.size(); ++i) {
    if (prefixes_[i].covering(row.key) <= row.sequence) continue;
    in_runs = i >= memtable_prefixes_;
    return true;
  }
  return false;
}

std::unique_ptr<MergeCursor> merge_view(const ReadView& view, BlockSource& source, const RowPage& page,
                                        IgnoresValue ignores) {
  if (!ignores && page.skip != nullptr)
    ignores = [skip = page.skip](std::string_view key) { return !skip(key).empty(); };
  const PrefixProbe probe(page.prefix, view.version->families);
  std::vector<std::unique_ptr<TwoWayCursor>> children;
  children.reserve(view.memtables.size() + view.version->runs_of(Family::kPlain).size());
  std::vector<PrefixView> prefixes;
  for (const auto& table : view.memtables) {
    if (table->empty()) continue;
    children.push_back(std::make_unique<MemtableCursor>(*table));
    if (table->prefixes().touches(page.prefix)) prefixes.push_back({&table->prefixes()});
  }
  const size_t memtables = children.size(), memtable_prefixes = prefixes.size();
  const auto add = [&](std::span<const Run> runs) {
    for (const Run& run : runs) {
      if (run.max_sequence < view.clear_sequence) continue;
      if (probe.any_table(run)) children.push_back(run_cursor(run, source, ignores));
      for (const PrefixView& deleted : run.prefixes) {
        if (deleted.list->touches(page.prefix)) prefixes.push_back(deleted);
      }
    }
  };
  std::span<const Run> blocks = view.version->runs_of(Family::kBlocks);
  const Family family = blocks.empty() ? Family::kPlain : view.version->families.of_prefix(page.prefix);
  // Only the oldest runs may be left out: a newer one may hide rows of those that are read.
  while (!blocks.empty() && blocks.back().max_time_ms < page.written_from_ms) blocks = blocks.first(blocks.size() - 1);
  if (family != Family::kPlain) add(blocks);
  if (family != Family::kBlocks) add(view.version->runs_of(Family::kPlain));
  return std::make_unique<MergeCursor>(std::move(children), std::move(prefixes), memtables, memtable_prefixes);
}

CursorState seek_page(TwoWayCursor& cursor, const RowPage& page) {
  if (!page.reverse) {
    const CursorState at = cursor.seek(std::max(page.prefix, page.start_after));
    return at == CursorState::kRow && page.before(cursor.row().key) ? cursor.next() : at;
  }
  std::string upper = behind_prefix(page.prefix);
  if (!page.start_after.empty() && (upper.empty() || page.start_after < upper)) {
    upper = page.start_after;
    if (page.start_included) upper.push_back('\0');
  }
  return cursor.seek_back(upper);
}

}  // namespace cairn::storage
