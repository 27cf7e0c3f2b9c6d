-- Prevents clients from setting request headers that a backend trusts. CGI and similar interfaces turn punctuation into
-- "_", so "X-Real-IP", "X_Real_IP" and "X.Real.IP" are spellings of one header.
local ffi = require("ffi")
local get_request = require("resty.core.base").get_request
local C, req = ffi.C, ngx.req

ffi.cdef("size_t strspn(const void *text, const char *accepted);")
local plain_characters = "abcdefghijklmnopqrstuvwxyz-ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
local count_max = 64
local fields, is_truncated = ffi.new("ngx_http_lua_ffi_table_elt_t[?]", count_max), ffi.new("int[1]")

local headers = {}
local reserved = {}

local function normalized(name)
  return (name:lower():gsub("%W", "-"))
end

-- Returns true if no name has punctuation other than "-". Unlike `ngx.req.get_headers`, this allocates nothing.
function headers.have_plain_names()
  local request = get_request()
  local count = C.ngx_http_lua_ffi_req_get_headers_count(request, count_max, is_truncated)
  C.ngx_http_lua_ffi_req_get_headers(request, fields, count, 1)
  for index = 0, count - 1 do
    local name = fields[index].key
    if C.strspn(name.data, plain_characters) < name.len then return false end
  end
  return is_truncated[0] == 0
end

-- Returns true if every name is a token of RFC 9110. Backends disagree about the others.
function headers.have_valid_names()
  for name in pairs(req.get_headers(0)) do
    if name:find("[^%w!#$%%&'*+.^_`|~-]") then return false end
  end
  return true
end

local function capitalized(name)
  return (name:gsub("%f[%w]%l", string.upper):gsub("%-Ur[il]$", string.upper))
end

-- Returns the header for a variable such as "http_x_real_ip", or nil. nginx's own variable would also match a client's
-- "X_Real_IP".
function headers.of_variable(name)
  local value = rawget(req.get_headers(0), normalized(name:sub(6)))
  return type(value) == "table" and table.concat(value, ", ") or value
end

local function clear_headers(is_cleared)
  for name in pairs(req.get_headers(0)) do
    if is_cleared(normalized(name), name) then req.clear_header(name) end
  end
end

local function is_reserved(name) return reserved[name] end

-- Declares the headers that only the proxy may set.
function headers.reserve(...)
  for _, name in ipairs({ ... }) do reserved[normalized(name)] = true end
end

function headers.strip_reserved()
  clear_headers(is_reserved)
end

-- Removes the headers in all spellings.
function headers.strip(names)
  local stripped = {}
  for _, name in ipairs(names) do stripped[normalized(name)] = true end
  clear_headers(function(name) return stripped[name] end)
end

-- Removes only their other spellings. Each of `kept` has a `name`.
function headers.strip_other_spellings(kept)
  local names, spellings = {}, {}
  for _, field in ipairs(kept) do names[normalized(field.name)], spellings[field.name:lower()] = true, true end
  clear_headers(function(name, spelling) return names[name] and not spellings[spelling] end)
end

-- Overwrites the headers in all spellings, and returns a function that restores the client's values. Names are in
-- lowercase. An empty value removes the header.
function headers.override(values)
  local original, names = req.get_headers(0), {}
  for name in pairs(values) do names[#names + 1] = name end
  headers.strip(names)
  for name, value in pairs(values) do
    if value ~= "" then req.set_header(capitalized(name), value) end
  end
  return function()
    for name in pairs(values) do req.set_header(capitalized(name), rawget(original, name)) end
  end
end

return headers
