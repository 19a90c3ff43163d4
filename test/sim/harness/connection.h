// A client's connection to a simulated node. It insists on exactly one reply to each command, in time.
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "server/session/session.h"
#include "test/sim/harness/cluster.h"
#include "test/sim/harness/reply.h"

namespace cairn::sim {

class Connection final : private Cluster::Observer {
 public:
  enum class Port : uint8_t { kPlain, kCluster };
  Connection(Cluster& cluster, SimMachine& machine, Port port = Port::kPlain);
  // Connects to a machine that is off, as if it loaded its data, and sends `early`. Then the machine starts, and takes
  // the connection over.
  Connection(Cluster& cluster, SimMachine& machine, const std::vector<Words>& early);
  ~Connection() override;

  void send(const std::vector<Words>& commands);  // in one piece
  void close_sending_side();                      // behind all that was sent
  Reply receive();                                // waits for it
  std::vector<Reply> ask_all(const std::vector<Words>& commands);
  Reply ask(const Words& command) { return ask_all({command}).front(); }
  Reply require(const Words& command);  // an error is a violation

  // From now on, KEYS and the like cover the selected keyspace alone, as they do for the node itself.
  void limit_to_one_keyspace() { session_->limit_to_one_keyspace(); }
  SimMachine& machine() const { return machine_; }
  bool broken() const { return session_ == nullptr; }
  bool has_reply() const { return !replies_.empty() || broken(); }
  bool has_all_replies() const { return replies_.size() >= unanswered_.size() || broken(); }
  void expect_silence() const;  // no reply has come that nobody asked for
  std::vector<Reply> take_pushes() { return std::exchange(pushes_, {}); }

 private:
  void output_ready(SimMachine& machine, uint64_t session) override;
  void machine_gone(SimMachine& machine) override;
  void open();
  void close();
  void on_loop(Task task);
  void pump();
  void take(std::string_view bytes);

  Cluster& cluster_;
  SimMachine& machine_;
  const Port port_;
  std::unique_ptr<server::Session> session_;
  Lifetime life_;
  bool pumping_ = false;
  std::string received_;
  std::deque<Words> unanswered_;
  std::deque<Reply> replies_;
  std::vector<Reply> pushes_;
};

}  // namespace cairn::sim
