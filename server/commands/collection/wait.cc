#include "server/commands/collection/wait.h"

#include <algorithm>
#include <cmath>

#include "server/commands/arguments.h"
#include "server/commands/keys.h"

namespace cairn::server {
namespace {
constexpr std::string_view kNegativeTimeout = "ERR timeout is negative";
constexpr std::string_view kHugeTimeout = "ERR timeout is out of range";
// Leaves room for the current time, which Redis adds to a timeout.
constexpr int64_t kTimeoutMaxMs = INT64_MAX - (int64_t{1} << 41);

bool parse_xread_blocking_options(Argv argv, Wait& wait) {
  bool blocks = false;
  for (size_t at = 1; at + 2 * wait.keys.size() + 2 < argv.size(); ++at) {
    if (equals_ignoring_case(argv[at], "GROUP")) {
      wait.group = argv[at + 1];
      at += 2;
    } else if (equals_ignoring_case(argv[at], "BLOCK")) {
      blocks = parse_timeout_ms(argv[++at], wait.timeout_ms).empty();
    } else if (int64_t ms = 0; equals_ignoring_case(argv[at], "CLAIM") && parse_integer(argv[++at], ms)) {
      wait.claim_idle_ms = static_cast<uint64_t>(ms);
    }
  }
  return blocks;
}
}  // namespace

std::optional<Duration> Wait::recheck_interval() const {
  return claim_idle_ms.transform(
      [](uint64_t ms) -> Duration { return std::clamp<uint64_t>(ms / 10, 100, 1000) * kMillisecond; });
}

std::string Wait::line(uint8_t database) const {
  if (!takes()) return {};
  std::string name = std::string(1, static_cast<char>(database)).append(to_string(type));
  // Only the first client of a line is woken, so all clients of a line must be able to claim the same entries.
  if (claim_idle_ms) name += std::to_string(*claim_idle_ms);
  if (group) name.append(":").append(*group);
  return name;
}

std::string_view parse_timeout_seconds(std::string_view text, uint64_t& ms) {
  long double seconds = 0;
  if (!parse_float(text, seconds)) return "ERR timeout is not a float or out of range";
  const long double rounded = std::ceil(seconds * 1000);
  if (rounded < 0 || rounded > INT64_MAX) return kNegativeTimeout;  // Redis' number wraps around
  ms = static_cast<uint64_t>(rounded);
  return rounded > kTimeoutMaxMs ? kHugeTimeout : "";
}

std::string_view parse_timeout_ms(std::string_view text, uint64_t& ms) {
  int64_t number = 0;
  if (!parse_integer(text, number)) return "ERR timeout is not an integer or out of range";
  if (number < 0) return kNegativeTimeout;
  ms = static_cast<uint64_t>(number);
  return number > kTimeoutMaxMs ? kHugeTimeout : "";
}

std::optional<Wait> parse_blocking_wait(const CommandSpec& spec, Argv argv) {
  if ((spec.flags & kBlocking) == 0) return std::nullopt;
  Wait wait;
  const bool movable = spec.first_key == 0;
  wait.keys =
      movable ? find_movable_keys(spec.movable_keys, argv) : argv.subspan(1, spec.last_key < 0 ? argv.size() - 2 : 1);
  if ((spec.categories & kAclSortedSet) != 0) wait.type = ValueType::kSortedSet;
  if ((spec.categories & kAclStream) != 0) wait.type = ValueType::kStream;
  const bool blocks = wait.type == ValueType::kStream
                          ? parse_xread_blocking_options(argv, wait)
                          : parse_timeout_seconds(movable ? argv[1] : argv.back(), wait.timeout_ms).empty();
  return blocks && !wait.keys.empty() ? std::optional(wait) : std::nullopt;
}

std::vector<std::string_view> narrow_command_to_key(const CommandSpec& spec, Argv argv, const Wait& wait, size_t key) {
  std::vector<std::string_view> words(argv.data(), wait.keys.data());
  Argv rest = argv.subspan(words.size() + wait.keys.size());
  if (wait.type == ValueType::kStream) rest = rest.subspan(key, 1);  // Keep only the id that belongs to this stream.
  if (spec.movable_keys.kind == MovableKeys::Kind::kCounted) words.back() = "1";
  words.push_back(wait.keys[key]);
  words.insert(words.end(), rest.begin(), rest.end());
  return words;
}

}  // namespace cairn::server
