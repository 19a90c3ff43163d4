// SCRIPT and FUNCTION.
#include "server/commands/arguments.h"
#include "server/commands/dump/rdb.h"
#include "server/commands/dump/rdb_value.h"
#include "server/commands/info/command_info.h"
#include "server/commands/rows/glob.h"
#include "server/commands/scripting/exported_libraries.h"
#include "server/commands/scripting/function_libraries.h"
#include "server/resp/error_texts.h"
#include "server/session/connection_commands.h"
#include "server/session/session.h"
#include "server/session/shared/wording.h"

namespace cairn::server {
namespace {

constexpr uint16_t kLibrariesRdbVersion = 10;
constexpr std::string_view kLibrariesTooLarge = "ERR the libraries take more than 8388608 bytes together";

std::string encode_as_resp_bulk(std::string_view bytes) {
  std::string text;
  RespWriter(text, 2).bulk(bytes);
  return text;
}

// ---- SCRIPT ----

void script_load(const ConnectionCall& call) {
  const auto script = call.hub.scripts.load(call.argv[2]);
  if (!script) return call.reply.error(script.error().message);
  call.hub.peers->queue_notice({}, {.kind = Notice::Kind::kScript, .data = std::string((*script)->text.view())});
  call.answer_after_peers_acknowledge(encode_as_resp_bulk((*script)->sha), false);
}

void script_exists(const ConnectionCall& call) {
  call.reply.array(call.argv.size() - 2);
  for (const std::string_view sha : call.argv.subspan(2)) call.reply.integer(call.hub.scripts.find(sha) != nullptr);
}

void script_flush(const ConnectionCall& call) {
  if (!is_flush_mode(call.argv.subspan(2))) return call.reply.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
  call.hub.scripts.clear();
  call.hub.peers->queue_notice({}, {.kind = Notice::Kind::kScriptsFlushed});
  call.answer_after_peers_acknowledge("+OK\r\n", true);
}

void script_kill(const ConnectionCall& call) {
  call.answer_later([&peers = *call.hub.peers](ReplyDone done) {
    peers.kill_scripts_on_all_ranges([done = std::move(done)](std::string_view reply) {
      done(reply == ":0\r\n" ? "-NOTBUSY No scripts in execution right now.\r\n" : reply[0] == ':' ? "+OK\r\n" : reply);
    });
  });
}

void script_debug(const ConnectionCall& call) {
  if (equals_ignoring_case(call.argv[2], "NO")) return call.reply.ok();
  const bool known = equals_ignoring_case(call.argv[2], "YES") || equals_ignoring_case(call.argv[2], "SYNC");
  call.reply.error(known ? "ERR there is no debugger: use redis.log and MONITOR, or debug the script on a redis-server"
                         : "ERR Use SCRIPT DEBUG YES/SYNC/NO");
}

// ---- FUNCTION ----

// `success`: the reply, once all nodes have the change.
void edit_cluster_function_libraries(const ConnectionCall& call, std::function<Result<void>(FunctionLibraries&)> edit,
                                     std::string success = "+OK\r\n") {
  const auto change = [edit = std::move(edit)](std::string_view row) -> Result<std::string> {
    FunctionLibraries libraries = FunctionLibraries::decode(row);
    CAIRN_TRY_VOID(edit(libraries));
    std::string next = libraries.encode();
    if (next.size() <= FunctionLibraries::kBytesMax) return next;
    return Error{ErrorCode::kInvalidArgument, std::string(kLibrariesTooLarge)};
  };
  call.answer_later([&shared = *call.hub.shared, change, success = std::move(success)](ReplyDone done) {
    shared.change(
        ClusterWideValues::Name::kLibraries, change,
        [success, done = std::move(done)](std::string_view reply) { done(reply.starts_with('-') ? reply : success); });
  });
}

Result<StoredLibrary> parse_and_validate_library(std::string_view text) {
  if (text.size() > ScriptCache::kTextBytesMax)
    return Error{ErrorCode::kInvalidArgument, std::string(ScriptCache::kTooLong)};
  CAIRN_TRY(lua::Library declared, lua::load_library_for_validation(text));
  return StoredLibrary{std::move(declared), std::string(text), lua::sha1_hex(text)};
}

// A cluster client sends each change to every node. So it may make the same change twice.
Result<void> add_library(FunctionLibraries& libraries, const StoredLibrary& library, bool replace,
                         bool accept_identical) {
  const auto known = libraries.all().find(library.declared.name);
  return libraries.add(
      library, replace || (accept_identical && known != libraries.all().end() && known->second.text == library.text));
}

void function_load(const ConnectionCall& call) {
  const Argv options = call.argv.subspan(2, call.argv.size() - 3);
  for (const std::string_view option : options) {
    if (!equals_ignoring_case(option, "REPLACE"))
      return call.reply.error(quoted_error("ERR Unknown option given: ", option, ""));
  }
  const auto library = parse_and_validate_library(call.argv.back());
  if (!library) return call.reply.error(library.error().message);
  const auto add = [library = *library, replace = !options.empty(), repeats = call.session.of_cluster_client()](
                       FunctionLibraries& libraries) { return add_library(libraries, library, replace, repeats); };
  edit_cluster_function_libraries(call, add, encode_as_resp_bulk(library->declared.name));
}

void function_delete(const ConnectionCall& call) {
  edit_cluster_function_libraries(
      call, [name = std::string(call.argv[2]), repeats = call.session.of_cluster_client()](FunctionLibraries& all) {
        return all.remove(name) || repeats ? Result<void>() : Error{ErrorCode::kNotFound, std::string(kNoSuchLibrary)};
      });
}

void function_flush(const ConnectionCall& call) {
  if (call.argv.size() > 3) return call.reply.error(odd_arguments("FUNCTION", call.argv[1]));
  if (!is_flush_mode(call.argv.subspan(2)))
    return call.reply.error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
  edit_cluster_function_libraries(call, [](FunctionLibraries& libraries) {
    libraries = {};
    return Result<void>();
  });
}

void function_restore(const ConnectionCall& call) {
  if (call.argv.size() > 4) return call.reply.error(odd_arguments("FUNCTION", call.argv[1]));
  const std::string_view policy = call.argv.size() == 4 ? call.argv[3] : "APPEND";
  const bool flush = equals_ignoring_case(policy, "FLUSH"), replace = equals_ignoring_case(policy, "REPLACE");
  if (!flush && !replace && !equals_ignoring_case(policy, "APPEND"))
    return call.reply.error("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
  if (call.argv[2].size() > FunctionLibraries::kBytesMax) return call.reply.error(kLibrariesTooLarge);
  const auto payload = rdb::verify_and_strip_dump_footer(call.argv[2]);
  if (!payload) return call.reply.error("ERR DUMP payload version or checksum are wrong");
  const auto texts = rdb::parse_function_dump_libraries(payload->body, FunctionLibraries::kBytesMax);
  if (!texts) return call.reply.error("ERR given type is not a function");
  FunctionLibraries restored;
  for (const std::string& text : *texts) {
    auto library = parse_and_validate_library(text);
    const Result<void> added = library ? restored.add(std::move(*library), false) : library.error();
    if (!added) return call.reply.error(added.error().message);
  }
  edit_cluster_function_libraries(
      call, [=, repeats = call.session.of_cluster_client()](FunctionLibraries& libraries) -> Result<void> {
        if (flush) libraries = {};
        for (const auto& [name, library] : restored.all()) {
          if (replace) libraries.remove(name);
        }
        for (const auto& [name, library] : restored.all()) {
          const bool known = libraries.all().contains(name);
          if (known && !(repeats && libraries.all().at(name).text == library.text))
            return Error{ErrorCode::kAlreadyExists, "ERR Library " + name + " already exists"};
          CAIRN_TRY_VOID(libraries.add(library, known));
        }
        return {};
      });
}

void function_dump(const ConnectionCall& call) {
  std::string payload;
  for (const auto& [name, library] : call.hub.shared->libraries().all()) append_library_record(payload, library.text);
  rdb::append_version_and_crc_footer(payload, kLibrariesRdbVersion);
  call.reply.bulk(payload);
}

void write_function_list_entry(const StoredLibrary& library, bool with_code, RespWriter& reply) {
  reply.map(with_code ? 4 : 3);
  for (const std::string_view word : {"library_name", library.declared.name.c_str(), "engine", "LUA", "functions"})
    reply.bulk(word);
  reply.array(library.declared.functions.size());
  for (const lua::Function& function : library.declared.functions) {
    reply.map(3);
    for (const std::string_view word : {"name", function.name.c_str(), "description"}) reply.bulk(word);
    function.description ? reply.bulk(*function.description) : reply.null();
    reply.bulk("flags");
    const auto flags = lua::flag_names(function.flags);
    reply.set(flags.size());
    for (const std::string_view flag : flags) reply.status(flag);
  }
  if (!with_code) return;
  reply.bulk("library_code");
  reply.bulk(library.text);
}

void function_list(const ConnectionCall& call) {
  bool with_code = false;
  std::optional<std::string_view> pattern;
  for (size_t at = 2; at < call.argv.size(); ++at) {
    if (!with_code && equals_ignoring_case(call.argv[at], "WITHCODE")) {
      with_code = true;
    } else if (pattern || !equals_ignoring_case(call.argv[at], "LIBRARYNAME")) {
      return call.reply.error(quoted_error("ERR Unknown argument ", call.argv[at], ""));
    } else if (++at == call.argv.size()) {
      return call.reply.error("ERR library name argument was not given");
    } else {
      pattern = call.argv[at];
    }
  }
  std::vector<const StoredLibrary*> listed;
  for (const auto& [name, library] : call.hub.shared->libraries().all()) {
    if (!pattern || glob_matches(*pattern, name, true)) listed.push_back(&library);
  }
  call.reply.array(listed.size());
  for (const StoredLibrary* library : listed) write_function_list_entry(*library, with_code, call.reply);
}

void function_stats(const ConnectionCall& call) {
  const FunctionLibraries& libraries = call.hub.shared->libraries();
  call.reply.map(2);
  call.reply.bulk("running_script");
  call.reply.null();
  call.reply.bulk("engines");
  call.reply.map(1);
  call.reply.bulk("LUA");
  call.reply.map(2);
  call.reply.bulk("libraries_count");
  call.reply.integer(std::ssize(libraries.all()));
  call.reply.bulk("functions_count");
  call.reply.integer(static_cast<int64_t>(libraries.functions()));
}

constexpr ConnectionCommand kScriptAnswers[] = {
    {"FUNCTION DELETE", function_delete},   {"FUNCTION DUMP", function_dump},   {"FUNCTION FLUSH", function_flush},
    {"FUNCTION KILL", script_kill},         {"FUNCTION LIST", function_list},   {"FUNCTION LOAD", function_load},
    {"FUNCTION RESTORE", function_restore}, {"FUNCTION STATS", function_stats}, {"SCRIPT DEBUG", script_debug},
    {"SCRIPT EXISTS", script_exists},       {"SCRIPT FLUSH", script_flush},     {"SCRIPT KILL", script_kill},
    {"SCRIPT LOAD", script_load},
};

}  // namespace

std::span<const ConnectionCommand> script_command_handlers() { return kScriptAnswers; }

}  // namespace cairn::server
