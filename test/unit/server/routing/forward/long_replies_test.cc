#include "server/routing/forward/large_reply_sender.h"

#include <catch2/catch.hpp>

#include "server/cluster/wire/peer_frames.h"

using namespace cairn;
using namespace cairn::server;

TEST_CASE("large replies are sent in alternating pieces, and only as fast as the connection takes them") {
  LargeReplySender replies;
  constexpr size_t kPieces = 10;
  const std::string bytes(kPieces * LargeReplySender::kPieceBytes, 'x');
  replies.queue_reply({2}, 7, 1, bytes);
  replies.queue_reply({2}, 8, 2, bytes.substr(1));
  CHECK(replies.bytes() == 2 * bytes.size() - 1);

  uint64_t queued = 0;
  std::vector<uint64_t> requests;
  std::map<uint64_t, uint64_t> came;
  const auto send = [&](NodeId to, const std::string& frame) {
    CHECK(to == NodeId{2});
    const auto piece = ForwardPieceFrame::decode(frame);
    REQUIRE(piece);
    CHECK(piece->offset == came[piece->request]);
    came[piece->request] += piece->data.size();
    requests.push_back(piece->request);
  };
  const auto next = [&] { replies.send_next_fragments([&](NodeId) { return queued; }, send); };
  next();
  CHECK(requests == std::vector<uint64_t>{1, 2, 1, 2});
  queued = LargeReplySender::kAheadMax;
  next();
  CHECK(requests.size() == 4);
  queued = 0;
  replies.drop_replies_to_session({2}, 8);
  CHECK(replies.bytes() == bytes.size());
  while (!replies.empty()) next();
  CHECK(came[1] == bytes.size());
  CHECK(came[2] == 2 * LargeReplySender::kPieceBytes);
  CHECK(replies.bytes() == 0);

  replies.queue_reply({2}, 7, 3, bytes);
  replies.drop_replies_to_peer({2});
  CHECK(replies.empty());
  CHECK(replies.bytes() == 0);
}
