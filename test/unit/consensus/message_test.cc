#include <catch2/catch.hpp>

#include "base/random.h"
#include "consensus/message.h"

using namespace cairn;
using namespace cairn::consensus;

namespace {

uint64_t any(SeededRandom& random) { return random.next() >> random.below(64); }

Message of_other_protocols(SeededRandom& random) {
  const Term term{any(random)};
  const LogIndex a{any(random)}, b{any(random)};
  const VoteRequest claim{term, a, {any(random)}, {any(random)}, false, random.below(2) == 0};
  const std::vector<Entry> slots(random.below(3), {a, term, EntryType::kAdopted, any(random), SharedBytes("p")});
  const std::array<Message, 8> all{Prepare{claim, b},
                                   PromiseReply{term, a, b, {any(random)}, slots},
                                   AcceptedAhead{term, {any(random)}, a, b},
                                   NewEpoch{claim},
                                   AckEpoch{term, a, {any(random)}, "c"},
                                   HistoryRequest{term, a},
                                   History{{term, a, {any(random)}, b, 0, slots}},
                                   Commit{term, a}};
  return all.at(random.below(all.size()));
}

Message random_message(SeededRandom& random) {
  if (random.below(2) == 0) return of_other_protocols(random);
  switch (random.below(9)) {
    case 0:
      return VoteRequest{{any(random)}, {any(random)},        {any(random)},
                         {any(random)}, random.below(2) == 0, random.below(2) == 0};
    case 1: return VoteReply{{any(random)}, random.below(2) == 0, random.below(2) == 0};
    case 2: {
      AppendRequest m{{any(random)}, {any(random)}, {any(random)}, {any(random)}, any(random), {}};
      const uint64_t count = random.below(5);
      for (uint64_t i = 0; i < count; ++i) {
        m.entries.push_back({{any(random)},
                             {any(random)},
                             static_cast<EntryType>(random.below(3)),
                             any(random),
                             SharedBytes(std::string(random.below(40), 'p'))});
      }
      return m;
    }
    case 3:
      return AppendReply{{any(random)}, random.below(2) == 0, {any(random)}, {any(random)},
                         {any(random)}, any(random),          {any(random)}, {any(random)}};
    case 4:
      return SuspectReply{{{any(random)},
                           random.below(2) == 0,
                           {any(random)},
                           {any(random)},
                           {any(random)},
                           any(random),
                           {any(random)},
                           {any(random)}}};
    case 5: return LostEntries{{any(random)}, {any(random)}, {any(random)}};
    case 6: return Readmission{{any(random)}, {any(random)}, {any(random)}, std::string(random.below(40), 'c')};
    case 7: return Readmitted{{any(random)}, {any(random)}};
    default: return TimeoutNow{{any(random)}};
  }
}

std::string encoded(const Message& message) {
  std::string out;
  encode_message(out, message);
  return out;
}

}  // namespace

TEST_CASE("messages decode to what was encoded; payloads share the received bytes") {
  SeededRandom random(11);
  for (int i = 0; i < 20000; ++i) {
    const Message message = random_message(random);
    const SharedBytes bytes(encoded(message));
    const auto decoded = decode_message(bytes);
    REQUIRE(decoded);
    REQUIRE(*decoded == message);
    if (const auto* append = std::get_if<AppendRequest>(&*decoded)) {
      for (const Entry& entry : append->entries) {
        if (entry.payload.empty()) continue;
        CHECK((entry.payload.view().data() > bytes.view().data() &&
               entry.payload.view().data() < bytes.view().data() + bytes.size()));
      }
    }
  }
}

TEST_CASE("every prefix and every extension of a message is refused, and damage never crashes") {
  SeededRandom random(12);
  for (int i = 0; i < 2000; ++i) {
    const std::string bytes = encoded(random_message(random));
    const size_t cut = random.below(bytes.size());
    CHECK(!decode_message(SharedBytes(bytes.substr(0, cut))));
    CHECK(!decode_message(SharedBytes(bytes + "x")));
    std::string damaged = bytes;
    damaged[random.below(damaged.size())] ^= static_cast<char>(1 + random.below(255));
    if (const auto decoded = decode_message(SharedBytes(damaged))) {
      CHECK(decode_message(SharedBytes(encoded(*decoded))) == decoded);
    }
  }
}

TEST_CASE("unknown versions, kinds, flags and entry types are refused") {
  CHECK(!decode_message(SharedBytes()));
  CHECK(!decode_message(SharedBytes(std::string("\x02\x05\x01", 3))));
  CHECK(!decode_message(SharedBytes(std::string("\x01\x0B\x01\x01", 4))));
  CHECK(!decode_message(SharedBytes(std::string("\x01\x02\x08\x01", 4))));
  CHECK(decode_message(SharedBytes(std::string("\x01\x05\x01", 3))) == Message(TimeoutNow{{1}}));
}

TEST_CASE("the messages of uncertain replicas have a fixed wire form") {
  const std::vector<std::pair<Message, std::string>> forms{
      {VoteRequest{{3}, {4}, {2}, {1}, false, false, true}, "\x01\x01\x04\x03\x04\x02\x01"},
      {VoteReply{{3}, true, true, true}, "\x01\x02\x07\x03"},
      {SuspectReply{{{3}, true, {4}, {1}, {2}, 5, {6}, {7}}, true}, "\x01\x0A\x01\x03\x04\x01\x02\x05\x06\x07"}};
  for (const auto& [message, bytes] : forms) {
    CHECK(encoded(message) == bytes);
    CHECK(decode_message(SharedBytes(std::string(bytes))) == message);
  }
}

TEST_CASE("the wire form is fixed") {
  AppendRequest m{{3}, {300}, {2}, {299}, 7, {{{301}, {3}, EntryType::kData, 5, SharedBytes("ab")}}};
  CHECK(encoded(m) == std::string("\x01\x03\x03\xAC\x02\x02\xAB\x02\x07\x01\xAD\x02\x03\x01\x05\x02"
                                  "ab",
                                  18));
  CHECK(encoded(SuspectReply{{{3}, true, {4}, {0}, {0}, 5, {6}, {7}}}) ==
        std::string("\x01\x06\x01\x03\x04\0\0\x05\x06\x07", 10));
  CHECK(encoded(LostEntries{{3}, {2}, {300}}) == std::string("\x01\x07\x03\x02\xAC\x02", 6));
  CHECK(encoded(Readmission{{3}, {2}, {300}, "c"}) == std::string("\x01\x08\x03\x02\xAC\x02\x01"
                                                                  "c",
                                                                  8));
  CHECK(encoded(Readmitted{{3}, {2}}) == std::string("\x01\x09\x03\x02", 4));
}
