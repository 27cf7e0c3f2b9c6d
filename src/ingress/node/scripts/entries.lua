-- Reads the routing table that Trivet writes (see plan/model.ts). User input reaches the scripts only this way, as
-- data. An entry is decoded when a request first needs it. Fields that scripts add to an entry are kept until its JSON
-- changes.
--
-- The file's first line is a unique ID that changes when the file is rewritten. Batches of changes follow, each
-- terminated by an empty line. A change is a line with a key, a tab and JSON. A line without JSON deletes the key. The
-- first batch contains all entries, and later batches are appended.
local decode = require("cjson").decode
local shared = ngx.shared.trivet

local path, generation, checked_at, file_id, offset
local texts, values = {}, {}
local entries = {}

local function read()
  local file = io.open(path)
  -- The file is missing after a reload, when this worker is only draining its connections.
  if not file then return end
  local first, old = file:read("*l"), nil
  if first == file_id then file:seek("set", offset) else file_id, offset, old, texts = first, #first + 1, texts, {} end
  local rest = file:read("*a")
  file:close()
  local from = 1
  -- The last batch may still be incomplete.
  for batch_end in rest:gmatch("()\n\n") do
    for key, text in rest:sub(from, batch_end):gmatch("([^\t\n]+)\t([^\n]*)") do
      texts[key] = text ~= "" and text or nil
      if not old then values[key] = nil end
    end
    from = batch_end + 2
  end
  offset = offset + from - 1
  for key in pairs(old and values or {}) do
    if texts[key] ~= old[key] then values[key] = nil end
  end
end

function entries.open(name)
  path = ngx.config.prefix() .. name
end

-- Makes every worker reread the file, within a millisecond of its next request.
function entries.announce()
  shared:incr("generation", 1, 0)
end

-- Rereads the table if it has changed, and returns its generation. The shared dictionary has one lock for all workers,
-- so each worker checks it only once per clock tick.
function entries.refresh()
  local now = ngx.now()
  if now == checked_at then return generation end
  checked_at = now
  local current = shared:get("generation") or 0
  if current ~= generation then
    generation = current
    read()
  end
  return current
end

function entries.get(key)
  local value = values[key]
  if value == nil and texts[key] then
    value = decode(texts[key])
    values[key] = value
  end
  return value
end

-- Returns the next less specific hostname: "*.b.c" for "a.b.c", then "*.c", then "*", then nil.
function entries.wider(hostname)
  if hostname == "*" then return nil end
  local dot = hostname:find(".", hostname:byte(1) == 42 and 3 or 2, true)
  return dot and "*" .. hostname:sub(dot) or "*"
end

function entries.most_specific(prefix, hostname)
  while hostname do
    local value = entries.get(prefix .. hostname)
    if value then return value end
    hostname = entries.wider(hostname)
  end
end

return entries
