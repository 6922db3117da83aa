package model

import (
	"context"
	"reflect"
	"slices"
)

// SelectFunc selects series. It returns one stream per request, or an error and no open streams.
type SelectFunc func(ctx context.Context, reqs []*SelectRequest) ([]*Stream, error)

// Middleware adds behaviour to the selections of a Reader. See Wrap.
type Middleware struct {
	// Select handles every call of SelectStreams and Scan, and calls next to read from the wrapped Reader.
	// It must be safe for concurrent use, and must keep the series sorted by labels. If Select
	// fails after next has succeeded, it must close the streams.
	// To change the labels or the samples of a series, replace it with one from NewSeries. A type that embeds a Series
	// works too, but only its Labels and Read are used.
	// If Select is nil, selections are passed through.
	Select func(ctx context.Context, reqs []*SelectRequest, next SelectFunc) ([]*Stream, error)

	// PreservesData declares that Select returns the same series and samples as next, or an error.
	// This is true of logging, tracing and accounting, for example. It allows the query engine to
	// push aggregations down to other nodes and to serve cached results. Neither calls Select.
	//
	// Leave it false if Select filters or changes data, or enforces access control. Every query then
	// reads all of its samples through Select.
	PreservesData bool
}

// Wrap returns a Reader that reads from r through m. No way of selecting series bypasses m.Select.
//
// LabelNames, LabelValues, CountLabels, Exemplars and Metadata are passed to r unchanged.
func Wrap(r Reader, m Middleware) Reader {
	if m.Select == nil {
		m.Select = func(ctx context.Context, reqs []*SelectRequest, next SelectFunc) ([]*Stream, error) {
			return next(ctx, reqs)
		}
	}
	return &wrapper{inner: r, m: m}
}

type wrapper struct {
	inner Reader
	m     Middleware
}

// SelectStreams implements Reader.
func (w *wrapper) SelectStreams(ctx context.Context, reqs []*SelectRequest, opts StreamOptions) ([]*Stream, error) {
	streams, err := w.m.Select(ctx, reqs, func(ctx context.Context, reqs []*SelectRequest) ([]*Stream, error) {
		if !w.m.PreservesData { // The middleware may drop some of the first series, and then needs later ones.
			reqs = withoutLimits(reqs)
		}
		return w.inner.SelectStreams(ctx, reqs, opts)
	})
	if err != nil || w.m.PreservesData {
		return streams, err
	}

	for _, s := range streams {
		s.Map(func(list []Series) ([]Series, error) { return withoutPromotedMethods(list), nil })
	}
	return streams, nil
}

// withoutPromotedMethods replaces each series that embeds another with one that uses only its Labels and Read. The methods
// that it has not overridden would return what the middleware has hidden. It does not modify list.
func withoutPromotedMethods(list []Series) []Series {
	var checked reflect.Type
	var embeds, isCopy bool
	for i, s := range list {
		if t := reflect.TypeOf(s); t != checked { // Neighbors usually have the same type.
			checked = t
			embeds = embedsSeries(t)
		}
		if !embeds {
			continue
		}

		if !isCopy {
			list = slices.Clone(list)
			isCopy = true
		}
		list[i] = NewSeries(s.Labels(), s.Read)
	}
	return list
}

// embedsSeries reports whether a type, or the one that it points to, has an embedded field that is a Series.
func embedsSeries(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return false
	}

	for field := range t.Fields() {
		if field.Anonymous && field.Type.Implements(reflect.TypeFor[Series]()) {
			return true
		}
	}
	return false
}

// withoutLimits returns requests whose Limit is 0. It does not modify reqs.
func withoutLimits(reqs []*SelectRequest) []*SelectRequest {
	if !slices.ContainsFunc(reqs, func(req *SelectRequest) bool { return req.Limit != 0 }) {
		return reqs
	}

	unlimited := make([]*SelectRequest, len(reqs))
	for i, req := range reqs {
		unlimited[i] = new(*req)
		unlimited[i].Limit = 0
	}
	return unlimited
}

// Scan implements Reader. It does not use the Scan of the wrapped Reader, whose series the middleware would not see.
func (w *wrapper) Scan(ctx context.Context, req *SelectRequest, fn func(Series) error) error {
	return ScanStreams(ctx, w, req, fn)
}

// LabelNames implements Reader.
func (w *wrapper) LabelNames(ctx context.Context, req *SelectRequest) ([]string, error) {
	return w.inner.LabelNames(ctx, req)
}

// LabelValues implements Reader.
func (w *wrapper) LabelValues(ctx context.Context, name string, req *SelectRequest) ([]string, error) {
	return w.inner.LabelValues(ctx, name, req)
}

// CountLabels implements Reader.
func (w *wrapper) CountLabels(ctx context.Context, reqs []*SelectRequest, without string) (*LabelCounts, error) {
	return w.inner.CountLabels(ctx, reqs, without)
}

// Exemplars implements Reader.
func (w *wrapper) Exemplars(ctx context.Context, req *SelectRequest) ([]SeriesExemplars, error) {
	return w.inner.Exemplars(ctx, req)
}

// Metadata implements Reader.
func (w *wrapper) Metadata(ctx context.Context, metric string) ([]Metadata, error) {
	return w.inner.Metadata(ctx, metric)
}

// Changes implements Reader.
func (w *wrapper) Changes(ctx context.Context, req *ChangesRequest) *Changes {
	if !w.m.PreservesData { // A cached result would be served without the middleware.
		return nil
	}
	return w.inner.Changes(ctx, req)
}

// Placement implements Reader.
func (w *wrapper) Placement() Placement {
	if !w.m.PreservesData { // Other nodes would evaluate their series without the middleware.
		return Placement{}
	}
	return w.inner.Placement()
}
