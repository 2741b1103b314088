# What is installed, and where.
set(LUA_LMOD ${CMAKE_INSTALL_DATADIR}/lua/5.4 CACHE STRING "Where Lua finds Lua modules")
set(HOLT_ZSHDIR ${CMAKE_INSTALL_DATADIR}/zsh/site-functions CACHE STRING "Where zsh finds completions")
# The way to the library for schemas from those who load it, so that an installed folder can be moved.
foreach(name LUA_CMOD HOLT_LIBDIR CMAKE_INSTALL_BINDIR)
  cmake_path(ABSOLUTE_PATH ${name} BASE_DIRECTORY ${CMAKE_INSTALL_PREFIX} NORMALIZE OUTPUT_VARIABLE full_${name})
endforeach()
file(RELATIVE_PATH from_module ${full_LUA_CMOD}/holt ${full_HOLT_LIBDIR})
file(RELATIVE_PATH from_program ${full_CMAKE_INSTALL_BINDIR} ${full_HOLT_LIBDIR})
set_property(SOURCE runtime/base/part.c PROPERTY COMPILE_DEFINITIONS HOLT_LIBRARY_FOLDER="${full_HOLT_LIBDIR}"
             HOLT_LIBRARY_FROM_MODULE="${from_module}/" HOLT_LIBRARY_FROM_PROGRAM="${from_program}/")
install(TARGETS holt RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
install(TARGETS holt_core LIBRARY DESTINATION ${LUA_CMOD}/holt)
if(EXISTS ${CMAKE_SOURCE_DIR}/build/rocks/lib/lua/5.4/cjson.so) # With OPTIONAL, a missing file would leave an empty folder.
  install(FILES build/rocks/lib/lua/5.4/cjson.so DESTINATION lib/lua/5.4) # The program looks in this folder of its prefix.
endif()
install(DIRECTORY lua/holt DESTINATION ${LUA_LMOD})
if(LUA_LMOD MATCHES "^(.*/lua)/5\\.4$") # Debian's busted runs Lua 5.1; with this link, `require "holt"` tells its user to take 5.4
  file(CREATE_LINK ../5.4/holt ${CMAKE_BINARY_DIR}/lua51-link SYMBOLIC)
  install(FILES ${CMAKE_BINARY_DIR}/lua51-link DESTINATION ${CMAKE_MATCH_1}/5.1 RENAME holt)
endif()
install(FILES ${TEXTS}/holt.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
install(FILES ${TEXTS}/holt.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME holt)
install(FILES ${TEXTS}/_holt DESTINATION ${HOLT_ZSHDIR})
install(FILES ${TEXTS}/holt.fish DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d)
install(FILES scripts/packaging/holt@.service DESTINATION lib/systemd/system)
install(FILES scripts/packaging/alerts.yml DESTINATION ${CMAKE_INSTALL_DATADIR}/holt)
install(FILES README.md CHANGELOG.md DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY docs examples DESTINATION ${CMAKE_INSTALL_DOCDIR} PATTERN "*_spec.lua" EXCLUDE PATTERN __pycache__ EXCLUDE
        PATTERN data EXCLUDE
        PATTERN "*.sh" PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
# `holt new` reads share/holt, because slim images delete share/doc. The manual keeps copies instead of symbolic links: users copy its
# examples with `cp -r`, and dpkg does not replace an installed directory with a link.
foreach(folder ${CMAKE_INSTALL_DATADIR}/holt ${CMAKE_INSTALL_DOCDIR})
  foreach(source templates examples/booking examples/languages/python examples/languages/node)
    install(DIRECTORY ${source}/ DESTINATION ${folder}/${source} PATTERN __pycache__ EXCLUDE PATTERN data EXCLUDE)
  endforeach()
endforeach()

if(CMAKE_INSTALL_PREFIX STREQUAL "/usr") # it may write to /etc, but not over settings that are there
  install(CODE "
    if(NOT EXISTS \"\$ENV{DESTDIR}${CMAKE_INSTALL_FULL_SYSCONFDIR}/holt/environment\")
      file(INSTALL DESTINATION \"${CMAKE_INSTALL_FULL_SYSCONFDIR}/holt\" TYPE FILE
           FILES \"${CMAKE_SOURCE_DIR}/scripts/packaging/environment\")
    endif()" COMPONENT settings)
endif()
include(scripts/packaging/debian.cmake)
