package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
)

// Each job of the shop is collected in another way.
const (
	scrapedJob    = "scraped"    // client_golang, scraped by Strandline
	forwardedJob  = "forwarded"  // client_golang, scraped by Prometheus, which sends remote write 2.0
	cumulativeJob = "cumulative" // the OpenTelemetry SDK with its default temporality
	deltaJob      = "delta"      // the OpenTelemetry SDK with delta temporality
)

const shopScrapeConfig = `
global: {scrape_interval: 1s}
scrape_configs:
- {job_name: %[1]s, file_sd_configs: [{files: [%[1]s.json]}]}
`

const shopRemoteWriteConfig = `
remote_write:
- url: %s/api/v1/write
  protobuf_message: io.prometheus.write.v2.Request
  queue_config: {batch_send_deadline: 500ms, max_backoff: 500ms}
`

const shopRules = `
groups:
- name: shop
  interval: 2s
  rules:
  - {alert: AnyError, expr: 'increase(shop_errors_total[5m]) > 0'}
  - {alert: AnyErrorExact, expr: 'exact_increase(shop_errors_total[5m]) > 0'}
`

// shopDeployment is a cluster with default settings behind a load balancer, and everything that connects the processes of
// a shop to it.
type shopDeployment struct {
	*trio
	t *testing.T

	balancer, exporters, alertmanager *httptest.Server

	mu struct {
		sync.Mutex
		handlers map[string]http.Handler // of the running scrape targets, by the path /JOB/INSTANCE
		alerts   map[string]bool         // all that have fired, as ALERTNAME JOB/INSTANCE
	}
}

// deployShop starts the cluster and Prometheus. The shop has no processes yet.
func deployShop(t *testing.T) *shopDeployment {
	binary := needPrometheus(t)
	d := &shopDeployment{trio: &trio{dir: t.TempDir()}, t: t}
	d.mu.handlers = map[string]http.Handler{}
	d.mu.alerts = map[string]bool{}
	d.place(t)

	d.balancer = d.serve(roundRobin(d.addrs[:]))
	d.exporters = d.serve(http.HandlerFunc(d.serveMetrics))
	d.alertmanager = d.serve(http.HandlerFunc(d.receiveAlerts))

	write(t, d.path("strandline.yml"), fmt.Sprintf(shopScrapeConfig, scrapedJob))
	write(t, d.path("prometheus.yml"), fmt.Sprintf(shopScrapeConfig, forwardedJob)+fmt.Sprintf(shopRemoteWriteConfig, d.balancer.URL))
	write(t, d.path("rules.yml"), shopRules)
	d.publishTargets()

	d.startNodes(0, 1, 2)
	addr := freeAddr(t)
	prom := start(t, binary, "--enable-feature=st-storage", "--config.file="+d.path("prometheus.yml"),
		"--storage.tsdb.path="+d.path("prometheus"), "--web.listen-address="+addr)
	awaitReady(t, prom, "http://"+addr+"/-/ready")
	return d
}

func (d *shopDeployment) path(name string) string { return filepath.Join(d.dir, name) }

func (d *shopDeployment) serve(h http.Handler) *httptest.Server {
	s := httptest.NewServer(h)
	d.t.Cleanup(s.Close)
	return s
}

// roundRobin is a load balancer without health checks, so senders must retry after a 502.
func roundRobin(addrs []string) http.Handler {
	var requests atomic.Int64
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = addrs[int(requests.Add(1))%len(addrs)]
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
	}
}

// startNodes starts some nodes, and waits until all serve requests. Unlike trio.launch, it overrides no default.
func (d *shopDeployment) startNodes(nodes ...int) {
	for _, i := range nodes {
		name := fmt.Sprintf("n%d", i+1)
		process := start(d.t, program, "serve", "--data", d.path(name), "--listen", d.addrs[i],
			"--cluster-node", name, "--cluster-peers", d.peers,
			"--scrape-config", d.path("strandline.yml"), "--rule-files", d.path("rules.yml"), "--alertmanagers", d.alertmanager.URL)
		d.nodes[i] = &strandline{child: process, base: "http://" + d.addrs[i]}
	}
	d.awaitServing(d.t)
}

