#include "server/cli/transfer_commands.h"

#include <fmt/format.h>
#include <unistd.h>

#include <fstream>
#include <random>
#include <ranges>

#include "base/checksum.h"
#include "config/node_config.h"
#include "server/cli/client_pipeline.h"
#include "server/cli/operator/operator_call.h"
#include "server/cli/parts/progress_bar.h"
#include "server/cli/parts/sigint_message.h"
#include "server/cli/parts/terminal_text.h"
#include "server/cli/source_options.h"
#include "server/commands/dump/load_marks.h"
#include "server/commands/import.h"
#include "server/daemon/daemon.h"
#include "server/resp/number.h"
#include "server/runtime/event_loop.h"
#include "server/transfer/cluster_sink.h"
#include "server/transfer/comparison.h"
#include "server/transfer/live/live_comparison.h"
#include "server/transfer/live/replication_spool.h"
#include "server/transfer/live/scan_source.h"
#include "server/transfer/replay/file_import.h"

namespace cairn::server {
namespace {
using transfer::Existing;

constexpr std::string_view kGoOnBySkipping =
    "The import is incomplete. To finish it, run it again with --existing skip";
constexpr std::string_view kGoOnAsBefore = "The import is incomplete. To finish it, run the same command again";

constexpr std::string_view kGoOnFollowing =
    "Keyspaces that follow the import take no writes. The same command resumes it; `cairnd import --abort` cancels it";
constexpr std::string_view kGoOnIfFollowing =
    "If keyspaces follow the import already, they take no writes. The same command resumes it; `cairnd import --abort` "
    "cancels it";
constexpr std::string_view kUndoneSoon = "The cluster undoes the import, and its keyspaces answer LOADING until then";

Error transfer_usage_error(std::string why) { return {ErrorCode::kInvalidArgument, std::move(why)}; }

std::optional<uint64_t> parse_non_negative_count(std::string_view text) {
  int64_t number = -1;
  return parse_integer(text, number) && number >= 0 ? std::optional<uint64_t>(number) : std::nullopt;
}

Result<transfer::Choices> import_choices_from_options(const CliInput& input, const transfer::TargetFacts& facts,
                                                      Existing existing) {
  transfer::Choices choices{.existing = existing, .skip_unsupported = input.has("--skip-unsupported")};
  choices.warn = [](const std::string& text) {
    ProgressBar::erase();
    fmt::print(stderr, "warning: {}\n", terminal_text(text));
  };
  for (const std::string& rule : input.has("--db") ? input.given.at("--db") : std::vector<std::string>()) {
    const size_t equals = rule.find('=');
    const auto from = parse_non_negative_count(rule.substr(0, equals));
    if (!from || equals == std::string::npos)
      return transfer_usage_error(fmt::format("--db takes NUMBER=KEYSPACE, not '{}'", rule));
    const std::string name = rule.substr(equals + 1);
    auto to = parse_non_negative_count(name);
    for (const auto& [number, keyspace] : facts.keyspaces) to = keyspace.name == name ? number : to;
    if (!to)
      return transfer_usage_error(
          fmt::format("--db: the cluster shows no keyspace '{}'. `cairnd keyspace list` has names and numbers", name));
    if (!choices.databases.emplace(*from, *to).second)
      return transfer_usage_error(fmt::format("--db names database {} twice", *from));
  }
  return choices;
}

// The state of one import or verification: its source, its target cluster and its plan.
class Transfer {
 public:
  explicit Transfer(const ClientAccess& access) : target(access, clock), access_(access) {}

  Result<void> connect(const CliInput& input) {
    CAIRN_TRY_VOID(target.connect_to_any_address());
    CAIRN_TRY(facts, transfer::TargetFacts::fetch_from_target(target));
    CAIRN_TRY(choices_, import_choices_from_options(input, facts, Existing::kReplace));
    if (!input.has("--left-out")) return {};
    list_path_ = input.text("--left-out");
    list_.open(list_path_);
    return list_ ? Result<void>() : transfer_usage_error(transfer::errno_error_for_path(list_path_).message);
  }

