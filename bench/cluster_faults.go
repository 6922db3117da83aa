package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

// The steady load of the measurements in this file is about 32,000 samples per second.
const (
	steadySenders  = 8
	steadySamples  = 200 // per request
	steadyInterval = 50 * time.Millisecond
)

// steadyLoad writes to all shards at a constant rate.
type steadyLoad struct {
	bodies *workload.File
	client *http.Client
	sent   [steadySenders]int // requests per sender
}

// underLoad returns a measurement that provides a steadyLoad to measure.
func underLoad(measure func(*trio, context.Context, *steadyLoad) error) func(*trio, context.Context) error {
	return func(c *trio, ctx context.Context) error {
		path := filepath.Join(c.dir, "steady")
		fleet := workload.FleetOptions{Series: 8000, Scrapes: 500, Interval: time.Second, PerRequest: steadySamples, Lanes: steadySenders}
		if _, err := workload.Fleet(path, fleet); err != nil {
			return err
		}
		bodies, err := workload.Open(path, steadySenders)
		if err != nil {
			return err
		}

		l := &steadyLoad{bodies: bodies, client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: steadySenders}}}
		defer l.client.CloseIdleConnections()
		return errors.Join(measure(c, ctx, l), bodies.Close())
	}
}

// run writes to the nodes of a trio other than victim until fault returns. It returns the sorted latencies.
func (l *steadyLoad) run(ctx context.Context, c *trio, victim int, fault func() error) ([]time.Duration, error) {
	var latencies [steadySenders][]time.Duration
	done := make(chan struct{})
	g, ctx := errgroup.WithContext(ctx)
	for sender := range steadySenders {
		base := c.nodes[otherNodes(victim)[sender%2]].Base
		g.Go(func() (err error) {
			latencies[sender], err = l.send(ctx, sender, base, done)
			return err
		})
	}

	err := fault()
	close(done)
	err = errors.Join(err, g.Wait())

	all := slices.Concat(latencies[:]...)
	slices.Sort(all)
	return all, err
}

// send sends the requests of one sender until done is closed, and at least one. A rejected write is an error.
func (l *steadyLoad) send(ctx context.Context, sender int, base string, done <-chan struct{}) (latencies []time.Duration, _ error) {
	time.Sleep(rand.N(steadyInterval))
	tick := time.NewTicker(steadyInterval)
	defer tick.Stop()

	lane := l.bodies.Lane(sender)
	for {
		body, err := l.bodies.Read(lane[l.sent[sender]%len(lane)], nil)
		if err != nil {
			return nil, err
		}
		l.sent[sender]++

		begin := time.Now()
		status, err := load.Post(ctx, l.client, base, body)
		if err != nil || status/100 != 2 {
			return nil, errors.Join(fmt.Errorf("a write returned status %d", status), err)
		}
		latencies = append(latencies, time.Since(begin))

		select {
		case <-tick.C:
		case <-done:
			return latencies, nil
		}
	}
}

// sleeping returns a fault that only lets time pass.
func sleeping(d time.Duration) func() error {
	return func() error {
		time.Sleep(d)
		return nil
	}
}

// busiestLeader returns the node that leads the most groups.
func (c *trio) busiestLeader(ctx context.Context) (int, error) {
	var groups [3]int
	for i, p := range c.nodes {
		var err error
		if groups[i], err = leads(ctx, p.Base); err != nil {
			return 0, err
		}
	}
	return slices.Index(groups[:], slices.Max(groups[:])), nil
}

// restart starts a node that was killed, and waits until it is ready.
func (c *trio) restart(ctx context.Context, i int) error {
	p, err := peers.Start(ctx, c.nodes[i].Spec, c.nodes[i].Dir)
	if err == nil {
		c.nodes[i] = p
	}
	return err
}

