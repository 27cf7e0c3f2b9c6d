-- The filters of plan/model.ts. Each takes itself and the exchange. One that returns a status has answered the request.
local endpoints = require("endpoints")
local expressions = require("expressions")
local paths = require("paths")
local var, req = ngx.var, ngx.req

local usual_ports = { http = "80", https = "443" }
local filters = {}

local function hex(bytes)
  return (bytes:gsub(".", function(byte) return ("%02x"):format(byte:byte()) end))
end

local function escaped_path(path)
  return (path:gsub("[^%w/._~!$&'()*+,;=:@-]", function(byte) return "%" .. hex(byte):upper() end))
end

local function changed_path(change, exchange)
  local path, matched = exchange.path, exchange.candidate.path
  local new = change.full or (change.prefix and change.prefix .. path:sub(#matched.value + 1))
  if not new then
    local groups = matched.type == "regex" and expressions.groups(path, matched.value) or {}
    new = change.template:gsub("%$(%d)", function(digit) return groups[tonumber(digit)] or "" end)
  end
  return new:sub(1, 1) == "/" and new or "/" .. new
end

local function change_headers(changes, get, set)
  for _, each in ipairs(changes.set or {}) do set(each.name, each.value) end
  for _, each in ipairs(changes.add or {}) do
    local old = get(each.name)
    local values = type(old) == "table" and old or { old }
    values[#values + 1] = each.value
    set(each.name, each.name:lower() == "set-cookie" and values or table.concat(values, ","))
  end
  for _, name in ipairs(changes.remove or {}) do set(name, nil) end
end

local function request_header(name) return rawget(req.get_headers(0), name:lower()) end
local function response_header(name) return ngx.header[name] end
local function set_response_header(name, value) ngx.header[name] = value end

local function on_response(exchange, changes)
  table.insert(exchange.onResponse, function() change_headers(changes, response_header, set_response_header) end)
end

function filters.answer(filter)
  if filter.location then ngx.header.location = filters.expanded(filter.location) end
  return filter.status
end

function filters.requestHeaders(filter, exchange)
  change_headers(filter, request_header, function(name, value)
    if name:lower() == "host" then exchange.host = value or exchange.host else req.set_header(name, value) end
  end)
end

function filters.responseHeaders(filter, exchange)
  on_response(exchange, filter)
end

function filters.redirect(filter, exchange)
  local scheme = filter.scheme or var.scheme
  local port = tostring(filter.port or usual_ports[filter.scheme] or exchange.port)
  local authority = (filter.hostname or exchange.hostname) .. (port == usual_ports[scheme] and "" or ":" .. port)
  local uri = var.request_uri
  if filter.path then uri = escaped_path(changed_path(filter.path, exchange)) .. var.is_args .. (var.args or "") end
  ngx.header.location = scheme .. "://" .. authority .. uri
  return filter.status
end

function filters.rewrite(filter, exchange)
  exchange.host = filter.hostname or exchange.host
  if not filter.path then return end
  local path = changed_path(filter.path, exchange)
  -- "/files(.*)" has captured "../secret" of "/files../secret".
  if paths.climbs(path) then return 400 end
  req.set_uri(path, false, true)
end

function filters.mirror(filter, exchange)
  local all = math.random() < filter.share and endpoints.of(filter.backend)
  table.insert(exchange.mirrors, all or false)
end

function filters.cors(filter, exchange)
  local origin, method = var.http_origin, var.http_access_control_request_method
  local is_preflight = origin and method and req.get_method() == "OPTIONS"
  local headers = {}
  expressions.begin()
  if origin and expressions.fits(origin, filter.origins) then
    headers = { ["Allow-Origin"] = origin, ["Expose-Headers"] = filter.exposed }
    if filter.credentials then headers["Allow-Credentials"] = "true" end
    if is_preflight then
      headers["Allow-Methods"] = filter.methods == "*" and method or filter.methods
      headers["Allow-Headers"] = filter.headers == "*" and (var.http_access_control_request_headers or "") or filter.headers
      headers["Max-Age"] = tostring(filter.maxAgeSeconds)
    end
  end
  local set = {}
  for name, value in pairs(headers) do
    if value ~= "" then set[#set + 1] = { name = "Access-Control-" .. name, value = value } end
  end
  on_response(exchange, { set = set, add = { { name = "Vary", value = "Origin" } } })
  return is_preflight and 204 or nil
end

function filters.sources(filter)
  local address, is_within = hex(var.binary_remote_addr), false
  for _, range in ipairs(filter.ranges) do
    is_within = is_within or (#address == #range[1] and address >= range[1] and address <= range[2])
  end
  return is_within ~= filter.admits and 403 or nil
end

function filters.rate(filter)
  local count = ngx.shared.rates:incr(filter.counter .. var.binary_remote_addr, 1, 0, filter.seconds)
  return count and count > filter.limit and 503 or nil
end

-- nginx counts a body that comes without its length.
function filters.bodyLimit(filter)
  return (tonumber(var.http_content_length) or 0) > filter.bytes and 413 or nil
end

function filters.basicAuth(filter, exchange)
  exchange.basicAuth = filter
end

function filters.externalAuth(filter, exchange)
  -- It would be asked about another spelling of the path than the backend gets.
  if exchange.spelling == "resolved" then return 400 end
  exchange.externalAuth = filter
  exchange.authUri, exchange.authHost = filters.expanded(filter.uri), filters.expanded(filter.hostname)
  exchange.authEndpoints = endpoints.of(filter.backend)
  local sign_in = filter.signIn and filters.expanded(filter.signIn)
  table.insert(exchange.onResponse, function()
    if not sign_in or exchange.authStatus ~= 401 then return end
    ngx.status, ngx.header.location = 302, sign_in
  end)
  return not exchange.authEndpoints and 503 or nil
end

function filters.acmeChallenge(filter, exchange)
  local token = exchange.path:match("^/%.well%-known/acme%-challenge/([%w_-]+)$")
  exchange.body = token and token .. "." .. filter.thumbprint
  return token and 200 or 404
end

-- The variables that annotations may name. No others are looked up.
function filters.expanded(text)
  local uri = var.request_uri
  return (text:gsub("%$([%l_]+)", {
    scheme = var.scheme,
    host = var.host,
    http_host = var.http_host,
    best_http_host = var.http_host,
    request_uri = uri,
    escaped_request_uri = ngx.escape_uri(uri),
  }))
end

return filters
