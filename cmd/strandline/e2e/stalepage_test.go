package e2e

import (
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// staleInBar is true while the navigation bar reports stale values.
const staleInBar = `/stale since \d/.test(document.querySelector('header').innerText)`

// TestPageFrozenNode freezes and then kills a cluster node and a standalone server, while views are connected to them.
//
//tier:browser
func TestPageFrozenNode(t *testing.T) {
	t.Parallel()
	c := newTrio(t, func(string) []string { return withAdmin(t, selfScraping()...) })
	standalone := servePage(t, t.TempDir(), "--self-scrape-interval=0")
	openView := func(url, text string) *tab {
		p := newTab(t)
		p.open(url)
		p.awaitText("main", text)
		return p
	}
	overview := openView(standalone.base+"/", "Healthy")
	slos := openView(standalone.base+"/alerts?show=objectives", "No SLOs")
	p := openView(behindProxy(t, c.nodes[0]).base+"/cluster", "3 nodes, all healthy")
	all := []*tab{p, overview, slos}

	awaitUnknown := func() {
		t.Helper()
		for _, view := range all {
			view.await("the age of the values", staleInBar+` && /Showing data as of .* \(\d+[sm] ago\)/.test(document.querySelector('main').innerText)`)
		}
		p.awaitText(".safety", "The state of the data is unknown")
		p.await("no node that is up", `[...document.querySelectorAll('[aria-label=Servers] .is')].map(s => s.innerText).join() === '– unknown,– unknown,– unknown'`)
		require.Equal(t, c.nodes[1].base+"/cluster,"+c.nodes[2].base+"/cluster", p.read(`[...document.querySelectorAll('.other-nodes a')].map(a => a.href).join()`))
		overview.await("no reassuring tile", `document.querySelectorAll('.tile').length === 4 && !document.querySelector('.tile:not(.unknown)')`)
	}

	c.nodes[0].pause()
	standalone.pause()
	awaitUnknown()

	c.nodes[0].signal(syscall.SIGCONT)
	standalone.signal(syscall.SIGCONT)
	p.awaitText(".safety", "The data is safe")
	for _, view := range all {
		view.await("current values", `!`+staleInBar+` && !document.querySelector('.late, .other-nodes')`)
	}

	c.nodes[0].kill(t)
	standalone.kill(t)
	awaitUnknown()
	for _, view := range all {
		require.Empty(t, view.read(`faults.join()`))
	}
}

// TestPageDelayedResponse delays the queries of a live table while everything else works, and zooms during an outage.
//
//tier:browser
func TestPageDelayedResponse(t *testing.T) {
	t.Parallel()
	var delaying, failing atomic.Bool
	release := make(chan struct{})
	base := proxyWith(t, serve(t, t.TempDir(), withAdmin(t)...), func(server http.Handler) *http.ServeMux {
		mux := http.NewServeMux()
		mux.HandleFunc("/api/v1/", func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/query") && delaying.Load() {
				select {
				case <-release:
				case <-t.Context().Done():
				}
				w.WriteHeader(http.StatusGatewayTimeout)
				return
			}
			if strings.HasSuffix(r.URL.Path, "/query_range") && failing.Load() {
				w.WriteHeader(http.StatusBadGateway)
				return
			}
			server.ServeHTTP(w, r)
		})
		return mux
	})

	table := newTab(t)
	table.open(base + "/graph?g0.tab=table&g0.expr=time()")
	table.await("a live table", state+` === 'live' && document.querySelector('.instant td') !== null`)
	delaying.Store(true)

	graph := newTab(t)
	graph.open(base + "/graph?g0.expr=vector(7)")
	graph.awaitText(".legend td", "7")
	failing.Store(true)
	graph.drag("mouse", 0.2, 0.6)
	graph.awaitText(".query .error", "HTTP 502")
	failing.Store(false)
	graph.await("the zoomed graph", state+`.startsWith('paused') && !document.querySelector('.error') && document.querySelector('.legend td').innerText === '7'`)

	table.awaitText(".result", "Showing data as of", "has not responded in time")
	table.await("a dimmed table and no live status", staleInBar+` && getComputedStyle(document.querySelector('.instant')).opacity < 1`)
	old := table.read(`document.querySelector('.instant td').innerText`)
	delaying.Store(false)
	close(release)
	table.await("a new value", state+` === 'live' && !document.querySelector('.error') && document.querySelector('.instant td').innerText !== `+quote(old))
}
