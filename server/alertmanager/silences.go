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
)

const (
	silenceTimeout  = 5 * time.Second // per request to an Alertmanager
	maxResponseSize = 16 << 20        // bytes
	maxErrorSize    = 256             // bytes of an error response that are reported
)

// errNoSilence means that no Alertmanager has an active silence with the requested ID.
var errNoSilence = errors.New("silence not found or already expired")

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
}

// silenceSource has the active silences of one Alertmanager, or the reason why they are unknown.
type silenceSource struct {
	URL         string    `json:"url"`
	Silences    []silence `json:"silences"`
	Error       string    `json:"error,omitempty"`
	Unreachable bool      `json:"unreachable"`
}

// call sends a request to the API of the Alertmanager at base, and decodes the response into out
// unless that is nil. It follows no redirects, so that it only contacts configured addresses.
func (s *Sender) call(method, base, endpoint string, body []byte, out any) error {
	ctx, cancel := context.WithTimeout(context.Background(), silenceTimeout)
	defer cancel()
	req, err := s.newRequest(ctx, method, base+"/api/v2/"+endpoint, body)
	if err != nil {
		return err
	}
	client := *s.client
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorSize)) // the status is enough if this fails
		return fmt.Errorf("server returned HTTP status %s: %s", resp.Status, bytes.TrimSpace(text))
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
func (s *Sender) silences() []silenceSource {
	sources := make([]silenceSource, len(s.targets))
	var wg sync.WaitGroup
	for i, t := range s.targets {
		wg.Go(func() { sources[i] = s.silencesOf(t.base()) })
	}
	wg.Wait()
	return sources
}

func (s *Sender) silencesOf(base string) silenceSource {
	source := silenceSource{URL: base, Silences: []silence{}}
	var all []struct {
		silence
		Status struct{ State string }
	}
	if err := s.call(http.MethodGet, base, "silences", nil, &all); err != nil {
		source.Error = err.Error()
		if transport := (*url.Error)(nil); errors.As(err, &transport) {
			source.Error, source.Unreachable = transport.Err.Error(), true
		}
		return source
	}
	for _, one := range all {
		if one.Status.State == "active" {
			source.Silences = append(source.Silences, one.silence)
		}
	}
	return source
}

// createSilence creates a silence once per Alertmanager cluster, because the members of a cluster
// replicate silences and standalone Alertmanagers do not. It returns the new IDs, even with an error.
func (s *Sender) createSilence(one silence) (ids []string, err error) {
	body, err := json.Marshal(one)
	if err != nil {
		return nil, err
	}
	var errs []error
	covered := map[string]bool{} // by cluster member name
	for _, t := range s.targets {
		var status struct {
			Cluster struct {
				Name  string
				Peers []struct{ Name string }
			}
		}
		// If the status is unavailable, a duplicate silence is better than a missing one.
		if len(s.targets) > 1 && s.call(http.MethodGet, t.base(), "status", nil, &status) == nil && covered[status.Cluster.Name] {
			continue
		}
		var created struct{ SilenceID string }
		if err := s.call(http.MethodPost, t.base(), "silences", body, &created); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", t.base(), err))
			continue
		}
		ids = append(ids, created.SilenceID)
		for _, peer := range status.Cluster.Peers {
			covered[peer.Name] = true
		}
	}
	return ids, errors.Join(errs...)
}

// expireSilence expires a silence in every Alertmanager that lists it.
func (s *Sender) expireSilence(id string) error {
	var errs []error
	found := false
	for _, source := range s.silences() {
		if source.Error != "" {
			errs = append(errs, fmt.Errorf("%s: %s", source.URL, source.Error))
		}
		if !slices.ContainsFunc(source.Silences, func(one silence) bool { return one.ID == id }) {
			continue
		}
		found = true
		if err := s.call(http.MethodDelete, source.URL, "silence/"+url.PathEscape(id), nil, nil); err != nil {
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
