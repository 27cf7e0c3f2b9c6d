-- Prevents path traversal. Routing and access control use the path that nginx has decoded and normalized. The backend
-- receives the client's raw path only if it cannot resolve that path differently.
local var = ngx.var

local paths = {}

local function has(text, part)
  return text:find(part, 1, true) ~= nil
end

-- Returns true if the path has a ".." segment, including the variants that servlet containers and Windows accept.
function paths.has_traversal(path)
  return has(path, "..") and (path .. "/"):find("[/\\]%.%.[/\\;]") ~= nil
end

-- Returns "clear" if the raw path is safe, "resolved" if the backend must receive the normalized path, or "unsafe" if
-- normalizing does not help.
function paths.classify()
  local target = var.request_uri
  if not (has(target, "..") or has(target, "%") or has(target, "#")) then return "clear" end
  local path, raw_path = var.uri, target:match("^[^?]*")
  if paths.has_traversal(path) or has(raw_path, "#") then return "unsafe" end
  return paths.has_traversal(ngx.unescape_uri(raw_path)) and "resolved" or "clear"
end

return paths
