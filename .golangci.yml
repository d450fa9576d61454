version: "2"
run:
  build-tags: [integration, compat, bystanders, links, largecatalog]
linters:
  default: none
  enable: [govet, errcheck, staticcheck, ineffassign, unused, misspell, revive]
  settings:
    errcheck:
      exclude-functions: [fmt.Fprintf, fmt.Fprintln, fmt.Fprint, "(io.Closer).Close"]
    misspell:
      ignore-rules: [mosquitto] # the name of an MQTT broker
    revive:
      rules:
        - name: exported
        - name: package-comments
formatters:
  enable: [gofmt]
