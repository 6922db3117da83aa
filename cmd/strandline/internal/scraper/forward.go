package scraper

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/golang/snappy"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// The requests that a node sends to the node that scrapes. The query is JSON, and the response is
// JSON compressed with Snappy. An older release responds with 404.
const (
	pathTargets  = "/scrape/targets"
	pathMetadata = "/scrape/metadata"
	pathPools    = "/scrape/pools" // only sent by the previous release
)

// onLeader runs local on the node that scrapes. That node's ServeForwarded must map path to local.
func onLeader[Q, R any](ctx context.Context, s *Scraper, path string, q Q, local func(Q) (R, error)) (out R, _ error) {
	if s.epoch() != 0 {
		return local(q)
	}
	query, err := json.Marshal(q)
	if err != nil {
		return out, err
	}
	status, body, err := s.o.Cluster.RequestLeader(ctx, path, string(query))
	switch {
	case status == http.StatusOK:
		if body, err = snappy.Decode(nil, body); err == nil {
			err = json.Unmarshal(body, &out)
		}
		return out, err
	case len(s.config.Load().jobs) == 0: // a cluster that does not scrape has no targets, even without a leader
		return local(q)
	case err != nil:
		return out, fmt.Errorf("cannot reach the node that scrapes, which is the leader of the metadata group; "+
			"check that a quorum of nodes is running with `strandline cluster status` (cause: %w)", err)
	case status == http.StatusNotFound:
		return out, fmt.Errorf("%w: the leader of the metadata group runs a release that cannot scrape; upgrade it", model.ErrUnavailable)
	}
	return out, fmt.Errorf("the node that scrapes responded with status %d: %s", status, body)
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

// ServeForwarded responds to a request that another node sent with Cluster.RequestLeader.
func (s *Scraper) ServeForwarded(path, query string) (status int, body []byte) {
	switch path {
	case pathTargets:
		return serve(query, s.localTargets)
	case pathMetadata:
		return serve(query, s.localMetadata)
	case pathPools:
		return serve(query, func(struct{}) ([]string, error) { return s.Pools(), nil })
	}
	return http.StatusNotFound, nil
}

func serve[Q, R any](query string, local func(Q) (R, error)) (status int, body []byte) {
	var q Q
	if err := json.Unmarshal([]byte(query), &q); err != nil {
		return http.StatusBadRequest, []byte(err.Error())
	}
	out, err := local(q)
	if err == nil {
		body, err = json.Marshal(out)
	}
	if err != nil {
		return http.StatusInternalServerError, []byte(err.Error())
	}
	return http.StatusOK, snappy.Encode(nil, body)
}
