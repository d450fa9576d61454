package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

func shopSource(zones ...api.SourceStatus) *client.Source {
	return &client.Source{Name: "s", Zones: zones,
		Broker: "shop", Topics: []string{"a,b", "c"}, Function: "f", Zone: api.AllZones}
}

func TestASourceRowSumsItsZones(t *testing.T) {
	t.Parallel()
	running := api.SourceStatus{State: api.SourceRunning, Lag: 3, Rate: 1.5, LastError: "old", LastErrorMs: 1}
	failing := api.SourceStatus{State: api.SourceBackoff, Lag: 4, LastError: "new\n\x1b[2J", LastErrorMs: 2}
	silent := api.SourceStatus{State: api.SourceUnknown, Lag: -1}
	wordy := api.SourceStatus{State: "future", LastError: strings.Repeat("é", 100)}
	for want, s := range map[string]*client.Source{
		`running 6 3.0/s \w+ ago: old`:                     shopSource(running, running),
		`backoff \(1 of 3\) 7\+ 1.5/s \w+ ago: new \[2J`:   shopSource(failing, silent, running),
		`unknown \? \? -`:                                  shopSource(silent),
		`future \(1 of 2\) 0\+ 0.0/s \w+ ago: é{30,50}...`: shopSource(silent, wordy),
	} {
		if got := fmt.Sprintln(sourceRow(s)...); !regexp.MustCompile(`^s shop a,b c f all ` + want + "\n$").MatchString(got) {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

func TestProblemsOfManyZonesAreCounted(t *testing.T) {
	t.Parallel()
	down := api.SourceStatus{Zone: "a", Problem: "down\nwarning: forged"}
	var out strings.Builder
	printProblems(&out, shopSource(api.SourceStatus{Zone: "fine"}, down, down, down), 1)
	const want = "warning: source s in zone a: down warning: forged\n" +
		"warning: source s has problems in 2 more of its zones: rubato source show s\n"
	if out.String() != want {
		t.Errorf("got %q", out.String())
	}
}

func TestRemovingASourceCountsWhatWaited(t *testing.T) {
	t.Parallel()
	brokers := []api.Broker{
		{Name: "other", Zone: "a", Kind: "nats"}, {Name: "shop", Zone: "a", Kind: "mqtt"},
		{Name: "shop", Zone: "b", Kind: "kafka"},
	}
	for want, zones := range map[string][]api.SourceStatus{
		"No message was waiting.": {{Zone: "a"}},
		"Discarded 1 message that waited. Left 7 messages undelivered at the broker.": {
			{Zone: "a", Lag: 1}, {Zone: "b", Lag: 7},
		},
		"The number of waiting messages is unknown in 3 of its zones.": {
			{Zone: "a", State: api.SourceDisconnected}, {Zone: "b", Lag: -1}, {Zone: "c", Lag: 5},
		},
	} {
		if got := countRemoved(shopSource(zones...), brokers).String(); got != "Removed source s. "+want+"\n" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
