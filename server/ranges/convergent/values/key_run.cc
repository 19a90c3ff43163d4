#include "server/ranges/convergent/values/key_run.h"

#include "base/plant.h"
#include "server/ranges/convergent/values/versioned_row.h"

namespace cairn::server {

KeyRun merge_rows_and_run_command(const CommandCall& command, std::string_view own, const OtherRows& others,
                                  const KeyContext& context) {
  KeyRun run;
  for (const auto& [source, row] : others) {
    MergedRow merged = row.empty() ? MergedRow() : merge_rows(run.next ? *run.next : own, row);
    if (merged.changed && !CAIRN_PLANTED("read-ignores-others")) run.next = std::move(merged.row);
  }
  RespWriter reply(run.reply, command.proto);
  std::string changed =
      run_command_on_versioned_row(*command.spec, command.argv, run.next ? *run.next : own, context, reply);
  run.wrote = !changed.empty();
  if (run.wrote) run.next = std::move(changed);
  return run;
}

size_t bytes_to_decode_in_background(const CommandCall& command, std::string_view own, const OtherRows& others,
                                     bool siblings) {
  size_t bytes = own.size() + argument_payload_bytes(command.argv);
  for (const auto& [source, row] : others) bytes += row.size();
  if (bytes <= kTakenApartOnLoopMax) return 0;
  // GET and SET of a plain string only copy bytes, so they never count as large.
  const bool copies =
      command.spec->form == CommandForm::kGet || (is_blind_write(*command.spec, siblings) && command.argv.size() == 3);
  const auto plain = [](const auto& other) { return is_absent_or_simple_string(other.second); };
  return copies && is_absent_or_simple_string(own) && std::ranges::all_of(others, plain) ? 0 : bytes;
}

}  // namespace cairn::server
