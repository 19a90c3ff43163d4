#include "server/commands/sorted_set/counted_tree.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace cairn::server {
namespace {
constexpr char kKeysPart = 's', kCountsPart = 'n';
constexpr size_t kLeafKeys = 48, kFanOut = 96;
constexpr size_t kInnerBytes = 4096;

// A change replicates the whole leaf, so leaves are small. Long keys get more room, or the tree would grow deep.
bool leaf_needs_split(size_t keys, size_t bytes) {
  constexpr size_t kLeafBytes = 256, kFewKeys = 8, kBytesOfFewKeys = 512;
  return keys > 1 && bytes > (keys > kFewKeys ? kLeafBytes : kBytesOfFewKeys);
}

uint64_t sum_entry_counts(std::span<const TreeEntry> entries) {
  uint64_t total = 0;
  for (const auto& entry : entries) total += entry.count;
  return total;
}

// The shortest string above `lower_key` that is not above `key`.
std::string_view shortest_separator(std::string_view lower_key, std::string_view key) {
  return key.substr(0, static_cast<size_t>(std::ranges::mismatch(key, lower_key).in1 - key.begin()) + 1);
}

// Prefetches the row into the CPU cache. A binary search would otherwise miss one cache line after another.
void prefetch_row_cache_lines(std::string_view row) {
  constexpr size_t kCacheLine = 64, kBytesMax = 1024;
  for (size_t at = 0; at < std::min(row.size() + kCacheLine, kBytesMax); at += kCacheLine)
    __builtin_prefetch(row.data() + std::min(at, row.size()));
}

std::span<const TreeEntry> span_of(const TreeEntries& entries) { return {entries.data(), entries.size()}; }

TreeEntries entries_with_keys_toggled(const TreeNode& leaf, std::span<const std::string> keys) {
  TreeEntries after;
  after.reserve(leaf.size() + keys.size());
  size_t next = 0;
  for (const std::string& key : keys) {
    const size_t above = leaf.upper_bound(key);
    leaf.append_to(after, std::exchange(next, above), above);
    !after.empty() && after.back().key == key ? after.pop_back() : after.push_back({key});
  }
  leaf.append_to(after, next, leaf.size());
  return after;
}

// The entries of a node that a walk has still to see.
struct Stretch {
  const TreeNode& node;
  End from;
  size_t low, high;

  TreeEntry take() { return node[from == End::kLow ? low++ : --high]; }
  // Skips whole entries, and subtracts their key counts from `keys`.
  void skip(uint64_t& keys) {
    if (keys == 0 || low >= high) return;
    const uint64_t first = node.count_before(low), end = node.count_before(high), most = std::min(keys, end - first);
    if (from == End::kLow) {
      low = node.search([&](size_t i) { return node.count_before(i + 1) <= first + most; });
    } else {
      high = node.search([&](size_t i) { return node.count_before(i) < end - most; });
    }
    keys -= node.count_before(low) - first + end - node.count_before(high);
  }
};
}  // namespace

// Builds the row name of a node. It is valid only for the next call of the Collection.
[[gnu::always_inline]] inline std::string_view CountedTree::node_row_name(char part, size_t level,
                                                                          std::string_view name) {
  char* const row = rows_.name_room(prefix_.size() + 2 + name.size());
  char* const out = prefix_.empty() ? row : write_raw(row, prefix_);
  char* const end = write_fixed(write_fixed(out, part), static_cast<char>(level));
  return {row, name.empty() ? end : write_raw(end, name)};
}

void CountedTree::clear() {
  shape_ = {};
  toggled_.clear();
  path_.clear();
}

// Empty if its rows are missing. Each node is checked against the count that its parent has for it. Without counts,
// the count of an entry only tells whether its node exists.
TreeNode CountedTree::load_node(size_t level, Entry node) {
  if (node.count == 0) return {};
  const size_t depth = shape_.height - level;
  if (depth < path_.size() && path_[depth].name == node.key) return path_[depth].node;
  const auto keys = rows_.get_row(node_row_name(kKeysPart, level, node.key));
  if (keys && depth > 1) prefetch_row_cache_lines(*keys);
  const auto counts = level == 0 || !shape_.counted ? "" : rows_.get_row(node_row_name(kCountsPart, level, node.key));
  const TreeNode loaded = keys && counts ? TreeNode(*keys, *counts) : TreeNode();
  if (shape_.counted ? loaded.count_before(loaded.size()) != node.count : loaded.size() == 0) {
    rows_.call().refuse(kCorruptRow);
    return {};
  }
  if (depth < path_.size()) path_[depth] = {node.key, loaded};
  if (depth == path_.size()) path_.push_back({node.key, loaded});
  return loaded;
}

