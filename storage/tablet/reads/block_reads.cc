#include "storage/tablet/reads/block_reads.h"

#include "base/bytes.h"

namespace cairn::storage {

std::span<char> BlockReads::ReadPlan::aligned_in(std::string& buffer) const {
  size_t space = bytes + alignment - 1;
  if (buffer.size() < space) buffer = unfilled_string(space);
  void* first = buffer.data();
  return {static_cast<char*>(std::align(alignment, bytes, first, space)), bytes};
}

BlockReads::ReadPlan BlockReads::plan_read(const Sstable& table, const BlockHandle& block, TabletStoreMetrics& metrics,
                                           bool probed) {
  ReadPlan plan{!probed && policy_.reads_directly() ? table.direct_file() : nullptr, &direct_};
  if (plan.file) {
    metrics.direct_reads.add_owned();
  } else {
    policy_.note_offered(block.size);
    plan = {table.file_if_open(), &buffered_};
    if (!plan.file) return plan;
  }
  plan.alignment = plan.file->read_alignment();
  plan.begin = block.offset % plan.alignment;
  plan.bytes = (plan.begin + block.size + plan.alignment - 1) / plan.alignment * plan.alignment;
  return plan;
}

}  // namespace cairn::storage
