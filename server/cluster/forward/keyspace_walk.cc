#include "server/cluster/forward/keyspace_walk.h"

#include <algorithm>
#include <vector>

#include "server/resp/reply_parser.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr Duration kScanTimeMax = 100 * kMillisecond;  // after it SCAN begins no further page
constexpr uint64_t kScanBytesMax = 4u << 20;           // of keys: the same
constexpr uint64_t kKeysBytesMax = 256u << 20;         // of a reply to KEYS
constexpr uint64_t kRandomPage = 16;                   // RANDOMKEY chooses among neighbours
constexpr std::string_view kNoType = "none";           // an empty one would stand for all
constexpr std::string_view kBadPage = "ERR internal error: the keys of a range could not be read";
constexpr std::string_view kTooManyKeys =
    "ERR the keys take more than 268435456 bytes in one reply: use SCAN, which brings them in parts";
}  // namespace

void KeyspaceWalk::start(KeyspaceWalkHost& host, uint64_t id, KeyPlace place, Slots slots, const CommandSpec& spec,
                         Argv argv, int proto, Done done, Consistency level) {
  const Kind kind = spec.form == CommandForm::kScan          ? Kind::kScan
                    : spec.form == CommandForm::kClusterScan ? Kind::kClusterScan
                    : spec.form == CommandForm::kKeys        ? Kind::kKeys
                                                             : Kind::kRandomKey;
  const std::shared_ptr<KeyspaceWalk> walk(new KeyspaceWalk(host, id, std::move(slots), kind, proto, std::move(done)));
  walk->place_ = place;
  walk->level_ = level;
  walk->set_out(argv);
  if (walk->cursor_ < kScanCursorEnd) return walk->ask();
  walk->cursor_ = 0;
  host.run_later([walk] { walk->finish(); });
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
  uint64_t position = host_.random() % (count << 32);
  for (const auto& [first, last] : slots_) {
    const uint64_t size = (last - first + uint64_t{1}) << 32;
    if (position < size) return (uint64_t{first} << 32) + position;
    position -= size;
  }
  return kScanCursorEnd;
}

void KeyspaceWalk::set_out(Argv argv) {
  if (kind_ == Kind::kKeys) {
    pattern_ = argv[1];
    cursor_ = from(0);
    return;
  }
  if (kind_ == Kind::kRandomKey) {
    cursor_ = begin_ = random_position();
    count_ = kRandomPage;
    return;
  }
  ScanOptions options;
  if (kind_ == Kind::kClusterScan) {
    (void)parse_cluster_scan(argv, cursor_, options);
    slot_ = options.slot;
    if (slot_) slots_ = {{*slot_, *slot_}};
  } else {
    (void)parse_scan_cursor(argv[1], cursor_);
    (void)parse_scan_options(argv.subspan(2), true, options);
  }
  cursor_ = from(std::min(cursor_, kScanCursorEnd - 1));
  count_ = options.count;
  if (options.pattern) pattern_ = *options.pattern;
  if (options.type) type_ = options.type->empty() ? kNoType : *options.type;
}

void KeyspaceWalk::ask() {
  const std::string cursor = std::to_string(cursor_);
  const std::string count = std::to_string(std::min(count_, kScanPageKeysMax));
  const std::string_view argv[] = {kScanRangeCommand.name, cursor, count, pattern_, type_};
  host_.ask_range(argv, {place_.keyspace, static_cast<uint16_t>(cursor_ >> 32), place_.database}, level_,
                  [self = shared_from_this()](std::string_view reply) { self->page(reply); });
}

void KeyspaceWalk::page(std::string_view reply) {
  if (!host_.wanted(id_)) return;
  if (reply.starts_with('-')) return done_(reply);
  const auto next = [&](char type, ReplyHead& head) {
    if (read_reply_head(reply, head) != ReplyState::kComplete || head.type != type) return false;
    reply.remove_prefix(head.bytes);
    return true;
  };
  ReplyHead whole, looked_at, cursor, keys;
  uint64_t position = 0;
  if (!next('*', whole) || whole.number != 3 || !next(':', looked_at) || !next('$', cursor) || !next('*', keys) ||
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
  ReplyHead key;
  for (; count > 0 && read_reply_head(keys, key) == ReplyState::kComplete; --count) {
    if (sharding::key_slot(key.text) == *slot_) {
      ++found_;
      keys_ += keys.substr(0, key.bytes);
    }
    keys.remove_prefix(key.bytes);
  }
}

void KeyspaceWalk::more(uint64_t looked_at) {
  if (kind_ == Kind::kRandomKey) {
    const bool end = cursor_ == 0;
    if (found_ > 0 || (wrapped_ && (end || cursor_ > begin_))) return finish();
    wrapped_ = wrapped_ || end;
    if (end) cursor_ = from(0);
    return ask();
  }
  if (cursor_ == 0) return finish();
  if (kind_ == Kind::kKeys) return keys_.size() > kKeysBytesMax ? fail(kTooManyKeys) : ask();
  count_ -= std::min(count_, looked_at);
  if (count_ == 0 || keys_.size() >= kScanBytesMax) return finish();
  if (deadline_ == kNever) deadline_ = host_.now() + kScanTimeMax;  // most have enough with their first page
  if (host_.now() >= deadline_) return finish();
  ask();
}

void KeyspaceWalk::fail(std::string_view error) {
  std::string bytes;
  RespWriter(bytes, proto_).error(error);
  done_(bytes);
}

void KeyspaceWalk::finish() {
  std::string bytes;
  bytes.reserve(keys_.size() + 64);
  RespWriter reply(bytes, proto_);
  if (kind_ == Kind::kRandomKey) {
    std::string_view keys = keys_;
    ReplyHead head;
    for (uint64_t skip = found_ == 0 ? 0 : host_.random() % found_; skip > 0; --skip) {
      if (read_reply_head(keys, head) != ReplyState::kComplete) return fail(kBadPage);
      keys.remove_prefix(head.bytes);
    }
    if (found_ == 0) {
      reply.null();
    } else if (read_reply_head(keys, head) != ReplyState::kComplete) {
      return fail(kBadPage);
    } else {
      reply.raw(keys.substr(0, head.bytes));
    }
    return done_(bytes);
  }
  if (kind_ != Kind::kKeys) {
    reply.array(2);
    reply.bulk(kind_ == Kind::kScan ? std::to_string(cursor_) : cluster_scan_cursor(cursor_));
  }
  reply.array(found_);
  reply.raw(keys_);
  done_(bytes);
}

}  // namespace cairn::server
