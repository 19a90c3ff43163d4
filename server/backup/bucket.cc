// Objects in S3: five kinds of requests, signed by Signature Version 4.
#include <curl/curl.h>
#include <dlfcn.h>
#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <ctime>
#include <future>

#include "base/clock.h"
#include "base/text.h"
#include "config/backup_stores.h"
#include "server/backup/cipher.h"
#include "server/backup/credentials.h"
#include "server/backup/object_store.h"
#include "server/http/admin_message.h"

namespace cairn::server::backup {
namespace {

constexpr int kBucketTries = 8;  // The backoff between the tries adds up to 13 s.
constexpr uint64_t kFirstPauseMs = 100;
constexpr long kConnectSeconds = 10, kStallSeconds = 20;
constexpr long kMethodNotAllowed = 405, kNotImplemented = 501;
constexpr uint64_t kDayMs = uint64_t{24} * 3600 * 1000;
constexpr const char *kHeaderTime = "%a, %d %b %Y %H:%M:%S", *kListingTime = "%Y-%m-%dT%H:%M:%S";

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

Result<BucketLogin> read_s3_credentials_file(const std::string& path, const std::string& store) {
  if (path.empty()) return Error{ErrorCode::kInvalidArgument, "S3 needs backup.credentials_file"};
  CAIRN_TRY(const std::string text, read_small_text_file(path));
  Result<BucketLogin> login = parse_bucket_login(store, text);
  return login ? std::move(login) : with_context(login.error(), path);
}

// Returns the content of the next element called `name`, and advances `xml` past it.
std::optional<std::string_view> consume_xml_element(std::string_view& xml, std::string_view name) {
  const size_t open = xml.find(fmt::format("<{}>", name)), close = xml.find(fmt::format("</{}>", name), open);
  if (close == std::string_view::npos) return std::nullopt;
  const size_t begin = open + name.size() + 2;
  return std::exchange(xml, xml.substr(close)).substr(begin, close - begin);
}

std::string xml_element_text(std::string_view xml, std::string_view name) {
  std::string text(consume_xml_element(xml, name).value_or(""));
  for (const auto& [entity, mark] :
       {std::pair("&lt;", "<"), {"&gt;", ">"}, {"&quot;", "\""}, {"&apos;", "'"}, {"&amp;", "&"}}) {
    for (size_t at = 0; (at = text.find(entity, at)) != std::string::npos; ++at)
      text.replace(at, std::string_view(entity).size(), mark);
  }
  return text;
}

// Parses the time in UTC with which `text` begins. Returns 0 if there is none.
uint64_t parse_time_ms(const std::string& text, const char* format) {
  std::tm time{};
  if (::strptime(text.c_str(), format, &time) == nullptr) return 0;
  return static_cast<uint64_t>(std::max<time_t>(::timegm(&time), 0)) * 1000;
}

class BucketObjects final : public ObjectStore {
 public:
  BucketObjects(const config::NamedStore& store, config::BackupSettings settings, const Clock& clock, GoOn go_on)
      : store_(store), settings_(std::move(settings)), clock_(clock), go_on_(std::move(go_on)) {
    const std::string& url = store.place;
    const size_t host = url.find("//") + 2, bucket = url.find('/', host), prefix = url.find('/', bucket + 1);
    scheme_ = url.substr(0, host);
    endpoint_ = url.substr(host, bucket - host);
    bucket_ = url.substr(bucket + 1, prefix - bucket - 1);
    if (prefix != std::string::npos) prefix_ = url.substr(prefix + 1) + "/";
  }

  Result<void> put(const std::string& name, std::string_view bytes, bool replace) override {
    CAIRN_TRY(const Reply reply, ask({"PUT", prefix_ + name, "", bytes, !replace}));
    if (!replace && (reply.status == kNotImplemented || xml_element_text(reply.body, "Code") == "NotImplemented")) {
      return Error{ErrorCode::kUnsupported,
                   fmt::format("the provider lacks conditional writes (If-None-Match), which a new store needs for its "
                               "object {0}. Back up into a directory once, and copy the file {0} from there",
                               name)};
    }
    return reply.status == 200 || (reply.status == 412 && !replace) ? Result<void>() : refusal(reply, "PUT " + name);
  }

  Result<std::string> get(const std::string& name) override {
    CAIRN_TRY(Reply reply, ask({"GET", prefix_ + name}));
    if (reply.status == 200) return std::move(reply.body);
    if (xml_element_text(reply.body, "Code") == "NoSuchKey") return Error{ErrorCode::kNotFound, name + " is missing"};
    if (xml_element_text(reply.body, "Code") == "InvalidObjectState")
      return Error{ErrorCode::kCorruption, name + " is in an archive of S3, and must be thawed there first"};
    return refusal(reply, "GET " + name);
  }

