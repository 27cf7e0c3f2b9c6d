-- Matches users' regular expressions against request data. Matches are anchored at the start, because PCRE's step limit
-- applies to each start position separately. "." also matches a newline, because "%0A" could otherwise bypass a route.
local paths = require("paths")

local options = "ajos"
local seconds_max = 0.05

local seconds_left = seconds_max
local expressions = {}

-- Resets the time budget, which all expressions for one request share.
function expressions.begin()
  seconds_left = seconds_max
end

-- Fails the request if a match exceeds its limits, because the next route may not have this route's access control. An
-- expression that PCRE cannot compile matches nothing, but also fails the request if the text starts with
-- `guarded_prefix`.
function expressions.matches(text, source, guarded_prefix)
  local started_at = os.clock()
  local from, _, failure = ngx.re.find(text, source, options)
  seconds_left = seconds_left - (os.clock() - started_at)
  if seconds_left < 0 or (failure and not failure:find("compile", 1, true)) then
    error("regular expressions take too long; last expression: " .. source:sub(1, 200):gsub("%c", " "), 0)
  end
  if failure and guarded_prefix and text:sub(1, #guarded_prefix):lower() == guarded_prefix then
    error("failed to compile the regular expression of an access control rule: " .. source:sub(1, 200):gsub("%c", " "), 0)
  end
  return from ~= nil
end

function expressions.groups(text, source)
  return ngx.re.match(text, source, options)
end

-- Matches a canonical path in its decoded form, and returns the groups as they are encoded in the path.
function expressions.path_groups(path, source)
  local text = paths.decoded(path)
  local groups = ngx.re.match(text, source, options)
  if not groups or text == path then return groups end
  for index = 0, 9 do
    if groups[index] then groups[index] = paths.slice(path, ngx.re.find(text, source, options, nil, index)) end
  end
  return groups
end

return expressions
