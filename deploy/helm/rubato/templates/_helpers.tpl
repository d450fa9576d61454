{{/* All names follow from the release's, as those of "rubato init kubernetes" do. */}}

{{- define "rubato.selector" -}}
app.kubernetes.io/name: rubato
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* The public image of this chart's release. It is empty for other builds, which have no appVersion or one with +. */}}
{{- define "rubato.releasedImage" -}}
{{- if and .Chart.AppVersion (not (contains "+" .Chart.AppVersion)) -}}
ghcr.io/rubato-faas/rubato:{{ .Chart.AppVersion }}-runtimes
{{- end }}
{{- end }}

{{/* Takes the root context and a name. */}}
{{- define "rubato.metadata" -}}
{{- $ := index . 0 -}}
name: {{ index . 1 }}
namespace: {{ $.Release.Namespace }}
labels:
  {{- include "rubato.selector" $ | nindent 2 }}
  app.kubernetes.io/managed-by: {{ $.Release.Service }}
  helm.sh/chart: {{ $.Chart.Name }}-{{ $.Chart.Version | replace "+" "_" }}
{{- end }}

{{/*
The templates below take a workload, a dict with:
  root       the root context
  component  server, gateway or node; also names the Secret
  pool       the pool's name, for nodes
  values     the component's values
  settings   settings that the chart derives from values
*/}}

{{- define "rubato.workloadSelector" -}}
{{ include "rubato.selector" .root }}
app.kubernetes.io/component: {{ .component }}
{{- with .pool }}
rubato/pool: {{ . | quote }}
{{- end }}
{{- end }}

{{- define "rubato.workloadName" -}}
{{ list .root.Release.Name .component .pool | compact | join "-" }}
{{- end }}

