# The optional parts: files of their own, loaded or run on first use.
set(LUA_CMOD ${CMAKE_INSTALL_LIBDIR}/lua/5.4 CACHE STRING "Where Lua finds C modules")
set(HOLT_LIBDIR ${CMAKE_INSTALL_LIBDIR}/holt CACHE STRING "Where the library for schemas and the reader of old journals go")
set(PARTS ${CMAKE_BINARY_DIR}/lib/holt)
add_custom_target(holt_parts)
add_dependencies(holt holt_parts) # whoever builds one of them means to use it
add_dependencies(holt_core holt_parts)

# holt_check_version(NAME MODULE VERSION others...) is pkg_check_modules. If the module is too old, NAME_OLD has its name and version.
function(holt_check_version name module version)
  pkg_check_modules(${name} IMPORTED_TARGET ${module}>=${version} ${ARGN})
  if(TARGET PkgConfig::${name})
    return()
  endif()
  unset(${name}_ANY_FOUND CACHE) # The library may have been upgraded.
  pkg_check_modules(${name}_ANY QUIET ${module})
  if(${name}_ANY_FOUND AND ${name}_ANY_VERSION VERSION_LESS version)
    set(${name}_OLD "${module} ${${name}_ANY_VERSION}" PARENT_SCOPE)
  endif()
endfunction()

# holt_part(FILE OPTION name TARGETS libraries... NEEDS text OLD text DEBIAN packages DESTINATION folder) sets `is_built`.
# OLD names the library that the system has, if that is too old.
# A part that is left out leaves FILE.missing in its place: one line, which holt shows at the first use.
function(holt_part file)
  cmake_parse_arguments(PARSE_ARGV 1 part "" "OPTION;NEEDS;OLD;DEBIAN;DESTINATION" TARGETS)
  set(is_built ${${part_OPTION}})
  foreach(library ${part_TARGETS})
    if(NOT TARGET ${library})
      set(is_built OFF)
    endif()
  endforeach()
  set(is_built ${is_built} PARENT_SCOPE)
  if(is_built)
    file(REMOVE ${PARTS}/${file}.missing)
    return()
  endif()
  set(needs ${part_NEEDS})
  set(remedy "on Debian, install ${part_DEBIAN}")
  set(advice "run scripts/build in its source folder, or install ${part_DEBIAN} and build with -D${part_OPTION}=ON")
  if(part_OLD)
    set(needs "${part_NEEDS} (${part_OLD} is too old)")
    set(remedy "install a newer version")
    set(advice "install a newer version, and run scripts/build in its source folder")
  endif()
  string(TOUPPER "${${part_OPTION}}" wish)
  if(wish AND NOT wish STREQUAL "AUTO")
    message(FATAL_ERROR "${part_OPTION} needs ${needs}; ${remedy}")
  endif()
  message(STATUS "Left out: ${file}, which needs ${needs} (${part_OPTION}=${wish})")
  file(REMOVE ${PARTS}/${file})
  file(WRITE ${PARTS}/${file}.missing "this holt was built without ${needs}: ${advice}\n")
  install(FILES ${PARTS}/${file}.missing DESTINATION ${part_DESTINATION})
endfunction()

