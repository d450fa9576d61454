package noded

import (
	"context"
	"sync"

	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// mailboxSize limits the messages that wait for the core. If it is full, senders wait:
// the core never blocks, and empties it in microseconds.
const mailboxSize = 4096

// message is one task for the loop: a function, or else an event for the core.
type message struct {
	ev nodeagent.Event
	do func()
}

// loop is how other goroutines reach the core. Code runs "on the loop" while it handles a message, on any goroutine.
type loop struct {
	ctx     context.Context // done when the daemon must stop at once
	mailbox *tasks.Mailbox[message]
	tasks   sync.WaitGroup // goroutines that Run waits for; only the loop starts them
	workers *tasks.Workers // among tasks, for calls
}

func newLoop(ctx context.Context, handle func(*message)) *loop {
	l := &loop{ctx: ctx, mailbox: tasks.NewMailbox(ctx, mailboxSize, handle)}
	l.workers = tasks.NewWorkers(ctx, &l.tasks)
	return l
}

// post gives the core an event. It waits if the mailbox is full, and gives up only when the daemon stops.
func (l *loop) post(ev nodeagent.Event) { l.mailbox.Send(message{ev: ev}) }

// step is post for the events of each call, which the zone's slots limit. It can handle the event at once.
func (l *loop) step(ev nodeagent.Event) { l.mailbox.Run(message{ev: ev}) }

// do runs f on the loop, and returns when f has run. It returns false if the daemon has stopped without running it.
// The caller must hold no lock that the loop takes.
func (l *loop) do(f func()) bool {
	ran := make(chan struct{})
	l.mailbox.Run(message{do: func() { f(); close(ran) }})
	select {
	case <-ran:
		return true
	case <-l.mailbox.Done():
		return isClosed(ran)
	}
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
