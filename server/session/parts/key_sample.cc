#include "server/session/parts/key_sample.h"

#include <algorithm>
#include <map>
#include <set>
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
};
struct KeySampleReport {
  uint64_t window_us = 0, commands = 0;
  std::vector<SampledKey> keys;
};
template <class Io>
void fields(Io& io, SampledKey& key) {
  io(key.keyspace, key.database, key.name, key.samples);
}
template <class Io>
void fields(Io& io, KeySampleReport& report) {
  io(report.window_us, report.commands, report.keys);
}

}  // namespace

// A sample is its time, its place and its keys. A 1 precedes each key, and a 0 ends the list.
void KeySample::record(const CommandSpec& spec, Argv argv, KeyPlace place, Instant now) {
  countdown_ = kEvery;
  put_u64(newer_, now);
  put_u32(newer_, place.keyspace.value);
  put_u8(newer_, place.database);
  size_t keys = 0;
  for_each_key(spec, argv, [&](std::string_view key) {
    if (key.size() > kKeyBytesMax || ++keys > kKeysOfCommandMax) return;
    put_u8(newer_, 1);
    put_bytes(newer_, key);
  });
  put_u8(newer_, 0);
  if (newer_.size() < kSampleGenerationBytes) return;
  dropped_until_ = std::exchange(older_until_, now);
  older_.swap(newer_);
  newer_.clear();
}

std::string KeySample::report(Instant now) const {
  const Instant since = std::max(dropped_until_, now - std::min(now, kWindow));
  KeySampleReport report{.window_us = std::max<uint64_t>((now - since) / kMicrosecond, 1), .keys = {}};
  std::map<std::tuple<uint32_t, uint8_t, std::string_view>, uint64_t> samples;
  for (const std::string* generation : {&older_, &newer_}) {
    for (Decoder in(*generation); !in.at_end();) {
      const Instant at = in.u64();
      const uint32_t keyspace = in.u32();
      const uint8_t database = in.u8();
      std::set<std::string_view> keys;  // A transaction may name a key several times.
      while (in.u8() != 0) keys.insert(in.bytes());
      if (at < since) continue;
      ++report.commands;
      for (const std::string_view key : keys) ++samples[{keyspace, database, key}];
    }
  }
  for (const auto& [key, count] : samples)
    report.keys.push_back({std::get<0>(key), std::get<1>(key), std::string(std::get<2>(key)), count});
  std::ranges::stable_sort(report.keys, std::greater(), &SampledKey::samples);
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
      rate += rate_of_sample * static_cast<double>(key.samples);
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
