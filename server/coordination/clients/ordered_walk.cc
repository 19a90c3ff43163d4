#include "server/coordination/clients/ordered_walk.h"

#include <algorithm>
#include <utility>

#include "server/call/outcome.h"
#include "server/resp/reply_limit.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr uint64_t kOrderedItemBytes = 80;  // The memory that a key in the result takes besides its bytes.

bool is_non_null_bulk_string(const ReplyHead& head) { return head.type == '$' && head.number >= 0; }
}  // namespace

void OrderedWalk::start(Argv argv, const sharding::RangeMap& map) {
  map_ = &map;
  parse_walk_arguments(argv);
  left_.skips_moved_keys = moves_.has_old_rows;
  all_ = left_;
  if (cursor_ != 0)
    return find_position(cursor_, [this](std::string_view position) { resume_from_cursor_position(position); });
  loop_.run_later([this, self = shared_from_this()] { left_.empty() ? send_final_reply() : ask(); });
}

void OrderedWalk::parse_walk_arguments(Argv argv) {
  ScanOptions options;
  switch (form_) {
    case CommandForm::kKeys:
      pattern_ = argv[1];
      left_ = interval_of_pattern(pattern_);
      break;
    case CommandForm::kRandomKey:
      if (const auto spans = map_->spans(place_.keyspace); !spans.empty())
        left_.start = sharding::key_of_bound(spans[loop_.random() % spans.size()].start_key).value_or("");
      from_first_ = left_.start.empty();
      break;
    case CommandForm::kScan:
      (void)parse_scan_cursor(argv[1], cursor_);
      (void)parse_scan_options(argv.subspan(2), true, options);
      left_.limit = options.count;
      filter_by(options);
      break;
    default:  // CAIRN.RANGE
      (void)parse_key_interval(argv, left_);
      if (is_compound(place_.keyspace)) tag_ = common_hash_tag_of_bounds(argv[1], argv[2]);
  }
}

// Sends a command to the range of `words[1]`, which is a key or a position in the key order.
void OrderedWalk::send_to_range_of_key(const std::vector<std::string>& words, Step next) {
  const std::vector<std::string_view> argv(words.begin(), words.end());
  send(argv, {place_.keyspace, sharding::key_slot(words[1])},
       [this, next](std::string_view reply) { (this->*next)(reply); });
}

void OrderedWalk::resume_from_cursor_position(std::string_view position) {
  left_.start = position;
  ask();
}

void OrderedWalk::rewind() {
  items_ = std::vector<Item>();
  left_ = all_;
  passed_ = complete_ = bytes_ = 0;
  ended_ = false;
}

void OrderedWalk::ask() {
  std::string place = tag_.empty() ? left_.start : tag_;
  if (tag_.empty() && left_.reverse) {
    const auto* last = map_->span_below(place_.keyspace, left_.end ? sharding::key_bound(place_.keyspace, *left_.end)
                                                                   : sharding::ordered_end(place_.keyspace));
    if (last != nullptr) place = sharding::key_of_bound(last->start_key).value_or("");
  }
  // Pages grow with the number of skipped keys. Otherwise a small LIMIT would cost one page for each expired key.
  KeyInterval asked = left_;
  asked.limit = std::max(left_.limit, passed_);
  send_to_range_of_key(make_ordered_page_command(place, asked, pattern_, type_), &OrderedWalk::on_page_reply);
}

void OrderedWalk::on_page_reply(std::string_view reply) {
  (void)take_head(reply);
  const ReplyHead looked_at = take_head(reply), next = take_head(reply), items = take_head(reply);
  const size_t before = items_.size();
  if (items.type == 0 || !parse_page_items(reply, items.children)) return fail(kBadPage);
  const auto seen = static_cast<uint64_t>(looked_at.number);
  const uint64_t taken = items_.size() - before;
  if (form_ == CommandForm::kKeyInterval) passed_ += seen - std::min(seen, taken);
  left_.limit -= std::min(left_.limit, form_ == CommandForm::kScan ? seen : taken);
  ended_ = !is_non_null_bulk_string(next);
  if (!ended_ && left_.reverse) left_.end = next.text;
  if (!ended_ && !left_.reverse) left_.start = next.text;
  fetch_long_values();
}

bool OrderedWalk::parse_page_items(std::string_view items, uint64_t count) {
  for (uint64_t left = std::min(left_.limit, left_.values ? count / 2 : count); left > 0; --left) {
    const ReplyHead key = take_head(items), value = left_.values ? take_head(items) : ReplyHead();
    if (key.type == 0 || (left_.values && value.type == 0)) return false;
    Item& item = items_.emplace_back(std::string(key.text));
    if (left_.values && is_non_null_bulk_string(value)) item.value = value.text;
    item.long_value = left_.values && value.type == ':';
    has_long_values_ = has_long_values_ || item.long_value;
    bytes_ += kOrderedItemBytes + key.bytes + value.bytes;
  }
  return true;
}

void OrderedWalk::fetch_long_values() {
  if (bytes_ > kReplyMax) return fail(kListingTooLong);
  const bool gathers = form_ == CommandForm::kKeys || form_ == CommandForm::kKeyInterval;
  if (gathers && !(has_long_values_ ? reserve_reply_memory_or_fail(bytes_) : hold_reply(bytes_))) return;
  while (complete_ < items_.size() && !items_[complete_].long_value) ++complete_;
  if (complete_ == items_.size()) return continue_or_finish();
  send_to_range_of_key({"GET", items_[complete_].key}, &OrderedWalk::on_long_value_reply);
}

// The key may have changed since its page was read.
void OrderedWalk::on_long_value_reply(std::string_view reply) {
  Item& item = items_[complete_++];
  bytes_ += reply.size();
  if (const ReplyHead value = take_head(reply); is_non_null_bulk_string(value)) item.value = value.text;
  fetch_long_values();
}

void OrderedWalk::continue_or_finish() {
  if (form_ == CommandForm::kRandomKey) {
    if (!items_.empty() || (ended_ && std::exchange(from_first_, true))) return send_final_reply();
    if (ended_) left_.start.clear();
    return ask();
  }
  cursor_ = 0;
  if (ended_) return send_final_reply();
  if (form_ != CommandForm::kScan) return left_.empty() ? send_final_reply() : ask();
  if (scan_goes_on(left_.limit, bytes_)) return ask();
  keep_position(static_cast<uint16_t>(loop_.random() % sharding::kSlots), left_.start, [this](uint64_t cursor) {
    cursor_ = cursor;
    send_final_reply();
  });
}

void OrderedWalk::send_final_reply() {
  std::string bytes;
  RespWriter reply(bytes, proto_);
  if (form_ == CommandForm::kRandomKey) {
    items_.empty() ? reply.null() : reply.bulk(items_[loop_.random() % items_.size()].key);
    return done_(bytes);
  }
  if (form_ == CommandForm::kScan) {
    reply.array(2);
    reply.bulk(std::to_string(cursor_));
  }
  reply.array(items_.size() * (left_.values ? 2 : 1));
  bytes.reserve(bytes.size() + bytes_);
  for (Item& item : items_) {
    reply.bulk(item.key);
    if (left_.values) item.value ? reply.bulk(*item.value) : reply.null();
    item.value.reset();
  }
  items_ = std::vector<Item>();
  done_(bytes);
}

}  // namespace cairn::server
