// The encoder of values, for DUMP and for files. It can stop inside a value, and continue elsewhere with the same rows.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::server {
class Call;
}

namespace cairn::server::rdb {

// The variant of RDB that the reading server understands. DUMP uses the defaults.
struct Dialect {
  enum class FieldExpiries : uint8_t { kRedis, kValkey, kNone };
  // See back_length_bytes(). With kDisputed, the name stands for servers of both kinds, so an item for which they
  // differ has no form that all of them read.
  enum class BackLengths : uint8_t { kPadded, kShortest, kDisputed };
  std::string_view name = {};
  FieldExpiries field_expiries = FieldExpiries::kRedis;
  bool active_times = false;  // The format has the time at which each consumer was last active.
  BackLengths back_lengths = BackLengths::kPadded;
  bool documents = false;    // The server has a module for JSON documents.
  bool cairn_types = false;  // The reader is Cairn, which has its own forms of time series and Bloom filters.

  bool is_redis() const { return name.starts_with("redis"); }
  // Returns the header of a file, with the oldest RDB version that can hold its data.
  std::string rdb_magic_and_version(bool has_field_expiries) const;
};
// Null: the name is unknown. The empty name is the dialect of DUMP.
const Dialect* find_rdb_dialect(std::string_view name);

struct DumpForm {
  const Dialect& dialect;
  size_t bytes_max = 0;  // The output stops at the first item beyond this many bytes.
  bool record = false;   // The value is written as in an RDB file, with its expiry and its key.
  // Sparse strings are compressed. The bytes of a record then depend on how its value is stored.
  bool compresses = false;
};

struct DumpPlace {
  enum class Stage : uint8_t { kStart, kItems, kCounting, kGroup, kPending, kConsumer, kHeld };
  Stage stage = Stage::kStart;
  // In a stream, the number of nodes, and later that of the current group. In a hash, the earliest expiry. In a JSON
  // document or a string, the bytes of its text that are written.
  uint64_t number = 0;
  uint64_t ms = 0, sequence = 0;   // In a stream, the id at which the dump continues.
  std::string name = {};           // The name of the next item or consumer.
  bool has_disputed_item = false;  // The latest part has met an item of Dialect::BackLengths::kDisputed.
};

// Appends the next part of the key's value to `out`. True: the value is complete, or the call has failed. It writes no
// rows, and leaves out what has expired.
bool append_next_dump_part(Call& call, std::string_view key, const DumpForm& form, DumpPlace& place, std::string& out);

}  // namespace cairn::server::rdb
