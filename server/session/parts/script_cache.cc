#include "server/session/parts/script_cache.h"

#include "base/ascii.h"
#include "server/lua/vm/engine.h"

namespace cairn::server {

Result<const ScriptCache::Script*> ScriptCache::load(std::string_view text) {
  if (text.size() > kTextBytesMax) return Error{ErrorCode::kInvalidArgument, std::string(kTooLong)};
  if (const auto known = by_text_.find(text); known != by_text_.end()) return find(known->second->sha);
  CAIRN_TRY(const uint8_t flags, lua::check_script(text));
  std::string sha = lua::sha1_hex(text);
  if (by_sha_.contains(sha)) return Error{ErrorCode::kAlreadyExists, "ERR another script has the same SHA-1"};
  for (bytes_ += text.size(); bytes_ > kBytesMax || size() == kScriptsMax; scripts_.pop_back()) {
    bytes_ -= scripts_.back().text.size();
    by_sha_.erase(scripts_.back().sha);
    by_text_.erase(scripts_.back().text);
  }
  const Script& script = scripts_.emplace_front(Script{std::move(sha), std::string(text), flags});
  by_sha_[script.sha] = by_text_[script.text] = scripts_.begin();
  return &script;
}

const ScriptCache::Script* ScriptCache::find(std::string_view sha) {
  auto found = by_sha_.find(sha);
  if (found == by_sha_.end() && sha.size() == 40) found = by_sha_.find(ascii_lower(sha));
  if (found == by_sha_.end()) return nullptr;
  scripts_.splice(scripts_.begin(), scripts_, found->second);
  return &scripts_.front();
}

}  // namespace cairn::server
