package servers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// Disk is the state of one machine with servers.
type Disk struct {
	Machine string `json:"-"`
	Space   Space  `json:"space"`
	// Down means that the machine does not respond.
	Down bool `json:"-"`
}

// Disks returns the state of all machines with servers. It does not wait for the network. It is nil if the servers are
// not embedded.
type Disks func() []Disk

// Check returns an api.ErrNoSpace if disks that have reached the level leave no majority to store a write.
func (d Disks) Check(level Space) error {
	if d == nil {
		return nil
	}
	all, usable := d(), 0
	var full []string
	for _, disk := range all {
		if disk.Space >= level {
			full = append(full, disk.Machine)
		} else if !disk.Down {
			usable++
		}
	}
	if len(full) == 0 || usable > len(all)/2 {
		return nil
	}
	return fmt.Errorf("%w on %s", api.ErrNoSpace, joinNames(full))
}

// Disks implements type Disks for standalone servers.
func (s *Servers) Disks() []Disk {
	if s.failure.noSpace.Load() {
		return []Disk{{Machine: s.machine, Space: SpaceFull}}
	}
	return []Disk{{Machine: s.machine, Space: s.disk.space()}}
}

// diskPath is where a machine serves its Disk, at etcd's client port. All schedulers have access to that port, while a
// NATS subject would need new credentials.
const diskPath = "/rubato/disk"

func (s *Servers) serveDisk(w http.ResponseWriter, _ *http.Request) {
	_ = json.NewEncoder(w).Encode(s.Disks()[0]) // fails only if the client has disconnected
}

const (
	// pollInterval is the time between two requests for a machine's Disk.
	pollInterval = time.Second
	// pollTimeout limits one request. After it, the machine counts as down.
	pollTimeout = 5 * time.Second
)

// PollDisks polls the machines with servers until stop is called. The arguments are as in Config, with TLS enabled.
func PollDisks(peers map[string]string, ports Ports, files ops.TLSFiles) (_ Disks, stop func(), _ error) {
	t, err := files.Client()
	if err != nil {
		return nil, nil, fmt.Errorf("servers poll disks: %w", err)
	}
	h := &http.Client{Timeout: pollTimeout, Transport: &http.Transport{TLSClientConfig: t}}
	ctx, cancel := context.WithCancel(context.Background())
	var polling sync.WaitGroup
	var mu sync.Mutex
	all := make([]Disk, len(peers))
	for i, name := range slices.Sorted(maps.Keys(peers)) {
		polling.Go(func() {
			for range tasks.Poll(ctx, pollInterval) {
				disk := Disk{Machine: name} // a server that does not tell counts as SpaceEnough
				err := getJSON(ctx, h, "https://"+address(peers[name], ports.Etcd)+diskPath, &disk)
				disk.Down = err != nil && !errors.Is(err, api.ErrNotFound)
				mu.Lock()
				all[i] = disk
				mu.Unlock()
			}
		})
	}
	disks := func() []Disk {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(all)
	}
	return disks, func() { cancel(); polling.Wait(); h.CloseIdleConnections() }, nil
}

// getJSON decodes a response into v. Any status but 200 is api.ErrNotFound.
func getJSON(ctx context.Context, h *http.Client, url string, v any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := h.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return api.ErrNotFound
	}
	return json.NewDecoder(resp.Body).Decode(v)
}
