// REPLCONF and SYNC, as far as `redis-cli --rdb`, `--functions-rdb` and `cairnd export` use them.
#include "base/codec.h"
#include "server/call/exporter.h"
#include "server/commands/dump/dump.h"
#include "server/commands/dump/rdb.h"
#include "server/commands/info/refusals.h"
#include "server/commands/key_access.h"
#include "server/commands/scripting/exported_libraries.h"
#include "server/commands/scripting/function_libraries.h"
#include "server/session/connection_commands.h"

namespace cairn::server {
namespace {

void answer_replconf(const ConnectionCall& call) {
  if (call.argv.size() % 2 == 0) return call.reply.error(kSyntaxError);
  ExportOptions page_request = call.client.file;
  for (size_t at = 1; at < call.argv.size(); at += 2) {
    const auto is = [&](std::string_view option) { return equals_ignoring_case(call.argv[at], option); };
    const std::string_view value = call.argv[at + 1];
    if (is("CAPA")) {
      page_request.takes_end_mark = page_request.takes_end_mark || equals_ignoring_case(value, "EOF");
    } else if (is("RDB-ONLY") || is("CAIRN-LOSSY")) {
      if (value != "0" && value != "1") return call.reply.error(kNotAnInteger);
      (is("RDB-ONLY") ? page_request.only_file : page_request.lossy) = value == "1";
    } else if (is("RDB-FILTER-ONLY")) {
      if (!equals_ignoring_case(value, "FUNCTIONS"))
        return call.reply.error("ERR Unsupported rdb-filter-only option: " + std::string(value.substr(0, 128)));
      page_request.only_functions = true;
    } else if (is("CAIRN-FOR")) {
      page_request.dialect = value.empty() ? nullptr : rdb::find_rdb_dialect(value);
      if (page_request.dialect == nullptr) return call.reply.error("ERR this node writes no file for that server");
    } else {
      return call.reply.error("ERR Unrecognized REPLCONF option: " + std::string(call.argv[at].substr(0, 128)));
    }
  }
  call.client.file = page_request;
  call.reply.ok();
}

// The answer to SYNC is the length of the file and its bytes, without the line end of a bulk string.
std::string sync_reply_with_functions(const FunctionLibraries& libraries) {
  std::string file = rdb::find_rdb_dialect({})->rdb_magic_and_version(false);
  for (const auto& [name, library] : libraries.all()) append_library_record(file, library.text);
  file += static_cast<char>(rdb::kEndRecord);
  put_u64(file, rdb::compute_crc64(file));
  return "$" + std::to_string(file.size()) + "\r\n" + file;
}

// The libraries are one row of the system range, so they need no snapshot of the other ranges.
void export_functions(const ConnectionCall& call) {
  call.answer_later([&shared = *call.hub.shared](ReplyDone done) {
    shared.refresh_keyspaces([&shared, done = std::move(done)](std::string_view reply) {
      reply.starts_with('-') ? done(reply) : done(sync_reply_with_functions(shared.libraries()));
    });
  });
}

void start_rdb_export_for_sync(const ConnectionCall& call) {
  const ExportOptions& page_request = call.client.file;
  if (!page_request.only_file || (!page_request.takes_end_mark && page_request.dialect == nullptr) ||
      call.hub.exporter == nullptr)
    return call.reply.error(*find_refusal("PSYNC"));
  if (call.client.listens() || call.client.replies_off || call.hub.listeners.tracking.find(call.client.id) != nullptr)
    return call.reply.error("ERR SYNC needs a connection that gets replies, and nothing else");
  if (page_request.only_functions) return export_functions(call);
  call.answer_later([&exporter = *call.hub.exporter, id = call.client.id](ReplyDone done) {
    exporter.start_export(id, std::move(done));
  });
}

constexpr ConnectionCommand kExportAnswers[] = {{"REPLCONF", answer_replconf}, {"SYNC", start_rdb_export_for_sync}};

}  // namespace

std::span<const ConnectionCommand> export_command_handlers() { return kExportAnswers; }

}  // namespace cairn::server
