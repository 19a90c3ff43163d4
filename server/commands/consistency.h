// What a client may ask of one command, or of all commands of its connection (docs/using/consistency.md). Pure.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>

namespace cairn::consensus {
enum class Protocol : uint8_t;
}

namespace cairn::server {

enum class Consistency : uint8_t { kDefault, kStrong, kAll, kQuorum, kLocal, kThree, kTwo, kOne, kSession };
inline constexpr std::array<std::string_view, 9> kConsistencyNames{"DEFAULT", "STRONG", "ALL", "QUORUM", "LOCAL",
                                                                   "THREE",   "TWO",    "ONE", "SESSION"};
constexpr std::string_view to_string(Consistency level) { return kConsistencyNames.at(static_cast<size_t>(level)); }
std::optional<Consistency> parse_consistency(std::string_view name);  // The name may be in any case.

// The error for a level that the protocol cannot give. Empty: it can.
std::string_view unsupported_consistency_error(consensus::Protocol protocol, Consistency level);

}  // namespace cairn::server
