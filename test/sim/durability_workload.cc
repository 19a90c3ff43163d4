// Clients append to strings, and each reply tells where the piece lies. A weak durability may lose the end of a log,
// and leaves no hole: a piece that survives lies where its reply said. Reads with SESSION never go back.
#include <fmt/format.h>

#include <array>
#include <map>

#include "server/resp/reply_parser.h"
#include "test/sim/protocol_workload.h"

namespace cairn::sim {
namespace {
constexpr size_t kAppendedKeys = 3;

class DurabilityWorkload final : public ProtocolWorkload {
 public:
  explicit DurabilityWorkload(Stage stage) : stage_(std::move(stage)) {}

  void drive(SimClient& client) override {
    stage_.world.after(stage_.world.exponential(15 * kMillisecond), [this, &client] {
      if (stopped_) return;
      drive(client);
      if (client.idle()) issue(client, stage_.world.random.below(kAppendedKeys));
    });
  }
  void stop() override { stopped_ = true; }
  uint64_t operations() const override { return operations_; }
  uint64_t answered() const override { return answered_; }

  std::vector<std::string> judge(SimClient& client) override {
    for (size_t key = 0; key < kAppendedKeys; ++key) {
      std::optional<std::string> text;
      client.ask({"CAIRN.WITH", "STRONG", "GET", name_of(key)}, [&](std::string_view reply) {
        server::ReplyHead head;
        if (server::read_reply_head(reply, head) == server::ReplyState::kComplete && head.type == '$') text = head.text;
      });
      stage_.run_until(stage_.world.now() + 20 * kSecond, [&] { return client.idle(); });
      text ? judge_key(key, *text) : problems_.push_back(name_of(key) + " cannot be read after healing");
    }
    return problems_;
  }

 private:
  struct Piece {
    std::string text;
    uint64_t end = 0;
    bool safe = false;  // it must survive
  };
  struct Seen {
    uint64_t connection = 0, length = 0;
  };
  static std::string name_of(size_t key) { return fmt::format("log{}", key); }

  void issue(SimClient& client, size_t key) {
    Random& random = stage_.world.random;
    const bool reads = random.chance(0.5), all = !reads && random.chance(0.1);
    Piece piece{fmt::format("<{}>", ++operations_), 0, all || stage_.choice.keeps_writes};
    std::vector<std::string> words{"CAIRN.WITH", all ? "ALL" : "SESSION", reads ? "STRLEN" : "APPEND", name_of(key)};
    if (!reads) words.push_back(piece.text);
    client.ask(words, [this, &client, key, reads, piece](std::string_view reply) mutable {
      if (!reply.starts_with(':')) return;
      ++answered_;
      piece.end = std::stoull(std::string(reply.substr(1)));
      Seen& seen = seen_[{&client, key}];
      if (seen.connection == client.connection() && piece.end < seen.length && stage_.choice.keeps_writes)
        problems_.push_back(fmt::format("a session saw {} bytes of {} after {}", piece.end, name_of(key), seen.length));
      seen = {client.connection(), piece.end};
      if (!reads) pieces_.at(key).push_back(std::move(piece));
    });
  }

  void judge_key(size_t key, const std::string& text) {
    for (const Piece& piece : pieces_.at(key)) {
      const size_t at = text.find(piece.text);
      if (at == std::string::npos ? !piece.safe : at + piece.text.size() == piece.end) continue;
      return problems_.push_back(fmt::format("the piece {} of {} {}", piece.text, name_of(key),
                                             at == std::string::npos ? "is lost" : "is not where its reply said"));
    }
  }

  Stage stage_;
  bool stopped_ = false;
  uint64_t operations_ = 0, answered_ = 0;
  std::array<std::vector<Piece>, kAppendedKeys> pieces_;
  std::map<std::pair<const SimClient*, size_t>, Seen> seen_;
  std::vector<std::string> problems_;
};
}  // namespace

std::unique_ptr<ProtocolWorkload> make_durability_workload(ProtocolWorkload::Stage stage) {
  return std::make_unique<DurabilityWorkload>(std::move(stage));
}

}  // namespace cairn::sim
