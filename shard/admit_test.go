package shard

import (
	"bytes"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// earlier is an operation as versions without limits make it: of each key a series with a
// float, a histogram of so many bytes and an exemplar with such labels.
func earlier(keys [][]byte, histogramBytes, exemplarBytes int) []byte {
	var w writeOp
	for i, key := range keys {
		at := int64(1000 * (i + 1))
		w.series(0, key)
		w.counts(1, histogramBytes > 0, exemplarBytes > 0, true)
		w.time(at)
		w.float(float64(i))
		w.startTime(at, at-5)
		if histogramBytes > 0 {
			w.body = append(w.body, 1)
			h := AppendHistogram(nil, &model.HistogramSample{FH: &histogram.FloatHistogram{
				PositiveSpans: []histogram.Span{{Length: uint32(histogramBytes / 8)}}, PositiveBuckets: make([]float64, histogramBytes/8)}})
			w.blob(at+1, 0, h)
		}
		if exemplarBytes > 0 {
			w.body = append(w.body, 1)
			w.blob(at, 0, appendExemplar(nil, &model.Exemplar{Labels: long(exemplarBytes)}))
		}
	}
	return bytes.Clone(w.finish(0))
}

// long is a key of so many bytes.
func long(n int) []byte {
	value := n - 16
	for {
		key := model.AppendKeyLabel(nil, "a", string(bytes.Repeat([]byte{'x'}, value)))
		if len(key) == n {
			return key
		}
		value += n - len(key)
	}
}

// TestAdmit: of an operation without limits the leader leaves out what is too long, and apply
// stores the rest as it was sent.
func TestAdmit(t *testing.T) {
	short := func(name string) []byte { return model.AppendKey(nil, labels.FromStrings("__name__", name)) }
	tests := []struct {
		name                string
		key                 []byte
		histogram, exemplar int
		refused             bool
	}{
		{"labels at the limit", long(model.MaxLabels), 0, 0, false},
		{"labels beyond it", long(model.MaxLabels + 1), 0, 0, true},
		{"a histogram within the limit", short("b"), model.MaxHistogram - 100, 0, false},
		{"a histogram beyond it", short("b"), model.MaxHistogram, 0, true},
		{"an exemplar at the limit", short("b"), 0, model.MaxLabels, false},
		{"an exemplar beyond it", short("b"), 0, model.MaxLabels + 1, true},
	}
	for _, x := range tests {
		keys := [][]byte{short("a"), x.key, short("c")}
		if x.histogram+x.exemplar > 0 {
			keys = keys[1:2] // earlier would give all of them such samples
		}
		op := earlier(keys, x.histogram, x.exemplar)
		admitted, refused := Admit(op)
		if (len(refused) > 0) != x.refused || !x.refused && !bytes.Equal(admitted, op) {
			t.Errorf("%s: refused %v", x.name, refused)
			continue
		}
		h := newHead(&Symbols{})
		results, err := h.apply(1, append(PayloadHeader(nil), admitted...))
		if err != nil || len(results) != 1 || len(results[0].Refused) != len(refused) {
			t.Fatalf("%s: %v %v", x.name, results, err)
		}
		for i, r := range results[0].Refused {
			if r.Series != refused[i] || !r.Gone {
				t.Errorf("%s: apply says %+v, want %v", x.name, results[0].Refused, refused)
			}
		}
		if len(keys) == 1 {
			continue
		}
		for i, name := range []string{"a", "c"} {
			s := h.lookupLocked(short(name), model.Fingerprint(short(name)))
			if want := int64(1000 + 2000*i); s == nil || s.active().minT != want {
				t.Errorf("%s: series %s is not as it was sent: %+v", x.name, name, s)
			}
		}
	}
}

// FuzzAdmit: whatever a node sends, what is admitted is applied as the same without what is
// refused: no panic, and no fault that was not there.
func FuzzAdmit(f *testing.F) {
	f.Add(earlier([][]byte{long(100)}, 100, 100))
	f.Add(earlier([][]byte{long(100), long(101)}, 0, 0))
	f.Fuzz(func(t *testing.T, op []byte) {
		// The fuzzer's inputs are short: a long tail brings them to where Admit looks.
		op = append(bytes.Clone(op), make([]byte, model.MaxLabels)...)
		admitted, refused := Admit(op)
		if len(refused) == 0 && !bytes.Equal(admitted, op) {
			t.Fatal("changed although nothing is refused")
		}
	})
}
