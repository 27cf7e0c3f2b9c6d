-- Caches routing results by host and path until the table changes. LuaJIT does not compile the short loops of a route
-- lookup, and a cache hit avoids those loops.
local entries = require("entries")
local expressions = require("expressions")
local match = require("match")
local paths = require("paths")
local var = ngx.var

-- Clients choose the hosts and paths, so the number of cache entries and the length of a cached path are limited.
local count_max, length_max = 8192, 256
local generation, count, by_port = nil, 0, {}
local hosts = {}

-- Returns nil if the port is not a number: in a URL, "a.test:80@b.test" names the host b.test.
local function hostname_of(header)
  if not header then return var.server_addr end
  local colon = header:find(":", header:byte(1) == 91 and header:find("]", 1, true) or 1, true)
  if colon and header:find("%D", colon + 1) then return nil end
  local hostname = (colon and header:sub(1, colon - 1) or header):lower()
  return hostname:byte(-1) == 46 and hostname:sub(1, -2) or hostname
end

-- Routing uses the Host header that the backend receives, so the backend never sees a different host than was routed.
-- Returns nil if the header is invalid.
function hosts.of(site_prefix, header)
  local current = entries.refresh()
  if current ~= generation or count > count_max then generation, count, by_port = current, 0, {} end
  local cached = by_port[site_prefix]
  local host = cached and header and cached[header]
  if host then return host end
  host = { site_prefix = site_prefix, name = hostname_of(header), paths = {} }
  if not host.name then return nil end
  if header then
    by_port[site_prefix], count = cached or {}, count + 1
    by_port[site_prefix][header] = host
  end
  return host
end

-- Returns the route and the canonical path, or nil and a status code. If all paths of the host have the same route, no
-- spelling of a path can bypass anything, and no path is returned.
function hosts.candidate(host)
  if host.sole_candidate then return host.sole_candidate end
  local raw = paths.raw()
  if host.paths[raw] then return host.paths[raw], raw end
  local path = paths.canonical(raw)
  expressions.begin()
  local candidate, depends_on, is_ambiguous = match.candidate(host.site_prefix, host.name, paths.decoded(path or "/"))
  if candidate and depends_on == "host" then
    host.sole_candidate = candidate
    return candidate
  end
  if not path or is_ambiguous then return nil, 400 end
  if not candidate then return nil, 404 end
  -- The route's own path may contain any character.
  local head = candidate.path.type == "regex" and "" or paths.slice(path, 1, #candidate.path.value)
  local readings = paths.readings(path:sub(#head + 1))
  for index = 2, #readings do
    local other, _, is_other_ambiguous = match.candidate(host.site_prefix, host.name, paths.decoded(head .. readings[index]))
    if other ~= candidate or is_other_ambiguous then return nil, 400 end
  end
  if depends_on == "path" and path == raw and #readings == 1 and #raw <= length_max then
    host.paths[raw], count = candidate, count + 1
  end
  return candidate, path
end

local ingress_sites = { http = "site 80 ", https = "site 443 " }

-- Behind another proxy, the client's scheme decides whether an Ingress redirects to HTTPS, and not the port.
function hosts.for_scheme(host, header, scheme)
  if host.site_prefix ~= ingress_sites[scheme == "http" and "https" or "http"] then return host end
  local plain = hosts.candidate(hosts.of(ingress_sites.http, header))
  return plain and plain.isHttpsRedirect and hosts.of(ingress_sites[scheme], header) or host
end

return hosts
