package api

import "fmt"

// LinkEstimate is what a zone has measured of the link to another one.
type LinkEstimate struct {
	Zone  string  `msgpack:"z" json:"zone"`
	RTTMs float64 `msgpack:"r" json:"rtt_ms"`
	// UpMbps is the speed towards that zone, and DownMbps back from it. Each is 0 until a large body has measured it.
	UpMbps   float64 `msgpack:"u,omitempty" json:"up_mbps"`
	DownMbps float64 `msgpack:"d,omitempty" json:"down_mbps"`
	// ZoneSpeedup is how many times faster an edge zone expects that zone to run a new function; 0 if it is not faster.
	ZoneSpeedup float64 `msgpack:"zs,omitempty" json:"zone_speedup,omitempty"`
}

// Speeds returns a text like "RTT 40.2 ms, up 9.8 Mbit/s, down unknown".
func (l LinkEstimate) Speeds() string {
	speed := func(mbps float64) string {
		switch {
		case mbps == 0:
			return "unknown"
		case mbps > 1000: // too fast to be measured by single calls
			return "over 1000 Mbit/s"
		}
		return fmt.Sprintf("%.1f Mbit/s", mbps)
	}
	return fmt.Sprintf("RTT %.1f ms, up %s, down %s", l.RTTMs, speed(l.UpMbps), speed(l.DownMbps))
}

// ForwardBudget is how many bytes a day (UTC) a zone may spend on forwarding calls that it could run itself.
type ForwardBudget struct {
	LimitBytes int64 `msgpack:"l" json:"limit_bytes"`
	SpentBytes int64 `msgpack:"s" json:"spent_bytes"`
}

// String returns a text like "12.5 of 500 MB".
func (b ForwardBudget) String() string {
	return fmt.Sprintf("%.1f of %d MB", float64(b.SpentBytes)/1e6, b.LimitBytes/1e6)
}

func (d *Digest) validateLinks() error {
	if len(d.Links) > MaxDigestLinks {
		return fmt.Errorf("%w: %d links: want at most %d", ErrInvalid, len(d.Links), MaxDigestLinks)
	}
	for _, l := range d.Links {
		if len(l.Zone) > MaxNameLen || !finite(l.RTTMs) || !finite(l.UpMbps) || !finite(l.DownMbps) ||
			!finite(l.ZoneSpeedup) {
			return fmt.Errorf("%w: link to zone %q: want a short name and finite numbers of at least 0",
				ErrInvalid, clip(l.Zone))
		}
	}
	return nil
}
