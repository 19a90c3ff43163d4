#include "server/call/trace/traced_entries.h"

#include <algorithm>
#include <array>

#include "server/call/trace/trace_recorder.h"

namespace cairn::server {
namespace {

struct ExchangeFacts {
  TracedMessage message;
  TraceStepKind sending;
  const char* noun;
};
// The order is that of TracedEntries::Exchange.
constexpr std::array<ExchangeFacts, 4> kExchangeFacts{{
    {TracedMessage::kEntry, TraceStepKind::kEntrySent, "the entry"},
    {TracedMessage::kAck, TraceStepKind::kAckSent, "the acknowledgement"},
    {TracedMessage::kAckInMemory, TraceStepKind::kMemoryAckSent, "word that the entry is in memory"},
    {TracedMessage::kCommit, TraceStepKind::kCommitSent, "the news of the commit"},
}};

}  // namespace

bool TracedEntries::Followed::is_finished() const {
  if (superseded || private_log) return superseded || on_disk;
  const auto is_over = [this](const std::pair<NodeId, Exchange>& begun) {
    return exchanged.contains({begun.first, Exchange::kAck}) && exchanged.contains({begun.first, Exchange::kCommit});
  };
  return on_disk && applied && std::ranges::all_of(exchanged, is_over);
}

bool TracedEntries::has_unfinished_entries(TraceId trace) const {
  return std::ranges::any_of(followed_,
                             [&](const Followed& entry) { return entry.trace == trace && !entry.is_finished(); });
}

void TracedEntries::forget_finished() {
  std::erase_if(followed_, [this](const Followed& entry) {
    const Duration kept_for = entry.applied ? kAppliedKeptFor : TraceRecorder::kKeptFor;
    return entry.is_finished() || recorder_.now() >= entry.since + kept_for;
  });
}

void TracedEntries::start_tracing_entry(Followed entry) {
  if (followed_.size() >= kEntriesMax) {
    const auto spare =
        std::ranges::find_if(followed_, [](const Followed& one) { return one.applied || one.is_finished(); });
    if (spare == followed_.end()) return recorder_.count_dropped_step(entry.trace);
    followed_.erase(spare);
  }
  followed_.push_back(std::move(entry));
}

void TracedEntries::trace_next_proposal(TraceId trace, RangeId range, uint64_t leadership, bool private_log) {
  const TracedEntry awaited{trace, range, {}, {}};
  const auto is_same = [&](const Followed& entry) { return awaited == entry && entry.leadership == leadership; };
  if (std::ranges::none_of(followed_, is_same))
    start_tracing_entry({awaited, recorder_.now(), leadership, private_log});
}

void TracedEntries::track_announced_entry(const TracedEntry& entry) {
  const auto is_same = [&](const TracedEntry& known) { return known == entry; };
  if (std::ranges::none_of(followed_, is_same)) start_tracing_entry({entry, recorder_.now()});
}

void TracedEntries::record_step(const Followed& entry, TraceStepKind kind) {
  const bool shown = !entry.private_log;
  recorder_.add(entry.trace, entry.range,
                {.kind = kind, .term = shown ? entry.term : Term(), .index = shown ? entry.index : LogIndex()});
}

void TracedEntries::record_entry_proposed(RangeId range, uint64_t leadership, Term term, LogIndex index) {
  for (Followed& entry : followed_) {
    if (entry.range != range || entry.index.value != 0) continue;
    entry.superseded = entry.leadership != leadership;  // That batch has ended with its leadership.
    if (entry.superseded) continue;
    entry.term = term;
    entry.index = index;
    entry.appended = true;
    record_step(entry, TraceStepKind::kAppended);
  }
}

void TracedEntries::record_entry_written(RangeId range, const consensus::Entry& entry, WriteSeq write) {
  for (Followed& known : followed_) {
    if (known.range != range || known.index != entry.index || known.term != entry.term) continue;
    if (known.write.value == 0) known.write = write;
    if (!std::exchange(known.appended, true)) record_step(known, TraceStepKind::kAppended);
  }
}

void TracedEntries::record_entries_durable(RangeId range, WriteSeq reached) {
  for (Followed& entry : followed_) {
    if (entry.range == range && entry.write.value != 0 && entry.write <= reached && !std::exchange(entry.on_disk, true))
      record_step(entry, TraceStepKind::kOnDisk);
  }
}

void TracedEntries::record_entries_committed(RangeId range, std::span<const consensus::Entry> entries) {
  for (Followed& known : followed_) {
    if (known.range != range || known.private_log || known.committed || known.superseded) continue;
    const auto entry = std::ranges::find(entries, known.index, &consensus::Entry::index);
    if (entry == entries.end()) continue;
    known.committed = entry->term == known.term;
    known.superseded = !known.committed;
    const TraceStepKind kind = known.committed ? TraceStepKind::kCommitted : TraceStepKind::kSuperseded;
    recorder_.add(known.trace, range, {.kind = kind, .term = entry->term, .index = entry->index});
  }
}

void TracedEntries::record_entry_applied(RangeId range, LogIndex index) {
  for (Followed& entry : followed_) {
    if (entry.range != range || entry.index != index || !entry.committed || std::exchange(entry.applied, true))
      continue;
    entry.since = recorder_.now();
    record_step(entry, TraceStepKind::kApplied);
  }
}

std::vector<TracedEntries::Exchange> TracedEntries::classify_message_for_entry(const consensus::Message& message,
                                                                               const TracedEntry& entry) {
  std::vector<Exchange> found;
  const auto covers = [&](Term term, LogIndex index) { return term == entry.term && index >= entry.index; };
  if (const auto* append = std::get_if<consensus::AppendRequest>(&message)) {
    const auto is_it = [&](const consensus::Entry& one) { return one.index == entry.index && one.term == entry.term; };
    if (std::ranges::any_of(append->entries, is_it)) found.push_back(Exchange::kEntry);
    if (covers(append->term, append->commit)) found.push_back(Exchange::kCommit);
  } else if (const auto* reply = std::get_if<consensus::AppendReply>(&message)) {
    if (reply->ok && covers(reply->term, reply->match)) found.push_back(Exchange::kAck);
  } else if (const auto* memory = std::get_if<consensus::InMemory>(&message)) {
    if (covers(memory->term, memory->index)) found.push_back(Exchange::kAckInMemory);
  } else if (const auto* commit = std::get_if<consensus::Commit>(&message)) {
    if (covers(commit->term, commit->index)) found.push_back(Exchange::kCommit);
  }
  return found;
}

// Returns true the first time that this exchange happens with the peer. Acknowledgements and commits are ignored until
// the entry itself has been exchanged with that peer.
bool TracedEntries::record_exchange_once(Followed& entry, NodeId peer, Exchange exchange) {
  return (exchange == Exchange::kEntry || entry.exchanged.contains({peer, Exchange::kEntry})) &&
         entry.exchanged.emplace(peer, exchange).second;
}

uint64_t TracedEntries::message_id_of(const TracedEntry& entry, Exchange exchange) {
  return message_id(kExchangeFacts.at(static_cast<size_t>(exchange)).message, entry.index.value, entry.range);
}

std::vector<TracedEntry> TracedEntries::record_outgoing_message(RangeId range, NodeId to,
                                                                const consensus::Message& message) {
  std::vector<TracedEntry> carried;
  for (Followed& entry : followed_) {
    if (entry.range != range || entry.index.value == 0) continue;
    for (const Exchange exchange : classify_message_for_entry(message, entry)) {
      if (exchange == Exchange::kEntry) carried.push_back(entry);
      if (!record_exchange_once(entry, to, exchange)) continue;
      const TraceStepKind kind = kExchangeFacts.at(static_cast<size_t>(exchange)).sending;
      recorder_.add(entry.trace, range, {kind, to, entry.term, entry.index}, message_id_of(entry, exchange));
    }
  }
  return carried;
}

void TracedEntries::record_incoming_message(RangeId range, NodeId from, const consensus::Message& message) {
  for (Followed& entry : followed_) {
    if (entry.range != range || entry.index.value == 0) continue;
    for (const Exchange exchange : classify_message_for_entry(message, entry)) {
      if (!record_exchange_once(entry, from, exchange)) continue;
      const char* noun = kExchangeFacts.at(static_cast<size_t>(exchange)).noun;
      recorder_.add(entry.trace, range, {TraceStepKind::kArrived, from, entry.term, entry.index, noun},
                    message_id_of(entry, exchange));
    }
  }
}

}  // namespace cairn::server
