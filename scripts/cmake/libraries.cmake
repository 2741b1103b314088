# The libraries that every build needs.
find_package(PkgConfig REQUIRED)

# holt_find(NAME HEADER names...): the target found::NAME, for a library whose .pc file some systems lack or get wrong.
function(holt_find name header)
  find_path(${name}_INCLUDE ${header})
  find_library(${name}_LIBRARY NAMES ${ARGN})
  if(${name}_INCLUDE AND ${name}_LIBRARY)
    add_library(found::${name} UNKNOWN IMPORTED)
    set_target_properties(found::${name} PROPERTIES IMPORTED_LOCATION ${${name}_LIBRARY}
                          INTERFACE_INCLUDE_DIRECTORIES ${${name}_INCLUDE})
  endif()
endfunction()

pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv>=1.43)
pkg_search_module(LUA REQUIRED IMPORTED_TARGET lua5.4 lua-5.4 lua54 lua)
if(NOT LUA_VERSION MATCHES "^5\\.4")
  unset(LUA_FOUND CACHE) # the next run searches again
  message(FATAL_ERROR "holt needs Lua 5.4 with its headers (Debian: liblua5.4-dev), and found ${LUA_VERSION}")
endif()
pkg_check_modules(CRYPTO REQUIRED IMPORTED_TARGET libcrypto>=3.0)
pkg_check_modules(TLS REQUIRED IMPORTED_TARGET libssl>=3.0)
pkg_check_modules(SODIUM REQUIRED IMPORTED_TARGET libsodium>=1.0.18)
pkg_check_modules(SQLITE REQUIRED IMPORTED_TARGET sqlite3>=3.37)
pkg_check_modules(EDIT REQUIRED IMPORTED_TARGET libedit)
holt_find(MSGPACK msgpack/pack_template.h msgpack-c msgpackc)
if(NOT TARGET found::MSGPACK)
  message(FATAL_ERROR "holt needs msgpack-c with its headers (Debian: libmsgpack-dev)")
endif()
find_package(Threads REQUIRED)
find_library(MIMALLOC mimalloc) # optional: the executable is faster with it
if(HOLT_SANITIZE OR HOLT_SANITIZE_THREADS OR CMAKE_BUILD_TYPE STREQUAL "Debug")
  set(MIMALLOC "MIMALLOC-NOTFOUND") # sanitizers and Valgrind bring their own
  add_compile_definitions(HOLT_PLAIN_BLOCKS) # and shall see every block come and go
endif()
# The executable carries Lua inside where its archive is there: calls into it then need no jump table.
# Only the archive beside the library that pkg-config names belongs to the headers.
list(GET LUA_LINK_LIBRARIES 0 lua_library)
cmake_path(REPLACE_EXTENSION lua_library LAST_ONLY .a OUTPUT_VARIABLE LUA_ARCHIVE)
if(EXISTS ${LUA_ARCHIVE})
  set(LUA_INSIDE -Wl,--whole-archive ${LUA_ARCHIVE} -Wl,--no-whole-archive)
else()
  set(LUA_INSIDE PkgConfig::LUA)
endif()

# Where the system has no lua-cjson or busted for Lua 5.4, scripts/setup puts them into build/rocks. The program looks beside itself.
if(NOT CMAKE_BINARY_DIR STREQUAL "${CMAKE_SOURCE_DIR}/build") # After `cmake -B build`, they are beside it already.
  file(CREATE_LINK ${CMAKE_SOURCE_DIR}/build/rocks ${CMAKE_BINARY_DIR}/rocks SYMBOLIC)
endif()
