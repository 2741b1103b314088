# The optional parts: files of their own, loaded or run on first use.
set(LUA_CMOD ${CMAKE_INSTALL_LIBDIR}/lua/5.4 CACHE STRING "Where Lua finds C modules")
set(HOLT_LIBDIR ${CMAKE_INSTALL_LIBDIR}/holt CACHE STRING "Where the library for schemas and the reader of old journals go")
set(PARTS ${CMAKE_BINARY_DIR}/lib/holt)
add_custom_target(holt_parts)
add_dependencies(holt holt_parts) # whoever builds one of them means to use it
add_dependencies(holt_core holt_parts)

# holt_part(FILE OPTION name TARGETS libraries... NEEDS text DEBIAN packages DESTINATION folder) sets `is_built`.
# A part that is left out leaves FILE.missing in its place: one line, which holt shows at the first use.
function(holt_part file)
  cmake_parse_arguments(PARSE_ARGV 1 part "" "OPTION;NEEDS;DEBIAN;DESTINATION" TARGETS)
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
  string(TOUPPER "${${part_OPTION}}" wish)
  if(wish AND NOT wish STREQUAL "AUTO")
    message(FATAL_ERROR "${part_OPTION} needs ${part_NEEDS}; on Debian, install ${part_DEBIAN}")
  endif()
  message(STATUS "Left out: ${file}, which needs ${part_NEEDS} (${part_OPTION}=${wish})")
  file(REMOVE ${PARTS}/${file})
  file(WRITE ${PARTS}/${file}.missing "this holt was built without ${part_NEEDS}: run scripts/build in its source folder, "
                                      "or install ${part_DEBIAN} and build with -D${part_OPTION}=ON\n")
  install(FILES ${PARTS}/${file}.missing DESTINATION ${part_DESTINATION})
endfunction()

# holt_module(FOLDER PATH USES libraries... ...): runtime/modules/FOLDER as the Lua module holt/PATH.so, which lua/holt/util/native.lua
# loads. The other arguments are those of holt_part.
function(holt_module folder path)
  cmake_parse_arguments(PARSE_ARGV 2 module "" "OPTION;NEEDS;DEBIAN" "TARGETS;USES")
  cmake_path(GET path PARENT_PATH below)
  cmake_path(GET path FILENAME name)
  holt_part(${path}.so OPTION ${module_OPTION} TARGETS ${module_TARGETS} NEEDS ${module_NEEDS} DEBIAN ${module_DEBIAN}
            DESTINATION ${LUA_CMOD}/holt/${below})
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
    pkg_check_modules(PROTOBUF IMPORTED_TARGET protobuf>=3.21)
  endif()
endif()
holt_part(holt_schema.so OPTION HOLT_SCHEMAS TARGETS ${PROTOBUF} NEEDS libprotobuf
          DEBIAN "g++ libprotobuf-dev libprotoc-dev" DESTINATION ${HOLT_LIBDIR})
