package e2e

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
)

// TestPageEndsQuery: a query that runs is shown with who asked for it; who has the role admin ends it.
//
//tier:browser
func TestPageEndsQuery(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "config.yml")
	passwords(t, file, "password")
	s := behindProxy(t, serve(t, t.TempDir(), "--config", file))
	var samples strings.Builder
	for i := range 200 {
		fmt.Fprintf(&samples, "slow{i=\"%d\"} %[1]d %d\n", i, time.Now().Add(-20*time.Hour).UnixMilli())
	}
	importURL := strings.Replace(s.base, "//", "//admin:password@", 1) + "/api/v1/import/prometheus"
	res, err := http.Post(importURL, "text/plain", strings.NewReader(samples.String()))
	if err != nil || res.Body.Close() != nil || res.StatusCode != http.StatusNoContent {
		t.Fatal(res, err)
	}
	// The query runs for minutes in all, and can be canceled after each series.
	const query = "sum(sum_over_time(stddev_over_time(last_over_time(slow[1d])[2h:1s])[12h:1s]))"
	answers := make(chan string, 1)
	go func() {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.base+"/api/v1/query?query="+url.QueryEscape(query), nil)
		if err != nil {
			answers <- err.Error()
			return
		}
		req.Header.Set("Authorization", "Bearer "+secret("read"))
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			answers <- err.Error()
			return
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		if err != nil {
			body = []byte(err.Error())
		}
		answers <- string(body)
	}()

	p := newSignedOutTab(t)
	const row = `[...document.querySelectorAll('[aria-label="Active queries"] tr')].find(r => r.innerText.includes('[12h:1s]'))`
	p.open(s.base + "/cluster")
	p.signIn("read", "password")
	p.await("the query", row+` !== undefined && document.querySelector('main').innerText.includes('requires the admin role')`)
	p.await("its client", `[...document.querySelectorAll('[aria-label="Usage per client"] tbody tr')].some(r => r.cells[2].innerText === '1')`)
	if got := p.read(row + `.querySelectorAll('button').length`); got != "0" {
		t.Errorf("who may only read has %s buttons", got)
	}
	p.signOut()
	p.signIn("admin", "password")
	p.await("the button", row+`?.querySelector('button')?.innerText === 'Stop query'`)
	p.read(row + `.querySelector('button').focus()`)
	p.press("Enter", 13, "\r")
	p.doubleClick("dialog.confirm button", "Stop query", "true")
	if got := <-answers; !strings.Contains(got, "killed") {
		t.Errorf("the client got %s", got)
	}
	p.await("its end", row+` === undefined`)
	if got := p.read(`faults.join()`); got != "" {
		t.Errorf("the page did what it must not: %s", got)
	}
}

// TestPageCluster: any node shows all of them, and who leads; when one is lost the page says so, and
// what to do.
//
//tier:browser
func TestPageCluster(t *testing.T) {
	t.Parallel()
	c := newTrio(t, func(string) []string { return withAdmin(t, selfScraping()...) })
	p := newTab(t)
	p.open(behindProxy(t, c.nodes[0]).base + "/status")
	const cells = `[...document.querySelectorAll('[aria-label=Servers] tbody tr')].map(r => r.innerText)`
	p.await("three nodes with their memory", cells+`.filter(t => t.includes('up') && t.includes('MiB')).length === 3`)
	p.await("a leader of each group", `[...document.querySelectorAll('[aria-label=Shards] tbody tr')].every(r => r.innerText.split(/\tleader/).length === 2)`)
	c.nodes[2].kill(t)
	p.await("what is wrong", `document.querySelector('.problems').innerText.includes('n3 is unreachable') && document.querySelector('.problems').innerText.includes('Restart the node')`)
	p.awaitText(".problems", "There is no spare node")
	p.awaitText(".safety", "The data is safe, but another failure can stop writes")
	c.launch(t, 2)
	c.await(t, 2)
	p.await("all well again", `document.querySelector('.problems') === null && document.querySelector('main').innerText.includes('3 nodes, all healthy')`)
	if got := p.read(`faults.join()`); got != "" {
		t.Errorf("the page did what it must not: %s", got)
	}
}

