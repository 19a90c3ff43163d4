// XINFO.
#include "server/commands/info/command_info.h"
#include "server/commands/stream/group_rows.h"
#include "server/commands/stream/stream_commands.h"

namespace cairn::server {
namespace {
constexpr int64_t kListedByDefault = 10;

void write_named_number(Call& call, std::string_view name, std::optional<uint64_t> value) {
  call.reply.bulk(name);
  value ? call.count(*value) : call.reply.null();
}

void write_named_text(Call& call, std::string_view name, std::string_view value) {
  call.reply.bulk(name);
  call.reply_bulk(value);
}

void write_group_read_position(Call& call, const Group& group) {
  write_named_text(call, "last-delivered-id", group.last_id.text());
  write_named_number(call, "entries-read", group.entries_read);
  write_named_number(call, "lag", group.lag());
}

void answer_xinfo_consumers(Call& call, Stream& stream) {
  Group group(stream, call.argv[3]);
  if (!group.exists()) return call.reply.error(no_such_group_error(call.argv[2], call.argv[3]));
  call.reply.array(group.consumer_count());
  for (const auto& [name, consumer] : group.read_all_consumers()) {
    call.reply.map(4);
    write_named_text(call, "name", name);
    write_named_number(call, "pending", consumer.pending.count);
    write_named_number(call, "idle", group.age_ms(consumer.seen_ms));
    call.reply.bulk("inactive");
    consumer.active_ms ? call.count(group.age_ms(*consumer.active_ms)) : call.reply.integer(-1);
  }
}

void answer_xinfo_groups(Call& call, Stream& stream) {
  call.reply.array(stream.groups);
  for (const std::string& name : group_names(stream)) {
    const Group group(stream, name);
    call.reply.map(6);
    write_named_text(call, "name", name);
    write_named_number(call, "consumers", group.consumer_count());
    write_named_number(call, "pending", group.pending().count);
    write_group_read_position(call, group);
  }
}

void write_pending_entries_info(Call& call, Group& group, const Pending& pending, const Group::Filter& filter) {
  write_named_number(call, "pel-count", pending.count);
  call.reply.bulk("pending");
  const std::vector<Delivery> listed = group.list_pending_entries(filter);
  call.reply.array(listed.size());
  for (const Delivery& delivery : listed) {
    call.reply.array(filter.consumer ? 3 : 4);
    call.reply.bulk(delivery.id.text());
    if (!filter.consumer) call.reply_bulk(delivery.consumer);
    call.count(delivery.time_ms);
    call.count(delivery.count);
  }
}

void write_full_group(Call& call, Stream& stream, std::string_view group_name, uint64_t limit) {
  Group group(stream, group_name);
  call.reply.map(7);
  write_named_text(call, "name", group_name);
  write_group_read_position(call, group);
  write_pending_entries_info(call, group, group.pending(), {.limit = limit});
  call.reply.bulk("consumers");
  call.reply.array(group.consumer_count());
  for (const auto& [name, consumer] : group.read_all_consumers()) {
    call.reply.map(5);
    write_named_text(call, "name", name);
    write_named_number(call, "seen-time", consumer.seen_ms);
    call.reply.bulk("active-time");
    consumer.active_ms ? call.count(*consumer.active_ms) : call.reply.integer(-1);
    write_pending_entries_info(call, group, consumer.pending, {.limit = limit, .consumer = name});
  }
}

void answer_xinfo_stream(Call& call, Stream& stream) {
  const bool full = call.argv.size() > 3, counted = call.argv.size() > 4;
  if ((full && !call.is(3, "FULL")) || (counted && (call.argv.size() != 6 || !call.is(4, "COUNT")))) {
    return call.reply.error(odd_arguments("XINFO", call.argv[1]));
  }
  int64_t count = kListedByDefault;
  if (counted && !call.parse_integer_argument(5, count)) return;
  call.reply.map(full ? 9 : 10);
  write_named_number(call, "length", stream.size());
  write_named_number(call, "radix-tree-keys", 0);
  write_named_number(call, "radix-tree-nodes", 0);
  write_named_text(call, "last-generated-id", stream.last_id().text());
  write_named_text(call, "max-deleted-entry-id", stream.highest_deleted.text());
  write_named_number(call, "entries-added", stream.added);
  write_named_text(call, "recorded-first-entry-id", stream.first_id().text());
  if (!full) {
    write_named_number(call, "groups", stream.groups);
    for (const End end : {End::kLow, End::kHigh}) {
      call.reply.bulk(end == End::kLow ? "first-entry" : "last-entry");
      if (stream.append_entries_to_reply(kLowestId, kHighestId, end, 1).empty()) call.reply.null();
    }
    return;
  }
  const uint64_t limit = count == 0 ? kNoLimit : static_cast<uint64_t>(count < 0 ? kListedByDefault : count);
  call.reply.bulk("entries");
  stream.reply_with_entry_array(kLowestId, kHighestId, End::kLow, limit);
  call.reply.bulk("groups");
  call.reply.array(stream.groups);
  for (const std::string& name : group_names(stream)) write_full_group(call, stream, name, limit);
}
}  // namespace

void run_xinfo(Call& call) {
  if (call.is(1, "HELP")) return answer_help(*find_command("XINFO"), call.reply);
  Stream stream(call, call.argv[2]);
  if (!stream.usable()) return;
  if (!stream.exists()) return call.reply.error(kNoSuchKey);
  if (call.is(1, "CONSUMERS")) return answer_xinfo_consumers(call, stream);
  call.is(1, "GROUPS") ? answer_xinfo_groups(call, stream) : answer_xinfo_stream(call, stream);
}

}  // namespace cairn::server
