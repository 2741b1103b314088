# On a 32-bit system, off_t and time_t have two possible widths. The build uses those of the libraries, whose calls and structs hold them.
if(CMAKE_SIZEOF_VOID_P GREATER 4)
  return()
endif()

add_compile_definitions(_FILE_OFFSET_BITS=64) # libuv is always built with it.

# The compiler's default may be that of another system. A library with a 64-bit time_t calls __time64 instead of time.
list(GET CRYPTO_LINK_LIBRARIES 0 crypto_library)
file(STRINGS ${crypto_library} calls_time64 REGEX "^__time64$" LIMIT_COUNT 1)
if(calls_time64)
  add_compile_definitions(_TIME_BITS=64)
  return()
endif()

include(CheckTypeSize)
check_type_size(time_t TIME_BYTES) # Some systems have had 64 bits from the start.
if(TIME_BYTES EQUAL 4)
  message(STATUS "The libraries of this system have a 32-bit time_t: holt will not work after January 2038")
endif()
