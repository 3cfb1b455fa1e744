{{- /*
Helm's --wait ends while an old replica of the injector still answers. So the API server first asks
at a second port of the Service, which leads only to replicas with the newest sidecar: its target is
a name that only their pods have. If none answers there, the usual port gives the pod its sidecar.
*/ -}}

{{- /* The pods' second port, or nothing. The value is missing after --reuse-values. */ -}}
{{- define "oncegate.upgradePort" -}}
{{- $port := ternary .Values.injector.upgradePort 8444 (hasKey .Values.injector "upgradePort") | int }}
{{- if or (eq $port 8443) (and (gt $port 0) (lt $port 1024)) }}
{{- fail "injector.upgradePort can't be 8443, the injector's first port, or below 1024, which needs root" }}
{{- end }}
{{- if $port }}{{ $port }}{{ end }}
{{- end }}

{{- /* Its name, of at most 15 characters. */ -}}
{{- define "oncegate.upgradePortName" -}}
sidecar-{{ include "oncegate.sidecar" . | sha256sum | trunc 7 }}
{{- end }}

{{- /* The Service has the same number, unless that is injector.port. */ -}}
{{- define "oncegate.upgradeServicePort" -}}
{{- $port := include "oncegate.upgradePort" . | int }}
{{- ternary 8443 $port (eq $port (int .Values.injector.port)) }}
{{- end }}
