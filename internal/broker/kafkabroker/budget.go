package kafkabroker

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rubato-faas/rubato/internal/broker"
)

const (
	// maxFetches limits the responses that are awaited or buffered. Each can have one batch beyond its size limit.
	// Further brokers take turns.
	maxFetches = 8
	// fetchWait is how long a broker holds a fetch request if it has no records, and turnWait is that if they take turns.
	fetchWait, turnWait = 500 * time.Millisecond, 25 * time.Millisecond
	// maxBatchBytes limits a decompressed batch. Its partition stops at a larger one, and State says so.
	maxBatchBytes = 64 << 20
	// recordOverhead is about the memory that a record takes besides its bytes.
	recordOverhead = 200
	// firstExpansion is assumed until the first batch arrives.
	firstExpansion = 256
)

// budget keeps fetch responses at a size in memory. Kafka's limits count compressed bytes, so it divides them by the
// factor by which recent batches have expanded. Data that suddenly compresses better exceeds the budget once.
type budget struct {
	// bytes is the share of one response.
	bytes  float64
	client *kgo.Client

	mu        sync.Mutex
	expansion float64 // 0 before the first batch
}

var (
	_ kgo.HookNewClient      = (*budget)(nil)
	_ kgo.HookFetchBatchRead = (*budget)(nil)
)

// fetchOptions gives half of broker.FetchBytes to the client's buffer. The other half is the consumer's queue.
func fetchOptions(brokers int) []kgo.Opt {
	b := &budget{bytes: float64(broker.FetchBytes / 2 / min(max(brokers, 1), maxFetches))}
	wait := fetchWait
	if brokers > maxFetches {
		wait = turnWait
	}
	return []kgo.Opt{
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		// Close does not wait for the broker, so it would leave its sessions behind.
		kgo.DisableFetchSessions(),
		kgo.MaxConcurrentFetches(maxFetches), kgo.FetchMaxWait(wait), kgo.MaxDecompressBatchBytes(maxBatchBytes),
		kgo.FetchMaxBytes(int32(b.bytes / firstExpansion)), kgo.WithHooks(b),
	}
}

// OnNewClient is called before the client starts.
func (b *budget) OnNewClient(client *kgo.Client) { b.client = client }

// OnFetchBatchRead lowers the limit at once, and raises it gradually.
func (b *budget) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	const batchHeader = 61 // counts towards Kafka's limits, but not in m
	expansion := max(float64(m.UncompressedBytes+m.NumRecords*recordOverhead)/float64(m.CompressedBytes+batchHeader), 1)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.expansion = max(expansion, 0.9*b.expansion+0.1*expansion)
	limit := max(int32(b.bytes/b.expansion), 1)
	b.client.UpdateFetchMaxBytes(limit, limit)
}
