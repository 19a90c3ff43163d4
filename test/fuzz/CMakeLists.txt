# Fuzz targets: every parser of bytes that come from a disk, a peer or a client. Preset `fuzz`; scripts/fuzz runs one.
if(CAIRN_FUZZ)
  function(cairn_fuzz name)
    add_executable(${name} ${name}.cc)
    target_link_libraries(${name} PRIVATE ${ARGN})
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    set_property(GLOBAL APPEND PROPERTY CAIRN_FUZZ_TARGETS ${name})
  endfunction()

  cairn_fuzz(log_fuzz cairn_storage)
  cairn_fuzz(sst_fuzz cairn_storage)
  cairn_fuzz(manifest_fuzz cairn_storage)
  cairn_fuzz(message_fuzz cairn_consensus)
  cairn_fuzz(resp_fuzz cairn_server_core)
  cairn_fuzz(collections_fuzz cairn_server_core)
  cairn_fuzz(lua_fuzz cairn_server_core)
  cairn_fuzz(series_fuzz cairn_server_core)
  cairn_fuzz(search_fuzz cairn_server_core)
  cairn_fuzz(acl_fuzz cairn_server_core)
  cairn_fuzz(rdb_fuzz cairn_server_core)
  target_sources(rdb_fuzz PRIVATE ${CMAKE_SOURCE_DIR}/server/transfer/rdb_source.cc ${CMAKE_SOURCE_DIR}/server/transfer/piece.cc
    ${CMAKE_SOURCE_DIR}/server/transfer/aof_source.cc)
  # The framing of the peer protocol stands beside the sockets, but needs none.
  cairn_fuzz(peer_fuzz cairn_server_core OpenSSL::Crypto)
  target_sources(peer_fuzz PRIVATE ${CMAKE_SOURCE_DIR}/server/net/peer_wire.cc)

  cairn_fuzz(yaml_fuzz cairn_config)
  # What stands between the socket of the admin API and its handlers.
  cairn_fuzz(http_fuzz cairn_server_core nlohmann_json::nlohmann_json)
  set(http ${CMAKE_SOURCE_DIR}/server/http)
  target_sources(http_fuzz PRIVATE ${http}/http_request.cc ${http}/http_guard.cc ${http}/router.cc ${http}/json_schema.cc
    ${http}/admin_message.cc)

  get_property(targets GLOBAL PROPERTY CAIRN_FUZZ_TARGETS)
  list(JOIN targets "\n" lines)
  file(WRITE ${CMAKE_BINARY_DIR}/fuzz_targets.txt "${lines}\n")
endif()