uint64_t CountedTree::rank(std::string_view key) {
  CAIRN_ASSERT(shape_.counted);
  uint64_t lower = 0;
  Entry entry = root();
  for (size_t level = size_t{shape_.height} + 1; level-- > 0;) {
    const TreeNode node = load_node(level, entry);
    const size_t below = node.lower_bound(key);
    if (below == 0) return lower;
    entry = node[below - 1];
    lower += node.count_before(below - 1);
  }
  return lower + 1;
}

std::string CountedTree::key_at(uint64_t rank) {
  std::string found(sizeof(double), '\0');
  visit_keys({.skipped = rank}, [&](std::string_view key) {
    found = key;
    return false;
  });
  return found;
}

void CountedTree::visit_keys(Walk options, const Visit& visit) {
  CAIRN_ASSERT(shape_.counted || options.skipped == 0);
  if (options.low < options.high) visit_subtree_keys(shape_.height, root(), options, visit);
}

// After a missing node, the walk only requests further nodes for the same fetch: enough for the keys expected and
// passed.
bool CountedTree::visit_subtree_keys(size_t level, Entry entry, Walk& options, const Visit& visit) {
  Call& call = rows_.call();
  const TreeNode node = load_node(level, entry);
  if (node.size() == 0 || (level == 0 && !call.ok())) {
    constexpr uint64_t kKeysGuessed = 8;
    return (options.expected -= std::min(options.expected, shape_.counted ? entry.count : kKeysGuessed)) > 0;
  }
  Stretch rest{node, options.from, options.low.empty() ? 0 : node.lower_bound(options.low),
               options.high == kAboveAll ? node.size() : node.lower_bound(options.high)};
  if (level > 0 && rest.low > 0) --rest.low;
  // Otherwise the first child may have keys in front of the interval.
  if (level == 0 || (options.from == End::kLow ? options.low.empty() : options.high == kAboveAll))
    rest.skip(options.skipped);
  for (; rest.low < rest.high; rest.skip(options.skipped)) {
    const Entry next = rest.take();
    options.expected += level == 0;
    const bool more = level > 0 ? visit_subtree_keys(level - 1, next, options, visit)
                                : call.spend(WorkBudget::of_scanned(next.key.size())) && visit(next.key);
    if (!more) return false;
  }
  return true;
}

void CountedTree::write_pending_changes() {
  if (!rows_.call().ok() || toggled_.empty()) return;
  if (toggled_.size() > 1) std::sort(toggled_.begin(), toggled_.end());
  Entries top;
  toggle_keys_in_subtree(shape_.height, root(), {toggled_.data(), toggled_.size()}, top);
  path_.clear();
  while (top.size() > 1) split_and_write_nodes(++shape_.height, {}, span_of(std::exchange(top, {})), {}, top);
  shape_.keys = shape_.counted && !top.empty() ? top[0].count : shape_.keys + added_;
  if (top.empty()) shape_ = {.counted = shape_.counted};
  added_ = 0;
  toggled_.clear();
}

// Appends the nodes that take the place of `entry`: none, itself, or several.
void CountedTree::toggle_keys_in_subtree(size_t level, Entry entry, Keys keys, Entries& replacement) {
  const TreeNode node = load_node(level, entry);
  if (node.size() == 0 && entry.count > 0) return;
  if (level == 0 && try_edit_leaf_without_split(entry, node, keys)) return replacement.push_back(entry);
  Entries after;
  if (level == 0) {
    after = entries_with_keys_toggled(node, keys);
    added_ += after.size() - node.size();
  } else if (toggle_keys_in_children(level, entry, node, keys, after)) {
    return replacement.push_back(entry);
  }
  if (rows_.call().ok())
    after.empty() ? remove_node(level, entry.key)
                  : split_and_write_nodes(level, entry.key, span_of(after), node, replacement);
}

// The fast path for inserting, erasing or replacing one key when the leaf neither splits nor becomes empty. Returns
// true if it has written the leaf and updated the count in `entry`.
bool CountedTree::try_edit_leaf_without_split(Entry& entry, const TreeNode& leaf, Keys keys) {
  if (keys.size() > 2 || leaf.size() == 0 || keys.front().empty() || !rows_.call().ok()) return false;
  const size_t from = leaf.lower_bound(keys.front());
  const auto is_there = [&](const std::string& key) { return from < leaf.size() && leaf.key(from) == key; };
  std::string_view added = keys.front();
  const bool removes = is_there(keys.front()) || is_there(keys.back());
  if (is_there(keys.front())) added = keys.size() == 2 ? std::string_view(keys.back()) : std::string_view();
  if (keys.size() == 2) {
    const bool stays_in_place = from + 1 >= leaf.size() || added < leaf.key(from + 1);
    if (!removes || keys.front() == keys.back() || !stays_in_place) return false;
  }
  const size_t to = from + (removes ? 1 : 0), size = leaf.size() - (to - from) + (added.empty() ? 0 : 1);
  const size_t bytes = leaf.keys(0, from).size() + added.size() + leaf.keys(to, leaf.size()).size();
  std::string& row = value_scratch();
  if (size == 0 || size > kLeafKeys || leaf_needs_split(size, bytes) || !leaf.write_keys_with(from, to, added, row))
    return false;
  rows_.put_row(node_row_name(kKeysPart, 0, entry.key), row);
  entry.count = size;
  added_ += size - leaf.size();
  return true;
}

