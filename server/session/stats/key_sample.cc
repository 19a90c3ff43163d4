#include "server/session/stats/key_sample.h"

#include <algorithm>
#include <map>
#include <tuple>

#include "base/codec.h"
#include "base/fields.h"
#include "server/commands/keys.h"

namespace cairn::server {
namespace {

constexpr size_t kSampleGenerationBytes = 128U << 10;
constexpr size_t kSampledKeysReported = 200;
constexpr uint64_t kSamplesOfBusyKeyMin = 3;
constexpr uint8_t kKeySampleFormat = 1;

struct SampledKey {
  uint64_t keyspace = 0, database = 0;
  std::string name;
  uint64_t samples = 0;
  uint64_t weight = 0;  // The number of sampled commands that the samples stand for.
};
struct KeySampleReport {
  uint64_t window_us = 0, commands = 0;
  std::vector<SampledKey> keys;
};
template <class Io>
void fields(Io& io, SampledKey& key) {
  io(key.keyspace, key.database, key.name, key.samples, key.weight);
}
template <class Io>
void fields(Io& io, KeySampleReport& report) {
  io(report.window_us, report.commands, report.keys);
}

// Among very many equally cold keys, some are sampled several times by chance. Their counts have a Poisson
// distribution, whose mean follows from the keys with one and with two samples. Returns the lowest count that chance
// rarely reaches.
uint64_t lowest_count_above_chance(std::span<const SampledKey> keys) {
  constexpr double kChanceKeysAccepted = 0.002, kMeanMax = 4;
  auto expected = static_cast<double>(std::ranges::count(keys, 1U, &SampledKey::samples));
  const auto twice = static_cast<double>(std::ranges::count(keys, 2U, &SampledKey::samples));
  // A few keys with one sample are no crowd, and the other nodes may have more samples of them.
  if (expected < static_cast<double>(kSampledKeysReported)) return 1;
  const double mean = std::min(2 * twice / expected, kMeanMax);
  uint64_t count = 1;
  while (expected > kChanceKeysAccepted) expected *= mean / static_cast<double>(++count);
  return count;
}

}  // namespace

// A sample is its time, its place, the weight of its keys, their number and the keys.
void KeySample::record(const CommandSpec& spec, Argv argv, KeyPlace place, Instant now) {
  put_u64(newer_, now);
  put_u32(newer_, place.keyspace.value);
  put_u8(newer_, place.database);
  keys_.clear();
  for_each_key(spec, argv, [this](std::string_view key) {
    if (key.size() <= kKeyBytesMax) keys_.push_back(key);
  });
  std::ranges::sort(keys_);
  keys_.erase(std::ranges::unique(keys_).begin(), keys_.end());  // A transaction may name a key several times.
  const size_t stride = std::max<size_t>((keys_.size() + kKeysOfCommandMax - 1) / kKeysOfCommandMax, 1);
  const size_t first = stride > 1 ? sampler_.random_below(static_cast<uint32_t>(stride)) : 0;
  put_varint(newer_, stride);
  put_varint(newer_, (keys_.size() - first + stride - 1) / stride);
  for (size_t i = first; i < keys_.size(); i += stride) put_bytes(newer_, keys_[i]);
  if (keys_.size() > kSampledKeysReported) keys_ = decltype(keys_)();
  if (newer_.size() < kSampleGenerationBytes) return;
  dropped_until_ = std::exchange(older_until_, now);
  older_.swap(newer_);
  newer_.clear();
}

std::string KeySample::report(Instant now) const {
  const Instant since = std::max(dropped_until_, now - std::min(now, kWindow));
  KeySampleReport report{.window_us = std::max<uint64_t>((now - since) / kMicrosecond, 1), .keys = {}};
  std::map<std::tuple<uint32_t, uint8_t, std::string_view>, SampledKey> samples;
  for (const std::string* generation : {&older_, &newer_}) {
    for (Decoder in(*generation); !in.at_end();) {
      const Instant at = in.u64();
      const uint32_t keyspace = in.u32();
      const uint8_t database = in.u8();
      const uint64_t weight = in.varint();
      report.commands += at < since ? 0 : 1;
      for (uint64_t left = in.varint(); left > 0; --left) {
        const std::string_view name = in.bytes();
        if (at < since) continue;
        SampledKey& key = samples[{keyspace, database, name}];
        ++key.samples;
        key.weight += weight;
      }
    }
  }
  for (const auto& [key, sum] : samples)
    report.keys.push_back({std::get<0>(key), std::get<1>(key), std::string(std::get<2>(key)), sum.samples, sum.weight});
  std::erase_if(report.keys,
                [min = lowest_count_above_chance(report.keys)](const SampledKey& key) { return key.samples < min; });
  std::ranges::stable_sort(report.keys, std::greater(), &SampledKey::weight);
  report.keys.resize(std::min(report.keys.size(), kSampledKeysReported));
  return encode_fields(kKeySampleFormat, report);
}

BusyKeys KeySample::merge_reports(std::span<const std::string> reports) {
  BusyKeys busy;
  std::map<std::tuple<uint64_t, uint64_t, std::string>, std::pair<uint64_t, double>> sums;  // Samples, and their rate.
  for (const std::string& bytes : reports) {
    auto report = decode_fields<KeySampleReport>(kKeySampleFormat, bytes);
    if (!report || report->window_us == 0) continue;
    const double rate_of_sample = kEvery * 1e6 / static_cast<double>(report->window_us);
    busy.commands_per_second += rate_of_sample * static_cast<double>(report->commands);
    for (SampledKey& key : report->keys) {
      auto& [samples, rate] = sums[{key.keyspace, key.database, std::move(key.name)}];
      samples += key.samples;
      rate += rate_of_sample * static_cast<double>(key.weight);
    }
  }
  for (const auto& [key, sum] : sums) {
    const auto& [keyspace, database, name] = key;
    if (sum.first >= kSamplesOfBusyKeyMin)
      busy.keys.push_back(
          {KeyspaceId{static_cast<uint32_t>(keyspace)}, static_cast<uint32_t>(database), name, sum.second});
  }
  std::ranges::stable_sort(busy.keys, std::greater(), &BusyKeys::Key::commands_per_second);
  return busy;
}

}  // namespace cairn::server
