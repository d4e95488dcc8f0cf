# Health checks for Argo CD:
#   kubectl -n argocd patch configmap argocd-cm --patch-file examples/gitops/argocd-cm.yaml
data:
  resource.customizations.health.rocketmq.rs_RocketMQCluster: &health |
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local function health(word, condition)
      return {status = word, message = (condition or {}).message}
    end
    local ready, phase = conditions.Ready, status.phase
    if ready == nil or ready.observedGeneration ~= obj.metadata.generation then
      return {status = "Progressing", message = "waiting for the operator"}
    end
    if phase == "Paused" or phase == "Hibernated" or ready.reason == "ClusterPaused" then
      return health("Suspended", conditions[phase or "Ready"])
    end
    if ready.reason == "Sealed" then
      return health("Suspended", ready)
    end
    if (conditions.Stalled or {}).status == "True" then
      return health("Degraded", conditions.Stalled)
    end
    -- These may pass by themselves, so they do not stall an object.
    if phase == "Unavailable" or ready.reason == "RefusedByBroker" then
      return health("Degraded", ready)
    end
    if (conditions.Degraded or {}).status == "True" then
      return health("Degraded", conditions.Degraded)
    end
    -- A standby is never Ready.
    if phase == "Standby" then
      return health(conditions.Restored.reason == "Standby" and "Healthy" or "Progressing", conditions.Restored)
    end
    -- A cluster stays Ready during a rollout. The other kinds have no Stable condition.
    local done = conditions.Stable or ready
    return health(done.status == "True" and "Healthy" or "Progressing", done)
  resource.customizations.health.rocketmq.rs_Topic: *health
  resource.customizations.health.rocketmq.rs_ConsumerGroup: *health
  resource.customizations.health.rocketmq.rs_User: *health
  resource.customizations.health.rocketmq.rs_AclPolicy: *health
  resource.customizations.health.rocketmq.rs_Operation: *health
