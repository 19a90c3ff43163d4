// Bytes on a peer connection: handshake and frames (docs/internals/formats/peer.md).
//
//   acceptor -> connector   nonce, 16 bytes
//   connector -> acceptor   u32 length | hello
//   acceptor -> connector   u32 length | welcome
//   then frames             u32 length | u32 crc32c of the payload | u32 crc32c of these 8 bytes | payload
//
// With TLS the connector answers the nonce with a TLS record, and all of this runs anew inside.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/types.h"
#include "server/cluster/wire/transport.h"

namespace cairn::server {

inline constexpr size_t kNonceBytes = 16;
inline constexpr Duration kHandshakeLimit = 5 * kSecond;
inline constexpr size_t kHelloBytesMax = 4096;  // nothing larger is read before the other side has proved itself
inline constexpr uint8_t kCallChannel = 3;      // one request, one answer, then the end
// The first byte of a call that carries a request to the admin API. No FrameKind of the core may have this value.
inline constexpr char kAdminCallKind = '\x80';

struct PeerHello {
  std::string cluster;  // 16 bytes, or empty on kCallChannel
  PeerIdentity from;
  NodeId to;  // 0 on kCallChannel
  uint8_t channel = 0;
  std::string nonce;       // for the acceptor's proof
  bool continues = false;  // Its frames follow those of an earlier connection, which ends with an empty frame.
  bool is_old = false;     // It is the hello of 0.33 and earlier, which names no levels.
  // The sender works only with builds of the first level or a higher one, and its own build has the second.
  uint32_t lowest_level = 0, highest_level = 0;
  bool lacks_secret = false;  // This is not sent. The acceptor sets it if the proof was made with the empty secret.
  // HMAC-SHA256 over the acceptor's nonce and everything above, keyed with peer.secret.
  std::string encode(std::string_view acceptor_nonce, std::string_view secret) const;
  // nullopt: malformed, another version, or the wrong secret.
  static std::optional<PeerHello> decode(std::string_view bytes, std::string_view acceptor_nonce,
                                         std::string_view secret);
  // Does not check the proof, so anybody may have sent it. nullopt: malformed, or another version.
  static std::optional<PeerHello> decode_unproven(std::string_view bytes);
};

// The reason of a node that has not joined a cluster: it will have, so nobody has to be told.
inline constexpr std::string_view kNotYetMember = "not a member yet";

struct PeerWelcome {
  bool accepted = false;
  PeerIdentity from;
  std::string reason;   // if not accepted
  bool is_old = false;  // It answers an old hello.
  std::string encode(std::string_view connector_nonce, std::string_view secret) const;
  static std::optional<PeerWelcome> decode(std::string_view bytes, std::string_view connector_nonce,
                                           std::string_view secret);
};

// In these two functions, `level` is that of the node's IDENTITY, or 0 if the node has not joined a cluster.

// A connector tries these in turn, each on a new connection, because an acceptor hangs up on what it cannot decode.
struct HelloAttempt {
  std::string secret;
  bool is_old = false;
  PeerHello begin_hello(uint32_t level) const;  // Returns a hello with only its version and levels.
};
std::vector<HelloAttempt> hello_attempts(const std::vector<std::string>& secrets, uint32_t level);
// Why an acceptor cannot work with the sender of the hello, with the remedy. Empty: it can.
std::string level_refusal(const PeerHello& hello, uint32_t level);
bool is_level_refusal(const PeerWelcome& welcome);

// Why a hello that no secret decodes is refused, for people. `bytes` may be only the first of its connection.
std::string_view hello_fault(std::string_view bytes);

// The first four bytes of a connector. The third byte of a hello's length is 0.
bool begins_tls(std::string_view bytes);

std::string random_nonce();
std::string with_length(std::string_view body);  // behind its length, as hello and welcome are sent

inline constexpr size_t kFrameHeaderBytes = 12;

// The longest payload that a channel (of Channel, or kCallChannel) may carry; in bytes.
uint64_t frame_bytes_max(uint8_t channel);

struct FrameHeader {
  uint32_t length = 0;  // of the payload
  uint32_t crc = 0;     // crc32c of the payload
};
// `bytes` begins with kFrameHeaderBytes. kCorruption: damaged, or a payload above `payload_max`. A length is believed
// only after this: a damaged one would make the receiver wait for bytes that never come.
Result<FrameHeader> read_frame_header(std::string_view bytes, uint64_t payload_max);
// kCorruption: not the payload that the header announced.
Result<void> check_frame_payload(const FrameHeader& header, std::string_view payload);

void append_frame_header(std::string& out, std::string_view payload);  // which has to follow
void append_frame(std::string& out, std::string_view payload);

// Finds frames in a byte stream. Thread safety: none.
class FrameReader {
 public:
  explicit FrameReader(uint64_t payload_max = kFrameBytesMax) : payload_max_(payload_max) {}

  void add(std::string_view bytes) {
    if (large_) {
      const size_t part = std::min<size_t>(bytes.size(), large_->length - payload_.size());
      payload_.append(bytes.substr(0, part));
      bytes.remove_prefix(part);
    }
    buffer_.append(bytes);
  }
  // A whole frame's payload, or nullopt: more bytes are needed, or error() is set for good. An error is found as soon
  // as the header is there, so a caller asks for error() after every nullopt.
  std::optional<SharedBytes> next();
  bool failed() const { return !error_.empty(); }
  const std::string& error() const { return error_; }  // for people; empty: none

 private:
  std::optional<SharedBytes> fail(const Error& error);
  SharedBytes small_frame(std::string_view payload);

  uint64_t payload_max_;
  std::string buffer_;
  size_t at_ = 0;
  std::optional<FrameHeader> large_;  // of the frame that comes first: it is collected apart, and copied once
  std::string payload_;
  std::shared_ptr<std::string> small_;  // of the last small frame; the next one takes it if nobody holds it
  std::string error_;
};

}  // namespace cairn::server
