{{- if .Values.injector.enabled }}
{{- $labels := dict "root" . "component" "injector" }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "oncegate.injector" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "oncegate.labels" $labels | nindent 4 }}
spec:
  selector:
    {{- include "oncegate.selector" $labels | nindent 4 }}
  ports:
    - name: https
      port: {{ .Values.injector.port }}
      targetPort: https
    {{- if include "oncegate.upgradePort" . }}
    # Only the replicas with the newest sidecar have a port of this name.
    - name: https-newest
      port: {{ include "oncegate.upgradeServicePort" . }}
      targetPort: {{ include "oncegate.upgradePortName" . }}
    {{- end }}
{{- if gt (int .Values.injector.replicas) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "oncegate.injector" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "oncegate.labels" $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "oncegate.selector" $labels | nindent 6 }}
{{- end }}
{{- end }}
