package main

import (
	"bufio"
	"io"
	"strings"
	"testing"
)

func TestSecretFromAnyEditor(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"ä\nb", "ä\nb\n", "\ufeffä\r\nb\r\n", "\xff\xfe\xe4\x00\r\x00\n\x00b\x00\r\x00\n\x00",
		"\xfe\xff\x00\xe4\x00\n\x00b",
	} {
		if got := cleanSecret([]byte(text)); got != "ä\nb" {
			t.Errorf("%q became %q", text, got)
		}
	}
	if got := cleanSecret([]byte(" a \n\n")); got != " a \n" {
		t.Errorf("got %q, want only one newline removed", got)
	}
}

func FuzzCleanSecret(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if got := cleanSecret(b); len(got) > 2*len(b) {
			t.Errorf("%q became %q", b, got)
		}
	})
}

func TestSecretPromptHasNoEcho(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]string{"hunter2\n": "hunter2", "hunter2\nsecond line\n": ""} {
		tty, end := terminal(t)
		shown := make(chan string)
		go func() {
			screen := bufio.NewReader(end)
			prompt, _ := screen.ReadString(':')
			_, _ = io.WriteString(end, typed) // otherwise the prompt gets nothing
			rest, _ := io.ReadAll(screen)     // until the terminal is closed
			shown <- prompt + string(rest)
		}()
		got, err := promptSecret(t.Context(), tty, tty, "db")
		if string(got) != want || (err == nil) != (want != "") {
			t.Errorf("typed %q, got %q, %v", typed, got, err)
		}
		if err := tty.Close(); err != nil {
			t.Fatal(err)
		}
		if text := <-shown; strings.Contains(text, "hunter2") {
			t.Errorf("the terminal shows %q", text)
		}
	}
}
