//go:build compat

package vm

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/etcdtest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

func TestCompatUpgradeAndPurge(t *testing.T) {
	build := block(t, "guides/upgrades.md", "build-an-earlier-release-1")
	old := progtest.Generated(t, "package-0.11.0", "(cd ../../..\n"+build+")\nmv ../../../bin/earlier/*.deb .")
	current, err := currentPackage()
	check(t, err)
	m := boot(t)
	m.install(t, old+"/rubato_0.11.0_amd64.deb")
	m.startService(t)

	m.install(t, current)
	m.awaitCalls(t)
	m.sh(t, `sudo "/proc/$(systemctl show rubato -P MainPID)/exe" version`, `1\.0\.0`)
	m.sh(t, "rubato invoke wordcount --input notes.txt", `"distinct"`)
	m.memoryLimitHolds(t)
	m.await(t, "rubato doctor")

	out := m.sh(t, "sudo apt-get purge -y rubato", "your files were kept")
	m.sh(t, "test ! -e "+unitCgroup+" && sudo test -e /etc/rubato/site.yaml")
	m.fails(t, "pgrep -u rubato", "^$")
	matchNot(t, "units and profiles", m.sh(t, "sudo find /etc/systemd /etc/apparmor.d; "+
		"sudo cat /sys/kernel/security/apparmor/profiles"), "rubato")
	_, advice, _ := strings.Cut(out, "To delete them: ")
	advice, _, _ = strings.Cut(advice, "\n")
	m.sh(t, "sudo sh -ec '"+strings.TrimSpace(advice)+"'; test ! -e /var/lib/rubato; ! getent passwd rubato")
}

// The units of the separate daemons work with the example configurations. NATS and etcd run on the host.
func TestCompatUnits(t *testing.T) {
	nats, etcd := natstest.Start(t), etcdtest.Start(t)
	m := installed(t)
	m.sh(t, "systemd-analyze verify /usr/lib/systemd/system/rubato*.service 2>&1 | wc -c", "^0$")
	// The threshold is in tenths: 2.5 of 10. systemd calls less than 5 "OK".
	m.sh(t, "for unit in global zone; do systemd-analyze security --threshold=25 rubato-$unit; done")

	expose(t, m.Machine, "127.0.0.1:4222", nats.Addr().String())
	expose(t, m.Machine, "127.0.0.1:2379", strings.TrimPrefix(etcd, "http://"))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(m.sh(t, "sudo journalctl -u 'rubato*' -o cat | tail -n 40 | cut -c -400"))
		}
	})
	m.sh(t, `sudo sh -ec '
		cd /etc/rubato
		cp /usr/share/doc/rubato/examples/zone.yaml /usr/share/doc/rubato/examples/node.yaml .
		grep -v "^ *g[23]:" /usr/share/doc/rubato/examples/global.yaml >global.yaml
		sed -i -e "s/auth: \"on\"/auth: \"off\"/" -e /tokens_file/d -e /_key_file/d zone.yaml
		systemctl enable --now rubato-global rubato-zone rubato-node'`)
	m.connect(t, "", "")
	m.await(t, "curl -fsS 127.0.0.1:7080/readyz 127.0.0.1:7070/readyz 127.0.0.1:7090/readyz --fail-early")
	m.sh(t, `rubato deploy --example wordcount; rubato put notes.txt /etc/services
		rubato invoke wordcount --input notes.txt; rubato deploy probe /srv/probe --run-timeout 5m`, `"distinct"`)
	m.memoryLimitHolds(t)
	m.sh(t, "sudo systemctl stop rubato-node rubato-zone rubato-global")
	results := m.sh(t, "systemctl show rubato-node rubato-zone rubato-global -P Result")
	if got := strings.Fields(results); strings.Join(got, " ") != "success success success" {
		t.Errorf("the daemons stopped with %v", got)
	}
}
