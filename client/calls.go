package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/setting"
)

// Invocation is a call to make.
type Invocation struct {
	Function string
	Payload  []byte
	// Inputs are keys of stored objects. An entry like s3://BUCKET/KEY is only a hint for the call's placement.
	Inputs []string
	// Deadline is the time left for the whole call. 0 leaves only the function's own timeout.
	Deadline time.Duration
	// IdempotencyKey makes the call safe to retry: calls with the same key run once.
	IdempotencyKey string
	// Affinity prefers the node that ran the last call with the same key.
	Affinity string
	// Priority is 1-9, or 0 for the default.
	Priority int
}

func (i *Invocation) header() http.Header {
	h := http.Header{}
	set := func(k, v string) {
		if v != "" {
			h.Set(k, v)
		}
	}
	inputs := slices.Clone(i.Inputs)
	for n, name := range inputs {
		if scheme, path, isURL := strings.Cut(name, "://"); isURL { // S3 keys may have commas, and any other byte
			inputs[n] = scheme + "://" + strings.ReplaceAll(url.PathEscape(path), "%2F", "/")
		}
	}
	set("X-Input", strings.Join(inputs, ","))
	set("Idempotency-Key", i.IdempotencyKey)
	set("X-Affinity-Key", i.Affinity)
	if i.Priority != 0 {
		set("X-Priority", strconv.Itoa(i.Priority))
	}
	return h
}

// Result is the response to a synchronous call. Its headers say where the call ran and how long each phase took.
type Result struct {
	ID     string
	Body   []byte
	Header http.Header
}

// Invoke calls a function and waits for the result. After a 429 or 503 it retries the call if the call has an
// idempotency key, or if the gateway says that it did not start.
func (c *Client) Invoke(ctx context.Context, i Invocation) (*Result, error) {
	resp, err := c.do(ctx, i.request(false))
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return &Result{ID: resp.Header.Get("X-Request-Id"), Body: b, Header: resp.Header}, err
}

// InvokeAsync returns the call's id as soon as the gateway has accepted the call.
func (c *Client) InvokeAsync(ctx context.Context, i Invocation) (id string, err error) {
	var out struct {
		ID string `json:"id"`
	}
	err = c.json(ctx, i.request(true), &out)
	return out.ID, err
}

func (i *Invocation) request(async bool) request {
	r := request{
		method: http.MethodPost, path: functionPath(i.Function, "/invoke"), header: i.header(),
		body: bytesBody(i.Payload), idempotent: i.IdempotencyKey != "",
	}
	if i.Deadline != 0 {
		r.deadline = time.Now().Add(i.Deadline)
	}
	if async {
		r.header.Set("Prefer", "respond-async")
	}
	return r
}

// State is the state of an asynchronous call.
type State struct {
	ID           string          `json:"id"`
	State        string          `json:"state"`
	Code         api.Code        `json:"code,omitempty"`
	Message      string          `json:"message,omitempty"`
	Result       json.RawMessage `json:"result,omitempty"`
	ResultBase64 []byte          `json:"result_base64,omitempty"`
	Large        bool            `json:"large,omitempty"`
	Timing       *wire.Timing    `json:"timing,omitempty"`
}

// Result returns the state of an asynchronous call.
func (c *Client) Result(ctx context.Context, id string) (State, error) {
	return get[State](ctx, c, "/v1/invocations/"+url.PathEscape(id))
}

// RawResult opens the result of an asynchronous call that has completed, of any size. The caller closes it. If the call
// failed, RawResult returns the call's error.
func (c *Client) RawResult(ctx context.Context, id string) (io.ReadCloser, error) {
	h := http.Header{"Accept": {"application/octet-stream"}}
	resp, err := c.do(ctx, request{
		method: http.MethodGet, path: "/v1/invocations/" + url.PathEscape(id), header: h, idempotent: true,
	})
	if err != nil {
		return nil, err
	}
	if resp.Header.Get("Content-Type") != "application/octet-stream" {
		resp.Body.Close()
		return nil, fmt.Errorf("%w: invocation %s has not ended", api.ErrUnavailable, id)
	}
	return resp.Body, nil
}

// Cancel stops a call.
func (c *Client) Cancel(ctx context.Context, id string) error {
	return c.json(ctx, request{
		method: http.MethodDelete, path: "/v1/invocations/" + url.PathEscape(id), idempotent: true,
	}, nil)
}

