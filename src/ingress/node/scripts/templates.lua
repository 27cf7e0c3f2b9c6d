-- Expands variables in annotation values. "$1" is a capture of the path regex. Only the nginx variables listed here are
-- available.
local expressions = require("expressions")
local headers = require("headers")
local var = ngx.var

local templates = {}

local function percent(byte) return ("%%%02X"):format(byte:byte()) end
local function escape_query(text) return (text:gsub("[^%w/._~!$'()*,:@=-]", percent)) end
local function identity(text) return text end

function templates.escaped_path(path)
  return (path:gsub("[^%w/._~!$&'()*+,;=:@-]", percent))
end

-- Maps the variable names in annotations to nginx variables.
local variables = {
  args = "args",
  best_http_host = "http_host",
  http_host = "http_host",
  is_args = "is_args",
  query_string = "args",
  request_method = "request_method",
  request_uri = "request_uri",
}

-- `escape` is applied to values from the request path, which is decoded. `lookup` provides more variables.
local function expand(text, exchange, escape, lookup)
  local groups = exchange.groups
  local function value_of(name)
    local digit, rest = name:match("^(%d)(.*)")
    if digit then
      local matched = exchange.candidate.path
      groups = groups or matched.type == "regex" and expressions.groups(exchange.path, matched.value) or {}
      if groups.areEncoded then return (groups[tonumber(digit)] or "") .. rest end
      return escape(groups[tonumber(digit)] or "") .. rest
    end
    if name == "uri" then return escape(exchange.path) end
    -- nginx's own $host prefers the host in the request line, which is not the host that was routed.
    if name == "host" then return exchange.hostname end
    if name == "escaped_request_uri" then return ngx.escape_uri(var.request_uri) end
    if name == "scheme" or name == "pass_access_scheme" then return exchange.client.scheme end
    return variables[name] and (var[variables[name]] or "") or lookup and lookup(name, exchange)
  end
  return (text:gsub("%$({?)([%w_]+)(}?)", function(opening, name, closing)
    local value = value_of(name)
    return value and (opening == "" and value .. closing or value)
  end))
end

-- Returns a decoded path.
function templates.path(text, exchange)
  return expand(text, exchange, identity)
end

function templates.query(text, exchange)
  return expand(text, exchange, escape_query)
end

function templates.url(text, exchange)
  if not text:find("$", 1, true) then return text end
  local base, query = text:match("^([^?]*)(.*)")
  return expand(base, exchange, templates.escaped_path) .. expand(query, exchange, escape_query)
end

local function client_variable(name, exchange)
  if name == "remote_addr" then return exchange.client.text end
  if name:find("^cookie_") then return var[name] or "" end
  return name:find("^http_") and (headers.of_variable(name) or "")
end

-- Returns the value of a header for the authentication service.
function templates.header(text, exchange)
  return expand(text, exchange, templates.escaped_path, client_variable)
end

return templates
