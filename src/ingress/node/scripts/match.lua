-- Finds the route (candidate) that matches a request. The table lists candidates in order of precedence.
local entries = require("entries")
local expressions = require("expressions")
local var, matches = ngx.var, expressions.matches

local slash = 47
local match = {}

local function path_matches(expected, path)
  local value = expected.value
  if expected.type == "prefix" then
    local after = path:byte(#value + 1)
    return (after == nil or after == slash) and path:sub(1, #value) == value
  end
  if expected.type == "exact" then return path == value end
  return matches(path, value, expected.guardedPrefix)
end

-- Many frameworks ignore case and a trailing slash.
local function resembles(expected, path)
  if expected.type == "regex" then return false end
  local value, lowered = expected.value:lower():gsub("/$", ""), path:lower()
  if expected.type == "exact" then return lowered == value or lowered == value .. "/" end
  return path_matches({ type = "prefix", value = value }, lowered)
end

local function all_match(expected, actual, to_single)
  for _, each in ipairs(expected) do
    local value = rawget(actual, each.name)
    if type(value) == "table" then value = to_single(value) end
    if type(value) ~= "string" then return false end
    if each.isRegex and not matches(value, each.value) then return false end
    if not each.isRegex and value ~= each.value then return false end
  end
  return true
end

local function joined(values) return table.concat(values, ",") end
local function first(values) return values[1] end

local function has(list, value)
  for _, each in ipairs(list) do
    if each == value then return true end
  end
  return false
end

local function is_excluded(hostnames, hostname)
  while hostname do
    if has(hostnames, hostname) then return true end
    hostname = entries.wider(hostname)
  end
  return false
end

local function host_matches(candidate, hostname, labels)
  return not (candidate.isOneLabel and labels ~= 1) and not (candidate.except and is_excluded(candidate.except, hostname))
end

local function request_matches(candidate)
  return (not candidate.method or candidate.method == ngx.req.get_method())
    and (not candidate.headers or all_match(candidate.headers, ngx.req.get_headers(0), joined))
    and (not candidate.query or all_match(candidate.query, ngx.req.get_uri_args(0), first))
    and (not candidate.addresses or has(candidate.addresses, var.proxy_protocol_server_addr or var.server_addr))
end

-- `site_prefix` is "site PORT ". If no candidate of the hostname matches, the search continues with its wildcards. The
-- second result is what the match depended on: only the "host", also the "path", or other parts of the "request". The
-- third is true if the backend may take the decoded `path` for that of a more specific route with access control.
function match.candidate(site_prefix, hostname, path)
  local name, labels, depends_on, resembled_length = hostname, 0, "host", -1
  while name do
    local candidates = entries.get(site_prefix .. name)
    for index = 1, candidates and #candidates or 0 do
      local each = candidates[index]
      if depends_on == "host" and (each.path.type ~= "prefix" or each.path.value ~= "") then depends_on = "path" end
      local is_match = path_matches(each.path, path)
      if (is_match or each.isProtected and resembles(each.path, path)) and host_matches(each, hostname, labels) then
        if each.method or each.headers or each.query or each.addresses then depends_on = "request" end
        if request_matches(each) then
          if is_match then return each, depends_on, resembled_length > (each.path.type == "regex" and 0 or #each.path.value) end
          resembled_length = math.max(resembled_length, #each.path.value)
        end
      end
    end
    name, labels = entries.wider(name), labels + 1
  end
end

-- Returns true if the Host header and the SNI name belong to different listeners. `sni_prefix` is "sni PORT ".
function match.is_misdirected(sni_prefix, hostname)
  local server_name = var.ssl_server_name
  if server_name == hostname or not server_name then return false end
  local requested, connected = entries.most_specific(sni_prefix, hostname), entries.most_specific(sni_prefix, server_name:lower())
  return requested and connected and requested.listener and connected.listener and requested.listener ~= connected.listener
end

return match
