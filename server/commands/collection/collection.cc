#include "server/commands/collection/collection.h"

#include <algorithm>

#include "base/assert.h"
#include "base/codec.h"
#include "sharding/key_encoding.h"
#include "storage/rows/row_page.h"

namespace cairn::server {
namespace {
// Every change of an inline collection replicates all of it.
constexpr size_t kInlineRowsBytesMax = 1024;
// A queue whose workers keep up holds a few jobs. It stays inline even if they are large, because otherwise each job
// would create a version of the list and delete it again.
constexpr size_t kShortListElementsMax = 4;
constexpr uint64_t kFirstPageBytes = 4u << 20;
// A command runs again for each page that comes from disk, so pages grow.
constexpr uint64_t kPageGrowth = 4;
constexpr uint64_t kPageBoundMax = uint64_t{1} << 40;
constexpr uint8_t kHasRowGroups = 8;  // A flag of the meta row.
}  // namespace

Interval interval_with_prefix(std::string_view prefix) {
  std::string behind(prefix.substr(0, prefix.find_last_not_of('\xff') + 1));
  ++behind.back();
  return {std::string(prefix), std::move(behind)};
}

Collection::Collection(Call& call, std::string_view key, Encoding encoding)
    : call_(call), key_(key), encoding_(encoding) {
  KeyAccess access(call.ctx, key);
  key_prefix_bytes_ = access.key_prefix().size();
  row_key_.resize(std::max(prefix_bytes(), row_key_.capacity()), boost::container::default_init);
  write_raw(row_key_.data(), access.key_prefix());
  set_version_and_row_prefix(0);
  const KeyState state = access.load();
  call.record_read_result(state);
  if (state == KeyState::kFound) meta_ = access.meta();
  existed = exists();
  if (exists() && !wrong_type()) {
    decode();
  } else if (can_use_packed_layout()) {
    layout_ = Layout::kPacked;
  }
}

bool Collection::can_use_packed_layout() const {
  return encoding_ == Encoding::kSet || encoding_ == Encoding::kSortedSet;
}

PackedItems Collection::take_items_and_unpack() {
  CAIRN_ASSERT(layout_ == Layout::kPacked);
  layout_ = Layout::kUnpacked;
  count = 0;
  return std::exchange(packed_, {});
}

bool Collection::take_pending_pack_check() {
  const bool is_due = layout_ == Layout::kRows && can_use_packed_layout();
  if (is_due) layout_ = Layout::kUnpacked;
  return is_due;
}

uint8_t Collection::flags() const {
  return static_cast<uint8_t>((groups_.any() ? kHasRowGroups : 0U) | std::to_underlying(layout_) << 1U |
                              uint8_t{outgrown});
}

void Collection::decode() {
  count = meta_->count;
  expire_ms = meta_->expire_ms;
  set_version_and_row_prefix(meta_->version);
  Decoder in(meta_->payload.substr(kCollectionNumbersBytes));
  const uint8_t stored_flags = in.u8();
  outgrown = (stored_flags & 1U) != 0;
  layout_ = static_cast<Layout>((stored_flags & ~unsigned{kHasRowGroups}) >> 1U);
  header_ = in.bytes();
  if ((stored_flags & kHasRowGroups) != 0) groups_.decode(in);
  if (groups_.any() && (layout_ != Layout::kUnpacked || !exploded())) in.fail();
  const bool has_members = encoding_ == Encoding::kSet || encoding_ == Encoding::kSortedSet;
  if (layout_ > (has_members ? Layout::kUnpacked : Layout::kRows) ||
      (layout_ == Layout::kPacked && (exploded() || !packed_.attach_to_stored_bytes(in.raw(in.remaining()), count))))
    in.fail();
  while (in.ok() && !in.at_end()) {
    const std::string_view name = in.bytes();
    inline_rows_.emplace_hint(inline_rows_.end(), name, in.bytes());
  }
  if (!in.ok()) call_.refuse(kCorruptRow);
}

[[gnu::always_inline]] inline void Collection::set_version_and_row_prefix(uint64_t version) {
  version_ = version;
  write_fixed(write_fixed(&row_key_[key_prefix_bytes_], sharding::RowKind::kCollection), std::byteswap(version));
}

bool Collection::usable() { return call_.ok() && (!wrong_type() || call_.reject_with_error(kWrongType)); }

[[gnu::always_inline]] inline std::string_view Collection::row_key(std::string_view name) {
  if (name.data() != row_key_.data() + prefix_bytes()) write_raw(name_room(name.size()), name);
  return {row_key_.data(), prefix_bytes() + name.size()};
}

std::string_view Collection::copy_into_arena(std::string_view bytes) {
  char* const copy = static_cast<char*>(memory_.allocate(bytes.size(), 1));
  return {copy, bytes.copy(copy, bytes.size())};
}

[[gnu::always_inline]] inline RowResult Collection::get_stored_row(std::string_view name) {
  if (!call_.spend(WorkBudget::kRow)) return {RowState::kNeedsRows, {}};
  const RowResult row = call_.ctx.rows.get(row_key(name));
  if (row.state == RowState::kNeedsRows) call_.rows_missing();
  return row;
}

// Finds nothing if the row stands alone, or if its group is not in memory. The caller then asks for the single row, so
// that one fetch brings both.
Collection::OpenGroups::iterator Collection::open_group_of(std::string_view name) {
  std::string group_name = groups_.group_of(name);
  if (group_name.empty()) return open_groups_.end();
  const auto at = open_groups_.lower_bound(group_name);
  if (at != open_groups_.end() && at->first == group_name)
    return call_.spend(WorkBudget::kRow / 2) ? at : open_groups_.end();
  const RowResult stored = get_stored_row(group_name);
  if (stored.state != RowState::kFound) return open_groups_.end();
  call_.reserve_memory(sizeof(OpenGroups::value_type) + stored.value.size());
  return open_groups_.emplace_hint(at, std::move(group_name), OpenGroup{stored.value});
}

std::optional<std::string_view> Collection::get_row(std::string_view name) {
  if (!exploded()) {
    const auto found = inline_rows_.find(name);
    return found == inline_rows_.end() ? std::nullopt : std::optional(found->second);
  }
  if (const auto group = groups_.any() ? open_group_of(name) : open_groups_.end(); group != open_groups_.end()) {
    std::optional<std::string_view> found;
    const auto look = [&](std::string_view other, std::string_view value) {
      if (other == name) found = value;
      return !found;
    };
    if (!visit_row_group(group->second.rows, look)) call_.refuse(kCorruptRow);
    return found;
  }
  const RowResult row = get_stored_row(name);
  return row.state == RowState::kFound ? std::optional(row.value) : std::nullopt;
}

bool Collection::scan_rows(const Interval& names, const Scan& how, const Visit& visit) {
  if (names.from >= names.to) return true;
  if (exploded()) return scan_stored_rows_in_pages(names, how, visit);
  auto low = inline_rows_.lower_bound(names.from), high = inline_rows_.lower_bound(names.to);
  while (low != high) {
    const auto& [name, value] = how.from == End::kLow ? *low++ : *--high;
    if (!call_.spend(1)) return false;
    if (!visit(name, value)) break;
  }
  return true;
}

// False: the scan ends here.
bool Collection::visit_group(std::string_view group, const Interval& names, const Visit& visit) {
  bool more = true;
  const auto see = [&](std::string_view name, std::string_view value) {
    return more = name < names.from || (name < names.to && call_.spend(1) && visit(name, value));
  };
  if (visit_row_group(group, see)) return more;
  call_.refuse(kCorruptRow);
  return false;
}

bool Collection::scan_stored_rows_in_pages(const Interval& names, const Scan& how, const Visit& visit) {
  const bool has_groups = groups_.any();
  CAIRN_ASSERT_MSG(!has_groups || (how.from == End::kLow && how.values), "groups are read forwards, and whole");
  write_changed_groups();
  // The name of a group sorts before its rows, so a scan that begins within one would not meet it.
  if (const std::string first = has_groups ? groups_.group_of(names.from) : ""; !first.empty()) {
    const RowResult group = get_stored_row(first);
    if (group.state == RowState::kNeedsRows) return false;
    if (group.state == RowState::kFound && !visit_group(group.value, names, visit)) return true;
  }
  storage::RowPage page;
  page.prefix = row_key({});
  page.reverse = how.from == End::kHigh;
  page.start_after = row_key(page.reverse ? names.to : names.from);
  page.start_included = !page.reverse;
  page.bound = row_key(page.reverse ? names.from : names.to);
  page.rows_max = std::clamp<uint64_t>(groups_.rows_with_members(how.expected, count), 1,
                                       std::min(call_.ctx.rows.first_page_rows, kPageBoundMax));
  page.bytes_max = kFirstPageBytes;
  if (!how.values) page.value_bytes_max = 0;
  bool more = true;
  const auto see = [&](std::string_view key, std::string_view value) {
    const std::string_view name = key.substr(prefix_bytes());
    return more = call_.spend(WorkBudget::of_scanned(key.size() + value.size())) &&
                  (has_groups && is_row_group(name) ? visit_group(value, names, visit) : visit(name, value));
  };
  for (;;) {
    RowView::PageEnd end;
    if (!call_.spend(WorkBudget::kSeek) || call_.ctx.rows.page(page, std::ref(see), end) == RowState::kNeedsRows) {
      call_.rows_missing();
      return false;
    }
    if (!more || end.complete) return true;
    page.start_after = std::move(end.reached);
    page.start_included = false;
    page.rows_max = std::min(page.rows_max * kPageGrowth, kPageBoundMax);
    page.bytes_max = std::min(page.bytes_max * kPageGrowth, kPageBoundMax);
  }
}

std::vector<std::string> Collection::list_row_names(const Interval& names, End from, uint64_t max_count) {
  std::vector<std::string> found;
  if (max_count == 0) return found;
  scan_rows(names, {from, max_count, false}, [&](std::string_view name, std::string_view) {
    found.emplace_back(name);
    return found.size() < max_count;
  });
  return found;
}

std::optional<std::string> Collection::row_name_at_offset(const Interval& names, End from, uint64_t skipped) {
  std::optional<std::string> found;
  scan_rows(names, {from, skipped + 1, false}, [&](std::string_view name, std::string_view) {
    if (skipped-- == 0) found = name;
    return !found;
  });
  return found;
}

[[gnu::always_inline]] inline void Collection::write_stored_row(std::string_view name,
                                                                std::optional<std::string_view> value) {
  if (!call_.ok()) return;
  value ? call_.ctx.rows.put(row_key(name), *value) : call_.ctx.rows.remove(row_key(name));
  call_.wrote_row();
}

// False: the row stands alone. The group is read even after a failure, so that it is fetched with the other rows.
bool Collection::try_to_change_group(std::string_view name, std::optional<std::string_view> value) {
  const auto open = open_group_of(name);
  if (open == open_groups_.end()) return false;
  auto& [group_name, group] = *open;
  std::string changed;
  if (!write_changed_row_group(group.rows, name, value, changed)) call_.refuse(kCorruptRow);
  if (!call_.ok()) return true;
  if (!changed.empty() && changed.size() <= row_group_bytes_max(call_.ctx.rows.packed_bytes_max)) {
    if (group.changed.empty()) call_.reserve_memory(changed.size());
    group.rows = group.changed = std::move(changed);
    return true;
  }
  write_stored_row(group_name, std::nullopt);
  groups_.note_removal_of(group_name);
  lost_group_ = true;
  open_groups_.erase(open);
  const auto put_alone = [this](std::string_view row_name, std::string_view row) {
    write_stored_row(row_name, row);
    return true;
  };
  if (!changed.empty() && !visit_row_group(changed, put_alone)) call_.refuse(kCorruptRow);
  return true;
}

void Collection::write_changed_groups() {
  while (!open_groups_.empty()) {
    const auto open = open_groups_.extract(open_groups_.begin());
    if (!open.mapped().changed.empty()) write_stored_row(open.key(), open.mapped().changed);
  }
}

void Collection::put_row(std::string_view name, std::string_view value) {
  if (!exploded()) {
    if (call_.spend(WorkBudget::kRow / 2)) inline_rows_.insert_or_assign(copy_into_arena(name), copy_into_arena(value));
  } else if (!groups_.any() || !try_to_change_group(name, value)) {
    write_stored_row(name, value);
  }
}

void Collection::remove_row(std::string_view name) {
  if (!exploded()) {
    inline_rows_.erase(name);
  } else if (!groups_.any() || !try_to_change_group(name, std::nullopt)) {
    write_stored_row(name, std::nullopt);
  }
}

void Collection::discard_rows_with_prefix(std::string_view prefix) {
  if (!exploded()) {
    inline_rows_.erase(inline_rows_.lower_bound(prefix), inline_rows_.lower_bound(interval_with_prefix(prefix).to));
  } else if (call_.ok()) {
    call_.ctx.rows.remove_prefix(row_key(prefix));
    call_.wrote_row();
  }
}

// Uses prefix deletions: at most 255 for each byte position, from the first one in which `from` and `to` differ.
void Collection::discard_rows_between(std::string_view from, std::string_view to) {
  const auto same = static_cast<size_t>(std::ranges::mismatch(from, to).in1 - from.begin());
  const bool upwards = from < to;
  for (size_t at = same; at < to.size(); ++at) {
    std::string prefix(to.substr(0, at));
    prefix += at == same ? from[at] : upwards ? '\x00' : '\xff';
    for (; prefix.back() != to[at]; upwards ? ++prefix.back() : --prefix.back()) discard_rows_with_prefix(prefix);
  }
}

void Collection::delete_key_and_reset(bool keep_expiry) {
  if (exists() && call_.ok()) {
    KeyAccess access(call_.ctx, key_);
    if (access.load() == KeyState::kNeedsRows) call_.rows_missing();
    access.drop();
  }
  meta_.reset();
  inline_rows_.clear();
  packed_ = {};
  groups_ = {};
  open_groups_.clear();
  layout_ = can_use_packed_layout() ? Layout::kPacked : Layout::kRows;
  header_ = {};
  set_version_and_row_prefix(0);
  count = 0;
  outgrown = false;
  if (!keep_expiry) expire_ms = 0;
}

void Collection::clear_rows_for_rewrite() {
  const bool was_outgrown = outgrown;
  delete_key_and_reset(/*keep_expiry=*/true);
  outgrown = was_outgrown;
}

bool Collection::fits_inline() const {
  if (inline_rows_.empty()) return true;
  const bool is_short_list = encoding_ == Encoding::kList && count <= kShortListElementsMax;
  const size_t bytes_max = std::max<size_t>(kInlineRowsBytesMax, is_short_list ? call_.ctx.rows.packed_bytes_max : 0);
  size_t bytes = 0;
  return std::ranges::all_of(inline_rows_, [&](const auto& row) {
    bytes += 2 + row.first.size() + row.second.size();
    return bytes <= bytes_max;
  });
}

void Collection::convert_inline_to_rows() {
  set_version_and_row_prefix(call_.ctx.rows.next_version(key_prefix()));
  mark_key(call_.ctx, key_prefix());
  // A collection that grows member by member gets no groups, because its next members would break them up.
  uint64_t members = 0, member_bytes = 0;
  for (const auto& [name, value] : inline_rows_) {
    if (exists() || layout_ != Layout::kUnpacked || !name.starts_with(kMemberPart)) break;
    ++members;
    member_bytes += name.size() - kMemberAt;
  }
  RowGroupWriter writer = group_writer(members, member_bytes);
  for (const auto& [name, value] : inline_rows_) writer.add(name, value);
  writer.finish();
  inline_rows_.clear();
}

RowGroupWriter Collection::group_writer(uint64_t members, uint64_t member_bytes) {
  const RowView& rows = call_.ctx.rows;
  // A size limit counts the bytes of rows, and a key must count the same whichever commands have made it.
  const bool may_group = rows.level >= kRowGroupsLevel && !rows.cache.limited;
  const size_t bytes_max = may_group ? row_group_bytes_max(rows.packed_bytes_max) : 0;
  return {groups_, {members, member_bytes, bytes_max}, [this](std::string_view name, std::string_view value) {
            write_stored_row(name, value);
          }};
}

void Collection::put_new_members(uint64_t members, uint64_t member_bytes,
                                 const std::function<void(RowGroupWriter&)>& fill) {
  CAIRN_ASSERT(count == 0 && layout_ == Layout::kPacked);
  (void)take_items_and_unpack();
  if (!call_.spend(WorkBudget::kRow / 2 * members)) return;
  convert_inline_to_rows();
  RowGroupWriter writer = group_writer(members, member_bytes);
  fill(writer);
  writer.finish();
  count = members;
  outgrown = true;
}

void Collection::use_row_layout_if_large(uint64_t elements) {
  if (elements <= PackedItems::kItemsMax) return;
  CAIRN_ASSERT_MSG(!can_use_packed_layout(), "sets and sorted sets have put_new_members()");
  if (call_.expect(WorkBudget::kRow * elements)) convert_inline_to_rows();
}

void Collection::save_or_delete_if_empty(std::string_view header) {
  if (!call_.ok()) return;
  if (count == 0 && encoding_ != Encoding::kStream) return delete_key_and_reset();
  if (!open_groups_.empty()) write_changed_groups();
  if (!fits_inline()) {
    convert_inline_to_rows();
  } else if (BulkWriter* bulk = call_.ctx.rows.bulk;
             bulk != nullptr && exists() && exploded() && bulk->outgrows_entry(row_key({}))) {
    // The changes go to a copy, which nobody sees yet.
    const std::string before(row_key({}));
    set_version_and_row_prefix(call_.ctx.rows.next_version(key_prefix()));
    bulk->move_bulk(before, row_key({}));
  }
  if (may_keep_meta_row && !lost_group_ && exists() && exploded() && meta_->version == version_ &&
      meta_->count == count && meta_->expire_ms == expire_ms && header == header_ &&
      flags() == static_cast<uint8_t>(meta_->payload[kCollectionNumbersBytes]))
    return;
  if (exists()) meta_->version = 0;  // The stored row is no longer the one that was read.
  std::string& row = value_scratch();
  append_meta_header(row, encoding_, expire_ms);
  put_u64(row, version_);
  put_u64(row, count);
  put_u8(row, flags());
  put_bytes(row, header);
  if (groups_.any()) groups_.encode(row);
  if (layout_ == Layout::kPacked) {
    CAIRN_ASSERT(packed_.size() == count && inline_rows_.empty() && !exploded());
    packed_.append_encoded_to(row);
  }
  for (const auto& [name, value] : inline_rows_) {
    put_bytes(row, name);
    put_bytes(row, value);
  }
  write_fixed(&row_key_[key_prefix_bytes_], sharding::RowKind::kMeta);
  call_.ctx.rows.put({row_key_.data(), key_prefix_bytes_ + 1}, row);
  set_version_and_row_prefix(version_);
  if (!existed) notify(call_.ctx, kNewKeyEvent, "new", key_);
}

void Collection::send_keyspace_notifications(std::string_view event, bool stored) const {
  const EventClass of = encoding_ == Encoding::kList        ? kListEvent
                        : encoding_ == Encoding::kSet       ? kSetEvent
                        : encoding_ == Encoding::kSortedSet ? kSortedSetEvent
                        : encoding_ == Encoding::kStream    ? kStreamEvent
                                                            : kModuleEvent;
  const bool gone = count == 0 && encoding_ != Encoding::kStream;
  if (!gone || !stored) notify(call_.ctx, of, event, key_);
  if (gone && existed) notify(call_.ctx, kGenericEvent, "del", key_);
}

}  // namespace cairn::server
