cmake_minimum_required(VERSION 4.4)
file(STRINGS base/version.h version_line REGEX " kVersion = ")
string(REGEX MATCH "[0-9]+\\.[0-9]+\\.[0-9]+" version "${version_line}")
project(cairn VERSION ${version} LANGUAGES CXX)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS base/version.h)
if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16)  # Clang builds the fuzz targets.
  message(FATAL_ERROR "Cairn needs GCC 16 or later, and ${CMAKE_CXX_COMPILER} is version ${CMAKE_CXX_COMPILER_VERSION}. Name "
    "another compiler in CXX, and delete ${CMAKE_BINARY_DIR}. docs/operating/installing.md also has ways that need no compiler.")
endif()

if(NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CONFIGURATION_TYPES)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "Release, Debug, RelWithDebInfo or MinSizeRel" FORCE)
endif()
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)  # Cairn has no modules, and the scan would switch off unity builds and ccache.
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
set(CMAKE_POSITION_INDEPENDENT_CODE ON)

option(CAIRN_FUZZ "Build the libFuzzer targets (needs clang 22)" OFF)
option(CAIRN_UNITY "Compile several files of a folder at once" ON)
set(CAIRN_PROFILE "" CACHE STRING "The step of the preset tuned: generate or use")
option(CAIRN_SANITIZE "Sanitizers: '', 'address' (with undefined) or 'thread'" "")

list(APPEND CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR}/cmake)
include(CairnDependencies)
include(CairnTargets)
include(CairnTests)

add_subdirectory(base)
add_subdirectory(storage)
add_subdirectory(consensus)
add_subdirectory(sharding)
add_subdirectory(config)
add_subdirectory(server)
add_subdirectory(test EXCLUDE_FROM_ALL)  # CTest builds what its tests need.

include(CairnInstall)
