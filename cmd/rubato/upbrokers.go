//go:build linux

package main

import "github.com/rubato-faas/rubato/internal/broker"

// parseBrokers reads the flags --broker. pflag cannot do it, since its errors would repeat a password. Without
// authentication, tenants are not isolated anyway, so by default all may use every topic.
func parseBrokers(flags []string) ([]broker.Config, error) {
	brokers := make([]broker.Config, len(flags))
	for i, text := range flags {
		b := &brokers[i]
		if err := b.UnmarshalText([]byte(text)); err != nil {
			return nil, usage("--broker: %v", err)
		}
		if b.Tenants == nil {
			b.Tenants = []string{broker.AllTenants}
		}
		if b.TopicPrefixes == nil {
			b.TopicPrefixes = []string{""}
		}
	}
	if err := broker.ValidateAll(brokers, nil); err != nil {
		return nil, usage("--broker: %v", err)
	}
	return brokers, nil
}