// Function is a deployed function.
type Function struct {
	Name                string            `json:"name"`
	Tenant              string            `json:"tenant,omitempty"`
	Version             uint64            `json:"version,omitempty"`
	Runtime             api.Runtime       `json:"runtime"`
	Artifact            string            `json:"artifact"`
	ArtifactBytes       int64             `json:"artifact_bytes,omitempty"`
	MemoryMB            int               `json:"memory_mb,omitempty"`
	TimeoutMs           int64             `json:"timeout_ms,omitempty"`
	ObjectiveDeadlineMs int64             `json:"objective_deadline_ms,omitempty"`
	ObjectiveShare      float64           `json:"objective_share,omitempty"`
	PriceWeight         float64           `json:"price_weight,omitempty"`
	MissWeight          float64           `json:"miss_weight,omitempty"`
	DelayOff            bool              `json:"delay_off,omitempty"`
	Idempotent          bool              `json:"idempotent,omitempty"`
	Env                 map[string]string `json:"env,omitempty"`
	// Published: the version is kept, and can be called by its number. Only lists of versions say so.
	Published bool `json:"published,omitempty"`
	// Mode is the function's own policy mode, if an operator has set one. Deploy ignores it.
	Mode string `json:"mode,omitempty"`
	// URL is where the function serves HTTP, and AliasURLs has the URL of each alias. Deploy ignores both.
	URL       string            `json:"url,omitempty"`
	AliasURLs map[string]string `json:"alias_urls,omitempty"`
	// Controls hold for all versions. Deploy ignores them, and lists of versions do not have them.
	Controls api.Controls `json:"controls,omitzero"`
	// WithMaxRunning is only for Deploy: it sets the concurrency limit in the same change, so that the version never runs
	// without it.
	WithMaxRunning *int `json:"-"`
	// Decided is only for Deploy: it says whether the owner has chosen a value for Controls.Anywhere. With false, a new
	// function without Sites is rejected if its tenant has an edge site. With nil, that is only a warning.
	Decided *bool `json:"-"`
	// WithRollout is only for Deploy: the version then reaches only the first wave. See Client.StepRollout.
	WithRollout *api.RolloutPlan `json:"-"`
	// IfVersion is only for Deploy: it fails with api.ErrPrecondition unless this is the function's newest version. 0
	// means that the function must not exist.
	IfVersion *uint64 `json:"-"`
	// Arch, Accelerator and Tags are what the function needs from its node; see api.Labels.
	Arch        string   `json:"arch,omitempty"`
	Accelerator string   `json:"accelerator,omitempty"`
	Tags        []string `json:"tags,omitempty"`
	// MinWarm is how many sandboxes each zone keeps warm.
	MinWarm int `json:"min_warm,omitempty"`
	// Extras has further settings. OwnerTags replaces their Tags, because that name means labels of nodes here.
	api.Extras
	OwnerTags map[string]string `json:"owner_tags,omitempty"`
}

// PutArtifact stores an artifact under its SHA-256 (hex).
func (c *Client) PutArtifact(ctx context.Context, digest string, size int64, open func() (io.Reader, error)) error {
	return c.json(ctx, request{
		method: http.MethodPut, path: "/v1/artifacts/" + digest, body: open, size: size, idempotent: true,
	}, nil)
}

