-- Handles the slow path: requests with filters, timeouts, retries, sessions, mirrors or authentication. An exchange is
-- the state of one such request, which is redirected internally to the location of its profile. nginx resets `ngx.ctx`
-- on each redirect and does not share it with subrequests, so an nginx variable holds the exchange's ID.
local balancer = require("ngx.balancer")
local endpoints = require("endpoints")
local expressions = require("expressions")
local filters = require("filters")
local headers = require("headers")
local paths = require("paths")
local sessions = require("sessions")
local var, req = ngx.var, ngx.req

-- The values are weak. A request's first `ngx.ctx` keeps its exchange alive until the request ends.
local by_id = setmetatable({}, { __mode = "v" })
local last_id = 0
local empty = {}
local exchanges = {}

local function current_exchange()
  return by_id[tonumber(var.trivet_route)]
end

local function set_forwarded(exchange)
  local client = exchange.client
  headers.strip_reserved()
  req.set_header("X-Real-IP", client.text)
  req.set_header("X-Forwarded-For", client.text)
  req.set_header("X-Forwarded-Proto", client.scheme)
  req.set_header("X-Forwarded-Scheme", client.scheme)
  req.set_header("X-Scheme", client.scheme)
  req.set_header("X-Forwarded-Host", exchange.host)
  req.set_header("X-Forwarded-Port", client.port)
end

-- Sets the path and query that backends and mirrors receive. nginx's HTTP/2 client takes them from the request instead.
local function set_request_target(exchange)
  local path = exchange.rewrittenPath or exchange.path or paths.raw()
  if not exchange.rewrittenPath and path == paths.raw() then
    exchange.requestTarget = path == "" and "/" .. var.request_uri or var.request_uri
  else
    exchange.requestTarget = path .. var.is_args .. (var.args or "")
    req.set_uri(paths.unescaped(path), false, true)
  end
  exchange.sentPath = var.uri
end

local function send_response(exchange, status)
  if not exchange.body then return ngx.exit(status) end
  ngx.header.content_type = "text/plain"
  ngx.print(exchange.body)
  return ngx.exit(status)
end

function exchanges.begin(exchange)
  if exchange.status then return ngx.exit(exchange.status) end
  last_id = last_id + 1
  by_id[last_id], ngx.ctx.exchange, var.trivet_route = exchange, exchange, last_id
  local rule, target = exchange.candidate.rule, exchange.target
  if rule.session then
    local resumed, endpoint = sessions.resume(rule)
    target, exchange.resumed = resumed or target, endpoint
  end
  exchange.rule, exchange.mirrors, exchange.onResponse = rule, {}, {}
  exchange.profile = "@" .. (target.profile or "http")
  exchange.host = var.http_host or exchange.hostname
  set_forwarded(exchange)
  expressions.begin()
  for _, filter in ipairs(target.filters or empty) do
    local status = filters[filter.type](filter, exchange)
    if status then return send_response(exchange, status) end
  end
  set_request_target(exchange)
  exchange.endpoints = endpoints.of(target.backend)
  if not exchange.endpoints then return ngx.exit(503) end
  local timeouts = rule.timeouts or empty
  exchange.deadline = timeouts.requestMs and ngx.now() + timeouts.requestMs / 1000
  -- Without a retry policy, a request is retried on other endpoints only if it has no timeout.
  exchange.retriesLeft = rule.retry and rule.retry.attempts or (exchange.deadline or timeouts.attemptMs) and 0 or 2
  return ngx.exec(exchange.profile)
end

-- Runs in the profile's location. Returns the Host header for the backend.
function exchanges.enter_profile()
  local exchange = current_exchange()
  local basic = exchange.basicAuth
  var.trivet_target = exchange.requestTarget
  if basic then var.trivet_realm, var.trivet_users = exchange.skipsBasicAuth and "off" or basic.realm, basic.users end
  return exchange.host
end

-- Runs before each attempt that may be retried because of its status code.
function exchanges.attempt()
  local exchange = current_exchange()
  if exchange.hasTried then
    exchange.retriesLeft = exchange.retriesLeft - 1
    local pause = exchange.rule.retry.backoffMs / 1000
    if exchange.deadline and ngx.now() + pause >= exchange.deadline then return ngx.exit(504) end
    if pause > 0 then ngx.sleep(pause) end
  end
  if exchange.retriesLeft <= 0 then return ngx.exec(exchange.profile .. "-last") end
end

local function seconds(milliseconds, limit)
  milliseconds = math.min(milliseconds or math.huge, limit)
  return milliseconds < math.huge and math.max(milliseconds, 1) / 1000 or nil
end

function exchanges.balance()
  if ngx.is_subrequest then return endpoints.connect(ngx.ctx.subrequestEndpoints) end
  local exchange = current_exchange()
  local timeouts = exchange.rule.timeouts or empty
  local limit = math.min(timeouts.attemptMs or math.huge, exchange.deadline and (exchange.deadline - ngx.now()) * 1000 or math.huge)
  balancer.set_timeouts(seconds(timeouts.connectMs or 3000, limit), seconds(timeouts.sendMs, limit), seconds(timeouts.readMs, limit))
  local has_failed = balancer.get_last_failure()
  if has_failed then exchange.retriesLeft = exchange.retriesLeft - 1 end
  if exchange.retriesLeft > 0 and limit > 1 then balancer.set_more_tries(1) end
  exchange.hasTried = true
  exchange.endpoint = endpoints.connect(exchange.endpoints, has_failed, exchange.resumed)
end

function exchanges.respond()
  local exchange = current_exchange()
  if not exchange then return end
  local session, endpoint = exchange.rule.session, exchange.endpoint
  if session and endpoint and endpoint ~= exchange.resumed then sessions.begin(session, endpoint, exchange.client.scheme) end
  for _, change in ipairs(exchange.onResponse) do change() end
end

-- Runs in a mirror subrequest. A retried request is not mirrored again.
function exchanges.mirror(index)
  local exchange = current_exchange()
  ngx.ctx.subrequestEndpoints, exchange.mirrors[index] = exchange.mirrors[index], false
  if not ngx.ctx.subrequestEndpoints then return ngx.exit(204) end
  req.set_uri(exchange.sentPath, false, true)
end

-- This function and the next run in the external authentication subrequest.
function exchanges.prepare_auth_request()
  local exchange = current_exchange()
  if exchange.skipsExternalAuth then return ngx.exit(204) end
  ngx.ctx.subrequestEndpoints = exchange.authEndpoints
  var.trivet_auth_uri, var.trivet_auth_host = exchange.authUri, exchange.authHost
  local method = exchange.externalAuth.method
  if method then req.set_method(ngx["HTTP_" .. method]) end
end

function exchanges.read_auth_response()
  local exchange = current_exchange()
  exchange.authStatus, exchange.authHeaders = ngx.status, ngx.resp.get_headers(0)
end

-- Runs after authentication has succeeded. A header that is missing from the authentication response is removed,
-- because a client could otherwise forge its identity.
function exchanges.apply_auth()
  local exchange = current_exchange()
  if exchange.restore_headers then exchange.restore_headers() end
  -- The password was meant for the proxy. A backend with its own authentication would reject it.
  if exchange.basicAuth then req.clear_header("Authorization") end
  if not exchange.externalAuth then return end
  headers.strip(exchange.externalAuth.headers)
  if exchange.skipsExternalAuth then return end
  for _, name in ipairs(exchange.externalAuth.headers) do
    req.set_header(name, exchange.authHeaders[name:lower()])
  end
end

return exchanges
