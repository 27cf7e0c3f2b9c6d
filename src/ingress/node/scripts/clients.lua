-- Identifies the client of a request: the peer of the connection or, behind a trusted proxy, the client that the proxy
-- reports. A client has a `scheme`, a `port`, and its address as `text` and in `hex`. If the address is unknown, `hex`
-- is nil and `text` is the peer's.
local ffi = require("ffi")
local entries = require("entries")
local var = ngx.var

ffi.cdef("int inet_pton(int family, const char *text, void *bytes);")
local af_inet, af_inet6 = 2, 10
local buffer = ffi.new("char[16]")
local mapped_ipv4 = "^" .. ("0"):rep(20) .. "ffff"

local clients = { default_ports = { http = "80", https = "443" } }

local hex_digits = {}
for byte = 0, 255 do hex_digits[string.char(byte)] = ("%02x"):format(byte) end

local function hex(bytes)
  return (bytes:gsub(".", hex_digits))
end

-- Returns the address in hex and as text, or nil. Some proxies append the client's port.
local function parse_address(hop)
  local text = hop:match("^%[(.*)%]:?%d*$") or hop:match("^([%d.]+):%d+$") or hop
  if ffi.C.inet_pton(af_inet, text, buffer) == 1 then return hex(ffi.string(buffer, 4)), text end
  if ffi.C.inet_pton(af_inet6, text, buffer) == 1 then return (hex(ffi.string(buffer, 16)):gsub(mapped_ipv4, "")), text end
end

-- Unlike an nginx variable, this reads all lines of the header, and no variant with "_" that a proxy has let through.
local function items_of(headers, name)
  local value, items = rawget(headers, name) or "", {}
  for item in (type(value) == "table" and table.concat(value, ",") or value):gmatch("[^,%s]+") do
    items[#items + 1] = item:lower()
  end
  return items
end

function clients.is_within(client, ranges)
  local address = client.hex
  if not (address and ranges) then return false end
  for _, range in ipairs(ranges) do
    if #address == #range[1] and address >= range[1] and address <= range[2] then return true end
  end
  return false
end

function clients.direct(port)
  return { text = var.remote_addr, hex = hex(var.binary_remote_addr), scheme = var.scheme, port = port }
end

-- Each proxy appends its peer, so the last address that is not a trusted proxy is the client. That client may have
-- forged the addresses before it.
local function adopt_address(client, hops, proxies)
  for index = #hops, 1, -1 do
    local address, text = parse_address(hops[index])
    client.hex, client.text = address, text or var.remote_addr
    if not clients.is_within(client, proxies) then return end
  end
end

local function adopt_scheme(client, headers)
  local scheme, port = items_of(headers, "x-forwarded-proto")[1], items_of(headers, "x-forwarded-port")[1]
  -- Traefik reports WebSockets as "ws" and "wss".
  scheme = scheme and scheme:gsub("^ws", "http")
  if clients.default_ports[scheme] and scheme ~= client.scheme then
    client.scheme, client.port = scheme, clients.default_ports[scheme]
  end
  if port and port:find("^[1-9]%d*$") and tonumber(port) < 65536 then client.port = port end
end

-- Returns nil if the client is the peer of the connection.
function clients.forwarded(port)
  local forwarding = entries.get("forwarding")
  if not forwarding then return nil end
  local client = clients.direct(port)
  local is_trusted = clients.is_within(client, forwarding.proxies)
  if not (is_trusted or forwarding.isInvalid) then return nil end
  local headers = ngx.req.get_headers(0)
  local hops = items_of(headers, forwarding.header)
  if forwarding.isInvalid and hops[1] then client.hex = nil else adopt_address(client, hops, forwarding.proxies) end
  if is_trusted and forwarding.trustsScheme then adopt_scheme(client, headers) end
  return client
end

return clients
