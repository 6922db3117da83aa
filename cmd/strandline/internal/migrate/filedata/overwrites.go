package filedata

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

// Overwrites finds samples that have the series and the timestamp of another one, but a different value.
// It is an external merge sort: whenever its buffer is full, it appends a sorted run to a temporary file.
// The zero value is ready to use.
//
// A run is a list of series in the order of their keys. Each has three uvarints (the length of the prefix
// that its key shares with the previous one, the length of the rest, and the number of samples) and the
// rest of the key. Each sample is a varint (the change of the interval) and a 32-bit hash of the value.
type Overwrites struct {
	Rules []*relabel.Config // that the import and then the server apply to the series

	pending buffer
	file    *os.File
	runs    []io.Reader
	offset  int64 // of the next run in the file
	err     error
}

// Add records the samples of a batch.
func (o *Overwrites) Add(b *model.Batch) {
	for _, x := range b.Series {
		key := o.storedKey(x.Key)
		if key == nil || len(key) > model.MaxLabels || o.err != nil {
			continue
		}
		o.record(key, b.T[x.From:x.To], b.V[x.From:x.To])
		for _, h := range b.Hist[x.HFrom:x.HTo] {
			o.record(key, []int64{h.T}, []float64{histogramDigest(h)})
		}
		for _, e := range b.Exemplars[x.EFrom:x.ETo] {
			if s := e.Summary(); len(s.T) > 0 { // It replaces another summary of its half hour, but no raw samples.
				s.Before = 0 // differs between exports of the same data
				o.record(model.AppendKey(nil, labels.NewBuilder(model.KeyLabels(key)).Set("__downsampled__", "30m").Labels()),
					[]int64{model.DownsampleStart(e.T)}, []float64{math.Float64frombits(model.HashKey(s.Exemplar().Labels))})
			}
		}
	}
}

func (o *Overwrites) record(key []byte, t []int64, v []float64) {
	if len(t) == 0 || o.err != nil {
		return
	}
	s := o.pending.find(key)
	s.t, s.v = append(s.t, t...), append(s.v, v...)
	if o.pending.size += floatBytes * len(t); o.pending.size >= bufferBytes/2 {
		o.err = o.spill()
	}
}

// storedKey returns the key under which the server stores a series, or nil if it drops or rejects it.
func (o *Overwrites) storedKey(key []byte) []byte {
	if model.CheckKey(key) != nil {
		var err error
		if key, err = model.CanonicalKey(nil, key); err != nil {
			return nil
		}
	}
	if len(o.Rules) == 0 {
		return key
	}
	b := labels.NewBuilder(model.KeyLabels(key))
	if !relabel.ProcessBuilder(b, o.Rules...) {
		return nil
	}
	return model.AppendKey(nil, b.Labels())
}

// histogramDigest returns a float whose bits are a hash of the histogram.
func histogramDigest(s model.HistogramSample) float64 {
	if s.H != nil {
		s.FH = s.H.ToFloat(nil)
	}
	return math.Float64frombits(model.HashKey([]byte(s.FH.String())))
}

// encodeRun empties the buffer into a run.
func (o *Overwrites) encodeRun() (run []byte) {
	defer o.pending.reset()
	slices.SortFunc(o.pending.series, func(a, b bufferedSeries) int { return strings.Compare(a.key, b.key) })
	var key []byte
	var t, interval int64
	for _, s := range o.pending.series {
		s.sort()
		shared := model.SharedPrefix(key, model.KeyBytes(s.key))
		for _, n := range []int{shared, len(s.key) - shared, len(s.t)} {
			run = binary.AppendUvarint(run, uint64(n))
		}
		run, key = append(run, s.key[shared:]...), model.KeyBytes(s.key)
		for i, next := range s.t {
			var value [8]byte
			binary.LittleEndian.PutUint64(value[:], math.Float64bits(s.v[i]))
			run = binary.LittleEndian.AppendUint32(binary.AppendVarint(run, next-t-interval), uint32(model.HashKey(value[:])))
			t, interval = next, next-t
		}
	}
	return run
}

