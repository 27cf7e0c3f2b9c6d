-- Implements session affinity. The token consists of the endpoint's ID and the session's start time in seconds.
local endpoints = require("endpoints")

local sessions = {}

local function token_of(session)
  if session.carrier == "cookie" then return ngx.var["cookie_" .. session.name] end
  return rawget(ngx.req.get_headers(0), session.name:lower())
end

-- Returns the session's target and endpoint, unless the session has expired or the endpoint is gone.
function sessions.resume(rule)
  local id, started_at = tostring(token_of(rule.session)):match("^(%x+)%.(%d+)$")
  local lifetime = rule.session.lifeSeconds
  if id and not (lifetime and ngx.time() > tonumber(started_at) + lifetime) then return endpoints.with_id(rule.targets, id) end
end

function sessions.begin(session, endpoint, scheme)
  local token = endpoints.id_of(endpoint) .. "." .. ngx.time()
  if session.carrier == "header" then
    ngx.header[session.name] = token
    return
  end
  local attributes = session.attributes
  if scheme == "https" and not attributes:find("; Secure$") then attributes = attributes .. "; Secure" end
  local old = ngx.header["Set-Cookie"]
  local cookies = type(old) == "table" and old or { old }
  cookies[#cookies + 1] = session.name .. "=" .. token .. attributes
  ngx.header["Set-Cookie"] = cookies
end

return sessions
