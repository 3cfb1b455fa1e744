{{- /* Warnings about values that can work, but are hardly meant. Each has a line. None shows a secret. */ -}}
{{- define "oncegate.doubts" -}}
{{- $places := dict "settings" .Values.settings }}
{{- $resources := dict }}
{{- if .Values.injector.enabled }}
{{- $_ := set $places "sidecar.settings" .Values.sidecar.settings }}
{{- $resources = dict "sidecar" .Values.sidecar.resources "injector" .Values.injector.resources }}
{{- end }}
{{- if .Values.gateway.enabled }}
{{- $_ := set $places "gateway.settings" .Values.gateway.settings }}
{{- $_ := set $resources "gateway" .Values.gateway.resources }}
{{- include "oncegate.gatewayDoubts" . }}
{{- end }}
{{- range $place, $settings := $places }}
{{- range $name, $value := $settings }}
{{- $inside := and (ne $name "IDEMPOTENCY_KEYS") (regexMatch (include "oncegate.loginPattern" $) (toString $value)) }}
{{- if or $inside (regexMatch "(PASSWD|PASSPHRASE|SECRET_(ACCESS_)?KEY|API_KEY|PRIVATE_KEY|TOKEN)$" $name) }}
Warning: {{ $place }}.{{ $name }} seems to hold a secret, which is readable in a ConfigMap and in pods: put it into a Secret, and {{ include "oncegate.nameSecret" $ }}.
{{- end }}
{{- if and (kindIs "float64" $value) (or (ge $value 9e15) (le $value -9e15)) }}
Warning: {{ $place }}.{{ $name }} has too many digits for a number in YAML, so its last ones may have changed: put it in quotes.
{{- end }}
{{- end }}
{{- end }}
{{- $sizes := dict "container.state.sizeLimit" .Values.container.state.sizeLimit }}
{{- range $of, $all := $resources }}
{{- range $resource, $amount := pick (($all).requests | default dict) "memory" "ephemeral-storage" }}
{{- $_ := set $sizes (printf "%s.resources.requests.%s" $of $resource) $amount }}
{{- end }}
{{- end }}
{{- range $name, $size := $sizes }}
{{- with include "oncegate.tinySize" (dict "name" $name "value" $size) }}
Warning: {{ . }}.
{{- end }}
{{- end }}
{{- end }}

{{- define "oncegate.gatewayDoubts" -}}
{{- $gateway := .Values.gateway }}
{{- $settings := include "oncegate.settings" (dict "root" . "own" $gateway.settings "taken" list) | fromYaml }}
{{- if $settings.DRAIN_DELAY }}
Warning: the gateway ignores the setting DRAIN_DELAY, since its grace period has to fit: set gateway.drainDelaySeconds.
{{- end }}
{{- end }}
