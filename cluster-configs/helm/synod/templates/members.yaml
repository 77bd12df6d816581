{{- $name := include "synod.name" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "synod.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-peers
  # No member is ready without the others, so they must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "synod.memberLabels" . | nindent 6 }}
  volumeClaimTemplates: {{- include "synod.claim" .Values.storage | nindent 4 }}
  template:
    metadata:
      labels: {{- include "synod.memberLabels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "synod.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "synod.memberLabels" . | fromYaml)) }}
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $term }}}]
          {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- end }}
      volumes:
        {{- include "synod.volumes" . | nindent 8 }}
        - {name: run, emptyDir: {medium: Memory}}
        {{- with .Values.tls.secret }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
      containers:
        - name: synod
          {{- include "synod.container" . | nindent 10 }}
          command: [sh, /etc/synod/start.sh]
          resources: {{ toJson .Values.resources }}
          env:
            {{- include "synod.env" . | nindent 12 }}
            - {name: SETTINGS, value: {{ include "synod.settings" . | replace "$" "$$" | quote }}}
            - {name: TMPDIR, value: /var/lib/synod}
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # With 'kubectl exec', commands ask this member, because the Service needs a quorum.
            - {name: SYNOD_ENDPOINTS, value: "{{ include "synod.scheme" . }}://$(POD).$(DOMAIN):2379"}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          volumeMounts:
            {{- include "synod.mounts" . | nindent 12 }}
            - {name: run, mountPath: /run/synod}
            - {name: data, mountPath: /var/lib/synod}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /etc/synod-tls, readOnly: true}
            {{- end }}
          # A pod without data waits for a quorum, and a large store takes time to open. A restart
          # helps neither, so the startup probe allows a month.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            failureThreshold: 1300000
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec: {command: [sh, /etc/synod/stop.sh]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "synod.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "synod.memberLabels" . | nindent 6 }}
