// Objects in S3: five kinds of requests, signed by Signature Version 4.
#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <charconv>
#include <ctime>
#include <future>

#include "base/clock.h"
#include "base/text.h"
#include "config/backup_stores.h"
#include "config/text.h"
#include "server/backup/bucket_connection.h"
#include "server/backup/cipher.h"
#include "server/backup/credentials.h"
#include "server/backup/object_store.h"
#include "server/http/admin_message.h"
#include "server/http/base64.h"

namespace cairn::server::backup {
namespace {

constexpr uint64_t kFirstRetryPauseMs = 100, kLongestRetryPauseMs = 6400;
// How long a request is retried in all. The renewal of a mounted secret can take more than a minute to arrive.
constexpr uint64_t kBriefPatienceMs = 300, kUsualPatienceMs = 12'700, kRenewalPatienceMs = 120'000;
constexpr long kMethodNotAllowed = 405, kNotImplemented = 501;
constexpr uint64_t kDayMs = uint64_t{24} * 3600 * 1000;
// Intelligent-Tiering archives an object after 90 days without access at the earliest. One day allows for clock errors.
constexpr uint64_t kArchiveTierAgeMinMs = 89 * kDayMs;
constexpr const char *kHeaderTime = "%a, %d %b %Y %H:%M:%S", *kListingTime = "%Y-%m-%dT%H:%M:%S";

Result<BucketLogin> read_s3_credentials_file(const std::string& path, const std::string& store) {
  if (path.empty()) return Error{ErrorCode::kInvalidArgument, "S3 needs backup.credentials_file"};
  const Result<std::string> text = config::read_text(path);
  if (!text) return with_context(text.error(), path);
  Result<BucketLogin> login = parse_bucket_login(store, *text);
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

bool has_error_code(const BucketReply& reply, std::initializer_list<std::string_view> codes) {
  return reply.status >= 400 && std::ranges::count(codes, xml_element_text(reply.body, "Code")) != 0;
}

// These are the answers of Google Cloud Storage, Cloudflare R2 and others whose locks keep no versions.
bool is_refused_by_lock(const BucketReply& reply) {
  return has_error_code(
      reply, {"RetentionPolicyNotMet", "ObjectUnderActiveHold", "ObjectLockedByBucketPolicy", "ObjectLocked"});
}

// A gateway answers like this when it no longer waits for the client or for the server behind it. Its page has no error
// code of S3. Google Cloud Storage also uses 408 and 499.
bool has_given_up_waiting(const BucketReply& reply) {
  return reply.status == 408 || reply.status == 499 || reply.status == 502 || reply.status == 504;
}

bool is_transient_failure(const BucketReply& reply) {
  if (is_refused_by_lock(reply)) return false;
  return (reply.status >= 500 && reply.status != kNotImplemented) || reply.status == 429 || reply.status == 409 ||
         has_given_up_waiting(reply) || has_error_code(reply, {"RequestTimeout", "IncompleteBody"});
}

bool may_reject_credentials(const BucketReply& reply) {
  return reply.status == 400 || reply.status == 401 || reply.status == 403;
}

// Some servers forget temporary keys when they expire, and the reply to HEAD has no body that could name the cause.
bool may_report_expired_token(const BucketReply& reply, std::string_view method) {
  return (method == "HEAD" && may_reject_credentials(reply)) ||
         has_error_code(
             reply, {"ExpiredToken", "TokenRefreshRequired", "InvalidToken", "InvalidTokenId", "InvalidAccessKeyId"});
}

class BucketObjects final : public ObjectStore {
 public:
  BucketObjects(const config::NamedStore& store, config::BackupSettings settings, const Clock& clock, GoOn go_on)
      : store_(store),
        settings_(std::move(settings)),
        clock_(clock),
        go_on_(std::move(go_on)),
        connection_(settings_.ca_file, go_on_) {
    const std::string& url = store.place;
    const size_t host = url.find("//") + 2, bucket = url.find('/', host), prefix = url.find('/', bucket + 1);
    scheme_ = url.substr(0, host);
    endpoint_ = url.substr(host, bucket - host);
    bucket_ = url.substr(bucket + 1, prefix - bucket - 1);
    if (prefix != std::string::npos) prefix_ = url.substr(prefix + 1) + "/";
  }

  Result<void> put(const std::string& name, std::string_view bytes, bool replace) override {
    CAIRN_TRY(const BucketReply reply, ask({"PUT", prefix_ + name, "", bytes, !replace}));
    if (!replace && (reply.status == kNotImplemented || xml_element_text(reply.body, "Code") == "NotImplemented")) {
      return Error{ErrorCode::kUnsupported,
                   fmt::format("the provider lacks conditional writes (If-None-Match), which a new store needs for its "
                               "object {0}. Back up into a directory once, and copy the file {0} from there",
                               name)};
    }
    const bool exists = reply.status == 412 || is_refused_by_lock(reply);
    return reply.status == 200 || (exists && !replace) ? Result<void>() : refusal(reply, "PUT " + name);
  }

  Result<std::string> get(const std::string& name) override {
    CAIRN_TRY(BucketReply reply, ask({"GET", prefix_ + name}));
    if (reply.status == 200) return std::move(reply.body);
    if (xml_element_text(reply.body, "Code") == "NoSuchKey") return Error{ErrorCode::kNotFound, name + " is missing"};
    if (xml_element_text(reply.body, "Code") == "InvalidObjectState")
      return Error{ErrorCode::kCorruption, name + " is in an archive of S3, and must be thawed there first"};
    return refusal(reply, "GET " + name);
  }

  std::vector<Result<std::string>> get_batch(std::span<const std::string> names) override {
    return ask_in_parallel(names, &BucketObjects::get);
  }

  Result<std::vector<std::string>> find_archived(std::span<const std::string> names) override {
    std::vector<std::string> archived;
    while (!names.empty()) {
      CAIRN_TRY_VOID(go_on_());
      const auto some = names.first(std::min(kReadsAtOnce, names.size()));
      const std::vector<Result<bool>> answers = ask_in_parallel(some, &BucketObjects::is_readable);
      for (size_t at = 0; at < some.size(); ++at) {
        if (!answers[at]) return answers[at].error();
        if (!*answers[at]) archived.push_back(some[at]);
      }
      names = names.subspan(some.size());
    }
    return archived;
  }

  Result<DetailedListing> list_details(const std::string& folder) override {
    const std::string prefix = prefix_ + folder + "/";
    DetailedListing found;
    for (std::string token;;) {
      const std::string query = (token.empty() ? "" : "continuation-token=" + percent_encode(token) + "&") +
                                "list-type=2&prefix=" + percent_encode(prefix);
      CAIRN_TRY(const BucketReply reply, ask({"GET", "", query}));
      if (reply.status != 200) return refusal(reply, "the listing of " + folder);
      std::string_view xml = reply.body;
      while (const auto item = consume_xml_element(xml, "Contents")) {
        const std::string key = xml_element_text(*item, "Key");
        const std::string name = key.starts_with(prefix) ? key.substr(prefix.size()) : "";
        if (name.empty() || !is_cairn_object_name(name)) continue;
        found[name] = parse_listed_object(*item);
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
    CAIRN_TRY(const BucketReply reply, ask({"HEAD", prefix_ + name}));
    if (reply.status == 404) return std::optional<uint64_t>(0);
    if (reply.status != 200 && reply.status != kMethodNotAllowed && reply.status != kNotImplemented)
      return refusal(reply, "HEAD " + name);
    const std::string expiration = reply.header("x-amz-expiration");
    const size_t date = expiration.find(kDateField);
    if (date == std::string::npos) return std::optional<uint64_t>();
    const uint64_t expires_ms = parse_time_ms(expiration.substr(date + kDateField.size()), kHeaderTime),
                   written_ms = parse_time_ms(reply.header("last-modified"), kHeaderTime);
    // Rules count whole days, and S3 rounds the date up to the next midnight.
    return std::optional(written_ms != 0 && expires_ms > written_ms ? (expires_ms - written_ms) / kDayMs * kDayMs : 0);
  }

  Result<std::optional<ObjectLock>> reported_lock(const std::string& name) override {
    CAIRN_TRY(const BucketReply reply, ask({"HEAD", prefix_ + name}));
    if (reply.status != 200 && reply.status != 404 && reply.status != kMethodNotAllowed &&
        reply.status != kNotImplemented)
      return refusal(reply, "HEAD " + name);
    const std::string until = reply.header("x-amz-object-lock-retain-until-date");
    if (until.empty()) return std::optional<ObjectLock>();
    return std::optional(
        ObjectLock{parse_time_ms(reply.header("last-modified"), kHeaderTime), parse_time_ms(until, kListingTime)});
  }

  Result<void> remove(const std::string& name) override {
    CAIRN_TRY(const BucketReply reply, ask({"DELETE", prefix_ + name}));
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
  struct Address {
    std::string host, path;
  };
  using Headers = std::map<std::string, std::string>;

  // Calls `request` for each of at most kReadsAtOnce names, each on a connection of its own.
  template <class T>
  std::vector<Result<T>> ask_in_parallel(std::span<const std::string> names,
                                         Result<T> (BucketObjects::*request)(const std::string&)) {
    while (helpers_.size() < names.size())
      helpers_.push_back(std::make_unique<BucketObjects>(store_, settings_, clock_, go_on_));
    for (const auto& helper : helpers_) helper->was_accepted_ = helper->was_accepted_ || was_accepted_;
    std::vector<std::future<Result<T>>> pending;
    for (size_t at = 0; at < names.size(); ++at)
      pending.push_back(std::async(std::launch::async, [&, at] { return (*helpers_[at].*request)(names[at]); }));
    std::vector<Result<T>> all;
    for (auto& one : pending) all.push_back(one.get());
    return all;
  }

  ListedObject parse_listed_object(std::string_view xml) const {
    const std::string size = xml_element_text(xml, "Size"), storage_class = xml_element_text(xml, "StorageClass");
    ListedObject object{.written_ms = parse_time_ms(xml_element_text(xml, "LastModified"), kListingTime)};
    std::from_chars(size.data(), size.data() + size.size(), object.bytes);
    if (storage_class == "GLACIER" || storage_class == "DEEP_ARCHIVE") object.bytes = kArchivedObject;
    object.may_be_archived =
        storage_class == "INTELLIGENT_TIERING" && object.written_ms + kArchiveTierAgeMinMs <= clock_.wall_ms();
    return object;
  }

  // Unlike GET, HEAD does not move the object back to a more expensive tier.
  Result<bool> is_readable(const std::string& name) {
    CAIRN_TRY(const BucketReply reply, ask({"HEAD", prefix_ + name}));
    if (reply.status == 200) return reply.header("x-amz-archive-status").empty();
    if (reply.status == 404 || reply.status == kMethodNotAllowed || reply.status == kNotImplemented) return false;
    return refusal(reply, "HEAD " + name);
  }

  Address address_of(const Question& question, const BucketLogin& login) const {
    if (login.addressing_style == "virtual") return {bucket_ + "." + endpoint_, "/" + question.key};
    return {endpoint_, "/" + bucket_ + (question.key.empty() ? "" : "/" + question.key)};
  }

  // A bucket with Object Lock takes no PUT without a checksum. More servers know Content-MD5 than its successor.
  static Headers headers_of_body(const Question& question) {
    const std::string hash = sha256(question.body);
    Headers headers{{"x-amz-content-sha256", to_hex(hash)}};
    if (question.method != "PUT") return headers;
    headers["content-type"] = "application/octet-stream";
    const std::optional<std::string> sum = md5(question.body);
    headers[sum ? "content-md5" : "x-amz-checksum-sha256"] = to_base64(sum.value_or(hash));
    return headers;
  }

  static Error refusal(const BucketReply& reply, const std::string& what) {
    constexpr size_t kShownBytes = 200;
    const std::string why = reply.status / 100 == 3
                                ? "redirects are not followed; name the endpoint of the bucket's region"
                                : xml_element_text(reply.body, "Code") + " " + xml_element_text(reply.body, "Message");
    return {is_refused_by_lock(reply) ? kObjectLocked : ErrorCode::kIoError,
            fmt::format("S3 answers {} to {}: {}", reply.status, what, why.substr(0, kShownBytes))};
  }

  Result<BucketLogin> read_login() const { return read_s3_credentials_file(settings_.credentials_file, store_.name); }

  // Sends a request with retries, since all requests are idempotent. Each try rereads the credentials, which may be
  // rotated.
  Result<BucketReply> ask(const Question& question) {
    const Headers of_body = headers_of_body(question);
    uint64_t waited_ms = 0;
    for (uint64_t pause_ms = kFirstRetryPauseMs;; pause_ms = std::min(2 * pause_ms, kLongestRetryPauseMs)) {
      const Result<BucketLogin> login = read_login();
      Result<BucketReply> reply = login ? send(question, of_body, *login) : login.error();
      if (waited_ms >= retry_patience_ms(question, login, reply)) return reply;
      CAIRN_TRY_VOID(sleep_unless_cancelled(pause_ms, go_on_));
      waited_ms += pause_ms;
    }
  }

  // Credentials that have worked are given more time, because they are probably being renewed and not just wrong.
  uint64_t retry_patience_ms(const Question& question, const Result<BucketLogin>& login,
                             const Result<BucketReply>& reply) const {
    if (!login) return was_accepted_ ? kUsualPatienceMs : kBriefPatienceMs;  // The file may be half written.
    if (!reply) return reply.error().code == ErrorCode::kUnavailable ? kUsualPatienceMs : 0;
    if (is_transient_failure(*reply)) return kUsualPatienceMs;
    if (!login->token.empty() && may_report_expired_token(*reply, question.method))
      return was_accepted_ ? kRenewalPatienceMs : kUsualPatienceMs;
    return may_reject_credentials(*reply) && read_login() != login ? kUsualPatienceMs : 0;
  }

  Result<BucketReply> send(const Question& question, const Headers& of_body, const BucketLogin& login) {
    const Address address = address_of(question, login);
    Result<BucketReply> reply =
        connection_.send({.method = question.method,
                          .origin = scheme_ + address.host,
                          .target = address.path + (question.query.empty() ? "" : "?") + question.query,
                          .headers = signed_headers(question, address, of_body, login),
                          .body = question.body});
    if (question.method == "DELETE" && (!reply || has_given_up_waiting(*reply))) has_unanswered_removal_ = true;
    if (reply && reply->status / 100 == 2) was_accepted_ = true;
    return reply;
  }

  // Returns all headers of a request. Every one is signed, because some servers refuse an unsigned Content-Type.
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
    return lines;
  }

  const config::NamedStore store_;
  const config::BackupSettings settings_;
  const Clock& clock_;
  const GoOn go_on_;
  std::string scheme_, endpoint_, bucket_, prefix_;  // "https://", "h:1", "bucket", "" or "prefix/"
  BucketConnection connection_;
  bool has_unanswered_removal_ = false;
  bool was_accepted_ = false;                            // The server has accepted a request of this object.
  std::vector<std::unique_ptr<BucketObjects>> helpers_;  // Extra connections for ask_in_parallel().
};

}  // namespace

Result<std::unique_ptr<ObjectStore>> open_bucket(const config::NamedStore& store,
                                                 const config::BackupSettings& settings, const Clock& clock,
                                                 GoOn check_cancelled) {
  CAIRN_TRY_VOID(load_libcurl());
  return std::unique_ptr<ObjectStore>(
      std::make_unique<BucketObjects>(store, settings, clock, std::move(check_cancelled)));
}

}  // namespace cairn::server::backup
