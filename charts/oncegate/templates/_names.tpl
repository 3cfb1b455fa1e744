{{- define "oncegate.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- /* The name is cut so that there is room for suffixes: a Service's name has at most 63 characters. */ -}}
{{- define "oncegate.fullname" -}}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride | trunc 40 | trimSuffix "-" }}
{{- else if contains (include "oncegate.name" .) .Release.Name }}
{{- .Release.Name | trunc 40 | trimSuffix "-" }}
{{- else }}
{{- printf "%s-%s" .Release.Name (include "oncegate.name" .) | trunc 40 | trimSuffix "-" }}
{{- end }}
{{- end }}

{{- define "oncegate.injector" -}}{{ include "oncegate.fullname" . }}-injector{{- end }}
{{- define "oncegate.gateway" -}}{{ include "oncegate.fullname" . }}-gateway{{- end }}

{{- /* Labels of an object: call with the root and the component. */ -}}
{{- define "oncegate.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .root.Chart.Name .root.Chart.Version | replace "+" "_" | trunc 63 | trimAll "-._" }}
app.kubernetes.io/managed-by: {{ .root.Release.Service }}
app.kubernetes.io/version: {{ .root.Chart.AppVersion | replace "+" "_" | trunc 63 | trimAll "-._" | quote }}
{{ include "oncegate.selector" . }}
{{- end }}

{{- define "oncegate.selector" -}}
app.kubernetes.io/name: {{ include "oncegate.name" .root }}
app.kubernetes.io/instance: {{ .root.Release.Name }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{- /* The labels of a pod: call with the root, the component and its values. */ -}}
{{- define "oncegate.podLabels" -}}
{{- $ours := include "oncegate.selector" . | fromYaml }}
{{- range $name, $_ := .values.podLabels }}
{{- if hasKey $ours $name }}
{{- fail (printf "%s.podLabels can't have %s: the Deployment and the Service find their pods by it" $.component $name) }}
{{- end }}
{{- end }}
{{- merge (dict) (.values.podLabels | default dict) (include "oncegate.labels" . | fromYaml) | toYaml }}
{{- end }}

{{- /* Not empty on OpenShift, which gives each namespace its own range of user ids. */ -}}
{{- define "oncegate.openShift" -}}
{{- if kindIs "bool" .Values.openShift }}
{{- ternary "yes" "" .Values.openShift }}
{{- else if .Capabilities.APIVersions.Has "security.openshift.io/v1" }}yes
{{- end }}
{{- end }}

{{- /* On OpenShift, the image's own ids are left out. Others were chosen on purpose. */ -}}
{{- define "oncegate.securityContext" -}}
{{- $context := deepCopy (.Values.container.securityContext | default dict) }}
{{- if include "oncegate.openShift" . }}
{{- range $id := list "runAsUser" "runAsGroup" }}
{{- if eq (int (get $context $id)) 65532 }}{{ $_ := unset $context $id }}{{ end }}
{{- end }}
{{- end }}
{{- toYaml $context }}
{{- end }}

{{- /* Where the chart's own pods may run: call with the root, the component and its values. */ -}}
{{- define "oncegate.placement" -}}
{{- with .values.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
nodeSelector:
  {{- merge (dict "kubernetes.io/os" "linux") .values.nodeSelector | toYaml | nindent 2 }}
{{- with .values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .values.affinity }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels:
        {{- include "oncegate.selector" . | nindent 8 }}
{{- end }}
