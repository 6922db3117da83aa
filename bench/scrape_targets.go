package main

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// exporterKind describes the targets of one job.
type exporterKind struct {
	job        string
	targets    int
	metrics    int // per target
	objects    int // series per metric
	secure     bool
	timestamps bool
	name       string // format of a metric's name, with its number
	// labels returns the names and values of the labels of an object.
	labels func(object int) []string
}

// exporterKinds returns 41 targets with 100,000 series in total.
func exporterKinds() []exporterKind {
	return []exporterKind{
		{job: "node", targets: 20, metrics: 250, objects: 4, name: "node_subsystem%d_operations", labels: nodeLabels},
		{job: "cadvisor", targets: 20, metrics: 50, objects: 50, name: "container_resource%d_usage", labels: containerLabels, secure: true, timestamps: true},
		{job: "kube-state-metrics", targets: 1, metrics: 30, objects: 1000, name: "kube_pod_status%d", labels: podLabels},
	}
}

// podFleet returns equal targets. The number of series per target must be a multiple of 5.
func podFleet(targets, series int) []exporterKind {
	return []exporterKind{{job: "pods", targets: targets, metrics: series / 5, objects: 5, name: "app_subsystem%d_operations", labels: nodeLabels}}
}

func nodeLabels(object int) []string {
	return []string{"device", fmt.Sprintf("nvme%dn1", object/2), "mode", []string{"read", "write"}[object%2]}
}

// objectID returns 64 hexadecimal digits that look random.
func objectID(object int) string {
	rng := rand.New(rand.NewPCG(uint64(object), 1))
	return fmt.Sprintf("%016x%016x%016x%016x", rng.Uint64(), rng.Uint64(), rng.Uint64(), rng.Uint64())
}

func podLabels(object int) []string {
	id := objectID(object)
	return []string{"namespace", fmt.Sprint("team-", object%12), "pod", fmt.Sprintf("service-%d-%s-%s", object%40, id[:9], id[9:14]), "uid", id[14:50]}
}

func containerLabels(object int) []string {
	id, pod := objectID(-1-object), podLabels(object)
	return append(pod[:4:4], "container", "main", "name", id, "image", fmt.Sprintf("registry.example.com/shop/service-%d:1.24.3", object%40),
		"id", fmt.Sprintf("/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod%s.slice/cri-containerd-%s.scope", pod[5], id))
}

// scrapeScenario is a variant of the workload.
type scrapeScenario struct {
	name, description string
	label             string // in the summary; the default is name
	churn             bool   // a tenth of the series are replaced in each interval
	protobuf          bool
	kinds             []exporterKind
	cluster           bool    // compares small and large targets on three nodes, instead of servers
	maxCPU            float64 // the goal, relative to Prometheus; 0 compares with VictoriaMetrics instead
}

// series returns the number of series that all targets expose.
func (s scrapeScenario) series() (series int) {
	for _, kind := range s.kinds {
		series += kind.targets * kind.metrics * kind.objects
	}
	return series
}

// benchExporter exposes counters, gauges and constants. It renders one response per interval for all targets of its kind, so
// that it takes little CPU time from the servers.
type benchExporter struct {
	kind     exporterKind
	scenario scrapeScenario
	interval time.Duration
	start    time.Time

	mu struct {
		sync.Mutex
		rng    *rand.Rand
		values []float64
		round  int
		body   []byte // of the round
	}
}

