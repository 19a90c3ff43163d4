// The wire form of messages: docs/internals/formats/peer-messages.md.
#include "base/codec.h"
#include "consensus/message.h"

namespace cairn::consensus {
namespace {

constexpr uint8_t kVersion = 1;
enum Kind : uint8_t {
  kVoteRequest = 1,
  kVoteReply,
  kAppendRequest,
  kAppendReply,
  kTimeoutNow,
  kSuspectReply,
  kLostEntries,
  kReadmission,
  kReadmitted,
  kUncertainReply,
  kPrepare = 16,
  kPromiseReply,
  kAcceptedAhead,
  kNewEpoch,
  kAckEpoch,
  kHistoryRequest,
  kHistory,
  kCommit,
  kInMemory,
};
constexpr uint8_t kFlagPre = 1;
constexpr uint8_t kFlagTransfer = 2;
constexpr uint8_t kFlagUnanimous = 4;
constexpr uint8_t kFlagGranted = 2;
constexpr uint8_t kFlagSuspect = 4;
constexpr size_t kEntryBytesMin = 5;  // an entry without payload

template <class Tag>
void put(std::string& out, Number<Tag> number) {
  put_varint(out, number.value);
}

void encode(std::string& out, const VoteRequest& m, Kind kind = kVoteRequest) {
  put_u8(out, kind);
  put_u8(out, static_cast<uint8_t>((m.pre ? kFlagPre : 0) | (m.transfer ? kFlagTransfer : 0) |
                                   (m.unanimous ? kFlagUnanimous : 0)));
  put(out, m.term);
  put(out, m.last_index);
  put(out, m.last_term);
  put(out, m.incarnation);
}

void encode(std::string& out, const VoteReply& m) {
  put_u8(out, kVoteReply);
  put_u8(out, static_cast<uint8_t>((m.pre ? kFlagPre : 0) | (m.granted ? kFlagGranted : 0) |
                                   (m.suspect ? kFlagSuspect : 0)));
  put(out, m.term);
}

void put(std::string& out, const std::vector<Entry>& entries) {
  put_varint(out, entries.size());
  for (const Entry& entry : entries) {
    put(out, entry.index);
    put(out, entry.term);
    put_u8(out, static_cast<uint8_t>(entry.type));
    put_varint(out, entry.time_ms);
    put_bytes(out, entry.payload.view());
  }
}

void encode(std::string& out, const AppendRequest& m, Kind kind = kAppendRequest) {
  put_u8(out, kind);
  put(out, m.term);
  put(out, m.prev_index);
  put(out, m.prev_term);
  put(out, m.commit);
  put_varint(out, m.read_seq);
  put(out, m.entries);
}

void encode(std::string& out, const AppendReply& m, Kind kind = kAppendReply) {
  put_u8(out, kind);
  put_u8(out, m.ok ? 1 : 0);
  put(out, m.term);
  put(out, m.match);
  put(out, m.hint_index);
  put(out, m.hint_term);
  put_varint(out, m.read_seq);
  put(out, m.incarnation);
  put(out, m.support_epoch);
}

void encode(std::string& out, const TimeoutNow& m) {
  put_u8(out, kTimeoutNow);
  put(out, m.term);
}

void encode(std::string& out, const SuspectReply& m) {
  encode(out, m.reply, m.uncertain ? kUncertainReply : kSuspectReply);
}

void encode(std::string& out, const LostEntries& m) {
  put_u8(out, kLostEntries);
  put(out, m.term);
  put(out, m.incarnation);
  put(out, m.index);
}

void encode(std::string& out, const Readmission& m) {
  put_u8(out, kReadmission);
  put(out, m.term);
  put(out, m.incarnation);
  put(out, m.index);
  put_bytes(out, m.configuration);
}

void encode(std::string& out, const Readmitted& m) {
  put_u8(out, kReadmitted);
  put(out, m.term);
  put(out, m.incarnation);
}

void encode(std::string& out, const Prepare& m) {
  encode(out, m.claim, kPrepare);
  put(out, m.from);
}

void encode(std::string& out, const PromiseReply& m) {
  put_u8(out, kPromiseReply);
  put(out, m.term);
  put(out, m.from);
  put(out, m.chosen);
  put(out, m.more);
  put(out, m.slots);
}

void encode(std::string& out, const AcceptedAhead& m) {
  put_u8(out, kAcceptedAhead);
  put(out, m.term);
  put(out, m.incarnation);
  put(out, m.first);
  put(out, m.last);
}

void encode(std::string& out, const NewEpoch& m) { encode(out, m.claim, kNewEpoch); }

void encode(std::string& out, const AckEpoch& m) {
  put_u8(out, kAckEpoch);
  put(out, m.term);
  put(out, m.last_index);
  put(out, m.last_term);
  put_bytes(out, m.configuration);
}

void encode(std::string& out, const HistoryRequest& m) {
  put_u8(out, kHistoryRequest);
  put(out, m.term);
  put(out, m.after);
}

void encode(std::string& out, const History& m) { encode(out, m.part, kHistory); }

void encode(std::string& out, const Commit& m) {
  put_u8(out, kCommit);
  put(out, m.term);
  put(out, m.index);
}

void encode(std::string& out, const InMemory& m) {
  put_u8(out, kInMemory);
  put(out, m.term);
  put(out, m.index);
}

uint8_t flags(Decoder& in, uint8_t known) {
  const uint8_t value = in.u8();
  if ((value & ~known) != 0) in.fail();
  return value;
}

VoteRequest decode_vote_request(Decoder& in) {
  VoteRequest m;
  const uint8_t f = flags(in, kFlagPre | kFlagTransfer | kFlagUnanimous);
  m.pre = (f & kFlagPre) != 0;
  m.transfer = (f & kFlagTransfer) != 0;
  m.unanimous = (f & kFlagUnanimous) != 0;
  m.term = in.number<TermTag>();
  m.last_index = in.number<LogIndexTag>();
  m.last_term = in.number<TermTag>();
  m.incarnation = in.number<IncarnationTag>();
  return m;
}

Message decode_vote_reply(Decoder& in) {
  VoteReply m;
  const uint8_t f = flags(in, kFlagPre | kFlagGranted | kFlagSuspect);
  m.pre = (f & kFlagPre) != 0;
  m.granted = (f & kFlagGranted) != 0;
  m.suspect = (f & kFlagSuspect) != 0;
  m.term = in.number<TermTag>();
  return m;
}

std::vector<Entry> decode_entries(Decoder& in, const SharedBytes& backing) {
  std::vector<Entry> entries;
  const uint64_t count = in.varint();
  if (count > in.remaining() / kEntryBytesMin) {  // before anything is allocated for it
    in.fail();
    return entries;
  }
  entries.reserve(count);
  for (uint64_t i = 0; i < count && in.ok(); ++i) {
    Entry entry;
    entry.index = in.number<LogIndexTag>();
    entry.term = in.number<TermTag>();
    const uint8_t type = in.u8();
    if (type > static_cast<uint8_t>(EntryType::kAdopted)) in.fail();
    entry.type = static_cast<EntryType>(type);
    entry.time_ms = in.varint();
    const std::string_view payload = in.bytes();
    if (!in.ok()) break;
    if (!payload.empty()) {
      entry.payload = backing.slice(static_cast<size_t>(payload.data() - backing.view().data()), payload.size());
    }
    entries.push_back(std::move(entry));
  }
  return entries;
}

AppendRequest decode_append_request(Decoder& in, const SharedBytes& backing) {
  AppendRequest m;
  m.term = in.number<TermTag>();
  m.prev_index = in.number<LogIndexTag>();
  m.prev_term = in.number<TermTag>();
  m.commit = in.number<LogIndexTag>();
  m.read_seq = in.varint();
  m.entries = decode_entries(in, backing);
  return m;
}

// Of Multi-Paxos and ZAB. The fields of a braced list are read in their order.
std::optional<Message> decode_of_others(uint8_t kind, Decoder& in, const SharedBytes& backing) {
  const auto term = [&] { return in.number<TermTag>(); };
  const auto index = [&] { return in.number<LogIndexTag>(); };
  switch (kind) {
    case kPrepare: return Prepare{decode_vote_request(in), index()};
    case kPromiseReply: return PromiseReply{term(), index(), index(), index(), decode_entries(in, backing)};
    case kAcceptedAhead: return AcceptedAhead{term(), in.number<IncarnationTag>(), index(), index()};
    case kNewEpoch: return NewEpoch{decode_vote_request(in)};
    case kAckEpoch: return AckEpoch{term(), index(), term(), std::string(in.bytes())};
    case kHistoryRequest: return HistoryRequest{term(), index()};
    case kHistory: return History{decode_append_request(in, backing)};
    case kCommit: return Commit{term(), index()};
    case kInMemory: return InMemory{term(), index()};
    default: return std::nullopt;
  }
}

AppendReply decode_append_reply(Decoder& in) {
  AppendReply m;
  m.ok = flags(in, 1) != 0;
  m.term = in.number<TermTag>();
  m.match = in.number<LogIndexTag>();
  m.hint_index = in.number<LogIndexTag>();
  m.hint_term = in.number<TermTag>();
  m.read_seq = in.varint();
  m.incarnation = in.number<IncarnationTag>();
  m.support_epoch = in.number<SupportEpochTag>();
  return m;
}

LostEntries decode_lost_entries(Decoder& in) {
  LostEntries m;
  m.term = in.number<TermTag>();
  m.incarnation = in.number<IncarnationTag>();
  m.index = in.number<LogIndexTag>();
  return m;
}

Readmission decode_readmission(Decoder& in) {
  Readmission m;
  m.term = in.number<TermTag>();
  m.incarnation = in.number<IncarnationTag>();
  m.index = in.number<LogIndexTag>();
  m.configuration = in.bytes();
  return m;
}

Readmitted decode_readmitted(Decoder& in) {
  Readmitted m;
  m.term = in.number<TermTag>();
  m.incarnation = in.number<IncarnationTag>();
  return m;
}

}  // namespace

void encode_message(std::string& out, const Message& message) {
  put_u8(out, kVersion);
  std::visit([&](const auto& m) { encode(out, m); }, message);
}

std::optional<Message> decode_message(const SharedBytes& backing) {
  Decoder in(backing.view());
  if (in.u8() != kVersion) return std::nullopt;
  std::optional<Message> message;
  switch (const uint8_t kind = in.u8()) {
    case kVoteRequest: message = decode_vote_request(in); break;
    case kVoteReply: message = decode_vote_reply(in); break;
    case kAppendRequest: message = decode_append_request(in, backing); break;
    case kAppendReply: message = decode_append_reply(in); break;
    case kTimeoutNow: message = TimeoutNow{in.number<TermTag>()}; break;
    case kSuspectReply: message = SuspectReply{decode_append_reply(in)}; break;
    case kUncertainReply: message = SuspectReply{decode_append_reply(in), true}; break;
    case kLostEntries: message = decode_lost_entries(in); break;
    case kReadmission: message = decode_readmission(in); break;
    case kReadmitted: message = decode_readmitted(in); break;
    default: message = decode_of_others(kind, in, backing);
  }
  if (!in.ok() || !in.at_end()) return std::nullopt;
  return message;
}

}  // namespace cairn::consensus
