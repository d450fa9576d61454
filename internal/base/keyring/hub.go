package keyring

import (
	"crypto/hmac"
	"crypto/sha256"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rubato-faas/rubato/internal/base/durable"
)

// HubFile is the usual name of the file with the hub key.
const HubFile = "hub.key"

// Hub is the content of a hub key file. Only the hub's schedulers, the coordinators and the operator have it. The first
// key signs and seals, and all verify and open. The zero value has no key.
type Hub struct{ ring, signing, sealing Ring }

// NewHub derives separate keys for signing and for sealing from the keys of a file.
func NewHub(r Ring) Hub { return Hub{r, r.derive("signing"), r.derive("sealing")} }

// ReadHub reads a hub key file. The result has no key if the file does not exist.
func ReadHub(path string) (Hub, error) {
	r, err := Read(path)
	return NewHub(r), err
}

// derive returns keys for one purpose, with the fingerprints of those in r.
func (r Ring) derive(purpose string) (out Ring) {
	for _, k := range r {
		derived := newKey(k.mac([]byte("rubato hub key\x00" + purpose)))
		derived.ID = k.ID
		out = append(out, derived)
	}
	return out
}

func (k Key) mac(message []byte) []byte {
	h := hmac.New(sha256.New, k.secret)
	h.Write(message)
	return h.Sum(nil)
}

// Empty reports whether there is no key.
func (h Hub) Empty() bool { return len(h.ring) == 0 }

// IDs returns the fingerprints of the keys, in order.
func (h Hub) IDs() []string { return h.ring.IDs() }

// With is Ring.With.
func (h Hub) With(other Hub) Hub { return NewHub(h.ring.With(other.ring)) }

// Sealing returns the keys that encrypt values which only the hub may read.
func (h Hub) Sealing() Ring { return h.sealing }

// Sign returns the HMAC-SHA256 of a message, or nil if there is no key.
func (h Hub) Sign(message []byte) []byte {
	if h.Empty() {
		return nil
	}
	return h.signing[0].mac(message)
}

// Verify reports whether one of the keys has signed a message.
func (h Hub) Verify(message, signature []byte) bool {
	return slices.ContainsFunc(h.signing, func(k Key) bool { return hmac.Equal(k.mac(message), signature) })
}

// Text returns the content of the file.
func (h Hub) Text() []byte {
	return h.ring.text("# Rubato's hub key. It signs changes of tenants and tokens, and encrypts their AWS secrets.\n" +
		"# Give this file only to the hub's schedulers and coordinators, never to nodes or edge sites.\n")
}

// Write replaces a hub key file. Only its owner can read it.
func (h Hub) Write(path string) error { return durable.Write(path, h.Text()) }

// HubSource follows a hub key file, which may appear or change while a daemon runs. It is safe for concurrent use.
type HubSource struct {
	// Path is that of the file. If it is empty, there is no key.
	Path string
	// Log, if set, gets an error when the file becomes unusable.
	Log *slog.Logger

	reading sync.Mutex
	last    atomic.Pointer[hubState]
}

type hubState struct {
	key Hub
	err error
}

// Reload reads the file. After an error it returns the previous keys, since the file may be in the middle of a copy.
func (s *HubSource) Reload() (Hub, error) {
	if s.Path == "" {
		return Hub{}, nil
	}
	s.reading.Lock()
	defer s.reading.Unlock()
	key, err := ReadHub(s.Path)
	previous, previousErr := s.Current()
	if err != nil {
		key = previous
	}
	if err != nil && previousErr == nil && s.Log != nil {
		s.Log.Error("cannot read the hub key; the previous keys stay in use", "err", err)
	}
	s.last.Store(&hubState{key, err})
	return key, err
}

// Current returns the result of the last Reload, and never waits.
func (s *HubSource) Current() (Hub, error) {
	if last := s.last.Load(); last != nil {
		return last.key, last.err
	}
	return Hub{}, nil
}
