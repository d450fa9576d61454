{{- if .Values.serviceMonitor.enabled }}
apiVersion: v1
kind: Service
metadata:
  {{- include "rubato.metadata" (list . (print .Release.Name "-metrics")) | nindent 2 }}
    rubato/metrics: "true"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "rubato.selector" . | nindent 4 }}
  ports:
    - {name: health, port: 7060, targetPort: health}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "rubato.metadata" (list . .Release.Name) | nindent 2 }}
    {{- range $key, $value := .Values.serviceMonitor.labels }}
    {{ $key }}: {{ quote $value }}
    {{- end }}
spec:
  # The alerts expect a job whose name begins with "rubato".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "rubato.selector" . | nindent 6 }}
      rubato/metrics: "true"
  endpoints:
    - {port: health, interval: {{ quote .Values.serviceMonitor.interval }}}
{{- end }}
