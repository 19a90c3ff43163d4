#include "server/tls/tls_stream.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "server/tls/openssl.h"
#include "server/tls/tls_context.h"

namespace cairn::server {
namespace {

// Reading can make output too: answers to a side that asks for new handshakes again and again, and takes none.
constexpr size_t kUnaskedOutputMax = 64 * 1024;

std::string describe_verification_failure(int error, X509& certificate, TlsFault& fault) {
  const CertificateFacts facts = extract_certificate_facts(certificate);
  const std::string whose = fmt::format("its certificate ({})", facts.subject);
  switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
      fault = TlsFault::kExpired;
      return fmt::format("{} has expired on {}", whose, format_utc_timestamp(facts.ends));
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return fmt::format("{} is not valid before {}", whose, format_utc_timestamp(facts.begins));
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
      fault = TlsFault::kUnknownAuthority;
      return fmt::format("{} is from an unknown CA, {}", whose, facts.issuer);
    case X509_V_ERR_INVALID_PURPOSE: return whose + " is made for the other side of a connection";
    default: return fmt::format("{} is not valid: {}", whose, X509_verify_cert_error_string(error));
  }
}

std::string describe_tls_protocol_failure(TlsFault& fault) {
  const int reason = ERR_GET_REASON(ERR_peek_error());
  const std::string text = openssl_reason();
  switch (reason) {
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE: return "it has shown no certificate";
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_HTTP_REQUEST: fault = TlsFault::kNotTls; return "it does not speak TLS";
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_VERSION_TOO_LOW: return "its version of TLS is too old";
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA: return "it does not know the CA of the certificate here";
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED: return "it says that the certificate here has expired";
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED: return "it wants to see a certificate";
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN: return "it refuses the certificate here";
    default: return "TLS has failed: " + text;
  }
}

}  // namespace

// OpenSSL reads and writes the stream's own buffers, so no call of it ever has to be repeated.
struct TlsStream::Callbacks {
  static int read(BIO* bio, char* space, size_t room, size_t* got) {
    TlsStream& stream = *static_cast<TlsStream*>(BIO_get_data(bio));
    *got = stream.input_.copy(space, room, stream.taken_);
    stream.taken_ += *got;
    BIO_clear_retry_flags(bio);
    if (*got == 0) BIO_set_retry_read(bio);
    return *got > 0 ? 1 : 0;
  }

  static int write(BIO* bio, const char* bytes, size_t size, size_t* taken) {
    static_cast<TlsStream*>(BIO_get_data(bio))->output_.append(bytes, size);
    *taken = size;
    return 1;
  }

  static const BIO_METHOD* method() {
    static const BIO_METHOD* const kMethod = [] {
      BIO_METHOD* method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "TlsStream");
      BIO_meth_set_read_ex(method, read);
      BIO_meth_set_write_ex(method, write);
      BIO_meth_set_ctrl(method, [](BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1L : 0L; });
      return method;
    }();
    return kMethod;
  }

  static std::string name_fault(const TlsStream& stream, X509& certificate) {
    const std::vector<std::string>& node_names = stream.context_->rules().node_names;
    const std::vector<std::string>& names = stream.names_.empty() ? node_names : stream.names_;
    if (const auto name = common_name_of(certificate); !name) return "its certificate " + name.error().message;
    const auto is_there = [&](const std::string& name) { return x509_matches_host(certificate, name); };
    if ((names.empty() && SSL_is_server(stream.ssl_) == 1) || std::ranges::any_of(names, is_there)) return {};
    const CertificateFacts facts = extract_certificate_facts(certificate);
    if (!node_names.empty())
      return fmt::format("its certificate ({}) is not that of a node: it lacks the name {}", facts.subject,
                         fmt::join(names, " or "));
    return fmt::format("its certificate is not made for {}; it names {}", fmt::join(names, " or "),
                       facts.names.empty() ? "no host" : fmt::format("{}", fmt::join(facts.names, ", ")));
  }

  // For each certificate of the other side, its own last.
  static int verify(int good, X509_STORE_CTX* check) {
    const auto* ssl = static_cast<const SSL*>(X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx()));
    TlsStream& stream = *static_cast<TlsStream*>(BIO_get_data(SSL_get_rbio(ssl)));
    X509* certificate = X509_STORE_CTX_get_current_cert(check);
    if (certificate == nullptr) return 0;
    if (good == 0) {
      stream.failure_ = describe_verification_failure(X509_STORE_CTX_get_error(check), *certificate, stream.fault_);
      return 0;
    }
    if (X509_STORE_CTX_get_error_depth(check) > 0) return 1;
    stream.failure_ = name_fault(stream, *certificate);
    if (!stream.failure_.empty()) X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_REJECTED);
    return stream.failure_.empty() ? 1 : 0;
  }
};

TlsStream::TlsStream(std::shared_ptr<const TlsContext> context, std::vector<std::string> names)
    : context_(std::move(context)), names_(std::move(names)), ssl_(SSL_new(context_->native())) {
  BIO* bio = ssl_ == nullptr ? nullptr : BIO_new(Callbacks::method());
  if (bio == nullptr) throw std::bad_alloc();
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_, bio, bio);
}

