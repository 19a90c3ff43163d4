#include "server/cli/transfer_commands.h"

#include <fmt/format.h>
#include <unistd.h>

#include <csignal>
#include <random>
#include <ranges>

#include "config/node_config.h"
#include "server/cli/client_pipeline.h"
#include "server/cli/operator/operator_call.h"
#include "server/cli/parts/progress_bar.h"
#include "server/cli/parts/terminal_text.h"
#include "server/daemon/daemon.h"
#include "server/resp/number.h"
#include "server/runtime/event_loop.h"
#include "server/transfer/cluster_sink.h"
#include "server/transfer/comparison.h"
#include "server/transfer/source_file.h"

namespace cairn::server {
namespace {
using transfer::Existing;

constexpr std::string_view kGoOnBySkipping =
    "The import is incomplete. To finish it, run it again with --existing skip";
constexpr std::string_view kGoOnAsBefore = "The import is incomplete. To finish it, run the same command again";

Error misuse(std::string why) { return {ErrorCode::kInvalidArgument, std::move(why)}; }

std::optional<uint64_t> count_of(std::string_view text) {
  int64_t number = -1;
  return parse_integer(text, number) && number >= 0 ? std::optional<uint64_t>(number) : std::nullopt;
}

Result<transfer::Choices> choices_of(const CliInput& input, const transfer::TargetFacts& facts, Existing existing) {
  transfer::Choices choices{{}, existing, input.has("--skip-unsupported")};
  for (const std::string& rule : input.has("--db") ? input.given.at("--db") : std::vector<std::string>()) {
    const size_t equals = rule.find('=');
    const auto from = count_of(rule.substr(0, equals));
    if (!from || equals == std::string::npos) return misuse(fmt::format("--db takes NUMBER=KEYSPACE, not '{}'", rule));
    const std::string name = rule.substr(equals + 1);
    auto to = count_of(name);
    for (const auto& [number, keyspace] : facts.keyspaces) to = keyspace.name == name ? number : to;
    if (!to)
      return misuse(
          fmt::format("--db: the cluster shows no keyspace '{}'. `cairnd keyspace list` has names and numbers", name));
    if (!choices.databases.emplace(*from, *to).second)
      return misuse(fmt::format("--db names database {} twice", *from));
  }
  return choices;
}

// A file and a cluster, from the first pass on.
class FileTransfer {
 public:
  FileTransfer(transfer::SourceFile file, ClientAccess access)
      : target(std::move(access), clock), file_(std::move(file)) {}

  Result<void> check(const CliInput& input, Existing existing) {
    CAIRN_TRY_VOID(target.open());
    CAIRN_TRY(facts_, transfer::TargetFacts::of(target));
    CAIRN_TRY(const transfer::Choices choices, choices_of(input, facts_, existing));
    transfer::Survey survey(target, facts_, choices, clock);
    CAIRN_TRY_VOID(pass("checking", survey));
    CAIRN_TRY(plan, survey.finish());
    for (const auto& [text, times] : plan.warnings)
      fmt::print(stderr, "warning: {}{}\n", terminal_text(text), times > 1 ? fmt::format(" ({} times)", times) : "");
    return {};
  }

  Result<void> pass(std::string_view work, transfer::Sink& sink) {
    ProgressBar bar(work);
    CAIRN_TRY_VOID(file_.read(facts_.piece_bytes(), sink, [&](double share) { bar.show(share); }));
    return target.wait();
  }

  RealClock clock;
  ClientPipeline target;
  transfer::Plan plan;

