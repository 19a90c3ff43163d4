// The configuration file: YAML, with errors that say what is wrong with a line rather than what the parser made of it.
#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <numeric>
#include <sstream>

#include "config/line_slips.h"
#include "config/sources.h"
#include "config/text.h"

namespace cairn::config {
namespace {

constexpr const char* kNeedsQuotes = ", which means something in YAML: put the value in quotes";

std::string escape_in_backticks(std::string_view name) { return "`" + visible(name) + "`"; }

// Describes a common YAML mistake in the line, or returns an empty string if it recognizes none.
std::string describe_yaml_mistake(const std::string& line) {
  const size_t begin = line.find_first_not_of(" \t");
  if (begin == std::string::npos || line[begin] == '#') return "";
  if (line.substr(0, begin).find('\t') != std::string::npos) return "is indented with a tab; YAML takes only blanks";
  const std::string_view rest = std::string_view(line).substr(begin);
  if (rest.starts_with("```")) return "is Markdown: take the lines with ``` away";
  std::string_view bytes;
  if (const std::string odd = describe_unusual_whitespace(rest, bytes); !odd.empty())
    return "has " + odd + ": write a plain blank";
  if (rest.find("\uFF1A") != std::string_view::npos) return "has a full-width colon (U+FF1A): write a plain one";
  const size_t colon = rest.find(':');
  const std::string name(rest.substr(0, colon));
  if (colon != std::string_view::npos && colon + 1 < rest.size() && rest[colon + 1] != ' ' &&
      (find_key(name) != nullptr || is_group(name) || line.starts_with(' '))) {
    return "needs a blank behind the colon";
  }
  return "";
}

// Where the content of a document begins.
struct Document final : YAML::EventHandler {
  int line = -1;  // Stays -1 for an empty document.
  void see(const YAML::Mark& mark) { line = line < 0 ? mark.line : line; }
  void OnDocumentStart(const YAML::Mark&) override {}
  void OnDocumentEnd() override {}
  void OnNull(const YAML::Mark&, YAML::anchor_t) override {}
  void OnAlias(const YAML::Mark& mark, YAML::anchor_t) override { see(mark); }
  void OnScalar(const YAML::Mark& mark, const std::string&, YAML::anchor_t, const std::string&) override { see(mark); }
  void OnSequenceStart(const YAML::Mark& mark, const std::string&, YAML::anchor_t, YAML::EmitterStyle::value) override {
    see(mark);
  }
  void OnSequenceEnd() override {}
  void OnMapStart(const YAML::Mark& mark, const std::string&, YAML::anchor_t, YAML::EmitterStyle::value) override {
    see(mark);
  }
  void OnMapEnd() override {}
};

class File {
 public:
  File(NodeConfig& config, std::string path, std::string text)
      : config_(config), path_(std::move(path)), text_(std::move(text)) {
    std::stringstream in(text_);
    for (std::string line; std::getline(in, line);) lines_.push_back(line);
  }

  Result<void> read() {
    try {  // yaml-cpp throws; no exception leaves this function
      const YAML::Node root = YAML::Load(text_);
      check_extra_documents();
      if (root.IsNull()) return {};
      if (!root.IsMap()) return no_mapping(root);
      CAIRN_TRY_VOID(walk(root, ""));
      look_into_comments();
      return {};
    } catch (const YAML::Exception& error) {
      return explain(error);
    }
  }

 private:
  std::string line(std::ptrdiff_t number) const { return path_ + ":" + std::to_string(number + 1); }

  // Reports further YAML documents in the file, because only the first one is read.
  void check_extra_documents() {
    constexpr int kDocumentsMax = 16;  // After an unexpected comma, the parser would yield documents forever.
    const auto more = [&](int at) { doubt(config_, invalid(line(at), "a second document is here, and is not read")); };
    std::istringstream in(text_);
    try {
      YAML::Parser parser(in);
      for (int i = 0; i < kDocumentsMax; ++i) {
        Document document;
        if (!parser.HandleNextDocument(document)) return;
        if (i > 0 && document.line >= 0) return more(document.line);
      }
    } catch (const YAML::Exception& error) {
      more(error.mark.line);
    }
  }

