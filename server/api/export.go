package api

import (
	"bytes"
	"context"
	"errors"
	"iter"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// export answers with all samples of the series that match[] selects, a line of JSON a series, as
// VictoriaMetrics does and its import reads. What bounds a line there is taken and means nothing.
func (a *API) export(ctx context.Context, f *form) (*answer, error) {
	start, end, err := f.span()
	if err != nil {
		return nil, err
	}
	sets, err := f.matchers(a.q.Parser())
	if err != nil {
		return nil, badParam(err, "match[]")
	}
	if len(sets) == 0 {
		return nil, badData(errors.New("no match[] parameter provided"))
	}
	if s := f.get("format"); s != "" && s != "jsonl" {
		return nil, badParam(errors.New("there is only jsonl"), "format")
	}
	if err := a.readers.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	return a.stream(ctx, f.rc, "application/stream+json; charset=utf-8", func(ctx context.Context) iter.Seq2[[]byte, error] {
		return a.lines(ctx, millis(start), millis(end), sets)
	})
}

// lines makes a line of each series, which is valid until the next is asked for.
func (a *API) lines(ctx context.Context, minT, maxT int64, sets [][]*labels.Matcher) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		var cols model.Columns
		var line bytes.Buffer
		reqs := make([]*model.SelectRequest, len(sets))
		for i, ms := range sets {
			reqs[i] = &model.SelectRequest{MinT: minT, MaxT: maxT, Matchers: ms}
		}
		sels, err := query.Metered(a.r).SelectAll(ctx, reqs)
		if err != nil {
			yield(nil, err)
			return
		}
		defer model.CloseAll(sels)
		for i, sel := range sels {
			for _, s := range sel.Series {
				if listed(sets[:i], s.Labels()) {
					continue
				}
				cols.Reset()
				line.Reset()
				err := errors.Join(context.Cause(ctx), s.Read(&cols))
				if err == nil {
					err = ingest.WriteJSONLines(&line, s.Labels(), &cols)
				}
				if !yield(line.Bytes(), err) || err != nil {
					return
				}
			}
		}
	}
}
