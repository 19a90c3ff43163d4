// The decisions of the lab: which links a switch concerns, when delayed bytes leave, and who has dialled.
#include <catch2/catch.hpp>

#include "base/random.h"
#include "server/cli/lab/rules/delay_queue.h"
#include "server/cli/lab/rules/dialler.h"
#include "server/cli/lab/rules/link_fault_rules.h"
#include "server/net/peer_wire.h"

using namespace cairn;
using namespace cairn::server;

namespace {

using LinkKind = LinkChange::Kind;

LinkFaultRules lab_of(const std::vector<std::string>& sites) {
  LinkFaultRules rules;
  for (size_t i = 0; i < sites.size(); ++i) rules.add_node(i + 1, sites[i]);
  return rules;
}

// Such as "1-2 cut, 1-3 50". Also checks that a link is the same from both ends.
std::string disturbed_links(const LinkFaultRules& rules) {
  std::string text;
  for (uint64_t a = 1; a <= 5; ++a) {
    for (uint64_t b = a + 1; b <= 5; ++b) {
      const LabLink link = rules.faults_between(a, b), back = rules.faults_between(b, a);
      CHECK((link.cut == back.cut && link.delay_ms == back.delay_ms));
      if (!link.cut && link.delay_ms == 0) continue;
      text += (text.empty() ? "" : ", ") + std::to_string(a) + "-" + std::to_string(b) + (link.cut ? " cut" : "");
      if (link.delay_ms != 0) text += " " + std::to_string(link.delay_ms);
    }
  }
  return text;
}

std::string switched(LinkFaultRules& rules, const LinkChange& change) {
  const Result<std::string> effect = rules.apply(change);
  return effect ? *effect : "refused: " + effect.error().message;
}

}  // namespace

TEST_CASE("lab: a cut concerns the links between its two sides, and no others") {
  LinkFaultRules rules = lab_of({"east", "west", "east", "west"});
  SECTION("two nodes") {
    CHECK(switched(rules, {LinkKind::kCut, "3", "1"}) == "cut 1 link between node 3 and node 1");
    CHECK(disturbed_links(rules) == "1-3 cut");
  }
  SECTION("a node and all others") {
    CHECK(switched(rules, {LinkKind::kCut, "2"}) == "cut 3 links between node 2 and the others");
    CHECK(disturbed_links(rules) == "1-2 cut, 2-3 cut, 2-4 cut");
    CHECK_FALSE(rules.faults_between(0, 2).cut);  // a node that has not joined
  }
  SECTION("two sites") {
    CHECK(switched(rules, {LinkKind::kPart, "east", "west"}) == "cut 4 links between site east and site west");
    CHECK(disturbed_links(rules) == "1-2 cut, 1-4 cut, 2-3 cut, 3-4 cut");
  }
  SECTION("a node and its own site") {
    CHECK(switched(rules, {LinkKind::kCut, "1", "east"}) == "cut 1 link between node 1 and site east");
    CHECK(disturbed_links(rules) == "1-3 cut");
  }
}

TEST_CASE("lab: a cut in one direction leaves the other, and healing ends it from either side") {
  LinkFaultRules rules = lab_of({"east", "west", "north"});
  CHECK(switched(rules, {LinkKind::kCut, "2", "", 0, true}) ==
        "cut 2 links in the direction from node 2 to the others");
  CHECK((rules.faults_between(2, 1).cut && rules.faults_between(2, 3).cut));
  CHECK_FALSE((rules.faults_between(1, 2).cut || rules.faults_between(3, 2).cut));
  REQUIRE(rules.apply({LinkKind::kCut, "3", "2", 0, true}));
  REQUIRE(rules.apply({LinkKind::kHeal, "1", "2"}));
  CHECK(disturbed_links(rules) == "2-3 cut");
}

TEST_CASE("lab: a delay without sides spares the links inside a site") {
  LinkFaultRules rules = lab_of({"east", "west", "east"});
  CHECK(switched(rules, {LinkKind::kDelay, "", "", 50}) == "delayed 2 links between sites by 50 ms each way");
  CHECK(disturbed_links(rules) == "1-2 50, 2-3 50");

  LinkFaultRules without_sites = lab_of({"", "", ""});
  REQUIRE(without_sites.apply({LinkKind::kDelay, "", "", kLinkDelayMsMax}));
  CHECK(disturbed_links(without_sites) == "1-2 1000, 1-3 1000, 2-3 1000");
}