  std::vector<Result<std::string>> get_batch(std::span<const std::string> names) override {
    while (helpers_.size() < names.size())
      helpers_.push_back(std::make_unique<BucketObjects>(store_, settings_, clock_, go_on_));
    std::vector<std::future<Result<std::string>>> reads;
    for (size_t at = 0; at < names.size(); ++at)
      reads.push_back(std::async(std::launch::async, [&, at] { return helpers_[at]->get(names[at]); }));
    std::vector<Result<std::string>> all;
    for (auto& read : reads) all.push_back(read.get());
    return all;
  }

  Result<Listing> list_written_since(const std::string& folder, uint64_t wall_ms) override {
    const std::string prefix = prefix_ + folder + "/";
    Listing found;
    for (std::string token;;) {
      const std::string query = (token.empty() ? "" : "continuation-token=" + percent_encode(token) + "&") +
                                "list-type=2&prefix=" + percent_encode(prefix);
      CAIRN_TRY(const Reply reply, ask({"GET", "", query}));
      if (reply.status != 200) return refusal(reply, "the listing of " + folder);
      std::string_view xml = reply.body;
      while (const auto item = consume_xml_element(xml, "Contents")) {
        const std::string key = xml_element_text(*item, "Key"), size = xml_element_text(*item, "Size");
        // Skip objects whose names Cairn cannot have created.
        const std::string name = key.starts_with(prefix) ? key.substr(prefix.size()) : "";
        if (name.empty() || percent_encode(name) != name) continue;
        if (wall_ms != 0 && parse_time_ms(xml_element_text(*item, "LastModified"), kListingTime) < wall_ms) continue;
        std::from_chars(size.data(), size.data() + size.size(), found[name]);
        const std::string storage_class = xml_element_text(*item, "StorageClass");
        if (storage_class == "GLACIER" || storage_class == "DEEP_ARCHIVE") found[name] = kArchivedObject;
      }
      const std::string more = xml_element_text(reply.body, "IsTruncated"),
                        next = xml_element_text(reply.body, "NextContinuationToken");
      if (more == "false" && xml.contains("</ListBucketResult>")) return found;
      // Fail on an incomplete listing, because garbage collection would then delete chunks that are in use.
      if (more != "true" || next.empty() || std::exchange(token, next) == next)
        return Error{ErrorCode::kIoError, "S3 gives a malformed listing of " + folder};
    }
  }

  // S3 reports a rule as `x-amz-expiration: expiry-date="DATE", rule-id="ID"`. If the object has just vanished or a
  // date cannot be read, the lifetime is 0, so that nothing is trusted to last.
  Result<std::optional<uint64_t>> reported_lifetime_ms(const std::string& name) override {
    constexpr std::string_view kDateField = "expiry-date=\"";
    CAIRN_TRY(const Reply reply, ask({"HEAD", prefix_ + name}));
    if (reply.status == 404) return std::optional<uint64_t>(0);
    if (reply.status != 200 && reply.status != kMethodNotAllowed && reply.status != kNotImplemented)
      return refusal(reply, "HEAD " + name);
    const size_t date = reply.expiration.find(kDateField);
    if (date == std::string::npos) return std::optional<uint64_t>();
    const uint64_t expires_ms = parse_time_ms(reply.expiration.substr(date + kDateField.size()), kHeaderTime),
                   written_ms = parse_time_ms(reply.last_modified, kHeaderTime);
    // Rules count whole days, and S3 rounds the date up to the next midnight.
    return std::optional(written_ms != 0 && expires_ms > written_ms ? (expires_ms - written_ms) / kDayMs * kDayMs : 0);
  }

  Result<void> remove(const std::string& name) override {
    CAIRN_TRY(const Reply reply, ask({"DELETE", prefix_ + name}));
    return reply.status / 100 == 2 || reply.status == 404 ? Result<void>() : refusal(reply, "DELETE " + name);
  }

  bool has_unanswered_removal() const override { return has_unanswered_removal_; }
  std::optional<uint64_t> free_bytes() override { return std::nullopt; }

 private:
  struct Question {
    std::string method, key;  // An empty key addresses the bucket itself.
    std::string query = {};   // sorted and escaped
    std::string_view body = {};
    bool only_new = false;
  };
  struct Reply {
    long status = 0;
    std::string body;
    std::string expiration, last_modified;  // The headers x-amz-expiration and Last-Modified of the reply to HEAD.
  };

  struct Address {
    std::string host, path;
  };
  using Headers = std::map<std::string, std::string>;

