package remotedata

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/shard/model"
)

// Ranges returns the time ranges that may contain samples, oldest first. With the same MinT and MaxT, the ranges of
// two servers are either identical or disjoint.
func (s *Server) Ranges() []model.TimeRange {
	ranges := make([]model.TimeRange, len(s.windows))
	for i, w := range s.windows {
		ranges[i] = model.TimeRange{MinT: w.from, MaxT: w.to}
	}
	return ranges
}

// Read emits the samples of a range, in milliseconds and inclusive, and the exemplars unless Options.SkipExemplars is
// set. After a temporary failure, it emits samples again. A downsampled half hour can extend beyond the range.
func (s *Server) Read(ctx context.Context, minT, maxT int64, emit func(*model.Batch) error) error {
	return s.ReadMatching(ctx, s.o.Match, minT, maxT, emit)
}

// ReadMatching is Read with other matchers than those of the Options.
func (s *Server) ReadMatching(ctx context.Context, match []*labels.Matcher, minT, maxT int64, emit func(*model.Batch) error) error {
	if s.exports { // VictoriaMetrics has no earlier samples.
		minT = max(minT, 0)
		maxT = max(maxT, 0)
	}
	s.mergedInRange = map[uint64]bool{}
	return readAll(s.readers, func(read reader) error {
		for _, name := range slices.Sorted(maps.Keys(s.external)) {
			read = s.byOrigin(read, name)
		}
		return s.readRange(ctx, read, match, minT, maxT, emit)
	})
}

// ReadMetadata emits the metric metadata, if the server has that API.
func (s *Server) ReadMetadata(ctx context.Context, emit func(*model.Batch) error) error {
	return s.metadata(ctx, emit, nil)
}

// Skipped describes the data that Read cannot return, or is nil.
func (s *Server) Skipped() error { return errors.Join(s.skipped...) }

// UsesExport reports whether samples are read through the export API of VictoriaMetrics.
func (s *Server) UsesExport() bool { return s.exports }

// UsesQueries reports whether samples are read with PromQL; see Options.AllowQueries.
func (s *Server) UsesQueries() bool { return s.queries }

// HidesConfig reports whether the credentials cannot read the server's configuration, as with a scope in Strandline.
// ExternalLabels then returns the labels that the server has added to a few example series.
func (s *Server) HidesConfig() bool {
	return client.StatusOf(s.configErr) == http.StatusForbidden
}
