package alertmanager

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// The timeouts of the two requests that create a silence. They exceed callTimeout, because an Alertmanager still executes a
// request that its client has abandoned.
const (
	lookupTimeout = 10 * time.Second
	createTimeout = 20 * time.Second
)

// errUnconfirmed means that an Alertmanager was sent a silence, and has neither confirmed nor rejected it.
var errUnconfirmed = errors.New("the Alertmanager has not confirmed the silence, which may still appear")

// createSilence creates a silence once per Alertmanager cluster, because the members of a cluster
// replicate silences and standalone Alertmanagers do not. It returns the IDs and the failures.
func (s *Sender) createSilence(one silence, alerts func() []activeAlert) (ids []string, errs []error) {
	targets := s.distinctTargets()
	covered := map[string]bool{} // by cluster member name
	for _, t := range targets {
		var status struct {
			Cluster struct {
				Name  string
				Peers []struct{ Name string }
			}
		}
		// If the status is unavailable, a duplicate silence is better than a missing one.
		if len(targets) > 1 && t.call(context.Background(), http.MethodGet, "status", nil, &status) == nil && covered[status.Cluster.Name] {
			continue
		}

		id, err := s.createSilenceIn(t, one, alerts)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", t.base(), err))
			continue
		}

		ids = append(ids, id)
		for _, peer := range status.Cluster.Peers {
			covered[peer.Name] = true
		}
	}
	return ids, errs
}

// createSilenceIn returns the ID of a silence in one Alertmanager. A repeated request gets the ID of the first.
func (s *Sender) createSilenceIn(t *target, one silence, alerts func() []activeAlert) (string, error) {
	matchers, err := t.group.Load().sentMatchers(one.Matchers, alerts)
	if err != nil {
		return "", rejectedError{err}
	}
	one.Matchers = slices.Concat(matchers, one.added)

	body, err := json.Marshal(one)
	if err != nil {
		return "", err
	}

	// A client can time out and retry while its first request is still in flight.
	id, err, _ := s.creating.Do(t.url+string(body), func() (any, error) { return t.ensureSilence(one, body, s.o.Clock.Now()) })
	return id.(string), err
}

// ensureSilence creates a silence unless it exists. body is its encoding.
func (t *target) ensureSilence(one silence, body []byte, now time.Time) (id string, _ error) {
	// A frozen Alertmanager gets no silence, which it would create long after the failure was reported. Other errors of the
	// lookup are ignored, because a duplicate silence is better than a missing one.
	id, err := t.findSilence(one, now)
	if id != "" || errors.Is(err, context.DeadlineExceeded) {
		return id, err
	}

	var created struct{ SilenceID string }
	err = t.callWithin(context.Background(), createTimeout, http.MethodPost, "silences", body, &created)
	if err == nil || !mayHaveSucceeded(err) {
		return created.SilenceID, err
	}

	// Only the response may have been lost.
	if id, _ := t.findSilence(one, now); id != "" {
		return id, nil
	}
	return "", fmt.Errorf("%w: %w", errUnconfirmed, err)
}

// findSilence returns the ID of the active or pending silence that equals a new one, or "".
func (t *target) findSilence(one silence, now time.Time) (id string, _ error) {
	active, pending, err := t.listSilences(lookupTimeout)
	for _, stored := range slices.Concat(active, pending) {
		if stored.resultsFrom(one, now) {
			return stored.ID, nil
		}
	}
	return "", err
}

// resultsFrom reports whether a stored silence is what a request would create.
func (s silence) resultsFrom(request silence, now time.Time) bool {
	// Alertmanager reports milliseconds, and replaces a start in the past with its current time.
	sameEnd := s.EndsAt.UnixMilli() == request.EndsAt.UnixMilli()
	sameStart := s.StartsAt.UnixMilli() == request.StartsAt.UnixMilli() || !request.StartsAt.After(now) && s.StartsAt.Before(now.Add(time.Minute))

	isMissing := func(m matcher) bool { return !slices.ContainsFunc(s.Matchers, m.equals) }
	sameMatchers := len(s.Matchers) == len(request.Matchers) && !slices.ContainsFunc(request.Matchers, isMissing)
	return sameEnd && sameStart && sameMatchers && s.CreatedBy == request.CreatedBy && s.Comment == request.Comment
}
