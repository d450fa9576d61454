package warmpool

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

type interpreter struct{ closed bool }

func (i *interpreter) Close() error {
	i.closed = true
	return nil
}

func TestPoolKeepsOneOfEachInterpreter(t *testing.T) {
	t.Parallel()
	p := New[*interpreter](slog.New(slog.DiscardHandler))
	var started []*interpreter
	fill := func(err error) {
		p.Fill("python3", func(context.Context) (*interpreter, error) {
			started = append(started, new(interpreter))
			return started[len(started)-1], err
		})
		p.Wait()
	}
	fill(errors.New("no such interpreter"))
	if _, ok := p.Take("python3"); ok {
		t.Error("it keeps one that did not start")
	}
	fill(nil)
	fill(nil)
	if _, ok := p.Take("nodejs"); ok {
		t.Error("it hands out another language")
	}
	if got, _ := p.Take("python3"); len(started) != 2 || got != started[1] {
		t.Fatalf("took %p of %v", got, started)
	}
	fill(nil)
	if err := p.Close(); err != nil || started[1].closed || !started[2].closed {
		t.Errorf("%v; closed the taken one: %v, the idle one: %v", err, started[1].closed, started[2].closed)
	}
	if fill(nil); len(started) != 3 {
		t.Error("it starts one after Close")
	}
}

func TestCloseCancelsAStart(t *testing.T) {
	t.Parallel()
	p, late := New[*interpreter](slog.New(slog.DiscardHandler)), new(interpreter)
	p.Fill("python3", func(ctx context.Context) (*interpreter, error) {
		<-ctx.Done()
		return late, nil
	})
	p.Fill("python3", func(context.Context) (*interpreter, error) {
		t.Error("two start at once")
		return new(interpreter), nil
	})
	if err := p.Close(); err != nil || !late.closed {
		t.Errorf("%v; closed: %v", err, late.closed)
	}
}

func handler(interpreter string, memoryMB int) *api.Function {
	return &api.Function{MemoryMB: memoryMB, Interpreter: interpreter, HoldMemory: true}
}

func TestOnlyNodeNeedsTheSameMemory(t *testing.T) {
	t.Parallel()
	for interpreter, want := range map[string]bool{"python3": true, "nodejs": false} {
		p := Placeholder(handler(interpreter, 128))
		if same, other := Fits(p, handler(interpreter, 128)), Fits(p, handler(interpreter, 256)); !same || other != want {
			t.Errorf("%s fits the same memory: %v, other memory: %v", interpreter, same, other)
		}
	}
}

func TestEligible(t *testing.T) {
	t.Parallel()
	if !Eligible(handler("python3", 128)) {
		t.Error("a plain handler is not eligible")
	}
	for name, change := range map[string]func(*api.Function){
		"executable": func(fn *api.Function) { fn.Interpreter = "" },
		"web server": func(fn *api.Function) { fn.Web = new(api.Web) },
		"layer":      func(fn *api.Function) { fn.Layers = make([]api.Layer, 1) },
		"GPU":        func(fn *api.Function) { fn.Needs.Accelerator = "gpu" },
		"variable":   func(fn *api.Function) { fn.Env = map[string]string{"TZ": "x"} },
	} {
		fn := handler("python3", 128)
		if change(fn); Eligible(fn) {
			t.Errorf("%s: eligible", name)
		}
	}
}
