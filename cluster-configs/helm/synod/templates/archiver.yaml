{{- if .Values.archiver.enabled }}
{{- $name := print (include "synod.name" .) "-archive" }}
{{- $labels := print (include "synod.labels" .) "\napp.kubernetes.io/component: archiver" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "synod.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}
  # With the default policy, an upgrade would wait for a pod that is not ready instead of fixing it.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  volumeClaimTemplates: {{- include "synod.claim" .Values.archiver | nindent 4 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
    spec:
      {{- include "synod.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      volumes: {{- include "synod.volumes" . | nindent 8 }}
        # Replays need temporary files, and so does the base that frees a full volume.
        - {name: temporary, emptyDir: {}}
      containers:
        - name: archiver
          {{- include "synod.container" . | nindent 10 }}
          command:
            - sh
            - -c
            - | {{- include "synod.origin" . | nindent 14 }}
              idle_if_copy
              case $POD_IPS in *:*) any='[::]' ;; *) any=0.0.0.0 ;; esac
              exec synod archive run /var/lib/synod/archive --keep "$0" --metrics "$any:2381" --rotate
            - {{ quote .Values.archiver.keep }}
          resources: {{ toJson .Values.archiver.resources }}
          env:
            {{- include "synod.env" . | nindent 12 }}
            - {name: SYNOD_ENDPOINTS, value: $(SERVICE)}
          ports:
            - {name: metrics, containerPort: 2381}
          volumeMounts:
            {{- include "synod.mounts" . | nindent 12 }}
            - {name: data, mountPath: /var/lib/synod}
            - {name: temporary, mountPath: /var/tmp}
          readinessProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "synod.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- $labels | nindent 4 }}
  ports:
    - {name: metrics, port: 2381}
{{- end }}
