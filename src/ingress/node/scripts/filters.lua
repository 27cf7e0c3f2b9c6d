-- Implements the filters of plan/model.ts. Each function receives the filter's settings and the request's state (see
-- exchange.lua). A filter that returns a status code ends the request with that status.
local clients = require("clients")
local endpoints = require("endpoints")
local expressions = require("expressions")
local headers = require("headers")
local paths = require("paths")
local templates = require("templates")
local var, req = ngx.var, ngx.req

local default_ports = clients.default_ports
local filters = {}

-- Switches the request to its canonical path, and returns nil if it has none. A filter that depends on the path needs
-- this even on a host whose paths all have the same route.
local function canonical_path(exchange)
  exchange.path = exchange.path or paths.canonical(paths.raw())
  return exchange.path
end

-- Makes the backend receive the very path by which a filter decides.
local function judged_path(exchange)
  exchange.isPathJudged = true
  return canonical_path(exchange)
end

-- Returns the new path, or nil. A capture can introduce path traversal: "/files(.*)" captures "../secret" from
-- "/files../secret".
local function rewrite_path(change, exchange)
  if not canonical_path(exchange) then return nil end
  local new = change.prefix and paths.join(paths.encoded(change.prefix), paths.rest(exchange))
    or "/" .. (change.full and paths.encoded(change.full) or templates.path(change.template, exchange))
  if paths.has_traversal(new) then return nil end
  return change.prefix and new or paths.canonical(new)
end

