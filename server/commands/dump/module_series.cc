#include "server/commands/dump/module_series.h"

#include <fmt/format.h>

#include <array>
#include <bit>
#include <deque>

namespace cairn::server::rdb {
namespace {
using series::Aggregator;
using series::Policy;
using series::Sample;

constexpr uint64_t kVersionWithIgnore = 8;

// The positions are the numbers of RedisTimeSeries. Its policy 0 stands for the default of the server, and its
// aggregators begin at 1.
constexpr std::array kModulePolicies{Policy::kBlock, Policy::kBlock, Policy::kLast, Policy::kFirst,
                                     Policy::kMin,   Policy::kMax,   Policy::kSum};
constexpr std::array kModuleAggregators{
    Aggregator::kMin,   Aggregator::kMax,  Aggregator::kSum,   Aggregator::kAvg,      Aggregator::kCount,
    Aggregator::kFirst, Aggregator::kLast, Aggregator::kRange, Aggregator::kStdP,     Aggregator::kStdS,
    Aggregator::kVarP,  Aggregator::kVarS, Aggregator::kTwa,   Aggregator::kCountNan, Aggregator::kCountAll};

// The samples of a compressed chunk behind its first one. The codes are a variant of Gorilla's, and the lowest bit of
// each byte comes first.
class CompressedChunk {
 public:
  CompressedChunk(std::string_view bytes, Sample first) : bytes_(bytes), ms_(first.ms), value_bits_(first.bits()) {}

  std::optional<Sample> next() {  // None: the chunk is corrupt.
    step_ms_ += read_change_of_step();
    ms_ += step_ms_;
    if (read(1) != 0) {
      if (read(1) != 0) {
        leading_zeros_ = read(5);
        changed_bits_ = read(6) + 1;
      }
      if (changed_bits_ == 0 || leading_zeros_ + changed_bits_ > 64) return std::nullopt;
      value_bits_ ^= read(changed_bits_) << (64 - leading_zeros_ - changed_bits_);
    }
    return at_ <= 8 * bytes_.size() ? std::optional(Sample{ms_, std::bit_cast<double>(value_bits_)}) : std::nullopt;
  }

 private:
  // Bits behind the end are 0.
  uint64_t read(uint64_t count) {
    uint64_t bits = 0;
    for (uint64_t got = 0; got < count;) {
      const uint64_t byte = at_ / 8 < bytes_.size() ? static_cast<uint8_t>(bytes_[at_ / 8]) : 0;
      const uint64_t taken = std::min(8 - at_ % 8, count - got);
      bits |= (byte >> at_ % 8 & ((uint64_t{1} << taken) - 1)) << got;
      got += taken;
      at_ += taken;
    }
    return bits;
  }

  // Up to six ones choose the width of a signed number.
  uint64_t read_change_of_step() {
    constexpr std::array<uint64_t, 7> kWidths{0, 5, 8, 11, 15, 32, 64};
    size_t ones = 0;
    while (ones + 1 < kWidths.size() && read(1) != 0) ++ones;
    if (ones == 0) return 0;
    const uint64_t unused = 64 - kWidths.at(ones);
    return static_cast<uint64_t>(static_cast<int64_t>(read(kWidths.at(ones)) << unused) >> unused);
  }

  const std::string_view bytes_;
  uint64_t at_ = 0;  // The number of bits that have been read.
  uint64_t ms_, value_bits_;
  uint64_t step_ms_ = 0, leading_zeros_ = 0, changed_bits_ = 0;
};

class ModuleSeriesReader {
 public:
  ModuleSeriesReader(ModuleParts& parts, series::Dumped& into, const SampleSink& take)
      : parts_(parts), options_(into.options), settings_(into.settings), take_(take) {}

  std::string read(uint64_t version) {
    read_options(version);
    read_labels();
    read_rules();
    read_chunks();
    hand_over();
    parts_.need(samples_ == stated_samples_);
    if (parts_.expect_end_and_skip_remainder()) return {};
    return fmt::format("a time series {}", beyond_limit_.empty() ? "in an unknown layout" : beyond_limit_);
  }

 private:
  bool limit(bool holds, std::string_view otherwise) {
    if (!holds && parts_.ok()) beyond_limit_ = otherwise;
    return parts_.need(holds);
  }
  uint64_t time() {
    const uint64_t ms = parts_.read_integer();
    return parts_.need(ms <= series::kTimeMax) ? ms : 0;
  }

  void read_options(uint64_t version) {
    constexpr uint64_t kUncompressed = 1;
    parts_.read_string();  // the name of the key
    options_.retention_ms = time();
    if (const uint64_t bytes = parts_.read_integer(); series::is_chunk_size(bytes)) settings_.chunk_size = bytes;
    if ((parts_.read_integer() & kUncompressed) != 0) options_.packing = series::Packing::kUncompressed;
    const uint64_t newest_ms = time();
    if (options_.retention_ms != 0) visible_from_ms_ = newest_ms - std::min(newest_ms, options_.retention_ms);
    parts_.read_double();  // the newest value
    stated_samples_ = parts_.read_integer();
    const uint64_t policy = parts_.read_integer();
    if (parts_.need(policy < kModulePolicies.size())) options_.policy = kModulePolicies.at(policy);
    if (parts_.read_integer() != 0) settings_.source = parts_.read_string();
    if (version < kVersionWithIgnore) return;
    options_.ignore_ms = time();
    if (const double difference = parts_.read_double(); parts_.need(difference >= 0))
      options_.ignore_value = difference;
  }

