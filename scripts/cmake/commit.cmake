# Writes OUTPUT, a C file that says which commit of the tree ROOT this is: "15b98a3", "15b98a3, modified", or "" where nothing tells
# it. Every build runs it; the file changes only when its content does. An archive made by `git archive` has its commit in
# scripts/packaging/commit. LuaRocks deletes .git from its clone, so the rockspec gives ORIGIN: "git+URL#BRANCH", with or without a branch.
cmake_minimum_required(VERSION 3.22)

# Sets `commit` to the head of a repository, if ROOT has exactly its files. The head may have moved since ROOT was fetched.
function(ask_origin url branch)
  set(clone ${OUTPUT}.git)
  set(git git --git-dir=${clone} --work-tree=${ROOT} -C ${ROOT})
  string(REGEX REPLACE "^ssh://([^/]+:[^0-9])" "\\1" url "${url}") # LuaRocks writes git+ssh://user@host:path
  if(NOT branch STREQUAL "")
    set(branch --branch=${branch})
  endif()
  set(ENV{GIT_TERMINAL_PROMPT} 0)
  file(REMOVE_RECURSE ${clone})
  execute_process(COMMAND git clone --quiet --bare --depth=1 ${branch} -- ${url} ${clone} TIMEOUT 120 ERROR_QUIET)
  execute_process(COMMAND ${git} read-tree HEAD ERROR_QUIET)
  execute_process(COMMAND ${git} diff --quiet HEAD -- . :!.gitignore RESULT_VARIABLE differs OUTPUT_QUIET ERROR_QUIET) # it deletes that, too
  if(differs EQUAL 0)
    execute_process(COMMAND ${git} rev-parse --short HEAD OUTPUT_VARIABLE head OUTPUT_STRIP_TRAILING_WHITESPACE)
    set(commit ${head} PARENT_SCOPE)
  endif()
  file(REMOVE_RECURSE ${clone})
endfunction()

file(STRINGS ${ROOT}/scripts/packaging/commit commit LIMIT_COUNT 1)
if(commit MATCHES "Format")
  set(commit "")
  if(EXISTS ${ROOT}/.git)
    execute_process(COMMAND git --no-optional-locks -C ${ROOT} describe --always "--dirty=, modified" --exclude=*
                    OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
  elseif(ORIGIN MATCHES "^(git\\+)?(.+)#([^#]*)$")
    ask_origin("${CMAKE_MATCH_2}" "${CMAKE_MATCH_3}")
  endif()
endif()
file(CONFIGURE OUTPUT ${OUTPUT} @ONLY CONTENT
     "/* Made by scripts/cmake/commit.cmake; do not edit. */\n#include \"scripting/binding/sources.h\"\n\nconst char holt_commit[] = \"${commit}\";\n")
