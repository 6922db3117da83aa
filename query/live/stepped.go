package live

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/query"
)

// stepped is the source that asks the query engine.
type stepped struct {
	e     *evaluation
	track tracker
}

// useEngine switches the evaluation to stepped mode, and returns its new source.
func (e *evaluation) useEngine() *stepped {
	s := &stepped{e: e, track: tracker{e: e}}
	e.src = s
	e.setMode(ModeStepped)
	return s
}

func (s *stepped) refresh(ctx context.Context, _ int64) (span, error) {
	if s.e.light() { // it has just taken over
		return none, errHeavy
	}
	changed, err := s.track.takeChanges(ctx, s.e.next-s.e.key.step)
	s.e.rounds.paced = s.track.polling()
	return changed, err
}

func (s *stepped) readsStorage() bool { return true }

func (s *stepped) bytes() int64 { return s.track.bytes }

func (s *stepped) close() { s.track.close() }

func (s *stepped) steps(ctx context.Context, from, to int64) ([]*Step, error) {
	return s.e.query(ctx, from, to)
}

// query evaluates the steps from from to to by the query engine. An error that is not transient
// comes with the steps before the one that failed.
func (e *evaluation) query(ctx context.Context, from, to int64) ([]*Step, error) {
	if from == to || e.plan.byStep {
		return e.instants(ctx, from, to)
	}
	step := time.Duration(e.key.step) * time.Millisecond
	res, err := e.hub.engine.Range(ctx, e.plan.text, time.UnixMilli(from), time.UnixMilli(to), step, query.QueryOptions{Client: e.owner.name, Source: query.SourceLive, NoCache: true})
	switch {
	case err != nil && transient(err):
		return nil, err
	case err != nil: // the range fails as a whole
		return e.instants(ctx, from, to)
	}
	defer res.Close()
	n := int((to-from)/e.key.step) + 1
	times, rows := make([]int64, n), make([][]row, n)
	for i := range times {
		times[i] = from + int64(i)*e.key.step
	}
	m, ok := res.Value.(promql.Matrix)
	if !ok {
		return nil, fmt.Errorf("unexpected result type %T for a range query", res.Value)
	}
	at := func(t int64) *[]row { return &rows[(t-from)/e.key.step] }
	for _, s := range m {
		for _, p := range s.Floats {
			r := at(p.T)
			*r = append(*r, row{labels: s.Metric, value: Value{V: p.F}})
		}
		for _, p := range s.Histograms {
			r := at(p.T)
			*r = append(*r, row{labels: s.Metric, value: Value{H: p.H.Copy()}})
		}
	}
	for _, r := range rows {
		if len(r) > e.hub.opts.MaxSeries {
			return e.instants(ctx, from, to)
		}
	}
	return annotated(e.number(times, rows), res), nil
}

// annotated adds the annotations of a result to its steps.
func annotated(steps []*Step, res *query.Result) []*Step {
	warnings, infos := res.EstimateNotes()
	for _, s := range steps {
		s.Warnings, s.Infos = warnings, infos
	}
	return steps
}

// instants evaluates step by step.
func (e *evaluation) instants(ctx context.Context, from, to int64) ([]*Step, error) {
	var steps []*Step
	for t := from; t <= to; t += e.key.step {
		step, err := e.instant(ctx, t)
		if err != nil {
			return steps, err
		}
		steps = append(steps, step...)
	}
	return steps, nil
}

func (e *evaluation) instant(ctx context.Context, t int64) ([]*Step, error) {
	res, err := e.hub.engine.Instant(ctx, e.plan.text, time.UnixMilli(t), query.QueryOptions{Client: e.owner.name, Source: query.SourceLive})
	if err != nil {
		return nil, err
	}
	defer res.Close()
	rows, err := e.rowsOf(res)
	if err != nil {
		return nil, err
	}
	return annotated(e.number([]int64{t}, [][]row{rows}), res), nil
}

// rowsOf copies the result of an instant query.
func (e *evaluation) rowsOf(res *query.Result) ([]row, error) {
	switch v := res.Value.(type) {
	case promql.Scalar:
		return []row{{labels: labels.EmptyLabels(), value: Value{V: v.V}}}, nil
	case promql.Vector:
		if len(v) > e.hub.opts.MaxSeries {
			return nil, tooManySeries(e.hub.opts.MaxSeries)
		}
		rows := make([]row, len(v))
		for i, s := range v {
			rows[i] = row{labels: s.Metric, value: Value{V: s.F}}
			if s.H != nil {
				rows[i].value = Value{H: s.H.Copy()}
			}
		}
		return rows, nil
	}
	return nil, fmt.Errorf("unexpected result type %T for an instant query", res.Value)
}
