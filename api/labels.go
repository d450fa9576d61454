package api

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// MaxTags limits the tags of a node or function.
const MaxTags = 16

// Labels are what a node offers, or what a function needs from its node. An empty field means that the node has no
// such label, or that the function does not need one.
type Labels struct {
	// Arch is a processor architecture, named as in Go: amd64, arm64.
	Arch string `msgpack:"a,omitempty" json:"arch,omitempty"`
	// Accelerator is a class like gpu-a100. A function may also name a family: gpu fits every class that begins with
	// gpu-.
	Accelerator string `msgpack:"x,omitempty" json:"accelerator,omitempty"`
	// Tags are arbitrary names. Their order does not matter. A node must have all tags of a function.
	Tags []string `msgpack:"t,omitempty" json:"tags,omitempty"`
	// Runs are capabilities that a node detects: RunsZip and the like, the names of its interpreters with a
	// VersionLabel for each, how it can isolate functions (IsolationLandlock and better), and NetworkOutbound. Nodes of
	// the first release report none, so they get only functions that are one file. What a function needs follows from
	// its package: see Function.Requires.
	Runs []string `msgpack:"rn,omitempty" json:"runs,omitempty"`
	// Models are the canonical names of the models of a node with RunsModels.
	Models []string `msgpack:"md,omitempty" json:"models,omitempty"`
}

// Capabilities of nodes besides interpreters and isolation.
const (
	RunsZip = "zip" // unpack packages and layers
	RunsWeb = "web" // run web servers
	// RunsSecrets: pass secrets to functions.
	RunsSecrets = "secrets"
	// RunsCalls: let functions call other functions.
	RunsCalls = "calls"
	// RunsImage: run container images.
	RunsImage = "image"
	// RunsModels: run the models of an attached server, and nothing else.
	RunsModels = "models"
)

// Meet reports whether a node with these labels has everything in need.
func (l *Labels) Meet(need *Labels) bool {
	if need.Arch != "" && need.Arch != l.Arch {
		return false
	}
	if a := need.Accelerator; a != "" && a != l.Accelerator && !strings.HasPrefix(l.Accelerator, a+"-") {
		return false
	}
	if slices.Contains(l.Runs, RunsModels) && !slices.Contains(need.Runs, RunsModels) {
		return false
	}
	return containsAll(l.Tags, need.Tags) && containsAll(l.Runs, need.Runs) && containsAll(l.Models, need.Models)
}

func containsAll(has, need []string) bool {
	for _, t := range need {
		if !slices.Contains(has, t) {
			return false
		}
	}
	return true
}

// Equal reports whether both have the same labels, with the lists in the same order.
func (l *Labels) Equal(o *Labels) bool {
	return l.Arch == o.Arch && l.Accelerator == o.Accelerator && slices.Equal(l.Tags, o.Tags) &&
		slices.Equal(l.Runs, o.Runs) && slices.Equal(l.Models, o.Models)
}

// IsZero reports whether there are no labels.
func (l Labels) IsZero() bool {
	return l.Arch == "" && l.Accelerator == "" && len(l.Tags) == 0 && len(l.Runs) == 0 && len(l.Models) == 0
}

// Clone returns a copy with sorted lists and without duplicates.
func (l *Labels) Clone() Labels {
	c := *l
	for _, list := range []*[]string{&c.Tags, &c.Runs, &c.Models} {
		*list = slices.Clone(*list)
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
	return c
}

// String returns text like "arch amd64, accelerator gpu-a100, tag ssd".
func (l *Labels) String() string {
	var s []string
	if l.Arch != "" {
		s = append(s, "arch "+l.Arch)
	}
	if l.Accelerator != "" {
		s = append(s, "accelerator "+l.Accelerator)
	}
	for _, t := range l.Tags {
		s = append(s, "tag "+t)
	}
	for _, r := range l.Runs {
		switch {
		case slices.Contains(Isolations, r):
			s = append(s, "isolation "+r)
		case r == NetworkOutbound:
			s = append(s, "a network for each function")
		case r == RunsImage:
			s = append(s, "support of container images")
		case r == RunsModels:
			s = append(s, "a model server")
		case r == RunsSecrets:
			s = append(s, "support of secrets")
		case r == RunsCalls:
			s = append(s, "support of calls between functions")
		case r == RunsWeb:
			s = append(s, "support of web servers")
		case r != RunsZip:
			s = append(s, "interpreter "+r)
		case len(l.Runs) == 1: // nodes with interpreters can unpack, too
			s = append(s, "support of zips")
		}
	}
	return strings.Join(s, ", ")
}

// Validate reports all errors at once.
func (l *Labels) Validate() error {
	var errs []error
	if l.Arch != "" {
		errs = append(errs, CheckName("arch", l.Arch))
	}
	if l.Accelerator != "" {
		errs = append(errs, CheckName("accelerator", l.Accelerator))
	}
	if n := max(len(l.Tags), len(l.Runs)); n > MaxTags {
		return errors.Join(append(errs, fmt.Errorf("%w: %d tags: want at most %d", ErrInvalid, n, MaxTags))...)
	}
	for _, t := range l.Tags {
		errs = append(errs, CheckName("tag", t))
	}
	for _, r := range l.Runs {
		errs = append(errs, CheckName("ability", r))
	}
	if len(l.Models) > MaxModels {
		return errors.Join(append(errs, fmt.Errorf("%w: %d models: want at most %d", ErrInvalid, len(l.Models),
			MaxModels))...)
	}
	for _, m := range l.Models {
		errs = append(errs, CheckModel(m))
	}
	return errors.Join(errs...)
}
