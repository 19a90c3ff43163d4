#include "server/coordination/transactions/lock_free_reader.h"

#include <array>

#include "base/checksum.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "sharding/slot.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr size_t kKeysAtOnceMax = 128;
}  // namespace

// MGET and EXISTS need no locks if this node leads all their ranges, because no other command can run between their
// reads.
bool LockFreeReader::try_read_at_once(const CommandCall& call, RespWriter& reply) {
  if (audience_->events() != 0 || call.argv.size() > kKeysAtOnceMax) return false;
  const Argv keys = call.argv.subspan(1);
  std::array<std::pair<Replica*, uint16_t>, kKeysAtOnceMax> places;
  std::array<uint64_t, kKeysAtOnceMax> hashes{};
  std::string row_key;
  for (size_t i = 0; i < keys.size(); ++i) {
    const KeyPlace place{call.place.keyspace, sharding::key_slot(keys[i])};
    Replica* replica = is_ordered(place.keyspace) ? ranges_.find_replica_for_key(place, keys[i]) : ranges_.at(place);
    if (replica == nullptr || !replica->leads()) return false;
    places.at(i) = {replica, place.slot};
    row_key.clear();
    sharding::append_meta_key(row_key, place.keyspace, place.slot, keys[i]);
    replica->tablet().expect(hashes.at(i) = hash64(row_key), storage::Tablet::Hint::kPlace);
  }
  for (size_t i = 0; i < keys.size(); ++i)
    places.at(i).first->tablet().expect(hashes.at(i), storage::Tablet::Hint::kRow);
  const size_t start = reply.size();
  const bool counts = call.spec->name != "MGET";
  if (!counts) reply.array(keys.size());
  int64_t found = 0;
  for (size_t i = 0; i < keys.size(); ++i) {
    const std::array argv{call.argv[0], keys[i]};
    const size_t own = reply.size();
    const auto [replica, slot] = places.at(i);
    if (!replica->read_at_once({call.spec, argv, {call.place.keyspace, slot}, call.proto, call.target}, reply) ||
        reply.buffer()[own] == '-' || !reply.has_room(0)) {
      reply.rollback(start);
      return false;
    }
    found += reply.buffer()[own + 1] - '0';
    reply.buffer().erase(own, 4);  // ":1\r\n", or the head of an array of one
  }
  if (counts) reply.integer(found);
  return true;
}

void LockFreeReader::read(std::vector<OwnedCommand> /*commands*/, Done done) { done({}); }

void LockFreeReader::serve(const CommandCall& call) { router_.deliver(call.target, kReshaped); }

}  // namespace cairn::server
