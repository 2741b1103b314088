# Run by cpack on the files of the package before it is made: what Debian wants of its documents.
set(usr ${CPACK_TEMPORARY_INSTALL_DIRECTORY}/usr)
set(doc ${usr}/share/doc/holt)
set(version ${CPACK_DEBIAN_PACKAGE_VERSION})
if(NOT version)
  set(version ${CPACK_PACKAGE_VERSION})
endif()

file(READ ${CMAKE_CURRENT_LIST_DIR}/../../../LICENSE license)
string(REGEX REPLACE "^[^\n]*\n\n[^\n]*\n\n" "" license "${license}") # the title, and who holds the rights
string(REGEX REPLACE "\n+$" "" license "${license}")
string(REGEX REPLACE "\n\n" "\n.\n" license "${license}")
string(REPLACE "\n" "\n " license "${license}")
file(READ ${CMAKE_CURRENT_LIST_DIR}/copyright.in copyright)
file(WRITE ${doc}/copyright "${copyright} ${license}\n")

string(TIMESTAMP date "%a, %d %b %Y %H:%M:%S +0000" UTC) # of SOURCE_DATE_EPOCH, where that is set
file(RENAME ${doc}/CHANGELOG.md ${doc}/changelog)
file(WRITE ${doc}/changelog.Debian
  "holt (${version}-${CPACK_DEBIAN_PACKAGE_RELEASE}) unstable; urgency=medium\n\n  * See changelog.gz.\n\n -- ${CPACK_PACKAGE_CONTACT}  ${date}\n")
execute_process(COMMAND gzip -9n ${doc}/changelog ${doc}/changelog.Debian ${usr}/share/man/man1/holt.1 COMMAND_ERROR_IS_FATAL ANY)
