{{- if and .Values.gateway.enabled .Values.gateway.networkPolicy.enabled }}
{{- $labels := dict "root" . "component" "gateway" }}
{{- $gateway := .Values.gateway }}
# If the gateway logs in to Kafka, its clients act with its rights. So only some
# may connect.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "oncegate.gateway" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "oncegate.labels" $labels | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "oncegate.selector" $labels | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    {{- with $gateway.networkPolicy.clients }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - port: bootstrap
        {{- range $gateway.nodeIds }}
        - port: broker-{{ int . }}
        {{- end }}
    {{- end }}
    {{- with $gateway.networkPolicy.monitoring }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - port: oncegate-admin
    {{- end }}
{{- end }}
