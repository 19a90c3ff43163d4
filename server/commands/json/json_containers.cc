// The JSON commands on arrays and objects.
#include <algorithm>

#include "server/commands/json/comparison.h"
#include "server/commands/json/json_commands.h"
#include "server/commands/json/path_command.h"
#include "server/commands/json/printer.h"
#include "server/commands/options.h"

namespace cairn::server::json {
namespace {

bool is_array(const Value& value) { return value.kind == Kind::kArray; }
bool is_object(const Value& value) { return value.kind == Kind::kObject; }

PathCommand make_array_path_command(std::string_view path, std::string_view event = {}) {
  return {.path = path, .fits = &is_array, .wanted = "array", .event = event};
}
PathCommand make_object_path_command(std::string_view path) {
  return {.path = path, .fits = &is_object, .wanted = "object", .missing_path = PathCommand::Missing::kNil};
}

Result<void> answer_container_sizes(Call& call, const PathCommand& command) {
  return run_command_on_path_matches(call, command, [&](Target& target) -> Result<void> {
    call.count(target.value.count);
    return {};
  });
}

// A negative index counts from the end. The result lies between 0 and `highest`, and is 0 if that is negative.
int64_t clamped_index(int64_t index, const Value& array, int64_t highest) {
  return std::max<int64_t>(std::min(index < 0 ? index + static_cast<int64_t>(array.count) : index, highest), 0);
}

// Inserts the arguments from `first` on. Without an index they go to the end.
Result<void> insert_arguments_into_arrays(Call& call, size_t first, std::optional<int64_t> index,
                                          std::string_view event) {
  Parsed items;
  for (const std::string_view text : call.argv.subspan(first)) {
    CAIRN_TRY(const Parsed item, parse_json_value_argument(call, text));
    items.bytes += item.bytes;
    items.depth = std::max(items.depth, item.depth);
    if (items.bytes.size() > kDocumentBytesMax) return refusal(std::string(kTooLarge));
  }
  const uint64_t added = call.argv.size() - first;
  return run_command_on_path_matches(
      call, make_array_path_command(call.argv[2], event), [&](Target& target) -> Result<void> {
        const auto count = static_cast<int64_t>(target.value.count);
        const int64_t at = !index ? count : *index < 0 ? *index + count : *index;
        if (at < 0 || at > count) return refusal("ERR index out of bounds");
        target.edits.push_back(
            Edit::splice_in_container(target.place, static_cast<uint64_t>(at), 0, added, items.bytes));
        call.count(target.value.count + added);
        return check_depth(target.edits.back().place, items.depth);
      });
}

Result<int64_t> integer_argument_or_default(const Call& call, size_t at, int64_t otherwise) {
  return at < call.argv.size() ? integer_argument(call.argv[at]) : otherwise;
}

}  // namespace

Result<void> run_arrappend(Call& call) { return insert_arguments_into_arrays(call, 3, std::nullopt, "json.arrappend"); }

Result<void> run_arrinsert(Call& call) {
  CAIRN_TRY(const int64_t index, integer_argument(call.argv[3]));
  return insert_arguments_into_arrays(call, 4, index, "json.arrinsert");
}

Result<void> run_arrindex(Call& call) {
  if (call.argv.size() > 6) return refusal("ERR unknown argument " + quote_for_error(call.argv[6]));
  CAIRN_TRY(const Parsed parsed, parse_json_value_argument(call, call.argv[3]));
  CAIRN_TRY(const int64_t start, integer_argument_or_default(call, 4, 0));
  CAIRN_TRY(const int64_t stop, integer_argument_or_default(call, 5, 0));
  const Value wanted = parsed.value();
  return run_command_on_path_matches(call, make_array_path_command(call.argv[2]), [&](Target& target) -> Result<void> {
    const auto count = static_cast<int64_t>(target.value.count);
    const auto first = static_cast<uint64_t>(clamped_index(start, target.value, count - 1));
    const auto end = static_cast<uint64_t>(stop == 0 ? count : clamped_index(stop, target.value, count));
    int64_t found = -1;
    for (Items items(target.document, target.value, first); found < 0 && items.next() && items.index < end;) {
      // Unlike a filter, this command tells 1 from 1.0.
      if (items.value.kind == wanted.kind && are_equal(target.document, items.value, wanted))
        found = static_cast<int64_t>(items.index);
    }
    call.reply.integer(found);
    return {};
  });
}

Result<void> run_arrlen(Call& call) {
  CAIRN_TRY(const std::string_view path, trailing_path_or_root(call, 2));
  return answer_container_sizes(call, make_array_path_command(path));
}

Result<void> run_arrpop(Call& call) {
  if (call.argv.size() > 4) return refusal("ERR unknown argument " + quote_for_error(call.argv[4]));
  CAIRN_TRY(const int64_t index, integer_argument_or_default(call, 3, -1));
  const PathCommand command = make_array_path_command(call.argv.size() > 2 ? call.argv[2] : ".", "json.arrpop");
  return run_command_on_path_matches(call, command, [&](Target& target) -> Result<void> {
    const int64_t last = static_cast<int64_t>(target.value.count) - 1;
    Items items(target.document, target.value, static_cast<uint64_t>(clamped_index(index, target.value, last)));
    if (!items.next()) {
      call.reply.null();
      return {};
    }
    call.reply.bulk(to_json_text(target.document, items.value));
    target.edits.push_back(Edit::splice_in_container(target.place, items.index, 1));
    return {};
  });
}

Result<void> run_arrtrim(Call& call) {
  CAIRN_TRY(const int64_t start, integer_argument(call.argv[3]));
  CAIRN_TRY(const int64_t stop, integer_argument(call.argv[4]));
  return run_command_on_path_matches(
      call, make_array_path_command(call.argv[2], "json.arrtrim"), [&](Target& target) -> Result<void> {
        const uint64_t count = target.value.count;
        const auto first = static_cast<uint64_t>(clamped_index(start, target.value, static_cast<int64_t>(count)));
        const auto last = static_cast<uint64_t>(clamped_index(stop, target.value, static_cast<int64_t>(count) - 1));
        const uint64_t kept = first > last || count == 0 ? 0 : last - first + 1;
        const uint64_t front = kept == 0 ? count : first;
        if (front > 0) target.edits.push_back(Edit::splice_in_container(target.place, 0, front));
        if (front + kept < count)
          target.edits.push_back(Edit::splice_in_container(target.place, front + kept, count - front - kept));
        call.count(kept);
        return {};
      });
}

Result<void> run_objkeys(Call& call) {
  CAIRN_TRY(const std::string_view path, trailing_path_or_root(call, 2));
  return run_command_on_path_matches(call, make_object_path_command(path), [&](Target& target) -> Result<void> {
    call.reply.array(target.value.count);
    for (Items items(target.document, target.value); items.next() && target.document.spend_on_bytes(items.name.size());)
      call.reply.bulk(items.name);
    return {};
  });
}

Result<void> run_objlen(Call& call) {
  CAIRN_TRY(const std::string_view path, trailing_path_or_root(call, 2));
  return answer_container_sizes(call, make_object_path_command(path));
}

}  // namespace cairn::server::json
