package zonesched

import "time"

// An outlier is a node on which a function or a model fails more often than elsewhere. It is ejected for that function
// alone, so that no tenant can take a node from others. This file has what both detectors share. Their rules differ:
// see sicknodes.go for functions, and modelfailover.go for models.

// The first ejection lasts minEjection. Each further one doubles it, up to maxEjection, until the node has recovered.
const minEjection, maxEjection = 30 * time.Second, 5 * time.Minute

// outlier is what a function knows of a node that has failed its calls recently.
type outlier struct {
	failures int           // in a row
	ejection time.Duration // the length of the last one
	until    time.Time
	suspicion
}

// eject begins the next ejection.
func (o *outlier) eject(now time.Time) {
	o.ejection = min(max(2*o.ejection, minEjection), maxEjection)
	o.until = now.Add(o.ejection)
}

func (f *function) setOutlier(n *node, o outlier) {
	if f.outliers == nil {
		f.outliers = map[*node]outlier{}
	}
	f.outliers[n] = o
}
