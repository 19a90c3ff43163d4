#include "server/commands/json/editor.h"

#include <algorithm>

namespace cairn::server::json {
namespace {

class Editor {
 public:
  Editor(Source& source, const Head& head, size_t piece_bytes)
      : source_(source), head_(head), piece_bytes_(piece_bytes) {}

  PieceChanges run(std::span<const Edit> edits) {
    Pending pending{edits};
    std::string root;
    rewrite_items(Kind::kArray, {head_.root, 0, 1, true}, pending, root);
    head_.root = root;
    check_size(root.size());
    changes_.head = head_.encode();
    return std::move(changes_);
  }

 private:
  // The edits within one value that are still to be made, sorted by place.
  struct Pending {
    std::span<const Edit> edits;
    size_t level = 0;  // The nesting depth: the index into each Place that selects an item of this value.
    uint64_t removed_until = 0;

    uint64_t next_index() const { return edits.empty() ? UINT64_MAX : edits[0].place[level]; }
    std::span<const Edit> take(size_t count) { return std::exchange(edits, edits.subspan(count)).first(count); }
  };
  // Consecutive items of a value: those of one run, or all.
  struct Stretch {
    std::string_view content;
    uint64_t first = 0, end = 0;
    bool is_last = false;

    bool is_touched(const Pending& pending) const {
      return first < pending.removed_until || pending.next_index() < end + (is_last ? 1 : 0);
    }
  };

  // Freed pieces are subtracted only when their edit is reached, so this limit allows for one extra document.
  void check_growth(size_t unplaced_bytes) {
    if (head_.piece_bytes + unplaced_bytes > 2 * kDocumentBytesMax) source_.fail(kTooLarge);
  }
  void check_size(size_t root_bytes) {
    if (head_.piece_bytes + root_bytes > kDocumentBytesMax) source_.fail(kTooLarge);
  }

  // Appends the items as the edits leave them, and returns their number.
  uint64_t rewrite_items(Kind kind, Stretch rest, Pending& pending, std::string& out) {
    uint64_t count = 0;
    Decoder in(rest.content);
    for (; rest.is_touched(pending) && source_.spend(1); ++rest.first) {
      const bool at_end = rest.first == rest.end;
      if (at_end && !rest.is_last) break;
      const std::string_view start = in.rest();
      Value value;
      if (!at_end && kind == Kind::kObject) in.bytes();
      const std::string_view name = start.substr(0, start.size() - in.remaining());
      if (!at_end) read_value(in, value);
      if (!in.ok()) source_.fail_as_corrupt();
      count += insert_items(kind, rest.first, name, pending, out);
      if (at_end) return count;
      size_t inside = 0;
      while (inside < pending.edits.size() && pending.edits[inside].place[pending.level] == rest.first) ++inside;
      const Pending inner{pending.take(inside), pending.level + 1};
      if (rest.first < pending.removed_until) {
        release(value);
        continue;
      }
      ++count;
      put_raw(out, name);
      inside == 0 ? put_raw(out, value.encoded) : rewrite(value, inner, out);
    }
    put_raw(out, in.rest());
    return count + (rest.end - rest.first);
  }

  // Makes the edit that begins at this item, if there is one. `name` is the encoded name of the item.
  uint64_t insert_items(Kind kind, uint64_t index, std::string_view name, Pending& pending, std::string& out) {
    if (pending.next_index() != index || pending.edits[0].place.size() != pending.level + 1) return 0;
    const Edit& edit = pending.take(1)[0];
    if (index < pending.removed_until) return 0;
    pending.removed_until = index + edit.removed;
    if (edit.keeps_name) put_raw(out, name);
    pack_items(edit.keeps_name ? Kind::kArray : kind, edit.items, out);
    return edit.added;
  }

  static uint64_t rewrite_bytes(const Stretch& bytes, Pending& pending, std::string& out) {
    out += bytes.content;
    if (!pending.edits.empty()) out += pending.take(1)[0].items;
    return out.size();
  }

  uint64_t rewrite_stretch(Kind kind, const Stretch& stretch, Pending& pending, std::string& out) {
    source_.spend_on_bytes(stretch.content.size() / 8);
    return kind == Kind::kString ? rewrite_bytes(stretch, pending, out) : rewrite_items(kind, stretch, pending, out);
  }

  void rewrite(const Value& value, Pending pending, std::string& out) {
    if (value.split) return rewrite_runs(value, pending, out);
    std::string content;
    const uint64_t count = rewrite_stretch(value.kind, {value.content, 0, value.count, true}, pending, content);
    put_packed(value.kind, count, content, out);
  }

  void rewrite_runs(const Value& value, Pending& pending, std::string& out) {
    std::string list;
    uint64_t count = 0, first = 0;
    for (Decoder runs(value.content); !runs.at_end() && source_.spend(1);) {
      const Run run = read_run(runs);
      Stretch stretch{{}, first, first + run.count, runs.at_end()};
      first = stretch.end;
      if (!stretch.is_touched(pending)) {
        put_run(list, run);
        count += run.count;
      } else if (const std::optional<std::string_view> bytes = source_.charge_and_read_piece(run.piece)) {
        stretch.content = *bytes;
        count += rewrite_run(value.kind, run, stretch, pending, list);
      } else {
        skip_edits_in(stretch, pending);
      }
    }
    list.empty() ? put_packed(value.kind, 0, {}, out) : put_container(out, value.kind, true, count, list);
  }

  // The command will run again. Going on only finds the other pieces that it lacks.
  static void skip_edits_in(const Stretch& missing, Pending& pending) {
    while (pending.next_index() < missing.end) {
      const Edit& edit = pending.take(1)[0];
      if (edit.place.size() == pending.level + 1)
        pending.removed_until = std::max(pending.removed_until, edit.place.back() + edit.removed);
    }
  }

