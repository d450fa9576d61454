package main

import "github.com/rubato-faas/rubato/zonesched/baseline"

// policies are the names of the scheduling policies.
var policies = baseline.Names()

// upOptions are the flags of "rubato up". On every system, "rubato dev" takes its default address from them.
type upOptions struct {
	data, listen, policy, level     string
	domain, zoneRegion              string
	zones, nodes, slots, schedulers int
	sites, joinedSites, regions     int
	hosts, attach, origins, s3      []string
	brokers, siteTenants            []string
	linkMbps                        float64
	memoryMB                        int
}

func defaultUpOptions() upOptions {
	return upOptions{
		listen: "127.0.0.1:7070", policy: "rubato", level: "warn", zones: 2, nodes: 4, slots: 4, schedulers: 2,
		memoryMB: 2048, domain: "fn.localhost",
	}
}
