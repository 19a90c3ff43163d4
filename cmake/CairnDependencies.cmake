# Finds the external libraries. docs/dependencies.md says why each one is used.
#
# A portable cairnd contains all of them except OpenSSL and the C library. That needs static archives which require no newer
# glibc than 2.34, and Debian 12 has such archives. The tests use the shared libraries, except for Lua.
cmake_host_system_information(RESULT host QUERY DISTRIB_INFO)
set(can_be_portable OFF)
if("${host_ID} ${host_VERSION_ID}" STREQUAL "debian 12" AND NOT CAIRN_SANITIZE AND NOT CAIRN_FUZZ)
  set(can_be_portable ON)
endif()
option(CAIRN_PORTABLE "Link the libraries into cairnd, so that it starts on other distributions" ${can_be_portable})

# Everything that is missing is reported in one message, so that one command can install it.
set(missing_libraries)
set(CAIRN_STATIC_PACKAGES)  # The package and the tarball get the licences of these.

# cairn_find_library(NAME PACKAGE HEADER [NAMES library...] [ARCHIVE file])
# Defines the target cairn::NAME. PACKAGE is its name in Debian. ARCHIVE replaces the library in a program with the
# property CAIRN_PORTABLE.
function(cairn_find_library name package header)
  cmake_parse_arguments(ARG "" ARCHIVE NAMES ${ARGN})
  string(TOUPPER CAIRN_${name} prefix)
  find_path(${prefix}_INCLUDE_DIR ${header})
  set(library)
  if(ARG_NAMES)
    find_library(${prefix}_LIBRARY NAMES ${ARG_NAMES})
    set(library ${${prefix}_LIBRARY})
  endif()
  if(NOT ${prefix}_INCLUDE_DIR OR (ARG_NAMES AND NOT library))
    set(missing_libraries ${missing_libraries} ${package} PARENT_SCOPE)
    return()
  endif()
  if(CAIRN_PORTABLE AND ARG_ARCHIVE)
    find_library(${prefix}_ARCHIVE ${ARG_ARCHIVE})
    if(NOT ${prefix}_ARCHIVE)
      message(FATAL_ERROR "A portable cairnd needs ${ARG_ARCHIVE}. Configure with -DCAIRN_PORTABLE=OFF to use shared libraries.")
    endif()
    set(library $<IF:$<BOOL:$<TARGET_PROPERTY:CAIRN_PORTABLE>>,${${prefix}_ARCHIVE},${library}>)
    set(CAIRN_STATIC_PACKAGES ${CAIRN_STATIC_PACKAGES} ${package} PARENT_SCOPE)
  endif()
  add_library(cairn::${name} INTERFACE IMPORTED)
  target_include_directories(cairn::${name} INTERFACE ${${prefix}_INCLUDE_DIR})
  target_link_libraries(cairn::${name} INTERFACE ${library})
endfunction()

cairn_find_library(cli11 libcli11-dev CLI/CLI.hpp)
cairn_find_library(curl libcurl4-openssl-dev curl/curl.h)  # A node loads the library when it first needs S3.
cairn_find_library(fmt libfmt-dev fmt/format.h NAMES fmt)
cairn_find_library(json nlohmann-json3-dev nlohmann/json.hpp)
cairn_find_library(lua liblua5.1-0-dev lua5.1/lua.h NAMES lua5.1-c++ lua5.1 lua-5.1 lua)
cairn_find_library(lz4 liblz4-dev lz4.h NAMES lz4 ARCHIVE liblz4.a)
cairn_find_library(protozero libprotozero-dev protozero/pbf_reader.hpp)
cairn_find_library(re2 libre2-dev re2/re2.h NAMES re2 ARCHIVE libre2.a)
cairn_find_library(snappy libsnappy-dev snappy.h NAMES snappy ARCHIVE libsnappy.a)
cairn_find_library(spdlog libspdlog-dev spdlog/spdlog.h)  # One file uses it, so its headers suffice.
cairn_find_library(uring liburing-dev liburing.h NAMES uring ARCHIVE liburing.a)
cairn_find_library(utf8proc libutf8proc-dev utf8proc.h NAMES utf8proc ARCHIVE libutf8proc.a)
cairn_find_library(xxhash libxxhash-dev xxhash.h NAMES xxhash ARCHIVE libxxhash.a)
cairn_find_library(yaml libyaml-cpp-dev yaml-cpp/yaml.h NAMES yaml-cpp ARCHIVE libyaml-cpp.a)
cairn_find_library(zlib zlib1g-dev zlib.h NAMES z ARCHIVE libz.a)
cairn_find_library(zstd libzstd-dev zstd.h NAMES zstd ARCHIVE libzstd.a)

