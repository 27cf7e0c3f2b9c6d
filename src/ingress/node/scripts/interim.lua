-- Before 1.29, nginx takes an interim response, such as 103 Early Hints, for the final one. A backend that has sent one
-- is from then on reached through a relay: an internal server that copies bytes and omits interim responses.
local endpoints = require("endpoints")
local entries = require("entries")
local senders = ngx.shared.interim

local read_bytes, head_bytes_max = 2 ^ 16, 2 ^ 20
local connect_ms, attempts = 3000, 3
-- The request's own timeouts end the connection to the relay.
local no_timeout_ms = 2 ^ 31 - 1
local interim = { relay_address = "unix:run/relay.sock" }

function interim.is_status(status)
  return status < 200 and status ~= 101
end

function interim.record_sender(backend)
  senders:set(backend, true)
end

function interim.is_sent_by(backend)
  return senders:get(backend)
end

local function connect(backend, endpoint_id)
  entries.refresh()
  local all, _, preferred = endpoints.of(backend), endpoints.with_id({ { backend = backend } }, endpoint_id)
  for _ = 1, all and attempts or 0 do
    local endpoint, socket = endpoints.select(all, preferred), ngx.socket.tcp()
    socket:settimeouts(connect_ms, no_timeout_ms, no_timeout_ms)
    if socket:connect(endpoints.host_of(endpoint), endpoint.port) then return socket end
    endpoints.mark_failed(endpoint)
  end
end

-- Returns true at the end of the input, and false if the output has failed.
local function copy(input, output)
  while true do
    local data = input:receiveany(read_bytes)
    if not data then return true end
    if not output:send(data) then return false end
  end
end

-- Returns the first bytes of the final response, with at least its status line.
local function skip_interim_responses(backend)
  local text = ""
  while #text < head_bytes_max do
    local is_interim = interim.is_status(tonumber(text:match("^HTTP/1%.%d (%d%d%d)") or 200))
    local _, last = text:find(is_interim and "\n\r?\n" or "\n")
    if last and not is_interim then return text end
    local more = last and "" or backend:receiveany(read_bytes)
    if not more then return nil end
    text = text:sub((last or 0) + 1) .. more
  end
end

-- Relays one request to the backend and the preferred endpoint that its Trivet-Relay header names. Each connection
-- is closed after one response, because the next request may be for another backend.
function interim.relay()
  local backend = connect(ngx.var.http_trivet_relay:match("^(.+) (%S+)$"))
  if not backend then return ngx.exit(ngx.HTTP_CLOSE) end
  backend:send((ngx.req.raw_header():gsub("\nTrivet%-Relay: [^\r]*", "\nConnection: close", 1)))
  local client = assert(ngx.req.socket(true))
  client:settimeout(no_timeout_ms)
  ngx.thread.spawn(function() return copy(client, backend) and ngx.exit(ngx.HTTP_CLOSE) end)
  local start = skip_interim_responses(backend)
  if start and client:send((start:gsub("\n", "\nConnection: close\r\n", 1))) then copy(backend, client) end
  return ngx.exit(ngx.HTTP_CLOSE)
end

return interim
