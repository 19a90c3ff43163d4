#include "server/coordination/shared/cluster_pause.h"

#include <algorithm>
#include <array>
#include <memory>
#include <utility>

#include "base/fields.h"
#include "base/text.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/rows/level.h"
#include "server/commands/transaction.h"
#include "server/resp/error_texts.h"
#include "server/resp/messages.h"
#include "server/session/session.h"

namespace cairn::server {

struct PauseRecord {
  uint64_t serial = 0;
  PauseMode mode = PauseMode::kNone;
  uint64_t until_ms = 0;  // In the cluster's time.
};

void fields(auto& io, PauseRecord& pause) {
  io.constant(uint8_t{1});
  io(pause.serial, as_fixed(pause.mode), pause.until_ms);
}

namespace {
constexpr Duration kPauseSettlesWithin = 5 * kSecond;
constexpr Duration kPauseAnswerLimit = kSecond;
constexpr Duration kPauseLook = 2 * kMillisecond;
constexpr std::string_view kPauseSettled = "settled";

PauseRecord stored_pause(std::string_view row) { return from_bytes<PauseRecord>(row).value_or(PauseRecord()); }
}  // namespace

ClusterPause::ClusterPause(const DataPlanePart& part, SystemRowStore& shared, Peers& peers, SessionHub& hub)
    : DataPlanePart(part), shared_(shared), peers_(peers), hub_(hub) {
  hub.set_cluster_pauses(*this);
  shared.add_follower([this] { follow_row(); });
}

void ClusterPause::follow_row() {
  const Directory::Shared& row = node_.directory.shared(static_cast<char>(ClusterWideValues::Name::kPause));
  if (row.bytes.empty() || std::exchange(row_hash_, row.hash) == row.hash) return;
  const PauseRecord pause = stored_pause(row.bytes);
  const uint64_t now_ms = loop_.wall_ms();
  serial_ = pause.serial;
  under_way_.clear();
  if (pause.mode == PauseMode::kNone || pause.until_ms <= now_ms) return hub_.unpause();
  for (const auto& [id, session] : hub_.sessions()) {
    if (const auto [first, end] = session->commands_under_way(); first < end) under_way_.emplace(id, end);
  }
  hub_.pause(pause.mode, loop_.now() + (pause.until_ms - now_ms) * kMillisecond, loop_.now());
}

void ClusterPause::set_pause(PauseMode mode, Duration time, ReplyDone done) {
  if (!node_.is_member()) return done(error_reply(kNotMemberYet));
  if (node_.level() < kClusterPauseLevel)
    return done(mode == PauseMode::kNone ? "+OK\r\n" : error_reply(needs_level("CLIENT PAUSE", kClusterPauseLevel)));
  const auto serial = std::make_shared<uint64_t>();
  const auto change = [this, mode, time, serial](std::string_view row) -> Result<std::string> {
    const PauseRecord present = stored_pause(row);
    PauseRecord next{present.serial + 1, mode, loop_.wall_ms() + time / kMillisecond};
    // Another tool may rely on the present pause, so a second one can only make it longer or stricter.
    if (mode != PauseMode::kNone && present.mode != PauseMode::kNone && present.until_ms > loop_.wall_ms())
      next = {next.serial, std::max(mode, present.mode), std::max(next.until_ms, present.until_ms)};
    *serial = next.serial;
    return to_bytes(next);
  };
  shared_.change(ClusterWideValues::Name::kPause, change,
                 [this, mode, serial, done = std::move(done)](std::string_view reply) {
                   if (reply.starts_with('-') || mode == PauseMode::kNone) return done(reply);
                   reply_when_settled(*serial, loop_.now() + kPauseSettlesWithin, done);
                 });
}

// A write that had begun before the pause would otherwise change a key after the OK.
bool ClusterPause::has_settled(uint64_t serial) {
  std::erase_if(under_way_, [this](const auto& entry) {
    const Session* session = hub_.find(entry.first);
    if (session == nullptr) return true;
    const auto [first, end] = session->commands_under_way();
    return first >= std::min(end, entry.second);
  });
  return serial_ >= serial && under_way_.empty();
}

std::string ClusterPause::answer_peer(std::string_view serial) {
  uint64_t number = 0;
  return std::string(parse_whole_text(serial, number) && has_settled(number) ? kPauseSettled : "");
}

void ClusterPause::reply_when_settled(uint64_t serial, Instant deadline, const ReplyDone& done) {
  const std::string number = std::to_string(serial);
  std::string words;
  append_words(words, std::to_array<std::string_view>({"CLIENT", "PAUSE", number}));
  peers_.ask_about_clients(words, kPauseAnswerLimit, [=, this](const PeerAnswers& answers) {
    const bool peers_have_settled =
        answers.missing == 0 && std::ranges::all_of(answers.texts, [](const auto& t) { return t == kPauseSettled; });
    if (peers_have_settled && has_settled(serial)) return done("+OK\r\n");
    if (loop_.now() >= deadline) {
      return done(
          error_reply("INDETERMINATE the pause has begun, but not every node has confirmed that its earlier commands "
                      "have ended"));
    }
    loop_.run_after(kPauseLook, [=, this] { reply_when_settled(serial, deadline, done); });
  });
}

}  // namespace cairn::server
