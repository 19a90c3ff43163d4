// XDELEX and XACKDEL.
#include "server/commands/stream/stream_commands.h"
#include "server/commands/stream/stream_entry_references.h"

namespace cairn::server {
namespace {
// A reply has one of these for each id.
constexpr int64_t kNoSuchId = -1, kIdDeleted = 1, kIdSpared = 2;

struct Deletion {
  std::optional<OnReference> rule;
  Argv ids;
};

bool parse_delete_policy_and_ids(Call& call, size_t at, Deletion& deletion) {
  while (at < call.argv.size()) {
    if (const auto rule = parse_reference_policy(call, at); rule && !deletion.rule) {
      deletion.rule = rule;
      ++at;
      continue;
    }
    if (!call.is(at, "IDS") || at + 1 == call.argv.size()) return call.reject_with_error(kSyntaxError);
    int64_t count = 0;
    if (!call.parse_integer_at_least(at + 1, 1, count, "ERR Number of IDs must be a positive integer")) return false;
    at += 2;
    if (static_cast<size_t>(count) > call.argv.size() - at)
      return call.reject_with_error("ERR The `numids` parameter must match the number of arguments");
    deletion.ids = call.argv.subspan(at, static_cast<size_t>(count));
    at += deletion.ids.size();
  }
  return !deletion.ids.empty() || call.reject_with_error("ERR IDS option is required");
}

int64_t delete_entry_if_policy_allows(Stream& stream, StreamEntryReferences& references, StreamId id) {
  if (!references.try_release_for_deletion(id)) return kIdSpared;
  return stream.erase(id) ? kIdDeleted : kNoSuchId;
}

// The answer is about the delivery, so an entry that had gone before counts as deleted.
int64_t acknowledge_and_delete(Stream& stream, StreamEntryReferences& references, Group& group, StreamId id) {
  const auto delivery = group.find_pending_entry(id);
  if (!delivery) return kNoSuchId;
  group.acknowledge(*delivery);
  return delete_entry_if_policy_allows(stream, references, id) == kIdSpared ? kIdSpared : kIdDeleted;
}

void run_xdelex_or_xackdel(Call& call, bool acknowledges) {
  Stream stream(call, call.argv[1]);
  Deletion deletion;
  if (!stream.usable() || !parse_delete_policy_and_ids(call, acknowledges ? 3 : 2, deletion)) return;
  StreamEntryReferences references(stream, deletion.rule.value_or(OnReference::kKeep));
  Group* group = acknowledges ? references.find_group(call.argv[2]) : nullptr;
  if (!stream.exists() || (acknowledges && group == nullptr)) {
    call.reply.array(deletion.ids.size());
    for (size_t i = 0; i < deletion.ids.size(); ++i) call.reply.integer(kNoSuchId);
    return;
  }
  std::vector<StreamId> ids;
  for (const std::string_view text : deletion.ids) {
    const auto id = parse_stream_id(text);
    if (!id) return call.reply.error(kInvalidId);
    ids.push_back(*id);
  }
  const uint64_t before = stream.size();
  call.reply.array(ids.size());
  for (const StreamId id : ids) {
    call.reply.integer(group != nullptr ? acknowledge_and_delete(stream, references, *group, id)
                                        : delete_entry_if_policy_allows(stream, references, id));
  }
  if (references.save_changed_groups() || stream.size() != before) stream.save();
  if (stream.size() != before) stream.rows.announce("xdel");
}
}  // namespace

void run_xdelex(Call& call) { run_xdelex_or_xackdel(call, false); }
void run_xackdel(Call& call) { run_xdelex_or_xackdel(call, true); }

}  // namespace cairn::server
