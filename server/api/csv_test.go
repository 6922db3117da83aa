package api_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
)

// onePerPiece is a reader that returns one series at a time, and cannot hold them all.
type onePerPiece struct{ model.Reader }

func (r onePerPiece) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
	if opts.Whole {
		return nil, errors.New("the whole selection does not fit")
	}
	sels, err := model.SelectAll(ctx, r.Reader, reqs)
	var streams []*model.Stream
	for _, sel := range sels {
		piece := func(_ context.Context, i int) ([]model.Series, error) { return sel.Series[i : i+1], nil }
		streams = append(streams, &model.Stream{Pieces: len(sel.Series), Piece: piece, Release: sel.Close})
	}
	return streams, err
}

func TestCSVExportReadsPieces(t *testing.T) {
	store := storeWith(t, 3, 1, func(i int) []string { return []string{"__name__", "m", fmt.Sprint("l", i), "x"} })
	selector := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}
	var out strings.Builder
	for piece, err := range api.ExportCSV(t.Context(), onePerPiece{store}, 0, math.MaxInt64, [][]*labels.Matcher{selector, selector}) {
		if err != nil {
			t.Fatal(err)
		}
		out.Write(piece)
	}
	if got := out.String(); !strings.Contains(got, "l0,l1,l2,value") || strings.Count(got, "\n") != 4 {
		t.Errorf("got %q, want a header with all label names and three rows", got)
	}
}
