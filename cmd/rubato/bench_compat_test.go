//go:build compat

package main

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/rubato-faas/rubato/internal/bench"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

// Both sides receive all messages of all three brokers. With RUBATO_SOAK=1, this is the full benchmark with kfake for
// Kafka, and -v prints its tables.
func TestCompatBenchEvents(t *testing.T) {
	for _, kind := range bench.EventBrokers() {
		t.Run(kind, func(t *testing.T) {
			flags := soaktest.Pick([]string{"--short"}, nil)
			switch kind {
			case "mqtt":
				needtest.Programs(t, "mosquitto")
			case "kafka":
				kafka, err := kfake.NewCluster(kfake.NumBrokers(1))
				if err != nil {
					t.Fatal(err)
				}
				defer kafka.Close()
				flags = append(flags, "--broker", "kafka://"+kafka.ListenAddrs()[0])
			}
			benchEvents(t, kind, flags...)
		})
	}
}
