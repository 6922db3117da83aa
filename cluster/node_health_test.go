package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/health"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/wal/clock"
)

// sickness is the state of the faults of node n1.
type sickness struct {
	inbound, outbound atomic.Bool  // new connections fail
	delay             atomic.Int64 // of everything that it sends
	paused            atomic.Bool  // it neither sends nor receives
	clock             atomic.Int64 // offset
}

// sickHost is the network of one node.
type sickHost struct {
	memHost
	s *sickness
}

func (h sickHost) Dial(ctx context.Context, name, addr string) (net.Conn, error) {
	if addr == "n1:1" && h.s.inbound.Load() || h.addr == "n1:1" && h.s.outbound.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	conn, err := h.memHost.Dial(ctx, name, addr)
	if err != nil || addr != "n1:1" && h.addr != "n1:1" {
		return conn, err
	}
	return sickConn{conn, h.s}, nil
}

// sickConn is the dialing end of a connection from or to n1.
type sickConn struct {
	net.Conn
	s *sickness
}

func (c sickConn) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(c.s.delay.Load()))
	for c.s.paused.Load() {
		time.Sleep(10 * time.Millisecond)
	}
	return c.Conn.Write(b)
}

type sickClock struct {
	clock.Real
	s *sickness
}

func (c sickClock) Now() time.Time {
	return time.Now().Round(0).Add(time.Duration(c.s.clock.Load()))
}

// withSickNode starts three healthy nodes, of which n1 leads some groups.
func withSickNode(t *testing.T, test func(*testing.T, *trio, *sickness)) {
	inVirtualTime(t, func(t *testing.T) {
		s := &sickness{}
		c := emptyTrio(t, Options{CommitTimeout: 2 * time.Second}, nil)
		c.adjust = func(o *Options) { o.Network = sickHost{memHost{c.net, o.Listen}, s} }
		c.engine = func(name string, o *engine.Options) {
			o.MaxFuture = time.Minute
			if name == "n1" {
				o.Clock = sickClock{s: s}
			}
		}
		c.startAll()
		c.settle()
		time.Sleep(2 * time.Second) // for the first probes
		require.NotZero(t, c.leading("n1"))
		c.awaitCauses()
		test(t, c, s)
	})
}

// awaitCauses waits until all nodes agree that n1 has exactly the given problems, and that the others have none.
func (c *trio) awaitCauses(want ...Cause) {
	c.t.Helper()
	c.await(fmt.Sprint("the causes ", want), func() error {
		for observer, m := range c.nodes {
			for name, record := range m.node.Health() {
				var causes []Cause
				for _, p := range record.Problems {
					causes = append(causes, p.Cause)
				}
				if name == "n1" && !slices.Equal(causes, want) || name != "n1" && len(causes) > 0 {
					return fmt.Errorf("%s sees %s with %v", observer, name, causes)
				}
			}
		}
		return nil
	})
}

// holdsFor checks a condition frequently for a while.
func (c *trio) holdsFor(d time.Duration, what string, ok func() bool) {
	c.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		require.True(c.t, ok(), what)
	}
}

func TestUnreachableLeaderStepsDown(t *testing.T) {
	withSickNode(t, func(t *testing.T, c *trio, s *sickness) {
		s.inbound.Store(true)
		c.net.end(func(_, to string) bool { return to == "n1:1" })
		c.awaitCauses(health.CauseInbound)
		c.leads("n1", false)
		c.await("a write", func() error { return c.write("n2", 0, 10) })
		c.mustWrite("n3", 10, 10)
		require.ErrorContains(t, c.nodes["n1"].node.Ready(), "this node does not accept connections from n2, n3")
		require.NoError(t, c.nodes["n2"].node.Ready())

		s.inbound.Store(false)
		c.awaitCauses()
		c.leads("n1", true)
		c.checkAll()
	})
}

func TestNodeThatCannotConnectIsNotReady(t *testing.T) {
	withSickNode(t, func(t *testing.T, c *trio, s *sickness) {
		s.outbound.Store(true)
		c.net.end(func(from, _ string) bool { return from == "n1:1" })
		c.awaitCauses(health.CauseOutbound)
		sick, other := c.nodes["n1"].node, c.nodes["n2"].node
		c.holdsFor(20*time.Second, "n1 is not ready, and does not lead", func() bool { return sick.Ready() != nil && c.leading("n1") == 0 })
		require.Greater(t, other.Penalty("n1", DutyRules), other.Penalty("n2", DutyRules))

		status := other.Status(t.Context())
		require.Equal(t, []string{"n2", "n3"}, status.Nodes[0].Health.CannotReach)
		require.Equal(t, "cannot connect to n2, n3", status.Nodes[0].Health.Problems[0].Detail)
	})
}

