package releases

import (
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// messages has every struct that a release has encoded with package wire.
var messages = []any{
	&api.Digest{}, &wire.Ack{}, &wire.Announce{}, &wire.Response{}, &wire.Batch{}, &wire.Cancel{}, &wire.CatalogChanges{},
	&wire.CatalogPull{}, &wire.Checkpoint{}, &wire.HealthCheck{}, &wire.Completion{}, &wire.Control{}, &wire.Drain{},
	&wire.EndedReport{}, &wire.Flush{}, &wire.Grant{}, &wire.Heartbeat{}, &wire.Hello{}, &wire.Invoke{}, &wire.Kept{},
	&wire.LogLine{}, &wire.Logs{}, &wire.LogsPull{}, &wire.ModelUpdate{}, &wire.Objects{}, &wire.ObjectsPull{},
	&wire.Chunk{}, &wire.ProfilePull{}, &wire.Pull{}, &wire.Query{}, &wire.QueryReply{}, &wire.Record{}, &wire.Rejection{},
	&wire.Rejections{}, &wire.Remark{}, &wire.Reply{}, &wire.Retire{}, &wire.Run{}, &wire.RunningReport{},
	&wire.SandboxReport{}, &wire.Timing{},
	&wire.Activity{}, &wire.CallSummary{}, &wire.Deny{}, &wire.FunctionTally{}, &wire.S3Store{}, &wire.Tally{},
	&wire.NestedBody{}, &wire.NestedProbe{}, &wire.NestedRequest{}, &wire.NestedResponse{},
	&wire.LogFilter{}, &wire.LogPage{},
	&wire.Sandboxes{}, &wire.SandboxesPull{},
	&wire.Deletion{}, &wire.Ping{}, &wire.Purge{}, &wire.Receipt{}, &wire.Sandbox{}, &wire.Saved{}, &wire.StreamUse{},
	&wire.VersionTally{},
	&wire.Download{}, &wire.DownloadReport{}, &wire.Frame{}, &wire.ObjectReply{}, &wire.ObjectRequest{}, &wire.Peer{},
	&wire.Permit{},
	&wire.Proof{}, &wire.Proofs{},
}

// retired lists the keys that a release has and this version does not send. They must never be used again.
var retired = map[string][]string{
	"wire.Response":  {"en"},
	"wire.Grant":     {"m"},
	"wire.Hello":     {"md", "s", "u"},
	"wire.Heartbeat": {"jo", "stg"},
	"api.Digest":     {"fd", "ps"},
	"wire.Record":    {"ad", "av", "rg"},
	"wire.Run":       {"ka"},
}

// renamed turns the names of structs and fields in the samples into today's. Add a pair only if it means the same.
var renamed = strings.NewReplacer(
	"wire.Invoke s Since", "wire.Invoke s Leader",
	"wire.Piece", "wire.Chunk",
	"wire.Answer", "wire.Response",
	" Answer ", " Response ",
	" rf Refused ", " rf Rejected ",
	"Checkup", "HealthCheck",
	"wire.Refusal", "wire.Rejection",
	" td Told ", " td CompletionSeq ",
)

// eachRelease runs f for the directory of each release.
func eachRelease(t *testing.T, f func(t *testing.T, dir string)) {
	t.Helper()
	files, err := filepath.Glob("testdata/*/keys.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no samples: %v", err)
	}
	for _, file := range files {
		dir := filepath.Dir(file)
		t.Run(filepath.Base(dir), func(t *testing.T) {
			t.Parallel()
			f(t, dir)
		})
	}
}

func read(t *testing.T, dir, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// sample is a line of messages.txt or log.txt.
type sample struct {
	name string
	data []byte
}

func samples(t *testing.T, dir, file string) (all []sample) {
	t.Helper()
	for line := range strings.Lines(renamed.Replace(string(read(t, dir, file)))) {
		name, digits, _ := strings.Cut(strings.TrimSpace(line), " ")
		data, err := hex.DecodeString(digits)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, sample{name, data})
	}
	return all
}

func releasedKeys(t *testing.T, dir string) (keys []Key) {
	t.Helper()
	for line := range strings.Lines(renamed.Replace(string(read(t, dir, "keys.txt")))) {
		var k Key
		if _, err := fmt.Sscan(line, &k.Struct, &k.Name, &k.Field, &k.Type); err != nil {
			t.Fatal(err)
		}
		keys = append(keys, k)
	}
	return keys
}

