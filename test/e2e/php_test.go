//go:build compat

package e2e

import (
	"os"
	"os/exec"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/doctest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// With the manual's recipe, the real PHP keeps sessions, and errors go only to the log.
func TestCompatPHPGuide(t *testing.T) {
	needtest.Programs(t, "php", "curl")
	const script = `
rubato() { "$0" "$@"; }
get() { curl -sS -b cookies -c cookies -w ':%{http_code}' "$RUBATO_SERVER/function/$1"; }
mkdir -p site/public
echo '<?php session_start(); echo @++$_SESSION["visits"];' >site/public/count.php
echo '<?php function connect($password) { throw new Exception("down"); } connect("swordfish");' >site/public/fail.php

eval "$RECIPE"
[[ $(get site/fail.php) == :500 ]]
[[ "$(get site/count.php) $(get site/count.php)" == '1:200 2:200' ]]
until rubato logs site | grep 'Exception: down'; do ((SECONDS < 60)); sleep 0.2; done
`
	addr, _ := up(t, "--nodes", "1")
	cmd := exec.CommandContext(t.Context(), "bash", "-exc", script, progtest.Rubato(t))
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "RUBATO_SERVER=http://"+addr,
		"RECIPE="+doctest.Blocks(t, "../../docs/guides/web.md")["php-1"])
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
