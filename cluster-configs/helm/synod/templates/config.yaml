{{- $name := include "synod.name" . }}
{{- $settings := include "synod.settings" . | fromYaml }}
{{- $members := list }}
{{- range $i := until (int .Values.replicas) }}
{{- $host := printf "%s-%d.%s" $name $i (include "synod.domain" $) }}
{{- $members = append $members (dict "id" (add1 $i) "name" (printf "%s-%d" $name $i) "peer" (print $host ":2380") "client" (print $host ":2379")) }}
{{- end }}
{{- $_ := set $settings.cluster "members" $members -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "synod.labels" . | nindent 4 }}
data:
  replicas: {{ quote .Values.replicas }}
  synod.yaml: | {{- toYaml $settings | nindent 4 }}
  {{- (.Files.Glob "files/*").AsConfig | nindent 2 }}
---
# The setup job adds the key 'bootstrapped' here. It outlasts the volumes, upgrades and rollbacks.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-state
  labels: {{- include "synod.labels" . | nindent 4 }}
