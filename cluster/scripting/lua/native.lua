-- Completes the table of fast paths that native.py describes. In the pure-Python build it arrives empty.

local native = ...
local getinfo, fallback_of = debug.getinfo, native.fallback_of

native.accelerate = native.accelerate or function() end

-- Takes the stack level of one of our functions, and returns the level that the script called. That is one
-- higher if a fast path has declined the call.
function native.entry_level(level)
  local caller = fallback_of and getinfo(level + 2, 'f')
  local fallback = caller and fallback_of(caller.func)
  return fallback and fallback == getinfo(level + 1, 'f').func and level + 1 or level
end

return native
