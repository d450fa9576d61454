{{- with .Values.ingress }}
{{- if .enabled }}
{{- $hosts := list .host (and .domain (print "*." .domain)) | compact }}
{{- if not $hosts }}{{ fail "ingress: set host, domain or both" }}{{ end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "rubato.metadata" (list $ $.Release.Name) | nindent 2 }}
  annotations: {{ toJson .annotations }}
spec:
  {{- with .className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with .tlsSecretName }}
  tls:
    - {secretName: {{ quote . }}, hosts: {{ toJson $hosts }}}
  {{- end }}
  rules:
    {{- range $hosts }}
    - host: {{ quote . }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ $.Release.Name }}, port: {name: https}}
    {{- end }}
{{- end }}
{{- end }}