// loadedFailover kills the node that leads the most groups. It reports the time until another node has stored a write to
// all shards, and the slowest write of the load, which includes the wait for its round and for the backlog.
func (c *trio) loadedFailover(ctx context.Context, l *steadyLoad) error {
	body, err := small(7, lightSeries)
	if err != nil || c.o.kills == 0 {
		return err
	}

	pauses := make([]time.Duration, c.o.kills)
	slowest := make([]time.Duration, c.o.kills)
	for k := range c.o.kills {
		victim, err := c.busiestLeader(ctx)
		if err != nil {
			return err
		}
		latencies, err := l.run(ctx, c, victim, func() (err error) {
			time.Sleep(400*time.Millisecond + rand.N(steadyInterval))
			if err := c.nodes[victim].Kill(); err != nil {
				return err
			}
			pauses[k], err = awaitWrite(ctx, c.nodes[otherNodes(victim)[k%2]].Base, body)
			time.Sleep(300 * time.Millisecond)
			return err
		})
		if err != nil {
			return err
		}
		slowest[k] = slices.Max(latencies)

		if err := c.restart(ctx, victim); err != nil {
			return err
		}
	}

	event := fmt.Sprintf("under load after SIGKILL of the node that leads the most of %d groups, %d runs", c.shard+1, c.o.kills)
	c.o.out.result("Write pause "+event, "%s (target: 200 ms)", summarizeDurations(pauses))
	c.o.out.result("Slowest write "+event, "%s", summarizeDurations(slowest))
	return nil
}

// summarizeDurations requires at least one duration.
func summarizeDurations(durations []time.Duration) string {
	sorted := slices.Sorted(slices.Values(durations))
	n := len(sorted)
	return fmt.Sprintf("p50 %v, p90 %v, worst %v", ms(sorted[n/2]), ms(sorted[n*9/10]), ms(sorted[n-1]))
}

// downtime reports how long each node needs to become ready after it was down.
func (c *trio) downtime(ctx context.Context, l *steadyLoad) error {
	const down = 25 * time.Second
	var startups []time.Duration
	for victim := range c.nodes {
		_, err := l.run(ctx, c, victim, func() error {
			if err := c.nodes[victim].Kill(); err != nil {
				return err
			}
			time.Sleep(down)
			return c.restart(ctx, victim)
		})
		if err != nil {
			return err
		}
		startups = append(startups, c.nodes[victim].Startup.Round(10*time.Millisecond))
	}

	c.o.out.result(fmt.Sprintf("Time from start to readiness under load after %v of downtime, each node", down), "%v", startups)
	return nil
}

// slowDisk reports the median write latency before and after strace delays each fsync of one node.
func (c *trio) slowDisk(ctx context.Context, l *steadyLoad) error {
	const victim, delay, wait, window = 0, 300 * time.Millisecond, 30 * time.Second, 10 * time.Second
	const name = "Write latency on healthy nodes 30 s after one node got an fsync time of 300 ms, relative to before"
	if _, err := exec.LookPath("strace"); err != nil {
		c.o.out.result(name, "not measured, because strace is not installed")
		return nil
	}

	before, err := l.run(ctx, c, victim, sleeping(window))
	if err != nil {
		return err
	}

	strace := exec.CommandContext(ctx, "strace", "-f", "-p", strconv.Itoa(c.nodes[victim].PID()), "-o", os.DevNull,
		"-e", "trace=fsync,fdatasync", "-e", fmt.Sprintf("inject=fsync,fdatasync:delay_exit=%d", delay.Microseconds()))
	if err := strace.Start(); err != nil {
		return err
	}
	defer func() {
		_ = strace.Process.Signal(syscall.SIGTERM) // It may have failed to attach, which is detected below.
		_ = strace.Wait()                          // It exits by the signal.
	}()

	during, err := l.run(ctx, c, victim, sleeping(wait))
	if err != nil {
		return err
	}
	if slices.Max(during) < delay {
		return errors.New("no write was delayed; check that strace may attach to processes")
	}
	after, err := l.run(ctx, c, victim, sleeping(window))
	if err != nil {
		return err
	}

	p50Before := before[len(before)/2]
	p50After := after[len(after)/2]
	c.o.out.result(name, "%.2f (p50 %v, before %v; target: 2)", float64(p50After)/float64(p50Before), ms(p50After), ms(p50Before))
	return nil
}
