// The text of a script travels once on a peer connection. Later commands name it by its SHA-1. Pure.
//
// Invariant: a receiver that lacks a text refuses the command, so no later command of its connection overtakes it. The
// sender then forgets what it has sent. So only speed depends on whether the two agree.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/cluster/wire/peer_frames.h"
#include "server/commands/command.h"
#include "server/resp/long_command.h"

namespace cairn::server {

inline constexpr size_t kNamedTextBytesMin = 256;       // A shorter text travels with each of its commands.
inline constexpr size_t kPeerTextBytesMax = 2U << 20U;  // A node keeps this many bytes of texts for each peer.

struct ScriptTextFrame {
  bool forgets_others = false;  // The receiver drops the texts that it has from this sender.
  std::string_view sha, text;
  std::string encode() const;
  static std::optional<ScriptTextFrame> decode(std::string_view frame);
};

// FrameKind::kForwardWithoutTexts wraps a ForwardFrame from whose words texts were cut out.
struct ForwardWithoutTextsFrame {
  struct Gap {
    uint64_t word = 0;
    uint64_t offset = 0;  // The text belongs in front of this byte of the word.
    std::string_view sha;
  };
  std::vector<Gap> gaps;  // They are in the order of their words, and a word has at most one.
  std::string_view inner;
  std::string encode() const;
  static std::optional<ForwardWithoutTextsFrame> decode(std::string_view frame);
};

// The texts that this node has sent to each peer.
class SentScriptTexts {
 public:
  // Returns the frames that bring the command to `peer`: the texts that it lacks, then the command without them.
  // Returns none if the command has no text that is worth it. Requires: `command.argv` has the words.
  std::vector<std::string> encode_with_cached_texts(NodeId peer, const CommandSpec& spec, const ForwardFrame& command);
  void forget(NodeId peer) { peers_.erase(peer); }

 private:
  struct Peer {
    std::set<std::string, std::less<>> shas;
    size_t bytes = 0;
  };
  std::map<NodeId, Peer> peers_;
};

// The texts that each peer has sent to this node.
class ReceivedScriptTexts {
 public:
  void cache_script_text(NodeId peer, const ScriptTextFrame& frame);
  // Returns the arguments with the cached script texts put back. A text that is a whole argument is shared, not copied.
  // Returns null if a text is missing or a gap is malformed.
  std::shared_ptr<LongCommand> restore_script_texts(NodeId peer, Argv words,
                                                    std::span<const ForwardWithoutTextsFrame::Gap> gaps) const;
  void drop_texts_of_peer(NodeId peer);
  size_t bytes() const { return bytes_; }

 private:
  struct Peer {
    std::map<std::string, SharedBytes, std::less<>> texts;
    size_t bytes = 0;
  };
  std::map<NodeId, Peer> peers_;
  size_t bytes_ = 0;
};

}  // namespace cairn::server
