// INFO's fields that only the process knows: memory, processor time, traffic and rates.
#pragma once

#include <string_view>

#include "base/clock.h"
#include "server/daemon/live_config.h"
#include "server/net/client_server.h"
#include "server/runtime/spare_memory_purger.h"

namespace cairn::server {

config::MachineMemory machine_memory();

// Thread safety: on the range loop. The sources outlive it.
class ProcessFields {
 public:
  struct Sources {
    const SlowLog* slow_log = nullptr;
    ClientServer* clients = nullptr;
    CommandStats* stats = nullptr;
    LiveConfig* config = nullptr;
    const Clock* clock = nullptr;
  };
  explicit ProcessFields(const Sources& sources) : s_(sources), started_(sources.clock->now()) {}

  // Twice a second or so: rates are those between the last two samples.
  void sample();
  void extend(std::string_view section, InfoFields& fields);

 private:
  struct Sample {
    Instant at = 0;
    uint64_t commands = 0, bytes_in = 0, bytes_out = 0;
  };
  void add_server_fields(InfoFields& fields) const;
  void add_memory_fields(InfoFields& fields);
  void add_traffic_fields(InfoFields& fields) const;

  Sources s_;
  const Instant started_;
  Sample before_, last_;
  AllocatorFacts allocator_;
  Instant allocator_until_ = 0;  // After this time, `allocator_` is outdated.
  uint64_t peak_rss_ = 0;
};

}  // namespace cairn::server
