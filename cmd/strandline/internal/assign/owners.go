package assign

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// ownerDelay is how long a request for owners waits for concurrent queries, such as those of a round of scrapes.
	ownerDelay = 2 * time.Millisecond
	// maxOwnerQueries is the maximum number of queries per request.
	maxOwnerQueries = 500
)

// ownerClient requests the owners of units from the leader. Concurrent queries share a request. A query never joins one that
// has been sent, so its result is always from after the call.
type ownerClient struct {
	leader httpjson.Leader

	mu struct {
		sync.Mutex
		open *ownerRequest // accepts more queries; may be nil
	}
}

// ownerRequest is one use of callOwners.
type ownerRequest struct {
	cancel context.CancelFunc

	// These are guarded by ownerClient.mu.
	queries []ownerQuery
	waiting int // number of callers

	done   chan struct{} // closed when the following fields are set
	owners []*string
	err    error
}

// owner returns the owner of a unit, or "" if the unit does not exist.
func (c *ownerClient) owner(ctx context.Context, q ownerQuery) (string, error) {
	owner, err := c.sharedOwner(ctx, q)
	if _, rejected := errors.AsType[*httpjson.StatusError](err); rejected {
		return "", errUndecided
	}
	return owner, err
}

// sharedOwner returns the result of a query in the next request.
func (c *ownerClient) sharedOwner(ctx context.Context, q ownerQuery) (string, error) {
	r, position := c.join(q)
	defer c.leave(r)
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case <-r.done:
	}
	switch {
	case r.err != nil:
		return "", r.err
	case position >= len(r.owners):
		return "", fmt.Errorf("the leader of the metadata group returned only %d owners for %d units", len(r.owners), len(r.queries))
	case r.owners[position] == nil:
		return "", errUndecided
	}
	return *r.owners[position], nil
}

// join adds a query to the open request or to a new one. The caller must call leave.
func (c *ownerClient) join(q ownerQuery) (r *ownerRequest, position int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r = c.mu.open
	if r == nil || r.waiting == 0 || len(r.queries) == maxOwnerQueries {
		ctx, cancel := context.WithCancel(context.Background())
		r = &ownerRequest{cancel: cancel, done: make(chan struct{})}
		c.mu.open = r
		go c.send(ctx, r)
	}
	r.queries = append(r.queries, q)
	r.waiting++
	return r, len(r.queries) - 1
}

// leave cancels a request when its last caller returns.
func (c *ownerClient) leave(r *ownerRequest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r.waiting--
	if r.waiting == 0 {
		r.cancel()
	}
}

// send sends a request after ownerDelay.
func (c *ownerClient) send(ctx context.Context, r *ownerRequest) {
	if !clock.Sleep(ctx, clock.Real{}, ownerDelay) {
		return // all callers have returned
	}
	c.mu.Lock()
	if c.mu.open == r {
		c.mu.open = nil
	}
	c.mu.Unlock()
	r.owners, r.err = callOwners.OnLeader(ctx, c.leader, r.queries)
	close(r.done)
}

// serveOwners serves callOwners. It fails unless a quorum confirms that this node decides on the owners.
func (m *Member) serveOwners(ctx context.Context, queries []ownerQuery) ([]*string, error) {
	d := m.decision.Load()
	if d == nil {
		return nil, unavailable(errUndecided)
	}
	if err := confirmLeadership(ctx, m.o.Cluster, d.term); err != nil {
		return nil, unavailable(err)
	}
	owners := make([]*string, len(queries))
	for i, q := range queries {
		if q.Kind >= kinds {
			continue
		}
		if owner := d.units[q.Kind][q.ID].owner; owner != "" || !q.Offered || d.synchronized {
			owners[i] = &owner
		}
	}
	return owners, nil
}

func unavailable(err error) error {
	return &httpjson.StatusError{Status: http.StatusServiceUnavailable, Body: err.Error()}
}
