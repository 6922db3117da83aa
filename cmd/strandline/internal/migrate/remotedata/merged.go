package remotedata

import (
	"context"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/filedata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

// detectMerge wraps emit for two consecutive reads, and records the series that both return.
func (s *Server) detectMerge(emit func(*model.Batch) error) (first, second func(*model.Batch) error) {
	seen := map[uint64]bool{}
	first = func(b *model.Batch) error {
		for _, x := range b.Series {
			seen[model.HashKey(x.Key)] = true
		}
		return emit(b)
	}
	second = func(b *model.Batch) error {
		for _, x := range b.Series {
			if !seen[model.HashKey(x.Key)] {
				continue
			}
			s.mergedInRange[s.hashWithoutDropped(x.Key)] = true
			if s.merged == "" && model.CheckKey(x.Key) == nil {
				s.merged = model.KeyLabels(x.Key).String()
			}
		}
		return emit(b)
	}
	return first, second
}

// readWindow is Read, but fails with transfer.ErrIncomplete if merged series have different values at one timestamp.
func (s *Server) readWindow(ctx context.Context, w span, emit func(*model.Batch) error) error {
	err := s.Read(ctx, w.from, w.to, emit)
	if err != nil || len(s.mergedInRange) == 0 {
		return err
	}
	return s.checkOverwrites(ctx, w, s.mergedInRange)
}

// checkOverwrites reads a window again, because a merge is detected only after one of its series has been emitted.
func (s *Server) checkOverwrites(ctx context.Context, w span, merged map[uint64]bool) error {
	var overwrites filedata.Overwrites
	defer overwrites.Close()
	err := s.Read(ctx, w.from, w.to, func(b *model.Batch) error {
		selected := *b
		selected.Series = slices.DeleteFunc(slices.Clone(b.Series), func(x model.BatchSeries) bool { return !merged[s.hashWithoutDropped(x.Key)] })
		overwrites.Add(&selected)
		return nil
	})
	if err != nil {
		return err
	}
	count, example, err := overwrites.Count()
	switch {
	case err != nil:
		return fmt.Errorf("cannot check for overwritten samples: %w; set TMPDIR to a directory with free disk space", err)
	case count > 0:
		return fmt.Errorf("%w: series that differ only in an external label overwrite %s, such as %s; "+
			"delete any imported samples of these series, and import them with --external-labels=drop or exclude them with --match",
			transfer.ErrIncomplete, english.Plural(count, "sample", ""), example)
	}
	return nil
}

// hashWithoutDropped returns the same hash for a series before and after the dropped external labels are removed.
func (s *Server) hashWithoutDropped(key []byte) uint64 {
	for _, name := range s.dropped {
		key = model.AppendKeyWithout(nil, key, name)
	}
	return model.HashKey(key)
}
