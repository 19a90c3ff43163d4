// Writes RESP2 or RESP3 replies into a buffer (Redis serialization protocol specification).
#pragma once

#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

#include "base/append.h"
#include "base/work_memory.h"
#include "server/resp/reply_limit.h"

namespace cairn::server {

// Does not own the buffer. The same calls give the right form for the connection's protocol version.
class RespWriter {
 public:
  RespWriter(std::string& out, int proto) : out_(&out), start_(out.size()), proto_(proto) {}

  int proto() const { return proto_; }
  std::string& buffer() { return *out_; }
  size_t size() const { return out_->size(); }
  void rollback(size_t size) { size <= out_->size() ? set_size(*out_, size) : out_->resize(size); }
  // Rolls back, and frees the room that a large reply has taken. The buffer may be a connection's, which lives on.
  void give_back(size_t size) {
    const bool large = out_->size() > size + WorkMemory::kUncountedBytes / 2;
    rollback(size);
    if (large) [[unlikely]]
      out_->shrink_to_fit();
  }
  // Whether the reply, which began when this writer was made, may have so many more bytes.
  bool has_room(size_t bytes) const {
    const size_t all = out_->size() - start_ + bytes;
    return all <= WorkMemory::kUncountedBytes / 2 ||
           (all <= kReplyBytesMax && (memory_ == nullptr || memory_->set_reply(all)));
  }
  // From now on has_room() also takes the reply's memory. Null ends that.
  void count_in(WorkMemory* memory) { memory_ = memory; }
  void raw(std::string_view bytes) { put_raw(*out_, bytes); }

  void ok() { raw("+OK\r\n"); }
  void status(std::string_view text) { line('+', text); }
  // `text` starts with the error's prefix: "ERR ...". Line breaks in it become spaces.
  void error(std::string_view text);
  void integer(int64_t value) { number(':', value); }
  void bulk(std::string_view bytes);
  // One that is written in pieces, by raw().
  void begin_bulk(size_t bytes) { number('$', static_cast<int64_t>(bytes)); }
  void end_bulk() { out_->append("\r\n", 2); }
  void null() { out_->append(proto_ == 3 ? "_\r\n" : "$-1\r\n"); }
  void null_array() { out_->append(proto_ == 3 ? "_\r\n" : "*-1\r\n"); }
  void array(size_t count) { number('*', static_cast<int64_t>(count)); }
  void map(size_t pairs) { number(proto_ == 3 ? '%' : '*', static_cast<int64_t>(proto_ == 3 ? pairs : 2 * pairs)); }
  void set(size_t count) { number(proto_ == 3 ? '~' : '*', static_cast<int64_t>(count)); }
  void push(size_t count) { number(proto_ == 3 ? '>' : '*', static_cast<int64_t>(count)); }  // not a reply
  // RESP3 verbatim text ("txt"), a bulk string in RESP2: INFO, CLIENT LIST, CLUSTER NODES.
  void verbatim(std::string_view text);

 private:
  void number(char type, int64_t value);
  void line(char type, std::string_view text) {
    out_->push_back(type);
    out_->append(text);
    out_->append("\r\n", 2);
  }
  std::string* out_;
  size_t start_;
  int proto_;
  WorkMemory* memory_ = nullptr;
};

}  // namespace cairn::server