TlsStream::~TlsStream() { SSL_free(ssl_); }

std::unique_ptr<TlsStream> TlsStream::accept(std::shared_ptr<const TlsContext> context) {
  const config::TlsAuth asks = context->rules().asks;
  std::unique_ptr<TlsStream> stream(new TlsStream(std::move(context), {}));
  SSL_set_accept_state(stream->ssl_);
  const int required = asks == config::TlsAuth::kRequired ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0;
  if (asks != config::TlsAuth::kNo) SSL_set_verify(stream->ssl_, SSL_VERIFY_PEER | required, Callbacks::verify);
  return stream;
}

std::unique_ptr<TlsStream> TlsStream::connect(std::shared_ptr<const TlsContext> context,
                                              std::vector<std::string> names) {
  std::unique_ptr<TlsStream> stream(new TlsStream(std::move(context), std::move(names)));
  SSL_set_connect_state(stream->ssl_);
  SSL_set_verify(stream->ssl_, SSL_VERIFY_PEER, Callbacks::verify);
  if (!stream->names_.empty()) {  // A proxy may choose by the name; an address is not sent.
    const std::string& host = stream->names_.front();
    if (!host.contains(':') && host.find_first_not_of("0123456789.") != std::string::npos)
      SSL_set_tlsext_host_name(stream->ssl_, host.c_str());
  }
  return stream;
}

void TlsStream::feed(std::string_view bytes) {
  input_.erase(0, std::exchange(taken_, 0));
  input_.append(bytes);
}

void TlsStream::continue_tls_handshake() {
  if (state_ != State::kShaking) return;
  ERR_clear_error();
  const int result = SSL_do_handshake(ssl_);
  if (result == 1) {
    state_ = State::kOpen;
  } else {
    update_state_from_ssl_error(result);
  }
}

void TlsStream::update_state_from_ssl_error(int result) {
  const int error = SSL_get_error(ssl_, result);
  if (error == SSL_ERROR_WANT_READ) return;
  if (error == SSL_ERROR_ZERO_RETURN && state_ == State::kOpen) {
    state_ = State::kEnded;
    return;
  }
  state_ = State::kFailed;
  if (failure_.empty())
    failure_ = error == SSL_ERROR_ZERO_RETURN ? "it has given the handshake up" : describe_tls_protocol_failure(fault_);
  ERR_clear_error();
}

bool TlsStream::has_buffered_input() const {
  return state_ == State::kOpen && (taken_ < input_.size() || SSL_pending(ssl_) > 0);
}

size_t TlsStream::read_plaintext(std::span<char> space) {
  size_t filled = 0;
  while (filled < space.size() && has_buffered_input()) {
    size_t got = 0;
    if (SSL_read_ex(ssl_, space.data() + filled, space.size() - filled, &got) != 1) update_state_from_ssl_error(0);
    filled += got;
  }
  if (output_.size() > written_ + written_ / 16 + kUnaskedOutputMax && state_ == State::kOpen) {
    state_ = State::kFailed;
    failure_ = "it does not take the answers to its messages of TLS";
  }
  return filled;
}

void TlsStream::encrypt_to_output(std::string_view bytes) {
  if (bytes.empty() || state_ == State::kFailed) return;
  size_t taken = 0;
  if (SSL_write_ex(ssl_, bytes.data(), bytes.size(), &taken) == 1) {
    written_ += taken;
    return;
  }
  state_ = State::kFailed;
  failure_ = describe_tls_protocol_failure(fault_);
}

void TlsStream::queue_close_notify() {
  if (state_ != State::kOpen && state_ != State::kEnded) return;
  if ((SSL_get_shutdown(ssl_) & SSL_SENT_SHUTDOWN) == 0 && SSL_shutdown(ssl_) < 0) ERR_clear_error();
}

size_t TlsStream::consume_sent_output(size_t bytes) {
  sent_ += bytes;
  if (sent_ < output_.size()) return 0;
  output_.clear();
  sent_ = 0;
  return std::exchange(written_, 0);
}

void TlsStream::free_empty_buffers() {
  if (taken_ == input_.size()) {
    std::string().swap(input_);
    taken_ = 0;
  }
  if (output_.empty()) std::string().swap(output_);
}

std::string TlsStream::common_name() const {
  X509* certificate = SSL_get0_peer_certificate(ssl_);
  if (certificate == nullptr || SSL_get_verify_result(ssl_) != X509_V_OK) return {};
  return common_name_of(*certificate).value_or("");
}

std::string TlsStream::export_keying_material() const {
  constexpr std::string_view kLabel = "EXPORTER-cairn-peer";
  std::string key(32, '\0');
  const int done = SSL_export_keying_material(ssl_, reinterpret_cast<unsigned char*>(key.data()), key.size(),
                                              kLabel.data(), kLabel.size(), nullptr, 0, 0);
  if (done != 1) throw std::bad_alloc();  // After a handshake nothing else can fail.
  return key;
}

}  // namespace cairn::server
