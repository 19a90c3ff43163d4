#include "server/net/peer_wire.h"

#include <fmt/format.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include <atomic>
#include <utility>

#include "base/checksum.h"
#include "base/codec.h"
#include "server/commands/rows/level.h"

namespace cairn::server {
namespace {

constexpr uint32_t kMagic = 0x334E5243;  // "CRN3"
// All releases up to 0.33 send this. With it go the other things that only 0.33 needs:
// - the bits of GreetingFrame, and sending that frame ahead of commands;
// - a JoinFrame without a level, and the check for an old cluster in ClusterJoin::on_join_reply();
// - the exact wording of the phrases in join_refusal.h, grants.h and export_gaps.h.
// The migration still needs it to recognize an old node.
constexpr uint32_t kOldMagic = 0x324E5243;  // "CRN2"
constexpr std::string_view kNeedsCairn = "the cluster needs Cairn ";
constexpr size_t kProofBytes = 32;
constexpr size_t kSmallFrameBytes = 256;
constexpr uint8_t kContinues = 0x80;  // in the byte of the channel
// Far above what is sent there: a heartbeat names nodes.
constexpr uint64_t kLinkFrameBytesMax = 64u << 10;
constexpr uint64_t kCallFrameBytesMax = 16u << 20;  // The answers of the admin API need the most.

bool is_known_magic(uint32_t magic) { return magic == kMagic || magic == kOldMagic; }

std::string proof(std::string_view role, std::string_view nonce, std::string_view body, std::string_view secret) {
  std::string text(role);
  put_bytes(text, nonce);
  text.append(body);
  std::string out(kProofBytes, '\0');
  unsigned length = 0;
  HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
       reinterpret_cast<const unsigned char*>(text.data()), text.size(), reinterpret_cast<unsigned char*>(out.data()),
       &length);
  return out;
}

// Splits off and checks the proof behind a body.
std::optional<std::string_view> checked_body(std::string_view bytes, std::string_view role, std::string_view nonce,
                                             std::string_view secret) {
  if (bytes.size() < kProofBytes) return std::nullopt;
  const std::string_view body = bytes.substr(0, bytes.size() - kProofBytes);
  const std::string want = proof(role, nonce, body, secret);
  if (CRYPTO_memcmp(want.data(), bytes.data() + body.size(), kProofBytes) != 0) return std::nullopt;
  return body;
}

}  // namespace

std::string PeerHello::encode(std::string_view acceptor_nonce, std::string_view secret) const {
  std::string out;
  put_u32(out, is_old ? kOldMagic : kMagic);
  put_bytes(out, cluster);
  put_varint(out, from.node.value);
  put_varint(out, from.incarnation.value);
  put_varint(out, to.value);
  put_u8(out, continues ? channel | kContinues : channel);
  put_bytes(out, nonce);
  if (!is_old) {
    put_varint(out, lowest_level);
    put_varint(out, highest_level);
  }
  out += proof("connector", acceptor_nonce, out, secret);
  return out;
}

std::optional<PeerHello> PeerHello::decode(std::string_view bytes, std::string_view acceptor_nonce,
                                           std::string_view secret) {
  return checked_body(bytes, "connector", acceptor_nonce, secret) ? decode_unproven(bytes) : std::nullopt;
}

std::optional<PeerHello> PeerHello::decode_unproven(std::string_view bytes) {
  if (bytes.size() < kProofBytes) return std::nullopt;
  Decoder in(bytes.substr(0, bytes.size() - kProofBytes));
  const uint32_t magic = in.u32();
  if (!is_known_magic(magic)) return std::nullopt;
  PeerHello hello;
  hello.is_old = magic == kOldMagic;
  hello.cluster = in.bytes();
  hello.from.node = in.number<NodeIdTag>();
  hello.from.incarnation = in.number<IncarnationTag>();
  hello.to = in.number<NodeIdTag>();
  const uint8_t channel = in.u8();
  hello.channel = channel & static_cast<uint8_t>(~kContinues);
  hello.continues = (channel & kContinues) != 0;
  hello.nonce = in.bytes();
  hello.lowest_level = hello.is_old ? 0 : static_cast<uint32_t>(in.varint());
  hello.highest_level = hello.is_old ? kOldestLevel : static_cast<uint32_t>(in.varint());
  if (!in.ok() || !in.at_end() || hello.channel > static_cast<uint8_t>(Channel::kLarge) ||
      hello.nonce.size() != kNonceBytes)
    return std::nullopt;
  return hello;
}

