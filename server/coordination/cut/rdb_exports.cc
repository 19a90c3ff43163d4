#include "server/coordination/cut/rdb_exports.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/assert.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/dump/dump.h"
#include "server/commands/dump/rdb.h"
#include "server/commands/import.h"
#include "server/commands/rows/level.h"
#include "server/coordination/cut/consistent_cut_coordinator.h"
#include "server/coordination/cut/export_gaps.h"
#include "server/coordination/cut/export_precheck.h"
#include "server/resp/messages.h"
#include "server/session/session.h"

namespace cairn::server {
namespace {
constexpr size_t kExportsMax = 4;
constexpr Duration kExportBeat = kSecond;
// A client that stops reading is dropped after this time, because the snapshot occupies disk space.
constexpr Duration kReaderAwaited = 60 * kSecond;
}  // namespace

// Reads all ranges twice, page by page: first to check what can be exported (the survey), and then to write the file.
// The next page is read while the previous one is sent.
class RdbExports::Export : public std::enable_shared_from_this<Export> {
 public:
  Export(RdbExports& all, const ClientState& client, ReplyDone done)
      : all_(all),
        loop_(all.loop_),
        session_(client.id),
        choices_(client.file),
        done_(std::move(done)),
        dialect_(framed() ? *choices_.dialect : *rdb::find_rdb_dialect({})),
        page_request_{std::string(dialect_.name), true, 0, all.node_.options.export_page_bytes} {}

  void begin() {
    // A node of 0.33 that reads a page for these servers does not notice the items that they would crash on.
    if ((dialect_.name.starts_with("valkey-9") || dialect_.name == "redis-8" || dialect_.name == "redis-8.8") &&
        all_.node_.level() < kExactExportsLevel)
      return fail(needs_level(fmt::format("an export for {}", dialect_.name), kExactExportsLevel));
    const auto taken = [weak = weak_from_this(), &cuts = all_.cuts_](Result<Cut> cut) {
      const auto self = weak.lock();
      if (!self) return cut ? cuts.release(cut->id) : void();
      if (!cut) return self->fail("CLUSTERDOWN " + cut.error().message);
      self->directory_ = cuts.directory(*cut);
      self->page_request_.now_ms = cut->wall_ms;
      self->page_request_.skips_unreadable = true;
      self->cut_ = std::move(*cut);
      if (self->directory_ && has_load(self->directory_->imports())) return self->fail(std::string(kKeyspaceLoading));
      self->directory_ ? self->advance() : self->fail("ERR this node has dropped the moment, because its disk is full");
    };
    all_.cuts_.take_cluster_snapshot(taken, {.allowed_gaps = CutScope::Gaps::kAny});
  }

  void advance() {
    Session* session = all_.hub_.find(session_);
    if (!done_) return;
    if (session == nullptr || session->client().closing) return fail("ERR the connection is closed");
    if (!unsent_.empty() && session->output().empty() && session->outstanding_commands() == 1) {
      const SharedBytes bytes(std::exchange(unsent_, {}));
      session->pushes().send_or_disconnect_on_overflow(bytes.view(), false, &bytes);
      sent_at_ = loop_.now();
    }
    if (complete_ && (unreadable_keys_ != 0 || lacks_ranges(cut_.gaps)) && !framed()) {
      // The missing end mark is the only way to make redis-cli fail. It has written the whole file by then.
      if (unsent_.empty() && session->output().empty()) fail("ERR the file lacks unreadable or unavailable keys");
      return;
    }
    if (complete_ && unsent_.empty()) return end(framed() ? fmt::format("+done {}\r\n", written_keys()) : end_mark_);
    if (!directory_ || complete_ || reading_ || unsent_.size() >= page_request_.bytes) return;
    if (part_ == cut_.parts.size()) return page_request_.survey ? begin_file() : end_file();
    reading_ = true;
    const KeyspaceId keyspace = cut_.parts[part_].range.keyspace_id;
    if (dialect_.cairn_types) page_request_.retention_ms = directory_->keyspace(keyspace).retention_ms;
    page_request_.ruled_prefixes = prefixes_exported_into_first_database(*directory_, keyspace);
    page_request_.left_out = cut_.parts[part_].left_out;
    cut_.parts[part_].convergent() ? read_copies() : read_page(cut_.parts[part_].holders.size());
  }

  void tick() {
    if (loop_.now() < beat_at_) return;
    beat_at_ = loop_.now() + kExportBeat;
    if ((!unsent_.empty() || complete_) && loop_.now() > sent_at_ + kReaderAwaited)
      return fail("ERR the file was not read for 60 s");
    if (directory_) all_.cuts_.keep(cut_.id);
    if (unsent_.empty() && framed()) add_progress();
    if (unsent_.empty() && page_request_.survey) unsent_ = "\n";
    advance();
  }

