package alertmanager

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

const (
	callTimeout     = 5 * time.Second // per request to an Alertmanager
	maxResponseSize = 16 << 20        // bytes
	maxErrorSize    = 256             // bytes of an error response that are reported
)

// errNoSilence means that no Alertmanager has an active silence with the requested ID.
var errNoSilence = errors.New("silence not found or already expired")

// errNotOwned means that a silence applies to alerts that the client can see but does not own.
var errNotOwned = errors.New("the silence applies to shared alerts that your team does not own")

// rejectedError means that a request is invalid for an Alertmanager, so repeating it cannot help.
type rejectedError struct{ error }

// matcher is a label matcher in the Alertmanager API.
type matcher struct {
	Name    string `json:"name"`
	Value   string `json:"value"`
	IsRegex bool   `json:"isRegex"`
	IsEqual *bool  `json:"isEqual,omitempty"` // nil means true
}

// silence is a silence in the Alertmanager API.
type silence struct {
	ID        string    `json:"id,omitempty"`
	Matchers  []matcher `json:"matchers"`
	StartsAt  time.Time `json:"startsAt"`
	EndsAt    time.Time `json:"endsAt"`
	CreatedBy string    `json:"createdBy"`
	Comment   string    `json:"comment"`
	// Alerts is not part of that API. It has the active alerts that match, if the source is Relabeled or a matcher is a regex.
	Alerts []labels.Labels `json:"alerts,omitempty"`
	// Warning and ReadOnly are not part of that API either. ReadOnly means that the client's team cannot expire the silence.
	Warning  string `json:"warning,omitempty"`
	ReadOnly bool   `json:"readOnly,omitempty"`
	// added are matchers that a new silence gets after the others have been translated.
	added []matcher
}

// silenceSource has the active silences of one Alertmanager, or the reason why they are unknown.
type silenceSource struct {
	URL           string    `json:"url"`
	Silences      []silence `json:"silences"`
	Pending       []silence `json:"pending,omitempty"` // those that start later
	Error         string    `json:"error,omitempty"`
	Unreachable   bool      `json:"unreachable"`
	Relabeled     bool      `json:"relabeled,omitempty"`     // the matchers refer to the labels after relabeling
	AlertsOmitted bool      `json:"alertsOmitted,omitempty"` // some silences lack their Alerts, because they are too many
	target        *target
}

// call sends a request to the API of the Alertmanager, and decodes the response into out
// unless that is nil. It follows no redirects, so that it only contacts configured addresses.
func (t *target) call(ctx context.Context, method, endpoint string, body []byte, out any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	req, err := t.newRequest(ctx, method, t.base()+"/api/v2/"+endpoint, body)
	if err != nil {
		return err
	}
	client := t.client()
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorSize)) // the status is enough if this fails
		err := fmt.Errorf("server returned HTTP status %s: %s", resp.Status, bytes.TrimSpace(text))
		if resp.StatusCode == http.StatusBadRequest || resp.StatusCode == http.StatusUnprocessableEntity {
			return rejectedError{err}
		}
		return err
	}
	if out == nil {
		return nil
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxResponseSize)).Decode(out); err != nil {
		return fmt.Errorf("response is invalid or larger than %d MiB: %w", maxResponseSize>>20, err)
	}
	return nil
}

// silences requests the active silences from all Alertmanagers concurrently.
func (s *Sender) silences(alerts func() []activeAlert) []silenceSource {
	targets := s.distinctTargets()
	sources := make([]silenceSource, len(targets))
	var wg sync.WaitGroup
	for i, t := range targets {
		wg.Go(func() {
			sources[i] = t.silences()
			sources[i].findAlerts(alerts)
		})
	}
	wg.Wait()
	return sources
}

// distinctTargets returns the first target of each URL.
func (s *Sender) distinctTargets() []*target {
	seen := map[string]bool{}
	return slices.DeleteFunc(s.targets(), func(t *target) bool {
		repeated := seen[t.url]
		seen[t.url] = true
		return repeated
	})
}

func (t *target) silences() silenceSource {
	source := silenceSource{target: t, URL: t.base(), Silences: []silence{}}
	var all []struct {
		silence
		Status struct{ State string }
	}
	if err := t.call(context.Background(), http.MethodGet, "silences", nil, &all); err != nil {
		source.Error = err.Error()
		if transport := (*url.Error)(nil); errors.As(err, &transport) {
			source.Error, source.Unreachable = transport.Err.Error(), true
		}
		return source
	}
	for _, one := range all {
		if one.Status.State == "active" {
			source.Silences = append(source.Silences, one.silence)
		} else if one.Status.State == "pending" {
			source.Pending = append(source.Pending, one.silence)
		}
	}
	return source
}

// createSilence creates a silence once per Alertmanager cluster, because the members of a cluster
// replicate silences and standalone Alertmanagers do not. It returns the new IDs and the failures.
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
		id, err := t.createSilence(one, alerts)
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

func (t *target) createSilence(one silence, alerts func() []activeAlert) (id string, err error) {
	matchers, err := t.group.Load().sentMatchers(one.Matchers, alerts)
	if err != nil {
		return "", rejectedError{err}
	}
	one.Matchers = slices.Concat(matchers, one.added)
	body, err := json.Marshal(one)
	if err != nil {
		return "", err
	}
	var created struct{ SilenceID string }
	err = t.call(context.Background(), http.MethodPost, "silences", body, &created)
	return created.SilenceID, err
}

// expireSilence expires a silence in every Alertmanager that lists it, if it is visible and owned.
func (s *Sender) expireSilence(id string, visible, owned func(silence) bool) error {
	var errs []error
	found := false
	for _, source := range s.silences(func() []activeAlert { return nil }) {
		if source.Error != "" {
			errs = append(errs, fmt.Errorf("%s: %s", source.URL, source.Error))
		}
		all := slices.Concat(source.Silences, source.Pending)
		i := slices.IndexFunc(all, func(one silence) bool { return one.ID == id && visible(one) })
		if i < 0 {
			continue
		}
		if !owned(all[i]) {
			return errNotOwned
		}
		found = true
		if err := source.target.call(context.Background(), http.MethodDelete, "silence/"+url.PathEscape(id), nil, nil); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", source.URL, err))
		}
	}
	if !found && len(errs) == 0 {
		return errNoSilence
	}
	return errors.Join(errs...)
}

// base returns the configured URL of the Alertmanager.
func (t *target) base() string { return strings.TrimSuffix(t.url, path) }
