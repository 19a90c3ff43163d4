// One page of the keys that have a prefix or match a pattern, in a keyspace of any sharding.
#include <algorithm>

#include "base/key_place.h"
#include "base/text.h"
#include "server/admin/routes/data/key_reader.h"
#include "server/call/keyspace_choices.h"
#include "server/commands/generic/ordered_page.h"
#include "server/commands/rows/glob.h"
#include "server/node/node_admin.h"

namespace cairn::server {
namespace {

using nlohmann::json;

// A search covers the keyspace that its prefix leads to. This lists the longer prefixes whose rules lead elsewhere,
// because the caller would otherwise conclude that such keys do not exist.
json longer_prefix_rules_json(const NodeAdmin& node, KeyspaceId searched, std::string_view prefix) {
  json rules = json::array();
  for (const auto& [id, record] : node.directory().keyspaces()) {
    for (const PrefixRule& rule : record.rules) {
      if (id == searched || !rule.active() || !rule.prefix.starts_with(prefix)) continue;
      if (node.keyspace_choices().keyspace_of({.keyspace = searched}, rule.prefix) != id) continue;
      rules.push_back({{"keyspace", record.name}, {"prefix", percent_encode(rule.prefix)}});
    }
  }
  return rules;
}

// Searches in rounds of one command each. Keys with an order are read by CAIRN.RANGE from the prefix on. All others are
// read by SCAN, which has to pass every key of the keyspace. A request therefore stops after kSearchTime, with the keys
// that it has found and a cursor, however few they are.
class KeySearch : public std::enable_shared_from_this<KeySearch> {
 public:
  static constexpr Duration kSearchTime = 400 * kMillisecond;
  static constexpr uint64_t kRoundKeysMax = 50'000;
  // The number of keys that one command examines changes by at most this factor from one to the next.
  static constexpr uint64_t kGrowth = 8;
  static constexpr size_t kPageKeyBytes = size_t{1} << 20;

  KeySearch(std::shared_ptr<KeyReader> reader, WantedKeys wanted, uint64_t limit, json elsewhere)
      : reader_(std::move(reader)),
        elsewhere_(std::move(elsewhere)),
        scan_pattern_(wanted.scan_pattern()),
        prefix_(std::move(wanted.prefix)),
        pattern_(std::move(wanted.pattern)),
        type_(redis_type_name_for(wanted.type)),
        limit_(limit),
        in_order_(is_ordered(reader_->keyspace()) ||
                  (is_compound(reader_->keyspace()) && !common_hash_tag_of_bounds(prefix_, "").empty())),
        ends_at_(reader_->now() + kSearchTime),
        round_keys_(limit + (in_order_ ? 1 : 0)) {}

  void start(const std::string& cursor) {
    if (!reader_->check_acl_or_reply_forbidden({"SCAN", "0"})) return;
    uint64_t number = 0;
    if (!cursor.empty() && !(in_order_ ? cursor.starts_with(prefix_) : parse_whole_text(cursor, number)))
      return reader_->fail(invalid_cursor_problem());
    cursor_ = !cursor.empty() ? cursor : in_order_ ? prefix_ : "0";
    // A user who has typed a whole key gets it on the first page, wherever SCAN would come to it.
    // CAIRN.RANGE takes the start "-" for the very first key, so that key is looked up by itself too.
    if (cursor.empty() && !prefix_.empty() && (!in_order_ || is_open_start(prefix_))) {
      if (matches(prefix_) && may_see(prefix_)) keys_.push_back(prefix_);
      if (in_order_) *cursor_ += '\0';
    }
    ask();
  }

 private:
  bool may_see(const std::string& key) const {
    return reader_->is_allowed_by_acl({"TYPE", key}) && reader_->is_allowed_by_acl({"PTTL", key});
  }
  bool matches(std::string_view key) const { return pattern_.empty() || glob_matches(pattern_, key); }
  bool is_full() const { return keys_.size() >= limit_ || key_bytes_ >= kPageKeyBytes; }

  void ask() {
    const std::string count = std::to_string(round_keys_);
    KeyReader::Command command = in_order_
                                     ? KeyReader::Command{"CAIRN.RANGE", *cursor_, "", "LIMIT", count}
                                     : KeyReader::Command{"SCAN", *cursor_, "MATCH", scan_pattern_, "COUNT", count};
    if (!in_order_ && !type_.empty()) command.insert(command.end(), {"TYPE", type_});
    reader_->run_commands({command},
                          [self = shared_from_this()](const KeyReader::Replies& replies) { self->take(replies[0]); });
  }