// Returns true in the usual case that only one child's count has changed. The count is then written, and `entry`
// updated.
bool CountedTree::toggle_keys_in_children(size_t level, Entry& entry, const TreeNode& node, Keys keys, Entries& after) {
  Entries made;
  size_t next = 0;
  for (const size_t all = keys.size(); !keys.empty(); made.clear()) {
    // A key below all children gets a new one, with the name of this node.
    const size_t above = node.upper_bound(keys.front());
    const Entry child = above > 0 ? node[above - 1] : Entry{entry.key, 0};
    const Keys taken(keys.begin(),
                     above == node.size() ? keys.end() : std::lower_bound(keys.begin(), keys.end(), node.key(above)));
    toggle_keys_in_subtree(level - 1, child, taken, made);
    // Forget the cached nodes whose rows are rewritten.
    path_.resize(std::min<size_t>(path_.size(), shape_.height - level + 1));
    if (above > 0 && taken.size() == all && made.size() == 1) {
      const uint64_t more = made[0].count - child.count;
      if (more == 0 || !shape_.counted) return true;
      std::string& row = value_scratch();
      node.write_counts_with(above - 1, more, row);
      entry.count += more;
      rows_.put_row(node_row_name(kCountsPart, level, entry.key), row);
      return true;
    }
    after.reserve(kFanOut + 1);
    if (above > 0) node.append_to(after, std::exchange(next, above), above - 1);
    after.insert(after.end(), made.begin(), made.end());
    keys = keys.subspan(taken.size());
  }
  node.append_to(after, next, node.size());
  return false;
}

// Halves the entries until they fit. The lowest part keeps the name, and is written last: the entries point into its
// row.
void CountedTree::split_and_write_nodes(size_t level, std::string_view name, std::span<const Entry> entries,
                                        const TreeNode& before, Entries& nodes) {
  std::vector<std::span<const Entry>> lower;
  const auto first = std::ssize(nodes);
  for (;;) {
    size_t bytes = 0;
    for (const Entry& entry : entries) bytes += entry.key.size();
    const bool heavy = level == 0 ? leaf_needs_split(entries.size(), bytes) : bytes > kInnerBytes && entries.size() > 3;
    if (heavy || entries.size() > (level == 0 ? kLeafKeys : kFanOut)) {
      entries = entries.subspan(lower.emplace_back(entries.first(entries.size() / 2)).size());
      continue;
    }
    if (lower.empty()) break;
    const std::string_view lowest = entries.front().key;
    const auto own = rows_.call().ctx.rows.keep(
        std::string(level == 0 ? shortest_separator(lower.back().back().key, lowest) : lowest));
    nodes.push_back(put_node(level, own, entries, {}));
    entries = lower.back();
    lower.pop_back();
  }
  nodes.push_back(put_node(level, name, entries, before));
  std::reverse(nodes.begin() + first, nodes.end());
}

CountedTree::Entry CountedTree::put_node(size_t level, std::string_view name, std::span<const Entry> entries,
                                         const TreeNode& before) {
  if (level > 0 && shape_.counted) {
    std::string& row = value_scratch();
    TreeNode::write_counts(entries.size(), sum_entry_counts(entries), row,
                           [&, sum = uint64_t{0}](size_t i) mutable { return sum += entries[i].count; });
    rows_.put_row(node_row_name(kCountsPart, level, name), row);
  }
  bool same_keys = entries.size() == before.size();
  for (size_t i = 0; same_keys && i < entries.size(); ++i) same_keys = entries[i].key == before.key(i);
  if (!same_keys) {
    std::string& row = value_scratch();
    TreeNode::write_keys(entries, row);
    rows_.put_row(node_row_name(kKeysPart, level, name), row);
  }
  return {name, sum_entry_counts(entries)};
}

void CountedTree::remove_node(size_t level, std::string_view name) {
  rows_.remove_row(node_row_name(kKeysPart, level, name));
  if (level > 0) rows_.remove_row(node_row_name(kCountsPart, level, name));
}

}  // namespace cairn::server
