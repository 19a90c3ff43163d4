// Time series with a retention on real tablets, by a simulated clock, and what they cost on the disk.
#pragma once

#include <algorithm>
#include <map>
#include <string>

#include "test/support/reshapes.h"
#include "test/unit/storage/engine_amplification.h"

namespace cairn::storage::test {

struct SeriesCosts {
  double write = 0;                       // bytes written per byte of the user's
  double space_mean = 0, space_peak = 0;  // bytes of table files per live byte; the peak within compactions
  double dropped_unread = 0;              // of the expired bytes
  uint64_t bytes_left = 0;                // of table files, a retention after the last write
  uint64_t wrong_rows = 0;                // that were missing, or came back
};

// Every series seals one block in each window and rewrites its meta row four times. In a rough life, series also fall
// idle, are deleted and get late samples, plain keys are written, and the tablet is split, merged and opened again.
class SeriesLoad {
 public:
  static constexpr uint64_t kWindowMs = 1000, kRetentionMs = 16 * kWindowMs, kRetentions = 5;

  // `apart`: blocks have runs of their own.
  SeriesLoad(StrategyKind kind, bool apart, bool rough) : windows_{kWindowMs, apart}, rough_(rough) {
    f_.options.memtable_bytes = f_.options.memtable_budget_bytes = uint64_t{1} << 40;
    f_.options.compression = Compression::kNone;
    f_.options.delete_bytes_per_second = 0;  // The machine's own clock stands still.
    f_.options.block_bytes = 16 << 10;
    f_.options.strategy = kind;
    f_.options.compaction = scaled({}, kSeries * kBlockBytes / kFlushes, kWindowMs);
    f_.options.expiry = &death_of;
    if (apart) f_.options.families = {&is_block, &family_under};
    open();
  }

  SeriesCosts run() {
    for (; now_ms_ < kRetentions * kRetentionMs; now_ms_ += kStepMs) {
      write_step();
      if (rough_) disturb();
      settle(now_ms_ > kRetentionMs + 2 * kWindowMs);
    }
    compare();
    for (const uint64_t end_ms = now_ms_ + kRetentionMs + 2 * kWindowMs; now_ms_ < end_ms; now_ms_ += kStepMs) {
      apply();  // as the beat of an idle leader
      settle(false);
    }
    compare();
    counts_.add(f_.store->amplification());
    costs_.write = counts_.write();
    costs_.space_mean /= static_cast<double>(samples_);
    costs_.dropped_unread =
        static_cast<double>(counts_.dropped_bytes) /
        static_cast<double>(std::max<uint64_t>(counts_.dropped_bytes + counts_.expired_read_bytes, 1));
    costs_.bytes_left = f_.fs.used_bytes() - other_bytes();
    return costs_;
  }

 private:
  static constexpr uint64_t kSeries = 160, kBlockBytes = 1000, kMetaBytes = 80, kFlushes = 4, kSteps = 20;
  static constexpr uint64_t kStepMs = kWindowMs / kSteps;
  static constexpr size_t kKindAt = 6;  // in "s1234/G/..."
  static constexpr std::string_view kMiddle = "s1080/";

  static bool is_block(std::string_view key) { return key.size() > kKindAt && key[kKindAt] == 'G'; }
  static Family family_under(std::string_view prefix) {
    if (prefix.size() <= kKindAt) return Family::kBoth;
    return is_block(prefix) ? Family::kBlocks : Family::kPlain;
  }
  static uint64_t death_of(std::string_view key, std::string_view value) {
    return is_block(key) ? expiry_of_value(key, value) : 0;
  }
  static std::string name_of(uint64_t series) { return "s" + std::to_string(1000 + series) + "/"; }
  bool lives(const std::string& key, const std::string& value) const {
    const uint64_t death = death_of(key, value);
    return death == 0 || death > now_ms_;
  }

  void open() {
    CAIRN_ASSERT(bool(f_.open()));
    CAIRN_ASSERT(f_.tablet(1) != nullptr);
    for (const RangeId range : f_.store->tablets()) f_.store->find(range)->set_windows(windows_);
    CAIRN_ASSERT(bool(f_.store->collect_garbage()));
  }

