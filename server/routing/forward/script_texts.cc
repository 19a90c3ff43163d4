#include "server/routing/forward/script_texts.h"

#include <algorithm>

#include "server/call/internal_commands.h"
#include "server/cluster/wire/frame_codec.h"
#include "server/cluster/wire/transport.h"
#include "server/commands/keys.h"
#include "server/commands/scripting/script_call.h"

namespace cairn::server {
namespace {
constexpr size_t kShaBytes = 40;

// A script's source text, and the index of the command argument that contains it.
struct PlacedText {
  size_t word = 0;
  std::string_view sha, text;
};

// Finds the script texts that are worth caching, in a script command or in the commands of an EXEC or of a forwarded
// batch.
std::vector<PlacedText> find_cacheable_script_texts(const CommandSpec& spec, Argv argv) {
  std::vector<PlacedText> texts;
  const auto add = [&texts](size_t word, Argv script) {
    const auto call = ScriptCall::parse(script);
    if (call && call->program.sha.size() == kShaBytes && call->program.text.size() >= kNamedTextBytesMin)
      texts.emplace_back(word, call->program.sha, call->program.text);
  };
  const bool is_batch = &spec == &kCoordinateWritesCommand || &spec == &kCoordinateReadsCommand;
  if (!is_exec(spec) && !is_batch) {
    if (is_internal_script_command(argv.front())) add(ScriptCall::kTextAt, argv);
    return texts;
  }
  std::vector<std::string_view> words;
  for (size_t at = is_batch ? 3 : 2; at < argv.size(); ++at) {
    if (argv[at].size() >= kNamedTextBytesMin && read_words(argv[at], words) &&
        is_internal_script_command(words.front()))
      add(at, words);
  }
  return texts;
}
}  // namespace

std::string ScriptTextFrame::encode() const {
  std::string out = begin(FrameKind::kScriptText);
  put_u8(out, forgets_others ? 1 : 0);
  put_bytes(out, sha);
  put_bytes(out, text);
  return out;
}

std::optional<ScriptTextFrame> ScriptTextFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kScriptText)) return std::nullopt;
  const ScriptTextFrame f{in.u8() != 0, in.bytes(), in.bytes()};
  if (f.sha.size() != kShaBytes || f.text.size() < kNamedTextBytesMin || f.text.size() > kLargeFrameBytes)
    return std::nullopt;
  return finish(in, f);
}

std::string ForwardWithoutTextsFrame::encode() const {
  std::string out = begin(FrameKind::kForwardWithoutTexts);
  out.reserve(kVarintBytesMax + gaps.size() * (kShaBytes + kVarintBytesMax) + inner.size());
  put_varint(out, gaps.size());
  for (const Gap& gap : gaps) {
    put_varint(out, gap.word);
    put_varint(out, gap.offset);
    put_bytes(out, gap.sha);
  }
  return out += inner;
}

std::optional<ForwardWithoutTextsFrame> ForwardWithoutTextsFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kForwardWithoutTexts)) return std::nullopt;
  ForwardWithoutTextsFrame f;
  for (uint64_t left = count(in); left > 0 && in.ok(); --left) f.gaps.push_back({in.varint(), in.varint(), in.bytes()});
  f.inner = in.rest();
  return in.ok() ? std::optional(std::move(f)) : std::nullopt;
}

std::vector<std::string> SentScriptTexts::encode_with_cached_texts(NodeId peer, const CommandSpec& spec,
                                                                   const ForwardFrame& command) {
  const std::vector<PlacedText> texts = find_cacheable_script_texts(spec, command.argv);
  if (texts.empty()) return {};
  Peer& sent = peers_[peer];
  size_t new_bytes = 0;
  for (const PlacedText& placed : texts) new_bytes += sent.shas.contains(placed.sha) ? 0 : placed.text.size();
  if (sent.bytes + new_bytes > kPeerTextBytesMax) sent = {};

  std::vector<std::string> frames;
  ForwardFrame rest = command;
  ForwardWithoutTextsFrame outer;
  std::vector<std::string> shortened;
  shortened.reserve(texts.size());  // `rest` points into them.
  for (const auto& [word, sha, text] : texts) {
    if (!sent.shas.contains(sha)) {
      frames.push_back(ScriptTextFrame{sent.shas.empty(), sha, text}.encode());
      sent.shas.emplace(sha);
      sent.bytes += text.size();
    }
    const std::string_view whole = command.argv[word];
    const auto offset = static_cast<size_t>(text.data() - whole.data());
    outer.gaps.push_back({word, offset, sha});
    rest.argv[word] = shortened.emplace_back(whole.substr(0, offset)).append(whole.substr(offset + text.size()));
  }
  const std::string inner = rest.encode();
  outer.inner = inner;
  frames.push_back(outer.encode());
  return frames;
}

void ReceivedScriptTexts::cache_script_text(NodeId peer, const ScriptTextFrame& frame) {
  if (frame.forgets_others || peers_[peer].bytes + frame.text.size() > kPeerTextBytesMax) drop_texts_of_peer(peer);
  Peer& kept = peers_[peer];
  if (!kept.texts.try_emplace(std::string(frame.sha), std::string(frame.text)).second) return;
  kept.bytes += frame.text.size();
  bytes_ += frame.text.size();
}

std::shared_ptr<LongCommand> ReceivedScriptTexts::restore_script_texts(
    NodeId peer, Argv words, std::span<const ForwardWithoutTextsFrame::Gap> gaps) const {
  const auto kept = peers_.find(peer);
  if (kept == peers_.end()) return nullptr;
  size_t own_bytes = 0;
  for (const std::string_view word : words) own_bytes += word.size();
  auto command = std::make_shared<LongCommand>(own_bytes);
  command->reserve(words.size());
  for (size_t at = 0; at < words.size(); ++at) {
    if (gaps.empty() || gaps.front().word != at) {
      command->add(words[at]);
      continue;
    }
    const auto text = kept->second.texts.find(gaps.front().sha);
    const uint64_t offset = gaps.front().offset;
    if (text == kept->second.texts.end() || offset > words[at].size() || command->bytes() > kLargeFrameBytes)
      return nullptr;
    if (words[at].empty()) {
      command->add_shared(text->second);
    } else {
      command->add_shared(SharedBytes(std::string(words[at]).insert(offset, text->second.view())));
    }
    gaps = gaps.subspan(1);
  }
  return gaps.empty() ? command : nullptr;
}

void ReceivedScriptTexts::drop_texts_of_peer(NodeId peer) {
  if (const auto kept = peers_.extract(peer)) bytes_ -= kept.mapped().bytes;
}

}  // namespace cairn::server
