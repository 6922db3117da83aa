package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/wal/clock"
)

// dayServer is a standalone server or a cluster.
type dayServer struct {
	name     string
	nodes    []*peers.Process
	requests atomic.Int64

	inputWait float64 // the longest that readRuleDurations has seen in this measurement, in seconds
}

// base returns the URL of the node that gets the next request.
func (s *dayServer) base() string {
	return s.nodes[s.requests.Add(1)%int64(len(s.nodes))].Base
}

// cpu returns the CPU time of all nodes.
func (s *dayServer) cpu() (total time.Duration, _ error) {
	for _, p := range s.nodes {
		used, err := p.CPU()
		if err != nil {
			return 0, err
		}
		total += used
	}
	return total, nil
}

// dayResult is what one server needed during a measurement. The latencies are medians.
type dayResult struct {
	cpu, rule, dashboard time.Duration
	peak                 int64
	inputWait            float64 // the longest, in seconds
}

// dayRun sends the same writes and reads to several servers.
type dayRun struct {
	servers  []*dayServer
	data     *workload.KubernetesCluster
	ownRules bool
	senders  []*daySender // replace catchUp during the measurement if ownRules is set
}

func (r *dayRun) kill() (err error) {
	for _, s := range r.servers {
		for _, p := range s.nodes {
			err = errors.Join(err, p.Kill())
		}
	}
	return err
}

// catchUp writes all scrape intervals that have ended.
func (r *dayRun) catchUp(ctx context.Context) error {
	const scrapesPerBody = 10
	for {
		due := int(time.Since(r.data.Time()) / dayInterval)
		if due == 0 {
			return nil
		}
		err := r.data.Scrape(min(due, scrapesPerBody), func(_, _ int, body []byte) error { return r.write(ctx, body) })
		if err != nil {
			return err
		}
	}
}

func (r *dayRun) write(ctx context.Context, body []byte) error {
	for _, s := range r.servers {
		status, err := load.Post(ctx, http.DefaultClient, s.base(), body)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		if status/100 != 2 {
			return fmt.Errorf("%s: a write returned status %d", s.name, status)
		}
	}
	return nil
}

