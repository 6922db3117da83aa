package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
)

// sickMeasurement injects a fault into one node of a new cluster, and reports the effects.
type sickMeasurement func(c *workingTrio, ctx context.Context, sick int, role string) error

// measureSickNode measures each fault on the metadata leader, and the one-way faults also on another node.
func measureSickNode(ctx context.Context, o *clusterOptions, binary, dir string) error {
	if os.Geteuid() != 0 {
		o.out.result("One sick node", "not measured, because network namespaces require root")
		return nil
	}
	http.DefaultTransport.(*http.Transport).DialContext = peers.Dial
	oneWayFaults := map[string]sickMeasurement{
		"inbound":  oneWay("cannot accept cluster connections", false, sickClusterPort),
		"outbound": oneWay("cannot open cluster connections", true, sickClusterPort),
		"mute":     oneWay("cannot send to other nodes", true, 0),
		"deaf":     oneWay("cannot receive from other nodes", false, 0),
	}
	otherFaults := map[string]sickMeasurement{
		"alertmanager": (*workingTrio).measureWithoutAlertmanager,
		"delay":        (*workingTrio).measureDelay,
		"pauses":       (*workingTrio).measurePauses,
	}
	for name := range strings.SplitSeq(o.sickFaults, ",") {
		var err error
		switch {
		case oneWayFaults[name] != nil:
			err = errors.Join(oneWayFaults[name].run(ctx, o, binary, dir, true), oneWayFaults[name].run(ctx, o, binary, dir, false))
		case otherFaults[name] != nil:
			err = otherFaults[name].run(ctx, o, binary, dir, true)
		default:
			err = errors.New("unknown value of --sick-faults")
		}
		if err != nil {
			return fmt.Errorf("fault %q: %w", name, err)
		}
	}
	return nil
}

func (measure sickMeasurement) run(ctx context.Context, o *clusterOptions, binary, parent string, onLeader bool) (err error) {
	dir, err := os.MkdirTemp(parent, "sick-")
	if err != nil {
		return err
	}
	network, err := peers.NewNetwork(3)
	if err != nil {
		return err
	}
	c := &workingTrio{trio: &trio{o: o, dir: dir, path: binary, shard: o.shards}, network: network}
	defer func() { err = errors.Join(err, c.close()) }()
	if err := c.start(ctx); err != nil {
		return err
	}
	leader, err := c.metadataLeader(ctx)
	if err != nil {
		return err
	}
	if onLeader {
		return measure(c, ctx, leader, "the metadata leader")
	}
	return measure(c, ctx, otherNodes(leader)[0], "a metadata follower")
}

// oneWay returns the measurement of a fault that drops the packets from or to the sick node. Port 0 means all ports.
func oneWay(description string, outgoing bool, port int) sickMeasurement {
	return func(c *workingTrio, ctx context.Context, sick int, role string) error {
		healthy := otherNodes(sick)
		var flows []peers.Flow
		for _, other := range healthy {
			if outgoing {
				flows = append(flows, peers.Flow{From: sick + 1, To: other + 1, Port: port})
			} else {
				flows = append(flows, peers.Flow{From: other + 1, To: sick + 1, Port: port})
			}
		}
		if _, err := c.network.Drop(flows...); err != nil {
			return err
		}
		g, ctx := errgroup.WithContext(ctx)
		pauses := make([]time.Duration, len(healthy))
		for i, node := range healthy {
			g.Go(func() (err error) {
				pauses[i], err = longestWritePause(ctx, c.nodes[node].Base)
				return err
			})
		}
		var moved time.Duration
		g.Go(func() (err error) {
			moved, err = c.awaitWork(ctx, healthy, work{groups: workUnits, targets: workUnits})
			return err
		})
		if err := g.Wait(); err != nil {
			return err
		}
		c.o.out.result(fmt.Sprintf("Write pause on healthy nodes when %s %s", role, description), "%.1f s (target: 10 s)", slices.Max(pauses).Seconds())
		c.o.out.result(fmt.Sprintf("Time to move rule groups and targets when %s %s", role, description), "%.1f s (target: 30 s)", moved.Seconds())
		return nil
	}
}

