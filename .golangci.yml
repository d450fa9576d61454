version: "2"
linters:
  default: none
  enable: [govet, errcheck, staticcheck, ineffassign, unused, misspell, revive]
  settings:
    errcheck:
      exclude-functions: [fmt.Fprintf, fmt.Fprintln, fmt.Fprint, "(io.Closer).Close"]
    revive:
      rules:
        - name: exported
        - name: package-comments
  exclusions:
    rules:
      # "(io.Closer).Close" above covers only calls through that interface. Code that must know whether a file was
      # written calls Close without defer.
      - linters: [errcheck]
        source: '^\s*defer .*\.Close\(\w*\)'
formatters:
  enable: [gofmt]
