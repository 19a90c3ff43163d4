#include "server/commands/series/series.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "server/resp/error_texts.h"
#include "sharding/key_encoding.h"

namespace cairn::server::series {
namespace {
constexpr size_t kTrimmedBySeal = 8;
constexpr uint64_t kFirstBlocks = 8;  // The number of blocks that a scan reads at first.

// All limits follow from RowLimits::block_samples_min; the comments have their values for 240.
size_t block_samples_max(const RowView& rows) {  // 1,024; a sealed block is halved above twice that
  return std::clamp<size_t>(size_t{rows.block_samples_min} * 64 / 15, 2, kBlockSamplesMax / 4);
}
size_t open_block_bytes_max(const RowView& rows) { return std::max<size_t>(4 * block_samples_max(rows), 64); }  // 4,096
size_t tail_bytes_max(const RowView& rows) { return std::max<size_t>(block_samples_max(rows) / 16, 12); }       // 64

std::span<const Sample> between(std::span<const Sample> samples, uint64_t from_ms, uint64_t to_ms) {
  const auto first = std::ranges::lower_bound(samples, from_ms, {}, &Sample::ms);
  return {first, std::ranges::upper_bound(first, samples.end(), to_ms, {}, &Sample::ms)};
}

void add_to_removed_summary(Series::Removed& removed, uint64_t count, uint64_t first_ms, uint64_t last_ms) {
  removed = {removed.count + count, std::min(removed.first_ms, first_ms), std::max(removed.last_ms, last_ms)};
}

// Removes the samples of the interval. Returns false if there were none.
bool erase_samples_between(Samples& samples, uint64_t from_ms, uint64_t to_ms, Series::Removed& removed) {
  const std::span<const Sample> gone = between(samples, from_ms, to_ms);
  if (gone.empty()) return false;
  add_to_removed_summary(removed, gone.size(), gone.front().ms, gone.back().ms);
  const auto first = samples.begin() + (gone.data() - samples.data());
  samples.erase(first, first + std::ssize(gone));
  return true;
}

// Applies the duplicate policy to `kept`. If it returns an error, `kept` is unchanged.
std::string_view apply_duplicate_policy(Policy policy, double& kept, double value) {
  if (policy == Policy::kBlock)
    return "ERR TSDB: Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode";
  if (policy >= Policy::kMin && (std::isnan(kept) || std::isnan(value)))
    return "ERR TSDB: Error at upsert, NaN is not supported when DUPLICATE_POLICY is MIN, MAX or SUM";
  if (policy == Policy::kLast) kept = value;
  if (policy == Policy::kMin) kept = std::min(kept, value);
  if (policy == Policy::kMax) kept = std::max(kept, value);
  if (policy == Policy::kSum) kept += value;
  return {};
}
}  // namespace

Series::Series(Call& call, std::string_view key, Reach reach) : call_(call), key_(key) {
  KeyAccess access(call.ctx, key);
  key_prefix_ = access.meta_key();  // with room for the kind
  key_prefix_.pop_back();
  const KeyState state = reach == Reach::kNamed ? access.load() : access.peek();
  call.record_read_result(state);
  exists_ = state == KeyState::kFound;
  if (!exists_ || access.meta().encoding != Encoding::kSeries) return;
  expire_ms_ = access.meta().expire_ms;
  head_.tail.reserve(tail_bytes_max(call.ctx.rows) + GorillaEncoder::kSampleBytesMax);
  found_ = head_.decode(access.meta().payload);
  if (!found_) call.refuse(kCorruptRow);
  has_open_row_ = head_.earlier_bytes != 0;
  if (call.ctx.rows.retention_ms != 0 && head_.newest && head_.newest->ms > call.ctx.rows.now_ms() + kAheadMsMax)
    head_.was_ahead = true;
}

bool Series::usable() {
  return call_.ok() && (found_ || call_.reject_with_error(exists_ ? kWrongType : kNoSuchSeries));
}

void Series::create(const Options& options, Settings settings) {
  head_.version = call_.ctx.rows.next_version(key_prefix_);
  head_.options = options;
  settings_ = std::move(settings);
  exists_ = found_ = created_ = changed_ = settings_changed_ = true;
  extend_idle_expiry();
}

void Series::create_as_copy(Series& original) {
  create(original.head_.options, original.settings());
  const uint64_t version = head_.version;
  head_ = original.head_;
  head_.version = version;
  head_.tail.insert(0, original.read_open_block_prefix());
  head_.earlier_bytes = 0;
  expire_ms_ = original.expire_ms_;
}

void Series::set_options(const Options& options) {
  const uint64_t retained_before_ms = retained_from_ms();
  head_.options = options;
  changed_ = true;
  erase_beyond_old_retention(retained_before_ms);
}

std::string Series::auxiliary_row_key(char name) const {
  return sharding::version_prefix(key_prefix_, sharding::RowKind::kCollection, head_.version) += name;
}

std::optional<std::string_view> Series::read_auxiliary_row(char name) {
  if (!call_.spend(WorkBudget::kRow)) return std::nullopt;
  const RowResult row = call_.ctx.rows.get(auxiliary_row_key(name));
  if (row.state == RowState::kFound) return row.value;
  call_.record_read_result(row.state == RowState::kAbsent ? KeyState::kCorrupt : KeyState::kNeedsRows);
  return std::nullopt;
}

const Settings& Series::settings() {
  if (settings_) return *settings_;
  Settings read;
  const std::optional<std::string_view> row = read_auxiliary_row(kSettingsRow);
  if (row && call_.spend(row->size() / 32) && !read.decode(*row)) call_.refuse(kCorruptRow);
  return settings_.emplace(std::move(read));
}

Settings& Series::mutable_settings() {
  (void)settings();
  changed_ = settings_changed_ = true;
  return *settings_;
}

void Series::update_next_bucket_close() {
  const std::vector<Rule>& rules = settings().rules;
  head_.has_rules = !rules.empty();
  head_.closes_ms = head_.newest ? UINT64_MAX : 0;
  for (const Rule& rule : rules) {
    if (head_.newest) head_.closes_ms = std::min(head_.closes_ms, rule.bucket(head_.newest->ms).end_ms);
  }
}

void Series::extend_idle_expiry() {
  const RowView& rows = call_.ctx.rows;
  if (rows.retention_ms != 0) head_.extend_idle_expiry(rows.now_ms(), rows.retention_ms, rows.block_period_ms);
}

// ---- Reading ----

uint64_t Series::retained_from_ms() const {
  const uint64_t retention_ms = head_.options.retention_ms;
  return retention_ms != 0 && head_.newest ? head_.newest->ms - std::min(head_.newest->ms, retention_ms) : 0;
}

uint64_t Series::visible_from_ms() const {
  return std::max(retained_from_ms(), keyspace_retention_start_ms(call_.ctx.rows));
}

std::optional<Sample> Series::newest_visible_sample() const {
  return head_.newest && head_.newest->ms >= keyspace_retention_start_ms(call_.ctx.rows) ? head_.newest : std::nullopt;
}

std::string_view Series::read_open_block_prefix() {
  if (head_.earlier_bytes == 0) return {};
  if (!earlier_) earlier_ = read_auxiliary_row(kOpenRow);
  if (earlier_ && earlier_->size() != head_.earlier_bytes) call_.refuse(kCorruptRow);
  return earlier_.value_or("");
}

Samples Series::decode_open_block() {
  Samples samples;
  const uint32_t count = head_.open.count();
  if (count == 0) return samples;
  const std::string stream = std::string(read_open_block_prefix()) + head_.tail;
  if (!call_.ok() || !call_.spend(2 * work_to_decode(count))) return samples;
  samples.reserve(std::min(count, kBlockSamplesMax) + size_t{1});
  if (count <= kBlockSamplesMax && decode_gorilla(stream, count, samples)) return samples;
  call_.refuse(kCorruptRow);
  return {};
}

Samples Series::open_block_samples() {
  write_back_edited_block();
  Samples samples = decode_open_block();
  if (head_.newest) samples.push_back(*head_.newest);
  return samples;
}

void Series::scan_samples(uint64_t from_ms, uint64_t to_ms, End from, const Pieces& visit) {
  write_back_edited_block();
  from_ms = std::max(from_ms, keyspace_retention_start_ms(call_.ctx.rows));
  if (!head_.newest || from_ms > to_ms) return;
  const Sample newest = *head_.newest;
  bool more = true;
  // The interval shrinks behind each piece. So times keep their order, even if a clock that has gone back revives a
  // dead block.
  const auto show = [&](std::span<const Sample> samples) {
    const std::span<const Sample> piece = between(samples, from_ms, to_ms);
    if (piece.empty() || !more || !call_.ok()) return more;
    more = visit(piece) && piece.back().ms - piece.front().ms < to_ms - from_ms;
    from == End::kLow ? from_ms = piece.back().ms + 1 : to_ms = piece.front().ms - 1;
    return more = more && from_ms <= to_ms && to_ms <= kTimeMax;
  };
  const auto show_open = [&] {
    if (more && head_.open.count() > 0 && from_ms <= head_.open.last().ms && to_ms >= head_.sealed_end_ms)
      show(decode_open_block());
  };
  if (from == End::kHigh) {
    show({&newest, 1});
    show_open();
  }
  if (more) scan_sealed_blocks(from_ms, to_ms, from, std::ref(show));
  if (from == End::kLow) {
    show_open();
    show({&newest, 1});
  }
}

// `visit` gets whole blocks.
void Series::scan_sealed_blocks(uint64_t from_ms, uint64_t to_ms, End from, const Pieces& visit) {
  Samples samples;
  bool more = true;
  const BlockRows::Visit show = [&](const BlockRows::Block& block) {
    if (block.header.first_ms > to_ms || block.header.last_ms < from_ms) return true;
    return more = blocks_.decode(block, samples) && visit(samples);
  };
  if (from == End::kLow) {
    return blocks_.visit_blocks(from_ms, kTimeMax, from, kFirstBlocks, [&](const BlockRows::Block& block) {
      return show(block) && block.name.end_ms < to_ms;
    });
  }
  // The block that owns `to_ms` may end behind it.
  blocks_.visit_blocks(to_ms + 1, kTimeMax, End::kLow, 1,
                       [&](const BlockRows::Block& block) { return show(block) && false; });
  if (more) blocks_.visit_blocks(from_ms, to_ms, from, kFirstBlocks, show);
}

// ---- Writing ----

std::string_view Series::check_timestamp_allowed(uint64_t ms) const {
  const RowView& rows = call_.ctx.rows;
  if (ms < visible_from_ms()) return kOlderThanRetention;
  if (rows.retention_ms != 0 && ms > rows.now_ms() + kAheadMsMax)
    return "ERR TSDB: Timestamp is more than an hour ahead, and this keyspace has a retention";
  return {};
}

std::string_view Series::upsert_sample(Sample sample, Policy policy) {
  std::string_view error;
  if (!head_.newest || sample.ms > head_.newest->ms) {
    write_back_edited_block();
    if (head_.newest) append_to_open_block(*head_.newest);
    seal_open_block_if_due(sample.ms);
    head_.newest = sample;
  } else if (sample.ms == head_.newest->ms) {
    error = apply_duplicate_policy(policy, head_.newest->value, sample.value);
  } else {
    Edit& edit = load_block_for_edit(sample.ms);
    const auto at = std::ranges::lower_bound(edit.samples, sample.ms, {}, &Sample::ms);
    if (at == edit.samples.end() || at->ms != sample.ms) {
      edit.samples.insert(at, sample);
      edit.changed = true;
    } else {
      const Sample before = *at;
      error = apply_duplicate_policy(policy, at->value, sample.value);
      edit.changed = edit.changed || before != *at;
    }
    if (edit.samples.size() > 2 * block_samples_max(call_.ctx.rows)) write_back_edited_block();
  }
  if (!error.empty()) return error;
  changed_ = true;
  extend_idle_expiry();
  return {};
}

void Series::append_to_open_block(Sample sample) {
  seal_open_block_if_due(sample.ms);
  if (call_.ok()) head_.open.append(head_.tail, sample);
}

// Seals the open block if a sample of that time does not belong into it.
void Series::seal_open_block_if_due(uint64_t ms) {
  const RowView& rows = call_.ctx.rows;
  const uint32_t count = head_.open.count();
  if (count == 0) return;
  const bool full =
      count >= block_samples_max(rows) || head_.earlier_bytes + head_.tail.size() >= open_block_bytes_max(rows);
  const bool enough = rows.retention_ms != 0 || count >= rows.block_samples_min;
  if (!full && !(enough && ms / rows.block_period_ms > head_.open.last().ms / rows.block_period_ms)) return;
  if (const Samples samples = decode_open_block(); !samples.empty()) blocks_.write_block({samples.back().ms}, samples);
  head_.open = {};
  head_.tail.clear();
  head_.earlier_bytes = 0;
  ++seals_;
}

void Series::rewrite_open_block(std::span<const Sample> samples) {
  if (!call_.spend(2 * work_to_decode(samples.size()))) return;
  head_.open = {};
  head_.tail.clear();
  head_.earlier_bytes = 0;
  for (const Sample& sample : samples) append_to_open_block(sample);
  // A change near the end leaves the row of the earlier bytes as it is.
  if (earlier_ && head_.tail.size() > earlier_->size() && head_.tail.starts_with(*earlier_)) {
    head_.earlier_bytes = earlier_->size();
    head_.tail.erase(0, earlier_->size());
  }
}

Series::Edit& Series::load_block_for_edit(uint64_t ms) {
  if (edit_ && ms >= edit_->from_ms && (!edit_->sealed || ms <= edit_->sealed->end_ms)) return *edit_;
  write_back_edited_block();
  Edit& edit = edit_.emplace(Edit());
  blocks_.visit_blocks(ms, kTimeMax, End::kLow, 1, [&](const BlockRows::Block& block) {
    edit.sealed = block.name;
    edit.from_ms = std::min(ms, block.header.first_ms);
    blocks_.decode(block, edit.samples);
    return false;
  });
  if (edit.sealed) return edit;
  edit.from_ms = head_.sealed_end_ms = std::min(head_.sealed_end_ms, ms);
  edit.samples = decode_open_block();
  return edit;
}

void Series::write_back_edited_block() {
  if (!edit_) return;
  const Edit edit = std::move(*edit_);
  edit_.reset();
  if (!edit.changed || !call_.ok()) return;
  if (!edit.sealed) return rewrite_open_block(edit.samples);
  std::span<const Sample> samples = edit.samples;
  if (samples.size() > 2 * block_samples_max(call_.ctx.rows)) {
    const std::span<const Sample> half = samples.first(samples.size() / 2);
    blocks_.write_block({half.back().ms}, half);
    samples = samples.subspan(half.size());
  }
  blocks_.write_block(*edit.sealed, samples);
}

Series::Removed Series::remove_visible_samples(uint64_t from_ms, uint64_t to_ms) {
  const uint64_t retained_before_ms = retained_from_ms();
  const Removed removed = erase_stored_samples(std::max(from_ms, visible_from_ms()), to_ms);
  erase_beyond_old_retention(retained_before_ms);
  return removed;
}

// When the bound of RETENTION has fallen, hidden samples are deleted so that they do not show again. Those that a rule
// still sees stay, or its bucket would be cut. They go too if no visible sample is left.
void Series::erase_beyond_old_retention(uint64_t retained_before_ms) {
  if (retained_from_ms() >= retained_before_ms) return;
  uint64_t complete_ms = retained_before_ms;
  if (head_.has_rules && head_.newest && head_.newest->ms >= retained_before_ms) {
    for (const Rule& rule : settings().rules)
      complete_ms = std::min(complete_ms, rule.seen_from_ms(retained_before_ms));
    // The first sample that stays for one rule may lie within an older bucket of another rule.
    for (Rule& rule : mutable_settings().rules) {
      if (rule.is_cut_at(complete_ms)) rule.since_ms = rule.bucket(complete_ms).end_ms;
    }
  }
  if (complete_ms > 0) erase_stored_samples(0, complete_ms - 1);
}

Series::Removed Series::erase_stored_samples(uint64_t from_ms, uint64_t to_ms) {
  write_back_edited_block();
  Removed removed;
  if (!head_.newest || from_ms > to_ms || from_ms > head_.newest->ms) return removed;
  erase_from_sealed_blocks(from_ms, to_ms, removed);
  if (to_ms >= head_.sealed_end_ms) {
    Samples samples = open_block_samples();
    if (erase_samples_between(samples, from_ms, to_ms, removed)) {
      if (samples.empty()) samples = reopen_last_block();
      head_.newest = samples.empty() ? std::nullopt : std::optional(samples.back());
      rewrite_open_block(std::span(samples).first(samples.size() - (samples.empty() ? 0 : 1)));
    }
  }
  changed_ = changed_ || removed.count > 0;
  return removed;
}

void Series::erase_from_sealed_blocks(uint64_t from_ms, uint64_t to_ms, Removed& removed) {
  std::vector<std::pair<BlockRows::Name, Samples>> changes;
  bool at_front = from_ms <= head_.oldest_ms;
  uint64_t oldest_ms = head_.oldest_ms;
  blocks_.visit_blocks(from_ms, kTimeMax, End::kLow, kFirstBlocks, [&](const BlockRows::Block& block) {
    const BlockHeader& header = block.header;
    const bool whole = header.first_ms >= from_ms && header.last_ms <= to_ms;
    Samples rest;
    if (whole) add_to_removed_summary(removed, header.count, header.first_ms, header.last_ms);
    if (whole || (header.first_ms <= to_ms && blocks_.decode(block, rest) &&
                  erase_samples_between(rest, from_ms, to_ms, removed)))
      changes.emplace_back(block.name, std::move(rest));
    at_front = at_front && whole;
    if (at_front) oldest_ms = block.name.end_ms + 1;
    return block.name.end_ms < to_ms;
  });
  for (const auto& [name, rest] : changes) blocks_.write_block(name, rest);
  head_.oldest_ms = oldest_ms;  // later reads need not pass the deleted rows
}

Samples Series::reopen_last_block() {
  Samples samples;
  BlockRows::Name name;
  blocks_.visit_blocks(0, kTimeMax, End::kHigh, 1, [&](const BlockRows::Block& block) {
    name = block.name;
    blocks_.decode(block, samples);
    return false;
  });
  if (!samples.empty()) blocks_.write_block(name, {});
  head_.sealed_end_ms = samples.empty() ? 0 : samples.front().ms;
  return samples;
}

// A rule needs the whole bucket in which the retention ends.
void Series::trim_blocks_beyond_retention() {
  uint64_t below_ms = retained_from_ms();
  if (seals_ == 0 || call_.ctx.rows.retention_ms != 0 || head_.oldest_ms >= below_ms) return;
  if (head_.has_rules) {
    for (const Rule& rule : settings().rules) below_ms = std::min(below_ms, rule.bucket(retained_from_ms()).start_ms);
  }
  blocks_.delete_blocks_before(below_ms, seals_ * kTrimmedBySeal);
}

// The encoder still needs the last byte.
void Series::spill_open_block_tail_if_large() {
  RowView& rows = call_.ctx.rows;
  if (head_.tail.size() > tail_bytes_max(rows)) {
    const std::string_view earlier = read_open_block_prefix();
    if (!call_.ok()) return;
    std::string& row = value_scratch().append(earlier).append(head_.tail, 0, head_.tail.size() - 1);
    rows.put(auxiliary_row_key(kOpenRow), row);
    head_.earlier_bytes = row.size();
    head_.tail.erase(0, head_.tail.size() - 1);
  } else if (has_open_row_ && head_.earlier_bytes == 0 && call_.ok()) {
    rows.remove(auxiliary_row_key(kOpenRow));
  }
}

void Series::save() {
  if (!changed_) return;
  write_back_edited_block();
  if (settings_changed_) update_next_bucket_close();
  trim_blocks_beyond_retention();
  spill_open_block_tail_if_large();
  if (!call_.ok()) return;
  RowView& rows = call_.ctx.rows;
  if (created_) mark_key(call_.ctx, key_prefix_);
  if (settings_changed_) {
    std::string& row = value_scratch();
    settings().encode(row);
    rows.put(auxiliary_row_key(kSettingsRow), row);
  }
  std::string& row = value_scratch();
  append_meta_header(row, Encoding::kSeries, expire_ms_);
  head_.encode(row);
  rows.put(key_prefix_ += static_cast<char>(sharding::RowKind::kMeta), row);
  call_.wrote_row();
  if (created_) notify(call_.ctx, kNewKeyEvent, "new", key_);
}

}  // namespace cairn::server::series
