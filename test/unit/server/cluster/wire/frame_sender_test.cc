// Bundles keep the order of frames, and end with their connection.
#include "server/cluster/wire/frame_sender.h"

#include <catch2/catch.hpp>

namespace cairn::server {
namespace {

struct BundlingSender : private Transport {
  using Frames = std::vector<std::vector<uint64_t>>;  // Each frame is the numbers of the requests in it.

  void add(NodeId to, FrameKind kind, uint64_t request, std::string_view reply = "+OK") {
    const ForwardReplyFrame frame{.request = request, .leader = {}, .reply = reply};
    std::string* open = sender.find_bundle(to, kind);
    FrameSender::add_to_bundle(open != nullptr ? *open : sender.open_bundle(to, kind), frame, frame.bytes_max());
  }

  Counter frames;
  FrameSender sender{*this, frames};
  std::map<NodeId, Frames> sent;

 private:
  void send(NodeId to, Channel /*channel*/, std::string frame) override {
    std::vector<uint64_t>& requests = sent[to].emplace_back();
    const auto take = [&](std::string_view one) { requests.push_back(ForwardReplyFrame::decode(one).value().request); };
    if (frame_kind(frame) == static_cast<uint8_t>(FrameKind::kForwardReply)) return take(frame);
    for_each_bundled(frame, take);
    CHECK(requests.size() > 1);
  }
  void set_address(NodeId /*node*/, const std::string& /*address*/) override {}
  void flush() override {}
  uint64_t queued_bytes(NodeId /*to*/, Channel /*channel*/) const override { return 0; }
  void call(const std::string& /*address*/, std::string /*request*/, CallDone /*done*/) override {}
};

TEST_CASE_METHOD(BundlingSender, "the frames of a turn share one bundle for each peer, and keep their order") {
  add({2}, FrameKind::kReplyBundle, 1);
  add({3}, FrameKind::kReplyBundle, 2);
  add({2}, FrameKind::kReplyBundle, 3);
  CHECK((sent.empty() && sender.unflushed() && sender.queued({2}) > 0));
  sender.send({2}, ForwardReplyFrame{.request = 4, .leader = {}, .reply = {}}.encode(), GENERATE(false, true));
  add({2}, FrameKind::kReplyBundle, 5);
  sender.flush();
  CHECK(sent[{2}] == Frames{{1, 3}, {4}, {5}});
  CHECK(sent[{3}] == Frames{{2}});
  CHECK((frames.get() == 4 && sender.queued({2}) == 0));
}

TEST_CASE_METHOD(BundlingSender, "a full bundle leaves, and the next one begins") {
  for (uint64_t request = 1; request <= 7; ++request)
    add({2}, FrameKind::kReplyBundle, request, std::string(16'000, 'x'));
  sender.flush();
  CHECK(sent[{2}] == Frames{{1, 2, 3, 4}, {5, 6, 7}});
}

TEST_CASE_METHOD(BundlingSender, "a lost connection drops its unsent commands, and keeps its unsent replies") {
  add({2}, FrameKind::kCommandBundle, 1);
  add({2}, FrameKind::kReplyBundle, 2);
  add({3}, FrameKind::kCommandBundle, 3);
  sender.drop_bundled_commands({2});
  sender.flush();
  CHECK(sent == std::map<NodeId, Frames>{{{2}, {{2}}}, {{3}, {{3}}}});
}

TEST_CASE("a truncated bundle yields only its complete frames") {
  std::vector<std::string> frames;
  using namespace std::string_view_literals;
  for_each_bundled("\x35\x01\x00x\x05\x00yz"sv, [&](std::string_view frame) { frames.emplace_back(frame); });
  CHECK(frames == std::vector<std::string>{"x"});
}

}  // namespace
}  // namespace cairn::server