# holt_module(FOLDER PATH USES libraries... ...): runtime/modules/FOLDER as the Lua module holt/PATH.so, which lua/holt/util/native.lua
# loads. The other arguments are those of holt_part.
function(holt_module folder path)
  cmake_parse_arguments(PARSE_ARGV 2 module "" "OPTION;NEEDS;OLD;DEBIAN" "TARGETS;USES")
  cmake_path(GET path PARENT_PATH below)
  cmake_path(GET path FILENAME name)
  holt_part(${path}.so OPTION ${module_OPTION} TARGETS ${module_TARGETS} NEEDS ${module_NEEDS} OLD ${module_OLD}
            DEBIAN ${module_DEBIAN} DESTINATION ${LUA_CMOD}/holt/${below})
  if(NOT is_built)
    return()
  endif()
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/runtime/modules/${folder}/*.c)
  add_library(holt_${folder}_so MODULE ${sources})
  target_include_directories(holt_${folder}_so PRIVATE ${CMAKE_SOURCE_DIR}/runtime/modules)
  target_link_libraries(holt_${folder}_so PRIVATE holt_lua_headers ${module_USES} ${module_TARGETS})
  set_target_properties(holt_${folder}_so PROPERTIES PREFIX "" OUTPUT_NAME ${name} C_VISIBILITY_PRESET hidden
                        LIBRARY_OUTPUT_DIRECTORY ${PARTS}/${below})
  add_dependencies(holt_parts holt_${folder}_so)
  install(TARGETS holt_${folder}_so LIBRARY DESTINATION ${LUA_CMOD}/holt/${below})
endfunction()

# Schemas: the only C++.
if(HOLT_SCHEMAS)
  find_program(HOLT_CXX NAMES ${CMAKE_CXX_COMPILER} $ENV{CXX} c++ g++ clang++)
  find_path(PROTOBUF_PARSER google/protobuf/compiler/parser.h)
endif()
set(PROTOBUF PkgConfig::PROTOBUF)
if(HOLT_SCHEMAS AND HOLT_CXX AND PROTOBUF_PARSER)
  enable_language(CXX)
  find_package(protobuf CONFIG QUIET) # first, because pkg-config can take minutes over the Abseil of newer versions
  if(protobuf_FOUND AND protobuf_VERSION VERSION_GREATER_EQUAL 3.21)
    set(PROTOBUF protobuf::libprotobuf)
  else()
    holt_check_version(PROTOBUF protobuf 3.21)
  endif()
endif()
holt_part(holt_schema.so OPTION HOLT_SCHEMAS TARGETS ${PROTOBUF} NEEDS "libprotobuf 3.21 or later" OLD ${PROTOBUF_OLD}
          DEBIAN "g++ libprotobuf-dev libprotoc-dev" DESTINATION ${HOLT_LIBDIR})
if(is_built)
  file(GLOB SCHEMA_SOURCES CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/runtime/scripting/schema/*.cc)
  add_library(holt_schema_so MODULE ${SCHEMA_SOURCES} runtime/scripting/schema/value.c)
  target_include_directories(holt_schema_so PRIVATE ${CMAKE_SOURCE_DIR}/runtime)
  target_link_libraries(holt_schema_so PRIVATE ${PROTOBUF} $<TARGET_NAME_IF_EXISTS:utf8_range::utf8_validity>)
  set_target_properties(holt_schema_so PROPERTIES PREFIX "" OUTPUT_NAME holt_schema C_VISIBILITY_PRESET hidden
                        CXX_VISIBILITY_PRESET hidden LIBRARY_OUTPUT_DIRECTORY ${PARTS})
  if(NOT HOLT_FUZZ) # Reading the headers of protobuf takes most of the time. clang-tidy, which uses that build, needs each file.
    set_target_properties(holt_schema_so PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE 0)
  endif()
  if(HOLT_SANITIZE) # programs in C do not bring what these checks of C++ call
    target_compile_options(holt_schema_so PRIVATE -fno-sanitize=vptr,function)
  endif()
  add_dependencies(holt_parts holt_schema_so)
  install(TARGETS holt_schema_so LIBRARY DESTINATION ${HOLT_LIBDIR})
endif()

# The reader of old journals: a program, run once when a store of format 1 or 2 is met.
holt_find(LMDB lmdb.h lmdb)
holt_part(holt_legacy OPTION HOLT_OLD_JOURNALS TARGETS found::LMDB NEEDS LMDB DEBIAN liblmdb-dev DESTINATION ${HOLT_LIBDIR})
if(is_built)
  add_executable(holt_legacy runtime/journal/legacy/main.c runtime/journal/legacy/redo.c)
  target_link_libraries(holt_legacy PRIVATE holt_base found::LMDB)
  set_target_properties(holt_legacy PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PARTS})
  add_dependencies(holt_parts holt_legacy)
  install(TARGETS holt_legacy RUNTIME DESTINATION ${HOLT_LIBDIR})
endif()

if(HOLT_POSTGRES)
  holt_check_version(LIBPQ libpq 14)
endif()
holt_module(postgres postgres/libpq OPTION HOLT_POSTGRES TARGETS PkgConfig::LIBPQ NEEDS "libpq 14 or later" OLD ${LIBPQ_OLD}
            DEBIAN libpq-dev
            USES holt_base PkgConfig::TLS Threads::Threads -Wl,-z,nodelete) # its threads that cancel may outlive the Lua state

if(HOLT_REDIS)
  holt_check_version(HIREDIS hiredis 0.14)
endif()
holt_module(redis redis/replies OPTION HOLT_REDIS TARGETS PkgConfig::HIREDIS NEEDS "hiredis 0.14 or later" OLD ${HIREDIS_OLD}
            DEBIAN libhiredis-dev)

if(HOLT_MQTT)
  holt_check_version(MOSQUITTO libmosquitto 2.0.11 libssl libcrypto)
endif()
holt_module(mqtt mqtt/handle OPTION HOLT_MQTT TARGETS PkgConfig::MOSQUITTO NEEDS "libmosquitto 2.0.11 or later" OLD ${MOSQUITTO_OLD}
            DEBIAN libmosquitto-dev USES holt_base)

if(HOLT_NATS)
  holt_check_version(NATS libnats 3.4)
endif()
holt_module(nats nats/line OPTION HOLT_NATS TARGETS PkgConfig::NATS NEEDS "libnats 3.4 or later" OLD ${NATS_OLD} DEBIAN libnats-dev
            USES holt_base PkgConfig::TLS PkgConfig::CRYPTO -Wl,-z,nodelete) # its threads may outlive the Lua state
function(holt_check_nats call)
  include(CheckSymbolExists)
  set(CMAKE_REQUIRED_LIBRARIES PkgConfig::NATS)
  set(CMAKE_REQUIRED_QUIET ON)
  set(CMAKE_TRY_COMPILE_TARGET_TYPE STATIC_LIBRARY)
  unset(HAS_${call} CACHE) # libnats may have been upgraded
  check_symbol_exists(${call} nats/nats.h HAS_${call})
  target_compile_definitions(holt_nats_so PRIVATE $<$<BOOL:${HAS_${call}}>:HAS_${call}>)
endfunction()
if(TARGET holt_nats_so) # later versions of libnats expect these calls from an adapter for event loops
  holt_check_nats(natsConnection_ProcessCloseEvent)
  holt_check_nats(natsConnection_ProcessDetachedEvent)
endif()

set(LLHTTP found::LLHTTP)
if(HOLT_HTTP)
  holt_check_version(CURL libcurl 7.87)
  holt_find(WSLAY wslay/wslay.h wslay)
  holt_find(LLHTTP llhttp.h llhttp)
  find_path(LLHTTP_SOURCES llhttp.c PATHS /usr/share/llhttp)
  set(header ${LLHTTP_SOURCES}/../include/llhttp/llhttp.h)
  if(TARGET found::LLHTTP)
    set(header ${LLHTTP_INCLUDE}/llhttp.h)
  endif()
  if(EXISTS ${header})
    file(STRINGS ${header} major REGEX "^#define LLHTTP_VERSION_MAJOR ")
  endif()
  if(major MATCHES " ([0-7])$")
    set(LLHTTP_OLD "llhttp ${CMAKE_MATCH_1}")
    set(LLHTTP LLHTTP-NOTFOUND)
  elseif(NOT TARGET found::LLHTTP AND LLHTTP_SOURCES) # Debian 12 has llhttp 8, as sources only
    add_library(llhttp STATIC ${LLHTTP_SOURCES}/llhttp.c ${LLHTTP_SOURCES}/api.c ${LLHTTP_SOURCES}/http.c)
    target_include_directories(llhttp SYSTEM PUBLIC ${LLHTTP_SOURCES}/../include/llhttp)
    target_compile_options(llhttp PRIVATE -w -fvisibility=hidden -fno-sanitize=undefined)
    target_compile_definitions(llhttp PRIVATE LLHTTP_STRICT_MODE=1)
    add_library(found::LLHTTP ALIAS llhttp)
  endif()
endif()
holt_module(http http/wire OPTION HOLT_HTTP TARGETS ${LLHTTP} found::WSLAY USES holt_base
            NEEDS "wslay and llhttp 8 or later" OLD ${LLHTTP_OLD} DEBIAN "libwslay-dev libllhttp-dev (Debian 12: node-llhttp)")
holt_module(curl http/curl OPTION HOLT_HTTP TARGETS PkgConfig::CURL NEEDS "libcurl 7.87 or later" OLD ${CURL_OLD}
            DEBIAN libcurl4-openssl-dev
            USES holt_base -Wl,-z,nodelete) # its threads that look up names may outlive the Lua state
