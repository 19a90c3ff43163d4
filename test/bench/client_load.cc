// cairn-client-load --port=N [--clients=50] [--idle=0] [--pipeline=1] [--seconds=5] [--rate=0] [--keys=100000]
//                   [--requests=0] [--seed=0] [--zipf=0] [--bytes=1024] [--tls=0]
//                   COMMAND [ARGUMENT...] [";" COMMAND...]
//   Loads one Redis or Cairn server. Several commands make one operation (MULTI ; SET a b ; EXEC). "__rand_int__" in an
//   argument becomes a number below --keys with 12 digits, as in redis-benchmark; the argument "__cursor__" is the
//   cursor that the last SCAN of its place in the pipeline has answered.
//   "__next_int__" counts up from 0 in the same way. The argument "__value__" is --bytes bytes that do not compress.
//   --zipf=0.99 draws the numbers by Zipf's law with that exponent, which is below 1.
//   --idle opens so many connections more: each runs the operation once and is then left alone.
//   --rate=N: N operations a second over all clients, in turn; the time of one counts from when it was due, so a server
//   that stands still is not spared. Without it every client sends its next pipeline when the last one is answered.
//   --requests=N: exactly N operations, all of them counted, however long they take. Otherwise the load lasts
//   --seconds, of which the first tenth is not counted.
//   --seed=N: the same numbers in every run. 0 takes the clock.
//   --tls=1 connects with TLS. The server is on loopback, and its certificate is not checked.
// Prints "idle" when the idle connections are there, then one line of JSON. In it "operations" are all that were
// answered, "nulls" the replies that were null or an empty array, and "cpu_us" is this program's processor time for one
// operation. A pipeline is encoded once; only its digits are written anew.
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/resp/reply_parser.h"
#include "test/bench/engine_data.h"

namespace {

using cairn::server::reply_length;
using cairn::server::ReplyState;

constexpr std::string_view kRandom = "__rand_int__", kSame = "__same_int__", kCursor = "__cursor__";
constexpr std::string_view kNext = "__next_int__", kValue = "__value__";
constexpr uint64_t kKeysMax = 1'000'000'000'000;  // 12 digits
constexpr uint64_t kSecondNs = 1'000'000'000, kPatienceNs = 20 * kSecondNs;

struct Options {
  uint16_t port = 0;
  size_t clients = 50, idle = 0, pipeline = 1;
  size_t bytes = 1024;
  double seconds = 5, rate = 0, zipf = 0;
  uint64_t keys = 100'000, requests = 0, seed = 0;
  bool tls = false;
};

[[noreturn]] void fail(const std::string& what) {
  std::fprintf(stderr, "cairn-client-load: %s\n", what.c_str());
  std::exit(1);
}

uint64_t now_ns(clockid_t clock = CLOCK_MONOTONIC) {
  timespec ts{};
  clock_gettime(clock, &ts);
  return static_cast<uint64_t>(ts.tv_sec) * kSecondNs + static_cast<uint64_t>(ts.tv_nsec);
}

std::string bulk(std::string_view bytes) {
  return "$" + std::to_string(bytes.size()) + "\r\n" + std::string(bytes) + "\r\n";
}

// Random numbers below a bound, as 12 digits.
class Digits {
 public:
  Digits(uint64_t seed, uint64_t bound, double exponent) : state_(seed), bound_(bound), skewed_(seed) {
    if (exponent > 0) zipf_.emplace(bound, exponent);
    for (size_t i = 0; i < triples_.size(); ++i) std::snprintf(triples_[i].data(), 4, "%03zu", i % 1000);
  }
  uint64_t draw() {  // SplitMix64
    if (zipf_) return zipf_->next(skewed_);
    uint64_t bits = state_ += 0x9e3779b97f4a7c15;
    bits = (bits ^ (bits >> 30)) * 0xbf58476d1ce4e5b9;
    bits = (bits ^ (bits >> 27)) * 0x94d049bb133111eb;
    return static_cast<uint64_t>((static_cast<__uint128_t>(bits ^ (bits >> 31)) * bound_) >> 64);
  }
  void write(char* place, uint64_t number) const {
    for (int at = 9; at >= 0; at -= 3, number /= 1000) std::memcpy(place + at, triples_[number % 1000].data(), 3);
  }

