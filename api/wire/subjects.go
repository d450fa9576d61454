package wire

// Subjects. All begin with "rb.". Names have no dots (api.CheckName), so no name can lead to another's subject.
// docs/internals/protocol.md lists the subjects with their messages.

// SubjectRun is for calls to a node.
func SubjectRun(zone, node string) string { return "rb.z." + zone + ".n." + node + ".run" }

// SubjectNode is for all other messages to a node. kind is hello, prewarm, cancel, ack, retire, drain, flush, logs,
// pull, objects, nested, purge or profile.
func SubjectNode(zone, node, kind string) string { return "rb.z." + zone + ".n." + node + "." + kind }

// SubjectAllNodes is for messages to every node of a zone. kind is hello or flush.
func SubjectAllNodes(zone, kind string) string { return "rb.z." + zone + ".all." + kind }

// SubjectDone is for completions, from nodes to the leader.
func SubjectDone(zone string) string { return "rb.z." + zone + ".done" }

// SubjectHeartbeat is for heartbeats, from nodes to all schedulers of the zone.
func SubjectHeartbeat(zone string) string { return "rb.z." + zone + ".heartbeat" }

// SubjectSamples is for the samples of a zone, from its leader to all its schedulers.
func SubjectSamples(zone string) string { return "rb.z." + zone + ".samples" }

// SubjectLeader is for requests to a zone's leader, or to its standbys. kind is invoke, resume, http, kept, standby,
// cancel, query, checkpoint, catalog, saved or activity.
func SubjectLeader(zone, kind string) string { return "rb.z." + zone + ".leader." + kind }

// SubjectUnheard is where a dispatch bounces if its node has no subscription. It ends with the
// node's name, the attempt and the call's id.
func SubjectUnheard(zone string) string { return SubjectLeader(zone, "unheard") }

// SubjectForward is for calls that other zones forward to this zone's leader.
func SubjectForward(zone string) string { return "rb.x." + zone + ".forward" }

// SubjectForwardResume is for forwarded calls that the zone may have already, since a leader has changed.
func SubjectForwardResume(zone string) string { return "rb.x." + zone + ".resume" }

// SubjectForwardKept is for the results of calls with an idempotency key that another zone has run for this one.
func SubjectForwardKept(zone string) string { return "rb.x." + zone + ".kept" }

// SubjectForwardCancel is for forwarded calls whose callers no longer wait.
func SubjectForwardCancel(zone string) string { return "rb.x." + zone + ".cancel" }

// SubjectForwardPull is for Pull requests to nodes of this zone. Its schedulers relay them.
func SubjectForwardPull(zone string) string { return "rb.x." + zone + ".pull" }

// SubjectForwardHTTP replaces SubjectForward and SubjectForwardResume for calls with api.Invocation.HTTP.
func SubjectForwardHTTP(zone string) string { return "rb.x." + zone + ".http" }

// SubjectForwardExchange replaces SubjectForwardPull for streams with Response.Exchange.
func SubjectForwardExchange(zone string) string { return "rb.x." + zone + ".exchange" }

// SubjectPings is for a Ping from another zone to this one's leader.
func SubjectPings(zone string) string { return "rb.x." + zone + ".ping" }

// SubjectReceipts is for a Receipt from another zone to this one's leader.
func SubjectReceipts(zone string) string { return "rb.x." + zone + ".receipt" }

// SubjectGrants is for grants from other zones to this one.
func SubjectGrants(zone string) string { return "rb.x." + zone + ".grants" }

// Subjects of the coordinators. Only their raft leader replies to requests.
const (
	SubjectDigest   = "rb.g.digest"
	SubjectUpdate   = "rb.g.model"
	SubjectAnnounce = "rb.g.announce"
	SubjectControl  = "rb.g.control"
	SubjectCatalog  = "rb.g.catalog"
	SubjectStatus   = "rb.g.status"
)
