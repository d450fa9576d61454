#!/bin/sh
# Starts workerd. A function's variables and secrets change without a build, and workerd gives a Worker only those that
# its configuration names. So this script adds their names to a copy of it. Their values stay in the environment.
set -eu
config=${TMPDIR:-/tmp}/rubato-workerd.capnp

awk '
# The variables that every sandbox has must not replace those of Wrangler.
function isFromSandbox(name) {
	if (name ~ /^AWS_(DEFAULT_)?REGION$/) return ENVIRON[name] == "us-east-1"
	if (name == "TZ") return ENVIRON[name] == "UTC"
	return name ~ /^(HOME|LANG|PATH|PORT|PWD|TMPDIR)$/
}
$1 == "#default" {
	if (($2 in ENVIRON) && !isFromSandbox($2)) next
	bound[$2] = 1
	sub(/#default [^ ]+ /, "")
}
$1 == "#required" && !($2 in ENVIRON) {
	print "rubato: secrets.required lists " $2 ", which is not set: deploy with --secret " $2 | "cat >&2"
	exit 1
}
# V8 collects garbage as if it had the whole machine. The runtime needs about 100 MB beside the heap.
$1 == "#heap" && (memory = ENVIRON["RUBATO_MEMORY_MB"] + 0) > 0 {
	printf "v8Flags = [\"--max-old-space-size=%d\"],\n", (memory > 200 ? memory - 100 : memory / 2)
}
$1 == "#environment" {
	for (name in ENVIRON) {
		if (name ~ /^[A-Za-z_][A-Za-z0-9_]*$/ && !(name in bound)) {
			printf "(name = \"%s\", fromEnvironment = \"%s\"),\n", name, name
		}
	}
}
{ print }
' config.capnp >"$config"

# Cron triggers need --experimental. With --verbose, the log has the stack of an uncaught exception.
exec workerd serve --experimental --import-path . "$config" --socket-addr "http=127.0.0.1:$PORT" --verbose
