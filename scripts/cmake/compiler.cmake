# Languages, warnings, sanitizers, and the optimisation of the release.
set(CMAKE_C_STANDARD 11)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_CXX_STANDARD 17)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()

add_compile_options(-Wall -Wextra -Wshadow $<$<COMPILE_LANGUAGE:C>:-Wstrict-prototypes>
                    $<$<COMPILE_LANGUAGE:C>:-Wmissing-prototypes> -Wpointer-arith
                    -Wwrite-strings -Wvla -fno-omit-frame-pointer)
if(CMAKE_COMPILE_WARNING_AS_ERROR AND CMAKE_VERSION VERSION_LESS 3.24) # Later versions know the variable.
  add_compile_options(-Werror)
endif()
add_compile_definitions(_GNU_SOURCE)
if(HOLT_SANITIZE)
  add_compile_options(-fsanitize=address,undefined -fno-sanitize-recover=undefined)
  add_link_options(-fsanitize=address,undefined)
  # The sanitizer looks for what throws when a program starts; the schema library, which throws, comes later.
  add_link_options(-Wl,--no-as-needed -lstdc++ -Wl,--as-needed)
endif()
if(HOLT_SANITIZE_THREADS)
  add_compile_options(-fsanitize=thread)
  add_link_options(-fsanitize=thread)
endif()
if(HOLT_FUZZ) # For long runs: the fuzzer sees all code, and what it compares. tests.cmake has the cheap form.
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()

# In the release the executable is optimised as one; the objects keep plain code for tests and the module.
if(CMAKE_BUILD_TYPE STREQUAL "RelWithDebInfo" AND CMAKE_C_COMPILER_ID STREQUAL "GNU" AND NOT HOLT_SANITIZE)
  add_compile_options(-O3 -flto=auto -ffat-lto-objects -fno-semantic-interposition -fno-plt)
  # An event passes many small functions in several folders.
  foreach(folder net/wire bus/graph net/link bus/overlay bus/calls bus/events consensus/server scripting/script scripting/dispatch scripting/binding/events)
    file(GLOB_RECURSE hot CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/runtime/${folder}/*.c)
    set_source_files_properties(${hot} runtime/scripting/binding/base/values.c
                                PROPERTIES COMPILE_OPTIONS "--param=max-inline-insns-auto=120;--param=inline-unit-growth=200;--param=large-stack-frame=2048")
  endforeach()
  if(HOLT_QUICK_LINK)
    add_link_options(-fno-lto)
  else()
    add_link_options($<IF:$<STREQUAL:$<TARGET_PROPERTY:NAME>,holt>,-flto=auto,-fno-lto>)
  endif()
endif()
