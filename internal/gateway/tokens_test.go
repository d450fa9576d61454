package gateway

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// A token that was removed from the file ends without a restart, and a new one begins. A file that is still being
// written, is wrong or is gone changes nothing.
func TestTokensFollowTheirFile(t *testing.T) {
	const a, b, own = "0123456789abcdef", "fedcba9876543210", "configured-token"
	file := filepath.Join(t.TempDir(), "tokens.yaml")
	write := func(text string) {
		t.Helper()
		now := time.Now() // not that of the disk
		if err := errors.Join(os.WriteFile(file, []byte(text), 0o600), os.Chtimes(file, now, now)); err != nil {
			t.Fatal(err)
		}
	}
	both := "- {token: " + a + ", tenant: x}\n- {token: " + b + ", tenant: y}\n"
	write(both)
	synctest.Test(t, func(t *testing.T) {
		d := newFixture(t, "on")
		cfg := DefaultConfig()
		cfg.TokensFile, cfg.Tokens = file, []Token{{Token: own, Tenant: "z"}}
		g, err := New(cfg, d.deps())
		if err != nil {
			t.Fatal(err)
		}
		began, err := cfg.TokensHash()
		if err != nil {
			t.Fatal(err)
		}
		ask := func(token string) int {
			r := httptest.NewRequest(http.MethodGet, "/v1/identity", nil)
			r.Header.Set("Authorization", "Bearer "+token)
			w := httptest.NewRecorder()
			g.Handler().ServeHTTP(w, r)
			return w.Code
		}
		check := func(when string, after time.Duration, wantA, wantB, wantUsable bool) {
			t.Helper()
			ask(own)
			<-time.After(after)
			for token, want := range map[string]bool{a: wantA, b: wantB, own: true} {
				if code := ask(token); (code == http.StatusOK) != want {
					t.Errorf("%s: token %s: %d, want valid: %v", when, token, code, want)
				}
			}
			if _, err := cfg.TokensHash(); (err == nil) != wantUsable {
				t.Errorf("%s: %v, want a usable file: %v", when, err, wantUsable)
			}
		}
		const soon, later = 900 * time.Millisecond, 1100 * time.Millisecond
		check("at first", later, true, true, true)
		write("- {token: " + a + ", tenant: x}\n")
		check("while it is written", soon, true, true, true)
		write("# the same\n" + both)
		check("when it is written", later, true, true, true)
		if sum, err := cfg.TokensHash(); sum != began {
			t.Errorf("hash %s, at first %s: %v", sum, began, err)
		}
		write("- {token: " + a + ", tenant: x}\n")
		check("without b", later, true, false, true)
		if sum, err := cfg.TokensHash(); sum == began {
			t.Errorf("the hash is still %s: %v", sum, err)
		}
		write("- {token: short, tenant: x}\n")
		check("wrong", later, true, false, false)
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		check("gone", later, true, false, false)
		write(both)
		check("with b again", later, true, true, true)
	})
}

// A gateway that nobody has asked for a while does not accept a removed token even once.
func TestFirstRequestAfterAChange(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens.yaml")
	if err := os.WriteFile(file, []byte("- {token: 0123456789abcdef, tenant: x}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := DefaultConfig()
	cfg.TokensFile = file
	_, text, err := cfg.tokens()
	if err != nil {
		t.Fatal(err)
	}
	f := &tokensFile{cfg: cfg, log: slog.New(slog.DiscardHandler), used: text}
	if err := os.WriteFile(file, []byte("[]"), 0o600); err != nil {
		t.Fatal(err)
	}
	if list, changed := f.changed(time.Now().Add(time.Minute)); !changed || len(list) != 0 {
		t.Errorf("changed: %v, %d tokens", changed, len(list))
	}
}

func TestTokensAreReloadedAfterTheClockHasGoneBack(t *testing.T) {
	f := &tokensFile{cfg: DefaultConfig(), log: slog.New(slog.DiscardHandler)}
	f.cfg.TokensFile = filepath.Join(t.TempDir(), "tokens.yaml")
	f.changed(time.Now().Add(2 * time.Hour))
	if err := os.WriteFile(f.cfg.TokensFile, []byte("[]"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, changed := f.changed(time.Now().Add(time.Minute)); !changed {
		t.Error("the file was not read")
	}
}