 private:
  uint64_t state_, bound_;
  cairn::SeededRandom skewed_;
  std::optional<cairn::bench::ZipfNumbers> zipf_;
  std::array<std::array<char, 4>, 1000> triples_{};
};

// The bytes of a whole pipeline, with the places of one operation at which digits and cursors come in.
class Pipeline {
 public:
  Pipeline(const std::vector<std::string>& words, const Options& options)
      : digits_(options.seed != 0 ? options.seed : now_ns(), options.keys, options.zipf), value_bytes_(options.bytes) {
    std::string one;
    for (auto at = words.begin(); at != words.end(); ++replies_) {
      const auto end = std::find(at, words.end(), ";");
      one += "*" + std::to_string(end - at) + "\r\n";
      for (; at != end; ++at) {
        if (*at == kCursor) {
          cursors_.push_back(one.size());
        } else if (*at == kValue) {
          one += bulk(std::string(value_bytes_, 'v'));
          values_.push_back(one.size() - value_bytes_ - 2);
        } else {
          one += bulk(*at);
        }
      }
      if (at != words.end()) ++at;
    }
    random_ = places_of(kRandom, one);
    same_ = places_of(kSame, one);
    next_ = places_of(kNext, one);
    if (!values_.empty()) noise_.resize(kNoiseBytes + value_bytes_);
    for (char& byte : noise_) byte = static_cast<char>(chance_.next());
    size_ = one.size();
    for (size_t i = 0; i < options.pipeline; ++i) bytes_ += one;
  }
  size_t replies() const { return replies_; }  // of one operation
  bool walks() const { return !cursors_.empty(); }

  // `count` operations with new digits, the first of which has the cursor `first`. Valid until the next call.
  std::string_view next(size_t count, const std::vector<std::string>& cursors, size_t first) {
    for (size_t i = 0; i < count; ++i) {
      char* const operation = bytes_.data() + i * size_;
      for (const size_t place : random_) digits_.write(operation + place, digits_.draw());
      const uint64_t same = same_.empty() ? 0 : digits_.draw();
      for (const size_t place : same_) digits_.write(operation + place, same);
      for (const size_t place : next_) digits_.write(operation + place, counter_);
      ++counter_;
      for (const size_t place : values_)
        std::memcpy(operation + place, &noise_[chance_.below(kNoiseBytes)], value_bytes_);
    }
    if (!walks()) return {bytes_.data(), count * size_};
    with_cursors_.clear();
    size_t copied = 0;
    for (size_t i = 0; i < count; ++i) {
      for (const size_t place : cursors_) {
        with_cursors_.append(bytes_, copied, i * size_ + place - copied);
        with_cursors_ += cursors[(first + i) % cursors.size()];
        copied = i * size_ + place;
      }
    }
    return with_cursors_.append(bytes_, copied, count * size_ - copied);
  }

 private:
  static std::vector<size_t> places_of(std::string_view what, std::string_view in) {
    std::vector<size_t> places;
    for (size_t at = in.find(what); at != in.npos; at = in.find(what, at + what.size())) places.push_back(at);
    return places;
  }

  static constexpr size_t kNoiseBytes = 4U << 20;

  Digits digits_;
  size_t value_bytes_;
  cairn::SeededRandom chance_{1};
  uint64_t counter_ = 0;
  size_t replies_ = 0, size_ = 0;
  std::vector<size_t> random_, same_, next_, values_, cursors_;
  std::string bytes_, with_cursors_, noise_;
};

// Times in nanoseconds, to a part in 256.
class Times {
 public:
  void add(uint64_t time, uint64_t count) {
    const int shift = std::max(0, static_cast<int>(std::bit_width(time)) - kBits - 1);
    buckets_[(static_cast<size_t>(shift) << kBits) + (time >> shift)] += count;
    count_ += count;
    longest_ = std::max(longest_, time);
  }
  uint64_t count() const { return count_; }
  double longest_ms() const { return static_cast<double>(longest_) / 1e6; }
  double quantile_ms(double share) const {
    if (count_ == 0) return 0;
    const auto rank = static_cast<uint64_t>(static_cast<double>(count_ - 1) * share);
    size_t bucket = 0;
    for (uint64_t seen = buckets_[0]; seen <= rank; seen += buckets_[bucket]) ++bucket;
    const size_t shift = std::max<size_t>(bucket >> kBits, 1) - 1;
    return static_cast<double>((bucket - (shift << kBits)) << shift) / 1e6;
  }

