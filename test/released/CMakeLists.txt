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

# A rolling upgrade from each release, which is built from the git history.
foreach(release 82ce15c 4511fcb 297023d 487dd2d 4442ccb d58c835)
  set(upgrade_from ${CMAKE_SOURCE_DIR}/test/support/upgrade_from ${release})
  cairn_add_build(build_${release} ${release}_built ${upgrade_from} build)
  cairn_add_test(run_upgrade_from_${release} upgrade 1 DEEP CLOCKS AFTER ${release}_built
    COMMAND env CAIRND=$<TARGET_FILE:cairnd> ${upgrade_from} test)
  set_tests_properties(build_${release} PROPERTIES COST 1)  # It takes as long as cairnd, so all other tests go first.
endforeach()
