package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline-db/strandline/cluster"
)

// forwardingTarget is a receiver behind a proxy that can fail, and the ledger of the samples that it must get.
type forwardingTarget struct {
	base   string   // of the receiver
	flags  []string // of a server that forwards to it
	down   atomic.Bool
	ledger *ledger

	first, last int64 // timestamps
}

func newForwardingTarget(t *testing.T, base string) *forwardingTarget {
	f := &forwardingTarget{base: base, ledger: newLedger(), first: time.Now().UnixMilli()}
	proxy := forwardTo(t, base, http.DefaultTransport)
	gate := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f.down.Load() {
			http.Error(w, "the receiver is down", http.StatusBadGateway)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(gate.Close)
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	write(t, file, fmt.Sprintf(`remote_write:
- name: test
  url: %s/api/v1/write
  protobuf_message: io.prometheus.write.v2.Request
  queue_config: {batch_send_deadline: 100ms, max_backoff: 200ms}
`, gate.URL))
	f.flags = []string{"--config.file", file, "--remote-write"}
	return f
}

// put writes one sample per series to a server.
func (f *forwardingTarget) put(t *testing.T, s *strandline) {
	t.Helper()
	f.last = max(f.last+1, time.Now().UnixMilli())
	put(t, f.ledger, s.base, f.last)
}

// awaitDelivery ends an outage, and waits until the receiver has as many samples as were written.
func (f *forwardingTarget) awaitDelivery(t *testing.T) {
	t.Helper()
	f.down.Store(false)
	awaitValue(t, f.base, "sum(count_over_time(ledger[1h]))", strconv.Itoa(f.ledger.acked()))
}

// TestRemoteWriteToPeers kills the sender during an outage of a real receiver. VictoriaMetrics lacks remote write 2.0.
//
//tier:peers
func TestRemoteWriteToPeers(t *testing.T) {
	t.Parallel()
	receivers := map[string]func(t *testing.T, addr, dir string){
		"Prometheus": func(t *testing.T, addr, dir string) {
			config := filepath.Join(dir, "prometheus.yml")
			write(t, config, "storage: {tsdb: {out_of_order_time_window: 1d}}\n")
			c := start(t, needPrometheus(t), "--config.file="+config, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+addr,
				"--web.enable-remote-write-receiver")
			awaitReady(t, c, "http://"+addr+"/-/ready")
		},
		"VictoriaMetrics": func(t *testing.T, addr, dir string) {
			c := start(t, needVictoria(t, "victoria-metrics"), "-httpListenAddr="+addr, "-storageDataPath="+dir, "-dedup.minScrapeInterval=1ms",
				"-search.latencyOffset=1s", "-search.disableCache")
			awaitReady(t, c, "http://"+addr+"/health")
		},
	}
	for product, startReceiver := range receivers {
		t.Run(product, func(t *testing.T) {
			t.Parallel()
			addr := freeAddr(t)
			startReceiver(t, addr, t.TempDir())
			target := newForwardingTarget(t, "http://"+addr)
			dir := t.TempDir()
			s := serve(t, dir, target.flags...)
			target.put(t, s)
			target.awaitDelivery(t)

			target.down.Store(true)
			target.put(t, s)
			s.kill(t)
			s = serve(t, dir, target.flags...)
			target.put(t, s)
			target.awaitDelivery(t)
		})
	}
}

// TestRemoteWriteSurvivesClusterChanges splits shards, moves replicas and kills a node during an outage of the receiver.
func TestRemoteWriteSurvivesClusterChanges(t *testing.T) {
	t.Parallel()
	target := newForwardingTarget(t, serve(t, t.TempDir()).base)
	c := newTrio(t, func(string) []string { return append([]string{"--shards=2"}, target.flags...) })
	target.put(t, c.nodes[0])
	target.awaitDelivery(t)

	target.down.Store(true)
	target.put(t, c.nodes[0])
	awaitSplit(t, startSplit(t, c.nodes[1]), 4)
	target.put(t, c.nodes[0])
	n4 := c.fourth(t)
	strand(t, "cluster", "rebalance", "--server", n4.base, "--yes")
	awaitClusterStatus(t, n4, "the rebalance", func(s *cluster.Status) bool {
		return s.Plan != nil && !s.Plan.Open() && s.Nodes[3].Replicas == 3
	})
	target.put(t, n4)
	c.nodes[0].kill(t)
	target.put(t, n4)
	target.awaitDelivery(t)
	target.ledger.check(t, target.base, target.first, target.last)
}

// TestReleasedClusterWithRemoteWrite forwards while a node runs the latest release, and after a rollback of all nodes.
//
//tier:released
func TestReleasedClusterWithRemoteWrite(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	target := newForwardingTarget(t, serve(t, t.TempDir()).base)
	c := &trio{dir: t.TempDir(), programs: [3]string{program, program, *latest}}
	c.more = func(string) []string { return append([]string{"--shards=4"}, target.flags...) }
	c.place(t)
	c.form(t)
	change := func(i int, to string) {
		c.nodes[i].terminate(t)
		c.programs[i] = to
		c.launch(t, i)
		c.await(t, i)
		target.put(t, c.nodes[2])
	}
	target.put(t, c.nodes[2])
	target.awaitDelivery(t)
	change(0, *latest)
	change(1, *latest)
	change(0, program)
	target.awaitDelivery(t)
	target.ledger.check(t, target.base, target.first, target.last)
}

// TestPageRemoteWrite checks that the Cluster page shows the lag and the rejected samples of a destination.
//
//tier:browser
func TestPageRemoteWrite(t *testing.T) {
	t.Parallel()
	s := servePage(t, t.TempDir(), append(remoteWriteFlags(t, http.StatusBadRequest), "--self-scrape-interval=1s")...)
	p := newTab(t)
	p.open(s.base + "/cluster")
	const cells = `document.querySelector('[aria-label="Remote write destinations"] tbody tr').cells`
	p.await("the destination", cells+`[0].innerText.startsWith('test')`)
	p.await("its lag", `/^[\d.]+\sm?s$/.test(`+cells+`[1].innerText)`)
	p.await("its rejected samples", `parseInt(`+cells+`[3].innerText) > 0`)
	p.awaitText(".problems", "Remote write to test has rejected samples")
}
