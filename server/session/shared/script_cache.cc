#include "server/session/shared/script_cache.h"

#include <utility>

#include "base/ascii.h"
#include "server/lua/vm/engine.h"

namespace cairn::server {

Result<const ScriptCache::Script*> ScriptCache::add(std::string_view text, bool by_script_load) {
  if (text.size() > kTextBytesMax) return Error{ErrorCode::kInvalidArgument, std::string(kTooLong)};
  if (const auto known = by_text_.find(text); known != by_text_.end())
    return move_to_front_and_evict(known->second, by_script_load || known->second->loaded);
  CAIRN_TRY(const uint8_t flags, lua::compile_script_and_get_flags(text));
  std::string sha = lua::sha1_hex(text);
  if (by_sha_.contains(sha)) return Error{ErrorCode::kAlreadyExists, "ERR another script has the same SHA-1"};
  Kind& own = kind(by_script_load);
  own.bytes += text.size();
  const Script& script =
      own.scripts.emplace_front(Script{std::move(sha), SharedBytes(std::string(text)), flags, by_script_load});
  by_sha_[script.sha] = by_text_[script.text.view()] = own.scripts.begin();
  return move_to_front_and_evict(own.scripts.begin(), by_script_load);
}

// Moves the script to the front of the LRU list that `loaded` selects, and evicts scripts above that list's limits.
const ScriptCache::Script* ScriptCache::move_to_front_and_evict(Place script, bool loaded) {
  Kind& from = kind(std::exchange(script->loaded, loaded));
  Kind& to = kind(loaded);
  to.scripts.splice(to.scripts.begin(), from.scripts, script);
  from.bytes -= script->text.size();
  for (to.bytes += script->text.size(); to.bytes > kBytesMax || to.scripts.size() > kScriptsMax;
       to.scripts.pop_back()) {
    to.bytes -= to.scripts.back().text.size();
    by_sha_.erase(to.scripts.back().sha);
    by_text_.erase(to.scripts.back().text.view());
  }
  return &*script;
}

const ScriptCache::Script* ScriptCache::find(std::string_view sha) {
  auto found = by_sha_.find(sha);
  if (found == by_sha_.end() && sha.size() == 40) found = by_sha_.find(ascii_lower(sha));
  return found == by_sha_.end() ? nullptr : move_to_front_and_evict(found->second, found->second->loaded);
}

}  // namespace cairn::server