  void look_into_comments() {
    for (const KeyInComment& found : find_keys_swallowed_by_comments(lines_)) {
      const auto is_set = [&](const auto& origin) {
        return origin.second != kDefault && (origin.first == found.name || origin.first.starts_with(found.name + "."));
      };
      if (std::ranges::any_of(config_.origins, is_set)) continue;
      doubt(config_,
            invalid(line(static_cast<std::ptrdiff_t>(found.line)),
                    escape_in_backticks(found.name) + " is part of a comment here; is a line end missing before it?"));
    }
  }

  // Rejects a value that continues over later settings. This applies even to a node that has run with the file before,
  // because those settings are silently ignored.
  Result<void> check_ends_in_its_line(const YAML::Node& value, const std::string& name) {
    const YAML::Mark mark = value.Mark();
    if (mark.line < 0 || static_cast<size_t>(mark.line) >= lines_.size()) return {};
    const std::string_view text = lines_[static_cast<size_t>(mark.line)];
    const ValueEnd end = classify_yaml_value_end(
        text.substr(std::min(static_cast<size_t>(std::max(mark.column, 0)), text.size())), value.Scalar());
    if (end == ValueEnd::kInItsLine) return {};
    const Error error =
        invalid(line(mark.line),
                escape_in_backticks(name) + (end == ValueEnd::kOpenQuote
                                                 ? " lacks its closing quote in this line, and takes in the next lines"
                                                 : " continues on the next line; is a # or a colon missing there?"));
    if (end == ValueEnd::kOpenQuote && (value.Scalar().contains(": ") || value.Scalar().contains(":\n"))) return error;
    doubt(config_, error);
    return {};
  }

  Error explain(const YAML::Exception& error) const {
    const auto stumbled = static_cast<size_t>(std::max(error.mark.line, 0));
    std::vector<size_t> order(lines_.size());  // The mistake is on the line that the parser reports, or earlier.
    std::iota(order.begin(), order.end(), 0);
    if (stumbled < order.size()) std::rotate(order.begin(), order.begin() + static_cast<long>(stumbled), order.end());
    for (const size_t i : order) {
      if (const std::string why = describe_yaml_mistake(lines_[i]); !why.empty()) {
        return invalid(line(static_cast<std::ptrdiff_t>(i)), "the line " + why);
      }
    }
    std::string hint;
    if (error.msg == YAML::ErrorMsg::MAP_VALUE || error.msg == YAML::ErrorMsg::END_OF_MAP ||
        error.msg == YAML::ErrorMsg::END_OF_MAP_FLOW) {
      hint = "; is a line indented unlike its neighbours, or a value with a colon not in quotes?";
    }
    if (error.msg == YAML::ErrorMsg::UNKNOWN_TOKEN || error.msg.starts_with(YAML::ErrorMsg::UNKNOWN_ANCHOR)) {
      hint = "; does a value begin with @, %, ` or *, and is not in quotes?";
    }
    return invalid(line(error.mark.line), "this is not YAML: " + visible(error.msg) + hint);
  }

  Error no_mapping(const YAML::Node& root) const {
    const std::string why = describe_yaml_mistake(lines_[static_cast<size_t>(root.Mark().line)]);
    if (root.IsScalar() && !why.empty()) return invalid(line(root.Mark().line), "the line " + why);
    return invalid(line(root.Mark().line), "the file must be a mapping of keys to values, as in `data_dir: data`");
  }

  Result<void> walk(const YAML::Node& node, const std::string& prefix) {
    for (const auto& item : node) {
      const std::string where = line(item.first.Mark().line);
      if (!item.first.IsScalar()) return invalid(where, "a key must be plain text");
      const std::string name = prefix.empty() ? item.first.Scalar() : prefix + "." + item.first.Scalar();
      const KeySpec* key = find_key(name);
      if (key != nullptr) {
        CAIRN_TRY_VOID(take(*key, item.second, item.first.Mark().line));
      } else if (!is_group(name)) {
        return unknown_key(where, name);
      } else if (item.second.IsMap()) {
        CAIRN_TRY_VOID(walk(item.second, name));
      } else if (!item.second.IsNull()) {  // null: all of its keys are comments
        const std::ptrdiff_t at = item.second.Mark().line;
        if (const std::string why =
                item.second.IsScalar() ? describe_yaml_mistake(lines_[static_cast<size_t>(at)]) : "";
            !why.empty()) {
          return invalid(line(at), "the line " + why);
        }
        return invalid(where,
                       escape_in_backticks(name) + " is a group: its keys go below it, indented, each as `key: value`");
      }
    }
    return {};
  }

