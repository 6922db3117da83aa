package scraper

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"slices"
	"sync"
	"time"

	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/prometheus/scrape"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// A target that does not respond may be down, or this node's DNS or firewall may be broken. Before such a failure is
// stored, other nodes try to connect to the target. If they can and this node cannot, the address is blocked: the
// scrape is skipped, and the cluster moves the targets with that address.

const (
	// dialTimeout is shorter than the timeout of Lease.AskWitnesses.
	dialTimeout = 2 * time.Second
	// verdictTime is how long the failures of an address are attributed to its targets without another check.
	verdictTime = 30 * time.Second
	// recheckInterval is the pause between two checks of the blocked addresses, and maxRechecks is their concurrency.
	recheckInterval = 10 * time.Second
	maxRechecks     = 16
)

// callDial reports whether a node can connect to the address of one of its targets.
var callDial = httpjson.Call[string, bool]{Path: "/scrape/dial"}

// reachability finds the addresses that only other nodes can connect to. It is safe for concurrent use.
type reachability struct {
	lease     topology.Lease
	endpoints func() *endpointIndex
	dial      func(ctx context.Context, address string) error
	logger    *slog.Logger
	changed   chan struct{} // receives a value after the result of blockedUnits may have changed

	mu struct {
		sync.Mutex
		blocked map[string]bool
		cleared map[string]time.Time // when an address was last found not to be blocked
		index   *endpointIndex       // from which units was derived
		units   map[string][]uint64  // by address
	}
}

func newReachability(lease topology.Lease, endpoints func() *endpointIndex, dial commonconfig.DialContextFunc, logger *slog.Logger) *reachability {
	r := &reachability{lease: lease, endpoints: endpoints, dial: connectionCheck(dial), logger: logger, changed: make(chan struct{}, 1)}
	r.mu.blocked = map[string]bool{}
	r.mu.cleared = map[string]time.Time{}
	return r
}

// connectionCheck returns a function that opens and closes a connection. dial may be nil.
func connectionCheck(dial commonconfig.DialContextFunc) func(ctx context.Context, address string) error {
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return func(ctx context.Context, address string) error {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		conn, err := dial(ctx, "tcp", address)
		if err == nil {
			_ = conn.Close() // nothing was sent
		}
		return err
	}
}

// address returns the host and port to which the requests are sent, or "" if they use a Unix socket.
func (e endpoint) address() string {
	if e.socket != "" {
		return ""
	}
	if e.proxy != "" {
		return e.proxy
	}
	u, err := url.Parse(e.url)
	switch {
	case err != nil:
		return ""
	case u.Port() != "":
		return u.Host
	case u.Scheme == "https":
		return u.Host + ":443"
	}
	return u.Host + ":80"
}

// blocksScrape reports whether a scrape has failed with err only because of this node's network.
func (s *Scraper) blocksScrape(ctx context.Context, target *scrapeloop.Target, err error) bool {
	_, noResponse := errors.AsType[*url.Error](err)
	if !s.o.inCluster() || !noResponse && !errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	e := endpoint{url: target.URL().String(), socket: target.GetValue(scrape.UnixSocketLabel)}
	if job := s.config.Load().Jobs[target.Job]; job != nil && job.HTTPClientConfig.ProxyURL.URL != nil {
		e.proxy = job.HTTPClientConfig.ProxyURL.Host
	}
	address := e.address()
	return address != "" && s.reachability.isBlocked(ctx, address)
}

// isBlocked returns the recent verdict about an address, or checks it.
func (r *reachability) isBlocked(ctx context.Context, address string) bool {
	r.mu.Lock()
	blocked := r.mu.blocked[address]
	known := blocked || time.Since(r.mu.cleared[address]) < verdictTime
	r.mu.Unlock()
	if blocked {
		r.notify() // the target may be new
	}
	if known {
		return blocked
	}
	return r.check(ctx, address)
}

// check determines and records whether an address is blocked. This node tries last, so that a target that has just
// started does not appear to be blocked.
func (r *reachability) check(ctx context.Context, address string) (blocked bool) {
	var err error
	reached, _, _ := callDial.OnPeers(ctx, witnesses{r.lease}, address) // a node that fails is no evidence
	if slices.Contains(reached, true) {
		err = r.dial(ctx, address)
	}
	blocked = err != nil
	if ctx.Err() != nil || !r.record(address, blocked) {
		return blocked
	}
	if blocked {
		r.logger.Warn("cannot connect to a scrape target that other nodes reach; check this node's DNS and firewall", "address", address, "err", err)
	}
	r.notify()
	return blocked
}

func (r *reachability) notify() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// record stores a verdict, and reports whether it differs from the previous one.
func (r *reachability) record(address string, blocked bool) (changed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	changed = blocked != r.mu.blocked[address]
	if blocked {
		r.mu.blocked[address] = true
	} else {
		delete(r.mu.blocked, address)
	}
	if !blocked && !changed { // After a recheck, the next failure needs its own check.
		r.mu.cleared[address] = time.Now()
	}
	return changed
}

// witnesses implements httpjson.Peers.
type witnesses struct{ topology.Lease }

func (w witnesses) AskPeers(ctx context.Context, path, query string) ([][]byte, []string) {
	return w.AskWitnesses(ctx, path, query)
}

// serveDial serves callDial. It connects only to the addresses that this node has discovered itself.
func (r *reachability) serveDial(ctx context.Context, address string) (bool, error) {
	r.mu.Lock()
	discovered := len(r.unitsLocked()[address]) > 0
	r.mu.Unlock()
	return discovered && r.dial(ctx, address) == nil, nil
}

// unitsLocked returns the units of all discovered targets by address.
func (r *reachability) unitsLocked() map[string][]uint64 {
	index := r.endpoints()
	if index == r.mu.index {
		return r.mu.units
	}
	r.mu.index = index
	r.mu.units = map[string][]uint64{}
	for _, j := range index.jobs {
		for _, targets := range j.kept {
			for _, t := range targets {
				address := t.endpoint.address()
				r.mu.units[address] = append(r.mu.units[address], t.unit)
			}
		}
	}
	return r.mu.units
}

// publish reports the units with blocked addresses to the cluster after each change, until ctx is canceled.
func (r *reachability) publish(ctx context.Context) {
	for clock.Sleep(ctx, clock.Real{}, reactionTime) {
		select {
		case <-r.changed:
			r.lease.SetUnreachable(r.blockedUnits())
		case <-ctx.Done():
		}
	}
}

func (r *reachability) blockedUnits() (units []uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for address := range r.mu.blocked {
		units = append(units, r.unitsLocked()[address]...)
	}
	slices.Sort(units)
	return slices.Compact(units)
}

// recheck checks the blocked addresses periodically until ctx is canceled, because this node no longer scrapes them.
func (r *reachability) recheck(ctx context.Context) {
	for clock.Sleep(ctx, clock.Real{}, recheckInterval) {
		r.mu.Lock()
		maps.DeleteFunc(r.mu.cleared, func(_ string, at time.Time) bool { return time.Since(at) >= verdictTime })
		addresses := slices.Collect(maps.Keys(r.mu.blocked))
		r.mu.Unlock()

		var checks errgroup.Group
		checks.SetLimit(maxRechecks)
		for _, address := range addresses {
			checks.Go(func() error {
				r.check(ctx, address)
				return nil
			})
		}
		_ = checks.Wait() // none fails
	}
}
