{{- /*
Prometheus has no target for a pod without an address, such as one that can't be scheduled. The series
`up` then ends, and is never 0. This is a query for a part that has no such pod left. Its value is 0.
Call it with the job of the part's PodMonitor, and the label container of the part's OncegateDown.

- It needs a scrape in the last day. So it is silent before the first one, and ends a day after the last.
- It keeps an alert that fires already, until a pod answers.
- Otherwise it begins after two minutes without a target. But if Prometheus had other targets, and scraped
  none a minute ago, it has just started, and may not have come to ours yet.
*/ -}}
{{- define "oncegate.vanished" -}}
{{- $up := printf "up{job=%q}" .job -}}
0 * max by (namespace{{ if .container }}, container{{ end }}) (max_over_time({{ $up }}[1d]))
  and on (namespace) (
    ALERTS{alertname="OncegateDown", alertstate="firing", container={{ quote .container }}} or (
      max_over_time({{ $up }}[1d])
        unless on () max_over_time({{ $up }}[2m])
        unless on () (count(last_over_time(up{job!={{ quote .job }}}[1h])) unless count(last_over_time(up[1m] offset 1m)))
    )
  )
  unless on () {{ $up }} == 1
{{- end }}

{{- /* Adds that query to the rule OncegateDown, for each part that this release has. Call it with the root and the rule. */ -}}
{{- define "oncegate.watchVanished" -}}
{{- $root := .root }}
{{- $rule := .rule }}
{{- range $use, $container := dict "gateway" "" "injector" "injector" }}
{{- if (get $root.Values $use).enabled }}
{{- $job := printf "%s/%s-%s" $root.Release.Namespace (include "oncegate.fullname" $root) $use }}
{{- $_ := set $rule "expr" (printf "%sor (%s\n)\n" $rule.expr (include "oncegate.vanished" (dict "job" $job "container" $container) | nindent 2)) }}
{{- end }}
{{- end }}
{{- $texts := dict
  "summary" `The {{ or $labels.container "gateway" }} in {{ $labels.namespace }} has no pod that answers`
  "description" `{{ if $labels.container }}Pods that ask for a sidecar can't be created, or get none.{{ else }}Its clients can't write to Kafka.{{ end }} Its pods may have no address yet. Look at their events, and at those of its Deployment.` }}
{{- range $name, $text := $texts }}
{{- $_ := set $rule.annotations $name (printf "{{ if $value }}%s{{ else }}%s{{ end }}" (get $rule.annotations $name) $text) }}
{{- end }}
{{- end }}
