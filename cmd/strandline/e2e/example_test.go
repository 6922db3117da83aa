package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// buildEnv is the environment before TestMain changes XDG_CACHE_HOME, which would hide the build cache.
var buildEnv = os.Environ()

func buildExample(t *testing.T) (binary string) {
	t.Helper()
	binary = filepath.Join(t.TempDir(), "example")
	build := exec.Command("go", "build", "-o", binary, "-tags", "invariants", "-buildvcs=false", "-ldflags=-w", "../example")
	build.Env = buildEnv
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return binary
}

// TestExampleBecomesCluster follows the manual from the example service to three nodes with eight shards.
//
//tier:long
func TestExampleBecomesCluster(t *testing.T) {
	t.Parallel()
	dir, addr := t.TempDir(), freeAddr(t)
	cmd := exec.Command(buildExample(t), "-listen", addr)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "PASSWORD=secret")
	service := &strandline{child: startCommand(t, cmd)}
	awaitReady(t, service.child, "http://"+addr+"/hello")
	await(t, "the alert of the service", func() error {
		call{path: "/fail"}.send(t, "http://"+addr)
		if !bytes.Contains(service.wrote(), []byte("alert RequestsFailing (firing: true)")) {
			return errors.New("it has not fired")
		}
		return nil
	})
	service.terminate(t)

	continuesService := func(s *strandline) {
		t.Helper()
		awaitValue(t, s.base, fmt.Sprintf(`count(timestamp(ALERTS{alertname="RequestsFailing"}) > %d)`, time.Now().Unix()+1), "1")
		awaitValue(t, s.base, `max_over_time(http_requests_total{code="500"}[1h]) > bool 0`, "1")
		await(t, "the dashboard", func() error { return getJSON(t.Context(), s.base+"/api/v1/dashboards/service", new(any)) })
	}
	c := &trio{dir: dir, more: func(string) []string { return []string{"--flush-interval=2h"} }}
	require.NoError(t, os.Rename(filepath.Join(dir, "data"), filepath.Join(dir, "n1")))
	standalone := serve(t, filepath.Join(dir, "n1"))
	continuesService(standalone)
	standalone.terminate(t)

	c.place(t)
	c.form(t)
	await(t, "three replicas", func() error {
		if n := metric(t, c.nodes[0], "strandline_cluster_shards_under_replicated"); n != "0" {
			return fmt.Errorf("%s shards lack some", n)
		}
		return nil
	})
	awaitSplit(t, start(t, program, "cluster", "split", "--server", c.nodes[1].base, "--target", "8", "--yes"), 8)
	for _, n := range c.nodes {
		awaitShards(t, n, 8)
	}

	// The other nodes have never had the files.
	c.nodes[0].terminate(t)
	continuesService(c.nodes[2])
}

// TestExampleService uses the web UI of the example service, which embeds the server behind its own sign-in.
//
//tier:browser
func TestExampleService(t *testing.T) {
	t.Parallel()
	p := newSignedOutTab(t)
	dir, addr := t.TempDir(), freeAddr(t)
	binary, ui := buildExample(t), "http://"+addr+"/metrics/ui"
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
