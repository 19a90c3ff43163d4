// The conditions on the value of a string: IFEQ, IFNE, IFDEQ and IFDNE.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/commands/key_access.h"

namespace cairn::server {

std::string digest_of(std::string_view text);  // Returns the digest as DIGEST answers it.

struct Comparison {
  bool of_digest = false;
  bool wants_equal = true;
  std::string_view operand;

  static std::optional<Comparison> parse(std::string_view word, std::string_view operand);
  bool is_like(const Comparison& other) const {
    return of_digest == other.of_digest && wants_equal == other.wants_equal;
  }
  // Sets `holds` to whether the condition is true for the key. The key must be a loaded string, or absent; an absent
  // key equals no value.
  Answered evaluate(EvalContext& ctx, KeyAccess& key, bool& holds) const;
};

}  // namespace cairn::server
