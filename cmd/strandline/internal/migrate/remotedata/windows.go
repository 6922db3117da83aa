package remotedata

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/selector"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// window is the length of one part in milliseconds.
	window = 6 * hour
	// probeWindows is the number of windows below which reading is cheaper than further probing.
	probeWindows = 4
	// horizon bounds the timestamps that are read, to the years 1691 to 2248. VictoriaMetrics and
	// PromQL durations cannot represent much more.
	horizon = 1 << 43
)

// span is a time range in milliseconds that includes both ends.
type span struct{ from, to int64 }

func windowOf(t int64) int64 { return (t - (t%window+window)%window) / window }

// findWindows sets s.windows to the windows from minT to maxT that may contain samples.
func (s *Server) findWindows(ctx context.Context, minT, maxT int64) (err error) {
	s.windows, err = s.bisect(ctx, span{minT, maxT}, false)
	slices.SortFunc(s.windows, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	return err
}

// bisect returns the windows of a range that may contain samples, in any order. found means that the range is known to
// have some. A range is skipped only if the server confirms that it is empty. A failed probe usually means too many series,
// so its range is bisected too.
func (s *Server) bisect(ctx context.Context, r span, found bool) (windows []span, err error) {
	first, last := windowOf(r.from), windowOf(r.to)
	if !found {
		found, err = s.hasSamples(ctx, r.from, r.to)
	}
	switch {
	case err != nil && (first == last || ctx.Err() != nil):
		return nil, fmt.Errorf("cannot determine whether the source has samples between %s: %w", model.Span(r.from, r.to), err)
	case err == nil && !found:
		return nil, nil
	case err == nil && last-first < probeWindows:
		for w := first; w <= last; w++ {
			windows = append(windows, span{max(w*window, r.from), min((w+1)*window-1, r.to)})
		}
		return windows, nil
	}
	// A probe that finds samples can select all series. It is not needed if the half that is further from now is empty.
	middle := (first + (last-first+1)/2) * window
	far := span{r.from, middle - 1}
	near := span{middle, r.to}
	if middle > time.Now().UnixMilli() {
		far, near = near, far
	}
	if windows, err = s.bisect(ctx, far, false); err != nil {
		return nil, err
	}
	more, err := s.bisect(ctx, near, found && len(windows) == 0)
	return append(windows, more...), err
}

// hasSamples reports whether a range may contain samples. An empty result is checked with a query.
func (s *Server) hasSamples(ctx context.Context, minT, maxT int64) (found bool, err error) {
	if s.exports {
		// The series API of VictoriaMetrics is not usable here: it reads start=0 as "recently",
		// and rejects far fewer series than the export API.
		var head []byte
		head, err = s.exportHead(ctx, s.selector(), minT, maxT)
		found = len(head) > 0
	} else {
		var a struct{ Data []json.RawMessage }
		err = s.getJSON(ctx, "/api/v1/series", s.form(minT, maxT, "limit", "1"), &a)
		found = len(a.Data) > 0
	}
	if found || err != nil {
		return found, err
	}
	n, err := s.count(ctx, s.o.Match, minT, maxT)
	return err == nil && n > 0, nil
}

// exportHead returns the first bytes of an export and abandons the rest.
func (s *Server) exportHead(ctx context.Context, selector string, minT, maxT int64) (head []byte, err error) {
	form := exportForm(selector, minT, maxT)
	form.Set("reduce_mem_usage", "1") // The server then responds before it has read the whole range.
	err = s.get(ctx, "/api/v1/export", form, func(r io.Reader) (err error) {
		head, err = io.ReadAll(io.LimitReader(r, 512))
		return err
	})
	return head, err
}

// findUnnamed records whether series without a metric name match. VictoriaMetrics stores such series,
// but Strandline does not accept them.
func (s *Server) findUnnamed(ctx context.Context, match []*labels.Matcher) {
	selected := selector.Format(append([]*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, nameLabel, "")}, match...))
	head, _ := s.exportHead(ctx, selected, s.o.MinT, s.o.MaxT) // servers without such series may reject the selector
	if len(head) > 0 && !bytes.Contains(head, []byte(`"`+nameLabel+`"`)) {
		s.skipped = append(s.skipped, errors.New(`series without a metric name cannot be imported; exclude them with --match '{__name__!=""}'`))
	}
}
