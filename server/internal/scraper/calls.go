package scraper

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// The calls between nodes. The path /scrape/pools is retired, and must not be reused.
var (
	// These are sent to the leader, which knows the nodes that scrape, and return the data of all nodes.
	callTargets  = newCall[api.TargetQuery, targetReport]("/scrape/targets")
	callMetadata = newCall[api.TargetMetadataQuery, []api.TargetMetadata]("/scrape/metadata")

	// These are sent by the leader, and return the data of one node.
	callLocalTargets  = newCall[api.TargetQuery, targetReport]("/scrape/local-targets")
	callLocalMetadata = newCall[api.TargetMetadataQuery, []api.TargetMetadata]("/scrape/local-metadata")

	// This is sent by every node, and returns the job and instance labels of the skipped targets of one node.
	callLocalSkipped = newCall[httpjson.NoQuery, []labels.Labels]("/scrape/local-skipped")
)

func newCall[Q, R any](path string) httpjson.Call[Q, R] {
	return httpjson.Call[Q, R]{Path: path, Compressed: true, MemoryPerByte: 1}
}

// Calls returns the handlers for the calls of other nodes.
func (s *Scraper) Calls() []httpjson.CallHandler {
	handlers := []httpjson.CallHandler{
		callTargets.Handle(s.allTargets),
		callMetadata.Handle(s.allMetadata),
		callLocalTargets.Handle(s.localTargets),
		callLocalMetadata.Handle(s.localMetadata),
		callLocalSkipped.Handle(func(context.Context, httpjson.NoQuery) ([]labels.Labels, error) { return s.skips.identities(), nil }),
	}
	for i, h := range handlers {
		handlers[i] = h.ChargedTo(s.o.Budget).Shared()
	}
	return append(handlers, callDial.Handle(s.reachability.serveDial))
}

// onLeader runs local on the leader, whose handler of the call must be local too. Equal concurrent requests share one
// result, because listing thousands of targets is expensive, and every open web UI polls them.
func onLeader[Q, R any](ctx context.Context, s *Scraper, call httpjson.Call[Q, R], q Q, local func(context.Context, Q) (R, error)) (out R, _ error) {
	key, err := json.Marshal(q)
	if err != nil {
		return out, err
	}
	return httpjson.Share(&s.listings, call.Path+string(key), func() (R, error) {
		if s.o.Node.LeadsMetadata() {
			return local(ctx, q)
		}
		out, err := call.OnLeader(ctx, s.o.Node, q)
		if err == nil || budget.Exhausted(err) {
			return out, err
		}
		rejected, _ := errors.AsType[*httpjson.StatusError](err)
		switch {
		case rejected != nil && rejected.Status == http.StatusServiceUnavailable:
			return out, fmt.Errorf("%w: the leader of the metadata group cannot list the targets: %s", model.ErrOverloaded, rejected.Body)
		case len(s.config.Load().Jobs) == 0: // a cluster that does not scrape has no targets, even without a leader
			return local(ctx, q)
		case rejected == nil:
			return out, fmt.Errorf("cannot reach the node that assigns the targets, which is the leader of the metadata group; "+
				"check that a quorum of nodes is running with `strandline cluster status` (cause: %w)", err)
		}
		return out, fmt.Errorf("the leader of the metadata group responded with %w", err)
	})
}
