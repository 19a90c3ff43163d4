// A sorted set, packed or as rows: by member, and by score with ranks (docs/internals/formats/collections.md).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/commands/sorted_set/counted_tree.h"

namespace cairn::server {

// An order key is a score and a member. Its bytes sort as the set does.
std::string encode_score_member_key(double score, std::string_view member = {});
double decode_score_from_key(std::string_view order_key);
inline std::string_view member_of(std::string_view order_key) {
  return order_key.substr(std::min(sizeof(double), order_key.size()));
}

// False: the text is NaN, beyond a double, or no number.
bool parse_score(std::string_view text, double& score);
std::string score_text(double score);
void write_double(RespWriter& reply, std::string_view text);
void write_score(Call& call, double score);

enum class Scores : uint8_t { kWithout, kFlat, kPaired };
// What WITHSCORES means in the protocol of the call.
Scores score_reply_format(const Call& call, bool with_scores);
inline size_t scored_items(size_t members, Scores scores) { return scores == Scores::kFlat ? 2 * members : members; }
bool write_member_and_score(Call& call, std::string_view order_key, Scores scores);
void reply_with_scored_members(Call& call, const std::vector<std::string>& order_keys, Scores scores);
// Replaces the key by these distinct members, and answers their number.
void store_sorted_set_and_reply(Call& call, std::string_view key, const std::vector<std::string>& order_keys,
                                std::string_view event);

class SortedSet {
 public:
  SortedSet(Call& call, std::string_view key)
      : rows(call, key, Encoding::kSortedSet),
        order_(rows, {}, {rows.packed() != nullptr ? 0 : rows.count, Decoder(rows.header()).u8()}) {}

  bool usable() { return rows.usable(); }
  uint64_t size() const { return rows.count; }
  std::optional<double> score(std::string_view member);
  // These three take and give order keys, as the functions of CountedTree do. Call them before any change.
  uint64_t rank(std::string_view key);
  std::string order_key_at_rank(uint64_t rank);
  void visit_order_keys(CountedTree::Walk options, const CountedTree::Visit& visit);

  void clear();                                        // Deletes the key, of any type.
  void fill(std::span<const std::string> order_keys);  // Requires: the set is new, and the members are distinct.
  void set_member_score(std::string_view member, std::optional<double> old_score, double score);
  void erase(std::span<const std::string> order_keys);
  // Erases the members of these ranks. The work grows with the members that go or with those that stay, whichever are
  // fewer.
  void erase_ranks(Slice ranks);
  // The order keys of these ranks are appended.
  void collect_keys_at_ranks(Slice ranks, std::vector<std::string>& order_keys);
  void save();
  void save(std::string_view event) {
    save();
    rows.announce(event);
  }

  Collection rows;

 private:
  void insert_member_rows(std::string key);
  void erase_packed(std::string_view key);

  CountedTree order_;  // It is empty while the set is packed.
};

// The options of ZADD and GEOADD.
struct AddOptions {
  bool only_new = false, only_old = false, only_higher = false, only_lower = false;
  bool count_changed = false, increment = false;
};
// Adds to the key argv[1], and answers.
void add_scored_members_and_reply(Call& call, const AddOptions& options,
                                  std::span<const std::pair<double, std::string_view>> members);

}  // namespace cairn::server