{{- define "rubato.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "rubato.metadata" (list .root (include "rubato.workloadName" .)) | nindent 2 }}
spec:
  maxUnavailable: {{ if .pool }}25%{{ else }}1{{ end }}
  selector:
    matchLabels:
      {{- include "rubato.workloadSelector" . | nindent 6 }}
{{- end }}

{{/* A flag's value. Helm reads numbers as floats, and would print large ones with an exponent. */}}
{{- define "rubato.flagValue" -}}
{{- if kindIs "slice" . }}{{ join "," . }}
{{- else if and (kindIs "float64" .) (eq (floor .) (float64 .)) }}{{ int64 . }}
{{- else }}{{ . }}{{ end }}
{{- end }}

{{- define "rubato.args" -}}
{{- $v := .root.Values -}}
{{- $drain := printf "%ds" (int $v.shutdown.drainSeconds) -}}
{{- $settings := dict "dir" "/var/lib/rubato/data" "ports.health" 7060 -}}
{{- if .pool }}
  {{- $_ := set $settings "node.node.drain_timeout" $drain }}
{{- else }}
  {{- $_ := set $settings "scheduler.zone.drain_timeout" $drain }}
  {{- $_ := set $settings "scheduler.http.linger" (printf "%ds" (int $v.shutdown.delaySeconds)) }}
  {{- with $v.ingress.domain }}{{ $_ := set $settings "scheduler.gateway.domain" . }}{{ end }}
{{- end }}
{{- range list .settings $v.settings .values.settings }}
  {{- range $key, $value := . }}{{ $_ := set $settings $key $value }}{{ end }}
{{- end -}}
- site
- --config=/etc/rubato/site.yaml
{{- range $key, $value := $settings }}
- {{ printf "--%s=%s" $key (include "rubato.flagValue" $value) | replace "$" "$$" | quote }}
{{- end }}
{{- if not .pool }}
{{- range $name, $broker := $v.brokers }}
- {{ include "rubato.brokerFlag" (list $name $broker) | replace "$" "$$" | quote }}
{{- end }}
{{- end }}
{{- end }}

{{- define "rubato.podSecurity" -}}
{{- $profile := .values.profile | default "" -}}
{{- $host := .root.Values.userNamespaces -}}
{{- if eq $profile "privileged" -}}
runAsUser: 0
runAsGroup: 0
{{- else -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
fsGroupChangePolicy: OnRootMismatch
{{- if eq $profile "userNamespaces" }}
seccompProfile: {type: Localhost, localhostProfile: {{ $host.seccompProfile | quote }}}
{{- with $host.appArmorProfile }}
appArmorProfile: {type: Localhost, localhostProfile: {{ quote . }}}
{{- end }}
{{- else }}
seccompProfile: {type: RuntimeDefault}
{{- end }}
{{- end }}
{{- end }}

{{- define "rubato.containerSecurity" -}}
readOnlyRootFilesystem: true
{{- if eq (.values.profile | default "") "privileged" }}
privileged: true
{{- else }}
allowPrivilegeEscalation: false
capabilities: {drop: [ALL]}
{{- end }}
{{- if eq (.values.profile | default "") "userNamespaces" }}
procMount: Unmasked
{{- end }}
{{- end }}

{{- define "rubato.pod" -}}
{{- $v := .root.Values -}}
{{- $brokerSecrets := "" -}}
{{- if not .pool }}{{ $brokerSecrets = include "rubato.brokerSecrets" $v.brokers | trim }}{{ end -}}
metadata:
  labels:
    {{- include "rubato.workloadSelector" . | nindent 4 }}
    {{- if not .pool }}
    rubato/gateway: "true"
    {{- end }}
  {{- with .values.podAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: {{ add $v.shutdown.delaySeconds $v.shutdown.drainSeconds 20 }}
  {{- if eq (.values.profile | default "") "userNamespaces" }}
  hostUsers: false
  {{- end }}
  securityContext:
    {{- include "rubato.podSecurity" . | nindent 4 }}
  {{- with $v.imagePullSecrets }}
  imagePullSecrets: {{ toJson . }}
  {{- end }}
  {{- range $key := list "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
  {{- with get $.values $key }}
  {{ $key }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  {{- if not .values.affinity }}
  affinity:
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels:
                {{- include "rubato.workloadSelector" . | nindent 16 }}
  {{- end }}
  containers:
    - name: rubato
      image: {{ $v.image | default (include "rubato.releasedImage" $.root) | required "this chart is not a release: set image, see the Kubernetes guide" | quote }}
      imagePullPolicy: {{ $v.imagePullPolicy }}
      args:
        {{- include "rubato.args" . | nindent 8 }}
      {{- if or .pool .values.env }}
      env:
        {{- if .pool }}
        - name: RUBATO_SITE_SLOTS
          valueFrom: {resourceFieldRef: {resource: limits.cpu}}
        {{- end }}
        {{- range .values.env }}
        - {{ toJson . }}
        {{- end }}
      {{- end }}
      ports:
        - {name: health, containerPort: 7060}
        {{- if not .pool }}
        - {name: https, containerPort: 7070}
        {{- end }}
        {{- if eq .component "server" }}
        - {name: sites, containerPort: 7422}
        {{- end }}
      livenessProbe:
        httpGet: {path: /healthz, port: health}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: health}
        periodSeconds: 2
        timeoutSeconds: 2
        failureThreshold: 3
      resources: {{ toJson .values.resources }}
      securityContext:
        {{- include "rubato.containerSecurity" . | nindent 8 }}
      volumeMounts:
        - {name: config, mountPath: /etc/rubato, readOnly: true}
        {{- if $brokerSecrets }}
        - {name: brokers, mountPath: /etc/rubato-brokers, readOnly: true}
        {{- end }}
        - {name: data, mountPath: /var/lib/rubato}
        - {name: tmp, mountPath: /tmp}
  volumes:
    - name: config
      secret: {secretName: {{ .root.Release.Name }}-{{ .component }}, defaultMode: 288} # 0440
    {{- with $brokerSecrets }}
    - name: brokers
      projected:
        defaultMode: 288
        sources:
          {{- . | nindent 10 }}
    {{- end }}
    - name: tmp
      emptyDir: {}
    {{- if ne .component "server" }}
    - name: data
      emptyDir: {{ if .pool }}{sizeLimit: {{ .values.storage | quote }}}{{ else }}{}{{ end }}
    {{- end }}
{{- end }}

{{/* Takes a workload that also has "replicas", unless an autoscaler sets them. */}}
{{- define "rubato.deployment" -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "rubato.metadata" (list .root (include "rubato.workloadName" .)) | nindent 2 }}
spec:
  {{- if hasKey . "replicas" }}
  replicas: {{ int .replicas }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "rubato.workloadSelector" . | nindent 6 }}
  template:
    {{- include "rubato.pod" . | nindent 4 }}
---
{{ include "rubato.disruptionBudget" . }}
{{- end }}

{{/* Takes the root, a pool's name and its values. The zone wants nodes by class, so that must name only this pool. */}}
{{- define "rubato.checkOwnClass" -}}
{{- $root := index . 0 }}
{{- $name := index . 1 }}
{{- $pool := index . 2 }}
{{- $class := $pool.class | default $name }}
{{- $needs := printf "pool %s: autoscaling.metric wantedNodes needs a dedicated class" $name }}
{{- if $pool.deriveClass }}{{ fail (print $needs ": remove deriveClass") }}{{ end }}
{{- range $otherName, $own := $root.Values.pools }}
{{- if not (kindIs "invalid" $own) }}
{{- $other := mergeOverwrite (deepCopy $root.Values.poolDefaults) $own }}
{{- range $settings := list $root.Values.settings $other.settings }}
{{- if or (hasKey ($settings | default dict) "class") (hasKey ($settings | default dict) "node.node.node.class") }}
{{- fail (print $needs ": set the class of pools in their value class, not in settings") }}
{{- end }}
{{- end }}
{{- $shares := eq (trimSuffix "-gvisor" $class) ($other.class | default $otherName | trimSuffix "-gvisor") }}
{{- if and $shares (ne $otherName $name) (not $other.deriveClass) }}
{{- fail (printf "%s, but pool %s shares %s" $needs $otherName $class) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
