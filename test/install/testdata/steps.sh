# What an administrator does, from the first installation to the removal.
mkdir /tmp/log /tmp/home
cd /tmp/home
no() { if "$@"; then return 1; fi; } # the shell does not end after "! command"

: "Nothing stays of a package that was never used."
dpkg -i /mnt/rubato_*.deb
test "$(stat -c %U:%G:%a /var/lib/rubato /etc/rubato /etc/rubato/site.env | xargs)" = \
	"rubato:rubato:750 root:rubato:750 root:rubato:640"
dpkg --purge rubato
test ! -e /etc/rubato -a ! -e /var/lib/rubato
no getent passwd rubato

: "Installation starts nothing."
dpkg -i /mnt/rubato_*.deb
no pgrep -u rubato
rubato-zone --version | grep 1.0.0-rc1
rubato-node --print-config | grep drain_timeout
! command -v systemd-analyze || systemd-analyze verify /usr/lib/systemd/system/rubato*.service

ready() { # URL...
	timeout 180 sh -c "until curl -sf --fail-early --cacert '$RUBATO_CA' $*; do sleep .1; done" >/dev/null ||
		{ tail -n 20 /tmp/log/* && false; }
}

block() { # FILE PATTERN...: runs a block of a page, whose output must match all patterns
	sh -e "/mnt/$1" >/tmp/out 2>&1 || { cat /tmp/out && false; }
	cat /tmp/out
	shift
	for pattern; do grep -q "$pattern" /tmp/out; done
}

: "The tutorial, on rubato up"
mkdir three && cd three
sh -e /mnt/tutorial-start-a-local-cluster-1.sh >/tmp/log/up.log 2>&1 &
RUBATO_CA= ready http://127.0.0.1:7070/readyz
block tutorial-deploy-a-function-1.sh
block tutorial-deploy-a-function-2.sh 'Hello, Ada!' 'start warm' 'init [0-9]\{3\}'
block tutorial-deploy-a-function-3.sh 'Hello, Grace!' 'greeting Ada'
block tutorial-explain-a-scheduling-decision-1.sh greet '^NODE .*FREE .*SANDBOX .*EXEC MS .*COST MS' '\* .*warm'
# A cold node's estimate includes the 500 ms of imports, and the warm node's does not.
awk '$2 == "*" {warm = $8} $4 == "none" {cold = $7} END {exit !(warm > 0 && cold - warm >= 490)}' /tmp/out
block tutorial-release-a-second-version-1.sh 'Welcome, Ada!' 'Hello, Ada!'
block tutorial-release-a-second-version-2.sh 'Welcome, Ada!'
pkill -INT -x rubato
wait

: "The tutorial, on three machines"
for i in 1 2 3; do ip address add 10.0.0.$i/32 dev lo; done
. /mnt/tutorial-create-a-three-machine-cluster-1.sh
. /mnt/tutorial-create-a-three-machine-cluster-2.sh
export RUBATO_CA=$PWD/rubato-cluster/admin/ca.pem
ready https://10.0.0.1:7070/readyz https://10.0.0.2:7070/readyz https://10.0.0.3:7070/readyz
. /mnt/tutorial-create-a-three-machine-cluster-3.sh
timeout 60 sh -c 'until test "$(rubato nodes | grep -c live)" = 3; do sleep .1; done'
block tutorial-lose-a-machine-1.sh 'Welcome, Lin!' 'main/[bc]'
. /mnt/tutorial-lose-a-machine-2.sh
ready https://10.0.0.1:7070/readyz

: "docs/guides/edge.md, Set up a site"
stop() { pkill -x rubato && timeout 60 sh -c "while pgrep -x rubato >/dev/null; do sleep .1; done"; }
ip address add 10.1.0.1/32 dev lo
. /mnt/edge-set-up-a-site-1.sh | tee site.txt
stop
sed -n 's/^  \(scp.*\) &&$/\1/p' site.txt | sh -e
(cd rubato-cluster && sh -e /mnt/edge-set-up-a-site-2.sh)
ready https://10.1.0.1:7070/healthz # the site starts first, and must leave the hub's addresses free
for m in 10.0.0.1 10.0.0.2 10.0.0.3; do ssh root@$m systemctl enable --now rubato; done
ready https://10.0.0.1:7070/readyz https://10.0.0.2:7070/readyz https://10.0.0.3:7070/readyz https://10.1.0.1:7070/readyz
timeout 60 sh -c 'until rubato zones | grep -q "^shop .* live .* main "; do sleep .1; done'
block edge-set-up-a-site-3.sh '"total":'
block edge-a-machine-was-stolen-1.sh 'Locks out: till' '3 of 3 servers'
stop
find /etc/rubato /var/lib/rubato -mindepth 1 ! -name site.env -delete
cd ..

: "docs/guides/install.md, One machine: the service serves calls."
. /mnt/install-one-machine-1.sh
pgrep -u rubato
export RUBATO_CA=$PWD/rubato-cluster/admin/ca.pem
ready https://127.0.0.1:7070/readyz
. /mnt/install-one-machine-2.sh

: "An upgrade restarts the service, and keeps configuration and data."
echo "RUBATO_SITE_SLOTS=7" >>/etc/rubato/site.env
dpkg-deb --raw-extract /mnt/rubato_*.deb next
sed -i "s/^Version: .*/Version: 1.0.0/" next/DEBIAN/control
no grep -s site.env next/DEBIAN/conffiles
dpkg-deb -Znone --build next next.deb
before=$(cat /run/rubato.pid)
dpkg -i next.deb
test "$(cat /run/rubato.pid)" != "$before"
ready https://127.0.0.1:7070/readyz
timeout 60 sh -c "until rubato nodes -o json | grep '\"slots\": *7'; do sleep .1; done"
rubato invoke wordcount --input notes.txt

: "Removal stops the service. Keys and data stay, even after a purge."
dpkg --remove rubato
no pgrep -u rubato
test ! -e /usr/bin/rubato -a -e /etc/rubato/site.env
dpkg --purge rubato
test ! -e /etc/rubato/site.env -a -e /etc/rubato/site.yaml -a -d /var/lib/rubato
getent passwd rubato
