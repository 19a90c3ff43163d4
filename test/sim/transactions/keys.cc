#include "test/sim/transactions/keys.h"

#include <fmt/format.h>

#include "base/checksum.h"
#include "test/sim/keyspace_workload.h"

namespace cairn::sim::transactions {

std::string Keys::in_group(uint64_t group, std::string_view kind, uint64_t number) {
  std::string key =
      tagged_ ? fmt::format("{{{}}}{}{}", group, kind, number) : fmt::format("{}.{}{}", group, kind, number);
  // Between the keys before which ranges split.
  if (ordered_) key = KeyspaceWorkload::ordered_key(hash64(key, 0) % KeyspaceWorkload::kOrderedKeys) + ":" + key;
  if (spread_) key.insert(0, ProtocolChoice::kPrefixes.at(hash64(key, 1) % ProtocolChoice::kPrefixes.size()));
  named_.insert(key);
  return key;
}

std::vector<std::string> Keys::first_of_group(uint64_t group, std::string_view kind, uint64_t count) {
  std::vector<std::string> keys(count);
  for (uint64_t number = 0; number < count; ++number) keys[number] = in_group(group, kind, number);
  return keys;
}

}  // namespace cairn::sim::transactions
