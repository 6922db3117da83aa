package engine

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// TestStreamOfAnInstant: pieces have the series of the whole selection, in its order and as they were when it
// began. Meanwhile they are written to, flushed and dropped, and leave memory.
func TestStreamOfAnInstant(t *testing.T) {
	const piece = 20
	f := newFixture(t, Options{PieceSeries: piece})
	f.append(pods("a_long_name", 0, 500, start)) // blocks have short labels first
	f.append(pods("b", 0, 300, start))
	f.flush()
	f.append(pods("b", 200, 700, start.Add(time.Second)))
	req := &model.SelectRequest{MaxT: math.MaxInt64}
	want := f.read()
	streams, err := f.Reader().SelectStreams(t.Context(), []*model.SelectRequest{req}, model.StreamOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer model.CloseStreams(streams)
	f.append(pods("b", 500, 900, start.Add(time.Minute)))
	for range idleFlushes + 1 {
		f.flush()
	}
	if err := f.Maintain(t.Context()); err != nil || f.Stats().Memory.Series > 4096 {
		t.Fatalf("%+v, %v", f.Stats().Memory, err)
	}
	last := labels.EmptyLabels()
	if err := streams[0].Each(t.Context(), req, func(list []model.Series) {
		if len(list) > 5*piece {
			t.Errorf("a piece has %d series", len(list))
		}
		for _, s := range list {
			var c model.Columns
			w := want[s.Labels().String()]
			if err := s.Read(&c); err != nil || w == nil || !slices.Equal(c.T, w.T) || !slices.Equal(c.V, w.V) || labels.Compare(last, s.Labels()) >= 0 {
				t.Fatalf("%s behind %s: %v, want %v: %v", s.Labels(), last, c, w, err)
			}
			last = s.Labels()
			delete(want, last.String())
		}
	}); err != nil || len(want) > 0 {
		t.Errorf("%d series are missing: %v", len(want), err)
	}
}

func TestStreamReportsUntyped(t *testing.T) {
	for _, name := range []string{"other", "__type__", "__unit__"} {
		f, b := newFixture(t, Options{}), pods("m", 0, 3, start)
		b.Add(labels.FromStrings("__name__", "unselected", name, "x"), start, 1)
		f.append(b)
		req := requestFor("m")
		req.Narrowed = []string{"pod"}
		for _, place := range []string{"head", "blocks"} {
			streams, err := f.Reader().SelectStreams(t.Context(), []*model.SelectRequest{req}, model.StreamOptions{})
			if err != nil {
				t.Fatal(err)
			}
			// A block that has not been loaded may have any label.
			if got := streams[0].Untyped; got && name != "other" || !got && name == "other" && place == "head" {
				t.Errorf("with the label %s in the %s, Untyped is %t", name, place, got)
			}
			model.CloseStreams(streams)
			f.flush()
		}
	}
}
