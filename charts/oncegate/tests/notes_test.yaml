suite: notes
release:
  name: release
  namespace: there
capabilities:
  majorVersion: "1"
  minorVersion: "37"
templates:
  - NOTES.txt
set:
  image.repository: registry.example.com/oncegate
tests:
  - it: says how a pod asks for a sidecar, and that it must name a cluster
    asserts:
      - matchRegexRaw:
          pattern: 'oncegate.io/inject: "true"'
      - matchRegexRaw:
          pattern: 'oncegate.io/upstream-brokers: '
  - it: does not ask for a cluster if one is set
    set:
      upstream.brokers: ["kafka:9092"]
    asserts:
      - notMatchRegexRaw:
          pattern: upstream-brokers
      - notMatchRegexRaw:
          pattern: gateway
  - it: says where the gateway is, and that it promises less
    set:
      injector.enabled: false
      gateway.enabled: true
      upstream.brokers: ["kafka:9092"]
    asserts:
      - matchRegexRaw:
          pattern: release-oncegate-gateway.there.svc:9092
      - matchRegexRaw:
          pattern: promises less than a sidecar
      - notMatchRegexRaw:
          pattern: gateway.networkPolicy is off|LISTEN_OPEN
  - it: says that the gateway lends its login
    set:
      gateway.enabled: true
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN, LISTEN_OPEN: true}
      upstream.brokers: ["kafka:9092"]
    asserts:
      - matchRegexRaw:
          pattern: everyone who reaches the gateway has its rights
  - it: names the ways out if it can't see whether the gateway has a login
    set:
      gateway.enabled: true
      gateway.settings.UPSTREAM_PROPERTIES_FILE: /etc/oncegate/client.properties
    asserts:
      - matchRegexRaw:
          pattern: starts only if you make clients log in .*LISTEN_OPEN=on
  - it: says that the gateway is open to everyone
    set:
      gateway.enabled: true
      gateway.networkPolicy.enabled: false
      upstream.brokers: ["kafka:9092"]
    asserts:
      - matchRegexRaw:
          pattern: gateway.networkPolicy is off
  - it: says that the network policy locks a load balancer's clients out
    set:
      gateway: {enabled: true, advertisedHost: kafka.example.com, service: {type: LoadBalancer}}
      upstream.brokers: ["kafka:9092"]
    asserts:
      - matchRegexRaw:
          pattern: has no ipBlock
  - it: warns of values that can work, but are hardly meant
    set:
      gateway.enabled: true
      upstream.brokers: ["kafka:9092"]
      settings: {AWS_SESSION_TOKEN: s3cr3t, HTTPS_PROXY: "http://me:s3cr3t@proxy", DRAIN_DELAY: 9s, UPSTREAM_SASL_CLIENT_ID: 1.0e+17}
      sidecar.resources.requests.memory: 64m
      container.state.sizeLimit: "400"
    asserts:
      - matchRegexRaw:
          pattern: settings.AWS_SESSION_TOKEN seems to hold a secret
      - matchRegexRaw:
          pattern: settings.HTTPS_PROXY seems to hold a secret
      - matchRegexRaw:
          pattern: settings.UPSTREAM_SASL_CLIENT_ID has too many digits
      - matchRegexRaw:
          pattern: set gateway.drainDelaySeconds
      - matchRegexRaw:
          pattern: "sidecar.resources.requests.memory is 64m, .* write 64Mi"
      - matchRegexRaw:
          pattern: container.state.sizeLimit is 400, but a number alone counts bytes
      - notMatchRegexRaw:
          pattern: s3cr3t
  - it: has no warning for the defaults
    set:
      gateway.enabled: true
      upstream.brokers: ["kafka:9092"]
    asserts:
      - notMatchRegexRaw:
          pattern: Warning
  - it: says what to do if the image can't be pulled
    asserts:
      - matchRegexRaw:
          pattern: Pods that ask for a sidecar are then refused
      - matchRegexRaw:
          pattern: "regcred --namespace there --docker-server=registry.example.com "
      - matchRegexRaw:
          pattern: helm upgrade release charts/oncegate --namespace there --version \S+ --reset-then-reuse-values
