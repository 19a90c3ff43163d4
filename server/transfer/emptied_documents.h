// What becomes of a JSON document when JSON.DEL takes the last item of its root. Redis 8 and Cairn delete its key.
// Older servers and Valkey keep it as {} or [], and their later commands rely on that. Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::server::transfer {

enum class EmptiedDocument : uint8_t { kUnknown, kDeleted, kKept };

// `version` is that of Redis which a source states, such as "7.2.4". Valkey states one below 8.
EmptiedDocument emptied_document_behavior_of(std::string_view version);

// Whether the command is a JSON.DEL whose path may name items of the root.
bool may_empty_document(std::span<const std::string> words);
// Returns a command with the effect of that JSON.DEL, which keeps an emptied document with its expiry.
std::vector<std::string> json_delete_keeping_empty_root(std::span<const std::string> words);

}  // namespace cairn::server::transfer
