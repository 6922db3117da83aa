package remotedata

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/selector"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/metaowner"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

const (
	hour      = int64(time.Hour / time.Millisecond)
	nameLabel = common.MetricNameLabel
)

// ErrNoWay means that a server supports neither of the protocols.
var ErrNoWay = errors.New("the server supports neither remote read nor the VictoriaMetrics export API")

// Options say what is read, and where.
type Options struct {
	Client     *client.Client    // required
	Match      []*labels.Matcher // nil: all series
	MinT, MaxT int64             // both included, in milliseconds

	SkipExemplars bool
	// AllowQueries reads a server that supports neither protocol with PromQL. That loses stale markers and the
	// buckets of native histograms, so it is suitable only for verification.
	AllowQueries bool
}

// Server is one that samples are read from.
type Server struct {
	o            *Options
	readers      []reader // of samples, then perhaps of exemplars
	external     map[string]string
	dropped      []string // names of the external labels that are removed
	exports      bool     // samples are read through the VictoriaMetrics export API
	queries      bool     // they are read with PromQL
	closedRanges bool     // range selectors include their start
	windows      []span   // that may contain samples, oldest first
	opened       int64    // when Open was called, in milliseconds
	skipped      []error  // what Open found that cannot be read
	configErr    error    // why the external labels could not be read
	countErr     error    // why a window could not be verified with a query
	mergeErr     error    // why a window could not be checked for merged series
	estimated    bool     // the last query read downsampled data
	lossy        bool     // such data was read as plain samples

	merged        string          // a series that the server has both with and without an external label that is kept
	mergedInRange map[uint64]bool // all such series in the range that was read last, by hashWithoutDropped

	strandline    bool // the server is a Strandline server
	withoutStarts bool // it is an earlier release, which sent samples without start timestamps
}

// reader reads the matching series between two times, both included.
type reader func(ctx context.Context, match []*labels.Matcher, minT, maxT int64, emit func(*model.Batch) error) error

func discard(*model.Batch) error { return nil }

// Open detects the server's protocol and finds the windows that contain samples. It completes the
// options in place. Samples before 1970 are read only if MinT specifies such a time.
func Open(ctx context.Context, o *Options) (*Server, error) {
	s := &Server{o: o, opened: time.Now().UnixMilli()}
	configErr := s.findExternal(ctx)
	if client.IsTimeout(configErr) {
		return nil, configErr
	}
	s.configErr = configErr
	match := slices.Clone(o.Match)
	if !slices.ContainsFunc(match, func(m *labels.Matcher) bool { return m.Name == nameLabel && !m.Matches("") }) {
		o.Match = append(o.Match, labels.MustNewMatcher(labels.MatchNotEqual, nameLabel, ""))
	}
	if err := s.detectProtocol(ctx); err != nil {
		return nil, err
	}
	if client.IsTemporary(configErr) {
		return nil, fmt.Errorf("cannot read the external labels of the source: %w", configErr)
	}
	o.MaxT = min(o.MaxT, horizon)
	if o.MinT < -horizon || s.exports {
		o.MinT = max(o.MinT, 0)
	}
	if o.MinT > o.MaxT {
		return s, nil
	}
	if !s.exports {
		s.detectClosedRanges(ctx)
	} else if len(o.Match) > len(match) {
		s.findUnnamed(ctx, match)
	}
	if !o.SkipExemplars {
		s.findExemplars(ctx)
	}
	if err := s.findWindows(ctx, o.MinT, o.MaxT); err != nil || !s.HidesConfig() || s.exports || s.queries {
		return s, err
	}
	if err := s.inferExternal(ctx); err != nil {
		return s, fmt.Errorf("cannot determine the external labels of the source: %w", err)
	}
	return s, nil
}

