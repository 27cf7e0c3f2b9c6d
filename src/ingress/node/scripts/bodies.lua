-- Buffers request bodies. nginx streams a body to the backend as it arrives, but a mirror or a retry needs all of it,
-- and so does a backend that reads only as many bytes as Content-Length says, such as a WSGI application.
local ffi = require("ffi")
local var, req = ngx.var, ngx.req

-- On 64-bit Linux, `struct statvfs` starts with five 64-bit fields.
ffi.cdef("int statvfs(const char *path, uint64_t *fields);")
local fields = ffi.new("uint64_t[16]")
local f_frsize, f_blocks, f_bavail = 1, 2, 4

local check_seconds = 0.05
-- Forms and API calls continue on a disk that something else has filled.
local small_bytes = 2 ^ 20
local bodies = {}

-- The reserve is a quarter larger than the kubelet's default, so that no client can cause an eviction.
local function is_disk_low()
  assert(ffi.C.statvfs("run/client_body", fields) == 0)
  local block_bytes = tonumber(fields[f_frsize])
  local reserve = 1.25 * math.min(0.1 * tonumber(fields[f_blocks]) * block_bytes, 2 ^ 31)
  return tonumber(fields[f_bavail]) * block_bytes < reserve
end

local function guard_disk()
  repeat ngx.sleep(check_seconds) until tonumber(var.request_length) > small_bytes and is_disk_low()
  return ngx.exit(507)
end

-- Returns true if the request has a body whose length is not declared.
function bodies.lacks_length()
  if req.http_version() < 2 then return var.http_transfer_encoding ~= nil end
  local method = req.get_method()
  return method ~= "GET" and method ~= "HEAD" and not var.http_content_length
end

-- Reads the whole body, or ends the request with 507 before the body fills the disk.
function bodies.buffer()
  local guard = ngx.thread.spawn(guard_disk)
  -- Version 0.10.26 of the Lua module refuses to read an HTTP/2 body without a length, which is then streamed.
  pcall(req.read_body)
  ngx.thread.kill(guard)
end

return bodies
