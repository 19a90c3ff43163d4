#include "server/coordination/clients/keyspace_walk.h"

#include <algorithm>
#include <array>

#include "base/codec.h"
#include "server/call/outcome.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr uint64_t kRandomPage = 16;  // RANDOMKEY chooses among neighbours
constexpr std::string_view kKeysReplyTooLong =
    "ERR the keys take more than 268435456 bytes in one reply: use SCAN, which brings them in parts";
}  // namespace

void KeyspaceWalk::start(Argv argv, Slots slots, uint32_t level) {
  slots_ = std::move(slots);
  level_ = level;
  set_out(argv);
  const bool kept = is_kept_cursor(cursor_);
  if (kept ? is_compound(place_.keyspace) : cursor_ < kScanCursorEnd) return ask();
  cursor_ = 0;
  loop_.run_later([this, self = shared_from_this(), kept] { kept ? fail(kInvalidCursor) : finish(); });
}

uint64_t KeyspaceWalk::from(uint64_t cursor) const {
  for (const auto& [first, last] : slots_) {
    if (cursor >> 32 <= last) return std::max(cursor, uint64_t{first} << 32);
  }
  return kScanCursorEnd;
}

uint64_t KeyspaceWalk::random_position() const {
  uint64_t count = 0;
  for (const auto& [first, last] : slots_) count += last - first + 1u;
  if (count == 0) return kScanCursorEnd;
  uint64_t position = loop_.random() % (count << 32);
  for (const auto& [first, last] : slots_) {
    const uint64_t size = (last - first + uint64_t{1}) << 32;
    if (position < size) return (uint64_t{first} << 32) + position;
    position -= size;
  }
  return kScanCursorEnd;
}

void KeyspaceWalk::set_out(Argv argv) {
  if (form_ == CommandForm::kKeys) {
    pattern_ = argv[1];
    cursor_ = from(0);
    return;
  }
  if (form_ == CommandForm::kRandomKey) {
    cursor_ = begin_ = random_position();
    count_ = is_compound(place_.keyspace) ? kScanPageKeysMax : kRandomPage;  // no position lies within a tag
    return;
  }
  ScanOptions options;
  if (form_ == CommandForm::kClusterScan) {
    (void)parse_cluster_scan(argv, cursor_, options);
    slot_ = options.slot;
    if (slot_) slots_ = {{*slot_, *slot_}};
  } else {
    (void)parse_scan_cursor(argv[1], cursor_);
    (void)parse_scan_options(argv.subspan(2), true, options);
  }
  // SCAN takes any number where none is kept.
  const bool any_number = (form_ == CommandForm::kScan || moves_.was_converted) && !is_compound(place_.keyspace);
  if (any_number || !is_kept_cursor(cursor_)) cursor_ = from(position_of_cursor(place_.keyspace, level_, cursor_));
  count_ = options.count;
  filter_by(options);
}

void KeyspaceWalk::ask() {
  if (is_kept_cursor(cursor_)) return find_position(cursor_, [this](std::string_view position) { resumed(position); });
  const std::string cursor = std::to_string(cursor_);
  const std::string count = std::to_string(std::min(count_, kScanPageKeysMax));
  const std::array<std::string_view, 6> argv{kScanRangeCommand.name, cursor, count, pattern_, type_, after_};
  send(Argv(argv).first(is_compound(place_.keyspace) ? 6 : 5),
       {place_.keyspace, slot_of_cursor(cursor_), place_.database}, [this](std::string_view reply) { page(reply); });
}

void KeyspaceWalk::rewind() {
  std::string().swap(keys_);
  found_ = 0;
  after_.clear();
  cursor_ = from(0);
}

void KeyspaceWalk::resumed(std::string_view position) {
  Decoder in(position);
  cursor_ = in.varint();
  after_ = in.bytes();
  in.ok() && cursor_ < kScanCursorEnd ? ask() : fail(kInvalidCursor);
}

