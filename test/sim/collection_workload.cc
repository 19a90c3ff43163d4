#include "test/sim/collection_workload.h"

#include <fmt/format.h>

#include "server/resp/reply_parser.h"

namespace cairn::sim {
namespace {
const std::vector<std::string> kMakeGroup{"XGROUP", "CREATE", "{q}stream", "g", "0", "MKSTREAM"};

bool outcome_is_unknown(std::string_view reply) { return reply.empty() || reply.starts_with("-INDETERMINATE"); }

std::vector<std::string> elements_in(std::string_view reply) {
  std::vector<std::string> elements;
  for (server::ReplyHead head; server::read_reply_head(reply, head) == server::ReplyState::kComplete;
       reply.remove_prefix(head.bytes)) {
    if (head.type == '$' && head.text.starts_with("element")) elements.emplace_back(head.text);
  }
  return elements;
}
}  // namespace

void CollectionWorkload::drive(SimClient& client) {
  world_.after(world_.exponential(60 * kMillisecond), [this, &client] {
    if (!stopping_) act(client);
  });
}

void CollectionWorkload::act(SimClient& client) {
  Queue& queue = queues_[world_.random.below(queues_.size())];
  const uint64_t dice = world_.random.below(10), number = ++last_number_;
  std::string* kept = nullptr;
  Words argv;
  if (number < 4) {
    argv = kMakeGroup;
  } else if (dice < 4) {
    const std::string element = fmt::format("element{:_<{}}", number, world_.random.between(5, 400));
    kept = &queue.pushes[element];
    argv = queue.stream ? Words{"XADD", "{q}stream", "*", "f", element} : Words{"RPUSH", "{q}list", element};
  } else if (dice < 8) {
    const std::string trace = fmt::format("{{q}}pop{}", number), ms = std::to_string(world_.random.between(1, 2500));
    kept = &queue.pops[trace];
    argv = queue.stream
               ? Words{"XREADGROUP", "GROUP", "g", trace, "COUNT", "1", "BLOCK", ms, "STREAMS", "{q}stream", ">"}
               : Words{"BLMOVE", "{q}list", trace, "LEFT", "LEFT", ms + "e-3"};
  } else {
    argv = other_command();
  }
  const auto done = [this, &client, kept, name = argv[0]](std::string_view reply) {
    if (kept != nullptr) *kept = reply;
    if (reply.contains("unknown format") || reply.contains("internal error"))
      problems_.push_back(fmt::format("{}: {}", name, reply));
    drive(client);
  };
  if (!client.ask(argv, done)) done("-not sent");
}

CollectionWorkload::Words CollectionWorkload::other_command() {
  const auto number = [&] { return std::to_string(world_.random.below(200)); };
  const auto key = [&] { return fmt::format("{{z}}{}", world_.random.below(2)); };
  switch (world_.random.below(10)) {
    case 0: return {"ZREMRANGEBYSCORE", key(), number(), number()};
    case 1: return {"COPY", key(), key(), "REPLACE"};
    case 2: return {"ZUNIONSTORE", key(), "2", key(), "{z}set"};
    case 3: return {"ZRANGE", key(), "0", "-1"};
    case 4: return {"SPOP", "{z}set", "9"};
    case 5: return {"HSETEX", "{z}hash", "PX", number() + "0", "FIELDS", "1", number(), "v"};
    default: break;
  }
  Words argv = world_.random.chance(0.3) ? Words{"SADD", "{z}set"} : Words{"ZADD", key()};
  for (int i = 0; i < 60; ++i) argv.push_back(number());
  return argv;
}

void CollectionWorkload::read(SimClient& client, const Words& argv, std::function<void(std::string_view)> check) {
  const auto done = [this, name = argv[0], check = std::move(check)](std::string_view reply) {
    if (!reply.empty() && !reply.starts_with('-')) return check(reply);
    problems_.push_back(fmt::format("{} fails after healing: {}", name, reply));
  };
  if (!client.ask(argv, done)) done({});
}

void CollectionWorkload::read_queue(SimClient& client, Queue& queue) {
  const auto ask = [&](const std::string& trace, const std::string& from, std::function<void(const Words&)> check) {
    read(client,
         queue.stream ? Words{"XREADGROUP", "GROUP", "g", trace, "STREAMS", "{q}stream", from}
                      : Words{"LRANGE", trace, "0", "-1"},
         [&queue, check = std::move(check)](std::string_view reply) {
           const Words elements = elements_in(reply);
           for (const std::string& element : elements) ++queue.found[element];
           check(elements);
         });
  };
  for (const auto& pop : queue.pops) {
    ask(pop.first, "0", [this, &pop](const Words& taken) {
      if (outcome_is_unknown(pop.second) ? taken.size() <= 1 : taken == elements_in(pop.second)) return;
      problems_.push_back(fmt::format("{} took {} elements and answered {:.60}", pop.first, taken.size(), pop.second));
    });
  }
  ask("{q}list", ">", [this, &queue](const Words&) {
    for (const auto& [element, reply] : queue.pushes) {
      const int found = queue.found[element];
      if (outcome_is_unknown(reply) ? found <= 1 : found == !reply.starts_with('-')) continue;
      problems_.push_back(fmt::format("{:.12} is there {} times after the reply {}", element, found, reply));
    }
  });
}

void CollectionWorkload::prepare_reading(SimClient& client) {
  const auto done = [this, &client](std::string_view reply) {
    prepared_ = reply == "+OK\r\n" || reply.starts_with("-BUSYGROUP");
    if (!prepared_) world_.after(kSecond, [this, &client] { prepare_reading(client); });
  };
  if (!client.ask(kMakeGroup, done)) done({});
}

void CollectionWorkload::read_back(SimClient& client) {
  for (Queue& queue : queues_) read_queue(client, queue);
  // ZRANGE adds up every count of the tree anew. ZDIFF sorts the rows by member.
  for (const std::string key : {"{z}0", "{z}1"}) {
    const auto tree = std::make_shared<std::string>();
    read(client, {"ZRANGE", key, "0", "-1", "WITHSCORES"}, [tree](std::string_view reply) { *tree = reply; });
    read(client, {"ZDIFF", "1", key, "WITHSCORES"}, [this, tree, key](std::string_view reply) {
      if (reply != *tree) problems_.push_back("the tree and the members of " + key + " differ");
    });
  }
}

}  // namespace cairn::sim
