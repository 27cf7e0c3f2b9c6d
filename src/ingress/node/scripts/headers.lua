-- Prevents clients from setting request headers that a backend trusts.
local req = ngx.req

local headers = {}

local function normalized(name)
  return (name:lower():gsub("_", "-"))
end

local function capitalized(name)
  return (name:gsub("%f[%w]%l", string.upper):gsub("%-Url$", "-URL"))
end

-- Returns the header for a variable such as "http_x_real_ip", or nil. nginx's own variable would also match a client's
-- "X_Real_IP".
function headers.of_variable(name)
  local value = rawget(req.get_headers(0), normalized(name:sub(6)))
  return type(value) == "table" and table.concat(value, ", ") or value
end

-- Removes the headers, including variants with "_" instead of "-", which CGI treats as the same header.
function headers.strip(names)
  local stripped = {}
  for _, name in ipairs(names) do stripped[normalized(name)] = true end
  for name in pairs(req.get_headers(0)) do
    if stripped[normalized(name)] then req.clear_header(name) end
  end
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
