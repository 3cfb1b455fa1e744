{{- if .Values.metrics.rules.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "oncegate.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "oncegate.labels" (dict "root" . "component" "metrics") | nindent 4 }}
    {{- with .Values.metrics.rules.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- $rules := .Files.Get "files/rules.yaml" | fromYaml }}
  {{- /* The value is missing after --reuse-values. */}}
  {{- if eq (toString .Values.metrics.rules.details) "false" }}
  {{- $pages := list }}
  {{- range $rules.groups }}
  {{- if eq .name "oncegate-pages" }}{{ $pages = append $pages . }}{{ end }}
  {{- end }}
  {{- $_ := set $rules "groups" $pages }}
  {{- end }}
  {{- /* Only the chart's own PodMonitors have jobs whose names are known. */}}
  {{- if .Values.metrics.podMonitor.enabled }}
  {{- range $rules.groups }}
  {{- range .rules }}
  {{- if eq .alert "OncegateDown" }}{{ include "oncegate.watchVanished" (dict "root" $ "rule" .) }}{{ end }}
  {{- end }}
  {{- end }}
  {{- end }}
  {{- with $page := .Values.metrics.rules.runbookUrl }}
  {{- range $rules.groups }}
  {{- range .rules }}
  {{- $_ := set .annotations "runbook_url" (printf "%s#%s" (trimSuffix "#" $page) (lower .alert)) }}
  {{- end }}
  {{- end }}
  {{- end }}
  {{- toYaml $rules | nindent 2 }}
{{- end }}
