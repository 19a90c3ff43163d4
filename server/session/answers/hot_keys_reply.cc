// HOTKEYS GET. Its reply has the form of Valkey's, and covers the whole cluster.
#include <cmath>

#include "server/commands/acl/authorize.h"
#include "server/session/connection_commands.h"

namespace cairn::server {

void answer_hot_keys(const ConnectionCall& call) {
  call.answer_later(
      [&peers = *call.hub.peers, user = call.client.login.user, proto = call.reply.proto()](ReplyDone done) {
        peers.find_busy_keys([user, proto, done = std::move(done)](BusyKeys busy) {
          constexpr size_t kKeysListed = 20;
          std::erase_if(busy.keys, [&](const BusyKeys::Key& key) {
            return user != nullptr && !acl::may_read_key(user->selectors, key.database, key.name);
          });
          busy.keys.resize(std::min(busy.keys.size(), kKeysListed));
          std::string text;
          RespWriter reply(text, proto);
          reply.array(busy.keys.size());
          for (const BusyKeys::Key& key : busy.keys) {
            reply.map(3);
            reply.bulk("key");
            reply.bulk(key.name);
            reply.bulk("db");
            reply.integer(key.database == UINT32_MAX ? -1 : int64_t{key.database});
            reply.bulk("qps");
            reply.integer(std::llround(key.commands_per_second));
          }
          done(text);
        });
      });
}

}  // namespace cairn::server
