package api

import "time"

// WorkerdCommand is the Web.Command of a Cloudflare Worker that runs on workerd.
const WorkerdCommand = "exec sh rubato-workerd.sh"

// BackgroundWork returns how long a function may work after a response without its node's knowledge. Cloudflare gives
// waitUntil 30 s, and workerd neither reports that work nor waits for it when it stops.
func (f *Function) BackgroundWork() time.Duration {
	if f.Web != nil && f.Web.Command == WorkerdCommand {
		return 30 * time.Second
	}
	return 0
}
