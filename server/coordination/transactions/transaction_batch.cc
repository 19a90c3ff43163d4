#include "server/coordination/transactions/transaction_batch.h"

#include <algorithm>
#include <array>

#include "server/commands/transaction.h"

namespace cairn::server {

size_t count_members(const std::vector<TransactionBatch>& batches) {
  size_t count = 0;
  for (const TransactionBatch& batch : batches) count += batch.members.size();
  return count;
}

bool ignores_string_values(const CommandSpec& spec) {
  static constexpr std::array<std::string_view, 6> kNames{"DEL", "UNLINK", "EXISTS", "TOUCH", "MSET", "MSETNX"};
  return &spec == &kWatchCommand || std::ranges::contains(kNames, spec.name);
}

std::string_view watch_marks_of(const OwnedCommand& command, std::vector<std::string_view>& argv) {
  return is_exec(*command.spec()) ? command.call(argv).argv[1] : "";
}

bool PendingTransaction::can_share_commit() const {
  std::vector<std::string_view> argv;
  return command.size() <= kBytesInGroupMax && watch_marks_of(command, argv).empty() &&
         command.spec() != &kWatchCommand && command.target().consistency == Consistency::kDefault &&
         command.target().trace == 0;
}

bool TransactionBatch::only_reads() const { return std::ranges::all_of(members, &PendingTransaction::only_reads); }

bool TransactionBatch::has_many_keys() const {
  constexpr size_t kFewKeysMax = 32;
  size_t count = 0;
  for_each_named_key([&](std::string_view /*key*/) { ++count; });
  return count > kFewKeysMax * members.size();
}

}  // namespace cairn::server
