#include "server/commands/import.h"

#include "base/checksum.h"
#include "base/text.h"
#include "server/commands/key_access.h"
#include "server/commands/rows/row_class.h"
#include "server/commands/session_commands.h"
#include "server/commands/transaction.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"
#include "sharding/token_keys.h"

namespace cairn::server {
namespace {
constexpr uint8_t kOffsetRowFormat = 'O';  // Differs from the first byte of every meta row and TokenRow.

EvalStatus refuse_misplaced_import_step(EvalContext& ctx, Argv /*argv*/) {
  return fail(ctx, "ERR internal error: the step of an import stands before its command");
}
}  // namespace

std::string encode_imports(const Imports& imports) {
  std::string row;
  for (const auto& [keyspace, id] : imports) {
    put_u32(row, keyspace.value);
    put_bytes(row, id);
  }
  return row;
}

Imports decode_imports(std::string_view row) {
  Imports imports;
  for (Decoder in(row); in.ok() && !in.at_end();) {
    const KeyspaceId keyspace{in.u32()};
    imports[keyspace] = in.bytes();
  }
  return imports;
}

uint64_t import_number(std::string_view id) { return hash64(id) | 1; }

// Returns the key `import:N` with the smallest N that hashes to the slot.
std::string_view ImportStep::key_of_slot(uint16_t slot) {
  static const std::vector<std::string> keys = [] {
    std::vector<std::string> found(sharding::kSlots);
    for (size_t number = 0, left = found.size(); left > 0; ++number) {
      std::string key = "import:" + std::to_string(number);
      std::string& place = found[sharding::key_slot(key)];
      if (!place.empty()) continue;
      place = std::move(key);
      --left;
    }
    return found;
  }();
  return keys.at(slot);
}

std::string ImportStep::encode() const {
  std::string details, command;
  for (const uint64_t part : {import, previous, offset}) put_u64(details, part);
  append_words(command, std::array<std::string_view, 3>{kImportStepCommand.name, key, details});
  return command;
}

std::optional<ImportStep> ImportStep::decode(std::string_view command) {
  Decoder in(command);
  if (in.bytes() != kImportStepCommand.name) return std::nullopt;
  const std::string_view key = in.bytes();
  Decoder details(in.bytes());
  const ImportStep step{key, details.u64(), details.u64(), details.u64()};
  return in.ok() && details.ok() ? std::optional(step) : std::nullopt;
}

Answered take_step(EvalContext& ctx, const ImportStep& step) {
  if (step.offset == 0) return std::nullopt;
  const std::string prefix = prefix_of_key(ctx.keyspace, step.key);
  // No client can use the empty token, so this row is free.
  const std::string row_key = sharding::token_row_key(prefix, {});
  const RowResult stored = ctx.rows.get(row_key);
  if (stored.state == RowState::kNeedsRows) return EvalStatus::kNeedsRows;
  Decoder in(stored.value);
  const uint64_t reached = in.u8() == kOffsetRowFormat && in.u64() == step.import ? in.u64() : 0;
  if (reached >= step.offset) return answer_ok(ctx);
  if (reached < step.previous)
    return fail(ctx, "TRYAGAIN an earlier command of the import is missing in this slot; the command was not applied");
  std::string row(1, static_cast<char>(kOffsetRowFormat));
  put_u64(row, step.import);
  put_u64(row, step.offset);
  ctx.rows.put(row_key, row);
  return std::nullopt;
}

uint64_t parse_import_number(std::string_view word) {
  uint64_t import = 0;
  return parse_whole_text(word, import) ? import : 0;
}

EvalStatus evaluate_flush_of_range(EvalContext& ctx, Argv argv) {
  return import_of_range_flush(argv) == 0 ? evaluate_flush(ctx, argv) : evaluate_flushdb(ctx, argv.first(1));
}

const CommandSpec kImportStepCommand = [] {
  CommandSpec spec = internal_command("\001IMPORT", 3, kWrite | kDenyOom, &refuse_misplaced_import_step, true);
  spec.last_key = 1;
  return spec;
}();

}  // namespace cairn::server