func (o *Overwrites) spill() (err error) {
	if o.file == nil {
		if o.file, err = os.CreateTemp("", "strandline-import-"); err != nil {
			return err
		}
		_ = os.Remove(o.file.Name()) // A killed import then leaves no file. On Windows, only Close can remove it.
	}
	n, err := o.file.Write(o.encodeRun())
	o.runs, o.offset = append(o.runs, io.NewSectionReader(o.file, o.offset, int64(n))), o.offset+int64(n)
	return err
}

// Close removes the temporary file.
func (o *Overwrites) Close() {
	if o.file != nil {
		_, _ = o.file.Close(), os.Remove(o.file.Name()) // The contents are no longer needed.
	}
}

// Check returns an error if a sample was overwritten, or if that cannot be determined. transfer.IsPartial
// is true for both. It must be called only once, after the last call of Add.
func (o *Overwrites) Check() error {
	count, example, err := o.Count()
	switch {
	case err != nil:
		return fmt.Errorf("%w: cannot check for overwritten samples: %w; set TMPDIR to a directory with free disk space, and import the file again", transfer.ErrIncomplete, err)
	case count == 0:
		return nil
	case len(o.Rules) > 0:
		example += " (after --relabel and the server's write-relabel-configs, which must keep the labels that distinguish the series)"
	}
	return fmt.Errorf("%w: %s overwritten by a later value for the same series and millisecond, such as %s; "+
		"remove the duplicates, or add a label that distinguishes them (in CSV, with --label-columns), and check that the times include seconds",
		transfer.ErrIncomplete, english.Plural(count, "sample was", "samples were"), example)
}

// Count returns the number of overwritten samples, and describes the first. It can be called once, instead of Check.
func (o *Overwrites) Count() (count int, example string, err error) {
	err = o.err
	var queue []*cursor // in descending order of series, time and position in the input
	advance := func(c *cursor) {
		more, readErr := c.next()
		if err = cmp.Or(err, readErr); more {
			at, _ := slices.BinarySearchFunc(queue, c, func(a, b *cursor) int {
				return cmp.Or(bytes.Compare(b.key, a.key), cmp.Compare(b.t, a.t), b.run-a.run)
			})
			queue = slices.Insert(queue, at, c)
		}
	}
	for i, run := range append(o.runs, bytes.NewReader(o.encodeRun())) {
		advance(&cursor{in: bufio.NewReader(run), run: i})
	}

	var previous cursor
	for len(queue) > 0 && err == nil {
		c := queue[len(queue)-1]
		if c.t == previous.t && c.hash != previous.hash && bytes.Equal(c.key, previous.key) {
			count++
			if count == 1 {
				example = fmt.Sprintf("%.300s at %s", model.KeyLabels(c.key), time.UnixMilli(c.t).UTC().Format(time.RFC3339Nano))
			}
		}
		previous = *c

		// Most files have only one run, which needs no merging.
		if len(queue) == 1 && c.left > 0 {
			_, err = c.next()
			continue
		}
		queue = queue[:len(queue)-1]
		advance(c)
	}
	return count, example, err
}

// cursor is the current sample of a run.
type cursor struct {
	in          *bufio.Reader
	run         int
	key         []byte // never modified, so copies of the cursor stay valid
	left        uint64 // samples of the series
	t, interval int64
	hash        [4]byte
}

// next advances to the next sample, and reports whether there is one.
func (c *cursor) next() (bool, error) {
	if c.left == 0 {
		shared, err := binary.ReadUvarint(c.in)
		if errors.Is(err, io.EOF) {
			return false, nil
		}
		rest, restErr := binary.ReadUvarint(c.in)
		left, leftErr := binary.ReadUvarint(c.in)
		if err = cmp.Or(err, restErr, leftErr); err != nil || shared > uint64(len(c.key)) || rest > model.MaxLabels {
			return false, cmp.Or(err, errors.New("the temporary file is corrupt"))
		}
		c.key, c.left = append(c.key[:shared:shared], make([]byte, rest)...), left
		if _, err := io.ReadFull(c.in, c.key[shared:]); err != nil {
			return false, err
		}
	}
	change, err := binary.ReadVarint(c.in)
	_, hashErr := io.ReadFull(c.in, c.hash[:])
	c.interval += change
	c.t, c.left = c.t+c.interval, c.left-1
	return true, cmp.Or(err, hashErr)
}
