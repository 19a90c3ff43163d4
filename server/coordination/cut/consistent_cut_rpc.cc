#include "server/coordination/cut/consistent_cut_rpc.h"

#include <fmt/format.h>

#include "base/assert.h"
#include "server/call/cut_steps.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/wire/frame_codec.h"
#include "server/coordination/cut/key_pages.h"
#include "storage/tablet/reads/pinned_rows.h"
#include "storage/tablet/snapshots/tablet_image.h"

namespace cairn::server {
namespace {
constexpr Duration kAnswerAwaited = 15 * kSecond;

Result<std::string> read_range_snapshot_page(const storage::TabletImage& image, const CutRequest& request) {
  const sharding::RangeDescriptor& range = request.cut.parts.front().range;
  if (request.kind == CutRequest::Kind::kRows)
    return read_versioned_rows(*image.make_row_reader(), range, request.body);
  auto page_request = ExportPageRequest::decode(request.body);
  if (!page_request) return Error{ErrorCode::kUnsupported, "the request for a page is malformed"};
  // A count keeps the requested time. It is for a keyspace that is being restored, in which no expired key is deleted.
  if (!page_request->counts) page_request->now_ms = std::max(page_request->now_ms, image.position().time_ms);
  CAIRN_TRY(KeyPage page, read_key_page(*image.make_row_reader(), range, *page_request));
  if (page_request->counts) page.bytes = page.census.encode();
  return page.encode();
}
}  // namespace

void ConsistentCutRpc::send_request(NodeId node, const CutRequest& request, Done done) {
  CAIRN_ASSERT(request.kind >= CutRequest::Kind::kCopy && request.cut.parts.size() == 1);
  if (node == node_.identity.node) return handle_request(request, std::move(done));
  if (!node_.reaches(node)) return fail_as_unreachable(node, std::move(done));
  send_request_frame(node, pending_.add(node, loop_.now() + kAnswerAwaited, std::move(done)), request);
}

void ConsistentCutRpc::send_to_all_nodes(CutRequest::Kind kind, uint64_t cut) {
  const CutRequest request{kind, {cut, 0, {}}};
  for (const auto& [node, record] : node_.directory.nodes()) {
    if (node != node_.identity.node && node_.reaches(node)) send_request_frame(node, 0, request);
  }
  handle_request(request, {});
}

void ConsistentCutRpc::send_request_frame(NodeId node, uint64_t number, const CutRequest& request) {
  std::string frame = begin(FrameKind::kCutRequest);
  put_u64(frame, number);
  put_u8(frame, static_cast<uint8_t>(request.kind));
  put_bytes(frame, request.cut.encode());
  const bool large = (frame += request.body).size() > kLargeFrameBytes;
  sender_.send(node, std::move(frame), large);
}

void ConsistentCutRpc::on_request_or_reply_frame(NodeId from, std::string_view frame) {
  Decoder in(frame);
  const bool asks = expect(in, FrameKind::kCutRequest);
  const uint64_t number = in.u64();
  const uint8_t code = in.u8();
  if (!asks) {
    const std::optional<Done> done = in.ok() ? pending_.take(from, number) : std::nullopt;
    if (!done) return;
    std::string rest(in.rest());
    return code == 0 ? (*done)(std::move(rest)) : (*done)(Error{ErrorCode::kUnavailable, rest});
  }
  const auto kind = static_cast<CutRequest::Kind>(code);
  auto cut = Cut::decode(in.bytes());
  if (!cut || kind > CutRequest::Kind::kRows || (kind >= CutRequest::Kind::kCopy && cut->parts.size() != 1)) return;
  handle_request({kind, std::move(*cut), std::string(in.rest())},
                 [this, from, number](const Result<std::string>& result) {
                   std::string answer = begin(FrameKind::kCutAnswer);
                   put_u64(answer, number);
                   put_u8(answer, result ? 0 : 1);
                   const bool large = (answer += result ? *result : result.error().message).size() > kLargeFrameBytes;
                   sender_.send(from, std::move(answer), large);
                 });
}

void ConsistentCutRpc::handle_request(const CutRequest& request, Done done) {
  if (request.kind == CutRequest::Kind::kKeep) return cut_images_.renew_lease(request.cut.id);
  if (request.kind == CutRequest::Kind::kRelease) return cut_images_.release(request.cut.id);
  auto read = [this, request, done = std::move(done)](Result<CutImages::Image> image) {
    if (!image) return done(std::move(image).error());
    if (request.kind == CutRequest::Kind::kCopy) return done(std::string());
    const auto result = std::make_shared<Result<std::string>>();
    loop_.run_command_in_background(
        [result, request, image = std::move(*image)] { *result = read_range_snapshot_page(*image, request); },
        [result, done] { done(std::move(*result)); });
  };
  const CutPart& part = request.cut.parts.front();
  if (request.kind == CutRequest::Kind::kCopy)
    return cut_images_.capture_convergent_image(request.cut.id, part.range.id, CutFence::decode(request.body).index,
                                                std::move(read));
  cut_images_.await_image(request.cut.id, part.range.id, part.mark, std::move(read));
}

void ConsistentCutRpc::fail_as_unreachable(NodeId node, Done done) {
  loop_.run_later([node, done = std::move(done)] {
    done(Error{ErrorCode::kUnavailable, fmt::format("node {} does not answer", node.value)});
  });
}

}  // namespace cairn::server
