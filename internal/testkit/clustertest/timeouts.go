package clustertest

// The timeouts of tests that do not measure a failover. On a busy host, a healthy process can be silent for longer than
// the defaults allow. Its peers then replace it, and the test fails for a reason that it does not examine.
const (
	LeaderTimeout = "60s"
	LeaseTTL      = "60s"
	NodeTimeout   = "15s"
)

// SiteEnv returns the variables that give "rubato site" the long timeouts. It leaves out LeaseTTL, since a machine that
// is killed and restarted would wait that long for its own lease.
func SiteEnv() []string {
	return []string{
		"RUBATO_SITE_SCHEDULER_ZONE_LEADER_TIMEOUT=" + LeaderTimeout,
		"RUBATO_SITE_SCHEDULER_ZONE_SCHEDULER_NODE_TIMEOUT=" + NodeTimeout,
	}
}
