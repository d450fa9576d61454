package bench

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-lambda-go/lambda"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/freeport"
)

// The events benchmark's function only sends a receipt for each batch to the benchmark's collector. A receipt has the
// Unix time in ns (8 bytes), the number of messages and their IDs (4 bytes each).
const (
	receiverArg = "bench-events-function"
	// receiverScript is its artifact. Like the example functions, it runs in the node's own program.
	receiverScript = "#!/proc/self/exe " + receiverArg + "\n"
	// Its environment has the collector's address, and optionally a duration that each call waits.
	collectorVariable = "COLLECTOR"
	waitVariable      = "WAIT"
	receiptHeadBytes  = 12
)

// ServeEventsFunction runs the function of Events and does not return, if a node has started this program for that.
// Otherwise it does nothing. args are the program's arguments.
func ServeEventsFunction(args []string) {
	if len(args) == 0 || args[0] != receiverArg {
		return
	}
	conn, err := net.Dial("tcp", os.Getenv(collectorVariable))
	if err != nil {
		panic(err) // the function's error log has it
	}
	wait, _ := time.ParseDuration(os.Getenv(waitVariable)) // without the variable, it does not wait
	lambda.Start(&receiver{collector: conn, wait: wait})
}

// receiver is that function's handler.
type receiver struct {
	collector io.Writer
	wait      time.Duration
}

// Invoke serves one call.
func (r *receiver) Invoke(ctx context.Context, event []byte) ([]byte, error) {
	now, ids := time.Now(), eventIDs(event)
	receipt := binary.BigEndian.AppendUint64(make([]byte, 0, receiptHeadBytes+4*len(ids)), uint64(now.UnixNano()))
	receipt = binary.BigEndian.AppendUint32(receipt, uint32(len(ids)))
	for _, id := range ids {
		receipt = binary.BigEndian.AppendUint32(receipt, uint32(id))
	}
	_, err := r.collector.Write(receipt)
	if err == nil && r.wait > 0 {
		err = Pause(ctx, r.wait)
	}
	return []byte("null"), err
}

var encodedMark = []byte(base64.StdEncoding.EncodeToString([]byte(bodyMark)))

// eventIDs returns the IDs of an event's messages, whose bodies are text or Base64. It searches for them, because an
// empty function does not decode JSON.
func eventIDs(event []byte) (ids []int) {
	var head [len(bodyMark) + idDigits]byte
	encodedLen := base64.StdEncoding.EncodedLen(len(head))
	for text := range bytes.SplitSeq(event, []byte{'"'}) {
		if len(text) < messageBytes {
			continue
		}
		if bytes.HasPrefix(text, encodedMark) {
			n, _ := base64.StdEncoding.Decode(head[:], text[:encodedLen]) // after an error, n is too small for an ID
			text = head[:n]
		}
		if id := messageID(text); id >= 0 {
			ids = append(ids, id)
		}
	}
	return ids
}

// collector enters the receipts of all sandboxes in the current trial's ledger.
type collector struct {
	ln      net.Listener
	ledger  atomic.Pointer[ledger]
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// newCollector listens on loopback. The result must be closed.
func newCollector() (*collector, error) {
	ln, err := freeport.Listen()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &collector{ln: ln, cancel: cancel}
	c.ledger.Store(newLedger(0, 0))
	c.running.Go(func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			c.running.Go(func() {
				defer func() { _ = conn.Close() }()
				defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
				c.read(bufio.NewReader(conn))
			})
		}
	})
	return c, nil
}

// read returns at the first error. The messages of a lost receipt count as lost.
func (c *collector) read(r io.Reader) {
	buf, ids := make([]byte, 4*api.MaxBatchSize), []int{}
	for {
		if _, err := io.ReadFull(r, buf[:receiptHeadBytes]); err != nil {
			return
		}
		at, n := time.Unix(0, int64(binary.BigEndian.Uint64(buf))), binary.BigEndian.Uint32(buf[8:])
		if n > api.MaxBatchSize {
			return
		}
		if _, err := io.ReadFull(r, buf[:4*n]); err != nil {
			return
		}
		ids = ids[:0]
		for i := range n {
			ids = append(ids, int(binary.BigEndian.Uint32(buf[4*i:])))
		}
		c.ledger.Load().record(at, ids...)
	}
}

func (c *collector) close() {
	_ = c.ln.Close() // it was open
	c.cancel()
	c.running.Wait()
}
