// XGROUP.
#include "server/commands/info/command_info.h"
#include "server/commands/stream/group_rows.h"
#include "server/commands/stream/stream_commands.h"

namespace cairn::server {
namespace {

struct GroupOptions {
  bool make_stream = false;
  std::optional<uint64_t> entries_read;
};

bool parse_group_options(Call& call, GroupOptions& options) {
  for (size_t at = 5; at < call.argv.size(); ++at) {
    if (call.is(1, "CREATE") && call.is(at, "MKSTREAM")) {
      options.make_stream = true;
      continue;
    }
    if (!call.is(at, "ENTRIESREAD") || at + 1 == call.argv.size())
      return call.reject_with_error(odd_arguments("XGROUP", call.argv[1]));
    int64_t read = 0;
    if (!call.parse_integer_argument(++at, read)) return false;
    if (read < -1) return call.reject_with_error("ERR value for ENTRIESREAD must be positive or -1");
    options.entries_read = read < 0 ? std::nullopt : std::optional<uint64_t>(read);
  }
  return true;
}

// CREATE and SETID. False: nothing has changed.
bool create_group_or_set_id(Call& call, const Stream& stream, Group& group, const GroupOptions& options) {
  const bool create = call.is(1, "CREATE");
  if (call.argv.size() > 8) return call.reject_with_error(odd_arguments("XGROUP", call.argv[1]));
  const std::string_view text = call.argv[4];
  const auto id = text == "$" ? stream.last_id() : create ? parse_stream_id(text) : parse_stream_id_or_min_max(text);
  if (!id) return call.reject_with_error(kInvalidId);
  if (create && group.exists()) return call.reject_with_error("BUSYGROUP Consumer Group name already exists");
  if (create) group.create();
  group.last_id = *id;
  group.entries_read = options.entries_read;
  call.reply.ok();
  return true;
}

// CREATECONSUMER and DELCONSUMER. False: nothing has changed.
bool create_or_delete_consumer(Call& call, Group& group) {
  const bool create = call.is(1, "CREATECONSUMER");
  const std::string_view name = call.argv[4];
  const bool changes = create == (group.consumer(name) == nullptr);
  if (changes && create) group.touch_or_create_consumer(name);
  call.count(changes && !create ? group.remove_consumer(name) : changes);
  return changes;
}

}  // namespace

void run_xgroup(Call& call) {
  if (call.is(1, "HELP")) return answer_help(*find_command("XGROUP"), call.reply);
  GroupOptions options;
  if (!parse_group_options(call, options)) return;
  Stream stream(call, call.argv[2]);
  Group group(stream, call.argv[3]);
  if (!stream.usable()) return;
  if (!stream.exists() && !options.make_stream) {
    return call.reply.error(
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM "
        "option to create an empty stream automatically.");
  }
  if (call.is(1, "DESTROY")) {
    call.count(group.exists());
    if (!group.exists()) return;
    group.destroy();
    stream.save();
    return stream.rows.announce("xgroup-destroy");
  }
  if (!group.exists() && !call.is(1, "CREATE"))
    return call.reply.error(no_such_group_error(call.argv[2], call.argv[3]));
  const bool places = call.is(1, "CREATE") || call.is(1, "SETID");
  if (!(places ? create_group_or_set_id(call, stream, group, options) : create_or_delete_consumer(call, group))) return;
  group.save();
  places ? stream.save() : stream.save_without_modification();
  if (places) stream.rows.announce(call.is(1, "CREATE") ? "xgroup-create" : "xgroup-setid");
  if (call.is(1, "DELCONSUMER")) stream.rows.announce("xgroup-delconsumer");
}

}  // namespace cairn::server
