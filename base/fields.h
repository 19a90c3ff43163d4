// Encodes and decodes a struct by one list of its fields: `template <class Io> void fields(Io& io, T& t) { io(t.a); }`
// in its namespace. Numbers, ids, enums and flags are varints, and strings are bytes. Lists, maps and optionals are a
// count and their items.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "base/codec.h"

namespace cairn {

class FieldWriter {
 public:
  std::string out;
  void operator()(const auto&... values) { (put(values), ...); }
  void added_later(const auto&... values) { (put(values), ...); }

 private:
  void put(const std::string& text) { put_bytes(out, text); }
  template <class Tag>
  void put(const Number<Tag>& id) {
    put_varint(out, id.value);
  }
  template <class T>
  void put(const std::optional<T>& value) {
    put(value.has_value());
    if (value) put(*value);
  }
  template <class T>
  void put(const std::vector<T>& items) {
    put(items.size());
    for (const T& item : items) put(item);
  }
  template <class Key, class T>
  void put(const std::map<Key, T>& items) {
    put(items.size());
    for (const auto& [key, item] : items) (*this)(key, item);
  }
  template <class T>
  void put(const T& value) {
    if constexpr (std::is_class_v<T>) {
      fields(*this, const_cast<T&>(value));
    } else {
      put_varint(out, static_cast<uint64_t>(value));
    }
  }
};

class FieldReader {
 public:
  Decoder in;
  void operator()(auto&... values) { (take(values), ...); }
  // For the last fields of the outermost struct. They keep their defaults if an earlier version has written the bytes.
  void added_later(auto&... values) {
    if (!in.at_end()) (take(values), ...);
  }

 private:
  void take(std::string& text) { text = in.bytes(); }
  template <class Tag>
  void take(Number<Tag>& id) {
    id = in.number<Tag>();
  }
  template <class T>
  void take(std::optional<T>& value) {
    if (in.varint() != 0) take(value.emplace(T()));
  }
  template <class T>
  void take(std::vector<T>& items) {
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) take(items.emplace_back());
  }
  template <class Key, class T>
  void take(std::map<Key, T>& items) {
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
      Key key;
      take(key);
      take(items[key]);
    }
  }
  template <class T>
  void take(T& value) {
    if constexpr (std::is_class_v<T>) {
      fields(*this, value);
    } else {
      value = static_cast<T>(in.varint());
    }
  }
};

template <class T>
std::string encode_fields(uint8_t format, const T& value) {
  FieldWriter writer;
  writer(format, value);
  return std::move(writer.out);
}

// Returns nullopt if the format differs or the input is truncated. Ignores trailing bytes, which newer versions may
// add.
template <class T>
std::optional<T> decode_fields(uint8_t format, std::string_view bytes) {
  FieldReader reader{Decoder(bytes)};
  T value;
  if (reader.in.varint() != format) return std::nullopt;
  reader(value);
  return reader.in.ok() ? std::optional(std::move(value)) : std::nullopt;
}

}  // namespace cairn