 private:
  static constexpr int kBits = 8;
  std::vector<uint64_t> buckets_ = std::vector<uint64_t>(size_t{64} << kBits);
  uint64_t count_ = 0, longest_ = 0;
};

// The length of the first reply, or 0 if it is not whole. Lines and strings, which most replies are, go unchecked.
size_t first_reply(std::string_view in) {
  const char type = in[0];
  if (type == '+' || type == ':' || (type == '$' && in.size() > 1 && in[1] != '-')) {
    size_t at = 1, number = 0;
    for (; at < in.size() && in[at] != '\r'; ++at) number = number * 10 + static_cast<size_t>(in[at] - '0');
    const size_t length = at + 2 + (type == '$' ? number + 2 : 0);
    return length <= in.size() ? length : 0;
  }
  size_t length = 0;
  const ReplyState state = reply_length(in, length);
  if (state == ReplyState::kMalformed) fail("a malformed reply");
  return state == ReplyState::kComplete ? length : 0;
}

// Operations that were sent together.
struct Pending {
  uint64_t since = 0;
  size_t operations = 0;
};

struct Client {
  // Both behave like send() and recv(), with or without TLS.
  ssize_t write(std::string_view bytes) const {
    if (!tls) return send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    size_t written = 0;
    return SSL_write_ex(tls.get(), bytes.data(), bytes.size(), &written) == 1 ? static_cast<ssize_t>(written) : -1;
  }
  ssize_t read(std::vector<char>& space) const {
    if (!tls) return recv(fd, space.data(), space.size(), MSG_DONTWAIT);
    size_t got = 0;
    if (SSL_read_ex(tls.get(), space.data(), space.size(), &got) == 1) return static_cast<ssize_t>(got);
    if (SSL_get_error(tls.get(), 0) != SSL_ERROR_WANT_READ) return 0;
    errno = EAGAIN;
    return -1;
  }

  int fd = -1;
  std::shared_ptr<SSL> tls;  // It is null for a plain connection.
  bool idle = false;
  std::string in;  // the beginning of a reply
  std::deque<Pending> pending;
  size_t replies = 0;                // that the oldest operation has got
  uint64_t sent = 0, answered = 0;   // operations
  std::vector<std::string> cursors;  // encoded, by place in the pipeline
};

class Load {
 public:
  Load(const Options& options, Pipeline& pipeline) : o_(options), pipeline_(pipeline) {
    epoll_ = epoll_create1(0);
    clients_.resize(o_.idle + o_.clients);
    for (size_t i = 0; i < clients_.size(); ++i) {
      clients_[i].idle = i < o_.idle;
      connect(i);
      if (i + 1 == o_.idle) {
        wait_for_answers();
        std::puts("idle");
        std::fflush(stdout);
      }
    }
  }

  void run() {
    const bool fixed = o_.requests > 0;
    const uint64_t begin = now_ns(), processor = now_ns(CLOCK_PROCESS_CPUTIME_ID);
    const uint64_t end = fixed ? UINT64_MAX : begin + static_cast<uint64_t>(o_.seconds * 1e9);
    counted_from_ = fixed ? begin : begin + static_cast<uint64_t>(o_.seconds * 1e8);
    unsent_ = fixed ? o_.requests : UINT64_MAX;
    answered_ = nulls_ = 0;
    heard_ = begin;
    if (o_.rate == 0) {
      for (size_t i = o_.idle; i < clients_.size(); ++i) start_pipeline(clients_[i], begin);
    }
    uint64_t sent = 0;
    for (uint64_t now = begin; now < end && (unsent_ > 0 || open_ > 0); now = now_ns()) {
      if (fixed && errors_ > 0) break;
      if (fixed && open_ > 0 && now > heard_ + kPatienceNs) fail("the server does not answer");
      uint64_t wait = std::min(end - now, kSecondNs);
      if (o_.rate > 0) {
        const auto due = [&] { return begin + static_cast<uint64_t>(static_cast<double>(sent) * 1e9 / o_.rate); };
        if (open_ == 0) heard_ = now;
        for (; unsent_ > 0 && due() <= now; ++sent, --unsent_) start(clients_[o_.idle + sent % o_.clients], 1, due());
        if (unsent_ > 0) wait = std::min(wait, due() - now);
      }
      poll(wait);
    }
    report((fixed ? now_ns() : end) - counted_from_, now_ns(CLOCK_PROCESS_CPUTIME_ID) - processor);
  }

