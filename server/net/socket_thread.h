// A thread that reads, writes and does TLS for some of the clients, and the messages between it and the range loop.
#pragma once

#include <array>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <unordered_map>
#include <variant>
#include <vector>

#include "server/net/client_socket.h"
#include "server/net/readiness.h"
#include "server/runtime/mailbox.h"

namespace cairn::server {

// What the range loop asks a socket thread to do with one socket.
struct SocketRequest {
  struct Add {
    std::unique_ptr<DirectSocket> socket;
  };
  struct Send {
    OutputBuffer output;    // A copy of the session's output. It shares the large segments.
    uint64_t position = 0;  // The offset of `output` in the connection's byte stream.
    bool partial = false;   // `output` is only the front of the session's output.
  };
  struct AwaitSend {};
  struct Credit {
    size_t bytes = 0;
  };
  struct EndOutput {};
  struct Trim {};
  struct Close {};

  uint64_t token = 0;
  std::variant<Add, Send, AwaitSend, Credit, EndOutput, Trim, Close> what;
};

// What a socket thread tells the range loop about one socket.
struct SocketReport {
  struct Input {
    std::string bytes;
    Received::Next next = Received::Next::kNothing;  // No Input follows kEnd or kFailed.
  };

  uint64_t token = 0;
  std::variant<Input, SendResult, Readiness::Event> what;  // An Event is a hangup, a failure, or room after kNoRoom.
};

// Invariants:
// - A socket and its TlsStream stay on this thread from Add to Close.
// - Only Close closes a socket. So the range loop may use the descriptor's number until it sends Close.
// - The thread keeps no replies. It drops what the kernel does not take, and the range loop sends that again.
// - The thread reads only while the socket has credit. It reports a hangup without credit too.
//
// Thread safety: the public functions are for the range loop.
class SocketThread {
 public:
  // The initial flow control credit of a socket: how many bytes the thread may read ahead of the range loop.
  static constexpr size_t kReadAhead = 64 * 1024;
  // An Input costs its bytes and this much credit more, which limits the number of tiny ones.
  static constexpr size_t kInputOverhead = sizeof(SocketReport);

  // The thread calls `wake` when reports() has urgent messages.
  explicit SocketThread(std::function<void()> wake) : wake_(std::move(wake)) {}
  ~SocketThread();  // Carries out what was submitted, ends the thread, and closes the remaining sockets.
  SocketThread(const SocketThread&) = delete;
  SocketThread& operator=(const SocketThread&) = delete;

  Result<void> start(size_t number);  // `number` goes into the thread's name.
  void enqueue_requests(std::vector<SocketRequest>& requests);
  Mailbox<SocketReport>& reports() { return reports_; }
  Duration cpu_time() const;  // The thread never spins, so this is its CPU time.

 private:
  struct Entry {
    std::unique_ptr<DirectSocket> socket;
    int64_t credit = kReadAhead;
    uint64_t sent = 0;         // All bytes that the kernel has taken.
    bool readable = true;      // A new TlsStream may hold input that epoll will not report.
    bool queued = false;       // The token is in readable_.
    bool hangup = false;       // epoll has reported that the client sends no more.
    bool input_ended = false;  // The last Input was reported.
    bool awaits_room = false;  // The last send ended with kNoRoom.
  };

  void wake_thread() const;
  void run();
  void execute_request(SocketRequest& request);
  void add_socket(uint64_t token, std::unique_ptr<DirectSocket> socket);
  void send_and_report_result(uint64_t token, Entry& entry, SocketRequest::Send request);
  void on_socket_ready(const Readiness::Event& event);
  void queue_read(uint64_t token, Entry& entry);
  void read_queued_sockets();
  void read_and_report_input(uint64_t token, Entry& entry);
  void add_report_to_batch(SocketReport report, bool urgent);
  void publish_report_batch();

  // Both threads use these members.
  const std::function<void()> wake_;
  int epoll_ = -1, wake_fd_ = -1;
  Mailbox<SocketRequest> requests_;
  Mailbox<SocketReport> reports_;
  std::atomic<bool> stopping_ = false;

  // Only the socket thread uses these members.
  std::unordered_map<uint64_t, Entry> sockets_;
  std::vector<uint64_t> readable_, reading_;  // Each socket gets one read in a turn.
  std::vector<SocketReport> batch_;
  bool batch_is_urgent_ = false;
  std::array<char, kReadAhead> input_{};

  // Only the range loop uses these members.
  std::thread thread_;
  clockid_t processor_clock_ = 0;
};

}  // namespace cairn::server
