#include "server/cluster/forward/ordered_walk.h"

#include <algorithm>
#include <utility>

#include "server/call/outcome.h"
#include "server/resp/reply_parser.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr Duration kOrderedScanTimeMax = 100 * kMillisecond;  // after it SCAN begins no further page
constexpr Duration kRangesChangePause = 5 * kMillisecond, kRangesChangeMax = 5 * kSecond;
constexpr uint64_t kOrderedScanBytesMax = 4U << 20;
constexpr uint64_t kOrderedReplyBytesMax = 256U << 20;
constexpr uint64_t kOrderedItemBytes = 80;           // what a key takes here beside its bytes
constexpr uint64_t kCursorsEnd = uint64_t{1} << 53;  // some clients keep them in doubles
constexpr std::string_view kCursorLifeSeconds = "3600";
constexpr std::string_view kBadOrderedPage = "ERR internal error: the keys of a range could not be read";

bool take_head(std::string_view& reply, ReplyHead& head) {
  if (read_reply_head(reply, head) != ReplyState::kComplete) return false;
  reply.remove_prefix(head.bytes);
  return true;
}

bool is_text(const ReplyHead& head) { return head.type == '$' && head.number >= 0; }
}  // namespace

OrderedWalk::OrderedWalk(const Hosts& hosts, uint64_t id, const CommandCall& call, KeyspaceWalk::Done done)
    : hosts_(hosts),
      id_(id),
      keyspace_(call.place.keyspace),
      proto_(call.proto),
      level_(call.target.consistency),
      done_(std::move(done)) {
  const CommandForm form = call.spec->form;
  if (form == CommandForm::kScan) kind_ = Kind::kScan;
  if (form == CommandForm::kKeys) kind_ = Kind::kKeys;
  if (form == CommandForm::kRandomKey) kind_ = Kind::kRandomKey;
  set_out(call.argv);
}

void OrderedWalk::start(const Hosts& hosts, uint64_t id, const CommandCall& call, KeyspaceWalk::Done done) {
  const auto walk = std::make_shared<OrderedWalk>(hosts, id, call, std::move(done));
  if (walk->cursor_ != 0) return walk->send({"GET", walk->cursor_key()}, kCursorKeyspace, &OrderedWalk::resumed);
  hosts.ranges.run_later([walk] { walk->left_.empty() ? walk->finish() : walk->ask(); });
}

void OrderedWalk::set_out(Argv argv) {
  ScanOptions options;
  switch (kind_) {
    case Kind::kRange: (void)parse_key_interval(argv, left_); break;
    case Kind::kKeys:
      pattern_ = argv[1];
      left_.start = pattern_.substr(0, pattern_.find_first_of("*?[\\"));
      if (const size_t last = left_.start.find_last_not_of('\xFF'); last != std::string::npos)
        left_.end = left_.start.substr(0, last) + static_cast<char>(left_.start[last] + 1);
      break;
    case Kind::kRandomKey:
      if (const auto spans = hosts_.map.spans(keyspace_); !spans.empty())
        left_.start = sharding::key_of_bound(spans[hosts_.ranges.random() % spans.size()].start_key).value_or("");
      from_first_ = left_.start.empty();
      break;
    case Kind::kScan:
      (void)parse_scan_cursor(argv[1], cursor_);
      (void)parse_scan_options(argv.subspan(2), true, options);
      left_.limit = options.count;
      pattern_ = options.pattern.value_or("*");
      if (options.type) type_ = options.type->empty() ? "none" : *options.type;
      break;
  }
}

std::string OrderedWalk::cursor_key() const { return std::to_string(keyspace_.value) + ":" + std::to_string(cursor_); }

// The first argument is the key, or what stands for it.
void OrderedWalk::send(const std::vector<std::string>& words, KeyspaceId keyspace, Step next) {
  const std::vector<std::string_view> argv(words.begin(), words.end());
  const Consistency level = keyspace == keyspace_ ? level_ : Consistency::kDefault;
  hosts_.ranges.ask_range(argv, {keyspace, sharding::key_slot(words[1])}, level,
                          [self = shared_from_this(), next](std::string_view reply) {
                            if (!self->hosts_.ranges.wanted(self->id_)) return;
                            if (outcome_of(reply) == Outcome::kRangeChanged) return self->ask_again(reply);
                            const bool failed = reply.starts_with('-') && !reply.starts_with("-WRONGTYPE");
                            failed ? self->done_(reply) : ((*self).*next)(reply);
                          });
}

void OrderedWalk::resumed(std::string_view reply) {
  ReplyHead position;
  if (!take_head(reply, position) || !is_text(position))
    return fail("ERR invalid cursor: in an ordered keyspace a cursor holds for an hour");
  left_.start = position.text;
  ask();
}

