package standby

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestDifferingValuesOfABacklogAreLogged(t *testing.T) {
	var log strings.Builder
	s := newPairedService(t)
	s.o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	s.o.Reader = s.o.DB
	now := time.Now()
	for _, value := range []float64{1, 1, 2} {
		require.Empty(t, log.String())
		var b model.Batch
		b.Add(labels.FromStrings("__name__", "corrected"), now, value)
		_, err := sampleReceiver{Service: s}.Append(t.Context(), &b)
		require.NoError(t, err)
	}
	require.Contains(t, log.String(), "corrected")
}

// countingReader counts the selections of a reader.
type countingReader struct {
	model.Reader
	selections int
}

func (r *countingReader) SelectStreams(ctx context.Context, requests []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
	r.selections += len(requests)
	return r.Reader.SelectStreams(ctx, requests, opts)
}

func TestSeriesOfABacklogShareSelections(t *testing.T) {
	const series = 3000
	s := newPairedService(t)
	reader := &countingReader{Reader: s.o.DB}
	s.o.Reader = reader
	now := time.Now()
	var stored, backlog model.Batch
	var want []float64
	for i := range series {
		// Every second series has the labels of the previous one, and another.
		ls := labels.NewBuilder(labels.FromStrings("__name__", fmt.Sprint("m", i/2%7), "pod", fmt.Sprint("a|b.", i/2)))
		ls.Set("extra", strings.Repeat("x", i%2))
		for offset := range 2 {
			at := now.Add(time.Duration(offset) * time.Second)
			value := float64(2*i + offset)
			backlog.Add(ls.Labels(), at, value)
			if i%3 == offset {
				stored.Add(ls.Labels(), at, value)
			} else {
				want = append(want, value)
			}
		}
	}
	_, err := s.o.DB.Append(t.Context(), &stored)
	require.NoError(t, err)

	got, err := s.withoutSuperseded(t.Context(), s.view.Load(), &backlog)
	require.NoError(t, err)
	require.Equal(t, want, got.V)
	require.Positive(t, reader.selections)
	require.Less(t, reader.selections, series/100)
}

func TestOnlyABacklogIsAdmittedOneRequestAtATime(t *testing.T) {
	p := newManualPair(t)
	for range 2 {
		_, err := p.standby.admitSamples(p.primary.report().identity, 0)
		require.NoError(t, err)
	}

	demoted := identity{ID: p.standby.report().ID, Role: Demoted}
	for range 2 {
		_, err := p.primary.admitSamples(identity{ID: "other"}, time.Minute)
		require.ErrorIs(t, err, errNotPaired)
		release, err := p.primary.admitSamples(demoted, time.Minute)
		require.NoError(t, err)
		_, err = p.primary.admitSamples(demoted, 0)
		require.ErrorIs(t, err, errBacklogBusy)
		release()
	}
}