 private:
  void connect(size_t index) {
    Client& client = clients_[index];
    if (pipeline_.walks()) client.cursors.assign(o_.pipeline, bulk("0"));
    client.fd = socket(AF_INET, SOCK_STREAM, 0);
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(o_.port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (client.fd < 0 || ::connect(client.fd, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) {
      fail("connection " + std::to_string(index) + ": " + std::strerror(errno));
    }
    const int on = 1;
    setsockopt(client.fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    if (o_.tls) shake_hands(client);
    epoll_event event{};
    event.events = EPOLLIN | EPOLLRDHUP;
    event.data.u64 = index;
    epoll_ctl(epoll_, EPOLL_CTL_ADD, client.fd, &event);
    if (client.idle) start(client, 1, now_ns());
  }
  void shake_hands(Client& client) {
    std::signal(SIGPIPE, SIG_IGN);  // OpenSSL writes without MSG_NOSIGNAL.
    if (!tls_context_) tls_context_.reset(SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
    client.tls.reset(SSL_new(tls_context_.get()), SSL_free);
    if (!client.tls || SSL_set_fd(client.tls.get(), client.fd) != 1 || SSL_connect(client.tls.get()) != 1)
      fail("the TLS handshake has failed");
    SSL_clear_mode(client.tls.get(), SSL_MODE_AUTO_RETRY);  // A read that finds only a session ticket must not wait.
  }
  void wait_for_answers() {
    for (const uint64_t end = now_ns() + kPatienceNs; open_ > 0;) {
      if (now_ns() > end) fail("idle connections are not answered");
      poll(kSecondNs);
    }
    if (errors_ > 0) fail("errors while the idle connections were made: " + first_error_);
  }

  void start(Client& client, size_t count, uint64_t since) {
    std::string_view out = pipeline_.next(count, client.cursors, client.sent);
    client.pending.push_back({since, count});
    client.sent += count;
    open_ += count;
    while (!out.empty()) {
      const ssize_t sent = client.write(out);
      if (sent < 0) return count_error(std::string("send: ") + std::strerror(errno));
      out.remove_prefix(static_cast<size_t>(sent));
    }
  }
  void start_pipeline(Client& client, uint64_t now) {
    const size_t count = std::min<uint64_t>(o_.pipeline, unsent_);
    unsent_ -= count;
    if (count > 0) start(client, count, now);
  }

  void poll(uint64_t wait_ns) {
    std::array<epoll_event, 256> events;
    const timespec wait{static_cast<time_t>(wait_ns / kSecondNs), static_cast<long>(wait_ns % kSecondNs)};
    const int count = epoll_pwait2(epoll_, events.data(), static_cast<int>(events.size()), &wait, nullptr);
    for (int i = 0; i < count; ++i) receive(clients_[events[static_cast<size_t>(i)].data.u64]);
  }
  void receive(Client& client) {
    const ssize_t got = client.read(buffer_);
    if (got <= 0) {
      if (got < 0 && (errno == EAGAIN || errno == EINTR)) return;
      count_error(got == 0 ? "closed by the server" : std::strerror(errno));
      epoll_ctl(epoll_, EPOLL_CTL_DEL, client.fd, nullptr);
      return;
    }
    heard_ = now_ns();
    const std::string_view fresh(buffer_.data(), static_cast<size_t>(got));
    if (client.in.empty()) {
      client.in = fresh.substr(take(client, fresh));
    } else {
      client.in += fresh;
      client.in.erase(0, take(client, client.in));
    }
    if (!client.idle && o_.rate == 0 && client.pending.empty()) start_pipeline(client, heard_);
  }
  // Bytes of whole replies at the front of `in`, which are counted.
  size_t take(Client& client, std::string_view in) {
    const size_t size = in.size();
    const uint64_t before = client.answered;
    for (size_t length = 0; !in.empty() && (length = first_reply(in)) > 0; in.remove_prefix(length)) {
      if (in[0] == '-') count_error(std::string(in.substr(0, length)));
      if (length <= 5 && (in.starts_with("$-") || in.starts_with("*") || in[0] == '_')) ++nulls_;
      if (pipeline_.walks()) keep_cursor(client, in.substr(0, length));
      if (++client.replies < pipeline_.replies()) continue;
      client.replies = 0;
      ++client.answered;
    }
    finish(client, client.answered - before);
    return size - in.size();
  }
  void finish(Client& client, size_t operations) {
    open_ -= operations;
    answered_ += operations;
    while (operations > 0) {
      if (client.pending.empty()) fail("a reply that nobody asked for");
      Pending& first = client.pending.front();
      const size_t count = std::min(operations, first.operations);
      if (heard_ >= counted_from_ && !client.idle) times_.add(heard_ - first.since, count);
      operations -= count;
      if ((first.operations -= count) == 0) client.pending.pop_front();
    }
  }
  void keep_cursor(Client& client, std::string_view reply) {  // "*2\r\n$N\r\nCURSOR\r\n..."
    if (!reply.starts_with("*2\r\n$")) return;
    client.cursors[client.answered % o_.pipeline] = reply.substr(4, first_reply(reply.substr(4)));
  }
  void count_error(const std::string& what) {
    if (errors_++ == 0) first_error_ = what.substr(0, 200);
  }

  void report(uint64_t counted_ns, uint64_t processor_ns) {
    for (char& c : first_error_) {
      if (c == '"' || c == '\\' || c < ' ') c = ' ';
    }
    std::printf(
        "{\"rps\": %.1f, \"p50_ms\": %.4f, \"p99_ms\": %.4f, \"max_ms\": %.4f, \"errors\": %zu, \"error\": \"%s\", "
        "\"operations\": %zu, \"nulls\": %zu, \"cpu_us\": %.4f, \"p9999_ms\": %.4f}\n",
        static_cast<double>(times_.count()) * 1e9 / static_cast<double>(std::max<uint64_t>(counted_ns, 1)),
        times_.quantile_ms(0.5), times_.quantile_ms(0.99), times_.longest_ms(), errors_, first_error_.c_str(),
        answered_, nulls_,
        static_cast<double>(processor_ns) / 1e3 / static_cast<double>(std::max<size_t>(answered_, 1)),
        times_.quantile_ms(0.9999));
  }

  const Options& o_;
  Pipeline& pipeline_;
  int epoll_ = -1;
  std::shared_ptr<SSL_CTX> tls_context_;
  std::vector<Client> clients_;
  std::vector<char> buffer_ = std::vector<char>(256 * 1024);
  Times times_;
  uint64_t counted_from_ = UINT64_MAX, heard_ = 0;  // the second is the time of the last reply
  uint64_t unsent_ = 0;
  size_t open_ = 0, answered_ = 0, nulls_ = 0, errors_ = 0;
  std::string first_error_;
};

bool parse(int argc, char** argv, Options& options, std::vector<std::string>& words) {
  int i = 1;
  for (; i < argc && std::strncmp(argv[i], "--", 2) == 0; ++i) {
    const std::string_view text = argv[i];
    const size_t equals = text.find('=');
    if (equals == std::string_view::npos) return false;
    const std::string_view name = text.substr(0, equals);
    char* end = nullptr;
    const double value = std::strtod(argv[i] + equals + 1, &end);
    if (*end != '\0' || !(value >= 0 && value <= 1e15)) return false;
    const auto count = static_cast<size_t>(value);
    if (name == "--port")
      options.port = static_cast<uint16_t>(value);
    else if (name == "--clients")
      options.clients = count;
    else if (name == "--tls")
      options.tls = count != 0;
    else if (name == "--idle")
      options.idle = count;
    else if (name == "--pipeline")
      options.pipeline = count;
    else if (name == "--keys")
      options.keys = count;
    else if (name == "--requests")
      options.requests = count;
    else if (name == "--seed")
      options.seed = count;
    else if (name == "--seconds")
      options.seconds = value;
    else if (name == "--bytes")
      options.bytes = count;
    else if (name == "--zipf" && value < 1)
      options.zipf = value;
    else if (name == "--rate")
      options.rate = value;
    else
      return false;
  }
  words.assign(argv + i, argv + argc);
  return options.port != 0 && options.clients > 0 && options.pipeline > 0 && options.keys > 0 &&
         options.keys <= kKeysMax && !words.empty();
}

}  // namespace

int main(int argc, char** argv) {
  Options options;
  std::vector<std::string> words;
  if (!parse(argc, argv, options, words)) fail("bad arguments; its first lines tell which there are");
  rlimit files{};
  getrlimit(RLIMIT_NOFILE, &files);
  files.rlim_cur = files.rlim_max;
  setrlimit(RLIMIT_NOFILE, &files);
  Pipeline pipeline(words, options);
  Load(options, pipeline).run();
  return 0;
}
