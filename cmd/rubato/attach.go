//go:build linux

package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/daemons"
)

// parseAttachments reads model servers. pflag cannot do it, since its errors would repeat a misplaced key.
func parseAttachments(servers []string) ([]daemons.Attachment, error) {
	list := make([]daemons.Attachment, len(servers))
	for i, s := range servers {
		if err := list[i].UnmarshalText([]byte(s)); err != nil {
			return nil, usage("attach: %v", err)
		}
	}
	return list, nil
}

// announceServers prints the state of each model server.
func announceServers(w io.Writer, nodes []zoneview.Node) {
	const indent, width, maxListed = "    ", 76, 12
	for i := range nodes {
		s := nodes[i].Server
		var models []string
		for _, m := range s.Models[:min(len(s.Models), maxListed)] {
			models = append(models, m.ID)
		}
		if more := len(s.Models) - len(models); more > 0 {
			models = append(models, fmt.Sprintf("and %d more", more))
		}
		state, details := s.Kind, strings.Join(models, ", ")
		switch {
		case s.Down != "":
			state, details = "down", "warning: "+s.Down+". It joins as soon as it responds."
			if strings.Contains(s.Down, "refused") {
				details += " Is it running? Ollama listens only on loopback unless OLLAMA_HOST=0.0.0.0 is set."
			}
		case nodes[i].Draining:
			details = "warning: it is drained. To undo that: rubato drain " + nodes[i].Name + " --undo"
		case len(models) == 0:
			details = `warning: it has no models yet. They appear by themselves, for example after "ollama pull".`
		}
		fmt.Fprintf(w, "  server %s %s (%s)\n", nodes[i].Name, s.URL, state)
		for _, line := range console.Wrap(details, width) {
			fmt.Fprintln(w, indent+line)
		}
	}
}

// firstChat returns a curl command that chats with a model of the servers, or "" if they have none. It prefers one that
// responds soon: loaded, or small.
func firstChat(gateway string, nodes []zoneview.Node) string {
	var models []api.ServedModel
	for i := range nodes {
		if !nodes[i].Draining {
			models = append(models, nodes[i].Server.Models...)
		}
	}
	if models = slices.DeleteFunc(models, embeds); len(models) == 0 {
		return ""
	}
	toLoad := func(m api.ServedModel) int {
		if m.Loaded {
			return 0
		}
		return m.MemoryMB
	}
	best := slices.MinFunc(models, func(a, b api.ServedModel) int { return cmp.Compare(toLoad(a), toLoad(b)) })
	name, _ := json.Marshal(best.ID) // a string cannot fail
	return fmt.Sprintf("  curl %s/v1/chat/completions -d '{\"model\": %s,\n"+
		"    \"messages\": [{\"role\": \"user\", \"content\": \"Hello\"}], \"max_tokens\": 50}'\n",
		gateway, strings.ReplaceAll(string(name), "'", `\u0027`))
}

// embeds guesses from its name whether a model only makes embeddings. Servers do not list that.
func embeds(m api.ServedModel) bool {
	return slices.ContainsFunc([]string{"embed", "minilm", "bge-", "e5-", "gte-", "paraphrase", "rerank"},
		func(word string) bool { return strings.Contains(m.Name, word) })
}
