// Handles hand-edited text: reads its files, and finds invisible characters.
#pragma once

#include <cstdio>
#include <string>
#include <string_view>

#include "base/result.h"

namespace cairn::config {

// Escapes newlines, control characters and invalid UTF-8 (as \n, \x1b, \u2028), so that untrusted text is safe to put
// into one line of a message or log.
std::string visible(std::string_view text);

// The one reader of the text files that people write: configuration, secrets, passwords, tokens, credentials and users.
// The file must be UTF-8 without zero bytes, and have at most 1 MiB. The result has \n line endings and no byte order
// mark. An error continues a sentence that begins with the file's name. It is kIoError if the file cannot be read.
Result<std::string> read_text(const std::string& path);
Result<std::string> read_text(std::FILE& file);

// Describes the first invisible or space-like Unicode character, as in "a no-break space (U+00A0)", and sets `bytes` to
// it. Returns an empty string if there is none.
std::string describe_unusual_whitespace(std::string_view text, std::string_view& bytes);

// True: `text` begins or ends with a typographic quotation mark, as word processors put it for " and '.
bool has_typographic_quotes(std::string_view text);

}  // namespace cairn::config
