package daemons_test

import (
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	coltracepb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
	"github.com/rubato-faas/rubato/internal/testkit/logtest"
)

// collector takes spans as collectors of OpenTelemetry do.
type collector struct {
	url string
	// status is that of its answers. 0: it does not answer.
	status atomic.Int32
	// took has the resources and spans of requests that were answered with 200.
	took chan *tracepb.ResourceSpans
	// missed has an entry for each other request.
	missed chan struct{}
}

func newCollector(t *testing.T) *collector {
	c := &collector{took: make(chan *tracepb.ResourceSpans, 1000), missed: make(chan struct{}, 1000)}
	c.status.Store(http.StatusOK)
	s := httptest.NewServer(c)
	t.Cleanup(s.Close)
	c.url = s.URL
	return c
}

func (c *collector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var got coltracepb.ExportTraceServiceRequest
	b, err := io.ReadAll(r.Body)
	if err != nil || r.URL.Path != "/v1/traces" || proto.Unmarshal(b, &got) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	switch status := int(c.status.Load()); status {
	case http.StatusOK:
		for _, s := range got.ResourceSpans {
			c.took <- s
		}
	case 0:
		c.missed <- struct{}{}
		<-r.Context().Done() // until the sender gives up
	default:
		c.missed <- struct{}{}
		w.WriteHeader(status)
	}
}

// call returns the spans of the next call: that of the gateway, and those of its phases by name.
func (c *collector) call() (service string, call *tracepb.Span, phases map[string]*tracepb.Span) {
	phases = map[string]*tracepb.Span{}
	for s := range c.took {
		for _, a := range s.Resource.Attributes {
			if a.Key == "service.name" {
				service = a.Value.GetStringValue()
			}
		}
		for _, scope := range s.ScopeSpans {
			for _, span := range scope.Spans {
				if span.Kind == tracepb.Span_SPAN_KIND_SERVER { // ends last
					return service, span, phases
				}
				phases[span.Name] = span
			}
		}
	}
	return "", nil, nil
}

// A call makes spans that a collector takes, and the function continues the trace. What the collector does not take is
// lost, but no call is.
func TestTraces(t *testing.T) {
	to := newCollector(t)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", to.url)
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "10")
	t.Setenv("OTEL_BSP_MAX_QUEUE_SIZE", "16")
	t.Setenv("OTEL_BSP_EXPORT_TIMEOUT", "600000") // longer than the test: nobody else ends a request that hangs
	t.Setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "600000")
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	log, lines := logtest.New()
	o := daemons.DefaultOptions(t.TempDir(), log)
	o.Zones, o.Nodes, o.Schedulers, o.Coordinators = o.Zones[:1], 1, 1, 1
	o.Zone.Gateway.Auth = "off"
	cl := startCluster(ctx, t, o)
	c, err := client.New([]string{cl.GatewayURL("edge")})
	if err != nil {
		t.Fatal(err)
	}
	file, err := sandboxtest.Build(t.TempDir(), "github.com/rubato-faas/rubato/internal/sandbox/process/testdata/steps",
		sandboxtest.Process)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Deploy(ctx, client.Function{
		Name: "f", Runtime: api.RuntimeProcess, Artifact: artifact(ctx, t, c, file), MemoryMB: 64,
	}, ""); err != nil {
		t.Fatal(err)
	}
	call := func() string {
		r, err := c.Invoke(ctx, client.Invocation{
			Function: "f", Payload: []byte("compute:5 header:Lambda-Runtime-Trace-Id"),
		})
		if err != nil {
			t.Fatal(err)
		}
		return string(r.Body)
	}

	told := call()
	service, span, phases := to.call()
	if service != "rubato" || span.Name != "f" {
		t.Errorf("service %q has the span %v", service, span)
	}
	want := fmt.Sprintf("Root=1-%x-%x;Parent=%x;Sampled=1", span.TraceId[:4], span.TraceId[4:], span.SpanId)
	if told != want {
		t.Errorf("the function continues %s, want %s", told, want)
	}
	began := span.StartTimeUnixNano
	for _, name := range []string{"init", "run"} {
		p := phases[name]
		if p == nil || string(p.ParentSpanId) != string(span.SpanId) {
			t.Fatalf("no span %s in %v", name, phases)
		}
		if p.StartTimeUnixNano < began || p.EndTimeUnixNano <= p.StartTimeUnixNano ||
			p.EndTimeUnixNano > span.EndTimeUnixNano {
			t.Errorf("%s is not between what was before it and the answer: %v in %v", name, p, span)
		}
		began = p.EndTimeUnixNano
	}

	for _, status := range []int32{http.StatusForbidden, http.StatusOK} {
		to.status.Store(status)
		for range 3 {
			call()
			if status == http.StatusOK {
				to.call()
			} else {
				<-to.missed
			}
		}
	}
	lost := 0
	for len(lines) > 0 {
		if strings.Contains(<-lines, "traces are lost") {
			lost++
		}
	}
	if lost != 1 {
		t.Errorf("%d warnings about lost traces, want 1", lost)
	}

	to.status.Store(0)
	call()
	<-to.missed
	for range 20 { // have more spans than the queue takes
		call()
	}
}

