{{- if .Values.injector.enabled }}
{{- $labels := dict "root" . "component" "injector" }}
{{- $upgradePort := include "oncegate.upgradePort" . }}
{{- $memory := ((.Values.injector.resources).limits).memory }}
{{- $certManager := .Values.injector.certificates.certManager.enabled }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "oncegate.injector" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "oncegate.labels" $labels | nindent 4 }}
spec:
  replicas: {{ .Values.injector.replicas }}
  # An upgrade must not end before kube-proxy leads the Service's second port to the first new
  # replica. Until then, pods may get the old sidecar.
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "oncegate.selector" $labels | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "oncegate.podLabels" (merge (dict "values" .Values.injector) $labels) | nindent 8 }}
      annotations:
        # The injector must be able to start while no injector runs.
        oncegate.io/inject: "false"
        checksum/sidecar: {{ include "oncegate.sidecar" . | sha256sum }}
        {{- with .Values.injector.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      serviceAccountName: {{ include "oncegate.injector" . }}
      automountServiceAccountToken: {{ not $certManager }}
      containers:
        - name: injector
          image: {{ include "oncegate.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - inject
            - --listen=:8443
            - --sidecar=/etc/oncegate/sidecar.json
            {{- if $certManager }}
            - --certificates=/certificates
            {{- else }}
            - --secret={{ include "oncegate.injector" . }}
            - --webhooks={{ include "oncegate.injector" . }}
            - --service={{ include "oncegate.injector" . }}
            - --validity={{ include "oncegate.hours" .Values.injector.certificates.validity }}
            {{- end }}
          {{- if or $memory $upgradePort }}
          env:
            {{- if $memory }}
            # With this, Go collects garbage before memory reaches the container's limit.
            - name: GOMEMLIMIT
              valueFrom:
                resourceFieldRef:
                  resource: limits.memory
            {{- end }}
            {{- with $upgradePort }}
            - name: UPGRADE_ADDRESS
              value: ":{{ . }}"
            {{- end }}
          {{- end }}
          ports:
            - name: https
              containerPort: 8443
            {{- with $upgradePort }}
            - name: {{ include "oncegate.upgradePortName" $ }}
              containerPort: {{ . }}
            {{- end }}
          readinessProbe:
            httpGet:
              path: /readyz
              port: https
              scheme: HTTPS
            periodSeconds: 5
          livenessProbe:
            httpGet:
              path: /livez
              port: https
              scheme: HTTPS
            periodSeconds: 10
            failureThreshold: 6
          terminationMessagePolicy: FallbackToLogsOnError
          {{- with .Values.injector.resources }}
          resources:
            {{- include "oncegate.resources" (dict "name" "injector.resources" "value" .) | nindent 12 }}
          {{- end }}
          securityContext:
            {{- include "oncegate.securityContext" . | nindent 12 }}
          volumeMounts:
            - name: sidecar
              mountPath: /etc/oncegate
              readOnly: true
            {{- if $certManager }}
            - name: certificates
              mountPath: /certificates
              readOnly: true
            {{- end }}
      volumes:
        - name: sidecar
          configMap:
            name: {{ include "oncegate.injector" . }}
        {{- if $certManager }}
        - name: certificates
          secret:
            secretName: {{ include "oncegate.injector" . }}
        {{- end }}
      {{- include "oncegate.placement" (merge (dict "values" .Values.injector) $labels) | nindent 6 }}
{{- end }}
