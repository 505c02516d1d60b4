# released.yaml with the current key names, and with enumerated values in other letter cases.
name: node1
endpoint: cluster.example:6443
ca: {cert: "@CERT", key: "@KEY"}
backup: {passphrase: twelve bytes and more}
restore: nightly.backup
network:
  interface: eth0
  addresses: [192.0.2.10/24, "2001:db8::10/64"]
  gateway: 192.0.2.1
  gateway6: "2001:db8::1"
  dns: [192.0.2.53]
  search: [example.org]
  ntp: [192.0.2.123]
  virtual_ip: 192.0.2.100
  mdns: false
  tunnel: UDP
  tunnel_port: 443
  encrypt: false
  cni: true
  reverse_tunnel: true
registries:
  - {host: a.example, mirrors: [b.example], username: me, password: secret, ca: "@CERT",
     plain_http: true, skip_verify: true}
bgp:
  as: 64512
  hold_time_seconds: 9
  restart_time_seconds: 60
  port: 1179
  advertised_cidrs: [10.96.0.0/12]
  peers:
    - {address: 192.0.2.1, port: 2179, as: 64500, password: secret, gtsm_hops: 1, passive: true,
       advertise_pod_cidr: false, communities: ["64500:100"]}
dns:
  cache_seconds: 60
  forward: [{domain: corp.example, servers: [192.0.2.53], tls: {server_name: dns.example, ca: "@CERT"}}]
  rewrites: [{from: a.example, to: b.example}]
images:
  share_layers: false
  signatures: {a.example/team: ["-----BEGIN PUBLIC KEY-----\nMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEzOiAm3dxaO9ufTcooHLw78LLGJAH\nW3jUoDEGKYU+ZqGXXq3Z4bFWxroIdQf13VU2gSOkSnNzLQ9aj8OuC4DmdQ==\n-----END PUBLIC KEY-----\n"]}
  credential_providers:
    ecr: {path: /bin/ecr, match_images: ["*.example"], args: [get], env: {A: b}, user: 1000,
          default_cache_duration_seconds: 3600, timeout_seconds: 20}
api:
  frontends: 3
  pod_security_minor_version: 33
  oidc: {issuer_url: "https://id.example", client_id: kubernetes, ca: "@CERT", username_claim: email,
         username_prefix: "u:", groups_claim: groups, groups_prefix: "g:"}
  audit_policy: {omitStages: [requestreceived], rules: [{level: metadata}]}
costs: {cpu: 0.02, memory: 0.003, gpu: 1.2, storage: 0.0001, overhead: 0.1, shared_namespaces: [kube-system]}
store: {etcd_listen: "127.0.0.1:2379", quota: 512Mi}
scheduler:
  profiles:
    - schedulerName: packing
      percentageOfNodesToScore: 50
      plugins:
        multiPoint: {enabled: [{name: nodeports, weight: 2}], disabled: [{name: ImageLocality}]}
        score: {enabled: [{name: NodeAffinity, weight: 3}], disabled: [{name: "*"}]}
      pluginConfig:
        - name: podtopologyspread
          args:
            defaultingType: list
            defaultConstraints: [{topologyKey: zone, maxSkew: 1, whenUnsatisfiable: scheduleanyway}]
        - name: NodeResourcesFit
          args:
            scoringStrategy:
              type: requestedtocapacityratio
              resources: [{name: cpu, weight: 2}]
              requestedToCapacityRatio: {shape: [{utilization: 0, score: 0}, {utilization: 100, score: 10}]}
  extenders:
    - {urlPrefix: "https://a.example", ca: "@CERT", filterVerb: f, prioritizeVerb: p, preemptVerb: e,
       bindVerb: b, weight: 2, httpTimeout: 5s, nodeCacheCapable: true, ignorable: true,
       managedResources: [{name: example.com/gpu, ignoredByScheduler: true}]}
services: {mode: IPVS, ipvs_scheduler: LC}
pods:
  node_cidr_mask_size: 23
  max_pods: 500
  cluster_cidr_ipv6: fd00:244::/56
  networks:
    - {name: lan, type: MacVLAN, interface: eth0, subnet: 192.0.2.0/24, pod_cidr: 192.0.2.64/28,
       namespaces: [home]}
  pod_pids_limit: 8192
  cdi_spec_dirs: [/opt/cdi]
  eviction:
    hard: {memory.available: 200Mi}
    soft: {pid.available: 10%}
    minimum_reclaim: {nodefs.available: 500Mi}
    soft_grace_period_seconds: 60
    pressure_transition_period_seconds: 120
    max_pod_grace_period_seconds: 20
    monitoring_period_seconds: 2
  image_gc: {high_threshold_percent: 70, low_threshold_percent: 60}
  system_reserved: {cpu_milli: 2000, cpus: "0-1", memory: 1Gi, ephemeral_storage: 2Gi, pid: 1000}
  cpu_manager_policy: Static
  full_pcpus_only: true
  memory_manager_policy: Static
  topology_manager: {policy: Restricted, scope: Pod}
  hugepages: {2Mi: 512}
  memory_protection: false
  memory_throttling_percent: 90
  swap_behavior: limitedswap
  allowed_unsafe_sysctls: [net.core.somaxconn]
  runtime_handlers: [runc, nvidia]
  shutdown_grace_period_by_pod_priority: [{priority: 0, shutdown_grace_period_seconds: 20}]
  static_pods: [{metadata: {name: agent}, spec: {containers: [{name: agent, image: a.example/agent}]}}]
---
join:
  endpoints: ["192.0.2.1:6443"]
  token: abcdef.0123456789abcdef
  ca_hash: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  role: Control-Plane
---
store:
  etcd: {endpoints: ["https://192.0.2.5:2379"], ca: "@CERT", cert: "@CERT", key: "@KEY", prefix: /k}
