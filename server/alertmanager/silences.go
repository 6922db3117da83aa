package alertmanager

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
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

// gatewayError means that a proxy has received no response from the Alertmanager.
type gatewayError struct{ error }

// mayHaveSucceeded reports whether a call that has failed may still take effect.
func mayHaveSucceeded(err error) bool {
	if network, ok := errors.AsType[*net.OpError](err); ok && network.Op == "dial" {
		return false
	}
	return errors.As(err, new(*url.Error)) || errors.As(err, new(gatewayError))
}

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
	return t.callWithin(ctx, callTimeout, method, endpoint, body, out)
}

// callWithin is call with another timeout.
func (t *target) callWithin(ctx context.Context, timeout time.Duration, method, endpoint string, body []byte, out any) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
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
		if resp.StatusCode == http.StatusBadGateway || resp.StatusCode == http.StatusGatewayTimeout {
			return gatewayError{err}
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
	active, pending, err := t.listSilences(callTimeout)
	if err != nil {
		source.Error = err.Error()
		if transport, ok := errors.AsType[*url.Error](err); ok {
			source.Error = transport.Err.Error()
			source.Unreachable = true
		}
		return source
	}

	source.Silences = append(source.Silences, active...)
	source.Pending = pending
	return source
}

// listSilences requests the silences that have not expired.
func (t *target) listSilences(timeout time.Duration) (active, pending []silence, _ error) {
	var all []struct {
		silence
		Status struct{ State string }
	}
	if err := t.callWithin(context.Background(), timeout, http.MethodGet, "silences", nil, &all); err != nil {
		return nil, nil, err
	}

	for _, one := range all {
		switch one.Status.State {
		case "active":
			active = append(active, one.silence)
		case "pending":
			pending = append(pending, one.silence)
		}
	}
	return active, pending, nil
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
