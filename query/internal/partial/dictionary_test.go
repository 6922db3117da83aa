package partial

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/budget"
)

type identifiedLabels struct{ ls labels.Labels }

func (s identifiedLabels) Fingerprint() uint64   { return s.ls.Hash() }
func (s identifiedLabels) Labels() labels.Labels { return s.ls }
func (s identifiedLabels) Stored() labels.Labels {
	return labels.NewBuilder(s.ls).Set("__name__", "m").Labels()
}

func numberedRequest(op Op) *Request {
	return &Request{Op: op, Grouping: []string{"a"}, Text: "-m", Metric: "m", Start: time.Unix(0, 0), End: time.Unix(1, 0), Step: time.Second,
		Lookback: time.Minute, Extended: true, Histograms: true, Numbered: true, Session: 5, MaxBytes: 1 << 20}
}

// respond returns the response for series with the given values of the label a.
func respond(sent *SentLabels, req *Request, values ...string) []byte {
	sent.Begin(req)
	f := NewFold(req, 100)
	for _, v := range values {
		f.AddSelected(sent, identifiedLabels{labels.FromStrings("a", v, "b", "c")}, 0, []float64{1, 2}, nil)
	}
	return sent.Append(nil, &Answer{Extended: true, Groups: f.Groups(), Candidates: f.Candidates()}, req.Op)
}

func TestDictionary(t *testing.T) {
	req, sent, received := numberedRequest(Sum), &SentLabels{MaxBytes: 1 << 20}, &ReceivedLabels{}
	exchange := func(values ...string) []byte {
		req.Known = received.Known()
		decoded, err := ParseRequest(req.Append(nil))
		require.NoError(t, err)
		b := respond(sent, decoded, values...)
		answers, err := received.Parse(&budget.Meter{}, [][]byte{b}, req, 100)
		require.NoError(t, err)
		require.Len(t, answers[0].Groups, len(values))
		for i, p := range answers[0].Groups {
			require.Equal(t, labels.FromStrings("a", values[i]), p.Labels)
			require.Equal(t, labels.FromStrings("__name__", "m", "a", values[i], "b", "c"), p.First)
		}
		return b
	}
	require.Contains(t, string(exchange("first")), "first")
	b := exchange("first", "second")
	require.NotContains(t, string(b), "first")
	_, err := new(ReceivedLabels).Parse(&budget.Meter{}, [][]byte{b}, req, 100)
	require.ErrorIs(t, err, ErrMalformed, "the start of the dictionary is missing")

	req.Known = received.Known()
	respond(sent, req, "lost")
	require.Contains(t, string(exchange("first", "lost")), "first")
}

func FuzzNumbered(f *testing.F) {
	for _, op := range []Op{Sum, Collect, Absent} {
		req := numberedRequest(op)
		req.Known = []DictionaryID{{3, 4}}
		f.Add(req.Append(nil), byte(op))
		f.Add(respond(&SentLabels{}, req, "x", "y"), byte(op))
	}
	f.Fuzz(func(t *testing.T, b []byte, op byte) {
		if req, err := ParseRequest(b); err == nil {
			again, err := ParseRequest(req.Append(nil))
			require.NoError(t, err)
			require.Equal(t, req.Append(nil), again.Append(nil))
		}
		req := numberedRequest(min(max(Op(op), Sum), Absent))
		if answers, err := new(ReceivedLabels).Parse(&budget.Meter{}, [][]byte{b, b}, req, 100); err == nil {
			Merge(req, answers)
		}
	})
}

func TestSortRuns(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	compare := func(a, b int) int { return cmp.Compare(a/4, b/4) }
	for n := range 100 {
		list := r.Perm(n)
		require.True(t, slices.Equal(slices.SortedStableFunc(slices.Values(list), compare), sortRuns(list, compare)), n)
	}
}
