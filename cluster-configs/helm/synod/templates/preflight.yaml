{{- $name := include "synod.name" . }}
{{- /* The job must start without the release's Secrets, so that it can say which one is missing. */}}
{{- $optional := dict "Values" .Values "Release" .Release "optional" true -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-preflight
  labels: {{- include "synod.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    argocd.argoproj.io/hook: PreSync
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
spec:
  backoffLimit: 0
  # A pod that starts only after Helm's default timeout must not remove members of the old release.
  activeDeadlineSeconds: 280
  template:
    metadata:
      labels: {{- include "synod.labels" . | nindent 8 }}
    spec:
      {{- include "synod.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: Never
      volumes:
        {{- include "synod.volumes" $optional | nindent 8 }}
        {{- with .Values.tls.secret }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: true}
        {{- end }}
      containers:
        - name: preflight
          {{- include "synod.container" . | nindent 10 }}
          workingDir: /
          command:
            - sh
            - -c
            - | {{- include "synod.origin" . | nindent 14 }}
              exit_if_copy
              {{- .Files.Get "files/preflight.sh" | replace "$" "$$" | trim | nindent 14 }}
            - preflight.sh
            - {{ .Values.preflight | default "all" }}
            - {{ quote .Values.replicas }}
          resources: {{ toJson .Values.jobResources }}
          env:
            {{- include "synod.env" $optional | nindent 12 }}
            - {name: SETTINGS, value: {{ include "synod.settings" . | replace "$" "$$" | quote }}}
            - {name: MEMBERS, value: {{ include "synod.members" . | quote }}}
            - name: REPLICAS_BEFORE
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: replicas, optional: true}}
          volumeMounts:
            {{- include "synod.mounts" . | nindent 12 }}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /etc/synod-tls, readOnly: true}
            {{- end }}