  // A plain RDB stream cannot carry an error, so closing the connection is the only way to report one.
  void fail(const std::string& error) {
    loop_.note(LogLevel::kInfo, "an export has failed: " + error.substr(error.find(' ') + 1));
    if (Session* session = all_.hub_.find(session_); session != nullptr && !framed() && !page_request_.survey) {
      session->kill();
      all_.hub_.notify_owner(session_);
    }
    end(error_reply(error));
  }

 private:
  bool framed() const { return choices_.dialect != nullptr; }
  uint64_t written_keys() const { return keys_ - survey_.count_unexportable_keys(); }

  auto while_running(auto callback) {
    return [weak = weak_from_this(), callback](auto... arguments) {
      if (const auto self = weak.lock()) callback(std::move(arguments)...);
    };
  }
  CutRequest request(CutRequest::Kind kind, std::string body) const {
    return {kind, {cut_.id, 0, {cut_.parts[part_]}}, std::move(body)};
  }

  // The local replica is asked first. A node that fails moves to the end of the list.
  void read_page(size_t tries) {
    std::vector<NodeId>& holders = cut_.parts[part_].holders;
    if (const auto own = std::ranges::find(holders, all_.node_.identity.node);
        own != holders.end() && page_request_.survey && page_request_.place.empty() && tries == holders.size())
      std::iter_swap(own, holders.begin());
    all_.cuts_.calls().send_request(holders.front(), request(CutRequest::Kind::kPage, page_request_.encode()),
                                    while_running([this, tries, &holders](const Result<std::string>& answer) {
                                      if (auto page = answer ? KeyPage::decode(*answer) : std::nullopt)
                                        return add(*page);
                                      if (tries == 1)
                                        return fail_part(answer ? "a page is malformed" : answer.error().message);
                                      std::ranges::rotate(holders, holders.begin() + 1);
                                      read_page(tries - 1);
                                    }));
  }

  void read_copies() {
    const auto copies = std::make_shared<std::vector<std::string>>();
    for (const NodeId holder : cut_.parts[part_].holders) {
      all_.cuts_.calls().send_request(holder, request(CutRequest::Kind::kRows, page_request_.place),
                                      while_running([this, copies](Result<std::string> rows) {
                                        if (!rows) return fail_part(rows.error().message);
                                        copies->push_back(std::move(*rows));
                                        if (copies->size() == cut_.parts[part_].holders.size())
                                          merge(std::move(*copies));
                                      }));
    }
  }

  void merge(std::vector<std::string> copies) {
    const auto page = std::make_shared<Result<KeyPage>>();
    loop_.run_command_in_background(
        [page, copies = std::move(copies), range = cut_.parts[part_].range, page_request = page_request_] {
          *page = merge_replica_rows_into_page(copies, range, page_request);
        },
        while_running([this, page] { *page ? add(**page) : fail_part(page->error().message); }));
  }

  void fail_part(std::string_view why) {
    fail(fmt::format("CLUSTERDOWN range {} can no longer be read: {}", cut_.parts[part_].range.id.value, why));
  }

  void add(const KeyPage& page) {
    CAIRN_ASSERT_MSG(reading_, "an export reads one page at a time");
    reading_ = false;
    if (page_request_.survey) {
      survey_.tally_key_page(cut_.parts[part_].range, page, !page_request_.ruled_prefixes.empty());
    } else {
      keys_ += page.keys;
      page_request_.checksum = page.checksum;
      add_bytes(page.bytes);
      for (const KeyPage::Odd& key : page.odd) {
        if (key.kind == KeyPage::Odd::Kind::kUnreadable) name_unreadable(key);
        if (key.kind == KeyPage::Odd::Kind::kDisputedStream) return refuse_disputed_stream(key);
      }
    }
    page_request_.place = page.place;
    if (page.place.empty()) ++part_;
    advance();
  }

  void refuse_disputed_stream(const KeyPage::Odd& key) {
    const std::string_view exact = dialect_.is_redis()  ? "redis-8.0 (up to 8.6) or redis-8.8"
                                   : dialect_.documents ? "valkey-9.0-json or valkey-9.1-json"
                                                        : "valkey-9.0 or valkey-9.1";
    fail(fmt::format(
        "ERR the stream {} has a field or value of 16,378 or 2,097,146 bytes. The versions of {} encode that "
        "differently, and crash on each other's form. Choose --for {}",
        describe_key_in_database(key.database, key.name), dialect_.name, exact));
  }

  void name_unreadable(const KeyPage::Odd& key) {
    const std::string text = fmt::format("{}{} cannot be read, and is left out", kAboutKey,
                                         describe_key_in_database(key.database, key.name));
    loop_.note(LogLevel::kWarn, "export: " + text);
    if (framed()) unsent_ += "+missing " + text + "\r\n";
    ++unreadable_keys_;
  }

