# Flags shared by every target, and the helper that declares one library per folder.
find_program(CCACHE ccache)
if(CCACHE)
  # Without the sloppiness ccache keeps nothing that uses a precompiled header. The base lets it serve several clones.
  set(CAIRN_LAUNCHER env CCACHE_SLOPPINESS=pch_defines,time_macros CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1
    CCACHE_PCH_EXTSUM=1 ${CCACHE})
endif()
# A profile names the paths of the sources, and ccache would shorten them in only one of the two steps.
if(NOT CAIRN_PROFILE)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CAIRN_LAUNCHER})
endif()
find_program(MOLD mold)

add_library(cairn_flags INTERFACE)
target_link_libraries(cairn_flags INTERFACE cairn::fmt cairn::boost)
target_include_directories(cairn_flags INTERFACE ${CMAKE_SOURCE_DIR})
target_compile_options(cairn_flags INTERFACE -Wall -Wextra -Wnon-virtual-dtor -Woverloaded-virtual
  -fstack-protector-strong -fno-plt -ftls-model=initial-exec -fvisibility-inlines-hidden -fmacro-prefix-map=${CMAKE_SOURCE_DIR}/=)
# On ARM64, compilers fuse a multiplication with an addition, and char has no sign. Nodes must compute the same on every CPU.
target_compile_options(cairn_flags INTERFACE -ffp-contract=off -fsigned-char)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  target_compile_options(cairn_flags INTERFACE -fno-semantic-interposition)  # else -fPIC forbids most inlining
  target_compile_options(cairn_flags INTERFACE --param=ggc-min-heapsize=1048576)  # GCC collects no garbage below 1 GiB
  # GCC raises these falsely in std::string and std::vector, now here and now there, as the files of a unit change.
  target_compile_options(cairn_flags INTERFACE -Wno-array-bounds -Wno-stringop-overread -Wno-stringop-overflow)
  target_compile_options(cairn_flags INTERFACE -Wno-subobject-linkage)  # takes the files of a unity build for headers
else()
  target_compile_options(cairn_flags INTERFACE -Wno-deprecated-declarations)  # GCC's own library, seen by clang
endif()
set(CMAKE_CXX_FLAGS_RELEASE "-O2 -D_FORTIFY_SOURCE=2 -D_GLIBCXX_ASSERTIONS")
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND NOT CAIRN_PROFILE)
  # These passes take a tenth of the compiler's time, and save a command few instructions (scripts/bench counts).
  string(APPEND CMAKE_CXX_FLAGS_RELEASE " -fno-inline-functions -fno-schedule-insns2 -fno-gcse")
  # With the usual bound, a large unit has no room left to inline even the members of std::string_view.
  string(APPEND CMAKE_CXX_FLAGS_RELEASE " --param=inline-unit-growth=60")
  # The path of one command does not fit into the instruction cache, and the padding before jump targets makes it longer.
  string(APPEND CMAKE_CXX_FLAGS_RELEASE " -fno-align-jumps -fno-align-labels")
endif()
set(CMAKE_CXX_FLAGS_DEBUG "-Og -g1 -D_GLIBCXX_ASSERTIONS")
if(MOLD)
  # GCC 16 adds libatomic through a linker script that the mold of Debian 13 cannot read. Cairn does not need the library.
  target_link_options(cairn_flags INTERFACE -fuse-ld=mold $<$<CXX_COMPILER_ID:GNU>:-fno-link-libatomic>)
endif()
if(CAIRN_SANITIZE OR CAIRN_FUZZ)
  target_compile_options(cairn_flags INTERFACE -fno-omit-frame-pointer)
endif()
if(CAIRN_SANITIZE STREQUAL "address")
  target_compile_options(cairn_flags INTERFACE -fsanitize=address,undefined -fno-sanitize-recover=undefined
    -Wno-error=maybe-uninitialized -Wno-maybe-uninitialized)
  target_link_options(cairn_flags INTERFACE -fsanitize=address,undefined)
elseif(CAIRN_SANITIZE STREQUAL "thread")
  target_compile_options(cairn_flags INTERFACE -fsanitize=thread -Wno-tsan)
  target_link_options(cairn_flags INTERFACE -fsanitize=thread)
endif()
if(CAIRN_FUZZ)
  target_compile_options(cairn_flags INTERFACE -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=undefined)
  target_link_options(cairn_flags INTERFACE -fsanitize=address,undefined)
endif()

# scripts/build tuned compiles twice: for a training run, and then by its profile and across all files.
if(CAIRN_PROFILE STREQUAL "generate")
  set(tuning -fprofile-generate)
  target_link_options(cairn_flags INTERFACE -fprofile-generate)
elseif(CAIRN_PROFILE STREQUAL "use")
  set(tuning -fprofile-use -fprofile-partial-training -Wno-missing-profile)
