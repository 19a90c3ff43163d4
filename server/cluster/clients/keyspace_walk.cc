#include "server/cluster/clients/keyspace_walk.h"

#include <algorithm>

#include "server/call/outcome.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr uint64_t kRandomPage = 16;  // RANDOMKEY chooses among neighbours
constexpr std::string_view kTooManyKeys =
    "ERR the keys take more than 268435456 bytes in one reply: use SCAN, which brings them in parts";
}  // namespace

void KeyspaceWalk::start(Argv argv, Slots slots) {
  slots_ = std::move(slots);
  set_out(argv);
  if (cursor_ < kScanCursorEnd) return ask();
  cursor_ = 0;
  loop_.run_later([this, self = shared_from_this()] { finish(); });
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
    count_ = kRandomPage;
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
  cursor_ = from(std::min(cursor_, kScanCursorEnd - 1));
  count_ = options.count;
  filter_by(options);
}

void KeyspaceWalk::ask() {
  const std::string cursor = std::to_string(cursor_);
  const std::string count = std::to_string(std::min(count_, kScanPageKeysMax));
  const std::string_view argv[] = {kScanRangeCommand.name, cursor, count, pattern_, type_};
  send(argv, {place_.keyspace, static_cast<uint16_t>(cursor_ >> 32), place_.database},
       [this](std::string_view reply) { page(reply); });
}

void KeyspaceWalk::page(std::string_view reply) {
  const ReplyHead whole = take_head(reply), looked_at = take_head(reply), cursor = take_head(reply),
                  keys = take_head(reply);
  uint64_t position = 0;
  if (whole.type != '*' || whole.number != 3 || looked_at.type != ':' || cursor.type != '$' || keys.type != '*' ||
      !parse_scan_cursor(cursor.text, position).empty() || (position != 0 && position <= cursor_)) {
    return fail(kBadPage);
  }
  const uint64_t next_cursor = position == 0 ? kScanCursorEnd : from(position);
  cursor_ = next_cursor == kScanCursorEnd ? 0 : next_cursor;
  take_keys(reply, keys.children);
  more(static_cast<uint64_t>(looked_at.number));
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
  if (form_ == CommandForm::kRandomKey) {
    const bool end = cursor_ == 0;
    if (found_ > 0 || (wrapped_ && (end || cursor_ > begin_))) return finish();
    wrapped_ = wrapped_ || end;
    if (end) cursor_ = from(0);
    return ask();
  }
  if (cursor_ == 0) return finish();
  if (form_ == CommandForm::kKeys) return keys_.size() > kReplyMax ? fail(kTooManyKeys) : ask();
  count_ -= std::min(count_, looked_at);
  scan_goes_on(count_, keys_.size()) ? ask() : finish();
}

void KeyspaceWalk::finish() {
  std::string bytes;
  bytes.reserve(keys_.size() + 64);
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
    reply.bulk(form_ == CommandForm::kScan ? std::to_string(cursor_) : cluster_scan_cursor(cursor_));
  }
  reply.array(found_);
  reply.raw(keys_);
  done_(bytes);
}

}  // namespace cairn::server
