// Reads the commands of a pipeline before they run. Their rows are then loaded in parallel, from memory into the CPU's
// cache and from the device into memory, and the session need not parse them again.
#pragma once

#include <array>

#include "server/session/buffers/input_buffer.h"
#include "server/session/connection/key_locator.h"

namespace cairn::server {

// The next commands of a connection, parsed. They point into its input, so a run lives only while the session works
// without a break.
class PreparedRun {
 public:
  static constexpr size_t kCommandsMax = 16, kWordsMax = 128;
  struct Command {
    const char* begin;
    size_t bytes;
    const CommandSpec* spec;  // Null: the name is unknown.
    const std::string_view* words;
    uint16_t word_count;
    uint16_t slot;  // The slot of the second word, or kNoSlot.
    Argv argv() const { return {words, word_count}; }
  };
  static constexpr uint16_t kNoSlot = 0xFFFF;

  // The arrays are written before they are read, and a lone command must not pay for clearing them.
  PreparedRun() {}  // NOLINT(cppcoreguidelines-pro-type-member-init,modernize-use-equals-default)

  // Returns the next command if the input still begins with it, and otherwise null.
  const Command* take(std::string_view input) {
    if (next_ == count_ || commands_[next_].begin != input.data()) return nullptr;
    return &commands_[next_++];
  }

 private:
  friend class PipelinePrefetcher;

  std::array<Command, kCommandsMax> commands_;
  union {
    std::array<std::string_view, kWordsMax> words_;
  };
  size_t next_ = 0, count_ = 0;
};

// The prefetcher gives the CommandSink only hints, which change no reply. Thread safety: none; part of its session.
class PipelinePrefetcher {
 public:
  static constexpr size_t kColdCommandsMax = 128;  // The blocks of this many commands are read together.

  PipelinePrefetcher(const InputBuffer& input, const KeyLocator& places, const ClientState& client, CommandSink& sink)
      : input_(input), places_(places), client_(client), sink_(sink) {}

  // Whether the front of the input is new to the prefetcher. Only then may prepare() be called.
  bool has_news() const { return input_.consumed() >= seen_; }
  // Fills the run with the usual commands (RequestParser::read_usual) at the front of the input. Afterwards
  // awaits_blocks() may hold.
  void prepare(PreparedRun& run);
  // True: the commands stay in the input until the device has read their blocks.
  bool awaits_blocks() const { return awaits_blocks_; }
  void blocks_came() { awaits_blocks_ = false; }

 private:
  bool read_blocks_ahead();
  void prefetch_rows_of(std::span<const PreparedRun::Command> commands);

  const InputBuffer& input_;
  const KeyLocator& places_;
  const ClientState& client_;
  CommandSink& sink_;
  uint64_t seen_ = 0;        // The prefetcher has prepared the connection's input up to this offset.
  uint64_t read_ahead_ = 0;  // It has looked for missing blocks up to this offset.
  bool awaits_blocks_ = false;
};

}  // namespace cairn::server
