# yaml-language-server: $schema=../../docs/reference/app.schema.json
app: documents

x-step: &step
  path: steps
  s3: minio
  secret: {AWS_ACCESS_KEY_ID: s3-key, AWS_SECRET_ACCESS_KEY: s3-secret}
  memory: 256MB
  run-timeout: 5m
  retries: 2

functions:
  split: {<<: *step, handler: app.split, calls: [page], then: join}
  page: {<<: *step, handler: app.page}
  join: {<<: *step, handler: app.join}
  report: {<<: *step, handler: app.report}
