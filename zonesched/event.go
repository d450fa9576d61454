package zonesched

import (
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/switchback"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// EventKind tags an Event.
type EventKind uint8

// TickInterval is the time between two EvTick.
const TickInterval = 250 * time.Millisecond

// The events. Each names the fields of Event that it uses.
const (
	// EvArrive: a call came from a gateway or from another zone. Call; if it was forwarded, GrantID, GrantEpoch, and Epoch
	// of the leader that has sent it; Resumed if an earlier leader had it; HeldFor if it has waited for its limit in a
	// queue. Remote if it came from another scheduler of the zone. FirstLeader is that of wire.Invoke.
	EvArrive EventKind = iota
	// EvCompletion: a node reports the completion of a dispatch. Completion.
	EvCompletion
	// EvHeartbeat: a node reported. Heartbeat.
	EvHeartbeat
	// EvWake: the time of an ActWake has come. ID, Gen.
	EvWake
	// EvTick: comes once every TickInterval.
	EvTick
	// EvCancel: the caller cancels the call or, with Left, the last caller has gone. ID, Reason.
	EvCancel
	// EvForwardDone: another zone has completed or rejected a forwarded call. ID, Response.
	EvForwardDone
	// EvPredictor: a new predictor was published. Predictor.
	EvPredictor
	// EvFunctions: functions were deployed or deleted. Functions has the newest versions, and Published all published
	// versions of the same functions. Deleted has ids of functions, and keys of versions that are not published any more.
	// MaxRunning has the concurrency limits of those Functions that have one, by id, Restarts their restarts, and
	// Marks the controls that new functions get.
	EvFunctions
	// EvLead: this scheduler begins to lead, after EvDepose if it has led before. Epoch; Resumed if the zone may have had
	// a leader before, which every elected leader must assume.
	EvLead
	// EvShares: the coordinator has planned new shares. Shares.
	EvShares
	// EvGrant: another zone grants capacity to this one. Grant.
	EvGrant
	// EvPolicy: an operator changed the policy's settings. PolicyName, PolicyConfig, Mode, Modes, Trial: all of them
	// count, not only those that changed. A zero Mode means the configured one.
	EvPolicy
	// EvPrewarm: an operator asks for warm sandboxes of a function. ID ("tenant/name"), Count.
	EvPrewarm
	// EvUnsent: a dispatch could not be sent. Completion: ID, Node, Attempt, Message. With the code unavailable, the node
	// is not subscribed.
	EvUnsent
	// EvDepose: this scheduler does not lead any more. Its calls get a result with Moved, and continue at the next leader.
	EvDepose
	// EvHeld is the reply to ActAskHeld. ID is the zone, Held has its calls. Err is set if it did not reply.
	EvHeld
	// EvObjects is the reply to ActAskObjects. ID is the node; Objects is nil if it did not reply.
	EvObjects
	// EvCopied: the data that ActCopy names is at this site, or Err says why not. ID.
	EvCopied
	// EvStage: start sandboxes of a version that is about to be deployed; Inspector.Staged has the outcome. Repeat it
	// until then. ID names the deployment, and Functions has the version. Without Functions, the deployment was aborted.
	// FastCheck and Discard are passed to the nodes.
	EvStage
	// EvSecrets: secrets were set or deleted, or this scheduler's keys have changed. Secrets.
	EvSecrets
	// EvExpect: a schedule will make Call within schedule.Lead. Only its function and version count.
	EvExpect
	// EvHistories: an earlier leader has stored these Histories and Spending, see Inspector.Histories.
	EvHistories
	// EvConfirmed: etcd names no newer leader than this one. It follows EvLead, and is repeated while
	// Inspector.InMinority holds. A leader that never gets it assumes that there are no elections.
	EvConfirmed
	// EvReceipt: another zone has received a forwarded call or an ActPing. Receipt.
	EvReceipt
	// EvStreamed: a gateway has moved a chunk of a stream to or from another zone. Stream.
	EvStreamed
	// EvAccounts: an operator has changed tenants. Accounts.
	EvAccounts
	// EvPurge: the tenant ID was deleted. Its calls are canceled, and their records removed.
	EvPurge
	// EvTrial: an earlier leader has stored this TrialState, see Inspector.TrialState. It precedes the term's first
	// EvPolicy with a Trial.
	EvTrial
	// EvAcquit: an operator has returned the node ID to service. All functions forget their failures there.
	EvAcquit
	// EvJoin: a further caller waits for the call ID, since it has the same idempotency key.
	EvJoin
	// EvHandOver: the node ID will drain soon. It is repeated while Inspector.HandOverPending is true.
	EvHandOver
)

var eventNames = [...]string{
	"arrive", "completion", "heartbeat", "wake", "tick", "cancel", "forward_done", "model", "functions", "lead",
	"shares", "grant", "policy", "prewarm", "unsent", "depose", "held", "objects",
	"brought", "stage", "secrets", "expect", "histories", "confirmed", "receipt", "streamed", "accounts", "purge",
	"trial", "acquit", "join", "hand_over",
}

// Event is one input of Step. Step does not keep the Event, but it keeps what the Event points to: that must not
// change.
type Event struct {
	Kind        EventKind
	ID          string
	Gen         uint32
	Reason      string
	Count       int
	Call        *api.Invocation
	GrantID     uint64
	GrantEpoch  api.Epoch
	Resumed     bool
	Remote      bool
	FirstLeader api.Epoch
	Left        bool
	FastCheck   bool
	Discard     bool
	AtHome      bool // with EvStage, see admin.StageRequest
	HeldFor     time.Duration
	Held        []zoneview.HeldCall
	Err         error
	Completion  *wire.Completion
	Heartbeat   *wire.Heartbeat
	Objects     *wire.Objects
	Response    *wire.Response
	Predictor   Predictor
	Functions   []api.Function
	Published   []api.Function
	Deleted     []string
	MaxRunning  map[string]int
	Restarts    map[string]uint64
	Marks       map[string]api.Controls
	Secrets     []SecretState
	Accounts    map[string]*api.Account // by tenant; nil for one that has none any more
	Histories   []StoredHistory
	Epoch       api.Epoch
	Shares      []api.Share
	Grant       *wire.Grant
	Receipt     *wire.Receipt
	Stream      *wire.StreamUse
	Spending    Spending

	PolicyName   string
	PolicyConfig policy.Config
	Mode         Mode
	Modes        map[string]Mode // by "tenant/name"
	Trial        *api.TrialPlan
	TrialState   *switchback.State
}

func (e *Event) String() string {
	name := fmt.Sprintf("event(%d)", e.Kind)
	if int(e.Kind) < len(eventNames) {
		name = eventNames[e.Kind]
	}
	switch e.Kind {
	case EvArrive, EvExpect:
		return fmt.Sprintf("%s %s %s", name, e.Call.ID, e.Call.FunctionID())
	case EvCompletion:
		return fmt.Sprintf("%s %s on %s: %v", name, e.Completion.ID, e.Completion.Node, e.Completion.Outcome)
	case EvUnsent:
		return fmt.Sprintf("%s %s to %s: %s", name, e.Completion.ID, e.Completion.Node, e.Completion.Message)
	case EvHeartbeat:
		hb := e.Heartbeat
		return fmt.Sprintf("%s %s seen=%d running=%d", name, hb.Node, hb.SeenSeq, len(hb.Running))
	case EvWake:
		return fmt.Sprintf("%s %s gen=%d", name, e.ID, e.Gen)
	case EvCancel:
		return fmt.Sprintf("%s %s: %s", name, e.ID, e.Reason)
	case EvForwardDone:
		return fmt.Sprintf("%s %s code=%q refused=%v", name, e.ID, e.Response.Code, e.Response.Rejected)
	case EvCopied:
		return fmt.Sprintf("%s %s err=%v", name, e.ID, e.Err)
	case EvLead:
		return fmt.Sprintf("%s epoch=%v", name, e.Epoch)
	case EvFunctions:
		return fmt.Sprintf("%s changed=%d deleted=%d", name, len(e.Functions), len(e.Deleted))
	case EvGrant:
		return fmt.Sprintf("%s from %s slots=%d", name, e.Grant.From, e.Grant.Slots)
	case EvPrewarm:
		return fmt.Sprintf("%s %s count=%d", name, e.ID, e.Count)
	case EvPolicy:
		return fmt.Sprintf("%s %s mode=%q functions=%d", name, e.PolicyName, e.Mode, len(e.Modes))
	}
	return name
}

// ActionKind tags an Action.
type ActionKind uint8

// The actions. Each names the fields of Action that it uses.
const (
	// ActRun: send Run to Node.
	ActRun ActionKind = iota
	// ActWake: send EvWake{ID, Gen} at the time At. A later ActWake for the same ID replaces it.
	ActWake
	// ActRespond: the call has completed; send Response to the caller. There is exactly one for each accepted call.
	ActRespond
	// ActCancelRun: tell Node to stop ID. Left is that of wire.Cancel, also for ActCancelForward.
	ActCancelRun
	// ActCancelForward: tell zone To that nobody waits for the forwarded call ID any more.
	ActCancelForward
	// ActAck: tell Node that its completion of ID has arrived, unless the call is callers.Callers.Unsettled.
	ActAck
	// ActSample: append Sample to the zone's sample stream.
	ActSample
	// ActForward: send Call to zone To under the grant GrantID. Its result comes back as EvForwardDone. Resumed: zone To
	// has the call already, from an earlier leader. Unless At is zero, this is also an ActWake.
	ActForward
	// ActGrant: send Grant to zone To.
	ActGrant
	// ActHello: tell Node the epoch, or all nodes if Node is empty. Those that did not know it report.
	ActHello
	// ActNodeLost: Node counts as failed; for logs and metrics.
	ActNodeLost
	// ActFenced: a node knows Epoch, which is higher than this scheduler's. Another scheduler leads.
	ActFenced
	// ActRetire: tell Node that the function version ID (Function.Key) was replaced, or with Deleted that its
	// function was deleted.
	ActRetire
	// ActRename: the call ID repeats the idempotency key of the call To, which an earlier leader has started. From now
	// on it has the id To.
	ActRename
	// ActAskHeld: ask zone To which calls of this zone it has, but not before At. The reply is EvHeld.
	ActAskHeld
	// ActAskObjects: ask Node for the objects in its cache. EvObjects follows.
	ActAskObjects
	// ActCopy: copy the payload and the inputs of Call to this site, as far as they are at others. EvCopied follows. ID.
	ActCopy
	// ActPing: send a wire.Ping with ID and Padded to zone To. EvReceipt follows.
	ActPing
	// ActDownload: send Download to Node. ID is its function version.
	ActDownload
	// ActPermit: send Permit to Node, for the node To.
	ActPermit
	// ActAskSandboxes: ask Node, which is at Epoch, for a heartbeat that lists all its sandboxes.
	ActAskSandboxes
	// ActDeadline: give Response to the first caller of ID, whose deadline has passed. The call continues until its
	// ActRespond.
	ActDeadline
	// ActLeaveForward: tell zone To that the callers of the forwarded call ID have left. EvForwardDone still follows.
	ActLeaveForward
)

var actionNames = [...]string{"run", "wake", "answer", "cancel_run", "cancel_forward", "ack", "sample", "forward",
	"grant", "hello", "node_lost", "fenced", "retire", "rename",
	"ask_held", "ask_objects", "bring", "ping", "download", "permit", "ask_sandboxes", "deadline",
	"leave_forward"}

// Action is one output of Step.
type Action struct {
	Kind     ActionKind
	ID       string
	Gen      uint32
	Node     string
	To       string
	At       time.Time
	Run      *wire.Run
	Response *wire.Response
	Sample   *api.Sample
	Grant    *wire.Grant
	Download *wire.Download
	Permit   *wire.Permit
	Call     *api.Invocation
	GrantID  uint64
	Epoch    api.Epoch
	Resumed  bool
	Padded   bool
	Left     bool
	Deleted  bool
	Blocked  bool
}

func (a *Action) String() string {
	name := fmt.Sprintf("action(%d)", a.Kind)
	if int(a.Kind) < len(actionNames) {
		name = actionNames[a.Kind]
	}
	switch a.Kind {
	case ActRun:
		return fmt.Sprintf("%s %s on %s seq=%d kind=%v", name, a.ID, a.Node, a.Run.Seq, a.Run.Echo.Kind)
	case ActWake:
		return fmt.Sprintf("%s %s gen=%d at=%d", name, a.ID, a.Gen, a.At.UnixNano())
	case ActRespond:
		return fmt.Sprintf("%s %s code=%q node=%s", name, a.ID, a.Response.Code, a.Response.Timing.Node)
	case ActCancelRun, ActAck, ActRetire, ActDownload:
		return fmt.Sprintf("%s %s on %s", name, a.ID, a.Node)
	case ActSample:
		if s := a.Sample; s.IsStart() {
			return fmt.Sprintf("%s %s on %s start %.3fms new=%v", name, s.Echo.Function, s.Echo.Node, s.StartMs, s.NewVersion)
		}
		return fmt.Sprintf("%s %s on %s %.3fms", name, a.Sample.Echo.Function, a.Sample.Echo.Node, a.Sample.ExecMs())
	case ActCancelForward, ActLeaveForward, ActRename, ActAskHeld, ActPing:
		return fmt.Sprintf("%s %s to %s", name, a.ID, a.To)
	case ActForward:
		return fmt.Sprintf("%s %s to %s grant=%d", name, a.ID, a.To, a.GrantID)
	case ActCopy:
		return name + " " + a.ID
	case ActGrant:
		return fmt.Sprintf("%s to %s slots=%d", name, a.To, a.Grant.Slots)
	case ActNodeLost, ActAskObjects, ActAskSandboxes:
		return fmt.Sprintf("%s %s", name, a.Node)
	case ActFenced:
		return fmt.Sprintf("%s by %v", name, a.Epoch)
	}
	return name
}