set(boost_release)  # The default Boost of Debian 12 is too old, so its packages have the release in their names.
if("${host_ID} ${host_VERSION_ID}" STREQUAL "debian 12")
  set(boost_release 1.81)
endif()
# Boost.JSON is linked statically where that is possible, so that cairnd needs no particular release of Boost.
cairn_find_library(boost libboost${boost_release}-dev boost/unordered/unordered_flat_map.hpp)  # It is new in 1.81.
cairn_find_library(boost_json libboost-json${boost_release}-dev boost/json.hpp NAMES libboost_json.a boost_json)

find_package(Threads REQUIRED)
find_package(OpenSSL 3 QUIET)
if(NOT OPENSSL_FOUND)
  list(APPEND missing_libraries libssl-dev)
endif()
if(missing_libraries)
  list(JOIN missing_libraries " " missing_libraries)
  message(FATAL_ERROR "Libraries are missing. On Debian and Ubuntu, install them as root with\n"
    " apt-get install ${missing_libraries}\n"
    "On other systems, install their counterparts; docs/operating/installing.md also has ways that need no compiler.")
endif()

# Only the folder with the version counts, because a plain lua.h may be that of any Lua.
set_property(TARGET cairn::lua PROPERTY INTERFACE_INCLUDE_DIRECTORIES ${CAIRN_LUA_INCLUDE_DIR}/lua5.1)
target_link_libraries(cairn::spdlog INTERFACE cairn::fmt)
target_compile_definitions(cairn::spdlog INTERFACE SPDLOG_FMT_EXTERNAL)
if(CAIRN_PORTABLE)  # Debian has no archive of fmt, so cairnd compiles that library itself (server/portable).
  set_property(TARGET cairn::fmt PROPERTY INTERFACE_LINK_LIBRARIES
    $<$<NOT:$<BOOL:$<TARGET_PROPERTY:CAIRN_PORTABLE>>>:${CAIRN_FMT_LIBRARY}>)
endif()

# Lua raises errors by exceptions only if it was compiled as C++. As C it uses longjmp, which skips our destructors, and
# an exception of ours that passes through it aborts the node.
file(STRINGS ${CAIRN_LUA_LIBRARY} lua_throws REGEX __cxa_throw LIMIT_COUNT 1)
if(NOT lua_throws)
  set(c_lua ${CAIRN_LUA_LIBRARY})
  unset(CAIRN_LUA_LIBRARY CACHE)
  message(FATAL_ERROR "${c_lua} was compiled as C, so an error in a script would abort the node. Cairn needs Lua 5.1 "
    "compiled as C++, such as liblua5.1-c++ in Debian's liblua5.1-0-dev. -DCAIRN_LUA_LIBRARY=FILE names another "
    "library.")
endif()

# server/lua/vm/string_table.cc replaces one of Lua's internal functions. The linker can do that only in an archive, so
# every program uses that.
string(REGEX REPLACE "\\.so[.0-9]*$" ".a" lua_archive ${CAIRN_LUA_LIBRARY})
if(NOT EXISTS ${lua_archive})
  message(FATAL_ERROR "Cairn needs Lua as a static library, but ${lua_archive} does not exist. "
    "-DCAIRN_LUA_LIBRARY=FILE names another one.")
endif()
set(lua_intern _Z12luaS_newlstrP9lua_StatePKcm)
set_property(TARGET cairn::lua PROPERTY INTERFACE_LINK_LIBRARIES ${lua_archive})
foreach(name ${lua_intern} __sprintf_chk)  # server/lua/vm/number_text.cc has the second.
  target_link_options(cairn::lua INTERFACE LINKER:--wrap=${name} LINKER:--undefined=__wrap_${name})
endforeach()
list(APPEND CAIRN_STATIC_PACKAGES liblua5.1-0-dev)

# These two are optional.
if(NOT CAIRN_SANITIZE)
  cairn_find_library(jemalloc libjemalloc-dev jemalloc/jemalloc.h NAMES jemalloc ARCHIVE libjemalloc_pic.a)
endif()
find_package(Catch2 QUIET)
