package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// buildEnv is the environment before TestMain changes XDG_CACHE_HOME, which would hide the build cache.
var buildEnv = os.Environ()

// TestExampleService uses the web UI of the example service, which embeds the server behind its own sign-in.
//
//tier:browser
func TestExampleService(t *testing.T) {
	t.Parallel()
	p := newSignedOutTab(t)
	dir, addr := t.TempDir(), freeAddr(t)
	binary, ui := filepath.Join(dir, "example"), "http://"+addr+"/metrics/ui"
	build := exec.Command("go", "build", "-o", binary, "-tags", "invariants", "-buildvcs=false", "-ldflags=-w", "../example")
	build.Env = buildEnv
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	startAndSignIn := func(page string) *strandline {
		cmd := exec.Command(binary, "-listen", addr)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "PASSWORD=secret")
		s := &strandline{child: startCommand(t, cmd)}
		awaitReady(t, s.child, "http://"+addr+"/hello")
		p.open(ui + page)
		p.await("the sign-in form of the service", `document.querySelector('input[name=password]') !== null`)
		p.awaitReload(func() { p.read(`document.forms[0].password.value = 'secret'; document.forms[0].submit()`) })
		return s
	}

	const failures = `/graph?g0.expr=max_over_time(http_requests_total{code="500"}[1h])*1234`
	s := startAndSignIn(failures)
	p.await("a live graph", state+` === 'live' && document.querySelector('.legend tbody').innerText.includes('500')`)
	p.read(`fetch('/fail')`)
	const showsFailure = `/1[,.]?23/.test(document.querySelector('.legend tbody').innerText)`
	p.await("the failed request", showsFailure)
	p.open(ui + "/alerts")
	p.awaitText(".row.alert", "RequestsFailing", "firing")

	p.open(ui + "/")
	p.awaitText(".overview", "RequestsFailing", "Requests per second", "Healthy")

	p.open(ui + "/dashboards?id=service")
	p.awaitText("main", "Requests per second", "p99")
	p.click(".title button", "Edit")
	p.click(".editbar label .what", "Dashboard title")
	p.retype("Edited")
	p.click(".editbar button", "Save")
	p.await("the saved dashboard", `!document.querySelector('.editbar') && document.querySelector('h1').innerText.endsWith('Edited')`)
	require.Empty(t, p.read(`faults.join()`))

	s.kill(t)
	startAndSignIn(failures) // The counter is now 0.
	p.await("the failed request from before the crash", showsFailure)
}