  // Names the keys that are left out, and returns the words that count them in a last line.
  std::string report_left_out(const transfer::LeftOutKeys& keys) {
    for (const std::string& line : keys.summary_lines_by_reason())
      fmt::print(stderr, "warning: {}\n", terminal_text(line));
    if (list_.is_open()) {
      keys.for_each([&](uint64_t database, const std::string& key, const std::string& reason) {
        list_ << database << '\t' << terminal_text(key) << '\t' << reason << '\n';
      });
      if (!list_.flush()) fmt::print(stderr, "warning: {}\n", transfer::errno_error_for_path(list_path_).message);
    }
    return keys.empty() ? "" : fmt::format("; {} left out", count_text(keys.size(), "key"));
  }

  void plan_only_to_compare() { choices_.only_compares = true; }

  // The first pass over the file.
  Result<void> check(Existing existing) { return check(existing, existing); }
  Result<void> check(Existing keys, Existing libraries) {
    transfer::Choices choices = choices_;
    choices.existing = keys;
    choices.existing_libraries = libraries;
    transfer::ImportSurvey survey(target, facts, choices, clock);
    CAIRN_TRY_VOID(pass("checking", survey));
    CAIRN_TRY(plan, survey.validate_and_take_plan());
    for (const auto& [text, times] : plan.warnings)
      fmt::print(stderr, "warning: {}{}\n", terminal_text(text), times > 1 ? fmt::format(" ({} times)", times) : "");
    return {};
  }

  Result<void> pass(std::string_view work, transfer::Sink& sink) {
    ProgressBar bar(work);
    CAIRN_TRY_VOID(file.read_all_into_sink(facts.max_piece_bytes(), sink, [&](double share) { bar.show(share); }));
    return target.wait_for_all_replies();
  }

  transfer::LiveJob live(const CliInput& input) {
    const auto tell = [](std::string_view line) {
      ProgressBar::erase();
      fmt::print(stderr, "{}\n", terminal_text(line));
    };
    return {target, facts, choices_, clock, source, input.text("--spool", "cairn-spool"), tell};
  }

  // Tells what a failed import leaves behind, if anything. Its id begins with `id_prefix`. The question has its own
  // connection and little patience, because the cluster may be what has failed.
  std::string_view advice_after_failed_import(std::string_view id_prefix) const {
    ClientPipeline cluster(impatient_access(), clock);
    if (!cluster.connect_to_any_address()) return kGoOnIfFollowing;
    const auto all = transfer::ImportProgress::fetch_database_imports(cluster);
    if (!all) return kGoOnIfFollowing;
    const auto follows = [&](const auto& database) {
      return name_in_import_id(database.second.import).starts_with(id_prefix);
    };
    return std::ranges::any_of(*all, follows) ? kGoOnFollowing : "";
  }

  // False: the cluster did not answer. It then undoes the import when it notices that the importer has gone.
  bool abort_on_own_connection(const transfer::FileImport& import) const {
    ClientPipeline cluster(impatient_access(), clock);
    return cluster.connect_to_any_address() && import.abort(cluster);
  }

  RealClock clock;
  ClientPipeline target;
  transfer::TargetFacts facts;
  transfer::SourceFile file;
  transfer::SourceAccess source;  // with --from
  transfer::Plan plan;

 private:
  ClientAccess impatient_access() const {
    ClientAccess access = access_;
    access.patience_s = std::min<uint64_t>(access.patience_s, 2);
    return access;
  }

