package remotewrite

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/shard/model"
)

// fill adds all series of a batch to a buffer.
func fill(f *Buffer, b *model.Batch) {
	for _, rest := range b.Series {
		f.Add(b, &rest)
	}
}

func newTestImporter(t *testing.T, respond func(http.ResponseWriter, *http.Request)) *Importer {
	server := httptest.NewServer(http.HandlerFunc(respond))
	t.Cleanup(server.Close)
	return NewImporter(&client.Client{URL: server.URL}, time.Minute, true)
}

func TestBufferCopiesItsInput(t *testing.T) {
	var f Buffer
	plain := &model.Batch{}
	plain.Add(labels.FromStrings("__name__", "a"), time.UnixMilli(1), 7)
	fill(&f, plain)
	b := testBatch()
	fill(&f, b)
	fill(&f, plain)
	want := testBatch()
	clear(b.Series[1].Key)
	clear(b.Exemplars[0].Labels)
	clear(b.Hist[0].H.PositiveBuckets)
	clear(b.T)

	require.Equal(t, []model.BatchSeries{
		{Key: want.Series[0].Key, To: 4, ETo: 1},
		{Key: want.Series[1].Key, From: 4, To: 4, HTo: 1, EFrom: 1, ETo: 1},
		{Key: want.Series[0].Key, From: 4, To: 5, HFrom: 1, HTo: 1, EFrom: 1, ETo: 1},
	}, f.batch.Series)
	require.Equal(t, []int64{1, 10, 20, 30, 1}, f.batch.T)
	require.Equal(t, []int64{0, 0, 5, 0, 0}, f.batch.ST)
	require.Equal(t, want.Hist, f.batch.Hist)
	require.Equal(t, want.Exemplars, f.batch.Exemplars)
}

func TestImporterHalvesRequestsWithSummaries(t *testing.T) {
	b := &model.Batch{Series: []model.BatchSeries{{Key: model.AppendKeyLabel(nil, "__name__", "a"), ETo: 5}}}
	var want []string
	for i := range int64(5) {
		at := i * model.DownsampleInterval
		s := model.Summary{T: []int64{at + 1, at + 2}, V: []float64{1, 2}, Dropped: []int32{0, 3}, Excess: []float64{0, 0}}
		b.Exemplars = append(b.Exemplars, s.Exemplar())
		want = append(want, fmt.Sprint(at+1))
	}
	var got []string
	m := newTestImporter(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Content-Type"), "strandline.downsampled") {
			t.Errorf("a request with summaries has the content type %s", r.Header.Get("Content-Type"))
		}
		items := decode(t, r).items
		if len(items) > 1 {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			return
		}
		got = append(got, strings.Fields(items[0])[1])
		confirm(w, Counts{Samples: 2})
	})
	var f Buffer
	fill(&f, b)
	result, err := m.Send(t.Context(), &f)
	require.NoError(t, err)
	require.Equal(t, ImportResult{Stored: 10}, result)
	require.Equal(t, want, got, "times of the summaries")
}

func TestImporterFailsIfTheResultIsUnknown(t *testing.T) {
	for _, status := range []int{http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType} {
		m := newTestImporter(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
		var f Buffer
		fill(&f, testBatch())
		result, err := m.Send(t.Context(), &f)
		require.Equal(t, status, client.StatusOf(err), "status of %v", err)
		require.Zero(t, result)
	}
}