func (s *Server) detectProtocol(ctx context.Context) error {
	err := s.remoteRead(ctx, s.o.Match, 0, 1, discard)
	if err == nil {
		s.readers = []reader{s.verified(s.remoteRead)}
		return nil
	}
	status := client.StatusOf(err)
	if status == 0 || client.IsTemporary(err) || status == http.StatusUnauthorized || status == http.StatusForbidden {
		return err
	}
	if exportErr := s.export(ctx, s.o.Match, 0, 1, discard); exportErr != nil {
		if s.o.AllowQueries && !client.IsTemporary(exportErr) && s.queryRaw(ctx, s.o.Match, 0, 1, discard) == nil {
			s.readers = []reader{s.queryRaw}
			s.queries = true
			return nil
		}
		return fmt.Errorf("%w: %w; %w", ErrNoWay, err, exportErr)
	}
	s.readers = []reader{toWholeSecond(s.verified(s.export))}
	s.exports = true
	return nil
}

// selector returns the PromQL selector of the series to read.
func (s *Server) selector() string { return selector.Format(s.o.Match) }

// form returns the parameters that select series and a time.
func (s *Server) form(minT, maxT int64, more ...string) url.Values {
	f := url.Values{"match[]": {s.selector()}, "start": {seconds(minT)}, "end": {seconds(maxT)}}
	for i := 0; i < len(more); i += 2 {
		f.Set(more[i], more[i+1])
	}
	return f
}

func seconds(t int64) string { return strconv.FormatFloat(float64(t)/1000, 'f', 3, 64) }

// Parts returns the metadata and then the windows, oldest first.
func (s *Server) Parts() []transfer.Part {
	if len(s.windows)+len(s.skipped) == 0 {
		return nil
	}
	// A resumed import reads the metadata again, because relabeling copies it for the metrics that it renames.
	parts := []transfer.Part{{Name: fmt.Sprintf("metadata at %d", s.opened), Read: s.metadata}}
	for _, err := range s.skipped {
		parts = append(parts, transfer.Part{Name: "skipped", Read: func(context.Context, func(*model.Batch) error, func(int64)) error {
			return fmt.Errorf("%w: %w", transfer.ErrIncomplete, err)
		}})
	}
	for _, w := range s.windows {
		name := fmt.Sprintf("%d-%d", w.from, w.to)
		if w.to >= s.opened { // it may still grow, so a resumed import must read it again
			name += fmt.Sprintf(" at %d", s.opened)
		}
		parts = append(parts, transfer.Part{
			Name: name, Size: w.to - w.from + 1,
			Read: func(ctx context.Context, emit func(*model.Batch) error, _ func(int64)) error {
				return s.readWindow(ctx, w, emit)
			},
		})
	}
	return parts
}

// readAll calls read for each item. It continues after incomplete reads and returns their errors.
func readAll[T any](items []T, read func(T) error) (incomplete error) {
	for _, item := range items {
		err := read(item)
		if err != nil && !errors.Is(err, transfer.ErrIncomplete) {
			return err
		}
		incomplete = errors.Join(incomplete, err)
	}
	return incomplete
}

// emitError wraps an error of the consumer, which is not retried.
type emitError struct{ error }

func (e emitError) Unwrap() error { return e.error }

// readRange reads a range. It repeats the read after a failure, and halves a range that the server rejects.
func (s *Server) readRange(ctx context.Context, read reader, match []*labels.Matcher, from, to int64, emit func(*model.Batch) error) error {
	err := s.readPolicy().Run(ctx, func() error {
		return read(ctx, match, from, to, func(b *model.Batch) error {
			if err := emit(b); err != nil {
				return emitError{err}
			}
			return nil
		})
	})
	if isEmitError(err) || !mayBeTooLarge(err) || to-from < time.Minute.Milliseconds() {
		return err
	}
	middle := (from + to) / 2
	return readAll([]span{{from, middle}, {middle + 1, to}}, func(half span) error { return s.readRange(ctx, read, match, half.from, half.to, emit) })
}

func isEmitError(err error) bool {
	_, ok := errors.AsType[emitError](err)
	return ok
}

