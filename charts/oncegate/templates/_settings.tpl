{{- /*
The settings of the sidecars or of the gateway, as a map from name to text. Their own
settings override the chart's general ones. Call with root, own (their own settings) and
taken (names that can't be set). Values are turned into text: YAML reads an unquoted on
as true, and Helm reads a number as a float.
*/ -}}
{{- define "oncegate.settings" -}}
{{- $all := dict }}
{{- with .root.Values.upstream.brokers }}
{{- $_ := set $all "UPSTREAM_BROKERS" (join "," .) }}
{{- end }}
{{- range $name, $value := merge (dict) .own .root.Values.settings }}
{{- if has $name $.taken }}
{{- fail (printf "settings.%s can't be set: the chart sets it itself, so that it fits the pod; some of these can be changed by other values, such as sidecar.listenPort" $name) }}
{{- end }}
{{- if regexMatch "(PASSWORD|SECRET)$" $name }}
{{- fail (printf "settings.%s would be readable in a ConfigMap and in pods: put it into a Secret with the key %s, and name that Secret in gateway.settingsFrom.secrets, or for sidecars in the pods' annotation oncegate.io/secret" $name $name) }}
{{- end }}
{{- if and (eq $name "SCHEMA_REGISTRY_URL") (contains "@" (toString $value)) }}
{{- fail "settings.SCHEMA_REGISTRY_URL has a login, which would be readable in a ConfigMap and in pods: set SCHEMA_REGISTRY_USER, and put SCHEMA_REGISTRY_PASSWORD into a Secret" }}
{{- end }}
{{- if kindIs "bool" $value }}{{ $value = ternary "on" "off" $value }}{{ end }}
{{- if kindIs "float64" $value }}{{ $value = int64 $value }}{{ end }}
{{- $_ := set $all $name (toString $value) }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{- /* With GOMEMLIMIT, Go collects garbage before memory reaches the container's limit. */ -}}
{{- define "oncegate.memoryLimit" -}}
- name: GOMEMLIMIT
  valueFrom:
    resourceFieldRef:
      resource: limits.memory
{{- end }}

{{- /*
The port of ADMIN_ADDRESS: 9191, or a port next to the listeners if they need 9191. Call
with bootstrap (the bootstrap port), base (the first broker's port) and count (the number
of brokers' ports).
*/ -}}
{{- define "oncegate.adminPort" -}}
{{- $port := 9191 }}
{{- $bootstrap := int .bootstrap }}
{{- $base := int .base }}
{{- $behind := int (add .base .count) }}
{{- if or (eq $port $bootstrap) (and (ge $port $base) (lt $port $behind)) }}
{{- $port = $behind }}
{{- if eq $port $bootstrap }}{{ $port = add1 $port }}{{ end }}
{{- if gt (int $port) 65535 }}{{ $port = sub (min $base $bootstrap) 1 }}{{ end }}
{{- end }}
{{- $port }}
{{- end }}
