#include "server/cli/lab/lab_client.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "server/cli/lab/rig/demo_cluster_directory.h"
#include "server/cli/lab/rules/link_fault_rules.h"
#include "server/cli/operator/operator_call.h"
#include "server/cli/parts/terminal_text.h"
#include "server/daemon/daemon.h"

namespace cairn::server {
namespace {

using nlohmann::json;

Error lab_unreachable_error(const OperatorCall& call) {
  return {ErrorCode::kUnavailable,
          fmt::format("no lab answers at {}: start one with `cairnd demo --lab`, or give the --port of your demo",
                      call.client.address)};
}

Result<json> send_lab_http_request(const OperatorCall& call, const std::string& method, const std::string& path) {
  const AdminClient& lab = call.client;
  const auto send = [&](const std::string& token) {
    return http_call({lab.address, method, path, token, {}, lab.timeout_s});
  };
  HttpAnswer answer = send(lab.token);
  if (answer.status == 401 && lab.token.empty()) answer = send(generated_token_for(lab.address, answer));
  json body = json::parse(answer.body, nullptr, false);
  if (body.is_discarded()) return lab_unreachable_error(call);
  if (answer.status == 200) return body;
  if (answer.status == 401) {
    return Error{ErrorCode::kInvalidArgument,
                 "the lab needs the admin.token of its demo: name it with CAIRN_ADMIN__TOKEN or --token-file"};
  }
  const bool mistyped = answer.status == 400 || answer.status == 404;
  return Error{mistyped ? ErrorCode::kInvalidArgument : ErrorCode::kUnavailable, body.at("detail").get<std::string>()};
}

std::vector<std::string> lab_node_row(const json& node, const json& views) {
  const auto view = std::ranges::find_if(views, [&](const json& one) { return one.at("node") == node.at("id"); });
  const auto text = [](const json& value) { return value.get<std::string>(); };
  std::string leads = "-", says = node.at("state") == "running" ? "no answer" : "-";
  if (view != views.end()) {
    leads = view->at("leads").dump();
    says = text(view->at("status"));
    if (const std::string message = text(view->at("message")); !message.empty()) says += ": " + message;
  }
  const std::string site = text(node.at("site"));
  return {node.at("id").dump(),
          site.empty() ? "-" : site,
          text(node.at("state")),
          text(node.at("client_addr")),
          leads,
          says};
}

std::string lab_status_view(const json& lab) {
  TextRows nodes{{"NODE", "SITE", "STATE", "CLIENTS", "LEADS", "SAYS"}};
  for (const json& node : lab.at("nodes")) nodes.push_back(lab_node_row(node, lab.at("views")));
  std::string links;
  for (const json& link : lab.at("links")) {
    std::vector<std::string> faults;
    if (link.at("cut").get<bool>()) faults.emplace_back("cut");
    if (const json from = link.value("cut_from", json()); !from.is_null())
      faults.push_back(fmt::format("cut for what node {} sends", from.get<uint64_t>()));
    if (const auto ms = link.at("delay_ms").get<uint64_t>(); ms != 0)
      faults.push_back(fmt::format("{} ms each way", ms));
    if (faults.empty()) continue;
    links += fmt::format("link {}-{}: {}\n", link.at("a").get<uint64_t>(), link.at("b").get<uint64_t>(),
                         fmt::join(faults, ", "));
  }
  return format_aligned_columns(std::move(nodes)) + (links.empty() ? "no link is cut or delayed\n" : links);
}

Result<void> show_lab_status(const OperatorCall& call) {
  // This request goes first, because it may take a second.
  CAIRN_TRY(json views, send_lab_http_request(call, "GET", "/v1/lab/views"));
  CAIRN_TRY(json lab, send_lab_http_request(call, "GET", "/v1/lab"));
  lab["views"] = std::move(views);
  call.print_response(lab, lab_status_view);
  return {};
}

Result<void> post_lab_action(const OperatorCall& call, const std::string& path) {
  CAIRN_TRY(const json answer, send_lab_http_request(call, "POST", path));
  call.print_response(answer,
                      [](const json& done) { return terminal_text(done.at("effect").get<std::string>()) + "\n"; });
  return {};
}

Result<void> run_lab_subcommand(const std::vector<CliArgument>& arguments, const CliInput& input,
                                const OperatorRun& run) {
  CAIRN_TRY_VOID(check_numeric_arguments(arguments, input));
  OperatorCall call{input, {}};
  const uint64_t port = input.has("--port") ? call.number("--port") : kDemoPort;
  if (port == 0 || port + kDemoLabPorts > UINT16_MAX) {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--port takes the first client port of the demo, not '{}'", input.text("--port"))};
  }
  CAIRN_TRY(call.client,
            AdminClient::from_cli_options("http://" + on_loopback(static_cast<unsigned>(port) + kDemoLabPorts), input));
  try {
    return run(call);
  } catch (const json::exception&) {
    return lab_unreachable_error(call);  // Some other server has answered with JSON.
  }
}

CliCommand make_lab_cli_command(std::string_view name, std::string_view summary, std::vector<CliArgument> arguments,
                                OperatorRun run) {
  arguments.insert(arguments.end(), {{"--port", "PORT", "the --port of the demo (6379)"},
                                     {"--token-file", "FILE", "file whose first line is the admin.token of the demo"},
                                     {"--json", "", "print JSON, for programs"}});
  return {.name = name,
          .summary = summary,
          .arguments = arguments,
          .run = [arguments, run = std::move(run)](const CliInput& input) {
            const Result<void> done = run_lab_subcommand(arguments, input, run);
            return done ? kExitClean : print_error_and_get_exit_code(done.error());
          }};
}

std::string_view lab_subcommand_name(std::string_view name) { return name.substr(name.find(' ') + 1); }

CliCommand lab_node_command(std::string_view name, std::string_view summary) {
  return make_lab_cli_command(
      name, summary, {{"node", "N", "the id of the node", true}}, [name](const OperatorCall& call) {
        return post_lab_action(call,
                               fmt::format("/v1/lab/nodes/{}/{}", call.number("node"), lab_subcommand_name(name)));
      });
}

CliCommand lab_link_command(std::string_view name, std::string_view summary, std::vector<CliArgument> arguments) {
  return make_lab_cli_command(name, summary, std::move(arguments), [name](const OperatorCall& call) -> Result<void> {
    if (call.number("ms") > kLinkDelayMsMax)
      return Error{ErrorCode::kInvalidArgument, fmt::format("a delay is at most {} ms", kLinkDelayMsMax)};
    // An empty argument, as from an unset shell variable, must not select all links.
    if (call.input.text("a", "all").empty() || call.input.text("b", "all").empty())
      return Error{ErrorCode::kInvalidArgument, "a side is empty: name a node or a site"};
    const std::string path = call.with_query(fmt::format("/v1/lab/{}", lab_subcommand_name(name)), {"a", "b", "ms"});
    return post_lab_action(call, path + (call.input.has("--one-way") ? "&one_way=true" : ""));
  });
}

}  // namespace

void add_lab_fault_commands(CliTable& table) {
  const CliArgument other{"b", "SIDE", "the other node or site; default: all others"};
  table.insert(
      table.end(),
      {{.name = "lab", .summary = "inject faults into the nodes and links of `cairnd demo --lab`"},
       make_lab_cli_command("lab status", "show the nodes, what each says, and the disturbed links", {},
                            show_lab_status),
       lab_node_command("lab kill", "kill a node without warning"),
       lab_node_command("lab pause", "freeze a node; its connections stay open"),
       lab_node_command("lab resume", "resume a paused node"),
       lab_node_command("lab start", "start a dead node again"),
       make_lab_cli_command("lab add", "start one more node, which joins the cluster", {},
                            [](const OperatorCall& call) { return post_lab_action(call, "/v1/lab/nodes"); }),
       lab_link_command(
           "lab cut", "cut the links between two nodes or sites",
           {{"a", "SIDE", "a node or a site", true}, other, {"--one-way", "", "stop only what the first side sends"}}),
       lab_link_command("lab delay", "delay links, in each direction",
                        {{"ms", "N", "milliseconds; 0 ends the delay", true},
                         {"a", "SIDE", "a node or a site; default: the links between sites"},
                         other}),
       lab_link_command("lab part", "cut all links between two sites",
                        {{"a", "SITE", "a site", true}, {"b", "SITE", "the other site; default: all others"}}),
       lab_link_command("lab heal", "restore cut or delayed links",
                        {{"a", "SIDE", "a node or a site; default: all links"}, other})});
}

}  // namespace cairn::server
