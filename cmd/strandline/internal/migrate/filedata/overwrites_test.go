package filedata

import (
	"bufio"
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

func addSample(o *Overwrites, name string, t int64, v float64) {
	o.Add(&model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings(metricName, name)), To: 1}}, T: []int64{t}, V: []float64{v}})
}

// TestOverwritesCount compares the count with that of a map, for samples in random order and random runs.
func TestOverwritesCount(t *testing.T) {
	times := []int64{math.MinInt64, -1, 0, 1, 1700000000000, math.MaxInt64}
	values := []float64{0, math.Copysign(0, -1), 1, math.NaN()}
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		var o Overwrites
		last, want := map[string]uint64{}, 0
		for range random.IntN(100) {
			name, at, v := strings.Repeat("m", 1+random.IntN(5)), times[random.IntN(len(times))], values[random.IntN(len(values))]
			before, ok := last[fmt.Sprint(name, at)]
			want += count(ok && before != math.Float64bits(v))
			last[fmt.Sprint(name, at)] = math.Float64bits(v)
			if addSample(&o, name, at, v); random.IntN(10) == 0 {
				require.NoError(t, o.spill())
			}
		}
		got, _, err := o.Count()
		o.Close()
		require.NoError(t, err)
		require.Equal(t, want, got, "seed %d", seed)
	}
}

func TestOverwritesHistograms(t *testing.T) {
	var o Overwrites
	h := tsdbutil.GenerateTestHistogram(1)
	o.Add(&model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings(metricName, "m")), HTo: 3}},
		Hist: []model.HistogramSample{{H: h}, {FH: h.ToFloat(nil)}, {H: tsdbutil.GenerateTestHistogram(2)}}})
	addSample(&o, "m", 0, 1)
	require.ErrorContains(t, o.Check(), "2 samples were overwritten")
}

//tier:long
func TestOverwritesTemporaryFile(t *testing.T) {
	dir := t.TempDir()
	for tmp, want := range map[string]string{dir: "1 sample was overwritten", filepath.Join(dir, "missing"): "set TMPDIR"} {
		t.Setenv("TMPDIR", tmp)
		var o Overwrites
		addSample(&o, "m", 0, 1)
		for i := range 2 * bufferBytes >> 16 {
			addSample(&o, fmt.Sprint(i, strings.Repeat("k", 1<<16)), 0, 1)
			require.Less(t, o.pending.size, bufferBytes)
		}
		addSample(&o, "m", 0, 2)
		err := o.Check()
		o.Close()
		require.ErrorContains(t, err, want)
		require.True(t, transfer.IsPartial(err))
	}
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

// TestOverwriteOfSkippedPart checks that a resumed import detects what an uninterrupted one does.
func TestOverwriteOfSkippedPart(t *testing.T) {
	for format, text := range map[ingest.Format]string{CSV: "time,m\n1700000000,1\n1700000000,2\n", ingest.LineProtocol: "#\nm v=1 1700000000\nm v=2 1700000000\n"} {
		var o Overwrites
		r, err := Open(strings.NewReader(text), format, &Options{PartBytes: 1, Observe: o.Add})
		require.NoError(t, err)
		var got samples
		for _, emit := range []func(*model.Batch) error{nil, nil, got.add} {
			_, _, err = r.ReadPart(emit)
			require.NoError(t, err)
		}
		require.Len(t, got, 1)
		require.ErrorContains(t, o.Check(), "1 sample was overwritten")
	}
}

// TestCSVBlocksAfterHead reads two meters, each of which fills more than the first MiB.
//
//tier:long
func TestCSVBlocksAfterHead(t *testing.T) {
	const rows = HeadBytes / 16
	for name, c := range map[string]struct {
		column string
		shift  int // of the second meter's times
		want   string
	}{
		"known name":      {"meter", 0, `^line 1: column "meter" could be a label`},
		"equal times":     {"box", 0, `(?s)column "box" could be a label.* 131,072 samples were overwritten`},
		"different times": {"box", 1, `column "box" could be a label[^\n]*$`},
	} {
		text := fmt.Appendf(nil, "time,%s,p0\n", c.column)
		for i := range 2 * rows {
			text = fmt.Appendf(text, "%d,%d,%d.5\n", 1700000000+i%rows*60+i/rows*c.shift, 1+i/rows, i)
		}
		_, _, err := readAll(bytes.NewReader(text), CSV, Options{PartBytes: HeadBytes / 2})
		require.Error(t, err, name)
		require.Regexp(t, c.want, err.Error(), name)
		got, _, err := readAll(bytes.NewReader(text), CSV, Options{LabelColumns: []string{c.column}})
		require.NoError(t, err, name)
		require.Len(t, got, 2*rows)
		require.Equal(t, fmt.Sprintf(`p0{%s="1"} %s 0.5`, c.column, time.Unix(1700000000, 0).UTC().Format("2006-01-02T15:04:05")), got[0])
	}
}

// FuzzRun checks that a corrupt run ends with an error instead of a panic.
func FuzzRun(f *testing.F) {
	var o Overwrites
	addSample(&o, "a", 1, 1)
	addSample(&o, "b", 2, 1)
	f.Add(o.encodeRun())
	f.Fuzz(func(_ *testing.T, run []byte) {
		c := cursor{in: bufio.NewReader(bytes.NewReader(run))}
		for more, err := c.next(); more && err == nil; {
			more, err = c.next()
		}
	})
}
