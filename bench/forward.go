package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	forwardLanes = 10
	// dayRate is the ingestion rate of the day benchmark with its default flags, in samples per second.
	dayRate = 16 * 5000 / 30.0
)

// forwardBench measures remote write to a receiver in this process.
func forwardBench(ctx context.Context, out *report, args []string) (err error) {
	var servers serverFlags
	fs := out.flags()
	servers.register(fs, "strandline")
	series := fs.Int("series", 20_000, "number of series")
	ticks := fs.Int("samples", 120, "samples per series, one per second, for measuring the CPU time and the delay")
	backlog := fs.Int("backlog", 480, "samples per series, one per 30 seconds, that are written during the outage")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if *series < forwardLanes || *ticks < 1 || *backlog < 1 || servers.only != "strandline" {
		return fmt.Errorf("--series must be at least %d, --samples and --backlog at least 1, and --only must be strandline", forwardLanes)
	}
	specs, dir, err := servers.prepare()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	run := forwardRun{spec: specs[0], series: *series, ticks: *ticks}
	plain, err := run.measure(ctx, filepath.Join(dir, "plain"), nil, false)
	if err != nil {
		return err
	}
	sink := &forwardSink{}
	live, err := run.measure(ctx, filepath.Join(dir, "live"), sink, false)
	if err != nil {
		return err
	}
	run.ticks = *backlog
	outage, err := run.measure(ctx, filepath.Join(dir, "outage"), &forwardSink{}, true)
	if err != nil {
		return err
	}
	samples := float64(*series) * float64(*ticks)
	backlogSamples := float64(*series) * float64(*backlog)
	out.begin("Remote write")
	out.printf("- Workload: %d series with %d samples each, and an outage of %v whose samples are flushed to blocks\n",
		*series, *ticks, time.Duration(*backlog)*dayInterval)
	out.table("Measurement", "Result")
	out.result("CPU time to ingest a sample", "%.2f µs", float64(plain.cpu.Microseconds())/samples)
	out.result("CPU time to forward a sample, compared with ingesting it", "%.2f", float64(live.cpu-plain.cpu)/float64(plain.cpu))
	out.result("Delay of a forwarded sample, p99", "%.1f s", sink.delayP99().Seconds())
	catchUp := func(measurement string, d time.Duration) {
		rate := backlogSamples / d.Seconds()
		out.result(measurement, "%.0f samples/s, %.0f times the ingestion rate of the day benchmark", rate, rate/dayRate)
	}
	catchUp("Catching up after an outage", outage.drained)
	catchUp("The same, per second of the server's CPU time", outage.drainCPU)
	return nil
}

type forwardRun struct {
	spec          peers.Spec
	series, ticks int
}

type forwardResult struct {
	cpu      time.Duration // of the server, from the first write until all samples are delivered
	drained  time.Duration // from the end of the writes or of the outage until all samples are delivered
	drainCPU time.Duration // of the server in that time
}

// measure writes one sample per series and second to a new server. With outage, it instead writes the samples of a
// past period as fast as possible, while the sink fails. A nil sink disables remote write.
func (r forwardRun) measure(ctx context.Context, dir string, sink *forwardSink, outage bool) (result forwardResult, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return result, err
	}
	spec := r.spec.WithArgs("--self-scrape-interval=0")
	if outage {
		spec = spec.WithArgs("--flush-interval=10s")
	}
	if sink != nil {
		sink.failing.Store(outage)
		receiver := httptest.NewServer(sink)
		defer receiver.Close()
		file := filepath.Join(dir, "prometheus.yml")
		text := fmt.Sprintf("global: {external_labels: {cluster: a}}\nremote_write: [{url: %q, queue_config: {max_backoff: 100ms}}]\n", receiver.URL)
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			return result, err
		}
		spec = spec.WithArgs("--config.file", file, "--remote-write")
	}
	server, err := peers.Start(ctx, spec, dir)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, server.Kill()) }()

	o := workload.SteadyOptions{Series: r.series, Ticks: r.ticks, Interval: time.Second, Start: time.Now().Add(10 * time.Second), Lanes: forwardLanes}
	begin := o.Start
	rate := float64(r.series)
	if outage {
		o.Interval = dayInterval
		o.Start = time.Now().Add(-time.Duration(r.ticks) * dayInterval)
		rate = 0
	}
	path := filepath.Join(dir, "bodies")
	if _, err := workload.Steady(path, o); err != nil {
		return result, err
	}
	bodies, err := workload.Open(path, forwardLanes)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, bodies.Close()) }()
	clock.Sleep(ctx, clock.Real{}, time.Until(begin))

	before, err := server.CPU()
	if err != nil {
		return result, err
	}
	sent, err := load.Offer(ctx, server.Base, bodies, forwardLanes, rate)
	if err != nil {
		return result, err
	}
	if outage { // so that the backlog is read from blocks
		clock.Sleep(ctx, clock.Real{}, 30*time.Second)
	}
	written, err := server.CPU()
	if err != nil {
		return result, err
	}
	if sink != nil {
		if result.drained, err = sink.drain(ctx, int(sent.Samples)); err != nil {
			return result, err
		}
	}
	after, err := server.CPU()
	result.cpu = after - before
	result.drainCPU = after - written
	return result, err
}

// forwardSink is a receiver that records the delay of each sample. It ignores samples that are not the newest of their
// series, so that repetitions do not count.
type forwardSink struct {
	failing atomic.Bool
	mu      struct {
		sync.Mutex
		newest map[string]int64
		delays []time.Duration
	}
}

func (s *forwardSink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.failing.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	var req prompb.WriteRequest
	body, err := io.ReadAll(r.Body)
	if err == nil {
		body, err = snappy.Decode(nil, body)
	}
	if err == nil {
		err = req.Unmarshal(body)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.newest == nil {
		s.mu.newest = map[string]int64{}
	}
	var key []byte
	for _, series := range req.Timeseries {
		key = key[:0]
		for _, l := range series.Labels {
			key = append(append(key, l.Value...), 0)
		}
		newest := s.mu.newest[string(key)]
		for _, x := range series.Samples {
			if x.Timestamp > newest {
				newest = x.Timestamp
				s.mu.delays = append(s.mu.delays, now.Sub(time.UnixMilli(x.Timestamp)))
			}
		}
		s.mu.newest[string(key)] = newest
	}
}

// drain ends the outage, if any, and returns the time until the sink has received a number of samples.
func (s *forwardSink) drain(ctx context.Context, samples int) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	begin := time.Now()
	s.failing.Store(false)
	for s.received() < samples {
		if !clock.Sleep(ctx, clock.Real{}, 10*time.Millisecond) {
			return 0, fmt.Errorf("received %d of %d samples in order: %w", s.received(), samples, ctx.Err())
		}
	}
	return time.Since(begin), nil
}

func (s *forwardSink) received() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.delays)
}

func (s *forwardSink) delayP99() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	slices.Sort(s.mu.delays)
	return s.mu.delays[len(s.mu.delays)*99/100]
}
