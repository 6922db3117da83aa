package exec_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestBlocksAgainstPrometheus compares range functions over data that lies in blocks, partly beside
// late samples and in memory: with wide steps chunks are not decoded.
//
//tier:long
func TestBlocksAgainstPrometheus(t *testing.T) {
	var each, ends int64 // bytes
	for seed := range uint64(8) {
		r := rand.New(rand.NewPCG(seed, 2))
		db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Shards: 2, Retention: -1, MinFreeBytes: -1})
		if err != nil {
			t.Fatal(err)
		}
		c := newComparison(t, db, evaluations{})
		for part := range 3 {
			appendHours(t, db, r, part)
			if part < 2 {
				if err := db.Flush(context.Background()); err != nil {
					t.Fatal(err)
				}
			}
		}
		x := &expressionist{r: r}
		for range 150 {
			width := x.pick("10m", "1h", "3h", "6h", "1d")
			expr := fmt.Sprintf("%s(long[%s]%s)", x.pick("rate", "increase", "delta", "count_over_time", "present_over_time", "first_over_time",
				"last_over_time", "min_over_time", "max_over_time", "absent_over_time", "avg_over_time", "changes"), width, x.pick("", " offset 1h", " @ 80000"))
			if r.IntN(4) == 0 {
				expr = fmt.Sprintf("max_over_time(%s[6h:%s])", expr, x.pick("1h", "2h"))
			}
			start, step := r.Int64N(hours), []time.Duration{15 * time.Minute, time.Hour, 3 * time.Hour, 7 * time.Hour}[r.IntN(4)]
			c.compare(fmt.Sprintf("seed %d", seed), expr, times{start: start, end: start + r.Int64N(30)*step.Milliseconds(), step: step})
		}
		if read, stored := readInOneWindow(t, db); read*10 > stored {
			t.Errorf("seed %d: of %d samples in one window %d were read", seed, stored, read)
		}
		each += decodedFor(t, c, "sum_over_time(long[1d])")
		ends += decodedFor(t, c, "count_over_time(long[1d])")
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if ends == 0 || ends >= each {
		t.Errorf("%d bytes were decoded for all samples of days, and %d to count them", each, ends)
	}
}

// decodedFor returns the bytes that a trace tells of.
func decodedFor(t *testing.T, c *comparison, expr string) (bytes int64) {
	t.Helper()
	res, err := c.evaluate(expr, times{start: hours * 2 / 3})
	if err != nil {
		t.Fatal(err)
	}
	defer res.Close()
	for _, p := range res.Trace.Parts[len(res.Trace.Parts)-1].Parts {
		bytes += p.Bytes
	}
	return bytes
}

// readInOneWindow returns how many samples are read of the first third, where there is one window,
// and how many they stand for.
func readInOneWindow(t *testing.T, db *engine.DB) (read, stored int) {
	t.Helper()
	sel, err := db.Select(context.Background(), &model.SelectRequest{MaxT: hours / 6})
	if err != nil {
		t.Fatal(err)
	}
	defer sel.Close()
	for _, s := range sel.Series {
		var c model.Columns
		if err := s.ReadWindows(&c, &model.Windows{First: hours, Width: 2 * hours, Count: 1, Need: model.NeedEnds}); err != nil {
			t.Fatal(err)
		}
		read += len(c.T)
		for _, n := range c.N {
			stored += int(n)
		}
	}
	return read, stored
}

const hours = 48 * 3600_000

// appendHours writes a part of each series' time: mostly one behind the other.
func appendHours(t *testing.T, db *engine.DB, r *rand.Rand, part int) {
	t.Helper()
	b := &model.Batch{}
	for i := range 6 {
		from, v := len(b.T), 0.
		begin := int64(part) * hours / 3
		if part > 0 && r.IntN(3) == 0 {
			begin -= r.Int64N(hours / 6) // among what is stored
		}
		for at := begin; at < int64(part+1)*hours/3; at += 60_000 {
			switch v += float64(r.IntN(5)); {
			case i < 4 && r.IntN(1000) == 0, i == 5:
				v = float64(r.IntN(7) - 3)
			}
			b.T, b.V = append(b.T, at+int64(i)), append(b.V, v)
		}
		key := model.AppendKey(nil, labels.FromStrings("__name__", "long", "i", fmt.Sprint(i)))
		b.Series = append(b.Series, model.BatchSeries{Key: key, From: from, To: len(b.T)})
	}
	if res, err := db.Append(context.Background(), b); err != nil || res.Err() != nil {
		t.Fatal(err, res.Err())
	}
}
