#include "server/net/socket_set.h"

#include <algorithm>
#include <array>
#include <optional>
#include <string>

#include "base/assert.h"
#include "server/net/socket_thread.h"
#include "server/tls/tls_stream.h"

namespace cairn::server {

namespace {

// Copies the output, or its first part, for a socket thread. The cost is bounded, however large the output is.
OutputBuffer copy_for_send(OutputBuffer& output) {
  constexpr size_t kSmallBytes = 16 * 1024, kCopiedBytesMax = 1024 * 1024, kSharedPiecesMax = 64;
  if (output.size() > kSmallBytes) output.set_aside();  // A large tail becomes a segment, which a copy shares.
  std::array<iovec, kSharedPiecesMax + 1> pieces;
  const size_t count = output.pieces(pieces);
  if (output.size() > kSmallBytes && count <= kSharedPiecesMax) return output;
  OutputBuffer copy;
  for (const iovec& piece : std::span(pieces).first(count)) {
    const size_t bytes = std::min(piece.iov_len, kCopiedBytesMax - copy.size());
    copy.tail().append(static_cast<const char*>(piece.iov_base), bytes);
  }
  return copy;
}

}  // namespace

// The loop's side of one socket thread.
struct SocketSet::Worker {
  std::optional<SocketThread> thread;
  std::vector<SocketRequest> requests;  // They wait for submit().
  size_t connections = 0;
};

// Stands for a socket that lives on a socket thread, and keeps the input that the thread has read ahead.
// Invariant: input_, unreturned_credit_, the thread's credit and what is on its way add up to kReadAhead.
class SocketSet::RemoteSocket final : public ClientSocket {
 public:
  RemoteSocket(SocketSet& set, Worker& worker, uint64_t token, int fd, std::unique_ptr<TlsStream> tls)
      : set_(set), worker_(worker), token_(token), has_tls_(tls != nullptr) {
    set_.remote_sockets_.emplace(token_, this);
    ++worker_.connections;
    request(SocketRequest::Add{std::make_unique<DirectSocket>(fd, std::move(tls))});
  }
  ~RemoteSocket() override {
    request(SocketRequest::Close{});
    --worker_.connections;
    set_.remote_sockets_.erase(token_);
  }
  RemoteSocket(const RemoteSocket&) = delete;
  RemoteSocket& operator=(const RemoteSocket&) = delete;

  Received receive(std::span<char> space, bool /*hangup*/) override {
    if (input_.empty()) return {0, input_end_.value_or(Received::Next::kNothing)};
    const size_t bytes = input_.copy(space.data(), space.size(), input_taken_);
    input_taken_ += bytes;
    if (input_taken_ == input_.size()) {
      std::string().swap(input_);
      input_taken_ = 0;
    }
    return_credit(bytes);
    return {bytes, input_.empty() && !input_end_ ? Received::Next::kNothing : Received::Next::kMore};
  }

  std::optional<SendResult> send(OutputBuffer& output) override {
    OutputBuffer copy = copy_for_send(output);
    const bool partial = copy.size() < output.size();
    request(SocketRequest::Send{std::move(copy), sent_, partial});
    send_is_awaited_ = trimmed_ = false;
    return std::nullopt;
  }

  void await_send() override {
    if (!std::exchange(send_is_awaited_, true)) request(SocketRequest::AwaitSend{});
  }
  void end_output() override { request(SocketRequest::EndOutput{}); }
  void trim() override {
    if (has_tls_ && !std::exchange(trimmed_, true)) request(SocketRequest::Trim{});
  }
  size_t memory_bytes() const override { return input_.empty() ? 0 : input_.capacity(); }

  void note_input(SocketReport::Input& input) {
    if (input.next == Received::Next::kEnd || input.next == Received::Next::kFailed) input_end_ = input.next;
    if (input_.empty()) {
      input_ = std::move(input.bytes);
    } else {
      input_.erase(0, std::exchange(input_taken_, 0)).append(input.bytes);
    }
    CAIRN_ASSERT(input_.size() <= SocketThread::kReadAhead);
    trimmed_ = false;
    return_credit(SocketThread::kInputOverhead);
  }
  void note_sent(const SendResult& result) { sent_ += result.bytes; }

 private:
  template <typename What>
  void request(What what) {
    SocketRequest& next = worker_.requests.emplace_back();
    next.token = token_;
    next.what.emplace<What>(std::move(what));
  }

