#include "server/replica/waiting/key_queues.h"

#include <algorithm>
#include <catch2/catch.hpp>
#include <map>
#include <set>

#include "base/random.h"

using namespace cairn;
using namespace cairn::server;

namespace {

CommandCall del(const std::vector<std::string_view>& argv) {
  CommandCall call;
  call.spec = find_command("DEL");
  call.argv = argv;
  return call;
}

}  // namespace

TEST_CASE("commands of one key are next in the order in which they came") {
  KeyQueues queues(100);
  std::vector<uint64_t> next;
  queues.add(1, del({"DEL", "a", "b"}));
  queues.add(2, del({"DEL", "b", "c"}));
  queues.add(3, del({"DEL", "c"}));
  queues.add(4, del({"DEL", "d"}));
  CHECK(queues.is_first_in_all_queues(1));
  CHECK_FALSE(queues.is_first_in_all_queues(2));
  CHECK_FALSE(queues.is_first_in_all_queues(3));
  CHECK(queues.is_first_in_all_queues(4));
  CHECK(queues.has_conflicting_command(del({"DEL", "x", "c"})));
  CHECK_FALSE(queues.has_conflicting_command(del({"DEL", "x"})));
  queues.remove_and_collect_unblocked(1, next);
  CHECK(next == std::vector<uint64_t>{2});
  queues.remove_and_collect_unblocked(2, next);
  CHECK(next == std::vector<uint64_t>{2, 3});
}

TEST_CASE("removing a waiting command does not let later ones overtake the first") {
  KeyQueues queues(100);
  std::vector<uint64_t> next;
  for (const uint64_t id : {1, 2, 3}) queues.add(id, del({"DEL", "a"}));
  queues.remove_and_collect_unblocked(2, next);
  CHECK(next.empty());
  CHECK_FALSE(queues.is_first_in_all_queues(3));
  queues.remove_and_collect_unblocked(1, next);
  CHECK(next == std::vector<uint64_t>{3});
}

// Against the rule itself: a command may run when no earlier one that waits has one of its keys.
TEST_CASE("random commands, some with many keys, never overtake one that shares a key") {
  SeededRandom random(7);
  std::vector<std::string> names;
  for (int i = 0; i < 30; ++i) names.push_back("k" + std::to_string(i));
  for (int round = 0; round < 200; ++round) {
    KeyQueues queues(3);
    std::map<uint64_t, std::set<std::string_view>> waiting;
    std::set<uint64_t> runnable;
    for (uint64_t id = 1; id <= 40 || !waiting.empty(); ++id) {
      if (id <= 40) {
        std::vector<std::string_view> argv{"DEL"};
        for (uint64_t keys = 1 + random.next() % 8; keys > 0; --keys)
          argv.push_back(names[random.next() % names.size()]);
        queues.add(id, del(argv));
        waiting[id] = {argv.begin() + 1, argv.end()};
        if (queues.is_first_in_all_queues(id)) runnable.insert(id);
      }
      if (id <= 40 && random.next() % 2 == 0) continue;
      REQUIRE_FALSE(runnable.empty());  // somebody can always go on
      const uint64_t done = *std::next(runnable.begin(), static_cast<long>(random.next() % runnable.size()));
      for (const auto& [earlier, keys] : waiting) {
        if (earlier >= done) break;
        CHECK(std::ranges::none_of(keys, [&](auto key) { return waiting[done].contains(key); }));
      }
      std::vector<uint64_t> next;
      queues.remove_and_collect_unblocked(done, next);
      CHECK(std::ranges::is_sorted(next));
      waiting.erase(done);
      runnable.erase(done);
      runnable.insert(next.begin(), next.end());
    }
  }
}
