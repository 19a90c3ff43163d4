#include "server/commands/collection/members.h"

#include <algorithm>
#include <unordered_map>

#include "base/checksum.h"
#include "base/codec.h"
#include "base/steps.h"
#include "server/commands/arguments.h"
#include "server/commands/rows/glob.h"

namespace cairn::server {
namespace {
constexpr std::string_view kMemberPart = "e";
constexpr size_t kMemberAt = 5;  // behind the part and the hash
constexpr uint64_t kRepeatedMax = 1u << 20;
constexpr uint64_t kHashEnd = uint64_t{1} << 32;

std::string hash_bound(uint64_t hash) {
  if (hash >= kHashEnd) return names_under(kMemberPart).to;
  std::string name(kMemberPart);
  put_big_u32(name, static_cast<uint32_t>(hash));
  return name;
}

struct Member {
  std::string name, value;
};

// Reads one source of set algebra in pieces.
class MemberCursor {
 public:
  explicit MemberCursor(Collection& rows) : rows_(rows), rest_(names_under(kMemberPart)) {}

  // Its name is that of the row. Null: at the end.
  const Member* peek() {
    count_step();
    if (next_ == piece_.size() && !ended_) refill();
    return next_ < piece_.size() ? &piece_[next_] : nullptr;
  }
  void advance() { ++next_; }
  // Goes on to this row, and returns its value.
  std::optional<std::string_view> find(std::string_view name) {
    const Member* row = peek();
    for (; row != nullptr && row->name < name; row = peek()) advance();
    return row != nullptr && row->name == name ? std::optional<std::string_view>(row->value) : std::nullopt;
  }

 private:
  void refill() {
    const size_t wanted = std::clamp<size_t>(2 * piece_.size(), 256, 2048);
    piece_.clear();
    next_ = 0;
    rows_.scan(rest_, {.expected = wanted}, [&](std::string_view name, std::string_view value) {
      piece_.push_back({std::string(name), std::string(value)});
      return piece_.size() < wanted;
    });
    ended_ = piece_.size() < wanted;
    if (!ended_) rest_.from = next_name(piece_.back().name);
  }

