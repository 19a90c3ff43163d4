// A request to the admin API and its reply, without sockets.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/types.h"

namespace cairn::server {
namespace acl {
struct User;
}

// Who may ask. Each may do what the ones before it may.
enum class Access : uint8_t { kOpen, kViewer, kOperator, kAdmin };
std::string_view to_string(Access access);

// Who has sent a request.
struct Caller {
  enum class Proof : uint8_t { kNone, kAdminToken, kPassword, kToken, kCertificate };
  Proof proof = Proof::kNone;
  Access role = Access::kOpen;
  std::shared_ptr<const acl::User> user = {};  // null: the proof is none, or admin.token
};

// A login without its secret, which stands in for the header Authorization in a forwarded request and in a session of
// the console. It is judged anew for each request, so it ends when the password, the token or the user does.
struct HashedLogin {
  enum class Kind : uint8_t { kNone, kPassword, kToken };
  Kind kind = Kind::kNone;
  std::string user = {};  // Only a login by password names its user.
  std::string hash = {};  // The password or token, hashed by acl::sha256_hex_of_secret().
  bool of_session = false;
};

struct AdminRequest {
  std::string method;                                        // GET, POST ...
  std::string target;                                        // path and query, as sent
  std::vector<std::pair<std::string, std::string>> headers;  // names in lower case
  std::string body;
  bool tls = false;
  std::string certificate_name = {};  // the common name of the verified certificate that came with it; empty: none
  std::string peer_host = {};
  bool from_loopback = false;
  std::optional<HashedLogin> login = {};  // If this is set, the header Authorization does not count.
  Caller caller = {};                     // AdminApi sets it
  Access role_limit = Access::kAdmin;  // The role that the forwarding node has verified. The caller gets no higher one.

  const std::string* header(std::string_view name) const {  // `name` in lower case; null: absent
    for (const auto& [known, value] : headers) {
      if (known == name) return &value;
    }
    return nullptr;
  }
};

struct AdminReply {
  unsigned status = 200;
  std::string type = "application/json";
  std::string body;
  std::vector<std::pair<std::string, std::string>> headers = {};  // beside those that every reply has
};
using AdminDone = std::function<void(AdminReply)>;

// An error as application/problem+json (RFC 9457).
struct Problem {
  unsigned status = 500;
  std::string detail;           // what is wrong with this request
  std::string hint = {};        // what to do about it; empty: left out
  std::string field = {};       // parameter or member of the body that is wrong; empty: left out
  size_t line = 0, column = 0;  // where a body stops being JSON, from 1; 0: left out
  // Whether nothing was changed and the same request may succeed in a moment. None: left out.
  std::optional<bool> retryable = {};
  std::string token_file = {};  // The file with the token that a caller on this machine lacks. Empty: left out.
  AdminReply reply() const;
};
std::string_view status_title(unsigned status);

// How long a handler may take before the client gets a 503. A request that waits for the end of a job has longer.
inline constexpr Duration kHandleLimit = 10 * kSecond, kJobWaitLimit = 70 * kSecond;
Duration handle_limit_of(const AdminRequest& request);
// Whether the target is /livez or /readyz, which are served without TLS even where that is required.
bool is_probe(std::string_view target);

// application/x-www-form-urlencoded or a part of a path. False: malformed escapes.
bool percent_decode(std::string_view text, bool plus_is_blank, std::string& out);
// What is not unreserved in a URI becomes %XX.
std::string percent_encode(std::string_view text);

}  // namespace cairn::server
