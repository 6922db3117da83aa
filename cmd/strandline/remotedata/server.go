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
	"strings"
	"time"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/transfer"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	hour = int64(time.Hour / time.Millisecond)
	// tries is the maximum number of attempts for a request that gets no response or a 5xx status.
	tries     = 5
	nameLabel = common.MetricNameLabel
)

// ErrNoWay means that a server supports neither of the protocols.
var ErrNoWay = errors.New("the server supports neither remote read nor the VictoriaMetrics export API")

// errStatus is an answer that is none of 2xx.
type errStatus struct {
	code int
	text string
}

func (e *errStatus) Error() string { return e.text }

// transient reports whether a request failed in a way that does not mean "not supported".
func transient(err error) bool {
	if status, ok := errors.AsType[*errStatus](err); ok {
		return status.code == http.StatusTooManyRequests || status.code >= 500 && status.code != http.StatusNotImplemented
	}
	_, noResponse := errors.AsType[*url.Error](err)
	return noResponse || errors.Is(err, io.ErrUnexpectedEOF)
}

// Options say what is read, and where.
type Options struct {
	URL        string                    // may hold name:password@ and a path
	Sign       func(*http.Request) error // adds credentials
	Match      []*labels.Matcher         // nil: all series
	MinT, MaxT int64                     // both included, in milliseconds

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
	exports      bool    // samples are read through the VictoriaMetrics export API
	queries      bool    // they are read with PromQL
	closedRanges bool    // range selectors include their start
	windows      []span  // that may contain samples, oldest first
	opened       int64   // when Open was called, in milliseconds
	skipped      []error // what Open found that cannot be read
	configErr    error   // why the external labels could not be read
	countErr     error   // why a window could not be verified with a query
	estimated    bool    // the last query read downsampled data
	lossy        bool    // such data was read as plain samples

	strandline    bool // the server is a Strandline server
	withoutStarts bool // it is an earlier release, which sent samples without start timestamps
}

// reader reads what there is between two times, both included.
type reader func(ctx context.Context, minT, maxT int64, emit func(*model.Batch) error) error

func discard(*model.Batch) error { return nil }

// Open detects the server's protocol and finds the windows that contain samples. It completes the
// options in place. Samples before 1970 are read only if MinT specifies such a time.
func Open(ctx context.Context, o *Options) (*Server, error) {
	o.URL = strings.TrimSuffix(o.URL, "/")
	s := &Server{o: o, opened: time.Now().UnixMilli()}
	configErr := s.findExternal(ctx)
	s.configErr = configErr
	match := slices.Clone(o.Match)
	if !slices.ContainsFunc(match, func(m *labels.Matcher) bool { return m.Name == nameLabel && !m.Matches("") }) {
		o.Match = append(o.Match, labels.MustNewMatcher(labels.MatchNotEqual, nameLabel, ""))
	}
	if err := s.detectProtocol(ctx); err != nil {
		return nil, err
	}
	if transient(configErr) {
		return nil, fmt.Errorf("cannot read the external labels of the source: %w", configErr)
	}
	if o.MaxT = min(o.MaxT, horizon); o.MinT < -horizon || s.exports {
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
	err := s.remoteRead(ctx, 0, 1, discard)
	if err == nil {
		s.readers = []reader{s.verified(s.remoteRead)}
		return nil
	}
	status, ok := errors.AsType[*errStatus](err)
	if !ok || transient(err) || status.code == http.StatusUnauthorized || status.code == http.StatusForbidden {
		return err
	}
	if exportErr := s.export(ctx, 0, 1, discard); exportErr != nil {
		if s.o.AllowQueries && !transient(exportErr) && s.queryRaw(ctx, 0, 1, discard) == nil {
			s.readers = []reader{s.queryRaw}
			s.queries = true
			return nil
		}
		return fmt.Errorf("%w: %w; %w", ErrNoWay, err, exportErr)
	}
	s.readers, s.exports = []reader{toWholeSecond(s.verified(s.export))}, true
	return nil
}

// selector returns the PromQL selector of the series to read.
func (s *Server) selector() string { return selectorOf(s.o.Match) }

func selectorOf(matchers []*labels.Matcher) string {
	var match []string
	for _, m := range matchers {
		match = append(match, m.String())
	}
	return "{" + strings.Join(match, ",") + "}"
}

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
				return readAll(s.readers, func(read reader) error { return read.retry(ctx, w.from, w.to, emit) })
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

// retry reads a range. It repeats the read after a temporary failure, and halves a range that the
// server rejects.
func (read reader) retry(ctx context.Context, from, to int64, emit func(*model.Batch) error) error {
	for try := 1; ; try++ {
		err := read(ctx, from, to, func(b *model.Batch) error {
			if err := emit(b); err != nil {
				return emitError{err}
			}
			return nil
		})
		var status *errStatus
		var consumer emitError
		switch {
		case err == nil || errors.As(err, &consumer) || ctx.Err() != nil:
			return err
		case errors.As(err, &status) && status.code/100 == 4 && status.code != http.StatusTooManyRequests:
			if status.code == http.StatusUnauthorized || status.code == http.StatusForbidden || to-from < int64(time.Minute/time.Millisecond) {
				return err
			}
			middle := (from + to) / 2
			return readAll([]span{{from, middle}, {middle + 1, to}}, func(half span) error { return read.retry(ctx, half.from, half.to, emit) })
		case try == tries || try > 1 && errors.Is(err, transfer.ErrIncomplete):
			return err
		}
		if !clock.Sleep(ctx, clock.Real{}, time.Duration(try*try)*250*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}

// get asks the server, and has take read a good answer.
func (s *Server) get(ctx context.Context, path string, form url.Values, take func(io.Reader) error) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.o.URL+path+"?"+form.Encode(), nil)
	if err != nil {
		return err
	}
	return s.do(req, func(res *http.Response) error { return take(res.Body) })
}

func (s *Server) getJSON(ctx context.Context, path string, form url.Values, into any) error {
	return s.get(ctx, path, form, func(r io.Reader) error { return json.NewDecoder(r).Decode(into) })
}

func (s *Server) do(req *http.Request, take func(*http.Response) error) error {
	if s.o.Sign != nil {
		if err := s.o.Sign(req); err != nil {
			return err
		}
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode/100 != 2 {
		text, _ := io.ReadAll(io.LimitReader(res.Body, 1024)) // the status tells enough
		return &errStatus{res.StatusCode, fmt.Sprintf("%s returned %s: %s", req.URL.Path, res.Status, strings.TrimSpace(string(text)))}
	}
	return take(res)
}

// metadata reads the metric metadata, if the server has that API.
func (s *Server) metadata(ctx context.Context, emit func(*model.Batch) error, _ func(int64)) error {
	var all, deltas struct {
		Data map[string][]struct{ Type, Help, Unit string }
	}
	err := s.getJSON(ctx, "/api/v1/metadata", nil, &all)
	if err == nil { // Only Strandline has these entries, so another server may reject the request.
		err = s.getJSON(ctx, "/api/v1/metadata", url.Values{"metric": {temporality.DeltaKey("")}}, &deltas)
		if err != nil && !transient(err) {
			err = ctx.Err()
		}
	}
	if transient(err) && ctx.Err() == nil {
		return fmt.Errorf("%w: metric metadata was skipped: %w", transfer.ErrIncomplete, err)
	} else if err != nil {
		return ctx.Err()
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
