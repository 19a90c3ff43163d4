#include "server/session/input/lookahead.h"

#include <array>

#include "server/resp/parser.h"

namespace cairn::server {

void Lookahead::look(bool on_followers) {
  std::array<std::string_view, kCommandsMax> keys;
  std::array<uint16_t, kCommandsMax> slots{};
  size_t count = 0;
  std::string_view rest = places_.by_slot_alone() ? input_.view() : std::string_view();
  std::string_view known_name;
  std::string_view last_key;
  bool has_key = false;
  for (size_t command = 0; command < kCommandsMax; ++command) {
    std::string_view name;
    std::string_view key;
    const size_t bytes = RequestParser::read_usual(rest, [&](size_t index, std::string_view word) {
      if (index <= 1) (index == 0 ? name : key) = word;
    });
    if (bytes == 0) break;
    rest.remove_prefix(bytes);
    if (key == std::exchange(last_key, key)) continue;
    if (name != std::exchange(known_name, name)) {
      const CommandSpec* spec = find_command(name);
      has_key = spec != nullptr && spec->place == CommandPlace::kRange && spec->first_key == 1;
    }
    if (!has_key) continue;
    slots.at(count) = sharding::key_slot(key);
    keys.at(count++) = key;
  }
  seen_ = input_.consumed() + input_.size() - rest.size();
  if (count > 1) sink_.expect(places_.selection().keyspace, Argv(keys).first(count), slots, on_followers);
}

}  // namespace cairn::server
