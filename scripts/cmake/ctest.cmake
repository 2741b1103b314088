# CTest runs the quick tier, with one entry for each file. An entry calls scripts/test, which alone knows the tiers.
#
# CTest reads the script below each time it starts. So configuring does not wait for the list, and a new spec or a changed tag
# needs no new configuration.
enable_testing()

file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/quick_tier.cmake @ONLY CONTENT [[
set(root "@CMAKE_SOURCE_DIR@")

file(REAL_PATH "@CMAKE_BINARY_DIR@" this_build)
file(REAL_PATH "${root}/build/release" tested_build)
if(NOT this_build STREQUAL tested_build)
  message(FATAL_ERROR "The specs load holt from build/release, so they would not test this build. "
                      "In ${root}, run:\n  scripts/setup && scripts/build && ctest --test-dir build/release")
endif()

execute_process(COMMAND "${root}/scripts/test" --list OUTPUT_VARIABLE lines COMMAND_ERROR_IS_FATAL ANY)
string(REGEX MATCHALL "[^\n]+" paths "${lines}")

foreach(path IN LISTS paths)
  if(path MATCHES "^spec/([^/]+)/")
    set(subject "${CMAKE_MATCH_1}")
  elseif(path MATCHES "^examples/")
    set(subject examples)
  else()
    set(subject project)
  endif()
  add_test("${path}" "${root}/scripts/test" --file "${path}")
  set_tests_properties("${path}" PROPERTIES LABELS "${subject}" SKIP_RETURN_CODE 77)
endforeach()
]])
set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES ${CMAKE_BINARY_DIR}/quick_tier.cmake)
