{{- $workload := dict "root" . "component" "server" "values" .Values.servers }}
{{- $name := include "rubato.workloadName" $workload }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "rubato.metadata" (list . $name) | nindent 2 }}
spec:
  # The number cannot change, and the first start needs all three.
  replicas: 3
  podManagementPolicy: Parallel
  # During an update, a server's streams catch up before the next one stops.
  minReadySeconds: 15
  serviceName: {{ $name }}
  selector:
    matchLabels:
      {{- include "rubato.workloadSelector" $workload | nindent 6 }}
  template:
    {{- include "rubato.pod" $workload | nindent 4 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.servers.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.servers.storage | quote }}}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "rubato.metadata" (list . $name) | nindent 2 }}
spec:
  clusterIP: None
  # Servers become ready only after they have found each other.
  publishNotReadyAddresses: true
  selector:
    {{- include "rubato.workloadSelector" $workload | nindent 4 }}
  ports:
    - {name: nats, port: 4222}
---
{{ include "rubato.disruptionBudget" $workload }}
{{- if .Values.sites.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "rubato.metadata" (list . (print .Release.Name "-sites")) | nindent 2 }}
  annotations: {{ toJson .Values.sites.annotations }}
spec:
  type: {{ .Values.sites.type }}
  selector:
    {{- include "rubato.workloadSelector" $workload | nindent 4 }}
  ports:
    - {name: sites, port: 7422, targetPort: sites}
{{- end }}
