# Writes OUTPUT, a C file that holds every Lua file of SOURCES under its module name: lua/holt/json.lua is
# "holt.json", lua/holt/init.lua is "holt". The assembler reads the files. Run by the build; see CMakeLists.txt.
# Any other file becomes a module that returns its text: lua/holt/a/b.css is "holt.a.b.css".
set(body "")
set(rows "")
set(i 0)
foreach(source ${SOURCES})
  file(RELATIVE_PATH path ${ROOT} ${source})
  string(REGEX REPLACE "\\.lua$" "" module ${path})
  string(REPLACE "/" "." module ${module})
  string(REGEX REPLACE "\\.init$" "" module ${module})
  if(NOT path MATCHES "\\.lua$")
    file(READ ${source} text)
    set(source ${OUTPUT}.assets/${module}.lua)
    file(WRITE ${source} "return [=====[\n${text}]=====]\n")
  endif()
  file(SIZE ${source} size)
  file(SHA1 ${source} hash) # a compiler cache sees the change of a file by this
  string(APPEND body "EMBED(holt_lua_${i}_${hash}, \"${source}\");\n")
  string(APPEND rows "    {\"${module}\", \"lua/${path}\", holt_lua_${i}_${hash}, ${size}},\n")
  math(EXPR i "${i} + 1")
endforeach()
file(WRITE ${OUTPUT} [[
/* Made by scripts/cmake/embed.cmake; do not edit. */
#include "binding/sources.h"

#define EMBED(name, path)                                                                       \
  __asm__(".pushsection .rodata\n" #name ":\n.incbin \"" path "\"\n.byte 0\n.popsection"); \
  extern const char name[] __attribute__((visibility("hidden")))

]] "${body}\nconst struct holt_lua_source holt_lua_sources[] = {\n${rows}    {0, 0, 0, 0},\n};\n")
