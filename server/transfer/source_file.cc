#include "server/transfer/source_file.h"

#include <fmt/format.h>
#include <zlib.h>

#include <cstdio>
#include <filesystem>
#include <iomanip>
#include <map>
#include <optional>
#include <sstream>

#include "config/text.h"
#include "server/resp/number.h"
#include "server/transfer/rdb_source.h"

namespace cairn::server::transfer {
namespace {
constexpr unsigned kReadBytes = 256U << 10;

Error invalid_source_file_error(const std::string& path, const std::string& reason) {
  return {ErrorCode::kInvalidArgument, path + ": " + reason};
}

bool has_name_of_manifest(std::string_view path) {
  return path.ends_with(".manifest") || path.ends_with(".manifest.gz");
}

Result<std::string> find_aof_manifest(const std::string& path) {
  std::vector<std::string> found;
  std::error_code failed;
  for (std::filesystem::directory_iterator at(path, failed), end; !failed && at != end; at.increment(failed)) {
    const std::string name = at->path().filename();
    if (has_name_of_manifest(name) && !name.starts_with("temp-")) found.push_back(at->path());
  }
  if (found.size() == 1) return found[0];
  return invalid_source_file_error(
      path, found.empty() ? "it is a directory without a manifest. Name the dump.rdb or the appendonlydir"
                          : "it has several manifests. Name one of them");
}

std::string read_first_bytes(gzFile file) {
  std::string text(kReadBytes, '\0');
  gzrewind(file);
  text.resize(static_cast<size_t>(std::max(gzread(file, text.data(), kReadBytes), 0)));
  return text;
}

// People edit a manifest to drop a damaged file, so it is read like any other text.
Result<std::string> read_manifest_text(gzFile file) {
  std::string bytes = read_first_bytes(file);
  int failure = Z_OK;
  gzerror(file, &failure);
  if (failure != Z_OK) return Error{ErrorCode::kIoError, "cannot be read to its end"};
  if (bytes.size() == kReadBytes) return Error{ErrorCode::kInvalidArgument, "has 256 KiB or more"};
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> text(::fmemopen(bytes.data(), bytes.size(), "r"), std::fclose);
  return text ? config::read_text(*text) : Error{ErrorCode::kIoError, "cannot be read"};
}

struct ManifestLine {
  std::string name, type;
  int64_t sequence = 0;
};

// A line is "file NAME seq 1 type b", and may have further pairs. A pair that occurs twice means that lines were
// joined.
std::optional<ManifestLine> parse_manifest_line(const std::string& line) {
  std::map<std::string, std::string> fields;
  std::istringstream words(line);
  for (std::string name, value; words >> name;) {
    if (!(words >> std::quoted(value)) || !fields.emplace(name, value).second) return std::nullopt;
  }
  ManifestLine parsed{fields["file"], fields["type"]};
  if (parsed.name.empty() || parsed.name.contains('/') || !parse_integer(fields["seq"], parsed.sequence) ||
      (parsed.type != "b" && parsed.type != "i" && parsed.type != "h"))
    return std::nullopt;
  return parsed;
}
}  // namespace

Result<SourceFile::Part> SourceFile::open_plain_or_gzip_file(const std::string& path) {
  std::error_code failed;
  const auto status = std::filesystem::status(path, failed);
  if (failed) return invalid_source_file_error(path, failed.message());
  if (!is_regular_file(status))
    return invalid_source_file_error(path, "it is read twice, so it must be a regular file");
  Part part{path, std::filesystem::file_size(path, failed), {gzopen(path.c_str(), "rbe"), gzclose}};
  if (!part.file) return invalid_source_file_error(path, std::generic_category().message(errno));
  gzbuffer(part.file.get(), kReadBytes / 2);
  return part;
}

Result<SourceFile> SourceFile::open(const std::string& path) {
  std::error_code failed;
  SourceFile source;
  source.listed_ = std::filesystem::is_directory(path, failed);
  CAIRN_TRY(const std::string file, source.listed_ ? find_aof_manifest(path) : Result<std::string>(path));
  CAIRN_TRY(const Part part, open_plain_or_gzip_file(file));
  source.listed_ = has_name_of_manifest(file) || read_first_bytes(part.file.get()).starts_with("file ");
  source.listed_ ? void() : source.parts_.push_back(part);
  if (source.listed_) CAIRN_TRY_VOID(source.open_files_in_manifest(part));
  return source;
}

// The base comes first, then the increments; history is left out.
Result<void> SourceFile::open_files_in_manifest(const Part& manifest) {
  const Result<std::string> text = read_manifest_text(manifest.file.get());
  if (!text) return invalid_source_file_error(manifest.path, "the manifest " + text.error().message);
  std::istringstream lines(*text);
  std::map<std::string, int64_t> last_of_type;
  for (std::string line; std::getline(lines >> std::ws, line);) {
    if (line.starts_with('#')) continue;
    const auto refusal = [&](std::string_view why) {
      return invalid_source_file_error(
          manifest.path, fmt::format("this line of the manifest {}: {}", why, quote_and_truncate_name(line)));
    };
    const std::optional<ManifestLine> parsed = parse_manifest_line(line);
    if (!parsed) return refusal("is malformed");
    const auto& [name, type, sequence] = *parsed;
    if (type == "h") continue;
    // Redis refuses these too. Their commands would be applied twice, or in the wrong order.
    if (const auto last = last_of_type.find(type);
        last != last_of_type.end() && (type == "b" || sequence <= last->second))
      return refusal(type == "b" ? "names a second base" : "is repeated or out of order");
    last_of_type[type] = sequence;
    const std::string path = std::filesystem::path(manifest.path).replace_filename(name);
    std::error_code failed;
    const bool packed = !std::filesystem::exists(path, failed) && std::filesystem::exists(path + ".gz", failed);
    CAIRN_TRY(Part part, open_plain_or_gzip_file(packed ? path + ".gz" : path));
    // A file of commands may be empty, but an RDB file has a header even if it has no keys.
    if (name.ends_with(".rdb") && read_first_bytes(part.file.get()).empty())
      return invalid_source_file_error(part.path, "it is empty, so the keys of the base are missing");
    parts_.insert(type == "b" ? parts_.begin() : parts_.end(), std::move(part));
  }
  return parts_.empty() ? invalid_source_file_error(manifest.path, "the manifest names no file") : Result<void>();
}

Result<void> SourceFile::read_all_into_sink(size_t piece_bytes, Sink& sink,
                                            const std::function<void(double)>& progress) {
  double all = 1, before = 0;
  for (const Part& part : parts_) all += static_cast<double>(part.size);
  std::string space(kReadBytes, '\0');
  for (const Part& part : parts_) {
    if (!listed_ && (part.path.ends_with(".incr.aof") || part.path.ends_with(".incr.aof.gz")))
      sink.warn("this is an increment of an append-only file; name its directory to get the base too");
    gzrewind(part.file.get());
    const auto more = [&] {
      const int got = gzread(part.file.get(), space.data(), kReadBytes);
      progress((before + 1 + static_cast<double>(gzoffset(part.file.get()))) / all);
      return std::string_view(space).substr(0, static_cast<size_t>(std::max(got, 0)));
    };
    const FilePlace place = !listed_                  ? FilePlace::kAlone
                            : &part == &parts_.back() ? FilePlace::kLast
                                                      : FilePlace::kInner;
    const Result<void> done = read_rdb(more, piece_bytes, sink, place);
    int failure = Z_OK;
    const std::string why = gzerror(part.file.get(), &failure);  // begins with the path
    if (failure != Z_OK) return Error{ErrorCode::kIoError, failure == Z_ERRNO ? why : why + ", says gzip"};
    if (!done)
      return listed_ || done.error().code == ErrorCode::kCorruption ? with_context(done.error(), part.path) : done;
    before += static_cast<double>(part.size);
  }
  return {};
}

}  // namespace cairn::server::transfer
