cmake_minimum_required(VERSION 3.22)
project(holt VERSION 0.10.0 LANGUAGES C)

option(HOLT_SANITIZE "Build with address and undefined behaviour sanitizers" OFF)
option(HOLT_SANITIZE_THREADS "Build with the thread sanitizer" OFF)
option(HOLT_FUZZ "Build the fuzz targets, with all instrumentation for long runs (needs clang)" OFF)
option(HOLT_DEVELOP "Also build tests, measurements and the simulator" ON)
option(HOLT_QUICK_LINK "Link the program in seconds, without link-time optimisation" OFF)
# The optional parts. AUTO builds a part where its libraries are, ON insists on them, OFF leaves the part out.
set(HOLT_SCHEMAS AUTO CACHE STRING "Schemas from .proto files: AUTO, ON or OFF")
set(HOLT_HTTP AUTO CACHE STRING "The HTTP server and client: AUTO, ON or OFF")
set(HOLT_MQTT AUTO CACHE STRING "The MQTT client: AUTO, ON or OFF")
set(HOLT_REDIS AUTO CACHE STRING "The Redis client: AUTO, ON or OFF")
set(HOLT_POSTGRES AUTO CACHE STRING "The PostgreSQL client: AUTO, ON or OFF")
set(HOLT_NATS AUTO CACHE STRING "The NATS client: AUTO, ON or OFF")
set(HOLT_OLD_JOURNALS AUTO CACHE STRING "The reader of journals in LMDB: AUTO, ON or OFF")

include(scripts/cmake/compiler.cmake)
include(scripts/cmake/libraries.cmake)
include(scripts/cmake/abi.cmake)
include(GNUInstallDirs)

