// Counts the keys that have a prefix or match a pattern, and groups them by the next part of their names.
#include <algorithm>
#include <map>

#include "base/key_place.h"
#include "base/text.h"
#include "server/admin/data_routes.h"
#include "server/admin/routes/data/key_reader.h"
#include "server/commands/rows/glob.h"

namespace cairn::server {
namespace {

using nlohmann::json;

// Counts in rounds of one command each, and stops after kCountTime with a cursor. The client adds up the answers. Keys
// with an order are read by CAIRN.RANGE from the prefix on, unless a type is wanted, which only SCAN can select.
class KeyCensus : public std::enable_shared_from_this<KeyCensus> {
 public:
  static constexpr Duration kCountTime = 400 * kMillisecond;
  static constexpr uint64_t kRoundKeys = 2000;
  static constexpr size_t kGroupsMax = 1000, kGroupBytesMax = 512;

  KeyCensus(std::shared_ptr<KeyReader> reader, WantedKeys wanted, std::string separator, bool sees_all)
      : reader_(std::move(reader)),
        wanted_(std::move(wanted)),
        separator_(std::move(separator)),
        sees_all_(sees_all),
        in_order_(is_ordered(reader_->keyspace()) && wanted_.type.empty() && wanted_.prefix != "-"),
        ends_at_(reader_->now() + kCountTime) {}

  void start(const std::string& cursor) {
    if (!reader_->check_acl_or_reply_forbidden({"SCAN", "0"})) return;
    uint64_t number = 0;
    if (!cursor.empty() && !(in_order_ ? cursor.starts_with(wanted_.prefix) : parse_whole_text(cursor, number)))
      return reader_->fail(invalid_cursor_problem());
    const bool wants_all = wanted_.scan_pattern() == "*" && wanted_.type.empty() && separator_.empty();
    if (wants_all && cursor.empty() && sees_all_ && reader_->is_allowed_by_acl({"DBSIZE"})) return ask_size();
    cursor_ = !cursor.empty() ? cursor : in_order_ ? wanted_.prefix : "0";
    ask();
  }

 private:
  void ask_size() {
    reader_->run_commands({{"DBSIZE"}}, [self = shared_from_this()](const KeyReader::Replies& replies) {
      self->keys_ = static_cast<uint64_t>(replies[0].number);
      self->finish();
    });
  }

  void ask() {
    const std::string count = std::to_string(round_keys_);
    KeyReader::Command command =
        in_order_ ? KeyReader::Command{"CAIRN.RANGE", *cursor_, "", "LIMIT", count}
                  : KeyReader::Command{"SCAN", *cursor_, "MATCH", wanted_.scan_pattern(), "COUNT", count};
    if (!wanted_.type.empty()) command.insert(command.end(), {"TYPE", std::string(redis_type_name_for(wanted_.type))});
    reader_->run_commands({command},
                          [self = shared_from_this()](const KeyReader::Replies& replies) { self->take(replies[0]); });
  }

  void take(const PartialReply& reply) {
    if (reply.cut) {
      if (round_keys_ == 1) return reader_->fail({.status = 409, .detail = "the next key is longer than 4 MiB"});
      round_keys_ = std::max<uint64_t>(1, round_keys_ / 8);
      return ask();
    }
    in_order_ ? take_in_order(reply) : take_scanned(reply);
    round_keys_ = std::min(kRoundKeys, 2 * round_keys_);
    !cursor_ || reader_->now() >= ends_at_ ? finish() : ask();
  }

  void take_in_order(const PartialReply& reply) {
    for (const PartialReply& key : reply.items) {
      if (!key.text.starts_with(wanted_.prefix)) return cursor_.reset();
      if (wanted_.pattern.empty() || glob_matches(wanted_.pattern, key.text)) add(key.text);
    }
    if (reply.items.size() < round_keys_) return cursor_.reset();
    cursor_ = std::string(reply.items.back().text) + '\0';
  }

  void take_scanned(const PartialReply& reply) {
    for (const PartialReply& key : reply[1].items) add(key.text);
    cursor_ = reply[0].text;
    if (*cursor_ == "0") cursor_.reset();
  }

  // A group's prefix is part of a key, so only keys that the list would show are counted.
  void add(std::string_view key) {
    if (!reader_->is_allowed_by_acl({"TYPE", std::string(key)}) ||
        !reader_->is_allowed_by_acl({"PTTL", std::string(key)}))
      return;
    ++keys_;
    const size_t at = separator_.empty() ? std::string_view::npos : key.find(separator_, wanted_.prefix.size());
    if (at == std::string_view::npos) return;
    const std::string_view prefix = key.substr(0, at + separator_.size());
    if (const auto known = groups_.find(prefix); known != groups_.end()) {
      ++known->second;
    } else if (groups_.size() < kGroupsMax && prefix.size() <= kGroupBytesMax) {
      groups_.emplace(prefix, 1);
    } else {
      ++in_other_groups_;
    }
  }

  void finish() const {
    json groups = json::array();
    for (const auto& [prefix, keys] : groups_)
      set_json_text_or_escaped(groups.emplace_back(json{{"keys", keys}}), "prefix", prefix);
    reader_->send_json_reply({{"keys", keys_},
                              {"groups", std::move(groups)},
                              {"in_other_groups", in_other_groups_},
                              {"searched", !cursor_    ? json(1)
                                           : in_order_ ? json(nullptr)
                                                       : scan_progress_fraction(*cursor_)},
                              {"next", cursor_ ? json(percent_encode(*cursor_)) : json(nullptr)}});
  }

  const std::shared_ptr<KeyReader> reader_;
  const WantedKeys wanted_;
  const std::string separator_;  // Empty: the keys are not grouped.
  const bool sees_all_, in_order_;
  const Instant ends_at_;
  uint64_t round_keys_ = kRoundKeys;
  std::optional<std::string> cursor_;  // The next key, or the cursor of SCAN. None: the count is complete.
  uint64_t keys_ = 0, in_other_groups_ = 0;
  std::map<std::string, uint64_t, std::less<>> groups_;
};

}  // namespace

void answer_key_count(const AdminSources& sources, const CallPointer& call, const AdminDone& done) {
  auto wanted = WantedKeys::from_request_body(*call);
  if (!wanted) return done(wanted.error().reply());
  const auto separator = percent_decode_body_field(*call, "separator"),
             cursor = percent_decode_body_field(*call, "cursor");
  if (!separator || !cursor) return done((separator ? cursor : separator).error().reply());
  const auto reader = KeyReader::open(sources, call, done, wanted->prefix);
  if (!reader) return done(reader.error().reply());
  std::make_shared<KeyCensus>(*reader, std::move(*wanted), *separator, may_read_all_keys(sources, *call))
      ->start(*cursor);
}

}  // namespace cairn::server
