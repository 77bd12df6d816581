{{- $name := include "synod.name" . -}}
{{- /* After a refused upgrade, 'helm uninstall' leaves a finished job behind, which a new release would
adopt instead of running its own. So the name depends on the jobs that exist. 'helm template' sees none. */ -}}
{{- $identity := list .Release.Revision .Chart.Version .Values -}}
{{- range (lookup "batch/v1" "Job" .Release.Namespace "").items -}}
{{- if hasPrefix (print $name "-setup-") .metadata.name }}{{ $identity = append $identity .metadata.uid }}{{ end -}}
{{- end -}}
# This job is no Helm hook, because 'helm install --wait' runs hooks only when the pods are ready, and
# they are not ready before the bootstrap. A job cannot be changed, so each release has its own.
# Under Argo CD the revision is always 1 and the name repeats, so there each sync replaces the job.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-setup-{{ toJson $identity | sha256sum | trunc 8 }}
  labels: {{- include "synod.labels" . | nindent 4 }}
  annotations:
    argocd.argoproj.io/hook: Sync
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
spec:
  template:
    metadata:
      labels: {{- include "synod.labels" . | nindent 8 }}
    spec:
      {{- include "synod.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}-setup
      restartPolicy: OnFailure
      volumes: {{- include "synod.volumes" . | nindent 8 }}
      containers:
        - name: setup
          {{- include "synod.container" . | nindent 10 }}
          workingDir: /
          command:
            - sh
            - /etc/synod/setup.sh
            {{- /* An upgrade may bootstrap only if the install has not got that far. */}}
            {{- $state := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-state") }}
            {{- $new := or .Release.IsInstall (and $state (not $state.data)) }}
            {{- $bootstraps := and $new (eq (include "synod.bootstrap" .) "true") }}
            {{- if $bootstraps }}
            - bootstrap
            - record
            {{- end }}
            {{- /* Restored data is open to all until this step, so it must not wait for the record. */}}
            {{- if .Values.auth.rootSecret }}
            - root
            {{- end }}
            {{- if not $bootstraps }}
            - record
            {{- end }}
            {{- range $i, $user := .Values.auth.users }}
            {{- if eq $user.name "root" }}{{ fail "auth.users cannot name root; its password is in auth.rootSecret" }}{{ end }}
            - user
            - {{ quote $user.name }}
            - PASSWORD_{{ $i }}
            {{- range $user.grants }}
            - grant
            - {{ quote $user.name }}
            - {{ .access }}
            - {{ replace "$" "$$" .prefix | quote }}
            {{- end }}
            {{- end }}
            - members
            - {{ quote .Values.replicas }}
          resources: {{ toJson .Values.jobResources }}
          env:
            {{- include "synod.env" . | nindent 12 }}
            {{- range $i, $user := .Values.auth.users }}
            - name: PASSWORD_{{ $i }}
              valueFrom: {secretKeyRef: {name: {{ quote $user.secret }}, key: password}}
            {{- end }}
          volumeMounts: {{- include "synod.mounts" . | nindent 12 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-setup
  labels: {{- include "synod.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-setup
  labels: {{- include "synod.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-state], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-setup
  labels: {{- include "synod.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-setup}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-setup, namespace: {{ quote .Release.Namespace }}}
