{{- $volume := .Values.gateway.persistence | default dict }}
{{- if and .Values.gateway.enabled $volume.enabled (not $volume.existingClaim) }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "oncegate.gateway" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "oncegate.labels" (dict "root" . "component" "gateway") | nindent 4 }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with $volume.storageClass }}
  storageClassName: {{ . }}
  {{- end }}
  resources:
    requests:
      {{- with include "oncegate.tinySize" (dict "name" "gateway.persistence.size" "value" $volume.size) }}{{ fail . }}{{ end }}
      storage: {{ include "oncegate.size" ($volume.size | default "2Gi") | quote }}
{{- end }}
