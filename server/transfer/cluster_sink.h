// Writes the keys of a source into a cluster.
#pragma once

#include "server/transfer/import_survey.h"

namespace cairn::server::transfer {

// For a piece of a large key, one command each. The elements come first. The expiry of the key is not among them.
std::vector<Request> commands_for(const Piece& piece);
// The commands that follow those of the last piece of a stream, one each: its counters, and the groups that the plan
// lacks.
std::vector<Request> stream_end_for(const Piece& piece, const Plan& plan);

// Small keys go as pipelined RESTORE. Each piece of a large one is a transaction with a token, and waits for the last.
class ClusterSink final : public Sink {
 public:
  struct Counts {
    uint64_t written = 0, kept = 0, due = 0;
  };
  // `run` begins its tokens, and no other import has it.
  ClusterSink(Target& target, const Plan& plan, Existing existing, const Clock& clock, std::string run)
      : target_(target), plan_(plan), existing_(existing), clock_(clock), run_(std::move(run)) {}

  Result<void> load_code();
  Result<void> take(const Piece& piece) override;
  const Counts& counts() const { return counts_; }  // complete after Target::wait()

 private:
  Result<void> send_small(uint64_t database, const Piece& piece);
  Result<bool> begin_large(uint64_t database, const Key& key);  // false: it is not to be written
  Result<void> write_large(uint64_t database, const Piece& piece);
  Result<void> write_elements(uint64_t database, const Piece& piece);
  Result<void> write_one_by_one(uint64_t database, const Piece& piece, std::vector<Request> commands);
  bool is_due(const Key& key) const { return !plan_.writes_due_keys && transfer::is_due(key.expire_ms, clock_); }
  Result<void> count_existing();
  Result<std::vector<std::string>> once(uint64_t database, const Request& commands);

  Target& target_;
  const Plan& plan_;
  const Existing existing_;
  const Clock& clock_;
  const std::string run_;
  uint64_t tokens_ = 0;
  bool writes_large_ = false;  // the present key
  Counts counts_;
};

}  // namespace cairn::server::transfer
