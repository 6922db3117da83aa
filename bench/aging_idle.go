package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/wal/clock"
)

// measureIdle compares servers that have no due work. They run concurrently, because they mostly wait.
func (b *aging) measureIdle(ctx context.Context) (err error) {
	const defaultShards = 8
	padded, err := b.store(ctx, b.small.series, defaultShards, b.paddingBytes)
	if err != nil {
		return err
	}
	stores := []*agedStore{b.small, b.large, padded}
	b.out.printf("\n## Idle servers\n")
	b.out.table("Measurement", "Small", "Large", "Ratio", "Target")
	start, err := alternate(15, func(i int) (time.Duration, error) {
		p, err := b.serve(ctx, stores[i])
		if err != nil {
			return 0, err
		}
		return p.Startup, p.Kill()
	})
	if err != nil {
		return err
	}
	b.compare("Start time (ms)", start[:])

	var servers []*peers.Process
	defer func() {
		for _, p := range servers {
			err = errors.Join(err, p.Kill())
		}
	}()
	for _, s := range stores {
		// The scrub's rate does not depend on the store, but it would finish only the small one, and reject the holes.
		p, err := b.serve(ctx, s, "--scrub-rate=0")
		if err != nil {
			return err
		}
		servers = append(servers, p)
	}
	memory, cpu, err := idleMinute(ctx, servers)
	if err != nil {
		return err
	}
	b.compare("Idle memory (MiB)", memory)
	b.compare("Idle CPU time (ms per minute)", cpu)
	query, err := alternate(101, func(i int) (time.Duration, error) {
		_, end := stores[i].Range()
		expr := url.QueryEscape("sum by (namespace) (rate(container_cpu_usage_seconds_total[5m]))")
		return get(ctx, fmt.Sprintf("%s/api/v1/query_range?query=%s&start=%d&end=%d&step=60&nocache=1", servers[i].Base, expr, end.Add(-time.Hour).Unix(), end.Unix()))
	})
	if err != nil {
		return err
	}
	b.compare("Query of the last hour (ms)", query[:])
	b.out.printf("\nIdle figures are the means of the second minute, without the scrub. Durations are medians.\n")
	b.out.table("Measurement", "Result")
	b.out.result(fmt.Sprintf("Idle memory with %.2g TB of sparse blocks in %d shards (target: 100 MiB)", float64(b.paddingBytes)/1e12, defaultShards), "%.0f MiB", memory[2])
	return b.measurePodValues(ctx, servers[1])
}

func (b *aging) compare(measurement string, values []float64) {
	b.out.printf("| %s | %.1f | %.1f | %.2f | 1.2 |\n", measurement, values[0], values[1], values[1]/values[0])
}

// alternate measures two cases in turn, and returns their medians in milliseconds.
func alternate(rounds int, measure func(i int) (time.Duration, error)) (medians [2]float64, _ error) {
	var all [2][]time.Duration
	for n := range 2 * rounds {
		d, err := measure(n % 2)
		if err != nil {
			return medians, err
		}
		all[n%2] = append(all[n%2], d)
	}
	for i, durations := range all {
		slices.Sort(durations)
		medians[i] = durations[rounds/2].Seconds() * 1000
	}
	return medians, nil
}

// idleMinute returns the mean memory in MiB and the CPU time in milliseconds of new servers, during the minute
// that includes their second maintenance run. The first run builds rollups.
func idleMinute(ctx context.Context, servers []*peers.Process) (memory, cpu []float64, _ error) {
	const seconds = 60
	memory = make([]float64, len(servers))
	cpu = make([]float64, len(servers))
	before := make([]time.Duration, len(servers))
	pause := 68 * time.Second
	for second := range seconds + 1 {
		if !clock.Sleep(ctx, clock.Real{}, pause) {
			return nil, nil, ctx.Err()
		}
		pause = time.Second
		for i, p := range servers {
			used, cpuErr := p.CPU()
			bytes, err := peers.Anon(p.PID())
			if err := errors.Join(cpuErr, err); err != nil {
				return nil, nil, err
			}
			if second == 0 {
				before[i] = used
			}
			cpu[i] = (used - before[i]).Seconds() * 1000
			memory[i] += mib(bytes) / (seconds + 1)
		}
	}
	return memory, cpu, nil
}

func (b *aging) measurePodValues(ctx context.Context, p *peers.Process) error {
	start, end := b.large.Range()
	all := fmt.Sprintf("%s/api/v1/label/pod/values?start=%d&end=%d", p.Base, start.Unix(), end.Unix())
	urls := []string{all + "&match[]=" + url.QueryEscape(fmt.Sprintf("{namespace=%q}", workload.AgedNamespace(1))), all}
	took, err := alternate(5, func(i int) (time.Duration, error) { return get(ctx, urls[i]) })
	if err != nil {
		return err
	}
	b.out.result(fmt.Sprintf("Values of `pod` in one of %d namespaces of the large store, compared with all values", workload.AgedNamespaces),
		"%.2f (%.0f ms and %.0f ms)", took[0]/took[1], took[0], took[1])
	return nil
}
