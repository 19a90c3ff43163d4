// cairn-bench series: the bytes a sample of both codecs, and their speed beside memcpy.
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "server/commands/series/codec/block.h"
#include "test/bench/commands.h"

namespace cairn::bench {
namespace {

using server::series::Codec;
using server::series::Samples;

// These are the usual rules of sealing.
constexpr uint64_t kPeriodMs = uint64_t{2} * 60 * 60 * 1000;
constexpr size_t kSealFrom = 240, kSealAt = 1024;
constexpr int kSpeedRounds = 9;

void cut_into_blocks(const std::map<uint64_t, double>& series, std::vector<Samples>& blocks) {
  Samples open;
  for (const auto& [ms, value] : series) {
    if (open.size() == kSealAt || (open.size() >= kSealFrom && ms / kPeriodMs > open.back().ms / kPeriodMs))
      blocks.push_back(std::exchange(open, {}));
    open.push_back({ms, value});
  }
  if (!open.empty()) blocks.push_back(open);
}

// A line "# name" begins a series, and the others are "milliseconds value". The last value of a time counts.
std::vector<Samples> read_blocks(const char* path) {
  std::vector<Samples> blocks;
  std::map<uint64_t, double> series;
  std::ifstream file(path);
  for (std::string line; std::getline(file, line);) {
    char* rest = nullptr;
    const uint64_t ms = std::strtoull(line.c_str(), &rest, 10);
    if (line.starts_with('#')) cut_into_blocks(std::exchange(series, {}), blocks);
    if (rest != line.c_str() && ms <= server::series::kTimeMax) series[ms] = std::strtod(rest, nullptr);
  }
  cut_into_blocks(series, blocks);
  return blocks;
}

// The median, in millions of samples a second.
template <class Work>
double speed_of(size_t samples, Work work) {
  std::vector<double> speeds;
  for (int round = 0; round < kSpeedRounds; ++round) {
    const auto start = std::chrono::steady_clock::now();
    work();
    const std::chrono::duration<double, std::micro> time = std::chrono::steady_clock::now() - start;
    speeds.push_back(static_cast<double>(samples) / time.count());
  }
  std::ranges::sort(speeds);
  return speeds[speeds.size() / 2];
}

bool measure_codec(const std::string& set, const std::vector<Samples>& blocks, Codec codec) {
  size_t samples = 0, bytes = 0;
  for (const Samples& block : blocks) samples += block.size();
  std::vector<std::string> sealed(blocks.size());
  const double encoding = speed_of(samples, [&] {
    for (size_t i = 0; i < blocks.size(); ++i) {
      sealed[i].clear();
      append_encoded_sample_block(sealed[i], blocks[i], codec);
    }
  });
  Samples scratch;
  const auto decodes = [&](const std::string& block) {
    scratch.clear();
    return decode_block(block, scratch);
  };
  const double decoding = speed_of(samples, [&] { std::ranges::for_each(sealed, decodes); });
  const double copying = speed_of(samples, [&] {
    for (const Samples& block : blocks) scratch.assign(block.begin(), block.end());
  });
  for (size_t i = 0; i < blocks.size(); ++i) {
    if (!decodes(sealed[i]) || scratch != blocks[i]) return false;
    bytes += sealed[i].size();
  }
  std::printf("%s,%s,%zu,%.3f,%.1f,%.0f,%.0f\n", set.c_str(), codec == Codec::kGorilla ? "gorilla" : "decimal", samples,
              static_cast<double>(bytes) / static_cast<double>(samples), encoding, decoding, copying);
  return true;
}

}  // namespace

int run_series(int argc, char** argv) {
  if (argc == 0) return kUsage;
  std::puts("set,codec,samples,bytes_per_sample,encode_million_per_s,decode_million_per_s,memcpy_million_per_s");
  for (const char* path : std::span(argv, static_cast<size_t>(argc))) {
    const std::vector<Samples> blocks = read_blocks(path);
    const std::string set = std::filesystem::path(path).stem();
    const char* problem = blocks.empty() ? "it has no line \"milliseconds value\"" : nullptr;
    for (const Codec codec : {Codec::kGorilla, Codec::kDecimal}) {
      if (problem == nullptr && !measure_codec(set, blocks, codec)) problem = "a block came back changed";
    }
    if (problem == nullptr) continue;
    (void)std::fprintf(stderr, "%s: %s\n", path, problem);
    return 1;
  }
  return 0;
}

}  // namespace cairn::bench