# --- The house: one static library a folder, from the ground up --------------------------------------------------
# holt_folder(PATH uses...) makes the library holt_NAME, where NAME is the end of PATH. It takes each .c file below runtime/PATH that
# belongs to no earlier folder. `uses` are the folders and libraries it may include.
set(TAKEN_SOURCES "/main\\.c$|/runtime/journal/legacy/") # These are built as programs.
function(holt_folder path)
  get_filename_component(name ${path} NAME)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/runtime/${path}/*.c)
  list(FILTER sources EXCLUDE REGEX "${TAKEN_SOURCES}")
  set(TAKEN_SOURCES "${TAKEN_SOURCES}|/runtime/${path}/" PARENT_SCOPE)
  if(NOT sources)
    add_library(holt_${name} INTERFACE)
    target_include_directories(holt_${name} INTERFACE ${CMAKE_SOURCE_DIR}/runtime)
    target_link_libraries(holt_${name} INTERFACE ${ARGN})
    return()
  endif()
  add_library(holt_${name} STATIC ${sources})
  set_target_properties(holt_${name} PROPERTIES C_VISIBILITY_PRESET hidden) # so that the optimiser knows every caller
  target_include_directories(holt_${name} PUBLIC ${CMAKE_SOURCE_DIR}/runtime)
  target_link_libraries(holt_${name} PUBLIC ${ARGN})
endfunction()

get_target_property(LUA_INCLUDE PkgConfig::LUA INTERFACE_INCLUDE_DIRECTORIES)
add_library(holt_lua_headers INTERFACE) # headers only: holt.core uses its host's Lua
target_include_directories(holt_lua_headers SYSTEM INTERFACE ${LUA_INCLUDE})

holt_folder(base)
holt_folder(env holt_base PkgConfig::UV)
holt_folder(net/wire holt_base)
holt_folder(net/access holt_base holt_wire PkgConfig::CRYPTO)
holt_folder(net/transport holt_env holt_access PkgConfig::TLS)
holt_folder(net/link holt_wire holt_transport holt_access)
holt_folder(bus/graph holt_base holt_wire)
holt_folder(bus/overlay holt_link holt_graph)
holt_folder(bus/calls holt_overlay)
holt_folder(bus/events holt_overlay)
holt_folder(objects/collections holt_base holt_wire)
holt_folder(objects/jobs holt_collections)
holt_folder(objects/runs holt_jobs)
holt_folder(consensus/raft holt_base)
holt_folder(consensus/wal holt_env holt_raft)
holt_folder(consensus/cluster holt_link holt_raft holt_runs holt_wal)
holt_folder(consensus/clients holt_cluster holt_calls holt_events)
holt_folder(consensus/server holt_clients)
holt_folder(journal/dag holt_base holt_wire)
holt_folder(journal/kv holt_env PkgConfig::SQLITE)
holt_folder(journal holt_cluster holt_link holt_kv holt_dag PkgConfig::CRYPTO PkgConfig::SODIUM)
holt_folder(node/control holt_env)
holt_folder(node holt_server holt_journal)
holt_folder(scripting/schema holt_base)
holt_folder(scripting/script holt_wire holt_env holt_schema holt_lua_headers found::MSGPACK m)
holt_folder(scripting/dispatch holt_script holt_events holt_cluster)
holt_folder(scripting/lease holt_script holt_node)
holt_folder(scripting/history holt_base)
holt_folder(scripting/binding holt_dispatch holt_lease holt_control holt_node holt_history PkgConfig::CRYPTO PkgConfig::SODIUM)
holt_folder(cli holt_binding PkgConfig::EDIT)
target_link_libraries(holt_base PUBLIC dl)
target_compile_definitions(holt_binding PRIVATE HOLT_VERSION="${PROJECT_VERSION}")

# --- Lua modules, carried inside the binary ----------------------------------------------------------------------
set(PRECOMPILE "") # A cross build carries only the sources: bytecode depends on the machine.
if(NOT CMAKE_CROSSCOMPILING)
  add_executable(holt_precompile scripts/cmake/precompile.c runtime/scripting/script/chunk_repair.c)
  target_include_directories(holt_precompile PRIVATE runtime)
  target_link_libraries(holt_precompile PRIVATE holt_lua_headers ${LUA_INSIDE} m dl)
  target_compile_options(holt_precompile PRIVATE -fno-sanitize=all -fno-lto)
  target_link_options(holt_precompile PRIVATE -fno-sanitize=all)
  set(PRECOMPILE $<TARGET_FILE:holt_precompile>)
endif()
file(GLOB_RECURSE LUA_SOURCES CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/lua/holt/*.lua
  ${CMAKE_SOURCE_DIR}/lua/holt/*.js ${CMAKE_SOURCE_DIR}/lua/holt/*.css ${CMAKE_SOURCE_DIR}/lua/holt/*.html)
list(FILTER LUA_SOURCES EXCLUDE REGEX "/types/")
add_custom_command(
  OUTPUT ${CMAKE_BINARY_DIR}/lua_sources.c
  COMMAND ${CMAKE_COMMAND} -DOUTPUT=${CMAKE_BINARY_DIR}/lua_sources.c -DROOT=${CMAKE_SOURCE_DIR}/lua
          "-DSOURCES=${LUA_SOURCES}" -DPRECOMPILE=${PRECOMPILE} -P ${CMAKE_SOURCE_DIR}/scripts/cmake/embed.cmake
  DEPENDS ${LUA_SOURCES} ${PRECOMPILE} ${CMAKE_SOURCE_DIR}/scripts/cmake/embed.cmake
  VERBATIM)
add_library(holt_lua_sources STATIC ${CMAKE_BINARY_DIR}/lua_sources.c)
target_include_directories(holt_lua_sources PUBLIC ${CMAKE_SOURCE_DIR}/runtime)
target_compile_options(holt_lua_sources PRIVATE -fno-lto) # its symbols are defined in assembly
target_link_libraries(holt_binding PUBLIC holt_lua_sources)

# --- The commit, in the program and the module only -------------------------------------------------------------------
add_custom_target(holt_commit BYPRODUCTS ${CMAKE_BINARY_DIR}/commit.c
  COMMAND ${CMAKE_COMMAND} -DOUTPUT=${CMAKE_BINARY_DIR}/commit.c -DROOT=${CMAKE_SOURCE_DIR} "-DORIGIN=${HOLT_ORIGIN}"
          -P ${CMAKE_SOURCE_DIR}/scripts/cmake/commit.cmake
  VERBATIM)

# --- What we ship -----------------------------------------------------------------------------------------------
add_executable(holt runtime/cli/main.c ${CMAKE_BINARY_DIR}/commit.c)
target_compile_definitions(holt PRIVATE HOLT_VERSION="${PROJECT_VERSION}")
target_link_libraries(holt PRIVATE holt_cli holt_lua_sources ${LUA_INSIDE} m dl)
if(MIMALLOC)
  target_link_libraries(holt PRIVATE -Wl,--no-as-needed ${MIMALLOC} -Wl,--as-needed)
endif()
target_link_options(holt PRIVATE -rdynamic) # C modules of Lua (cjson) find liblua through us

add_library(holt_core MODULE runtime/scripting/binding/module.c ${CMAKE_BINARY_DIR}/commit.c)
target_compile_definitions(holt_core PRIVATE HOLT_VERSION="${PROJECT_VERSION}")
target_link_libraries(holt_core PRIVATE holt_binding holt_lua_sources)
set_target_properties(holt_core PROPERTIES PREFIX "" OUTPUT_NAME core
                      LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/lib/holt)

add_dependencies(holt holt_commit)
add_dependencies(holt_core holt_commit)

include(scripts/cmake/parts.cmake)

# The manual page and the completions come from the tables of the command line, so the program itself prints them.
set(TEXTS ${CMAKE_BINARY_DIR}/share)
set(TEXT_FILES ${TEXTS}/holt.1 ${TEXTS}/holt.bash ${TEXTS}/_holt ${TEXTS}/holt.fish)
add_custom_command(
  OUTPUT ${TEXT_FILES}
  COMMAND ${CMAKE_COMMAND} -E make_directory ${TEXTS}
  COMMAND holt man > ${TEXTS}/holt.1
  COMMAND holt completion bash > ${TEXTS}/holt.bash
  COMMAND holt completion zsh > ${TEXTS}/_holt
  COMMAND holt completion fish > ${TEXTS}/holt.fish
  DEPENDS holt VERBATIM)
add_custom_target(holt_texts ALL DEPENDS ${TEXT_FILES})

include(scripts/cmake/install.cmake)

# --- For developers --------------------------------------------------------------------------------------------------
if(NOT HOLT_DEVELOP)
  return()
endif()
file(GLOB SIMULATORS CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/spec/sim/*.c) # of Raft and of the bus
list(FILTER SIMULATORS EXCLUDE REGEX "/main\\.c$")
add_library(holt_simulators STATIC ${SIMULATORS})
target_include_directories(holt_simulators PUBLIC ${CMAKE_SOURCE_DIR}/spec)
target_link_libraries(holt_simulators PUBLIC holt_history holt_node)
add_executable(holt-sim spec/sim/main.c) # clusters under faults
target_link_libraries(holt-sim PRIVATE holt_simulators)

include(scripts/cmake/tests.cmake)
include(scripts/cmake/ctest.cmake)
include(scripts/cmake/measures.cmake)
