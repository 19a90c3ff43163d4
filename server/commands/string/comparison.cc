#include "server/commands/string/comparison.h"

#include <fmt/format.h>

#include "base/ascii.h"
#include "base/checksum.h"

namespace cairn::server {
namespace {
constexpr size_t kDigestLetters = 16;
}  // namespace

std::string digest_of(std::string_view text) { return fmt::format("{:0{}x}", hash64(text), kDigestLetters); }

std::optional<Comparison> Comparison::parse(std::string_view word, std::string_view operand) {
  if (equals_ignoring_case(word, "IFEQ")) return Comparison{false, true, operand};
  if (equals_ignoring_case(word, "IFNE")) return Comparison{false, false, operand};
  if (equals_ignoring_case(word, "IFDEQ")) return Comparison{true, true, operand};
  if (equals_ignoring_case(word, "IFDNE")) return Comparison{true, false, operand};
  return std::nullopt;
}

Answered Comparison::evaluate(EvalContext& ctx, KeyAccess& key, bool& holds) const {
  holds = !wants_equal;
  if (!key.found() || (!of_digest && key.text_size() != operand.size())) return std::nullopt;
  if (of_digest && operand.size() != kDigestLetters) return fail(ctx, "ERR must be exactly 16 hexadecimal characters");
  std::string_view text;
  if (const Answered answered = go_on(ctx, key.read_part(0, key.text_size(), text))) return answered;
  holds = wants_equal == (of_digest ? digest_of(text) == ascii_lower(operand) : text == operand);
  return std::nullopt;
}

}  // namespace cairn::server