  const ClientAccess access_;
  transfer::Choices choices_;
  std::string list_path_;  // --left-out names it.
  std::ofstream list_;
};

Error error_with_advice(Error error, std::string_view advice) {
  if (!advice.empty()) error.message += fmt::format("{} {}", error.message.ends_with('.') ? "" : ".", advice);
  return error;
}

// The import's name is derived from the file's content, so a second run resumes the first.
Result<transfer::ImportProgress> open_resumable_file_import(Transfer& job) {
  std::string facts =
      fmt::format("{} {} {}", job.plan.keys + job.plan.due, job.plan.left_out.size(), job.facts.max_piece_bytes());
  for (const auto& [from, to] : job.plan.databases) facts += fmt::format(" {}={}", from, to);
  CAIRN_TRY(transfer::ImportProgress following,
            transfer::ImportProgress::resume_or_prepare_import(
                job.target, fmt::format("file{:016x}", hash64(facts, job.plan.digest))));
  for (const auto& [from, to] : job.plan.databases) CAIRN_TRY_VOID(following.check_database_empty_and_unclaimed(to));
  return following;
}

Result<void> replay_file_into_cluster(Transfer& job, transfer::ImportProgress& progress,
                                      transfer::LeftOutKeys& left_out) {
  for (const auto& [from, to] : job.plan.databases) CAIRN_TRY_VOID(progress.attach_database(to));
  transfer::CodeReplay code(job.target, job.plan.replaced_libraries);
  CAIRN_TRY_VOID(code.load_libraries_and_scripts(job.plan));
  transfer::Replay replay(job.target, progress, job.plan, left_out, code);
  CAIRN_TRY_VOID(job.pass("importing", replay));
  CAIRN_TRY_VOID(progress.check_databases_still_attached());
  return progress.end_import_on_cluster();
}

Result<int> import_aof_commands(const CliInput& input, Transfer& job) {
  auto following = open_resumable_file_import(job);
  if (!following) return error_with_advice(following.error(), "Nothing was written");
  transfer::LeftOutKeys left_out = job.plan.left_out_keys;
  if (!input.has("--dry-run")) {
    const SigintMessage notice(kGoOnIfFollowing);
    if (const Result<void> done = replay_file_into_cluster(job, *following, left_out); !done)
      return error_with_advice(done.error(), job.advice_after_failed_import(following->run()));
  }
  const uint64_t keys = job.plan.keys + job.plan.due;
  fmt::print("{} {}{}{}\n", input.has("--dry-run") ? "dry run: would import" : "imported",
             keys == 0 ? "" : count_text(keys, "key") + " and ", count_text(job.plan.commands, "command"),
             job.report_left_out(left_out));
  return kExitClean;
}

Result<int> replicate_from_live_redis(const CliInput& input, Transfer& job) {
  const auto pause_s = parse_non_negative_count(input.text("--pause", "300"));
  if (!pause_s || *pause_s > 86'400) return transfer_usage_error("--pause takes 0 to 86400 seconds");
  const bool terminal = ::isatty(STDERR_FILENO) != 0;
  const auto show = [&job, terminal, next = Instant{0}](transfer::Lag lag) mutable {
    if (job.clock.now() < next) return;
    next = job.clock.now() + (terminal ? kSecond / 4 : 10 * kSecond);
    ProgressBar::erase();
    fmt::print(stderr, "following: {} bytes and {:.1f} s behind{}{}", lag.bytes,
               static_cast<double>(lag.time) / kSecond, lag.connected ? "" : "; the source is not connected",
               terminal ? "" : "\n");
  };
  transfer::SourcePause pause(job.source);
  const SigintMessage notice(kGoOnIfFollowing, [&pause] { return pause.unpause_and_forbid_pausing(); });
  const auto done = transfer::copy_and_follow_running_source(
      job.live(input), input.has("--switch") ? pause_s : std::nullopt, pause, show);
  ProgressBar::erase();
  if (!done) return error_with_advice(done.error(), job.advice_after_failed_import(transfer::kLiveImportPrefix));
  fmt::print("switched: the cluster has all writes of the source, and takes those of your applications{}\n",
             job.report_left_out(*done));
  if (*pause_s != 0)
    fmt::print(
        "the source refuses writes until CLIENT UNPAUSE or a restart, so shut it down when its clients have moved\n");
  return kExitClean;
}

Result<int> abort_imports(Transfer& job) {
  CAIRN_TRY(const auto aborted, transfer::ImportProgress::abort_all_imports(job.target));
  if (aborted.undone + aborted.kept == 0) fmt::print("no keyspace follows an import\n");
  if (aborted.undone != 0) fmt::print("undid {}; the old data is back\n", count_text(aborted.undone, "import"));
  if (aborted.kept != 0)
    fmt::print("ended {}; the keys that have come so far stay\n", count_text(aborted.kept, "import"));
  return kExitClean;
}

Result<int> accept_partial_keyspace(Transfer& job, std::string_view database) {
  CAIRN_TRY(const std::string reply, job.target.send_and_await_reply(0, {"CAIRN.IMPORT", "ACCEPT", database}));
  CAIRN_TRY_VOID(transfer::flatten_reply(reply));
  fmt::print("keyspace {} is open, with the keys that it has\n", terminal_text(database));
  return kExitClean;
}

// Existing keys are expected when an import of commands resumes. But whether this file has commands is known only after
// all of it is read.
Result<void> check_file_can_be_imported(Transfer& job, Existing existing, bool is_dry_run) {
  const auto all = transfer::ImportProgress::fetch_database_imports(job.target);
  const auto follows = [](const auto& one) { return !one.second.import.empty(); };
  if (!all || std::ranges::none_of(*all, follows)) return job.check(existing);
  CAIRN_TRY_VOID(job.check(Existing::kReplace, existing));
  if (job.plan.commands != 0) return {};
  std::set<uint64_t> written = job.plan.diverted;
  for (const auto& [from, to] : job.plan.databases) written.insert(to);
  for (const uint64_t to : written) {
    const std::string id = all->contains(to) ? all->at(to).import : "";
    if (id == kPartialLoadId && existing != Existing::kReplace) {
      return Error{ErrorCode::kInUse,
                   fmt::format("a recovery has left database {} of the cluster partial. Give --existing replace", to)};
    }
    if (is_dry_run && !id.empty() && id != kPartialLoadId)
      return Error{ErrorCode::kInUse, fmt::format("database {} of the cluster follows another import", to)};
  }
  const auto tell = [](std::string_view line) { fmt::print(stderr, "{}\n", line); };
  if (!is_dry_run) CAIRN_TRY_VOID(transfer::FileImport::await_other_imports(job.target, job.plan, tell));
  return job.check(existing);
}

Result<void> load_code_of_file(Transfer& job) {
  return transfer::CodeReplay(job.target, job.plan.replaced_libraries).load_libraries_and_scripts(job.plan);
}

// Functions are not undone, so they come last.
Result<void> load_file_or_undo(Transfer& job, Existing existing, transfer::ClusterSink& sink) {
  transfer::FileImport import(job.target, job.plan, existing, job.clock);
  const SigintMessage notice(kUndoneSoon, [&] {
    (void)job.abort_on_own_connection(import);
    return std::string();
  });
  Result<void> done = import.begin([&](transfer::Sink& log) { return job.pass("saving the old keys", log); });
  if (done) done = job.pass("importing", sink);
  if (done) done = load_code_of_file(job);
  if (done) {
    done = import.commit();
    return done ? done
                : error_with_advice(done.error(),
                                    "The import is either complete or undone, and `cairnd verify` tells which");
  }
  job.target.drain_and_discard_replies();
  const bool is_undone = job.abort_on_own_connection(import) && import.await_undo();
  return error_with_advice(done.error(), is_undone ? "The import is undone" : kUndoneSoon);
}

// A cluster below kLoadsLevel keeps what a failed import has written.
Result<void> write_file_without_undo(Transfer& job, Existing existing, transfer::ClusterSink& sink) {
  const std::string_view advice = existing == Existing::kFail ? kGoOnBySkipping : kGoOnAsBefore;
  const SigintMessage notice(advice);
  Result<void> done = load_code_of_file(job);
  if (done) done = job.pass("importing", sink);
  return done ? done : error_with_advice(done.error(), advice);
}

Result<int> run_import_command(const CliInput& input, Transfer& job) {
  if (input.has("--abort")) return abort_imports(job);
  if (input.has("--accept-partial")) return accept_partial_keyspace(job, input.text("--accept-partial"));
  if (input.has("--from") && !input.has("--scan")) return replicate_from_live_redis(input, job);
  if (input.has("--scan")) {
    CAIRN_TRY(job.file, transfer::scan_source_for_import(job.live(input)));
  }
  const std::string choice = input.text("--existing", "fail");
  const Existing existing = choice == "fail"   ? Existing::kFail
                            : choice == "skip" ? Existing::kSkip
                                               : Existing::kReplace;
  if (const Result<void> checked = check_file_can_be_imported(job, existing, input.has("--dry-run")); !checked)
    return error_with_advice(checked.error(), "Nothing was written");
  if (job.plan.commands != 0) return import_aof_commands(input, job);
  if (const Result<void> checked = transfer::check_target_eviction_disabled(job.target, job.plan); !checked)
    return error_with_advice(checked.error(), "Nothing was written");
  const auto tell = [&](std::string_view verb, uint64_t keys, uint64_t due, uint64_t kept) {
    const size_t libraries = job.plan.libraries.size();
    fmt::print("{} {}{}{}{}{}\n", verb, count_text(keys, "key"),
               libraries == 0 ? "" : fmt::format(" and {} {}", libraries, libraries == 1 ? "library" : "libraries"),
               due == 0 ? "" : fmt::format("; {} had expired", due),
               kept == 0 ? "" : fmt::format("; {} existed, and stayed", kept),
               job.report_left_out(job.plan.left_out_keys));
    return kExitClean;
  };
  if (input.has("--dry-run")) return tell("dry run: would import", job.plan.keys, job.plan.due, 0);
  const Result<bool> can_undo = transfer::ImportProgress::can_load(job.target);
  if (!can_undo) return error_with_advice(can_undo.error(), "Nothing was written");
  std::random_device chance;
  transfer::ClusterSink sink(job.target, job.plan, existing, job.clock,
                             fmt::format("import-{:x}{:x}{:x}", chance(), chance(), chance()));
  CAIRN_TRY_VOID(*can_undo ? load_file_or_undo(job, existing, sink) : write_file_without_undo(job, existing, sink));
  return tell("imported", sink.counts().written, sink.counts().due, sink.counts().kept);
}

int print_verification_summary(uint64_t keys, uint64_t differences, std::string_view left_out,
                               uint64_t unstable_keys = 0) {
  fmt::print("compared {}: {}{}{}\n", count_text(keys, "key"),
             differences != 0     ? count_text(differences, "difference")
             : unstable_keys != 0 ? "no difference"
                                  : "all equal",
             unstable_keys == 0 ? "" : fmt::format("; {} changed too often to be compared", unstable_keys), left_out);
  return differences == 0 ? kExitClean : kExitRunTime;
}

Result<int> compare_source_with_cluster(const CliInput& input, Transfer& job) {
  job.plan_only_to_compare();
  if (input.has("--from")) {
    CAIRN_TRY(const transfer::LiveVerdict verdict, transfer::compare_with_running_source(job.live(input)));
    for (const std::string& line : verdict.differences) fmt::print("{}\n", terminal_text(line));
    return print_verification_summary(verdict.keys, verdict.differences.size(), job.report_left_out(verdict.left_out),
                                      verdict.restless);
  }
  CAIRN_TRY_VOID(job.check(Existing::kReplace));
  if (job.plan.commands != 0)
    return transfer_usage_error(
        "an append-only file has commands, and only a server can compute their result. Start Redis on a copy "
        "of it, and compare with --from");
  if (job.plan.databases.empty()) job.plan.databases[0] = 0;
  uint64_t differences = 0;
  transfer::Comparison comparison(job.target, job.plan, job.clock, [&](const std::string& line) {
    ++differences;
    ProgressBar::erase();
    fmt::print("{}\n", terminal_text(line));
  });
  CAIRN_TRY_VOID(job.pass("comparing", comparison));
  CAIRN_TRY_VOID(comparison.compare_extra_keys_and_libraries());
  return print_verification_summary(job.plan.keys, differences, job.report_left_out(job.plan.left_out_keys));
}

Result<void> check_transfer_option_conflicts(const CliInput& input) {
  if (int{input.has("file")} + int{input.has("--from")} + int{input.has("--abort")} +
          int{input.has("--accept-partial")} !=
      1)
    return transfer_usage_error("name one source: a file, or --from");
  const auto needs = [&](std::string_view option, bool good, std::string_view what) -> Result<void> {
    return good || !input.has(option) ? Result<void>()
                                      : transfer_usage_error(fmt::format("{} goes with {}", option, what));
  };
  const bool follows = input.has("--from") && !input.has("--scan");
  for (const CliArgument& option : redis_source_cli_options())
    CAIRN_TRY_VOID(needs(option.name, input.has("--from"), "--from"));
  for (const char* option : {"--existing", "--dry-run"})
    CAIRN_TRY_VOID(needs(option, input.has("file") || input.has("--scan"), "a file or --scan"));
  CAIRN_TRY_VOID(needs("--left-out", input.has("--skip-unsupported"), "--skip-unsupported"));
  CAIRN_TRY_VOID(needs("--scan", input.has("--from"), "--from"));
  CAIRN_TRY_VOID(needs("--switch", follows, "--from, and not with --scan"));
  return needs("--pause", input.has("--switch"), "--switch");
}

CliCommand make_transfer_cli_command(std::string_view name, std::string_view summary,
                                     std::vector<CliArgument> arguments,
                                     Result<int> (*work)(const CliInput&, Transfer&)) {
  arguments.insert(arguments.begin(),
                   {{"file", "FILE", "RDB file, append-only file or appendonlydir of Redis or Valkey, also gzipped"},
                    {"--to", "HOST:PORT,...", "client port of any node; further ones take over if it fails", true}});
  std::ranges::copy(redis_source_cli_options(), std::back_inserter(arguments));
  arguments.insert(
      arguments.end(),
      {{"--db", "NUMBER=KEYSPACE", "that database belongs in the keyspace of this name or number", false, true},
       {"--skip-unsupported", "", "leave out what Cairn cannot hold, such as data of modules"},
       {"--left-out", "FILE", "write the database, the name and the reason of each key that is left out"}});
  add_client_access_arguments(arguments);
  const auto attempt = [work](const CliInput& input) -> Result<int> {
    CAIRN_TRY_VOID(check_transfer_option_conflicts(input));
    CAIRN_TRY(const ClientAccess access, client_access_from_options(input, "--to"));
    Transfer job(access);
    if (input.has("file")) {
      CAIRN_TRY(job.file, transfer::SourceFile::open(input.text("file")));
    } else if (input.has("--from")) {
      CAIRN_TRY(job.source, source_access_from_options(input, access.patience_s));
    }
    CAIRN_TRY_VOID(job.connect(input));
    return work(input, job);
  };
  return {name, summary, std::move(arguments), false, [attempt](const CliInput& input) {
            const Result<int> code = attempt(input);
            return code ? *code : print_error_and_get_exit_code(code.error());
          }};
}

}  // namespace

Result<ClientAccess> client_access_from_options(const CliInput& input, std::string_view option) {
  ClientAccess access;
  const std::string list = input.text(option);
  for (const auto part : std::views::split(list, ',')) access.addresses.emplace_back(std::string_view(part));
  if (list.empty() || list.contains('/') || !std::ranges::all_of(access.addresses, config::is_address))
    return transfer_usage_error(fmt::format("{} takes HOST:PORT, or several of them with commas", option));
  access.patience_s = parse_non_negative_count(input.text("--timeout", "60")).value_or(0);
  if (access.patience_s == 0 || access.patience_s > 86'400)
    return transfer_usage_error("--timeout takes 1 to 86400 seconds");
  if (input.has("--tls") || input.has("--cacert") || input.has("--cert") || input.has("--key")) {
    CAIRN_TRY(access.tls, tls_context_from_options(input));
  }
  access.user = input.text("--user");
  CAIRN_TRY(access.password, password_from_file_or_env(input));
  return access;
}

void add_client_access_arguments(std::vector<CliArgument>& arguments) {
  arguments.insert(arguments.end(),
                   {{"--timeout", "SECONDS", "give up after this time without progress; default: 60"},
                    {"--user", "USER", "log in as this user"},
                    {"--password-file", "FILE", "file whose first line is the password; default: CAIRN_PASSWORD"},
                    {"--tls", "", "use TLS, and trust the system's CAs"},
                    {"--cacert", "FILE", "use TLS, and trust these CAs"},
                    {"--cert", "FILE", "present this certificate to the node"},
                    {"--key", "FILE", "the private key of --cert (that file, with the ending .key)"}});
}

void add_transfer_commands(CliTable& table) {
  table.push_back(make_transfer_cli_command(
      "import", "write the keys and functions of a file or a running Redis into a cluster",
      {{"--existing",
        "CHOICE",
        "for keys that the cluster has; default: fail",
        false,
        false,
        {"fail", "skip", "replace"}},
       kDryRunOption,
       {"--switch", "", "catch up with --from, pause its writes, and end the import"},
       {"--pause", "SECONDS", "time that --switch may take; 0: you have stopped the writes; default: 300"},
       {"--scan", "", "copy --from once, by SCAN and DUMP; nothing may write to it"},
       {"--abort", "", "end all unfinished imports, and undo those that are still loading"},
       {"--accept-partial", "DATABASE",
        "open a keyspace that a recovery has left with part of a restore or an import"}},
      run_import_command));
  table.push_back(make_transfer_cli_command(
      "verify", "compare an RDB file or a running Redis with a cluster; exit code 1 if they differ", {},
      compare_source_with_cluster));
}

}  // namespace cairn::server
