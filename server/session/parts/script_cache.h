// The scripts that this node knows by their SHA-1. Pure.
#pragma once

#include <cstdint>
#include <list>
#include <string>
#include <string_view>
#include <unordered_map>

#include "base/result.h"

namespace cairn::server {

// It forgets the script that was used longest ago. Clients answer NOSCRIPT by sending the text again.
class ScriptCache {
 public:
  static constexpr size_t kTextBytesMax = 4u << 20;  // of one script or library
  static constexpr size_t kBytesMax = 64u << 20;
  static constexpr size_t kScriptsMax = 10'000;
  static constexpr std::string_view kTooLong = "ERR the script takes more than 4194304 bytes";

  struct Script {
    std::string sha, text;
    uint8_t flags = 0;
  };

  // A script stays valid until the next load() or clear(). The message of an error is the client's reply.
  Result<const Script*> load(std::string_view text);
  const Script* find(std::string_view sha);  // in any case; null: unknown
  void clear() { *this = {}; }
  size_t size() const { return scripts_.size(); }

 private:
  std::list<Script> scripts_;  // the one used last is in front
  std::unordered_map<std::string_view, std::list<Script>::iterator> by_sha_, by_text_;
  size_t bytes_ = 0;
};

}  // namespace cairn::server
