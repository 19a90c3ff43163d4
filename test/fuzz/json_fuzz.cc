// The input is three lines: JSON text, a path, and a value. What the parser takes prints as text that reads back the
// same. The value then replaces what the path names, once in one piece and once in tiny ones, with the same result.
// The bytes are also walked as a damaged piece.
#include <map>
#include <string>

#include "server/commands/json/editor.h"
#include "server/commands/json/printer.h"
#include "server/commands/json/text_parser.h"
#include "test/fuzz/check.h"

namespace cairn::server::json {
namespace {

using fuzz::check;

constexpr size_t kLargePiece = 65'536;

struct Pieces {
  std::string head = Head{.root = {"\0", 1}}.encode();
  std::map<uint64_t, std::string> rows;
};

class PieceSource final : public Source {
 public:
  PieceSource(WorkBudget& work, const Pieces& pieces) : Source(work), pieces_(pieces) {}

 private:
  PieceState read_piece(uint64_t id, std::string_view& bytes) override {
    const auto found = pieces_.rows.find(id);
    if (found == pieces_.rows.end()) return PieceState::kAbsent;
    bytes = found->second;
    return PieceState::kFound;
  }

  const Pieces& pieces_;
};

// False: a limit has ended the command.
bool replace(Pieces& pieces, std::span<const Step> steps, const Parsed& value, size_t piece_bytes) {
  WorkBudget work(200'000);
  PieceSource source(work, pieces);
  const Head head = Head::decode(pieces.head).value();
  std::vector<Edit> edits;
  visit_matches(source, decode_json_value(head.root), steps, [&](const Value& /*match*/, const Place& place) {
    edits.push_back(Edit::replacement(place, value.bytes));
    return edits.size() < 100;
  });
  PieceChanges changes = apply_edits(source, head, std::move(edits), piece_bytes);
  check(!source.error().contains("unknown format"), "an edit has met a damaged piece");
  if (!source.complete()) return false;
  for (const uint64_t id : changes.removed) check(pieces.rows.erase(id) == 1, "an absent piece is removed");
  for (auto& [id, bytes] : changes.written) pieces.rows[id] = std::move(bytes);
  pieces.head = std::move(changes.head);
  return true;
}

std::string printed(const Pieces& pieces) {
  WorkBudget work;
  PieceSource source(work, pieces);
  return to_json_text(source, decode_json_value(Head::decode(pieces.head).value().root));
}

void walk_damaged(std::string_view bytes) {
  Pieces pieces{std::string(2, '\0').append(bytes), {{0, std::string(bytes)}}};
  WorkBudget work(20'000);
  PieceSource source(work, pieces);
  if (const auto head = Head::decode(pieces.head)) to_json_text(source, decode_json_value(head->root));
}

void check_lines(std::string_view bytes) {
  walk_damaged(bytes);
  const auto next_line = [&] {
    const std::string_view line = bytes.substr(0, bytes.find('\n'));
    bytes.remove_prefix(std::min(bytes.size(), line.size() + 1));
    return line;
  };
  const Result<Parsed> document = parse_json_text(next_line());
  const Result<Path> path = Path::parse(next_line());
  const Result<Parsed> value = parse_json_text(bytes);
  Pieces whole, tiny;
  if (!document || !replace(whole, {}, *document, kLargePiece) || !replace(tiny, {}, *document, 5)) return;
  const Result<Parsed> again = parse_json_text(printed(tiny));
  check(again && again->bytes == document->bytes, "the printed text reads back as another value");
  if (path && value && replace(whole, path->steps, *value, kLargePiece) && replace(tiny, path->steps, *value, 5))
    check(printed(whole) == printed(tiny), "the size of the pieces changes the result");
}

}  // namespace
}  // namespace cairn::server::json

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  cairn::server::json::check_lines(std::string(data, data + size));
  return 0;
}
