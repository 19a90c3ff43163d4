// Files of this folder that are part of the binary; cmake/EmbedText.cmake writes the definitions.
#pragma once

#include <string_view>

namespace cairn::server {

extern const std::string_view kSchemasJson;
extern const std::string_view kConsoleHtml;
extern const std::string_view kConsoleCss;
extern const std::string_view kConsoleJs;
extern const std::string_view kConsoleIcon;
extern const std::string_view kProtocolsHtml;
extern const std::string_view kProtocolsJs;
extern const std::string_view kProtocolsJson;

}  // namespace cairn::server
