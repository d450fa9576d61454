package catalog

import (
	"fmt"

	"github.com/rubato-faas/rubato/api"
)

func sourceBytes(s *api.EventSource) int {
	n := 512 + len(s.Function)
	for _, topic := range s.Topics {
		n += len(topic) + 4
	}
	return n
}

// CheckReplacement rejects a change of a source's broker or zone: its position and its messages would stay behind.
func CheckReplacement(name string, old, next *api.EventSource) error {
	what, was := "broker", old.Broker
	switch {
	case next.Broker != old.Broker:
	case next.Zone != old.Zone:
		what, was = "zone", sourceZone(old)
	default:
		return nil
	}
	return fmt.Errorf("%w: the %s of source %s cannot change (it is %s). Remove the source first (rubato source rm "+
		"%[3]s). That discards its position at the broker, and the MQTT messages that wait for it",
		api.ErrInvalid, what, name, was)
}

func sourceZone(s *api.EventSource) string {
	if s.Zone == api.AllZones {
		return "all zones"
	}
	return s.Zone
}

// setSourcePaused pauses or resumes a source.
func (c *Catalog) setSourcePaused(index uint64, tenant, name string, paused bool) Result {
	old := c.get(ResourceEntry, api.ResourceKey(api.KindSource, tenant, name))
	if old == nil {
		return reject(api.CodeNotFound, "source %s", name)
	}
	if old.Resource.Source.Paused == paused {
		return Result{Rev: old.Rev}
	}
	r := old.Resource.Clone()
	r.Source.Paused = paused
	return c.storeResource(index, r)
}
