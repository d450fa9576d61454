package catalog

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// The first byte of every command is its version. A release reads LogVersion and those before it, so that replicas can
// be upgraded one by one. Propose a new version only when every replica can read it.
const (
	// LogVersion is the newest version. Version 2 added api.Extras, capitals in names of functions, published versions
	// and aliases. Version 3 added Kept, CallerHeaders, Isolated, Web and Concurrency to the extras. Version 4
	// added AffinityFrom and NoSketch, and is the first one in which Sites takes effect.
	LogVersion    = 4
	oldestCommand = 1
	// pinsFrom is the oldest version whose schedulers obey Sites.
	pinsFrom = 4
)

// Version returns the oldest version that has everything in the command. So replicas of the release before read all
// commands that do not need more.
func (c *Command) Version() int {
	v := 1
	if c.Kind > PutPolicy || c.Alias != nil {
		v = 2
	}
	if c.Function != nil {
		v = max(v, extrasVersion(&c.Function.Extras))
	}
	switch {
	case c.Kind == PutFunction && c.Function != nil:
		v = max(v, nameVersion(c.Function.Name))
	case c.Kind == DeleteFunction:
		v = max(v, nameVersion(c.Name))
	}
	return v
}

// versionOf returns the oldest version that has all settings of a function.
func versionOf(f *api.Function) int { return max(extrasVersion(&f.Extras), nameVersion(f.Name)) }

func extrasVersion(e *api.Extras) int {
	switch {
	case len(e.Sites) > 0 || e.AffinityFrom != "" || e.NoSketch:
		return 4
	case len(e.Kept) > 0 || namesCallers(e) || e.Isolated || e.Web != nil || e.Concurrency != 0 ||
		e.Package == api.PackageImage:
		return 3
	case e.Used():
		return 2
	}
	return 1
}

func namesCallers(e *api.Extras) bool { return e.HTTP != nil && len(e.HTTP.CallerHeaders) > 0 }

// RunsFrom returns the oldest version whose schedulers run a function as its owner wants. They may ignore what is only
// for people and for the function's own address, except CallerHeaders: without these, a caller could get the answer for
// another one, and a demanded isolation. Without HoldMemory and Isolated they run it as they run all functions.
// Nearly every function has these, so deployments would wait for the schedulers' upgrade otherwise. Without
// AffinityFrom a function is only slower, and they make no sketches.
func RunsFrom(f *api.Function) int {
	if len(f.Sites) > 0 {
		return pinsFrom
	}
	demands := f.Isolation != "" && f.Isolation != api.IsolationProcess
	if demands || f.Network == api.NetworkNone || f.Network == api.NetworkOutbound || f.Web != nil ||
		f.Package == api.PackageImage || namesCallers(&f.Extras) {
		return 3
	}
	e := f.Extras
	e.HoldMemory, e.HTTP, e.Description, e.Role, e.Tags, e.RuntimeName, e.ModifiedMs = false, nil, "", "", nil, "", 0
	e.Kept, e.Isolated, e.Isolation, e.Network, e.AffinityFrom, e.NoSketch = nil, false, "", "", "", false
	if e.Used() {
		return 2
	}
	return nameVersion(f.Name)
}

// Readable returns what a scheduler gets of the published versions and aliases, if it reads this version of the log:
// the versions that it runs as their owner wants. Version 1 has neither.
func Readable(p api.Published, reads int) api.Published {
	if reads < 2 {
		return api.Published{}
	}
	p.Versions = slices.DeleteFunc(slices.Clone(p.Versions), func(f api.Function) bool { return RunsFrom(&f) > reads })
	return p
}

// nameVersion returns the oldest version that allows a function of this name.
func nameVersion(name string) int {
	if api.CheckName("function", name) != nil {
		return 2
	}
	return 1
}

// EncodeCommand encodes a command for the log: one byte of version, then msgpack with sorted map keys.
func EncodeCommand(c Command) ([]byte, error) {
	body, err := marshal(&c)
	if err != nil {
		return nil, fmt.Errorf("catalog encode %v: %w", c.Kind, err)
	}
	if len(body)+1 > MaxCommandBytes {
		return nil, fmt.Errorf("catalog encode %v: %w: %d bytes: want at most %d",
			c.Kind, api.ErrTooLarge, len(body)+1, MaxCommandBytes)
	}
	return append([]byte{byte(c.Version())}, body...), nil
}

// DecodeCommand reads a command from EncodeCommand. An unknown field is an error: a replica that skipped part of a
// command would differ from the others, and nobody would notice.
func DecodeCommand(data []byte) (Command, error) {
	var c Command
	if len(data) == 0 || len(data) > MaxCommandBytes {
		return c, fmt.Errorf("catalog decode command: %w: %d bytes: want 1-%d",
			api.ErrInvalid, len(data), MaxCommandBytes)
	}
	if v := data[0]; v < oldestCommand || v > LogVersion {
		return c, fmt.Errorf("catalog decode command: %w: version %d: this release reads %d-%d",
			api.ErrInvalid, v, oldestCommand, LogVersion)
	}
	if err := unmarshal(data[1:], &c); err != nil {
		return Command{}, fmt.Errorf("catalog decode command: %w: %w", api.ErrInvalid, err)
	}
	return c, nil
}

func marshal(v any) ([]byte, error) {
	var buf bytes.Buffer
	enc := msgpack.NewEncoder(&buf)
	enc.SetSortMapKeys(true)
	enc.UseCompactInts(true)
	if err := enc.Encode(v); err != nil {
		return nil, err
	}
	return buf.Bytes(), nil
}

// unmarshal decodes exactly one value.
func unmarshal(data []byte, v any) error {
	if err := wire.Bounded(data); err != nil {
		return err
	}
	r := bytes.NewReader(data)
	dec := msgpack.NewDecoder(r)
	dec.DisallowUnknownFields(true)
	if err := dec.Decode(v); err != nil {
		return err
	}
	if r.Len() != 0 {
		return fmt.Errorf("%d bytes after the value", r.Len())
	}
	return nil
}