if(is_built)
  file(GLOB SCHEMA_SOURCES CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/runtime/schema/*.cc)
  add_library(holt_schema_so MODULE ${SCHEMA_SOURCES} runtime/schema/value.c)
  target_include_directories(holt_schema_so PRIVATE ${CMAKE_SOURCE_DIR}/runtime)
  target_link_libraries(holt_schema_so PRIVATE ${PROTOBUF} $<TARGET_NAME_IF_EXISTS:utf8_range::utf8_validity>)
  set_target_properties(holt_schema_so PROPERTIES PREFIX "" OUTPUT_NAME holt_schema C_VISIBILITY_PRESET hidden
                        CXX_VISIBILITY_PRESET hidden LIBRARY_OUTPUT_DIRECTORY ${PARTS})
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
  add_executable(holt_legacy runtime/legacy/main.c runtime/legacy/redo.c)
  target_link_libraries(holt_legacy PRIVATE holt_base found::LMDB)
  set_target_properties(holt_legacy PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PARTS})
  add_dependencies(holt_parts holt_legacy)
  install(TARGETS holt_legacy RUNTIME DESTINATION ${HOLT_LIBDIR})
endif()

if(HOLT_POSTGRES)
  pkg_check_modules(LIBPQ IMPORTED_TARGET libpq>=14)
endif()
holt_module(postgres postgres/libpq OPTION HOLT_POSTGRES TARGETS PkgConfig::LIBPQ NEEDS libpq DEBIAN libpq-dev
            USES holt_base PkgConfig::TLS Threads::Threads -Wl,-z,nodelete) # its threads that cancel may outlive the Lua state

if(HOLT_REDIS)
  pkg_check_modules(HIREDIS IMPORTED_TARGET hiredis>=0.14)
endif()
holt_module(redis redis/replies OPTION HOLT_REDIS TARGETS PkgConfig::HIREDIS NEEDS hiredis DEBIAN libhiredis-dev)

if(HOLT_MQTT)
  pkg_check_modules(MOSQUITTO IMPORTED_TARGET libmosquitto>=2.0.11 libssl libcrypto)
endif()
holt_module(mqtt mqtt/handle OPTION HOLT_MQTT TARGETS PkgConfig::MOSQUITTO NEEDS libmosquitto DEBIAN libmosquitto-dev USES holt_base)

if(HOLT_NATS)
  pkg_check_modules(NATS IMPORTED_TARGET libnats>=3.4)
endif()
holt_module(nats nats/line OPTION HOLT_NATS TARGETS PkgConfig::NATS NEEDS libnats DEBIAN libnats-dev
            USES holt_base PkgConfig::TLS PkgConfig::CRYPTO -Wl,-z,nodelete) # its threads may outlive the Lua state
if(TARGET holt_nats_so) # later versions of libnats expect these calls from an adapter for event loops
  include(CheckSymbolExists)
  block()
    set(CMAKE_REQUIRED_LIBRARIES PkgConfig::NATS)
    set(CMAKE_REQUIRED_QUIET ON)
    set(CMAKE_TRY_COMPILE_TARGET_TYPE STATIC_LIBRARY)
    foreach(call natsConnection_ProcessCloseEvent natsConnection_ProcessDetachedEvent)
      unset(HAS_${call} CACHE) # libnats may have been upgraded
      check_symbol_exists(${call} nats/nats.h HAS_${call})
      target_compile_definitions(holt_nats_so PRIVATE $<$<BOOL:${HAS_${call}}>:HAS_${call}>)
    endforeach()
  endblock()
endif()

if(HOLT_HTTP)
  pkg_check_modules(CURL IMPORTED_TARGET libcurl>=7.87)
  holt_find(WSLAY wslay/wslay.h wslay)
  holt_find(LLHTTP llhttp.h llhttp)
  find_path(LLHTTP_SOURCES llhttp.c PATHS /usr/share/llhttp)
  if(NOT TARGET found::LLHTTP AND LLHTTP_SOURCES) # Debian 12 has llhttp 8, as sources only
    add_library(llhttp STATIC ${LLHTTP_SOURCES}/llhttp.c ${LLHTTP_SOURCES}/api.c ${LLHTTP_SOURCES}/http.c)
    target_include_directories(llhttp SYSTEM PUBLIC ${LLHTTP_SOURCES}/../include/llhttp)
    target_compile_options(llhttp PRIVATE -w -fvisibility=hidden -fno-sanitize=undefined)
    target_compile_definitions(llhttp PRIVATE LLHTTP_STRICT_MODE=1)
    add_library(found::LLHTTP ALIAS llhttp)
  endif()
endif()
holt_module(http http/wire OPTION HOLT_HTTP TARGETS found::LLHTTP found::WSLAY USES holt_base
            NEEDS "llhttp and wslay" DEBIAN "libwslay-dev libllhttp-dev (Debian 12: node-llhttp)")
holt_module(curl http/curl OPTION HOLT_HTTP TARGETS PkgConfig::CURL NEEDS libcurl DEBIAN libcurl4-openssl-dev
            USES holt_base -Wl,-z,nodelete) # its threads that look up names may outlive the Lua state