// HasArtifact reports whether the tenant has stored an artifact with this SHA-256 (hex).
func (c *Client) HasArtifact(ctx context.Context, digest string) (bool, error) {
	err := c.get(ctx, "/v1/artifacts/"+url.PathEscape(digest), nil)
	if errors.Is(err, api.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// Deploy makes a new version of a function. Its artifact must be stored already. With an idempotency key, Deploy
// retries the request if the connection fails.
func (c *Client) Deploy(ctx context.Context, f Function, idempotencyKey string) (version uint64, err error) {
	version, _, err = c.DeployWithWarnings(ctx, f, idempotencyKey)
	return version, err
}

// DeployWithWarnings is Deploy, and also returns the gateway's warnings, for example about an unknown zone in Sites.
func (c *Client) DeployWithWarnings(
	ctx context.Context, f Function, idempotencyKey string,
) (version uint64, warnings []string, err error) {
	out, err := c.deploy(ctx, f, idempotencyKey, url.Values{})
	return out.Version, out.Warnings, err
}

// DeployChecked is DeployWithWarnings, but first starts the version on a node, which may take minutes. If it does not
// start, the previous version stays in use, and the error is api.ErrFunction; StartOutput returns what it printed. If
// no node can start it now, it is deployed with a warning.
func (c *Client) DeployChecked(
	ctx context.Context, f Function, idempotencyKey string,
) (version uint64, warnings []string, err error) {
	out, err := c.deploy(ctx, f, idempotencyKey, url.Values{"check": {"true"}})
	return out.Version, out.Warnings, err
}

// StartOutput returns the last output of the version that DeployChecked has rejected with err.
func StartOutput(err error) string {
	var detail struct {
		Output string `json:"output"`
	}
	if e, ok := errors.AsType[*Error](err); ok {
		_ = json.Unmarshal(e.Detail, &detail) // other errors have no output
	}
	return detail.Output
}

// deployed is the response to a deployment.
type deployed struct {
	Version  uint64   `json:"version"`
	Warnings []string `json:"warnings"`
}

func (c *Client) deploy(
	ctx context.Context, f Function, idempotencyKey string, query url.Values,
) (out deployed, err error) {
	if f.Secrets == nil {
		f.Secrets = map[string]string{} // tells the gateway that this client knows secrets, and wants none
	}
	body := f
	body.Name, body.Tenant, body.Version, body.ArtifactBytes, body.Mode, body.Published = "", "", 0, 0, "", false
	body.URL, body.AliasURLs, body.Controls = "", nil, api.Controls{}
	if f.WithMaxRunning != nil {
		query.Set("max_running", strconv.Itoa(*f.WithMaxRunning))
	}
	if f.Decided != nil {
		query.Set("decided", strconv.FormatBool(*f.Decided))
	}
	path := strings.TrimSuffix(functionPath(f.Name, "?"+query.Encode()), "?")
	in := struct {
		Function
		Name *string `json:"name,omitempty"` // hides Function.Name, which the gateway rejects here
		// Secrets is also sent if it is empty.
		Secrets map[string]string `json:"secrets,omitzero"`
		Rollout *api.RolloutPlan  `json:"rollout,omitempty"`
	}{Function: body, Secrets: f.Secrets, Rollout: f.WithRollout}
	h := http.Header{setting.KnownHeader: {strconv.Itoa(setting.Newest())}}
	if idempotencyKey != "" {
		h.Set("Idempotency-Key", idempotencyKey)
	}
	if v := f.IfVersion; v != nil && *v == 0 {
		h.Set("If-None-Match", "*")
	} else if v != nil {
		h.Set("If-Match", `"`+strconv.FormatUint(*v, 10)+`"`)
	}
	r := request{method: http.MethodPut, path: path, header: h, idempotent: idempotencyKey != ""}
	err = c.sendJSON(ctx, r, in, &out)
	if errors.Is(err, api.ErrInvalid) && strings.Contains(err.Error(), `unknown field "`) {
		err = fmt.Errorf("the gateway runs an older release: upgrade it: %w", err)
	}
	return out, err
}

// Functions lists the tenant's functions.
func (c *Client) Functions(ctx context.Context) ([]Function, error) {
	return get[[]Function](ctx, c, "/v1/functions")
}

// Function returns the current version of a function.
func (c *Client) Function(ctx context.Context, name string) (Function, error) {
	return get[Function](ctx, c, functionPath(name, ""))
}

// Routes returns the routes of a function, with their calls and predicted run times.
func (c *Client) Routes(ctx context.Context, name string) (api.FunctionRoutes, error) {
	return get[api.FunctionRoutes](ctx, c, functionPath(name, "/routes"))
}

// Delete removes a function.
func (c *Client) Delete(ctx context.Context, name string) error {
	return c.json(ctx, request{method: http.MethodDelete, path: functionPath(name, "")}, nil)
}

// Prewarm starts up to count sandboxes for a function in the gateway's zone, as many as there is capacity for. It
// returns how many it started.
func (c *Client) Prewarm(ctx context.Context, name string, count int) (begun int, err error) {
	out, err := c.RequestPrewarm(ctx, name, count)
	return out.Begun, err
}

// Prewarmed is the response to a request for sandboxes.
type Prewarmed struct {
	Begun int `json:"begun"`
	// Pending sandboxes start later, as cores become free and nodes get the code.
	Pending int `json:"pending"`
}

// RequestPrewarm is Prewarm with the whole response. A count above 8 needs an operator's token.
func (c *Client) RequestPrewarm(ctx context.Context, name string, count int) (out Prewarmed, err error) {
	r := request{method: http.MethodPost, path: functionPath(name, "/prewarm")}
	err = c.sendJSON(ctx, r, map[string]int{"count": count}, &out)
	return out, err
}

// Object is a stored input. Digest is its SHA-256 (hex).
type Object struct {
	Key    string `json:"key"`
	Bytes  int64  `json:"bytes"`
	Digest string `json:"digest"`
}

// objectPath returns the path of a key, with its slashes. It rejects invalid keys, which could lead to another object.
func objectPath(key string) (string, error) {
	if err := api.CheckInput(key); err != nil {
		return "", err
	}
	parts := strings.Split(key, "/")
	for i := range parts {
		parts[i] = url.PathEscape(parts[i])
	}
	return "/v1/objects/" + strings.Join(parts, "/"), nil
}

// Put stores an object. Objects are immutable: it fails if the key has other content.
func (c *Client) Put(ctx context.Context, key string, size int64, open func() (io.Reader, error)) (Object, error) {
	var o Object
	path, err := objectPath(key)
	if err == nil {
		err = c.json(ctx, request{method: http.MethodPut, path: path, body: open, size: size, idempotent: true}, &o)
	}
	return o, err
}

// Get opens an object; the caller closes it. size is its length.
func (c *Client) Get(ctx context.Context, key string) (body io.ReadCloser, size int64, err error) {
	path, err := objectPath(key)
	if err != nil {
		return nil, 0, err
	}
	resp, err := c.do(ctx, request{method: http.MethodGet, path: path, idempotent: true})
	if err != nil {
		return nil, 0, err
	}
	return resp.Body, resp.ContentLength, nil
}

// Remove deletes an object.
func (c *Client) Remove(ctx context.Context, key string) error {
	path, err := objectPath(key)
	if err != nil {
		return err
	}
	return c.json(ctx, request{method: http.MethodDelete, path: path, idempotent: true}, nil)
}

// Objects lists objects whose key begins with prefix.
func (c *Client) Objects(ctx context.Context, prefix string, limit int) ([]Object, error) {
	return get[[]Object](ctx, c, "/v1/objects?prefix="+url.QueryEscape(prefix)+"&limit="+strconv.Itoa(limit))
}

// Look reads a view of the cluster ("nodes", "zone", "zones", "model", "llm") or of calls ("invocations/ID/explain",
// "decisions?since=N") into out.
func (c *Client) Look(ctx context.Context, view string, out any) error {
	return c.get(ctx, "/v1/"+view, out)
}

// PolicyChange changes a zone's policy or its mode; docs/guides/operations.md explains them.
type PolicyChange struct {
	// Zone is the zone to change; "" is the gateway's own.
	Zone string `json:"-"`
	// Policy is a policy's name, or "default" for the configured one. WaitMs is how long a fixed-delay policy waits
	// (0: as configured).
	Policy string `json:"policy,omitempty"`
	WaitMs int64  `json:"wait_ms,omitempty"`
	// Mode is "on", "canary", "canary=0.05", "shadow", "off" or "default". Set it instead of Policy. It concerns the
	// whole zone, or only Function.
	Mode     string `json:"mode,omitempty"`
	Function string `json:"function,omitempty"`
}

// SetPolicy makes a change, which takes effect at once. It reads the zone's new settings into out.
func (c *Client) SetPolicy(ctx context.Context, p PolicyChange, out any) error {
	return c.sendJSON(ctx, request{method: http.MethodPost, path: "/v1/policy" + ofZone(p.Zone), idempotent: true}, p, out)
}

// Drain takes a node out of service until Undrain. Its calls finish there, and new ones go to other nodes. zone "" is
// the gateway's own. The node's new state is read into out, in the form of Look("nodes").
func (c *Client) Drain(ctx context.Context, zone, node string, out any) error {
	return c.drain(ctx, http.MethodPut, node, ofZone(zone), out)
}

// HandOver is like Drain, but first waits up to 45 s until the node's functions are warm on other nodes.
func (c *Client) HandOver(ctx context.Context, zone, node string, out any) error {
	return c.drain(ctx, http.MethodPut, node, "?hand_over=true&zone="+url.QueryEscape(zone), out)
}

// Undrain puts a node back into service.
func (c *Client) Undrain(ctx context.Context, zone, node string, out any) error {
	return c.drain(ctx, http.MethodDelete, node, ofZone(zone), out)
}

func (c *Client) drain(ctx context.Context, method, node, query string, out any) error {
	path := "/v1/nodes/" + url.PathEscape(node) + "/drain" + query
	return c.json(ctx, request{method: method, path: path, idempotent: true}, out)
}

// DrainZone takes a zone out of service until UndrainZone: /servingz fails there, and other sites forward
// nothing to it. The zone's new state is read into out, in the form of Look("zone").
func (c *Client) DrainZone(ctx context.Context, zone string, out any) error {
	return c.json(ctx, request{method: http.MethodPut, path: "/v1/zone/drain" + ofZone(zone), idempotent: true}, out)
}

// UndrainZone puts a zone back into service.
func (c *Client) UndrainZone(ctx context.Context, zone string, out any) error {
	return c.json(ctx, request{method: http.MethodDelete, path: "/v1/zone/drain" + ofZone(zone), idempotent: true}, out)
}

// Flush empties the caches of all nodes of a zone. "" is the gateway's own zone.
func (c *Client) Flush(ctx context.Context, zone string) error {
	return c.json(ctx, request{method: http.MethodPost, path: "/v1/flush" + ofZone(zone), idempotent: true}, nil)
}

func ofZone(zone string) string {
	if zone == "" {
		return ""
	}
	return "?zone=" + url.QueryEscape(zone)
}
