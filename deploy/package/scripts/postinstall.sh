#!/bin/sh
# Restarts the services that run, so that an upgrade takes effect. It starts no other.
set -e
if [ "$1" = configure ] && [ ! -e /etc/rubato/site.env ]; then # dpkg
	install -m 0640 -g rubato /usr/share/rubato/site.env /etc/rubato/site.env
fi
if [ -e /etc/apparmor.d/abi/4.0 ]; then # older versions restrict no namespaces, and cannot read the profile
	cp /usr/share/rubato/apparmor /etc/apparmor.d/rubato
	apparmor_parser -r /etc/apparmor.d/rubato || echo "rubato: functions may not be isolated: see rubato doctor" >&2
fi
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	# On Debian, this command respects the administrator's policy-rc.d.
	restart=$(command -v deb-systemd-invoke || echo systemctl)
	for unit in rubato-global rubato-node rubato-zone rubato; do # the order of docs/guides/upgrades.md
		if systemctl --quiet is-active $unit.service; then
			"$restart" try-restart $unit.service || echo "rubato: $unit did not restart: see journalctl -u $unit" >&2
		fi
	done
fi
