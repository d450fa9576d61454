package layouts

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
)

// step is a command or a request. The user acts once, through the gateway that the round is about. At the places in
// looks, the command is repeated until its output matches. A named group of want becomes a variable.
type step struct{ looks, command, want string }

const (
	acts   = ""
	here   = "$AT"
	others = "us shop"
)

// prepare creates what all rounds use, and shows each view of all zones.
var prepare = []step{
	{acts, "deploy steady good --anywhere=false", ""},
	{acts, "deploy failing failing --anywhere=false", ""},
	{acts, "deploy slow slow --anywhere=false", ""},
	{acts, "async failing --retries 0", ""},
	{acts, "limit steady 50", ""},
	{acts, "schedule add at-shop @daily --function steady --zone shop", ""},
	{acts, "source add at-shop --broker plant --topic events.a --function steady --zone shop", ""},
	{acts, "schedule add at-eu @daily --function steady", ""},
	{acts, "source add at-eu --broker plant --topic events.b --function steady", ""},
	{others, "invoke steady", "good"},
	{here, "logs steady", `(?s)us.*shop`},
	{here, "GET /v1/models", "tiny"},
	{acts, "GET /v1/models/tiny", ""},
	{acts, "functions steady", ""},
	{acts, "GET /v1/schedules/at-shop", ""},
	{acts, "GET /v1/sources/at-shop", ""},
	{acts, "schedule list", "at-shop"},
	{acts, "source list", "at-shop"},
	{acts, "source brokers", "plant"},
	{here, "usage", "zone shop"},
	{acts, "tenants", "main"},
	{acts, "zones", "shop"},
	{acts, "llm", "tiny"},
	{acts, "GET /v1/functions/steady/logs", ""},
	{acts, "GET /v1/functions/steady/sandboxes", "shop"},
	{acts, "GET /v1/functions/steady/hour", ""},
	{acts, "versions steady --zones", "shop"},
	{acts, "GET /v1/platforms", "shop"},
	{acts, "GET /v1/edge-zones", "shop"},
	{acts, "GET /v1/activity", "shop"},
	{acts, "GET /v1/activity/calls", "shop"},
	{acts, "GET /v1/machines", "shop"},
	{acts, "GET /v1/identity", "main"},
	{here, "DELETE /v1/zones/us", "is connected"},
}

// changes run through a region and through the hub. The table repeats them at the joined site.
var changes = []step{
	{acts, "deploy f$AT good --anywhere=false", ""},
	{others, "invoke f$AT", "good"},
	{acts, "deploy f$AT bad", ""},
	{others, "invoke f$AT", "bad"},
	{acts, "deploy f$AT bad --only-zone shop", ""},
	{"us", "invoke f$AT -v", "shop"},
	{acts, "rollback f$AT", ""},
	{acts, "rollback f$AT --to 1", ""},
	{others, "invoke f$AT", "good"},
	{acts, `PUT /v1/functions/f$AT?keep=true {"rollout":{"waves":[{"zones":["shop"]},{}]}}`, ""},
	{others, "rollout", "f$AT"},
	{acts, "rollout f$AT --promote", "in_progress"},
	{acts, "rollback f$AT", "aborted"},
	{acts, "publish f$AT 4", ""},
	{acts, "alias f$AT live 4", ""},
	{others, "invoke f$AT:live", "bad"},
	{acts, "alias f$AT live --delete", ""},
	{acts, "publish f$AT 4 --undo", ""},
	{acts, "limit f$AT 5", ""},
	{others, "limit f$AT", "5"},
	{acts, "limit f$AT none", ""},
	{acts, "private f$AT", ""},
	{acts, "private f$AT --undo", ""},
	{acts, "restart f$AT", ""},
	{acts, "async f$AT --retries 1", ""},
	{acts, "DELETE /v1/functions/f$AT/async", ""},
	{acts, "PUT /v1/functions/f$AT/anywhere", ""},
	{others, "functions f$AT", "Runs anywhere"},
	{acts, "DELETE /v1/functions/f$AT/anywhere", ""},
	{acts, "DELETE /v1/functions/f$AT/eager-forwarding", ""},
	{acts, "PUT /v1/functions/f$AT/eager-forwarding", ""},
	{acts, "DELETE /v1/functions/f$AT/finish-abandoned", ""},
	{acts, "PUT /v1/functions/f$AT/finish-abandoned", ""},
	{acts, "DELETE /v1/functions/f$AT/forward-first-calls", ""},
	{acts, "PUT /v1/functions/f$AT/forward-first-calls", ""},

	{acts, "secret set WORD --file word.txt", ""},
	{acts, "secret list", "WORD"},
	{acts, "deploy f$AT secret$AT --secret WORD", ""},
	{others, "invoke f$AT", "sesame"},

	{acts, "schedule add s @daily --function f$AT --zone us", ""},
	{acts, "schedule pause s", ""},
	{others, "schedule list", "paused"},
	{acts, "schedule resume s", ""},
	{acts, "schedule delete s", ""},
	{acts, "source add s --broker plant --topic events.c --function f$AT --zone us", ""},
	{acts, "source pause s", ""},
	{"us", "source list", "paused"},
	{acts, "source resume s", ""},
	{acts, "source delete s", ""},
	{acts, "delete f$AT", ""},
	{others, "invoke f$AT", "not found"},
	{acts, "secret delete WORD", ""},

	{acts, "apply -f good.yaml", ""},
	{"us", "apply -f bad.yaml", ""},
	{"shop", "invoke till", "bad"},
	{acts, "rollback --app store", ""},
	{others, "invoke till", "good"},

	{acts, "token create t$AT --tenant main --role call -o json", `(?P<TOKEN>rubato_\w+)`},
	{others, "invoke steady --token $TOKEN", "good"},
	{acts, "token list", "t$AT"},
	{acts, "token revoke t$AT --tenant main", ""},
	{others, "invoke steady --token $TOKEN", "revoked"},
	{acts, "issuer set ci --url $ISSUER --audience rubato --rule main:read:sub=ci", ""},
	{acts, "issuer list", "ci"},
	{acts, "issuer remove ci", ""},
	{acts, "GET /v1/tenants/main", ""},
	{acts, "tenant create t$AT", ""},
	{acts, "tenant list", "t$AT"},
	{acts, "tenant set t$AT --max-running 3", ""},
	{acts, "tenant suspend t$AT", ""},
	{"us", "tenant list", "suspended"},
	{acts, "tenant resume t$AT", ""},
	{acts, "DELETE /v1/tenants/t$AT", ""},
	{acts, "GET /v1/sites", `"shop":(?P<SITE>\{.*?\})`},
	{acts, "PUT /v1/sites/shop $SITE", ""},
	{acts, `POST /v1/revocations {"machine": "stolen", "keys": ["$KEY"]}`, ""},
	{acts, "audit", "t$AT"},
}

