// The other nodes, for sessions of a node that has none.
#pragma once

#include <map>

#include "server/call/peers.h"
#include "server/commands/scripting/function_libraries.h"
#include "server/resp/writer.h"

namespace cairn::test {

class LonePeers final : public server::Peers, public server::ClusterWideValues {
 public:
  Currency metadata = Currency::kCurrent;

  NodeId self() const override { return {1}; }
  const server::SubscriberCounts& audience() const override { return audience_; }
  void announce_subscriber_count(server::Topic topic, std::string_view name, uint64_t listeners) override {
    audience_.set_subscriber_count(self(), topic, name, listeners);
  }
  void queue_notice(NodeId, const server::Notice&) override {}
  void await_peer_acks(Task done) override { done(); }
  void ask_about_clients(std::string /*words*/, Duration /*limit*/,
                         std::function<void(server::PeerAnswers)> done) override {
    done({});
  }
  void count_keys(std::function<void(server::KeyCounts)> done) override { done({}); }
  server::KeyCounts count_keys_here() const override { return {}; }
  void find_busy_keys(std::function<void(server::BusyKeys)> done) override { done({}); }
  void assign_sender_and_sequence(server::Notice&, uint64_t) override {}
  void kill_scripts_on_all_ranges(server::ReplyDone done) override { done(":0\r\n"); }

  Currency check_freshness_and_renew_lease() override { return metadata; }
  std::string_view value(Name name) const override { return values_[name]; }
  const server::FunctionLibraries& libraries() override { return libraries_; }
  void change(Name name, Change change, server::ReplyDone done) override {
    const auto next = change(value(name));
    if (next) values_[name] = *next;
    libraries_ = server::FunctionLibraries::decode(value(Name::kLibraries));
    std::string text;
    server::RespWriter reply(text, 2);
    next ? reply.ok() : reply.error(next.error().message);
    done(text);
  }
  void refresh_keyspaces(server::ReplyDone done) override { done("+OK\r\n"); }
  void create_keyspace_for_database(uint32_t, server::ReplyDone done) override {
    done("-ERR this node has no cluster\r\n");
  }

 private:
  server::SubscriberCounts audience_;
  mutable std::map<Name, std::string> values_;
  server::FunctionLibraries libraries_;
};

}  // namespace cairn::test
