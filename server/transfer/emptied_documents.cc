#include "server/transfer/emptied_documents.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/text.h"
#include "server/commands/json/path.h"

namespace cairn::server::transfer {

EmptiedDocument emptied_document_behavior_of(std::string_view version) {
  constexpr uint64_t kFirstThatDeletes = 8;
  uint64_t major = 0;
  if (!parse_whole_text(version.substr(0, version.find('.')), major)) return EmptiedDocument::kUnknown;
  return major < kFirstThatDeletes ? EmptiedDocument::kKept : EmptiedDocument::kDeleted;
}

bool may_empty_document(std::span<const std::string> words) {
  if (words.size() != 3 ||
      !(equals_ignoring_case(words[0], "JSON.DEL") || equals_ignoring_case(words[0], "JSON.FORGET")))
    return false;
  const Result<json::Path> path = json::Path::parse(words[2]);
  // A descent may stay where it is. Every other step goes one level down.
  const auto goes_down = [](const json::Step& step) { return step.kind != json::Step::Kind::kDescend; };
  return path && !path->steps.empty() && std::ranges::count_if(path->steps, goes_down) <= 1;
}

std::vector<std::string> json_delete_keeping_empty_root(std::span<const std::string> words) {
  constexpr std::string_view kScript = R"lua(
local key = KEYS[1]
local expiry = redis.call('PEXPIRETIME', key)
if expiry == -2 then return 0 end
local is_array = redis.call('JSON.ARRLEN', key, '$')[1]
local deleted = redis.call('JSON.DEL', key, ARGV[1])
if redis.call('EXISTS', key) == 0 then
  redis.call('JSON.SET', key, '$', is_array and '[]' or '{}')
  if expiry >= 0 then redis.call('PEXPIREAT', key, string.format('%.0f', expiry)) end
end
return deleted)lua";
  return {"EVAL", std::string(kScript), "1", words[1], words[2]};
}

}  // namespace cairn::server::transfer