// local runs at each place. $ZONE is the place's zone, or at the hub that of a region, and has a node of that name.
var local = []step{
	{here, "invoke steady", "good"},
	{acts, "put in$AT word.txt", ""},
	{acts, "objects", `in$AT`},
	{acts, "get in$AT", "sesame"},
	{acts, "rm in$AT", ""},
	{acts, "invoke steady --async", `(?P<ID>\w{26})`},
	{here, "result $ID", "good"},
	{acts, "explain $ID", ""},
	{acts, "invoke slow --async", `(?P<ID>\w{26})`},
	{here, "queue --function slow", "$ID"},
	{acts, "cancel $ID", ""},
	{acts, "cancel --function slow", "canceled"},
	{acts, `POST /v1/functions/slow/map?then=steady {}`, `"id":"(?P<ID>\w{26})"`},
	{here, "group $ID", "running"},
	{acts, "cancel --group $ID", "canceled"},
	{acts, `POST /v1/functions/steady/s3-events {"Records": []}`, ""},
	{here, "prewarm steady", "STARTING|region's gateway"},
	{acts, "schedule run at-$ZONE", ""},
	{acts, "POST /v1/sources/at-$ZONE/skip", ""},

	{acts, "invoke failing --async --file big.json", `(?P<ID>\w{26})`},
	{here, "dead-letters", "$ID"},
	{"us", "dead-letters", `other places have dead letters.* $OWN \(1\)`},
	{acts, "dead-letters show $ID", "no printer"},
	{acts, "dead-letters show $ID --payload", "paper"},
	{acts, "dead-letters resend $ID", `$ID +(?P<ID>\S+)`},
	{here, "dead-letters delete $ID", ""},

	{acts, "nodes --zone $ZONE", "live"},
	{acts, "GET /v1/nodes/$ZONE?zone=$ZONE", ""},
	{acts, "drain $ZONE --zone $ZONE", ""},
	{"us", "nodes --zone $ZONE", "drain"},
	{acts, "drain $ZONE --zone $ZONE --undo", ""},
	{acts, "PUT /v1/zone/drain", ""},
	{acts, "DELETE /v1/zone/drain", ""},
	{acts, "policy --mode default --zone $ZONE", ""},
	{acts, "policy trial rubato least-loaded --detach --zone $ZONE", ""},
	{acts, "GET /v1/policy/trial?zone=$ZONE", ""},
	{acts, "policy trial --stop --zone $ZONE", ""},
	{acts, "GET /v1/machines/shop/certificates?zone=shop", "BEGIN CERT"},
	{acts, "PUT /v1/machines/shop/certificates?zone=shop {}", ""},
	{acts, "flush", ""},
	{acts, "model", ""},
	{acts, "tail -n 1", ""},
	{acts, "GET /v1/zone", ""},
	{acts, "GET /v1/calls", ""},
	{acts, "GET /v1/timeline", ""},
	{acts, "GET /v1/metrics", ""},
	{acts, "profile goroutine --file $AT.pprof", ""},
	{here, "doctor", ""},
}

