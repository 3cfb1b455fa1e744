{{- if .Values.gateway.enabled }}
{{- $name := include "oncegate.gateway" . }}
{{- $labels := dict "root" . "component" "gateway" }}
{{- $gateway := .Values.gateway }}
{{- $taken := list "LISTEN_ADDRESS" "BROKER_LISTEN_BASE" "BROKER_LISTEN_COUNT" "ADVERTISED_HOST" "ADMIN_ADDRESS" "STATE_DIR" "DRAIN_TIMEOUT" }}
{{- if $gateway.idempotencyKeys }}{{ $taken = append $taken "IDEMPOTENCY_KEYS_FILE" }}{{ end }}
{{- $settings := include "oncegate.settings" (dict "root" . "own" $gateway.settings "taken" $taken) | fromYaml }}
{{- if not (or $settings.UPSTREAM_BROKERS $gateway.settingsFrom.configMaps $gateway.settingsFrom.secrets) }}
{{- fail "gateway.enabled needs a Kafka cluster: set upstream.brokers, such as [kafka-1:9092, kafka-2:9092]" }}
{{- end }}
{{- if and (eq (toString $settings.UPSTREAM_IDEMPOTENCE) "none") (or $gateway.autoscaling.enabled (gt (int $gateway.replicas) 1)) }}
{{- fail "with UPSTREAM_IDEMPOTENCE=none, a producer must always reach the same Oncegate: set gateway.replicas to 1 and gateway.autoscaling.enabled to false, or use sidecars" }}
{{- end }}
{{- $rules := printf "%s;%s" (join ";" $gateway.idempotencyKeys) ($settings.IDEMPOTENCY_KEYS | default "") }}
{{- /* From here on, the rules have no comments, are in lower case, and are separated by semicolons. */}}
{{- $rules = regexReplaceAll `(^|[\s;])#.*` $rules "$1" | replace "\n" ";" | lower | trimAll "; \r\t" }}
{{- $unseen := or $gateway.settingsFrom.configMaps $gateway.settingsFrom.secrets }}
{{- if and $rules $unseen (not $settings.IDEMPOTENCY_STORE) }}
{{- fail "the chart has to know where idempotency keys are kept, and can't look into gateway.settingsFrom: set gateway.settings.IDEMPOTENCY_STORE to memory, or to the shared store" }}
{{- end }}
{{- range $rule := splitList ";" (ternary "" $rules (not (not $unseen))) }}
{{- if and (regexMatch `^\s*\S+\s+content\s+(observe|enforce)` $rule) (not (regexMatch `[\s,]window\s*=` $rule)) (not $settings.IDEMPOTENCY_WINDOW) }}
{{- fail "a rule with content needs gateway.settings.IDEMPOTENCY_WINDOW, or window= in the rule: the time after which an equal message counts as a new one, such as 10m" }}
{{- end }}
{{- if and (regexMatch `[\s+]avro:` $rule) (not $settings.SCHEMA_REGISTRY_URL) }}
{{- fail "a rule with avro: needs gateway.settings.SCHEMA_REGISTRY_URL, such as https://registry:8081" }}
{{- end }}
{{- end }}
{{- /* Without a shared store, a pod has keys of its own, and they end with it. */}}
{{- $ownKeys := and $rules (not (hasPrefix "redis" ($settings.IDEMPOTENCY_STORE | default ""))) }}
{{- $alone := and $ownKeys (regexMatch `\senforce(\s|;|$)` $rules) }}
{{- if and $alone (or $gateway.autoscaling.enabled (gt (int $gateway.replicas) 1)) }}
{{- fail "each replica would have idempotency keys of its own: name a shared store in gateway.settings.IDEMPOTENCY_STORE, or set gateway.replicas to 1 and gateway.autoscaling.enabled to false" }}
{{- end }}
{{- if and $ownKeys (not $settings.IDEMPOTENCY_REBUILD) }}{{ $_ := set $settings "IDEMPOTENCY_REBUILD" "on" }}{{ end }}
{{- $brokers := include "oncegate.highestNode" $gateway.nodeIds | int | add1 }}
{{- $admin := include "oncegate.adminPort" (dict "bootstrap" $gateway.bootstrapPort "base" $gateway.brokerPortBase "count" $brokers) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "oncegate.labels" $labels | nindent 4 }}
spec:
  {{- if not $gateway.autoscaling.enabled }}
  replicas: {{ $gateway.replicas }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "oncegate.selector" $labels | nindent 6 }}
  strategy:
    {{- if $alone }}
    # The new pod must read the keys from the topics after the old one has stored its last.
    type: Recreate
    {{- else }}
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
    {{- end }}
  template:
    metadata:
      labels:
        {{- include "oncegate.labels" $labels | nindent 8 }}
      annotations:
        oncegate.io/inject: "false"
        {{- with $gateway.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      automountServiceAccountToken: false
      # Service links would put a variable for each Service into the environment.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add $gateway.drainSeconds 10 }}
      containers:
        - name: oncegate
          image: {{ include "oncegate.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          ports:
            - name: bootstrap
              containerPort: {{ $gateway.bootstrapPort }}
            {{- range $gateway.nodeIds }}
            - name: broker-{{ int . }}
              containerPort: {{ add $gateway.brokerPortBase . }}
            {{- end }}
            - name: oncegate-admin
              containerPort: {{ $admin }}
          {{- with $gateway.settingsFrom }}
          {{- if or .configMaps .secrets }}
          envFrom:
            {{- range .configMaps }}
            - configMapRef:
                name: {{ . }}
            {{- end }}
            {{- range .secrets }}
            - secretRef:
                name: {{ . }}
            {{- end }}
          {{- end }}
          {{- end }}
          env:
            - name: LISTEN_ADDRESS
              value: ":{{ $gateway.bootstrapPort }}"
            - name: BROKER_LISTEN_BASE
              value: "{{ $gateway.brokerPortBase }}"
            - name: BROKER_LISTEN_COUNT
              value: "{{ $brokers }}"
            - name: ADVERTISED_HOST
              value: {{ $gateway.advertisedHost | default (printf "%s.%s.svc" $name .Release.Namespace) }}
            - name: ADMIN_ADDRESS
              value: ":{{ $admin }}"
            - name: STATE_DIR
              value: /var/lib/oncegate
            - name: DRAIN_TIMEOUT
              value: {{ $gateway.drainSeconds }}s
            {{- if $gateway.idempotencyKeys }}
            - name: IDEMPOTENCY_KEYS_FILE
              value: /etc/oncegate-keys/rules
            {{- end }}
            {{- if (($gateway.resources).limits).memory }}
            {{- include "oncegate.memoryLimit" . | nindent 12 }}
            {{- end }}
            {{- range $setting, $value := $settings }}
            - name: {{ $setting }}
              value: {{ $value | quote }}
            {{- end }}
          # A replica gets no new connections if Kafka hasn't answered it for long.
          readinessProbe:
            httpGet:
              path: /readyz
              port: oncegate-admin
            periodSeconds: 5
          livenessProbe:
            httpGet:
              path: /livez
              port: oncegate-admin
            periodSeconds: 10
            failureThreshold: 6
          terminationMessagePolicy: FallbackToLogsOnError
          {{- with $gateway.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            {{- toYaml .Values.container.securityContext | nindent 12 }}
          volumeMounts:
            - name: state
              mountPath: /var/lib/oncegate
            {{- if $gateway.filesSecret }}
            - name: files
              mountPath: /etc/oncegate
              readOnly: true
            {{- end }}
            {{- if $gateway.idempotencyKeys }}
            - name: keys
              mountPath: /etc/oncegate-keys
              readOnly: true
            {{- end }}
      volumes:
        - name: state
          emptyDir:
            medium: Memory
            sizeLimit: {{ .Values.container.state.sizeLimit }}
        {{- with $gateway.filesSecret }}
        - name: files
          secret:
            secretName: {{ . }}
            # Readable for everyone, since Oncegate doesn't run as root.
            defaultMode: 0444
        {{- end }}
        {{- if $gateway.idempotencyKeys }}
        - name: keys
          configMap:
            name: {{ $name }}-keys
        {{- end }}
      {{- include "oncegate.placement" (merge (dict "values" $gateway) $labels) | nindent 6 }}
{{- end }}

{{- define "oncegate.highestNode" -}}
{{- $highest := 0 }}
{{- range . }}{{ $highest = max $highest . }}{{ end }}
{{- $highest }}
{{- end }}