// measure runs the workload in real time.
func (r *dayRun) measure(ctx context.Context, length time.Duration) ([]dayResult, error) {
	results := make([]dayResult, len(r.servers))
	for i, s := range r.servers {
		before, err := s.cpu()
		if err != nil {
			return nil, err
		}
		results[i].cpu = -before
		s.inputWait = 0
		for _, p := range s.nodes {
			p.ForgetPeak()
		}
	}
	var rules, dashboards [][]time.Duration
	g, ctx := errgroup.WithContext(ctx)
	for _, sender := range r.senders {
		g.Go(func() error { return sender.run(ctx, time.Now().Add(length), r.write) })
	}
	g.Go(func() (err error) {
		evaluate := queryRules
		interval := dayInterval
		if r.ownRules {
			evaluate = readRuleDurations
			interval /= 2 // A wait shifts the evaluations, and none must be missed.
		}
		rules, err = r.collect(ctx, interval, length, evaluate)
		return err
	})
	if !r.ownRules {
		g.Go(func() error {
			return repeat(ctx, time.Second, length, func(int) error { return r.catchUp(ctx) })
		})
		g.Go(func() (err error) {
			dashboards, err = r.collect(ctx, dayRefresh/dayViewers, length, refreshDashboard)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	for i, s := range r.servers {
		after, err := s.cpu()
		if err != nil {
			return nil, err
		}
		results[i].cpu += after
		results[i].inputWait = s.inputWait
		for _, p := range s.nodes {
			results[i].peak += p.PeakAnon()
		}
		results[i].rule = medianLatency(rules[i])
		if !r.ownRules {
			results[i].dashboard = medianLatency(dashboards[i])
		}
	}
	return results, nil
}

func medianLatency(latencies []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(latencies))[len(latencies)/2]
}

// repeat calls fn once per interval for the given time. A slow call delays the next ones, but none is skipped.
func repeat(ctx context.Context, interval, length time.Duration, fn func(round int) error) error {
	next := time.Now()
	for round := range int(length / interval) {
		if err := fn(round); err != nil {
			return err
		}
		next = next.Add(interval)
		if !clock.Sleep(ctx, clock.Real{}, time.Until(next)) {
			return ctx.Err()
		}
	}
	return nil
}

// dayClient sends one round of requests to a server, and returns their latencies.
type dayClient func(ctx context.Context, s *dayServer, now time.Time) ([]time.Duration, error)

// collect repeats a client's requests, and returns the latencies by server. The servers take turns going first.
func (r *dayRun) collect(ctx context.Context, interval, length time.Duration, client dayClient) ([][]time.Duration, error) {
	latencies := make([][]time.Duration, len(r.servers))
	err := repeat(ctx, interval, length, func(round int) error {
		now := time.Now()
		for k := range r.servers {
			i := (round + k) % len(r.servers)
			took, err := client(ctx, r.servers[i], now)
			if err != nil {
				return fmt.Errorf("%s: %w", r.servers[i].name, err)
			}
			latencies[i] = append(latencies[i], took...)
		}
		return nil
	})
	return latencies, err
}

func queryRules(ctx context.Context, s *dayServer, now time.Time) ([]time.Duration, error) {
	var latencies []time.Duration
	for _, rule := range dayRules() {
		took, err := get(ctx, s.base()+request{expr: rule.expr, end: now}.path())
		if err != nil {
			return nil, fmt.Errorf("%s: %w", rule.name, err)
		}
		latencies = append(latencies, took)
	}
	return latencies, nil
}

// readRuleDurations returns the duration that the server reports for the last evaluation of each rule. It also
// updates s.inputWait.
func readRuleDurations(ctx context.Context, s *dayServer, _ time.Time) ([]time.Duration, error) {
	var status struct {
		Groups []struct {
			InputWait float64
			Rules     []struct {
				Name, LastError string
				EvaluationTime  float64
			}
		}
	}
	if err := getData(ctx, http.DefaultClient, s.base()+"/api/v1/rules?exclude_alerts=true&rule_group[]=day", &status); err != nil {
		return nil, err
	}
	if len(status.Groups) != 1 {
		return nil, errors.New("the rule group is not loaded")
	}
	s.inputWait = max(s.inputWait, status.Groups[0].InputWait)
	var durations []time.Duration
	for _, rule := range status.Groups[0].Rules {
		if rule.LastError != "" {
			return nil, fmt.Errorf("%s: %s", rule.Name, rule.LastError)
		}
		durations = append(durations, time.Duration(rule.EvaluationTime*float64(time.Second)))
	}
	return durations, nil
}

// refreshDashboard requests the variables one after the other, and then all panels at once.
func refreshDashboard(ctx context.Context, s *dayServer, now time.Time) ([]time.Duration, error) {
	began := time.Now()
	for _, path := range dayVariables(now) {
		if _, err := get(ctx, s.base()+path); err != nil {
			return nil, err
		}
	}
	var g errgroup.Group
	for _, path := range dayPanels(now) {
		g.Go(func() error {
			_, err := get(ctx, s.base()+path)
			return err
		})
	}
	err := g.Wait()
	return []time.Duration{time.Since(began)}, err
}

// compareResults fails if the servers disagree about a panel, because their costs would not be comparable. It
// also compares each cached result of the first server with an uncached one.
func (r *dayRun) compareResults(ctx context.Context) error {
	const tolerance = 0.2 // see kubernetesSet
	for _, path := range dayPanels(time.Now().Add(-dayWarmUp)) {
		want, err := getPoints(ctx, r.servers[0].base()+path)
		if err != nil {
			return err
		}
		uncached, err := getPoints(ctx, r.servers[0].base()+path+"&nocache=1")
		if err != nil {
			return err
		}
		if !maps.Equal(want, uncached) {
			return fmt.Errorf("%s: %s: the cached and uncached results differ", r.servers[0].name, path)
		}
		if strings.Contains(path, "topk") { // VictoriaMetrics computes rates differently, and so selects other series
			continue
		}
		for _, s := range r.servers[1:] {
			got, err := getPoints(ctx, s.base()+path)
			if err != nil {
				return err
			}
			if _, err := medianDifference(got, want, tolerance); err != nil {
				return fmt.Errorf("%s: %s: %w", s.name, path, err)
			}
		}
	}
	return nil
}
