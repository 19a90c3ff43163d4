// Compares encoders and decoders with a file in test/data/golden. A line of that file has a sample's name, its bytes,
// and a hash of what the decoder makes of each truncation and of seeded mutations of them. With CAIRN_REWRITE=1 the
// file is written anew.
#pragma once

#include <fmt/format.h>

#include <array>
#include <catch2/catch.hpp>
#include <cstdlib>
#include <fstream>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/checksum.h"
#include "base/random.h"
#include "test/support/source_tree.h"

namespace cairn::test {

class GoldenFormats {
 public:
  template <class T>
  void add(std::string_view name, const T& sample) {
    add(name, sample, std::mem_fn(&T::encode), &T::decode);
  }
  void add(std::string_view name, const auto& sample, auto encode, auto decode) {
    add_line(name, encode(sample), [&](std::string_view bytes) {
      const auto decoded = decode(bytes);
      return decoded ? std::optional(encode(*decoded)) : std::nullopt;
    });
  }

  void compare_with(const std::string& name) const {
    const std::string path = in_source_tree("test/data/golden/" + name);
    if (std::getenv("CAIRN_REWRITE") != nullptr) {
      std::ofstream file(path);
      for (const std::string& line : lines_) file << line << '\n';
    }
    std::vector<std::string> stored;
    std::ifstream file(path);
    for (std::string line; std::getline(file, line);) stored.push_back(line);
    REQUIRE(stored.size() == lines_.size());
    for (size_t i = 0; i < stored.size(); ++i) CHECK(lines_[i] == stored[i]);
  }

 private:
  static constexpr int kMutations = 1000;
  static constexpr size_t kShownBytesMax = 512;
  // Decodes the bytes and encodes the result. Returns nullopt if the decoder refuses them.
  using Recode = std::function<std::optional<std::string>(std::string_view)>;

  // Replaces, inserts or removes up to three bytes. Half of the new ones are at the edges of counts, flags and varints.
  static std::string mutated(std::string bytes, Random& random) {
    constexpr std::array<uint8_t, 8> kEdges{0, 1, 2, 3, 0x7f, 0x80, 0xfe, 0xff};
    for (uint64_t left = random.between(1, 3); left > 0; --left) {
      const auto byte = static_cast<char>(random.chance(0.5) ? kEdges.at(random.below(kEdges.size())) : random.next());
      const uint64_t at = random.below(bytes.size() + 1), removed = random.below(2);
      bytes.replace(at, removed, removed == 0 || random.chance(0.8) ? 1 : 0, byte);
    }
    return bytes;
  }

  void add_line(std::string_view name, const std::string& bytes, const Recode& recode) {
    INFO(name);
    CHECK(recode(bytes) == bytes);
    uint64_t hash = 0;
    const auto note = [&](std::string_view input) {
      const auto output = recode(input);
      hash = hash64(output ? "accepted " + *output : "refused", hash);
    };
    for (size_t size = 0; size < bytes.size(); ++size) note(std::string_view(bytes).substr(0, size));
    SeededRandom random(1);
    for (int i = 0; i < kMutations; ++i) note(mutated(bytes, random));
    std::string shown;
    for (const char byte : bytes.substr(0, kShownBytesMax)) shown += fmt::format("{:02x}", static_cast<uint8_t>(byte));
    if (bytes.size() > kShownBytesMax) shown = fmt::format("{}-bytes-with-hash-{:016x}", bytes.size(), hash64(bytes));
    lines_.push_back(fmt::format("{} {} {:016x}", name, shown, hash));
  }

  std::vector<std::string> lines_;
};

}  // namespace cairn::test