  void read_labels() {
    for (uint64_t left = parts_.read_integer(); left > 0 && parts_.ok(); --left) {
      settings_.labels.push_back({parts_.read_string(), parts_.read_string()});
      limit(series::are_labels_within_limits(settings_.labels),
            "with more than 256 labels, or more than 65536 bytes of them");
    }
  }

  // Behind each rule stands the state of its open bucket, which has no text. Its length depends on the aggregator and
  // the version. Cairn computes that bucket from the samples.
  void read_rules() {
    const uint64_t count = parts_.read_integer();
    limit(count <= series::kRulesMax, "with more than 64 rules");
    while (settings_.rules.size() < count && parts_.ok()) {
      series::Rule& rule = settings_.rules.emplace_back();
      rule.destination = parts_.read_string();
      rule.bucket_ms = time();
      rule.align_ms = time();
      const uint64_t aggregator = parts_.read_integer() - 1;
      if (parts_.need(aggregator < kModuleAggregators.size() && rule.bucket_ms > 0))
        rule.aggregator = kModuleAggregators.at(aggregator);
      // the start of the open bucket, or -1
      rule.since_ms = parts_.read_integer() > series::kTimeMax ? series::kTimeMax : 0;
      if (settings_.rules.size() < count) read_last_numbers(0);
    }
  }

  // Reads up to the next text, or to the end, and returns at most this many of the last parts. A real counts as 0.
  std::deque<uint64_t> read_last_numbers(size_t most) {
    std::deque<uint64_t> numbers;
    while (parts_.next() != kModuleText && parts_.next() != kModuleEnd) {
      const bool whole = parts_.next() == kModuleSigned || parts_.next() == kModuleUnsigned;
      numbers.push_back(whole ? parts_.read_integer() : 0);
      if (!whole) parts_.skip_next_value();
      if (numbers.size() > most) numbers.pop_front();
    }
    return numbers;
  }

  // A chunk is a fixed count of numbers and one text. The count of the chunks stands in front of the first one.
  void read_chunks() {
    const bool compressed = options_.packing != series::Packing::kUncompressed;
    const size_t head_numbers = compressed ? 10 : 3;
    std::deque<uint64_t> head = read_last_numbers(head_numbers + 1);
    if (parts_.next() == kModuleEnd) return void(parts_.need(!head.empty() && head.back() == 0));
    if (!parts_.need(head.size() == head_numbers + 1)) return;
    uint64_t left = head.front();
    for (head.pop_front(); left > 0 && parts_.need(head.size() == head_numbers); --left) {
      const std::string bytes = parts_.read_string();
      const uint64_t count = head[1];
      compressed ? add_compressed(bytes, count, {head[4], std::bit_cast<double>(head[3])}) : add_plain(bytes, count);
      head = read_last_numbers(head_numbers + 1);
    }
    parts_.need(head.empty());
  }

  void add_compressed(std::string_view bytes, uint64_t count, Sample first) {
    CompressedChunk chunk(bytes, first);
    for (uint64_t i = 0; i < count && parts_.ok(); ++i) {
      const std::optional<Sample> sample = i == 0 ? first : chunk.next();
      if (parts_.need(sample.has_value())) add(*sample);
    }
  }

  void add_plain(std::string_view bytes, uint64_t count) {
    for (Decoder in(bytes); count > 0 && parts_.ok(); --count) {
      const Sample sample{in.u64(), in.fixed<double>()};
      if (parts_.need(in.ok())) add(sample);
    }
  }

  void add(Sample sample) {
    if (!parts_.need(sample.ms >= next_ms_ && sample.ms <= series::kTimeMax)) return;
    next_ms_ = sample.ms + 1;
    ++samples_;
    if (sample.ms >= visible_from_ms_) block_.push_back(sample);
    if (block_.size() == series::kDumpedBlockSamples) hand_over();
  }

  void hand_over() {
    if (!block_.empty() && parts_.ok()) parts_.need(take_(block_));
    block_.clear();
  }

  ModuleParts& parts_;
  series::Options& options_;
  series::Settings& settings_;
  const SampleSink& take_;
  std::string_view beyond_limit_;
  uint64_t stated_samples_ = 0, samples_ = 0, visible_from_ms_ = 0, next_ms_ = 0;
  series::Samples block_;
};

}  // namespace

std::string read_module_series(ModuleParts& parts, uint64_t version, series::Dumped& into,
                               const SampleSink& sample_sink) {
  return ModuleSeriesReader(parts, into, sample_sink).read(version);
}

}  // namespace cairn::server::rdb