// longestWritePause writes to all shards, and returns the longest time without an acknowledgement. It continues
// after writes have resumed, because the sick node could take leaderships back.
func longestWritePause(ctx context.Context, base string) (longest time.Duration, _ error) {
	const observation, giveUpAfter = 30 * time.Second, 2 * time.Minute
	body, err := small(1, lightSeries)
	if err != nil {
		return 0, err
	}
	client := &http.Client{Timeout: 10 * time.Second}
	begin := time.Now()
	for acknowledged := begin; acknowledged.Sub(begin) < observation; time.Sleep(lightPause) {
		status, err := load.Post(ctx, client, base, body)
		longest = max(longest, time.Since(acknowledged))
		if err == nil && status/100 == 2 {
			acknowledged = time.Now()
		} else if ctx.Err() != nil || longest > giveUpAfter {
			return 0, errors.Join(fmt.Errorf("no write succeeded for %v; the last status was %d", ms(longest), status), err)
		}
	}
	return longest, nil
}

func (c *workingTrio) measureWithoutAlertmanager(ctx context.Context, sick int, role string) error {
	if _, err := c.network.Drop(peers.Flow{From: sick + 1, To: peers.ClientHost, Port: c.alertmanagerPort}); err != nil {
		return err
	}
	moved, err := c.awaitWork(ctx, otherNodes(sick), work{groups: workUnits})
	if err != nil {
		return err
	}
	c.o.out.result(fmt.Sprintf("Time to move rule groups when %s cannot reach Alertmanager", role), "%.1f s (target: 30 s)", moved.Seconds())
	return nil
}

func (c *workingTrio) measureDelay(ctx context.Context, sick int, role string) (err error) {
	healthy := otherNodes(sick)
	before, err := c.medianLatency(ctx, healthy)
	if err != nil {
		return err
	}
	restore, err := c.network.Delay(150*time.Millisecond, sick+1, healthy[0]+1, healthy[1]+1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, restore()) }()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Minute):
	}
	after, err := c.medianLatency(ctx, healthy)
	if err != nil {
		return err
	}
	c.o.out.result(fmt.Sprintf("Write latency on healthy nodes a minute after %s got 150 ms of delay, relative to before", role),
		"%.2f (p50 %v, before %v; target: 2)", float64(after)/float64(before), after.Round(10*time.Microsecond), before.Round(10*time.Microsecond))
	return nil
}

// medianLatency returns the median latency of writes to all shards, on the slowest of the nodes.
func (c *workingTrio) medianLatency(ctx context.Context, nodes []int) (slowest time.Duration, _ error) {
	for _, i := range nodes {
		measured, err := lightly(ctx, c.nodes[i].Base, c.dir, lightSeries)
		if err != nil {
			return 0, err
		}
		slices.Sort(measured.writes)
		slowest = max(slowest, measured.writes[len(measured.writes)/2])
	}
	return slowest, nil
}

// measurePauses counts the Raft terms that the sick node wins after its first pause.
func (c *workingTrio) measurePauses(ctx context.Context, sick int, role string) error {
	const pauses, length = 20, 2 * time.Second
	type leadership struct {
		group string
		term  uint64
	}
	held := map[leadership]bool{}
	observe := func() error {
		groups, err := c.groups(ctx, sick)
		for _, g := range groups {
			if g.Leads {
				held[leadership{g.Group, g.Term}] = true
			}
		}
		return err
	}
	// A new cluster can still be balancing its leaders, and a transfer that precedes the first pause must not count.
	initial := -1
	for initial != len(held) {
		initial = len(held)
		time.Sleep(3 * time.Second)
		if err := observe(); err != nil {
			return err
		}
	}
	pid := c.nodes[sick].PID()
	for range pauses {
		if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
			return err
		}
		time.Sleep(length)
		if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
			return err
		}
		for resumed := time.Now(); time.Since(resumed) < length; {
			time.Sleep(length / 10)
			if err := observe(); err != nil {
				return err
			}
		}
	}
	c.o.out.result(fmt.Sprintf("Leaderships given back when %s pauses for 2 s in every 4, %d pauses", role, pauses), "%d (target: 0)", len(held)-initial)
	return nil
}
