# Fuzz targets: every parser of bytes that come from a disk, a peer or a client. The presets fuzz and fuzz-fixed build
# them, and scripts/fuzz runs one. Every other preset has a deep test for each, with so many fixed inputs.

# cairn_fuzz(NAME RUNS library... [SOURCES file...])
# SOURCES are named from server/, and are those that the libraries of these presets lack.
function(cairn_fuzz name runs)
  if(NOT CAIRN_FUZZ)
    cairn_add_test(${name} fuzz 10 DEEP AFTER fuzzers_built
      COMMAND env CAIRN_FUZZ_BUILT=1 ${CMAKE_SOURCE_DIR}/scripts/fuzz ${name} --runs ${runs})
    return()
  endif()
  cmake_parse_arguments(ARG "" "" SOURCES ${ARGN})
  list(TRANSFORM ARG_SOURCES PREPEND ${CMAKE_SOURCE_DIR}/server/)
  add_executable(${name} ${name}.cc ${ARG_SOURCES})
  target_link_libraries(${name} PRIVATE ${ARG_UNPARSED_ARGUMENTS})
  target_link_options(${name} PRIVATE -fsanitize=fuzzer)
  cairn_unity(${name})
endfunction()

cairn_fuzz(log_fuzz 5000 cairn_storage cairn_fake_disks)
cairn_fuzz(sst_fuzz 20000 cairn_storage cairn_fake_disks)
cairn_fuzz(manifest_fuzz 5000 cairn_storage cairn_fake_disks)
cairn_fuzz(message_fuzz 20000 cairn_consensus)
cairn_fuzz(yaml_fuzz 2000 cairn_config)
set(walks coordination/clients/keyspace_walk.cc routing/range_walk.cc)
cairn_fuzz(resp_fuzz 8000 cairn_server_core SOURCES ${walks})
cairn_fuzz(collections_fuzz 2000 cairn_server_core SOURCES ${walks})
cairn_fuzz(lua_fuzz 3000 cairn_server_core)
cairn_fuzz(series_fuzz 3000 cairn_server_core)
cairn_fuzz(search_fuzz 3000 cairn_server_core)
cairn_fuzz(json_fuzz 5000 cairn_server_core)
cairn_fuzz(acl_fuzz 3000 cairn_server_core)
cairn_fuzz(rdb_fuzz 2000 cairn_server_core SOURCES transfer/rdb_source.cc transfer/piece.cc transfer/aof_source.cc
           transfer/large_commands.cc transfer/propagated_forms.cc transfer/definitions.cc transfer/module_indexes.cc
           transfer/valkey_compression.cc)
cairn_fuzz(peer_fuzz 10000 cairn_server_core OpenSSL::Crypto SOURCES net/peer_wire.cc routing/forward/relay.cc
  routing/forward/script_texts.cc cluster/wire/frame_sender.cc
  cluster/wire/peer_frames.cc cluster/wire/range_facts.cc cluster/wire/replica_report.cc cluster/wire/snapshot_frames.cc
  cluster/wire/probe_frames.cc ranges/convergent/values/notes.cc ranges/convergent/values/versioned_row.cc)
cairn_fuzz(http_fuzz 20000 cairn_server_core cairn_config cairn::json
  SOURCES http/http_request.cc http/http_guard.cc http/router.cc http/json_schema.cc http/admin_message.cc http/arguments.cc
  http/forwarded_request.cc http/argument_units.cc)

if(CAIRN_FUZZ)
  return()
endif()
cairn_add_build(build_fuzzers fuzzers_built ${CMAKE_SOURCE_DIR}/scripts/build fuzz-fixed)

# cairn_mutations(NAME RUNS library)
# The parsers of bytes from the network also have a test that needs no fuzzing build: their fuzz target is linked with the
# ordinary libraries, and gets so many seeded mutations of its seed inputs.
add_library(cairn_mutations OBJECT mutations.cc)
target_link_libraries(cairn_mutations PRIVATE cairn_base)
cairn_cold(cairn_mutations)
function(cairn_mutations name runs library)
  add_executable(${name}_mutations ${name}_fuzz.cc)
  target_link_libraries(${name}_mutations PRIVATE cairn_mutations ${library})
  cairn_cold(${name}_mutations)
  cairn_unity(${name}_mutations)
  cairn_add_test(${name}_mutations fuzz 2 CI NEEDS ${name}_mutations
    COMMAND ${CMAKE_SOURCE_DIR}/scripts/fuzz ${name}_fuzz --mutations ${runs} $<TARGET_FILE:${name}_mutations>)
endfunction()

cairn_mutations(resp 5000 cairn_server_core)
cairn_mutations(peer 20000 cairn_server_shell)
cairn_mutations(message 100000 cairn_consensus)
cairn_mutations(http 20000 cairn_server_admin)
cairn_mutations(rdb 2000 cairn_server_admin)
cairn_mutations(collections 1000 cairn_server_core)
cairn_mutations(lua 2000 cairn_server_core)
cairn_mutations(json 5000 cairn_server_core)
cairn_mutations(search 3000 cairn_server_core)
cairn_mutations(acl 3000 cairn_server_core)
cairn_mutations(series 3000 cairn_server_core)