// remoteLetters handles a dead letter of the joined site from each place.
var remoteLetters = []step{
	{"shop", "invoke failing --async --file big.json", `(?P<ID>\w{26})`},
	{here, "dead-letters --zone shop", "$ID"},
	{acts, "dead-letters show $ID --zone shop", "no printer"},
	{acts, "dead-letters show $ID --zone shop --payload", `^"paper +end"\z`},
	{acts, "dead-letters resend --function failing --zone shop", `$ID +(?P<ID>\S+)`},
	{here, "dead-letters delete $ID --zone shop", ""},
	{"shop", "dead-letters --zone eu", "gateway of the hub"},
}

var shopOffline = []step{
	{acts, "dead-letters", "may have dead letters.*shop"},
	{acts, "deploy steady bad", "has not reached.*shop"},
	{acts, "rollback steady", "has not reached.*shop"},
	{acts, "alias steady live latest", "has not reached.*shop"},
	{acts, "delete slow", "has not reached.*shop"},
	{acts, "drain --region us", `\AZONE`},
	{here, "zones", "us .*drained"},
	{acts, "drain --region eu", "last region"},
	{"eu hub", "DELETE /v1/zones/shop", ""},
}

type journey struct {
	*cluster
	vars map[string]string
}

func (j *journey) take(at string, steps []step) {
	j.t.Helper()
	j.vars["AT"] = at
	j.vars["ZONE"] = strings.Replace(at, "hub", "eu", 1)
	j.vars["OWN"] = strings.Replace(at, "hub", "control", 1)
	expand := func(text string) string { return os.Expand(text, func(name string) string { return j.vars[name] }) }
	for _, s := range steps {
		command, want, out := expand(s.command), expand(s.want), ""
		if s.looks == acts {
			out = j.machines[at].do(command, want)
		}
		for place := range strings.FieldsSeq(expand(s.looks)) {
			out = j.machines[place].see(command, want)
		}
		pattern := regexp.MustCompile(want)
		for i, value := range pattern.FindStringSubmatch(out) {
			j.vars[pattern.SubexpNames()[i]] = value
		}
	}
}

func (j *journey) writeProjects() {
	for dir, body := range map[string]string{
		"good": "print('called'); return 'good'", "bad": "return 'bad'", "failing": "raise OSError('no printer')",
		"slow": "time.sleep(20)", "secreteu": "return os.environ['WORD']", "secrethub": "return os.getenv('WORD')",
	} {
		j.write(dir+"/handler.py", "import os, time\ndef handler(event, context):\n    "+body+"\n")
		j.write(dir+".yaml", "app: store\nfunctions:\n  till: {path: "+dir+", anywhere: false}\n")
	}
	j.write("word.txt", "sesame")
	j.write("big.json", `"paper`+strings.Repeat(" ", 600<<10)+`end"`)
}

// modelServer is the least that passes for an OpenAI-compatible server.
func modelServer(t *testing.T) string {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/models", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"object": "list", "data": [{"id": "tiny"}]}`)
	})
	mux.HandleFunc("POST /v1/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"model": "tiny"}`) })
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

// Each route works at each place, is rejected with a message that says where it works, or names what its result lacks.
func TestJourneyThroughAllPlaces(t *testing.T) {
	t.Parallel()
	broker, err := natstest.StartBroker(t.Context(), t.TempDir())
	must(t, err)
	t.Cleanup(broker.Stop)
	brokers := fmt.Sprintf("brokers: [{name: plant, kind: nats, addresses: [%q], tenants: [main]}]", broker.Address)
	c := newCluster(t, "eu", "us")
	eu := c.machines["eu"]
	eu.configure(brokers + fmt.Sprintf("\nattach: [{url: %q}]", modelServer(t)))
	c.machines["us"].configure(brokers)
	c.start()
	c.addShop("shop").configure(brokers)
	c.start()
	key, err := nkeys.CreateUser()
	must(t, err)
	cells := newTable(c)
	j := &journey{c, map[string]string{
		"KEY": servers.PublicKey(key), "ISSUER": "https://" + c.machines["hub"].address + ":7070",
	}}
	j.writeProjects()

	j.take("eu", prepare)
	j.take("eu", changes)
	j.take("hub", changes)
	for _, at := range []string{"eu", "shop", "hub"} {
		for _, path := range api.ModelPaths {
			c.machines[at].see("POST "+path+` {"model": "tiny", "messages": [], "input": "a", "prompt": "a"}`, "")
		}
		j.take(at, local)
		j.take(at, remoteLetters)
	}

	c.machines["shop"].kill()
	eu.see("zones", "shop .*seen")
	cells.checkNamed("shop")
	j.take("eu", shopOffline)
	if resp, err := eu.send(eu.gateway(), "GET", "/v1/identity", http.Header{}, nil); err != nil || !resp.closes {
		t.Errorf("a drained region keeps the connection: %v", err)
	}
	cells.checkComplete()
}
