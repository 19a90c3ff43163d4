// Resolves host names without blocking an event loop: a silent name server takes half a minute to fail.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/result.h"
#include "server/net/endpoints.h"
#include "server/runtime/event_loop.h"

namespace cairn::server {

// Thread safety: on the loop.
class NameLookup {
 public:
  using Done = std::move_only_function<void(Result<Endpoints>)>;
  // A Resolver may block. It runs on a thread of its own.
  using Resolver = std::function<Result<Endpoints>(const std::string& address)>;

  // If a name was found before, its last addresses are used when the name server has not answered after this time.
  static constexpr Duration kPatience = 200 * kMillisecond;

  explicit NameLookup(EventLoop& loop, Resolver resolver = {});
  ~NameLookup();  // Forgets the lookups that are in progress.

  // `address`: "HOST:PORT". `done` runs within this call if HOST is a number, else later on the loop.
  void find(const std::string& address, Done done);

 private:
  struct Names;
  std::shared_ptr<Names> names_;
};

}  // namespace cairn::server