  void take(const PartialReply& reply) {
    const size_t had = keys_.size();
    if (!(in_order_ ? take_in_order(reply) : take_scanned(reply))) {
      if (round_keys_ == 1) return reader_->fail({.status = 409, .detail = "the next key is longer than 4 MiB"});
      round_keys_ = std::max<uint64_t>(1, round_keys_ / kGrowth);
      return ask();
    }
    if (!cursor_ || is_full() || reader_->now() >= ends_at_) return finish();
    // The next round looks at as many keys as will fill the page, if matches go on to be as frequent.
    const uint64_t found = keys_.size() - had, most = std::min(kRoundKeysMax, round_keys_ * kGrowth);
    round_keys_ = found == 0 ? most : std::min(most, round_keys_ * (limit_ - keys_.size()) / found + 1);
    ask();
  }

  void add(std::string key) {
    if (!may_see(key)) return void(++hidden_);
    key_bytes_ += key.size();
    keys_.push_back(std::move(key));
  }

  // take_in_order() and take_scanned() return false, and add no keys, if the reply is too large for the page.
  bool take_in_order(const PartialReply& reply) {
    if (reply.cut) return false;
    for (const PartialReply& item : reply.items) {
      if (!item.text.starts_with(prefix_)) return end_search();
      if (is_full()) return true;
      if (matches(item.text)) add(std::string(item.text));
      cursor_ = std::string(item.text) + '\0';
    }
    return reply.items.size() < round_keys_ ? end_search() : true;
  }

  // A reply of SCAN cannot be taken in part, because its cursor lies behind all its keys.
  bool take_scanned(const PartialReply& reply) {
    if (reply.cut) return false;
    const auto& found = reply[1].items;
    const auto visible = [&](const PartialReply& key) { return may_see(std::string(key.text)); };
    if (round_keys_ > 1 && keys_.size() + static_cast<size_t>(std::ranges::count_if(found, visible)) > 2 * limit_ + 1)
      return false;
    for (const PartialReply& key : found) {
      if (prefix_.empty() || key.text != prefix_) add(std::string(key.text));
    }
    cursor_ = reply[0].text;
    return *cursor_ == "0" ? end_search() : true;
  }

  bool end_search() {
    cursor_.reset();
    return true;
  }

  // The share of the keyspace's slots that SCAN has passed. Null: that is not known.
  json searched_share() const {
    if (!cursor_) return 1;
    return in_order_ ? json(nullptr) : scan_progress_fraction(*cursor_);
  }

  void finish() {
    reader_->fetch_key_metadata(std::move(keys_), [self = shared_from_this()](const std::vector<KeyDescription>& keys) {
      json list = json::array();
      for (const KeyDescription& key : keys) {
        if (self->type_.empty() ? key.type != "none" : key.type == self->type_)
          list.push_back(self->reader_->key_metadata_json(key));
      }
      self->reader_->send_json_reply({{"keys", std::move(list)},
                                      {"ordered", self->in_order_},
                                      {"hidden", self->hidden_},
                                      {"elsewhere", self->elsewhere_},
                                      {"searched", self->searched_share()},
                                      {"next", self->cursor_ ? json(percent_encode(*self->cursor_)) : json(nullptr)}});
    });
  }

  const std::shared_ptr<KeyReader> reader_;
  const json elsewhere_;
  const std::string scan_pattern_, prefix_, pattern_;
  const std::string type_;  // As TYPE answers. Empty: any type.
  const uint64_t limit_;
  const bool in_order_;
  const Instant ends_at_;
  uint64_t round_keys_;
  std::optional<std::string> cursor_;  // The next key, or the cursor of SCAN. None: the search is complete.
  std::vector<std::string> keys_;
  size_t key_bytes_ = 0;
  uint64_t hidden_ = 0;  // The keys with the prefix that the user may not read.
};

}  // namespace

void answer_key_listing(const AdminSources& sources, const CallPointer& call, const AdminDone& done) {
  auto wanted = WantedKeys::from_request_body(*call);
  const auto cursor = percent_decode_body_field(*call, "cursor");
  if (!wanted || !cursor) return done((wanted ? cursor.error() : wanted.error()).reply());
  const auto reader = KeyReader::open(sources, call, done, wanted->prefix);
  if (!reader) return done(reader.error().reply());
  json elsewhere = longer_prefix_rules_json(*sources.node, (*reader)->keyspace(), wanted->prefix);
  std::make_shared<KeySearch>(*reader, std::move(*wanted), call->body.value("limit", uint64_t{50}),
                              std::move(elsewhere))
      ->start(*cursor);
}

}  // namespace cairn::server
