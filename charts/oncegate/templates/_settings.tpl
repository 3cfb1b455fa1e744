{{- /*
The settings of the sidecars or of the gateway, as a map from name to text. Their own
settings override the chart's general ones. Call with root, own (their own settings) and
taken (names that can't be set). Values are turned into text: YAML reads an unquoted on
as true, and Helm reads a number as a float.
*/ -}}
{{- define "oncegate.settings" -}}
{{- $given := dict }}
{{- with .root.Values.upstream.brokers }}{{ $_ := set $given "UPSTREAM_BROKERS" . }}{{ end }}
{{- range list .root.Values.settings .own }}
{{- range $name, $value := . }}{{ $_ := set $given $name $value }}{{ end }}
{{- end }}
{{- $all := dict }}
{{- range $name, $value := $given }}
{{- if has $name $.taken }}
{{- fail (printf "settings.%s can't be set: the chart sets it itself, so that it fits the pod; some of these can be changed by other values, such as sidecar.listenPort" $name) }}
{{- end }}
{{- if kindIs "bool" $value }}{{ $value = ternary "on" "off" $value }}{{ end }}
{{- if and (kindIs "float64" $value) (or (ge $value 9.2e18) (le $value -9.2e18)) }}
{{- fail (printf "settings.%s has too many digits for a number in YAML: put it in quotes" $name) }}
{{- end }}
{{- if and (kindIs "float64" $value) (eq (floor $value) $value) }}{{ $value = int64 $value }}{{ end }}
{{- if kindIs "slice" $value }}{{ $value = join (ternary "\n" "," (eq $name "IDEMPOTENCY_KEYS")) $value }}{{ end }}
{{- include "oncegate.refuseSecret" (dict "name" $name "text" (toString $value)) }}
{{- $_ := set $all $name (toString $value) }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{- /*
Fails if a setting is a password, or has one where Oncegate takes none. Call with name and text.
Other secrets can work, and only get a warning in the notes.
*/ -}}
{{- define "oncegate.refuseSecret" -}}
{{- if regexMatch "(PASSWORD|SECRET)$" .name }}
{{- fail (printf "settings.%s would be readable in a ConfigMap and in pods: put it into a Secret with the key %[1]s, and %s" .name (include "oncegate.nameSecret" .)) }}
{{- end }}
{{- $login := `(?i)LoginModule\s+\w.*(password|secret)\s*=` }}
{{- if has .name (list "UPSTREAM_BROKERS" "IDEMPOTENCY_STORE" "SCHEMA_REGISTRY_URL") }}
{{- $login = print (include "oncegate.loginPattern" .) `|@|(pass\w*|key)\s*=|\s(-a|--pass\w*)\s` }}
{{- else if eq .name "UPSTREAM_SASL_TOKEN_URL" }}
{{- $login = `://[^\s/?]*@|://[^\s/:\[]*:[0-9]*[^0-9/?\s]\S*@` }}
{{- end }}
{{- if and (eq .name "IDEMPOTENCY_STORE") (regexMatch `(?i)sentinel[_-]?password=` .text) }}
{{- fail "settings.IDEMPOTENCY_STORE has the Sentinels' password, which would be readable in a ConfigMap and in pods: mount it from a Secret, and write sentinel_password_file=PATH" }}
{{- end }}
{{- if regexMatch $login (regexReplaceAll `(?i)sentinel[_-]?password[_-]?file=` .text "") }}
{{- $own := dict "SCHEMA_REGISTRY_URL" "SCHEMA_REGISTRY_PASSWORD" "IDEMPOTENCY_STORE" "IDEMPOTENCY_STORE_PASSWORD" "UPSTREAM_BROKERS" "UPSTREAM_SASL_PASSWORD" "UPSTREAM_SASL_TOKEN_URL" "UPSTREAM_SASL_CLIENT_SECRET" }}
{{- fail (printf "settings.%s has a login, which would be readable in a ConfigMap and in pods: put %s into a Secret, and %s" .name (get $own .name | default .name) (include "oncegate.nameSecret" .)) }}
{{- end }}
{{- end }}

{{- define "oncegate.nameSecret" -}}
name that Secret in gateway.settingsFrom.secrets or sidecar.settingsFrom.secrets, or in the pods' annotation oncegate.io/secret
{{- end }}

{{- /* Matches a text with a password inside. */ -}}
{{- define "oncegate.loginPattern" -}}
(?i)://[^\s/]*@|://[^\s/:]*:[0-9]*[^0-9/\s]\S*@|^[^\s/@]*:[^\s/@]*@|(^|[?&;,.\s-])((sentinel_?)?pass(word|wd|phrase)?|pwd|auth|(\w+_)?(secret|token))\s*=
{{- end }}

{{- /* A setting as Oncegate reads it, for comparing: in lower case, without spaces, quotes and a comment. */ -}}
{{- define "oncegate.clean" -}}
{{- regexReplaceAll `(^["']?|\s+)#.*` (. | default "" | toString) "" | trimAll " \t\r\n\"'“”‘’\ufeff" | lower }}
{{- end }}

{{- /* Rules for keys, for comparing: in lower case, without comments, and separated by semicolons. */ -}}
{{- define "oncegate.rules" -}}
{{- regexReplaceAll `(^|[\s;"'])#.*` (. | default "") "$1" | replace "\n" ";" | replace "\r" ";" | lower | trimAll "; \t\"'“”‘’\ufeff" }}
{{- end }}

{{- /* Not empty if one of these rules, as oncegate.rules returns them, has enforce. */ -}}
{{- define "oncegate.enforces" -}}
{{- regexFind `\senforce([^\w:+.*-]|$)` . }}
{{- end }}

{{- /* Not empty if IDEMPOTENCY_STORE names a server. Call with the settings. */ -}}
{{- define "oncegate.sharedStore" -}}
{{- $store := include "oncegate.clean" .IDEMPOTENCY_STORE }}
{{- if ne $store "memory" }}{{ $store }}{{ end }}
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