  Collection& rows_;
  Interval rest_;
  std::vector<Member> piece_;
  size_t next_ = 0;
  bool ended_ = false;
};

using CombinedVisit = std::function<bool(std::string_view, SourceValues)>;

void unite(std::deque<Collection>& sources, const CombinedVisit& visit) {
  std::deque<MemberCursor> cursors(sources.begin(), sources.end());
  for (const Collection& source : sources) source.call().expect(source.count);
  std::vector<std::optional<std::string_view>> values(sources.size());
  for (;;) {
    const Member* lowest = nullptr;
    for (MemberCursor& cursor : cursors) {
      const Member* row = cursor.peek();
      if (row != nullptr && (lowest == nullptr || row->name < lowest->name)) lowest = row;
    }
    if (lowest == nullptr || !sources[0].call().ok()) return;
    for (size_t i = 0; i < cursors.size(); ++i) {
      const Member* row = cursors[i].peek();
      values[i].reset();
      if (row == nullptr || row->name != lowest->name) continue;
      values[i] = row->value;
      cursors[i].advance();
    }
    if (!visit(std::string_view(lowest->name).substr(kMemberAt), values)) return;
  }
}

// The members of `driver` that all other sources have, or that none of them has.
void filter(std::deque<Collection>& sources, Collection& driver, bool in_others, const CombinedVisit& visit) {
  std::vector<std::optional<std::string_view>> values(sources.size());
  std::deque<MemberCursor> cursors(sources.begin(), sources.end());
  const auto find = [&](size_t i, std::string_view name) {
    return sources[i].count / WorkBudget::kRow > driver.count ? sources[i].get(name) : cursors[i].find(name);
  };
  if (!driver.call().expect(driver.count * sources.size())) return;
  for (MemberCursor cursor(driver); const Member* row = cursor.peek(); cursor.advance()) {
    bool passes = true;
    for (size_t i = 0; passes && i < sources.size(); ++i) {
      const bool drives = &sources[i] == &driver;
      values[i] = drives ? std::optional<std::string_view>(row->value) : find(i, row->name);
      passes = drives || values[i].has_value() == in_others;
    }
    if (passes && driver.call().ok() && !visit(std::string_view(row->name).substr(kMemberAt), values)) return;
  }
}
}  // namespace

std::string member_row(std::string_view member) { return hash_bound(hash32(member)).append(member); }

void visit_members(Collection& rows, const Collection::Visit& visit) {
  rows.call().expect(rows.count);
  rows.scan(names_under(kMemberPart), {.expected = rows.count + 1},
            [&](std::string_view name, std::string_view value) { return visit(name.substr(kMemberAt), value); });
}

std::vector<uint64_t> random_places(Collection& rows, int64_t count) {
  Call& call = rows.call();
  const bool repeats = count < 0 && rows.count > 0;
  const uint64_t wanted = repeats ? static_cast<uint64_t>(-count) : std::min(static_cast<uint64_t>(count), rows.count);
  if (repeats && wanted > kRepeatedMax) call.refuse("ERR value is out of range");
  std::vector<uint64_t> places;
  std::unordered_map<uint64_t, uint64_t> moved;  // by the first steps of a Fisher-Yates shuffle
  const auto at = [&](uint64_t i) { return moved.contains(i) ? moved[i] : i; };
  for (uint64_t i = 0; i < wanted && call.spend(2) && call.hold(sizeof i); ++i) {
    const uint64_t first = repeats ? 0 : i, drawn = first + call.ctx.rows.random() % (rows.count - first);
    places.push_back(at(drawn));
    if (!repeats && i + 1 < wanted) moved[drawn] = at(i);
  }
  return places;
}

void scan_members(Call& call, Encoding encoding, size_t items_each, const Collection::Visit& write) {
  uint64_t cursor = 0;
  if (const auto error = parse_scan_cursor(call.argv[2], cursor); !error.empty()) return call.reply.error(error);
  Collection rows(call, call.argv[1], encoding);
  if (!rows.usable()) return;
  ScanOptions options;
  const std::string_view error = rows.exists() ? parse_scan_options(call.argv.subspan(3), false, options) : "";
  if (!error.empty()) return call.reply.error(error);
  // A small collection comes whole, as in Redis.
  const uint64_t wanted = rows.count <= kInlineFieldsMax ? rows.count : rows_to_look_at(options);
  std::vector<Member> found;
  uint64_t seen = 0, last = kHashEnd, next = 0;
  const auto look = [&](std::string_view name, std::string_view value) {
    const uint64_t hash = get_big_u32(name.data() + kMemberPart.size());
    if (seen++ >= wanted && hash != last) {
      next = hash;
      return false;
    }
    last = hash;
    name.remove_prefix(kMemberAt);
    if (!options.pattern || glob_matches(*options.pattern, name))
      found.push_back({std::string(name), std::string(value)});
    return true;
  };
  rows.scan({hash_bound(cursor), hash_bound(kHashEnd)}, {.expected = wanted + 1}, look);
  call.reply.array(2);
  call.reply.bulk(std::to_string(next));
  call.reply.array(found.size() * items_each);
  for (const Member& member : found) write(member.name, member.value);
}

void combine(Algebra algebra, std::deque<Collection>& sources, const CombinedVisit& visit) {
  switch (algebra) {
    case Algebra::kUnion: return unite(sources, visit);
    case Algebra::kDifference: return filter(sources, sources.front(), false, visit);
    case Algebra::kIntersection:
      return filter(sources, *std::ranges::min_element(sources, {}, &Collection::count), true, visit);
  }
}

}  // namespace cairn::server
