-- Load balancing: selects a rule's target by weight, and a backend's endpoint by round robin or by session.
local entries = require("entries")
local balancer = require("ngx.balancer")

-- For this long after a failure, an endpoint receives requests only if all other endpoints have failed too.
local cooldown_seconds = 5
local endpoints = {}

local function is_usable(endpoint)
  return not (endpoint.cooldownUntil and endpoint.cooldownUntil > ngx.now())
end

function endpoints.host_of(endpoint)
  endpoint.host = endpoint.host or (endpoint.ip:find(":", 1, true) and "[" .. endpoint.ip .. "]" or endpoint.ip)
  return endpoint.host
end

function endpoints.of(backend)
  local all = backend and entries.get(backend)
  return all and all[1] and all
end

function endpoints.weighted(targets)
  if not targets[2] then return targets[1] end
  local total = 0
  for _, target in ipairs(targets) do total = total + target.weight end
  local remaining = math.random() * total
  for _, target in ipairs(targets) do
    remaining = remaining - target.weight
    if remaining < 0 then return target end
  end
  return targets[1]
end

-- Returns the endpoint's ID for session tokens. The ID is the same on every node, and does not contain the address.
function endpoints.id_of(endpoint)
  endpoint.id = endpoint.id or ngx.md5(endpoint.ip .. " " .. endpoint.port):sub(1, 20)
  return endpoint.id
end

function endpoints.with_id(targets, id)
  for _, target in ipairs(targets) do
    for _, endpoint in ipairs(endpoints.of(target.backend) or {}) do
      if endpoints.id_of(endpoint) == id then return target, endpoint end
    end
  end
end

function endpoints.mark_failed(endpoint)
  endpoint.cooldownUntil = ngx.now() + cooldown_seconds
end

local function mark_last_failed(all)
  local last = (ngx.var.upstream_addr or ""):match("(%S+):%d+$")
  for _, endpoint in ipairs(all) do
    if endpoints.host_of(endpoint) == last then endpoints.mark_failed(endpoint) end
  end
end

local function next_endpoint(all)
  local count = #all
  all.cursor = (all.cursor or math.random(count)) % count + 1
  if is_usable(all[all.cursor]) then return all[all.cursor] end
  for _ = 1, count do
    all.cursor = all.cursor % count + 1
    if is_usable(all[all.cursor]) then break end
  end
  return all[all.cursor]
end

function endpoints.select(all, preferred)
  return preferred and is_usable(preferred) and preferred or next_endpoint(all)
end

-- Selects and returns the endpoint for one attempt. Runs in nginx's balancer phase.
function endpoints.connect(all, has_failed, preferred)
  if has_failed then
    mark_last_failed(all)
    preferred = nil
  end
  local endpoint = endpoints.select(all, preferred)
  assert(balancer.set_current_peer(endpoints.host_of(endpoint), endpoint.port))
  return endpoint
end

return endpoints
