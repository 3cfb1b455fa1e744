{{- /*
The sidecar that `oncegate inject` puts into pods. The settings are separate from the
container, since a pod with its own ConfigMap doesn't get them.
*/ -}}
{{- define "oncegate.sidecar" -}}
{{- $settings := include "oncegate.settings" (dict "root" . "own" .Values.sidecar.settings "taken" (list "LISTEN_ADDRESS" "ADMIN_ADDRESS" "STATE_DIR")) | fromYaml }}
{{- $base := include "oncegate.clean" $settings.BROKER_LISTEN_BASE | default (add1 .Values.sidecar.listenPort) }}
{{- $admin := include "oncegate.adminPort" (dict "bootstrap" .Values.sidecar.listenPort "base" $base "count" (include "oncegate.clean" $settings.BROKER_LISTEN_COUNT | default 98)) }}
container:
  name: oncegate
  image: {{ include "oncegate.image" . }}
  imagePullPolicy: {{ .Values.image.pullPolicy }}
  # An init container that always restarts is a sidecar: it starts before the
  # application, ends after it, and lets Jobs complete.
  restartPolicy: Always
  ports:
    - name: oncegate-admin
      containerPort: {{ $admin }}
  env:
    - name: LISTEN_ADDRESS
      value: 127.0.0.1:{{ .Values.sidecar.listenPort }}
    # On the pod's address, so that probes and Prometheus can reach it.
    - name: ADMIN_ADDRESS
      value: ":{{ $admin }}"
    - name: STATE_DIR
      value: /var/lib/oncegate
    # STATE_DIR may outlive the pod. This tells a restart of the sidecar from a new pod.
    - name: POD_UID
      valueFrom:
        fieldRef:
          fieldPath: metadata.uid
    # The sidecar repeats the injector's warnings in its log and on its status page.
    - name: POD_WARNINGS
      valueFrom:
        fieldRef:
          fieldPath: metadata.annotations['injector.oncegate.io/warnings']
  # The application starts once this probe has succeeded. It waits for Kafka and the store only at the
  # pod's first start. The injector changes the probes for Jobs, for a store, and in a service mesh.
  startupProbe:
    httpGet:
      path: /readyz?startup
      port: oncegate-admin
    periodSeconds: 1
    failureThreshold: {{ .Values.sidecar.startupSeconds }}
  livenessProbe:
    httpGet:
      path: /livez
      port: oncegate-admin
    periodSeconds: 10
    failureThreshold: 6
  # With this, `kubectl describe pod` shows errors in the settings.
  terminationMessagePolicy: FallbackToLogsOnError
  {{- with .Values.sidecar.resources }}
  resources:
    {{- include "oncegate.resources" (dict "name" "sidecar.resources" "value" .) | nindent 4 }}
  {{- end }}
  securityContext:
    {{- include "oncegate.securityContext" . | nindent 4 }}
  volumeMounts:
    - name: oncegate-state
      mountPath: /var/lib/oncegate
    {{- with .Values.sidecar.extraVolumeMounts }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
volumes:
  - name: oncegate-state
    {{- include "oncegate.stateInMemory" . | nindent 4 }}
  {{- with .Values.sidecar.extraVolumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with (.Values.sidecar.settingsFrom).secrets }}
secrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.sidecar.filesSecret }}
filesSecret: {{ quote . }}
{{- end }}
settings:
  {{- toYaml $settings | nindent 2 }}
startAfter:
  {{- toYaml .Values.sidecar.startAfter | nindent 2 }}
{{- /* The value is missing after --reuse-values, and earlier injectors refuse the field. */}}
{{- if eq (toString .Values.sidecar.addLimits) "false" }}
noAddedLimits: true
{{- end }}
{{- if (.Values.sidecar.redirect).enabled }}
redirect:
  user: {{ int64 (.Values.sidecar.redirect.user | default 61092) }}
  container:
    image: {{ include "oncegate.image" . }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    terminationMessagePolicy: FallbackToLogsOnError
    # Kubernetes gives capabilities only to root.
    securityContext:
      runAsUser: 0
      runAsNonRoot: false
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
        add: [NET_ADMIN]
      seccompProfile:
        type: RuntimeDefault
{{- end }}
{{- end }}