  // Allows the socket thread to read `bytes` more. This flow control credit is returned in batches, at the latest when
  // input_ is empty.
  void return_credit(size_t bytes) {
    unreturned_credit_ += bytes;
    if (unreturned_credit_ >= SocketThread::kReadAhead / 2)
      request(SocketRequest::Credit{std::exchange(unreturned_credit_, 0)});
  }

  SocketSet& set_;
  Worker& worker_;
  const uint64_t token_;
  const bool has_tls_;
  std::string input_;
  size_t input_taken_ = 0;                   // receive() has returned this many bytes from the front of input_.
  std::optional<Received::Next> input_end_;  // kEnd or kFailed follows input_.
  size_t unreturned_credit_ = 0;
  uint64_t sent_ = 0;  // All bytes that the thread has reported as sent.
  bool send_is_awaited_ = false;
  bool trimmed_ = false;
};

SocketSet::SocketSet(EventLoop& loop, Readiness::Handler on_ready, SentHandler on_sent)
    : loop_(loop),
      on_ready_(std::move(on_ready)),
      on_sent_(std::move(on_sent)),
      readiness_(loop.context(), [this](const Readiness::Event& event) {
        loop_.note_awake();
        on_ready_(event);
      }) {}

SocketSet::~SocketSet() { stop(); }

Result<void> SocketSet::open(size_t threads) {
  if (threads == 0) return readiness_.open();
  for (size_t number = 0; number < threads; ++number) {
    const auto worker = std::make_shared<Worker>();
    worker->thread.emplace([this, weak = std::weak_ptr(worker)] {
      loop_.post([this, weak] {
        if (const auto woken = weak.lock()) dispatch_worker_reports(*woken);
      });
    });
    CAIRN_TRY_VOID(worker->thread->start(number));
    workers_.push_back(worker);
  }
  return {};
}

void SocketSet::stop() {
  CAIRN_ASSERT(remote_sockets_.empty());
  submit();
  workers_.clear();
}

std::unique_ptr<ClientSocket> SocketSet::add(uint64_t token, int fd, std::unique_ptr<TlsStream> tls) {
  if (workers_.empty()) {
    auto socket = std::make_unique<DirectSocket>(fd, std::move(tls));
    if (!readiness_.add(fd, token)) return nullptr;
    return socket;
  }
  const auto fewest = std::ranges::min_element(workers_, {}, [](const auto& worker) { return worker->connections; });
  return std::make_unique<RemoteSocket>(*this, **fewest, token, fd, std::move(tls));
}

bool SocketSet::collect_sent() {
  bool any = false;
  for (const auto& worker : workers_) {
    worker->thread->reports().take_quiet(reports_);
    any = any || !reports_.empty();
    dispatch_reports();
  }
  return any;
}

void SocketSet::submit() {
  for (const auto& worker : workers_) worker->thread->enqueue_requests(worker->requests);
}

std::vector<SocketSet::ThreadLoad> SocketSet::thread_loads() const {
  std::vector<ThreadLoad> loads;
  for (const auto& worker : workers_) loads.push_back({worker->connections, worker->thread->cpu_time()});
  return loads;
}

// Takes the completed sends of all threads first, so that a command such as CLIENT LIST does not count output that was
// already sent.
void SocketSet::dispatch_worker_reports(Worker& worker) {
  (void)collect_sent();
  worker.thread->reports().take(reports_);
  dispatch_reports();
}

void SocketSet::dispatch_reports() {
  for (SocketReport& report : reports_) dispatch_report(report);
  reports_.clear();
}

// A handler may destroy the socket, so it is called last.
void SocketSet::dispatch_report(SocketReport& report) {
  const auto found = remote_sockets_.find(report.token);
  if (found == remote_sockets_.end()) return;  // The socket was closed while the report was on its way.
  if (auto* input = std::get_if<SocketReport::Input>(&report.what)) {
    found->second->note_input(*input);
    on_ready_({.token = report.token, .readable = true});
  } else if (const auto* result = std::get_if<SendResult>(&report.what)) {
    found->second->note_sent(*result);
    on_sent_(report.token, *result);
  } else {
    on_ready_(std::get<Readiness::Event>(report.what));
  }
}

}  // namespace cairn::server
