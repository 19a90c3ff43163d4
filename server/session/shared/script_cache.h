// The scripts that this node knows by their SHA-1. Pure.
#pragma once

#include <cstdint>
#include <list>
#include <string>
#include <string_view>
#include <unordered_map>

#include "base/bytes.h"
#include "base/result.h"

namespace cairn::server {

// Keeps two LRU lists, one for scripts of SCRIPT LOAD and one for those of EVAL, and each list has the limits to
// itself. Forgetting a script is safe, because clients answer NOSCRIPT by sending its text again.
class ScriptCache {
 public:
  static constexpr size_t kTextBytesMax = 4u << 20;  // The largest text of one script or library.
  static constexpr size_t kBytesMax = 64u << 20;
  static constexpr size_t kScriptsMax = 10'000;
  static constexpr std::string_view kTooLong = "ERR the script takes more than 4194304 bytes";

  struct Script {
    std::string sha;
    SharedBytes text;  // The calls of the script share it, in queues and for retries.
    uint8_t flags = 0;
    bool loaded = false;  // SCRIPT LOAD has brought this script, and not only EVAL.
  };

  // Both add a script. The pointer is valid until the next load(), evaluate() or clear(). The message of an error is
  // the client's reply.
  Result<const Script*> load(std::string_view text) { return add(text, true); }
  Result<const Script*> evaluate(std::string_view text) { return add(text, false); }
  // Takes the SHA-1 in either letter case. Returns null if the script is unknown.
  const Script* find(std::string_view sha);
  void clear() { *this = {}; }
  size_t size() const { return by_sha_.size(); }

 private:
  using Place = std::list<Script>::iterator;
  struct Kind {
    std::list<Script> scripts;  // The script that was used last comes first.
    size_t bytes = 0;
  };

  Kind& kind(bool loaded) { return loaded ? loaded_ : evaluated_; }
  Result<const Script*> add(std::string_view text, bool by_script_load);
  const Script* move_to_front_and_evict(Place script, bool loaded);

  Kind loaded_, evaluated_;
  std::unordered_map<std::string_view, Place> by_sha_, by_text_;
};

}  // namespace cairn::server
