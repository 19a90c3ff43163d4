// Writes the keys of a source into a cluster.
#pragma once

#include "server/transfer/import_survey.h"

namespace cairn::server::transfer {

// Returns the commands that write one piece of a large key, one in each Request. The command with the elements comes
// first. None of them sets the expiry of the key. The pieces of a JSON document make a list of the parts of its text.
std::vector<Request> write_commands_for_piece(const Piece& piece);
// Returns the commands that follow the last piece of a large stream, one in each Request. They set the stream's
// counters, and its consumer groups unless the plan has those.
std::vector<Request> stream_metadata_requests(const Piece& piece, const Plan& plan);
// Returns the command that turns the list of a large document's parts into the document, which then has this expiry.
std::vector<std::string> make_json_finalize_command(const Piece& last, std::string_view expire_ms);

// The second pass of an import without commands, and the writer of a restore. A small key goes as one pipelined
// RESTORE. A large key goes piece by piece, and each piece waits for the one before. A piece is a transaction with a
// CAIRN.ONCE token, so that a repeated piece is applied once.
// Invariant: from its first piece to its last, a large key has the special expiry time kUnfinished, by which a later
// import knows that it is incomplete.
class ClusterSink final : public Sink {
 public:
  // The numbers of keys that were written, that were kept because they existed, and that had expired.
  struct Counts {
    uint64_t written = 0, kept = 0, due = 0;
  };
  // `run` is the prefix of this sink's idempotency tokens (CAIRN.ONCE). No other import may use it.
  ClusterSink(Target& target, const Plan& plan, Existing existing, const Clock& clock, std::string run)
      : target_(target), plan_(plan), existing_(existing), clock_(clock), run_(std::move(run)) {}

  Result<void> take_key_piece(const Piece& piece) override;
  Result<void> take_definition(const Command& definition) override;
  const Counts& counts() const {
    return counts_;
  }  // The counts are complete only after Target::wait_for_all_replies().

 private:
  Result<void> restore_small_key(uint64_t database, const Piece& piece);
  // Prepares the writing of a large key. Returns false if the key is not to be written.
  Result<bool> begin_or_skip_large_key(uint64_t database, const Key& key);
  Result<void> write_piece_of_large_key(uint64_t database, const Piece& piece);
  Result<void> write_elements_of_piece(uint64_t database, const Piece& piece);
  Result<void> write_piece_without_multi(uint64_t database, const Piece& piece, std::vector<Request> commands);
  Result<void> finalize_large_json_document(uint64_t database, const Piece& last);
  bool is_due(const Key& key) const { return !plan_.writes_due_keys && transfer::is_due(key.expire_ms, clock_); }
  Result<void> count_existing_key_or_fail();
  Result<std::vector<std::string>> run_transaction_exactly_once(uint64_t database, const Request& commands);

  Target& target_;
  const Plan& plan_;
  const Existing existing_;
  const Clock& clock_;
  const std::string run_;
  uint64_t tokens_ = 0;
  bool writes_large_ = false;  // Whether the pieces of the current large key are written or skipped.
  Counts counts_;
};

}  // namespace cairn::server::transfer
