# The part of the server that has no sockets and no threads: it runs unchanged inside the simulator.
set(core_folders resp lua commands prometheus call session)
if(NOT CAIRN_FUZZ)  # A fuzz target names the few files that it needs of these.
  list(APPEND core_folders replica cluster ranges routing coordination node)
endif()
file(GLOB node_admin CONFIGURE_DEPENDS node/node_*.cc node/footprint.cc)
file(GLOB cuts CONFIGURE_DEPENDS coordination/cut/*.cc)
list(FILTER cuts EXCLUDE REGEX "key_pages")  # Every key of a backup runs through this file.
cairn_library(cairn_server_core
  DIRS ${core_folders}
  COLD commands/info coordination/feed coordination/moves session/answers cluster/backups cluster/zones cluster/planner cluster/status node/duties node/membership node/migration
    ${cuts} ${node_admin}
  UNITS "commands/json commands/bloom commands/search commands/series" "commands resp lua prometheus" "session call replica"
    coordination
  PLANTED_UNITS "ranges cluster coordination node"
  DEPS cairn_base cairn_storage cairn_consensus cairn_sharding LIBS OpenSSL::Crypto cairn::lua
  cairn::snappy cairn::protozero cairn::re2 cairn::utf8proc cairn::boost_json ZOO)

if(NOT CAIRN_FUZZ)
  file(GLOB_RECURSE shell_sources CONFIGURE_DEPENDS observe/*.cc runtime/*.cc tls/*.cc net/*.cc)
  add_library(cairn_server_shell STATIC ${shell_sources})
  target_compile_definitions(cairn_server_shell PUBLIC BOOST_ASIO_SEPARATE_COMPILATION BOOST_BEAST_SEPARATE_COMPILATION
    BOOST_ASIO_NO_DEPRECATED BOOST_ASIO_DISABLE_BOOST_DATE_TIME)
  target_link_libraries(cairn_server_shell PUBLIC cairn_server_core cairn_config cairn::spdlog cairn::uring
    OpenSSL::SSL OpenSSL::Crypto Threads::Threads)
  cairn_unity(cairn_server_shell)

  file(GLOB embedded RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS admin/schemas/*.json admin/console/*.* cli/lab/page/*.*)
  file(GLOB pages RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS cli/pages/*.*)
  file(GLOB_RECURSE manual RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/docs/*.md
    ${CMAKE_SOURCE_DIR}/docs/*.svg)
  list(APPEND embedded ${pages} ${manual})
  set(embedded_files ${embedded})
  list(JOIN embedded "," embedded)
  add_custom_command(OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/embedded.cc
    COMMAND ${CMAKE_COMMAND} -DOUT=${CMAKE_CURRENT_BINARY_DIR}/embedded.cc -DHEADER=server/http/embedded.h
      -DBASE=${CMAKE_CURRENT_SOURCE_DIR} "-DITEMS=${embedded}" -P ${CMAKE_SOURCE_DIR}/cmake/EmbedText.cmake
    DEPENDS ${embedded_files} ${CMAKE_SOURCE_DIR}/cmake/EmbedText.cmake VERBATIM)
  file(GLOB_RECURSE admin_sources CONFIGURE_DEPENDS http/*.cc admin/*.cc daemon/*.cc cli/*.cc client/*.cc transfer/*.cc
    backup/*.cc)
  add_library(cairn_server_admin STATIC ${admin_sources} ${CMAKE_CURRENT_BINARY_DIR}/embedded.cc)
  target_link_libraries(cairn_server_admin PUBLIC cairn_server_shell cairn::json cairn::cli11 cairn::yaml
    cairn::zlib cairn::curl)
  cairn_cold(cairn_server_admin)
  cairn_unity(cairn_server_admin cli "transfer backup client")

  add_executable(cairnd main.cc)
  cairn_link_node(cairnd cairn_server_shell cairn_server_core cairn_server_admin)
  if(CAIRN_PORTABLE)
    set_target_properties(cairnd PROPERTIES CAIRN_PORTABLE ON)
    target_sources(cairnd PRIVATE portable/arc4random.cc portable/fmt_library.cc)
    # libgcc stays shared, because its archive needs glibc 2.35.
    target_link_options(cairnd PRIVATE -static-libstdc++)
    if(TARGET cairn::jemalloc)  # Cairn refers to it only weakly, which takes nothing out of an archive.
      target_link_options(cairnd PRIVATE LINKER:-u,mallctl)
    endif()
  endif()
endif()
