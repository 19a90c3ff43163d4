// Nodes in one process, and a client of one of them. The clock moves only if a command waits for
// a timer, so nothing is counted but the commands' own work. The work of background threads, such as a flush, is left
// out.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "storage/io/async_reader.h"
#include "test/support/node_harness.h"

namespace cairn::bench {

struct Counts {
  uint64_t allocations = 0;
  uint64_t log_bytes = 0;  // without the padding of a batch
};

// With several nodes, the client's one does not lead the first range.
struct Layout {
  uint32_t nodes = 1, copies = 1, ranges = 1;
  uint64_t memtable_bytes = 0;  // 0: as usual
  bool cold = false;            // The caches are tiny, and the kernel has no block.
};

class CountedNodes final : private storage::DurableWriter, private storage::AsyncReader {
 public:
  explicit CountedNodes(const Layout& layout);

  // Sends each pipeline of `depth` commands when the one before is answered. Errors and null replies are thrown.
  void run(std::span<const std::string> pipelines, size_t depth);
  Counts count(std::span<const std::string> pipelines, size_t depth);

  bool is_forwarded(std::string_view key) const;

 private:
  struct Read {
    const storage::File* file;
    uint64_t offset;
    std::span<char> out;
    AsyncReader::Done done;
  };

  test::HarnessNode* leader();
  void answer(const std::string& pipeline, size_t depth);
  bool turn();
  void write(storage::File& file, uint64_t offset, std::string_view data, DurableWriter::Done done) override;
  void read(const storage::File& file, uint64_t offset, std::span<char> out, AsyncReader::Done done) override;
  bool end_reads();

  test::NodeHarness harness_;
  test::HarnessNode* door_ = nullptr;  // the client's node
  uint64_t log_bytes_ = 0;
  std::vector<Read> reads_, ending_reads_;
};

}  // namespace cairn::bench