  Result<void> take(const KeySpec& key, const YAML::Node& value, int at) {
    const std::string name(key.name), where = line(at);
    // The file is the first source, so a setting that already has a value is a duplicate.
    if (config_.origins[name] != kDefault)
      return invalid(where, escape_in_backticks(name) + " stands here for the second time");
    if (value.IsSequence() && key.several) {
      std::string all;
      for (const YAML::Node& item : value) {
        if (!item.IsScalar()) return invalid(where, escape_in_backticks(name) + " has an item that is no plain text");
        CAIRN_TRY_VOID(check_ends_in_its_line(item, name));
        all += (all.empty() ? "" : ", ") + item.Scalar();
      }
      return set_key(config_, name, all, where);
    }
    if (!value.IsScalar()) return no_scalar(key, value, at);
    CAIRN_TRY_VOID(check_ends_in_its_line(value, name));
    for (const std::string& what : warnings_about(value, at))
      doubt(config_, invalid(where, escape_in_backticks(name) + " " + what));
    return set_key(config_, name, value.Scalar(), where);
  }

  Error no_scalar(const KeySpec& key, const YAML::Node& value, int at) const {
    const char sign = first_value_char(at);
    if (sign == '{' || sign == '[' || sign == '&') {
      return invalid(line(at), escape_in_backticks(key.name) + " begins with " + sign + kNeedsQuotes);
    }
    const char* why = value.IsMap()        ? " is one value, and has no keys below it"
                      : value.IsSequence() ? " is a list here, but takes one value"
                                           : " has no value; take the line away for the default";
    return invalid(line(at), escape_in_backticks(key.name) + why + "; allowed: " + std::string(key.range));
  }

  // Returns warnings for a value that probably differs from what its author intended.
  std::vector<std::string> warnings_about(const YAML::Node& value, int at) const {
    const std::string& text = value.Scalar();
    const bool plain = value.Tag() == "?";
    std::vector<std::string> found;
    if (value.Tag().size() > 1 && value.Tag().front() == '!') {
      found.push_back(std::string("begins with !") + kNeedsQuotes);
    }
    std::string_view bytes;
    if (const std::string odd = describe_unusual_whitespace(text, bytes);
        !odd.empty() && appears_literally(static_cast<size_t>(at), bytes)) {
      found.push_back("has " + odd + "; if it is meant, write it as \"\\uXXXX\"");
    }
    if (plain && has_typographic_quotes(text)) {
      found.emplace_back("is in typographic quotes, which YAML takes for a part of the value; write \" or '");
    }
    if (!plain && text.ends_with('\n') && block(value.Mark())) {
      found.emplace_back("ends in a line end because of the | or > before it; write the value behind the colon");
    }
    return found;
  }

  // Returns the first character of the value on line `at`, or '\0' if the line has no value.
  char first_value_char(int at) const {
    const std::string& text = lines_[static_cast<size_t>(at)];
    const size_t colon = text.find(": ");
    const size_t first = colon == std::string::npos ? colon : text.find_first_not_of(' ', colon + 1);
    return first == std::string::npos ? '\0' : text[first];
  }

  // Whether `bytes` stand in the file as they are, and not as an escape.
  bool appears_literally(size_t first_line, std::string_view bytes) const {
    return std::any_of(lines_.begin() + static_cast<std::ptrdiff_t>(std::min(first_line, lines_.size())), lines_.end(),
                       [&](const std::string& line) { return line.find(bytes) != std::string::npos; });
  }

  bool block(const YAML::Mark& mark) const {
    if (mark.line < 0 || static_cast<size_t>(mark.line) >= lines_.size()) return false;
    const std::string& line = lines_[static_cast<size_t>(mark.line)];
    const auto at = static_cast<size_t>(std::max(mark.column, 0));
    return at < line.size() && (line[at] == '|' || line[at] == '>');
  }

  NodeConfig& config_;
  const std::string path_;
  const std::string text_;
  std::vector<std::string> lines_;
};

}  // namespace

Result<void> read_file(NodeConfig& config, const std::string& path) {
  const auto text = read_text(path);
  if (!text) return invalid(path, text.error().message);
  return File(config, path, *text).read();
}

}  // namespace cairn::config
