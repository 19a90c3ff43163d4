#include "server/cli/lab/lab_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "server/cli/lab/rig/rig.h"
#include "server/daemon/daemon.h"

namespace cairn::server {
namespace {

using nlohmann::json;

// Whatever listens on that port must not steer the terminal.
std::string lab_text(const json& value) {
  std::string text = value.is_string() ? value.get<std::string>() : value.dump();
  std::ranges::replace_if(text, [](unsigned char c) { return c < ' ' || c > '~'; }, '?');
  return text;
}

Error no_lab(const LabClientOptions& options) {
  return {ErrorCode::kUnavailable,
          fmt::format("no lab answers at {}: start one with `cairnd demo --lab`, or give the --port of your demo",
                      on_loopback(options.port + kDemoLabPorts))};
}

Result<json> call_lab(const LabClientOptions& options, const std::string& method, const std::string& path) {
  const HttpAnswer answer = http_call({.address = on_loopback(options.port + kDemoLabPorts),
                                       .method = method,
                                       .path = path,
                                       .token = options.token,
                                       .timeout_s = 10});
  json body = json::parse(answer.body, nullptr, false);
  if (body.is_discarded()) return no_lab(options);
  if (answer.status == 200) return body;
  if (answer.status == 401)
    return Error{ErrorCode::kInvalidArgument, "give the demo's admin.token by --token or CAIRN_ADMIN__TOKEN"};
  const bool mistyped = answer.status == 400 || answer.status == 404;
  return Error{mistyped ? ErrorCode::kInvalidArgument : ErrorCode::kUnavailable, lab_text(body.at("detail"))};
}

std::string lab_node_line(const json& node, const json& views, size_t site_width) {
  const auto view = std::ranges::find_if(views, [&](const json& one) { return one.at("node") == node.at("id"); });
  std::string leads = "-", says = node.at("state") == "running" ? "no answer" : "-";
  if (view != views.end()) {
    leads = lab_text(view->at("leads"));
    says = lab_text(view->at("status"));
    if (view->at("message") != "") says += ": " + lab_text(view->at("message"));
  }
  const std::string site = node.at("site") == "" ? "-" : lab_text(node.at("site"));
  return fmt::format("{:<4}  {:<{}}  {:<7}  {:<15}  {:>5}  {}\n", lab_text(node.at("id")), site, site_width,
                     lab_text(node.at("state")), lab_text(node.at("client_addr")), leads, says);
}

std::string lab_status_page(const json& lab) {
  size_t width = 4;
  for (const json& node : lab.at("nodes")) width = std::max(width, lab_text(node.at("site")).size());
  std::string page = fmt::format("node  {:<{}}  state    clients          leads  says\n", "site", width), links;
  for (const json& node : lab.at("nodes")) page += lab_node_line(node, lab.at("views"), width);
  for (const json& link : lab.at("links")) {
    std::vector<std::string> faults;
    if (link.at("cut") == true) faults.emplace_back("cut");
    if (link.at("delay_ms") != 0) faults.push_back(lab_text(link.at("delay_ms")) + " ms each way");
    if (faults.empty()) continue;
    links += fmt::format("link {}-{}: {}\n", lab_text(link.at("a")), lab_text(link.at("b")), fmt::join(faults, ", "));
  }
  return page + (links.empty() ? "no link is cut or delayed\n" : links);
}

int print_lab_answer(const LabClientOptions& options, const std::function<Result<std::string>()>& ask) {
  Result<std::string> text = no_lab(options);
  try {
    text = ask();
  } catch (const json::exception&) {
    text = no_lab(options);  // but something else that speaks JSON
  }
  if (!text) {
    fmt::print(stderr, "cairnd lab: {}\n", text.error().message);
    return exit_code_of(text.error());
  }
  fmt::print("{}", *text);
  return kExitClean;
}

}  // namespace

int throw_lab_switch(const LabClientOptions& options, const std::string& path) {
  return print_lab_answer(options, [&]() -> Result<std::string> {
    CAIRN_TRY(const json answer, call_lab(options, "POST", path));
    return (options.json ? answer.dump() : lab_text(answer.at("effect"))) + "\n";
  });
}

int show_lab_status(const LabClientOptions& options) {
  return print_lab_answer(options, [&]() -> Result<std::string> {
    CAIRN_TRY(json lab, call_lab(options, "GET", "/v1/lab"));
    CAIRN_TRY(lab["views"], call_lab(options, "GET", "/v1/lab/views"));
    return options.json ? lab.dump() + "\n" : lab_status_page(lab);
  });
}

}  // namespace cairn::server
