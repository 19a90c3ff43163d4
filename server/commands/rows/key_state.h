// The results of reading a key, or a part of its value.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

namespace cairn::server {

enum class [[nodiscard]] KeyState : uint8_t{
    kFound,   kAbsent, kNeedsRows,
    kCorrupt,  // the evaluator answers kCorruptRow and leaves the row alone
    kTooLong,  // only of reads of a string: the evaluator answers kTooLongToRead
};

using PieceVisit = std::function<void(uint64_t offset, std::string_view piece)>;

}  // namespace cairn::server