  void add_bytes(std::string_view bytes) {
    if (bytes.empty()) return;
    if (!framed()) return void(unsent_ += bytes);
    RespWriter(unsent_, 2).bulk(bytes);
    add_progress();
  }
  void add_progress() { unsent_ += fmt::format(":{}\r\n", 1000 * keys_ / std::max<uint64_t>(survey_.keys(), 1)); }

  void begin_file() {
    survey_.sort_libraries(*directory_);
    const auto [unwritten, unsupported] = survey_.describe_unexportable_data(*directory_);
    std::string causes;
    if (!unwritten.empty())
      causes = fmt::format("Cairn does not write into an RDB file: {}. ", fmt::join(unwritten, "; "));
    if (!unsupported.empty())
      causes += fmt::format("{} cannot hold {}. ", framed() ? dialect_.name : "Redis", fmt::join(unsupported, "; "));
    if (!causes.empty() && !choices_.lossy) {
      return fail(fmt::format("ERR {}`cairnd export --lossy` leaves that out{}", causes,
                              survey_.count_unexportable_keys() != 0
                                  ? ", and `--for cairn` writes all types of keys for another Cairn"
                                  : ""));
    }
    std::vector<std::string> remarks = survey_.notes_for_loading_file(*directory_);
    for (const std::string& loss : unwritten) remarks.push_back("left out: " + loss);
    for (const std::string& loss : unsupported) remarks.push_back("left out: " + loss);
    if (std::string absent = cut_.describe_absent_replicas(); !absent.empty()) remarks.push_back(std::move(absent));
    for (const std::string& remark : remarks) {
      loop_.note(LogLevel::kInfo, "export: " + remark);
      if (framed()) unsent_ += "+note " + remark + "\r\n";
    }
    if (!cut_.gaps.empty()) {
      const std::string& remark = remarks.emplace_back(std::string(kAboutFile) + describe_completeness(cut_.gaps));
      loop_.note(LogLevel::kWarn, "export: " + remark);
      if (framed()) unsent_ += (lacks_ranges(cut_.gaps) ? "+missing " : "+note ") + remark + "\r\n";
    }
    end_mark_ = fmt::format("{:016x}{:016x}{:08x}", cut_.id, loop_.random(), loop_.random() >> 32);
    if (!framed()) unsent_ += "$EOF:" + end_mark_ + "\r\n";
    const std::string head = survey_.rdb_file_header(cut_.wall_ms, remarks);
    add_bytes(head);
    page_request_.survey = false;
    page_request_.checksum = rdb::compute_crc64(head);
    part_ = 1;
    advance();
  }

  void end_file() {
    std::string tail(1, static_cast<char>(rdb::kEndRecord));
    put_u64(tail, rdb::compute_crc64(tail, page_request_.checksum));
    add_bytes(tail);
    complete_ = true;
    advance();
  }

  void end(std::string_view reply) {
    CAIRN_ASSERT_MSG(done_, "a SYNC is answered twice");
    if (!cut_.parts.empty()) all_.cuts_.release(cut_.id);
    all_.running_.erase(session_);
    std::exchange(done_, {})(reply);
  }

  RdbExports& all_;
  const Loop& loop_;
  const uint64_t session_;
  const ExportOptions choices_;
  ReplyDone done_;
  const rdb::Dialect& dialect_;
  ExportPrecheck survey_{dialect_};
  Cut cut_;
  std::shared_ptr<const Directory> directory_;  // Null until the snapshot is taken.
  size_t part_ = 1;                             // Part 0 is the system range, which is not exported.
  ExportPageRequest page_request_;
  bool reading_ = false, complete_ = false;
  uint64_t keys_ = 0, unreadable_keys_ = 0;
  std::string unsent_, end_mark_;
  Instant sent_at_ = loop_.now(), beat_at_ = sent_at_ + kExportBeat;
};

RdbExports::RdbExports(const DataPlanePart& part, ConsistentCutCoordinator& cuts, SessionHub& hub)
    : DataPlanePart(part), cuts_(cuts), hub_(hub) {
  hub.exporter = this;
}

void RdbExports::start_export(uint64_t session, ReplyDone done) {
  const Session* asking = hub_.find(session);
  if (asking == nullptr) return done("-ERR SYNC needs a connection of its own\r\n");
  if (running_.size() >= kExportsMax) return done("-BUSY this node sends 4 files already\r\n");
  (running_[session] = std::make_shared<Export>(*this, asking->client(), std::move(done)))->begin();
}

void RdbExports::output_sent(uint64_t session) {
  if (!running_.contains(session)) return;
  loop_.run_later([weak = std::weak_ptr(running_[session])] {
    if (const auto running = weak.lock()) running->advance();
  });
}

// This function and the next iterate over a copy, because an export removes itself from the map when it ends.
void RdbExports::tick_running_exports() {
  for (const auto& [session, running] : std::map(running_)) running->tick();
}

void RdbExports::fail_all_for_shutdown() {
  for (const auto& [session, running] : std::map(running_)) running->fail("CLUSTERDOWN the node is shutting down");
}

}  // namespace cairn::server
