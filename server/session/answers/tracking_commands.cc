// CLIENT TRACKING and the subcommands around it.
#include "server/commands/acl/user.h"
#include "server/resp/messages.h"
#include "server/resp/number.h"
#include "server/session/connection_commands.h"
#include "server/session/session.h"
#include "server/session/shared/wording.h"

namespace cairn::server {
namespace {

constexpr std::string_view kNoTarget = "ERR The client ID you want redirect to does not exist";

bool belongs_to_same_user(const ClientState& client, const Session* other) {
  return other != nullptr && other->client().login.user->name == client.login.user->name;
}

// These return the error, or nothing.
std::string_view parse_tracking_options(const ConnectionCall& call, ClientTracking::Mode& mode,
                                        std::vector<std::string_view>& prefixes) {
  const std::pair<std::string_view, bool*> flags[] = {
      {"BCAST", &mode.broadcast}, {"OPTIN", &mode.opt_in}, {"OPTOUT", &mode.opt_out}, {"NOLOOP", &mode.no_loop}};
  for (size_t at = 3; at < call.argv.size(); ++at) {
    const auto is = [&](std::string_view word) { return equals_ignoring_case(call.argv[at], word); };
    const bool more = at + 1 < call.argv.size();
    if (const auto* flag = std::ranges::find_if(flags, is, [](const auto& f) { return f.first; });
        flag != std::end(flags)) {
      *flag->second = true;
    } else if (is("PREFIX") && more) {
      prefixes.push_back(call.argv[++at]);
    } else if (is("REDIRECT") && more) {
      if (mode.redirect != 0) return "ERR A client can only redirect to a single other client";
      int64_t id = 0;
      if (!parse_integer(call.argv[++at], id)) return kNotAnInteger;
      mode.redirect = static_cast<uint64_t>(id);
      const auto& nodes = call.sink.topology().nodes;
      const bool may_exist =
          call.hub.listeners.tracking.is_session_on_other_node(mode.redirect)
              ? std::ranges::count(nodes, NodeId{mode.redirect >> kSessionBits}, &TopologyNode::id) > 0
              : belongs_to_same_user(call.client, call.hub.find(mode.redirect));
      if (!may_exist) return kNoTarget;
    } else {
      return kSyntaxError;
    }
  }
  return {};
}

std::string_view tracking_mode_error(const ClientTracking::Mode& mode, const ClientTracking::Mode* earlier,
                                     bool prefixes) {
  if (prefixes && !mode.broadcast) return "ERR PREFIX option requires BCAST mode to be enabled";
  if (earlier != nullptr && earlier->broadcast != mode.broadcast) {
    return "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it "
           "with a different mode.";
  }
  if (mode.broadcast && (mode.opt_in || mode.opt_out)) return "ERR OPTIN and OPTOUT are not compatible with BCAST";
  if (mode.opt_in && mode.opt_out) return "ERR You can't specify both OPTIN mode and OPTOUT mode";
  if (earlier != nullptr && ((mode.opt_in && earlier->opt_out) || (mode.opt_out && earlier->opt_in))) {
    return "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it "
           "with a different mode.";
  }
  return {};
}

std::string tracking_prefixes_error(Argv prefixes, const ClientTracking::Mode* earlier) {
  const auto known = earlier != nullptr ? earlier->prefixes : decltype(earlier->prefixes)();
  if (known.size() + prefixes.size() > ClientTracking::kPrefixesMax) return "ERR a connection may track 1000 prefixes";
  for (size_t i = 0; i < prefixes.size(); ++i) {
    const auto overlaps = [&](std::string_view other) {
      return other.starts_with(prefixes[i]) || prefixes[i].starts_with(other);
    };
    const auto error = [&](std::string_view whose, std::string_view other) {
      return quoted_error("ERR Prefix '", prefixes[i], "' overlaps with ").append(whose) +
             quoted_error(" prefix '", other, "'. Prefixes for a single client must not overlap.");
    };
    if (const auto old = std::ranges::find_if(known, overlaps); old != known.end()) return error("an existing", *old);
    const Argv later = prefixes.subspan(i + 1);
    if (const auto other = std::ranges::find_if(later, overlaps); other != later.end())
      return error("another provided", *other);
  }
  return {};
}

// Reads are tracked once every leader tells this node of its writes.
void confirm_tracking_after_peer_acks(const ConnectionCall& call) {
  const auto confirm = [&tracking = call.hub.listeners.tracking, id = call.client.id](const ReplyDone& done) {
    ClientTracking::Mode* mode = tracking.find(id);
    const bool broken = mode != nullptr && mode->redirect_broken;
    if (mode != nullptr) mode->confirmed = true;
    if (broken) tracking.disable_for_session(id);
    done(broken ? error_reply(kNoTarget) : "+OK\r\n");
  };
  if (call.late == nullptr) return confirm([&](std::string_view reply) { call.reply.raw(reply); });
  call.late->start = [&hub = call.hub, confirm](ReplyDone done) {
    hub.peers->await_peer_acks([&hub, confirm, done = std::move(done)] {
      hub.listeners.deliver_posted_notices();  // Delivers the notices with which the other nodes have answered.
      confirm(done);
    });
  };
}

void client_tracking(const ConnectionCall& call) {
  ClientTracking& tracking = call.hub.listeners.tracking;
  ClientTracking::Mode mode;
  std::vector<std::string_view> prefixes;
  if (const auto error = parse_tracking_options(call, mode, prefixes); !error.empty()) return call.reply.error(error);
  if (equals_ignoring_case(call.argv[2], "OFF")) {
    tracking.disable_for_session(call.client.id);
    return call.reply.ok();
  }
  if (!equals_ignoring_case(call.argv[2], "ON")) return call.reply.error(kSyntaxError);
  const ClientTracking::Mode* earlier = tracking.find(call.client.id);
  if (const auto error = tracking_mode_error(mode, earlier, !prefixes.empty()); !error.empty())
    return call.reply.error(error);
  if (const auto error = tracking_prefixes_error(prefixes, earlier); !error.empty()) return call.reply.error(error);
  mode.prefixes.insert(prefixes.begin(), prefixes.end());
  if (mode.broadcast && prefixes.empty()) mode.prefixes.emplace();
  tracking.enable_for_session(call.client.id, std::move(mode));
  confirm_tracking_after_peer_acks(call);
}

void client_caching(const ConnectionCall& call) {
  ClientTracking::Mode* mode = call.hub.listeners.tracking.find(call.client.id);
  if (mode == nullptr) {
    return call.reply.error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled");
  }
  const bool yes = equals_ignoring_case(call.argv[2], "YES");
  if (!yes && !equals_ignoring_case(call.argv[2], "NO")) return call.reply.error(kSyntaxError);
  if (!(yes ? mode->opt_in : mode->opt_out)) {
    return call.reply.error(yes ? "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."
                                : "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
  }
  mode->caching = true;
  call.reply.ok();
}

void client_getredir(const ConnectionCall& call) {
  const ClientTracking::Mode* mode = call.hub.listeners.tracking.find(call.client.id);
  call.reply.integer(mode == nullptr ? -1 : static_cast<int64_t>(mode->redirect));
}

void client_trackinginfo(const ConnectionCall& call) {
  const ClientTracking::Mode off, *found = call.hub.listeners.tracking.find(call.client.id);
  const ClientTracking::Mode& mode = found != nullptr ? *found : off;
  const std::pair<std::string_view, bool> flags[] = {{found != nullptr ? "on" : "off", true},
                                                     {"bcast", mode.broadcast},
                                                     {"optin", mode.opt_in},
                                                     {"caching-yes", mode.opt_in && mode.caching},
                                                     {"optout", mode.opt_out},
                                                     {"caching-no", mode.opt_out && mode.caching},
                                                     {"noloop", mode.no_loop},
                                                     {"broken_redirect", mode.redirect_broken}};
  call.reply.map(3);
  call.reply.bulk("flags");
  call.reply.set(static_cast<size_t>(std::ranges::count_if(flags, [](const auto& flag) { return flag.second; })));
  for (const auto& [name, set] : flags) {
    if (set) call.reply.bulk(name);
  }
  call.reply.bulk("redirect");
  client_getredir(call);
  call.reply.bulk("prefixes");
  call.reply.array(mode.prefixes.size());
  for (const std::string& prefix : mode.prefixes) call.reply.bulk(prefix);
}

constexpr ConnectionCommand kTrackingAnswers[] = {
    {"CLIENT CACHING", client_caching},
    {"CLIENT GETREDIR", client_getredir},
    {"CLIENT TRACKING", client_tracking},
    {"CLIENT TRACKINGINFO", client_trackinginfo},
};

}  // namespace

std::span<const ConnectionCommand> tracking_command_handlers() { return kTrackingAnswers; }

}  // namespace cairn::server
