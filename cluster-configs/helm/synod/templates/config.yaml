{{- $name := include "synod.name" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "synod.labels" . | nindent 4 }}
  annotations:
    # Argo CD does not compare hooks, so this makes it notice a change that only the setup job has.
    checksum/auth: {{ toJson .Values.auth | sha256sum | quote }}
data:
  replicas: {{ quote .Values.replicas }}
  bootstrap: {{ include "synod.bootstrap" . | quote }}
  members.yaml: {{ include "synod.members" . | quote }}
  # A restore reads this file. A member takes its settings from its pod instead: see start.sh.
  synod.yaml: |
    {{- include "synod.settings" . | nindent 4 }}
    {{- include "synod.members" . | nindent 4 }}
  {{- (.Files.Glob "files/{origin,setup,start,stop}.sh").AsConfig | nindent 2 }}
---
# The setup job adds the key 'bootstrapped' here. It outlasts the volumes, upgrades and rollbacks.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-state
  labels: {{- include "synod.labels" . | nindent 4 }}
