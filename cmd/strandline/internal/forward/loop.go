package forward

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// headerAllowLoop is an entry of a destination's headers that exempts it from the LoopGuard.
	headerAllowLoop = "X-Strandline-Allow-Loop"
	// maxChainIDs and maxIDBytes limit what is stored of a receiver's response.
	maxChainIDs = 32
	maxIDBytes  = 64
)

var errUnknownReceiver = fmt.Errorf("%w: the sender has not recorded the ID of this server yet; a proxy must pass on the response header %s",
	ingest.ErrForwardingUnchecked, ingest.HeaderForwardsTo)

// LoopGuard keeps Strandline servers from forwarding samples in a cycle. It implements ingest.ForwardChecker.
//
// Each request has the ID of its sender. Each response has a chain: the ID of the receiver, and those of all servers
// downstream of it. The sender records the chain, and rejects requests from any server in it. The destination that
// would close a cycle therefore fails, and keeps its cursor.
//
// A request also has the receiver's ID as the sender has recorded it, and must be retried if that is missing.
// Otherwise, the first samples could return before the sender is able to reject them.
//
// The zero value responds that it is unavailable until Forwarder.Apply is called. It is safe for concurrent use.
type LoopGuard struct {
	config atomic.Pointer[loopConfig]
	id     atomic.Pointer[string]
}

type loopConfig struct {
	store    model.RecordStore
	prefixes []string // of the configured destinations
}

// CheckForwarded implements ingest.ForwardChecker.
func (g *LoopGuard) CheckForwarded(ctx context.Context, forwardedBy string) (chain string, err error) {
	sender, receiver, _ := strings.Cut(forwardedBy, ",")
	id, err := g.ownID(ctx)
	if err != nil {
		return "", err
	}
	c := g.config.Load()
	ids := []string{id}
	for _, prefix := range c.prefixes {
		for _, downstream := range parseChain(readValue(c.store, prefix+downstreamSuffix)) {
			if !slices.Contains(ids, downstream) {
				ids = append(ids, downstream)
			}
		}
	}
	if slices.Contains(ids, sender) {
		err = ingest.ErrForwardingLoop
	} else if receiver != id {
		err = errUnknownReceiver
	}
	return strings.Join(ids, ","), err
}

// forwardedBy returns the value of ingest.HeaderForwardedBy for a destination.
func (g *LoopGuard) forwardedBy(ctx context.Context, prefix string) (string, error) {
	id, err := g.ownID(ctx)
	if err != nil {
		return "", err
	}
	receiver, _, _ := strings.Cut(readValue(g.config.Load().store, prefix+downstreamSuffix), ",")
	return id + "," + receiver, nil
}

// ownID returns the ID of this server or cluster, and creates it if necessary. The ID of a cluster does not
// suffice, because two clusters with the same node names and addresses have the same one.
func (g *LoopGuard) ownID(ctx context.Context) (string, error) {
	if id := g.id.Load(); id != nil {
		return *id, nil
	}
	c := g.config.Load()
	if c == nil {
		return "", fmt.Errorf("%w: the server is starting", ingest.ErrForwardingUnchecked)
	}
	var err error
	if readValue(c.store, idKey) == "" {
		create := &model.RecordChange{Guards: []model.Guard{{Key: idKey}}, Changes: []model.Change{{Key: idKey, Value: []byte(rand.Text())}}}
		err = changeRecords(ctx, c.store, create)
	}
	id := readValue(c.store, idKey) // another request may have created it
	if id == "" {
		return "", fmt.Errorf("%w: failed to store the ID for remote write: %v", ingest.ErrForwardingUnchecked, err)
	}
	g.id.Store(&id)
	return id, nil
}

// learn records the chain in a destination's response. isLoop means that the receiver has rejected the request.
func (g *LoopGuard) learn(ctx context.Context, prefix, chain string, isLoop bool) error {
	ids := parseChain(chain)
	if isLoop {
		// Servers that start concurrently can all record each other. Those with a higher ID than their receiver
		// yield, so that the other direction resumes.
		if own := g.id.Load(); own == nil || len(ids) == 0 || *own < ids[0] {
			return nil
		}
		ids = nil
	}
	store, key := g.config.Load().store, prefix+downstreamSuffix
	value := strings.Join(ids, ",")
	if value == readValue(store, key) {
		return nil
	}
	return changeRecords(ctx, store, &model.RecordChange{Changes: []model.Change{{Key: key, Value: []byte(value), Delete: value == ""}}})
}

func parseChain(chain string) (ids []string) {
	for id := range strings.SplitSeq(chain, ",") {
		if id != "" && len(id) <= maxIDBytes && len(ids) < maxChainIDs {
			ids = append(ids, id)
		}
	}
	return ids
}

// readValue returns the value of a record, or "" if it does not exist.
func readValue(store model.RecordStore, key string) string {
	if records := store.Records(key); len(records) > 0 && records[0].Key == key {
		return string(records[0].Value)
	}
	return ""
}