  Address address_of(const Question& question, const BucketLogin& login) const {
    if (login.addressing_style == "virtual") return {bucket_ + "." + endpoint_, "/" + question.key};
    return {endpoint_, "/" + bucket_ + (question.key.empty() ? "" : "/" + question.key)};
  }

  // A bucket with Object Lock takes no PUT without a checksum. More servers know Content-MD5 than its successor.
  static Headers headers_of_body(const Question& question) {
    const std::string hash = sha256(question.body);
    Headers headers{{"x-amz-content-sha256", to_hex(hash)}};
    if (question.method != "PUT") return headers;
    const std::optional<std::string> sum = md5(question.body);
    headers[sum ? "content-md5" : "x-amz-checksum-sha256"] = base64_of(sum.value_or(hash));
    return headers;
  }

  static Error refusal(const Reply& reply, const std::string& what) {
    constexpr size_t kShownBytes = 200;
    const std::string why = reply.status / 100 == 3
                                ? "redirects are not followed; name the endpoint of the bucket's region"
                                : xml_element_text(reply.body, "Code") + " " + xml_element_text(reply.body, "Message");
    return {ErrorCode::kIoError,
            fmt::format("S3 answers {} to {}: {}", reply.status, what, why.substr(0, kShownBytes))};
  }

  // Sends a request with retries, since all requests are idempotent. Each try rereads the credentials, which may be
  // rotated.
  Result<Reply> ask(const Question& question) {
    const Headers of_body = headers_of_body(question);
    for (int tries = 1;; ++tries) {
      CAIRN_TRY(const BucketLogin login, read_s3_credentials_file(settings_.credentials_file, store_.name));
      const Address address = address_of(question, login);
      Result<Reply> reply = send(question, address, signed_headers(question, address, of_body, login));
      // A gateway answers with 502 or 504 when it has given up waiting for the server behind it.
      if (question.method == "DELETE" && (!reply || reply->status == 502 || reply->status == 504))
        has_unanswered_removal_ = true;
      const bool passes = reply
                              ? (reply->status >= 500 && reply->status != kNotImplemented) || reply->status == 429 ||
                                    reply->status == 409 ||
                                    (reply->status == 400 && xml_element_text(reply->body, "Code") == "RequestTimeout")
                              : reply.error().code == ErrorCode::kUnavailable;
      if (!passes || tries == kBucketTries) return reply;
      CAIRN_TRY_VOID(sleep_unless_cancelled(kFirstPauseMs << (tries - 1U), go_on_));
    }
  }

  std::vector<std::string> signed_headers(const Question& question, const Address& address, Headers named,
                                          const BucketLogin& login) const {
    const std::string time =
        fmt::format("{:%Y%m%dT%H%M%SZ}", fmt::gmtime(static_cast<time_t>(clock_.wall_ms() / 1000)));
    named.insert({{"host", address.host}, {"x-amz-date", time}});
    if (!login.token.empty()) named["x-amz-security-token"] = login.token;
    if (question.only_new) named["if-none-match"] = "*";
    std::vector<std::string> lines;
    std::string names;
    for (const auto& [name, value] : named) {
      lines.push_back(fmt::format("{}:{}", name, value));
      names += (names.empty() ? "" : ";") + name;
    }
    const std::string canonical = fmt::format("{}\n{}\n{}\n{}\n\n{}\n{}", question.method, address.path, question.query,
                                              fmt::join(lines, "\n"), names, named["x-amz-content-sha256"]);
    const std::vector<std::string> scope{time.substr(0, 8), login.region, "s3", "aws4_request"};
    std::string key = "AWS4" + login.secret;
    for (const std::string& word : scope) key = hmac_sha256(key, word);
    const std::string signature = hmac_sha256(
        key, fmt::format("AWS4-HMAC-SHA256\n{}\n{}\n{}", time, fmt::join(scope, "/"), to_hex(sha256(canonical))));
    lines.push_back(fmt::format("authorization: AWS4-HMAC-SHA256 Credential={}/{}, SignedHeaders={}, Signature={}",
                                login.key_id, fmt::join(scope, "/"), names, to_hex(signature)));
    lines.insert(lines.end(), {"Expect:", "Content-Type: application/octet-stream"});
    return lines;
  }