// mayBeTooLarge reports whether the server has rejected a request for a reason that a shorter range may avoid.
func mayBeTooLarge(err error) bool {
	status := client.StatusOf(err)
	return status/100 == 4 && status != http.StatusTooManyRequests && status != http.StatusUnauthorized && status != http.StatusForbidden
}

// readPolicy returns the policy for reading one range. In addition to temporary errors, it retries an incomplete or
// corrupt response once.
func (s *Server) readPolicy() client.Policy {
	policy := s.o.Client.Policy()
	standard := policy.Patience
	repeated := false
	policy.Patience = func(err error) time.Duration {
		switch {
		case isEmitError(err):
			return 0
		case repeated || client.IsTemporary(err) || client.StatusOf(err) != 0:
			return standard(err)
		}
		repeated = true
		return s.o.Client.Patience()
	}
	return policy
}

// get calls read with the body of a successful response.
func (s *Server) get(ctx context.Context, path string, form url.Values, read func(io.Reader) error) error {
	request := client.Request{Method: http.MethodGet, Path: path, Form: form}
	return s.o.Client.Read(ctx, request, func(res *http.Response) error { return read(res.Body) })
}

func (s *Server) getJSON(ctx context.Context, path string, form url.Values, into any) error {
	return s.get(ctx, path, form, func(r io.Reader) error { return json.NewDecoder(r).Decode(into) })
}

// metadataResponse is the response of /api/v1/metadata.
type metadataResponse struct {
	Data map[string][]struct{ Type, Help, Unit string }
}

// storedMetadata reads entries that only Strandline has. Another server may reject the request, which is not an error.
func (s *Server) storedMetadata(ctx context.Context, key string, into *metadataResponse) error {
	err := s.getJSON(ctx, "/api/v1/metadata", url.Values{"metric": {key}}, into)
	if err != nil && !client.IsTemporary(err) {
		return ctx.Err()
	}
	return err
}

// metadata reads the metric metadata, if the server has that API.
func (s *Server) metadata(ctx context.Context, emit func(*model.Batch) error, _ func(int64)) error {
	var all, deltas, owned metadataResponse
	err := s.getJSON(ctx, "/api/v1/metadata", nil, &all)
	if err == nil {
		err = s.storedMetadata(ctx, temporality.DeltaKey(""), &deltas)
	}
	if err == nil {
		err = s.storedMetadata(ctx, metaowner.OwnedKey, &owned)
	}
	if client.IsTemporary(err) && ctx.Err() == nil {
		return fmt.Errorf("%w: metric metadata was skipped: %w", transfer.ErrIncomplete, err)
	} else if err != nil {
		return ctx.Err()
	}

	// Without their owners, the entries of teams and tenants would be shared at the destination.
	for key := range owned.Data {
		if metric, owner, _ := temporality.Split(key); !owner.IsShared() {
			delete(all.Data, metric)
		}
	}
	for key, list := range owned.Data {
		if _, _, suffix := temporality.Split(key); suffix == "" && all.Data != nil {
			all.Data[key] = list
		}
	}

	var b model.Batch
	for key, list := range deltas.Data { // In a scope, all has no entry for a classic histogram of deltas.
		if temporality.IsDeltaKey(key) && len(list) > 0 {
			b.Metadata = append(b.Metadata, model.Metadata{Metric: key, Type: list[0].Type, Help: list[0].Help, Unit: list[0].Unit})
		}
	}
	for name, list := range all.Data {
		key := temporality.DeltaKey(name)
		for _, m := range list {
			// The type unknown would declare an untyped sender in addition to the deltas.
			if m.Type != temporality.UnknownType || deltas.Data[key] == nil {
				b.Metadata = append(b.Metadata, model.Metadata{Metric: name, Type: m.Type, Help: m.Help, Unit: m.Unit})
			}
		}
	}
	return emit(&b)
}
