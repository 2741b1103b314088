# Writes OUTPUT, a C file that holds every Lua file of SOURCES under its module name: lua/holt/json.lua is
# "holt.json", lua/holt/init.lua is "holt". The assembler reads the files. Run by the build; see CMakeLists.txt.
# Any other file becomes a module that returns its text: lua/holt/a/b.css is "holt.a.b.css".
# With PRECOMPILE, the program of precompile.c, each module is also held as bytecode.
set(folder ${OUTPUT}.modules)
file(REMOVE_RECURSE ${folder})
file(MAKE_DIRECTORY ${folder})

set(modules "")
set(jobs "")
foreach(source ${SOURCES})
  file(RELATIVE_PATH path ${ROOT} ${source})
  string(REGEX REPLACE "\\.lua$" "" module ${path})
  string(REPLACE "/" "." module ${module})
  string(REGEX REPLACE "\\.init$" "" module ${module})
  if(NOT path MATCHES "\\.lua$")
    file(READ ${source} text)
    set(source ${folder}/${module}.lua)
    file(WRITE ${source} "return [=====[\n${text}]=====]\n")
  endif()
  list(APPEND modules ${module})
  list(APPEND jobs ${source} lua/${path} ${folder}/${module}.luac)
  set(path_${module} lua/${path})
  set(source_${module} ${source})
endforeach()
list(SORT modules) # for a binary search
list(LENGTH modules count)

set(ident "")
if(PRECOMPILE)
  execute_process(COMMAND ${PRECOMPILE} ${jobs} OUTPUT_VARIABLE ident RESULT_VARIABLE status)
  if(NOT status EQUAL 0)
    message(FATAL_ERROR "The Lua modules were not compiled (${PRECOMPILE}: ${status})")
  endif()
  string(REGEX REPLACE "[\\\"]" "\\\\\\0" ident "${ident}")
endif()

# Appends a file to `body`, and its address and size to `rows`.
macro(embed name file)
  file(SIZE ${file} size)
  file(SHA1 ${file} hash) # a compiler cache sees the change of a file by this
  string(APPEND body "EMBED(${name}_${hash}, \"${file}\");\n")
  string(APPEND rows ", ${name}_${hash}, ${size}")
endmacro()

set(body "")
set(rows "")
set(i 0)
foreach(module ${modules})
  string(APPEND rows "    {\"${module}\", \"${path_${module}}\"")
  embed(holt_text_${i} ${source_${module}})
  if(PRECOMPILE)
    embed(holt_bytecode_${i} ${folder}/${module}.luac)
  else()
    string(APPEND rows ", NULL, 0")
  endif()
  string(APPEND rows "},\n")
  math(EXPR i "${i} + 1")
endforeach()
file(WRITE ${OUTPUT} [[
/* Made by scripts/cmake/embed.cmake; do not edit. */
#include "scripting/binding/sources.h"

#define EMBED(name, path)                                                                       \
  __asm__(".pushsection .rodata\n" #name ":\n.incbin \"" path "\"\n.byte 0\n.popsection"); \
  extern const char name[] __attribute__((visibility("hidden")))

]] "${body}
const struct holt_lua_source holt_lua_sources[] = {\n${rows}};
const size_t holt_lua_source_count = ${count};
const char holt_lua_compiler[] = \"${ident}\";
")
