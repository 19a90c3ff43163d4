#include "server/session/pipeline_prefetcher.h"

#include "server/resp/parser.h"

namespace cairn::server {
namespace {
[[gnu::always_inline]] inline bool has_key_as_first_argument(const CommandSpec* spec) {
  return spec != nullptr && spec->place == CommandPlace::kRange && spec->first_key == 1 && !has_subcommands(*spec);
}

// These commands replace their key without reading it, unless they have options.
bool overwrites_without_reading(const CommandSpec& spec) {
  return spec.name == "SET" || spec.name == "SETEX" || spec.name == "PSETEX";
}
}  // namespace

void PipelinePrefetcher::prepare(PreparedRun& run) {
  run.next_ = run.count_ = 0;
  const bool by_slot = places_.by_slot_alone();
  if (by_slot && input_.consumed() >= read_ahead_ && sink_.reads_ahead() && read_blocks_ahead()) return;
  // Commands past the point up to which blocks were read ahead are checked separately.
  const bool was_read = input_.consumed() < read_ahead_;
  const std::string_view all = input_.view().substr(0, was_read ? read_ahead_ - input_.consumed() : input_.size());
  std::string_view rest = all;
  std::string_view* words = run.words_.data();
  size_t count = 0;
  while (count < PreparedRun::kCommandsMax && !rest.empty()) {
    const auto room = static_cast<size_t>(run.words_.data() + PreparedRun::kWordsMax - words);
    size_t word_count = 0;
    const size_t bytes = RequestParser::read_usual(rest, [&](size_t index, std::string_view word) {
      if (index < room) std::construct_at(words + index, word);
      word_count = index + 1;
    });
    if (bytes == 0 || word_count > room) break;
    const PreparedRun::Command* before = count > 0 ? &run.commands_[count - 1] : nullptr;
    const CommandSpec* spec = before != nullptr && before->words[0] == words[0] ? before->spec : find_command(words[0]);
    const uint16_t slot =
        word_count > 1 && has_key_as_first_argument(spec) ? sharding::key_slot(words[1]) : PreparedRun::kNoSlot;
    run.commands_[count++] = {rest.data(), bytes, spec, words, static_cast<uint16_t>(word_count), slot};
    words += word_count;
    rest.remove_prefix(bytes);
  }
  run.count_ = count;
  seen_ = input_.consumed() + all.size() - rest.size();
  if (count > 1 && by_slot) prefetch_rows_of(std::span(run.commands_).first(count));
}

// The read-ahead stops at the first command of another kind, which may change the meaning of later ones or delay them.
bool PipelinePrefetcher::read_blocks_ahead() {
  if (client_.transaction.open()) return false;
  std::string_view rest = input_.view();
  for (size_t count = 0; count < kColdCommandsMax && sink_.reads_ahead(); ++count) {
    std::array<std::string_view, 2> words;
    const size_t bytes = RequestParser::read_usual(rest, [&](size_t index, std::string_view word) {
      if (index < words.size()) words[index] = word;
    });
    const CommandSpec* spec = bytes != 0 ? find_command(words[0]) : nullptr;
    if (spec == nullptr || !has_key_as_first_argument(spec)) break;
    rest.remove_prefix(bytes);
    if (!overwrites_without_reading(*spec)) sink_.read_ahead(places_.of(words[1]), words[1], client_.read_only);
  }
  read_ahead_ = input_.consumed() + input_.size() - rest.size();
  return awaits_blocks_ = sink_.await_blocks(client_.id);
}

void PipelinePrefetcher::prefetch_rows_of(std::span<const PreparedRun::Command> commands) {
  std::array<std::string_view, PreparedRun::kCommandsMax> keys;
  std::array<uint16_t, PreparedRun::kCommandsMax> slots{};
  size_t count = 0;
  std::array<std::string_view, PreparedRun::kCommandsMax> members;  // The members of `collection` to prefetch.
  size_t member_count = 0;
  std::string_view collection;
  for (const PreparedRun::Command& command : commands) {
    if (command.slot == PreparedRun::kNoSlot) continue;
    const std::string_view key = command.words[1];
    if ((command.spec->flags & kEndsWithMember) != 0) {
      if (member_count <= 1 && key != std::exchange(collection, key)) member_count = 0;
      if (key == collection) members[member_count++] = command.argv().back();
    }
    if (count > 0 && command.slot == slots[count - 1] && key == keys[count - 1]) continue;
    slots[count] = command.slot;
    keys[count++] = key;
  }
  const KeyspaceId keyspace = places_.selection().keyspace;
  if (count > 1) sink_.expect(keyspace, Argv(keys).first(count), slots, client_.read_only);
  if (member_count <= 1) return;
  sink_.expect_members({keyspace, sharding::key_slot(collection)}, collection, Argv(members).first(member_count),
                       client_.read_only);
}

}  // namespace cairn::server
