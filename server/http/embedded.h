// Files that are part of the binary; cmake/EmbedText.cmake writes the definition.
#pragma once

#include <span>
#include <string_view>

namespace cairn::server {

struct EmbeddedFile {
  std::string_view path;  // below server/
  std::string_view text;
};

std::span<const EmbeddedFile> embedded_files();

// Empty if there is no such file.
inline std::string_view embedded_file(std::string_view path) {
  for (const EmbeddedFile& file : embedded_files())
    if (file.path == path) return file.text;
  return {};
}

}  // namespace cairn::server