std::string PeerWelcome::encode(std::string_view connector_nonce, std::string_view secret) const {
  std::string out;
  put_u32(out, is_old ? kOldMagic : kMagic);
  put_u8(out, accepted ? 1 : 0);
  put_varint(out, from.node.value);
  put_varint(out, from.incarnation.value);
  put_bytes(out, reason);
  out += proof("acceptor", connector_nonce, out, secret);
  return out;
}

std::optional<PeerWelcome> PeerWelcome::decode(std::string_view bytes, std::string_view connector_nonce,
                                               std::string_view secret) {
  const auto body = checked_body(bytes, "acceptor", connector_nonce, secret);
  if (!body) return std::nullopt;
  Decoder in(*body);
  const uint32_t magic = in.u32();
  if (!is_known_magic(magic)) return std::nullopt;
  PeerWelcome welcome;
  welcome.is_old = magic == kOldMagic;
  welcome.accepted = in.u8() != 0;
  welcome.from.node = in.number<NodeIdTag>();
  welcome.from.incarnation = in.number<IncarnationTag>();
  welcome.reason = in.bytes();
  if (!in.ok() || !in.at_end()) return std::nullopt;
  return welcome;
}

PeerHello HelloAttempt::begin_hello(uint32_t level) const {
  PeerHello hello;
  hello.is_old = is_old;
  hello.lowest_level = std::max(level, kOldestLevel);
  hello.highest_level = kBuildLevel;
  return hello;
}

// During a rolling upgrade the old hello comes first, because 0.33 logs a warning for the new one.
std::vector<HelloAttempt> hello_attempts(const std::vector<std::string>& secrets, uint32_t level) {
  std::vector<HelloAttempt> attempts;
  for (const bool is_old : {level == kOldestLevel, level != kOldestLevel}) {
    if (is_old && level > kOldestLevel) continue;
    for (const std::string& secret : secrets) attempts.push_back({secret, is_old});
  }
  return attempts;
}

std::string level_refusal(const PeerHello& hello, uint32_t level) {
  const auto needs = [](uint32_t lowest, std::string_view node) {
    return fmt::format("{}0.{} or later: stop the {} node, and start it with that version", kNeedsCairn, lowest, node);
  };
  if (hello.highest_level < level) return needs(level, "refused");
  return hello.lowest_level > kBuildLevel ? needs(hello.lowest_level, "refusing") : std::string();
}

bool is_level_refusal(const PeerWelcome& welcome) { return welcome.reason.starts_with(kNeedsCairn); }

std::string_view hello_fault(std::string_view bytes) {
  constexpr uint32_t kVersion = 0xFF000000;  // the last character of the magic
  const uint32_t magic = bytes.size() < 4 ? 0 : get_fixed<uint32_t>(bytes.data());
  if ((magic & ~kVersion) != (kMagic & ~kVersion)) return "not a Cairn node";
  return is_known_magic(magic) ? "another peer.secret" : "another version of the peer protocol";
}

bool begins_tls(std::string_view bytes) { return bytes.starts_with("\x16\x03") && bytes.size() > 2 && bytes[2] != 0; }

std::string random_nonce() {
  std::string nonce(kNonceBytes, '\0');
  RAND_bytes(reinterpret_cast<unsigned char*>(nonce.data()), static_cast<int>(nonce.size()));
  return nonce;
}