void OrderedWalk::ask() {
  std::string place = left_.start;
  if (left_.reverse) {
    const auto* last = hosts_.map.span_below(
        keyspace_, left_.end ? sharding::key_bound(keyspace_, *left_.end) : sharding::ordered_end(keyspace_));
    if (last != nullptr) place = sharding::key_of_bound(last->start_key).value_or("");
  }
  send(ordered_page_words(place, left_, pattern_, type_), keyspace_, &OrderedWalk::page);
}

// The range has split, and this node does not know yet.
void OrderedWalk::ask_again(std::string_view error) {
  ask_until_ = std::min(ask_until_, hosts_.time.now() + kRangesChangeMax);
  if (hosts_.time.now() >= ask_until_) return done_(error);
  hosts_.time.run_after(kRangesChangePause, [self = shared_from_this()] { self->ask(); });
}

void OrderedWalk::page(std::string_view reply) {
  ask_until_ = kNever;
  ReplyHead whole, looked_at, next, items;
  const size_t before = items_.size();
  if (!take_head(reply, whole) || !take_head(reply, looked_at) || !take_head(reply, next) || !take_head(reply, items) ||
      !take_items(reply, items.children)) {
    return fail(kBadOrderedPage);
  }
  left_.limit -=
      std::min(left_.limit, kind_ == Kind::kScan ? static_cast<uint64_t>(looked_at.number) : items_.size() - before);
  ended_ = !is_text(next);
  if (!ended_ && left_.reverse) left_.end = next.text;
  if (!ended_ && !left_.reverse) left_.start = next.text;
  ask_long_values();
}

bool OrderedWalk::take_items(std::string_view items, uint64_t count) {
  for (uint64_t left = left_.values ? count / 2 : count; left > 0; --left) {
    ReplyHead key, value;
    if (!take_head(items, key) || (left_.values && !take_head(items, value))) return false;
    Item& item = items_.emplace_back(std::string(key.text));
    if (left_.values && is_text(value)) item.value = value.text;
    item.long_value = left_.values && value.type == ':';
    bytes_ += kOrderedItemBytes + key.bytes + value.bytes;
  }
  return true;
}

void OrderedWalk::ask_long_values() {
  if (bytes_ > kOrderedReplyBytesMax)
    return fail(
        "ERR the reply takes more than 268435456 bytes: use CAIRN.RANGE with a LIMIT, and go on behind its last key");
  while (complete_ < items_.size() && !items_[complete_].long_value) ++complete_;
  if (complete_ == items_.size()) return more();
  send({"GET", items_[complete_].key}, keyspace_, &OrderedWalk::long_value);
}

// The key may have changed since its page was read.
void OrderedWalk::long_value(std::string_view reply) {
  Item& item = items_[complete_++];
  bytes_ += reply.size();
  if (ReplyHead value; take_head(reply, value) && is_text(value)) item.value = value.text;
  ask_long_values();
}

void OrderedWalk::more() {
  if (kind_ == Kind::kRandomKey) {
    if (!items_.empty() || (ended_ && std::exchange(from_first_, true))) return finish();
    if (ended_) left_.start.clear();
    return ask();
  }
  cursor_ = 0;
  if (ended_) return finish();
  if (kind_ != Kind::kScan) return left_.empty() ? finish() : ask();
  scan_until_ = std::min(scan_until_, hosts_.time.now() + kOrderedScanTimeMax);
  if (left_.limit > 0 && bytes_ < kOrderedScanBytesMax && hosts_.time.now() < scan_until_) return ask();
  cursor_ = 1 + hosts_.ranges.random() % (kCursorsEnd - 1);
  send({"SET", cursor_key(), left_.start, "EX", std::string(kCursorLifeSeconds)}, kCursorKeyspace,
       &OrderedWalk::finish);
}

void OrderedWalk::fail(std::string_view error) {
  std::string bytes;
  RespWriter(bytes, proto_).error(error);
  done_(bytes);
}

void OrderedWalk::finish(std::string_view /*unused*/) {
  std::string bytes;
  RespWriter reply(bytes, proto_);
  if (kind_ == Kind::kRandomKey) {
    items_.empty() ? reply.null() : reply.bulk(items_[hosts_.ranges.random() % items_.size()].key);
    return done_(bytes);
  }
  if (kind_ == Kind::kScan) {
    reply.array(2);
    reply.bulk(std::to_string(cursor_));
  }
  reply.array(items_.size() * (left_.values ? 2 : 1));
  for (const Item& item : items_) {
    reply.bulk(item.key);
    if (left_.values) item.value ? reply.bulk(*item.value) : reply.null();
  }
  done_(bytes);
}

}  // namespace cairn::server