// serveTargets starts the targets of a scenario. It returns the configuration that scrapes them, and a function that stops them.
func serveTargets(scenario scrapeScenario, interval time.Duration) (config string, stop func()) {
	var servers []*httptest.Server
	config = fmt.Sprintf("global: {scrape_interval: %dms}\nscrape_configs:\n", interval.Milliseconds())
	for _, kind := range scenario.kinds {
		e := &benchExporter{kind: kind, scenario: scenario, interval: interval, start: time.Now()}
		e.mu.rng = rand.New(rand.NewPCG(1, 2))
		e.mu.values = make([]float64, kind.metrics*kind.objects)
		var addresses []string
		for range kind.targets {
			server := httptest.NewUnstartedServer(e)
			if kind.secure {
				server.StartTLS()
			} else {
				server.Start()
			}
			servers = append(servers, server)
			addresses = append(addresses, strconv.Quote(server.Listener.Addr().String()))
		}
		config += fmt.Sprintf("- job_name: %s\n  static_configs: [{targets: [%s], labels: {env: production}}]\n", kind.job, strings.Join(addresses, ", "))
		if kind.secure {
			config += "  scheme: https\n  tls_config: {insecure_skip_verify: true}\n"
		}
		if scenario.protobuf {
			config += "  scrape_protocols: [PrometheusProto]\n"
		}
	}
	return config, func() {
		for _, server := range servers {
			server.Close()
		}
	}
}

// ServeHTTP implements http.Handler.
func (e *benchExporter) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	format := expfmt.NewFormat(expfmt.TypeTextPlain)
	if e.scenario.protobuf {
		format = expfmt.NewFormat(expfmt.TypeProtoDelim)
	}
	w.Header().Set("Content-Type", string(format))
	w.Header().Set("Content-Encoding", "gzip")
	_, _ = w.Write(e.response(format)) // a failed scrape shows in the number of samples
}

// response returns the compressed body for the current interval.
func (e *benchExporter) response(format expfmt.Format) []byte {
	e.mu.Lock()
	defer e.mu.Unlock()
	if round := int(time.Since(e.start) / e.interval); round != e.mu.round || e.mu.body == nil {
		e.mu.round = round
		e.mu.body = e.renderLocked(format)
	}
	return e.mu.body
}

func (e *benchExporter) renderLocked(format expfmt.Format) []byte {
	var body bytes.Buffer
	w := gzip.NewWriter(&body)
	encoder := expfmt.NewEncoder(w, format)
	objects := make([][]*dto.LabelPair, e.kind.objects)
	for object := range objects {
		pairs := e.kind.labels(object)
		for i := 0; i < len(pairs); i += 2 {
			objects[object] = append(objects[object], &dto.LabelPair{Name: &pairs[i], Value: &pairs[i+1]})
		}
	}
	for metric := range e.kind.metrics {
		_ = encoder.Encode(e.familyLocked(metric, objects)) // writes valid metrics to memory
	}
	_ = w.Close()
	return body.Bytes()
}

// familyLocked returns a metric with new values. Half of the metrics are counters, and a quarter are constant.
func (e *benchExporter) familyLocked(metric int, objects [][]*dto.LabelPair) *dto.MetricFamily {
	f := &dto.MetricFamily{Name: new(fmt.Sprintf(e.kind.name, metric)), Type: dto.MetricType_GAUGE.Enum(),
		Help: new(fmt.Sprintf("A statistic of subsystem %d, as reported by the kernel.", metric))}
	isCounter := metric%4 < 2
	if isCounter {
		f.Name = new(f.GetName() + "_total")
		f.Type = dto.MetricType_COUNTER.Enum()
	}
	for object, pairs := range objects {
		series := metric*len(objects) + object
		value := &e.mu.values[series]
		m := &dto.Metric{Label: pairs, Gauge: &dto.Gauge{Value: value}}
		switch {
		case isCounter:
			*value += float64(e.mu.rng.IntN(100_000)) / 100
			m = &dto.Metric{Label: pairs, Counter: &dto.Counter{Value: value}}
		case metric%4 == 2:
			*value = float64(1<<30 + 4096*e.mu.rng.IntN(1000))
		}
		if e.scenario.churn {
			generation := &dto.LabelPair{Name: new("restart"), Value: new(strconv.Itoa((e.mu.round + series%10) / 10))}
			m.Label = append(pairs[:len(pairs):len(pairs)], generation)
		}
		if e.kind.timestamps {
			m.TimestampMs = new(e.start.Add(time.Duration(e.mu.round) * e.interval).UnixMilli())
		}
		f.Metric = append(f.Metric, m)
	}
	return f
}
