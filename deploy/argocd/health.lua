-- Argo CD's health check for Rialto's policies and for Gateway API routes.

local function find(conditions, name)
  for _, condition in ipairs(conditions or {}) do
    if condition.type == name then
      return condition
    end
  end
  return nil
end

local function is(condition, status)
  return condition ~= nil and condition.status == status
end

local function health(status, message)
  return { status = status, message = message }
end

-- The conditions that Rialto's agent writes.
local function of_agent(conditions)
  local ready = find(conditions, "Ready")
  if ready == nil or ready.observedGeneration ~= obj.metadata.generation then
    return health("Progressing", "Waiting for Rialto's agent")
  elseif is(find(conditions, "Stalled"), "True") then
    return health("Degraded", ready.message)
  elseif not is(ready, "True") then
    return health("Progressing", ready.message)
  end
  local overridden = find(conditions, "Overridden")
  if is(overridden, "True") then
    return health("Healthy", "Overridden: " .. overridden.message)
  end
  local resolved = find(conditions, "ResolvedRefs")
  return health("Healthy", is(resolved, "False") and resolved.message or ready.message)
end

-- Gateway API's conditions, for a route's Gateways and for the parents that other controllers serve.
local function of_other(conditions)
  for _, name in ipairs({ "Accepted", "ResolvedRefs" }) do
    local condition = find(conditions, name)
    if is(condition, "False") then
      return health("Degraded", condition.message)
    end
  end
  local accepted = find(conditions, "Accepted")
  local generation = accepted and accepted.observedGeneration or obj.metadata.generation
  if not is(accepted, "True") or generation ~= obj.metadata.generation then
    return health("Progressing", "Waiting for the route's controller")
  end
  return health("Healthy", accepted.message)
end

local status = obj.status or {}
if obj.spec.targetRefs ~= nil then
  return of_agent(status.conditions)
end

local results = {}
local own = nil
for _, parent in ipairs(status.parents or {}) do
  if parent.controllerName == "rialto.dev/agent" and parent.parentRef.kind == "ServiceImport" then
    own = parent.conditions
  else
    results[#results + 1] = of_other(parent.conditions)
  end
end
for _, parent in ipairs(obj.spec.parentRefs or {}) do
  if parent.kind == "ServiceImport" then
    results[#results + 1] = of_agent(own)
  end
end

local severity = { Healthy = 1, Progressing = 2, Degraded = 3 }
local worst = results[1] or health("Progressing", "Waiting for the route's controller")
for _, result in ipairs(results) do
  if severity[result.status] > severity[worst.status] then
    worst = result
  end
end
return worst
