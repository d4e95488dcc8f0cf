apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: shop
  annotations:
    rocketmq.rs/restart: "2"
spec:
  version: 0.5.0
  clusterName: Shop%DC
  image:
    repository: registry.example.com/mq/rocketmq
    pullPolicy: Always
    pullSecrets: [registry]
  nameServer:
    replicas: 1
    port: 19876
    config:
      enableTopicList: "true"
    resources:
      limits: {memory: 128Mi}
  brokers:
    groups: 2
    namePrefix: b
    replicasPerGroup: 0
    flush: Sync
    storage: {class: fast, size: 1Ti}
    config:
      regionId: 'a\b #c=d'
    terminationGracePeriod: 2m
    placement: {antiAffinity: Preferred, spreadZones: false}
    podTemplate:
      labels: {team: shop, rocketmq.rs/cluster: other}
      nodeSelector: {disk: ssd}
      tolerations: [{key: mq, operator: Exists}]
      env: [{name: RUST_LOG, value: debug}, {name: POD_NAME, value: other}]
      initContainers: [{name: first, args: [--version]}]
      sidecars:
        - {name: agent, image: 'agent:1', command: [/agent], env: [{name: A, value: b}], resources: {limits: {memory: 32Mi}}}
      securityContext:
        supplementalGroups: [3000]
        sysctls: [{name: net.ipv4.tcp_keepalive_time, value: '60'}]
        seLinuxLevel: 's0:c1,c2'
      identity: {user: 1000, group: 2000}
      volumes: [{name: ca, mountPath: /ca, secret: ca}]
    groupOverrides:
      - groups: [1]
        zone: east
        resources: {requests: {cpu: '2', memory: 4Gi}, limits: {memory: 8Gi}}
  listeners:
    - name: outside
      type: NodePort
      port: 30100
      annotations: {example.com/a: b}
  dashboard:
    image: registry.example.com/rocketmq-dashboard:2.1.0
    allowFrom: [{namespaces: {team: shop}}]
  proxy: {replicas: 3, tls: {mode: Required, secretRef: {name: gateway-tls}}}
  networkPolicy:
    allowFrom: [{cidr: 10.0.0.0/8}, {namespaces: {team: shop}}]
