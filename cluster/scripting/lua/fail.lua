-- Lets the bundled libraries raise errors as C functions do, with the line of the script that called them.

local error, format, getinfo = error, string.format, debug.getinfo
local entry_level = (...).entry_level

-- Takes a library's chunk name and returns its fail(text, number) function. `number` is the position of the
-- offending argument, if the error is about one.
return function(source)
  -- Returns whether a stack level belongs to the library, skipping the placeholder frames of tail calls.
  local function is_own(level)
    local frame
    repeat
      level = level + 1
      frame = getinfo(level, 'S')
    until not frame or frame.what ~= 'tail'
    return frame and frame.source == source
  end

  return function(text, number)
    -- Find the library's outermost frame by binary search, since there may be thousands.
    local entry, step = 2, 1
    while is_own(entry + step) do entry, step = entry + step, 2 * step end
    while step > 1 do
      step = step / 2
      if is_own(entry + step) then entry = entry + step end
    end
    entry = entry_level(entry)
    local level = entry + 1
    local frame = getinfo(level, 'S')
    while frame and frame.what == 'tail' do
      level = level + 1
      frame = getinfo(level, 'S')
    end
    if number then
      local called = getinfo(entry, 'n')
      if called.namewhat == 'method' then number = number - 1 end
      local template = number == 0 and called.namewhat == 'method' and "calling '%s' on bad self (%s)"
        or "bad argument #" .. number .. " to '%s' (%s)"
      text = format(template, called.name or '?', text)
    end
    error(text, level)
  end
end