local function change_headers(changes, get, set)
  for _, each in ipairs(changes.set or {}) do set(each.name, each.value) end
  for _, each in ipairs(changes.add or {}) do
    local old = get(each.name)
    local values = type(old) == "table" and old or { old }
    values[#values + 1] = each.value
    local name = each.name:lower()
    set(each.name, name == "set-cookie" and values or table.concat(values, name == "cookie" and "; " or ","))
  end
  for _, name in ipairs(changes.remove or {}) do set(name, nil) end
end

local function request_header(name) return rawget(req.get_headers(0), name:lower()) end
local function response_header(name) return ngx.header[name] end
local function set_response_header(name, value) ngx.header[name] = value end

local function on_response(exchange, changes)
  table.insert(exchange.onResponse, function() change_headers(changes, response_header, set_response_header) end)
end

function filters.answer(filter, exchange)
  exchange.body = filter.body
  if not filter.location then return filter.status end
  local location, query = templates.url(filter.location, exchange), filter.keepsQuery and var.args or ""
  ngx.header.location = query == "" and location or location .. (location:find("?", 1, true) and "&" or "?") .. query
  return filter.status
end

local function value_of(name, exchange)
  return name == "host" and exchange.hostname
    or name == "scheme" and exchange.client.scheme
    or name == "remote_addr" and exchange.client.text
    or name:find("^http_.*_") and headers.of_variable(name)
    or var[name]
    or ""
end

-- Many frameworks ignore case, so a path that is denied is also denied in capitals.
local function path_values_of(filter, path)
  local values, first = paths.readings(path), filter.filters[1]
  local denies = first.type == "sources" or first.type == "answer" and first.status >= 400
  for index = 1, denies and not filter.isNegated and path:find("%u") and #values or 0 do
    values[#values + 1] = values[index]:lower()
  end
  return values
end

-- A condition on the path holds if it holds for any path that the backend may see, so that neither "/%6Detrics" nor
-- "/metrics;x" bypasses a rule that denies "/metrics".
local function values_of(filter, exchange)
  local name = filter.variable
  if name == "uri" then return path_values_of(filter, exchange.path) end
  local values = { value_of(name, exchange) }
  if name ~= "request_uri" or filter.filters[1].location then return values end
  for _, reading in ipairs(paths.readings(exchange.path)) do
    values[#values + 1] = paths.encoded(paths.decoded(reading)) .. var.is_args .. (var.args or "")
  end
  return values
end

function filters.when(filter, exchange)
  local name, value = filter.variable, nil
  local is_path = name == "uri"
  if (is_path or name == "request_uri") and not judged_path(exchange) then return 400 end
  if name == "remote_addr" and not exchange.client.hex then return 403 end
  for _, each in ipairs(values_of(filter, exchange)) do
    if expressions.matches(is_path and paths.decoded(each) or each, filter.regex, "") ~= filter.isNegated then
      value = each
      break
    end
  end
  if not value then return end
  local outer, groups = exchange.groups, (is_path and expressions.path_groups or expressions.groups)(value, filter.regex)
  if groups and groups[1] ~= nil then exchange.groups, groups.areVerbatim = groups, not is_path end
  for _, each in ipairs(filter.filters) do
    local status = filters[each.type](each, exchange)
    if status then return status end
  end
  exchange.groups = outer
end

function filters.requestHeaders(filter, exchange)
  if filter.removesAllSpellings then headers.strip(filter.remove) end
  if filter.set then headers.strip_other_spellings(filter.set) end
  change_headers(filter, request_header, function(name, value)
    if name:lower() == "host" then exchange.host = value or exchange.host else req.set_header(name, value) end
  end)
end

function filters.responseHeaders(filter, exchange)
  on_response(exchange, filter)
end

function filters.redirect(filter, exchange)
  local scheme = filter.scheme or exchange.client.scheme
  local port = tostring(filter.port or default_ports[filter.scheme] or exchange.client.port)
  local authority = (filter.hostname or exchange.hostname) .. (port == default_ports[scheme] and "" or ":" .. port)
  local uri = var.request_uri
  if filter.path then
    local path = rewrite_path(filter.path, exchange)
    if not path then return 400 end
    uri = path .. paths.raw_query()
  end
  ngx.header.location = scheme .. "://" .. authority .. uri
  return filter.status
end

function filters.rewrite(filter, exchange)
  exchange.host = filter.hostname or exchange.host
  if not filter.path then return end
  exchange.rewrittenPath = rewrite_path(filter.path, exchange)
  if not exchange.rewrittenPath then return 400 end
  if not filter.query then return end
  local new, old = templates.query(filter.query.template, exchange), filter.query.keepsOld and var.args or ""
  req.set_uri_args(new .. (new ~= "" and old ~= "" and "&" or "") .. old)
  exchange.rewrittenQuery = var.is_args .. (var.args or "")
end

function filters.mirror(filter, exchange)
  local all = math.random() < filter.share and endpoints.of(filter.backend)
  table.insert(exchange.mirrors, all or false)
end

function filters.cors(filter, exchange)
  local origin, method = var.http_origin, var.http_access_control_request_method
  local is_preflight = origin and method and req.get_method() == "OPTIONS"
  local fields, remove = {}, {}
  if origin and expressions.matches(origin, filter.origins) then
    fields = { ["Allow-Origin"] = origin, ["Expose-Headers"] = filter.exposed }
    -- The origin is echoed, so the backend's own header would allow credentials for origins that it has never listed.
    if filter.credentials then fields["Allow-Credentials"] = "true" else remove = { "Access-Control-Allow-Credentials" } end
    if is_preflight then
      fields["Allow-Methods"] = filter.methods == "*" and method or filter.methods
      fields["Allow-Headers"] = filter.headers == "*" and (var.http_access_control_request_headers or "") or filter.headers
      fields["Max-Age"] = tostring(filter.maxAgeSeconds)
    end
  end
  local set = {}
  for name, value in pairs(fields) do
    if value ~= "" then set[#set + 1] = { name = "Access-Control-" .. name, value = value } end
  end
  on_response(exchange, { set = set, remove = remove, add = { { name = "Vary", value = "Origin" } } })
  return is_preflight and 204 or nil
end

-- A client whose address is unknown passes neither an allow list nor a deny list.
function filters.sources(filter, exchange)
  local client = exchange.client
  if not client.hex or clients.is_within(client, filter.ranges) ~= filter.admits then return 403 end
end

function filters.rate(filter, exchange)
  if clients.is_within(exchange.client, filter.exempt) then return end
  local count = ngx.shared.rates:incr(filter.counter .. (exchange.client.hex or ""), 1, 0, filter.seconds)
  return count and count > filter.limit and 503 or nil
end

-- nginx itself enforces the limit for a body without Content-Length.
function filters.bodyLimit(filter)
  return (tonumber(var.http_content_length) or 0) > filter.bytes and 413 or nil
end

function filters.basicAuth(filter, exchange)
  local has_password = (var.http_authorization or ""):lower():find("^basic ")
  exchange.basicAuth = filter
  exchange.skipsBasicAuth = clients.is_within(exchange.client, filter.exempt) or filter.isAlternative and not has_password
end

function filters.authRequestHeaders(filter, exchange)
  exchange.authTemplates = filter.templates
end

-- A subrequest shares the headers of its request, so they are changed there until `exchanges.admit`.
local function set_auth_headers(filter, exchange)
  local uri, method = paths.request_uri(exchange), var.request_method
  local values = {
    ["x-sent-from"] = "nginx-ingress-controller",
    ["x-original-uri"] = uri,
    ["x-original-url"] = exchange.client.scheme .. "://" .. (var.http_host or "") .. uri,
    ["x-original-method"] = method,
    ["x-forwarded-method"] = method,
    ["x-forwarded-uri"] = uri,
    ["x-auth-request-redirect"] = filter.redirect and templates.header(filter.redirect, exchange) or uri,
  }
  for name, template in pairs(exchange.authTemplates or {}) do values[name] = templates.header(template, exchange) end
  exchange.authHost, values.host = values.host or exchange.authHost, nil
  exchange.restore_headers = headers.override(values)
end

-- Forwards the authentication service's cookies, which it sets when it renews a session.
local function forward_cookies(exchange)
  local cookies, add = exchange.authHeaders and exchange.authHeaders["set-cookie"], {}
  for index, value in ipairs(type(cookies) == "table" and cookies or { cookies }) do
    add[index] = { name = "Set-Cookie", value = value }
  end
  change_headers({ add = add }, response_header, set_response_header)
end

function filters.externalAuth(filter, exchange)
  -- The authentication service may decide by the path.
  if not judged_path(exchange) then return 400 end
  exchange.externalAuth = filter
  local checks_password = exchange.basicAuth and not exchange.skipsBasicAuth
  exchange.skipsExternalAuth = clients.is_within(exchange.client, filter.exempt) or filter.isAlternative and checks_password
  if exchange.skipsExternalAuth then return end
  exchange.authUri, exchange.authHost = templates.url(filter.uri, exchange), templates.url(filter.hostname, exchange)
  -- A variable must not escape from the path that the plan has resolved.
  if paths.has_traversal(exchange.authUri:match("^[^?]*")) then return 400 end
  exchange.authEndpoints = endpoints.of(filter.backend)
  set_auth_headers(filter, exchange)
  table.insert(exchange.onResponse, function()
    if filter.signIn and exchange.authStatus == 401 then
      ngx.status, ngx.header.location = 302, templates.url(filter.signIn, exchange)
    elseif filter.isAlternative and (exchange.authStatus == 401 or exchange.authStatus == 403) then
      ngx.status, ngx.header["WWW-Authenticate"] = 401, 'Basic realm="' .. exchange.basicAuth.realm .. '"'
    end
    if ngx.status < 400 or filter.alwaysSetsCookies then forward_cookies(exchange) end
  end)
  return not exchange.authEndpoints and 503 or nil
end

function filters.acmeChallenge(filter, exchange)
  local token = exchange.path:match("^/%.well%-known/acme%-challenge/([%w_-]+)$")
  exchange.body = token and token .. "." .. filter.thumbprint
  return token and 200 or 404
end

return filters