endif()
if(CAIRN_PROFILE)
  # Both steps need these options, because they change what GCC inlines before it counts. Otherwise the profile does not match.
  list(APPEND tuning -flto --param=max-inline-insns-auto=120 --param=max-inline-insns-single=240)  # The profile says where that pays.
  target_link_options(cairn_flags INTERFACE -flto=auto -Wno-stringop-overflow -Wno-stringop-overread)
  # The release build judges the warnings. With a profile GCC finds others, which are false.
  set(CMAKE_COMPILE_WARNING_AS_ERROR OFF)
  target_compile_options(cairn_flags INTERFACE "$<$<NOT:$<BOOL:$<TARGET_PROPERTY:CAIRN_COLD>>>:${tuning}>")
endif()

# cairn_cold(TARGET)
# No command of a client runs through this target, so it is compiled quickly and not well. The tuned build has it
# optimized, but without a profile. Call this before cairn_unity().
function(cairn_cold target)
  set_target_properties(${target} PROPERTIES CAIRN_COLD ON CXX_COMPILER_LAUNCHER "${CAIRN_LAUNCHER}")
  if(NOT CAIRN_PROFILE AND CMAKE_BUILD_TYPE MATCHES "^(Release|RelWithDebInfo|MinSizeRel|Debug)$")
    target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Og -Wno-maybe-uninitialized>)
  endif()
endfunction()

# The compiler reads the standard headers and fmt once for all targets. GCC rejects headers that were precompiled with
# -O2 in a file with less optimization, so the cold targets have their own.
if(CAIRN_UNITY)
  file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/common_headers.cc CONTENT "")
  foreach(target cairn_common_headers cairn_cold_headers)
    add_library(${target} OBJECT ${CMAKE_BINARY_DIR}/common_headers.cc)
    target_link_libraries(${target} PRIVATE cairn_flags)
    target_precompile_headers(${target} PRIVATE ${CMAKE_SOURCE_DIR}/cmake/common_headers.h)
    # Precompiled headers differ in each build, so another clone would find none of its units in ccache. With this file beside
    # them, ccache hashes their text instead.
    set(text ${CMAKE_BINARY_DIR}/CMakeFiles/${target}.dir/cmake_pch.hxx.gch.sum)
    separate_arguments(options UNIX_COMMAND "${CMAKE_CXX_COMPILER_ARG1} ${CMAKE_CXX_FLAGS} -std=c++${CMAKE_CXX_STANDARD}")
    add_custom_command(OUTPUT ${text} DEPFILE ${text}.d VERBATIM COMMAND_EXPAND_LISTS
      COMMAND ${CMAKE_CXX_COMPILER} ${options} $<$<BOOL:${CMAKE_SYSROOT}>:--sysroot=${CMAKE_SYSROOT}>
        "$<LIST:TRANSFORM,$<TARGET_PROPERTY:${target},INCLUDE_DIRECTORIES>,PREPEND,-I>"
        -x c++-header -w -E -P -dD -MD -MF ${text}.d -MT ${text} -o ${text} ${CMAKE_SOURCE_DIR}/cmake/common_headers.h)
    target_sources(${target} PRIVATE ${text})
  endforeach()
  cairn_cold(cairn_cold_headers)
endif()

# cairn_is_below(RESULT FILE folder...)
# Whether the file lies in or below one of the folders, which are named from the current one.
function(cairn_is_below result file)
  cmake_path(ABSOLUTE_PATH file NORMALIZE)
  set(below FALSE)
  foreach(folder ${ARGN})
    cmake_path(ABSOLUTE_PATH folder NORMALIZE)
    cmake_path(IS_PREFIX folder ${file} below)
    if(below)
      break()
    endif()
  endforeach()
  set(${result} ${below} PARENT_SCOPE)
endfunction()

# cairn_unity(TARGET ["folder..."]...)
# With CAIRN_UNITY the compiler reads many files as one unit, so it reads their headers and instantiates their templates
# only once. Each further argument lists the folders of a unit, and the other files of the target form one more. A name
# in an unnamed namespace must be unique in its unit. A unit should take 120 CPU seconds and 2 GiB at most.
function(cairn_unity target)
  if(NOT CAIRN_UNITY)
    return()
  endif()
  set_target_properties(${target} PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
  get_target_property(is_cold ${target} CAIRN_COLD)
  if(is_cold)
    target_precompile_headers(${target} REUSE_FROM cairn_cold_headers)
  else()
    target_precompile_headers(${target} REUSE_FROM cairn_common_headers)
  endif()
  get_target_property(type ${target} TYPE)
  if(type STREQUAL "EXECUTABLE")
    target_compile_options(${target} PRIVATE -fPIC)  # as the precompiled headers
  endif()
  get_target_property(sources ${target} SOURCES)
  list(FILTER sources EXCLUDE REGEX "TARGET_OBJECTS|(asio_impl|beast_impl|embedded)\\.cc$")
  foreach(source ${sources})
    set(unit main)
    foreach(folders ${ARGN})
      separate_arguments(folders)
      cairn_is_below(below ${source} ${folders})
      if(below)
        list(GET folders 0 first)
        string(MAKE_C_IDENTIFIER ${first} unit)
        break()
      endif()
    endforeach()
    set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${unit})
  endforeach()