//tier:long
func TestDistantNodeIsHealthyButDoesNotLead(t *testing.T) {
	withSickNode(t, func(t *testing.T, c *trio, s *sickness) {
		s.delay.Store(int64(55 * time.Millisecond))
		time.Sleep(15 * time.Second) // A node that noticed the delay later than n1 may be transferring a group back to it.
		c.awaitCauses()
		c.leads("n1", false)
		c.holdsFor(20*time.Second, "n1 does not lead", func() bool { return c.leading("n1") == 0 })
		require.Zero(t, c.nodes["n2"].node.Penalty("n1", DutyScrape))
		s.delay.Store(0)
		c.awaitCauses()
		c.leads("n1", true)
	})
}

//tier:long
func TestPausingNodeGetsNoLeadershipBack(t *testing.T) {
	withSickNode(t, func(t *testing.T, c *trio, s *sickness) {
		for i := range 6 {
			s.paused.Store(true)
			time.Sleep(2 * time.Second)
			s.paused.Store(false)
			c.holdsFor(2*time.Second, fmt.Sprint("n1 does not lead after pause ", i+1), func() bool { return c.leading("n1") == 0 })
		}
		require.True(t, c.nodes["n2"].node.Health()["n1"].Has(health.CauseUnstable))
		time.Sleep(2 * time.Minute)
		c.awaitCauses()
		c.leads("n1", true)
	})
}

// The new leader asks n1 about its progress before any probe is overdue, and n1 responds when it resumes.
//
//tier:long
func TestNodeThatPausesDuringTheCheckGetsNoLeadership(t *testing.T) {
	withSickNode(t, func(t *testing.T, c *trio, s *sickness) {
		n2 := c.nodes["n2"].node
		time.Sleep(time.Minute)
		groups := n2.groups.running()
		g := groups[slices.IndexFunc(groups, (*group).leads)]
		require.Equal(t, "n1", n2.balancer.targetOf(t.Context(), g, "n1"))
		s.paused.Store(true)
		time.Sleep(350 * time.Millisecond)
		time.AfterFunc(950*time.Millisecond, func() { s.paused.Store(false) })
		require.Empty(t, n2.balancer.targetOf(t.Context(), g, "n1"))
	})
}

func TestWrongClock(t *testing.T) {
	withSickNode(t, func(t *testing.T, c *trio, s *sickness) {
		sick := c.nodes["n1"].node
		s.clock.Store(int64(-5 * time.Minute))
		_, isLocal := sick.health.Time()
		require.False(t, isLocal)
		_, isLocal = c.nodes["n2"].node.health.Time()
		require.True(t, isLocal)
		require.WithinDuration(t, time.Now(), sick.Now(), health.ClockTolerance)
		c.mustWrite("n1", time.Now().Unix(), 10) // by its own clock, these exceed max-future
		c.checkAll()

		c.awaitCauses(health.CauseClock)
		require.NoError(t, sick.CheckHealth())
		c.await("another metadata leader", func() error {
			if sick.LeadsMetadata() {
				return errors.New("n1 leads")
			}
			return nil
		})
	})
}

func TestReadinessDoesNotWaitForAnUnhealthyNode(t *testing.T) {
	withSickNode(t, func(t *testing.T, c *trio, s *sickness) {
		for _, name := range []string{"n2", "n3"} {
			c.nodes[name].node.ReportConditions(func() Conditions { return Conditions{Discovery: "pods"} })
		}
		s.inbound.Store(true)
		c.net.end(func(_, to string) bool { return to == "n1:1" })
		time.Sleep(20 * time.Second)
		require.Error(t, c.nodes["n1"].node.Ready())
		require.NoError(t, c.nodes["n2"].node.Ready())
	})
}

//tier:long
func TestReadinessWaitsForFirstDiscovery(t *testing.T) {
	withSickNode(t, func(t *testing.T, c *trio, _ *sickness) {
		pending := map[string]*atomic.Bool{}
		for name, m := range c.nodes {
			p := &atomic.Bool{}
			p.Store(true)
			pending[name] = p
			m.node.ReportConditions(func() Conditions {
				if p.Load() {
					return Conditions{Discovery: "pods"}
				}
				return Conditions{}
			})
		}
		n1 := c.nodes["n1"].node
		time.Sleep(5 * time.Second)
		require.NoError(t, n1.Ready(), "no node has synchronized")

		pending["n2"].Store(false)
		time.Sleep(5 * time.Second)
		require.ErrorContains(t, n1.Ready(), "incomplete service discovery: pods")

		pending["n1"].Store(false)
		require.NoError(t, n1.Ready())
		pending["n1"].Store(true)
		require.NoError(t, n1.Ready(), "a later reload does not affect readiness")

		n3 := c.nodes["n3"].node
		require.Error(t, n3.Ready())
		time.Sleep(discoveryWait)
		require.NoError(t, n3.Ready(), "the wait is limited")
	})
}
