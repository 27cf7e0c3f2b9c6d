-- The table that Trivet has written (plan/model.ts): a key, a tab and JSON on each line. Users' words reach the proxy only this
-- way, as data. An entry is decoded when a request first needs it, and keeps what was noted on it until its text changes.
local decode = require("cjson").decode
local shared = ngx.shared.trivet

local path, generation, looked_at
local texts, values = {}, {}
local entries = {}

local function read()
  local file = io.open(path)
  -- A later configuration has removed it, and this worker only finishes its connections.
  if not file then return end
  local new = {}
  for line in file:lines() do
    local tab = line:find("\t", 1, true)
    new[line:sub(1, tab - 1)] = line:sub(tab + 1)
  end
  file:close()
  for key in pairs(values) do
    if new[key] ~= texts[key] then values[key] = nil end
  end
  texts = new
end

function entries.open(name)
  path = ngx.config.prefix() .. name
end

-- Every worker reads the file again, within a millisecond of its next request.
function entries.announce()
  shared:incr("generation", 1, 0)
end

-- Returns a number that changes with the table. All workers ask under one lock, so each does so once in a tick of its clock.
function entries.refresh()
  local now = ngx.now()
  if now == looked_at then return generation end
  looked_at = now
  local present = shared:get("generation") or 0
  if present ~= generation then
    generation = present
    read()
  end
  return present
end

function entries.get(key)
  local value = values[key]
  if value == nil and texts[key] then
    value = decode(texts[key])
    values[key] = value
  end
  return value
end

-- The next less specific name: "*.b.c" for "a.b.c", then "*.c", then "*", then none.
function entries.wider(hostname)
  if hostname == "*" then return nil end
  local dot = hostname:find(".", hostname:byte(1) == 42 and 3 or 2, true)
  return dot and "*" .. hostname:sub(dot) or "*"
end

function entries.best(prefix, hostname)
  while hostname do
    local value = entries.get(prefix .. hostname)
    if value then return value end
    hostname = entries.wider(hostname)
  end
end

return entries
