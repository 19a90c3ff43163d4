#include "server/transfer/source_file.h"

#include <fmt/format.h>
#include <zlib.h>

#include <filesystem>

#include "server/transfer/rdb_source.h"

namespace cairn::server::transfer {
namespace {
constexpr unsigned kReadBytes = 256U << 10;

std::string about_directory(const std::string& path) {
  std::error_code failed;
  for (std::filesystem::directory_iterator at(path, failed), end; !failed && at != end; at.increment(failed)) {
    if (at->path().extension() == ".manifest")
      return fmt::format("it is a directory of append-only files. {}", kAofAdvice);
  }
  return "it is a directory. Name an RDB file, such as the dump.rdb of Redis";
}
}  // namespace

Result<SourceFile> SourceFile::open(const std::string& path) {
  const auto wrong = [&](const std::string& why) { return Error{ErrorCode::kInvalidArgument, path + ": " + why}; };
  std::error_code failed;
  const auto status = std::filesystem::status(path, failed);
  if (failed) return wrong(failed.message());
  if (is_directory(status)) return wrong(about_directory(path));
  if (!is_regular_file(status)) return wrong("it is read twice, so it must be a regular file");
  SourceFile source;
  source.path_ = path;
  source.size_ = std::filesystem::file_size(path, failed);
  source.file_.reset(gzopen(path.c_str(), "rbe"), gzclose);
  if (!source.file_) return wrong(std::generic_category().message(errno));
  gzbuffer(source.file_.get(), kReadBytes / 2);
  return source;
}

Result<void> SourceFile::read(size_t piece_bytes, Sink& sink, const std::function<void(double)>& progress) {
  gzrewind(file_.get());
  std::string space(kReadBytes, '\0');
  const auto more = [&] {
    const int got = gzread(file_.get(), space.data(), kReadBytes);
    progress(static_cast<double>(gzoffset(file_.get())) / static_cast<double>(std::max<uint64_t>(size_, 1)));
    return std::string_view(space).substr(0, static_cast<size_t>(std::max(got, 0)));
  };
  const Result<void> done = read_rdb(more, piece_bytes, sink);
  int failure = Z_OK;
  const std::string why = gzerror(file_.get(), &failure);  // begins with the path
  if (failure != Z_OK) return Error{ErrorCode::kIoError, failure == Z_ERRNO ? why : why + ", says gzip"};
  return done || done.error().code != ErrorCode::kCorruption ? done : with_context(done.error(), path_);
}

}  // namespace cairn::server::transfer