// grpcCollector has the names of the spans that it took.
type grpcCollector struct {
	coltracepb.UnimplementedTraceServiceServer
	took chan string
}

func (c *grpcCollector) Export(_ context.Context, r *coltracepb.ExportTraceServiceRequest) (
	*coltracepb.ExportTraceServiceResponse, error) {
	c.took <- r.ResourceSpans[0].ScopeSpans[0].Spans[0].Name
	return &coltracepb.ExportTraceServiceResponse{}, nil
}

func TestTracesByGRPC(t *testing.T) {
	for scheme, insecure := range map[string]string{"http": "", "https": "true"} {
		t.Run(scheme, func(t *testing.T) {
			ln, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			c := &grpcCollector{took: make(chan string, 1)}
			s := grpc.NewServer()
			coltracepb.RegisterTraceServiceServer(s, c)
			go func() { _ = s.Serve(ln) }() // until Stop
			defer s.Stop()
			t.Setenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", scheme+"://"+ln.Addr().String())
			t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc")
			t.Setenv("OTEL_EXPORTER_OTLP_INSECURE", insecure)
			if got := exportSpan(t, c.took); got != "call" {
				t.Errorf("the collector has %q", got)
			}
		})
	}
}

// exportSpan exports a span named "call" as the environment says, and returns the collector's first report.
func exportSpan(t *testing.T, reports <-chan string) string {
	t.Helper()
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "10")
	log, lines := logtest.New()
	tracer, stop := daemons.TracerOf(t.Context(), "s1", log)
	defer stop()
	if tracer == nil {
		t.Fatal("tracing is off")
	}
	_, span := tracer.Start(t.Context(), "call")
	span.End()
	select {
	case report := <-reports:
		return report
	case warning := <-lines:
		t.Fatal(warning)
	case <-time.After(time.Minute):
		t.Fatal("the collector received no span")
	}
	return ""
}

// The variables INSECURE and TRACES_INSECURE override the endpoint's scheme. Without them, the scheme decides.
func TestTracesUseTLSAsConfigured(t *testing.T) {
	for _, c := range []struct {
		name, variable, endpoint, insecure, tracesInsecure string
		tls                                                bool
		path                                               string
	}{
		{"https alone", "ENDPOINT", "https://%s", "", "", true, "/v1/traces"},
		{"http alone", "ENDPOINT", "http://%s", "", "", false, "/v1/traces"},
		{"insecure http", "ENDPOINT", "http://%s/", "true", "", false, "/v1/traces"},
		{"insecure https", "ENDPOINT", "https://%s", "true", "", false, "/v1/traces"},
		{"base path", "ENDPOINT", "https://%s/otlp/", " True ", "", false, "/otlp/v1/traces"},
		{"whole path", "TRACES_ENDPOINT", "https://%s/spans ", "", "true", false, "/spans"},
		{"secure http", "ENDPOINT", "http://%s", "false", "", true, "/v1/traces"},
		{"traces take precedence", "ENDPOINT", "https://%s", "true", "false", true, "/v1/traces"},
	} {
		t.Run(c.name, func(t *testing.T) {
			paths := make(chan string, 1)
			s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				paths <- r.URL.Path
			}))
			defer s.Close()
			if c.tls {
				s.StartTLS()
				file := filepath.Join(t.TempDir(), "ca.pem")
				certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
				err := os.WriteFile(file, certificate, 0o600)
				if err != nil {
					t.Fatal(err)
				}
				t.Setenv("OTEL_EXPORTER_OTLP_CERTIFICATE", file)
			} else {
				s.Start()
			}
			t.Setenv("OTEL_EXPORTER_OTLP_"+c.variable, fmt.Sprintf(c.endpoint, s.Listener.Addr()))
			t.Setenv("OTEL_EXPORTER_OTLP_INSECURE", c.insecure)
			t.Setenv("OTEL_EXPORTER_OTLP_TRACES_INSECURE", c.tracesInsecure)
			if got := exportSpan(t, paths); got != c.path {
				t.Errorf("the spans went to %s, want %s", got, c.path)
			}
		})
	}
}

// Without a collector's full address, nothing is sent, not even to the default address of OpenTelemetry.
func TestTracesNeedAddress(t *testing.T) {
	for _, endpoint := range []string{"", "collector:4318", "http://", "/v1/traces", "ftp://collector"} {
		t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint)
		log, lines := logtest.New()
		if tracer, _ := daemons.TracerOf(t.Context(), "s1", log); tracer != nil || len(lines) == 0 && endpoint != "" {
			t.Errorf("endpoint %q: %v, %d messages", endpoint, tracer, len(lines))
		}
	}
}

func TestTracesCanBeTurnedOff(t *testing.T) {
	for name, value := range map[string]string{"OTEL_SDK_DISABLED": "TRUE", "OTEL_TRACES_EXPORTER": "none"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", newCollector(t).url)
			t.Setenv(name, value)
			log, lines := logtest.New()
			if tracer, _ := daemons.TracerOf(t.Context(), "s1", log); tracer != nil || len(lines) != 1 {
				t.Errorf("%v, %d messages", tracer, len(lines))
			}
		})
	}
}
