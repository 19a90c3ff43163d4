// How long one reply may be.
#pragma once

#include <cstddef>
#include <string_view>

namespace cairn::server {

// Bytes of one reply on the wire, wherever it is built or put together. A command whose reply would become longer is
// refused while the reply is being built, and has no effects.
inline constexpr size_t kReplyBytesMax = size_t{256} << 20;
inline constexpr std::string_view kReplyTooLong =
    "ERR the reply would take more than 268435456 bytes; ask for it in parts";
inline constexpr std::string_view kListingTooLong =
    "ERR the reply takes more than 268435456 bytes: use CAIRN.RANGE with a LIMIT, and go on behind its last key";

}  // namespace cairn::server