  uint64_t rewrite_run(Kind kind, const Run& run, const Stretch& stretch, Pending& pending, std::string& list) {
    std::string content;
    content.reserve(stretch.content.size() + 16);
    const uint64_t count = rewrite_stretch(kind, stretch, pending, content);
    if (content == stretch.content) {
      put_run(list, run);
    } else if (!content.empty() && content.size() <= piece_bytes_) {
      head_.piece_bytes += content.size() - stretch.content.size();
      changes_.written.emplace_back(run.piece, std::move(content));
      put_run(list, {run.piece, count});
    } else {
      remove_piece(run.piece, stretch.content.size());
      // The last run stays full, for values that grow at their end. Others split evenly, and have room afterwards.
      const size_t parts = content.size() / piece_bytes_ + 1;
      cut(kind, content, stretch.is_last ? piece_bytes_ : content.size() / parts + 1, list);
    }
    return count;
  }

  // Appends new items, and splits those that are too large for a piece.
  void pack_items(Kind kind, std::string_view items, std::string& out) {
    Value value;
    for (Decoder in(items); !in.at_end() && source_.spend(1);) {
      if (kind == Kind::kObject) put_bytes(out, in.bytes());
      read_value(in, value);
      if (value.content.size() <= piece_bytes_ || value.kind < Kind::kString) {
        put_raw(out, value.encoded);
        source_.spend_on_bytes(value.encoded.size() / 8);
      } else if (value.kind == Kind::kString) {
        put_packed(value.kind, value.count, value.content, out);
      } else {
        std::string content;
        pack_items(value.kind, value.content, content);
        put_packed(value.kind, value.count, content, out);
      }
      check_growth(out.size());
    }
  }

  // Appends a value whose items are packed. It becomes a list of runs if they do not fit one piece.
  void put_packed(Kind kind, uint64_t count, std::string_view content, std::string& out) {
    if (content.size() <= piece_bytes_)
      return kind == Kind::kString ? put_string(out, content) : put_container(out, kind, false, count, content);
    std::string list;
    cut(kind, content, piece_bytes_, list);
    put_container(out, kind, true, count, list);
  }

  // Writes the content as new pieces. Each ends once it has `goal` bytes, or before it would exceed a piece.
  void cut(Kind kind, std::string_view content, size_t goal, std::string& list) {
    while (!content.empty() && source_.spend_on_bytes(piece_bytes_ / 8)) {
      const auto [bytes, count] = kind == Kind::kString ? std::pair(std::min(goal, content.size()), uint64_t{0})
                                                        : first_items(kind, content, goal);
      put_run(list, {head_.next_piece, kind == Kind::kString ? bytes : count});
      changes_.written.emplace_back(head_.next_piece++, content.substr(0, bytes));
      ++changes_.added_pieces;
      head_.piece_bytes += bytes;
      check_growth(0);
      content.remove_prefix(bytes);
    }
  }

  // Returns the bytes and the number of the items for one piece.
  std::pair<size_t, uint64_t> first_items(Kind kind, std::string_view content, size_t goal) {
    size_t bytes = 0;
    uint64_t count = 0;
    Value value;
    for (Decoder in(content); !in.at_end() && bytes < goal; ++count) {
      if (kind == Kind::kObject) in.bytes();
      read_value(in, value);
      if (count > 0 && content.size() - in.remaining() > piece_bytes_) break;
      bytes = content.size() - in.remaining();
    }
    source_.spend(count);
    return {bytes, count};
  }

  static void put_run(std::string& list, const Run& run) {
    put_varint(list, run.piece);
    put_varint(list, run.count);
  }

  void remove_piece(uint64_t id, size_t bytes) {
    changes_.removed.push_back(id);
    --changes_.added_pieces;
    head_.piece_bytes -= bytes;
  }

  // Frees the pieces of a removed value. The pieces of a string need not be read for that.
  void release(const Value& value) {
    if (value.is_container()) {
      for (Items items(source_, value); items.next();) release(items.value);
    }
    for (Decoder runs(value.split ? value.content : ""); !runs.at_end() && source_.spend(1);) {
      const Run run = read_run(runs);
      remove_piece(run.piece, value.kind == Kind::kString
                                  ? run.count
                                  : source_.charge_and_read_piece(run.piece).value_or("").size());
    }
  }

  Source& source_;
  Head head_;
  const size_t piece_bytes_;
  PieceChanges changes_;
};

}  // namespace

std::string Head::encode() const {
  std::string out;
  out.reserve(2 * kVarintBytesMax + root.size());
  put_varint(out, next_piece);
  put_varint(out, piece_bytes);
  put_raw(out, root);
  return out;
}

std::optional<Head> Head::decode(std::string_view bytes) {
  Decoder in(bytes);
  const Head head{in.varint(), in.varint(), in.rest()};
  Value root;
  read_value(in, root);
  return in.ok() && in.at_end() && head.piece_bytes <= kDocumentBytesMax ? std::optional(head) : std::nullopt;
}

Edit Edit::splice_in_container(Place container, uint64_t index, uint64_t removed, uint64_t added,
                               std::string_view items) {
  container.push_back(static_cast<uint32_t>(index));
  return {std::move(container), removed, added, items};
}

PieceChanges apply_edits(Source& source, const Head& head, std::vector<Edit> edits, size_t piece_bytes) {
  if (edits.size() > 1) {
    std::ranges::stable_sort(edits, [](const Edit& a, const Edit& b) { return a.place < b.place; });
    edits.erase(std::ranges::unique(edits, {}, &Edit::place).begin(), edits.end());
  }
  return Editor(source, head, piece_bytes).run(edits);
}

}  // namespace cairn::server::json
