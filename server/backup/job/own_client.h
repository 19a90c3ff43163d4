// The node as a client of its own cluster: a session without a socket and without a user.
#pragma once

#include "server/backup/job/errand.h"
#include "server/transfer/target.h"

namespace cairn::server::backup {

// One batch runs while the next is made. It repeats what has met a passing error. On the thread of the errand.
class OwnClient final : public transfer::Target {
 public:
  explicit OwnClient(Errand& errand);  // one for each

  Result<void> send(uint64_t database, transfer::Request request) override;
  Result<void> wait() override;

 private:
  struct Line;
  struct Batch {
    std::vector<std::pair<transfer::Request, bool>> requests;  // true: an earlier try may have run
    size_t bytes = 0;
  };
  void start(Batch batch);
  Result<void> finish();

  const Errand& errand_;
  Line* line_ = nullptr;
  uint64_t database_ = 0;
  Batch next_, running_;
  std::future<Result<std::string>> replies_;  // of `running_`
};

}  // namespace cairn::server::backup
