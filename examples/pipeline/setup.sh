#!/bin/sh
# Builds and deploys the three functions, and makes MinIO send them the events of the bucket logs. It restarts MinIO.
# It needs the mc alias "local", Rubato's store "minio", and the functions' access key in AWS_ACCESS_KEY_ID and
# AWS_SECRET_ACCESS_KEY.
set -eu
gateway=${RUBATO_SERVER:-http://127.0.0.1:7070}
queues=${QUEUE_DIR:-/tmp/minio-events} # on MinIO's machine
build=$(mktemp -d)
trap 'rm -rf "$build"' EXIT
cp -r "$(dirname "$0")/." "$build"
printf 'AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n' \
	"$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY" >"$build/keys.env"

(cd "$build/parse" && pip install --quiet -r requirements.txt -t .)
(cd "$build/anonymize" && npm install --silent)
(cd "$build/report" && GOOS=linux CGO_ENABLED=0 go build -ldflags '-s -w' -o bootstrap .)

for step in parse anonymize report; do
	rubato deploy $step "$build/$step" --s3 minio --memory 512 --env-file "$build/keys.env"
	mc admin config set local notify_webhook:$step endpoint="$gateway/v1/functions/$step/s3-events" \
		auth_token="${RUBATO_TOKEN:-}" queue_dir="$queues"
done
mc mb --ignore-existing local/logs
mc admin service restart local --json >/dev/null

# subscribe STEP PREFIX retries, since MinIO can still report that it is ready just before it restarts.
subscribe() {
	for _ in $(seq 30); do
		mc ready local
		mc event add --ignore-existing local/logs "arn:minio:sqs::$1:webhook" --event put --prefix "$2" && return
		sleep 1
	done
	return 1
}

# Each step has a prefix, so that its output does not start it again.
subscribe parse incoming/
subscribe anonymize parsed/
subscribe report anonymous/
