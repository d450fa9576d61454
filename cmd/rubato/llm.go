package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

func newLLM(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "llm", Short: "Show attached model servers, their models and the queue", Args: cobra.NoArgs,
		Long: `Show the model servers of all zones, such as Ollama or vLLM, which models are loaded where, and
the calls that wait. Without an operator token, list only the models that you can call. Columns include:

  MEMORY             of loaded and loading models, and the server's total:
                     unknown (?) or estimated (~) without attach.memory_mb
  PARALLEL           calls that one model runs at once on the server
  CALLS              running calls
  TOKENS/S           estimated output of all running calls
  CONTEXT            tokens that one call can have, if the server reports it
  TOKENS/S PER CALL  recent output rate of the model on that server
  INPUT TOKENS       of a tenant's calls, since the servers' nodes have started

A model is loaded, loading or available. The next call or "rubato prewarm MODEL" loads an available one. A
server that has failed a model's calls is ejected for a while: they go to the other servers.

For the scheduler's predictor, see "rubato model".`,
		Example: "  rubato llm\n  rubato llm -o json",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, _ []string) error {
			var v admin.LLMView
			err := c.Look(ctx, "llm", &v)
			switch e, _ := errors.AsType[*client.Error](err); {
			case e != nil && e.Status == http.StatusForbidden:
				return g.listModels(ctx, cmd, c)
			case err != nil:
				return err
			case g.output == "json":
				return writeJSON(cmd.OutOrStdout(), v)
			}
			err = printLLM(cmd.OutOrStdout(), &v.ModelServers)
			if len(v.Missing) > 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "servers may be missing: no response from %s\n", strings.Join(v.Missing, ", "))
			}
			if v.More > 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "servers not listed: %d (rubato nodes lists all)\n", v.More)
			}
			return err
		}),
	}
}

// modelInstead returns the function of the model with this name, after a request for a function of the name has
// failed with err because there is none.
func modelInstead(ctx context.Context, c *client.Client, name string, err error) (function string, ok bool) {
	if !errors.Is(err, api.ErrNotFound) && !errors.Is(err, api.ErrInvalid) {
		return "", false
	}
	if _, err := c.Function(ctx, name); err == nil {
		return "", false
	}
	f, _ := c.Function(ctx, api.ModelFunction(name)) // without it, the caller reports err
	return f.Name, f.Model != ""
}

// versionsOf lists the versions of a function. It rejects a model, by its own name or by that of its function.
func versionsOf(ctx context.Context, c *client.Client, name string) ([]client.Function, error) {
	known, err := c.Versions(ctx, name)
	if _, ok := modelInstead(ctx, c, name, err); ok || len(known) > 0 && known[0].Model != "" {
		return nil, fmt.Errorf("%s is a model, which has no versions: its servers decide which weights it has "+
			"(rubato llm lists them)", name)
	}
	return known, err
}

// listModels prints the models that a tenant can call.
func (g *globals) listModels(ctx context.Context, cmd *cobra.Command, c *client.Client) error {
	names, err := c.Models(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "servers and queues require an operator token")
	return show(cmd, g.output, map[string]any{"models": names}, "MODEL", func(row func(...any)) {
		for _, name := range names {
			row(name)
		}
	})
}

const noServers = `No model server is attached. To attach Ollama or an OpenAI-compatible server:

  rubato up --attach http://gpu1:11434 --attach http://gpu2:11434

For an installed cluster, see docs/guides/models.md.
`

func printLLM(w io.Writer, v *zoneview.ModelServers) error {
	if len(v.Servers) == 0 {
		_, err := io.WriteString(w, noServers)
		return err
	}
	err := table(w, "SERVER\tZONE\tSTATE\tKIND\tMEMORY\tPARALLEL\tCALLS\tTOKENS/S", func(row func(...any)) {
		for i := range v.Servers {
			s := &v.Servers[i]
			if s.Down != "" || s.State == zoneview.NodeLost {
				row(s.Node, s.Zone, s.State, cmp.Or(s.Kind, "-"), "-", "-", "-", "-")
				continue
			}
			rate := fmt.Sprintf("%.0f", s.TokensPerS)
			if s.Running > 0 && s.TokensPerS == 0 { // not measured yet
				rate = "-"
			}
			row(s.Node, s.Zone, s.State, s.Kind, serverMemory(s), s.Parallel, s.Running, rate)
		}
	})
	for i := range v.Servers {
		if s := &v.Servers[i]; s.Down != "" {
			fmt.Fprintf(w, "\n%s (%s) is down: %s\n", s.Node, s.URL, strings.Join(strings.Fields(s.Down), " "))
		}
	}
	fmt.Fprintln(w)
	return errors.Join(err, printModels(w, v.Servers), printUsage(w, v.Servers), printQueues(w, v.Queues))
}