// TestPageQuotas: the page lists each kind of limit that a token has, and warns of one that is near.
//
//tier:browser
func TestPageQuotas(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "config.yml")
	config := fmt.Sprintf("tokens:\n- {name: team, sha256: %x, role: admin, max-series: 10, max-samples: 1000, max-requests: 1000, max-reads: 100, max-query-samples: 1000}\n",
		sha256.Sum256([]byte(secret("admin"))))
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	s := behindProxy(t, serve(t, t.TempDir(), "--config", file))
	p := newSignedOutTab(t)
	p.open(s.base + "/cluster")
	p.signIn("", secret("admin"))
	const limits = `document.querySelector('[aria-label="Per-client limits"] tbody')`
	p.await("five limits, none of them near", limits+`.rows.length === 5 && !document.querySelector('.problems')`)
	p.read(`fetch('api/v1/import', { method: 'POST', body: [...'abcdefghi'].map(name => name + ' 1\n').join('') }).then(() => location.reload()); 0`)
	p.await("word of the series", `document.querySelector('.problems').innerText.includes('team is near its max-series') && `+limits+`.rows[0].innerText.includes('90 %')`)
}

// TestPageSeriesMemory writes series that use far more of the memory limit than of max-series.
//
//tier:browser
func TestPageSeriesMemory(t *testing.T) {
	t.Parallel()
	addr := freeAddr(t)
	server := start(t, "env", withAdmin(t, "GOMEMLIMIT=256MiB", program, "serve", "--data", t.TempDir(), "--listen", addr)...)
	base := prefixProxy(t, addr)
	awaitReady(t, server, base+"/-/ready")
	p := newTab(t)
	p.open(base + "/cluster")
	p.awaitText("main", "Memory for series")
	p.read(`fetch('api/v1/import', { method: 'POST', body: Array.from({ length: 500 }, (_, i) => 'm{a="' + 'x'.repeat(10000) + i + '"} 1\n').join('') }).then(() => location.reload()); 0`)
	p.await("5 of 95 MB", `/Memory for series\s+[567]\s%/.test(document.body.innerText)`)
}

// TestPageMove: a new replica that fetches its blocks is no trouble; the page pauses its move, and
// undoes it.
//
//tier:browser
func TestPageMove(t *testing.T) {
	t.Parallel()
	c := newTrio(t, func(string) []string {
		return withAdmin(t, "--shards=1", "--flush-interval=1h", "--head-bytes=256KiB", "--cluster-fetch-rate=1KiB")
	})
	s := behindProxy(t, c.nodes[0])
	for i := range 1300 { // more entries than a log keeps, and more bytes than are fetched at once
		noise := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "noise"}, {Name: "i", Value: fmt.Sprint(i)}}}
		for at := range int64(250) {
			noise.Samples = append(noise.Samples, prompb.Sample{Timestamp: at, Value: rand.Float64()})
		}
		await(t, "a write", func() error {
			if status, text := sendV1(t, s.base, &prompb.WriteRequest{Timeseries: []prompb.TimeSeries{noise}}); status/100 != 2 {
				return errors.New(text)
			}
			return nil
		})
	}
	if out, err := clusterCommand(t, behindProxy(t, c.fourth(t)), "drain", "n3", "--yes"); err != nil {
		t.Fatal(err, out)
	}
	await(t, "the server's word that the move waits", func() error {
		status, err := get(t.Context(), s.base+"/api/v1/cluster/status")
		if err == nil && !strings.Contains(status, `"phase":"catching up","error"`) {
			err = errors.New(status)
		}
		return err
	})
	p := newTab(t)
	p.open(s.base + "/cluster")
	const moves = `document.querySelector('[aria-label="Shard moves"]')`
	p.await("the move, and no error", moves+`.innerText.includes('shard 0 from n3 to n4: catching up') &&
		document.querySelector('[aria-label=Shards]').innerText.includes('catching up') && !document.querySelector('.error')`)
	p.doubleClick("button", "Pause after", moves+`.innerText.includes('Resume')`)
	p.await("the pause", moves+`.innerText.includes('0 of 1 done, paused')`)
	p.doubleClick("button", "Roll back the current move", `document.querySelector('dialog.confirm') !== null`)
	p.awaitText(`[aria-label="Shard moves"] h2`, "paused")
	p.click("dialog.confirm button", "Roll back")
	p.await("its end", moves+` === null`)
}
