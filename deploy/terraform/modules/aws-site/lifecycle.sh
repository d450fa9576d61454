#!/bin/sh
# Completes the lifecycle hooks of this node's Auto Scaling group. It runs as root outside rubato.service, whose
# functions must not reach the instance's credentials. Its unit sets GROUP, JOIN_SECONDS and AWS_REGION.
set -eu
state=${STATE_DIRECTORY:-/var/lib/rubato-lifecycle}
root=${ROOT:-} # for tests

metadata() {
	token=$(curl -fsS -m 5 -X PUT -H 'X-aws-ec2-metadata-token-ttl-seconds: 60' http://169.254.169.254/latest/api/token) &&
		curl -fsS -m 5 -H "X-aws-ec2-metadata-token: $token" "http://169.254.169.254/latest/meta-data/$1"
}

# AWS reports a ValidationError while the action is not yet active. It does so for good if the node was launched before
# its group had the hook, so that error is retried only for two minutes.
complete_hook() {
	inactive=0
	until error=$(aws autoscaling complete-lifecycle-action --auto-scaling-group-name "$GROUP" --lifecycle-hook-name "$1" \
		--instance-id "$(metadata instance-id)" --lifecycle-action-result CONTINUE 2>&1); do
		echo "$error" >&2
		case $error in *ValidationError*) inactive=$((inactive + 1)) ;; esac
		[ "$inactive" -lt 12 ] || break
		sleep 10
	done
}

# A node writes its epoch when it first hears the leader of its zone. /readyz succeeds without any leader.
has_joined() {
	[ -s "$root/var/lib/rubato/node/epoch.json" ] && systemctl --quiet is-active rubato.service &&
		{ [ ! -e "$root/usr/local/sbin/rubato-interpreters" ] || [ -e "$root/run/rubato-interpreters" ]; }
}

if [ ! -e "$state/joined" ]; then
	deadline=$(($(date +%s) + JOIN_SECONDS))
	until has_joined; do
		# The group replaces a stopped node. That protects the old ones even in a refresh that began before the hook.
		if [ "$(date +%s)" -ge "$deadline" ]; then
			echo "this node has not joined its zone within $JOIN_SECONDS s: its logs follow" >&2
			tail -n 20 "$root/var/log/cloud-init-output.log" >&2 || true
			journalctl -n 20 -u rubato.service >&2 || true
			exec systemctl poweroff
		fi
		sleep 2
	done
	complete_hook join
	touch "$state/joined"
fi

until [ "$(metadata autoscaling/target-lifecycle-state)" = Terminated ]; do sleep 5; done
systemctl stop rubato.service # it drains
complete_hook drain
