--- What processes have used so far, as Linux counts it.
local M = {}

---The processor time of a process's living threads, in seconds. `/proc/PID/stat` would be too coarse, with its steps of 10 ms.
---@param pid string
---@return number
function M.cpu_seconds(pid)
  local threads <close> = assert(io.popen(("cat /proc/%d/task/*/schedstat"):format(pid)))
  local nanoseconds = 0
  for line in threads:lines() do
    nanoseconds = nanoseconds + tonumber(line:match("^%d+"))
  end
  assert(nanoseconds > 0, "the kernel reports no processor time for the process " .. pid)
  return nanoseconds / 1e9
end

---The bytes that the calling thread has written to sockets and files.
---@return integer
function M.written_bytes()
  local file <close> = assert(io.open("/proc/thread-self/io"))
  return tonumber(file:read("a"):match("wchar: (%d+)"), 10)
end

return M
