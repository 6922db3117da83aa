package relay

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	secret   = "at least 16 bytes"
	validity = time.Minute
	resend   = 20 * time.Second
)

// cluster is a store, a receiver and some nodes, in virtual time.
type cluster struct {
	t       *testing.T
	store   *hooktest.Store
	network *hooktest.Network
	failing atomic.Bool // the receiver
	mu      struct {
		sync.Mutex
		accepted []string // the path, the name and the state of each alert
	}
}

type node struct {
	*Relay
	stop func()
}

func inCluster(t *testing.T, f func(c *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, store: hooktest.NewStore()}
		c.network = hooktest.NewNetwork(c.receive)
		t.Cleanup(c.network.Close)
		c.network.Name("hooks.example", []string{"127.0.0.1"})
		f(c)
	})
}

func (c *cluster) receive(w http.ResponseWriter, r *http.Request) {
	var body struct {
		Name   string
		Alerts []struct{ State string }
	}
	if c.failing.Load() || json.NewDecoder(r.Body).Decode(&body) != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range body.Alerts {
		c.mu.accepted = append(c.mu.accepted, r.URL.Path+" "+body.Name+" "+a.State)
	}
}

// expect checks the messages since the previous call.
func (c *cluster) expect(want ...string) {
	c.t.Helper()
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	require.Equal(c.t, want, c.mu.accepted)
	c.mu.accepted = nil
}

// start starts a node whose webhook-allow has a network.
func (c *cluster) start(allowed string) node {
	network, err := webhook.ParseAllow(allowed)
	require.NoError(c.t, err)
	r := New(Options{Store: c.store})
	r.SetTarget(webhook.Target{URL: "http://hooks.example/a", Secret: secret})
	o := &webhook.Options{Store: c.store, Targets: r, Resolver: c.network, Dialer: c.network}
	o.Policy.Allow = append(o.Policy.Allow, network)
	dispatcher, err := webhook.New(o)
	require.NoError(c.t, err)

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { r.Run(ctx, dispatcher) })
	stop := func() {
		cancel()
		running.Wait()
	}
	c.t.Cleanup(stop)
	return node{r, stop}
}

func (c *cluster) startNode() node { return c.start("127.0.0.1") }

func (c *cluster) failWrites() {
	c.store.Fail(func(*model.RecordChange) error { return model.ErrReadOnly })
}

func newAlert() alertmanager.Alert {
	return alertmanager.Alert{Labels: labels.FromStrings(labels.AlertName, "Full"), StartsAt: time.Now(), Value: 1}
}

// fire makes nodes send an alert as its rule would, for a duration.
func fire(a alertmanager.Alert, duration time.Duration, nodes ...node) {
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(resend) {
		a.EndsAt = time.Now().Add(validity)
		for _, n := range nodes {
			n.Send([]alertmanager.Alert{a})
		}
	}
}

func resolve(a alertmanager.Alert, at time.Time, n node) {
	a.EndsAt = at
	n.Send([]alertmanager.Alert{a})
	time.Sleep(resend)
}

func TestClusterSendsEachChangeOnce(t *testing.T) {
	inCluster(t, func(c *cluster) {
		n1, n2, n3 := c.startNode(), c.startNode(), c.startNode()
		a := newAlert()
		fire(a, 10*time.Minute, n1, n2, n3)
		c.expect("/a Full firing")
		got := c.network.Got()[0]
		require.NoError(c.t, webhook.Verify(secret, got.Header.Get(webhook.HeaderSignature), got.Body, got.At, time.Second))

		n1.stop()
		fire(a, 10*time.Minute, n3)
		c.expect()

		time.Sleep(validity + expiryGrace)
		c.expect("/a Full resolved")
		time.Sleep(keepResolved)
		c.expect()
		require.Empty(c.t, c.store.Records(tablePrefix))
	})
}

