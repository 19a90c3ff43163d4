#include "server/backup/bucket_connection.h"

#include <curl/curl.h>
#include <dlfcn.h>

#include "base/ascii.h"
#include "base/text.h"

namespace cairn::server::backup {
namespace {

constexpr long kConnectSeconds = 10, kStallSeconds = 20;

// libcurl and its dependencies take 6 MiB of memory, so they are loaded only when a bucket is first used.
struct Libcurl {
  void* const file = ::dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
  template <class Function>
  Function* find(const char* name) const {
    return file != nullptr ? reinterpret_cast<Function*>(::dlsym(file, name)) : nullptr;
  }
  decltype(curl_global_init)* const global_init = find<decltype(curl_global_init)>("curl_global_init");
  decltype(curl_easy_init)* const easy_init = find<decltype(curl_easy_init)>("curl_easy_init");
  decltype(curl_easy_cleanup)* const easy_cleanup = find<decltype(curl_easy_cleanup)>("curl_easy_cleanup");
  decltype(curl_easy_reset)* const easy_reset = find<decltype(curl_easy_reset)>("curl_easy_reset");
  decltype(curl_easy_setopt)* const easy_setopt = find<decltype(curl_easy_setopt)>("curl_easy_setopt");
  decltype(curl_easy_perform)* const easy_perform = find<decltype(curl_easy_perform)>("curl_easy_perform");
  decltype(curl_easy_getinfo)* const easy_getinfo = find<decltype(curl_easy_getinfo)>("curl_easy_getinfo");
  decltype(curl_easy_strerror)* const easy_strerror = find<decltype(curl_easy_strerror)>("curl_easy_strerror");
  decltype(curl_slist_append)* const slist_append = find<decltype(curl_slist_append)>("curl_slist_append");
  decltype(curl_slist_free_all)* const slist_free_all = find<decltype(curl_slist_free_all)>("curl_slist_free_all");
};

const Libcurl& libcurl() {
  static const Libcurl loaded;
  return loaded;
}

size_t receive_reply_body(char* bytes, size_t /*one*/, size_t count, void* reply) {
  std::string& body = static_cast<BucketReply*>(reply)->body;
  return body.append(bytes, count).size() <= kObjectBytesMax ? count : 0;
}

size_t receive_reply_header(char* bytes, size_t /*one*/, size_t count, void* reply) {
  constexpr size_t kHeadersMax = 256;
  auto& headers = static_cast<BucketReply*>(reply)->headers;
  std::string_view line(bytes, count);
  line = line.substr(0, line.find_first_of("\r\n"));
  if (const size_t colon = line.find(':'); colon != std::string_view::npos)
    headers[ascii_lower(line.substr(0, colon))] = trimmed(line.substr(colon + 1));
  return headers.size() <= kHeadersMax ? count : 0;
}

int abort_transfer_if_cancelled(void* go_on, curl_off_t /*all*/, curl_off_t /*got*/, curl_off_t /*own*/,
                                curl_off_t /*sent*/) {
  return (*static_cast<GoOn*>(go_on))() ? 0 : 1;
}

bool is_certificate_failure(int code) {
  return code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE;
}

}  // namespace

std::string BucketReply::header(std::string_view name) const {
  const auto found = headers.find(name);
  return found != headers.end() ? found->second : "";
}

Result<void> load_libcurl() {
  if (libcurl().file == nullptr) return Error{ErrorCode::kIoError, "S3 needs libcurl.so.4, of the package libcurl4"};
  static const CURLcode started = libcurl().global_init(CURL_GLOBAL_DEFAULT);
  if (started != CURLE_OK) return Error{ErrorCode::kIoError, libcurl().easy_strerror(started)};
  return {};
}

BucketConnection::BucketConnection(std::string ca_file, GoOn check_cancelled)
    : ca_file_(std::move(ca_file)),
      go_on_(std::move(check_cancelled)),
      uses_ca_file_(!ca_file_.empty()),
      curl_(libcurl().easy_init(), libcurl().easy_cleanup) {}

// libcurl takes one file of authorities, and versions before 7.84 do not tell where the system's is. So a certificate
// that one set rejects is checked against the other on a new connection. Nothing is sent to a rejected server.
Result<BucketReply> BucketConnection::send(const BucketRequest& request) {
  if (curl_ == nullptr) return Error{ErrorCode::kIoError, "libcurl does not start"};
  BucketReply reply;
  int code = perform(request, uses_ca_file_, reply);
  if (code == CURLE_PEER_FAILED_VERIFICATION && !ca_file_.empty()) {
    if (const int other = perform(request, !uses_ca_file_, reply); !is_certificate_failure(other)) {
      code = other;
      uses_ca_file_ = !uses_ca_file_;
    }
  }
  if (code == CURLE_OK) return reply;
  CAIRN_TRY_VOID(go_on_());
  return Error{is_certificate_failure(code) ? ErrorCode::kIoError : ErrorCode::kUnavailable,
               request.origin + ": " + libcurl().easy_strerror(static_cast<CURLcode>(code))};
}

int BucketConnection::perform(const BucketRequest& request, bool uses_ca_file, BucketReply& reply) {
  CURL* const curl = curl_.get();
  std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)> headers(libcurl().slist_append(nullptr, "Expect:"),
                                                                      libcurl().slist_free_all);
  for (const std::string& line : request.headers)
    headers.reset(libcurl().slist_append(headers.release(), line.c_str()));
  const std::string url = request.origin + request.target;
  libcurl().easy_reset(curl);  // The connection stays.
  libcurl().easy_setopt(curl, CURLOPT_URL, url.c_str());
  libcurl().easy_setopt(curl, CURLOPT_PROXY, "");  // Ignore proxy environment variables.
  libcurl().easy_setopt(curl, CURLOPT_CUSTOMREQUEST, request.method.c_str());
  libcurl().easy_setopt(curl, CURLOPT_HTTPHEADER, headers.get());
  libcurl().easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  libcurl().easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, kConnectSeconds);
  libcurl().easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
  libcurl().easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, kStallSeconds);
  libcurl().easy_setopt(curl, CURLOPT_WRITEFUNCTION, receive_reply_body);
  libcurl().easy_setopt(curl, CURLOPT_WRITEDATA, &reply);
  libcurl().easy_setopt(curl, CURLOPT_HEADERFUNCTION, receive_reply_header);
  libcurl().easy_setopt(curl, CURLOPT_HEADERDATA, &reply);
  libcurl().easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
  libcurl().easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, abort_transfer_if_cancelled);
  libcurl().easy_setopt(curl, CURLOPT_XFERINFODATA, &go_on_);
  if (uses_ca_file) {
    libcurl().easy_setopt(curl, CURLOPT_CAINFO, ca_file_.c_str());
    libcurl().easy_setopt(curl, CURLOPT_CAPATH, nullptr);
  }
  if (request.method == "HEAD") libcurl().easy_setopt(curl, CURLOPT_NOBODY, 1L);
  if (request.method == "PUT") {
    libcurl().easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
    libcurl().easy_setopt(curl, CURLOPT_POSTFIELDS,
                          request.body.data());  // NOLINT(bugprone-suspicious-stringview-data-usage)
  }
  const CURLcode code = libcurl().easy_perform(curl);
  libcurl().easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &reply.status);
  return code;
}

}  // namespace cairn::server::backup
