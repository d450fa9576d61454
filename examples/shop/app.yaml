# yaml-language-server: $schema=../../docs/reference/app.schema.json
app: shop

# Keys that begin with x- are ignored. This one holds what the functions in backend/ share.
x-backend: &backend
  path: backend
  network: host # "rubato up" listens on loopback
  env:
    GATEWAY_URL: http://127.0.0.1:7070
    LEDGER_URL: ""

functions:
  page:
    path: page
    public: true

  api:
    <<: *backend
    handler: api.handler
    public: true
    cors-origin: http://page.fn.localhost:7070

  charge:
    <<: *backend
    handler: charge.handler
    secret: PAYMENT_KEY
    max-running: 2 # the payment provider allows few connections
    retries: 2
    retry-delay: 1s
    on-success: ship

  ship:
    <<: *backend
    handler: ship.handler

  report:
    <<: *backend
    handler: report.handler

schedules:
  report:
    cron: "*/5 * * * *"
    function: report
