#include "storage/tablet/block_reads.h"

#include "base/bytes.h"

namespace cairn::storage {

std::span<char> BlockReads::Way::aligned_in(std::string& buffer) const {
  size_t space = bytes + alignment - 1;
  if (buffer.size() < space) buffer = unfilled_string(space);
  void* first = buffer.data();
  return {static_cast<char*>(std::align(alignment, bytes, first, space)), bytes};
}

BlockReads::Way BlockReads::way_to(const Sstable& table, const BlockHandle& block, TabletStoreMetrics& metrics,
                                   bool probed) {
  Way way{!probed && policy_.reads_directly() ? table.direct_file() : nullptr, &direct_};
  if (way.file) {
    metrics.direct_reads.add_owned();
  } else {
    policy_.note_offered(block.size);
    way = {table.file_if_open(), &buffered_};
    if (!way.file) return way;
  }
  way.alignment = way.file->read_alignment();
  way.begin = block.offset % way.alignment;
  way.bytes = (way.begin + block.size + way.alignment - 1) / way.alignment * way.alignment;
  return way;
}

}  // namespace cairn::storage
