{{- /* A size as Kubernetes writes it. As in Oncegate's settings, 256MiB and 256MB are 256Mi. */ -}}
{{- define "oncegate.size" -}}
{{- $text := toString . | replace " " "" }}
{{- $number := regexFind `^[0-9.]+` $text }}
{{- $unit := trimPrefix $number $text }}
{{- if regexMatch `(?i)^[kmgt](i|ib|b)$` $unit }}
{{- printf "%s%si" $number (upper (substr 0 1 $unit)) }}
{{- else }}
{{- $text }}
{{- end }}
{{- end }}

{{- /* Says what to write if a size has lost its unit, or has m for Mi. Call with name and value. */ -}}
{{- define "oncegate.tinySize" -}}
{{- $text := toString .value | replace " " "" }}
{{- if and (regexMatch `^[0-9.]+m?$` $text) (gt (include "oncegate.number" $text | float64) 0.0) (lt (include "oncegate.number" $text | float64) 65536.0) }}
{{- if hasSuffix "m" $text }}
{{- printf "%s is %s, but for Kubernetes m is a thousandth of a byte: write %sMi" .name $text (trimSuffix "m" $text) }}
{{- else }}
{{- printf "%s is %s, but a number alone counts bytes: add a unit, such as Mi or Gi" .name $text }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The number that a quantity of Kubernetes stands for. */ -}}
{{- define "oncegate.number" -}}
{{- $units := dict "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $unit := regexFind `[A-Za-z]+$` (toString .) }}
{{- mulf (trimSuffix $unit (toString .)) (get $units $unit | default 1) }}
{{- end }}

{{- /* A container's resources as Kubernetes takes them. Call with name (for errors) and value. */ -}}
{{- define "oncegate.resources" -}}
{{- $all := dict }}
{{- with (.value).claims }}{{ $_ := set $all "claims" . }}{{ end }}
{{- range $kind := list "requests" "limits" }}
{{- $of := dict }}
{{- range $resource, $amount := get ($.value | default dict) $kind | default dict }}
{{- $isSize := has $resource (list "memory" "ephemeral-storage") }}
{{- if kindIs "string" $amount }}{{ $amount = ternary (include "oncegate.size" $amount) (replace " " "" $amount) $isSize }}{{ end }}
{{- /* No container runs with such a limit. Such a request only gets a warning in the notes. */}}
{{- if and $isSize (eq $kind "limits") }}
{{- with include "oncegate.tinySize" (dict "name" (printf "%s.limits.%s" $.name $resource) "value" $amount) }}{{ fail . }}{{ end }}
{{- end }}
{{- if not (kindIs "invalid" $amount) }}{{ $_ := set $of $resource $amount }}{{ end }}
{{- end }}
{{- if $of }}{{ $_ := set $all $kind $of }}{{ end }}
{{- end }}
{{- range $resource, $request := $all.requests }}
{{- $limit := get ($all.limits | default dict) $resource }}
{{- if and $limit (gt (include "oncegate.number" $request | float64) (include "oncegate.number" $limit | float64)) }}
{{- fail (printf "%s.requests.%s is %v, which is more than the limit of %v: set both" $.name $resource $request $limit) }}
{{- end }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{- /* A time such as 90d in hours, since cert-manager knows no longer unit. */ -}}
{{- define "oncegate.hours" -}}
{{- $hours := dict "h" 1 "d" 24 "w" 168 "y" 8760 }}
{{- mul (regexFind `^[0-9]+` . | atoi) (get $hours (regexFind `[a-z]` (lower .))) }}h
{{- end }}

{{- /*
The volume for STATE_DIR. It counts towards the container's memory limit. So the chart sets no
GOMEMLIMIT: Oncegate gives its garbage collector what the volume leaves.
*/ -}}
{{- define "oncegate.stateInMemory" -}}
emptyDir:
  medium: Memory
  sizeLimit: {{ include "oncegate.size" .Values.container.state.sizeLimit | quote }}
{{- end }}
