suite: the gateway's login
templates: [gateway/deployment.yaml]
capabilities:
  majorVersion: "1"
  minorVersion: "37"
set:
  image.repository: registry.example.com/oncegate
  gateway.enabled: true
  upstream.brokers: ["kafka:9092"]
tests:
  - it: refuses to lend a login, although a NetworkPolicy is on, and names the ways out
    set:
      gateway.networkPolicy.enabled: true
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN}
    asserts:
      - failedTemplate:
          errorPattern: gateway.settings.LISTEN_SASL_FILE.*gateway.settings.LISTEN_TLS_CLIENT_CA_FILE.*gateway.settings.LISTEN_OPEN=on

  - it: refuses a login from the general settings
    set:
      settings: {UPSTREAM_SASL_MECHANISM: PLAIN}
    asserts: &refused
      - failedTemplate:
          errorPattern: would give its rights to everyone

  - it: refuses a client certificate
    set:
      gateway.settings: {UPSTREAM_TLS_CERT_FILE: /etc/oncegate/cert.pem}
    asserts: *refused

  - it: refuses a key store
    set:
      gateway.settings: {UPSTREAM_TLS_KEY_FILE: /etc/oncegate/keys.p12}
    asserts: *refused

  - it: refuses a login beside a properties file, which has no settings for clients
    set:
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN, UPSTREAM_PROPERTIES_FILE: /etc/oncegate/client.properties}
    asserts: *refused

  - it: refuses it if clients only get TLS
    set:
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN, LISTEN_TLS_CERT_FILE: /etc/oncegate/cert.pem}
    asserts: *refused

  - it: refuses it if the gateway's own settings take the ways out back
    set:
      settings: {LISTEN_OPEN: true, LISTEN_SASL_FILE: /etc/oncegate/users}
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN, LISTEN_OPEN: false, LISTEN_SASL_FILE: ""}
    asserts: *refused

  - it: refuses it if only the sidecars are open
    set:
      sidecar.settings: {LISTEN_OPEN: true}
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN}
    asserts: *refused

  - it: refuses it if LISTEN_OPEN is misspelt
    set:
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN, LISTEN_OPEN: onn}
    asserts: *refused

  - it: takes clients that log in
    set:
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN, LISTEN_SASL_FILE: /etc/oncegate/users}
    asserts: &taken
      - isKind:
          of: Deployment

  - it: takes clients that show a certificate
    set:
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN, LISTEN_TLS_CLIENT_CA_FILE: /etc/oncegate/ca.pem}
    asserts: *taken

  - it: takes LISTEN_OPEN as a boolean
    set:
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN, LISTEN_OPEN: true}
    asserts: *taken

  - it: takes LISTEN_OPEN as a number, in the general settings
    set:
      settings: {LISTEN_OPEN: 1}
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN}
    asserts: *taken

  - it: takes LISTEN_OPEN as an env file has it
    set:
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN, LISTEN_OPEN: ' "Yes" # a private network'}
    asserts: *taken

  - it: takes a gateway that switches the general login off
    set:
      settings: {UPSTREAM_SASL_MECHANISM: PLAIN}
      gateway.settings: {UPSTREAM_SASL_MECHANISM: none}
    asserts: *taken

  - it: takes a login that only the sidecars have
    set:
      sidecar.settings: {UPSTREAM_SASL_MECHANISM: PLAIN}
    asserts: *taken

  - it: does not guess what a Secret has
    set:
      gateway.settingsFrom.secrets: [kafka]
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN}
    asserts: *taken

  - it: does not guess what a ConfigMap has
    set:
      gateway.settingsFrom.configMaps: [kafka]
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN}
    asserts: *taken

  - it: does not guess what a properties file has
    set:
      gateway.settings: {UPSTREAM_PROPERTIES_FILE: /etc/oncegate/client.properties}
    asserts: *taken

  - it: does not guess what Kubernetes puts in
    set:
      gateway.settings: {UPSTREAM_SASL_MECHANISM: PLAIN, LISTEN_OPEN: $(IS_PRIVATE)}
    asserts: *taken
