-- Handles the slow path: requests with filters, timeouts, retries, sessions, mirrors or authentication. An exchange is
-- the state of one such request, which is redirected internally to the location of its profile. nginx resets `ngx.ctx`
-- on each redirect and does not share it with subrequests, so an nginx variable holds the exchange's ID.
local balancer = require("ngx.balancer")
local bodies = require("bodies")
local endpoints = require("endpoints")
local expressions = require("expressions")
local filters = require("filters")
local headers = require("headers")
local interim = require("interim")
local paths = require("paths")
local sessions = require("sessions")
local var, req = ngx.var, ngx.req

-- The values are weak. A request's first `ngx.ctx` keeps its exchange alive until the request ends.
local by_id = setmetatable({}, { __mode = "v" })
local last_id = 0
local empty = {}
-- HTTP reserves this status, so no backend sends it. nginx.conf turns it into a call of `proxy.resend`.
local resend_status = 306
local exchanges = {}

-- Returns nil on the fast path.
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

local function routed_path(exchange)
  local path, matched = exchange.path, exchange.candidate.path
  if not path or matched.type ~= "prefix" then return path end
  return paths.join(paths.slice(path, 1, #matched.value), paths.rest(exchange))
end

-- Sets the path and query that backends and mirrors receive. nginx's HTTP/2 client takes them from the request instead.
local function set_request_target(exchange)
  local path = exchange.rewrittenPath or routed_path(exchange) or paths.raw()
  if path == paths.raw() and not exchange.rewrittenQuery then
    exchange.requestTarget = path == "" and "/" .. var.request_uri or var.request_uri
  else
    exchange.requestTarget = path .. (exchange.rewrittenQuery or paths.raw_query())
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
  if not (headers.have_plain_names() or headers.have_valid_names()) then return ngx.exit(400) end
  last_id = last_id + 1
  by_id[last_id], ngx.ctx.exchange, var.trivet_route = exchange, exchange, last_id
  local rule, target = exchange.candidate.rule, exchange.target
  if rule.session then
    local resumed, endpoint = sessions.resume(rule)
    target, exchange.resumed = resumed or target, endpoint
  end
  exchange.rule, exchange.backend, exchange.mirrors, exchange.onResponse = rule, target.backend, {}, {}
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

-- Ends the request in a location that does not retry.
local function fail(exchange, status)
  exchange.status = status
  return ngx.exec("@failed")
end

function exchanges.send_failure()
  return ngx.exit(current_exchange().status)
end

-- Runs before each attempt that may be retried because of its status code. nginx also comes here with the errors that
-- it generates itself. Those are final: it has already tried other endpoints if that is safe.
function exchanges.attempt()
  local exchange = current_exchange()
  if exchange.hasEntered then
    local has_response = (var.upstream_header_time or ""):find("%d$") and not exchange.status
    if not has_response then return fail(exchange, exchange.status or tonumber((var.upstream_status or ""):match("%d+$")) or 400) end
    exchange.retriesLeft = exchange.retriesLeft - 1
    local pause = exchange.rule.retry.backoffMs / 1000
    if exchange.deadline and ngx.now() + pause >= exchange.deadline then return fail(exchange, 504) end
    if pause > 0 then ngx.sleep(pause) end
  end
  exchange.hasEntered = true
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
  if exchange.isRelayed then return assert(balancer.set_current_peer(interim.relay_address)) end
  exchange.endpoint = endpoints.connect(exchange.endpoints, has_failed, exchange.resumed)
end

-- Handles a backend's first interim response, after which nginx cannot read the final one. Only a request that changes
-- nothing is sent again. An HTTP/1.1 client can read both responses itself, if no filter has to see them.
function exchanges.handle_interim_response()
  local exchange, method = current_exchange(), req.get_method()
  local may_relay = not exchange or exchange.mayRelay and not exchange.isRelayed
  if may_relay then interim.record_sender(exchange and exchange.backend or var.trivet_route) end
  local has_body = var.http_content_length or var.http_transfer_encoding
  if may_relay and (method == "GET" or method == "HEAD") and not has_body then return ngx.exit(resend_status) end
  if req.http_version() == 1.1 and not (exchange and exchange.onResponse[1]) then return end
  if exchange then exchange.status = 502 end
  return ngx.exit(502)
end

-- Returns false on the fast path. Authentication and mirrors have run, so the default profile suffices.
function exchanges.resend()
  local exchange = current_exchange()
  if not exchange then return false end
  exchange.basicAuth, exchange.externalAuth, exchange.restore_headers = nil, nil, nil
  return ngx.exec("@http")
end

function exchanges.respond()
  if interim.is_status(ngx.status) then return exchanges.handle_interim_response() end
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

-- A header that is missing from the authentication response is removed, because a client could otherwise forge its
-- identity.
local function apply_auth(exchange)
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

local function use_relay(exchange)
  exchange.isRelayed, exchange.endpoint = true, endpoints.select(exchange.endpoints, exchange.resumed)
  var.trivet_relay = exchange.backend .. " " .. endpoints.id_of(exchange.endpoint)
end

-- Runs in the profile's location, after authentication has succeeded. `scheme` is that of the backend's URL, and
-- `needs_body` is true if the request is mirrored or may be retried.
function exchanges.admit(scheme, needs_body)
  local exchange = current_exchange()
  apply_auth(exchange)
  exchange.mayRelay = scheme == "http" and not var.http_upgrade
  if exchange.mayRelay and interim.is_sent_by(exchange.backend) then use_relay(exchange) end
  local needs_length = scheme:find("^http") and not exchange.rule.streamsBodies and bodies.lacks_length()
  if needs_body or needs_length then bodies.buffer() end
end

return exchanges
