{{- range $name, $own := .Values.pools }}
{{- if not (kindIs "invalid" $own) }}
{{- $pool := mergeOverwrite (deepCopy $.Values.poolDefaults) $own }}
{{- if not $pool.profile }}
{{- $choices := "userNamespaces, privileged, or landlock if all tenants trust each other" }}
{{- fail (printf "pool %s: set poolDefaults.profile to %s (see docs/guides/kubernetes.md)" $name $choices) }}
{{- end }}
{{- $settings := dict "class" ($pool.class | default $name) }}
{{- if $pool.deriveClass }}{{ $_ := set $settings "class" "" }}{{ end }}
{{- with $pool.tags }}{{ $_ := set $settings "tags" . }}{{ end }}
{{- with $pool.accelerator }}{{ $_ := set $settings "node.node.node.accelerator" . }}{{ end }}
{{- $workload := dict "root" $ "component" "node" "pool" $name "values" $pool "settings" $settings }}
{{- if not $pool.autoscaling.enabled }}{{ $_ := set $workload "replicas" $pool.replicas }}{{ end }}
---
{{ include "rubato.deployment" $workload }}
{{- if $pool.autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "rubato.metadata" (list $ (include "rubato.workloadName" $workload)) | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ include "rubato.workloadName" $workload }}}
  minReplicas: {{ int $pool.autoscaling.minReplicas }}
  maxReplicas: {{ int $pool.autoscaling.maxReplicas }}
  metrics:
    {{- if eq ($pool.autoscaling.metric | default "") "wantedNodes" }}
    {{- include "rubato.checkOwnClass" (list $ $name $pool) }}
    - type: External
      external:
        metric:
          name: rubato_zone_wanted_nodes
          selector:
            matchLabels: {service: {{ print $.Release.Name "-metrics" | quote }}}
            # Nodes with gVisor add a suffix to their class.
            matchExpressions:
              - {key: class, operator: In, values: {{ list $settings.class (print $settings.class "-gvisor") | toJson }}}
    {{- else }}
    - type: Pods
      pods:
        metric: {name: rubato_node_utilization}
    {{- end }}
        target: {type: AverageValue, averageValue: {{ mul $pool.autoscaling.targetPercent 10 }}m}
  behavior:
    # A node that leaves takes its warm sandboxes and its cache along.
    scaleDown:
      policies:
        - {type: Percent, value: 25, periodSeconds: 60}
{{- end }}
{{- end }}
{{- end }}
