// The table of the commands about JSON documents.
#pragma once

#include <array>

#include "base/result.h"
#include "server/commands/collection/call.h"

namespace cairn::server::json {

// A function that returns an error has changed nothing, and the message replaces whatever it has answered.
Result<void> run_arrappend(Call& call);
Result<void> run_arrindex(Call& call);
Result<void> run_arrinsert(Call& call);
Result<void> run_arrlen(Call& call);
Result<void> run_arrpop(Call& call);
Result<void> run_arrtrim(Call& call);
Result<void> run_clear(Call& call);
Result<void> run_debug(Call& call);
Result<void> run_del(Call& call);
Result<void> run_get(Call& call);
Result<void> run_merge(Call& call);
Result<void> run_mget(Call& call);
Result<void> run_mset(Call& call);
Result<void> run_numincrby(Call& call);
Result<void> run_nummultby(Call& call);
Result<void> run_numpowby(Call& call);
Result<void> run_objkeys(Call& call);
Result<void> run_objlen(Call& call);
Result<void> run_resp(Call& call);
Result<void> run_set(Call& call);
Result<void> run_strappend(Call& call);
Result<void> run_strlen(Call& call);
Result<void> run_toggle(Call& call);
Result<void> run_type(Call& call);

template <Result<void> (*Command)(Call&)>
EvalStatus evaluate(EvalContext& ctx, Argv argv) {
  const size_t start = ctx.reply.size();
  Call call(ctx, argv);
  if (const Result<void> done = Command(call); !done && call.ok()) {
    ctx.reply.rollback(start);
    ctx.reply.error(done.error().message);
  }
  return call.finish();
}

// A path may look at every value, so each command may cost as much as its whole document.
constexpr CommandSpec command(std::string_view name, int arity, uint64_t flags, EvaluateFn evaluator,
                              std::string_view key_flags, std::string_view arguments, std::string_view summary,
                              int last_key = 1, int step = 1) {
  const uint32_t access = (flags & kWrite) != 0 ? kAclWrite : kAclRead;
  return {.name = name,
          .arity = arity,
          .flags = flags,
          .first_key = 1,
          .last_key = last_key,
          .step = step,
          .cost = Cost::kValue,
          .categories = access | kAclJson | kAclSlow,
          .place = CommandPlace::kRange,
          .evaluate = evaluator,
          .key_flags = key_flags,
          .arguments = arguments,
          .summary = summary,
          .since = "8.0.0"};
}

// clang-format off
inline constexpr auto kCommands = std::to_array<CommandSpec>({
    command("JSON.ARRAPPEND", -4, kWrite | kDenyOom, &evaluate<run_arrappend>, "RW access insert",
            "key:key path json-value...", "Appends values to the arrays at a path"),
    command("JSON.ARRINDEX", -4, kReadOnly, &evaluate<run_arrindex>, "RO access",
            "key:key path json-value [range={start:int [stop:int]}]",
            "Place of a value in the arrays at a path"),
    command("JSON.ARRINSERT", -5, kWrite | kDenyOom, &evaluate<run_arrinsert>, "RW access insert",
            "key:key path index:int json-value...", "Inserts values into the arrays at a path"),
    command("JSON.ARRLEN", -2, kReadOnly, &evaluate<run_arrlen>, "RO access",
            "key:key [path]", "Lengths of the arrays at a path"),
    command("JSON.ARRPOP", -2, kWrite, &evaluate<run_arrpop>, "RW access delete",
            "key:key [place={path [index:int]}]", "Takes one value out of the arrays at a path"),
    command("JSON.ARRTRIM", 5, kWrite, &evaluate<run_arrtrim>, "RW access delete",
            "key:key path start:int stop:int", "Keeps a stretch of the arrays at a path"),
    command("JSON.CLEAR", -2, kWrite, &evaluate<run_clear>, "RW access delete",
            "key:key [path]", "Empties the arrays and objects at a path, and sets its numbers to 0"),
    {.name = "JSON.DEBUG", .arity = -2, .flags = kReadOnly, .first_key = 2, .last_key = 2, .step = 1,
     .cost = Cost::kValue, .categories = kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate<run_debug>,
     .session = SessionCommand::kContainer, .summary = "Facts about a document", .since = "8.0.0"},
    command("JSON.DEL", -2, kWrite, &evaluate<run_del>, "RW access delete",
            "key:key [path]", "Deletes the values at a path"),
    command("JSON.FORGET", -2, kWrite, &evaluate<run_del>, "RW access delete",
            "key:key [path]", "The same as JSON.DEL"),
    command("JSON.GET", -2, kReadOnly, &evaluate<run_get>, "RO access",
            "key:key [INDENT indent] [NEWLINE newline] [SPACE space] [path]...",
            "Text of the values at some paths"),
    command("JSON.MERGE", -4, kWrite | kDenyOom, &evaluate<run_merge>, "RW access update",
            "key:key path json-value", "Merges a patch into the values at a path"),
    command("JSON.MGET", -3, kReadOnly, &evaluate<run_mget>, "RO access",
            "key:key... path", "Text of the values at one path of several documents", -2),
    command("JSON.MSET", -4, kWrite | kDenyOom | kActsPerKey, &evaluate<run_mset>, "RW access update",
            "triple={key:key path json-value}...", "Sets values in several documents", -1, 3),
    command("JSON.NUMINCRBY", 4, kWrite | kDenyOom, &evaluate<run_numincrby>, "RW access update",
            "key:key path json-number", "Adds to the numbers at a path"),
    command("JSON.NUMMULTBY", 4, kWrite | kDenyOom, &evaluate<run_nummultby>, "RW access update",
            "key:key path json-number", "Multiplies the numbers at a path"),
    command("JSON.NUMPOWBY", 4, kWrite | kDenyOom, &evaluate<run_numpowby>, "RW access update",
            "key:key path json-number", "Raises the numbers at a path to a power"),
    command("JSON.OBJKEYS", -2, kReadOnly, &evaluate<run_objkeys>, "RO access",
            "key:key [path]", "Names in the objects at a path"),
    command("JSON.OBJLEN", -2, kReadOnly, &evaluate<run_objlen>, "RO access",
            "key:key [path]", "Numbers of members of the objects at a path"),
    command("JSON.RESP", -2, kReadOnly, &evaluate<run_resp>, "RO access",
            "key:key [path]", "The values at a path as nested replies"),
    command("JSON.SET", -4, kWrite | kDenyOom, &evaluate<run_set>, "RW access update",
            "key:key path json-value [condition=(NX|XX)]", "Sets a document, or the values at a path"),
    command("JSON.STRAPPEND", -3, kWrite | kDenyOom, &evaluate<run_strappend>, "RW access insert",
            "key:key [path] json-string", "Appends to the strings at a path"),
    command("JSON.STRLEN", -2, kReadOnly, &evaluate<run_strlen>, "RO access",
            "key:key [path]", "Bytes of the strings at a path"),
    command("JSON.TOGGLE", -2, kWrite, &evaluate<run_toggle>, "RW access update",
            "key:key [path]", "Turns the booleans at a path"),
    command("JSON.TYPE", -2, kReadOnly, &evaluate<run_type>, "RO access",
            "key:key [path]", "Types of the values at a path"),
});
// clang-format on

}  // namespace cairn::server::json
