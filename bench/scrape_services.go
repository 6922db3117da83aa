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

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"
)

// serviceHandlers is the number of routes of a benchService, which then has about 900 series.
const serviceHandlers = 40

// benchService is an HTTP service that uses client_golang with its default formats.
type benchService struct {
	interval time.Duration
	start    time.Time
	registry *prometheus.Registry
	requests *prometheus.CounterVec
	inFlight *prometheus.GaugeVec
	duration *prometheus.HistogramVec
	size     *prometheus.SummaryVec

	mu struct {
		sync.Mutex
		rng   *rand.Rand
		round int // the last interval whose requests are recorded
	}
}

// serveServices starts a number of services. It returns the configuration that scrapes them, and a function that stops them.
func serveServices(count int, interval time.Duration) (config string, stop func()) {
	var servers []*httptest.Server
	var addresses []string
	for i := range count {
		server := httptest.NewServer(newBenchService(uint64(i), interval))
		servers = append(servers, server)
		addresses = append(addresses, strconv.Quote(server.Listener.Addr().String()))
	}

	config = fmt.Sprintf("scrape_configs: [{job_name: services, scrape_interval: %dms, static_configs: [{targets: [%s]}]}]\n",
		interval.Milliseconds(), strings.Join(addresses, ", "))
	return config, func() {
		for _, server := range servers {
			server.Close()
		}
	}
}

func newBenchService(seed uint64, interval time.Duration) *benchService {
	handler := []string{"handler"}
	s := &benchService{
		interval: interval,
		start:    time.Now(),
		registry: prometheus.NewRegistry(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "http_requests_total", Help: "Requests."}, []string{"handler", "code"}),
		inFlight: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "http_requests_in_flight", Help: "Requests in flight."}, handler),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "http_request_duration_seconds", Help: "Latency."}, handler),
		size:     prometheus.NewSummaryVec(prometheus.SummaryOpts{Name: "http_response_size_bytes", Help: "Response size."}, handler),
	}
	s.registry.MustRegister(s.requests, s.inFlight, s.duration, s.size,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))

	s.mu.rng = rand.New(rand.NewPCG(seed, 1))
	s.mu.round = -1
	return s
}

// ServeHTTP implements http.Handler.
func (s *benchService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	format := expfmt.NegotiateAccept(r.Header, expfmt.DefaultAcceptedFormats()...)
	body, err := s.response(format)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}

	w.Header().Set("Content-Type", string(format))
	w.Header().Set("Content-Encoding", "gzip")
	_, _ = w.Write(body) // a failed scrape shows in the number of samples
}

// response returns the compressed body for the current interval.
func (s *benchService) response(format expfmt.Format) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for round := int(time.Since(s.start) / s.interval); s.mu.round < round; s.mu.round++ {
		s.serveTrafficLocked()
	}

	families, err := s.registry.Gather()
	if err != nil {
		return nil, err
	}

	var body bytes.Buffer
	w := gzip.NewWriter(&body)
	encoder := expfmt.NewEncoder(w, format)
	for _, family := range families {
		_ = encoder.Encode(family) // writes valid metrics to memory
	}
	_ = w.Close()
	return body.Bytes(), nil
}

// serveTrafficLocked records the requests of one interval. A few routes get most of them, and errors are rare.
func (s *benchService) serveTrafficLocked() {
	rng := s.mu.rng
	for route := range serviceHandlers {
		handler := fmt.Sprint("/api/v1/resource", route)
		s.inFlight.WithLabelValues(handler).Set(float64(rng.IntN(1 + 20/(route+1))))

		mean := 300 / float64((route+1)*(route+1))
		requests := int(2*mean*rng.Float64() + rng.Float64())
		if s.mu.round < 0 { // Each route has been used before.
			requests++
			for _, code := range []string{"400", "404", "500"} {
				s.requests.WithLabelValues(handler, code).Inc()
			}
		}

		for range requests {
			code := "200"
			if rng.IntN(50) == 0 {
				code = []string{"400", "404", "404", "500"}[rng.IntN(4)]
			}
			s.requests.WithLabelValues(handler, code).Inc()
			s.duration.WithLabelValues(handler).Observe(0.08 * rng.ExpFloat64())
			s.size.WithLabelValues(handler).Observe(float64(rng.IntN(20_000)))
		}
	}
}
