package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Deletion says which samples are to be deleted.
type Deletion struct {
	Selectors  [][]*labels.Matcher // of the series: those that one of them fits
	MinT, MaxT int64               // milliseconds, inclusive
}

// Deleted is what a deletion would remove.
type Deleted struct {
	Series  int   `json:"series"`
	Samples int64 `json:"samples"`
	Bytes   int64 `json:"bytes"` // on disk, about
}

var (
	errNoDeletes   = errors.New("deleting series is not enabled on this server")
	errNoSnapshots = errors.New("snapshots are not enabled on this server")
)

// deleteSeries deletes samples, or tells of a dry run what that would remove. A parameter that is
// not known is refused, unlike upstream: with one that is misspelt too much would go.
func (a *API) deleteSeries(ctx context.Context, f *form) (*answer, error) {
	if a.opts.Delete == nil {
		return nil, badData(errNoDeletes)
	}
	if len(f.All("match[]")) == 0 {
		return nil, badData(errors.New("no match[] parameter provided"))
	}
	start, end, err := f.span()
	if err != nil {
		return nil, err
	}
	sets, err := f.matchers(a.q.Parser())
	if err != nil {
		return nil, badParam(err, "match[]")
	}
	dry, err := f.Bool("dry_run")
	if err != nil {
		return nil, err
	}
	d := &Deletion{MinT: millis(start), MaxT: millis(end)}
	for _, ms := range sets {
		owned, err := auth.DeletedBy(f.rc).Restrict(ms)
		if err != nil {
			return nil, err
		}
		d.Selectors = append(d.Selectors, owned...)
	}
	if err := a.checkOwned(ctx, auth.DeletedBy(f.rc), &Deletion{Selectors: sets, MinT: d.MinT, MaxT: d.MaxT}); err != nil {
		return nil, err
	}
	if !dry {
		return nil, a.deleteAndWarn(ctx, f, d)
	}
	if ctx, err = a.sync(ctx, f, &Route{NoWarnings: true}); err != nil {
		return nil, err
	}
	warnings := a.estimateWarnings(ctx, d)
	ctx, read, err := a.opts.Budget.Admit(ctx, budget.Request{})
	if err != nil {
		return nil, err
	}
	defer read.Close()
	v, err := a.opts.TryDelete(ctx, d)
	if err != nil {
		return nil, err
	}
	ans := reflected(v)
	ans.warnings = warnings
	return ans, nil
}

// deleteAndWarn applies a deletion. Its response has no body, so warnings go to a header and the server log.
func (a *API) deleteAndWarn(ctx context.Context, f *form, d *Deletion) error {
	warnings := a.estimateWarnings(ctx, d)
	if err := a.admitDelete(f.rc); err != nil {
		return err
	}
	if err := a.opts.Delete(ctx, d); err != nil {
		return err
	}
	for _, warning := range warnings {
		f.rc.Response.Header.Add(HeaderWarning, strconv.QuoteToASCII(warning))
		a.opts.Logger.Warn("deleted a part of a downsampled half hour", "warning", warning)
	}
	return nil
}

// checkOwned returns an error if a deletion selects series that the client can read but does not own. They would
// remain visible to it after a successful response.
func (a *API) checkOwned(ctx context.Context, owned *scope.Scope, d *Deletion) error {
	if owned.String() == scope.Of(ctx).String() {
		return nil
	}
	ctx, read, err := a.opts.Budget.Admit(ctx, budget.Request{})
	if err != nil {
		return err
	}
	defer read.Close()
	for batch := range slices.Chunk(selectRequests(d.MinT, d.MaxT, d.Selectors), selectorBatch) {
		err := eachSeries(ctx, a.r, batch, nil, func(_ int, _ model.Series, ls labels.Labels) error {
			if owned.Matches(ls) {
				return nil
			}
			return badParam(fmt.Errorf("it selects shared series that your team does not own, such as %.300s; add matchers that exclude them", ls), "match[]")
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *API) cleanTombstones(ctx context.Context, _ *form) (*answer, error) {
	if a.opts.Purge == nil {
		return nil, badData(errNoDeletes)
	}
	return nil, a.opts.Purge(ctx)
}

type snapshotName struct {
	Name string `json:"name"`
}

func (a *API) snapshot(ctx context.Context, f *form) (*answer, error) {
	if a.opts.Snapshot == nil {
		return nil, badData(errNoSnapshots)
	}
	skip, err := f.Bool("skip_head")
	if err != nil {
		return nil, err
	}
	name, err := a.opts.Snapshot(ctx, skip)
	if err != nil {
		return nil, err
	}
	return reflected(snapshotName{name}), nil
}

// CountDeletion counts the series and samples of r that a deletion would remove. It does not set Bytes.
func CountDeletion(ctx context.Context, r model.Reader, d *Deletion) (*Deleted, error) {
	out := &Deleted{}
	cols := model.Columns{Context: ctx}
	memory := budget.Meter{Read: budget.Of(ctx)}
	for i, req := range selectRequests(d.MinT, d.MaxT, d.Selectors) {
		extreme, err := selectsExtremeTimes(ctx, r, req)
		if err != nil {
			return nil, err
		}
		err = r.Scan(ctx, req, func(s model.Series) (err error) {
			if listed(d.Selectors[:i], s.Labels()) {
				return nil
			}
			if extreme {
				err = readSeries(s, &cols, &memory)
			} else {
				err = readCounts(s, &cols)
			}
			if n := cols.Floats(0) + int64(len(cols.Hist)); n > 0 {
				out.Series++
				out.Samples += n
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// maxCountedTime limits the window of readCounts in both directions, in milliseconds. Storage cannot reduce larger windows.
const maxCountedTime = 1 << 59

// readCounts reads enough of a series to count its stored samples, including stale markers. Years of one series may not
// fit in memory, so it uses chunk statistics. Storage still decodes native histograms and downsampled series.
func readCounts(s model.Series, cols *model.Columns) error {
	cols.Reset()
	// Only NeedLast counts stale markers. It ignores the start of a window, so the selection limits the range.
	return s.ReadWindows(cols, &model.Windows{First: maxCountedTime, Width: 2 * maxCountedTime, Count: 1, Need: model.NeedLast, Counted: true})
}

// selectsExtremeTimes reports whether a request may select samples that readCounts omits, such as those with timestamps
// in nanoseconds.
func selectsExtremeTimes(ctx context.Context, r model.Reader, req *model.SelectRequest) (found bool, _ error) {
	for _, outside := range []model.TimeRange{
		{MinT: req.MinT, MaxT: min(req.MaxT, -maxCountedTime)},
		{MinT: max(req.MinT, maxCountedTime), MaxT: req.MaxT},
	} {
		if outside.MinT > outside.MaxT {
			continue
		}
		part := &model.SelectRequest{MinT: outside.MinT, MaxT: outside.MaxT, Matchers: req.Matchers}
		err := r.Scan(ctx, part, func(model.Series) error {
			found = true
			return nil
		})
		if err != nil {
			return false, err
		}
	}
	return found, nil
}