// modelRow is a model on one server, or on several that have neither loaded nor measured it.
type modelRow struct {
	zoneview.ModelOnServer
	servers []string
}

// modelRows returns the rows of all models, by name, and for each the fastest loaded copy first.
func modelRows(servers []zoneview.Server) (rows []modelRow) {
	unused := map[string]int{} // index of a model's shared row
	for i := range servers {
		name := servers[i].Node
		if slices.ContainsFunc(servers, func(o zoneview.Server) bool {
			return o.Node == name && o.Zone != servers[i].Zone
		}) {
			name = servers[i].Zone + "/" + name
		}
		for _, m := range servers[i].Models {
			if m.State == zoneview.ModelAvailable && m.TokensPerS == 0 && m.EjectedForMs == 0 {
				if at, ok := unused[m.Name]; ok {
					rows[at].servers = append(rows[at].servers, name)
					rows[at].Context = api.ShorterContext(rows[at].Context, m.Context)
					continue
				}
				unused[m.Name] = len(rows)
			}
			rows = append(rows, modelRow{m, []string{name}})
		}
	}
	states := []string{zoneview.ModelLoaded, zoneview.ModelLoading, zoneview.ModelAvailable}
	slices.SortStableFunc(rows, func(a, b modelRow) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), slices.Index(states, a.State)-slices.Index(states, b.State),
			cmp.Compare(b.TokensPerS, a.TokensPerS))
	})
	return rows
}

// maxNamedServers is how many servers a row names. Of more, it has only their number.
const maxNamedServers = 2

func printModels(w io.Writer, servers []zoneview.Server) error {
	rows := modelRows(servers)
	if len(rows) == 0 {
		_, err := fmt.Fprintln(w, `No server lists a model. With Ollama, run "ollama pull MODEL" on its machine.`)
		return err
	}
	return table(w, "MODEL\tSERVER\tSTATE\tMEMORY\tCONTEXT\tCALLS\tTOKENS/S PER CALL", func(row func(...any)) {
		for _, m := range rows {
			where, length, rate := strings.Join(m.servers, ", "), "-", "-"
			if len(m.servers) > maxNamedServers {
				where = fmt.Sprintf("%d servers", len(m.servers))
			}
			if m.TokensPerS > 0 {
				rate = fmt.Sprintf("%.1f", m.TokensPerS)
			}
			if m.Context > 0 {
				length = fmt.Sprint(m.Context)
			}
			if m.EjectedForMs > 0 {
				m.State += fmt.Sprintf(", ejected for %.0f s", math.Ceil(m.EjectedForMs/1000))
			}
			amount, unit := inUnitOf(m.MemoryMB, m.MemoryMB)
			row(m.Name, where, m.State, amount+" "+unit, length, m.Running, rate)
		}
	})
}

// printUsage sums the tokens of all servers.
func printUsage(w io.Writer, servers []zoneview.Server) error {
	sums := map[[2]string][2]int64{}
	for i := range servers {
		for _, u := range servers[i].Usage {
			key := [2]string{u.Tenant, u.Model}
			sums[key] = [2]int64{sums[key][0] + u.InputTokens, sums[key][1] + u.OutputTokens}
		}
	}
	if len(sums) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return table(w, "TENANT\tMODEL\tINPUT TOKENS\tOUTPUT TOKENS", func(row func(...any)) {
		byName := func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }
		for _, key := range slices.SortedFunc(maps.Keys(sums), byName) {
			row(key[0], key[1], sums[key][0], sums[key][1])
		}
	})
}

func printQueues(w io.Writer, queues []zoneview.ModelQueue) error {
	fmt.Fprintln(w)
	if len(queues) == 0 {
		_, err := fmt.Fprintln(w, "No calls are waiting.")
		return err
	}
	return table(w, "MODEL\tZONE\tWAITING\tLONGEST WAIT", func(row func(...any)) {
		for _, q := range queues {
			row(q.Model, q.Zone, q.Waiting, time.Duration(q.LongestWaitMs*1e6).Round(100*time.Millisecond))
		}
	})
}

// serverMemory formats the used and the total memory of a server, like "9.5/24.0 GB".
func serverMemory(s *zoneview.Server) string {
	used, unit := inUnitOf(s.MemoryUsedMB, s.MemoryMB)
	total, _ := inUnitOf(s.MemoryMB, s.MemoryMB)
	switch s.MemoryBasis {
	case api.MemoryUnknown:
		total = "?"
	case api.MemoryEstimated:
		total = "~" + total
	}
	return used + "/" + total + " " + unit
}

// inUnitOf formats mb in the unit that suits ofMB.
func inUnitOf(mb, ofMB int) (amount, unit string) {
	if ofMB < 1024 {
		return fmt.Sprint(mb), "MB"
	}
	return fmt.Sprintf("%.1f", float64(mb)/1024), "GB"
}
