-- Defines the canonical path, which the proxy routes, rewrites and forwards. It is still percent-encoded, so "%2F" and
-- "/" remain different. It has no empty segment and no dot segment, and unreserved characters are never encoded.
local var = ngx.var

local paths = {}

local function has(text, part)
  return text:find(part, 1, true) ~= nil
end

local function percent(byte) return ("%%%02X"):format(byte:byte()) end

local function normalized_escape(digits)
  local byte = string.char(tonumber(digits, 16))
  return byte:find("[%w._~-]") and byte or percent(byte)
end

local function unescaped(path)
  return has(path, "%") and ngx.unescape_uri((path:gsub("%+", "%%2B"))) or path
end

local function with_unsafe_bytes_encoded(path)
  return (path:gsub("[^!-Z%[%]^-~]", percent))
end

local function without_dot_segments(path)
  if not (has(path, "//") or has(path, "/.")) then return path end
  local kept, last = {}, nil
  for segment in path:gmatch("/([^/]*)") do
    if segment == ".." then kept[#kept] = nil elseif segment ~= "." and segment ~= "" then kept[#kept + 1] = segment end
    last = segment
  end
  if last ~= kept[#kept] then kept[#kept + 1] = "" end
  return "/" .. table.concat(kept, "/")
end

-- Returns true if an encoded path has a ".." segment, including the variants that servlet containers and Windows accept.
function paths.has_traversal(path)
  local text = unescaped(path)
  return has(text, "..") and (text .. "/"):find("[/\\]%.%.[/\\;]") ~= nil
end

-- Returns the path as the client has sent it.
function paths.raw()
  local target = var.request_uri
  local mark = target:find("?", 1, true)
  return mark and target:sub(1, mark - 1) or target
end

-- Returns nil if the path has a fragment, or a ".." that only some backends resolve.
function paths.canonical(raw)
  if has(raw, "#") then return nil end
  local path = with_unsafe_bytes_encoded(raw:gsub("%%(%x%x)", normalized_escape))
  path = without_dot_segments(path:byte(1) == 47 and path or "/" .. path)
  return not paths.has_traversal(path) and path or nil
end

-- Returns the text that routes are compared with. Each character or escape of the path becomes one byte. "%2F" becomes
-- a zero byte, which nginx accepts in no path, so that it does not separate segments.
function paths.decoded(path)
  return has(path, "%") and unescaped((path:gsub("%%2F", "%%00"))) or path
end

-- Encodes a decoded path.
function paths.encoded(text)
  return (text:gsub("[^%w/._~!$&'()*+,;=:@-]", percent):gsub("%%00", "%%2F"))
end

-- Returns the part of the path that decodes to the bytes `from` to `to`, or to the end.
function paths.slice(path, from, to)
  local function offset_of(index)
    local escape = path:find("%", 1, true)
    while escape and escape < index do index, escape = index + 2, path:find("%", escape + 3, true) end
    return index
  end
  return path:sub(offset_of(from), to and offset_of(to + 1) - 1)
end

-- Returns the part of the request's path that follows its route's prefix. The client's spelling of that part cannot lead
-- to another route, so it is kept, unless it has dot segments or a filter has decided by the canonical path.
function paths.rest(exchange)
  local prefix, rest = exchange.candidate.path.value, paths.raw()
  if exchange.isPathJudged or (unescaped(rest) .. "/"):find("/%.%.?/") then return paths.slice(exchange.path, #prefix + 1) end
  for _ in prefix:gmatch("[^/]+") do rest = rest:gsub("^/+[^/]+", "") end
  return with_unsafe_bytes_encoded(rest)
end

-- Prepends a prefix to the result of `paths.rest`. URL parsers take what follows a leading "//" for a host.
function paths.join(prefix, rest)
  return (("/" .. prefix .. rest):gsub("^/+", "/"))
end

-- Returns the query as the client has sent it, with its "?", or "".
function paths.raw_query()
  return var.request_uri:sub(#paths.raw() + 1)
end

local function without_last_parameters(path)
  local head, last = path:match("^(.*/)([^;]*)")
  return head .. last
end

local function replacing(pattern, replacement)
  return function(path) return (path:gsub(pattern, replacement)) end
end

-- The steps by which backends differ, in the order in which they take them: servlet containers remove parameters before
-- they decode, others afterwards or only from the last segment, and Windows also separates segments with "\".
local parser_steps = {
  replacing(";[^/]*", ""),
  replacing("%%2F", "/"),
  replacing("%%5C", "/"),
  replacing("%%3B", ";"),
  replacing(";[^/]*", ""),
  without_last_parameters,
}

-- Returns every path that a backend may take a canonical path for. The first is the path itself.
function paths.readings(path)
  local all = { path }
  if not (has(path, ";") or has(path, "%2F") or has(path, "%5C") or has(path, "%3B")) then return all end
  local seen = { [path] = true }
  for _, step in ipairs(parser_steps) do
    for index = 1, #all do
      local reading = without_dot_segments(step(all[index]))
      if not seen[reading] then seen[reading], all[#all + 1] = true, reading end
    end
  end
  return all
end

-- Returns the reading in which everything is decoded, for the nginx modules that cannot send an encoded path.
function paths.unescaped(path)
  return without_dot_segments(unescaped(path))
end

-- Returns the path and query of a request, before any rewrite. The path is canonical if the request's handling has
-- depended on it.
function paths.request_uri(exchange)
  return exchange.path and exchange.path .. paths.raw_query() or var.request_uri
end

return paths