endfunction()

# cairn_library(NAME DIRS dir... [COLD dir...] [UNITS "dir..."...] [PLANTED_UNITS "dir..."...] DEPS target...
#               [LIBS external...] [ZOO])
# One static library out of every *.cc in and below DIRS. COLD names the folders for cairn_cold(), and UNITS those for
# cairn_unity(). DEPS are Cairn's own targets and nothing else may be included (scripts/check_layers says so).
# ZOO also makes NAME_zoo, the library with the planted bugs. Only the sources that include base/plant.h are compiled
# again for it; all of them if a header does. PLANTED_UNITS divides these sources into units.
function(cairn_library name)
  cmake_parse_arguments(ARG "ZOO" "" "DIRS;COLD;UNITS;PLANTED_UNITS;DEPS;LIBS" ${ARGN})
  if(CAIRN_FUZZ)
    set(ARG_ZOO OFF)
  endif()
  list(TRANSFORM ARG_DIRS APPEND /*.cc OUTPUT_VARIABLE source_names)
  list(TRANSFORM ARG_DIRS APPEND /*.h OUTPUT_VARIABLE header_names)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${source_names})
  file(GLOB_RECURSE headers ${header_names})
  set(header_has_plant FALSE)
  foreach(header ${headers})
    file(STRINGS ${header} has_plant REGEX "include .base/plant.h" LIMIT_COUNT 1)
    if(has_plant)
      set(header_has_plant TRUE)
    endif()
  endforeach()
  foreach(part hot planted cold_planted cold objects zoo_objects)
    set(${part})
  endforeach()
  foreach(source ${sources})
    file(STRINGS ${source} has_plant REGEX "include .base/plant.h" LIMIT_COUNT 1)
    cairn_is_below(is_cold ${source} ${ARG_COLD})
    if(ARG_ZOO AND (has_plant OR header_has_plant) AND is_cold)
      list(APPEND cold_planted ${source})
    elseif(ARG_ZOO AND (has_plant OR header_has_plant))
      list(APPEND planted ${source})
    elseif(is_cold)
      list(APPEND cold ${source})
    else()
      list(APPEND hot ${source})
    endif()
  endforeach()

  # The linker takes the first copy of an inline function, so the cold parts come last.
  foreach(part hot planted cold_planted cold)
    if(NOT ${part})
      continue()
    endif()
    add_library(${name}_${part} OBJECT ${${part}})
    target_link_libraries(${name}_${part} PRIVATE cairn_flags ${ARG_DEPS} ${ARG_LIBS})
    if(part STREQUAL "hot")
      cairn_unity(${name}_${part} ${ARG_UNITS})
    elseif(part STREQUAL "planted")
      cairn_unity(${name}_${part} ${ARG_PLANTED_UNITS})
    else()
      cairn_cold(${name}_${part})
      cairn_unity(${name}_${part})
    endif()
    list(APPEND objects $<TARGET_OBJECTS:${name}_${part}>)
    if(ARG_ZOO AND NOT part MATCHES "planted")
      target_compile_definitions(${name}_${part} PRIVATE CAIRN_WITHOUT_PLANTS=1)
      list(APPEND zoo_objects $<TARGET_OBJECTS:${name}_${part}>)
    endif()
  endforeach()
  add_library(${name} STATIC ${objects})
  target_link_libraries(${name} PUBLIC cairn_flags ${ARG_DEPS} ${ARG_LIBS})
  if(ARG_ZOO)
    list(TRANSFORM ARG_DEPS APPEND _zoo)
    add_library(${name}_zoo STATIC EXCLUDE_FROM_ALL ${planted} ${cold_planted} ${zoo_objects})
    target_compile_definitions(${name}_zoo PUBLIC CAIRN_ZOO=1)
    target_link_libraries(${name}_zoo PUBLIC cairn_flags ${ARG_DEPS} ${ARG_LIBS})
    cairn_unity(${name}_zoo ${ARG_PLANTED_UNITS})
  endif()
endfunction()

# cairn_link_node(TARGET library...)
# Links a program whose speed counts. The linker takes the first copy of an inline function, so the libraries without a
# cold part come first.
function(cairn_link_node target)
  target_link_libraries(${target} PRIVATE cairn_base cairn_storage cairn_consensus cairn_sharding ${ARGN})
  if(TARGET cairn::jemalloc)
    target_link_libraries(${target} PRIVATE cairn::jemalloc)
  endif()
endfunction()
