-- Prevents clients from setting request headers that a backend trusts.
local req = ngx.req

local headers = {}
local reserved = {}

local function normalized(name)
  return (name:lower():gsub("_", "-"))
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

-- Removes the headers, including variants with "_" instead of "-", which CGI treats as the same header.
function headers.strip(names)
  local stripped = {}
  for _, name in ipairs(names) do stripped[normalized(name)] = true end
  clear_headers(function(name) return stripped[name] end)
end

-- Removes only those variants. Each of `fields` has a `name`.
function headers.strip_other_spellings(fields)
  local names, spellings = {}, {}
  for _, field in ipairs(fields) do names[normalized(field.name)], spellings[field.name:lower()] = true, true end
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