// Each message of each release is decoded, and encoded again without losing a value.
func TestMessagesAreDecoded(t *testing.T) {
	types := map[string]reflect.Type{}
	for _, m := range messages {
		types[reflect.TypeOf(m).Elem().String()] = reflect.TypeOf(m).Elem()
	}
	eachRelease(t, func(t *testing.T, dir string) {
		typeOf := map[[2]string]string{}
		for _, k := range releasedKeys(t, dir) {
			typeOf[[2]string{k.Struct, k.Name}] = k.Type
		}
		for _, s := range samples(t, dir, "messages.txt") {
			if types[s.name] == nil {
				t.Fatalf("%s is missing in the list of messages", s.name)
			}
			m := reflect.New(types[s.name]).Interface()
			if err := wire.Decode(s.data, m); err != nil {
				t.Errorf("%s: %v", s.name, err)
				continue
			}
			again, err := wire.Encode(m)
			if err != nil {
				t.Fatal(err)
			}
			for _, loss := range lost(typeOf, s.name, untyped(t, s.data), untyped(t, again)) {
				t.Errorf("%s%s", s.name, loss)
			}
		}
	})
}

func untyped(t *testing.T, message []byte) (v any) {
	t.Helper()
	if err := msgpack.Unmarshal(message[1:], &v); err != nil {
		t.Fatal(err)
	}
	return v
}

// lost returns the values in sent that got lacks, except those of retired keys. typ is the Key.Type of both.
func lost(typeOf map[[2]string]string, typ string, sent, got any) (losses []string) {
	descend := func(step any, typ string, sent, got any) {
		for _, loss := range lost(typeOf, typ, sent, got) {
			losses = append(losses, fmt.Sprint(".", step, loss))
		}
	}
	switch sent := sent.(type) {
	case nil:
	case map[string]any:
		got, _ := got.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(sent)) {
			if value, isMap := strings.CutPrefix(typ, "map[string]"); isMap {
				descend(key, value, sent[key], got[key])
			} else if !slices.Contains(retired[typ], key) {
				descend(key, typeOf[[2]string{typ, key}], sent[key], got[key])
			}
		}
	case []any:
		got, _ := got.([]any)
		if len(got) != len(sent) {
			return []string{fmt.Sprintf(": sent %v, got %v", sent, got)}
		}
		for i := range sent {
			descend(i, strings.TrimPrefix(typ, "[]"), sent[i], got[i])
		}
	default:
		if omitted := got == nil && reflect.ValueOf(sent).IsZero(); !omitted && !reflect.DeepEqual(sent, got) {
			return []string{fmt.Sprintf(": sent %v, got %v", sent, got)}
		}
	}
	return losses
}

// Every key of a release keeps its type and meaning, or is retired for good. So releases read today's messages, too.
func TestKeysAreNeverReused(t *testing.T) {
	today := Keys(append(slices.Clone(messages), &catalog.Command{}, &catalog.Entry{})...)
	eachRelease(t, func(t *testing.T, dir string) {
		for _, problem := range reused(releasedKeys(t, dir), today) {
			t.Error(problem)
		}
	})
}

func reused(released, today []Key) (problems []string) {
	for _, was := range released {
		i := slices.IndexFunc(today, func(k Key) bool { return k.Struct == was.Struct && k.Name == was.Name })
		var problem string
		switch isRetired := slices.Contains(retired[was.Struct], was.Name); {
		case i < 0 && isRetired:
			continue
		case i < 0:
			problem = "is gone: add it to retired"
		case isRetired:
			problem = "is retired, but " + today[i].Field + " uses it: choose a new key"
		case today[i].Type != was.Type:
			problem = "has the type " + today[i].Type + " now: choose a new key, and retire this one"
		case today[i].Field != was.Field:
			problem = "is " + today[i].Field + " now: choose a new key, or add it to renamed if it means the same"
		default:
			continue
		}
		problems = append(problems, fmt.Sprintf("%q %s", was, problem))
	}
	return problems
}

func TestReuseIsFound(t *testing.T) {
	epoch := Key{"wire.Hello", "e", "Epoch", "api.Epoch"}
	for want, c := range map[string]struct{ was, is Key }{
		"is gone":           {epoch, Key{"wire.Hello", "x", "Epoch", "api.Epoch"}},
		"has the type bool": {epoch, Key{"wire.Hello", "e", "Epoch", "bool"}},
		"is Since now":      {epoch, Key{"wire.Hello", "e", "Since", "api.Epoch"}},
		"is retired":        {Key{"wire.Response", "en", "Ending", "bool"}, Key{"wire.Response", "en", "Ending", "bool"}},
	} {
		if got := reused([]Key{c.was}, []Key{c.is}); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%v became %v: got %q, want %q", c.was, c.is, got, want)
		}
	}
}
