{{- if eq (include "ringlane.strategy" .) "OnDelete" }}
{{- $name := include "ringlane.name" . -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "ringlane.metadata" (list . "-roll") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "ringlane.metadata" (list . "-roll") | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}], verbs: [get]}
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, delete]
    resourceNames:
      {{- range until (int .Values.replicas) }}
      - {{ $name }}-{{ . }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "ringlane.metadata" (list . "-roll") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-roll}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-roll, namespace: {{ quote .Release.Namespace }}}
---
{{- /* Not a hook, so that it also runs with --no-hooks, and outlasts Helm's timeout. A Job cannot
change, so each revision has another name. Argo CD always renders revision 1. */}}
{{- $files := include "ringlane.jobFiles" . }}
{{- $revision := list .Release.Revision .Chart.Version .Chart.AppVersion .Values $files | toJson | sha256sum }}
apiVersion: batch/v1
kind: Job
metadata: {{- include "ringlane.metadata" (list . (print "-roll-" (trunc 8 $revision))) | nindent 2 }}
    app.kubernetes.io/component: roll
spec:
  backoffLimit: 6
  template:
    metadata:
      labels: {app.kubernetes.io/name: ringlane-roll}
    spec:
      {{- include "ringlane.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}-roll
      restartPolicy: Never
      containers:
        - {{ include "ringlane.jobContainer" (list . "roll") | indent 10 | trim }}
            - {name: NAMESPACE, value: {{ quote .Release.Namespace }}}
          args: [{{ if dig "allowOutage" true .Values.upgrade }}--allow-outage{{ end }}]
          volumeMounts:
            - {name: api, mountPath: /run/api, readOnly: true}
            {{- include "ringlane.mounts" . | nindent 12 }}
      volumes:
        {{- include "ringlane.apiVolume" . | nindent 8 }}
        {{- include "ringlane.volumes" (list . $name $files false) | nindent 8 }}
{{- end }}
