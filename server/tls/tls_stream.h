// One side of a TLS connection: bytes in, bytes out, and no socket.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

struct ssl_st;

namespace cairn::server {

class TlsContext;

inline constexpr char kTlsFirstByte = 0x16;  // The first byte that a TLS client sends.
inline constexpr size_t kTlsRecordBytes = 16 * 1024;

// What is wrong with the other side of a failed handshake, as far as callers act on it.
enum class TlsFault : uint8_t { kOther, kExpired, kUnknownAuthority, kNotTls };

// Thread safety: one thread at a time.
class TlsStream {
 public:
  enum class State : uint8_t {
    kShaking,
    kOpen,
    kEnded,  // the other side has said that it sends no more; it may still read
    kFailed,
  };

  static std::unique_ptr<TlsStream> accept(std::shared_ptr<const TlsContext> context);
  // Creates the client side of a connection. The server's certificate must have one of `names`, or, if that is empty,
  // one of the context's node names.
  static std::unique_ptr<TlsStream> connect(std::shared_ptr<const TlsContext> context,
                                            std::vector<std::string> names = {});
  ~TlsStream();
  TlsStream(const TlsStream&) = delete;
  TlsStream& operator=(const TlsStream&) = delete;

  State state() const { return state_; }
  const std::string& failure() const { return failure_; }  // A message about the other side: "its certificate ..."
  TlsFault fault() const { return fault_; }

  void feed(std::string_view bytes);  // Adds bytes received from the network.
  void continue_tls_handshake();      // Advances the handshake as far as the input allows. CPU-intensive.
  // Returns decrypted bytes. If they do not fill `space`, no more are ready.
  size_t read_plaintext(std::span<char> space);
  bool has_buffered_input() const;                 // read_plaintext() may give something without feed()
  void encrypt_to_output(std::string_view bytes);  // Encrypts all bytes into output().
  void queue_close_notify();                       // says that this side sends no more

  std::string_view output() const { return std::string_view(output_).substr(sent_); }  // The bytes to send.
  // Notes that `bytes` of output() have been sent. If that was all of it, this returns how many plaintext bytes of
  // encrypt_to_output() it held, and otherwise 0.
  size_t consume_sent_output(size_t bytes);
  void free_empty_buffers();  // Frees the memory of empty buffers.

  // Returns the common name in the other side's verified certificate, or nothing if it has sent none. Call it after
  // the handshake.
  std::string common_name() const;
  // Returns bytes that are the same on both sides, and on no other connection. Call it after the handshake.
  std::string export_keying_material() const;

 private:
  struct Callbacks;
  TlsStream(std::shared_ptr<const TlsContext> context, std::vector<std::string> names);
  void update_state_from_ssl_error(int result);

  const std::shared_ptr<const TlsContext> context_;
  const std::vector<std::string> names_;
  ssl_st* ssl_ = nullptr;
  State state_ = State::kShaking;
  std::string input_, output_;
  size_t taken_ = 0, sent_ = 0;  // The bytes already consumed of `input_` and of `output_`.
  size_t written_ = 0;
  std::string failure_;
  TlsFault fault_ = TlsFault::kOther;
};

}  // namespace cairn::server
