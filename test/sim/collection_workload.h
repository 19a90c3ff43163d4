// Clients that use a list and a stream as queues, and that change, copy and combine other collections.
//
// Each blocking pop leaves a trace of its own: a list to which it moves, or a consumer. So the end of a life shows
// exactly what every pop has taken, whatever its client was told.
#pragma once

#include <array>
#include <map>

#include "test/sim/client.h"

namespace cairn::sim {

class CollectionWorkload {
 public:
  explicit CollectionWorkload(World& world) : world_(world) {}

  void drive(SimClient& client);  // until stop()
  void stop() { stopping_ = true; }
  // After the healing. A disk counts as full for some seconds more, so this asks until it has worked.
  void prepare_reading(SimClient& client);
  bool prepared() const { return prepared_; }
  // Then. The problems are complete when the client is idle again.
  void read_back(SimClient& client);
  const std::vector<std::string>& problems() const { return problems_; }

 private:
  using Words = std::vector<std::string>;
  struct Queue {
    bool stream = false;
    std::map<std::string, std::string> pushes = {}, pops = {};  // replies, by element and by trace
    std::map<std::string, int> found = {};
  };

  void act(SimClient& client);
  Words other_command();
  void read(SimClient& client, const Words& argv, std::function<void(std::string_view)> check);
  void read_queue(SimClient& client, Queue& queue);

  World& world_;
  std::array<Queue, 2> queues_{{{false}, {true}}};
  uint64_t last_number_ = 0;
  bool stopping_ = false, prepared_ = false;
  std::vector<std::string> problems_;
};

}  // namespace cairn::sim
