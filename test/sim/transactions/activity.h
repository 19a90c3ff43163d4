// One kind of work for some of the clients, with its own keys and its own checks. It complains to its Requests.
#pragma once

#include <memory>

#include "test/sim/transactions/keys.h"
#include "test/sim/transactions/requests.h"

namespace cairn::sim::transactions {

class Activity {
 public:
  struct Tools {
    Random& random;
    const World& world;
    Keys& keys;
    Requests& requests;
  };

  virtual ~Activity() = default;
  virtual void act(SimClient& client) = 0;
  // These follow the healing, in this order. The client is connected.
  virtual void release_blocked(SimClient& /*client*/) {}
  virtual void read_everything(SimClient& client) = 0;  // twice
  virtual void judge() {}
};

enum class ListType : uint8_t { kList, kString };  // The keys that hold the lists of make_lists() have this type.

std::unique_ptr<Activity> make_lists(Activity::Tools tools, ListType type);
std::unique_ptr<Activity> make_bank(Activity::Tools tools);
std::unique_ptr<Activity> make_twins(Activity::Tools tools);
std::unique_ptr<Activity> make_herds(Activity::Tools tools);
std::unique_ptr<Activity> make_queues(Activity::Tools tools);
std::unique_ptr<Activity> make_census(Activity::Tools tools);
std::unique_ptr<Activity> make_documents(Activity::Tools tools);

}  // namespace cairn::sim::transactions
