package scraper

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/golang/snappy"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
)

// The requests that a node sends to the leader, and the leader to the other nodes. The query is JSON, and the response is
// JSON compressed with Snappy. An older release responds with 404.
const (
	pathTargets  = "/scrape/targets"
	pathMetadata = "/scrape/metadata"
	pathPools    = "/scrape/pools" // only sent by the previous release

	pathLocalTargets  = "/scrape/local-targets"
	pathLocalMetadata = "/scrape/local-metadata"
)

// share lets concurrent calls with the same key share one result, which they must not modify. Listing thousands
// of targets is expensive, and every open web UI polls them.
func share[R any](s *Scraper, key string, list func() (R, error)) (R, error) {
	own := false
	out, err, _ := s.listings.Do(key, func() (any, error) {
		own = true
		return list()
	})
	if !own && (budget.Exhausted(err) || errors.Is(err, context.Canceled)) { // the cause may be the other client's
		return list()
	}
	return out.(R), err
}

// onLeader runs local on the leader, which knows the nodes that scrape. That node's ServeForwarded must map path to local.
func onLeader[Q, R any](ctx context.Context, s *Scraper, path string, q Q, local func(context.Context, Q) (R, error)) (out R, _ error) {
	query, err := json.Marshal(q)
	if err != nil {
		return out, err
	}
	return share(s, "client "+path+string(query), func() (R, error) {
		if s.o.Cluster == nil || s.o.Cluster.Leads() {
			return local(ctx, q)
		}
		return requestLeader(ctx, s, path, string(query), func() (R, error) { return local(ctx, q) })
	})
}

func requestLeader[R any](ctx context.Context, s *Scraper, path, query string, local func() (R, error)) (out R, _ error) {
	status, body, err := s.o.Cluster.RequestLeader(ctx, path, query)
	switch {
	case status == http.StatusOK:
		return decode[R](ctx, body)
	case status == http.StatusServiceUnavailable:
		return out, fmt.Errorf("%w: the leader of the metadata group cannot list the targets: %s", model.ErrOverloaded, body)
	case len(s.config.Load().jobs) == 0: // a cluster that does not scrape has no targets, even without a leader
		return local()
	case err != nil:
		return out, fmt.Errorf("cannot reach the node that assigns the targets, which is the leader of the metadata group; "+
			"check that a quorum of nodes is running with `strandline cluster status` (cause: %w)", err)
	case status == http.StatusNotFound:
		return out, fmt.Errorf("%w: the leader of the metadata group runs a release that cannot scrape; upgrade it", model.ErrUnavailable)
	}
	return out, fmt.Errorf("the leader of the metadata group responded with status %d: %s", status, body)
}

// onPeers returns the responses of the other nodes that scrape, and the names of those that did not respond.
func onPeers[R any](ctx context.Context, s *Scraper, path string, q any) (responses []R, failed []string, _ error) {
	if s.o.Cluster == nil {
		return nil, nil, nil
	}
	query, err := json.Marshal(q)
	if err != nil {
		return nil, nil, err
	}
	bodies, failed := s.o.Cluster.AskPeers(ctx, path, string(query))
	responses = make([]R, len(bodies))
	for i, body := range bodies {
		if responses[i], err = decode[R](ctx, body); err != nil {
			return nil, nil, err
		}
	}
	return responses, failed, nil
}

// decode charges the read of ctx for the result, which is about as large as its JSON.
func decode[R any](ctx context.Context, body []byte) (out R, err error) {
	size, err := snappy.DecodedLen(body)
	if err == nil {
		err = budget.Of(ctx).Reserve(2 * int64(size))
	}
	if err != nil {
		return out, err
	}
	defer budget.Of(ctx).Release(int64(size))
	if body, err = snappy.Decode(nil, body); err == nil {
		err = json.Unmarshal(body, &out)
	}
	return out, err
}

// leaderCheckInterval is how often a node verifies that the leader is able to scrape.
const leaderCheckInterval = 10 * time.Second

// watchLeader logs a warning while the leader is unreachable or runs a release that cannot scrape.
func (s *Scraper) watchLeader(ctx context.Context) {
	logged := rate.Sometimes{Interval: time.Minute}
	for clock.Sleep(ctx, clock.Real{}, leaderCheckInterval) {
		if _, err := s.Targets(ctx, api.TargetQuery{}); err != nil && ctx.Err() == nil {
			logged.Do(func() { s.o.Logger.Warn("failed to verify that the scrape jobs are running", "err", err) })
		}
	}
}

// ServeForwarded responds to a request that another node sent with Cluster.RequestLeader or Cluster.AskPeers.
func (s *Scraper) ServeForwarded(ctx context.Context, path, query string) (status int, body []byte) {
	switch path {
	case pathTargets:
		return serve(ctx, s, path, query, s.allTargets)
	case pathMetadata:
		return serve(ctx, s, path, query, s.allMetadata)
	case pathLocalTargets:
		return serve(ctx, s, path, query, s.localTargets)
	case pathLocalMetadata:
		return serve(ctx, s, path, query, s.localMetadata)
	case pathPools:
		return serve(ctx, s, path, query, func(context.Context, struct{}) ([]string, error) { return s.Pools(), nil })
	}
	return http.StatusNotFound, nil
}

func serve[Q, R any](ctx context.Context, s *Scraper, path, query string, local func(context.Context, Q) (R, error)) (status int, body []byte) {
	var q Q
	if err := json.Unmarshal([]byte(query), &q); err != nil {
		return http.StatusBadRequest, []byte(err.Error())
	}
	body, err := share(s, "node "+path+query, func() (text []byte, err error) {
		ctx, read := s.o.Budget.Hold(ctx, budget.Request{Class: budget.Peer, What: path})
		defer read.Close()
		out, err := local(ctx, q)
		if err == nil {
			err = read.Reserve(2 * read.Bytes()) // the JSON, and its buffer or its compressed form
		}
		if err == nil {
			text, err = json.Marshal(out)
		}
		return snappy.Encode(nil, text), err
	})
	if errors.Is(err, model.ErrOverloaded) {
		return http.StatusServiceUnavailable, []byte(err.Error())
	} else if err != nil {
		return http.StatusInternalServerError, []byte(err.Error())
	}
	return http.StatusOK, body
}