// stopCluster shuts down all nodes concurrently.
func (d *shopDeployment) stopCluster() {
	for _, n := range d.nodes {
		n.signal(syscall.SIGTERM)
	}
	for _, n := range d.nodes {
		require.NoError(d.t, n.awaitExit(d.t))
	}
}

// runningNode returns the URL of a node for queries.
func (d *shopDeployment) runningNode() string {
	for _, n := range d.nodes {
		select {
		case <-n.exited:
		default:
			return n.base
		}
	}
	d.t.Fatal("all nodes have exited")
	return ""
}

// scraperOf returns the node that scrapes an instance.
func (d *shopDeployment) scraperOf(instance string) (node int) {
	await(d.t, "the scraper of "+instance, func() error {
		var targets struct {
			ActiveTargets []struct {
				Labels map[string]string
				Node   string
			}
		}
		if err := getJSON(d.t.Context(), d.runningNode()+"/api/v1/targets", &targets); err != nil {
			return err
		}

		for _, target := range targets.ActiveTargets {
			node = slices.Index([]string{"n1", "n2", "n3"}, target.Node)
			if target.Labels["instance"] == instance && node >= 0 {
				return nil
			}
		}
		return fmt.Errorf("it is not among %v", targets)
	})
	return node
}

// newProcess starts a process with the client library of its job. A scrape target is not reachable until expose is called.
func (d *shopDeployment) newProcess(o processOptions) shopProcess {
	switch o.job {
	case cumulativeJob:
		return newOTLPProcess(d.t, o, d.balancer.URL, sdkmetric.DefaultTemporalitySelector)
	case deltaJob:
		return newOTLPProcess(d.t, o, d.balancer.URL, sdkmetric.DeltaTemporalitySelector)
	}
	return newScrapedProcess(o)
}

// expose sets the handler of a scrape target. nil removes the target.
func (d *shopDeployment) expose(job, instance string, h http.Handler) {
	d.mu.Lock()
	defer d.mu.Unlock()

	path := "/" + job + "/" + instance
	if h == nil {
		delete(d.mu.handlers, path)
		return
	}
	d.mu.handlers[path] = h
}

func (d *shopDeployment) serveMetrics(w http.ResponseWriter, r *http.Request) {
	d.mu.Lock()
	h := d.mu.handlers[r.URL.Path]
	d.mu.Unlock()

	if h == nil {
		http.Error(w, "the instance has stopped", http.StatusServiceUnavailable)
		return
	}
	h.ServeHTTP(w, r)
}

// publishTargets updates the discovery files of Strandline and Prometheus.
func (d *shopDeployment) publishTargets() {
	d.mu.Lock()
	paths := slices.Sorted(maps.Keys(d.mu.handlers))
	d.mu.Unlock()

	for _, job := range []string{scrapedJob, forwardedJob} {
		groups := []map[string]any{}
		for _, path := range paths {
			if instance, ok := strings.CutPrefix(path, "/"+job+"/"); ok {
				groups = append(groups, map[string]any{
					"targets": []string{d.exporters.Listener.Addr().String()},
					"labels":  map[string]string{"instance": instance, "__metrics_path__": path},
				})
			}
		}

		text, err := json.Marshal(groups)
		require.NoError(d.t, err)
		write(d.t, d.path("targets.tmp"), string(text))
		require.NoError(d.t, os.Rename(d.path("targets.tmp"), d.path(job+".json")))
	}
}

func (d *shopDeployment) receiveAlerts(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet { // a request for silences or alerts
		_, _ = io.WriteString(w, "[]")
		return
	}

	var alerts []struct{ Labels map[string]string }
	if err := json.NewDecoder(r.Body).Decode(&alerts); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	for _, a := range alerts {
		d.mu.alerts[a.Labels["alertname"]+" "+a.Labels["job"]+"/"+a.Labels["instance"]] = true
	}
}

// alerted returns the instances for which an alert has fired, as sorted JOB/INSTANCE strings.
func (d *shopDeployment) alerted(name string) (instances []string) {
	d.mu.Lock()
	defer d.mu.Unlock()

	for _, alert := range slices.Sorted(maps.Keys(d.mu.alerts)) {
		if instance, ok := strings.CutPrefix(alert, name+" "); ok {
			instances = append(instances, instance)
		}
	}
	return instances
}
