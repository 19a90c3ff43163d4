#include "server/session/pipeline_prefetcher.h"

#include <array>

#include "server/resp/parser.h"

namespace cairn::server {

void PipelinePrefetcher::look(bool on_followers) {
  std::array<std::string_view, kCommandsMax> keys;
  std::array<uint16_t, kCommandsMax> slots{};
  size_t count = 0;
  std::array<std::string_view, kCommandsMax> members;  // of `collection`
  size_t member_count = 0;
  std::string_view collection;
  std::string_view rest = places_.by_slot_alone() ? input_.view() : std::string_view();
  std::string_view known_name;
  std::string_view last_key;
  const CommandSpec* spec = nullptr;  // of that name, if its first argument is a key
  for (size_t command = 0; command < kCommandsMax; ++command) {
    std::string_view name;
    std::string_view key;
    std::string_view last_word;
    const size_t bytes = RequestParser::read_usual(rest, [&](size_t index, std::string_view word) {
      if (index <= 1) (index == 0 ? name : key) = word;
      last_word = word;
    });
    if (bytes == 0) break;
    rest.remove_prefix(bytes);
    if (name != std::exchange(known_name, name)) {
      spec = find_command(name);
      if (spec != nullptr && (spec->place != CommandPlace::kRange || spec->first_key != 1)) spec = nullptr;
    }
    if (spec == nullptr) continue;
    if ((spec->flags & kEndsWithMember) != 0) {
      if (member_count <= 1 && key != std::exchange(collection, key)) member_count = 0;
      if (key == collection) members.at(member_count++) = last_word;
    }
    if (key == std::exchange(last_key, key)) continue;
    slots.at(count) = sharding::key_slot(key);
    keys.at(count++) = key;
  }
  seen_ = input_.consumed() + input_.size() - rest.size();
  const KeyspaceId keyspace = places_.selection().keyspace;
  if (count > 1) sink_.expect(keyspace, Argv(keys).first(count), slots, on_followers);
  if (member_count <= 1) return;
  sink_.expect_members({keyspace, sharding::key_slot(collection)}, collection, Argv(members).first(member_count),
                       on_followers);
}

}  // namespace cairn::server
