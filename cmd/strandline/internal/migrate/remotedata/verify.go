package remotedata

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/selector"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

// tally counts what a reader emits. A long series may be counted more than once.
type tally struct{ samples, series int64 }

func (t *tally) add(b *model.Batch) error {
	t.samples += int64(len(b.T) + len(b.Hist))
	t.series += int64(len(b.Series))
	return nil
}

// verified returns a reader that fails with transfer.ErrIncomplete if read emits less than the server
// counts with PromQL. If the server rejects that query, the reference is a separate read of the range.
//
// More than the reference is not an error: queries omit stale markers and duplicates, and new samples
// may arrive in between.
func (s *Server) verified(read reader) reader {
	return func(ctx context.Context, match []*labels.Matcher, minT, maxT int64, emit func(*model.Batch) error) error {
		var want, got tally
		switch n, countErr := s.count(ctx, match, minT, maxT); {
		case countErr != nil:
			if err := read(ctx, match, minT, maxT, want.add); err != nil {
				return err
			}
			want.series, s.countErr = 0, countErr
		case s.exports:
			want.samples = n
		default:
			want.series = n
		}
		err := read(ctx, match, minT, maxT, func(b *model.Batch) error {
			_ = got.add(b) // never fails
			return emit(b)
		})
		const short = "%w: between %s the source has %d %s but delivered %d"
		switch {
		case err != nil:
			return err
		case got.samples < want.samples:
			return fmt.Errorf(short, transfer.ErrIncomplete, model.Span(minT, maxT), want.samples, "samples", got.samples)
		case got.series < want.series:
			return fmt.Errorf(short, transfer.ErrIncomplete, model.Span(minT, maxT), want.series, "series", got.series)
		}
		return nil
	}
}

// count returns the number of samples in a range for VictoriaMetrics, and the number of series for
// other servers. Prometheus cannot count the samples of several metrics in one query, because
// count_over_time drops the metric name and then rejects the duplicate label sets.
func (s *Server) count(ctx context.Context, match []*labels.Matcher, minT, maxT int64) (int64, error) {
	query, length := "count(last_over_time(%s[%dms] offset %dms))", maxT-minT+1
	if s.exports {
		query = "sum(count_over_time(%s[%dms] offset %dms))"
	}
	if s.closedRanges {
		length--
	}
	at := maxT/1000 + 1 // in whole seconds, which every server parses exactly
	return s.queryNumber(ctx, fmt.Sprintf(query, selector.Format(match), length, at*1000-maxT), at)
}

// detectClosedRanges finds out whether range selectors include their start, as before Prometheus 3.
func (s *Server) detectClosedRanges(ctx context.Context) {
	n, err := s.queryNumber(ctx, "count_over_time(vector(1)[1s:1s])", 10)
	s.closedRanges = err == nil && n == 2
}

// queryNumber evaluates a query that returns one number, or no result for 0, at a time in Unix seconds.
func (s *Server) queryNumber(ctx context.Context, query string, at int64) (int64, error) {
	form := url.Values{"query": {query}, "time": {strconv.FormatInt(at, 10)}}
	if s.exports {
		form.Set("nocache", "1") // also stops VictoriaMetrics from shifting recent times
		form.Set("deny_partial_response", "1")
	}
	var a struct {
		Status string
		Infos  []string
		Data   struct{ Result common.Vector }
	}
	err := s.getJSON(ctx, "/api/v1/query", form, &a)
	s.estimated = slices.ContainsFunc(a.Infos, func(info string) bool { return strings.Contains(info, "downsampled data") })
	switch {
	case err != nil:
		return 0, err
	case a.Status != "success":
		return 0, fmt.Errorf("/api/v1/query returned status %q", a.Status)
	case len(a.Data.Result) == 0 || a.Data.Result[0] == nil:
		return 0, nil
	}
	return int64(a.Data.Result[0].Value), nil
}

// Notes returns remarks for the user about the parts that were read.
func (s *Server) Notes() (notes []string) {
	if s.countErr != nil {
		notes = append(notes, fmt.Sprintf("the source could not count some time ranges, so they were verified only by reading them twice: %v", s.countErr))
	}
	if s.merged != "" {
		notes = append(notes, fmt.Sprintf("series that differ only in an external label are merged, such as %.300s, "+
			"so their samples with equal timestamps overwrite each other; --external-labels=drop keeps them separate", s.merged))
	}
	if s.mergeErr != nil {
		notes = append(notes, fmt.Sprintf("series that differ only in an external label may have overwritten each other, "+
			"because the source rejected the check: %v", s.mergeErr))
	}
	if s.withoutStarts {
		notes = append(notes, "the source is an earlier release, which sent no start timestamps; to copy them, upgrade it and import again")
	}
	if s.lossy {
		notes = append(notes, "the source has downsampled data, but sent only the samples that it kept, so counts and averages in the copy are wrong; "+
			"upgrade the source, delete the copied series and import again")
	}
	return notes
}
