# Programs that were written for the library headers of a release. Each must still compile and run.
file(GLOB programs RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *.cc)
foreach(source ${programs})
  cmake_path(GET source STEM name)
  string(REGEX REPLACE "^(release_)?(.+)" "released_\\2" name ${name})
  # Without precompiled headers, which would hide a standard header that the library no longer includes.
  add_executable(${name} ${source})
  target_link_libraries(${name} PRIVATE cairn_storage cairn_consensus cairn_sharding)
  cairn_cold(${name})
  cairn_add_test(${name} released 1 CI NEEDS ${name} COMMAND $<TARGET_FILE:${name}>)
endforeach()
