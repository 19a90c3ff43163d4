#include "server/commands/import.h"

#include <algorithm>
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

uint64_t import_number(std::string_view id) {
  const uint64_t hash = hash64(id);
  if (id.starts_with(kRestoreIdPrefix)) id.remove_prefix(kRestoreIdPrefix.size());
  return id.starts_with(kLoadIdPrefix) ? (hash & ~uint64_t{3}) | 8 : hash | 1;
}

bool has_load(const Imports& imports) {
  return std::ranges::any_of(imports, [](const auto& one) { return is_load(import_number(one.second)); });
}

std::string_view name_in_import_id(std::string_view id) {
  for (const std::string_view prefix : {kRestoreIdPrefix, kUndoIdPrefix, kLoadIdPrefix}) {
    if (id.starts_with(prefix)) id.remove_prefix(prefix.size());
  }
  return id;
}

std::string import_id_after_abort(std::string_view id) {
  return id.starts_with(kLoadIdPrefix) ? std::string(kUndoIdPrefix).append(name_in_import_id(id)) : "";
}

std::string rename_import_in_row(std::string_view row, std::string_view id, std::string_view new_id) {
  Imports imports = decode_imports(row);
  for (auto& [keyspace, followed] : imports) {
    if (followed == id) followed = new_id;
  }
  std::erase_if(imports, [](const auto& one) { return one.second.empty(); });
  return encode_imports(imports);
}

// If a prefix rule would send the usual key to another keyspace, the importer ends its id with `+` and one byte, with
// which the key then begins.
std::string UndoLogPage::key_of_log(std::string_view import_id) {
  const bool has_lead = import_id.size() >= 2 && import_id[import_id.size() - 2] == '+';
  return std::string(has_lead ? 1 : 0, has_lead ? import_id.back() : '\0') +
         "cairn-undo-log:" + std::string(name_in_import_id(import_id));
}

std::string UndoLogPage::encode() const {
  std::string out;
  put_varint(out, database);
  for (const Key& key : keys) {
    put_bytes(out, key.name);
    put_varint(out, key.expire_ms);
    put_bytes(out, key.dump);
  }
  return out;
}

std::optional<UndoLogPage> UndoLogPage::decode(std::string_view bytes) {
  Decoder in(bytes);
  UndoLogPage page{in.varint()};
  while (in.ok() && !in.at_end()) page.keys.push_back({std::string(in.bytes()), in.varint(), std::string(in.bytes())});
  return in.ok() ? std::optional(std::move(page)) : std::nullopt;
}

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
