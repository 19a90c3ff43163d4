// PROGRAM RUNS LAST_INPUT FOLDER...
//
// Runs a fuzz target without libFuzzer: first on the files of the folders, and then on seeded mutations of them. The
// inputs are the same each time. If the target crashes, the file LAST_INPUT has the input that it was given.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "test/fuzz/check.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size);

namespace cairn::fuzz {
namespace {

// Lengths and counts at which parsers tend to go wrong, as text and as varints, and the separators of text protocols.
constexpr auto kTokens = std::to_array<std::string_view>(
    {"-1", "0", "255", "65536", "2147483648", "9223372036854775807", "18446744073709551616", "\xff\xff\xff\xff",
     "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", "\x80\x80\x80\x80\x08", "\r\n", "\n", " ", "\"", "\\"});

std::vector<std::string> read_seeds(std::span<char*> folders) {
  std::vector<std::string> seeds;
  for (const char* folder : folders) {
    for (const auto& entry : std::filesystem::directory_iterator(folder)) {
      std::ifstream file(entry.path(), std::ios::binary);
      seeds.emplace_back(std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>());
    }
  }
  std::ranges::sort(seeds);  // The order of a folder differs between machines.
  return seeds;
}

// Most bytes are small, because binary formats use them for types, flags and lengths. Uniform bytes would nearly always
// be refused at the first field.
char draw_byte(Random& random) {
  constexpr auto kBounds = std::to_array<uint64_t>({1, 2, 4, 32, 256});
  return static_cast<char>(random.below(kBounds[random.below(kBounds.size())]));
}

std::string draw_bytes(Random& random, size_t count) {
  std::string bytes(count, '\0');
  std::ranges::generate(bytes, [&] { return draw_byte(random); });
  return bytes;
}

void mutate(std::string& input, std::string_view other, Random& random) {
  const size_t at = random.below(input.size() + 1);
  const size_t length = 1 + random.below(random.below(4) == 0 ? 64 : 4);
  switch (random.below(6)) {
    case 0: input.replace(at, 1, draw_bytes(random, 1)); break;
    case 1: input.insert(at, draw_bytes(random, length)); break;
    case 2: input.erase(at, length); break;
    case 3: input.replace(at, random.below(2), kTokens[random.below(kTokens.size())]); break;
    case 4: input.insert(at, other.substr(random.below(other.size() + 1), length)); break;
    default: input.resize(at);
  }
}

std::string draw_input(std::span<const std::string> seeds, Random& random) {
  if (seeds.empty() || random.below(4) == 0) return draw_bytes(random, random.below(1 + random.below(128)));
  std::string input = seeds[random.below(seeds.size())];
  for (uint64_t left = 1 + random.below(3); left > 0; --left) mutate(input, seeds[random.below(seeds.size())], random);
  return input;
}

void run_target(std::string_view input, int last_input_file) {
  const auto size = static_cast<ssize_t>(input.size());
  check(pwrite(last_input_file, input.data(), input.size(), 0) == size && ftruncate(last_input_file, size) == 0,
        "the input cannot be saved");
  LLVMFuzzerTestOneInput(reinterpret_cast<const uint8_t*>(input.data()), input.size());
}

int run(std::span<char*> arguments) {
  check(arguments.size() >= 3, "the arguments are RUNS LAST_INPUT FOLDER...");
  const size_t runs = std::strtoull(arguments[1], nullptr, 10);
  const std::vector<std::string> seeds = read_seeds(arguments.subspan(3));
  const int last_input_file = open(arguments[2], O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
  std::printf("%zu seeds and %zu mutations; the last input is in %s\n", seeds.size(), runs, arguments[2]);
  std::fflush(stdout);
  for (const std::string& seed : seeds) run_target(seed, last_input_file);
  SeededRandom random(1);
  for (size_t done = 0; done < runs; ++done) run_target(draw_input(seeds, random), last_input_file);
  close(last_input_file);
  return 0;
}

}  // namespace
}  // namespace cairn::fuzz

int main(int argc, char** argv) { return cairn::fuzz::run({argv, static_cast<size_t>(argc)}); }
