#include "server/routing/forward/write_fences.h"

#include "base/plant.h"

namespace cairn::server {

void WriteFences::add(const ForwardedCommand& given_up) {
  // No leader has the term 0, so a write that names it never runs.
  if (!given_up.log || given_up.log->term.value == 0 || !given_up.is_write()) return;
  if (CAIRN_PLANTED("given-up-write-unfenced")) return;
  const auto [at, is_first] = pending_.try_emplace(given_up.range);
  InDoubtWrite& last = at->second;
  if (given_up.request > last.request) last = {given_up.log->term, given_up.log->commit, given_up.request};
  if (is_first) request_fence_from_leader(given_up.range);
}

void WriteFences::request_fence_from_leader(RangeId range) {
  const InDoubtWrite write = pending_.at(range);
  auto done = [this, range, request = write.request](WriteStatus /*finding*/, std::string_view /*reply*/) {
    if (pending_.at(range).request != request)
      return request_fence_from_leader(range);  // A newer write was given up meanwhile.
    pending_.erase(range);
    on_fenced_();
  };
  host_.inquire({range, write, Consistency::kQuorum, kNever, std::move(done), true});
}

}  // namespace cairn::server
