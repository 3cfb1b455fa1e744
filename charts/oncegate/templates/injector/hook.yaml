{{- /*
Helm's --wait ends while old replicas of the injector still answer, and these give pods the old
sidecar. So Helm also waits for this Job. It does nothing, but its anti-affinity keeps it from
starting until the last of these replicas has ended. It needs no rights, and any image of Oncegate.
*/ -}}
{{- define "oncegate.upgraded" -}}
{{- $labels := dict "root" . "component" "upgraded" }}
{{- $injectors := include "oncegate.selector" (dict "root" . "component" "injector") }}
metadata:
  labels:
    {{- /* The proxy of a service mesh would keep the Job running. */}}
    {{- $noMesh := dict "sidecar.istio.io/inject" "false" "kuma.io/sidecar-injection" "disabled" }}
    {{- merge $noMesh (include "oncegate.labels" $labels | fromYaml) (.Values.injector.podLabels | default dict) | toYaml | nindent 4 }}
  annotations:
    oncegate.io/inject: "false"
    linkerd.io/inject: disabled
    consul.hashicorp.com/connect-inject: "false"
spec:
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ . }}
    {{- end }}
  {{- end }}
  restartPolicy: Never
  serviceAccountName: {{ include "oncegate.injector" . }}
  automountServiceAccountToken: false
  containers:
    - name: upgraded
      image: {{ include "oncegate.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args: [version]
      {{- with .Values.injector.resources }}
      resources:
        {{- include "oncegate.resources" (dict "name" "injector.resources" "value" .) | nindent 8 }}
      {{- end }}
      securityContext:
        {{- include "oncegate.securityContext" . | nindent 8 }}
  {{- /* All nodes for Linux have the same value of this key, so the rule holds across them. */}}
  {{- $other := dict "key" "oncegate.io/sidecar" "operator" "NotIn" "values" (list (include "oncegate.sidecarID" .)) }}
  {{- $old := dict "topologyKey" "kubernetes.io/os" "labelSelector" (dict "matchLabels" (fromYaml $injectors) "matchExpressions" (list $other)) }}
  {{- $affinity := pick (.Values.injector.affinity | default dict) "nodeAffinity" }}
  {{- $_ := set $affinity "podAntiAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $old)) }}
  {{- /* With a priority, the scheduler could evict old replicas before new ones are ready. */}}
  {{- $placed := set (omit .Values.injector "affinity" "priorityClassName") "affinity" $affinity }}
  {{- include "oncegate.placement" (merge (dict "values" $placed) $labels) | nindent 2 }}
{{- end }}

{{- if .Values.injector.enabled }}
{{- $pod := include "oncegate.upgraded" . }}
apiVersion: batch/v1
kind: Job
metadata:
  # A Job's pod can't be changed, and `kubectl apply` knows no hooks. So each pod has its own name.
  name: {{ include "oncegate.injector" . }}-{{ sha256sum $pod | trunc 8 }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "oncegate.labels" (dict "root" . "component" "upgraded") | nindent 4 }}
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # Helm leaves the Job behind if the upgrade fails.
  activeDeadlineSeconds: 1800
  ttlSecondsAfterFinished: 60
  template:
    {{- trim $pod | nindent 4 }}
{{- end }}
