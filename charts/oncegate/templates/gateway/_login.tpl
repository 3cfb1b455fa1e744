{{- /*
Says who gets the gateway's rights in Kafka. Call with settings, and unseen (whether there are further
settings that the chart can't read). The result is one of these, or empty if clients must identify
themselves or the gateway has no login:

  open     everyone who reaches the gateway, since LISTEN_OPEN is on
  refused  Oncegate would not start: it has a login, and asks its clients for nothing
  unknown  that depends on what the chart can't read
*/ -}}
{{- define "oncegate.lentLogin" -}}
{{- $given := dict }}
{{- range $name := list "LISTEN_OPEN" "LISTEN_SASL_FILE" "LISTEN_TLS_CLIENT_CA_FILE" "UPSTREAM_SASL_MECHANISM" "UPSTREAM_TLS_CERT_FILE" "UPSTREAM_TLS_KEY_FILE" "UPSTREAM_PROPERTIES_FILE" }}
{{- $_ := set $given $name (include "oncegate.clean" (get $.settings $name)) }}
{{- end }}
{{- /* Kubernetes replaces $(NAME) by the value of another variable. */}}
{{- $unseen := or .unseen (contains "$(" (print $given.LISTEN_OPEN $given.UPSTREAM_SASL_MECHANISM)) }}
{{- $sasl := not (has $given.UPSTREAM_SASL_MECHANISM (list "" "none" "off" "false" "f" "no" "n" "disable" "disabled")) }}
{{- /* The key's file can hold the certificate, too. */}}
{{- $login := or $sasl $given.UPSTREAM_TLS_CERT_FILE $given.UPSTREAM_TLS_KEY_FILE }}
{{- if or $given.LISTEN_SASL_FILE $given.LISTEN_TLS_CLIENT_CA_FILE }}
{{- else if has $given.LISTEN_OPEN (list "on" "true" "t" "yes" "y" "1" "enable" "enabled") }}open
{{- else if and $login (not $unseen) }}refused
{{- else if or $unseen $given.UPSTREAM_PROPERTIES_FILE }}unknown
{{- end }}
{{- end }}

{{- define "oncegate.lentLoginRemedy" -}}
make clients log in (gateway.settings.LISTEN_SASL_FILE) or show a certificate (gateway.settings.LISTEN_TLS_CLIENT_CA_FILE), with the files in gateway.filesSecret; or set gateway.settings.LISTEN_OPEN=on if all who can reach the gateway may have its rights
{{- end }}
