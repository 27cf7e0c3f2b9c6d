-- What nginx calls for every request and handshake. The usual request takes two short calls, which start no coroutine and
-- make no table: `route` names its backend in a variable, and `balance` takes an endpoint of that.
local balancer = require("ngx.balancer")
local ssl = require("ngx.ssl")
local endpoints = require("endpoints")
local entries = require("entries")
local exchanges = require("exchange")
local hosts = require("hosts")
local match = require("match")
local var = ngx.var

-- From `route` to `detour`, between which nginx serves nobody else.
local pending
local proxy = {}

-- Returns the backend's key, or "detour".
function proxy.route(port, sites, names)
  local header = var.http_host
  local host = hosts.of(sites, header)
  local is_misdirected = names and match.is_misdirected(names, host.name)
  local candidate = not is_misdirected and hosts.candidate(host)
  if not candidate then
    pending = { status = is_misdirected and 421 or 404 }
    return "detour"
  end
  local rule = candidate.rule
  local target = endpoints.weighted(rule.targets)
  local is_plain = header and not (target.filters or rule.timeouts or rule.retry or rule.session)
  if is_plain and endpoints.of(target.backend) then return target.backend end
  pending = { port = port, hostname = host.name, path = var.uri, candidate = candidate, target = target }
  return "detour"
end

function proxy.detour()
  return exchanges.begin(pending)
end

function proxy.balance()
  local all = endpoints.of(var.trivet_way)
  if not all then return ngx.exit(ngx.ERROR) end
  local has_failed = balancer.get_last_failure()
  if not has_failed then balancer.set_more_tries(2) end
  endpoints.connect(all, has_failed)
end

-- A name without a certificate gets the placeholder.
function proxy.certificate(names)
  entries.refresh()
  local name = entries.best(names, (ssl.server_name() or "*"):lower())
  local pair = name and entries.get("certificate " .. name.certificate)
  if not pair then return end
  pair.parsedChain = pair.parsedChain or assert(ssl.parse_pem_cert(pair.chain))
  pair.parsedKey = pair.parsedKey or assert(ssl.parse_pem_priv_key(pair.key))
  assert(ssl.clear_certs())
  assert(ssl.set_cert(pair.parsedChain))
  assert(ssl.set_priv_key(pair.parsedKey))
end

return proxy
