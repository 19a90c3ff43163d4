// Names that take long to find hold up nobody, and a name that was found stays known.
#include "server/net/name_lookup.h"

#include <atomic>
#include <boost/asio/executor_work_guard.hpp>
#include <catch2/catch.hpp>
#include <future>
#include <memory>

using namespace cairn;
using namespace cairn::server;

namespace {
Endpoints endpoint(uint16_t port) { return {{boost::asio::ip::make_address("127.0.0.1"), port}}; }

struct NameLookupFixture {
  // The name server answers what the test puts into `answers`, one after another.
  struct Server {
    std::promise<Result<Endpoints>> answers[3];
    std::atomic<size_t> asked = 0;
  };
  std::shared_ptr<Server> server = std::make_shared<Server>();
  RealClock clock;
  EventLoop loop{clock};
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work{loop.context().get_executor()};
  NameLookup names{loop, [s = server](const std::string&) { return s->answers[s->asked++].get_future().get(); }};
  std::vector<Result<Endpoints>> found;

  void find(const std::string& address) {
    names.find(address, [this](Result<Endpoints> result) { found.push_back(std::move(result)); });
  }
  void run_until(size_t answers) {
    while (found.size() < answers) loop.context().run_one();
  }
};
}  // namespace

TEST_CASE("numeric addresses resolve at once while the name server is silent") {
  NameLookupFixture f;
  f.find("node-2:7379");
  f.find("[::1]:7379");
  REQUIRE(f.found.size() == 1);
  CHECK(f.found[0]->front().port() == 7379);
  f.server->answers[0].set_value(endpoint(1));
  f.run_until(2);
  CHECK(*f.found[1] == endpoint(1));
}

TEST_CASE("a name that was found before is reached while the name server is silent") {
  NameLookupFixture f;
  f.server->answers[0].set_value(endpoint(1));
  f.find("node-2:7379");
  f.run_until(1);
  f.find("node-2:7379");
  f.find("node-2:7379");
  f.run_until(3);
  CHECK(*f.found[1] == endpoint(1));
  CHECK(*f.found[2] == endpoint(1));
  CHECK(f.server->asked <= 2);  // one question at a time
  f.server->answers[1].set_value(endpoint(2));
  f.server->answers[2].set_value(Error{ErrorCode::kUnavailable, "no answer"});
  while (f.found.back() && *f.found.back() != endpoint(2)) {
    const size_t before = f.found.size();
    f.find("node-2:7379");
    f.run_until(before + 1);
  }
  CHECK(*f.found.back() == endpoint(2));
}

TEST_CASE("a name lookup may finish after its resolver has been destroyed") {
  const auto answer = std::make_shared<std::promise<Result<Endpoints>>>();
  const auto ended = std::make_shared<std::promise<void>>();
  std::future<void> end = ended->get_future();
  {
    RealClock clock;
    EventLoop loop(clock);
    NameLookup names(loop, [answer, done = std::shared_ptr<void>(nullptr, [ended](void*) { ended->set_value(); })](
                               const std::string&) { return answer->get_future().get(); });
    names.find("node-2:7379", [](const Result<Endpoints>&) { FAIL("nobody waits"); });
  }
  answer->set_value(endpoint(1));
  end.get();
}
