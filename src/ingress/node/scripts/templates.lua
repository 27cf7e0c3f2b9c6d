-- Expands variables in annotation values. "$1" is a capture of the path regex. Only the nginx variables listed here are
-- available.
local expressions = require("expressions")
local headers = require("headers")
local paths = require("paths")
local var = ngx.var

local templates = {}

local function percent(byte) return ("%%%02X"):format(byte:byte()) end
local function escape_query(text) return (text:gsub("[^%w%%/._~!$'()*,:@=-]", percent)) end
local function identity(text) return text end

-- Maps the variable names in annotations to nginx variables.
local variables = {
  args = "args",
  best_http_host = "http_host",
  http_host = "http_host",
  is_args = "is_args",
  query_string = "args",
  request_method = "request_method",
}

-- Returns the value of a variable that is not a part of the path.
local function request_variable(name, exchange)
  -- nginx's own $host prefers the host in the request line, which is not the host that was routed.
  if name == "host" then return exchange.hostname end
  if name == "request_uri" then return paths.request_uri(exchange) end
  if name == "escaped_request_uri" then return ngx.escape_uri(paths.request_uri(exchange)) end
  if name == "scheme" or name == "pass_access_scheme" then return exchange.client.scheme end
  return variables[name] and (var[variables[name]] or "")
end

-- `escape` is applied to parts of the request path, which are encoded. `lookup` provides the other variables.
local function expand(text, exchange, escape, lookup)
  local groups = exchange.groups
  local function value_of(name)
    local digit, rest = name:match("^(%d)(.*)")
    if digit then
      local matched = exchange.candidate.path
      groups = groups or matched.type == "regex" and expressions.path_groups(exchange.path, matched.value) or {}
      return (groups.areVerbatim and identity or escape)(groups[tonumber(digit)] or "") .. rest
    end
    if name == "uri" then return escape(exchange.path or paths.canonical(paths.raw()) or "/") end
    return (lookup or request_variable)(name, exchange)
  end
  return (text:gsub("%$({?)([%w_]+)(}?)", function(opening, name, closing)
    local value = value_of(name)
    return value and (opening == "" and value .. closing or value)
  end))
end

local function encoded_variable(name, exchange)
  local value = request_variable(name, exchange)
  return value and paths.encoded(value)
end

-- Returns an encoded path. As in nginx, the template itself is not encoded.
function templates.path(text, exchange)
  return expand(text:gsub("[^{}]+", paths.encoded), exchange, identity, encoded_variable)
end

function templates.query(text, exchange)
  return expand(text, exchange, escape_query)
end

function templates.url(text, exchange)
  if not text:find("$", 1, true) then return text end
  local base, query = text:match("^([^?]*)(.*)")
  return expand(base, exchange, identity) .. expand(query, exchange, escape_query)
end

local function client_variable(name, exchange)
  if name == "remote_addr" then return exchange.client.text end
  if name:find("^cookie_") then return var[name] or "" end
  return request_variable(name, exchange) or name:find("^http_") and (headers.of_variable(name) or "")
end

-- Returns the value of a header for the authentication service.
function templates.header(text, exchange)
  return expand(text, exchange, identity, client_variable)
end

return templates