 private:
  transfer::SourceFile file_;
  transfer::TargetFacts facts_;
};

// What a signal ends says how to go on.
void advise_at_signals(std::string_view advice) {
  static std::string line;
  line = fmt::format("\ncairnd: interrupted. {}\n", advice);
  for (const int number : {SIGINT, SIGTERM}) {
    std::signal(number, [](int caught) {
      (void)!::write(STDERR_FILENO, line.data(), line.size());
      std::signal(caught, SIG_DFL);
      std::raise(caught);
    });
  }
}

Error advised(Error error, std::string_view advice) {
  error.message += fmt::format("{} {}", error.message.ends_with('.') ? "" : ".", advice);
  return error;
}

Result<int> import_file(const CliInput& input, FileTransfer& job) {
  const std::string choice = input.text("--existing", "fail");
  const Existing existing = choice == "fail"   ? Existing::kFail
                            : choice == "skip" ? Existing::kSkip
                                               : Existing::kReplace;
  if (const Result<void> checked = job.check(input, existing); !checked)
    return advised(checked.error(), "Nothing was written");
  const auto tell = [&](std::string_view verb, uint64_t keys, uint64_t due, uint64_t kept) {
    const size_t libraries = job.plan.libraries.size();
    fmt::print("{} {}{}{}{}\n", verb, count_text(keys, "key"),
               libraries == 0 ? "" : fmt::format(" and {} {}", libraries, libraries == 1 ? "library" : "libraries"),
               due == 0 ? "" : fmt::format("; {} had expired", due),
               kept == 0 ? "" : fmt::format("; {} existed, and stayed", kept));
    return kExitClean;
  };
  if (input.has("--dry-run")) return tell("dry run: would import", job.plan.keys, job.plan.due, 0);
  const std::string_view advice = existing == Existing::kFail ? kGoOnBySkipping : kGoOnAsBefore;
  advise_at_signals(advice);
  std::random_device chance;
  transfer::ClusterSink sink(job.target, job.plan, existing, job.clock,
                             fmt::format("import-{:x}{:x}{:x}", chance(), chance(), chance()));
  Result<void> done = sink.load_code();
  if (done) done = job.pass("importing", sink);
  if (!done) return advised(done.error(), advice);
  return tell("imported", sink.counts().written, sink.counts().due, sink.counts().kept);
}

Result<int> verify_file(const CliInput& input, FileTransfer& job) {
  CAIRN_TRY_VOID(job.check(input, Existing::kReplace));
  if (job.plan.databases.empty()) job.plan.databases[0] = 0;
  uint64_t differences = 0;
  transfer::Comparison comparison(job.target, job.plan, job.clock, [&](const std::string& line) {
    ++differences;
    ProgressBar::erase();
    fmt::print("{}\n", terminal_text(line));
  });
  CAIRN_TRY_VOID(job.pass("comparing", comparison));
  CAIRN_TRY_VOID(comparison.finish());
  fmt::print("compared {}: {}\n", count_text(job.plan.keys, "key"),
             differences == 0 ? "all equal" : count_text(differences, "difference"));
  return differences == 0 ? kExitClean : kExitRunTime;
}

CliCommand transfer_command(std::string_view name, std::string_view summary, std::vector<CliArgument> arguments,
                            Result<int> (*work)(const CliInput&, FileTransfer&)) {
  arguments.insert(arguments.begin(),
                   {{"file", "FILE", "RDB file of Redis or Valkey, also gzipped", true},
                    {"--to", "HOST:PORT,...", "client port of any node; further ones take over if it fails", true}});
  arguments.insert(
      arguments.end(),
      {{"--db", "NUMBER=KEYSPACE", "that database belongs in the keyspace of this name or number", false, true},
       {"--skip-unsupported", "", "leave out what Cairn cannot hold, such as data of modules"}});
  add_client_access_arguments(arguments);
  const auto attempt = [work](const CliInput& input) -> Result<int> {
    CAIRN_TRY(ClientAccess access, client_access_of(input, "--to"));
    CAIRN_TRY(transfer::SourceFile file, transfer::SourceFile::open(input.text("file")));
    FileTransfer job(std::move(file), std::move(access));
    return work(input, job);
  };
  return {name, summary, std::move(arguments), false, [attempt](const CliInput& input) {
            const Result<int> code = attempt(input);
            return code ? *code : exit_code_of(code.error());
          }};
}

}  // namespace

Result<ClientAccess> client_access_of(const CliInput& input, std::string_view option) {
  ClientAccess access;
  const std::string list = input.text(option);
  for (const auto part : std::views::split(list, ',')) access.addresses.emplace_back(std::string_view(part));
  if (list.empty() || list.contains('/') || !std::ranges::all_of(access.addresses, config::is_address))
    return misuse(fmt::format("{} takes HOST:PORT, or several of them with commas", option));
  access.patience_s = count_of(input.text("--timeout", "60")).value_or(0);
  if (access.patience_s == 0 || access.patience_s > 86'400) return misuse("--timeout takes 1 to 86400 seconds");
  if (input.has("--tls") || input.has("--cacert") || input.has("--cert") || input.has("--key")) {
    CAIRN_TRY(access.tls, tls_of_options(input));
  }
  access.user = input.text("--user");
  CAIRN_TRY(access.password, password_of_options(input));
  return access;
}

void add_client_access_arguments(std::vector<CliArgument>& arguments) {
  arguments.insert(arguments.end(),
                   {{"--timeout", "SECONDS", "give up after so long without progress; default: 60"},
                    {"--user", "USER", "log in as this user"},
                    {"--password-file", "FILE", "its first line is the password; default: CAIRN_PASSWORD"},
                    {"--tls", "", "use TLS, and trust the authorities of the machine"},
                    {"--cacert", "FILE", "use TLS, and trust these authorities"},
                    {"--cert", "FILE", "show this certificate to the node"},
                    {"--key", "FILE", "the private key of --cert (that file, with the ending .key)"}});
}

void add_transfer_commands(CliTable& table) {
  table.push_back(transfer_command("import",
                                   "check an RDB file, and write its keys and functions into a running cluster",
                                   {{"--existing",
                                     "CHOICE",
                                     "for keys that the cluster has; default: fail",
                                     false,
                                     false,
                                     {"fail", "skip", "replace"}},
                                    kDryRunOption},
                                   import_file));
  table.push_back(
      transfer_command("verify", "compare an RDB file with a cluster; exit code 1 if they differ", {}, verify_file));
}

}  // namespace cairn::server
