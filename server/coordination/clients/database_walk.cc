#include "server/coordination/clients/database_walk.h"

#include <algorithm>
#include <array>

#include "base/codec.h"
#include "server/call/outcome.h"
#include "server/commands/databases.h"
#include "server/commands/generic/ordered_page.h"
#include "server/resp/reply_limit.h"
#include "sharding/slot.h"

namespace cairn::server {

void DatabaseWalk::start(Argv argv, DatabaseZero database, const std::vector<KeyspaceId>& keyspaces,
                         ScanShare::Slots slots) {
  database_ = std::move(database);
  stamp_ = stamp_of_cursors(keyspaces, database_.switches);
  slots_ = std::move(slots);
  for (const KeyspaceId keyspace : keyspaces)
    (is_scan() && has_positions(keyspace) ? side_by_side_ : in_turn_).push_back(keyspace);
  if (is_scan()) return begin_scan(argv);
  if (form_ == CommandForm::kKeys) pattern_ = argv[1];
  if (form_ == CommandForm::kRandomKey && !in_turn_.empty())
    std::ranges::rotate(in_turn_, in_turn_.begin() + static_cast<ptrdiff_t>(loop_.random() % in_turn_.size()));
  rewind();
  loop_.run_later([this, self = shared_from_this()] { ask(); });
}

void DatabaseWalk::begin_scan(Argv argv) {
  ScanOptions options;
  uint64_t cursor = 0;
  if (form_ == CommandForm::kClusterScan) {
    (void)parse_cluster_scan(argv, cursor, options);
    if (options.slot) slots_ = {{*options.slot, *options.slot}};
  } else {
    (void)parse_scan_cursor(argv[1], cursor);
    (void)parse_scan_options(argv.subspan(2), true, options);
  }
  count_ = options.count;
  filter_by(options);
  rewind();
  // Without such keyspaces, a kept cursor stems from before a move, and there may be no place to look it up.
  if (is_kept_cursor(cursor) && !in_turn_.empty())
    return find_position(cursor, [this](std::string_view kept) { resume_scan(kept); });
  if (is_side_by_side_) position_.cursor = first_own_position(position_of_stamped_cursor(cursor, stamp_));
  loop_.run_later([this, self = shared_from_this()] { ask(); });
}

// After a move, keys may have landed in a keyspace that the SCAN has passed, so it starts over.
void DatabaseWalk::resume_scan(std::string_view kept) {
  Decoder in(kept);
  const uint64_t switches = in.varint();
  const auto keyspace = std::ranges::find(in_turn_, KeyspaceId{in.u32()});
  Position position{in.varint(), std::string(in.bytes())};
  if (in.ok() && switches == database_.switches && keyspace != in_turn_.end()) {
    enter_keyspace(static_cast<size_t>(keyspace - in_turn_.begin()));
    position_ = std::move(position);
  }
  ask();
}

// Returns the first position from `cursor` on that lies in one of the slots, or kScanCursorEnd.
uint64_t DatabaseWalk::first_own_position(uint64_t cursor) const {
  for (const auto& [first, last] : slots_) {
    if (cursor >> 32U <= last) return std::max(cursor, uint64_t{first} << 32U);
  }
  return kScanCursorEnd;
}

void DatabaseWalk::enter_keyspace(size_t index) {
  is_side_by_side_ = false;
  index_ = index;
  position_ = {};
  if (index >= in_turn_.size()) return;
  const bool is_by_key = is_ordered(in_turn_[index]);
  is_from_start_ = is_by_key || form_ != CommandForm::kRandomKey;
  if (is_by_key) {
    position_.after = interval_of_pattern(pattern_).start;
  } else {
    position_.cursor = first_own_position(is_from_start_ ? 0 : loop_.random() % kScanCursorEnd);
  }
}

void DatabaseWalk::rewind() {
  std::string().swap(keys_);
  found_ = 0;
  enter_keyspace(0);
  is_side_by_side_ = !side_by_side_.empty();
  if (is_side_by_side_) position_ = {first_own_position(0), {}};
}

void DatabaseWalk::ask() {
  if (is_side_by_side_ && position_.cursor == kScanCursorEnd) enter_keyspace(0);
  if (is_side_by_side_) return ask_for_page(side_by_side_[index_], &DatabaseWalk::take_page_beside_others);
  if (index_ == in_turn_.size()) return finish(0);
  position_.cursor == kScanCursorEnd ? advance({}) : ask_for_page(in_turn_[index_], &DatabaseWalk::take_page);
}

void DatabaseWalk::ask_for_page(KeyspaceId keyspace, PageHandler handler) {
  const bool wants_few = form_ == CommandForm::kRandomKey && has_positions(keyspace);
  const uint64_t count = wants_few ? neighbours_ : std::min(count_, kScanPageKeysMax);
  std::vector<std::string> words;
  KeyPlace place{keyspace, slot_of_cursor(position_.cursor)};
  if (is_ordered(keyspace)) {
    KeyInterval interval = interval_of_pattern(pattern_);
    interval.start = position_.after;
    interval.limit = count;
    words = make_ordered_page_command(interval.start, interval, pattern_, type_);
    place.slot = sharding::key_slot(interval.start);
  } else {
    words = {std::string(kScanRangeCommand.name), std::to_string(position_.cursor), std::to_string(count), pattern_,
             type_};
    if (is_compound(keyspace)) words.push_back(position_.after);
  }
  const std::vector<std::string_view> argv(words.begin(), words.end());
  send(argv, place, [this, keyspace, handler](std::string_view reply) {
    std::optional<Page> page = parse_page(keyspace, reply);
    page ? (this->*handler)(std::move(*page)) : fail(kBadPage);
  });
}

std::optional<DatabaseWalk::Page> DatabaseWalk::parse_page(KeyspaceId keyspace, std::string_view reply) const {
  const ReplyHead whole = take_head(reply), looked_at = take_head(reply), next = take_head(reply);
  const std::string_view after = is_compound(keyspace) ? take_head(reply).text : std::string_view();
  const ReplyHead keys = take_head(reply);
  if (whole.type != '*' || looked_at.type != ':' || keys.type != '*') return std::nullopt;
  Page page{static_cast<uint64_t>(looked_at.number), {}, {}};
  if (uint64_t cursor = 0; is_ordered(keyspace)) {
    if (next.type == '$' && next.number >= 0) page.next = {0, std::string(next.text)};
  } else if (!parse_scan_cursor(next.text, cursor).empty()) {
    return std::nullopt;
  } else if (!after.empty()) {
    page.next = {position_.cursor, std::string(after)};
  } else if (cursor != 0) {
    if (cursor <= position_.cursor) return std::nullopt;
    page.next = {first_own_position(cursor), {}};
  }
  for (uint64_t left = keys.children; left > 0; --left) {
    const ReplyHead key = take_head(reply);
    if (key.type != '$') return std::nullopt;
    if (database_.shows(keyspace, key.text) && !left_out_.contains(key.text) &&
        ScanShare::contains(slots_, sharding::key_slot(key.text)))
      page.keys.emplace_back(key.text);
  }
  return page;
}

// The keys behind the end of a round are dropped, because the next one finds them again.
void DatabaseWalk::take_page_beside_others(Page page) {
  if (const uint64_t end = page.next ? page.next->cursor : kScanCursorEnd; end <= round_end_) {
    round_looked_at_ = page.looked_at + (end == round_end_ ? round_looked_at_ : 0);
    round_end_ = end;
  }
  std::ranges::move(page.keys, std::back_inserter(round_keys_));
  if (++index_ < side_by_side_.size()) return ask();
  for (const std::string& key : std::exchange(round_keys_, {})) {
    if (position_of_key(key) < round_end_) add_to_reply(key);
  }
  index_ = 0;
  position_.cursor = std::exchange(round_end_, kScanCursorEnd);
  count_ -= std::min(count_, std::exchange(round_looked_at_, 0));
  if (scan_goes_on(count_, keys_.size())) return ask();
  if (position_.cursor < kScanCursorEnd) return finish(stamped_cursor(position_.cursor, stamp_));
  enter_keyspace(0);
  finish_with_kept_cursor();
}

void DatabaseWalk::take_page(Page page) {
  if (form_ == CommandForm::kPlain) return delete_keys(std::make_shared<Page>(std::move(page)), 0);
  if (form_ == CommandForm::kRandomKey && !page.keys.empty()) {
    std::string reply;
    RespWriter(reply, proto_).bulk(page.keys[loop_.random() % page.keys.size()]);
    return done_(reply);
  }
  // The keyspace may hold any number of keys that are not part of database 0.
  if (page.looked_at >= neighbours_) neighbours_ = std::min(2 * neighbours_, kScanPageKeysMax);
  for (const std::string& key : page.keys) add_to_reply(key);
  if (keys_.size() > kReplyMax) return fail(kListingTooLong);
  if (form_ != CommandForm::kKeys || hold_reply(keys_.size())) advance(page);
}

// The keyspace may hold other keys too, so it cannot simply be flushed. An eventually consistent one takes only
// commands on a single slot.
void DatabaseWalk::delete_keys(std::shared_ptr<Page> page, size_t first) {
  if (first == page->keys.size()) return advance(*page);
  const KeyspaceId keyspace = in_turn_[index_];
  const bool has_leader = database_.has_leader(keyspace);
  const auto keys = std::span(page->keys).subspan(first, has_leader ? page->keys.size() - first : 1);
  std::vector<std::string_view> argv{has_leader ? kDropKeysCommand.name : "DEL"};
  argv.insert(argv.end(), keys.begin(), keys.end());
  const KeyPlace place{keyspace, sharding::key_slot(keys.front())};
  send(argv, place, [this, page = std::move(page), first, count = keys.size()](std::string_view /*reply*/) {
    found_ += count;
    delete_keys(page, first + count);
  });
}

void DatabaseWalk::advance(const Page& page) {
  if (page.next && page.next->cursor < kScanCursorEnd) {
    position_ = *page.next;
  } else if (!std::exchange(is_from_start_, true)) {
    position_ = {first_own_position(0), {}};
  } else {
    enter_keyspace(index_ + 1);
  }
  if (!is_scan()) return ask();
  count_ -= std::min(count_, page.looked_at);
  scan_goes_on(count_, keys_.size()) ? ask() : finish_with_kept_cursor();
}

void DatabaseWalk::add_to_reply(std::string_view key) {
  ++found_;
  if (form_ != CommandForm::kKeyCount) RespWriter(keys_, 2).bulk(key);
}

void DatabaseWalk::finish_with_kept_cursor() {
  if (index_ == in_turn_.size() || slots_.empty()) return finish(0);
  std::string kept;
  put_varint(kept, database_.switches);
  put_u32(kept, in_turn_[index_].value);
  put_varint(kept, position_.cursor);
  put_bytes(kept, position_.after);
  keep_position(slots_.back().second, kept, [this](uint64_t cursor) { finish(cursor); });
}

void DatabaseWalk::finish(uint64_t cursor) {
  std::string head;
  RespWriter reply(head, proto_);
  if (is_scan()) {
    reply.array(2);
    reply.bulk(form_ == CommandForm::kScan ? std::to_string(cursor) : cluster_scan_cursor(cursor));
  }
  if (form_ == CommandForm::kRandomKey) {
    reply.null();
  } else if (is_scan() || form_ == CommandForm::kKeys) {
    reply.array(found_);
  } else {
    reply.integer(static_cast<int64_t>(found_));
  }
  keys_.insert(0, head);
  done_(std::exchange(keys_, {}));
}

}  // namespace cairn::server
