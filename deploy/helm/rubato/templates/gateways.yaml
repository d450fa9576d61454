apiVersion: v1
kind: Service
metadata:
  {{- include "rubato.metadata" (list . .Release.Name) | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "rubato.selector" . | nindent 4 }}
    rubato/gateway: "true"
  ports:
    - {name: https, port: 7070, targetPort: https, appProtocol: https}
{{- with .Values.gateways }}
{{- if .replicas }}
---
{{ include "rubato.deployment" (dict "root" $ "component" "gateway" "values" . "replicas" .replicas) }}
{{- end }}
{{- end }}
