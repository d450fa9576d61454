{{/* Takes a broker. Returns, as JSON, the Secret and key of each file by the option that names it. */}}
{{- define "rubato.brokerFiles" -}}
{{- $tls := .tls | default dict -}}
{{- $files := dict -}}
{{- with .passwordSecret }}{{ $_ := set $files "password-file" . }}{{ end -}}
{{- with .credentialsSecret }}{{ $_ := set $files "credentials-file" . }}{{ end -}}
{{- with $tls.caSecret }}{{ $_ := set $files "ca-file" . }}{{ end -}}
{{- with $tls.certificateSecretName -}}
  {{- $_ := set $files "cert-file" (dict "name" . "key" "tls.crt") -}}
  {{- $_ := set $files "key-file" (dict "name" . "key" "tls.key") -}}
{{- end -}}
{{ toJson $files }}
{{- end }}

{{/* Takes a name and a broker. The flag has no secrets, only the paths of their files. */}}
{{- define "rubato.brokerFlag" -}}
{{- $name := index . 0 -}}
{{- $broker := index . 1 -}}
{{- $tls := $broker.tls | default dict -}}
--brokers={{ $name }}={{ $broker.kind }}{{ if $tls.enabled }}+tls{{ end }}://
{{- with $broker.user }}{{ urlquery . | replace "+" "%20" }}@{{ end }}
{{- join "," $broker.addresses }}
{{- range $broker.tenants }},tenant={{ . }}{{ end }}
{{- range $broker.topicPrefixes }},topic-prefix={{ . }}{{ end }}
{{- with $broker.mechanism }},mechanism={{ . }}{{ end }}
{{- with $tls.serverName }},server-name={{ . }}{{ end }}
{{- range $option, $_ := include "rubato.brokerFiles" $broker | fromJson -}}
,{{ $option }}=/etc/rubato-brokers/{{ $name }}/{{ $option }}
{{- end }}
{{- end }}

{{/* Takes all brokers. Returns the sources of a projected volume with their files. */}}
{{- define "rubato.brokerSecrets" -}}
{{- range $name, $broker := . }}
{{- range $option, $secret := include "rubato.brokerFiles" $broker | fromJson }}
- secret:
    name: {{ quote $secret.name }}
    items: [{key: {{ quote $secret.key }}, path: "{{ $name }}/{{ $option }}"}]
{{- end }}
{{- end }}
{{- end }}
