// Command write encodes samples of messages, of the replicated log and of the learner's formats into a directory.
// record.sh runs it in the source tree of a release, so it may use only what all releases export. The script adds a
// file with the variable messages: a pointer to each struct of package wire.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/test/releases"
)

func main() {
	files := map[string][]byte{}
	writeMessages(files)
	writeLog(files, writeModel(files))
	for name, content := range files {
		check(os.WriteFile(filepath.Join(os.Args[1], name), content, 0o644))
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// writeMessages encodes each message twice: with all fields zero, and with all fields set.
func writeMessages(files map[string][]byte) {
	all := append(messages, &api.Digest{})
	for _, m := range all {
		zero := must(wire.Encode(m))
		releases.Fill(m)
		files["messages.txt"] = fmt.Appendf(files["messages.txt"], "%[1]v %[2]x\n%[1]v %[3]x\n",
			reflect.TypeOf(m).Elem(), zero, must(wire.Encode(m)))
	}
	for _, k := range releases.Keys(append(all, &catalog.Command{}, &catalog.Entry{})...) {
		files["keys.txt"] = fmt.Appendln(files["keys.txt"], k)
	}
}

// writeModel trains a learner, and returns the manifest of a shared model with its trees.
func writeModel(files map[string][]byte) []byte {
	l := must(learner.New(learner.DefaultConfig()))
	var out [1]api.Estimate
	for i := range 200 {
		req := api.Request{Function: "acme/thumb", Runtime: api.RuntimeProcess, InputBytes: 1 << (10 + i%10), Alpha: 0.05}
		cand := api.Candidate{Node: fmt.Sprint("n", i%3), Sandbox: api.SandboxWarm, Slots: 4}
		l.Snapshot().Estimate(&req, []api.Candidate{cand}, out[:])
		e := out[0]
		l.Learn(&api.Sample{RunMs: float64(20 + 10*(i%10)), Echo: api.Echo{
			Function: req.Function, Runtime: req.Runtime, Node: cand.Node, Sandbox: cand.Sandbox, Alpha: req.Alpha,
			InputBytes: req.InputBytes, Bins: e.Bins[:], SchemaEpoch: learner.SchemaEpoch, Grid: e.Grid, Mu: e.Mu,
			AveragesMu: e.AveragesMu, Sigma: e.Sigma, UpperMs: e.UpperMs, Source: e.Source, Propensity: 1,
		}})
		if i == 100 {
			l.Adopt(1, l.Export(1))
		}
	}
	tree, card := l.Export(1)[0], l.Scorecard()
	update := learner.Update{Zone: card.Zone, Trees: []learner.TreeInfo{tree.Info()}, Card: card}
	files["checkpoint"] = must(l.Checkpoint())
	files["tree"] = learner.EncodeTree(tree)
	files["scorecard"] = must(learner.EncodeScorecard(card))
	files["manifest"] = must(learner.EncodeManifest(learner.MergePool(learner.Manifest{}, []learner.Update{update}, 8)))
	return files["manifest"]
}

// commands are JSON, so that a release skips the fields that it lacks. It rejects the kinds that it lacks.
const commands = `
{"Kind": 5, "Tenant": "acme"}
{"Kind": 5, "Tenant": "gone"}
{"Kind": 6, "Tenant": "gone"}
{"Kind": 3, "Zone": {"name": "edge", "region": "city"}}
{"Kind": 3, "Zone": {"name": "core", "region": "valley"}}
{"Kind": 3, "Zone": {"name": "gone"}}
{"Kind": 4, "Name": "gone"}
{"Kind": 1, "RequestID": "r1", "Function": {FUNCTION, "name": "thumb", "env": {"A": "b"}, "min_warm": 1,
	"idempotent": true, "needs": {"arch": "arm64", "tags": ["ssd"]}, "objective": {"deadline": 1000000000, "share": 0.9}}}
{"Kind": 1, "Function": {FUNCTION, "name": "thumb", "package": "zip", "interpreter": "python3", "handler": "app.run",
	"layers": [{"artifact": "DIGEST", "bytes": 7, "name": "lib"}], "hold_memory": true, "description": "Thumbnails",
	"tags": {"team": "web"}, "isolated": true, "aws_settings": {"TracingConfig": "{}"},
	"http": {"public": true, "origins": ["https://example.com"], "caller_headers": ["X-User"]}}}
{"Kind": 1, "Function": {FUNCTION, "name": "shop", "package": "zip", "web": {"command": "./serve", "port": 8080},
	"concurrency": 20}}
{"Kind": 1, "Function": {FUNCTION, "name": "gone"}}
{"Kind": 2, "Tenant": "acme", "Name": "gone"}
{"Kind": 9, "Shares": [{"class": "*", "from": "edge", "to": "core", "permille": 250}]}
{"Kind": 10, "Policy": {"edge": "least-loaded"}}
{"Kind": 11, "Tenant": "acme", "Name": "shop"}
{"Kind": 12, "Tenant": "acme", "Name": "shop", "Target": 1}
{"Kind": 13, "Tenant": "acme", "Name": "thumb", "Alias": {"name": "live", "version": 1}}
{"Kind": 13, "Tenant": "acme", "Name": "thumb", "Alias": {"name": "gone", "version": 2}}
{"Kind": 14, "Tenant": "acme", "Name": "thumb", "Alias": {"name": "gone"}}
{"Kind": 1, "Function": {FUNCTION, "name": "crm", "affinity_from": "path:1", "no_sketch": true, "named": ["arch"],
	"s3": "minio", "secrets": {"PASSWORD": "db"}, "app": "office"}}
{"Kind": 15, "Tenant": "acme", "Name": "crm", "Controls": {"max_running": 2}}
{"Kind": 16, "Tenant": "acme", "Name": "crm", "Controls": {"async": {"retries": 3, "on_failure": "thumb"}}}
{"Kind": 17, "Resource": {"kind": "secret", "tenant": "acme", "name": "db",
	"secret": {"ciphertext": "c2VhbGVk", "key_id": "k1"}}}
{"Kind": 17, "Resource": {"kind": "schedule", "tenant": "acme", "name": "nightly",
	"schedule": {"cron": "0 3 * * *", "time_zone": "Europe/Oslo", "function": "crm", "zone": "edge"}}}
{"Kind": 1, "Function": {FUNCTION, "name": "caller", "path_prefix": true, "no_prewarm": true, "calls": ["crm"]}}
{"Kind": 18, "Tenant": "acme", "Name": "nightly"}
{"Kind": 19, "Tenant": "acme", "Name": "nightly", "Target": 1800000000000}
{"Kind": 18, "Tenant": "acme", "Name": "nightly"}
{"Kind": 1, "If": {}, "Function": {FUNCTION, "name": "routed", "http_routes": ["GET /items/{id}"], "event_format": "1.0"}}
{"Kind": 20, "Tenant": "acme", "Name": "thumb", "Controls": {"private": true}, STAMP}
{"Kind": 21, "Tenant": "acme", "Name": "thumb"}
{"Kind": 22, "Resource": {"kind": "tenant", "tenant": "acme", "name": "acme",
	"account": {"state": "active", "limits": {"max_running": 5, "zones": ["edge"]}}}}
{"Kind": 22, "Resource": {"kind": "issuer", "name": "ci", "issuer": {"url": "https://example.com",
	"audience": "rubato", "rules": [{"claims": {"repository": "acme/shop"}, "tenant": "acme", "role": "deploy"}]}}}
{"Kind": 3, "Zone": {"name": "closed"}}
{"Kind": 24, "Name": "closed"}
{"Kind": 25, "Records": [{"tenant": "acme", "action": "drain", "name": "n1"}], STAMP}
{"Kind": 26, "Records": [{"unix_ms": 1700000000000, "revision": 1, "action": "drain", "name": "n2"}], STAMP}
{"Kind": 17, "Resource": {"kind": "source", "tenant": "acme", "name": "readings",
	"source": {"broker": "plant", "topics": ["sensors/+"], "function": "crm", "zone": "edge", "id": "aaaaaaaa"}}}
{"Kind": 27, "Tenant": "acme", "Name": "readings"}
{"Kind": 28, "Tenant": "acme", "Name": "readings"}
{"Kind": 1, "Function": {FUNCTION, "name": "hook", "no_replace": true, "event_headers": ["X-GitHub-Event"]}}
{"Kind": 2, "Tenant": "acme", "Name": "caller", "If": {"Version": 1}}
{"Kind": 17, "Resource": {"kind": "source", "tenant": "acme", "name": "orders", "source": {"broker": "plant",
	"topics": ["orders"], "function": "crm", "zone": "edge", "id": "bbbbbbbb", "retry_for": "5m"}}}
{"Kind": 22, "Resource": {"kind": "site", "name": "shop", "site": {"zones": ["shop"], "tenants": ["acme"],
	"account": "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"}}}
{"Kind": 22, "Resource": {"kind": "revocation", "name": "2779608ab7536f9358f4ab6248eef73c",
	"revocation": {"machine": "m1", "before_ms": 1700000000000}}}
{"Kind": 1, "EagerIfNew": true, "Function": {FUNCTION, "name": "till", "sites": ["shop-*"]}}
{"Kind": 1, "KeepEarlier": true, "Function": {FUNCTION, "name": "till", "sites": ["shop-*"]}}
{"Kind": 13, "Tenant": "acme", "Name": "till", "Alias": {"name": "live", "version": 2, "sticky": true}}
{"Kind": 29, "Tenant": "acme", "Name": "hook", "Controls": {"eager_forwarding": true}}
{"Kind": 1, "Function": {FUNCTION, "name": "till", "sites": ["shop-*"]}, "Plan": {"bake_ms": 60000,
	"waves": [{"name": "first", "zones": ["shop-1"]}, {"name": "second", "zones": ["shop-2"]}, {"name": "100%"}]}}
{"Kind": 30, "Tenant": "acme", "Name": "till", "Step": {"action": "widen", "candidate": 3, "wave": 2}}
{"Kind": 3, "Zone": {"name": "shop", "generation": 2}}
{"Kind": 17, "Resource": {"kind": "schedule", "tenant": "acme", "name": "closing",
	"schedule": {"cron": "0 22 * * *", "function": "till", "zone": "shop-*", "repeat_ticks": true}}}
{"Kind": 1, "Marks": ["finish-abandoned"], "Function": {FUNCTION, "name": "embed", "package": "zip",
	"web": {"command": "./serve", "port": 8080}, "concurrency": 32, "batching": true}}
{"Kind": 31, "Tenant": "acme", "Name": "hook", "Marks": ["forward-first-calls"],
	"Controls": {"forward_first_calls": true}}
{"Kind": 32, "Target": 1800000000000}
{"Kind": 33}
{"Kind": 1, "Target": 7, "Function": {FUNCTION, "name": "restored"}}
`

// writeLog encodes a command of each kind, and a snapshot of the catalog after them.
func writeLog(files map[string][]byte, manifest []byte) {
	text := strings.ReplaceAll(commands, "FUNCTION", `"tenant": "acme", "runtime": "process", "artifact": "DIGEST",
		"artifact_bytes": 9, "memory_mb": 128, "timeout": 30000000000`)
	text = strings.ReplaceAll(text, "DIGEST", strings.Repeat("a", 64))
	text = strings.ReplaceAll(text, "STAMP", `"Stamp": {"UnixMs": 1800000000000, "Author": "ci", "Verified": true}`)
	var all []catalog.Command
	for dec := json.NewDecoder(strings.NewReader(text)); dec.More(); {
		var cmd catalog.Command
		check(dec.Decode(&cmd))
		if !strings.HasPrefix(cmd.Kind.String(), "kind(") {
			all = append(all, cmd)
		}
	}
	for parent := range uint64(2) {
		pool := &catalog.Pool{Parent: parent, Digest: catalog.DigestOf(manifest), Manifest: manifest}
		all = append(all, catalog.Command{Kind: catalog.PutPool, Pool: pool})
	}
	all = append(all, catalog.Command{Kind: catalog.RollbackPool, Pool: &catalog.Pool{Parent: 2}, Target: 1})

	c := catalog.New()
	for i, cmd := range all {
		entry := must(catalog.EncodeCommand(cmd))
		if err := must(c.ApplyEncoded(uint64(i+1), entry)).Err(); err != nil {
			panic(fmt.Sprint(cmd, ": ", err))
		}
		files["log.txt"] = fmt.Appendf(files["log.txt"], "%v %x\n", cmd.Kind, entry)
	}
	var snapshot bytes.Buffer
	must(c.Snapshot().WriteTo(&snapshot))
	files["snapshot"] = snapshot.Bytes()
}