  static size_t take_bytes(char* bytes, size_t /*one*/, size_t count, void* reply) {
    std::string& body = static_cast<Reply*>(reply)->body;
    return body.append(bytes, count).size() <= kObjectBytesMax ? count : 0;
  }
  static size_t take_header(char* bytes, size_t /*one*/, size_t count, void* reply) {
    const std::string_view line(bytes, count);
    std::string name(line.substr(0, line.find(':')));
    const std::string_view value = line.substr(std::min(line.find_first_not_of(": \t", name.size()), count));
    std::ranges::transform(name, name.begin(), [](unsigned char c) { return static_cast<char>(std::tolower(c)); });
    if (name == "x-amz-expiration") static_cast<Reply*>(reply)->expiration = value;
    if (name == "last-modified") static_cast<Reply*>(reply)->last_modified = value;
    return count;
  }
  static int ask_go_on(void* self, curl_off_t /*all*/, curl_off_t /*got*/, curl_off_t /*own*/, curl_off_t /*sent*/) {
    return static_cast<BucketObjects*>(self)->go_on_() ? 0 : 1;
  }

  Result<Reply> send(const Question& question, const Address& address, const std::vector<std::string>& lines) {
    CURL* const curl = curl_.get();
    if (curl == nullptr) return Error{ErrorCode::kIoError, "libcurl does not start"};
    std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)> headers(nullptr, libcurl().slist_free_all);
    for (const std::string& line : lines) headers.reset(libcurl().slist_append(headers.release(), line.c_str()));
    const std::string url =
        scheme_ + address.host + address.path + (question.query.empty() ? "" : "?") + question.query;
    Reply reply;
    libcurl().easy_reset(curl);  // The connection stays.
    libcurl().easy_setopt(curl, CURLOPT_URL, url.c_str());
    libcurl().easy_setopt(curl, CURLOPT_PROXY, "");  // Ignore proxy environment variables.
    libcurl().easy_setopt(curl, CURLOPT_CUSTOMREQUEST, question.method.c_str());
    libcurl().easy_setopt(curl, CURLOPT_HTTPHEADER, headers.get());
    libcurl().easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    libcurl().easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, kConnectSeconds);
    libcurl().easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
    libcurl().easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, kStallSeconds);
    libcurl().easy_setopt(curl, CURLOPT_WRITEFUNCTION, take_bytes);
    libcurl().easy_setopt(curl, CURLOPT_WRITEDATA, &reply);
    libcurl().easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    libcurl().easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, ask_go_on);
    libcurl().easy_setopt(curl, CURLOPT_XFERINFODATA, this);
    if (!settings_.ca_file.empty()) {
      libcurl().easy_setopt(curl, CURLOPT_CAINFO, settings_.ca_file.c_str());
      libcurl().easy_setopt(curl, CURLOPT_CAPATH, nullptr);
    }
    if (question.method == "HEAD") {
      libcurl().easy_setopt(curl, CURLOPT_NOBODY, 1L);
      libcurl().easy_setopt(curl, CURLOPT_HEADERFUNCTION, take_header);
      libcurl().easy_setopt(curl, CURLOPT_HEADERDATA, &reply);
    }
    if (question.method == "PUT") {
      libcurl().easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(question.body.size()));
      libcurl().easy_setopt(curl, CURLOPT_POSTFIELDS,
                            question.body.data());  // NOLINT(bugprone-suspicious-stringview-data-usage)
    }
    if (const CURLcode code = libcurl().easy_perform(curl); code != CURLE_OK) {
      CAIRN_TRY_VOID(go_on_());
      const bool lasts = code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE;
      return Error{lasts ? ErrorCode::kIoError : ErrorCode::kUnavailable,
                   scheme_ + address.host + ": " + libcurl().easy_strerror(code)};
    }
    libcurl().easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &reply.status);
    return reply;
  }

  const config::NamedStore store_;
  const config::BackupSettings settings_;
  const Clock& clock_;
  const GoOn go_on_;
  std::string scheme_, endpoint_, bucket_, prefix_;  // "https://", "h:1", "bucket", "" or "prefix/"
  bool has_unanswered_removal_ = false;
  std::vector<std::unique_ptr<BucketObjects>> helpers_;  // Extra connections for the parallel reads of get_batch().
  const std::unique_ptr<CURL, decltype(&curl_easy_cleanup)> curl_{libcurl().easy_init(), libcurl().easy_cleanup};
};

}  // namespace

Result<std::unique_ptr<ObjectStore>> open_bucket(const config::NamedStore& store,
                                                 const config::BackupSettings& settings, const Clock& clock,
                                                 GoOn check_cancelled) {
  if (libcurl().file == nullptr) return Error{ErrorCode::kIoError, "S3 needs libcurl.so.4, of the package libcurl4"};
  static const CURLcode started = libcurl().global_init(CURL_GLOBAL_DEFAULT);
  if (started != CURLE_OK) return Error{ErrorCode::kIoError, libcurl().easy_strerror(started)};
  return std::unique_ptr<ObjectStore>(
      std::make_unique<BucketObjects>(store, settings, clock, std::move(check_cancelled)));
}

}  // namespace cairn::server::backup
