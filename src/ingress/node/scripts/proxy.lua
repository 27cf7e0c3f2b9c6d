-- Contains the entry points that nginx calls for every request and TLS handshake. The fast path takes three short
-- calls, which start no coroutine and allocate no table: `route` stores the backend's key in a variable, `balance`
-- selects one of its endpoints, and `respond` checks the status.
local balancer = require("ngx.balancer")
local ssl = require("ngx.ssl")
local bodies = require("bodies")
local clients = require("clients")
local endpoints = require("endpoints")
local entries = require("entries")
local exchanges = require("exchange")
local headers = require("headers")
local hosts = require("hosts")
local interim = require("interim")
local match = require("match")
local paths = require("paths")
local var = ngx.var

-- The length limit of the Host header, including the port. The wildcard lookup is quadratic in this length.
local host_length_max = 260

-- Passes state from `route` to `slow_path`. nginx handles no other request between the two calls.
local pending
local proxy = {}

local function reject(status)
  pending = { status = status }
  return "slow"
end

-- Returns the backend's key, or "slow" if the request needs the slow path.
function proxy.route(port, site_prefix, sni_prefix)
  local header = var.http_host
  if header and #header > host_length_max then return reject(400) end
  local host = hosts.of(site_prefix, header)
  if not host then return reject(400) end
  if sni_prefix and match.is_misdirected(sni_prefix, host.name) then return reject(421) end
  local forwarded = clients.forwarded(port)
  if forwarded then host = hosts.for_scheme(host, header, forwarded.scheme) end
  local candidate, path = hosts.candidate(host)
  if not candidate then return reject(path) end
  local rule = candidate.rule
  local target = endpoints.weighted(rule.targets)
  local is_fast_path = header and (not path or path == paths.raw())
    and not (target.filters or rule.timeouts or rule.retry or rule.session or forwarded) and endpoints.of(target.backend)
    and headers.have_plain_names() and not bodies.lacks_length() and not interim.is_sent_by(target.backend)
  if is_fast_path then return target.backend end
  local client = forwarded or clients.direct(port)
  pending = { client = client, hostname = host.name, path = path, candidate = candidate, target = target }
  return "slow"
end

function proxy.slow_path()
  return exchanges.begin(pending)
end

function proxy.balance()
  local all = endpoints.of(var.trivet_route)
  if not all then return ngx.exit(ngx.ERROR) end
  endpoints.connect(all, balancer.get_last_failure())
end

function proxy.respond()
  if interim.is_status(ngx.status) then return exchanges.handle_interim_response() end
end

-- Sends a request again, through the relay. The arguments are those of `route`.
function proxy.resend(...)
  if exchanges.resend() ~= false then return end
  if proxy.route(...) ~= "slow" then return ngx.exit(502) end
  return proxy.slow_path()
end

-- Marks the last body chunk as the end of the response. Otherwise nginx sends each chunk as it arrives and ends the
-- HTTP/2 stream with a separate write, which is a fifth of the cost of a short response.
function proxy.end_early()
  local length = var.sent_http_content_length
  if length and length == var.upstream_response_length then ngx.arg[2] = true end
end

-- Selects the certificate by SNI. A name without a certificate gets the placeholder certificate.
function proxy.certificate(sni_prefix)
  entries.refresh()
  local name = entries.most_specific(sni_prefix, (ssl.server_name() or "*"):lower())
  local pair = name and entries.get("certificate " .. name.certificate)
  if not pair then return end
  pair.parsedChain = pair.parsedChain or assert(ssl.parse_pem_cert(pair.chain))
  pair.parsedKey = pair.parsedKey or assert(ssl.parse_pem_priv_key(pair.key))
  assert(ssl.clear_certs())
  assert(ssl.set_cert(pair.parsedChain))
  assert(ssl.set_priv_key(pair.parsedKey))
end

return proxy