void KeyspaceWalk::page(std::string_view reply) {
  const bool compound = is_compound(place_.keyspace);
  const ReplyHead whole = take_head(reply), looked_at = take_head(reply), cursor = take_head(reply);
  const std::string_view after = compound ? take_head(reply).text : std::string_view();
  const ReplyHead keys = take_head(reply);
  uint64_t position = 0;
  if (whole.type != '*' || whole.number != (compound ? 4 : 3) || looked_at.type != ':' || cursor.type != '$' ||
      keys.type != '*' || !parse_scan_cursor(cursor.text, position).empty() ||
      (after.empty() ? position != 0 && position <= cursor_ : after <= after_)) {
    return fail(kBadPage);
  }
  const auto seen = static_cast<uint64_t>(looked_at.number);
  // To end before the tag saves a write.
  if (has_looked_ && after_.empty() && !after.empty() && seen >= count_) return finish();
  after_ = after;
  if (after_.empty()) {
    const uint64_t next_cursor = position == 0 ? kScanCursorEnd : from(position);
    cursor_ = next_cursor == kScanCursorEnd ? 0 : next_cursor;
  }
  take_keys(reply, keys.children);
  more(seen);
}

// A page goes up to the end of a range: with SLOT, keys of the next slots may be in it.
void KeyspaceWalk::take_keys(std::string_view keys, uint64_t count) {
  if (!slot_) {
    found_ += count;
    keys_ += keys;
    return;
  }
  for (std::string_view rest = keys; count > 0; --count, keys = rest) {
    const ReplyHead key = take_head(rest);
    if (key.type == 0 || sharding::key_slot(key.text) != *slot_) continue;
    ++found_;
    keys_ += keys.substr(0, key.bytes);
  }
}

void KeyspaceWalk::more(uint64_t looked_at) {
  const bool end = cursor_ == 0 && after_.empty();
  if (form_ == CommandForm::kRandomKey) {
    if (found_ > 0 || (wrapped_ && (end || cursor_ > begin_))) return finish();
    wrapped_ = wrapped_ || end;
    if (end) cursor_ = from(0);
    return ask();
  }
  if (form_ == CommandForm::kKeys && keys_.size() <= kReplyMax && !hold_reply(keys_.size())) return;
  if (end) return finish();
  if (form_ == CommandForm::kKeys) return keys_.size() > kReplyMax ? fail(kKeysReplyTooLong) : ask();
  count_ -= std::min(count_, looked_at);
  has_looked_ = has_looked_ || looked_at > 0;
  if (scan_goes_on(count_, keys_.size())) return ask();
  after_.empty() ? finish() : finish_in_tag();
}

void KeyspaceWalk::finish_in_tag() {
  std::string position;
  put_varint(position, cursor_);
  put_bytes(position, after_);
  keep_position(slot_of_cursor(cursor_), position, [this](uint64_t cursor) {
    cursor_ = cursor;
    finish();
  });
}

void KeyspaceWalk::finish() {
  std::string bytes;
  RespWriter reply(bytes, proto_);
  if (form_ == CommandForm::kRandomKey) {
    std::string_view keys = keys_;
    ReplyHead key;
    for (uint64_t left = found_ == 0 ? 0 : 1 + loop_.random() % found_; left > 0; --left) key = take_head(keys);
    if (found_ > 0 && key.type != '$') return fail(kBadPage);
    found_ == 0 ? reply.null() : reply.bulk(key.text);
    return done_(bytes);
  }
  if (form_ != CommandForm::kKeys) {
    reply.array(2);
    const uint64_t cursor = is_kept_cursor(cursor_) ? cursor_ : cursor_at_position(place_.keyspace, level_, cursor_);
    reply.bulk(form_ == CommandForm::kScan ? std::to_string(cursor) : cluster_scan_cursor(cursor));
  }
  reply.array(found_);
  // The session copies the reply, and the budget counts it only twice. So the head joins the keys where they are.
  keys_.insert(0, bytes);
  done_(std::exchange(keys_, {}));
}

}  // namespace cairn::server
