// The scripts that this node knows by their SHA-1. Pure.
#pragma once

#include <cstdint>
#include <list>
#include <string>
#include <string_view>
#include <unordered_map>

#include "base/result.h"

namespace cairn::server {

// Scripts of SCRIPT LOAD and those of EVAL have the limits each for themselves. Beyond them, the one of the same kind
// that was used longest ago is forgotten. Clients answer NOSCRIPT by sending the text again.
class ScriptCache {
 public:
  static constexpr size_t kTextBytesMax = 4u << 20;  // of one script or library
  static constexpr size_t kBytesMax = 64u << 20;
  static constexpr size_t kScriptsMax = 10'000;
  static constexpr std::string_view kTooLong = "ERR the script takes more than 4194304 bytes";

  struct Script {
    std::string sha, text;
    uint8_t flags = 0;
    bool loaded = false;  // by SCRIPT LOAD
  };

  // A script stays valid until the next call of these two, or clear(). The message of an error is the client's reply.
  Result<const Script*> load(std::string_view text) { return add(text, true); }
  Result<const Script*> evaluate(std::string_view text) { return add(text, false); }
  const Script* find(std::string_view sha);  // in any case; null: unknown
  void clear() { *this = {}; }
  size_t size() const { return by_sha_.size(); }

 private:
  using Place = std::list<Script>::iterator;
  struct Kind {
    std::list<Script> scripts;  // the one used last is in front
    size_t bytes = 0;
  };

  Kind& kind(bool loaded) { return loaded ? loaded_ : evaluated_; }
  Result<const Script*> add(std::string_view text, bool loaded);
  const Script* use(Place script, bool loaded);

  Kind loaded_, evaluated_;
  std::unordered_map<std::string_view, Place> by_sha_, by_text_;
};

}  // namespace cairn::server
