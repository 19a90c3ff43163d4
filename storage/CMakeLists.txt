cairn_library(cairn_storage DIRS io log memtable sstable version compaction cache census tablet UNITS "compaction version log"
  DEPS cairn_base LIBS cairn::lz4 cairn::zstd Threads::Threads ZOO)
