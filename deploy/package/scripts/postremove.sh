#!/bin/sh
# Removes the user if it owns nothing any more. Keys and data are the administrator's: this script keeps them.
set -e
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
fi
case "$1" in
remove | 0) # dpkg, rpm
	if [ -e /etc/apparmor.d/rubato ]; then
		apparmor_parser -R /etc/apparmor.d/rubato 2>/dev/null || : # it may not be loaded
		rm /etc/apparmor.d/rubato
	fi
	;;
esac
if [ "$1" = purge ]; then
	rm -f /etc/rubato/site.env
	for dir in /etc/rubato /var/lib/rubato; do
		[ ! -d $dir ] || rmdir $dir 2>/dev/null || kept="${kept-} $dir"
	done
	if [ -n "${kept-}" ]; then
		echo "rubato: your files were kept, and the user rubato. To delete them: rm -r$kept; userdel rubato"
	elif getent passwd rubato >/dev/null; then
		userdel rubato
	fi
fi
