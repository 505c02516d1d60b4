# Every key of the released versions, as they spelled it. Do not edit. @CERT and @KEY stand for PEM text.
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
  virtual_address: 192.0.2.100
  mdns: false
  tunnel: udp
  tunnel_port: 443
  encrypt: false
  cni: true
  way_back: true
registries:
  - {host: a.example, mirrors: [b.example], username: me, password: secret, ca: "@CERT",
     plain_http: true, skip_verify: true}
bgp:
  as: 64512
  hold_seconds: 9
  restart_seconds: 60
  port: 1179
  ranges: [10.96.0.0/12]
  peers:
    - {address: 192.0.2.1, port: 2179, as: 64500, password: secret, gtsm_hops: 1, passive: true,
       pods: false, communities: ["64500:100"]}
dns:
  cache_seconds: 60
  forward: [{domain: corp.example, servers: [192.0.2.53], tls: {name: dns.example, ca: "@CERT"}}]
  rewrites: [{from: a.example, to: b.example}]
images:
  share_layers: false
  signatures: {a.example/team: ["-----BEGIN PUBLIC KEY-----\nMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEzOiAm3dxaO9ufTcooHLw78LLGJAH\nW3jUoDEGKYU+ZqGXXq3Z4bFWxroIdQf13VU2gSOkSnNzLQ9aj8OuC4DmdQ==\n-----END PUBLIC KEY-----\n"]}
  credential_providers:
    ecr: {path: /bin/ecr, match_images: ["*.example"], args: [get], env: {A: b}, user: 1000,
          cache_seconds: 3600, timeout_seconds: 20}
api:
  fronts: 3
  pod_security_minor: 33
  oidc: {issuer: "https://id.example", client_id: kubernetes, ca: "@CERT", username_claim: email,
         username_prefix: "u:", groups_claim: groups, groups_prefix: "g:"}
  audit: {omitStages: [RequestReceived], rules: [{level: Metadata}]}
costs: {cpu: 0.02, memory: 0.003, gpu: 1.2, storage: 0.0001, overhead: 0.1, shared_namespaces: [kube-system]}
store: {etcd_listen: "127.0.0.1:2379", quota: 512Mi}
scheduler:
  profiles:
    - schedulerName: packing
      percentageOfNodesToScore: 50
      plugins:
        multiPoint: {enabled: [{name: NodePorts, weight: 2}], disabled: [{name: ImageLocality}]}
        score: {enabled: [{name: NodeAffinity, weight: 3}], disabled: [{name: "*"}]}
      pluginConfig:
        - name: PodTopologySpread
          args:
            defaultingType: List
            defaultConstraints: [{topologyKey: zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}]
        - name: NodeResourcesFit
          args:
            scoringStrategy:
              type: RequestedToCapacityRatio
              resources: [{name: cpu, weight: 2}]
              requestedToCapacityRatio: {shape: [{utilization: 0, score: 0}, {utilization: 100, score: 10}]}
  extenders:
    - {urlPrefix: "https://a.example", ca: "@CERT", filterVerb: f, prioritizeVerb: p, preemptVerb: e,
       bindVerb: b, weight: 2, httpTimeout: 5s, nodeCacheCapable: true, ignorable: true,
       managedResources: [{name: example.com/gpu, ignoredByScheduler: true}]}
services: {mode: ipvs, scheduler: lc}
pods:
  block_bits: 23
  most: 500
  ipv6_range: fd00:244::/56
  networks:
    - {name: lan, type: macvlan, interface: eth0, subnet: 192.0.2.0/24, range: 192.0.2.64/28,
       namespaces: [home]}
  processes: 8192
  cdi_directories: [/opt/cdi]
  eviction:
    hard: {memory.available: 200Mi}
    soft: {pid.available: 10%}
    minimum_reclaim: {nodefs.available: 500Mi}
    soft_grace_seconds: 60
    transition_seconds: 120
    pod_grace_seconds: 20
    period_seconds: 2
  image_gc: {high_percent: 70, low_percent: 60}
  reserved: {cpu_milli: 2000, cpus: "0-1", memory: 1Gi, storage: 2Gi, processes: 1000}
  cpu_manager: static
  full_cores: true
  memory_manager: static
  topology: {policy: restricted, scope: pod}
  huge_pages: {2Mi: 512}
  memory_protection: false
  memory_throttling_percent: 90
  swap: LimitedSwap
  unsafe_sysctls: [net.core.somaxconn]
  runtime_handlers: [runc, nvidia]
  shutdown: [{priority: 0, seconds: 20}]
  static: [{metadata: {name: agent}, spec: {containers: [{name: agent, image: a.example/agent}]}}]
---
join:
  endpoints: ["192.0.2.1:6443"]
  token: abcdef.0123456789abcdef
  ca_hash: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  role: control-plane
---
store:
  etcd: {endpoints: ["https://192.0.2.5:2379"], ca: "@CERT", cert: "@CERT", key: "@KEY", prefix: /k}