std::string with_length(std::string_view body) {
  std::string out;
  put_u32(out, static_cast<uint32_t>(body.size()));
  out.append(body);
  return out;
}

uint64_t frame_bytes_max(uint8_t channel) {
  if (channel == static_cast<uint8_t>(Channel::kLink)) return kLinkFrameBytesMax;
  if (channel == kCallChannel) return kCallFrameBytesMax;
  return kFrameBytesMax;
}

void append_frame_header(std::string& out, std::string_view payload) {
  char* const header = extend(out, kFrameHeaderBytes);
  char* const end = write_fixed(write_fixed(header, static_cast<uint32_t>(payload.size())), crc32c(payload));
  write_fixed(end, crc32c({header, end}));
}

void append_frame(std::string& out, std::string_view payload) {
  append_frame_header(out, payload);
  put_raw(out, payload);
}

Result<FrameHeader> read_frame_header(std::string_view bytes, uint64_t payload_max) {
  if (crc32c(bytes.substr(0, 8)) != get_fixed<uint32_t>(bytes.data() + 8)) {
    return Error{ErrorCode::kCorruption, "corrupt frame header"};
  }
  const FrameHeader header{get_fixed<uint32_t>(bytes.data()), get_fixed<uint32_t>(bytes.data() + 4)};
  if (header.length > payload_max) {
    return Error{ErrorCode::kCorruption,
                 fmt::format("a frame of {} bytes, above the channel's {}", header.length, payload_max)};
  }
  return header;
}

Result<void> check_frame_payload(const FrameHeader& header, std::string_view payload) {
  if (payload.size() == header.length && crc32c(payload) == header.crc) return {};
  return Error{ErrorCode::kCorruption, fmt::format("corrupt frame of {} bytes", header.length)};
}

std::optional<SharedBytes> FrameReader::fail(const Error& error) {
  error_ = error.message;
  return std::nullopt;
}

// Forwarded commands and their replies are done with before the next frame is read.
SharedBytes FrameReader::small_frame(std::string_view payload) {
  if (small_.use_count() != 1) small_ = std::make_shared<std::string>();
  std::atomic_thread_fence(std::memory_order_acquire);  // behind the last holder
  small_->clear();
  put_raw(*small_, payload);
  return SharedBytes(small_);
}

std::optional<SharedBytes> FrameReader::next() {
  if (failed()) return std::nullopt;
  if (large_) {
    if (payload_.size() < large_->length) return std::nullopt;
    if (const auto checked = check_frame_payload(*large_, payload_); !checked) return fail(checked.error());
    large_.reset();
    return SharedBytes(std::exchange(payload_, {}));
  }
  const std::string_view rest = std::string_view(buffer_).substr(at_);
  if (rest.size() >= kFrameHeaderBytes) {
    const auto header = read_frame_header(rest, payload_max_);
    if (!header) return fail(header.error());
    if (rest.size() - kFrameHeaderBytes >= header->length) {
      const std::string_view payload = rest.substr(kFrameHeaderBytes, header->length);
      if (const auto checked = check_frame_payload(*header, payload); !checked) return fail(checked.error());
      at_ += kFrameHeaderBytes + payload.size();
      SharedBytes frame = payload.size() <= kSmallFrameBytes ? small_frame(payload) : SharedBytes(std::string(payload));
      if (at_ == buffer_.size()) {
        buffer_.clear();
        at_ = 0;
      }
      return frame;
    }
    if (header->length > kLargeFrameBytes) {
      large_ = *header;
      payload_.reserve(header->length);
      payload_.append(rest.substr(kFrameHeaderBytes));
      buffer_.clear();
      at_ = 0;
      return std::nullopt;
    }
  }
  if (at_ > 0 && at_ > buffer_.size() / 2) {
    buffer_.erase(0, at_);
    at_ = 0;
  }
  return std::nullopt;
}

}  // namespace cairn::server
