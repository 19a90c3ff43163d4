#include "server/net/name_lookup.h"

#include <map>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

namespace cairn::server {

struct NameLookup::Names {
  struct Name {
    bool asking = false;  // A thread is resolving this name. There is at most one for each name.
    std::optional<Endpoints> last;
    std::vector<Done> waiting;
  };
  EventLoop& loop;
  Resolver resolver;
  std::map<std::string, Name> known;  // Needs no limit, because it has only the addresses of members.
  std::mutex mutex;                   // Guards `open`, so that no resolver thread posts to a destroyed loop.
  bool open = true;
};

namespace {
void notify_lookup_waiters(std::vector<NameLookup::Done>& waiting, const Result<Endpoints>& result) {
  for (NameLookup::Done& done : std::exchange(waiting, {})) done(result);
}
}  // namespace

NameLookup::NameLookup(EventLoop& loop, Resolver resolver) : names_(new Names{loop, std::move(resolver), {}, {}}) {
  if (names_->resolver) return;
  names_->resolver = [](const std::string& address) {
    boost::asio::io_context context;
    return resolve(context, address);
  };
}

NameLookup::~NameLookup() {
  const std::lock_guard lock(names_->mutex);
  names_->open = false;
}

void NameLookup::find(const std::string& address, Done done) {
  if (const auto number = numeric_endpoint(address)) return done(Endpoints{*number});
  Names::Name& name = names_->known[address];
  name.waiting.push_back(std::move(done));
  if (name.last) {
    names_->loop.run_after(kPatience, [weak = std::weak_ptr(names_), address] {
      const auto names = weak.lock();
      if (names) notify_lookup_waiters(names->known[address].waiting, *names->known[address].last);
    });
  }
  if (std::exchange(name.asking, true)) return;
  std::thread([names = names_, address] {
    Result<Endpoints> result = names->resolver(address);
    const std::lock_guard lock(names->mutex);
    if (!names->open) return;
    names->loop.post([weak = std::weak_ptr(names), address, result = std::move(result)] {
      const auto names = weak.lock();
      if (!names) return;
      Names::Name& name = names->known[address];
      name.asking = false;
      if (result) name.last = *result;
      notify_lookup_waiters(name.waiting, result || !name.last ? result : Result<Endpoints>(*name.last));
    });
  }).detach();
}

}  // namespace cairn::server
