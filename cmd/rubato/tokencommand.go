package main

import (
	"context"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"
)

const (
	// tokenCommandInterval is how long the output of RUBATO_TOKEN_COMMAND is used. ID tokens last 5 minutes or more.
	tokenCommandInterval = time.Minute
	tokenCommandTimeout  = 30 * time.Second
)

// tokenCommand gets short-lived tokens from a shell command, so that a command can run for longer than a token lasts.
// It is safe for concurrent use.
type tokenCommand struct {
	mu    sync.Mutex
	token string
	at    time.Time
}

// get returns the output of line. Errors never quote it.
func (t *tokenCommand) get(ctx context.Context, line string) (string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.at) < tokenCommandInterval {
		return t.token, nil
	}
	ctx, cancel := context.WithTimeout(ctx, tokenCommandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", line)
	if runtime.GOOS == "windows" {
		cmd = exec.CommandContext(ctx, "powershell", "-NoProfile", "-Command", line)
	}
	var stderr strings.Builder
	cmd.Stderr, cmd.WaitDelay = &stderr, time.Second
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("RUBATO_TOKEN_COMMAND: %w: %.500s", err, strings.TrimSpace(stderr.String()))
	}
	token := strings.TrimSpace(string(out))
	if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("RUBATO_TOKEN_COMMAND printed %d bytes: want only a token", len(out))
	}
	t.token, t.at = token, time.Now()
	return token, nil
}

// hasToken reports whether requests have a bearer token.
func (g *globals) hasToken() bool { return g.bearer() != "" || g.getenv("RUBATO_TOKEN_COMMAND") != "" }

// currentToken returns the token for a request, or "".
func (g *globals) currentToken(ctx context.Context) (string, error) {
	token, line := g.bearer(), g.getenv("RUBATO_TOKEN_COMMAND")
	if token != "" || line == "" {
		return token, nil
	}
	return g.tokenCommand.get(ctx, line)
}