TEST_CASE("lab: a cut and a delay leave each other alone, and healing ends both") {
  LinkFaultRules rules = lab_of({"east", "west", "north"});
  REQUIRE(rules.apply({LinkKind::kDelay, "", "", 20}));
  REQUIRE(rules.apply({LinkKind::kCut, "1"}));
  CHECK(disturbed_links(rules) == "1-2 cut 20, 1-3 cut 20, 2-3 20");
  REQUIRE(rules.apply({LinkKind::kDelay, "1", "2", 0}));
  CHECK(disturbed_links(rules) == "1-2 cut, 1-3 cut 20, 2-3 20");
  REQUIRE(rules.apply({LinkKind::kHeal, "north", "1"}));
  CHECK(disturbed_links(rules) == "1-2 cut, 2-3 20");
  REQUIRE(rules.apply({LinkKind::kHeal}));
  CHECK(disturbed_links(rules).empty());
}

TEST_CASE("lab: an invalid fault request lists the valid choices, and changes nothing") {
  LinkFaultRules rules = lab_of({"east", "west", "east"});
  REQUIRE(rules.apply({LinkKind::kCut, "1", "2"}));
  const std::vector<std::pair<LinkChange, std::string>> slips = {
      {{LinkKind::kCut, "1", "9"}, "no node or site '9'; the nodes are 1, 2, 3; the sites are east, west"},
      {{LinkKind::kHeal, "esat"}, "no node or site 'esat'"},
      {{LinkKind::kPart, "1", "west"}, "no site '1'; the sites are east, west"},
      {{LinkKind::kCut, "2", "west"}, "no link between node 2 and site west"},
      {{LinkKind::kCut}, "the first side is missing"},
      {{LinkKind::kHeal, "", "2"}, "the first side is missing"},
      {{LinkKind::kDelay, "1", "2", kLinkDelayMsMax + 1}, "at most 1000 ms"},
      {{LinkKind::kCut, std::string(5000, 'x')}, "'" + std::string(64, 'x') + "'"}};
  for (const auto& [change, words] : slips) {
    CHECK_THAT(switched(rules, change), Catch::StartsWith("refused") && Catch::Contains(words));
    CHECK(disturbed_links(rules) == "1-2 cut");
  }
  LinkFaultRules one_site = lab_of({"east", "east"}), without_sites = lab_of({"", ""});
  CHECK(switched(one_site, {LinkKind::kDelay, "", "", 5}) == "refused: all nodes are in one site: name the nodes");
  CHECK_THAT(switched(without_sites, {LinkKind::kPart, "east"}), Catch::Contains("--sites"));
}

TEST_CASE("lab: bytes and the end of their connection leave when their delay is over") {
  DelayQueue queue;
  CHECK(queue.next_due(50) == kNever);
  queue.push(100, "a");
  queue.push(110, "b");
  queue.end(120);
  CHECK(queue.next_due(50) == 150);
  CHECK(queue.pop_due_bytes(149, 50).empty());
  CHECK(queue.pop_due_bytes(150, 50) == "a");
  CHECK_FALSE(queue.is_end_of_stream_due(1000, 50));
  CHECK(queue.pop_due_bytes(150, 0) == "b");  // the link is healed
  CHECK(queue.next_due(50) == 170);
  CHECK_FALSE(queue.is_end_of_stream_due(169, 50));
  CHECK(queue.is_end_of_stream_due(170, 50));
}

TEST_CASE("lab: bytes keep their order while the delay changes") {
  SeededRandom random(7);
  DelayQueue queue;
  std::string sent, received;
  for (Instant now = 0; now < 2000; ++now) {
    const std::string piece = std::to_string(now) + " ";
    queue.push(now, piece);
    sent += piece;
    received += queue.pop_due_bytes(now, random.next() % 100);
  }
  CHECK(received + queue.pop_due_bytes(2000, 0) == sent);
  CHECK_FALSE(queue.is_end_of_stream_due(2000, 0));
}

TEST_CASE("lab: a delay queue reaches its byte limit, also with tiny pieces") {
  DelayQueue queue;
  const std::string piece(GENERATE(size_t{1}, size_t{32768}), 'x');
  size_t pieces = 0;
  for (; !queue.full() && pieces < DelayQueue::kBytesMax; ++pieces) queue.push(pieces, piece);
  CHECK((pieces - 1) * (piece.size() + DelayQueue::kPieceOverhead) < DelayQueue::kBytesMax);
  CHECK(queue.pop_due_bytes(0, 0) == piece);
  CHECK_FALSE(queue.full());
}

TEST_CASE("lab: a relay reads the dialler from a real hello, however it is cut into pieces") {
  PeerHello hello;
  hello.cluster = std::string(GENERATE(size_t{0}, size_t{16}), 'c');
  hello.from.node.value = GENERATE(0U, 3U, 300U);
  hello.nonce = std::string(kNonceBytes, 'n');
  const std::string sent = with_length(hello.encode(hello.nonce, "secret"));
  CHECK(dialler_of(sent) == std::optional<uint64_t>(hello.from.node.value));
  for (size_t size = 0; size < sent.size(); ++size)
    CHECK(dialler_of(sent.substr(0, size)).value_or(hello.from.node.value) == hello.from.node.value);
}