func TestDeliveryNeedsNoWrite(t *testing.T) {
	for name, endsDuringFailure := range map[string]bool{"resolves during the failure": true, "resolves afterwards": false} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				n, _ := c.startNode(), c.startNode()
				c.failWrites()
				a := newAlert()
				fire(a, 10*time.Minute, n)
				c.expect("/a Full firing")

				if !endsDuringFailure {
					c.store.Fail(nil)
					fire(a, 10*time.Minute, n)
				}
				resolve(a, time.Now(), n)
				c.expect("/a Full resolved")
				c.store.Fail(nil)
				time.Sleep(time.Hour)
				c.expect()
			})
		})
	}
}

// A standby can never write, and its alerts about the primary end by expiring.
func TestUnstoredAlertExpires(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.failWrites()
		fire(newAlert(), time.Minute, c.startNode())
		time.Sleep(validity + expiryGrace)
		c.expect("/a Full firing", "/a Full resolved")
	})
}

func TestOutageDoesNotResolve(t *testing.T) {
	inCluster(t, func(c *cluster) {
		n, _ := c.startNode(), c.startNode()
		a := newAlert()
		fire(a, time.Minute, n)
		c.failWrites()
		fire(a, time.Hour, n)
		c.store.Fail(nil)
		fire(a, 10*time.Minute, n)

		n.stop()
		time.Sleep(resend)
		fire(a, 10*time.Minute, c.startNode())
		c.expect("/a Full firing")
	})
}

func TestOutdatedStatesAreIgnored(t *testing.T) {
	inCluster(t, func(c *cluster) {
		n1, n2 := c.startNode(), c.startNode()
		first := newAlert()
		fire(first, time.Minute, n1)
		resolvedAt := time.Now()
		resolve(first, resolvedAt, n2)

		first.Renewal = true
		fire(first, time.Minute, n1)
		c.expect("/a Full firing", "/a Full resolved")

		first.Renewal = false
		fire(newAlert(), resend, n1)
		resolve(first, resolvedAt, n2)
		c.expect("/a Full firing")
	})
}

func TestMessagesOutliveTheirNode(t *testing.T) {
	inCluster(t, func(c *cluster) {
		n := c.startNode()
		c.failing.Store(true)
		a := newAlert()
		fire(a, time.Minute, n)
		resolve(a, time.Now(), n)
		origin, backlog := n.Status()
		require.Equal(c.t, "http://hooks.example:80", origin)
		require.Equal(c.t, 2, backlog.Messages)
		require.Contains(c.t, backlog.LastError, "503")
		n.stop()

		c.failing.Store(false)
		c.startNode()
		time.Sleep(time.Hour)
		c.expect("/a Full firing", "/a Full resolved")
	})
}

func TestAnotherNodeDeliversIfAddressIsForbidden(t *testing.T) {
	inCluster(t, func(c *cluster) {
		forbidden, _ := c.start("127.0.0.2"), c.startNode()
		a := newAlert()
		fire(a, resend, forbidden)
		require.Empty(c.t, c.network.Dialed())

		fire(a, 10*time.Minute, forbidden)
		c.expect("/a Full firing")
		_, backlog := forbidden.Status()
		require.Zero(c.t, backlog.Messages)
	})
}

func TestNewURLStartsWithFiringAlerts(t *testing.T) {
	inCluster(t, func(c *cluster) {
		n := c.startNode()
		a := newAlert()
		fire(a, time.Minute, n)
		n.SetTarget(webhook.Target{URL: "http://hooks.example/b"})
		fire(a, 10*time.Minute, n)
		c.expect("/a Full firing", "/b Full firing")
	})
}

func FuzzStoredNotice(f *testing.F) {
	f.Add([]byte(`{"receiver":"r","sequence":1,"state":"firing","labels":{"a":"b"},"value":"NaN","messages":[{"sequence":1,"body":{}}]}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		var n notice
		if json.Unmarshal(value, &n) != nil {
			return
		}
		if n.announce(2, time.Unix(0, 0)) == nil {
			require.LessOrEqual(t, len(n.Messages), maxMessages)
			require.True(t, json.Valid(n.Messages[len(n.Messages)-1].Body))
		}
	})
}
