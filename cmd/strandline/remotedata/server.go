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
	"strings"
	"time"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	hour = int64(time.Hour / time.Millisecond)
	// window is the time that one part has.
	window = 6 * hour
	// tries is how often a request is sent that gets no answer, or one of 5xx.
	tries = 5
)

// ErrNoWay: a server answers neither remote read nor an export.
var ErrNoWay = errors.New("it offers neither remote read nor VictoriaMetrics' export")

// errStatus is an answer that is none of 2xx.
type errStatus struct {
	code int
	text string
}

func (e *errStatus) Error() string { return e.text }

// Options say what is read, and where.
type Options struct {
	URL        string                    // may hold name:password@ and a path
	Sign       func(*http.Request) error // adds credentials
	Match      []*labels.Matcher         // nil: all series
	MinT, MaxT int64                     // both included, in milliseconds
}

// Server is one that samples are read from.
type Server struct {
	o        *Options
	readers  []reader // of samples, then perhaps of exemplars
	external map[string]string
}

// reader reads what there is between two times, both included.
type reader func(ctx context.Context, minT, maxT int64, emit func(*model.Batch) error) error

func discard(*model.Batch) error { return nil }

// Open finds out how the server is read, and from when on it has samples. The options are completed
// in place.
func Open(ctx context.Context, o *Options) (*Server, error) {
	o.URL = strings.TrimSuffix(o.URL, "/")
	s := &Server{o: o}
	s.findExternal(ctx)
	if !slices.ContainsFunc(o.Match, func(m *labels.Matcher) bool { return !m.Matches("") }) { // a selector needs such a one
		o.Match = append(o.Match, labels.MustNewMatcher(labels.MatchNotEqual, common.MetricNameLabel, ""))
	}
	s.readers = []reader{s.remoteRead}
	if err := s.remoteRead(ctx, 0, 1, discard); err != nil {
		var status *errStatus
		if !errors.As(err, &status) || status.code == http.StatusUnauthorized || status.code == http.StatusForbidden {
			return nil, err
		}
		s.readers = []reader{s.export}
		if err2 := s.export(ctx, 0, 1, discard); err2 != nil {
			return nil, fmt.Errorf("%w: %w; %w", ErrNoWay, err, err2)
		}
	}
	s.findExemplars(ctx)
	return s, s.findBegin(ctx)
}

// findBegin moves MinT to about the first sample.
func (s *Server) findBegin(ctx context.Context) error {
	from, to := max(0, s.o.MinT)/hour, s.o.MaxT/hour+1 // it is between them, in hours
	some, err := s.any(ctx, from*hour, to*hour)
	if err != nil || !some {
		s.o.MinT = s.o.MaxT + 1
		return err
	}
	for first := from; from+1 < to; {
		middle := (from + to) / 2
		if some, err = s.any(ctx, first*hour, middle*hour); err != nil {
			return err
		}
		if some {
			to = middle
		} else {
			from = middle
		}
	}
	s.o.MinT = max(s.o.MinT, from*hour)
	return nil
}

// any reports whether there are series between two times.
func (s *Server) any(ctx context.Context, minT, maxT int64) (bool, error) {
	var a struct{ Data []json.RawMessage }
	err := s.getJSON(ctx, "/api/v1/series", s.form(minT, maxT, "limit", "1"), &a)
	if err != nil {
		err = fmt.Errorf("when its samples begin can't be told: %w", err)
	}
	return len(a.Data) > 0, err
}

// selector returns the series that are read, in PromQL.
func (s *Server) selector() string {
	var match []string
	for _, m := range s.o.Match {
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

func seconds(t int64) string { return fmt.Sprintf("%d.%03d", t/1000, t%1000) }

// Parts returns all that is to be read, the oldest first.
func (s *Server) Parts() []transfer.Part {
	if s.o.MinT > s.o.MaxT {
		return nil
	}
	parts := []transfer.Part{{Name: "metadata", Read: s.metadata}}
	for begin := s.o.MinT - s.o.MinT%window; begin <= s.o.MaxT; begin += window {
		from, to := max(begin, s.o.MinT), min(begin+window-1, s.o.MaxT)
		parts = append(parts, transfer.Part{
			Name: fmt.Sprintf("%d-%d", from, to), Size: to - from + 1,
			Read: func(ctx context.Context, emit func(*model.Batch) error, _ func(int64)) error {
				for _, read := range s.readers {
					if err := read.insist(ctx, from, to, emit); err != nil {
						return err
					}
				}
				return nil
			},
		})
	}
	return parts
}

// emitError is one of the taker of samples, to whom it goes back as it is.
type emitError struct{ error }

func (e emitError) Unwrap() error { return e.error }

// insist reads a window: again if the server is away for a moment, and in halves if it refuses it.
func (read reader) insist(ctx context.Context, from, to int64, emit func(*model.Batch) error) error {
	for try := 1; ; try++ {
		err := read(ctx, from, to, func(b *model.Batch) error {
			if err := emit(b); err != nil {
				return emitError{err}
			}
			return nil
		})
		var status *errStatus
		var taker emitError
		switch {
		case err == nil || errors.As(err, &taker) || ctx.Err() != nil:
			return err
		case errors.As(err, &status) && status.code/100 == 4 && status.code != http.StatusTooManyRequests:
			if status.code == http.StatusUnauthorized || status.code == http.StatusForbidden || to-from < int64(time.Minute/time.Millisecond) {
				return err
			}
			middle := (from + to) / 2
			if err := read.insist(ctx, from, middle, emit); err != nil {
				return err
			}
			return read.insist(ctx, middle+1, to, emit)
		case try == tries:
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(time.Duration(try*try) * 250 * time.Millisecond):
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
		return &errStatus{res.StatusCode, fmt.Sprintf("%s answers %s: %s", req.URL.Path, res.Status, strings.TrimSpace(string(text)))}
	}
	return take(res)
}

// metadata reads what describes the metrics, if the server tells it.
func (s *Server) metadata(ctx context.Context, emit func(*model.Batch) error, _ func(int64)) error {
	var a struct {
		Data map[string][]struct{ Type, Help, Unit string }
	}
	err := s.getJSON(ctx, "/api/v1/metadata", nil, &a)
	if err != nil {
		return ctx.Err() // samples are worth having without
	}
	var b model.Batch
	for name, list := range a.Data {
		for _, m := range list {
			b.Metadata = append(b.Metadata, model.Metadata{Metric: name, Type: m.Type, Help: m.Help, Unit: m.Unit})
		}
	}
	return emit(&b)
}
