// A sorted set of byte strings with ranks in O(log n): a B-tree whose nodes are rows
// (docs/internals/formats/collections.md).
#pragma once

#include <span>
#include <string>
#include <vector>

#include "server/commands/collection/collection.h"
#include "server/commands/sorted_set/tree_node.h"

namespace cairn::server {

// A node is named by its level and by the lowest key that it may hold, so every step down is a lookup of a single row.
// That costs a tenth of a scan through all runs. An inner node keeps its counts in a small row of their own, because
// each change below it rewrites them. Nodes split when they are full and go when they are empty.
class CountedTree {
 public:
  static constexpr std::string_view kAboveAll = "\xff\xff";  // every key is lower

  // The owner of a tree stores its shape.
  struct Shape {
    uint64_t keys = 0;
    uint8_t height = 0;  // The level of the root. Leaves have level 0.
    // A tree without counts has no ranks, and most of its changes write one leaf alone. A tree with counts may lose
    // them at any time: its rows of counts are ignored from then on.
    bool counted = true;
  };
  // The names of its rows begin with `prefix`.
  CountedTree(Collection& rows, std::string prefix, Shape shape)
      : rows_(rows), prefix_(std::move(prefix)), shape_(shape) {}

  Shape shape() const { return shape_; }

  // These two, and a walk that skips keys, require counts.
  uint64_t rank(std::string_view key);  // Returns the number of lower keys.
  std::string key_at(uint64_t rank);    // Requires: `rank` is below the number of keys.

  using Visit = std::function<bool(std::string_view key)>;
  struct Walk {
    std::string_view low = {}, high = kAboveAll;  // `low` is included, and `high` is not.
    End from = End::kLow;
    uint64_t skipped = 0;
    uint64_t expected = 1;  // The number of keys to fetch together.
  };
  void visit_keys(Walk options, const Visit& visit);

  // Inserts the key, or erases it if it is there. Reads do not see that before write_pending_changes().
  void toggle(std::string key) { toggled_.push_back(std::move(key)); }
  void write_pending_changes();
  void clear();  // Empties the tree, after its collection was dropped.

 private:
  using Entry = TreeEntry;
  using Entries = TreeEntries;
  using Keys = std::span<const std::string>;

  Entry root() const { return {{}, shape_.keys}; }
  std::string_view node_row_name(char part, size_t level, std::string_view name);
  TreeNode load_node(size_t level, Entry node);
  bool try_edit_leaf_without_split(Entry& entry, const TreeNode& leaf, Keys keys);
  bool visit_subtree_keys(size_t level, Entry entry, Walk& options, const Visit& visit);
  void toggle_keys_in_subtree(size_t level, Entry entry, Keys keys, Entries& replacement);
  bool toggle_keys_in_children(size_t level, Entry& entry, const TreeNode& node, Keys keys, Entries& after);
  void split_and_write_nodes(size_t level, std::string_view name, std::span<const Entry> entries,
                             const TreeNode& before, Entries& nodes);
  Entry put_node(size_t level, std::string_view name, std::span<const Entry> entries, const TreeNode& before);
  void remove_node(size_t level, std::string_view name);

  Collection& rows_;
  const std::string prefix_;
  Shape shape_;         // The shape of the written rows, without the toggles that wait.
  uint64_t added_ = 0;  // The keys that write_pending_changes() has added to leaves so far, modulo 2^64.
  boost::container::small_vector<std::string, 2> toggled_;
  // The node of each level that was loaded last, until rows are written: a change mostly follows a walk.
  struct Loaded {
    std::string_view name;
    TreeNode node;
  };
  boost::container::small_vector<Loaded, 5> path_;
};

}  // namespace cairn::server