  WriteBatch& batch_of(std::string_view key) { return split_ && key >= kMiddle ? right_ : left_; }
  void put(const std::string& key, const std::string& value) {
    batch_of(key).put(key, value);
    model_[key] = value;
  }
  void seal(uint64_t series, uint64_t end_ms) {
    const std::string death = std::to_string(end_ms + kRetentionMs);
    std::string value = std::string(20 - death.size(), '0') + death + std::to_string(now_ms_);
    value.resize(kBlockBytes, 'x');
    put(name_of(series) + "G/" + std::to_string(100'000 + end_ms), value);
  }
  void apply() {
    ++index_;
    for (const RangeId range : f_.store->tablets()) {
      const WriteBatch batch = std::exchange(range.value == 1 ? left_ : right_, {});
      CAIRN_ASSERT(bool(f_.store->find(range)->apply({{index_}, {1}, now_ms_, index_}, batch.bytes())));
    }
  }
  void flush() {
    for (const RangeId range : f_.store->tablets()) f_.store->find(range)->flush();
  }

  void write_step() {
    const uint64_t step = now_ms_ / kStepMs;
    for (uint64_t series = 0; series < kSeries; ++series) {
      const bool idle = rough_ && series % 10 == 3 && now_ms_ / (2 * kRetentionMs) % 2 == 1;
      if (idle || (series + step) % (kSteps / kFlushes) != 0) continue;
      put(name_of(series) + "M", std::string(kMetaBytes, static_cast<char>('a' + step % 26)));
      if ((series + step) % kSteps == 0) seal(series, now_ms_);
    }
    if (rough_) write_rough();
    apply();
    if ((step + 1) % (kSteps / kFlushes) == 0) flush();
  }

  void write_rough() {
    const uint64_t series = random_.below(kSeries);
    put(name_of(series) + "plain", std::to_string(now_ms_));
    const std::string blocks = name_of(series) + "G/";
    const auto behind = model_.lower_bound(blocks + '~');
    if (behind == model_.begin() || !std::prev(behind)->first.starts_with(blocks)) return;
    if (random_.chance(0.1)) {
      seal(series, death_of(std::prev(behind)->first, std::prev(behind)->second) - kRetentionMs);  // a late sample
    } else if (random_.chance(0.02)) {
      const std::string prefix = random_.chance(0.5) ? blocks : name_of(series);
      batch_of(prefix).remove_prefix(prefix);
      std::erase_if(model_, [&](const auto& row) { return row.first.starts_with(prefix); });
    }
  }

  void disturb() {
    if (now_ms_ % (kRetentionMs / 2) != 7 * kStepMs) return;
    flush();
    f_.machine.settle();
    counts_.add(f_.store->amplification());
    open();
    const auto done = [](const Result<void>& result) { CAIRN_ASSERT(bool(result)); };
    const uint64_t half = now_ms_ / (kRetentionMs / 2);
    if (half == 3) f_.store->reshape(split_of({1}, kMiddle, {1}, {2}), done);
    if (half == 7) f_.store->reshape(merge_of({1}, {2}, kMiddle, {1}), done);
    settle(half > 2);
    split_ = f_.store->tablets().size() == 2;
    compare();
  }

  uint64_t other_bytes() {
    uint64_t bytes = 0;
    const auto names = f_.fs.list("/data/shard-1");
    for (const std::string& name : *names)
      bytes += *(*f_.fs.open(join_path("/data/shard-1", name), OpenMode::kRead))->size();
    return bytes;
  }

  void settle(bool measures) {
    uint64_t most = f_.fs.used_bytes();
    while (f_.machine.step()) most = std::max(most, f_.fs.used_bytes());
    std::erase_if(model_, [&](const auto& row) { return !lives(row.first, row.second); });
    if (!measures) return;
    double live = 0;
    for (const auto& [key, value] : model_) live += static_cast<double>(key.size() + value.size());
    const uint64_t other = other_bytes();
    costs_.space_mean += static_cast<double>(f_.fs.used_bytes() - other) / live;
    costs_.space_peak = std::max(costs_.space_peak, static_cast<double>(most - other) / live);
    ++samples_;
  }

  void compare() {
    std::map<std::string, std::string> rows;
    for (const RangeId range : f_.store->tablets()) rows.merge(f_.everything(f_.store->find(range)));
    for (const auto& [key, value] : rows) costs_.wrong_rows += lives(key, value) && !model_.contains(key) ? 1 : 0;
    for (const auto& [key, value] : model_) costs_.wrong_rows += lives(key, value) && rows[key] != value ? 1 : 0;
  }

  TabletFixture f_;
  SeededRandom random_{1};
  TimeWindows windows_;
  bool rough_, split_ = false;
  uint64_t now_ms_ = kStepMs, index_ = 0, samples_ = 0;
  WriteBatch left_, right_;
  std::map<std::string, std::string> model_;
  Amplification counts_;  // of the stores that were closed
  SeriesCosts costs_;
};

}  // namespace cairn::storage::test
