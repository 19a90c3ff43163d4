#include "server/replica/waiting/blocking_receipts.h"

#include "base/assert.h"

namespace cairn::server {
namespace {
constexpr size_t kStoredReceiptOverhead = 32;

size_t memory_of_receipt(const Receipt& receipt) { return 2 * sizeof(Receipt) + receipt.reply.size(); }
}  // namespace

const Receipt* BlockingReceipts::find(const ClientId& client) const {
  if (const auto pending = pending_.find(client); pending != pending_.end()) return &pending->second;
  const auto found = by_client_.find(client);
  return found == by_client_.end() ? nullptr : &*found->second;
}

void BlockingReceipts::add_to_open_batch(const BlockingTicket& ticket, std::string_view reply, uint64_t batch) {
  CAIRN_ASSERT_MSG(batch != 0, "batch 0 marks a receipt as applied");
  Receipt& receipt = pending_[ticket.client];
  receipt = {ticket.client, ticket.command,
             reply.size() <= kReplyMax ? std::string(reply) : verdict_text(Verdict::kUnknown), batch};
  ticket.client.encode(open_);
  put_varint(open_, ticket.command);
  put_bytes(open_, receipt.reply);
}

void BlockingReceipts::drop_unapplied_receipts() {
  open_.clear();
  pending_.clear();
}

void BlockingReceipts::store_applied_receipts(LogIndex index, uint64_t time_ms, std::string_view receipts) {
  for (Decoder in(receipts); !in.at_end();) {
    Receipt receipt{ClientId::decode(in), in.varint(), std::string(in.bytes()), 0, index, time_ms};
    if (!in.ok()) return missed_up_to(index);
    const ClientId client = receipt.client;
    if (const auto pending = pending_.find(client);
        pending != pending_.end() && pending->second.command == receipt.command)
      pending_.erase(pending);
    keep_applied_receipt(std::move(receipt));
  }
  while (!applied_.empty() && (bytes_ > kBytesMax || applied_.front().time_ms + kKeptMs < time_ms)) {
    missed_up_to(applied_.front().index);
    erase_applied_receipt(applied_.begin());
  }
}

std::string BlockingReceipts::encode() const {
  auto first = applied_.end();
  for (size_t bytes = 0; first != applied_.begin(); --first) {
    bytes += std::prev(first)->reply.size() + kStoredReceiptOverhead;
    if (bytes > kStoredReceiptBytesMax) break;
  }
  std::string out;
  put_varint(out, (first == applied_.begin() ? missed_to_ : std::max(missed_to_, std::prev(first)->index)).value);
  for (; first != applied_.end(); ++first) {
    first->client.encode(out);
    put_varint(out, first->command);
    put_bytes(out, first->reply);
    put_varint(out, first->index.value);
    put_varint(out, first->time_ms);
  }
  return out;
}

std::optional<BlockingReceipts> BlockingReceipts::decode(std::string_view bytes) {
  Decoder in(bytes);
  BlockingReceipts all(in.number<LogIndexTag>());
  while (in.ok() && !in.at_end()) {
    all.keep_applied_receipt(
        {ClientId::decode(in), in.varint(), std::string(in.bytes()), 0, in.number<LogIndexTag>(), in.varint()});
  }
  return in.ok() ? std::optional(std::move(all)) : std::nullopt;
}

void BlockingReceipts::keep_applied_receipt(Receipt receipt) {
  const ClientId client = receipt.client;
  if (const auto earlier = by_client_.find(client); earlier != by_client_.end()) erase_applied_receipt(earlier->second);
  bytes_ += memory_of_receipt(receipt);
  by_client_[client] = applied_.insert(applied_.end(), std::move(receipt));
}

void BlockingReceipts::erase_applied_receipt(std::list<Receipt>::iterator receipt) {
  CAIRN_ASSERT(bytes_ >= memory_of_receipt(*receipt));
  bytes_ -= memory_of_receipt(*receipt);
  by_client_.erase(receipt->client);
  applied_.erase(receipt);
}

}  // namespace cairn::server
