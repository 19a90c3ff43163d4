// Handles hand-edited text: the encodings that editors save, and invisible characters.
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"

namespace cairn::config {

// Escapes newlines, control characters and invalid UTF-8 (as \n, \x1b, \u2028), so that untrusted text is safe to put
// into one line of a message or log.
std::string visible(std::string_view text);

inline constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";

// Reads a small UTF-8 or UTF-16 file, and returns UTF-8 with \n line endings and no byte order mark. Invalid UTF-8 is
// kept, and errors omit the path. Sets `*marked` if the file began with kByteOrderMark.
Result<std::string> read_text(const std::string& path, bool* had_byte_order_mark = nullptr);

// Place of the first byte that is not UTF-8; npos: there is none.
size_t find_invalid_utf8_offset(std::string_view text);

// Describes the first invisible or space-like Unicode character, as in "a no-break space (U+00A0)", and sets `bytes` to
// it. Returns an empty string if there is none.
std::string describe_unusual_whitespace(std::string_view text, std::string_view& bytes);

// True: `text` begins or ends with a typographic quotation mark, as word processors put it for " and '.
bool has_typographic_quotes(std::string_view text);

}  // namespace cairn::config
